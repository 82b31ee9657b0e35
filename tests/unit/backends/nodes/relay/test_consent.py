"""Which nodes switch from SSH to the relay service, and when. The tasks themselves are tested in the lab."""

from __future__ import annotations

import asyncio
import contextlib

import pytest
from msgspec.structs import replace

from backends.cluster.swarm import SwarmCluster
from backends.engine.client import SdkEngine
from backends.engine.contexts import EndpointSpec
from backends.model import Kind, LinkState, Node
from backends.model.access.relay_service import RelayPlan, RelayPolicy, RelayStatus, Route, ViaSwarm
from backends.model.access.status import NodeAccessStatus, SshObstacle, SshStep
from backends.model.api import Interest
from backends.nodes.relay.consent import Consent
from backends.nodes.relay.planning import RelayFailed, RouteFailed
from backends.nodes.relay.race import first_route
from backends.nodes.transport.base import transport_for
from backends.nodes.transport.local import SocketLink
from backends.util.errors import BackendError, PermissionRefused
from tests.fake import FakeServer
from tests.unit.backends.nodes.ssh.ssh_double import until


class Link(SocketLink):
    """Stands in for both kinds of link. Without a key, it waits at a prompt."""

    endpoint, is_up = "test://", True

    def __init__(self, world, node, listener=None):
        self._world, self._node, self._listener = world, node, listener
        self.access_status = NodeAccessStatus()

    async def open(self):
        if self._listener is not None and self._node.name not in self._world.with_key:
            self.access_status = NodeAccessStatus(obstacle=SshObstacle(SshStep.KEY, "no key"))
            self._listener.on_access_change()
            self._world.prompts.add(self._node.name)
            try:
                await asyncio.Future()
            finally:
                self._world.prompts.discard(self._node.name)
        self.socket_path = await self._world.server.engine_of(self._node.name)


class World:
    """Stands in for SSH logins, and for the start of relay tasks."""

    sudo, waiting = False, ()

    def __init__(self, server, mode):
        self.server, self.with_key, self.prompts = server, {"worker-1"}, set()
        self.started, self.failures, self.stalled = [], {}, {}
        engine = SdkEngine(transport_for(EndpointSpec(f"unix://{server.socket_path}")))
        policy, interest = RelayPolicy(mode, "Forbidden."), Interest(kinds=frozenset({Kind.NODE}))
        self.cluster = SwarmCluster(engine, logins=self, engine_for=SdkEngine, relay=policy, interest=interest)
        self.relay_service = self.cluster.relay_service
        self.relay_service.connect = self._connect

    def link(self, node, cluster):
        return Link(self, node, cluster)

    async def aclose(self):
        pass

    async def _connect(self, node_id, image, route, on_stall):
        node = self.cluster.snapshot.nodes[node_id]
        self.started.append((node.name, route))
        if route in self.stalled:
            on_stall()
            try:
                await self.stalled[route].wait()
            finally:
                del self.stalled[route]
        if failure := self.failures.get(route):
            raise failure
        await (link := Link(self, node)).open()
        return link, RelayStatus("up", route)

    def id(self, name):
        return next(node.id for node in self.cluster.snapshot.nodes.values() if node.name == name)

    async def agree(self, *names):
        self.relay_service.start(await self.relay_service.plan(map(self.id, names)))

    def relay(self, name):
        return self.cluster.access_status(self.id(name)).relay


@contextlib.asynccontextmanager
async def world(mode=ViaSwarm.ASK):
    async with FakeServer("demo") as server, asyncio.timeout(60):
        started = World(server, mode)
        try:
            await started.cluster.start()
            started.cluster.connect_all()
            await until(lambda: len(started.cluster.snapshot.links) > 3)
            await started.cluster.engine_at(started.id("worker-1"))
            if mode is not ViaSwarm.ALWAYS:
                await until(lambda: {"worker-2", "worker-3"} <= started.prompts)
            yield started
        finally:
            await started.cluster.aclose()


async def test_consent_covers_only_the_named_nodes_and_withdraws_their_prompts():
    async with world() as w:
        assert w.started == []
        await w.agree("worker-1", "worker-2")
        await w.cluster.engine_at(w.id("worker-2"))
        assert w.started == [("worker-2", Route.HOST)]
        assert w.relay_service.served == {w.id("worker-2")}
        assert "worker-2" not in w.prompts
        assert "worker-3" in w.prompts
        assert w.relay_service.covers("a node that joins later")


async def test_always_serves_the_nodes_without_ssh_until_it_is_ended():
    async with world(ViaSwarm.ALWAYS) as w:
        await w.cluster.engine_at(w.id("worker-2"))
        assert w.relay("worker-2").phase == "up"
        assert w.relay("worker-1") is None
        await w.relay_service.end()
        await until(lambda: "worker-2" in w.prompts)
        assert (w.relay_service.served, w.relay_service.automatic) == (frozenset(), False)
        assert w.cluster.snapshot.links[w.id("worker-1")].state is LinkState.LIVE


async def test_never_refuses_even_a_yes():
    async with world(ViaSwarm.NEVER) as w:
        with pytest.raises(PermissionRefused, match="Forbidden"):
            await w.agree("worker-2")
        with pytest.raises(BackendError):
            await w.relay_service.run_for(w.id("worker-2"))
        assert w.started == []


async def test_the_overlay_follows_the_host_network():
    async with world() as w:
        w.failures[Route.HOST] = RouteFailed()
        await w.agree("worker-2")
        await w.cluster.engine_at(w.id("worker-2"))
        assert [route for _, route in w.started] == [Route.HOST, Route.OVERLAY]


async def test_the_overlay_does_not_wait_for_a_stalled_host_network():
    async with world() as w:
        w.stalled[Route.HOST] = asyncio.Event()
        await w.agree("worker-2")
        await w.cluster.engine_at(w.id("worker-2"))
        assert (w.relay("worker-2").route, w.stalled) == (Route.OVERLAY, {})


@pytest.mark.parametrize("failure", [RouteFailed(), RelayFailed("could not run the relay task")])
async def test_a_stalled_host_network_may_still_win(failure):
    async with world() as w:
        w.stalled[Route.HOST], w.failures[Route.OVERLAY] = asyncio.Event(), failure
        await w.agree("worker-2")
        await until(lambda: len(w.started) == 2)
        w.stalled[Route.HOST].set()
        await w.cluster.engine_at(w.id("worker-2"))
        assert w.relay("worker-2").route is Route.HOST


async def test_of_two_routes_that_succeed_at_once_one_is_closed():
    closed = []

    async def attempt(route, on_stall):
        on_stall()
        if route is Route.HOST:
            await asyncio.sleep(0)
        return route

    winner = await first_route(tuple(Route), attempt, closed.append)
    await until(lambda: closed)
    assert sorted([winner, *closed]) == sorted(Route)


async def test_after_a_lasting_failure_ssh_is_possible_and_only_the_user_retries():
    async with world() as w:
        w.failures[Route.HOST] = RelayFailed("has no sshd", lasting=True)
        await w.agree("worker-2")
        with pytest.raises(BackendError, match="has no sshd"):
            await w.cluster.engine_at(w.id("worker-2"))
        await until(lambda: "worker-2" in w.prompts)
        assert (len(w.started), w.relay("worker-2").reason) == (1, "has no sshd")
        w.failures.clear()
        await w.cluster.try_again(w.id("worker-2"))
        await until(lambda: w.relay("worker-2").phase == "up")


async def test_no_image_is_pulled_that_the_dialog_did_not_name():
    async with world() as w:
        id = w.id("worker-2")
        told = RelayPlan(id, "pinned@sha256:0")

        async def plan(ids, prefer):
            return (replace(told, image="other:latest", may_pull=True),)

        w.relay_service._plan = plan
        w.relay_service.start([told])
        with pytest.raises(BackendError, match=r"needs an image pull that you have not approved \(other:latest\)"):
            await w.cluster.engine_at(id)
        assert w.started == []


async def test_ending_twice_at_once_leaves_the_node_usable():
    async with world() as w:
        for _ in range(2):
            await w.agree("worker-2")
            await w.cluster.engine_at(w.id("worker-2"))
            await asyncio.gather(w.relay_service.end(), w.relay_service.end())
            await until(lambda: "worker-2" in w.prompts)
        assert len(w.started) == 2


def test_consent_survives_a_reboot_and_a_second_yes_but_does_not_widen():
    pinned = RelayPlan("a", "db@sha256:0")
    consent = Consent(relay_image="small:1").adding([pinned], ["a", "b", "c"])

    def image(plan, last_id=""):
        return consent.image_for(plan, Node(id=plan.node_id, state="ready"), last_id)

    assert image(pinned, "sha256:1") == pinned.image
    assert image(replace(pinned, may_pull=True), "sha256:1") == "sha256:1"  # its tasks have moved away
    assert image(replace(pinned, may_pull=True)) == ""  # and it has been pruned
    assert image(RelayPlan("a", "small:1", may_pull=True)) == ""
    assert image(RelayPlan("later", "small:1", may_pull=True)) == "small:1"
    assert image(RelayPlan("later", "other:1", may_pull=True)) == ""
    consent = consent.adding([RelayPlan("tagged", "web:1", may_pull=True)], [])
    assert (
        image(RelayPlan("tagged", problem="has no known image to run the relay task from")) == "web:1"
    )  # its service was removed
    consent = consent.adding([RelayPlan("b", "x@sha256:1")], ["a", "b", "c", "later"])
    assert [consent.covers(id) for id in ("a", "b", "c", "later")] == [True, True, False, True]


async def test_a_second_caller_of_open_starts_no_second_task_and_ends_with_the_link():
    async with world() as w:
        links = [w.cluster.link(w.id(name)) for name in ("worker-2", "worker-3")]
        served, waiting = (asyncio.create_task(link.open()) for link in links)
        await w.agree("worker-2")
        await served
        assert w.started == [("worker-2", Route.HOST)]
        await w.cluster.remove(w.id("worker-3"))
        with pytest.raises(BackendError, match="closed"):
            await waiting
        assert "worker-3" not in w.prompts
