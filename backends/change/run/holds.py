"""Reads and updates services for a procedure, and restores the holds that someone else has overridden."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable
from functools import partial

from backends.change.overrides.applying import surged
from backends.change.overrides.interference import (
    added_replicas,
    crowded_nodes,
    harm,
    is_overwritten,
    is_restricted,
    overlaps,
    overwrite_warning,
    reimposed,
)
from backends.change.overrides.override import OverrideKind, without
from backends.change.run.shutdown import uninterrupted
from backends.change.steps import Recorder, inspect
from backends.model import Task
from backends.model.spec import Spec, ensure_dict, replicas
from backends.nodes.cluster_api import Cluster
from backends.state.feed.clock import Clock
from backends.state.fresh_tasks import fetch_service_tasks
from backends.util.errors import BackendError

#: Seconds between two looks at the held services, and for Swarm to act on a lower replica count.
_WATCH_INTERVAL, _SCALE_TIMEOUT = 0.3, 20.0
#: How often a write is tried while someone else's writes get ahead of it.
_ATTEMPTS = 3


class Overtaken(BackendError):
    """Someone else changed an object between its read and its write."""


class ResponseLost(BackendError):
    """A write got no response, and may still be applied."""


class Holds:
    """A spec that stops or confines a service is held until another one is written. Methods raise ``BackendError``.

    ``warn`` gets a sentence on an update that was set back, and ``fail`` one on the harm that such an update has done.
    """

    def __init__(
        self,
        cluster: Cluster,
        clock: Clock,
        send: Callable[[Recorder], Awaitable[object]],
        warn: Callable[[str], None],
        fail: Callable[[str], None],
    ) -> None:
        self._cluster, self._clock, self._send = cluster, clock, send
        self._warn, self._fail = warn, fail
        self._specs: dict[str, Spec] = {}
        self._lock = asyncio.Lock()
        self.written: set[str] = set()
        """IDs of the services that may have been updated."""
        self.superseded: dict[str, Spec] = {}
        """By service ID, the first held spec that someone else's update has replaced."""

    async def read(self, id: str) -> Spec:
        async with self._lock:
            return await _retried(partial(self._read, id))

    async def update(self, id: str, change: Callable[[Spec], Spec], *, always: bool) -> None:
        async def attempt() -> None:
            current = await self._read(id)
            if current and ((after := change(current["Spec"])) != current["Spec"] or always):
                await self._write(current, after)
            elif current and is_restricted(current["Spec"]):  # an interrupted run has written it
                self._specs[id] = current["Spec"]

        async with self._lock:
            await _retried(attempt)

    async def keep_placement(self, id: str) -> None:
        """Holds a service's present spec, even one that dnet-tui has not restricted, until ``let_go``."""
        if current := await self.read(id):
            self._specs[id] = current["Spec"]

    def let_go(self) -> None:
        self._specs.clear()

    async def watch(self) -> None:
        """Runs until it is cancelled."""
        while True:
            await asyncio.sleep(_WATCH_INTERVAL)
            for id in tuple(self._specs):
                with contextlib.suppress(BackendError):
                    await self.read(id)

    async def _inspect(self, id: str) -> Spec:
        return await inspect(self._cluster.engine, "services", id) or {}

    async def _tasks(self, id: str) -> list[Task]:
        return await fetch_service_tasks(self._cluster.engine, self._cluster.snapshot, id)

    async def _read(self, id: str) -> Spec:
        current, ours = await self._inspect(id), self._specs.get(id)
        if not (current and ours and is_overwritten(ours, current["Spec"], self._cluster.snapshot.nodes.values())):
            return current
        await uninterrupted(self._reimpose(ours, current))
        return await self._inspect(id)

    async def _write(self, current: Spec, spec: Spec) -> None:
        id, recorder = current["ID"], Recorder(self._cluster.engine)
        spec = {**spec, "TaskTemplate": {**spec["TaskTemplate"]}}
        ensure_dict(spec["TaskTemplate"], "Placement")  # see service/missing_placement.py
        recorder.update("service", current, spec, spec["Name"])
        self.written.add(id)

        async def write() -> None:
            earlier = self._specs.pop(id, None)
            try:
                await self._send(recorder)
            except BackendError as error:
                if earlier and not isinstance(error, ResponseLost):  # otherwise it is unknown which spec is ours
                    self._specs[id] = earlier
                raise
            is_kept = earlier is not None and not is_restricted(earlier)  # by keep_placement
            if is_restricted(spec) or is_kept:
                self._specs[id] = spec

        await uninterrupted(write())

    async def _reimpose(self, ours: Spec, current: Spec) -> None:
        id, theirs, snapshot = current["ID"], current["Spec"], self._cluster.snapshot
        tasks = await self._tasks(id)  # a stop deletes them
        started = [task for task in tasks if task.is_active]
        await self._write(current, reimposed(ours, theirs, snapshot.nodes.values()))
        self.superseded.setdefault(id, ours)
        with contextlib.suppress(BackendError):
            started += [task for task in await self._tasks(id) if not task.is_over]
        added = added_replicas(ours, theirs)
        surplus = sum(crowded_nodes(ours, started).values()) - added
        try:
            if surplus > 0:
                await self._withdraw(id, surplus)
        finally:
            if text := harm(ours, theirs, started, snapshot):
                self._fail(" ".join((text, *overlaps(ours, tasks, snapshot))))
            if added or not text:
                self._warn(overwrite_warning(ours, theirs))

    async def _withdraw(self, id: str, count: int) -> None:
        """Makes replicas wait again. Swarm stops no task for a limit per node, but scales down on the fullest node."""
        for change in (partial(surged, extra=-count), lambda spec: without(spec, OverrideKind.SURGE)):
            if not (current := await self._inspect(id)):
                return
            spec = change(current["Spec"])
            await self._write(current, spec)
            deadline = self._clock.monotonic() + _SCALE_TIMEOUT
            while self._clock.monotonic() < deadline:
                if sum(task.is_active for task in await self._tasks(id)) <= (replicas(spec) or 0):
                    break
                await self._clock.sleep(_WATCH_INTERVAL)


async def _retried[T](attempt: Callable[[], Awaitable[T]]) -> T:
    for _ in range(_ATTEMPTS - 1):
        with contextlib.suppress(Overtaken):
            return await attempt()
    return await attempt()
