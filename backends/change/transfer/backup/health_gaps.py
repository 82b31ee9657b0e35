"""Finds a moment between health checks for a pause.

If Docker 20.10 pauses a container while it starts a check, it cannot unpause it until that check has timed out.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

from backends.change.steps import inspect
from backends.change.transfer.passing_writers import node_time
from backends.model.api import Engine
from backends.model.container import HEALTH_INTERVAL
from backends.model.spec import Spec, nested
from backends.model.wire import rfc3339
from backends.state.feed.clock import Clock
from backends.util.versions import is_older

#: The first release that surely does not hold a lock while it starts a check.
_FIXED_IN = (27, 0)
#: Seconds from the decision until the containers are paused, on a busy node.
_MARGIN = 3.0
#: Seconds after which the pause goes ahead in any case.
_MAX_WAIT = 15.0
_POLL = 0.1


async def wait_for_gap(containers: Sequence[tuple[Engine, str]], clock: Clock) -> None:
    """Returns once none of the containers, by engine and ID, is due for a check. Raises ``BackendError``."""
    versions = {engine: (await engine.info()).version for engine in {engine for engine, _ in containers}}
    affected = [(engine, id) for engine, id in containers if is_older(versions[engine], _FIXED_IN)]
    deadline = clock.monotonic() + _MAX_WAIT
    while clock.monotonic() < deadline:
        if not any(await asyncio.gather(*(_is_due(engine, id) for engine, id in affected))):
            return
        await clock.sleep(_POLL)


async def _is_due(engine: Engine, container_id: str) -> bool:
    details = await inspect(engine, "containers", container_id)
    if details is None or not nested(details, "State", "Health"):
        return False
    return is_check_due(details, float(await node_time(engine)))


def is_check_due(details: Spec, now: float) -> bool:
    """Whether a container's next health check is running, or about to start."""
    if nested(details, "State", "Paused"):  # by an attempt that failed for another container
        return False
    interval = (nested(details, "Config", "Healthcheck", "Interval") or 0) / 1e9 or HEALTH_INTERVAL
    ends = [probe.get("End") for probe in nested(details, "State", "Health", "Log") or ()]
    last = max(rfc3339.parse(text) or 0.0 for text in (nested(details, "State", "StartedAt"), *ends))
    return now > last + interval - min(_MARGIN, interval / 2)
