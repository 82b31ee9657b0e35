"""Applies a deploy that takes over a Compose project, and restores the project if the deploy fails."""

from __future__ import annotations

from dataclasses import replace

from backends.change.diagnostic import format_diagnostic
from backends.change.run.atomic import refused
from backends.change.run.bound import Prepared
from backends.change.run.changer import AcceptedCallback, Changer, ProgressCallback
from backends.change.run.journal import ChangeStatus
from backends.change.run.recovery import RecoveryPlan, Unfinished, prepare_recovery
from backends.change.run.report import ChangeResult
from backends.change.run.unfinished import ChangeRecord
from backends.change.steps import list_objects
from backends.model.container import PROJECT_LABEL, TASK_LABEL
from backends.model.spec import nested
from backends.util.errors import BackendError


async def take_over(
    changer: Changer, prepared: Prepared, on_progress: ProgressCallback, on_accepted: AcceptedCallback
) -> ChangeResult:
    """The recovery record is kept until the services run."""
    request = prepared.plan.request
    stopped = {write.parsed.name for write in prepared.compiled.writes if write.parsed.action == "stop"}
    try:
        running = await list_objects(changer.engine, "containers/json", f"{PROJECT_LABEL}={request.subjects[0]}")
    except BackendError as error:
        return refused(request, f"{error} Nothing was sent.")
    if any(each["Id"] not in stopped and not nested(each, "Labels", TASK_LABEL) for each in running):
        return refused(
            request, "Compose has started containers since this was planned; nothing was sent. Run it again."
        )
    with changer.operation(prepared.plan.title, (prepared,)) as operation:
        operation.keep = True
        result = await replace(changer, tracker=operation.part(0)).apply(prepared, on_progress, on_accepted=on_accepted)
        if result.status is ChangeStatus.DONE or not operation.record.half_done:
            operation.discard()
            return result
        operation.update({})
    hint = "To finish or undo the takeover, run dnet-tui recover."
    if result.ok or result.status is ChangeStatus.UNKNOWN:
        return replace(result, hint=hint)
    cause = f"{result.message.rstrip('.')}."
    on_progress(f"{cause} Restoring the Compose project.")
    problem = await _undo(
        changer, operation.record, on_progress, lambda sent, goals: on_accepted(replace(sent, continues=True), goals)
    )
    end = problem or "The stack was removed, and the Compose project is restored."
    outcome = replace(result.outcome, revision="")
    return replace(result, message=f"{cause} {end}", hint=hint if problem else "", outcome=outcome)


async def _undo(
    changer: Changer, record: ChangeRecord, on_progress: ProgressCallback, on_accepted: AcceptedCallback
) -> str:
    """Returns an error message, or ``""``."""
    request = Unfinished(record, record).request(undo=True)
    if isinstance(request, str):
        return request
    planned = await prepare_recovery(changer, request)
    if not isinstance(planned, RecoveryPlan):
        return format_diagnostic(planned[0])
    result = await planned.execute(on_progress, on_accepted)
    return "" if result.ok else result.message
