"""Corrects the health of containers that are paused, or have been.

A pause makes the engine report ``unhealthy``, without an event, until a check passes after the pause. If the checks
fail instead, there is no event either. Only the container's count of failed checks tells the two apart.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress

from backends.model import Container
from backends.model.api import Engine
from backends.model.wire.container import with_health
from backends.model.wire.detail import container_detail
from backends.state.feed.clock import Clock, clock_timeout
from backends.util.errors import BackendError

#: Seconds for which a container list is held back.
_TIMEOUT = 1.5
#: Maximum number of containers that are inspected for one list, and at a time.
_MAX_READS, _PARALLEL_READS = 100, 4


async def with_checked_health(
    containers: Sequence[Container], known: Mapping[str, Container], engine: Engine, clock: Clock
) -> Sequence[Container]:
    """Sets ``Container.health`` by the results of the checks. A running container that is unread stays unhealthy."""
    suspects = [each for each in containers if each.state == "paused" or each.health == "unhealthy"]
    if not suspects:
        return containers
    healths: dict[str, str] = {}
    for each in suspects:
        before = known.get(each.id)
        # No check runs during a pause, and only a check that passes ends a failure.
        if before and (before.health == "unhealthy" or (before.health and each.state == "paused")):
            healths[each.id] = before.health
    gate = asyncio.Semaphore(_PARALLEL_READS)

    async def read(container: Container) -> None:
        with suppress(BackendError):
            async with gate:
                detail = container_detail(await engine.inspect(container.key))
                healths[container.id] = detail.health or container.health

    unread = sorted((each for each in suspects if each.id not in healths), key=lambda each: each.state == "paused")
    with suppress(TimeoutError):
        async with clock_timeout(clock, _TIMEOUT, lambda: 0.0):
            await asyncio.gather(*map(read, unread[:_MAX_READS]))
    return [with_health(each, healths[each.id]) if each.id in healths else each for each in containers]
