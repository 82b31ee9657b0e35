"""Finds what an update changed, by comparing successive specs of a service, of its tasks, or of a stack."""

from __future__ import annotations

import asyncio
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from itertools import pairwise
from typing import NamedTuple

from backends.change.service.changes import IMAGE, changed_values, changes
from backends.change.service.defaults import normalized
from backends.change.stack.revisions import Revision, RevisionStatus, StackState, revision_of
from backends.change.steps import filters, list_objects, query
from backends.history.timeline.past import slots_of
from backends.history.timeline.past_change import PastChange, of_value
from backends.history.timeline.sources import StackRevision
from backends.model import REVISION_LABEL, STACK_LABEL, Snapshot, Task
from backends.model.api import Engine
from backends.model.spec import Spec, as_object, nested

#: Maximum number of (old task, new task) pairs whose specs are compared, and of IDs per request.
_MAX_REPLACEMENTS, _IDS_PER_REQUEST = 300, 100
_FORCED = PastChange(("TaskTemplate", "ForceUpdate"), "forced restart")


def describe_changes(
    before: Spec, after: Spec, networks: Mapping[str, str], *related: object
) -> tuple[PastChange, ...]:
    """Returns the differences between two service specs, such as ``replicas 2 → 3``. Secrets are redacted."""
    if before == after:
        return ()
    differences = sorted(
        changes(normalized(before), normalized(after), *related), key=lambda change: change.path != IMAGE
    )
    is_forced = any(change.path == _FORCED.setting for change in differences)
    return (*map(of_value, changed_values(differences, networks)), *([_FORCED] if is_forced else []))


def _network_names(snapshot: Snapshot) -> dict[str, str]:
    return {network.id: network.name for network in snapshot.networks.values()}


async def _inspect_all(engine: Engine, collection: str, ids: Iterable[str]) -> dict[str, Spec]:
    wanted = sorted(ids)
    chunks = [wanted[start : start + _IDS_PER_REQUEST] for start in range(0, len(wanted), _IDS_PER_REQUEST)]
    items: dict[str, Spec] = {}
    for chunk in chunks:
        listed = await engine.call("GET", f"/{collection}{query(filters=filters(id=[*chunk]))}")
        items |= {str(item.get("ID")): item for item in map(as_object, listed if isinstance(listed, list) else ())}
    return items


async def read_spec_changes(engine: Engine, snapshot: Snapshot, since: float) -> dict[str, tuple[PastChange, ...]]:
    """Returns how ``Spec`` differs from ``PreviousSpec`` for each service updated after ``since``, by service ID."""
    ids = [
        id for id, service in snapshot.services.items() if service.previous_image and (service.updated or 0) >= since
    ]
    services, networks = await _inspect_all(engine, "services", ids), _network_names(snapshot)

    def compare() -> dict[str, tuple[PastChange, ...]]:
        return {
            id: describe_changes(as_object(service["PreviousSpec"]), as_object(service.get("Spec")), networks)
            for id, service in services.items()
            if service.get("PreviousSpec")
        }

    return await asyncio.to_thread(compare)


def _replacements(tasks: Iterable[Task], since: float) -> list[tuple[Task, Task]]:
    """Returns (old task, new task) pairs, in which the new task replaced the old task after the time ``since``.

    The specs of these tasks must be fetched, so at most ``_MAX_REPLACEMENTS`` pairs are returned. To choose them, the
    pairs are grouped by service and ten-minute period, and taken from each group in turn. Within a group, pairs whose
    old task had not failed come first. Next, newer pairs come before older ones.
    """
    pairs = [pair for slot in slots_of(tasks).values() for pair in pairwise(slot) if (pair[1].created or 0) >= since]
    pairs.sort(
        key=lambda pair: (pair[0].failed and (pair[0].since or 0) < (pair[1].created or 0), -(pair[1].created or 0))
    )
    seen = Counter[tuple[str, int]]()
    ranked: list[tuple[int, int, Task, Task]] = []
    for old, new in pairs:
        period = new.service_id, int((new.created or 0) // 600)
        seen[period] += 1
        ranked.append((seen[period], len(ranked), old, new))
    return [(old, new) for _, _, old, new in sorted(ranked)[:_MAX_REPLACEMENTS]]


def _only_placement(before: Spec, after: Spec) -> bool:
    """Returns whether two task specs differ only in ``Placement``.

    Such a difference does not show that the service was just updated. When an update changes only the constraints,
    Swarm keeps a task whose node still meets them. The task then carries the old ``Placement`` until it is replaced,
    perhaps much later.
    """
    old, new = (as_object(spec["TaskTemplate"]) for spec in (before, after))
    return old != new and {**old, "Placement": None} == {**new, "Placement": None}


class TaskChanges(NamedTuple):
    """How each task's spec differs from that of the task that it replaced, keyed by the new task's ID."""

    made: Mapping[str, tuple[PastChange, ...]]
    undone: Mapping[str, tuple[PastChange, ...]]
    """The same differences, from the new spec to the old one."""


async def read_task_changes(engine: Engine, snapshot: Snapshot, tasks: Sequence[Task], since: float) -> TaskChanges:
    """Compares the spec of each task created after ``since`` with the spec of the task that it replaced.

    Differences mean that the service was updated. Without any, the task was only restarted or moved to another node.
    """
    pairs = await asyncio.to_thread(_replacements, tasks, since)
    raw, networks = (
        await _inspect_all(engine, "tasks", {task.id for pair in pairs for task in pair}),
        _network_names(snapshot),
    )

    def compare() -> TaskChanges:
        specs = {id: {"TaskTemplate": as_object(task.get("Spec"))} for id, task in raw.items()}
        made_changes, undone_changes = {}, {}
        for old, new in pairs:
            if old.id in specs and new.id in specs and not _only_placement(specs[old.id], specs[new.id]):
                service = snapshot.services.get(new.service_id)
                made_changes[new.id] = describe_changes(specs[old.id], specs[new.id], networks, service)
                undone_changes[new.id] = describe_changes(specs[new.id], specs[old.id], networks, service)
        return TaskChanges(made_changes, undone_changes)

    return await asyncio.to_thread(compare)


async def read_stack_revisions(engine: Engine, since: float) -> list[StackRevision]:
    return await asyncio.to_thread(_stack_revisions, await list_objects(engine, "configs", REVISION_LABEL), since)


def _stack_revisions(configs: Iterable[Spec], since: float) -> list[StackRevision]:
    by_stack: dict[str, list[Revision]] = defaultdict(list)
    for config in configs:
        if (revision := revision_of(config)) is not None:
            by_stack[str(nested(config, "Spec", "Labels", STACK_LABEL))].append(revision)
    result = []
    for stack, revisions in by_stack.items():
        state = StackState(stack, tuple(sorted(revisions, key=lambda revision: revision.number)), {}, ())
        for revision in state.revisions:
            if revision.created is None or revision.created < since or revision.status == RevisionStatus.BASELINE:
                continue
            changed = state.changes_of(revision)
            texts = {
                each.name: tuple(of_value(value).text for value in each.values) or (each.action.value,)
                for each in changed or ()
            }
            result.append(
                StackRevision(
                    stack=stack,
                    number=revision.number,
                    created=revision.created,
                    action=revision.data.action,
                    restores=revision.data.restores,
                    status=revision.status,
                    user=revision.data.user,
                    command=revision.data.command,
                    changes=None if changed is None else texts,
                )
            )
    return result
