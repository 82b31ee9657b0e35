"""Suggests commands, such as a rollback, that may bring back a service that has no running task."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from backends.diagnosis.fix import Fix, FixEffect
from backends.model import Mode, Service, Snapshot
from backends.state.placement import why_pending
from backends.state.relations import relations
from backends.state.remedies import Remedy, remedies

#: A task that fails within this many seconds after an update has completed counts as broken by that update.
_UPDATE_FAILURE_WINDOW = 60.0


def remedy_fix(remedy: Remedy) -> Fix:
    steps = ((FixEffect.SWARM, remedy.node_command), (FixEffect.REPLACE_TASKS, remedy.service_command))
    fix = Fix.chain(*(Fix.quoted(effect, command) for effect, command in steps if command))
    return fix and replace(fix, condition=remedy.condition).warned(remedy.warning)


def scale_up(service: Service) -> Fix:
    return Fix.of(FixEffect.SWARM, "docker service scale", f"{service.name}=1")


def repairs(snapshot: Snapshot, service: Service) -> Iterator[Fix]:
    """Yields commands that may get a service running again, the most promising first.

    This is for a service with no running task. The user needs to run only one of the commands.
    """
    placement = why_pending(service, snapshot)
    options = remedies(placement, snapshot) if placement is not None else ()
    if any(one.obstacle == "down" for one in options):
        return  # a node that would take the task is down, and the service is not at fault
    yield from filter(None, (remedy_fix(one) for one in options if one.obstacle == "inactive"))
    if _broke_with_update(snapshot, service):
        warning = (
            f"This undoes the whole last update of {service.name}. Its previous image is {service.previous_image}."
        )
        yield Fix.of(FixEffect.REPLACE_TASKS, "docker service rollback", service.name).warned(warning)
    yield from filter(None, (remedy_fix(one) for one in options if one.obstacle != "inactive"))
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
