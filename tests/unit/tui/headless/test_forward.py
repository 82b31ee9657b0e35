"""``forward`` on the simulated engine, whose containers answer HTTP on every port."""

from __future__ import annotations

import asyncio
import contextlib
import re

import pytest

from backends.model import Kind
from backends.operations.port_forwards import Dialer, ForwardRoute
from backends.util.errors import BackendError
from tests.fake import FakeServer
from tests.unit.backends.cluster.test_on_fake import cluster_on, until
from tests.unit.tui.headless.given import given
from tui.headless import forward
from tui.headless.settle import ConnectedCluster


async def test_stopped_container_is_reported_once_and_not_dialled(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    stderr = ""

    def printed(text: str) -> bool:
        nonlocal stderr
        stderr += capsys.readouterr().err
        return text in stderr

    async with FakeServer("demo") as server, cluster_on(server, Kind.CONTAINER, Kind.NODE, Kind.SERVICE) as cluster:
        container = next(c for c in cluster.snapshot.containers.values() if c.name == "toolbox")
        running = asyncio.ensure_future(
            forward.run(ConnectedCluster(cluster), given("forward", positionals=("toolbox", "80")))
        )
        await until(lambda: running.done() or printed("ctrl-c to stop"), "the port")
        port = int(re.findall(r"127\.0\.0\.1:(\d+)", stderr)[0])
        engine = await cluster.engine_at(container.node_id)
        # WHEN the container is killed
        await engine.call("POST", f"/containers/{container.id}/kill")
        await until(lambda: printed("toolbox has stopped"), "the stop message")
        with pytest.raises(BackendError, match=r"^toolbox is exited; forwarding needs a running container\.$"):
            await forward.run(ConnectedCluster(cluster), given("forward", positionals=("toolbox", "80")))
        # THEN connections are closed without trying its old address, which may not even refuse them
        dialled: list[ForwardRoute] = []
        monkeypatch.setattr(Dialer, "_connect_via", lambda _, route: dialled.append(route))
        for _ in range(2):
            reader, writer = await asyncio.open_connection("127.0.0.1", port)
            assert await reader.read() == b""
            writer.close()
        assert not dialled
        monkeypatch.undo()
        # WHEN it is started THEN the port is forwarded again
        await engine.call("POST", f"/containers/{container.id}/start")
        await until(lambda: printed("toolbox is running again"), "its start")
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        writer.write(b"GET / HTTP/1.1\r\n\r\n")
        assert b"simulated page" in await reader.read()
        writer.close()
        assert stderr.count("has stopped") == 1
        running.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await running
