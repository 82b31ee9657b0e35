"""A plan has one time limit for connecting to a node, and another for its answers."""

from __future__ import annotations

import asyncio
from functools import partial
from unittest.mock import AsyncMock, Mock

import pytest

from backends.change.predict.inspector import Inspector, engine_in_time
from backends.change.predict.node_queries import query_nodes
from backends.model import Node, Snapshot
from backends.model.access.relay_service import RelayPolicy
from backends.util.errors import NoResponse, Unreachable


@pytest.mark.parametrize(
    ("automatic", "responds", "expected"),
    [(True, True, {("w", "/info"): "answer"}), (False, True, {}), (True, False, {})],
    ids=["relay starts", "no relay", "node hangs"],
)
async def test_only_the_start_of_the_relay_gets_more_time(automatic, responds, expected, monkeypatch) -> None:
    monkeypatch.setattr("backends.change.predict.inspector.NODE_TIMEOUT", 0.01)
    monkeypatch.setattr("backends.change.predict.node_queries.NODE_TIMEOUT", 0.2)
    connected = asyncio.Event()

    async def call(*_, **__):
        return "answer" if responds else await asyncio.Event().wait()

    async def unprompted_engine(*_):
        await connected.wait()
        return Mock(call=call)

    monkeypatch.setattr("backends.change.predict.inspector.unprompted_engine", unprompted_engine)
    cluster = Mock(nodes=Mock(relay_service=Mock(automatic=automatic, start_limit=RelayPolicy().start_limit)))
    snapshot = Snapshot(nodes={"w": Node(id="w", state="ready")})
    inspector = Inspector(snapshot, AsyncMock(), partial(engine_in_time, cluster))
    asyncio.get_running_loop().call_later(0.5, connected.set)

    assert await query_nodes({"w": ["/info"]}, inspector.read, inspector) == expected
    assert inspector.is_silent("w") == (not expected)


@pytest.mark.parametrize(("error", "is_silent"), [(NoResponse, True), (Unreachable, False)], ids=["hangs", "refuses"])
async def test_a_node_that_the_cluster_gives_up_on_counts_as_silent(error, is_silent, monkeypatch) -> None:
    async def unprompted_engine(*_):
        raise error("w is not connected.")

    monkeypatch.setattr("backends.change.predict.inspector.unprompted_engine", unprompted_engine)
    cluster = Mock(nodes=Mock(relay_service=Mock(automatic=True, start_limit=30.0)))
    snapshot = Snapshot(nodes={"w": Node(id="w", state="ready")})
    inspector = Inspector(snapshot, AsyncMock(), partial(engine_in_time, cluster))

    assert await query_nodes({"w": ["/info"]}, inspector.read, inspector) == {}
    assert inspector.is_silent("w") is is_silent
