"""Changes are delivered promptly when idle, and batched during a flood. Time is simulated."""

from __future__ import annotations

import heapq
from collections.abc import Callable
from types import SimpleNamespace
from typing import Any, cast

import pytest

from backends.model import EMPTY, Changes, Key, Kind
from backends.nodes.cluster_api import Cluster
from backends.util.keys import PAUSE, TYPING
from tui.views.bridge import BURST, DEBOUNCE, FLOOD, INTERVAL, NODE_INTERVAL, STORM_INTERVAL, Bridge, Frame
from tui.views.render import RenderContext


class Handle:
    """A scheduled callback."""

    def __init__(self, at: float, call: Callable[[], Any]) -> None:
        self.at, self.call, self.cancelled = at, call, False

    def when(self) -> float:
        return self.at

    def cancel(self) -> None:
        self.cancelled = True


class Loop:
    """The part of an event loop that the bridge needs, with a manual clock."""

    def __init__(self) -> None:
        self.now = 1000.0
        self._due: list[tuple[float, int, Handle]] = []
        self._count = 0

    def time(self) -> float:
        return self.now

    def call_at(self, at: float, call: Callable[[], Any]) -> Handle:
        handle = Handle(at, call)
        self._count += 1
        heapq.heappush(self._due, (at, self._count, handle))
        return handle

    def call_later(self, delay: float, call: Callable[[], Any]) -> Handle:
        return self.call_at(self.now + delay, call)

    def advance(self, seconds: float) -> None:
        """Advances the time and runs the callbacks that are due."""
        end = self.now + seconds
        while self._due and self._due[0][0] <= end:
            at, _, handle = heapq.heappop(self._due)
            self.now = max(self.now, at)
            if not handle.cancelled:
                handle.call()
        self.now = end


class FakeCluster:
    """A cluster that only publishes changes."""

    def __init__(self) -> None:
        self.notify: Callable[[Changes], None] = lambda changes: None

    def subscribe(self, listener: Callable[[Changes], None]) -> Callable[[], None]:
        self.notify = listener
        return lambda: None


class Harness:
    """A bridge, and the times at which it delivered."""

    def __init__(self, loop: Loop) -> None:
        self.loop, self.cluster = loop, FakeCluster()
        self.frames: list[tuple[float, Frame]] = []
        self.ticks: list[float] = []
        self.bridge = Bridge(
            cast(Cluster, self.cluster),
            lambda frame: self.frames.append((loop.now, frame)),
            lambda now: self.ticks.append(now) or True,
            get_context=lambda: RenderContext(EMPTY, loop.now),
        )
        self.bridge.start()
        loop.advance(5.0)
        self.frames.clear()

    def change(self, id: str = "a", events: int = 0) -> None:
        self.cluster.notify(Changes(frozenset({Key(Kind.CONTAINER, id)}), frozenset({Kind.CONTAINER}), events=events))


@pytest.fixture
def harness(monkeypatch: pytest.MonkeyPatch) -> Harness:
    loop = Loop()
    monkeypatch.setattr("tui.views.bridge.asyncio.get_running_loop", lambda: loop)
    monkeypatch.setattr("backends.util.keys.time", SimpleNamespace(monotonic=loop.time))
    return Harness(loop)


def test_a_change_on_a_quiet_screen_is_shown_at_once(harness: Harness) -> None:
    # WHEN two changes come together
    at = harness.loop.now
    harness.change("a")
    harness.change("b")
    harness.loop.advance(1.0)
    # THEN one frame shows both
    assert [round(when - at, 6) for when, _ in harness.frames] == [DEBOUNCE]
    changes = harness.frames[0][1].changes
    assert changes is not None
    assert {key.id for key in changes.keys} == {"a", "b"}


def test_short_burst_is_not_throttled(harness: Harness) -> None:
    # WHEN changes follow one another, each later than a frame
    at = harness.loop.now
    for _ in range(BURST + 1):
        harness.change()
        harness.loop.advance(2 * DEBOUNCE)
    harness.loop.advance(1.0)
    # THEN the first ones are not delayed, but the next one is
    waits = [round(when - at - index * 2 * DEBOUNCE, 6) for index, (when, _) in enumerate(harness.frames)]
    assert waits[:BURST] == [DEBOUNCE] * BURST
    assert waits[BURST] > DEBOUNCE


def test_many_changes_are_limited_to_ten_frames_per_second(harness: Harness) -> None:
    # WHEN changes arrive at 100 per second, too briefly to count as a flood
    for _ in range(60):
        harness.change()
        harness.loop.advance(0.01)
    assert len(harness.frames) <= 0.6 / INTERVAL + BURST


@pytest.mark.parametrize(("events", "per_second"), [(0, 5), (1, 3), (5, 3)])
def test_a_flood_gets_fewer_frames_until_it_is_over(harness: Harness, events: int, per_second: int) -> None:
    # GIVEN a flood that has gone on for a while
    for _ in range(400):
        harness.change(events=events)
        harness.loop.advance(0.01)
    # WHEN it goes on for ten seconds
    harness.frames.clear()
    for _ in range(1000):
        harness.change(events=events)
        harness.loop.advance(0.01)
    # THEN it is shown five times a second, or three times if it consists of events, with nothing left out
    assert abs(len(harness.frames) - 10 * per_second) <= 1
    assert sum(frame.changes.events for _, frame in harness.frames if frame.changes) >= 965 * events
    # AND when it is over and quiet again, a change is shown at once
    for _ in range(FLOOD):
        harness.loop.advance(1.0)
        harness.change()
    harness.loop.advance(1.0)
    at = harness.loop.now
    harness.frames.clear()
    harness.change()
    harness.loop.advance(1.0)
    assert round(harness.frames[0][0] - at, 6) == DEBOUNCE


def test_storm_throttles_frames_except_for_new_kinds_and_links(harness: Harness) -> None:
    for _ in range(40):
        harness.change(events=500)
        harness.loop.advance(0.5)
    assert len([at for at, _ in harness.frames if at > harness.loop.now - 10]) == 10 / STORM_INTERVAL
    for news in (Changes(kinds=frozenset({Kind.IMAGE})), Changes(links=True)):
        before = len(harness.frames)
        harness.cluster.notify(news)
        harness.loop.advance(2 * INTERVAL)
        assert len(harness.frames) == before + 1
    assert sum(frame.changes.events for _, frame in harness.frames if frame.changes) == 20_000


def test_nothing_accumulates_while_paused(harness: Harness) -> None:
    harness.bridge.pause()
    for _ in range(3):
        harness.change()
    assert not harness.bridge._pending
    harness.bridge.resume()
    assert harness.frames[-1][1].changes is None


@pytest.mark.parametrize(("large", "frames"), [(-1, range(10, 16)), (0, range(50, 60))])
def test_costly_frames_are_spaced_out_only_in_a_large_swarm(harness: Harness, monkeypatch, large, frames) -> None:
    # GIVEN frames that take 50 ms each
    monkeypatch.setattr("tui.views.bridge.LARGE", large)
    monkeypatch.setattr("tui.views.bridge.time.thread_time", lambda: 0.05 * len(harness.frames))
    for _ in range(1000):
        harness.change()
        harness.loop.advance(0.01)
    assert len(harness.frames) in frames


@pytest.mark.parametrize(("large", "frames"), [(-1, range(4, 7)), (0, range(50, 60))])
def test_costly_frames_wait_for_a_pause_in_the_keys(harness: Harness, monkeypatch, large, frames) -> None:
    # GIVEN frames that take 20 ms each, and a held key
    monkeypatch.setattr("tui.views.bridge.LARGE", large)
    monkeypatch.setattr("tui.views.bridge.time.thread_time", lambda: 0.02 * len(harness.frames))
    for _ in range(1000):
        TYPING.on_key_drawn()
        harness.change()
        harness.loop.advance(0.01)
    assert len(harness.frames) in frames
    # WHEN the key is released, THEN the last changes follow
    harness.loop.advance(PAUSE)
    assert not harness.bridge._pending


def make_costly(harness: Harness, monkeypatch) -> None:
    monkeypatch.setattr("tui.views.bridge.LARGE", -1)
    monkeypatch.setattr("tui.views.bridge.time.thread_time", lambda: 0.2 * len(harness.frames))
    for _ in range(3):
        harness.loop.advance(5.0)
        harness.change()
        harness.loop.advance(2 * DEBOUNCE)


@pytest.mark.parametrize(
    ("keys", "is_shown"), [({Key(Kind.NODE, "w")}, True), (set(), False)], ids=["changed", "listed"]
)
def test_a_changed_node_does_not_wait_for_the_next_costly_frame(harness: Harness, monkeypatch, keys, is_shown) -> None:
    make_costly(harness, monkeypatch)
    harness.change()
    harness.cluster.notify(Changes(frozenset(keys), frozenset({Kind.NODE})))
    harness.loop.advance(NODE_INTERVAL)
    assert len(harness.frames) == 3 + is_shown


def test_ages_and_costly_frames_delay_the_same_keys(harness: Harness, monkeypatch) -> None:
    make_costly(harness, monkeypatch)
    harness.frames.clear()
    harness.ticks.clear()
    for _ in range(300):
        TYPING.on_key_drawn()
        harness.change()
        harness.loop.advance(0.05)
    assert len(harness.frames) >= 4
    assert {at for at, _ in harness.frames} <= set(harness.ticks)
    assert len(harness.ticks) == 5
