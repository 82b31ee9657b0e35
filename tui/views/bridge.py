"""Batches cluster changes into screen redraws, and keeps displayed ages such as ``5s`` up to date.

A change on an idle screen is shown immediately. Further redraws are limited, to keep key presses responsive:

- By default, there are at most ten per second, or two per second over a slow connection.
- While changes keep arriving faster than they are drawn, that default limit is halved.
- In a large swarm, costly redraws are spaced so that they take a twentieth of the time, unless a node has
  changed. They also wait for a pause in the keys, as do the ages.
- Above ``STEADY_RATE`` Docker events per second, there are at most three per second.
- Above ``STORM_RATE`` Docker events per second, there is one every two seconds.

This module does not depend on widgets.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable

from msgspec import Struct

from backends.model import Changes, Kind
from backends.nodes.cluster_api import Cluster
from backends.state.feed.listening import STEADY_RATE
from tui.views.long_job import LongJob
from tui.views.render import RenderContext

_log = logging.getLogger(__name__)
#: Default seconds between two frames (screen updates).
INTERVAL = 0.1
#: Number of frames that may be drawn back to back after an idle period, since related changes arrive a little apart.
BURST = 3
#: ``FLOOD`` consecutive frames with several changes or ``FLOOD_EVENTS`` events each count as a flood; frames are then
#: ``FLOOD_SLOWDOWN`` intervals apart.
FLOOD, FLOOD_EVENTS, FLOOD_SLOWDOWN = 10, 10, 2
#: In a flood of more than ``STEADY_RATE`` events a second, frames are at least ``STEADY_INTERVAL`` seconds apart.
STEADY_INTERVAL = 1 / 3
#: Above ``STORM_RATE`` events a second, further changes to the same types of object are shown every ``STORM_INTERVAL``
#: seconds, and displayed ages are updated at the slowest rate.
STORM_RATE, STORM_INTERVAL = 600, 2.0
#: With more than ``LARGE`` services, tasks and containers, frames are ``COST_FACTOR`` times their CPU time apart.
#: The maximum is below ``LONG_JOB_INTERVAL``, so that typing delays no frame by a whole interval.
LARGE, COST_FACTOR, MAX_COST_INTERVAL = 3000, 20, 2.5
#: There, a frame is due ``NODE_INTERVAL`` seconds after the last if a node has changed.
NODE_INTERVAL = 0.5
#: Work that takes this many seconds waits for a pause in the keys.
COSTLY = 0.015
#: Seconds to wait after a first change for related ones.
DEBOUNCE = 0.01
#: Minimum and maximum number of seconds between updates of displayed ages, such as ``5s``.
TICK, SLOWEST_TICK = 1.0, 5.0


class Frame(Struct, frozen=True):
    """One screen update: the cluster state to render, and what has changed in it.

    ``changes`` is the difference from the previous frame; ``None`` means that anything may have changed.
    """

    ctx: RenderContext
    changes: Changes | None


class Bridge:
    """Passes changes in the cluster's state to the UI, in batches, so that many changes cause one redraw.

    Each batch is a ``Frame``. It is passed to ``deliver`` on the event loop's thread.
    """

    def __init__(
        self,
        cluster: Cluster,
        deliver: Callable[[Frame], None],
        tick: Callable[[float], bool],
        *,
        get_context: Callable[[], RenderContext],
        interval: float = INTERVAL,
    ) -> None:
        """Stores the callbacks that update the screen.

        ``deliver`` draws one screen update. ``tick`` updates displayed ages, such as ``3 min ago``, for the given time,
        and returns whether the screen changed. ``get_context`` returns the current ``RenderContext``.
        """
        self._cluster = cluster
        self._deliver = deliver
        self._tick = tick
        self._get_context = get_context
        self._interval = interval
        self._pending: list[Changes] = []
        self._busy_frames = 0
        """Measures how many recent screen updates batched many changes. From ``FLOOD`` upwards, updates are slowed
        down.
        """
        self._rate = self._flushed = 0.0
        """The recent rate of Docker events per second, and the time of the last screen update."""
        self._costs = (0.0, 0.0)
        """The CPU time of the last two frames in a large swarm, in seconds."""
        self._storm_kinds: frozenset[Kind] = frozenset()
        """The types of object, such as tasks, that have changed since the event rate rose above ``STORM_RATE``.

        Further changes to these types are delayed; changes to other types are not.
        """
        self._next_allowed = 0.0
        """Earliest time of the next screen update. It implements a token bucket that holds ``BURST`` updates and gains
        one per interval.
        """
        self._next_frame = LongJob(self.flush, self._is_costly)
        self._next_tick = LongJob(self._on_tick, self._is_costly)
        self._tick_delay = TICK
        self._paused = False
        self._unsubscribe: Callable[[], None] | None = None
        self.frames = 0
        """Total number of screen updates so far."""

    def start(self) -> None:
        """Subscribes to the cluster's changes, and triggers a first redraw of the whole screen."""
        self._unsubscribe = self._cluster.subscribe(self._changed)
        self._schedule_tick()
        self.flush(whole=True)

    def stop(self) -> None:
        """Stops sending cluster updates to the screen. Safe to call more than once."""
        if self._unsubscribe is not None:
            self._unsubscribe()
            self._unsubscribe = None
        self._next_frame.cancel()
        self._next_tick.cancel()

    def pause(self) -> None:
        """Stops sending cluster updates to the UI while another program, such as a shell, uses the terminal.

        Updates that arrive meanwhile are dropped, because ``resume`` redraws everything.
        """
        self._paused = True

    def resume(self) -> None:
        """Resumes screen updates after ``pause``, starting with a full redraw."""
        self._paused = False
        self.flush(whole=True)

    def _is_costly(self) -> bool:
        return max(self._costs) > COSTLY

    def flush(self, *, whole: bool = False) -> None:
        """Delivers the pending cluster changes to the screen now; ``whole`` forces a full redraw."""
        self._next_frame.cancel()
        now, events = asyncio.get_running_loop().time(), sum(part.events for part in self._pending)
        elapsed = max(DEBOUNCE, now - self._flushed)
        self._rate += (events / elapsed - self._rate) * min(1.0, elapsed / STORM_INTERVAL)
        self._flushed = now
        busy = len(self._pending) > 1 or events >= FLOOD_EVENTS or self._rate > FLOOD_EVENTS / INTERVAL
        # One quiet frame does not end a flood; several do.
        self._busy_frames = min(2 * FLOOD, self._busy_frames + 1) if busy else self._busy_frames // 2
        changes = None if whole else merged(self._pending)
        self._pending.clear()
        if self._paused or (changes is not None and not changes):
            return
        burst_credit = (BURST - 1) * self._interval
        storm = self._rate > STORM_RATE
        self._storm_kinds = self._storm_kinds | changes.kinds if storm and changes is not None else frozenset()
        step = self._interval
        if self._busy_frames >= FLOOD:
            step = max(step * FLOOD_SLOWDOWN, STEADY_INTERVAL if self._rate > STEADY_RATE else 0.0)
        started, cpu, ctx = time.perf_counter(), time.thread_time(), self._get_context()
        step = max(step, min(MAX_COST_INTERVAL, COST_FACTOR * min(self._costs)))
        self._next_allowed = max(self._next_allowed, now - burst_credit) + step
        self.frames += 1
        if not storm:
            self._reset_tick()
        self._deliver(Frame(ctx, changes))
        is_large = len(ctx.snapshot.services) + len(ctx.snapshot.tasks) + len(ctx.snapshot.containers) > LARGE
        self._costs = (self._costs[1], time.thread_time() - cpu if is_large else 0.0)
        if _log.isEnabledFor(logging.DEBUG):
            changed = "everything" if changes is None else f"{len(changes.keys)} objects, {changes.events} events"
            _log.debug("frame %d: %s in %.0f ms", self.frames, changed, (time.perf_counter() - started) * 1000)

    def _changed(self, changes: Changes) -> None:
        if not changes or self._paused:
            return
        self._pending.append(changes)
        loop = asyncio.get_running_loop()
        due = max(self._next_allowed, loop.time() + DEBOUNCE)
        if self._rate > STORM_RATE and not changes.links and changes.kinds <= self._storm_kinds:
            due = max(due, self._flushed + STORM_INTERVAL)
        if any(self._costs) and Kind.NODE in changes.kinds and any(key.kind is Kind.NODE for key in changes.keys):
            due = self._next_allowed = min(due, max(self._flushed + NODE_INTERVAL, loop.time() + DEBOUNCE))
        self._next_frame.schedule(due)

    def _schedule_tick(self) -> None:
        self._next_tick.schedule(asyncio.get_running_loop().time() + self._tick_delay)

    def _reset_tick(self) -> None:
        """Resets the timer that refreshes displayed ages, such as ``3s``, to fire every second.

        The timer gradually slows down whenever its refreshes change nothing on screen.
        """
        if self._tick_delay > TICK and self._unsubscribe is not None:
            self._next_tick.cancel()
            self._tick_delay = TICK
            self._schedule_tick()

    def _on_tick(self) -> None:
        moved = False if self._paused else self._tick(self._get_context().now)
        storm = self._rate > STORM_RATE and asyncio.get_running_loop().time() < self._flushed + 2 * STORM_INTERVAL
        self._tick_delay = TICK if moved and not storm else min(SLOWEST_TICK, self._tick_delay + TICK)
        self._schedule_tick()


def merged(parts: list[Changes]) -> Changes:
    if len(parts) == 1:
        return parts[0]
    return Changes(
        frozenset().union(*(part.keys for part in parts)),
        frozenset().union(*(part.kinds for part in parts)),
        any(part.links for part in parts),
        sum(part.events for part in parts),
        any(part.load for part in parts),
        any(part.traffic for part in parts),
    )
