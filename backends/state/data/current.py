"""Chooses the copies of a store that hold the data of particular services.

``DataStore.current`` is not enough, since unrelated services on other nodes may use the same path.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence

from backends.model import Service, Snapshot
from backends.state.constraints import matching_nodes
from backends.state.data.mounts import named_mounts
from backends.state.data.stores import DataStore, has_pin
from backends.state.placement import matches


def is_spread(service: Service) -> bool:
    return not service.is_job and service.replicas not in (0, 1)


def copies_of(data: DataStore, service: Service) -> set[str]:
    """Returns the nodes with the copies that a service uses or has left behind, or else with the current ones."""
    used = (copy for copy in data.copies if any(use.service_id == service.id for use in copy.uses))
    own = {copy.node_id for copy in used if data.state_of(copy) != "old"}
    return (own or {*data.current}) | {stray.home for stray in data.strays}


def copies_to_read(data: DataStore, users: Sequence[Service], snapshot: Snapshot) -> list[str]:
    """Returns the nodes whose copies are current for ``users`` according to tasks, containers and marks."""
    ids, spread = {each.id for each in users}, {each.id: each for each in users if is_spread(each)}
    uses = [use for copy in data.copies for use in copy.uses if use.service_id in ids]
    nodes = {use.node_id for use in uses if use.running}
    for use in uses:  # a replica may be between two tasks, or on a node that is down
        if use.latest and use.service_id in spread and matches(spread[use.service_id], snapshot.nodes[use.node_id]):
            nodes.add(use.node_id)
    known = {copy.node_id for copy in data.copies if copy.uses or copy.marked} & {*data.current}
    if data.kind == "bind":
        allowed = {id for id in known for user in users if matches(user, snapshot.nodes.get(id))}
        known &= allowed | {use.node_id for use in uses}
    return sorted(nodes or known)


def copies_to_replace(data: DataStore, users: Collection[str]) -> set[str]:
    """Returns only the nodes whose current copies are known to belong to the named services."""
    own = {service.id for service in data.services if service.name in users and data.sharing != "shared"}
    known = (c for c in data.copies if (own and c.marked) or any(use.service_id in own for use in c.uses))
    return {copy.node_id for copy in known} & {*data.current}


def copies_to_move(data: DataStore, nodes: set[str]) -> set[str]:
    """Returns every node that may have the right copy for a service that runs, or else could run, on ``nodes``."""
    only = nodes if len(nodes) == 1 else set()
    current = only if only and (data.kind == "bind" or not data.current) else {*data.current}
    return current | {stray.home for stray in data.strays} | (only & {*data.unknown})


def possible_homes(data: DataStore, service: Service | None, snapshot: Snapshot) -> set[str]:
    """Returns the IDs of the nodes on which an existing service may have left its data, if no history tells."""
    if data.has_history or service is None or data.name not in dict(named_mounts(service)):
        return set()
    # New constraints say nothing about where it ran before.
    constraints = () if "constraints" in service.last_changed and not has_pin(service) else service.constraints
    allowed = {node.id for node in matching_nodes(snapshot.nodes.values(), constraints)}
    return allowed & {*data.current, *data.unknown}
