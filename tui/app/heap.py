"""Keeps the garbage collector's pauses short, by freezing long-lived objects so that it skips them.

An occasional sweep frees the frozen garbage and the large caches, and returns their memory to the system.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import gc
import sys
import time

from backends.util.keys import TYPING

#: Seconds to wait for Textual to release a closed cluster's widgets, before they are collected.
RELEASE_DELAY = 2.0
#: What survives a collection that takes this many seconds is frozen. A large swarm adds a million objects.
SLOW = 0.01
#: Frozen objects may become garbage. A sweep scans them all, once the heap has grown by this factor since the last.
_GROWTH = 1.15
#: A sweep waits one second for this many memory blocks, which limits it to about 0.25 % of the time.
_BLOCKS_PER_SECOND = 10_000
#: A sweep also waits until no key was pressed for this many seconds, but at most as long again.
_IDLE = 10.0
#: A sweep clears the ``lru_cache`` functions with at least this limit. They fill with past names, sizes and events.
_LARGE_CACHE = 1000


def clear_large_caches() -> None:
    """Skips frozen objects, and unbounded caches, whose callers may rely on getting the same object again."""
    kind = functools._lru_cache_wrapper
    # ``gc.get_objects`` would also return the tuples that other threads are building, and make that fail.
    for cache in gc.get_referrers(kind):
        if type(cache) is kind and (cache.cache_info().maxsize or 0) >= _LARGE_CACHE:
            cache.cache_clear()


def _trim() -> None:
    """Returns free memory to the system. By itself, glibc returns only the end of each arena."""
    with contextlib.suppress(ImportError, OSError, AttributeError):  # another C library
        import ctypes

        ctypes.CDLL(None).malloc_trim(0)


class Heap:
    def __init__(self) -> None:
        self._sweep_timer: asyncio.TimerHandle | None = None
        self._may_freeze = True
        self._started = self._grown_at = 0.0
        self.live_blocks = 0
        """The memory blocks that the last sweep left."""

    def start(self) -> None:
        """Freezes the objects of start-up, and enables the collector."""
        self._loop = asyncio.get_running_loop()
        if self._may_freeze:
            gc.freeze()
        if self._on_collection not in gc.callbacks:
            gc.callbacks.append(self._on_collection)
        gc.enable()

    def stop(self) -> None:
        if self._on_collection in gc.callbacks:
            gc.callbacks.remove(self._on_collection)
        self._may_freeze = False
        if self._sweep_timer is not None:
            self._sweep_timer.cancel()

    def release(self) -> None:
        """Lets the objects of a closed cluster be collected."""
        gc.unfreeze()
        self._may_freeze = False
        self._sweep_in(RELEASE_DELAY)

    def _on_collection(self, phase: str, _: dict[str, int]) -> None:
        """Runs on whichever thread has triggered the collection."""
        if phase == "start":
            self._started = time.thread_time()
        elif self._may_freeze and time.thread_time() - self._started > SLOW and not self._loop.is_closed():
            self._loop.call_soon_threadsafe(self._freeze)

    def _freeze(self) -> None:
        if self._may_freeze:
            gc.freeze()
            if self._sweep_timer is None and sys.getallocatedblocks() >= _GROWTH * self.live_blocks:
                self._grown_at = time.monotonic()
                self._sweep_in(_IDLE)

    def _sweep_in(self, seconds: float) -> None:
        if self._sweep_timer is not None:
            self._sweep_timer.cancel()
        self._sweep_timer = asyncio.get_running_loop().call_later(seconds, self._sweep)

    def _sweep(self) -> None:
        now = time.monotonic()
        delay = sys.getallocatedblocks() / _BLOCKS_PER_SECOND * (2 if now - TYPING.last_key < _IDLE else 1)
        if self._may_freeze and now < self._grown_at + delay:
            self._sweep_in(_IDLE)
            return
        if self._may_freeze:
            gc.unfreeze()
        self._sweep_timer, self._may_freeze = None, False
        clear_large_caches()
        gc.collect()
        gc.freeze()
        _trim()
        self._may_freeze, self.live_blocks = True, sys.getallocatedblocks()
