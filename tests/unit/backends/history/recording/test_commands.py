"""``dnet-tui record`` and ``dnet-tui snapshot`` against the simulated engine."""

from __future__ import annotations

import asyncio
import contextlib
import os
import sys
import time
from collections.abc import AsyncIterator, Callable
from pathlib import Path

import pytest

from backends.history.recording.api import RecordedHistory
from backends.history.recording.errors import RecordingError
from backends.util import folders
from tests.fake import FakeServer
from tests.unit.backends.cluster.test_on_fake import until
from tests.unit.backends.history.recording.support import reading
from tui.config.settings import RecordSettings, load


@pytest.fixture
async def server(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[FakeServer]:
    async with FakeServer("quiet", tmp_path_factory.mktemp("engine") / "sock", clock=time.time) as server:
        yield server


@contextlib.asynccontextmanager
async def started(server: FakeServer, *args: str) -> AsyncIterator[asyncio.subprocess.Process]:
    argv = (sys.executable, "-m", "tui", "-H", f"unix://{server.socket_path}", *args)
    process = await asyncio.create_subprocess_exec(*argv, stdin=asyncio.subprocess.DEVNULL, stderr=-1)
    try:
        yield process
    finally:
        if process.returncode is None:
            process.kill()
        await process.communicate()


async def run(server: FakeServer, *args: str) -> tuple[int | None, str]:
    async with started(server, *args) as process:
        _, messages = await process.communicate()
        return process.returncode, messages.decode()


async def says(process: asyncio.subprocess.Process, text: str) -> None:
    assert process.stderr is not None
    async with asyncio.timeout(60):
        await process.stderr.readuntil(text.encode())


def recorded(condition: Callable[[RecordedHistory], object]) -> bool:
    for path in Path(folders.state()).glob("recordings/*.sqlite"):
        with contextlib.suppress(RecordingError), reading(path) as recording:
            return bool(condition(recording))
    return False


def has_log_lines(recording: RecordedHistory) -> bool:
    return any(map(recording.last_lines, recording.state_at(time.time()).tasks))


async def test_record_outlives_the_engine_and_snapshot_copies_it(server: FakeServer, tmp_path: Path) -> None:
    async with started(server, "record") as recorder:
        # GIVEN a recorder, which names the nodes that it cannot reach, and keeps a second one out
        await says(recorder, "keeping 7 days, in at most 500 MB")
        await says(recorder, "worker-1")
        code, messages = await run(server, "record")
        assert (code, f"by process {recorder.pid} " in messages) == (1, True)
        await until(lambda: recorded(has_log_lines), "the log of a failed task")
        # WHEN the engine restarts, THEN that is a gap
        await server.stop()
        await says(recorder, "Nothing is recorded until the engine responds")
        await server.start()
        await until(lambda: recorded(lambda recording: len(recording.spans()) == 2), "the second span")
        # THEN a snapshot has both parts
        code, messages = await run(server, "snapshot", "--since", "1h", str(tmp_path / "night"))
        assert (code, "with 1 gap" in messages) == (0, True), messages
        # WHEN it is terminated, THEN that is a success
        recorder.terminate()
        assert await recorder.wait() == 0
    with reading(tmp_path / "night") as recording:
        assert has_log_lines(recording)
        assert recording.alarms_at(time.time())


async def test_snapshot_does_not_mistake_an_unreadable_recording_for_none(server: FakeServer, tmp_path: Path) -> None:
    recordings = Path(folders.state(), "recordings")
    recordings.parent.mkdir(parents=True)
    recordings.symlink_to(recordings)  # unlike a lack of permission, this stops root too
    code, messages = await run(server, "snapshot", str(tmp_path / "night"))
    assert (code, "cannot be searched for recordings" in messages) == (1, True)


async def test_snapshot_without_a_recording_has_the_present(server: FakeServer, tmp_path: Path) -> None:
    target = tmp_path / "now"
    target.write_text("mine")
    # THEN a file is replaced only on request
    code, messages = await run(server, "snapshot", str(target))
    assert (code, "--force" in messages, target.read_text()) == (2, True, "mine")
    code, messages = await run(server, "snapshot", "--force", str(target))
    # THEN the message says what is missing
    assert (code, "only the present state" in messages, "worker-1" in messages) == (3, True, True), messages
    with reading(target) as recording:
        assert len(recording.state_at(time.time()).nodes) == 8
        assert recording.events(0, time.time(), 10)
    assert os.listdir(tmp_path) == ["now"]


async def test_record_refuses_the_relay_service(server: FakeServer) -> None:
    code, messages = await run(server, "--via-swarm", "record")
    assert (code, "only reads the cluster" in messages, server.counters.total) == (2, True, 0)


def test_settings(tmp_path: Path) -> None:
    file = tmp_path / "config.toml"
    file.write_text('[record]\nwhile_open = true\nmax_age = "36h"\nmax_size = "2GB"\n')
    settings, problems = load(file, {})
    assert (settings.record, problems) == (RecordSettings(while_open=True, max_age=129_600, max_size=2 * 10**9), ())
    file.write_text('[record]\nmax_age = "0d"\nmax_size = 500\n')
    settings, problems = load(file, {})
    assert (settings.record, len(problems), settings.readonly_reason) == (RecordSettings(), 2, "")
