"""Headless commands on a cluster that is connected to the engines of several nodes."""

from __future__ import annotations

import asyncio
import contextlib
import json
import time
from collections.abc import AsyncIterator
from dataclasses import dataclass
from datetime import datetime
from typing import Any

import pytest

from backends.cluster.combined import EngineCluster
from backends.engine.client import SdkEngine
from backends.engine.contexts import EndpointSpec
from backends.model import Kind
from backends.model.api import Interest
from backends.nodes.transport.base import transport_for
from tests.fake import FakeServer
from tests.fake.scenario import open_scene
from tests.unit.backends.cluster.test_on_fake import until
from tests.unit.tui.headless.given import given
from tui.config.options import UsageError
from tui.headless import events, lists
from tui.headless.commands.spec import Subcommand
from tui.headless.execute import exec, exec_all
from tui.headless.settle import ConnectedCluster

#: Nodes of webapp1 and mysql in the demo.
NODES = ("worker-1", "worker-2", "manager-2")
#: Seconds by which the clock of the first is ahead.
AHEAD = 37.0


@dataclass
class Swarm:
    """The demo's manager with engines of other nodes beside it."""

    cluster: EngineCluster
    servers: dict[str, FakeServer]

    def id(self, name: str) -> str:
        return next(node.id for node in self.cluster.snapshot.nodes.values() if node.name == name)


@pytest.fixture
async def swarm() -> AsyncIterator[Swarm]:
    async with contextlib.AsyncExitStack() as stack:
        # The offset of a frozen clock cannot be measured.
        scene = open_scene("quiet", clock=time.time)
        scene.world.hosts["worker-1"].ahead = AHEAD
        servers = {name: await stack.enter_async_context(FakeServer(scene, node=name)) for name in (scene.host, *NODES)}
        engines = {
            name: SdkEngine(transport_for(EndpointSpec(f"unix://{server.socket_path}")))
            for name, server in servers.items()
        }
        cluster = EngineCluster(engines[scene.host], interest=Interest(kinds=frozenset({Kind.CONTAINER, Kind.NETWORK})))
        stack.push_async_callback(cluster.aclose)
        await cluster.start()
        await until(lambda: len(cluster.snapshot.nodes) == 8, "all nodes")
        fixture = Swarm(cluster, servers)
        for name in NODES:
            cluster.add(fixture.id(name), engines[name])
        yield fixture


def json_arguments(command: str, **options: Any) -> Subcommand:
    return given(command, json=True, timeout=60.0, **options)


def json_rows(capture: pytest.CaptureFixture[str]) -> list[dict[str, Any]]:
    return [json.loads(row) for row in capture.readouterr().out.splitlines()]


async def test_ps_lists_containers_of_all_connected_nodes(swarm: Swarm, capfd: pytest.CaptureFixture[str]) -> None:
    # WHEN containers are listed
    code = await lists.run(ConnectedCluster(swarm.cluster), json_arguments("ps"))
    # THEN those of each connected node are there, and the others named as missing
    *rows, last = json_rows(capfd)
    assert {str(row["node"]) for row in rows} == {"manager-1", *NODES}
    assert {missing["node"] for missing in last["unasked"]} == {"manager-3", "worker-3", "worker-4", "worker-5"}
    assert code == 3


async def test_lost_node_is_reported_with_its_reason(swarm: Swarm, capfd: pytest.CaptureFixture[str]) -> None:
    # GIVEN a node whose engine ends
    await swarm.servers["worker-2"].stop()
    await until(lambda: swarm.cluster.snapshot.links[swarm.id("worker-2")].state.value != "live", "the loss")
    # WHEN nodes are listed
    await lists.run(ConnectedCluster(swarm.cluster), json_arguments("nodes"))
    *rows, last = json_rows(capfd)
    # THEN each node shows how it is reached, and the lost one its error
    reached = {str(row["name"]): str(row["reached"]) for row in rows}
    assert (reached["manager-1"], reached["worker-1"], reached["manager-3"]) == ("self", "live", "no")
    assert reached["worker-2"] in ("stale", "unreachable")
    assert next(missing["reason"] for missing in last["unasked"] if missing["node"] == "worker-2")


async def test_exec_runs_on_the_node_of_the_service(swarm: Swarm, capfd: pytest.CaptureFixture[str]) -> None:
    # WHEN a service that runs on a worker is entered by its name
    arguments = given("exec", target="mysql", positionals=("sh", "-c", "hostname; exit 6"), timeout=60.0)
    code = await exec.run(ConnectedCluster(swarm.cluster), arguments)
    # THEN the command ran in its container there
    container = next(c for c in swarm.cluster.snapshot.containers.values() if c.service_name == "mysql")
    assert (code, container.node_id) == (6, swarm.id("worker-1"))
    assert capfd.readouterr().out == f"{container.id[:12]}\n"


async def test_exec_accepts_a_task_name(swarm: Swarm, capfd: pytest.CaptureFixture[str]) -> None:
    arguments = given("exec", target="mysql.1", positionals=("hostname",), timeout=60.0)
    assert await exec.run(ConnectedCluster(swarm.cluster), arguments) == 0


async def test_ambiguous_container_name_requires_a_node(swarm: Swarm, capfd: pytest.CaptureFixture[str]) -> None:
    # GIVEN a container of the same name on two nodes
    manager, worker = (swarm.servers[name].api.host for name in ("manager-1", "worker-1"))
    local = next(candidate for candidate in manager.containers.values() if candidate["Name"] == "/registry-cache")
    remote = next(candidate for candidate in worker.containers.values() if candidate["State"]["Running"])
    remote["Name"] = local["Name"]
    arguments = given("exec", target="registry-cache", positionals=("hostname",), timeout=60.0)
    # WHEN it is entered by name, THEN both are named
    with pytest.raises(UsageError) as caught:
        await exec.run(ConnectedCluster(swarm.cluster), arguments)
    assert "on manager-1" in str(caught.value)
    assert "on worker-1" in str(caught.value)
    assert "or --node" in str(caught.value)
    # WHEN the node is specified THEN its container is used
    arguments.node = "worker-1"
    assert await exec.run(ConnectedCluster(swarm.cluster), arguments) == 0
    assert capfd.readouterr().out == f"{remote['Config']['Hostname']}\n"


async def test_exec_all_runs_in_every_replica(swarm: Swarm, capfd: pytest.CaptureFixture[str]) -> None:
    # GIVEN a service with three replicas WHEN a command with different output in each is run on all
    code = await exec_all.run(
        ConnectedCluster(swarm.cluster),
        json_arguments("exec", target="webapp1", all=True, positionals=("sh", "-c", "hostname; exit 2")),
    )
    rows = json_rows(capfd)
    ran = [row for row in rows if "unasked" not in row]
    # THEN each has its own output, and one is the baseline for the others
    assert len(ran) + sum(len(row["unasked"]) for row in rows if "unasked" in row) == 3
    assert len({str(row["stdout"]) for row in ran}) == len(ran) > 1
    assert [row["differs"] for row in ran].count(False) == 1
    assert code == 2


async def test_events_are_ordered_despite_clock_skew(swarm: Swarm, capfd: pytest.CaptureFixture[str]) -> None:
    # GIVEN nodes with open event streams, one with a clock that is ahead
    hosts = {name: swarm.servers[name].api.host for name in ("manager-1", "worker-1")}
    counters = [swarm.servers[name].counters.requests for name in hosts]
    await until(lambda: all(requests.get("/events", 0) for requests in counters), "the streams")
    ids = [swarm.id(name) for name in hosts]
    await until(lambda: all(id in swarm.cluster.snapshot.clocks for id in ids), "the clock offsets")
    error = sum(swarm.cluster.snapshot.clocks[id].error for id in ids)
    # WHEN things happen on both in turn, further apart than the error of the measured offsets
    world = swarm.servers["manager-1"].world
    for number, name in enumerate(("manager-1", "worker-1") * 4):
        candidate = next(iter(hosts[name].containers.values()))
        world.emit_container(hosts[name], candidate, f"exec_create: step {number}")
        await until(lambda n=number: any(f"step {n}" in e.action for e in swarm.cluster.events.tail(99)), "it")  # type: ignore[misc]
        await asyncio.sleep(error)
    # THEN they are printed in order, by our clock, with the engine's own timestamp as well
    await events.run(ConnectedCluster(swarm.cluster), json_arguments("events", since="1m"))
    rows = [row for row in json_rows(capfd) if "step" in str(row.get("action"))]
    assert [str(row["action"])[-1] for row in rows] == [str(number) for number in range(8)]
    assert [row["time"] for row in rows] == sorted(row["time"] for row in rows)
    for row in rows:
        offset = row["time_nano"] / 1e9 - datetime.fromisoformat(row["time"]).timestamp()
        assert offset == pytest.approx(row["clock_ahead"], abs=0.01)
        assert row["clock_ahead"] == pytest.approx(AHEAD if row["node"] == "worker-1" else 0.0, abs=1.0)
