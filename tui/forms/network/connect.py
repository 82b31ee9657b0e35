"""The form for ``docker network connect``. It opens as a dialog, or as a full page for a pasted command."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from backends.change.candidates import Candidate
from backends.change.cli.flags import Section
from backends.change.names import find_container, find_network
from backends.change.network.addresses import describe_capacity, free_addresses, has_unknown_holders
from backends.change.network.paths import gateway_network
from backends.change.network.requests import NetworkConnect
from backends.change.network.users import seen_from
from backends.change.network_survey import Survey, survey
from backends.change.run.outcome import Outcome
from backends.change.verbs import verb_for
from backends.model import Container, Key, Kind, Network, Snapshot
from backends.nodes.cluster_api import Cluster
from backends.state.relations import relations
from backends.util.wording import plural
from tui.forms.lines import good, quiet, wrapped
from tui.forms.network.address import address_field
from tui.forms.spec import FieldSpec, FormData, FormSpec, FormView, TargetEngine
from tui.text.span import Line
from tui.views.details.network.connect import effect_rows, shares_network
from tui.views.locations import Location


def network_of(view: FormView) -> Network | None:
    return find_network(view.snapshot, view.text("NETWORK")) if view.text("NETWORK") else None


def container_of(view: FormView) -> Container | None:
    return find_container(view.snapshot, view.text("CONTAINER")) if view.text("CONTAINER") else None


def joinable(container: Container | None, snapshot: Snapshot) -> tuple[list[Network], dict[str, int]]:
    """Returns the networks that a container can be connected to, and why it cannot be connected to the others.

    The second result maps each reason to the number of networks that it applies to.
    """
    eligible: list[Network] = []
    others: dict[str, int] = {}
    node = container.node_id if container is not None else snapshot.node_id
    for network in sorted(snapshot.networks.values(), key=lambda n: (not n.is_swarm, n.name)):
        local = not network.is_swarm
        if local and (network.node_id not in ("", node) or network.name in ("host", "none", "docker_gwbridge")):
            continue
        why = _why_not(network, container, snapshot)
        if why:
            others[why] = others.get(why, 0) + 1
        else:
            eligible.append(network)
    return eligible, others


def _why_not(network: Network, container: Container | None, snapshot: Snapshot) -> str:
    related = relations(snapshot)
    if network.config_only:
        return "config only"
    if container is not None and related.attachment(container, network) is not None:
        return "already connected"
    if network.ingress or (network.is_swarm and not network.attachable):
        return "not attachable"
    use = related.addresses(network)
    return "full" if use.free == 0 and not use.estimated else ""


def network_list(view: FormView, typed: str) -> Sequence[Candidate]:
    """Suggests networks that the container can be connected to."""
    networks, _ = joinable(container_of(view), view.snapshot)
    return tuple(network_candidate(n, view.snapshot) for n in networks if typed.lower() in n.name.lower())


def network_candidate(network: Network, snapshot: Snapshot) -> Candidate:
    """Returns a network as a suggestion, with its driver, subnets and free addresses."""
    details = (network.driver, ", ".join(network.subnets), describe_capacity(network, snapshot))
    return Candidate(network.name, "  ".join(filter(None, details)))


def container_list(view: FormView, typed: str) -> Sequence[Candidate]:
    """Suggests containers, from any node, that can be connected to the chosen network.

    Standalone containers are listed before containers that belong to a service.
    """
    network, snapshot = network_of(view), view.snapshot
    containers = []
    for container in snapshot.containers.values():
        if typed.lower() not in container.name.lower() or shares_network(container):
            continue
        if network is not None and (
            relations(snapshot).attachment(container, network) is not None
            or (not network.is_swarm and container.node_id != network.node_id)
        ):
            continue
        containers.append(container)
    containers.sort(key=lambda c: (bool(c.task_id), c.state != "running", c.name))
    return tuple(Candidate(container_text(c, snapshot), _about(c, snapshot)) for c in containers)


def container_text(container: Container, snapshot: Snapshot) -> str:
    """Returns the container's name if it is unique across nodes, otherwise its short ID."""
    alike = sum(1 for c in snapshot.containers.values() if c.name == container.name)
    return container.name if alike < 2 else container.id[:12]


def _about(container: Container, snapshot: Snapshot) -> str:
    node = snapshot.nodes.get(container.node_id)
    where = f" on {node.name}" if node is not None and len(snapshot.nodes) > 1 else ""
    task = f", a task of {container.service_name}" if container.service_name else ""
    return f"{container.state}{where}{task}"


def network_hint(view: FormView) -> Line | None:
    """Returns the hint beside the network field: how many addresses are free in the chosen network."""
    network = network_of(view)
    if network is None or not view.is_valid("NETWORK"):
        return None
    kind = "attachable" if network.is_swarm else "local"
    left = describe_capacity(network, view.snapshot)
    return good(left or kind)


def network_below(view: FormView) -> Line | None:
    """Returns the hint below the network field: how many networks are not offered as choices, and why."""
    if view.focused != "NETWORK":
        return None
    networks, others = joinable(container_of(view), view.snapshot)
    if not others:
        return quiet(f"{plural(len(networks), 'network')} to choose from")
    reasons = ", ".join(f"{count} {why}" for why, count in sorted(others.items()))
    return quiet(f"not listed: {reasons}")


def alias_hint(view: FormView) -> Line | None:
    if not view.list("alias"):
        return quiet("extra DNS name")
    return good("free") if not view.errors("alias") else None


def priority_hint(view: FormView) -> Line | None:
    """Returns the hint beside the gateway priority field: which network will provide the default gateway."""
    network, container = network_of(view), container_of(view)
    if network is None or container is None:
        return quiet("highest priority wins")
    name, stays = gateway_network(container, network, _priority(view), view.snapshot)
    if not name:
        return quiet("highest priority wins")
    return quiet(f"gateway {'stays' if stays else 'becomes'} {name}")


def _priority(view: FormView) -> int:
    text = view.text("gw-priority") or "0"
    try:
        return int(text)
    except ValueError:
        return 0


def side(view: FormView, cells: int) -> Sequence[Line]:
    """Renders the form's side panel, which lists the networks that the container will be on once it is connected."""
    network, container = network_of(view), container_of(view)
    if network is None or container is None:
        return wrapped("Choose a network and a container to see the result.", cells)
    likely = () if has_unknown_holders(network, view.snapshot) else free_addresses(network, view.snapshot, 4, 1)
    ip = view.text("ip") or next(iter(likely), "")
    return effect_rows(
        container,
        network,
        view.snapshot,
        cells,
        address=ip,
        address_certain=bool(view.text("ip")),
        aliases=view.list("alias"),
        priority=_priority(view),
    )


def seen_from_node(view: FormView) -> Snapshot:
    """Returns the cluster state as seen from the node of the container that is chosen in the form.

    Names typed in the form are looked up in this state. The node matters because a name such as ``bridge`` means a
    different network on each node.
    """
    extra = view.fetched.extra
    snapshot = extra.snapshot if isinstance(extra, Survey) else view.ctx.snapshot
    container = find_container(snapshot, view.text("CONTAINER")) if view.text("CONTAINER") else None
    return seen_from(snapshot, container.node_id) if container is not None else snapshot


def node_of(view: FormView) -> str:
    """Returns the node ID of the container chosen in the form; empty if there is no such container.

    The ``network connect`` request must be sent to that node's engine.
    """
    container = container_of(view)
    return container.node_id if container is not None else ""


async def fetch_data(cluster: Cluster, scope: tuple[Key, ...]) -> FormData:
    """Fetches the networks from all connected nodes."""
    return FormData(extra=await survey(cluster))


def _done(view: FormView, outcome: Outcome) -> Location:
    network = network_of(view)
    return Location("endpoints", (network.key,)) if network is not None else Location("networks")


SPEC = FormSpec(
    id="network-connect",
    command=verb_for(NetworkConnect),
    title="connect a container",
    view="networks",
    button="Connect",
    essentials=("NETWORK", "CONTAINER", "alias", "ip", "gw-priority"),
    fields={
        "NETWORK": FieldSpec(hint=network_hint, below=network_below, suggest=network_list),
        "CONTAINER": FieldSpec(suggest=container_list),
        "alias": FieldSpec(
            extra_help="A DNS name of the container on this network, besides its name and its short ID.",
            hint=alias_hint,
            words="aliases, network-alias, dns name",
        ),
        "ip": address_field("ip", 4, network_of),
        "ip6": address_field("ip6", 6, network_of),
        "link-local-ip": FieldSpec("Link-local", "Additional addresses of the interface, 169.254.0.0/16."),
        "gw-priority": FieldSpec(
            "Gateway priority",
            "The network with the highest priority provides the default gateway; ties go to the first by name.",
            hint=priority_hint,
        ),
        "link": FieldSpec("Links"),
        "driver-opt": FieldSpec(
            "Options", "KEY=VALUE for the driver, such as com.docker.network.endpoint.sysctls=….", words="driver_opts"
        ),
    },
    sections={Section.OPTIONS: "Links, options", Section.BASIC: "Names"},
    engine=TargetEngine(node_of, seen_from_node),
    side=side,
    fetch_data=fetch_data,
    done=_done,
)


def spec_for(kind: Kind, why_fixed: str) -> FormSpec:
    """Returns the ``docker network connect`` form with either its container or its network field read-only.

    ``kind`` says which of the two. ``why_fixed`` tells the user why that field cannot be edited.
    """
    names = ("CONTAINER", "NETWORK") if kind is Kind.CONTAINER else ("NETWORK", "CONTAINER")
    return replace(
        SPEC,
        fields={**SPEC.fields, names[0]: replace(SPEC.fields[names[0]], read_only_reason=why_fixed)},
        essentials=(*names, "alias", "ip", "gw-priority"),
        fetch_data=None,
        engine=TargetEngine(node_of, lambda view: view.ctx.snapshot),
    )
