"""Image pulls: layer progress and registry errors."""

from __future__ import annotations

from collections.abc import AsyncIterator

import pytest

from backends.change.run.progress import Layers, pull
from backends.change.steps import ApiCall
from backends.demo.handlers import images
from backends.engine.client import SdkEngine
from backends.engine.contexts import EndpointSpec
from backends.nodes.transport.base import transport_for
from backends.util.errors import BackendError
from tests.fake import FakeServer


def test_layers_are_summed_up() -> None:
    layers = Layers()
    # WHEN one layer exists, one is half downloaded and one is pending
    for event in (
        {"status": "Pulling from nginx", "id": "1.28"},
        {"status": "Already exists", "id": "a"},
        {"status": "Pulling fs layer", "id": "b"},
        {"status": "Pulling fs layer", "id": "c"},
        {"status": "Downloading", "id": "b", "progressDetail": {"current": 5 << 20, "total": 10 << 20}},
    ):
        layers = layers.updated(event)
    # THEN the totals reflect that, and a layer being extracted counts as downloaded
    assert layers.message == "5 MiB of 10 MiB, 1 of 3 layers"
    extracting = {"status": "Extracting", "id": "b", "progressDetail": {"current": 1, "total": 10 << 20}}
    assert layers.updated(extracting).message == "10 MiB of 10 MiB, 1 of 3 layers"


async def test_pull_reports_progress_until_done() -> None:
    async with FakeServer("plain") as server:
        engine = SdkEngine(transport_for(EndpointSpec(f"unix://{server.socket_path}")))
        await engine.connect()
        progress: list[str] = []
        # WHEN an image is pulled THEN it exists afterwards, and progress was reported
        await pull(engine, ApiCall("POST", "/images/create?fromImage=lab%2Fnew&tag=2"), progress.append)
        assert any("lab/new:2" in image["RepoTags"] for image in server.api.host.images.values())
        assert progress[-1].endswith("4 of 4 layers")
        # WHEN no registry has it, THEN that is an error
        with pytest.raises(BackendError, match="Pull access denied"):
            await pull(engine, ApiCall("POST", "/images/create?fromImage=nosuch&tag=1"), progress.append)
        await engine.aclose()


@pytest.mark.parametrize(
    "line", [b'{"error":"no space left"}', b'{"errorDetail":{"message":"no space left"}}'], ids=["error", "errorDetail"]
)
async def test_a_pull_that_fails_midway_is_an_error(line: bytes, monkeypatch: pytest.MonkeyPatch) -> None:
    async def stream(*_: object) -> AsyncIterator[bytes]:
        yield b'{"status":"Pulling from lab/new"}\r\n' + line + b"\r\n"

    monkeypatch.setattr(images, "_pull_progress", stream)
    async with FakeServer("plain") as server:
        engine = SdkEngine(transport_for(EndpointSpec(f"unix://{server.socket_path}")))
        await engine.connect()
        with pytest.raises(BackendError, match="o space left"):
            await pull(engine, ApiCall("POST", "/images/create?fromImage=lab%2Fnew&tag=2"), lambda _: None)
        await engine.aclose()
