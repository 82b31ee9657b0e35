"""What ``dnet-tui top`` and ``stats`` measure."""

from __future__ import annotations

from dataclasses import replace
from types import SimpleNamespace
from typing import Any, cast

from backends.model import Key, Kind, Link, LinkState
from tests.unit.state.test_load import swarm
from tui.headless.arguments import Arguments
from tui.headless.load import _resolve_targets, wait_for_metrics


def test_replicas_are_measured_where_only_their_task_is_known() -> None:
    # GIVEN a service with a replica on a node whose engine refuses us
    found = _resolve_targets(swarm(), Arguments("stats", positionals=("web",)), ())
    # THEN it is among those that are measured
    assert {Key(Kind.CONTAINER, "a" * 64), Key(Kind.TASK, "t2")} <= set(found)
    assert Key(Kind.TASK, "t2") in _resolve_targets(swarm(), Arguments("stats", positionals=("web.2",)), ())


async def test_machines_are_waited_for_whose_engine_refuses_us() -> None:
    known = swarm().load
    links = {"n2": Link(endpoint="", state=LinkState.DENIED)}
    whole = replace(swarm(), links=links, load={"": known["n1"], "n2": known["n2"]})
    cluster = SimpleNamespace(snapshot=replace(whole, load={"": known["n1"]}))

    async def change(_: float) -> bool:
        cluster.snapshot = whole
        return True

    # WHEN its figures come later THEN they are there, and nothing is missing
    assert await wait_for_metrics(cast(Any, cluster), cast(Any, SimpleNamespace(change=change)), 5.0) == ()
    assert cluster.snapshot is whole
