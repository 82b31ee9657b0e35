"""Suggests commands, such as a rollback, that may bring back a service that has no running task."""

from __future__ import annotations

from collections.abc import Iterator

from backends.diagnosis.fix import Fix, FixEffect
from backends.model import Mode, Service, Snapshot
from backends.state.placement import why_pending
from backends.state.relations import relations

#: A task that fails within this many seconds after an update has completed counts as broken by that update.
_UPDATE_FAILURE_WINDOW = 60.0
_RESERVATIONS = {"memory": "--reserve-memory", "cpu": "--reserve-cpu"}


def repairs(snapshot: Snapshot, service: Service) -> Iterator[Fix]:
    """Yields commands that may get a service running again, the most promising first.

    This is for a service with no running task. The user needs to run only one of the commands.
    """
    placement = why_pending(service, snapshot)
    remedies = placement.remedies if placement is not None else ()
    failures = (
        [{test.name for test in one.tests if test.passed is False} for one in placement.nodes] if placement else []
    )
    if any(one.kind == "recover" for one in remedies) or {"up", "availability"} in failures:
        return  # a node that would take the task is down, and the service is not at fault
    for command in (one.command for one in remedies if one.kind == "activate"):
        yield Fix.quoted(FixEffect.SWARM, command).warned("The node may have been drained or paused for maintenance.")
    if _broke_with_update(snapshot, service):
        warning = (
            f"This undoes the whole last update of {service.name}. Its previous image is {service.previous_image}."
        )
        yield Fix.of(FixEffect.REPLACE_TASKS, "docker service rollback", service.name).warned(warning)
    elsewhere = "The task then starts on a node that may not be meant for it, and that may lack its volumes."
    effects = {"label": FixEffect.SWARM, "unconstrain": FixEffect.REPLACE_TASKS}
    yield from (Fix.quoted(effects[one.kind], one.command).warned(elsewhere) for one in remedies if one.kind in effects)
    lacking = min((one for one in failures if one <= _RESERVATIONS.keys()), key=len, default=None)
    if lacking and placement is not None and not placement.fitting:
        flags = (word for name in sorted(lacking) for word in (_RESERVATIONS[name], 0))
        warning = "Without a reservation, the task may start on a node that is too small for it."
        yield Fix.of(FixEffect.REPLACE_TASKS, "docker service update", *flags, service.name).warned(warning)
    tasks = relations(snapshot).tasks_of(service.id)
    is_abandoned = tasks and all(task.is_over for task in tasks) and service.mode in (Mode.REPLICATED, Mode.GLOBAL)
    if is_abandoned and (service.restart.condition != "any" or service.restart.max_attempts):
        warning = "Its restart policy has given up on the task. A new one may end in the same way."
        yield Fix.of(FixEffect.REPLACE_TASKS, "docker service update --force", service.name).warned(warning)


def _broke_with_update(snapshot: Snapshot, service: Service) -> bool:
    """Returns whether a service's last update broke the service.

    That is assumed if some tasks have failed or cannot be scheduled, and none of them is older than the update.
    """
    update = service.update
    if update is None or update.started is None or not service.previous_image or update.state.startswith("rollback"):
        return False
    bad = [task for task in relations(snapshot).tasks_of(service.id) if task.error or task.state == "complete"]
    if not bad or any((task.created or 0.0) < update.started for task in bad):
        return False
    return update.state != "completed" or any(
        (task.since or 0.0) < (update.completed or 0.0) + _UPDATE_FAILURE_WINDOW for task in bad
    )
