"""Finds the services whose replicas all run on one node, although another could take some."""

from __future__ import annotations

from backends.model import Mode, Service, Snapshot
from backends.state.data.stores import local_data
from backends.state.grouping import Memo
from backends.state.placement import placement
from backends.state.relations import relations
from backends.util.wording import listing

_CROWDED: Memo[tuple[str, ...]] = Memo()


def only_node(service: Service, snapshot: Snapshot) -> str:
    """Returns the ID of that node; empty also if local data or a placement preference explains it."""
    if service.mode is not Mode.REPLICATED or (service.replicas or 0) < 2 or service.preferences:
        return ""
    nodes = [task.node_id for task in relations(snapshot).tasks_of(service.id) if task.is_up]
    if len(nodes) < 2 or len(set(nodes)) > 1 or local_data(service, snapshot):
        return ""
    return nodes[0] if any(node.id != nodes[0] for node in placement(service, snapshot).fitting) else ""


def crowded_services(s: Snapshot) -> tuple[str, ...]:
    """Returns their names."""
    names = (service.name for service in s.services.values() if only_node(service, s))
    return _CROWDED.get(s, (s.services, s.tasks, s.nodes, s.volumes, s.network_mounts), lambda: tuple(sorted(names)))


def crowding_note(snapshot: Snapshot) -> str:
    """Returns a sentence to append to a success message, with the period before it."""
    names = listing(crowded_services(snapshot))
    return names and f". All replicas of {names} are on one node; dnet-tui rebalance spreads them"
