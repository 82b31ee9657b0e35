"""A deploy that takes over a Compose project. It has a deploy's steps, and a failure restores the project."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import NoReturn, Self

from backends.change.diagnostic import format_diagnostic
from backends.change.run.bound import Prepared
from backends.change.run.command import SendOptions
from backends.change.run.deploy import DeployRun
from backends.change.run.executor import ChangeFailed, Ending, Observer, Step, refused
from backends.change.run.interrupted import Unfinished
from backends.change.run.journal import ChangeStatus
from backends.change.run.planned import PlannedChange
from backends.change.run.planner import Planner
from backends.change.run.recovery import prepare_recovery
from backends.change.run.report import ChangeResult
from backends.change.run.unfinished import Operation
from backends.change.steps import list_objects
from backends.model.container import PROJECT_LABEL, TASK_LABEL
from backends.model.spec import nested
from backends.util.errors import BackendError

_RECOVER = "To finish or undo the takeover, run dnet-tui recover."


class TakeoverRun(DeployRun):
    """The record is kept until the services run."""

    operation: Operation

    def __init__(self, planner: Planner, prepared: Prepared, observer: Observer) -> None:
        operation = planner.operation(prepared.plan.title, (prepared,))
        operation.keep = True
        super().__init__(planner, prepared, observer, SendOptions(tracker=operation.part(0)))
        self.operation = operation
        self._is_reverted = False

    def steps(self) -> Sequence[Step[Self]]:
        return self.deploy_steps(undo=TakeoverRun._revert)

    async def begin(self) -> None:
        stopped = {write.parsed.name for write in self.prepared.compiled.writes if write.parsed.action == "stop"}
        try:
            running = await list_objects(self.engine, "containers/json", f"{PROJECT_LABEL}={self.request.subjects[0]}")
        except BackendError as error:
            self._refuse_plan(f"{error} Nothing was sent.")
        standalone = (container for container in running if not nested(container, "Labels", TASK_LABEL))
        if any(container["Id"] not in stopped for container in standalone):
            self._refuse_plan("Compose has started containers since this was planned; nothing was sent. Run it again.")
        await super().begin()

    def _refuse_plan(self, message: str) -> NoReturn:
        self.result = refused(self.request, message)
        raise ChangeFailed(message)

    async def _revert(self) -> None:
        """Runs what ``dnet-tui recover undo`` would."""
        failed = self.result
        assert failed is not None
        if failed.status is ChangeStatus.UNKNOWN or not self.operation.record.half_done:
            return
        self.operation.update({})
        self.operation.close()
        self._is_reverted = True
        cause = f"{failed.message.rstrip('.')}."
        self.progress(f"{cause} Restoring the Compose project.")
        failed = replace(failed, outcome=replace(failed.outcome, revision=""))
        if problem := await self._restore_project():
            self.result = replace(failed, message=f"{cause} {problem}", hint=_RECOVER)
        else:
            message = f"{cause} The stack was removed, and the Compose project is restored."
            self.result = replace(failed, message=message, hint="")

    async def _restore_project(self) -> str:
        """Returns an error message, or ``""``."""
        request = Unfinished(self.operation.record, self.operation.record).request(undo=True)
        if isinstance(request, str):
            return request
        recovery = await prepare_recovery(self.planner, request)
        if not isinstance(recovery, PlannedChange):
            return format_diagnostic(recovery[0])
        result = await recovery.execute(self.observer.for_undo())
        return "" if result.ok else result.message

    async def conclude(self, ending: Ending) -> ChangeResult:
        result = await super().conclude(ending)
        if self._is_reverted:
            return result
        if result.status is ChangeStatus.DONE or not self.operation.record.half_done:
            self.operation.discard()
            return result
        self.operation.update({})
        return replace(result, hint=_RECOVER)
