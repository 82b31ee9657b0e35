"""Decides which services a change allows on more nodes than the one with their data."""

from __future__ import annotations

from collections.abc import Iterator

from backends.model import Node, Service, Snapshot
from backends.state.constraints import matching_nodes, parse_constraint
from backends.state.data.advice import can_leave_data, data_nodes
from backends.state.data.stores import stores_at_risk


def freed(before: Snapshot, after: Snapshot) -> Iterator[tuple[Service, list[Node]]]:
    """Yields each service of ``after`` that has local data, with the nodes on which it is newly allowed to run.

    Activating a node counts only for a service that had no other node to go to.
    """
    for service in after.services.values():
        old = before.services.get(service.id)
        if old is None or not service.mounts or service.mode.is_global or service.is_one_off:
            continue
        was = matching_nodes(before.nodes.values(), old.constraints)
        now = matching_nodes(after.nodes.values(), service.constraints)
        gained = {node.id for node in now} - {node.id for node in was}
        if len(_active(was)) <= 1 and (activated := _active(now) - _active(was)):
            gained |= activated - data_nodes(old, before)
        if gained and len(now) > 1 and stores_at_risk(service, before):
            yield service, [node for node in now if node.id in gained]


def _active(nodes: list[Node]) -> set[str]:
    return {node.id for node in nodes if node.availability == "active"}


def loose_constraints(service: Service, snapshot: Snapshot) -> list[str]:
    """Returns the constraints that seem meant to keep a single replica on its data, if they match several nodes."""
    selecting = [text for text in service.constraints if _selects(text)]
    if not selecting or service.replicas != 1 or not can_leave_data(service, snapshot):
        return []
    return selecting if any(data.sharing == "local" for _, data in stores_at_risk(service, snapshot)) else []


def _selects(text: str) -> bool:
    """Nobody expects an exclusion, a platform or the worker role to single out a node."""
    constraint = parse_constraint(text)
    if constraint is None or not constraint.equal or constraint.key.lower().startswith("node.platform."):
        return False
    return constraint.text.lower() != "node.role==worker"
