"""What changed since a service last worked, and the commands that undo that change or try it again."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

from msgspec import structs

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand
from backends.change.line import parse_line
from backends.change.request import render
from backends.change.service.changes import changed_values, changes
from backends.change.service.check import checked_service
from backends.change.service.compile import updated_spec
from backends.change.service.edit import as_create, network_names, update_of
from backends.change.service.requests import ServiceUpdate
from backends.diagnosis.fix import NO_FIX, Fix, FixEffect
from backends.diagnosis.why.case import Case
from backends.diagnosis.why.causes import ServiceCause, TaskStage
from backends.diagnosis.why.queries import TaskHistoryQuery
from backends.model.spec import Spec, nested

#: Flags that ``updated_spec`` does not apply, because they need the engine.
_LOOKED_UP = ("network-", "secret-", "config-", "image", "with-registry-auth", "no-resolve-image")
#: The fields of a task template that can make a stage fail. Any can in the other stages.
_FIELDS_OF_STAGE: dict[TaskStage, tuple[str, ...]] = {
    TaskStage.NODE: (),
    TaskStage.ALLOCATION: ("Networks",),
    TaskStage.SCHEDULING: ("Placement", "Resources", "Mounts", "Networks", "LogDriver"),
    TaskStage.IMAGE: ("Image", "Placement"),
    TaskStage.MOUNTS: ("Mounts", "Configs", "Secrets"),
    TaskStage.NETWORKS: ("Networks",),
    TaskStage.UPDATE: (),
}
_OUTSIDE_THE_SPEC = (
    *(ServiceCause.DEPENDENCY_DOWN, ServiceCause.DEPENDENCY_ON_LOOPBACK, ServiceCause.IMAGE_PULLING),
    *(ServiceCause.NO_SPACE, ServiceCause.KILLED, ServiceCause.DATA_LOCKED, ServiceCause.STALE_LOCK),
)


class LastChange(NamedTuple):
    lines: tuple[str, ...] = ()
    since_working: bool = False
    """Whether a task is known to have worked before the change."""
    rollback: Fix = NO_FIX
    fields: frozenset[str] = frozenset()
    """Those that the rollback changes."""

    def may_explain(self, cause: ServiceCause, stage: TaskStage) -> bool:
        return cause not in _OUTSIDE_THE_SPEC and not self.fields.isdisjoint(_FIELDS_OF_STAGE.get(stage, self.fields))


def _spec(case: Case, template: Spec) -> Spec:
    return {**case.inspected.get("Spec", {}), "TaskTemplate": {**template, "ForceUpdate": 0, "Runtime": "container"}}


def _differences(case: Case, before: Spec, after: Spec) -> tuple[str, ...]:
    found = changes(_spec(case, before), _spec(case, after))
    return tuple(value.message.removesuffix(".") for value in changed_values(found, network_names(case.snapshot)))


def last_change(case: Case) -> LastChange:
    template = case.task_spec or nested(case.inspected, "Spec", "TaskTemplate")
    tasks = case.ask(TaskHistoryQuery("", case.service.id)) or []
    if not case.inspected or not template:
        return LastChange()
    bad, good = [], []
    for task in sorted(tasks, key=lambda task: task.get("CreatedAt", ""), reverse=True):
        state = nested(task, "Status", "State")
        if nested(task, "Status", "Err") or state == "complete":
            bad.append(task.get("Spec"))
        elif (
            state in ("running", "shutdown")
            and nested(task, "Status", "ContainerStatus")
            and task.get("Spec") not in good
        ):
            good.append(task.get("Spec") or {})
    worked = next((spec for spec in good if spec not in bad and _differences(case, spec, template)), None)
    previous = nested(case.inspected, "PreviousSpec", "TaskTemplate")
    undone = _differences(case, previous, template) if previous else ()
    # After a rollback, the previous spec is the one that was given up.
    may_help = (
        undone
        and not case.service.is_rolled_back
        and all(_differences(case, previous, spec or {}) for spec in bad[:20])
    )
    rollback = Fix.of(FixEffect.REPLACE_TASKS, "docker service rollback", case.service.name) if may_help else NO_FIX
    old, new = ({**one, **one.get("ContainerSpec", {})} for one in (previous or {}, template))
    fields = frozenset(name for name in old | new if (old.get(name) or None) != (new.get(name) or None))
    if _ran_until_stopped(case, tasks, template):
        return LastChange((), False, rollback, fields)
    return LastChange(_differences(case, worked, template) if worked else undone, worked is not None, rollback, fields)


def _ran_until_stopped(case: Case, tasks: Sequence[Spec], template: Spec) -> bool:
    """Returns whether this spec worked until Swarm stopped its task, as in a drain, and only lacks a node since."""
    placed = [task for task in tasks if nested(task, "Status", "State") != "pending"]
    last = max(placed, key=lambda task: task.get("CreatedAt", ""), default={})
    is_stopped = nested(last, "Status", "State") == "shutdown" and nested(last, "Status", "ContainerStatus")
    return bool(case.task.is_unschedulable and is_stopped) and not _differences(case, last.get("Spec") or {}, template)


def as_attempted(case: Case) -> Case:
    """Returns the case with the service as it was before Swarm rolled it back."""
    if not (case.task_spec and case.inspected):
        return case
    attempted = checked_service(_spec(case, case.task_spec), case.service.id).service
    kept = ("version", "running", "desired", "has_counts", "ports", "virtual_ips", "update", "created", "updated")
    fields = {name: getattr(case.service, name) for name in kept}
    return replace(case, service=structs.replace(attempted, previous_image=case.service.image, **fields))


def own_update(case: Case, fix: Fix) -> ServiceUpdate | None:
    """Returns the last step of a fix, if it updates this service."""
    request = parse_line(fix.steps[-1].command) if fix else None
    return request if isinstance(request, ServiceUpdate) and request.name == case.service.name else None


def repeated(case: Case, correction: ServiceUpdate | None = None) -> Fix:
    """Returns the update that Swarm rolled back, with a correction. There is none if the correction only undoes it."""
    if not (case.task_spec and case.inspected):
        return NO_FIX
    spec, names = _spec(case, case.task_spec), network_names(case.snapshot)
    try:
        if correction is not None:
            spec = updated_spec(spec, correction.options, CommandEnvironment(environ={})).spec
        create = replace(as_create(spec, names), image=nested(spec, "TaskTemplate", "ContainerSpec", "Image"))
        update = update_of(case.service.name, case.inspected["Spec"], create, names)
    except BadCommand:
        return NO_FIX
    if not isinstance(update, ServiceUpdate):
        return NO_FIX
    options, table = update.options, ServiceUpdate.flags
    for flag, values in correction.options.items if correction else ():
        if flag.startswith(_LOOKED_UP):
            options = options.with_values(table, flag, dict.fromkeys((*options.values(flag), *values)))
    for kind in ("secret", "config"):  # the correction replaces what the update has added
        if correction is not None and (removed := correction.options.values(f"{kind}-rm")):
            added = update.options.values(f"{kind}-add")
            kept = [text for text in added if text.partition(",")[0].rpartition("=")[2] not in removed]
            options = options.with_values(table, f"{kind}-add", (*kept, *correction.options.values(f"{kind}-add")))
    if options.text("image") == case.snapshot.services[case.service.id].image:
        options = options.with_values(table, "image", ())
    return Fix.quoted(FixEffect.REPLACE_TASKS, render(replace(update, options=options))) if options.items else NO_FIX
