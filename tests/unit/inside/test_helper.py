"""The helper container on current and rootless engines."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from backends.engine.client import SdkEngine
from backends.errors import Unreachable
from backends.fake import FakeServer
from backends.inside.entrance import Entrance
from backends.inside.helper import equal_command
from backends.model import EngineInfo, Kind
from tests.unit.cluster.test_on_fake import cluster_on


@pytest.mark.parametrize(
    ("api", "old"), [("1.41", True), ("1.43", True), ("1.44", False), ("1.55", False), ("", False)]
)
def test_the_command_suits_the_cli_of_the_engine(api: str, old: bool) -> None:
    assert ("readonly,bind-nonrecursive " if old else "readonly,bind-recursive=disabled ") in equal_command(api)


@pytest.mark.parametrize("rootless", [True, False])
async def test_no_helper_is_offered_on_a_rootless_engine(monkeypatch: pytest.MonkeyPatch, rootless: bool) -> None:
    async def no_login(*_: str) -> None:
        raise Unreachable("SSH is off.")

    async with FakeServer("demo") as server, cluster_on(server, Kind.NODE) as cluster:
        described = replace(await cluster.engine.info(), rootless=rootless)

        async def info(_: object) -> EngineInfo:
            return described

        monkeypatch.setattr(SdkEngine, "info", info)
        (entered,) = await Entrance(cluster, no_login, lambda _: False).look([cluster.snapshot.node_id])
        assert entered.wants_helper != rootless
        assert ("rootless" in entered.problem, "as root" in entered.hint) == (rootless, rootless)
