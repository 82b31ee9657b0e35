"""When the manager in use fails, the cluster goes on with another."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from backends.change.line import parse_line
from backends.change.run.bound import Prepared
from backends.change.run.changer import Changer
from backends.change.run.journal import Journal
from backends.change.run.outcome import OutcomeState
from backends.cluster import failover
from backends.cluster.swarm import SwarmCluster
from backends.demo.api import NO_LEADER
from backends.engine.client import SdkEngine
from backends.model import Kind, LinkState, Node
from backends.model.access.relay_service import RelayStatus
from backends.model.access.status import NodeAccessStatus
from backends.model.access.target import NodeMapping
from backends.model.api import Interest, LinkListener
from backends.nodes.ssh.config import SshConfig
from backends.nodes.ssh.resolve import TargetResolver
from backends.nodes.ssh_provider import Machines
from backends.util.errors import BackendError
from tests.contract.test_link_contract import ToyLink, Toys
from tests.fake import FakeServer
from tests.unit.backends.nodes.ssh.ssh_double import Rules, ssh_host, until

SWARM = Interest(kinds=frozenset({Kind.NODE, Kind.SERVICE, Kind.NETWORK}))
EVERYTHING = Interest(kinds=SWARM.kinds | {Kind.CONTAINER})


@pytest.fixture(autouse=True)
def _short_waits(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("GRACE", "LAST_CHANCE", "RETRY_DELAY"):
        monkeypatch.setattr(failover, name, 0.02)


@dataclass
class Swarm:
    server: FakeServer
    cluster: SwarmCluster

    @property
    def primary(self) -> str:
        return self.cluster.snapshot.node_name(self.cluster.snapshot.node_id)

    @property
    def switches(self) -> list[str]:
        return [event.text for event in self.cluster.events.tail(5000) if event.action == "failover"]

    def id(self, name: str) -> str:
        return self.server.world.hosts[name].node_id

    def engine(self, name: str) -> Any:
        return self.server.child_servers[name, ""]

    def state(self, name: str) -> LinkState | None:
        link = self.cluster.snapshot.links.get(self.id(name))
        return link.state if link else None

    async def plan(self, line: str) -> tuple[Changer, Prepared]:
        request = parse_line(line)
        changer = await Changer(self.cluster, Journal(None)).for_request(request)
        prepared = await changer.prepare(request, expected=())
        assert isinstance(prepared, Prepared), prepared
        return changer, prepared

    async def tried(self, name: str, path: str = "/swarm") -> None:
        """Waits until a manager has been examined several times."""
        counts = self.engine(name).counters.requests
        before = counts.get(path, 0)
        await until(lambda: counts.get(path, 0) > before + 3)


@contextlib.asynccontextmanager
async def swarm_of(interest: Interest = SWARM, toys: type[Toys] = Toys, **options: Any) -> AsyncIterator[Swarm]:
    """The demo's swarm, opened on manager-1. Of the other managers, only manager-2 is up."""
    async with FakeServer("demo") as server:
        for name in server.world.hosts:
            await server.engine_of(name)
        first = SdkEngine(ToyLink(server, "manager-1"))
        cluster = SwarmCluster(first, logins=Machines(), engine_for=SdkEngine, providers=[toys(server)], **options)
        swarm = Swarm(server, cluster)
        await swarm.engine("manager-3").hang_up()
        try:
            cluster.watch(interest)
            await cluster.start()
            await until(lambda: cluster.snapshot.swarm is not None and interest.kinds <= cluster.snapshot.listed.keys())
            yield swarm
        finally:
            await cluster.aclose()


async def test_a_manager_that_was_never_contacted_takes_over() -> None:
    async with swarm_of() as swarm:
        # WHEN the manager in use is lost
        await swarm.engine("manager-1").hang_up()
        await until(lambda: swarm.primary == "manager-2")
        # THEN the switch is marked with its reason
        (mark,) = swarm.switches
        assert mark == swarm.cluster.snapshot.failover
        assert mark.startswith("Switched to manager-2: manager-1 is disconnected. ")
        # THEN changes are sent to the other manager, and read from it
        changer, prepared = await swarm.plan("docker node update --label-add after=yes worker-1")
        assert (await changer.submit(prepared)).state is OutcomeState.DONE
        await until(lambda: "after" in swarm.cluster.snapshot.nodes[swarm.id("worker-1")].labels)


async def test_the_failed_manager_becomes_an_ordinary_node() -> None:
    async with swarm_of(EVERYTHING) as swarm:
        cluster, old = swarm.cluster, swarm.id("manager-1")

        def containers() -> set[str]:
            return {one.id for one in cluster.snapshot.containers.values() if one.node_id == old}

        await until(lambda: swarm.state("manager-2") is LinkState.LIVE and bool(containers()))
        known, first, second = containers(), cluster.engine, await cluster.engine_at(swarm.id("manager-2"))
        # WHEN it is lost, THEN the connection that was open takes over, and the containers stay where they are
        await swarm.engine("manager-1").hang_up()
        await until(lambda: swarm.primary == "manager-2")
        assert cluster.engine is second
        assert (swarm.state("manager-1"), swarm.state("manager-2")) == (LinkState.STALE, None)
        assert containers() >= known
        for name in ("manager-1", "manager-2"):
            assert (await cluster.run(swarm.id(name), "id")).stdout == f"id on {name}".encode()
        # WHEN it returns, THEN it is reached as before, and nothing switches back
        await swarm.engine("manager-1").listen()
        await until(lambda: swarm.state("manager-1") is LinkState.LIVE)
        assert await cluster.engine_at(old) is first
        assert swarm.primary == "manager-2"
        # WHEN the other fails, THEN it is used again
        await swarm.engine("manager-2").hang_up()
        await until(lambda: cluster.engine is first)
        assert len(swarm.switches) == 2


async def test_a_plan_from_before_the_switch_is_not_sent() -> None:
    async with swarm_of() as swarm:
        # GIVEN a change for the local node that awaits its confirmation
        changer, prepared = await swarm.plan("docker volume create here")
        await swarm.engine("manager-1").hang_up()
        await until(lambda: swarm.primary == "manager-2")
        # WHEN it is confirmed, THEN no other machine gets it
        outcome = await changer.submit(prepared)
        assert outcome.state is OutcomeState.REFUSED
        assert "switched to manager-2" in outcome.message
        assert "/volumes/create" not in swarm.engine("manager-2").counters.requests


async def test_a_demotion_is_no_failure() -> None:
    async with swarm_of() as swarm:
        swarm.server.world.nodes[swarm.id("manager-1")]["Spec"]["Role"] = "worker"
        swarm.cluster.refresh()
        await until(lambda: bool(swarm.cluster.snapshot.manager_problem) and not swarm.cluster.snapshot.is_manager)
        assert failover.failure(swarm.cluster.snapshot) == ""


async def test_a_manager_without_quorum_is_replaced_and_no_longer_speaks_for_the_swarm() -> None:
    async with swarm_of() as swarm:
        for path in ("/swarm", "/nodes", "/services", "/networks"):
            swarm.engine("manager-1").faults.set(path, "error", message=NO_LEADER)
        problems: list[str] = []
        swarm.cluster.refresh()
        await until(lambda: bool(swarm.switches))
        swarm.cluster.subscribe(lambda _: problems.append(swarm.cluster.snapshot.manager_problem))
        counts = swarm.engine("manager-1").counters.requests
        before = counts["/networks"]
        await until(lambda: swarm.cluster.refresh() or counts["/networks"] > before + 1)
        assert swarm.switches == ["Switched to manager-2: manager-1 is cut off from the quorum."]
        assert not any(problems)


async def test_nothing_switches_when_all_managers_lose_and_regain_quorum(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(failover, "LAST_CHANCE", 60.0)
    async with swarm_of() as swarm:
        swarm.server.world.quorum = False
        swarm.cluster.refresh()
        await swarm.tried("manager-2")
        swarm.server.world.quorum = True
        await until(lambda: not swarm.cluster.snapshot.manager_problem)
        await until(lambda: not any(task.get_name().startswith("failover") for task in asyncio.all_tasks()))
        assert not swarm.switches


async def test_a_different_node_at_the_address_is_not_used() -> None:
    class Misrouted(Toys):
        def link(self, node: Node, cluster: LinkListener) -> ToyLink:
            return ToyLink(self._server, "manager-2" if node.hostname == "manager-3" else "manager-3")

    async with swarm_of(toys=Misrouted) as swarm:
        await swarm.engine("manager-1").hang_up()
        await swarm.tried("manager-2", "/info")
        assert not swarm.switches


async def test_a_manager_of_another_swarm_is_not_used_and_the_search_goes_on() -> None:
    async with swarm_of() as swarm:
        settings = swarm.server.world.cluster
        known, settings["ID"] = settings["ID"], "another"
        await swarm.engine("manager-1").hang_up()
        await swarm.tried("manager-2")
        assert (swarm.primary, swarm.cluster.snapshot.link.state) == ("manager-1", LinkState.STALE)
        settings["ID"] = known
        await until(lambda: swarm.primary == "manager-2")


async def test_a_manager_on_the_relay_service_gets_a_link_of_its_own() -> None:
    async with swarm_of(EVERYTHING) as swarm:
        await until(lambda: swarm.state("manager-2") is LinkState.LIVE)
        relayed = await swarm.cluster.engine_at(swarm.id("manager-2"))
        relayed.link.access_status = NodeAccessStatus(relay=RelayStatus())
        await swarm.engine("manager-1").hang_up()
        await until(lambda: swarm.primary == "manager-2")
        assert swarm.cluster.engine is not relayed
        await until(lambda: relayed._closed)


@pytest.mark.parametrize("option", ["failover", "connect_nodes"])
async def test_no_manager_is_contacted_if_it_is_turned_off(option: str) -> None:
    async with swarm_of(**{option: False}) as swarm:
        await swarm.engine("manager-1").hang_up()
        await until(lambda: swarm.cluster.snapshot.link.attempt > 1)
        assert not swarm.engine("manager-2").counters.total


async def test_the_search_never_prompts(tmp_path: Path) -> None:
    class Unasked:
        async def ask(self, question: object) -> None:
            asked.append(question)

    asked: list[object] = []
    async with swarm_of() as swarm, ssh_host(Rules(no_auth=True)) as host:
        # GIVEN a manager whose host key is unknown
        machines = Machines(questions=Unasked())
        config = SshConfig(home=tmp_path, file=tmp_path / "none", program="")
        mappings = {"manager-2": NodeMapping(host="127.0.0.1", port=host.port)}
        machines.resolver = TargetResolver(config, mappings=mappings, environ={})
        link = machines.quiet_link(swarm.cluster.snapshot.nodes[swarm.id("manager-2")], swarm.cluster)
        with pytest.raises(BackendError, match="key"):
            await link.open()
        assert not asked
        await machines.aclose()


async def test_the_engine_stops_reporting_no_quorum_after_an_election(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("backends.state.feed.schedule.PROBE_FIRST", 0.05)
    async with swarm_of(failover=False) as swarm:
        swarm.server.world.quorum = False
        swarm.cluster.refresh()
        await until(lambda: bool(swarm.cluster.snapshot.engine.swarm.error))
        swarm.server.world.quorum = True
        await until(lambda: not swarm.cluster.snapshot.engine.swarm.error, 25.0)  # sooner than the next regular poll
