"""EngineCluster with the real client and the simulated engine: requests per event, lost connections, restarts.

Counts are exact where they do not depend on time; for polling they are bounded by the elapsed time.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager

import pytest

from backends.cluster.combined import EngineCluster
from backends.engine.client import SdkEngine
from backends.engine.contexts import EndpointSpec
from backends.model import Event, EventSource, Kind, LinkState
from backends.model.api import Interest
from backends.nodes.transport.base import transport_for
from backends.state.findings import findings
from tests.fake import FakeServer
from tests.fake.changes import scale

DEADLINE = 60.0


async def until(condition: Callable[[], bool], what: str = "") -> None:
    """Waits for a condition; fails after a deadline."""
    end = time.monotonic() + DEADLINE
    while not condition():
        if time.monotonic() > end:
            pytest.fail(f"timed out waiting for: {what}")
        await asyncio.sleep(0.01)


@asynccontextmanager
async def cluster_on(server: FakeServer, *kinds: Kind) -> AsyncIterator[EngineCluster]:
    engine = SdkEngine(transport_for(EndpointSpec(f"unix://{server.socket_path}")))
    cluster = EngineCluster(engine, interest=Interest(kinds=frozenset(kinds)), chance=lambda: 0.0)
    await cluster.start()
    try:
        await until(lambda: frozenset(kinds) <= cluster.snapshot.listed.keys(), "the first listings")
        await until(lambda: server.counters.requests.get("/events", 0) > 0, "the stream of events")
        yield cluster
    finally:
        await cluster.aclose()


def events_of(cluster: EngineCluster, source: EventSource = EventSource.ENGINE) -> list[Event]:
    return [e for e in cluster.events.tail(5000) if e.source is source]


async def test_flood_of_start_and_die_events_causes_no_listing() -> None:
    async with FakeServer("synthetic", count=100) as server, cluster_on(server, Kind.CONTAINER) as cluster:
        world, host = server.world, server.api.host
        containers = list(host.containers.values())
        # GIVEN an open stream: an engine replays at most 256 events to one that is still opening
        world.emit_container(host, containers[0], "exec_create: first")
        await until(lambda: any(e.action.startswith("exec_create") for e in events_of(cluster)), "the first event")
        server.counters.reset()
        # WHEN many containers end and start
        for i in range(250):
            world.emit_container(host, containers[i % len(containers)], "die", exitCode="1")
            world.emit_container(host, containers[i % len(containers)], "start")
        await until(lambda: sum(1 for e in events_of(cluster) if e.action == "start") >= 250, "all of them")
        # AND then something happens that no event describes THEN that is the first request
        world.emit(host, "network", "connect", "n" * 64, container=containers[0]["Id"], name="x")
        await until(lambda: server.counters.requests.get("/containers/json", 0) > 0, "the listing")
        assert server.counters.requests["/containers/json"] == 1


async def test_a_killed_container_shows_at_once() -> None:
    async with FakeServer("demo") as server, cluster_on(server, Kind.CONTAINER, Kind.SERVICE) as cluster:
        victim = next(c for c in cluster.snapshot.containers.values() if c.state == "running" and not c.task_id)
        await cluster._primary.engine.call("POST", f"/containers/{victim.id}/kill")
        await until(lambda: cluster.snapshot.containers[victim.id].state == "exited", "the end")
        assert any(e.action == "die" and e.id == victim.id for e in events_of(cluster))


async def test_a_service_scaled_from_outside_shows_with_its_tasks() -> None:
    async with FakeServer("demo") as server, cluster_on(server, Kind.SERVICE, Kind.NODE) as cluster:
        service = next(s for s in cluster.snapshot.services.values() if s.name == "webapp1")
        assert service.replicas == 3
        scale(server.scene, server.world.find("service", "webapp1"), 5)
        await until(lambda: cluster.snapshot.services[service.id].replicas == 5, "the new count")

        def running() -> bool:
            tasks = [t for t in cluster.snapshot.tasks.values() if t.service_id == service.id]
            return sum(1 for t in tasks if t.state == "running" and t.desired_state == "running") == 5

        await until(running, "five running tasks")


async def test_broken_connection_loses_and_duplicates_no_events() -> None:
    async with FakeServer("quiet", clock=time.time) as server, cluster_on(server, Kind.CONTAINER) as cluster:
        world, host = server.world, server.api.host
        containers = list(host.containers.values())

        def emit(i: int) -> None:
            world.emit_container(host, containers[0], f"exec_create: step {i}")

        for i in range(20):
            emit(i)
        await until(lambda: len([e for e in events_of(cluster) if "step" in e.action]) == 20, "the first twenty")
        await server.hang_up()
        await until(lambda: cluster.snapshot.link.state is LinkState.STALE, "the loss")
        for i in range(20, 120):
            emit(i)
        await server.listen()
        cluster.retry()
        await until(lambda: cluster.snapshot.link.state is LinkState.LIVE, "the return")
        for i in range(120, 130):
            emit(i)
        await until(lambda: len([e for e in events_of(cluster) if "step" in e.action]) == 130, "all of them")
        steps = [e.action for e in events_of(cluster) if "step" in e.action]
        assert steps == [f"exec_create: step {i}" for i in range(130)]
        assert events_of(cluster, EventSource.GAP) == []
        assert [e.action for e in events_of(cluster, EventSource.STREAM)] == ["ended", "back"]


async def test_an_engine_that_forgot_its_events_leaves_a_gap() -> None:
    async with FakeServer("quiet") as server, cluster_on(server, Kind.CONTAINER) as cluster:
        host = server.api.host
        server.world.emit_container(host, next(iter(host.containers.values())), "exec_create: before")
        await until(lambda: any("before" in e.action for e in events_of(cluster)), "an event")
        await server.hang_up()
        await until(lambda: cluster.snapshot.link.state is LinkState.STALE, "the loss")
        host.bus.buffer.clear()
        await server.listen()
        cluster.retry()
        await until(lambda: len(events_of(cluster, EventSource.GAP)) == 1, "the gap")


@pytest.mark.parametrize("trouble", ["error", "malformed", "cut"])
async def test_unusable_responses_are_reported_and_retried(trouble: str) -> None:
    async with FakeServer("quiet") as server, cluster_on(server, Kind.CONTAINER) as cluster:
        server.faults.set("/images/json", trouble)  # type: ignore[arg-type]
        cluster.watch(Interest(kinds=frozenset({Kind.CONTAINER, Kind.IMAGE})))
        await until(lambda: cluster.snapshot.link.problem != "", "the problem")
        assert cluster.snapshot.link.state is LinkState.LIVE
        server.faults.clear()
        await until(lambda: Kind.IMAGE in cluster.snapshot.listed, "the listing")
        await until(lambda: cluster.snapshot.link.problem == "", "the end of the problem")


async def test_a_worker_and_a_manager_without_leader_still_show_their_containers() -> None:
    for scene in ("worker", "no-quorum", "plain"):
        async with FakeServer(scene) as server, cluster_on(server, Kind.CONTAINER) as cluster:
            await until(lambda s=cluster: s.snapshot.manager_problem != "", f"the trouble of {scene}")  # type: ignore[misc]
            assert cluster.snapshot.containers
            assert cluster.snapshot.link.state is LinkState.LIVE


async def test_closing_while_the_engine_hangs_is_quick() -> None:
    async with FakeServer("quiet") as server:
        server.faults.set("/services", "hang")
        async with cluster_on(server, Kind.CONTAINER):
            pass
        server.faults.clear()


async def test_a_stream_of_events_that_is_never_opened_is_noticed() -> None:
    async with FakeServer("synthetic", count=20) as server:
        server.faults.set("/events", "hang")
        async with cluster_on(server, Kind.CONTAINER) as cluster:
            await until(lambda: "No events:" in cluster.snapshot.link.problem, "the problem")
            assert cluster.snapshot.link.state is LinkState.LIVE
            server.faults.clear()
            await until(lambda: not cluster.snapshot.link.problem, "the stream")


async def test_first_list_of_a_plain_engine_shows_a_restart_loop() -> None:
    async with FakeServer("plain") as server:
        # GIVEN a container that is running again, after its fifth restart
        world = server.world
        looping = next(c for c in server.api.host.containers.values() if c["State"]["Status"] == "running")
        looping.update(Created=world.stamp(160), RestartCount=5)
        looping["State"].update(StartedAt=world.stamp(1), FinishedAt=world.stamp(2))
        # WHEN the containers have been listed once
        async with cluster_on(server, Kind.CONTAINER) as cluster:
            # THEN it is a problem
            found = findings(cluster.snapshot, time.time())
            assert [(f.key.id, f.message) for f in found] == [(looping["Id"], "keeps restarting, 5 times so far")]
