"""Waits until a command that the engine has accepted has taken full effect, and journals the result."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Sequence
from dataclasses import replace

from backends.change.guarding import hooks as guard_hooks
from backends.change.run.bound import BoundEngine, Prepared
from backends.change.run.executor import Observer, ProgressCallback
from backends.change.run.journal import ChangeStatus
from backends.change.run.journaling import OpenEntry
from backends.change.run.left_data import with_left_data
from backends.change.run.moves import move_watches
from backends.change.run.outcome import Outcome, OutcomeState
from backends.change.run.overwritten import OverwriteCheck
from backends.change.run.planner import Planner
from backends.change.run.report import ChangeResult, with_unchecked_images
from backends.change.run.send import recheck
from backends.change.run.unfinished import Tracker
from backends.change.run.verdict import checked_result, with_causes
from backends.change.run.watch import Goal, NodeWatch, is_watched, progress_text, watch_all, watches
from backends.change.service.convergence import Convergence, ConvergenceState, Watch
from backends.change.stack import history
from backends.change.stack.revisions import RevisionStatus
from backends.change.steps import Compiled, Lookup
from backends.change.verbs import verb_of
from backends.model import STOPPED_LABEL, Snapshot
from backends.model.spec import as_object, nested, replicas
from backends.util.errors import BackendError


def goals_of(planner: Planner, prepared: Prepared, outcome: Outcome) -> tuple[Goal, ...]:
    """Returns what to wait for after a command was sent, such as a converged service or a drained node."""
    if outcome.state is not OutcomeState.DONE:
        return ()
    own = watches(outcome, prepared.compiled, prepared.snapshot) if is_watched(prepared.plan.request) else ()
    return (*own, *move_watches(prepared.compiled, prepared.snapshot, planner.cluster.snapshot))


async def follow(
    planner: Planner,
    prepared: Prepared,
    outcome: Outcome,
    goals: Sequence[Goal],
    on_progress: ProgressCallback,
    *,
    tracker: Tracker | None = None,
    wait_forever: bool = False,
) -> ChangeResult:
    """Only observes the snapshot, which the caller must keep current with ``cluster.watch(interest_for(goals))``."""
    cluster = planner.cluster
    statuses: tuple[Convergence, ...] = ()
    last_text = ""
    check = OverwriteCheck(prepared.compiled, outcome, planner.engine, lambda: cluster.snapshot)
    updates = watch_all(goals, cluster, clock=planner.clock, wait_forever=wait_forever, until=_hurry(tracker, goals))
    try:
        async with contextlib.aclosing(updates):
            async for statuses in updates:
                overwritten = await check.message(final=all(status.progress.ended for status in statuses))
                if overwritten := overwritten or stopped_meanwhile(prepared.compiled, goals, cluster.snapshot):
                    statuses = (Convergence(ConvergenceState.OVERWRITTEN, overwritten),)
                    break
                text = progress_text(goals, statuses)
                if text and text != last_text:
                    last_text = text
                    on_progress(text)
    finally:
        result = checked_result(prepared, outcome, goals, statuses, cluster.snapshot)
        if goals or outcome.waited or result.caveats or result.status is ChangeStatus.ACCEPTED:
            _journal(planner, prepared, result)
    if result.status in (ChangeStatus.DONE, ChangeStatus.FAILING) and goals:
        await _set_revision_status(planner.engine, outcome, succeeded=result.ok)
    final = await with_causes(result, cluster)
    final = await with_left_data(final, prepared, goals, cluster)
    final = with_unchecked_images(final, prepared.compiled)
    if final.message != result.message:
        _journal(planner, prepared, final)
    if outcome.state is OutcomeState.DONE:  # only now does the snapshot show whether data was left behind
        warnings = await guard_hooks.after_change(prepared.compiled, prepared.snapshot, cluster)
        final = replace(final, outcome=final.outcome.with_warnings(*warnings))
    return final


async def follow_lost_response(
    planner: Planner, prepared: Prepared, outcome: Outcome, observer: Observer, tracker: Tracker | None = None
) -> ChangeResult | None:
    """Waits for the engine and the quorum, and finds out whether a command took effect. It is not sent again.

    Returns ``None`` if that is still unknown.
    """
    await planner.wait_until_available()
    is_of_one_node = prepared.entry.node or verb_of(prepared.plan.request).words[0] == "swarm"
    if is_of_one_node and planner.has_switched_since(prepared):
        return None  # another manager cannot report the state of that node's engine
    engine = BoundEngine(planner.engine, prepared.bound, lambda: planner.cluster.snapshot)
    rechecked = await recheck(outcome, prepared.compiled, engine, planner.engine.connect, planner.clock)
    if rechecked.state is OutcomeState.UNKNOWN:
        return None
    if tracker is not None:
        tracker.sent(rechecked)
    goals = goals_of(planner, prepared, rechecked)
    if rechecked.state is OutcomeState.DONE:
        observer.accepted(rechecked, goals)
    result = await follow(planner, prepared, rechecked, goals, observer.progress, tracker=tracker, wait_forever=True)
    if not goals:
        _journal(planner, prepared, result)
    return result


def stopped_meanwhile(compiled: Compiled, goals: Sequence[Goal], snapshot: Snapshot) -> str:
    """Returns an error message if someone has stopped a service that a deploy waits for, else ``""``.

    The deploy would otherwise succeed, because a service with 0 of 0 tasks counts as converged.
    """
    if compiled.stack is None:
        return ""
    sent = {nested(write.body, "Name"): as_object(write.body) for write in compiled.writes}
    for goal in goals:
        if not isinstance(goal, Watch) or goal.name not in sent:
            continue
        service = snapshot.services.get(goal.service_id)
        if service is not None and service.version > goal.version:
            spec = sent[goal.name]
            was_scaled = service.replicas == 0 and replicas(spec)
            if was_scaled or (service.is_stopped and nested(spec, "Labels", STOPPED_LABEL) is None):
                return f"Someone stopped {goal.name} before it had converged."
    return ""


def _hurry(tracker: Tracker | None, goals: Sequence[Goal]) -> asyncio.Event | None:
    """Returns the event that ends the wait at shutdown, so that the remaining commands are still sent."""
    if tracker is None:
        return None
    if any(isinstance(goal, NodeWatch) for goal in goals):
        return None  # draining several nodes at once would take services down
    return tracker.operation.running.skip_waiting


def _journal(planner: Planner, prepared: Prepared, result: ChangeResult) -> None:
    entry = result.outcome.entry or prepared.entry
    seconds = max(result.seconds, planner.now() - entry.time)  # including the sending
    OpenEntry(planner.journal, entry).end(result, seconds)


async def _set_revision_status(engine: Lookup, outcome: Outcome, *, succeeded: bool) -> None:
    """If the engine returns an error, the stack's new revision stays ``unconfirmed``."""
    if outcome.revision and outcome.state is OutcomeState.DONE:
        status = RevisionStatus.DEPLOYED if succeeded else RevisionStatus.FAILED
        with contextlib.suppress(BackendError):
            await history.set_status(engine, outcome.revision, status)
