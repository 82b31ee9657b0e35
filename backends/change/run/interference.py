"""Notices when someone else's update, such as a ``docker stack deploy``, frees a service that a procedure holds.

Swarm has no lock for a service, and a deploy replaces its whole spec. So the procedure writes its placement again.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Iterator

from backends.change.service.check import checked_service
from backends.change.service.pinning import compose_line, constraint_for, constraints_of, unpinned
from backends.change.stack.holding import added_constraints, holder, with_constraints
from backends.change.stack.stopping import is_stopped
from backends.model import STACK_LABEL, STOPPED_LABEL, Node, Snapshot, Task
from backends.model.base import (
    CONFINED_LABEL,
    HELD_CONSTRAINTS_LABEL,
    HELD_LABEL,
    PINNED_LABEL,
)
from backends.model.spec import Spec, assign, ensure_dict, nested, replicas
from backends.state.constraints import matching_nodes, without_stop
from backends.state.data.advice import can_leave_data
from backends.state.data.stores import stores_at_risk
from backends.state.data.writers import written_sharing
from backends.util.wording import listing

_LABELS = (HELD_LABEL, HELD_CONSTRAINTS_LABEL, STOPPED_LABEL, CONFINED_LABEL, PINNED_LABEL)


def is_restricted(spec: Spec) -> bool:
    """Whether a procedure has stopped a service, or keeps it on certain nodes."""
    return bool(holder(spec)) or nested(spec, "Labels", CONFINED_LABEL) is not None


def _is_held_down(spec: Spec) -> bool:
    return bool(holder(spec)) and is_stopped(spec)


def _homes(spec: Spec, nodes: Collection[Node]) -> set[str]:
    return {node.id for node in matching_nodes(nodes, without_stop(constraints_of(spec)))}


def _limit(spec: Spec) -> int:
    return int(nested(spec, "TaskTemplate", "Placement", "MaxReplicas") or 0)


def added_replicas(ours: Spec, theirs: Spec) -> int:
    """Returns how many replicas ``theirs`` adds to a service that is starting under temporary constraints."""
    if not (added_constraints(ours) and replicas(ours)):
        return 0
    return max(0, (replicas(theirs) or 0) - (replicas(ours) or 0))


def is_overridden(ours: Spec, theirs: Spec, nodes: Collection[Node]) -> bool:
    """Whether ``theirs`` lets a task start that ``ours`` does not, or has lost the mark of the hold."""
    was_started = _is_held_down(ours) and not is_stopped(theirs)
    lost_its_mark = is_restricted(ours) and not is_restricted(theirs)
    was_freed = not _homes(theirs, nodes) <= _homes(ours, nodes)
    return was_started or lost_its_mark or was_freed or added_replicas(ours, theirs) > 0


def reimposed(ours: Spec, theirs: Spec, nodes: Collection[Node]) -> Spec:
    """Returns ``theirs`` with the placement of ``ours``, and stopped if ``ours`` is.

    Their other changes are kept: the replica count for the next start, and constraints that exclude none of our nodes.
    """
    result = with_constraints(theirs, dict.fromkeys((*constraints_of(ours), *constraints_of(theirs))))
    if _homes(result, nodes) != _homes(ours, nodes):
        result = with_constraints(theirs, constraints_of(ours))
    if limit := _limit(ours):
        result["TaskTemplate"]["Placement"]["MaxReplicas"] = limit
    if added_replicas(ours, theirs):
        result["Mode"]["Replicated"]["Replicas"] = replicas(ours)
    for label in _LABELS:
        assign(ensure_dict(result, "Labels"), label, nested(ours, "Labels", label))
    if not holder(ours) and nested(theirs, "UpdateConfig", "Order") == "start-first":
        result["UpdateConfig"]["Order"] = "stop-first"  # a stray task would run until the node is back
    if _is_held_down(ours) and replicas(theirs) is not None:
        is_our_stop = is_stopped(theirs) and nested(theirs, "Labels", STOPPED_LABEL) is not None
        if not is_our_stop:
            result["Labels"][STOPPED_LABEL] = str(replicas(theirs))
        result["Mode"]["Replicated"]["Replicas"] = 0
    return result


def crowded_nodes(ours: Spec, tasks: Iterable[Task]) -> dict[str, int]:
    """Returns the number of replicas beyond the limit per node of ``ours``, by node ID."""
    limit = _limit(ours)
    counts = Counter(node_id for node_id, _ in {(t.node_id, t.slot) for t in tasks if t.node_id and t.is_active})
    return {id: count - limit for id, count in counts.items() if limit and count > limit}


def harm(ours: Spec, theirs: Spec, tasks: Collection[Task], snapshot: Snapshot) -> str:
    """Says what the ``tasks`` of an overridden service may have written where. Empty if all were allowed to run."""
    name, homes = ours["Name"], _homes(ours, snapshot.nodes.values())
    nodes = {task.node_id for task in tasks if task.node_id}
    cause = f"Someone updated {name} meanwhile, as docker stack deploy does"
    stores = listing(sorted({data.name for _, data in stores_at_risk(checked_service(ours).service, snapshot)}))
    if strays := listing(sorted(map(snapshot.node_name, nodes - homes))):
        home = listing(sorted(map(snapshot.node_name, homes)), 3)
        if not stores:
            return f"{cause}, and Swarm sent it to {strays} too early. Its placement was set back."
        return (
            f"{cause}, and Swarm sent it to {strays} instead of {home}. Its placement was set back. "
            f"Anything that it wrote until then is only in {stores} on {strays}."
        )
    if crowded := listing(sorted(map(snapshot.node_name, crowded_nodes(ours, tasks)))):
        wrote = f" Until then, both may have written to {stores} on {crowded}." if stores else ""
        return f"{cause}, and Swarm sent a waiting replica to {crowded}, beside another. It was scaled back.{wrote}"
    if _is_held_down(ours) and not is_stopped(theirs):
        where = listing(sorted(map(snapshot.node_name, nodes)))
        wrote = f" Until then, it may have written to {stores} on {where}." if stores and where else ""
        return f"{cause}, which started it too early. It was stopped until this command had finished.{wrote}"
    return ""


def overlaps(ours: Spec, tasks: Collection[Task], snapshot: Snapshot) -> Iterator[str]:
    """Yields a sentence if one of ``tasks`` was started on the data of another that had not yet stopped."""
    old = {task.node_id for task in tasks if task.holds_resources and not task.is_active}
    new = {task.node_id for task in tasks if task.is_active and task.node_id}
    is_local = written_sharing(checked_service(ours).service, snapshot) == "local"
    if _is_held_down(ours) and new and (nodes := old & new if is_local else old):
        where = listing(sorted(map(snapshot.node_name, nodes)))
        yield f"Its old task on {where} was still stopping, so two may have used the same files: check its data."


def override_warning(ours: Spec, theirs: Spec) -> str:
    """Says what was set back in an update that did no harm."""
    if added_replicas(ours, theirs):
        return scale_warning(ours["Name"], replicas(theirs) or 0, replicas(ours) or 0)
    return f"Someone updated {ours['Name']} meanwhile. Its placement was set back."


def scale_warning(name: str, wanted: int, count: int) -> str:
    return f"{name} was scaled to {wanted} meanwhile, but starts with {count}. Scale it again."


def started_elsewhere(name: str, tasks: Iterable[Task], homes: Collection[str], snapshot: Snapshot) -> list[str]:
    """Returns a sentence if a service has left its ``homes`` while no process held it.

    By then both copies of its data may have new writes, so it is not returned.
    """
    strays = {task.node_id for task in tasks if task.is_active and task.node_id} - {*homes}
    here, home = (listing(sorted(map(snapshot.node_name, ids))) for ids in (strays, {*homes}))
    return [f"Someone has started {name} on {here} since, but its data is on {home}."] if strays else []


def deploy_warnings(homes: Iterable[tuple[Spec, Collection[str]]], snapshot: Snapshot) -> Iterator[str]:
    """Warns of the services that a deploy could start away from their data. Each spec comes with its nodes' IDs.

    A pin does not count, since the Compose file may lack it.
    """
    by_line: dict[str, set[str]] = {}
    for spec, node_ids in homes:
        if nested(spec, "Labels", STACK_LABEL) and can_leave_data(checked_service(unpinned(spec)).service, snapshot):
            nodes = [snapshot.nodes[id] for id in set(node_ids) if id in snapshot.nodes]
            line = compose_line(constraint_for(nodes[0], snapshot)) if len(nodes) == 1 else ""
            by_line.setdefault(line, set()).add(spec["Name"])
    for line, names in by_line.items():
        risk = f"A docker stack deploy meanwhile could start {listing(sorted(names), 8)} without the data."
        yield f"{risk} This line in the Compose file prevents that: {line}" if line else risk
