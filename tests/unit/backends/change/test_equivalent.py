"""The equivalent command of a container, read from the simulated engine."""

from __future__ import annotations

from typing import Any

import pytest

from backends.change.equivalent import read_equivalent
from backends.change.request import render
from backends.engine.client import SdkEngine
from backends.model import Kind
from backends.util.errors import ApiError
from tests.fake import FakeServer
from tests.unit.backends.cluster.test_on_fake import cluster_on


@pytest.mark.parametrize("accepted", [True, False])
async def test_mac_address_is_read_with_an_older_api_version(monkeypatch: pytest.MonkeyPatch, accepted: bool) -> None:
    call = SdkEngine.call

    async def patched_call(engine: SdkEngine, method: str, path: str, **options: Any) -> Any:
        response: Any = await call(engine, method, path, **options)
        if path.startswith("/v1.51/"):
            if not accepted:
                raise ApiError("client version 1.51 is too old", status=400)
            response["Config"]["MacAddress"] = "92:d0:c6:0a:29:33"
        return response

    async with FakeServer("quiet", api="1.52") as server, cluster_on(server, Kind.CONTAINER) as cluster:
        container = next(c for c in cluster.snapshot.containers.values() if c.name == "toolbox")
        monkeypatch.setattr(SdkEngine, "call", patched_call)
        equivalent = await read_equivalent(cluster, container.key)
    assert ("--mac-address 92:d0:c6:0a:29:33" in render(equivalent.request)) == accepted
    assert ("MAC address (if set with --mac-address)" in equivalent.omitted) != accepted
    assert "--cgroupns" not in render(equivalent.request)
