"""A process on a node that holds a published port, from the node's sockets to the trace's verdict."""

from __future__ import annotations

import contextlib

import pytest

from backends.api import Interest
from backends.engine.client import SdkEngine
from backends.fake import kernel, probe
from backends.faults.fault import FaultCause
from backends.model import Kind
from backends.trace.run import trace
from tests.unit.cluster.test_on_fake import until
from tui.demo import DemoCluster, DemoTransport

KINDS = frozenset({Kind.NODE, Kind.SERVICE, Kind.TASK, Kind.NETWORK})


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
async def test_trace_blames_a_process_only_if_it_holds_the_traced_port(node, listener, clashes, monkeypatch) -> None:
    # GIVEN one more listener on a node of a swarm that publishes the ports 80 and 8001
    def listeners(world, host, container):
        yield from kernel.listeners(world, host, container)
        if (host.name, container) == (node, None):
            yield kernel._listener(*listener)

    monkeypatch.setattr(probe, "listeners", listeners)
    async with contextlib.aclosing(
        DemoCluster(DemoTransport("demo"), SdkEngine, interest=Interest(kinds=KINDS))
    ) as cluster:
        await cluster.start()
        await until(lambda: cluster.snapshot.listed.keys() >= KINDS)
        keys = {one.name: one.key for one in cluster.snapshot.nodes.values()}
        # WHEN port 80 of the manager is traced
        report = await trace(cluster, keys["worker-2"], keys["manager-1"], 80)
    # THEN
    assert [path.fault and path.fault.cause for path in report.paths] == [FaultCause.PORT_CLASH if clashes else None]
    assert ("apache2" in report.message) is clashes
