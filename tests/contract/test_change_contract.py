"""Changes over real HTTP: planning, sending, watching convergence, rechecking after a lost response."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass
from typing import Any

import pytest

from backends.change.cli.environment import CommandEnvironment
from backends.change.effects import RiskLevel
from backends.change.line import parse_line
from backends.change.plan import Plan, plan
from backends.change.request import Request
from backends.change.run.outcome import Outcome, OutcomeState
from backends.change.run.send import send
from backends.change.run.watch import watch_all, watches
from backends.change.service.convergence import Convergence, ConvergenceState, Watch
from backends.cluster.combined import EngineCluster
from backends.engine.client import SdkEngine
from backends.engine.contexts import EndpointSpec
from backends.engine.limits import Timeouts
from backends.model import Kind
from backends.model.api import Interest
from backends.nodes.transport.base import transport_for
from tests.fake import FakeServer

KINDS = frozenset({Kind.NODE, Kind.SERVICE, Kind.TASK, Kind.NETWORK, Kind.CONTAINER})
ENVIRONMENT = CommandEnvironment(environ={})


class FastClock:
    """Runs four times as fast, to shorten the five seconds for which a service is monitored."""

    def time(self) -> float:
        return time.time()

    def monotonic(self) -> float:
        return 4.0 * time.monotonic()

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds / 4.0)


async def perform(planned: Plan, engine: SdkEngine, **options: Any) -> Outcome:
    assert planned.compiled is not None
    return await send(planned.compiled, engine, **options)


@dataclass
class Bench:
    """A cluster on a simulated engine, and an engine of our own for what is sent."""

    server: FakeServer
    cluster: EngineCluster
    engine: SdkEngine

    async def plan(self, line: str) -> Plan:
        """The plan of a line."""
        request = parse_line(line)
        assert isinstance(request, Request), request
        planned = await plan(request, self.cluster.snapshot, self.engine, env=ENVIRONMENT)
        assert isinstance(planned, Plan), planned
        return planned

    async def do(self, line: str, **options: Any) -> Outcome:
        """Plans and sends a line."""
        return await perform(await self.plan(line), self.engine, reconnect=self.engine.connect, **options)

    async def to_end(self, line: str, **options: Any) -> Convergence:
        """Plans, sends and watches a line."""
        before = self.cluster.snapshot
        planned = await self.plan(line)
        outcome = await perform(planned, self.engine, **options)
        assert outcome.state is OutcomeState.DONE, outcome
        assert planned.compiled is not None
        (target,) = watches(outcome, planned.compiled, before)
        assert isinstance(target, Watch)
        self.cluster.watch(Interest(kinds=KINDS, services=frozenset({target.service_id})))
        updates = [update async for update in watch_all((target,), self.cluster, clock=FastClock(), limit=300.0)]
        return updates[-1][0]

    async def until(self, condition: Callable[[], bool], what: str) -> None:
        """Waits for a condition; fails after a deadline."""
        end = time.monotonic() + 60.0
        while not condition():
            if time.monotonic() > end:
                pytest.fail(f"timed out waiting for {what}")
            await asyncio.sleep(0.01)

    def spec(self, name: str) -> dict[str, Any]:
        """A service's spec as the engine stores it."""
        stored: dict[str, Any] = self.server.world.find("service", name)["Spec"]
        return stored


@pytest.fixture
async def bench(request: pytest.FixtureRequest) -> AsyncIterator[Bench]:
    api = getattr(request, "param", "")
    async with FakeServer("demo", api=api) as server, contextlib.AsyncExitStack() as stack:
        spec = EndpointSpec(f"unix://{server.socket_path}")
        engine = SdkEngine(transport_for(spec), timeouts=Timeouts(write=2.0, read=2.0))
        stack.push_async_callback(engine.aclose)
        await engine.connect()
        cluster = EngineCluster(SdkEngine(transport_for(spec)), interest=Interest(kinds=KINDS))
        stack.push_async_callback(cluster.aclose)
        await cluster.start()
        fixture = Bench(server, cluster, engine)
        await fixture.until(lambda: cluster.snapshot.listed.keys() >= KINDS, "the first listings")
        yield fixture


@pytest.mark.parametrize("bench", ["", "1.41"], indirect=True, ids=["newest API", "API 1.41"])
async def test_pasted_service_create_converges(bench: Bench) -> None:
    # GIVEN a network for it
    assert (await bench.do("docker network create -d overlay --attachable seednet")).state is OutcomeState.DONE
    await bench.until(lambda: any(n.name == "seednet" for n in bench.cluster.snapshot.networks.values()), "the network")
    # WHEN the tutorial's command is sent and watched
    convergence = await bench.to_end(
        "sudo docker service create --name seed1 --network seednet -p 8101:80 hshar/webapp"
    )
    # THEN it runs as specified
    assert convergence.progress is ConvergenceState.CONVERGED
    assert convergence.running == convergence.desired == 1
    spec = bench.spec("seed1")
    assert spec["EndpointSpec"]["Ports"][0]["PublishedPort"] == 8101
    network = next(n for n in bench.cluster.snapshot.networks.values() if n.name == "seednet")
    assert spec["TaskTemplate"]["Networks"][0]["Target"] == network.id


async def test_label_update_restarts_no_tasks(bench: Bench) -> None:
    # GIVEN a running service
    service = next(s for s in bench.cluster.snapshot.services.values() if s.name == "webapp1")

    def running() -> set[str]:
        return {t.id for t in bench.cluster.snapshot.tasks.values() if t.service_id == service.id and not t.is_over}

    before = running()
    # WHEN a label is added
    assert (await bench.plan("docker service update --label-add a=b webapp1")).risk_level is RiskLevel.NONE
    convergence = await bench.to_end("docker service update --label-add a=b webapp1")
    # THEN the same tasks run
    assert convergence.progress is ConvergenceState.CONVERGED
    assert running() == before
    assert bench.spec("webapp1")["Labels"]["a"] == "b"


async def test_scaling_up_and_down_converges(bench: Bench) -> None:
    # WHEN a service is scaled up and down
    up = await bench.to_end("docker service scale webapp1=5")
    down = await bench.to_end("docker service scale webapp1=2")
    # THEN both converge at their number
    assert (up.progress, up.running) == (ConvergenceState.CONVERGED, 5)
    assert (down.progress, down.running) == (ConvergenceState.CONVERGED, 2)


async def test_failed_rollout_reports_its_error_and_rolls_back(bench: Bench) -> None:
    # WHEN a service is updated to an image that does not exist
    convergence = await bench.to_end("docker service update --image nosuch/image:9 --no-resolve-image webapp1")
    # THEN it pauses, with the task's full error
    assert convergence.progress is ConvergenceState.PAUSED
    assert "nosuch/image:9" in convergence.message
    # WHEN it is rolled back
    convergence = await bench.to_end("docker service rollback webapp1")
    # THEN what ran before runs again
    assert convergence.progress is ConvergenceState.CONVERGED
    assert "nosuch" not in bench.spec("webapp1")["TaskTemplate"]["ContainerSpec"]["Image"]


async def test_automatic_rollback_counts_as_failure(bench: Bench) -> None:
    # WHEN the service's failure action is to roll back
    line = "docker service update --image nosuch/image:9 --no-resolve-image --update-failure-action rollback webapp1"
    convergence = await bench.to_end(line)
    # THEN the change is reported as rolled back
    assert convergence.progress is ConvergenceState.ROLLED_BACK


async def test_concurrent_update_conflicts_and_can_be_merged(bench: Bench) -> None:
    # GIVEN a plan, and another client that changes the service before it is sent
    planned = await bench.plan("docker service update --env-add MINE=1 webapp1")
    assert (await bench.do("docker service update --label-add theirs=2 webapp1")).state is OutcomeState.DONE
    # WHEN it is sent
    outcome = await perform(planned, bench.engine)
    # THEN it is a conflict
    assert outcome.state is OutcomeState.CONFLICT
    # WHEN both are sent together
    assert outcome.retry is not None
    assert (await send(outcome.retry, bench.engine)).state is OutcomeState.DONE
    # THEN neither is lost
    spec = bench.spec("webapp1")
    assert spec["Labels"]["theirs"] == "2"
    assert "MINE=1" in spec["TaskTemplate"]["ContainerSpec"]["Env"]


async def test_truncated_response_is_rechecked_and_not_resent(bench: Bench) -> None:
    # GIVEN an engine that truncates its response to a create
    planned = await bench.plan("docker service create -d --name once nginx:1.27")
    bench.server.faults.set("/services/create", "cut", times=1)
    # WHEN it is sent
    outcome = await perform(planned, bench.engine, reconnect=bench.engine.connect)
    # THEN at most one service exists, and the outcome matches
    named = [s for s in bench.server.world.services.values() if s["Spec"]["Name"] == "once"]
    assert len(named) <= 1
    assert outcome.state is (OutcomeState.DONE if named else OutcomeState.UNKNOWN)


async def test_engine_error_is_attributed_to_its_flag(bench: Bench) -> None:
    # GIVEN a port that is taken, which our own checks would refuse
    outcome = await bench.do("docker service create -d --name p2 -p 8001:80 nginx")
    # THEN the engine's error is attached to the flag
    assert outcome.state is OutcomeState.REFUSED
    assert outcome.finding is not None
    assert outcome.finding.flag == "publish"


async def test_drain_and_reactivate_a_node(bench: Bench) -> None:
    # GIVEN a worker with tasks
    node = next(n for n in bench.cluster.snapshot.nodes.values() if n.role == "worker" and n.takes_tasks)
    planned = await bench.plan(f"docker node update --availability drain {node.name}")
    assert planned.drain is not None
    # WHEN it is drained, and taken back
    assert (await bench.do(f"docker node update --availability drain {node.name}")).state is OutcomeState.DONE
    await bench.until(lambda: bench.cluster.snapshot.nodes[node.id].availability == "drain", "the drain")
    assert (await bench.do(f"docker node update --availability active {node.name}")).state is OutcomeState.DONE
    await bench.until(lambda: bench.cluster.snapshot.nodes[node.id].availability == "active", "the return")


async def test_connect_and_disconnect_a_container(bench: Bench) -> None:
    # GIVEN a bridge and a container of this node
    assert (await bench.do("docker network create --subnet 10.222.0.0/24 mine")).state is OutcomeState.DONE
    container = next(c for c in bench.cluster.snapshot.containers.values() if not c.service_id and c.state == "running")
    await bench.until(lambda: any(n.name == "mine" for n in bench.cluster.snapshot.networks.values()), "the network")
    # WHEN it is connected with an alias, and taken off again
    assert (await bench.do(f"docker network connect --alias db1 mine {container.name}")).state is OutcomeState.DONE
    await bench.until(
        lambda: any(a.network == "mine" for a in bench.cluster.snapshot.containers[container.id].networks),
        "the endpoint",
    )
    assert (await bench.do(f"docker network disconnect mine {container.name}")).state is OutcomeState.DONE
    # THEN the network can be removed
    await bench.until(
        lambda: not any(a.network == "mine" for a in bench.cluster.snapshot.containers[container.id].networks),
        "its end",
    )
    assert (await bench.do("docker network rm mine")).state is OutcomeState.DONE
