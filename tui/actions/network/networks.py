"""Network actions: create, connect, disconnect, remove and prune."""

from __future__ import annotations

from functools import partial

from backends.model import Container, Key, Kind, Network
from backends.state.relations import relations
from backends.util import quoting
from tui.actions.changing import name_in_line, removal_lines
from tui.actions.forms import opens_form
from tui.actions.handlers import OpensForm, Prompts, needs_manager, program_command, selected
from tui.actions.spec import ActionContext, ActionSpec, Applies, always


def _can_connect(context: ActionContext) -> Applies:
    """Returns ``True`` if the selected container can be connected to another network, or else a message why not."""
    container = selected(context)
    if not isinstance(container, Container):
        return "the container no longer exists"
    mode = container.network_mode
    if mode == "none":
        return f"{container.name} was created with --network none"
    if mode == "host" or mode.startswith("container:"):
        return f"{container.name} shares the network of {mode.replace('container:', 'container ')}"
    return True


def _can_disconnect(context: ActionContext) -> Applies:
    if (can_connect := _can_connect(context)) is not True:
        return can_connect
    container = selected(context)
    return bool(isinstance(container, Container) and container.networks) or "the container is on no network"


def _accepts_containers(context: ActionContext) -> Applies:
    """Returns ``True`` if containers can be connected to the selected network, or else a message why not."""
    network = selected(context)
    if not isinstance(network, Network):
        return "the network no longer exists"
    if network.ingress:
        return f"containers cannot be connected to the ingress network ({network.name})"
    if network.config_only:
        return f"{network.name} is a config-only network"
    if network.is_swarm and not network.attachable:
        advice = "; E on the network changes that" if network.is_overlay else ""
        return f"{network.name} is for services only: it is not attachable{advice}"
    if network.name in ("host", "none") and not network.is_swarm:
        return f"{network.name} can only be chosen when a container is created"
    return True


def _editable(context: ActionContext) -> Applies:
    network = selected(context)
    if not isinstance(network, Network):
        return "the network no longer exists"
    if not network.is_overlay:
        return f"only an overlay can be edited: create another network, and move the containers of {network.name} there"
    return needs_manager(context)


def _edit(context: ActionContext) -> None:
    network = selected(context)
    if isinstance(network, Network) and network.ingress:
        OpensForm("network-mesh")(context)
    else:
        OpensForm("network-edit", of_row=True)(context)


def _removable(context: ActionContext) -> Applies:
    network = selected(context)
    if not isinstance(network, Network):
        return "the network no longer exists"
    of_container = _scope_container(context)
    if of_container is None and network.name in ("bridge", "host", "none") and not network.is_swarm:
        return f"{network.name} is predefined and cannot be removed"
    return True


def _scope_container(context: ActionContext) -> Key | None:
    """If the current view lists the networks of one container, returns that container's key; otherwise ``None``."""
    scope = context.location.scope[-1] if context.location.scope else None
    return scope if scope is not None and scope.kind is Kind.CONTAINER and context.location.view == "networks" else None


def _remove(context: ActionContext) -> None:
    """Removes the selected networks. In a container's network list, disconnects the container from them instead."""
    container = _scope_container(context)
    if container is not None and len(context.targets) == 1:
        context.ui.prompt("disconnect", context.targets[0], container)
    elif container is not None:
        networks = [name_in_line(context.snapshot, key) for key in context.targets]
        args = ["docker", "network", "disconnect"]
        lines = [quoting.join([*args, network, name_in_line(context.snapshot, container)]) for network in networks]
        context.ui.change(*lines, targets=(*context.targets, container))
    elif len(context.targets) > 1:
        context.ui.change(*removal_lines(context.targets, context.snapshot), targets=context.targets)
    else:
        context.ui.prompt("network-remove", *context.targets)


def _endpoint(context: ActionContext) -> tuple[Key | None, str]:
    """Returns (key of the network on screen, ID of the selected container).

    A row with no known container, such as a load balancer, gives an ID that starts with ``endpoint/``.
    """
    network = next((key for key in reversed(context.location.scope) if key.kind is Kind.NETWORK), None)
    key = context.target
    if network is None or key is None:
        return network, ""
    if key.kind is Kind.TASK:
        task = context.snapshot.tasks.get(key.id)
        container = relations(context.snapshot).container_of(task) if task is not None else None
        return network, container.id if container is not None else task.container_id if task is not None else ""
    return network, key.id


def _detachable(context: ActionContext) -> Applies:
    network, ident = _endpoint(context)
    if network is None:
        return "open a network's endpoints first"
    if not ident:
        return "its container is not known yet"
    if ident.startswith("endpoint/"):
        listed = context.snapshot.networks.get(network.id)
        if listed is not None and listed.is_gateway and ident.rpartition("/")[2] in context.snapshot.containers:
            return "Docker removes this endpoint when the container leaves its overlay networks"
        name = ident.rpartition("/")[2]
        endpoint = (
            next((e for e in listed.endpoints if name in (e.endpoint_id, e.name)), None) if listed is not None else None
        )
        if endpoint is None or endpoint.name.startswith("lb-"):
            return "this load balancer endpoint is removed when the node's last task leaves the network"
    return True


def _detach(context: ActionContext) -> None:
    network, ident = _endpoint(context)
    if network is not None and ident:
        context.ui.prompt("disconnect", network, Key(Kind.CONTAINER, ident))
    else:
        context.ui.show_message("There is nothing to disconnect here.", bad=True)


def _connect_here(context: ActionContext) -> None:
    network, _ = _endpoint(context)
    if network is not None:
        context.ui.prompt("connect", network)
    else:
        context.ui.show_message("Open a network's endpoints first.", bad=True)


_on_network = partial(ActionSpec, kinds=frozenset({Kind.NETWORK}), views=frozenset({"networks"}), changes=True)
_on_endpoint = partial(ActionSpec, views=frozenset({"endpoints"}), footer=2, changes=True)

NETWORKS: tuple[ActionSpec, ...] = (
    opens_form(
        "network.new",
        "network-create",
        "Creates a network; checks its subnets against the networks and routes of every node.",
        title="new network",
        footer=2,
        footer_title=lambda _: "new",
        when=always,
    ),
    ActionSpec(
        id="network.shared",
        title="macvlan",
        help="Creates a swarm-wide macvlan or ipvlan; each node assigns addresses from its own range of the LAN.",
        keys=("M",),
        views=frozenset({"networks"}),
        group="Object",
        verb="macvlan",
        aliases=("ipvlan",),
        footer=9,
        changes=True,
        low_priority=True,
        when=needs_manager,
        run=OpensForm("network-shared"),
    ),
    _on_network(
        id="network.mesh",
        title="edit",
        help="Changes an overlay's MTU, subnet, encryption or other settings, by recreating it under its name.",
        keys=("e", "E"),
        verb="update-network",
        arguments="[NAME]",
        synonyms="recreate update change mtu subnet attachable encrypt",
        footer=4,
        low_priority=True,
        when=_editable,
        run=_edit,
    ),
    program_command(
        id="network.new-mesh",
        title="new ingress network",
        help="Recreates the ingress network with a new MTU or subnet; published ports are down meanwhile.",
        verb="ingress",
        changes=True,
        when=needs_manager,
        run=OpensForm("network-mesh"),
    ),
    _on_network(
        id="network.connect",
        title="connect",
        help="Connects a container to the network, with aliases and addresses of your choice.",
        keys=("a",),
        footer=3,
        when=_accepts_containers,
        run=Prompts("connect"),
    ),
    ActionSpec(
        id="container.connect",
        title="connect to network",
        help="Connects the container to another network, on any node; suggests free addresses.",
        section="Network",
        keys=("a",),
        kinds=frozenset({Kind.CONTAINER}),
        views=frozenset({"containers"}),
        verb="connect",
        arguments="NAME",
        footer=4,
        changes=True,
        when=_can_connect,
        run=Prompts("connect"),
    ),
    ActionSpec(
        id="container.disconnect",
        title="disconnect",
        help="Disconnects the container from one of its networks; first shows what would break.",
        section="Change",
        kinds=frozenset({Kind.CONTAINER}),
        views=frozenset({"containers"}),
        synonyms="from network detach leave",
        changes=True,
        low_priority=True,
        when=_can_disconnect,
        run=Prompts("container-disconnect"),
    ),
    _on_endpoint(
        id="endpoint.connect",
        title="connect",
        help="Connects another container to the network.",
        keys=("a",),
        group="Object",
        run=_connect_here,
    ),
    _on_endpoint(
        id="endpoint.detach",
        title="disconnect",
        help="In Endpoints: shows what would break, then disconnects the container. Force-removes stale endpoints.",
        keys=("ctrl+d",),
        kinds=frozenset({Kind.CONTAINER, Kind.TASK, Kind.ENGINE}),
        when=_detachable,
        run=_detach,
    ),
    _on_network(
        id="network.remove",
        title="remove",
        help="Removes the network, or shows what uses it; in a container's networks, disconnects the container.",
        keys=("ctrl+d",),
        multi_target=True,
        footer=8,
        footer_title=lambda context: "disconnect" if _scope_container(context) else "remove",
        leads_footer=lambda context: _scope_container(context) is not None,
        when=_removable,
        run=_remove,
    ),
    program_command(
        id="network.prune",
        title="prune networks",
        help="Lists unused networks, optionally by label, and removes those you mark; shows why the rest are kept.",
        verb="prune",
        arguments="[LABEL]",
        changes=True,
        run=lambda context: context.ui.prompt("prune", label="".join(context.arguments[:1])),
    ),
)
