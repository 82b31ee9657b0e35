"""Background work is fitted between key presses. Time is simulated."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace

import pytest

from backends.model.wire import task
from backends.util import keys
from backends.util.keys import LONG_JOB_INTERVAL, PAUSE, STEP_SHARE, TYPING


@pytest.fixture
def clock(monkeypatch):
    def sleep(seconds):
        clock.now += seconds

    clock = SimpleNamespace(now=100.0, monotonic=lambda: clock.now, sleep=sleep)
    monkeypatch.setattr(keys, "time", clock)
    return clock


@pytest.mark.parametrize("interval", [30, 80, 190])
def test_steps_get_their_share_right_after_each_key(clock, interval):
    for _ in range(5):
        TYPING.on_key_drawn()
        may_run = []
        for _ in range(interval):
            clock.sleep(0.001)
            may_run.append(not TYPING.step_delay())
    assert may_run == sorted(may_run, reverse=True)
    assert sum(may_run) == pytest.approx(STEP_SHARE * interval, abs=1.01)
    clock.sleep(PAUSE)
    assert not TYPING.step_delay()


def test_keys_that_arrive_together_leave_time_for_steps(clock):
    for _ in range(2):
        clock.sleep(0.002)
        TYPING.on_key_drawn()
    clock.sleep(0.02)
    assert not TYPING.step_delay()


def test_long_jobs_wait_for_a_pause_but_not_for_ever(clock):
    first, second = clock.now, clock.now + 1
    TYPING.on_key_drawn()
    assert TYPING.long_job_delay(first) == pytest.approx(PAUSE)
    while TYPING.long_job_delay(first):
        assert TYPING.long_job_delay(second)
        clock.sleep(0.05)
        TYPING.on_key_drawn()
    assert clock.now - first <= LONG_JOB_INTERVAL
    assert not TYPING.long_job_delay(second)


async def test_only_a_decoder_on_another_thread_waits(clock):
    TYPING.on_key_drawn()
    clock.now = started = clock.now + 0.9 * PAUSE
    assert len(task.tasks(b'[{"ID": "a"}]')) == 1
    assert clock.now == started
    await asyncio.to_thread(task.tasks, b'[{"ID": "a"}]')
    assert clock.now >= TYPING.last_key + PAUSE
