"""Decides which services and stores a move includes, and which copy of each store is the source."""

from __future__ import annotations

from backends.change.cli.flag_error import refuse
from backends.change.overrides.respecting import refuse_if_held
from backends.change.transfer.users import placed
from backends.model import Service, Snapshot
from backends.state.constraints import matching_nodes
from backends.state.data.current import copies_to_move
from backends.state.data.stores import DataStore, stores_of
from backends.state.relations import relations
from backends.state.slots import has_finished
from backends.util.wording import listing


def scope_of(service: Service, snapshot: Snapshot, chosen: str) -> tuple[list[Service], dict[str, str]]:
    """Returns the services that share data with ``service``, itself included, and each store's source node.

    ``chosen`` is the node ID from ``--from``. Raises ``BadCommand``.
    """
    services = [service]
    sources: dict[str, str] = {}
    for member in services:  # the list grows meanwhile
        _check_movable(member, snapshot)
        for mount, store in stores_of(member, snapshot):
            is_read_only_bind = mount.read_only and store.kind == "bind"
            if store.at_risk and store.name not in sources and not is_read_only_bind:
                if chosen and (member is service or store.copy_on(chosen)):
                    source = chosen
                else:
                    source = _source(store, member, snapshot)
                sources[store.name] = source
                others = [other for other in store.services if other not in services]
                services += [other for other in others if _follows(other, store, source, snapshot)]
    return services, _outermost(sources)


def _outermost(sources: dict[str, str]) -> dict[str, str]:
    """A directory includes those below it on the same node."""
    return {
        name: node
        for name, node in sources.items()
        if not any(name.startswith(f"{outer}/") and outer_node == node for outer, outer_node in sources.items())
    }


def nodes_of(service: Service, snapshot: Snapshot) -> set[str]:
    return {task.node_id for task in placed(relations(snapshot).tasks_of(service.id))}


def _check_movable(service: Service, snapshot: Snapshot) -> None:
    refuse_if_held(service)
    if service.is_job or service.mode.is_global:
        noun = "job" if service.is_job else "global service"
        raise refuse(f"{service.name} is a {noun}, which cannot move", "SERVICE")
    if has_finished(service, snapshot):
        raise refuse(f"{service.name} has finished, and a move would run it again", "SERVICE", "move the data's server")
    if any(".Node." in mount.source for mount in service.mounts):
        raise refuse(f"The name of a mount of {service.name} depends on its node", "SERVICE", "use a fixed name")
    writes = any(store.at_risk and not mount.read_only for mount, store in stores_of(service, snapshot))
    nodes = nodes_of(service, snapshot)
    if writes and len(nodes) > 1:
        where = listing(sorted(map(snapshot.node_name, nodes)))
        raise refuse(f"The replicas of {service.name} have separate data on {where}", "SERVICE", "scale it to 1 first")


def _source(store: DataStore, service: Service, snapshot: Snapshot) -> str:
    candidates = copies_to_move(store, nodes_of(service, snapshot) or _allowed(service, snapshot))
    if len(candidates) == 1:
        return candidates.pop()
    if candidates:
        states = {copy.node_id: store.state_of(copy) for copy in store.copies}
        copies = sorted(f"{snapshot.node_name(id)} ({states.get(id, 'in use')})" for id in candidates)
        message = f"{store.name} has copies on {listing(copies)}"
    else:
        message = f"It is unknown which node has {store.name}"
    raise refuse(message, "from", "name the node with the right data: --from NODE")


def _allowed(service: Service, snapshot: Snapshot) -> set[str]:
    return {node.id for node in matching_nodes(snapshot.nodes.values(), service.constraints)}


def _follows(other: Service, store: DataStore, source: str, snapshot: Snapshot) -> bool:
    """Whether another user of a store must move too. One that is confined to other nodes has its own copy."""
    if other.is_job or other.mode.is_global or other.is_one_off or has_finished(other, snapshot):
        return False
    present_nodes = nodes_of(other, snapshot)
    if store.kind == "bind" and present_nodes:
        possible_nodes = present_nodes
    else:
        possible_nodes = _allowed(other, snapshot)
    return source in possible_nodes
