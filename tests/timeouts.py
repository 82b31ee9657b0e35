"""A pytest plugin that ends a test that hangs, and reports where it was waiting.

pytest's own ``faulthandler_timeout`` stops counting once a test has failed, although the teardown may hang as well. It
also shows only threads, and a thread that runs an event loop is always waiting in ``select``.
"""

from __future__ import annotations

import asyncio
import contextlib
import faulthandler
import os
import signal
import sys
import threading
import traceback
from collections.abc import Generator
from types import FrameType

import pytest

from tests.results import command_of

#: Seconds for a test with its fixtures, without and with the lab.
_TIMEOUT, _LAB_TIMEOUT = 180.0, 1200.0
_STDERR = pytest.StashKey[int]()


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--timeout", type=float, metavar="SECONDS", help="the time limit for each test; 0 turns it off")


def pytest_configure(config: pytest.Config) -> None:
    config.stash[_STDERR] = stderr = os.dup(2)  # output is not being captured yet
    config.add_cleanup(lambda: os.close(stderr))


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, object, object]:
    if not (seconds := _limit(item)):
        return (yield)
    command = command_of(item)  # before the test's fixtures change the environment

    def expire(_: int, frame: FrameType | None) -> None:
        message = f"{item.nodeid} did not finish within {seconds:g} s"
        # Not only in the report, which is lost if the process has to be ended.
        os.write(item.config.stash[_STDERR], f"\n{message}\nTo run it alone: {command}\n{_stacks(frame)}".encode())
        pytest.fail(message)

    previous = signal.signal(signal.SIGALRM, expire)
    signal.setitimer(signal.ITIMER_REAL, seconds)
    _exit_after(item.config, seconds * 2)  # if the exception does not end it
    try:
        return (yield)
    finally:
        faulthandler.cancel_dump_traceback_later()
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, previous)


@pytest.hookimpl(trylast=True)
def pytest_exception_interact(node: pytest.Item | pytest.Collector) -> None:
    """pytest has just cancelled the timer, which must also cover the teardown."""
    if isinstance(node, pytest.Item) and (seconds := _limit(node)):
        _exit_after(node.config, seconds)


def _limit(item: pytest.Item) -> float:
    if item.config.getoption("usepdb"):
        return 0.0
    if (seconds := item.config.getoption("timeout")) is not None:
        return seconds
    return _LAB_TIMEOUT if item.get_closest_marker("lab") else _TIMEOUT


def _exit_after(config: pytest.Config, seconds: float) -> None:
    """Ends the process with the stacks of its threads. xdist then fails the test, and starts another worker."""
    faulthandler.dump_traceback_later(seconds, exit=True, file=config.stash[_STDERR])


def _stacks(interrupted: FrameType | None) -> str:
    """Formats the stacks of all threads, and the chain of awaits of each task in the running event loop."""
    text = []
    for number, frame in (sys._current_frames() | {threading.get_ident(): interrupted}).items():
        text += [f"Thread {number}:\n", *traceback.format_stack(frame, limit=12)]
    with contextlib.suppress(RuntimeError):  # no loop is running
        for task in asyncio.all_tasks():
            frames, awaited = [], task.get_coro()
            while frame := getattr(awaited, "cr_frame", None):
                frames.append((frame, frame.f_lineno))
                awaited = awaited.cr_await
            text += [f"Task {task.get_name()}:\n", *traceback.StackSummary.extract(frames).format()]
    return "".join(text)
