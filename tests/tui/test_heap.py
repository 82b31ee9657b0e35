"""Survivors of a slow garbage collection are frozen, and scanned again once the heap has grown."""

from __future__ import annotations

import gc
from types import SimpleNamespace

import pytest

from tui.app import heap
from tui.text.look.tokens import ColorMode, palette
from tui.widgets.paint import Painter


class Process:
    """A heap with a simulated clock, size and collector."""

    def __init__(self, monkeypatch):
        self.now, self.blocks, self.sweeps, self.timers = 1000.0, 1_000_000, [], []
        self.calls = []
        spy = {name: lambda name=name: self.calls.append(name) for name in ("freeze", "unfreeze", "enable")}
        self.gc = SimpleNamespace(**spy, collect=lambda: self.sweeps.append(self.now), callbacks=[])
        loop = SimpleNamespace(call_later=self.call_later, call_soon_threadsafe=lambda call: call(), is_closed=bool)
        monkeypatch.setattr(heap, "gc", self.gc)
        monkeypatch.setattr(heap, "asyncio", SimpleNamespace(get_running_loop=lambda: loop))
        monkeypatch.setattr(heap, "sys", SimpleNamespace(getallocatedblocks=lambda: self.blocks))
        monkeypatch.setattr(heap, "time", SimpleNamespace(monotonic=lambda: self.now, thread_time=lambda: self.now))
        self.heap = heap.Heap()
        self.heap.start()

    def call_later(self, seconds, call):
        self.timers = [(self.now + seconds, call)]
        return SimpleNamespace(cancel=self.timers.clear)

    def seconds_until_sweep(self, *, keys=False):
        """Makes a slow collection, and lets an hour pass. Returns ``None`` if nothing was swept."""
        self.gc.callbacks[0]("start", {})
        start = self.now = self.now + 1
        self.gc.callbacks[0]("stop", {})
        while self.timers and self.now < start + 3600:
            self.now, call = self.timers.pop()
            if keys:
                self.heap.on_key()
            call()
        return self.sweeps.pop() - start if self.sweeps else None


@pytest.mark.parametrize(
    ("blocks", "keys", "seconds"), [(1_000_000, False, 100), (1_000_000, True, 200), (5_000_000, False, 500)]
)
def test_sweep_waits_longer_for_a_large_heap_and_for_keys(monkeypatch, blocks, keys, seconds):
    process = Process(monkeypatch)
    process.blocks = blocks
    assert process.seconds_until_sweep(keys=keys) == seconds
    assert process.calls == ["freeze", "enable", "freeze", "unfreeze", "freeze"]
    process.heap.stop()
    assert not process.gc.callbacks


def test_heap_is_swept_again_only_after_it_has_grown(monkeypatch):
    process = Process(monkeypatch)
    assert process.seconds_until_sweep() == 100
    process.blocks = 1_100_000
    assert process.seconds_until_sweep() is None
    process.blocks = 1_200_000
    assert process.seconds_until_sweep() == 120


@pytest.mark.parametrize(("cuts", "texts"), [([6], ["web   "]), ([6, 80], ["web   "]), ([2, 6], ["we", "b   "])])
def test_drawn_row_is_not_part_of_a_cycle(cuts, texts):
    strip = Painter(palette(ColorMode())).strip((("web", ""),), 6)
    assert [part.text for part in strip.divide(iter(cuts))] == texts
    reached = [strip]
    for _ in range(5):
        reached = [one for one in gc.get_referents(*reached) if not isinstance(one, type)]
        assert not any(one is strip for one in reached)
