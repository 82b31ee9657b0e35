"""A pytest plugin that skips the time in which a test only waits for a timer.

When the test's event loop waits, all other threads sleep, and no child process exists, ``time.monotonic`` and
``time.time`` jump towards the next asyncio timer. Work still takes its real time, and these timers keep their order.
``time.time`` is set back after each test.

``time.sleep``, the timeouts of locks and sockets, ``datetime.now``, ``time.perf_counter``, file times and other
processes stay in real time, so a timer can overtake them. A test that depends on them is marked ``real_time``. Lab
tests always run in real time, as does every test without ``/proc``.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
import os
import selectors
import threading
import time
from collections.abc import Generator, Iterator
from typing import Any

import pytest

#: Real seconds for which a loop waits before each jump. It is the resolution of epoll.
_PAUSE = 0.001
#: The longest jump in seconds. If work was under way after all, the jump looks like a stall of a busy machine.
_LONGEST_JUMP = 0.05

_real_monotonic, _real_time, _real_time_ns = time.monotonic, time.time, time.time_ns
_real_select = selectors.DefaultSelector.select
#: A descriptor of each thread's ``stat`` file, kept during a test: opening it takes four times as long as reading it.
_stat_files: dict[str, int] = {}


class Clock:
    def __init__(self) -> None:
        self.may_jump = False
        self.skipped = 0.0
        """Seconds skipped in this test."""
        self.ahead = 0.0
        """Seconds by which the test has set ``time.time`` forward. No timer fires for them."""
        self._monotonic_offset = 0.0
        self._other_loops: dict[asyncio.AbstractEventLoop, float] = {}
        """The waiting loops of other threads, each with the time of its next timer."""

    def monotonic(self) -> float:
        return _real_monotonic() + self._monotonic_offset

    def time(self) -> float:
        return _real_time() + self.skipped + self.ahead

    def time_ns(self) -> int:
        return _real_time_ns() + round((self.skipped + self.ahead) * 1e9)

    def select(self, selector: selectors.BaseSelector, timeout: float | None) -> list[Any]:
        loop = asyncio._get_running_loop()
        if not self.may_jump or loop is None or timeout == 0:
            return _real_select(selector, timeout)
        due = math.inf if timeout is None else self.monotonic() + timeout
        if threading.current_thread() is threading.main_thread():
            return self._select_and_jump(selector, due)
        self._other_loops[loop] = due
        try:
            return _real_select(selector, timeout)
        finally:
            del self._other_loops[loop]

    def _select_and_jump(self, selector: selectors.BaseSelector, due: float) -> list[Any]:
        while (remaining := due - self.monotonic()) > 0:
            if _has_children():
                return _real_select(selector, min(remaining, _LONGEST_JUMP))
            if events := _real_select(selector, _PAUSE):
                return events
            if _other_threads_sleep():
                # One of them may have written to us just before it went to sleep.
                if events := _real_select(selector, 0):
                    return events
                self._jump_towards(due)
        return []

    def _jump_towards(self, due: float) -> None:
        others = dict(self._other_loops)
        until_timer = min([due, *others.values()]) - self.monotonic()
        if not 0 < until_timer < math.inf:
            return
        seconds = min(until_timer, _LONGEST_JUMP)
        self._monotonic_offset += seconds
        self.skipped += seconds
        for loop in others:  # each must work out again how long to wait
            with contextlib.suppress(RuntimeError):  # it has been closed
                loop.call_soon_threadsafe(lambda: None)


def _has_children() -> bool:
    try:
        os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT)
    except ChildProcessError:
        return False
    return True


def _other_threads_sleep() -> bool:
    """Looks twice, because a thread may wake one that was looked at before it."""
    threads = set(os.listdir("/proc/self/task")) - {str(threading.get_native_id())}
    for ended in _stat_files.keys() - threads:
        os.close(_stat_files.pop(ended))
    return all(_sleeps(thread) for _ in range(2) for thread in threads)


def _sleeps(thread: str) -> bool:
    try:
        if thread not in _stat_files:
            _stat_files[thread] = os.open(f"/proc/self/task/{thread}/stat", os.O_RDONLY)
        return os.pread(_stat_files[thread], 100, 0).rpartition(b") ")[2].startswith(b"S")
    except OSError:  # it has just ended, and a new thread may get its ID
        _close_stat_files()
        return False


def _close_stat_files() -> None:
    while _stat_files:
        os.close(_stat_files.popitem()[1])


CLOCK = Clock()
# On import, so that ``from time import monotonic`` and default arguments get these too.
time.monotonic, time.time, time.time_ns = CLOCK.monotonic, CLOCK.time, CLOCK.time_ns
selectors.DefaultSelector.select = lambda selector, timeout=None: CLOCK.select(selector, timeout)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--real-time", action="store_true", help="wait for timers instead of skipping to them")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport() -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    if report.failed and CLOCK.skipped:
        report.sections.append(("clock", f"{CLOCK.skipped:.1f} s of waiting were skipped. --real-time turns that off."))
    return report


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Iterator[None]:
    is_real = item.config.getoption("real_time") or any(map(item.get_closest_marker, ("lab", "real_time")))
    CLOCK.may_jump = not is_real and os.path.isdir("/proc/self/task")
    try:
        return (yield)
    finally:
        CLOCK.may_jump = False
        CLOCK.skipped = CLOCK.ahead = 0.0
        _close_stat_files()
