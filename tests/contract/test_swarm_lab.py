"""A real swarm over SSH: nodes are lost and come back, everything else goes on."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import AsyncIterator, Callable

import pytest

from backends.cluster.swarm import SwarmCluster
from backends.model import EventSource, LinkState, Snapshot
from backends.model.access.target import NodeMapping
from backends.util.errors import BackendError
from tests.lab.lab import Lab
from tests.lab.swarm import opened

pytestmark = pytest.mark.lab


async def until(condition: Callable[[], bool], what: str) -> float:
    """Waits for a condition and returns the elapsed seconds; fails after a generous timeout."""
    start_time = time.monotonic()
    while not condition():
        if time.monotonic() > start_time + 90:
            pytest.fail(f"timed out waiting for {what}")
        await asyncio.sleep(0.02)
    return time.monotonic() - start_time


def id_of(snapshot: Snapshot, name: str) -> str:
    return next((n.id for n in snapshot.nodes.values() if n.hostname == name), "")


def live(cluster: SwarmCluster, *names: str) -> bool:
    links = cluster.snapshot.links
    ids = [id_of(cluster.snapshot, name) for name in names]
    return all(i in links and links[i].state is LinkState.LIVE for i in ids)


def names_on(cluster: SwarmCluster, node: str) -> set[str]:
    node_id = id_of(cluster.snapshot, node)
    return {c.name for c in cluster.snapshot.containers.values() if c.node_id == node_id}


@pytest.fixture
async def cluster(lab: Lab) -> AsyncIterator[SwarmCluster]:
    """The three nodes, all reached."""
    async with opened(lab) as (swarm, _):
        await until(lambda: live(swarm, "worker1", "worker2"), "both workers")
        await until(lambda: bool(names_on(swarm, "worker1") and names_on(swarm, "worker2")), "their containers")
        yield swarm


@contextlib.asynccontextmanager
async def lost(cluster: SwarmCluster, node: str) -> AsyncIterator[None]:
    """Waits for a node to go stale and, on exit, for it to be live again."""
    node_id = id_of(cluster.snapshot, node)
    await until(lambda: cluster.snapshot.links[node_id].state is LinkState.STALE, f"{node} noticed as lost")
    link = cluster.snapshot.links[node_id]
    assert link.problem
    assert link.fresh > 0
    assert names_on(cluster, node), "its cached containers remain"
    yield
    await until(lambda: live(cluster, node), f"{node} back")


async def test_cut_link_is_detected_and_recovers(lab: Lab, cluster: SwarmCluster) -> None:
    # GIVEN a worker whose cable is pulled
    worker = lab.nodes["worker1"]
    await asyncio.to_thread(worker.cut_link)
    try:
        async with lost(cluster, "worker1"):
            # THEN the other worker is still followed
            assert live(cluster, "worker2")
            id = (await docker(lab, "worker2", "run", "-d", "--name", "meanwhile", "lab/box:1", "sleep", "99")).strip()
            await until(lambda: id in cluster.snapshot.containers, "a container of the other worker")
            await docker(lab, "worker2", "rm", "-f", id)
            # WHEN the cable is back, THEN it comes back by itself
            await asyncio.to_thread(worker.restore_link)
    finally:
        await asyncio.to_thread(worker.restore_link)
    # THEN the start and end of the gap are events of that node
    events = [(e.source, e.action) for e in cluster.events.tail(500) if e.node_id == id_of(cluster.snapshot, "worker1")]
    assert (EventSource.STREAM, "ended") in events
    assert (EventSource.STREAM, "back") in events


async def test_node_recovers_after_sshd_restart(lab: Lab, cluster: SwarmCluster) -> None:
    worker = lab.nodes["worker1"]
    await asyncio.to_thread(worker.stop_sshd)
    try:
        async with lost(cluster, "worker1"):
            assert live(cluster, "worker2")
            await asyncio.to_thread(worker.start_sshd)
    finally:
        await asyncio.to_thread(worker.start_sshd)


async def test_node_recovers_after_engine_kill(lab: Lab, cluster: SwarmCluster) -> None:
    # GIVEN a killed engine: its streams close cleanly, and the SSH connection stays up
    worker = lab.nodes["worker1"]
    await asyncio.to_thread(worker.kill_engine)
    async with lost(cluster, "worker1"):
        assert live(cluster, "worker2")
        await asyncio.to_thread(worker.start_engine)
    # THEN it is followed as before
    id = (await docker(lab, "worker1", "run", "-d", "--name", "after", "lab/box:1", "sleep", "99")).strip()
    await until(lambda: id in cluster.snapshot.containers, "a container after the return")
    await docker(lab, "worker1", "rm", "-f", id)


async def test_worker_container_appears_with_its_node(lab: Lab, cluster: SwarmCluster) -> None:
    # WHEN the worker's own docker CLI starts one
    id = (await docker(lab, "worker1", "run", "-d", "--name", "by-hand", "lab/box:1", "sleep", "99")).strip()
    try:
        await until(lambda: id in cluster.snapshot.containers, "the container")
        assert cluster.snapshot.containers[id].node_id == id_of(cluster.snapshot, "worker1")
        await until(lambda: any(e.id == id and e.action == "start" for e in cluster.events.tail(100)), "its event")
        events = [e for e in cluster.events.tail(100) if e.id == id and e.action == "start"]
        assert [e.node_id for e in events] == [id_of(cluster.snapshot, "worker1")]
    finally:
        await docker(lab, "worker1", "rm", "-f", id)


async def test_address_of_another_node_is_refused(lab: Lab) -> None:
    # GIVEN a wrong mapping: worker1 points to worker2
    mappings = {"worker1": NodeMapping(host=lab.nodes["worker2"].address)}
    async with opened(lab, mappings=mappings) as (cluster, _):
        await until(lambda: live(cluster, "worker2"), "worker2")
        node_id = id_of(cluster.snapshot, "worker1")
        gone = (LinkState.UNREACHABLE, LinkState.STALE)
        await until(
            lambda: node_id in cluster.snapshot.links and cluster.snapshot.links[node_id].state in gone, "refusal"
        )
        # THEN the error names the node that responded, and none of its data appears under the wrong name
        assert "the engine of worker2, not of worker1" in cluster.snapshot.links[node_id].problem
        assert not names_on(cluster, "worker1")
        # THEN no command runs on the wrong machine
        with pytest.raises(BackendError, match="worker2"):
            await cluster.run(node_id, "hostname")


async def docker(lab: Lab, node: str, *args: str) -> str:
    return await asyncio.to_thread(lab.nodes[node].docker, *args)
