"""On a real swarm: changes of several nodes are made together, or undone."""

from __future__ import annotations

import contextlib
import json
from collections.abc import AsyncIterator
from typing import Any

import pytest

from backends.change.line import parse_line
from backends.change.network.mesh import replace_ingress
from backends.change.network.requests import NetworkCreate
from backends.change.network.shared import NodeAllocation, shared_network, with_placeholder
from backends.change.network.subnets import read
from backends.change.outline import outline
from backends.change.plan_summary import AtomicSequence
from backends.change.request import Request
from backends.change.run.atomic import prepare_atomic
from backends.change.run.changer import Changer
from backends.change.run.executor import Observer
from backends.change.run.journal import ChangeStatus, Journal
from backends.change.run.planned import PlannedChange
from backends.change.run.report import ChangeResult
from backends.change.run.watch import interest_for
from backends.cluster.swarm import SwarmCluster
from backends.model import Kind
from backends.model.api import Interest
from tests.contract.test_swarm_lab import cluster, until
from tests.lab.images import BOX
from tests.lab.lab import Lab

__all__ = ["cluster"]
pytestmark = pytest.mark.lab


async def _planned(cluster: SwarmCluster, request: Request) -> PlannedChange:
    assert isinstance(request, AtomicSequence)
    planned = await prepare_atomic(Changer(cluster, Journal(None), "lab"), request, expected=())
    assert isinstance(planned, PlannedChange), planned
    assert not planned.whole.plan.errors
    return planned


async def _execute(cluster: SwarmCluster, planned: PlannedChange) -> ChangeResult:
    return await planned.execute(Observer.of(lambda _: None, lambda _, goals: cluster.watch(interest_for(goals))))


def _network(lab: Lab, node: str, name: str) -> dict[str, Any]:
    network: dict[str, Any] = json.loads(lab.nodes[node].docker("network", "inspect", name))[0]
    return network


@pytest.fixture
async def lan(lab: Lab, cluster: SwarmCluster) -> AsyncIterator[PlannedChange]:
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


async def test_macvlan_is_created_on_two_nodes(lab: Lab, cluster: SwarmCluster, lan: PlannedChange) -> None:
    assert (await _execute(cluster, lan)).status is ChangeStatus.DONE
    # THEN each worker has its own IP range, and the swarm network uses these configs
    ranges = [_network(lab, node, "lan-conf")["IPAM"]["Config"][0]["IPRange"] for node in ("worker1", "worker2")]
    assert ranges == [f"{lab.spec.subnet}128/28", f"{lab.spec.subnet}144/28"]
    assert _network(lab, "manager1", "lan")["ConfigFrom"] == {"Network": "lan-conf"}


async def test_completed_steps_are_undone_after_a_failure(lab: Lab, cluster: SwarmCluster, lan: PlannedChange) -> None:
    # GIVEN a network that another client created after the plan was shown
    lab.nodes["worker2"].docker("network", "create", "--config-only", "lan-conf")
    result = await _execute(cluster, lan)
    # THEN it stays, the one created before it is removed, and both are reported
    assert result.status is ChangeStatus.REFUSED
    assert "network lan-conf on worker2: " in result.message
    assert result.message.endswith("Undone: network lan-conf on worker1.")
    assert "lan-conf" not in lab.nodes["worker1"].docker("network", "ls")
    assert "lan-conf" in lab.nodes["worker2"].docker("network", "ls")


async def test_replacing_ingress_restores_published_ports(lab: Lab, cluster: SwarmCluster) -> None:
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
        # WHEN it is replaced THEN the new network has the requested MTU, and the services publish as before
        planned = await _planned(cluster, replace_ingress(request, cluster.snapshot))
        assert [row.label for row in outline(planned.whole.plan, cluster.snapshot).rows] == ["network ingress"]
        result = await _execute(cluster, planned)
        assert result.status is ChangeStatus.DONE, result.message
        new = _network(lab, "manager1", "ingress")
        assert new["Id"] != old["Id"]
        assert new["Options"][mtu] == "1400"
        ports = manager.docker("service", "ls", "--format", "{{.Name}} {{.Ports}}")
        assert "on-mesh *:18080->80/tcp" in ports
        assert "web *:8080->80/tcp" in ports
    finally:
        manager.docker("service", "rm", "on-mesh")
        manager.docker("service", "update", "-d", "--replicas=3", "web")
