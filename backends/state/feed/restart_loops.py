"""Finds the containers that keep restarting. A list shows them as running most of the time, and has no restart count.

Containers are marked before they enter the snapshot, so that a subcommand that lists them once sees the loop too.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress
from math import inf

from msgspec.structs import replace

from backends.model import Container, ContainerDetail, Event, RestartLoop
from backends.model.api import Engine
from backends.model.container import STAYS_UP
from backends.model.wire.detail import container_detail
from backends.state.feed.clock import Clock, clock_timeout
from backends.state.feed.past_events import buffered_events
from backends.util.errors import BackendError

#: Fewer restarts are no loop. The engine counts only those of the restart policy, since the last start by hand.
_MIN_RESTARTS = 3
#: The engine waits this many seconds before a restart only after several brief runs in a row.
_BACKOFF = 6.0
#: Seconds for which a container list is held back.
_TIMEOUT = 1.5
#: Maximum number of containers that are inspected for one list, and at a time.
_MAX_READS, _PARALLEL_READS = 20, 4


async def with_restart_loops(
    containers: Sequence[Container], known: Mapping[str, Container], engine: Engine, clock: Clock, now: float
) -> Sequence[Container]:
    """Sets ``Container.restart_loop``. ``now`` is by the engine's clock. An unread container keeps its known loop."""
    oldest = clock.time() - STAYS_UP
    suspects = [each for each in containers if _may_be_looping(each, oldest)]
    if not suspects:
        return containers
    loops = {each.id: known[each.id].restart_loop if each.id in known else None for each in suspects}
    gate = asyncio.Semaphore(_PARALLEL_READS)

    async def examine(container: Container) -> None:
        with suppress(BackendError):
            async with gate:
                detail = container_detail(await engine.inspect(container.key))
                loops[container.id] = await _loop_of(detail, loops[container.id], engine, now)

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
    detail: ContainerDetail, known: RestartLoop | None, engine: Engine, now: float
) -> RestartLoop | None:
    started, finished = detail.started or 0.0, detail.finished or 0.0
    is_waiting = detail.state == "restarting"
    if detail.restart_count < _MIN_RESTARTS or not (is_waiting or detail.state == "running"):
        return None
    if (finished if is_waiting else now) - started >= STAYS_UP:
        return None
    known = known if known is not None and finished - known.last_change < STAYS_UP else None
    # The count may have grown over months, so the previous run must have been brief too.
    is_young = started - (detail.created or 0.0) < STAYS_UP * detail.restart_count
    if not (is_waiting or known or is_young or started - finished >= _BACKOFF):
        events = await buffered_events(engine, "", finished)
        if not any(_is_start(event, detail.id) and 0.0 < finished - event.time < STAYS_UP for event in events):
            return None
    return RestartLoop(
        restarts=detail.restart_count,
        exit_code=detail.exit_code if is_waiting else known.exit_code if known else None,
        began_before=known.began_before if known else finished,
        last_change=max(started, finished),
    )


def _is_start(event: Event, container_id: str) -> bool:
    return event.id == container_id and event.action == "start"
