"""Node collectors: started on demand, with their metrics published to the snapshot."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from dataclasses import replace
from typing import Any, cast

import msgspec
import pytest

from backends.model import Changes, Container, EngineInfo, Link, LinkState, Node, Snapshot
from backends.model.api import ExecSession, Interest
from backends.model.load import NodeLoad
from backends.model.node_reports import (
    CollectorMessage,
    ContainerCounters,
    Hello,
    LoadReport,
    NodeCounters,
    WatchRequest,
)
from backends.nodes.metrics import collectors
from backends.nodes.metrics.collectors import Collectors
from backends.state.store import Store
from backends.util import keys
from backends.util.errors import ApiError, Disconnected, Unreachable


class Program:
    """A fake collector program, driven by the test."""

    def __init__(self) -> None:
        self.lines: asyncio.Queue[bytes] = asyncio.Queue()
        self.requests: list[WatchRequest] = []
        self.closed = False

    def send(self, **report: Any) -> None:
        self.lines.put_nowait(msgspec.json.encode(CollectorMessage(**report)) + b"\n")

    async def read(self) -> bytes:
        return await self.lines.get()

    async def write(self, data: bytes) -> None:
        self.requests += [
            msgspec.json.decode(row, type=WatchRequest) for row in data.split(b"\n") if row.startswith(b"{")
        ]

    async def close(self) -> None:
        self.closed = True


class Nodes:
    """A cluster of one node whose engine serves stats."""

    def __init__(self) -> None:
        links = {
            "far": Link(endpoint="", state=LinkState.DENIED),
            "off": Link(endpoint="", state=LinkState.UNREACHABLE),
        }
        engine = EngineInfo(id="e", memory=1000)
        container = Container(id="a" * 64, state="running")
        self.store = Store(Snapshot(engine=engine, links=links, containers={container.id: container}))
        self.started: dict[str, Program] = {}
        self.refuses = self.lost = self.fails = False
        self.tried = 0

    async def start(self, node_id: str) -> ExecSession:
        self.tried += 1
        if self.refuses:
            raise Unreachable("no shell")
        self.started[node_id] = Program()
        return cast(ExecSession, self.started[node_id])

    async def engine_at(self, node_id: str) -> Nodes:
        return self

    async def call(self, method: str, path: str, **_: object) -> object:
        assert path == f"/containers/{'a' * 64}/stats"
        if self.fails:
            raise ApiError("It has trouble.", status=500)
        if self.lost:
            raise Disconnected("It was cut.")
        return {"cpu_stats": {"cpu_usage": {"total_usage": 5}}, "memory_stats": {"usage": 70, "limit": 1000}}

    def collectors(self) -> Collectors:
        return Collectors(cast(Any, self), self.store, self.start)


async def until(met: Callable[[], object]) -> None:
    async with asyncio.timeout(10):
        while not met():
            await asyncio.sleep(0.01)


def load_report(at: float, cpu: int) -> LoadReport:
    return LoadReport(at, 2.0, 0.1, NodeCounters(at, 2, 100, 50), {"a" * 12: ContainerCounters(cpu, 9)})


async def test_nodes_are_sampled_often_while_metrics_are_visible() -> None:
    nodes = Nodes()
    pool = nodes.collectors()
    pool.watch(Interest(load=True))
    await until(lambda: len(nodes.started) == 2)
    # THEN this node and the one whose engine denies access are watched, but not the unreachable one
    assert set(nodes.started) == {"", "far"}
    program = nodes.started[""]
    program.send(hello=Hello("python"))
    program.send(load=load_report(1.0, 0))
    program.send(load=load_report(2.0, 500_000_000))
    await until(lambda: nodes.store.snapshot.load)
    assert nodes.store.snapshot.load[""].containers["a" * 12].cpu == 50.0
    assert pool.history.of("a" * 12)[0].cpu == 50.0
    # WHEN no metrics are on screen any more, THEN sampling slows down
    pool.watch(Interest())
    await until(lambda: len(program.requests) == 2)
    assert [one.load for one in program.requests] == [collectors.LOAD, collectors.SLOW]
    await pool.aclose()
    assert program.closed


async def test_newly_connected_node_is_started_after_a_delay(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(collectors, "_WAIT_PER_NODE", 0.1)
    nodes = Nodes()
    pool = nodes.collectors()
    pool.watch(Interest(load=True))
    await until(lambda: len(nodes.started) == 2)
    links = {"late": Link(endpoint="", state=LinkState.LIVE)}
    nodes.store.snapshot = replace(nodes.store.snapshot, links=links, nodes=dict.fromkeys(("far", "late")))
    started_at = asyncio.get_running_loop().time()
    nodes.store.notify(Changes(links=True))
    pool.watch(Interest(load=True))  # as happens on every cursor move
    await until(lambda: "late" in nodes.started)
    assert asyncio.get_running_loop().time() - started_at >= 0.2
    await pool.aclose()


async def test_key_presses_delay_metrics_up_to_a_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(keys, "PAUSE", 60.0)
    monkeypatch.setattr(keys, "LONG_JOB_INTERVAL", 0.3)
    nodes = Nodes()
    pool = nodes.collectors()
    pool.watch(Interest(load=True))
    await until(lambda: len(nodes.started) == 2)
    started_at, published = time.monotonic(), []
    nodes.store.subscribe(lambda changes: changes.load and published.append(time.monotonic()))
    keys.TYPING.on_key_drawn()
    program = nodes.started[""]
    program.send(hello=Hello("python"))
    program.send(load=load_report(1.0, 0))
    program.send(load=load_report(2.0, 500_000_000))
    await until(lambda: nodes.store.snapshot.load)
    assert published[0] >= ((started_at + collectors._FIRST_DELAY) // 0.3 + 1) * 0.3
    await pool.aclose()


async def test_invalid_output_of_one_node_does_not_stop_others() -> None:
    nodes = Nodes()
    pool = nodes.collectors()
    pool.watch(Interest(load=True))
    await until(lambda: len(nodes.started) == 2)
    nodes.started["far"].lines.put_nowait(b'{"load": 7}\n')
    await until(lambda: "far" in nodes.store.snapshot.load)
    assert "invalid response" in nodes.store.snapshot.load["far"].problem
    assert not nodes.started[""].closed
    await pool.aclose()
    assert nodes.started[""].closed


async def test_metrics_of_a_removed_node_are_dropped() -> None:
    nodes = Nodes()
    pool = nodes.collectors()
    pool.watch(Interest(load=True))
    await until(lambda: len(nodes.started) == 2)
    program = nodes.started["far"]
    program.send(hello=Hello("awk"))
    program.send(load=load_report(1.0, 0))
    program.send(load=load_report(2.0, 500_000_000))
    await until(lambda: "far" in nodes.store.snapshot.load)
    # WHEN it leaves the swarm
    nodes.store.snapshot = replace(nodes.store.snapshot, links={})
    nodes.store.notify(Changes(links=True))
    # THEN its metrics and its missing-traffic reason are dropped
    await until(lambda: "far" not in nodes.store.snapshot.load)
    assert not pool.traffic.traffic(nodes.store.snapshot, 1.0).missing
    await pool.aclose()


async def test_docker_stats_are_the_fallback_without_a_shell(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(collectors, "_FALLBACK_PERIOD", 0.0)
    nodes = Nodes()
    nodes.refuses = True
    pool = nodes.collectors()
    pool.watch(Interest(load=True))
    await until(lambda: nodes.store.snapshot.load.get("", NodeLoad()).containers)
    assert nodes.store.snapshot.load[""].collector == "docker"
    # AND those metrics stay while the shell is retried
    tried = nodes.tried
    await until(lambda: nodes.tried > tried + 1)
    assert nodes.store.snapshot.load[""].containers
    # WHEN all stats requests fail THEN the error is raised
    nodes.fails = True
    with pytest.raises(ApiError):
        await anext(await pool._by_docker(""))
    nodes.fails = False
    # WHEN the engine disconnects THEN that is an error, not a node without containers
    nodes.lost = True
    with pytest.raises(Disconnected):
        await anext(await pool._by_docker(""))
    await pool.aclose()


async def test_docker_stats_are_the_fallback_for_a_nologin_shell() -> None:
    nodes = Nodes()
    pool = nodes.collectors()
    pool.watch(Interest(load=True))
    await until(lambda: "" in nodes.started)
    nodes.started[""].lines.put_nowait(b"This account is currently not available.\n")
    nodes.started[""].lines.put_nowait(b"")
    await until(lambda: nodes.store.snapshot.load.get("", NodeLoad()).containers)
    assert nodes.store.snapshot.load[""].collector == "docker"
    await pool.aclose()


async def test_invalid_metric_does_not_affect_other_nodes() -> None:
    nodes = Nodes()
    pool = nodes.collectors()
    pool.watch(Interest(load=True))
    await until(lambda: len(nodes.started) == 2)
    for number, program in enumerate(nodes.started.values()):
        program.send(hello=Hello("python"))
        program.send(load=load_report(1.0, 0))
        row = b'{"load":{"at":2,"every":2,"cost":0,"node":[1,2,3,4],"changed":{"%s":[%d,9]}}}\n'
        program.lines.put_nowait(row % (b"a" * 12, 2**70 if number else 5))
    await until(lambda: len(nodes.store.snapshot.load) == 2)
    bad, good = sorted(nodes.store.snapshot.load.values(), key=lambda one: one.at)
    assert "invalid response" in bad.problem
    assert good.containers
    await pool.aclose()


async def test_watcher_restarts_as_soon_as_the_node_reconnects(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(collectors, "_RETRY_DELAY", 1000.0)
    nodes = Nodes()
    pool = nodes.collectors()
    pool.watch(Interest(load=True))
    await until(lambda: len(nodes.started) == 2)
    first = nodes.started["far"]
    first.send(hello=Hello("awk"))
    first.lines.put_nowait(b"")
    await until(lambda: "far" in nodes.store.snapshot.load)
    # WHEN its connection changes
    links = {**nodes.store.snapshot.links, "far": Link(endpoint="", state=LinkState.LIVE)}
    nodes.store.snapshot = replace(nodes.store.snapshot, links=links)
    nodes.store.notify(Changes(links=True))
    await until(lambda: nodes.started["far"] is not first)
    # AND it is sent the engine's data root
    engines = {"far": EngineInfo(id="f", root_dir="/data")}
    nodes.store.snapshot = replace(nodes.store.snapshot, engines=engines)
    pool.watch(Interest())
    await until(lambda: nodes.started["far"].requests and nodes.started["far"].requests[-1].folder == "/data")
    await pool.aclose()


async def test_hanging_program_is_restarted_and_its_metrics_dropped(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(collectors, "_TIMEOUT", 0.3)
    monkeypatch.setattr(collectors, "_RETRY_DELAY", 0.01)
    monkeypatch.setattr(collectors, "LOAD", 0.01)
    nodes = Nodes()
    pool = nodes.collectors()
    pool.watch(Interest(load=True))
    await until(lambda: "" in nodes.started)
    first = nodes.started[""]
    first.send(hello=Hello("python"))
    first.send(load=msgspec.structs.replace(load_report(1.0, 0), every=0.01))
    first.send(load=msgspec.structs.replace(load_report(2.0, 5), every=0.01))
    await until(lambda: nodes.store.snapshot.load.get("", NodeLoad()).containers)
    # WHEN nothing comes any more
    await until(lambda: nodes.started[""] is not first)
    await until(lambda: nodes.store.snapshot.load[""].problem)
    assert "stopped responding" in nodes.store.snapshot.load[""].problem
    assert not nodes.store.snapshot.load[""].containers
    await pool.aclose()


async def test_in_a_large_swarm_only_the_nodes_on_screen_report_often() -> None:
    nodes, ids = Nodes(), [f"n{number}" for number in range(200)]
    links = dict.fromkeys(ids, Link(endpoint="", state=LinkState.LIVE))
    nodes.store.snapshot = replace(nodes.store.snapshot, links=links, nodes={id: Node(id=id) for id in ids})
    pool = nodes.collectors()

    def intervals(id: str) -> list[float]:
        return [request.load for request in nodes.started[id].requests] if id in nodes.started else []

    pool.watch(Interest(load=True, nodes=frozenset({"n1"})))
    await until(lambda: all(map(intervals, ids)))
    # WHEN another node scrolls into view
    pool.watch(Interest(load=True, nodes=frozenset({"n2"})))
    await until(lambda: len(intervals("n1")) == len(intervals("n2")) == 2)
    assert [intervals(id) for id in ("n1", "n2", "n3")] == [[2.0, 8.0], [8.0, 2.0], [8.0]]
    # A script wants all of them at once.
    pool.watch(Interest(load=True, all_load=True))
    await until(lambda: intervals("n3") == [8.0, 2.0])
    await pool.aclose()


async def test_nodes_off_screen_wait_until_no_more_connect() -> None:
    nodes, ids = Nodes(), [f"n{number}" for number in range(30)]
    pool, started = nodes.collectors(), []
    pool.watch(Interest(load=True, nodes=frozenset({"n1"})))
    for connected in (10, 20, 21, 21):
        links = dict.fromkeys(ids[:connected], Link(endpoint="", state=LinkState.LIVE))
        nodes.store.snapshot = replace(nodes.store.snapshot, links=links, nodes={id: Node(id=id) for id in ids})
        pool._sync_nodes()
        started.append(len(pool._tasks.keys() & ids))
    assert started == [1, 1, 1, 21]
    await pool.aclose()
