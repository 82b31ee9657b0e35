"""Survivors of a slow garbage collection are frozen, and scanned again once the heap has grown."""

from __future__ import annotations

import gc
import mmap
import platform
import subprocess
import sys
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
        monkeypatch.setattr(heap, "clear_large_caches", lambda: self.calls.append("clear"))
        monkeypatch.setattr(heap, "_trim", lambda: self.calls.append("trim"))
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
                heap.TYPING.last_key = self.now
            call()
        return self.sweeps.pop() - start if self.sweeps else None


@pytest.mark.parametrize(
    ("blocks", "keys", "seconds"), [(1_000_000, False, 100), (1_000_000, True, 200), (5_000_000, False, 500)]
)
def test_sweep_waits_longer_for_a_large_heap_and_for_keys(monkeypatch, blocks, keys, seconds):
    process = Process(monkeypatch)
    process.blocks = blocks
    assert process.seconds_until_sweep(keys=keys) == seconds
    assert process.calls == ["freeze", "enable", "freeze", "unfreeze", "clear", "freeze", "trim"]
    process.heap.stop()
    assert not process.gc.callbacks


def test_heap_is_swept_again_only_after_it_has_grown(monkeypatch):
    process = Process(monkeypatch)
    assert process.seconds_until_sweep() == 100
    process.blocks = 1_100_000
    assert process.seconds_until_sweep() is None
    process.blocks = 1_200_000
    assert process.seconds_until_sweep() == 120


def run_in_own_process(code):
    command = [sys.executable, "-c", f"from tui.app import heap\n{code}"]
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout.split()


def test_only_large_bounded_caches_are_cleared():
    sizes = run_in_own_process("""
from functools import lru_cache
from rich.cells import cached_cell_len
caches = [cached_cell_len, *(lru_cache(size)(str) for size in (1024, 128, None))]
for cache in caches:
    cache("web")
heap.clear_large_caches()
print(*(cache.cache_info().currsize for cache in caches))
""")
    assert sizes == ["0", "0", "1", "1"]


@pytest.mark.skipif(platform.libc_ver()[0] != "glibc", reason="needs glibc")
def test_free_memory_between_live_blocks_is_returned():
    (pages,) = run_in_own_process("""
def resident():
    return int(open("/proc/self/statm").read().split()[1])
kept = [b"x" * 50_000 for _ in range(1000)][9::10]
before = resident()
heap._trim()
print(before - resident())
""")
    assert int(pages) * mmap.PAGESIZE > 20_000_000


@pytest.mark.parametrize(("cuts", "texts"), [([6], ["web   "]), ([6, 80], ["web   "]), ([2, 6], ["we", "b   "])])
def test_drawn_row_is_not_part_of_a_cycle(cuts, texts):
    strip = Painter(palette(ColorMode())).strip((("web", ""),), 6)
    assert [part.text for part in strip.divide(iter(cuts))] == texts
    reached = [strip]
    for _ in range(5):
        reached = [one for one in gc.get_referents(*reached) if not isinstance(one, type)]
        assert not any(one is strip for one in reached)
