"""The list commands."""

from __future__ import annotations

import re
from dataclasses import replace
from typing import Any, cast
from unittest.mock import AsyncMock, Mock

import pytest

from backends.model import MountSpec
from tests.unit.backends.state.test_data import swarm
from tests.unit.tui.headless.given import given
from tui.config.options import UsageError
from tui.headless.columns import cells
from tui.headless.lists import run, run_volumes
from tui.headless.settle import ConnectedCluster, Settled


@pytest.mark.parametrize(
    ("command", "text", "part"),
    [("ps", "cpu>1", "cpu"), ("services", "web mem>1k pids>2", "mem and pids"), ("nodes", "!CPU-used>50", "cpu-used")],
)
async def test_load_filter_is_refused_and_suggests_top(command: str, text: str, part: str) -> None:
    # WHEN a filter uses load THEN it is refused before any request: all rows would appear idle
    message = f"{command} cannot filter by {part}; use dnet-tui top for container metrics"
    with pytest.raises(UsageError, match=re.escape(message)):
        await run(ConnectedCluster(cast(Any, None), style=cast(Any, None)), given(command, filter=text))


@pytest.mark.parametrize("name", ["container", "port", "role", "error", "reason"])
def test_a_new_list_may_reuse_the_name_of_a_computed_column(name: str) -> None:
    assert cells([name], {name: "own"}, 0.0)[0][0][0] == "own"


@pytest.mark.parametrize(("path", "mount", "is_old"), [("aba", "/srv", False), ("aba", "/mnt", True), ("a", "", False)])
async def test_a_copy_is_old_only_if_it_is_not_on_a_share(path, mount, is_old, monkeypatch, capfd) -> None:
    # GIVEN a host path whose nodes have a network mount
    cluster = Mock(snapshot=swarm(path, mount=MountSpec(type="bind", source="/srv/db")), nodes=None)
    read = replace(cluster.snapshot, network_mounts=dict.fromkeys("ab", (mount,)))
    cluster.read_storage = AsyncMock(side_effect=lambda *_, **__: setattr(cluster, "snapshot", read))
    monkeypatch.setattr("tui.headless.lists.settle", AsyncMock(return_value=Settled(cluster.snapshot)))
    # WHEN the copies are listed
    await run_volumes(ConnectedCluster(cluster), given("volumes", all=True, json=True))
    # THEN the mount tables decide, and are not read for a single copy
    assert ('"old"' in capfd.readouterr().out, cluster.read_storage.called) == (is_old, bool(mount))
