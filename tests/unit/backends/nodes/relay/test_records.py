"""What the relay service reports for the journal."""

from __future__ import annotations

from unittest.mock import AsyncMock, Mock

import pytest

from backends.model import Node
from backends.model.access.relay_service import RelayPolicy, RelayRecord, Route
from backends.nodes.relay.planning import RouteFailed
from backends.nodes.relay.provider import RelayProvider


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
