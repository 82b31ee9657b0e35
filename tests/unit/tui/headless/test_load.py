"""What ``dnet-tui top`` and ``stats`` measure."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from typing import Any, cast

from backends.model import Key, Kind, Link, LinkState
from tests.unit.backends.state.test_load import swarm
from tests.unit.tui.headless.test_settle import StubCluster
from tui.headless.load import _resolve_targets
from tui.headless.settle import wait_for_metrics


def test_replicas_known_only_as_tasks_are_measured() -> None:
    # GIVEN a service with a replica on a node whose engine refuses us
    targets = _resolve_targets(swarm(), ("web",), "", ())
    # THEN it is among those that are measured
    assert {Key(Kind.CONTAINER, "a" * 64), Key(Kind.TASK, "t2")} <= set(targets)
    assert Key(Kind.TASK, "t2") in _resolve_targets(swarm(), ("web.2",), "", ())


async def test_waits_for_metrics_of_nodes_with_denied_engine() -> None:
    load = swarm().load
    links = {"n2": Link(endpoint="", state=LinkState.DENIED)}
    whole = replace(swarm(), links=links, load={"": load["n1"], "n2": load["n2"]})
    cluster = StubCluster(replace(whole, load={"": load["n1"]}))
    asyncio.get_running_loop().call_soon(cluster.publish, whole)

    # WHEN its metrics arrive later THEN they are included, and nothing is missing
    assert await wait_for_metrics(cast(Any, cluster), 5.0) == ()
    assert cluster.snapshot is whole
