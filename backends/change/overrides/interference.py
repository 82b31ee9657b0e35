"""Notices when someone else's update, such as a ``docker stack deploy``, frees a service that a procedure holds.

Swarm has no lock for a service, and a deploy replaces its whole spec. So the procedure writes its placement again.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Iterator

from backends.change.overrides.override import OverrideKind, has_override, holder, label_names, limit_of, override_of
from backends.change.service.check import checked_service
from backends.change.service.pinning import constraint_for, constraints_of, unpinned, with_constraints
from backends.change.service.stopping import is_stopped
from backends.model import STACK_LABEL, STOPPED_LABEL, Node, Snapshot, Task
from backends.model.base import (
    PINNED_LABEL,
)
from backends.model.spec import Spec, assign, ensure_dict, nested, replicas
from backends.state.constraints import compose_line, matching_nodes, without_stop
from backends.state.data.advice import can_leave_data
from backends.state.data.stores import stores_at_risk
from backends.state.data.writers import written_sharing
from backends.state.deploy_tools import managed_by
from backends.state.overwriting import lead_in
from backends.util.wording import listing

#: The labels that belong to a procedure's placement, and so are written again with it.
_LABELS = (*label_names(OverrideKind.HOLD), *label_names(OverrideKind.CONFINEMENT), STOPPED_LABEL, PINNED_LABEL)


def is_restricted(spec: Spec) -> bool:
    """Whether a procedure has stopped a service, or keeps it on certain nodes."""
    return bool(holder(spec)) or has_override(spec, OverrideKind.CONFINEMENT)


def _is_held_down(spec: Spec) -> bool:
    return bool(holder(spec)) and is_stopped(spec)


def _homes(spec: Spec, nodes: Collection[Node]) -> set[str]:
    return {node.id for node in matching_nodes(nodes, without_stop(constraints_of(spec)))}


def added_replicas(ours: Spec, theirs: Spec) -> int:
    """Returns how many replicas ``theirs`` adds to a service that is starting under temporary constraints."""
    hold = override_of(ours, OverrideKind.HOLD)
    if not (hold and hold.constraints and replicas(ours)):
        return 0
    return max(0, (replicas(theirs) or 0) - (replicas(ours) or 0))


def is_overwritten(ours: Spec, theirs: Spec, nodes: Collection[Node]) -> bool:
    """Whether ``theirs`` lets a task start that ``ours`` does not, or has lost the label of the override."""
    was_started = _is_held_down(ours) and not is_stopped(theirs)
    lost_its_label = is_restricted(ours) and not is_restricted(theirs)
    was_freed = not _homes(theirs, nodes) <= _homes(ours, nodes)
    return was_started or lost_its_label or was_freed or added_replicas(ours, theirs) > 0


def reimposed(ours: Spec, theirs: Spec, nodes: Collection[Node]) -> Spec:
    """Returns ``theirs`` with the placement of ``ours``, and stopped if ``ours`` is.

    Their other changes are kept: the replica count for the next start, and constraints that exclude none of our nodes.
    """
    result = with_constraints(theirs, dict.fromkeys((*constraints_of(ours), *constraints_of(theirs))))
    if _homes(result, nodes) != _homes(ours, nodes):
        result = with_constraints(theirs, constraints_of(ours))
    if limit := limit_of(ours):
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
    limit = limit_of(ours)
    slots = {(task.node_id, task.slot) for task in tasks if task.node_id and task.is_active}
    counts = Counter(node_id for node_id, _ in slots)
    return {id: count - limit for id, count in counts.items() if limit and count > limit}


def harm(ours: Spec, theirs: Spec, tasks: Collection[Task], snapshot: Snapshot) -> str:
    """Says what the ``tasks`` of an overwritten service may have written where. Empty if all were allowed to run."""
    homes = _homes(ours, snapshot.nodes.values())
    nodes = {task.node_id for task in tasks if task.node_id}
    cause = f"Someone updated {ours['Name']} meanwhile, as docker stack deploy does"
    stores = listing(sorted({data.name for _, data in stores_at_risk(checked_service(ours).service, snapshot)}))
    if strays := _node_names(nodes - homes, snapshot):
        home = listing(sorted(map(snapshot.node_name, homes)), 3)
        if not stores:
            return f"{cause}, and Swarm sent it to {strays} too early. Its placement was set back."
        return (
            f"{cause}, and Swarm sent it to {strays} instead of {home}. Its placement was set back. "
            f"Anything that it wrote until then is only in {stores} on {strays}."
        )
    if crowded := _node_names(crowded_nodes(ours, tasks), snapshot):
        wrote = f" Until then, both may have written to {stores} on {crowded}." if stores else ""
        return f"{cause}, and Swarm sent a waiting replica to {crowded}, beside another. It was scaled back.{wrote}"
    if _is_held_down(ours) and not is_stopped(theirs):
        where = _node_names(nodes, snapshot)
        wrote = f" Until then, it may have written to {stores} on {where}." if stores and where else ""
        return f"{cause}, which started it too early. It was stopped again.{wrote}"
    return ""


def overlaps(ours: Spec, tasks: Collection[Task], snapshot: Snapshot) -> Iterator[str]:
    """Yields a sentence if one of ``tasks`` was started on the data of another that had not yet stopped."""
    stopping_on = {task.node_id for task in tasks if task.holds_resources and not task.is_active}
    started_on = {task.node_id for task in tasks if task.is_active and task.node_id}
    if written_sharing(checked_service(ours).service, snapshot) == "local":
        stopping_on &= started_on
    if _is_held_down(ours) and started_on and stopping_on and _writes_files(ours, snapshot):
        where = _node_names(stopping_on, snapshot)
        yield f"Its old task on {where} was still stopping, so two may have used the same files: check its data."


def _writes_files(spec: Spec, snapshot: Snapshot) -> bool:
    service = checked_service(spec).service
    return bool(stores_at_risk(service, snapshot)) or written_sharing(service, snapshot) != "local"


def second_writers(ours: Spec, tasks: Iterable[Task], snapshot: Snapshot) -> str:
    """Returns a sentence if a held service runs two tasks for one slot on a node.

    An update does that if it is ``start-first``, or if the old task takes longer than Swarm's one minute to stop.
    """
    counts = Counter((task.node_id, task.slot) for task in tasks if task.state == "running")
    nodes = {node_id for (node_id, _), count in counts.items() if count > 1}
    if not (nodes and holder(ours) and _writes_files(ours, snapshot)) or is_stopped(ours):
        return ""
    return second_writer_text(ours["Name"], _node_names(nodes, snapshot))


def second_writer_text(name: str, where: str) -> str:
    return f"After someone's update, two tasks of {name} ran on {where} with the same files: check its data."


def started_elsewhere(name: str, tasks: Iterable[Task], homes: Collection[str], snapshot: Snapshot) -> list[str]:
    """Returns a sentence if a service has left its ``homes`` while no process held it.

    By then both copies of its data may have new writes, so it is not returned.
    """
    strays = {task.node_id for task in tasks if task.is_active and task.node_id} - set(homes)
    if not strays:
        return []
    here = _node_names(strays, snapshot)
    home = _node_names(set(homes), snapshot)
    return [f"Someone has started {name} on {here} since, but its data is on {home}."]


def _node_names(node_ids: Iterable[str], snapshot: Snapshot) -> str:
    return listing(sorted(map(snapshot.node_name, node_ids)))


def overwrite_warning(ours: Spec, theirs: Spec) -> str:
    """Says what was set back in an update that did no harm."""
    if added_replicas(ours, theirs):
        return scale_warning(ours["Name"], replicas(theirs) or 0, replicas(ours) or 0)
    if set(constraints_of(ours)) <= set(constraints_of(theirs)):
        return f"Someone updated {ours['Name']} meanwhile, which may have restarted it."
    return f"Someone updated {ours['Name']} meanwhile. Its placement was set back."


def scale_warning(name: str, wanted: int, count: int) -> str:
    return f"{name} was scaled to {wanted} meanwhile, but starts with {count}. Scale it again."


def deploy_warnings(homes: Iterable[tuple[Spec, Collection[str]]], snapshot: Snapshot) -> Iterator[str]:
    """Warns of the services that a deploy could start away from their data. Each spec comes with its nodes' IDs.

    A pin does not count, since the Compose file may lack it.
    """
    by_line: dict[str, set[str]] = {}
    for spec, node_ids in homes:
        service = checked_service(unpinned(spec)).service
        if not can_leave_data(service, snapshot):
            continue
        if (managed := managed_by(service, snapshot)) and not managed.is_own_part:
            yield f"{lead_in(managed, [service.name])} could start it without the data. Do not deploy it meanwhile."
        elif nested(spec, "Labels", STACK_LABEL):
            nodes = [snapshot.nodes[id] for id in set(node_ids) if id in snapshot.nodes]
            line = compose_line(constraint_for(nodes[0], snapshot)) if len(nodes) == 1 else ""
            by_line.setdefault(line, set()).add(spec["Name"])
    for line, names in by_line.items():
        risk = f"A docker stack deploy meanwhile could start {listing(sorted(names), 8)} without the data."
        yield f"{risk} This line in the Compose file prevents that: {line}" if line else risk
