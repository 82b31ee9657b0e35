"""Reads one engine's event stream without losing events, and updates the cluster state in small batches."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from itertools import islice

from msgspec.structs import replace

from backends.model import Event, EventSource, Kind
from backends.model.api import Engine
from backends.state.event_times import FIRST_START, fix_removal_times
from backends.state.feed.clock import YIELD_DELAY, Clock, WakeableTimer
from backends.state.feed.engine_status import EngineStatus
from backends.state.feed.schedule import QuerySchedule
from backends.state.fold.draft import BY_NODE
from backends.state.fold.inputs import EngineEvents, Gap
from backends.state.store import Store, identity
from backends.util.errors import Disconnected, TimedOut, Unreachable
from backends.util.wording import duration

#: Seconds between applying batches of events; a single event is applied immediately. After ``MANY`` events at once, the
#: next batch is collected for longer, since each batch copies the snapshot maps that it changes.
BATCH, LARGE_BATCH, MANY = 0.05, 0.1, 20
#: At most this many events are applied at once, since applying them blocks keyboard input.
MAX_PER_FOLD = 800
#: Once ``STEADY_RATE`` events a second have been exceeded for ``STEADY_AFTER`` seconds, events are collected for
#: ``STEADY_BATCH`` seconds: waking up for a small batch costs more than applying it.
STEADY_RATE, STEADY_AFTER, STEADY_BATCH = 50, 2.0, 0.3
#: A steady stream of more than ``FLOOD_RATE`` events a second is collected for ``FLOOD_BATCH`` seconds instead.
FLOOD_RATE, FLOOD_BATCH = 200, 0.5
#: Seconds of past events to request when first connecting. The engine may no longer have all of them.
HISTORY = 3600.0
#: After a reconnect, past events are requested from this many seconds before the newest known event. The engine scans
#: its buffer backwards and stops at the first older event, and swarm events are timestamped by another machine's clock.
OVERLAP = 5.0
#: Events that arrive within this many seconds of opening the stream may be past events rather than live ones.
REPLAY_WITHIN = 2.0
#: An event that precedes a list by up to this many seconds may still be missing from it.
_LIST_MARGIN = 1.0
#: Seconds until the next attempt to open a stream.
RETRY_DELAY = 5.0
NO_EVENTS = "No events: cannot open the engine's event stream; lists are polled every few seconds instead."
#: Number of events that an engine keeps (moby daemon/events: eventsLimit), and the larger number remembered here.
_ENGINE_EVENT_LIMIT, _REMEMBERED = 256, 512
#: Seconds by which the estimate of an engine's clock may be off.
_CLOCK_ERROR = 1.0


class EventListener:
    """Reads one engine's event stream, and applies the events to the cluster state in ``store``."""

    def __init__(
        self,
        engine: Engine,
        store: Store,
        schedule: QuerySchedule,
        clock: Clock,
        status: EngineStatus,
        on_dirty: Callable[[], None],
        on_problem: Callable[[], None],
    ) -> None:
        """Creates a listener for one engine's Docker events.

        ``on_dirty`` is called when data may need to be fetched again, such as after an event that reports a change.
        ``on_problem`` is called when the event stream's error message, ``self.problem``, changes.
        """
        self._engine, self._store, self._schedule, self._clock = engine, store, schedule, clock
        self._status, self._on_dirty, self._on_problem = status, on_dirty, on_problem
        self.problem = ""
        """Error message if the engine responds but its event stream does not work; otherwise empty."""
        self._pending: list[Event] = []
        self._busy_for = self._batch_at = 0.0
        """``_busy_for`` is how long events have been arriving faster than ``STEADY_RATE`` per second, in seconds. It
        decreases during quiet periods. ``_batch_at`` is the time at which the last batch of events arrived.
        """
        self._timer = WakeableTimer(clock)
        self._newest = self._newest_of_swarm = 0.0
        """Timestamps of the newest node-local event and of the newest swarm event received so far.

        They are kept separately because swarm events are timestamped by the leader's clock.
        """
        self._seen: dict[object, bool] = {}
        """Hashes of recent Docker events, for recognising those that the engine sends again after a reconnect.

        Each hash maps to ``True`` for a node-local event and ``False`` for a swarm event. This holds more events than
        the engine's own buffer.
        """
        self._unindexed: deque[Event] = deque(maxlen=_REMEMBERED)
        """Recent events whose hashes have not been added to ``_seen`` yet. Hashing is put off because ``_seen`` is
        needed only after a reconnect.
        """
        self._was_down = False
        """True if the engine has been down (not listening on its socket) since the previous connection."""
        self._last_session_end = 0.0
        """Time at which the previous event stream ended, by the engine's clock; 0 before the first connection."""
        self._seen_again = False
        """True if the past events that the engine replayed on this connection included some already seen."""
        self._listed_until = 0.0
        """Time at which the event stream was opened, by the engine's clock, minus a margin.

        Older events need not trigger a refetch, because the object lists fetched on connecting already reflect them.
        """
        self._replay_until = 0.0
        self._possible_gap_since: float | None = None
        """Start of a period in which events may have been missed because the connection was down.

        Reset to ``None`` once the past events that the engine sends after the reconnect show whether any were missed.
        """
        self._history: tuple[float, float] | None = None
        """Start and end of the period for which past events were requested on the first connection, by the engine's
        clock.
        """
        self._replayed: list[float] | None = []
        """Timestamps of the past events received on the first connection.

        They are counted to detect that the engine's event buffer was full, which means that older events were dropped.
        ``None`` once that check is done.
        """
        self._knows_start = False

    async def listen(self, prefetch_age: float) -> None:
        """Reads Docker events until the stream ends, then raises the error that ended it.

        An engine may serve other requests even though its event stream cannot be opened. In that case this sets
        ``self.problem`` and keeps retrying. Meanwhile, objects such as containers are polled more often.
        ``prefetch_age`` is the age in seconds of the oldest list that is yet to be applied.
        """
        self._set_problem("")
        while True:
            try:
                await self._read(prefetch_age)
            except TimedOut:
                self._set_problem(NO_EVENTS)
            except Disconnected, Unreachable:
                why = self._engine.shared.saturation_reason if self._engine.shared is not None else ""
                if not why:
                    raise
                self._set_problem(f"No events: {why}; lists are polled every few seconds instead.")
            await self._clock.sleep(RETRY_DELAY)

    def _set_problem(self, problem: str) -> None:
        self._schedule.no_events = bool(problem)
        if problem != self.problem:
            self.problem = problem
            self._on_problem()
            self._on_dirty()

    async def _read(self, prefetch_age: float) -> None:
        now = self._status.engine_time()
        self._listed_until = now - max(_LIST_MARGIN, prefetch_age)
        self._replay_until = 0.0
        newest = self._newest or self._newest_of_swarm
        since = min(newest, now) - OVERLAP if newest else self._listed_until - HISTORY
        # If no event has been received yet, a gap is suspected only if the engine was down in the meantime.
        self._possible_gap_since = newest or (self._last_session_end if self._was_down else 0.0) or None
        self._was_down = self._was_down and self._possible_gap_since is not None
        self._seen_again = False
        async with self._engine.events(since) as batches:
            self._replay_until = self._clock.monotonic() + REPLAY_WITHIN
            if self._history is None:
                self._history = (since, self._status.engine_time())
            else:
                self._replayed = None
            self._set_problem("")
            self._timer.wake()
            try:
                async for batch in batches:
                    self._status.mark_alive()
                    self._pending += batch
                    self._timer.wake()
                    pause = self._pause_after(len(batch))
                    if pause and len(batch) < 2 * MAX_PER_FOLD:  # after a larger batch, more events may be waiting
                        await self._clock.sleep(pause)
            finally:
                self._last_session_end = self._status.engine_time()
        raise Disconnected("The engine ended the event stream.")

    def _pause_after(self, events: int) -> float:
        """Returns how many seconds to wait before reading more Docker events.

        ``events`` is the number of events just received. The result is 0 unless events have been arriving at a high
        rate for a while. In that case, waiting produces larger batches, which saves CPU.
        """
        now = self._clock.monotonic()
        elapsed, self._batch_at = now - self._batch_at, now
        gain = min(events / STEADY_RATE - elapsed, elapsed, STEADY_BATCH)
        self._busy_for = max(0.0, min(self._busy_for + gain, STEADY_AFTER + STEADY_BATCH))
        if self._busy_for <= STEADY_AFTER:
            return 0.0
        return FLOOD_BATCH if events > FLOOD_RATE * elapsed else STEADY_BATCH

    def on_networks_listed(self) -> None:
        if not self._knows_start:
            self._timer.wake()

    async def deliver(self) -> None:
        """Applies incoming Docker events to the cached cluster state, at most once every ``BATCH`` seconds."""
        while True:
            if self._possible_gap_since is not None and self._replay_until:
                await self._timer.wait(max(0.0, self._replay_until - self._clock.monotonic()))
            else:
                await self._timer.wait(None)
            pause = LARGE_BATCH if len(self._pending) >= MANY else BATCH
            for _ in range(len(self._pending) // MAX_PER_FOLD):
                self.flush(MAX_PER_FOLD)
                await self._clock.sleep(YIELD_DELAY)
            self.flush()
            if not self._knows_start:
                self._mark_engine_start()
            if self._possible_gap_since is not None and 0.0 < self._replay_until <= self._clock.monotonic():
                self._resolve_gap(continuous=self._swarm_events_suffice(0))
            await self._clock.sleep(pause)

    def flush(self, max_events: int | None = None) -> None:
        """Applies the buffered Docker events to the cached cluster state, at most ``max_events`` if given."""
        if not self._pending:
            return
        batch = self._pending[:max_events]
        del self._pending[:max_events]
        node_id = self._status.node_id
        events = [e if e.node_id == node_id else replace(e, node_id=node_id) for e in fix_removal_times(batch)]
        if self._possible_gap_since is not None:
            self._check_continuity(events)
        self._mark_overflow(events)
        newest = self._remember(events)
        replayed: Sequence[Event] = ()
        if self._clock.monotonic() <= self._replay_until:
            replayed = [e for e in events if e.time <= self._listed_until]
            events = [e for e in events if e.time > self._listed_until] if replayed else events
        if newest is not None and (not replayed or newest > self._listed_until) and self._status.on_event(newest):
            self._on_dirty()
        inputs = [EngineEvents(replayed, replay=True)] if replayed else []
        if events:
            inputs.append(EngineEvents(events))
        folded = self._store.apply(inputs)
        if folded.dirty:
            self._schedule.mark(folded.dirty, self._store.snapshot, self._clock.monotonic())
            self._on_dirty()

    def _mark_overflow(self, events: Sequence[Event]) -> None:
        """Adds an "earlier events are lost" notice to the event log if the engine's event buffer has overflowed.

        An engine keeps only its last 256 events. If the first connection delivers that many past events, the engine has
        probably dropped older ones.
        """
        if self._history is None or self._replayed is None:
            return
        since, opened = self._history
        times = [e.time for e in events if e.source is EventSource.ENGINE and e.time <= opened + _CLOCK_ERROR]
        self._replayed += times
        if len(self._replayed) >= _ENGINE_EVENT_LIMIT:
            end, self._replayed = min(self._replayed) - 1e-3, None
            text = f"earlier events are lost: the engine keeps only its last {_ENGINE_EVENT_LIMIT}"
            self._store.apply([Gap(min(since, end), end, self._status.node_id, text, "overflow")])
        elif not times and self._clock.monotonic() > self._replay_until:
            self._replayed = None

    def _mark_engine_start(self) -> None:
        """Adds an "engine restarted" notice to the event log for a restart in the hour before dnet-tui connected.

        The notice matters because a restart discards the engine's earlier events.

        The API does not report the engine's start time. The creation time of the ``bridge`` network is used instead,
        since the engine recreates that network whenever it starts. An engine with ``live-restore`` and running
        containers keeps the network, so its restart is not detected.
        """
        node_id, snapshot = self._status.node_id, self._store.snapshot
        if self._history is None:
            return
        created = {net.name: net.created for net in BY_NODE[Kind.NETWORK].of(snapshot, node_id) if net.created}
        self._knows_start, (since, opened) = "bridge" in created, self._history
        started = created.get("bridge", 0.0)
        if since < started <= opened and started - created.get("host", 0.0) > FIRST_START:
            text = "engine restarted: the earlier events of its containers are lost"
            self._store.apply([Gap(since, started, node_id, text, "restarted")])

    def _remember(self, events: Sequence[Event]) -> float | None:
        """Stores the given Docker events, so that duplicates can be recognised after a reconnect.

        Returns the time of the newest node-local event among them, or ``None`` if no event is node-local.
        """
        engine = EventSource.ENGINE
        engine_events = [e for e in events if e.source is engine]
        self._unindexed += engine_events
        newest = max([e.time for e in engine_events if e.scope != "swarm"], default=None)
        self._newest = max(self._newest, newest or 0.0)
        self._newest_of_swarm = max([self._newest_of_swarm, *[e.time for e in engine_events if e.scope == "swarm"]])
        return newest

    def _seen_events(self) -> dict[object, bool]:
        """Returns the hashes of recent Docker events, for spotting duplicates after a reconnect.

        Each hash maps to ``True`` for a node-local event and ``False`` for a swarm event.
        """
        self._seen.update({identity(e): e.scope != "swarm" for e in self._unindexed})
        self._unindexed.clear()
        if len(self._seen) > 2 * _REMEMBERED:
            self._seen = dict(islice(self._seen.items(), len(self._seen) - _REMEMBERED, None))
        return self._seen

    def went_down(self) -> None:
        """Records that the engine stopped listening on its socket, as it does during a restart.

        The next connection reaches a new engine process, which cannot replay earlier events.
        """
        self._was_down = True

    def _check_continuity(self, replayed: Sequence[Event]) -> None:
        """After a reconnect, warns in the event log if Docker events may have been missed.

        ``replayed`` holds the past events that the engine sent when we reconnected.
        """
        seen = self._seen_events()
        known = [e for e in replayed if identity(e) in seen]
        self._seen_again = self._seen_again or bool(known)
        if any(e.scope != "swarm" for e in known):
            self._resolve_gap(continuous=True)
        elif new := len(replayed) - len(known):
            self._resolve_gap(continuous=self._swarm_events_suffice(new), before=replayed)

    def _swarm_events_suffice(self, new: int) -> bool:
        """Returns whether it is safe to assume that no Docker events were missed during a reconnect.

        After a reconnect, the engine resends its recent events. If they include a node-local event that was seen
        before, nothing was missed. This method is called when they do not.

        A swarm event that was seen before is weaker proof, because swarm events survive an engine restart. It is
        accepted only if both of these are true:

        - The engine was not seen to be down.
        - The node-local events seen earlier are all too old to be in the engine's buffer, which explains their absence.

        ``new`` is the number of resent events that had not been seen before.
        """
        retained = islice(reversed(self._seen_events().values()), max(0, _ENGINE_EVENT_LIMIT - new))
        return self._seen_again and not self._was_down and not any(retained)

    def _resolve_gap(self, *, continuous: bool, before: Sequence[Event] = ()) -> None:
        """Adds an "events may be missing" notice to the event log after a reconnect, unless no event was missed.

        Pass ``continuous=True`` if no event was missed. The ``before`` argument has the events that the engine resent
        on reconnecting. The oldest of them marks the end of the period that may be missing.
        """
        since, self._possible_gap_since = self._possible_gap_since, None
        was_down, self._was_down = self._was_down, False
        if continuous or since is None:
            return
        end = min((e.time for e in before), default=self._status.engine_time())
        end = max(end, since)
        why = "the engine was down or restarted" if was_down else "the engine has dropped them or was restarted"
        text = f"{duration(end - since)} of events may be missing: {why}"
        self._store.apply([Gap(since, end, self._status.node_id, text)])
