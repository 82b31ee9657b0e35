"""The tar stream on the simulated engine, and its parts that need no engine."""

from __future__ import annotations

import contextlib
import random
import subprocess
import sys
from dataclasses import replace
from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from backends.engine.client import SdkEngine
from backends.engine.contexts import EndpointSpec
from backends.nodes.transport.base import transport_for
from backends.nodes.volumes.checksum import ContentChecksum
from backends.nodes.volumes.container import HelperStep
from backends.nodes.volumes.data import NodeData
from backends.nodes.volumes.measurement import Measurement, obstacle
from backends.nodes.volumes.script import SCRIPT
from backends.util.errors import BackendError
from tests.fake import FakeServer


@pytest.mark.parametrize("name", ["copy", "/srv/new/copy"])
async def test_a_copy_appears_on_commit(name: str) -> None:
    async with FakeServer("demo") as server:
        # GIVEN a volume, and a missing destination
        engine = SdkEngine(transport_for(EndpointSpec(f"unix://{server.socket_path}")))
        async with contextlib.aclosing(engine):
            await engine.connect()
            source, destination = NodeData(engine, "registry-cache", "a"), NodeData(engine, name, "a")
            assert not (await destination.measure()).exists
            # WHEN it is copied
            await destination.stage("id", source.read())
            await destination.verify("id")
            assert (await destination.phase("id"), (await destination.measure()).entries) == ("verified", 0)
            await destination.commit("id")
            # THEN both hold the same, and another copy is refused
            assert [chunk async for chunk in source.read()] == [chunk async for chunk in destination.read()]
            with pytest.raises(BackendError, match=f"^Cannot write .*{name} on a: it already holds data"):
                await destination.stage("id", source.read())


@pytest.mark.parametrize("split", [1, 31, 32, 33])
@pytest.mark.parametrize("status_at", [0, 1, 2])
async def test_the_end_marker_may_arrive_in_pieces(split: int, status_at: int) -> None:
    # GIVEN output whose end is split, and that stderr may overtake
    step, data = HelperStep(AsyncMock(), "read", {}), bytes(2 << 20)
    output = data + step._marker
    frames = [("stdout", output[:-split]), ("stdout", output[-split:])]
    frames.insert(status_at, ("stderr", b"tar: a war\0ning\n%s0\n" % step._marker))
    # WHEN it is read
    chunks = [chunk async for chunk in step.output(AsyncMock(read_stream=AsyncMock(side_effect=frames)))]
    # THEN the marker and the heartbeat are removed
    assert (b"".join(chunks), list(step.messages)) == (data, ["a warning"])


@pytest.mark.parametrize("prefix", ["", "../a", "a/..", "/a", "a,b", "a\n"])
async def test_a_prefix_is_a_plain_relative_path(prefix: str) -> None:
    with pytest.raises(BackendError, match="not a valid directory name"):
        await anext(NodeData(AsyncMock(), "a", "a").read(prefix=prefix))


@pytest.mark.parametrize(
    "change", [{"free": 100}, {"free_entries": 1}, {"remap": "1.1"}, {"is_file": True}, {"has_mounts": True}]
)
def test_an_unfit_destination_is_an_obstacle(change: dict[str, object]) -> None:
    source = Measurement(exists=True, bytes=100, entries=2)
    assert obstacle(source, replace(source, **change))
    assert not obstacle(source, source)


@pytest.mark.skipif(sys.platform != "linux", reason="needs GNU tar")
@pytest.mark.parametrize("step", [333, 512, 1 << 20])
def test_the_checksum_is_that_of_cksum(tmp_path: Path, step: int) -> None:
    # GIVEN empty, plain and sparse files, and a name that looks like a header's record
    seeded = random.Random(step)
    for name, regions, gap in (("empty", 0, 1), ("é\n9 size=1", 3, 1), ("hole", 0, 9999999), ("sparse", 90, 300000)):
        with (tmp_path / name).open("wb") as file:
            for _ in range(regions):
                file.seek(seeded.randrange(gap), 1)
                file.write(seeded.randbytes(777))
            file.truncate(file.tell() + gap - 1)
    archive = subprocess.check_output(["tar", "-cS", "--format=posix", "."], cwd=tmp_path)
    # WHEN their archive arrives in pieces
    checksum = ContentChecksum()
    for start in range(0, len(archive), step):
        checksum.update(archive[start : start + step])
    # THEN the checksum is that of the expanded contents
    assert checksum.text == subprocess.check_output(["sh", "-c", "tar -xO | cksum"], input=archive).decode().strip()


def test_the_checksum_refuses_other_data() -> None:
    with pytest.raises(BackendError, match="not a valid POSIX tar"):
        ContentChecksum().update(b"text" * 200)


@pytest.mark.skipif(sys.platform != "linux", reason="needs GNU tools")
@pytest.mark.parametrize(
    ("step", "live", "status", "reason", "succeeds"),
    [
        ("measure", "", 1, "No such file or directory", True),
        ("measure", "", 1, "Input/output error", False),
        ("read", "1", 2, "No such file or directory", True),
        ("read", "1", 2, "Not a directory", True),
        ("read", "1", 1, "file changed as we read it", True),
        ("read", "1", 2, "Input/output error", False),
        ("read", "1", 137, "No such file or directory", False),
        ("read", "", 2, "No such file or directory", False),
    ],
)
def test_only_what_has_vanished_is_forgiven(
    tmp_path: Path, step: str, live: str, status: int, reason: str, succeeds: bool
) -> None:
    # GIVEN the script's functions, and a find and a tar that complain of a vanished entry and of one more
    functions = SCRIPT[SCRIPT.index("fail() {") : SCRIPT.index("trap 'exit 1'")].replace("/tmp/", f"{tmp_path}/")
    complain = f"printf 'data/a: %s\\n' 'No such file or directory' '{reason}' >&2; return {status}"
    tools = f"find() {{ {complain}; }}; tar() {{ {complain}; }}; D={tmp_path}; live={live}"
    # WHEN the step runs
    ran = subprocess.run(["sh", "-ec", f"{functions}{tools}; do_{step}; check"], capture_output=True, check=False)
    # THEN the complaint is passed on, whether or not it is fatal
    assert (ran.returncode == 0, reason in ran.stderr.decode()) == (succeeds, True)
