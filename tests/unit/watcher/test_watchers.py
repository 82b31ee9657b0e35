"""Watchers of nodes: started while they are needed, and their figures put into the snapshot."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import replace
from typing import Any, cast

import msgspec
import pytest

from backends.api import ExecSession, Interest
from backends.errors import ApiError, Disconnected, Unreachable
from backends.model import Changes, Container, EngineInfo, Link, LinkState, Snapshot
from backends.model.load import NodeLoad
from backends.state.store import Store
from backends.watcher import watchers
from backends.watcher.reports import ContainerCounters, Hello, LoadReport, NodeCounters, WatcherMessage, WatchRequest
from backends.watcher.watchers import Watchers


class Program:
    """A node's program that the test speaks for."""

    def __init__(self) -> None:
        self.lines: asyncio.Queue[bytes] = asyncio.Queue()
        self.told: list[WatchRequest] = []
        self.closed = False

    def say(self, **report: Any) -> None:
        self.lines.put_nowait(msgspec.json.encode(WatcherMessage(**report)) + b"\n")

    async def read(self) -> bytes:
        return await self.lines.get()

    async def write(self, data: bytes) -> None:
        self.told += [msgspec.json.decode(row, type=WatchRequest) for row in data.split(b"\n") if row.startswith(b"{")]

    async def close(self) -> None:
        self.closed = True


class Nodes:
    """A cluster of one node whose engine can be asked for stats."""

    def __init__(self) -> None:
        links = {
            "far": Link(endpoint="", state=LinkState.DENIED),
            "off": Link(endpoint="", state=LinkState.UNREACHABLE),
        }
        engine = EngineInfo(id="e", memory=1000)
        box = Container(id="a" * 64, state="running")
        self.store = Store(Snapshot(engine=engine, links=links, containers={box.id: box}))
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

    def watchers(self) -> Watchers:
        return Watchers(cast(Any, self), self.store, self.start)


async def until(met: Callable[[], object]) -> None:
    async with asyncio.timeout(10):
        while not met():
            await asyncio.sleep(0.01)


def figures(at: float, cpu: int) -> LoadReport:
    return LoadReport(at, 2.0, 0.1, NodeCounters(at, 2, 100, 50), {"a" * 12: ContainerCounters(cpu, 9)})


async def test_nodes_are_read_often_while_their_figures_are_on_screen() -> None:
    nodes = Nodes()
    made = nodes.watchers()
    made.watch(Interest(load=True))
    await until(lambda: len(nodes.started) == 2)
    # THEN this node is read, and one whose engine refuses us, but not one that does not answer
    assert set(nodes.started) == {"", "far"}
    program = nodes.started[""]
    program.say(hello=Hello("python"))
    program.say(load=figures(1.0, 0))
    program.say(load=figures(2.0, 500_000_000))
    await until(lambda: nodes.store.snapshot.load)
    assert nodes.store.snapshot.load[""].containers["a" * 12].cpu == 50.0
    assert made.history.of("a" * 12)[0].cpu == 50.0
    # WHEN nothing of it is on screen any more, THEN it reads seldom
    made.watch(Interest())
    await until(lambda: len(program.told) == 2)
    assert [one.load for one in program.told] == [watchers.LOAD, watchers.SLOW]
    await made.aclose()
    assert program.closed


async def test_a_node_that_connects_is_read_after_the_others_had_time_to(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(watchers, "_WAIT_PER_NODE", 0.1)
    nodes = Nodes()
    made = nodes.watchers()
    made.watch(Interest(load=True))
    await until(lambda: len(nodes.started) == 2)
    links = {"late": Link(endpoint="", state=LinkState.LIVE)}
    nodes.store.snapshot = replace(nodes.store.snapshot, links=links, nodes=dict.fromkeys(("far", "late")))
    began = asyncio.get_running_loop().time()
    nodes.store.notify(Changes(links=True))
    made.watch(Interest(load=True))  # as each row does that comes under the cursor meanwhile
    await until(lambda: "late" in nodes.started)
    assert asyncio.get_running_loop().time() - began >= 0.2
    await made.aclose()


async def test_figures_wait_for_keys_and_not_for_ever(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(watchers, "_KEY_DELAY", 60.0)
    monkeypatch.setattr(watchers, "_MAX_DELAY", 0.3)
    nodes = Nodes()
    made = nodes.watchers()
    made.watch(Interest(load=True))
    await until(lambda: len(nodes.started) == 2)
    began = asyncio.get_running_loop().time()
    made.on_key()
    program = nodes.started[""]
    program.say(hello=Hello("python"))
    program.say(load=figures(1.0, 0))
    program.say(load=figures(2.0, 500_000_000))
    await until(lambda: nodes.store.snapshot.load)
    assert asyncio.get_running_loop().time() - began >= 0.3
    await made.aclose()


async def test_what_a_node_sends_cannot_end_the_others() -> None:
    nodes = Nodes()
    made = nodes.watchers()
    made.watch(Interest(load=True))
    await until(lambda: len(nodes.started) == 2)
    nodes.started["far"].lines.put_nowait(b'{"load": 7}\n')
    await until(lambda: "far" in nodes.store.snapshot.load)
    assert "not understood" in nodes.store.snapshot.load["far"].problem
    assert not nodes.started[""].closed
    await made.aclose()
    assert nodes.started[""].closed


async def test_nothing_is_told_of_a_node_that_has_left() -> None:
    nodes = Nodes()
    made = nodes.watchers()
    made.watch(Interest(load=True))
    await until(lambda: len(nodes.started) == 2)
    program = nodes.started["far"]
    program.say(hello=Hello("awk"))
    program.say(load=figures(1.0, 0))
    program.say(load=figures(2.0, 500_000_000))
    await until(lambda: "far" in nodes.store.snapshot.load)
    # WHEN it leaves the swarm
    nodes.store.snapshot = replace(nodes.store.snapshot, links={})
    nodes.store.notify(Changes(links=True))
    # THEN its last figures do not stay, nor why its connections were not read
    await until(lambda: "far" not in nodes.store.snapshot.load)
    assert not made.traffic.traffic(nodes.store.snapshot, 1.0).missing
    await made.aclose()


async def test_without_a_shell_docker_is_asked(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(watchers, "_FALLBACK_PERIOD", 0.0)
    nodes = Nodes()
    nodes.refuses = True
    made = nodes.watchers()
    made.watch(Interest(load=True))
    await until(lambda: nodes.store.snapshot.load.get("", NodeLoad()).containers)
    assert nodes.store.snapshot.load[""].by == "docker"
    # AND its figures stay while a shell is tried again
    tried = nodes.tried
    await until(lambda: nodes.tried > tried + 1)
    assert nodes.store.snapshot.load[""].containers
    # WHEN it answers nothing THEN that is said
    nodes.fails = True
    with pytest.raises(ApiError):
        await anext(await made._by_docker(""))
    nodes.fails = False
    # WHEN its engine is gone THEN that is no node without containers
    nodes.lost = True
    with pytest.raises(Disconnected):
        await anext(await made._by_docker(""))
    await made.aclose()


async def test_docker_is_asked_where_a_login_shell_lets_nobody_in() -> None:
    nodes = Nodes()
    made = nodes.watchers()
    made.watch(Interest(load=True))
    await until(lambda: "" in nodes.started)
    nodes.started[""].lines.put_nowait(b"This account is currently not available.\n")
    nodes.started[""].lines.put_nowait(b"")
    await until(lambda: nodes.store.snapshot.load.get("", NodeLoad()).containers)
    assert nodes.store.snapshot.load[""].by == "docker"
    await made.aclose()


async def test_a_figure_that_nobody_understands_takes_no_other_away() -> None:
    nodes = Nodes()
    made = nodes.watchers()
    made.watch(Interest(load=True))
    await until(lambda: len(nodes.started) == 2)
    for number, program in enumerate(nodes.started.values()):
        program.say(hello=Hello("python"))
        program.say(load=figures(1.0, 0))
        row = b'{"load":{"at":2,"every":2,"cost":0,"node":[1,2,3,4],"changed":{"%s":[%d,9]}}}\n'
        program.lines.put_nowait(row % (b"a" * 12, 2**70 if number else 5))
    await until(lambda: len(nodes.store.snapshot.load) == 2)
    bad, good = sorted(nodes.store.snapshot.load.values(), key=lambda one: one.at)
    assert "not understood" in bad.problem
    assert good.containers
    await made.aclose()


async def test_a_node_is_read_as_soon_as_its_connection_is_back(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(watchers, "_RETRY_DELAY", 1000.0)
    nodes = Nodes()
    made = nodes.watchers()
    made.watch(Interest(load=True))
    await until(lambda: len(nodes.started) == 2)
    first = nodes.started["far"]
    first.say(hello=Hello("awk"))
    first.lines.put_nowait(b"")
    await until(lambda: "far" in nodes.store.snapshot.load)
    # WHEN its connection changes
    links = {**nodes.store.snapshot.links, "far": Link(endpoint="", state=LinkState.LIVE)}
    nodes.store.snapshot = replace(nodes.store.snapshot, links=links)
    nodes.store.notify(Changes(links=True))
    await until(lambda: nodes.started["far"] is not first)
    # AND it is told where its engine keeps its files
    engines = {"far": EngineInfo(id="f", root_dir="/data")}
    nodes.store.snapshot = replace(nodes.store.snapshot, engines=engines)
    made.watch(Interest())
    await until(lambda: nodes.started["far"].told and nodes.started["far"].told[-1].folder == "/data")
    await made.aclose()


async def test_a_program_that_hangs_is_started_again_and_its_old_figures_go(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(watchers, "_TIMEOUT", 0.3)
    monkeypatch.setattr(watchers, "_RETRY_DELAY", 0.01)
    monkeypatch.setattr(watchers, "LOAD", 0.01)
    nodes = Nodes()
    made = nodes.watchers()
    made.watch(Interest(load=True))
    await until(lambda: "" in nodes.started)
    first = nodes.started[""]
    first.say(hello=Hello("python"))
    first.say(load=msgspec.structs.replace(figures(1.0, 0), every=0.01))
    first.say(load=msgspec.structs.replace(figures(2.0, 5), every=0.01))
    await until(lambda: nodes.store.snapshot.load.get("", NodeLoad()).containers)
    # WHEN nothing comes any more
    await until(lambda: nodes.started[""] is not first)
    await until(lambda: nodes.store.snapshot.load[""].problem)
    assert "does not answer" in nodes.store.snapshot.load[""].problem
    assert not nodes.store.snapshot.load[""].containers
    await made.aclose()
