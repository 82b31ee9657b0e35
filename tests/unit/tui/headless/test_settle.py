"""Waiting for a complete snapshot, and reporting the nodes that are missing from it."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import replace

import pytest

from backends.model import Changes, EngineInfo, Kind, Link, LinkState, Node, Service, Snapshot, SwarmMembership
from backends.util.errors import BackendError, NotManager, TimedOut
from tui.headless.settle import RequiredData, settle, settle_progress, skipped_nodes

NEED = RequiredData(frozenset({Kind.NODE, Kind.CONTAINER}), frozenset({Kind.CONTAINER}), everywhere=True)
SERVICES = RequiredData(frozenset({Kind.SERVICE, Kind.NODE}), frozenset({Kind.SERVICE}))


def link(state: LinkState, problem: str = "") -> Link:
    return Link(endpoint="ssh://x", state=state, problem=problem)


def loaded(**more: object) -> Snapshot:
    """A fully listed manager with two more nodes, one of them down."""
    membership = SwarmMembership(node_id="n1", state="active", control_available=True)
    base = Snapshot(
        link=link(LinkState.LIVE),
        engine=EngineInfo(id="e", name="mgr", swarm=membership),
        nodes={
            "n1": Node(id="n1", hostname="mgr", state="ready"),
            "n2": Node(id="n2", hostname="w1", state="ready"),
            "n3": Node(id="n3", hostname="w2", state="down"),
        },
        listed={Kind.NODE: 1.0, Kind.SERVICE: 1.0, Kind.CONTAINER: 1.0},
        listed_on={(Kind.CONTAINER, "n1"): 1.0},
    )
    return replace(base, **more)  # type: ignore[arg-type]


@pytest.mark.parametrize("state", [LinkState.UNREACHABLE, LinkState.DENIED])
def test_unreachable_engine_fails_at_once(state: LinkState) -> None:
    failed = settle_progress(Snapshot(link=link(state, "No such socket.")), NEED).failed
    assert str(failed) == "No such socket."


def test_waits_for_local_containers_after_remote_ones() -> None:
    # GIVEN containers listed by another node only
    snapshot = loaded(listed_on={(Kind.CONTAINER, "n2"): 1.0}, links={"n2": link(LinkState.LIVE)})
    # THEN the local ones are still awaited
    assert settle_progress(snapshot, NEED).waiting == ("containers",)


@pytest.mark.parametrize(
    ("links", "listed", "pending"),
    [
        ({}, (), set()),
        ({"n2": LinkState.CONNECTING}, (), {"n2"}),
        ({"n2": LinkState.LIVE}, (), {"n2"}),
        ({"n2": LinkState.LIVE}, ("n2",), set()),
        ({"n2": LinkState.UNREACHABLE, "n3": LinkState.STALE}, (), set()),
    ],
)
def test_waits_for_nodes_that_may_still_respond(
    links: dict[str, LinkState], listed: tuple[str, ...], pending: set[str]
) -> None:
    # GIVEN links to other nodes and what they have listed
    on = {(Kind.CONTAINER, id): 1.0 for id in ("n1", *listed)}
    snapshot = loaded(links={id: link(state) for id, state in links.items()}, listed_on=on)
    # THEN only nodes with a listing still to come are awaited
    assert settle_progress(snapshot, NEED).pending == pending
    # THEN not where only one node matters, or none but ours
    assert settle_progress(snapshot, replace(NEED, only=frozenset({"n3"}))).pending == frozenset()
    assert settle_progress(snapshot, replace(NEED, everywhere=False)).pending == frozenset()


def test_skipped_nodes_are_listed_with_reasons() -> None:
    # GIVEN one node that refuses and one that is down without a link
    snapshot = loaded(links={"n2": link(LinkState.DENIED, "The login was refused.")})
    # THEN both are skipped, each with its own reason
    assert [(u.node, u.reason) for u in skipped_nodes(snapshot, NEED)] == [
        ("w1", "The login was refused."),
        ("w2", "down"),
    ]


def test_service_listing_skips_only_down_nodes() -> None:
    assert [(u.node, u.reason) for u in skipped_nodes(loaded(), SERVICES)] == [
        ("w2", "down; its tasks may have changed")
    ]


def test_standalone_engine_skips_no_nodes() -> None:
    # GIVEN an engine that is in no swarm
    snapshot = loaded(
        nodes={},
        engine=EngineInfo(id="e", name="box", swarm=SwarmMembership(state="inactive")),
        manager_problem="This engine is not part of a swarm.",
        listed_on={(Kind.CONTAINER, ""): 1.0},
    )
    # WHEN its containers are listed, THEN that is all
    assert settle_progress(snapshot, NEED).complete
    assert skipped_nodes(snapshot, NEED) == []
    # WHEN services are requested THEN that fails
    assert isinstance(settle_progress(replace(snapshot, listed={}), SERVICES).failed, NotManager)


def test_worker_lists_own_containers_with_a_warning() -> None:
    # GIVEN a worker, which knows no nodes but the address of a manager
    membership = SwarmMembership(node_id="n1", state="active", remote_managers=(("n9", "10.0.0.9:2377"),))
    snapshot = loaded(
        nodes={}, engine=EngineInfo(id="e", swarm=membership), manager_problem="This node is a worker.", listed={}
    )
    # WHEN containers are listed THEN the result is complete for this node, with a warning
    assert settle_progress(snapshot, NEED).complete
    (missing,) = skipped_nodes(snapshot, NEED)
    assert "This node is a worker." in missing.reason
    assert missing.hint == "Connect to a manager: dnet-tui -H ssh://10.0.0.9 ..."


def test_tasks_of_named_services_are_waited_for() -> None:
    need = replace(SERVICES, services=frozenset({"s1", "gone"}))
    snapshot = loaded(services={"s1": Service(id="s1", name="web")})
    # WHEN they are not loaded THEN they are awaited by name, except for removed services
    assert settle_progress(snapshot, need).waiting == ("tasks of web",)
    assert settle_progress(replace(snapshot, tasks_of={"s1": 1.0}), need).complete


class StubCluster:
    """The part of a cluster that waiting needs."""

    def __init__(self, snapshot: Snapshot) -> None:
        self.snapshot = snapshot
        self.nodes = None
        self.listeners: list[Callable[[Changes], None]] = []

    def subscribe(self, listener: Callable[[Changes], None]) -> Callable[[], None]:
        self.listeners.append(listener)
        return lambda: self.listeners.remove(listener)

    def publish(self, snapshot: Snapshot) -> None:
        self.snapshot = snapshot
        for listener in self.listeners:
            listener(Changes(links=True))


async def test_waiting_ends_when_snapshot_is_complete() -> None:
    cluster = StubCluster(loaded(listed_on={}))
    # GIVEN a pending wait
    waiting = asyncio.create_task(settle(cluster, NEED, 60))  # type: ignore[arg-type]
    await asyncio.sleep(0)
    # WHEN what was missing comes
    cluster.publish(loaded())
    # THEN the wait ends
    assert (await waiting).snapshot is cluster.snapshot
    assert cluster.listeners == []


async def test_late_nodes_are_skipped() -> None:
    cluster = StubCluster(loaded(links={"n2": link(LinkState.CONNECTING)}))
    # WHEN a node does not respond in time
    result = await settle(cluster, NEED, 0.01)  # type: ignore[arg-type]
    # THEN it is reported as skipped
    assert ("w1", "no response within 0.01 s") in [(u.node, u.reason) for u in result.skipped]


@pytest.mark.parametrize(
    ("snapshot", "message"),
    [
        (Snapshot(), "The engine did not respond within 0.01 s."),
        (loaded(listed_on={}), "The engine did not list containers within 0.01 s."),
        (loaded(listed_on={}, link=link(LinkState.LIVE, "It says 500.")), "within 0.01 s: It says 500."),
    ],
)
async def test_engine_timeout_is_an_error(snapshot: Snapshot, message: str) -> None:
    with pytest.raises(TimedOut) as late:
        await settle(StubCluster(snapshot), NEED, 0.01)  # type: ignore[arg-type]
    assert message in str(late.value)
    assert isinstance(late.value, BackendError)
