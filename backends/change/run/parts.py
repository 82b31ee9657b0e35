"""Sends the commands that are parts of a larger change."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass

from backends.change.network.requests import NetworkRemove
from backends.change.run.bound import Prepared
from backends.change.run.command import SendOptions
from backends.change.run.deploy import command_run
from backends.change.run.executor import Observer, execute
from backends.change.run.following import follow, goals_of
from backends.change.run.outcome import Outcome, OutcomeState
from backends.change.run.planner import Planner
from backends.change.run.report import ChangeResult
from backends.change.run.unfinished import Tracker
from backends.change.run.watch import Goal
from backends.change.steps import segment
from backends.util.errors import BackendError, NotFound

#: Seconds to wait for an engine to drop a network that the swarm has removed.
_REMOVAL_TIMEOUT = 15.0
#: Seconds between polls.
_POLL_INTERVAL = 0.25


@dataclass(frozen=True, slots=True)
class TrackedPart:
    """A command whose progress is saved in the record of its change."""

    planner: Planner
    prepared: Prepared
    tracker: Tracker


async def submit(planner: Planner, prepared: Prepared, observer: Observer, options: SendOptions) -> Outcome:
    """Returns once the engine has responded. Raises ``ReadOnly`` or ``OSError``; nothing was sent then."""
    assert not options.waits
    planner.require_writable()
    run = command_run(planner, prepared, observer, options)
    await execute(run)
    return run.outcome


async def apply_concurrently(
    parts: Sequence[TrackedPart], observer: Observer, *, keep_going: bool
) -> Sequence[ChangeResult]:
    """Sends commands one after another, then waits for all of them to take effect.

    Stops sending at the first failure, unless ``keep_going`` is set.
    """
    sent: list[tuple[TrackedPart, Outcome, tuple[Goal, ...]]] = []
    for part in parts:
        options = SendOptions(waits=False, tracker=part.tracker)
        try:
            outcome = await submit(part.planner, part.prepared, observer, options)
        except OSError as error:
            if not sent and not keep_going:
                raise
            outcome = Outcome(part.prepared.plan.request, OutcomeState.REFUSED, str(error))
        goals = goals_of(part.planner, part.prepared, outcome)
        sent.append((part, outcome, goals))
        observer.accepted(outcome, goals)
        if outcome.state is not OutcomeState.DONE and not keep_going:
            break
    waits = (
        follow(part.planner, part.prepared, outcome, goals, observer.progress, tracker=part.tracker)
        for part, outcome, goals in sent
    )
    return await asyncio.gather(*waits)


async def wait_for_network_removal(part: TrackedPart) -> None:
    """Waits until a removed network is gone from the engine. Until then, its name cannot be reused."""
    if not isinstance(part.prepared.plan.request, NetworkRemove):
        return
    clock = part.planner.clock
    deadline = clock.monotonic() + _REMOVAL_TIMEOUT
    for id in part.prepared.bound.values():
        while clock.monotonic() < deadline:
            try:
                await part.planner.engine.call("GET", f"/networks/{segment(id)}")
            except NotFound:
                break
            except BackendError:
                return
            await clock.sleep(_POLL_INTERVAL)
