"""Runs several docker commands as all-or-nothing: if one fails, the earlier ones are undone."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace

from backends.change.cli.flag_error import FlagError
from backends.change.cli.flags import OptionSet
from backends.change.diagnostic import format_diagnostic
from backends.change.network.requests import NetworkRemove
from backends.change.plan import Plan, with_warnings
from backends.change.plan_summary import AtomicSequence
from backends.change.request import Request, render
from backends.change.run.batch import Batch, apply_part, prepare_all, with_step_prefix
from backends.change.run.bound import Prepared
from backends.change.run.changer import AcceptedCallback, Changer, ProgressCallback
from backends.change.run.journal import ChangeStatus
from backends.change.run.outcome import Outcome, OutcomeState
from backends.change.run.report import ChangeResult, target_label
from backends.change.run.unfinished import Operation, Tracker
from backends.change.run.watch import Goal
from backends.change.steps import segment
from backends.model import Key, Kind, Snapshot
from backends.util.errors import BackendError, NotFound
from backends.util.wording import listing

Part = tuple[Changer, Prepared]
#: Seconds to wait for an engine to drop a network that the swarm has removed, and seconds between polls.
_REMOVAL_TIMEOUT, _POLL_INTERVAL = 15.0, 0.25


@dataclass(frozen=True, slots=True)
class AtomicBatch(Batch):
    """A sequence of docker commands that is ready to send. If one fails, those already applied are undone."""

    changer: Changer
    """Used to plan and send the follow-up commands: those that undo a step or publish a service's ports again. They
    cannot be planned until the earlier commands have been applied.
    """

    async def execute(self, on_progress: ProgressCallback, on_accepted: AcceptedCallback) -> ChangeResult:
        """Runs the docker commands in order. If one fails, tries to undo those that already ran.

        Once anything has been sent, failures are returned in the result instead of raised.
        """
        request = self.whole.plan.request
        assert isinstance(request, AtomicSequence)
        self.changer.require_writable()
        parts = [prepared for _, prepared in self.parts]
        with self.changer.operation(self.whole.plan.title, parts, request.last) as operation:
            operation.keep = True  # keep the progress file if the change ends up half done
            return await self._execute(request, operation, on_progress, on_accepted)

    async def _execute(
        self,
        request: AtomicSequence,
        operation: Operation,
        on_progress: ProgressCallback,
        on_accepted: AcceptedCallback,
    ) -> ChangeResult:
        started, parts = self.changer.clock.monotonic(), self.tracked(operation)
        pauses, steps = parts[: request.pauses], parts[request.pauses :]
        results = await apply_concurrently(pauses, on_progress, on_accepted, keep_going=False)
        now = self.changer.cluster.snapshot
        failed = next(
            (end for end, (_, part) in zip(results, pauses, strict=False) if not _paused(part, end, now)), None
        )
        paused = sum(end.outcome.state is not OutcomeState.REFUSED for end in results)
        applied: list[tuple[Prepared, Tracker]] = []
        last: Outcome | None = None
        caveats: list[str] = []
        for number, (changer, prepared) in enumerate(steps if failed is None else (), 1):
            report_step = with_step_prefix(on_progress, number, len(steps))
            report_step(_what(prepared))
            try:
                # Another node's engine may never come back, so its change is undone when possible.
                result = await apply_part(
                    changer, prepared, report_step, on_accepted, waits=changer.node_engine is None
                )
                await wait_for_network_removal(changer, prepared)
            except OSError as error:
                if not applied and not paused:
                    raise
                result = refused(request, str(error))
            last = result.outcome
            caveats += result.caveats
            if last.done or last.state is OutcomeState.UNKNOWN:
                applied.append((prepared, operation.part(len(pauses) + number - 1, undoes=True)))
            if not result.ok:
                failed = replace(result, message=f"{_what(prepared)}: {result.message}")
                break
        undone = await self._undo(applied, on_progress, on_accepted) if failed is not None else ""
        # The commands that restore the ports are the last steps on success. After a failure they count as undo steps.
        first = 0 if failed is not None else len(parts)
        trackers = [operation.part(first + number, undoes=failed is not None) for number in range(paused)]
        restore_errors = await self._restore_ports(
            [*zip(request.last, trackers, strict=False)], on_progress, on_accepted
        )
        if failed is not None or last is None:
            return refused(
                request, " ".join(filter(None, (failed.text if failed is not None else "", undone, restore_errors)))
            )
        seconds = self.changer.clock.monotonic() - started
        message = f"{request.done} in {max(1, round(seconds))} s"
        if restore_errors:
            return ChangeResult(ChangeStatus.FAILING, f"{message}. {restore_errors}", last, seconds)
        return ChangeResult(ChangeStatus.DONE, message, last, seconds).with_caveats(*caveats)

    async def _undo(
        self, applied: Sequence[tuple[Prepared, Tracker]], on_progress: ProgressCallback, on_accepted: AcceptedCallback
    ) -> str:
        """Undoes the docker commands that have already run, in reverse order.

        Returns a message that lists which changes were undone and which could not be.
        """
        undone, left = [], []
        for prepared, tracker in reversed(applied):
            inverse = prepared.plan.undo.request
            if inverse is None:
                continue
            if isinstance(inverse, NetworkRemove):  # it may never have been created
                inverse = replace(inverse, options=OptionSet.of(NetworkRemove.flags, {"force": ["true"]}))
            on_progress(f"undoing {_what(prepared)}")
            reason = ""
            try:
                part = await self._planned(inverse, tracker)
                if isinstance(part, str):
                    reason = part
                else:
                    result = await apply_part(*part, on_progress, on_accepted)
                    await wait_for_network_removal(*part)
                    reason = "" if result.ok else result.text
            except OSError as error:
                reason = str(error)
            if reason:
                left.append(f"{_what(prepared)} ({reason.rstrip('.')}; run {render(inverse)})")
            else:
                undone.append(_what(prepared))
        texts = (f"Undone: {listing(undone, 8)}." if undone else "", f"Not undone: {'; '.join(left)}." if left else "")
        return " ".join(filter(None, texts))

    async def _restore_ports(
        self, requests: Sequence[tuple[Request, Tracker]], on_progress: ProgressCallback, on_accepted: AcceptedCallback
    ) -> str:
        """Publishes service ports again after a change that had to unpublish them.

        Returns an error message, or an empty string on success.
        """
        planned = [(request, await self._planned(request, tracker)) for request, tracker in requests]
        bad = [(request, why) for request, why in planned if isinstance(why, str)]
        parts = [(request, part) for request, part in planned if not isinstance(part, str)]
        results = await apply_concurrently([part for _, part in parts], on_progress, on_accepted, keep_going=True)
        bad += [(request, end.text) for (request, _), end in zip(parts, results, strict=True) if not end.ok]
        return " ".join(f"{why.rstrip('.')}; run {render(request)} to restore its ports." for request, why in bad)

    async def _planned(self, request: Request, tracker: Tracker) -> Part | str:
        """Waits until the swarm is reachable and has quorum, then plans the docker command ``request``.

        Returns an error message if the command cannot be planned.
        """
        await self.changer.wait_until_available()
        try:
            node_changer = await self.changer.for_request(request)
            prepared = await node_changer.prepare(request, expected=())
        except BackendError as error:
            return str(error)
        return (
            (replace(node_changer, tracker=tracker), prepared)
            if isinstance(prepared, Prepared)
            else format_diagnostic(prepared[0])
        )


async def prepare_atomic(
    changer: Changer, request: AtomicSequence, *, expected: Collection[Key]
) -> AtomicBatch | tuple[FlagError, ...]:
    """Plans several docker commands as one all-or-nothing change, without running them.

    If a command is invalid, returns its errors instead. Exceptions from ``prepare_all`` propagate.
    """
    batch = await prepare_all(changer, request.parts, expected=expected, in_order=True)
    if not isinstance(batch, Batch):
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
    return AtomicBatch(batch.parts, replace(whole, plan=plan), changer)


async def apply_concurrently(
    parts: Sequence[Part], on_progress: ProgressCallback, on_accepted: AcceptedCallback, *, keep_going: bool
) -> Sequence[ChangeResult]:
    """Sends docker commands one after another, then waits for all of them to take effect.

    Stops sending at the first failure, unless ``keep_going`` is set.
    """
    outcomes: list[Outcome] = []
    goals: list[tuple[Goal, ...]] = []
    for changer, prepared in parts:
        try:
            outcome = await changer.submit(prepared, on_progress=on_progress, on_waiting=on_accepted)
        except OSError as error:
            if not outcomes and not keep_going:
                raise
            outcome = Outcome(prepared.plan.request, OutcomeState.REFUSED, str(error))
        outcomes.append(outcome)
        goals.append(changer.goals(prepared, outcome))
        on_accepted(outcome, goals[-1])
        if outcome.state is not OutcomeState.DONE and not keep_going:
            break
    followed = (
        changer.follow(prepared, outcome, goal, on_progress)
        for (changer, prepared), outcome, goal in zip(parts, outcomes, goals, strict=False)
    )
    return await asyncio.gather(*followed)


def _what(prepared: Prepared) -> str:
    """Returns a label for the object that a docker command changes, such as ``network lan-conf on worker1``."""
    node = prepared.snapshot.node_name(prepared.entry.node) if prepared.entry.node else ""
    return f"{target_label(prepared.plan.request)}{f' on {node}' if node else ''}"


def refused(request: Request, message: str) -> ChangeResult:
    return ChangeResult(ChangeStatus.REFUSED, message, Outcome(request, OutcomeState.REFUSED, message))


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


async def wait_for_network_removal(changer: Changer, prepared: Prepared) -> None:
    """Waits until a removed network is gone from the engine. Until then, its name cannot be reused."""
    if not isinstance(prepared.plan.request, NetworkRemove):
        return
    clock = changer.clock
    end = clock.monotonic() + _REMOVAL_TIMEOUT
    for id in prepared.bound.values():
        while clock.monotonic() < end:
            try:
                await changer.engine.call("GET", f"/networks/{segment(id)}")
            except NotFound:
                break
            except BackendError:
                return
            await clock.sleep(_POLL_INTERVAL)
