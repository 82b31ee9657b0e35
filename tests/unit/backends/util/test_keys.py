"""Background work is fitted between key presses. Time is simulated."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace

import pytest

from backends.model.wire import task
from backends.util import keys
from backends.util.keys import KEYS, LONG_JOB_INTERVAL, SHARE, TYPING


@pytest.fixture
def clock(monkeypatch):
    def sleep(seconds):
        clock.now += seconds

    clock = SimpleNamespace(now=100.0, monotonic=lambda: clock.now, sleep=sleep)
    monkeypatch.setattr(keys, "time", clock)
    return clock


@pytest.mark.parametrize("interval", [30, 80, 190])
def test_steps_get_their_share_right_after_each_key(clock, interval):
    for _ in range(2):
        KEYS.on_drawn()
        may_run = []
        for _ in range(interval):
            clock.sleep(0.001)
            may_run.append(not KEYS.step_delay())
    assert may_run == sorted(may_run, reverse=True)
    assert sum(may_run) == pytest.approx(SHARE * interval, abs=1.01)
    clock.sleep(TYPING)
    assert not KEYS.step_delay(is_busy=True)


def test_long_jobs_wait_for_a_pause_but_not_for_ever(clock):
    first, second = clock.now, clock.now + 1
    KEYS.on_drawn()
    assert KEYS.long_job_delay(first) == pytest.approx(TYPING)
    while KEYS.long_job_delay(first):
        assert KEYS.long_job_delay(second)
        clock.sleep(0.05)
        KEYS.on_drawn()
    assert clock.now - first <= LONG_JOB_INTERVAL
    assert not KEYS.long_job_delay(second)


async def test_only_a_decoder_on_another_thread_waits(clock):
    KEYS.on_drawn()
    clock.now = started = clock.now + 0.9 * TYPING
    assert len(task.tasks(b'[{"ID": "a"}]')) == 1
    assert clock.now == started
    await asyncio.to_thread(task.tasks, b'[{"ID": "a"}]')
    assert clock.now >= KEYS.last + TYPING
