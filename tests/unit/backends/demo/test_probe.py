"""The demo's network probe results are consistent with the swarm and with each other."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator

import pytest

from backends.demo.endpoints import endpoint_index, is_up
from backends.demo.engine_json import Obj, mac
from backends.demo.launch import DemoCluster, DemoTransport
from backends.demo.probe import handle_request
from backends.demo.rows import network_inspect
from backends.demo.scenario import Scene
from backends.demo.world import FakeHost, World
from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.trace.report import TraceReport
from backends.diagnosis.trace.run import trace
from backends.engine.client import SdkEngine
from backends.model import Key, Kind
from backends.model.api import Interest
from tests.fake.changes import lost
from tests.fake.scenario import open_scene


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
            for attachment in task["NetworksAttachments"]:
                if attachment["Network"]["ID"] == network:
                    yield host, attachment["Addresses"][0].partition("/")[0], task


def test_each_node_has_overlay_entries_for_every_remote_task() -> None:
    world, seen = healthy().world, 0
    for key, network in world.networks.items():
        for host in world.hosts.values():
            if (key, host.name) not in world.balancers or not is_up(world, host):
                continue
            overlay = handle_request(world, host.node_id, {"do": "overlay", "at": key[:10]})
            peers = {peer["IP"] for peer in network_inspect(world, host, network, verbose=False)["Peers"]}
            assert host.address in peers
            for other, address, _ in tasks(world, key):
                if other is not host:
                    seen += 1
                    assert overlay["neighbours"][address] == mac(address)
                    assert overlay["forwarding"][mac(address)] == other.address
                    assert other.address in peers
    assert seen > 100


def test_load_balancer_targets_only_running_tasks() -> None:
    world = healthy().world
    network = next(key for key, one in world.networks.items() if one["Name"] == "shop_frontend")
    api = next(one for one in world.services.values() if one["Spec"]["Name"] == "shop_api")
    vip = next(one["Addr"][:-3] for one in api["Endpoint"]["VirtualIPs"] if one["NetworkID"] == network)
    balancer = handle_request(world, world.hosts["worker-3"].node_id, {"do": "balancer", "at": f"lb_{network[:9]}"})
    assert set(balancer["targets"][vip]) == {
        a for _, a, task in tasks(world, network) if task["ServiceID"] == api["ID"]
    }


def test_all_containers_on_a_network_reach_each_other() -> None:
    """Checks ping and every listening port between the containers of each network."""
    world, seen = healthy().world, 0
    for network in world.networks:
        endpoints = [
            endpoint
            for endpoint in endpoint_index(world).by_network[network].values()
            if endpoint.container is not None
        ]
        for endpoint in endpoints[:4]:
            assert endpoint.container is not None
            at, to = endpoint.container["Id"], [other.address for other in endpoints]
            pinged = handle_request(
                world, endpoint.host.node_id, {"do": "ping", "at": at, "to": to, "sizes": [84], "limit": 1}
            )
            assert {ping["result"] for ping in pinged["pinged"]} == {"ok"}
            for other in endpoints:
                assert other.container is not None
                probe = handle_request(world, other.host.node_id, {"do": "container", "at": other.container["Id"]})
                calls = [[other.address, s["port"]] for s in probe["sockets"] if s["local"] == "0.0.0.0"]
                response = handle_request(
                    world, endpoint.host.node_id, {"do": "connect", "at": at, "to": calls, "limit": 1}
                )
                assert {call["result"] for call in response["connected"]} <= {"open"}
                seen += len(calls)
    assert seen > 100


def test_routing_mesh_times_out_when_vxlan_is_blocked() -> None:
    scene = healthy()
    scene.world.network_faults.append(lost("manager-1", "worker-1", "4789 udp"))
    nodes = scene.world.hosts
    to = [[nodes[name].address, 3306] for name in ("manager-1", "manager-2")] + [["203.0.113.77", 443]]
    response = handle_request(scene.world, nodes["worker-2"].node_id, {"do": "connect", "to": to, "limit": 1})
    assert [one["result"] for one in response["connected"]] == ["timed out", "open", "open"]


def test_unknown_container_or_network_gives_the_probe_error() -> None:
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
    detected = (await traced(scene, "webapp1", "mysql")).fault
    assert (detected.cause if detected is not None else None) is cause


async def test_cached_address_of_a_replaced_task_is_detected() -> None:
    fault = (await traced(healthy(), "shop_web", "shop_api")).fault
    assert fault is not None
    assert fault.cause is FaultCause.CACHED_ADDRESS
