"""Collects metrics from Docker's stats API, for nodes that cannot run the metrics collector.

The API is expensive, so it is polled rarely.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Collection, Mapping, Sequence
from itertools import filterfalse, islice
from typing import Any

from backends.model import Container
from backends.model.api import Engine
from backends.model.load import ID_LENGTH
from backends.model.node_reports import ContainerCounters, LoadReport, NodeCounters
from backends.model.spec import nested
from backends.util.errors import ApiError, BackendError, NotFound, TimedOut

#: Engine CPU seconds per response, and the share of a core that all requests together may use.
_REQUEST_COST, _CPU_BUDGET = 0.01, 0.02
#: Concurrent requests: engines before 23.0 take a second for each.
_MAX_CONCURRENT = 8
#: On a node with up to ``READ_ALL_LIMIT`` containers, each round polls all of them. On a node with more, it polls those
#: on screen and ``_BATCH_SIZE`` others.
READ_ALL_LIMIT, _BATCH_SIZE = 200, 10
#: Seconds between the first two samples of a container: a rate needs two.
_SECOND_SAMPLE_DELAY = 2.0


async def reports(
    engine: Engine,
    containers: Callable[[], Sequence[Container]],
    every: Callable[[], float],
    memory: int,
    shown: Callable[[], Collection[str] | None],
) -> AsyncIterator[LoadReport]:
    """Polls Docker's stats API and yields container metrics, slowly enough to keep the engine's CPU usage low.

    ``every()`` returns the minimum number of seconds between polls. ``shown()`` returns the short IDs of the containers
    on screen, which get priority on a host with many containers.

    ``memory`` is the host's total RAM. Docker reports that amount as the memory limit of an unlimited container.
    """
    loop = asyncio.get_running_loop()
    gate = asyncio.Semaphore(_MAX_CONCURRENT)
    polled: dict[str, None] = {}  # least recently polled first
    next_round = 0.0  # earliest start of the next round that stays within the CPU budget

    async def fetch_stats(id: str) -> ContainerCounters | BackendError:
        async with gate:
            try:
                params = {"stream": "false", "one-shot": "true"}
                return counters(await engine.call("GET", f"/containers/{id}/stats", params=params), memory)
            except (ApiError, TimedOut) as error:
                return error  # the container has just stopped, or hangs; other errors end the polling

    async def read(names: Sequence[str], running: Mapping[str, str], pause: float, again: bool = False) -> LoadReport:
        started = loop.time()
        results = await asyncio.gather(*[fetch_stats(running[name]) for name in names])
        changed = {
            name: result for name, result in zip(names, results, strict=True) if isinstance(result, ContainerCounters)
        }
        failed = [result for result in results if isinstance(result, BackendError) and not isinstance(result, NotFound)]
        if failed and not changed and not again:
            raise failed[-1]
        gone = [name for name in polled if name not in running] + [name for name in names if name not in changed]
        for name in (*gone, *names):
            polled.pop(name, None)
        polled.update(dict.fromkeys(names))
        cost = 100 * len(names) * _REQUEST_COST / pause
        return LoadReport(started, pause, cost, NodeCounters(0.0, 0, 0, 0), changed, tuple(gone))

    while True:
        started, visible = loop.time(), shown()
        running = {container.id[:ID_LENGTH]: container.id for container in containers()}
        names = list(running)
        if visible is not None and len(names) > READ_ALL_LIMIT:
            by_turn = [*filterfalse(polled.__contains__, running), *filter(running.__contains__, polled)]
            names = [name for name in by_turn if name in visible][:READ_ALL_LIMIT]
            names += islice(filterfalse(visible.__contains__, by_turn), _BATCH_SIZE)
        is_partial, first = len(names) < len(running), not polled
        new = [name for name in names if name not in polled] if is_partial or first else []
        pause = max(every(), (len(names) + is_partial * len(new)) * _REQUEST_COST / _CPU_BUDGET)
        next_round = max(next_round, started) + pause
        yield await read(names, running, pause)
        if new or first:
            await asyncio.sleep(max(0.0, started + _SECOND_SAMPLE_DELAY - loop.time()))
            yield await read(new, running, pause, again=True)
        while (left := next_round - loop.time()) > 0:
            await asyncio.sleep(min(left, _SECOND_SAMPLE_DELAY) if is_partial else left)
            # If the user scrolls to containers without metrics, start the next round early, unless polling is already
            # more than one full round over the CPU budget.
            now = shown()
            unread = now is None or any(name in running and name not in polled for name in now)
            if is_partial and unread and next_round - loop.time() < READ_ALL_LIMIT * _REQUEST_COST / _CPU_BUDGET:
                break


def counters(stats_json: Any, machine_memory: int) -> ContainerCounters:
    """Extracts a container's resource usage counters from a response of Docker's stats API."""

    def number(*path: str) -> int:
        return int(nested(stats_json, *path) or 0)

    io_bytes = {"read": 0, "write": 0}
    for entry in nested(stats_json, "blkio_stats", "io_service_bytes_recursive") or ():
        operation = str(entry.get("op", "")).lower()
        if operation in io_bytes:
            io_bytes[operation] += int(entry.get("value") or 0)
    networks = (nested(stats_json, "networks") or {}).values()
    stats = nested(stats_json, "memory_stats", "stats") or {}
    cache = int(stats.get("inactive_file") or stats.get("total_inactive_file") or 0)
    limit = number("memory_stats", "limit")
    return ContainerCounters(
        cpu=number("cpu_stats", "cpu_usage", "total_usage"),
        memory=max(0, number("memory_stats", "usage") - cache),
        memory_limit=limit if limit < machine_memory else 0,
        received=sum(int(network.get("rx_bytes") or 0) for network in networks),
        sent=sum(int(network.get("tx_bytes") or 0) for network in networks),
        read=io_bytes["read"],
        written=io_bytes["write"],
        processes=number("pids_stats", "current"),
        periods=number("cpu_stats", "throttling_data", "periods"),
        throttled=number("cpu_stats", "throttling_data", "throttled_periods"),
    )
