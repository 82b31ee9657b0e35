"""Says whether a fix outlasts the next deploy of the tool that manages its service."""

from __future__ import annotations

from typing import TYPE_CHECKING

from backends.diagnosis.fix import Fix, FixEffect
from backends.model import Snapshot
from backends.model.base import PINNED_LABEL
from backends.state.deploy_tools import Aspect, managed_by
from backends.state.overwriting import aspects_of, overwrite_note

if TYPE_CHECKING:
    from backends.diagnosis.faults.restarts import Restart

_ON_SERVICES = ((FixEffect.REPLACE_TASKS,), (FixEffect.SWARM,))


def overwrite_notes(fix: Fix, snapshot: Snapshot) -> list[str]:
    """Returns a note for each service whose tool would undo the fix."""
    commands = [step.command for step in fix.steps if step.effects in _ON_SERVICES]
    named = (service for service in snapshot.services.values() if any(service.name in each for each in commands))
    if not any(managed_by(service, snapshot) for service in named):
        return []
    from backends.diagnosis.faults.restarts import restart_of  # start-up loads no change module

    changes = filter(None, (restart_of(command, snapshot) for command in commands))
    return list(dict.fromkeys(filter(None, (_note(change, snapshot) for change in changes))))


def _note(change: Restart, snapshot: Snapshot) -> str:
    from backends.change.service.requests import ServiceRollback, ServiceScale, ServiceUpdate

    by_request = {
        ServiceUpdate: aspects_of(change.flags),
        ServiceScale: {Aspect.REPLICAS},
        ServiceRollback: {Aspect.IMAGE if change.service.previous_image != change.service.image else Aspect.ANY},
    }
    added = change.flags.get("constraint-add", ())
    pin = added[0] if len(added) == 1 else ""
    if not added and (own := change.service.labels.get(PINNED_LABEL, "")) in change.after.constraints:
        pin = own
    return overwrite_note(change.service, by_request.get(change.request, ()), snapshot, pin)
