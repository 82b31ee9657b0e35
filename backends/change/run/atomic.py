"""Runs several docker commands as all-or-nothing: if one fails, the earlier ones are undone."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import replace
from functools import partial
from typing import Self

from backends.change.cli.flag_error import FlagError
from backends.change.cli.flags import OptionSet
from backends.change.diagnostic import format_diagnostic
from backends.change.network.requests import NetworkRemove
from backends.change.plan import Plan, with_warnings
from backends.change.plan_summary import AtomicSequence
from backends.change.request import Request, render
from backends.change.run.batch import apply_part, prepare_all
from backends.change.run.bound import Prepared
from backends.change.run.executor import ChangeFailed, ChangeRun, Ending, Observer, Step, refused
from backends.change.run.journal import ChangeStatus
from backends.change.run.outcome import OutcomeState
from backends.change.run.parts import TrackedPart, apply_concurrently, wait_for_network_removal
from backends.change.run.planned import PlannedChange
from backends.change.run.planner import Planner
from backends.change.run.report import ChangeResult, target_label
from backends.change.run.unfinished import Operation, Tracker
from backends.model import Key, Kind, Snapshot
from backends.util.errors import BackendError
from backends.util.wording import listing

_UNPUBLISHING = "unpublishing the ports"
_REPUBLISHING = "publishing the ports again"


async def prepare_atomic(
    planner: Planner, request: AtomicSequence, *, expected: Collection[Key]
) -> PlannedChange | tuple[FlagError, ...]:
    """Plans several docker commands as one all-or-nothing change, without running them.

    If a command is invalid, returns its errors instead. Exceptions from ``prepare_all`` propagate.
    """
    batch = await prepare_all(planner, request.parts, expected=expected, in_order=True)
    if not isinstance(batch, PlannedChange):
        return batch
    whole = batch.whole
    findings = [
        replace(
            finding,
            message=f"{part.plan.request.node}: {finding.message}" if part.plan.request.node else finding.message,
        )
        for _, part in batch.parts
        for finding in part.plan.findings
    ]
    plan = Plan.of(
        with_warnings(request.summary, whole.plan.effects),
        request=request,
        command=render(request),
        findings=tuple(dict.fromkeys(findings)),
        warnings=whole.plan.warnings,
        compiled=whole.compiled,
    )
    return PlannedChange(batch.parts, replace(whole, plan=plan), partial(AtomicRun, planner), all_or_none=True)


class AtomicRun(ChangeRun):
    """Once anything has been sent, failures are returned in the result instead of raised."""

    operation: Operation
    request: AtomicSequence

    def __init__(self, planner: Planner, change: PlannedChange, observer: Observer) -> None:
        """``planner`` plans the commands that undo a step or restore ports, which depend on the earlier ones."""
        request = change.whole.plan.request
        assert isinstance(request, AtomicSequence)
        commands = [prepared for _, prepared in change.parts]
        operation = planner.operation(change.whole.plan.title, commands, request.last)
        operation.keep = True  # if the change ends up half done
        super().__init__(request, observer, operation)
        self._planner = planner
        self._parts = [TrackedPart(*part, operation.part(index)) for index, part in enumerate(change.parts)]
        self._started = planner.clock.monotonic()
        self._paused = 0
        self._results: dict[int, ChangeResult] = {}
        self._undone: list[str] = []
        self._not_undone: list[str] = []
        self._republished: list[str] = []
        self._port_errors = ""

    def steps(self) -> Sequence[Step[Self]]:
        commands: list[Step[Self]] = [
            Step(
                _what(self._parts[index].prepared),
                partial(AtomicRun._apply, index=index),
                undo=partial(AtomicRun._revert, index=index),
            )
            for index in range(self.request.pauses, len(self._parts))
        ]
        if not self.request.pauses:
            return commands
        return [
            Step(
                _UNPUBLISHING, AtomicRun._pause, undo=partial(AtomicRun._restore_ports, undoes=True), is_announced=True
            ),
            *commands,
            Step(_REPUBLISHING, partial(AtomicRun._restore_ports, undoes=False)),
        ]

    def _observer_of(self, stage: str) -> Observer:
        """Keeps ``stage`` in the progress, which the reports of the services would otherwise replace at once."""
        return replace(self.observer.for_part(), progress=lambda text: self.progress(f"{stage}: {text}"))

    async def _pause(self) -> None:
        pauses = self._parts[: self.request.pauses]
        results = await apply_concurrently(pauses, self._observer_of(_UNPUBLISHING), keep_going=False)
        self._paused = sum(result.outcome.state is not OutcomeState.REFUSED for result in results)
        for part, result in zip(pauses, results, strict=False):
            if not _paused(part.prepared, result, self._planner.cluster.snapshot):
                raise ChangeFailed(result.text)

    async def _apply(self, index: int) -> None:
        part = self._parts[index]
        pauses = self.request.pauses
        observer = self.observer.for_part().numbered(index - pauses + 1, len(self._parts) - pauses)
        observer.progress(_what(part.prepared))
        try:
            # Another node's engine may never come back, so its change is undone when possible.
            result = await apply_part(part, observer, rechecks=part.planner.node_engine is None)
            await wait_for_network_removal(part)
        except OSError as error:
            if not self._paused and not any(map(_may_be_applied, self._results.values())):
                raise
            result = refused(self.request, str(error))
        self._results[index] = result
        if not result.ok:
            raise ChangeFailed(f"{_what(part.prepared)}: {result.text}")

    async def _revert(self, index: int) -> None:
        prepared = self._parts[index].prepared
        inverse = prepared.plan.undo.request
        if inverse is None or index not in self._results or not _may_be_applied(self._results[index]):
            return
        if isinstance(inverse, NetworkRemove):  # it may never have been created
            inverse = replace(inverse, options=OptionSet.of(NetworkRemove.flags, {"force": ["true"]}))
        self.progress(f"undoing {_what(prepared)}")
        if problem := await self._send_inverse(inverse, self.operation.part(index, undoes=True)):
            self._not_undone.append(f"{_what(prepared)} ({problem.rstrip('.')}; run {render(inverse)})")
        else:
            self._undone.append(_what(prepared))

    async def _send_inverse(self, inverse: Request, tracker: Tracker) -> str:
        """Returns an error message, or ``""``."""
        try:
            part = await self._planned(inverse, tracker)
            if isinstance(part, str):
                return part
            result = await apply_part(part, self.observer.for_part())
            await wait_for_network_removal(part)
        except OSError as error:
            return str(error)
        return "" if result.ok else result.text

    async def _restore_ports(self, *, undoes: bool) -> None:
        """In the record, these commands are the last steps on success, and the undo of the first ones otherwise."""
        if not self._paused:
            return
        self.progress(_REPUBLISHING)
        first = 0 if undoes else len(self._parts)
        planned: list[tuple[Request, TrackedPart]] = []
        problems: list[tuple[Request, str]] = []
        for number, request in enumerate(self.request.last[: self._paused]):
            part = await self._planned(request, self.operation.part(first + number, undoes=undoes))
            if isinstance(part, str):
                problems.append((request, part))
            else:
                planned.append((request, part))
        results = await apply_concurrently(
            [part for _, part in planned], self._observer_of(_REPUBLISHING), keep_going=True
        )
        for (request, _), result in zip(planned, results, strict=True):
            if result.ok:
                self._republished += request.subjects
            else:
                problems.append((request, result.text))
        texts = (f"{why.rstrip('.')}; run {render(request)} to restore its ports." for request, why in problems)
        self._port_errors = " ".join(texts)

    async def _planned(self, request: Request, tracker: Tracker) -> TrackedPart | str:
        """Waits until the swarm is reachable and has quorum, then plans a command. A string says why it cannot."""
        await self._planner.wait_until_available()
        try:
            planner = await self._planner.for_request(request)
            prepared = await planner.prepare(request, expected=())
        except BackendError as error:
            return str(error)
        if not isinstance(prepared, Prepared):
            return format_diagnostic(prepared[0])
        return TrackedPart(planner, prepared, tracker)

    async def conclude(self, ending: Ending) -> ChangeResult:
        results = list(self._results.values())
        if ending.undone_for is not None or not results:
            return refused(self.request, self._failure_text(ending))
        seconds = self._planner.clock.monotonic() - self._started
        message = f"{self.request.done} in {max(1, round(seconds))} s"
        outcome = results[-1].outcome
        self.observer.accepted(outcome, ())
        if self._port_errors:
            return ChangeResult(ChangeStatus.FAILING, f"{message}. {self._port_errors}", outcome, seconds)
        caveats = (text for result in results for text in result.caveats)
        return ChangeResult(ChangeStatus.DONE, message, outcome, seconds).with_caveats(*caveats)

    def _failure_text(self, ending: Ending) -> str:
        texts = [str(ending.undone_for or "")]
        if self._undone:
            texts.append(f"Undone: {listing(self._undone, 8)}.")
        if self._not_undone:
            texts.append(f"Not undone: {'; '.join(self._not_undone)}.")
        if self._republished:
            texts.append(f"The ports of {listing(self._republished, 8)} are published again.")
        return " ".join(filter(None, (*texts, self._port_errors)))


def _may_be_applied(result: ChangeResult) -> bool:
    return bool(result.outcome.done) or result.outcome.state is OutcomeState.UNKNOWN


def _what(prepared: Prepared) -> str:
    """Returns a label for the object that a docker command changes, such as ``network lan-conf on worker1``."""
    node = prepared.snapshot.node_name(prepared.entry.node) if prepared.entry.node else ""
    return f"{target_label(prepared.plan.request)}{f' on {node}' if node else ''}"


def _paused(prepared: Prepared, result: ChangeResult, now: Snapshot) -> bool:
    """Returns whether the next command can run after a temporary service update, such as removing published ports.

    The next command can run once the service's old tasks have stopped. It does not wait for the new tasks: if the
    service was already broken, they might never run.
    """
    if result.status is ChangeStatus.DONE or result.outcome.state is not OutcomeState.DONE:
        return result.ok
    old = {task.id for task in prepared.snapshot.tasks.values()}
    up = {node.id for node in now.nodes.values() if node.state == "ready"}
    services = {id for (kind, _), id in prepared.bound.items() if kind is Kind.SERVICE}
    tasks = (task for task in now.tasks.values() if task.service_id in services and task.id in old)
    return not any(not task.is_over and task.node_id in up for task in tasks)
