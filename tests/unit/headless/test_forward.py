"""``forward`` on the simulated engine, whose containers answer HTTP on every port."""

from __future__ import annotations

import asyncio
import contextlib
import re

import pytest

from backends.errors import BackendError
from backends.fake import FakeServer
from backends.forwards import Dialer, ForwardRoute
from backends.model import Kind
from tests.unit.cluster.test_on_fake import cluster_on, until
from tui.headless import forward
from tui.headless.arguments import Arguments


async def test_a_container_that_stops_is_told_once_and_not_dialled(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    said = ""

    def says(text: str) -> bool:
        nonlocal said
        said += capsys.readouterr().err
        return text in said

    async with FakeServer("demo") as server, cluster_on(server, Kind.CONTAINER, Kind.NODE, Kind.SERVICE) as cluster:
        box = next(c for c in cluster.snapshot.containers.values() if c.name == "toolbox")
        running = asyncio.ensure_future(forward.run(cluster, Arguments("forward", positionals=("toolbox", "80"))))
        await until(lambda: running.done() or says("ctrl-c ends it"), "the port")
        port = int(re.findall(r"127\.0\.0\.1:(\d+)", said)[0])
        engine = await cluster.engine_at(box.node_id)
        # WHEN the container is killed
        await engine.call("POST", f"/containers/{box.id}/kill")
        await until(lambda: says("toolbox has stopped"), "the word of it")
        with pytest.raises(BackendError, match=r"^toolbox is exited; a port needs a running one\.$"):
            await forward.run(cluster, Arguments("forward", positionals=("toolbox", "80")))
        # THEN connections are closed without trying its old address, which may not even refuse them
        dialled: list[ForwardRoute] = []
        monkeypatch.setattr(Dialer, "_connect_via", lambda _, way: dialled.append(way))
        for _ in range(2):
            reader, writer = await asyncio.open_connection("127.0.0.1", port)
            assert await reader.read() == b""
            writer.close()
        assert not dialled
        monkeypatch.undo()
        # WHEN it is started THEN the port leads there again
        await engine.call("POST", f"/containers/{box.id}/start")
        await until(lambda: says("toolbox runs again"), "its start")
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        writer.write(b"GET / HTTP/1.1\r\n\r\n")
        assert b"simulated page" in await reader.read()
        writer.close()
        assert said.count("has stopped") == 1
        running.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await running
