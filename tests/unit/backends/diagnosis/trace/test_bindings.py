"""A container that was given ``-p``, but whose port Docker has not published."""

from __future__ import annotations

from dataclasses import replace
from types import SimpleNamespace

import pytest
from msgspec.structs import replace as changed

from backends.diagnosis.trace import tester
from backends.diagnosis.trace.bindings import find_unused
from backends.diagnosis.trace.ends import end_of
from backends.diagnosis.trace.evaluate import report
from backends.diagnosis.trace.evidence import Evidence
from backends.model import Container, Key, Snapshot
from backends.model.container import PortBinding
from backends.util.errors import NotFound
from tests.unit.backends.diagnosis.trace.test_report import container, evidence_for, network

NETWORKS = (
    changed(network("inner", "bridge", "172.20.0.0/16", "one"), internal=True),
    network("lan", "macvlan", "192.0.2.0/24", "one"),
)
INTERNAL = container("app", "one", "inner", "172.20.0.2")
STOPPED = changed(container("app", "one", "bridge"), state="exited")


async def refused(*containers: Container, bound: str = "81/tcp", bridge: bool = True) -> Evidence:
    """Node one refuses port 80. Each of ``containers`` was given that port for ``bound``; the others have vanished."""
    evidence = evidence_for("two", "one", result="refused")
    before = evidence.view.snapshot
    networks = {id: one for id, one in before.networks.items() if bridge or id != "bridge"}
    snapshot = replace(
        before,
        containers={**before.containers, **{one.id: one for one in containers}},
        networks=networks | {one.id: one for one in NETWORKS},
    )

    async def inspect(key: Key) -> object:
        if key.id not in (one.id for one in containers):
            raise NotFound("No such container.", status=404)
        return {"HostConfig": {"PortBindings": {"9/tcp": None, bound: [{"HostIp": "", "HostPort": "80"}]}}}

    evidence.view = replace(evidence.view, snapshot=snapshot)
    evidence.unused_bindings = await find_unused(
        SimpleNamespace(snapshot=snapshot, inspect=inspect), {"one"}, 80, "tcp"
    )
    return evidence


@pytest.mark.parametrize(
    ("app", "cause", "says", "fix"),
    [
        (INTERNAL, "internal-network", "only on inner (internal)", "docker network connect bridge app"),
        (container("app", "one", "lan", "192.0.2.2"), "port-not-published", "only on lan (macvlan)", ""),
        (container("app", "one", "", mode="host"), "port-not-published", "--network host", ""),
        (container("app", "one", "none", mode="none"), "port-not-published", "--network none", ""),
        (STOPPED, "no-running-task", "app would publish port 80 on one", "docker start app"),
        (changed(STOPPED, state="restarting"), "no-running-task", "app would publish port 80 on one", ""),
    ],
)
async def test_the_trace_names_the_container_and_the_reason(app, cause, says, fix) -> None:
    fault = report(await refused(app)).fault
    assert (fault.cause.value, str(fault.fix), fault.where.node) == (cause, fix, "one")
    assert says in fault.message


async def test_a_running_container_comes_before_a_newer_stopped_one() -> None:
    evidence = await refused(changed(STOPPED, id="new", name="new", created=9.0), INTERNAL)
    assert report(evidence).fault.cause.value == "internal-network"


async def test_an_engine_without_the_default_bridge_gets_no_command() -> None:
    fault = report(await refused(INTERNAL, bridge=False)).fault
    assert (fault.cause.value, str(fault.fix)) == ("internal-network", "")


@pytest.mark.parametrize(("app", "bound"), [(INTERNAL, "81/udp"), (changed(INTERNAL, node_id="two"), "81/tcp")])
async def test_another_protocol_or_node_is_not_blamed(app, bound) -> None:
    assert "is not published on one" in report(await refused(app, bound=bound)).message


async def test_a_stopped_container_is_not_started_if_its_port_has_moved_to_another_node() -> None:
    ports = (PortBinding(container_port=81, host_port=80),)
    successor = changed(container("next", "two", "back", "10.0.1.9"), ports=ports)
    trace = report(await refused(STOPPED, successor))
    assert "next publishes container port 81 as port 80 on two" in trace.message
    assert not trace.fault.fix


@pytest.mark.parametrize(("host_port", "tested"), [(8080, (81,)), (0, ())])
def test_without_a_listener_a_published_port_is_tested_but_not_an_exposed_one(host_port, tested) -> None:
    idle = changed(INTERNAL, ports=(PortBinding(container_port=81, host_port=host_port),))
    snapshot = Snapshot(containers={idle.id: idle})
    end = end_of(snapshot, idle.key)
    assert tester.Tester(SimpleNamespace(inside=None, snapshot=snapshot), end, end, 0, "tcp")._chosen_ports() == tested
