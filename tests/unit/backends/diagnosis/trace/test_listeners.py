"""Listening sockets on the simulated swarm, from the probe's response to the trace's verdict."""

from __future__ import annotations

import contextlib

import pytest

from backends.demo import kernel, probe
from backends.demo.launch import DemoCluster, DemoTransport
from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.trace.run import trace
from backends.engine.client import SdkEngine
from backends.model import Kind
from backends.model.api import Interest
from tests.unit.backends.cluster.test_on_fake import until

KINDS = frozenset({Kind.NODE, Kind.SERVICE, Kind.TASK, Kind.NETWORK})


@pytest.fixture
async def cluster():
    async with contextlib.aclosing(
        DemoCluster(DemoTransport("demo"), SdkEngine, interest=Interest(kinds=KINDS))
    ) as demo:
        await demo.start()
        await until(lambda: demo.snapshot.listed.keys() >= KINDS)
        yield demo


def listen(monkeypatch, place, *more):
    """Adds listeners to the node ``place``, or to all containers."""

    def listeners(world, host, container):
        yield from kernel.listeners(world, host, container)
        if place == ("containers" if container else host.name):
            yield from (kernel._listener(*one) for one in more)

    monkeypatch.setattr(probe, "listeners", listeners)


@pytest.mark.parametrize(
    ("node", "listener", "clashes"),
    [
        ("manager-1", ("tcp", "0.0.0.0", 80, "apache2"), True),
        ("manager-1", ("tcp", "0.0.0.0", 8001, "apache2"), False),
        ("manager-1", ("udp", "0.0.0.0", 80, "apache2"), False),
        ("manager-1", ("tcp", "127.0.0.1", 80, "apache2"), False),
        ("manager-1", ("tcp", "::1", 80, "apache2"), False),
        ("worker-2", ("tcp", "0.0.0.0", 80, "apache2"), False),
    ],
)
async def test_trace_blames_a_process_only_if_it_holds_the_traced_port(cluster, node, listener, clashes, monkeypatch):
    # GIVEN one more listener on a node of a swarm that publishes the ports 80 and 8001
    listen(monkeypatch, node, listener)
    keys = {one.name: one.key for one in cluster.snapshot.nodes.values()}
    # WHEN port 80 of the manager is traced THEN only a listener that competes for it is blamed
    report = await trace(cluster, keys["worker-2"], keys["manager-1"], 80)
    assert [path.fault and path.fault.cause for path in report.paths] == [FaultCause.PORT_CLASH if clashes else None]
    assert ("apache2" in report.message) is clashes


async def test_trace_without_a_port_skips_ports_that_are_only_on_loopback(cluster, monkeypatch):
    # GIVEN a database that also listens on loopback, where it has an administration port too
    listen(
        monkeypatch,
        "containers",
        *(("tcp", host, port, "postgres") for host, port in (("::1", 81), ("127.0.0.1", 5432))),
    )
    keys = {one.name: one.key for one in cluster.snapshot.services.values()}
    # WHEN it is traced THEN only its public port is tested
    report = await trace(cluster, keys["shop_postgres"], keys["shop_postgres"])
    assert {path.fault for path in report.paths} == {None}
    assert "5432" in report.message
