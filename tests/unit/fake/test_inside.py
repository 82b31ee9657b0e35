"""What the demo's nodes answer about their networks: it fits the swarm, and itself."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator

import pytest

from backends.api import Interest
from backends.engine.client import SdkEngine
from backends.fake.endpoints import endpoint_index, is_up
from backends.fake.engine_json import Obj, mac
from backends.fake.inside import handle_request
from backends.fake.network_faults import lost
from backends.fake.rows import network_inspect
from backends.fake.scenario import Scene, open_scene
from backends.fake.world import FakeHost, World
from backends.faults.fault import FaultCause
from backends.model import Key, Kind
from backends.trace.report import TraceReport
from backends.trace.run import trace
from tui.demo import DemoCluster, DemoTransport


def healthy() -> Scene:
    """The demo's swarm without its faults."""
    scene = open_scene("quiet")
    scene.world.network_faults.clear()
    return scene


def tasks(world: World, network: str) -> Iterator[tuple[FakeHost, str, Obj]]:
    """Node, address and task of each running task on a network."""
    for task in world.tasks.values():
        host = world.host_of(task.get("NodeID", ""))
        if host is not None and is_up(world, host) and task["Status"]["State"] == "running":
            for one in task["NetworksAttachments"]:
                if one["Network"]["ID"] == network:
                    yield host, one["Addresses"][0].partition("/")[0], task


def test_each_node_knows_the_way_to_every_task_on_its_overlays() -> None:
    world, seen = healthy().world, 0
    for key, network in world.networks.items():
        for host in world.hosts.values():
            if (key, host.name) not in world.balancers or not is_up(world, host):
                continue
            found = handle_request(world, host.node_id, {"do": "overlay", "at": key[:10]})
            peers = {one["IP"] for one in network_inspect(world, host, network, verbose=False)["Peers"]}
            assert host.address in peers
            for other, address, _ in tasks(world, key):
                if other is not host:
                    seen += 1
                    assert found["neighbours"][address] == mac(address)
                    assert found["forwarding"][mac(address)] == other.address
                    assert other.address in peers
    assert seen > 100


def test_a_load_balancer_sends_to_the_running_tasks_alone() -> None:
    world = healthy().world
    network = next(key for key, one in world.networks.items() if one["Name"] == "shop_frontend")
    api = next(one for one in world.services.values() if one["Spec"]["Name"] == "shop_api")
    virtual = next(one["Addr"][:-3] for one in api["Endpoint"]["VirtualIPs"] if one["NetworkID"] == network)
    found = handle_request(world, world.hosts["worker-3"].node_id, {"do": "balancer", "at": f"lb_{network[:9]}"})
    assert set(found["targets"][virtual]) == {
        a for _, a, task in tasks(world, network) if task["ServiceID"] == api["ID"]
    }


def test_everybody_is_reached_at_what_is_listened_on() -> None:
    """From each container to each other one on its networks: name, ping, and each port that a program listens on."""
    world, seen = healthy().world, 0
    for network in world.networks:
        boxes = [one for one in endpoint_index(world).by_network[network].values() if one.container is not None]
        for one in boxes[:4]:
            assert one.container is not None
            at, to = one.container["Id"], [other.address for other in boxes]
            pinged = handle_request(
                world, one.host.node_id, {"do": "ping", "at": at, "to": to, "sizes": [84], "limit": 1}
            )
            assert {ping["result"] for ping in pinged["pinged"]} == {"ok"}
            for other in boxes:
                assert other.container is not None
                told = handle_request(world, other.host.node_id, {"do": "container", "at": other.container["Id"]})
                calls = [[other.address, s["port"]] for s in told["sockets"] if s["local"] == "0.0.0.0"]
                found = handle_request(world, one.host.node_id, {"do": "connect", "at": at, "to": calls, "limit": 1})
                assert {call["result"] for call in found["connected"]} <= {"open"}
                seen += len(calls)
    assert seen > 100


def test_the_mesh_loses_what_the_node_that_was_called_cannot_hand_on() -> None:
    scene = healthy()
    scene.world.network_faults.append(lost("manager-1", "worker-1", "4789 udp"))
    nodes = scene.world.hosts
    to = [[nodes[name].address, 3306] for name in ("manager-1", "manager-2")] + [["203.0.113.77", 443]]
    found = handle_request(scene.world, nodes["worker-2"].node_id, {"do": "connect", "to": to, "limit": 1})
    assert [one["result"] for one in found["connected"]] == ["silent", "open", "open"]


def test_a_container_that_has_gone_is_refused_in_the_words_of_the_program() -> None:
    world = healthy().world
    assert handle_request(world, "", {"do": "container", "at": "a" * 64}) == {
        "problem": "the container does not run here"
    }
    assert handle_request(world, "", {"do": "overlay", "at": "b" * 10}) == {
        "problem": "this node is not on that network"
    }


async def traced(scene: Scene, source: str, target: str) -> TraceReport:
    """Traces one service to another, as the page does."""
    every = Interest(kinds=frozenset({Kind.SERVICE, Kind.TASK, Kind.NODE, Kind.NETWORK, Kind.CONTAINER}))
    cluster = DemoCluster(DemoTransport(scene), SdkEngine, interest=every)
    await cluster.start()
    try:
        async with asyncio.timeout(20):
            while not cluster.snapshot.tasks or not cluster.snapshot.services:
                await asyncio.sleep(0.02)
        named = {one.name: one.id for one in cluster.snapshot.services.values()}
        return await trace(cluster, Key(Kind.SERVICE, named[source]), Key(Kind.SERVICE, named[target]))
    finally:
        await cluster.aclose()


@pytest.mark.parametrize(
    ("fault", "cause"),
    [
        (None, None),
        (lost("manager-1", "worker-1", "4789 udp"), FaultCause.VXLAN_BLOCKED),
        (lost("manager-1", "worker-1", above=1400), FaultCause.MTU),
    ],
)
async def test_a_fault_between_nodes_is_found(fault: object, cause: FaultCause | None) -> None:
    scene = healthy()
    scene.world.network_faults.extend([fault] if fault else [])  # type: ignore[list-item]
    found = (await traced(scene, "webapp1", "mysql")).fault
    assert (found.cause if found is not None else None) is cause


async def test_a_client_that_calls_replaced_tasks_is_found() -> None:
    found = (await traced(healthy(), "shop_web", "shop_api")).fault
    assert found is not None
    assert found.cause is FaultCause.CACHED_ADDRESS
