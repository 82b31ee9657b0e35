"""On a real swarm: changes of several nodes are made together, or undone."""

from __future__ import annotations

import contextlib
import json
from collections.abc import AsyncIterator
from typing import Any

import pytest

from backends.api import Interest
from backends.change.line import parse_line
from backends.change.network.mesh import replace_ingress
from backends.change.network.placeholder import with_placeholder
from backends.change.network.requests import NetworkCreate
from backends.change.network.shared import NodeAllocation, shared_network
from backends.change.network.subnets import read
from backends.change.plan_summary import Together
from backends.change.request import Request
from backends.change.run.changer import Changer
from backends.change.run.journal import Ending, Journal
from backends.change.run.report import ChangeResult
from backends.change.run.together import AllOrNone, prepare_together
from backends.change.run.watch import interest_for
from backends.model import Kind
from backends.swarm import SwarmCluster
from tests.contract.test_swarm_lab import cluster, until
from tests.lab.images import BOX
from tests.lab.lab import Lab

__all__ = ["cluster"]
pytestmark = pytest.mark.lab


async def _planned(cluster: SwarmCluster, request: Request) -> AllOrNone:
    assert isinstance(request, Together)
    found = await prepare_together(Changer(cluster, Journal(None), "lab"), request, expected=())
    assert isinstance(found, AllOrNone), found
    assert not found.whole.plan.errors
    return found


async def _made(cluster: SwarmCluster, planned: AllOrNone) -> ChangeResult:
    return await planned.execute(lambda _: None, lambda _, goals: cluster.watch(interest_for(goals)))


def _network(lab: Lab, node: str, name: str) -> dict[str, Any]:
    found: dict[str, Any] = json.loads(lab.nodes[node].docker("network", "inspect", name))[0]
    return found


@pytest.fixture
async def lan(lab: Lab, cluster: SwarmCluster) -> AsyncIterator[AllOrNone]:
    """A planned macvlan over both workers."""
    subnet = read(f"{lab.spec.subnet}0/24")
    parts = [read(f"{lab.spec.subnet}{first}/28") for first in (128, 144)]
    assert subnet is not None
    shares = [
        NodeAllocation(node, "eth0", part)
        for node, part in zip(("worker1", "worker2"), parts, strict=True)
        if part is not None
    ]
    await until(lambda: cluster.snapshot.engine is not None, "the manager's engine")
    change = shared_network(NetworkCreate(name="lan"), "macvlan", subnet, str(subnet[1]), shares, ())
    try:
        yield await _planned(cluster, with_placeholder(change, cluster.snapshot.engine))
    finally:
        for node, name in (("manager1", "lan"), *((node, "lan-conf") for node in lab.nodes)):
            with contextlib.suppress(Exception):
                lab.nodes[node].docker("network", "rm", name)


async def test_a_macvlan_is_made_over_two_nodes(lab: Lab, cluster: SwarmCluster, lan: AllOrNone) -> None:
    assert (await _made(cluster, lan)).ending is Ending.DONE
    # THEN each worker gives out its own part, and the swarm's network is made of these
    ranges = [_network(lab, node, "lan-conf")["IPAM"]["Config"][0]["IPRange"] for node in ("worker1", "worker2")]
    assert ranges == [f"{lab.spec.subnet}128/28", f"{lab.spec.subnet}144/28"]
    assert _network(lab, "manager1", "lan")["ConfigFrom"] == {"Network": "lan-conf"}


async def test_what_was_made_before_a_failure_is_undone(lab: Lab, cluster: SwarmCluster, lan: AllOrNone) -> None:
    # GIVEN a network that another person has made after the plan was shown
    lab.nodes["worker2"].docker("network", "create", "--config-only", "lan-conf")
    end = await _made(cluster, lan)
    # THEN it stays, the one before it is gone, and both are said
    assert end.ending is Ending.REFUSED
    assert "network lan-conf on worker2: " in end.message
    assert end.message.endswith("Undone: network lan-conf on worker1.")
    assert "lan-conf" not in lab.nodes["worker1"].docker("network", "ls")
    assert "lan-conf" in lab.nodes["worker2"].docker("network", "ls")


async def test_a_new_ingress_network_has_the_ports_back(lab: Lab, cluster: SwarmCluster) -> None:
    manager = lab.manager
    manager.docker("service", "update", "-d", "--replicas=0", "web")  # its tasks take long to stop
    more = ("--stop-grace-period=1s", "--update-monitor=1s", "--publish=18080:80", "--name=on-mesh")
    manager.docker("service", "create", "-d", "-q", "--no-resolve-image", *more, BOX, "sleep", "1000")
    try:
        cluster.watch(Interest(kinds=frozenset({Kind.NETWORK, Kind.SERVICE, Kind.NODE})))
        await until(lambda: any(s.name == "on-mesh" and s.ports for s in cluster.snapshot.services.values()), "it")
        old = _network(lab, "manager1", "ingress")
        subnet = old["IPAM"]["Config"][0]["Subnet"]
        mtu = "com.docker.network.driver.mtu"
        request = parse_line(f"docker network create -d overlay --ingress --subnet {subnet} -o {mtu}=1400 ingress")
        assert isinstance(request, Request)
        # WHEN it is replaced THEN it is another one with the MTU asked for, and the services publish as before
        end = await _made(cluster, await _planned(cluster, replace_ingress(request, cluster.snapshot)))
        assert end.ending is Ending.DONE, end.message
        new = _network(lab, "manager1", "ingress")
        assert new["Id"] != old["Id"]
        assert new["Options"][mtu] == "1400"
        ports = manager.docker("service", "ls", "--format", "{{.Name}} {{.Ports}}")
        assert "on-mesh *:18080->80/tcp" in ports
        assert "web *:8080->80/tcp" in ports
    finally:
        manager.docker("service", "rm", "on-mesh")
        manager.docker("service", "update", "-d", "--replicas=3", "web")
