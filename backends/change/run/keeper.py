"""Reads and updates services for a procedure, and keeps its overrides in place.

Every procedure writes its services through this module, and so obeys rules 1, 3 and 5 of "Do no harm".
"""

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
    second_writers,
)
from backends.change.overrides.one_writer import single_writer
from backends.change.overrides.override import OverrideKind, extra_of, has_override, holder, override_of, without
from backends.change.run.shutdown import uninterrupted
from backends.change.steps import Recorder, inspect
from backends.model import Snapshot, Task
from backends.model.spec import Spec, ensure_dict, replicas
from backends.nodes.cluster_api import Cluster
from backends.state.feed.clock import Clock
from backends.state.fresh_tasks import fetch_service_tasks
from backends.util.errors import BackendError

#: Seconds between two looks at the kept services.
_WATCH_INTERVAL = 0.3
#: Seconds for Swarm to act on a lower replica count.
_SCALE_TIMEOUT = 20.0
#: How often a write is tried while someone else's writes get ahead of it.
_ATTEMPTS = 3

SpecUpdate = Callable[[Spec], Spec]


class Overtaken(BackendError):
    """Someone else changed an object between its read and its write."""


class ResponseLost(BackendError):
    """A write got no response, and may still be applied."""


class OverrideKeeper:
    """A spec that holds or confines a service is kept until another one is written. Methods raise ``BackendError``.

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
        self._cluster = cluster
        self._clock = clock
        self._send = send
        self._warn = warn
        self._fail = fail
        self._kept: dict[str, Spec] = {}
        self._own: set[tuple[str, OverrideKind]] = set()
        """The overrides that this run has placed and must remove, each with its service's ID."""
        self._lock = asyncio.Lock()
        self.written: set[str] = set()
        """IDs of the services that may have been updated."""
        self.superseded: dict[str, Spec] = {}
        """By service ID, the first kept spec that someone else's update has replaced."""
        self.updated_by_others_at: dict[str, float] = {}
        """By service ID, when a held service was last found to have had an update that this run did not send."""
        self._previous: dict[str, Spec | None] = {}
        """By service ID, the previous spec that Swarm has unless there was such an update."""

    async def read(self, id: str) -> Spec:
        """Inspects a service, after writing its override again if that was lost. Empty if it has been removed."""
        async with self._lock:
            return await _retried(partial(self._read, id))

    async def update(
        self, id: str, change: SpecUpdate, *, always: bool = False, snapshot: Snapshot | None = None
    ) -> None:
        """Applies ``change`` to the current spec. Skips a removed service and, unless ``always``, an equal spec.

        A surge is refused if it could add a second writer. ``snapshot`` says so, or else the cluster's does.
        """

        async def attempt() -> None:
            current = await self._read(id)
            if not current:
                return
            before = current["Spec"]
            after = change(before)
            if extra_of(after) > max(0, extra_of(before)):
                _require_safe_surge(id, before["Name"], snapshot or self._cluster.snapshot)
            if after != before or always:
                await self._write(current, after)
            elif is_restricted(before):  # an interrupted run has written it
                self._kept[id] = before

        async with self._lock:
            await _retried(attempt)

    async def remove(
        self, id: str, kind: OverrideKind, then: SpecUpdate | None = None, *, always: bool = False
    ) -> None:
        """Removes an override, and applies ``then``. It writes twice, so that a rollback cannot bring it back.

        Unless ``always``, nothing is written if neither the spec nor the previous one has the override.
        """

        def change(spec: Spec) -> Spec:
            own = without(spec, kind)
            return then(own) if then else own

        for _ in range(2):
            service = await self.read(id)
            if always or any(has_override(service.get(key), kind) for key in ("Spec", "PreviousSpec")):
                await self.update(id, change, always=True)

    async def keep_placement(self, id: str) -> None:
        """Keeps a service's present spec, even one that dnet-tui has not restricted, until ``let_go``."""
        if current := await self.read(id):
            self._kept[id] = current["Spec"]

    def let_go(self) -> None:
        self._kept.clear()

    async def left_over(self) -> list[str]:
        """Returns the names of the services that this run has left held, or with extra replicas."""
        names = set()
        for id, kind in tuple(self._own):
            service = await self._inspect(id)
            if service and _must_end(service["Spec"], kind):
                names.add(service["Spec"]["Name"])
        return sorted(names)

    async def watch(self) -> None:
        """Runs until it is cancelled."""
        while True:
            await asyncio.sleep(_WATCH_INTERVAL)
            for id in tuple(self._kept):
                with contextlib.suppress(BackendError):
                    await self.read(id)
                    if id in self.updated_by_others_at:
                        await self._look_for_second_writers(id)

    async def _look_for_second_writers(self, id: str) -> None:
        tasks = await self._tasks(id)
        if (ours := self._kept.get(id)) and (harm_done := second_writers(ours, tasks, self._cluster.snapshot)):
            self._fail(harm_done)

    async def _inspect(self, id: str) -> Spec:
        return await inspect(self._cluster.engine, "services", id) or {}

    async def _tasks(self, id: str) -> list[Task]:
        return await fetch_service_tasks(self._cluster.engine, self._cluster.snapshot, id)

    async def _read(self, id: str) -> Spec:
        current = await self._inspect(id)
        ours = self._kept.get(id)
        self._note_other_update(id, current)
        if not (current and ours and is_overwritten(ours, current["Spec"], self._cluster.snapshot.nodes.values())):
            return current
        await uninterrupted(self._reimpose(ours, current))
        return await self._inspect(id)

    def _note_other_update(self, id: str, current: Spec) -> None:
        """The hold of an interrupted run counts too, since nothing is known of the time since."""
        previous = current.get("PreviousSpec")
        is_held = bool(holder(self._kept.get(id) or current.get("Spec")))
        if is_held and previous != self._previous.get(id):
            self.updated_by_others_at[id] = self._clock.monotonic()
        self._previous[id] = previous

    async def _write(self, current: Spec, spec: Spec) -> None:
        id = current["ID"]
        spec = {**spec, "TaskTemplate": {**spec["TaskTemplate"]}}
        ensure_dict(spec["TaskTemplate"], "Placement")  # see service/missing_placement.py
        recorder = Recorder(self._cluster.engine)
        recorder.update("service", current, spec, spec["Name"])
        self.written.add(id)

        async def write() -> None:
            earlier = self._kept.pop(id, None)
            try:
                await self._send(recorder)
            except BackendError as error:
                if earlier and not isinstance(error, ResponseLost):  # otherwise it is unknown which spec is ours
                    self._kept[id] = earlier
                raise
            self._previous[id] = current["Spec"]
            keeps_placement = earlier is not None and not is_restricted(earlier)
            if is_restricted(spec) or keeps_placement:
                self._kept[id] = spec
            self._note_own_overrides(current, spec)

        await uninterrupted(write())

    def _note_own_overrides(self, current: Spec, written: Spec) -> None:
        """An override that a write leaves as it was may be another procedure's."""
        for kind in OverrideKind:
            key = current["ID"], kind
            if not _must_end(written, kind):
                self._own.discard(key)
            elif override_of(written, kind) != override_of(current["Spec"], kind):
                self._own.add(key)

    async def _reimpose(self, ours: Spec, current: Spec) -> None:
        id = current["ID"]
        theirs = current["Spec"]
        snapshot = self._cluster.snapshot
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
            harm_done = harm(ours, theirs, started, snapshot)
            if harm_done:
                self._fail(" ".join((harm_done, *overlaps(ours, tasks, snapshot))))
            if added or not harm_done:
                self._warn(overwrite_warning(ours, theirs))

    async def _withdraw(self, id: str, count: int) -> None:
        """Makes replicas wait again. Swarm stops no task for a limit per node, but scales down on the fullest node."""
        await self._scale(id, partial(surged, extra=-count))
        await self._scale(id, lambda spec: without(spec, OverrideKind.SURGE))

    async def _scale(self, id: str, change: SpecUpdate) -> None:
        current = await self._inspect(id)
        if not current:
            return
        spec = change(current["Spec"])
        await self._write(current, spec)
        deadline = self._clock.monotonic() + _SCALE_TIMEOUT
        while self._clock.monotonic() < deadline:
            active = [task for task in await self._tasks(id) if task.is_active]
            if len(active) <= (replicas(spec) or 0):
                return
            await self._clock.sleep(_WATCH_INTERVAL)


def _require_safe_surge(id: str, name: str, snapshot: Snapshot) -> None:
    service = snapshot.services.get(id)
    if service is None or single_writer(service, snapshot):
        raise BackendError(f"{name} gets no extra replica, because it may not be safe to run twice.")


def _must_end(spec: Spec, kind: OverrideKind) -> bool:
    """A confinement may stay until its node is activated, and so may replicas that are withdrawn."""
    if kind is OverrideKind.SURGE:
        return extra_of(spec) > 0
    return kind is OverrideKind.HOLD and has_override(spec, kind)


async def _retried[T](attempt: Callable[[], Awaitable[T]]) -> T:
    for _ in range(_ATTEMPTS - 1):
        with contextlib.suppress(Overtaken):
            return await attempt()
    return await attempt()
