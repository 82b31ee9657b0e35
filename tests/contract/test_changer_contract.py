"""Changes from request to outcome over real HTTP, with the journal, through the API and the headless commands."""

from __future__ import annotations

import asyncio
import contextlib
import json
import subprocess
import time
from collections.abc import AsyncIterator, Callable, Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import pytest

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import FlagError
from backends.change.line import parse_line
from backends.change.request import Request
from backends.change.run.batch import prepare_all
from backends.change.run.bound import Prepared
from backends.change.run.changer import Changer
from backends.change.run.executor import Observer
from backends.change.run.following import follow_lost_response
from backends.change.run.journal import ChangeStatus, Journal
from backends.change.run.outcome import Outcome, OutcomeState
from backends.change.run.planned import PlannedChange
from backends.change.run.report import ChangeResult
from backends.change.run.watch import Goal, interest_for
from backends.cluster.combined import EngineCluster
from backends.engine.client import SdkEngine
from backends.engine.contexts import EndpointSpec
from backends.engine.limits import Timeouts
from backends.model import EMPTY, Key, Kind, Snapshot
from backends.model.api import Interest
from backends.nodes.transport.base import transport_for
from backends.util.errors import ReadOnly
from tests.applying import apply
from tests.fake import FakeServer, ThreadedFakeServer
from tests.in_process import run_in_process

ENVIRONMENT = CommandEnvironment(environ={})
SERVICES = frozenset({Kind.NODE, Kind.SERVICE})


class FastClock:
    """Runs four times as fast, to shorten the five seconds for which a service is monitored."""

    def time(self) -> float:
        return time.time()

    def monotonic(self) -> float:
        return 4.0 * time.monotonic()

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds / 4.0)


@dataclass
class StaleCluster:
    """A cluster whose feed has stopped at one snapshot."""

    cluster: EngineCluster
    snapshot: Snapshot

    def __getattr__(self, name):
        return getattr(self.cluster, name)


@dataclass
class ChangerHarness:
    """A changer on a simulated swarm, of which only nodes and services are listed."""

    server: FakeServer
    cluster: EngineCluster
    changer: Changer
    path: Path

    async def prepare(self, line: str) -> Prepared:
        prepared = await self.try_prepare(line)
        assert isinstance(prepared, Prepared), prepared
        return prepared

    async def try_prepare(self, line: str) -> Prepared | tuple[FlagError, ...]:
        request = parse_line(line)
        assert isinstance(request, Request), request
        return await self.changer.prepare(request, ENVIRONMENT, expected=())

    async def do(self, line: str) -> tuple[ChangeResult, list[str]]:
        progress: list[str] = []

        def on_accepted(_: Outcome, goals: tuple[Goal, ...]) -> None:
            self.cluster.watch(interest_for(goals))

        async with asyncio.timeout(90):
            return await apply(
                self.changer, await self.prepare(line), progress.append, on_accepted=on_accepted
            ), progress

    def spec(self, name: str) -> dict[str, Any]:
        stored: dict[str, Any] = self.server.world.find("service", name)["Spec"]
        return stored

    async def until(self, condition: Callable[[], bool]) -> None:
        async with asyncio.timeout(60):
            while not condition():
                await asyncio.sleep(0.01)


@pytest.fixture
async def harness(tmp_path: Path) -> AsyncIterator[ChangerHarness]:
    async with FakeServer("demo") as server, contextlib.AsyncExitStack() as stack:
        engine = SdkEngine(
            transport_for(EndpointSpec(f"unix://{server.socket_path}")), timeouts=Timeouts(write=2.0, read=2.0)
        )
        cluster = EngineCluster(engine, interest=Interest(kinds=SERVICES))
        stack.push_async_callback(cluster.aclose)
        await cluster.start()
        path = tmp_path / "journal.jsonl"
        fixture = ChangerHarness(server, cluster, Changer(cluster, Journal(path), "prod", clock=FastClock()), path)
        await fixture.until(lambda: cluster.snapshot.listed.keys() >= SERVICES)
        yield fixture


async def test_plan_uses_freshly_read_state(harness: ChangerHarness) -> None:
    # GIVEN a cluster that never listed its tasks
    assert Kind.TASK not in harness.cluster.snapshot.listed
    # WHEN a drain is planned
    prepared = await harness.prepare("docker node update --availability drain worker-1")
    # THEN it knows which tasks move, which data stays behind, and the capacity
    drain = prepared.plan.drain
    assert drain is not None
    assert drain.tasks_listed
    assert any(moved.leaves_data for moved in drain.moved)
    assert drain.memory > 0
    assert {"quorum", "memory", "addresses", "undo"} <= {label for label, _ in prepared.plan.facts}
    # and the session's snapshot is unaffected
    assert Kind.TASK not in harness.cluster.snapshot.listed


async def test_plan_uses_the_current_engine_role(harness: ChangerHarness) -> None:
    def with_stale_snapshot(snapshot):
        return replace(harness.changer, cluster=StaleCluster(harness.cluster, snapshot))

    # GIVEN a manager that was locked after the last snapshot
    info, unlocked = harness.server.api.host.info, harness.cluster.snapshot
    info["Swarm"] = {"LocalNodeState": "locked", "ControlAvailable": False, "NodeID": ""}
    locked = replace(EMPTY, engine=await harness.cluster.engine.info())
    # WHEN it is unlocked THEN the plan does not fail on the swarm's listings
    environment = replace(ENVIRONMENT, read_input=harness.server.world.unlock_key.encode)
    changer = with_stale_snapshot(unlocked)
    outcome = await changer.submit(await changer.prepare(parse_line("docker swarm unlock"), environment, expected=()))
    assert outcome.state is OutcomeState.DONE
    # WHEN a drain is planned before the next snapshot THEN it knows the tasks that move
    drain = parse_line("docker node update --availability drain worker-1")
    assert (await with_stale_snapshot(locked).prepare(drain, ENVIRONMENT, expected=())).plan.drain.moved


async def test_change_is_followed_to_convergence_and_journaled(harness: ChangerHarness) -> None:
    # WHEN a service is scaled
    end, progress = await harness.do("docker service scale webapp1=5")
    # THEN it has converged, and the last progress message shows all tasks running
    assert (end.status, end.outcome.state) == (ChangeStatus.DONE, OutcomeState.DONE)
    assert end.message.startswith("webapp1 scaled from 3 to 5 in ")
    assert progress[-1].startswith("5 of 5 running")
    # and the journal records it when sent, accepted and done
    rows = [json.loads(row) for row in harness.path.read_text().splitlines()]
    assert [row["outcome"] for row in rows] == ["sent", "taken", "done"]
    assert len({row["id"] for row in rows}) == 1
    (entry,) = harness.changer.journal.tail()
    assert (entry.context, entry.line, entry.what) == ("prod", "docker service scale webapp1=5", "service webapp1")
    assert entry.undo == "docker service scale webapp1=3"
    assert entry.told == ("Starts 2 more tasks of webapp1, 3 → 5; nothing restarts.",)
    assert entry.sent[-1].startswith("POST /services/")


async def test_outcome_is_unknown_until_quorum_returns(harness: ChangerHarness) -> None:
    # GIVEN managers that lose quorum while committing a change
    service = harness.server.world.find("service", "webapp1")["ID"]
    harness.server.faults.set(f"/services/{service}/update", "undecided", times=1)
    prepared = await harness.prepare("docker service scale webapp1=4")
    # WHEN the engine responds that there is no leader
    outcome = await harness.changer.submit(prepared)
    # THEN that is no refusal, neither here nor in the journal
    assert (outcome.state, harness.changer.journal.tail()[-1].outcome) == (OutcomeState.UNKNOWN, ChangeStatus.UNKNOWN)
    assert "lost their leader" in outcome.message
    # and when quorum returns and commits it, the recheck finds it done without resending
    harness.server.world.quorum = True
    observer = Observer.of(lambda _: None, lambda _, goals: harness.cluster.watch(interest_for(goals)))
    end = await follow_lost_response(harness.changer, prepared, outcome, observer)
    assert end is not None
    assert end.ok
    assert harness.changer.journal.tail()[-1].outcome == ChangeStatus.DONE
    assert harness.server.counters.requests["/services/{id}/update"] == 1


async def test_old_tasks_are_not_mistaken_for_new_ones(harness: ChangerHarness) -> None:
    # GIVEN a service whose tasks were never listed here WHEN it is updated to an image that does not exist
    end, _ = await harness.do("docker service update --image nosuch/image:9 --no-resolve-image webapp1")
    # THEN that is a failure, with the engine's reason
    assert end.status is ChangeStatus.FAILING
    assert "nosuch/image:9" in end.message
    assert harness.changer.journal.tail()[-1].outcome == ChangeStatus.FAILING


async def test_drain_waits_until_the_node_is_empty(harness: ChangerHarness) -> None:
    # WHEN a node is drained
    end, _ = await harness.do("docker node update --availability drain worker-2")
    # THEN nothing of it runs any more
    assert end.message.startswith("worker-2 drained in ")
    node = harness.server.world.find("node", "worker-2")
    left = [
        task
        for task in harness.server.world.tasks.values()
        if task.get("NodeID") == node["ID"] and task["Status"]["State"] == "running"
    ]
    assert left == []


async def test_detached_change_does_not_wait(harness: ChangerHarness) -> None:
    # WHEN a service is created with -d and a secret
    end, progress = await harness.do("docker service create -d --name quick -e API_TOKEN=hush nginx:1.27")
    # THEN it is done at once, and the secret is nowhere written
    assert (end.status, end.message, progress) == (ChangeStatus.ACCEPTED, "quick created; not watched (--detach)", [])
    assert "hush" not in harness.path.read_text()
    assert harness.spec("quick")["TaskTemplate"]["ContainerSpec"]["Env"] == ["API_TOKEN=hush"]


async def test_conflicting_update_can_be_merged(harness: ChangerHarness) -> None:
    # GIVEN a plan, and another client that changes the same service
    mine = await harness.prepare("docker service update --label-add mine=1 webapp1")
    await harness.do("docker service update --label-add theirs=2 webapp1")
    # WHEN it is sent
    outcome = await harness.changer.submit(mine)
    # THEN nothing is overwritten, and the journal records the conflict
    assert outcome.state is OutcomeState.CONFLICT
    assert harness.changer.journal.tail()[-1].outcome == ChangeStatus.CONFLICT
    assert outcome.retry is not None
    # WHEN both are planned together
    both = await harness.changer.prepare_merged(outcome.retry)
    # THEN the plan shows only our addition
    assert [value.label for value in both.plan.values] == ["label mine"]
    assert (await harness.changer.submit(both)).state is OutcomeState.DONE
    assert harness.spec("webapp1")["Labels"].items() >= {"mine": "1", "theirs": "2"}.items()


async def test_multi_service_conflict_offers_no_retry(harness: ChangerHarness) -> None:
    prepared = await harness.prepare("docker service scale -d webapp1=4 mysql=2")
    await harness.do("docker service update -d --label-add x=1 webapp1")
    outcome = await harness.changer.submit(prepared)
    assert (outcome.state, outcome.retry) == (OutcomeState.CONFLICT, None)


async def test_force_does_not_remove_an_object_created_after_the_plan(harness: ChangerHarness) -> None:
    prepared = await harness.prepare("docker rm -f later")
    await harness.do("docker run -d --name later nginx:1.27")
    assert (await harness.changer.submit(prepared)).state is OutcomeState.DONE
    assert "later" in {container.name for container in await harness.cluster.engine.list(Kind.CONTAINER)}


async def test_read_only_session_refuses_changes(harness: ChangerHarness) -> None:
    # GIVEN a read-only session
    harness.changer = replace(harness.changer, readonly=True)
    prepared = await harness.prepare("docker service rm webapp1")
    # WHEN it tries, THEN nothing is sent
    with pytest.raises(ReadOnly):
        await harness.changer.submit(prepared)
    assert harness.spec("webapp1")


async def test_invalid_change_is_not_sent(harness: ChangerHarness) -> None:
    # GIVEN a port that is taken, as found by our own checks
    prepared = await harness.prepare("docker service create --name p2 -p 8001:80 nginx")
    outcome = await harness.changer.submit(prepared)
    # THEN it is refused here, at its flag
    assert outcome.state is OutcomeState.REFUSED
    assert outcome.finding is not None
    assert outcome.finding.flag == "publish"
    # and what the CLI refuses before sending has no plan at all
    errors = await harness.try_prepare("docker service create --secret nosuch nginx")
    assert isinstance(errors, tuple)
    assert errors[0].flag == "secret"


async def test_unnamed_service_is_undone_by_id(harness: ChangerHarness) -> None:
    # WHEN a service is created without a name
    end, _ = await harness.do("docker service create nginx:1.27")
    assert end.ok, end
    # THEN the journal can undo it
    assert harness.changer.journal.tail()[-1].undo == f"docker service rm {end.outcome.ids[0]}"


# -- the right object, or none ------------------------------------------------------------------------------------


async def recreate_service(harness: ChangerHarness, name: str) -> str:
    """Removes and recreates a service, as a redeploy would; returns its new ID."""
    spec = harness.spec(name)
    await harness.cluster.engine.call("DELETE", f"/services/{name}")
    await harness.cluster.engine.call("POST", "/services/create", body=spec)
    return str(harness.server.world.find("service", name)["ID"])


@pytest.mark.parametrize("line", ["rm", "scale", "update --force", "rollback"])
async def test_service_recreated_after_the_plan_is_untouched(harness: ChangerHarness, line: str) -> None:
    # GIVEN a plan, and a redeploy after it
    await harness.do("docker service update --label-add a=1 webapp1")
    prepared = await harness.prepare(f"docker service {line} webapp1{'=1' if line == 'scale' else ''}")
    new = await recreate_service(harness, "webapp1")
    before = dict(harness.server.world.find("service", new)["Version"])
    # WHEN it is confirmed
    outcome = await harness.changer.submit(prepared)
    # THEN the new service is unchanged, and the message explains why
    assert outcome.state is OutcomeState.REFUSED
    assert outcome.message.startswith("webapp1 was removed ")
    assert outcome.message.endswith("in the meantime; nothing was sent.")
    assert harness.server.world.find("service", "webapp1")["ID"] == new
    assert harness.server.world.find("service", new)["Version"] == before


async def test_name_resolving_to_another_object_is_refused(harness: ChangerHarness) -> None:
    # GIVEN a service under the cursor
    request = parse_line("docker service rm webapp1")
    assert isinstance(request, Request)
    expected = {Key(Kind.SERVICE, str(harness.server.world.find("service", "webapp1")["ID"]))}
    assert isinstance(await harness.changer.prepare(request, ENVIRONMENT, expected=expected), Prepared)
    # WHEN it is recreated THEN there is no plan
    await recreate_service(harness, "webapp1")
    (error,) = await harness.changer.prepare(request, ENVIRONMENT, expected=expected)  # type: ignore[misc]
    assert error.message == "webapp1 was removed and recreated in the meantime; nothing was sent."
    # WHEN it is gone, THEN neither
    await harness.cluster.engine.call("DELETE", "/services/webapp1")
    (error,) = await harness.changer.prepare(request, ENVIRONMENT, expected=expected)  # type: ignore[misc]
    assert error.message == "webapp1 was removed in the meantime; nothing was sent."


async def test_multi_remove_skips_and_reports_a_recreated_service(harness: ChangerHarness) -> None:
    # GIVEN a plan for two services, of which one is recreated
    prepared = await harness.prepare("docker service rm webapp1 mysql")
    new = await recreate_service(harness, "webapp1")
    # WHEN it is confirmed, THEN only the other one goes
    outcome = await harness.changer.submit(prepared)
    assert outcome.message.startswith("1 of 2 done; failed: webapp1 was removed ")
    names = {service["Spec"]["Name"]: service["ID"] for service in harness.server.world.services.values()}
    assert names["webapp1"] == new
    assert "mysql" not in names


async def test_batch_has_one_plan_and_stops_at_first_failure(harness: ChangerHarness) -> None:
    # GIVEN three updates, of which the second one's service is recreated
    names = ("shop_api", "webapp1", "mysql")
    requests = [parse_line(f"docker service update --label-add a=1 {name}") for name in names]
    batch = await prepare_all(
        harness.changer, [request for request in requests if isinstance(request, Request)], expected=()
    )
    assert isinstance(batch, PlannedChange)
    # THEN one plan covers all, and explains what happens after a failure
    assert batch.whole.plan.title == "Update 3 services"
    assert "after a failure the rest are skipped" in batch.whole.plan.message
    assert batch.whole.plan.redacted_command.count(" && ") == 2
    assert len(batch.whole.keys) == 3
    await recreate_service(harness, "webapp1")
    # WHEN they are done
    progress: list[str] = []
    async with asyncio.timeout(60):
        result = await batch.execute(Observer.of(progress.append))
    # THEN the first two have results, and the third was not started
    assert not result.ok
    summary = result.message
    assert summary.startswith("shop_api updated")
    assert "webapp1 was removed " in summary
    assert summary.endswith("mysql was not changed.")
    assert "a" not in harness.spec("mysql").get("Labels", {})
    assert harness.spec("shop_api")["Labels"]["a"] == "1"


async def test_container_is_connected_by_id(harness: ChangerHarness) -> None:
    # GIVEN a container that is replaced by another of its name after the plan
    engine = harness.cluster.engine
    network = await engine.call("POST", "/networks/create", body={"Name": "plain", "Driver": "bridge"})
    assert isinstance(network, dict)
    host = harness.server.world.hosts[next(iter(harness.server.world.hosts))]
    old = next(candidate for candidate in host.containers.values() if candidate["State"]["Running"])
    name = str(old["Name"]).removeprefix("/")
    prepared = await harness.prepare(f"docker network connect plain {name}")
    assert prepared.plan.steps[-1].body["Container"] == name  # type: ignore[index, call-overload]
    assert Key(Kind.CONTAINER, old["Id"]) in prepared.keys
    old["Name"] = "/another"
    # WHEN it is confirmed, THEN the one that was planned for is connected, whatever it is called
    assert (await harness.changer.submit(prepared)).state is OutcomeState.DONE
    assert "plain" in old["NetworkSettings"]["Networks"]


# -- headless ----------------------------------------------------------------------------------------------------


@pytest.fixture
def swarm() -> Iterator[str]:
    with ThreadedFakeServer("demo") as server:
        yield f"unix://{server.socket_path}"


def _run(url: str, tmp_path: Path, *args: str) -> subprocess.CompletedProcess[str]:
    return run_in_process("-H", url, *args, environment={"XDG_STATE_HOME": str(tmp_path / "state")})


def test_do_exit_codes(swarm: str, tmp_path: Path) -> None:
    # WHEN a change converges THEN the exit code is 0, and the outcome is printed
    done = _run(swarm, tmp_path, "do", "--", "docker", "service", "scale", "webapp1=4")
    assert (done.returncode, done.stdout.partition(" in ")[0]) == (0, "webapp1 scaled from 3 to 4"), done
    # a failure exits with 1 and its reason
    broken = ("service", "update", "--image", "nosuch/image:9", "--no-resolve-image", "webapp1")
    failed = _run(swarm, tmp_path, "do", "--yes", "--json", "--", "docker", *broken)
    assert failed.returncode == 1, failed
    report = json.loads(failed.stdout)
    assert report["outcome"] == "failing"
    assert "nosuch/image:9" in report["text"]
    # detached it is 0 at once
    detached = _run(swarm, tmp_path, "do", "--yes", "--", "docker", "service", "update", "-d", "--force", "webapp1")
    assert (detached.returncode, detached.stdout) == (0, "webapp1 updated; not watched (--detach)\n")
    # no terminal to confirm on: 2, and nothing is sent
    unconfirmed = _run(swarm, tmp_path, "do", "--", "docker", "service", "rm", "webapp1")
    assert (unconfirmed.returncode, unconfirmed.stdout) == (2, "")
    assert "use --yes" in unconfirmed.stderr
    # --yes does not confirm a fatal change
    fatal = _run(swarm, tmp_path, "do", "--yes", "--", "docker", "node", "demote", *(f"manager-{i}" for i in (1, 2, 3)))
    assert fatal.returncode == 2
    assert "it needs --confirm demote" in fatal.stderr
    # an impossible change exits with 1, an invalid command with 2 and the error position
    taken = _run(swarm, tmp_path, "do", "--", "docker", "service", "create", "-p", "8001:80", "nginx")
    assert taken.returncode == 1
    wrong = _run(swarm, tmp_path, "do", "--", "docker", "service", "scale", "webapp1=x")
    assert wrong.returncode == 2
    assert "^^^" in wrong.stderr
    # and a read-only session refuses
    refused = _run(swarm, tmp_path, "--readonly", "do", "--", "docker", "service", "scale", "webapp1=9")
    assert refused.returncode != 0
    # THEN the journal has the requested changes
    rows = [json.loads(row) for row in (tmp_path / "state/dnet-tui/journal.jsonl").read_text().splitlines()]
    assert [row["outcome"] for row in rows][:3] == ["sent", "taken", "done"]
    assert {row["outcome"] for row in rows} >= {"failing", "cancelled"}


def test_do_without_a_journal_requires_the_option(swarm: str, tmp_path: Path) -> None:
    # GIVEN a state folder that cannot be made
    (tmp_path / "state").write_text("")
    line = ("--", "docker", "service", "scale", "-d", "webapp1=6")
    # WHEN there is no terminal THEN nothing is sent, even with --yes, and the option is suggested
    refused = _run(swarm, tmp_path, "do", "--yes", *line)
    assert (refused.returncode, refused.stdout) == (1, "")
    assert str(tmp_path / "state") in refused.stderr
    assert "Nothing was sent; --without-journal sends it anyway." in refused.stderr
    # and a change that needs confirmation is refused too
    unconfirmed = _run(swarm, tmp_path, "do", "--", "docker", "service", "rm", "webapp1")
    assert unconfirmed.returncode == 2
    assert "use --yes" in unconfirmed.stderr
    # WHEN the option is given THEN the change is applied, with a warning
    done = _run(swarm, tmp_path, "do", "--without-journal", *line)
    assert done.returncode == 0, done
    assert "This change is not recorded in the journal." in done.stderr


def test_plan_prints_effects_and_changes_nothing(swarm: str, tmp_path: Path) -> None:
    # WHEN a drain is planned
    shown = _run(swarm, tmp_path, "plan", "--", "docker", "node", "update", "--availability", "drain", "worker-1")
    # THEN it lists moved tasks, data left behind, capacity, the undo and the equivalent command
    assert shown.returncode == 0
    for args in ("The swarm stops", "starts without it", "  moves      mysql", "  memory", "  undo", "  command"):
        assert args in shown.stdout, args
    # and as JSON the exact requests
    as_json = _run(swarm, tmp_path, "plan", "--json", "--", "docker", "service", "scale", "webapp1=9")
    assert [step["method"] for step in json.loads(as_json.stdout)] == ["GET", "POST"]
    assert not (tmp_path / "state/dnet-tui/journal.jsonl").exists()
