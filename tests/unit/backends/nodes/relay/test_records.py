"""What the relay service reports for the journal."""

from __future__ import annotations

from unittest.mock import AsyncMock, Mock

import pytest

from backends.model import Node, Service, Snapshot
from backends.model.access.relay_service import RelayPolicy, RelayRecord, Route, ViaSwarm
from backends.model.base import HELD_LABEL, STOPPED_CONSTRAINT
from backends.nodes.relay.planning import RouteFailed
from backends.nodes.relay.provider import RelayProvider
from backends.util.errors import BackendError
from tui.config.relay_service import journal_recorder


async def test_a_connection_is_recorded_only_after_the_login(monkeypatch: pytest.MonkeyPatch) -> None:
    # GIVEN a node to which only the second route works
    records: list[RelayRecord] = []
    provider = RelayProvider(Mock(), Mock(), Mock(), RelayPolicy(record=records.append))
    run = Mock(connect=AsyncMock(side_effect=[RouteFailed("no route"), (Mock(), Mock(), {})]))
    monkeypatch.setattr(provider, "run_for", AsyncMock(return_value=(Node(id="n1", hostname="w1"), run)))
    monkeypatch.setattr("backends.nodes.relay.link.RelayNodeLink", Mock())
    # WHEN both are tried THEN one connection is recorded
    with pytest.raises(RouteFailed):
        await provider.connect("n1", "web", Route.HOST, Mock())
    await provider.connect("n1", "web", Route.OVERLAY, Mock())
    assert records == [RelayRecord("connection", ("w1",))]


@pytest.mark.parametrize("configured", ["", "small"])
async def test_the_spare_image_comes_last_and_is_announced(configured: str) -> None:
    # GIVEN a node without tasks
    node = Node(id="n1", hostname="w1", state="ready", availability="active", os="linux", architecture="x86_64")
    cluster = Mock(snapshot=Snapshot(nodes={"n1": node}), engine=Mock(list=AsyncMock(return_value=[])))
    warnings: list[str] = []
    record = journal_recorder(Mock(), "", Mock(), warnings.append)
    provider = RelayProvider(
        cluster, Mock(), Mock(), RelayPolicy(mode=ViaSwarm.ALWAYS, image=configured, record=record)
    )
    provider.spare_images["n1"] = "db"
    # WHEN its image is chosen THEN only the spare one causes a warning
    assert await provider.image_for("n1") == (configured or "db")
    assert ["may pull db" in text for text in warnings] == ([] if configured else [True])


async def test_the_image_of_a_held_service_is_used_only_on_its_node() -> None:
    # GIVEN two nodes without tasks, and a service that is held on the first
    fields = {"state": "ready", "availability": "active", "os": "linux", "architecture": "x86_64"}
    nodes = {id: Node(id=id, hostname=id, **fields) for id in ("n1", "n2")}
    db = Service(
        id="s", name="db", image="db", labels={HELD_LABEL: "x"}, constraints=("node.id==n1", STOPPED_CONSTRAINT)
    )
    cluster = Mock(snapshot=Snapshot(nodes=nodes, services={"s": db}), engine=Mock(list=AsyncMock(return_value=[])))
    provider = RelayProvider(cluster, Mock(), Mock(), RelayPolicy(mode=ViaSwarm.ALWAYS))
    # WHEN their images are chosen THEN the second node gets none
    assert await provider.image_for("n1") == "db"
    with pytest.raises(BackendError, match="no known image"):
        await provider.image_for("n2")
