"""Event stream of one engine: opened so that nothing is lost, folded in small batches."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from itertools import islice

from msgspec.structs import replace

from backends.api import Engine
from backends.errors import Disconnected, TimedOut, Unreachable
from backends.model import Event, EventSource
from backends.state.event_times import fix_removal_times
from backends.state.feed.agenda import Agenda
from backends.state.feed.clock import YIELD_DELAY, Clock, WakeableTimer
from backends.state.feed.engine_status import PREFETCH_AGE, EngineStatus
from backends.state.fold.inputs import EngineEvents, Gap
from backends.state.store import Store, identity
from backends.state.wording import duration

#: Seconds between two folds of events; a single event is folded at once. After ``MANY`` in one go the next are gathered
#: for longer, since each fold copies the maps that it changes.
BATCH, LARGE_BATCH, MANY = 0.05, 0.1, 20
#: After ``FLOOD_FOLDS`` such folds in a row, events are gathered for ``FLOOD_BATCH`` seconds; ``MOST`` are folded at
#: once, since keys wait meanwhile.
FLOOD_FOLDS, FLOOD_BATCH, MAX_PER_FOLD = 10, 0.5, 800
#: Seconds for which small folds do not end such a row: a stream that rests is read in bursts, each with a small tail.
LULL = 0.3
#: Seconds of history in the first replay: the last hour is worth showing, as far as the engine still has it.
HISTORY = 3600.0
#: Seconds by which a replay begins before the newest known event: an engine stops its replay at the first older event,
#: and those of the swarm carry another machine's time.
OVERLAP = 5.0
#: Seconds after opening a stream within which events count as replay.
REPLAY_WITHIN = 2.0
#: Seconds until the next attempt to open a stream.
RETRY_DELAY = 5.0
NO_EVENTS = "No events arrive: the engine opens no stream of them; lists are read every few seconds instead."
#: Number of events that an engine keeps (moby daemon/events: eventsLimit), and a larger one that is remembered here.
_ENGINE_EVENT_LIMIT, _REMEMBERED = 256, 512


class EventListener:
    """Reader of one engine's event stream into the store."""

    def __init__(
        self,
        engine: Engine,
        store: Store,
        agenda: Agenda,
        clock: Clock,
        status: EngineStatus,
        on_dirty: Callable[[], None],
        on_problem: Callable[[], None],
    ) -> None:
        """``dirtied`` is called when there is something new to ask, ``troubled`` when ``problem`` changes."""
        self._engine, self._store, self._agenda, self._clock = engine, store, agenda, clock
        self._status, self._on_dirty, self._on_problem = status, on_dirty, on_problem
        self.problem = ""
        """Sentence if events do not arrive although the engine answers, else empty."""
        self._pending: list[Event] = []
        self._large_folds, self._large_fold_at = 0, 0.0
        """Folds in a row of many events, and the time of the last."""
        self._timer = WakeableTimer(clock)
        self._newest = self._newest_of_swarm = 0.0
        """Times of the newest events ever read, of the engine's own and of the swarm's, each by its own clock."""
        self._seen: dict[object, bool] = {}
        """Identities of the newest events of this engine, more than it may replay; true for the engine's own, false for
        those of the swarm."""
        self._unindexed: deque[Event] = deque(maxlen=_REMEMBERED)
        """The newest events that are not in ``_own`` yet: it is needed only after a reconnect."""
        self._was_down = False
        """True if nothing listened at the engine's socket since the last session."""
        self._last_session_end = 0.0
        """Engine time of the end of the last session; 0 before the first."""
        self._seen_again = False
        """True if this session's replay had known events."""
        self._listed_until = 0.0
        """Engine time up to which this session's listings include all changes."""
        self._replay_until = 0.0
        self._possible_gap_since: float | None = None
        """Start of the time in which events may be missing, until the replay has shown that none are."""

    async def listen(self) -> None:
        """Reads until the stream ends, which it raises. An engine that opens no stream may still answer everything
        else: then this is reported, lists are read more often, and opening the stream is tried again and again."""
        self._set_problem("")
        while True:
            try:
                await self._read()
            except TimedOut:
                self._set_problem(NO_EVENTS)
            except (Disconnected, Unreachable):
                why = self._engine.shared.saturation_reason if self._engine.shared is not None else ""
                if not why:
                    raise
                self._set_problem(f"No events arrive: {why}; lists are read every few seconds instead.")
            await self._clock.sleep(RETRY_DELAY)

    def _set_problem(self, problem: str) -> None:
        self._agenda.no_events = bool(problem)
        if problem != self.problem:
            self.problem = problem
            self._on_problem()
            self._on_dirty()

    async def _read(self) -> None:
        now = self._status.engine_time()
        self._listed_until = now - PREFETCH_AGE
        self._replay_until = 0.0
        newest = self._newest or self._newest_of_swarm
        since = min(newest, now) - OVERLAP if newest else self._listed_until - HISTORY
        # An engine that reported nothing yet can only have lost events by a restart.
        self._possible_gap_since = newest or (self._last_session_end if self._was_down else 0.0) or None
        self._was_down = self._was_down and self._possible_gap_since is not None
        self._seen_again = False
        async with self._engine.events(since) as batches:
            self._replay_until = self._clock.monotonic() + REPLAY_WITHIN
            self._set_problem("")
            self._timer.wake()
            try:
                async for batch in batches:
                    self._status.mark_alive()
                    self._pending += batch
                    self._timer.wake()
                    if self._large_folds > FLOOD_FOLDS and MANY <= len(batch) < 2 * MAX_PER_FOLD:
                        await self._clock.sleep(FLOOD_BATCH)
            finally:
                self._last_session_end = self._status.engine_time()
        raise Disconnected("The engine ended the stream of events.")

    async def deliver(self) -> None:
        """Folds events as they arrive, at most every ``BATCH`` seconds."""
        while True:
            if self._possible_gap_since is not None and self._replay_until:
                await self._timer.wait(max(0.0, self._replay_until - self._clock.monotonic()))
            else:
                await self._timer.wait(None)
            # The same number a second counts as many, however long they were gathered.
            many = MANY * (FLOOD_BATCH / LARGE_BATCH if self._large_folds > FLOOD_FOLDS else 1)
            if len(self._pending) >= many:
                self._large_folds, self._large_fold_at = self._large_folds + 1, self._clock.monotonic()
            elif self._clock.monotonic() > self._large_fold_at + LULL:
                self._large_folds = 0
            for _ in range(len(self._pending) // MAX_PER_FOLD):
                self.flush(MAX_PER_FOLD)
                await self._clock.sleep(YIELD_DELAY)
            self.flush()
            if self._replay_timed_out():
                self._resolve_gap(continuous=self._swarm_events_suffice(0))
            await self._clock.sleep(LARGE_BATCH if self._large_folds else BATCH)

    def flush(self, max_events: int | None = None) -> None:
        """Folds the events read so far, or the first ``most``."""
        if not self._pending:
            return
        batch = self._pending[:max_events]
        del self._pending[:max_events]
        node_id = self._status.node_id
        events = [e if e.node_id == node_id else replace(e, node_id=node_id) for e in fix_removal_times(batch)]
        if self._possible_gap_since is not None:
            self._check_continuity(events)
        newest = self._remember(events)
        replayed: Sequence[Event] = ()
        if self._clock.monotonic() <= self._replay_until:
            replayed = [e for e in events if e.time <= self._listed_until]
            events = [e for e in events if e.time > self._listed_until] if replayed else events
        if newest is not None and (not replayed or newest > self._listed_until):
            self._status.on_event(newest)
        inputs = [EngineEvents(replayed, replay=True)] if replayed else []
        if events:
            inputs.append(EngineEvents(events))
        folded = self._store.apply(inputs)
        if folded.dirty:
            self._agenda.mark(folded.dirty, self._store.snapshot, self._clock.monotonic())
            self._on_dirty()

    def _remember(self, events: Sequence[Event]) -> float | None:
        """Remembers events for a reconnect; returns the time of the newest of the engine's own."""
        engine = EventSource.ENGINE
        engine_events = [e for e in events if e.source is engine]
        self._unindexed += engine_events
        newest = max([e.time for e in engine_events if e.scope != "swarm"], default=None)
        self._newest = max(self._newest, newest or 0.0)
        self._newest_of_swarm = max([self._newest_of_swarm, *[e.time for e in engine_events if e.scope == "swarm"]])
        return newest

    def _seen_events(self) -> dict[object, bool]:
        """Returns ``_own``, brought up to date."""
        self._seen.update({identity(e): e.scope != "swarm" for e in self._unindexed})
        self._unindexed.clear()
        if len(self._seen) > 2 * _REMEMBERED:
            self._seen = dict(islice(self._seen.items(), len(self._seen) - _REMEMBERED, None))
        return self._seen

    def _replay_timed_out(self) -> bool:
        return (
            self._possible_gap_since is not None
            and self._replay_until > 0.0
            and self._clock.monotonic() >= self._replay_until
        )

    def went_down(self) -> None:
        """Notes that nothing listens at the engine's socket: whatever listens there next is another process."""
        self._was_down = True

    def _check_continuity(self, replayed: Sequence[Event]) -> None:
        """Decides whether the engine is still the same process as before: a single known event proves it, since an
        engine replays all that it kept after it.

        It must be one of the engine's own. Those of the swarm carry the time at which the swarm recorded them, and a
        restarted manager reads the records, and reports them, once more.
        """
        seen = self._seen_events()
        known = [e for e in replayed if identity(e) in seen]
        self._seen_again = self._seen_again or bool(known)
        if any(e.scope != "swarm" for e in known):
            self._resolve_gap(continuous=True)
        elif new := len(replayed) - len(known):
            self._resolve_gap(continuous=self._swarm_events_suffice(new), before=replayed)

    def _swarm_events_suffice(self, new: int) -> bool:
        """Tells whether known events of the swarm suffice as the proof: the engine cannot have kept any of its own, as
        it kept ``new`` ones since, and it was there all the time."""
        retained = islice(reversed(self._seen_events().values()), max(0, _ENGINE_EVENT_LIMIT - new))
        return self._seen_again and not self._was_down and not any(retained)

    def _resolve_gap(self, *, continuous: bool, before: Sequence[Event] = ()) -> None:
        """Reports a gap unless the replay has shown that no events are missing."""
        since, self._possible_gap_since = self._possible_gap_since, None
        self._was_down = False
        if continuous or since is None:
            return
        end = min((e.time for e in before), default=self._status.engine_time())
        end = max(end, since)
        text = f"events of {duration(end - since)} may be missing: the engine no longer has them, or was restarted"
        self._store.apply([Gap(since, end, self._status.node_id, text)])
