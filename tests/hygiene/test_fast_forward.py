"""Tests skip the time in which they only wait for a timer, and no other time."""

import asyncio
import hashlib
import os
import time

import pytest

from tests.fast_forward import CLOCK


@pytest.fixture
def skipping(request):
    if request.config.getoption("real_time") or not os.path.isdir("/proc/self/task"):
        pytest.skip("this run is in real time")


async def test_waiting_is_skipped_on_all_clocks(skipping):
    clocks = (time.time, time.monotonic, lambda: time.time_ns() / 1e9)
    before = [clock() for clock in clocks]
    await asyncio.sleep(3)
    assert CLOCK.skipped > 0
    assert all(clock() - start >= 2.999 for clock, start in zip(clocks, before, strict=True))


async def test_the_timers_of_two_threads_keep_their_order(skipping):
    order = []

    async def append_after(*delays):
        await asyncio.gather(*(append(delay) for delay in delays))

    async def append(delay):
        await asyncio.sleep(start + delay - time.monotonic())
        order.append(delay)

    start = time.monotonic()
    await asyncio.gather(append_after(2, 6), asyncio.to_thread(asyncio.run, append_after(4, 8)))
    assert order == [2, 4, 6, 8]


async def test_no_time_is_skipped_while_a_thread_works(skipping):
    def work():
        before = CLOCK.skipped
        hashlib.pbkdf2_hmac("sha256", b"", b"", 200_000)  # without the GIL
        return CLOCK.skipped - before

    async with asyncio.timeout(60):
        assert await asyncio.to_thread(work) == 0


async def test_no_time_is_skipped_while_a_child_process_exists(skipping):
    process = await asyncio.create_subprocess_exec("sleep", "60")
    before = CLOCK.skipped
    await asyncio.sleep(0.1)
    assert CLOCK.skipped == before
    process.kill()
    await process.wait()


@pytest.mark.real_time
async def test_a_marked_test_waits():
    await asyncio.sleep(0.1)
    assert CLOCK.skipped == 0
