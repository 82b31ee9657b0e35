"""Describes what each ``docker network`` command will do, and builds the command that undoes it."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from types import MappingProxyType

from backends.change.cli.flags import OptionSet
from backends.change.names import find_container, find_network, find_node, found
from backends.change.network.paths import describe_lost_peers, disconnect_facts
from backends.change.network.prune import reason_to_keep, user_defined_networks
from backends.change.network.requests import (
    NetworkConnect,
    NetworkCreate,
    NetworkDisconnect,
    NetworkPrune,
    NetworkRemove,
    recreate_request,
)
from backends.change.network.users import GATEWAY, seen_from, users_of
from backends.change.plan_summary import UNDO_RECREATE, PlanSummary, Undo
from backends.change.pruning import matcher
from backends.change.steps import Compiled, awaited_id
from backends.model import Network, Snapshot
from backends.state.drivers import DRIVERS
from backends.state.relations import relations
from backends.util.wording import listing, plural


def create(request: NetworkCreate, snapshot: Snapshot, compiled: Compiled | None = None) -> PlanSummary:
    if request.options.flag("config-only"):
        message = "Stores this node's settings for a swarm-scoped network that you create with --config-from."
        return PlanSummary(f"Create config-only network {request.name}", (message,), action="Create config-only")
    driver = request.options.text("driver", "bridge")
    lines = [f"{driver}: {DRIVERS[driver]}."] if driver in DRIVERS else []
    requested = request.options.values("subnet")
    if requested:
        lines.append(f"Addresses from {listing(requested)}.")
    elif driver in ("bridge", "overlay"):
        # Which one cannot be known: older engines go on after the last subnet they assigned, even if it is free again.
        owner = "the swarm's" if driver == "overlay" else "the engine's"
        lines.append(f"Addresses from a free subnet of {owner} address pools.")
    if request.options.flag("internal"):
        lines.append("Its containers have no external access.")
    if any(text.partition("=")[0] == "encrypted" for text in request.options.values("opt")):
        lines.append("Traffic between nodes is encrypted, which reduces throughput.")
    return PlanSummary(f"Create {driver} network {request.name}", tuple(lines), action=f"Create {driver}")


def after_create(request: NetworkCreate, snapshot: Snapshot) -> Snapshot:
    """Returns a copy of ``snapshot`` with the network that ``docker network create`` would add.

    When several commands are entered together, the later ones are validated against this copy, so they can use the new
    network.
    """
    options = request.options
    driver, scope = options.text("driver", "bridge"), options.text("scope", "local")
    node = find_node(snapshot, request.node) if request.node else None
    swarm_scope = "swarm" in (scope, "swarm" if driver == "overlay" else "")
    network = Network(
        id=awaited_id("network", f"{request.name} {request.node}"),
        name=request.name,
        node_id="" if swarm_scope else node.id if node is not None else snapshot.node_id,
        driver=driver,
        scope="swarm" if swarm_scope else scope,
        config_only=options.flag("config-only"),
        ingress=options.flag("ingress"),
    )
    return replace(snapshot, networks=MappingProxyType({**snapshot.networks, network.id: network}))


def after_remove(request: NetworkRemove, snapshot: Snapshot) -> Snapshot:
    """Returns a copy of ``snapshot`` without the networks that ``docker network rm`` would remove.

    If several nodes have a network with the given name, only the one on ``request.node`` is removed.
    """
    node = find_node(snapshot, request.node) if request.node else None
    node_view = seen_from(snapshot, node.id) if node is not None else snapshot
    networks = found(find_network, request.names, node_view)
    removed_ids = {network.id for network in networks if node is None or network.node_id in ("", node.id)}
    return replace(
        snapshot, networks=MappingProxyType({i: n for i, n in snapshot.networks.items() if i not in removed_ids})
    )


def connect(request: NetworkConnect, snapshot: Snapshot, compiled: Compiled | None = None) -> PlanSummary:
    network, container = find_network(snapshot, request.network), find_container(snapshot, request.container)
    network_name = network.name if network is not None else request.network
    name = container.name if container is not None else request.container
    address = request.options.text("ip")
    lines = [
        f"{name} gets {f'the address {address}' if address else 'an address'} on {network_name} immediately; "
        "nothing restarts."
    ]
    aliases = request.options.values("alias")
    if aliases:
        lines.append(f"Aliases on that network: {listing(aliases)}.")
    return PlanSummary(f"Connect {name} to {network_name}", tuple(lines), action="Connect")


def disconnect(request: NetworkDisconnect, snapshot: Snapshot, compiled: Compiled | None = None) -> PlanSummary:
    network, container = find_network(snapshot, request.network), find_container(snapshot, request.container)
    network_name = network.name if network is not None else request.network
    if network is None or container is None:
        line = f"{request.container} leaves {network_name}; open connections break."
        return PlanSummary(f"Disconnect {request.container} from {network_name}", (line,), action="Disconnect")
    attached = relations(snapshot).attachment(container, network)
    address = attached.ipv4.partition("/")[0] if attached is not None else ""
    names = container.aliases_of(attached) if attached is not None else ()
    loses = f"its address {address}" if address else "its endpoint"
    if names:
        loses += f" and the {'name' if len(names) == 1 else 'names'} {listing(names)}"
    running = container.state in ("running", "paused")
    lines = [
        f"{container.name} loses {loses} on {network_name} immediately. "
        f"It {'keeps running' if running else 'stays stopped'}."
    ]
    if running:
        lines.append(describe_lost_peers(container, network, snapshot))
    notes: tuple[str, ...] = ()
    if container.service_name:
        notes = (
            f"It is a task of {container.service_name}: only this task is disconnected; "
            f"the next one joins {network_name} again.",
        )
    facts = tuple(disconnect_facts(container, network, snapshot))
    return PlanSummary(
        f"Disconnect {container.name} from {network_name}",
        tuple(lines),
        cautions=notes,
        facts=facts,
        action="Disconnect",
    )


def remove(request: NetworkRemove, snapshot: Snapshot, compiled: Compiled | None = None) -> PlanSummary:
    networks = [find_network(snapshot, name) for name in request.names]
    names = [n.name if n is not None else name for n, name in zip(networks, request.names, strict=True)]
    nodes = {snapshot.node_name(n.node_id) if n is not None and n.node_id else "" for n in networks}
    on_node = f" on {nodes.pop()}" if len(nodes) == 1 and len(snapshot.nodes) > 1 and nodes != {""} else ""
    return PlanSummary(f"Remove network {listing(names)}{on_node}", _removed(request.names, snapshot), action="Remove")


def _removed(names: Sequence[str], snapshot: Snapshot) -> tuple[str, ...]:
    lines = []
    for name in names:
        network = find_network(snapshot, name)
        if network is None:
            continue
        services, containers = users_of(network, snapshot)
        users = [user.name for user in services] + [user.name for user in containers]
        freed = f" {listing(network.subnets)} {'becomes' if len(network.subnets) == 1 else 'become'} free."
        if users:
            lines.append(f"{network.name} is used by {listing(users)}.")
        elif relations(snapshot).is_partly_known(network):
            lines.append(f"Only a manager knows what uses {network.name}, and can remove it.")
        elif network.name != GATEWAY:
            lines.append(f"Nothing uses {network.name}.{freed if network.subnets else ''}")
        node = snapshot.node_name(network.node_id) if network.node_id else ""
        if network.ingress:
            lines.append("Ports published through the routing mesh stop responding on every node.")
            lines.append("No service can publish such a port until you run docker network create --ingress.")
        elif network.name == GATEWAY:
            subject = f"Containers on {node}" if node else "Containers"
            lines.append(f"{subject} that are on overlay networks use {GATEWAY} for external traffic.")
            lines.append("Docker refuses to remove this network while it is in use, and recreates it when needed.")
        elif node and len(snapshot.nodes) > 1:
            lines.append(f"It is local to {node}: networks with the same name on other nodes are not affected.")
    return tuple(lines)


def pruned(request: NetworkPrune, snapshot: Snapshot) -> tuple[Network, ...]:
    """Returns the networks that dnet-tui's ``network prune`` would remove.

    These are the unused user-defined networks that match the filters, and are either swarm-scoped or on the connected
    node. A stopped container still counts as using its networks.
    """
    unused = (n for n in user_defined_networks(snapshot, ("", snapshot.node_id)) if reason_to_keep(n, snapshot) is None)
    return tuple(sorted(filter(matcher(request, snapshot), unused), key=lambda network: network.name))


def prune(request: NetworkPrune, snapshot: Snapshot, compiled: Compiled | None = None) -> PlanSummary:
    removed = pruned(request, snapshot)
    asides = tuple(f"Removes {network.name} ({network.driver})." for network in removed)
    lines = [*asides] or ["No network will be removed."]
    for network in sorted(user_defined_networks(snapshot, ("", snapshot.node_id)), key=lambda n: n.name):
        if network not in removed:
            retained = reason_to_keep(network, snapshot)
            lines.append(
                f"Keeps {network.name} ({network.driver}), "
                f"{retained.reason.rstrip('.') if retained else 'kept by the filter'}."
            )
    title = f"Remove {plural(len(removed), 'unused network')}"
    return PlanSummary(title, tuple(lines), asides=asides)


def undo_remove(request: NetworkRemove, compiled: Compiled, snapshot: Snapshot) -> Undo:
    """Returns how to undo ``network rm``: a ``network create`` command with the network's settings.

    If several networks are removed, or the network is unknown, the result has only a note for the user and no command.
    """
    network = find_network(snapshot, request.names[0]) if len(request.names) == 1 else None
    return Undo(recreate_request(network), "it gets a new ID") if network is not None else UNDO_RECREATE


def undo_disconnect(request: NetworkDisconnect, compiled: Compiled, snapshot: Snapshot) -> Undo:
    """Returns the ``network connect`` command that reconnects the container with its current aliases."""
    container = find_container(snapshot, request.container)
    network = find_network(snapshot, request.network)
    attachment, aliases = None, []
    if container and network and (attachment := relations(snapshot).attachment(container, network)):
        # The container's short ID resolves on every network anyway.
        aliases = [alias for alias in attachment.aliases if not container.id.startswith(alias)]
    options = OptionSet.of(NetworkConnect.flags, {"alias": aliases})
    note = "it may get a new address" if attachment is not None and attachment.ipv4 else ""
    return Undo(NetworkConnect(network=request.network, container=request.container, options=options), note)
