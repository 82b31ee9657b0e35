"""Finds the containers that keep restarting. A list shows them as running most of the time, and has no restart count.

Containers are marked before they enter the snapshot, so that a subcommand that lists them once sees the loop too.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from math import inf

from msgspec.structs import replace

from backends.model import Container, ContainerDetail, Event, RestartLoop
from backends.model.api import Engine
from backends.model.container import STAYS_UP
from backends.model.wire.detail import container_detail
from backends.state.describe import exit_code
from backends.state.feed.clock import Clock, clock_timeout
from backends.state.feed.past_events import buffered_events
from backends.util.errors import BackendError

#: Fewer restarts are no loop. The engine counts only those of the restart policy, since the last start by hand.
_MIN_RESTARTS = 3
#: The engine waits this many seconds before a restart only after several brief runs in a row.
_BACKOFF = 6.0
#: Seconds from which a run that exits with 0 has done its work. The engine, too, then restarts it without a delay.
_TIMER_RUN = 10.0
#: Seconds for which a container list is held back.
_TIMEOUT = 1.5
#: Maximum number of containers that are inspected for one list, and at a time.
_MAX_READS, _PARALLEL_READS = 20, 4


async def with_restart_loops(
    containers: Sequence[Container],
    known: Mapping[str, Container],
    engine: Engine,
    clock: Clock,
    now: float,
    seen: Sequence[Event] = (),
) -> Sequence[Container]:
    """Sets ``Container.restart_loop``. An unread container keeps its known loop.

    ``now`` is by the engine's clock. ``seen`` has recent events, which may reach further back than the engine's own.
    """
    oldest = clock.time() - STAYS_UP
    suspects = [each for each in containers if _may_be_looping(each, oldest)]
    if not suspects:
        return containers
    loops = {each.id: known[each.id].restart_loop if each.id in known else None for each in suspects}
    gate = asyncio.Semaphore(_PARALLEL_READS)

    buffered: list[Event] | None = None
    lock = asyncio.Lock()

    async def events_of(id: str) -> list[Event]:
        nonlocal buffered
        async with lock:
            if buffered is None:
                buffered = await buffered_events(engine, "", now)
        return [event for event in (*seen, *buffered) if event.id == id]

    async def examine(container: Container) -> None:
        with suppress(BackendError):
            async with gate:
                detail = container_detail(await engine.inspect(container.key))
                loops[container.id] = await _loop_of(detail, loops[container.id], events_of, now)

    suspects.sort(key=lambda each: (each.state != "restarting", -(each.since or 0.0)))
    with suppress(TimeoutError):
        async with clock_timeout(clock, _TIMEOUT, lambda: 0.0):
            await asyncio.gather(*map(examine, suspects[:_MAX_READS]))
    return [replace(each, restart_loop=loop) if (loop := loops.get(each.id)) else each for each in containers]


def _may_be_looping(container: Container, oldest: float) -> bool:
    if container.state != "running":
        return container.state == "restarting"
    # Swarm replaces a task's container instead of restarting it. Both times are rounded to seconds.
    return (container.since or 0.0) > max(oldest, (container.created or inf) + 2.0) and not container.task_id


async def _loop_of(
    detail: ContainerDetail, known: RestartLoop | None, events_of: Callable[[str], Awaitable[list[Event]]], now: float
) -> RestartLoop | None:
    started, finished = detail.started or 0.0, detail.finished or 0.0
    is_waiting = detail.state == "restarting"
    if detail.restart_count < _MIN_RESTARTS or not (is_waiting or detail.state == "running"):
        return None
    if (finished if is_waiting else now) - started >= STAYS_UP:
        return None
    known = known if known is not None and finished - known.last_change < STAYS_UP else None
    code = detail.exit_code if is_waiting else known.exit_code if known else None
    if is_waiting and code == 0 and finished - started >= _TIMER_RUN:
        return None
    if not (is_waiting or code or started - finished >= _BACKOFF):
        length, last_code = _last_run(await events_of(detail.id), finished)
        code = code if last_code is None else last_code
        if code == 0 and length >= _TIMER_RUN:
            return None
        # The count may have grown over months, so the previous run must have been brief too.
        is_young = started - (detail.created or 0.0) < STAYS_UP * detail.restart_count
        if not (known or is_young or length < STAYS_UP):
            return None
    return RestartLoop(
        restarts=detail.restart_count,
        exit_code=code,
        began_before=known.began_before if known else finished,
        last_change=max(started, finished),
    )


def _last_run(events: Sequence[Event], finished: float) -> tuple[float, int | None]:
    """Returns the seconds and the exit code of the run that ended at ``finished``; ``inf`` and ``None`` if unknown."""
    start = max((event.time for event in events if event.action == "start" and event.time < finished), default=-inf)
    exits = [event for event in events if event.action == "die" and event.time > max(start, finished - 1.0)]
    return finished - start, exit_code(exits[0]) if exits else None
