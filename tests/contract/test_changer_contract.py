"""Changes from request to outcome on an engine behind real HTTP, with the journal; and the same headless."""

from __future__ import annotations

import asyncio
import contextlib
import json
import subprocess
import sys
import time
from collections.abc import AsyncIterator, Callable, Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import pytest

from backends.api import Interest
from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import FlagError
from backends.change.line import parse_line
from backends.change.request import Request
from backends.change.run.batch import Batch, prepare_all
from backends.change.run.changer import Changer, Prepared
from backends.change.run.journal import Ending, Journal
from backends.change.run.outcome import Outcome, OutcomeState
from backends.change.run.report import ChangeResult
from backends.change.run.watch import Goal, interest_for
from backends.cluster import EngineCluster
from backends.contexts import EndpointSpec
from backends.engine.client import SdkEngine
from backends.engine.limits import Timeouts
from backends.errors import ReadOnly
from backends.fake import FakeServer, ThreadedFakeServer
from backends.model import EMPTY, Key, Kind, Snapshot
from backends.transport.base import transport_for

AROUND = CommandEnvironment(environ={})
SERVICES = frozenset({Kind.NODE, Kind.SERVICE})


class Hurried:
    """A clock that goes four times as fast, so that nobody waits for the five seconds that a service is watched."""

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
class Desk:
    """A changer on a simulated swarm, of which only nodes and services are listed."""

    server: FakeServer
    cluster: EngineCluster
    changer: Changer
    path: Path

    async def prepare(self, line: str) -> Prepared:
        found = await self.asked(line)
        assert isinstance(found, Prepared), found
        return found

    async def asked(self, line: str) -> Prepared | tuple[FlagError, ...]:
        request = parse_line(line)
        assert isinstance(request, Request), request
        return await self.changer.prepare(request, AROUND, expected=())

    async def do(self, line: str) -> tuple[ChangeResult, list[str]]:
        heard: list[str] = []

        def taken(_: Outcome, goals: tuple[Goal, ...]) -> None:
            self.cluster.watch(interest_for(goals))

        async with asyncio.timeout(90):
            return await self.changer.apply(await self.prepare(line), heard.append, on_accepted=taken), heard

    def spec(self, name: str) -> dict[str, Any]:
        found: dict[str, Any] = self.server.world.find("service", name)["Spec"]
        return found

    async def until(self, condition: Callable[[], bool]) -> None:
        async with asyncio.timeout(60):
            while not condition():
                await asyncio.sleep(0.01)


@pytest.fixture
async def desk(tmp_path: Path) -> AsyncIterator[Desk]:
    async with FakeServer("demo") as server, contextlib.AsyncExitStack() as stack:
        engine = SdkEngine(
            transport_for(EndpointSpec(f"unix://{server.socket_path}")), timeouts=Timeouts(write=2.0, read=2.0)
        )
        cluster = EngineCluster(engine, interest=Interest(kinds=SERVICES))
        stack.push_async_callback(cluster.aclose)
        await cluster.start()
        path = tmp_path / "journal.jsonl"
        made = Desk(server, cluster, Changer(cluster, Journal(path), "prod", clock=Hurried()), path)
        await made.until(lambda: cluster.snapshot.listed.keys() >= SERVICES)
        yield made


async def test_a_plan_stands_on_what_is_read_anew(desk: Desk) -> None:
    # GIVEN a cluster that never listed its tasks
    assert Kind.TASK not in desk.cluster.snapshot.listed
    # WHEN a drain is planned
    found = await desk.prepare("docker node update --availability drain worker-1")
    # THEN it knows what moves, what stays behind, and what room there is
    drain = found.plan.drain
    assert drain is not None
    assert drain.tasks_listed
    assert any(moved.leaves_data for moved in drain.moved)
    assert drain.memory > 0
    assert {"quorum", "memory", "addresses", "undo"} <= {word for word, _ in found.plan.facts}
    # and what the session shows is not touched by that
    assert Kind.TASK not in desk.cluster.snapshot.listed


async def test_a_plan_uses_the_role_that_the_engine_has_now(desk: Desk) -> None:
    def remembering(snapshot):
        return replace(desk.changer, cluster=StaleCluster(desk.cluster, snapshot))

    # GIVEN a manager that was locked after the last snapshot
    info, unlocked = desk.server.api.host.info, desk.cluster.snapshot
    info["Swarm"] = {"LocalNodeState": "locked", "ControlAvailable": False, "NodeID": ""}
    locked = replace(EMPTY, engine=await desk.cluster.engine.info())
    # WHEN it is unlocked THEN the plan does not fail on the swarm's listings
    around = replace(AROUND, read_input=desk.server.world.unlock_key.encode)
    changer = remembering(unlocked)
    outcome = await changer.submit(await changer.prepare(parse_line("docker swarm unlock"), around, expected=()))
    assert outcome.state is OutcomeState.DONE
    # WHEN a drain is planned before the next snapshot THEN it knows the tasks that move
    drain = parse_line("docker node update --availability drain worker-1")
    assert (await remembering(locked).prepare(drain, AROUND, expected=())).plan.drain.moved


async def test_a_change_is_followed_to_its_end_and_written_down(desk: Desk) -> None:
    # WHEN a service is scaled
    end, heard = await desk.do("docker service scale webapp1=5")
    # THEN it has converged, and what was said on the way ends with all running
    assert (end.ending, end.outcome.state) == (Ending.DONE, OutcomeState.DONE)
    assert end.message.startswith("webapp1 scaled from 3 to 5 in ")
    assert heard[-1].startswith("5 of 5 running")
    # and the journal has it before, when it was taken, and at its end
    rows = [json.loads(row) for row in desk.path.read_text().splitlines()]
    assert [row["outcome"] for row in rows] == ["sent", "taken", "done"]
    assert len({row["id"] for row in rows}) == 1
    (entry,) = desk.changer.journal.tail()
    assert (entry.context, entry.line, entry.what) == ("prod", "docker service scale webapp1=5", "service webapp1")
    assert entry.undo == "docker service scale webapp1=3"
    assert entry.told == ("Starts 2 more tasks of webapp1, 3 → 5; nothing restarts.",)
    assert entry.sent[-1].startswith("POST /services/")


async def test_what_the_managers_had_not_agreed_on_is_not_known_until_they_do(desk: Desk) -> None:
    # GIVEN managers that lose their majority while a change is before them
    service = desk.server.world.find("service", "webapp1")["ID"]
    desk.server.faults.set(f"/services/{service}/update", "undecided", times=1)
    prepared = await desk.prepare("docker service scale webapp1=4")
    # WHEN the engine answers that there is no leader any more
    outcome = await desk.changer.submit(prepared)
    # THEN that is no refusal, neither here nor in the journal
    assert (outcome.state, desk.changer.journal.tail()[-1].outcome) == (OutcomeState.UNKNOWN, Ending.UNKNOWN)
    assert "lost their leader" in outcome.message
    # and when the majority is back and does it, it is found done, and was sent once
    desk.server.world.quorum = True
    end = await desk.changer.recheck(
        prepared, outcome, lambda _: None, on_accepted=lambda _, goals: desk.cluster.watch(interest_for(goals))
    )
    assert end is not None
    assert end.ok
    assert desk.changer.journal.tail()[-1].outcome == Ending.DONE
    assert desk.server.counters.requests["/services/{id}/update"] == 1


async def test_old_tasks_are_not_taken_for_new_ones(desk: Desk) -> None:
    # GIVEN a service whose tasks were never listed here WHEN it is updated to an image that nobody has
    end, _ = await desk.do("docker service update --image nosuch/image:9 --no-resolve-image webapp1")
    # THEN that is a failure, with the engine's reason
    assert end.ending is Ending.FAILING
    assert "nosuch/image:9" in end.message
    assert desk.changer.journal.tail()[-1].outcome == Ending.FAILING


async def test_a_drained_node_is_waited_for_until_it_is_empty(desk: Desk) -> None:
    # WHEN a node is drained
    end, _ = await desk.do("docker node update --availability drain worker-2")
    # THEN nothing of it runs any more
    assert end.message.startswith("worker-2 drained in ")
    node = desk.server.world.find("node", "worker-2")
    left = [
        task
        for task in desk.server.world.tasks.values()
        if task.get("NodeID") == node["ID"] and task["Status"]["State"] == "running"
    ]
    assert left == []


async def test_what_is_sent_detached_is_not_waited_for(desk: Desk) -> None:
    # WHEN a service is created with -d and a secret
    end, heard = await desk.do("docker service create -d --name quick -e API_TOKEN=hush nginx:1.27")
    # THEN it is done at once, and the secret is nowhere written
    assert (end.ending, end.message, heard) == (Ending.DONE, "quick created", [])
    assert "hush" not in desk.path.read_text()
    assert desk.spec("quick")["TaskTemplate"]["ContainerSpec"]["Env"] == ["API_TOKEN=hush"]


async def test_what_somebody_else_changed_is_sent_together_after_it_was_seen(desk: Desk) -> None:
    # GIVEN a plan, and somebody who changes the same service
    mine = await desk.prepare("docker service update --label-add mine=1 webapp1")
    await desk.do("docker service update --label-add theirs=2 webapp1")
    # WHEN it is sent
    outcome = await desk.changer.submit(mine)
    # THEN nothing was sent over it, and the journal says so
    assert outcome.state is OutcomeState.CONFLICT
    assert desk.changer.journal.tail()[-1].outcome == Ending.CONFLICT
    assert outcome.retry is not None
    # WHEN both are planned together
    both = await desk.changer.prepare_merged(outcome.retry)
    # THEN the plan tells what comes to theirs
    assert [value.what for value in both.plan.values] == ["label mine"]
    assert (await desk.changer.submit(both)).state is OutcomeState.DONE
    assert desk.spec("webapp1")["Labels"].items() >= {"mine": "1", "theirs": "2"}.items()


async def test_a_conflict_among_several_services_offers_no_retry_of_one(desk: Desk) -> None:
    prepared = await desk.prepare("docker service scale -d webapp1=4 mysql=2")
    await desk.do("docker service update -d --label-add x=1 webapp1")
    outcome = await desk.changer.submit(prepared)
    assert (outcome.state, outcome.retry) == (OutcomeState.CONFLICT, None)


async def test_force_does_not_remove_what_was_missing_in_the_plan(desk: Desk) -> None:
    prepared = await desk.prepare("docker rm -f later")
    await desk.do("docker run -d --name later nginx:1.27")
    assert (await desk.changer.submit(prepared)).state is OutcomeState.DONE
    assert "later" in {container.name for container in await desk.cluster.engine.list(Kind.CONTAINER)}


async def test_a_read_only_session_refuses_what_changes_something(desk: Desk) -> None:
    # GIVEN a session that may only look
    desk.changer = replace(desk.changer, readonly=True)
    found = await desk.prepare("docker service rm webapp1")
    # WHEN it tries, THEN nothing is sent
    with pytest.raises(ReadOnly):
        await desk.changer.submit(found)
    assert desk.spec("webapp1")


async def test_what_cannot_work_is_not_sent(desk: Desk) -> None:
    # GIVEN a port that is taken, as found by our own checks
    found = await desk.prepare("docker service create --name p2 -p 8001:80 nginx")
    outcome = await desk.changer.submit(found)
    # THEN it is refused here, at its flag
    assert outcome.state is OutcomeState.REFUSED
    assert outcome.finding is not None
    assert outcome.finding.flag == "publish"
    # and what the CLI refuses before sending has no plan at all
    errors = await desk.asked("docker service create --secret nosuch nginx")
    assert isinstance(errors, tuple)
    assert errors[0].flag == "secret"


async def test_a_service_without_a_name_is_taken_back_by_its_id(desk: Desk) -> None:
    # WHEN a service is created without a name
    end, _ = await desk.do("docker service create nginx:1.27")
    assert end.ok, end
    # THEN the journal can take it back
    assert desk.changer.journal.tail()[-1].undo == f"docker service rm {end.outcome.ids[0]}"


# -- the right object, or none ------------------------------------------------------------------------------------


async def made_anew(desk: Desk, name: str) -> str:
    """Somebody removes a service and makes it anew, as ``docker stack deploy`` does; its new ID."""
    spec = desk.spec(name)
    await desk.cluster.engine.call("DELETE", f"/services/{name}")
    await desk.cluster.engine.call("POST", "/services/create", body=spec)
    return str(desk.server.world.find("service", name)["ID"])


@pytest.mark.parametrize("line", ["rm", "scale", "update --force", "rollback"])
async def test_what_was_made_anew_since_its_plan_is_left_alone(desk: Desk, line: str) -> None:
    # GIVEN a plan, and a redeploy after it
    await desk.do("docker service update --label-add a=1 webapp1")
    found = await desk.prepare(f"docker service {line} webapp1{'=1' if line == 'scale' else ''}")
    new = await made_anew(desk, "webapp1")
    before = dict(desk.server.world.find("service", new)["Version"])
    # WHEN it is confirmed
    outcome = await desk.changer.submit(found)
    # THEN the new service is as it was, and the sentence says why
    assert outcome.state is OutcomeState.REFUSED
    assert outcome.message.startswith("webapp1 was removed ")
    assert outcome.message.endswith("meanwhile; nothing was sent.")
    assert desk.server.world.find("service", "webapp1")["ID"] == new
    assert desk.server.world.find("service", new)["Version"] == before


async def test_a_name_that_means_another_object_than_was_meant_is_refused(desk: Desk) -> None:
    # GIVEN a service under the cursor
    request = parse_line("docker service rm webapp1")
    assert isinstance(request, Request)
    meant = {Key(Kind.SERVICE, str(desk.server.world.find("service", "webapp1")["ID"]))}
    assert isinstance(await desk.changer.prepare(request, AROUND, expected=meant), Prepared)
    # WHEN it is made anew, THEN there is no plan
    await made_anew(desk, "webapp1")
    (error,) = await desk.changer.prepare(request, AROUND, expected=meant)  # type: ignore[misc]
    assert error.message == "webapp1 was removed and created again meanwhile; nothing was sent."
    # WHEN it is gone, THEN neither
    await desk.cluster.engine.call("DELETE", "/services/webapp1")
    (error,) = await desk.changer.prepare(request, AROUND, expected=meant)  # type: ignore[misc]
    assert error.message == "webapp1 was removed meanwhile; nothing was sent."


async def test_of_several_the_others_are_done_and_the_one_that_is_gone_is_named(desk: Desk) -> None:
    # GIVEN a plan for two, of which one is made anew
    found = await desk.prepare("docker service rm webapp1 mysql")
    new = await made_anew(desk, "webapp1")
    # WHEN it is confirmed, THEN only the other one goes
    outcome = await desk.changer.submit(found)
    assert outcome.message.startswith("1 of 2 done; then: webapp1 was removed ")
    names = {one["Spec"]["Name"]: one["ID"] for one in desk.server.world.services.values()}
    assert names["webapp1"] == new
    assert "mysql" not in names


async def test_several_changes_are_one_plan_and_end_with_the_first_that_fails(desk: Desk) -> None:
    # GIVEN three updates, of which the second one's object is made anew
    names = ("shop_api", "webapp1", "mysql")
    requests = [parse_line(f"docker service update --label-add a=1 {name}") for name in names]
    batch = await prepare_all(
        desk.changer, [request for request in requests if isinstance(request, Request)], expected=()
    )
    assert isinstance(batch, Batch)
    # THEN one plan tells of all, and what a failure does
    assert batch.whole.plan.title == "Update 3 services"
    assert "after a failure the rest is not changed" in batch.whole.plan.message
    assert batch.whole.plan.redacted_command.count(" && ") == 2
    assert len(batch.whole.keys) == 3
    await made_anew(desk, "webapp1")
    # WHEN they are done
    heard: list[str] = []
    async with asyncio.timeout(60):
        ends = await batch.apply(heard.append)
    # THEN there is a result for each, and the third was not begun
    assert [end.ok for end in ends] == [True, False]
    told = batch.summarize(ends)
    assert told.startswith("shop_api updated")
    assert "webapp1 was removed " in told
    assert told.endswith("mysql was not changed.")
    assert "a" not in desk.spec("mysql").get("Labels", {})
    assert desk.spec("shop_api")["Labels"]["a"] == "1"


async def test_a_container_is_connected_by_its_id(desk: Desk) -> None:
    # GIVEN a container that is replaced by another of its name after the plan
    engine = desk.cluster.engine
    made = await engine.call("POST", "/networks/create", body={"Name": "plain", "Driver": "bridge"})
    assert isinstance(made, dict)
    host = desk.server.world.hosts[next(iter(desk.server.world.hosts))]
    old = next(box for box in host.containers.values() if box["State"]["Running"])
    name = str(old["Name"]).removeprefix("/")
    found = await desk.prepare(f"docker network connect plain {name}")
    assert found.plan.steps[-1].body["Container"] == name  # type: ignore[index, call-overload]
    assert Key(Kind.CONTAINER, old["Id"]) in found.keys
    old["Name"] = "/another"
    # WHEN it is confirmed, THEN the one that was planned for is connected, whatever it is called
    assert (await desk.changer.submit(found)).state is OutcomeState.DONE
    assert "plain" in old["NetworkSettings"]["Networks"]


# -- headless ----------------------------------------------------------------------------------------------------


@pytest.fixture
def swarm() -> Iterator[str]:
    with ThreadedFakeServer("demo") as server:
        yield f"unix://{server.socket_path}"


def _run(url: str, tmp_path: Path, *words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [sys.executable, "-m", "tui.cli", "-H", url, *words],
        capture_output=True,
        text=True,
        stdin=subprocess.DEVNULL,
        timeout=120,
        env={"PATH": "/usr/bin:/bin", "HOME": str(tmp_path), "XDG_STATE_HOME": str(tmp_path / "state")},
        check=False,
    )


def test_do_answers_with_its_exit_code(swarm: str, tmp_path: Path) -> None:
    # WHEN a change converges, THEN that is 0; what was said is its outcome
    done = _run(swarm, tmp_path, "do", "--", "docker", "service", "scale", "webapp1=4")
    assert (done.returncode, done.stdout.partition(" in ")[0]) == (0, "webapp1 scaled from 3 to 4"), done
    # what fails is 1, with its reason
    broken = ("service", "update", "--image", "nosuch/image:9", "--no-resolve-image", "webapp1")
    failed = _run(swarm, tmp_path, "do", "--yes", "--json", "--", "docker", *broken)
    assert failed.returncode == 1, failed
    told = json.loads(failed.stdout)
    assert told["outcome"] == "failing"
    assert "nosuch/image:9" in told["text"]
    # detached it is 0 at once
    left = _run(swarm, tmp_path, "do", "--yes", "--", "docker", "service", "update", "-d", "--force", "webapp1")
    assert (left.returncode, left.stdout) == (0, "webapp1 updated\n")
    # nobody can be asked here: 2, and nothing is sent
    unasked = _run(swarm, tmp_path, "do", "--", "docker", "service", "rm", "webapp1")
    assert (unasked.returncode, unasked.stdout) == (2, "")
    assert "use --yes" in unasked.stderr
    # the fatal is not done by a yes
    fatal = _run(swarm, tmp_path, "do", "--yes", "--", "docker", "node", "demote", *(f"manager-{i}" for i in (1, 2, 3)))
    assert fatal.returncode == 2
    assert "it needs --confirm demote" in fatal.stderr
    # what cannot work is 1, a wrong line is 2 with its place
    taken = _run(swarm, tmp_path, "do", "--", "docker", "service", "create", "-p", "8001:80", "nginx")
    assert taken.returncode == 1
    wrong = _run(swarm, tmp_path, "do", "--", "docker", "service", "scale", "webapp1=x")
    assert wrong.returncode == 2
    assert "^^^" in wrong.stderr
    # and a read-only session refuses
    refused = _run(swarm, tmp_path, "--readonly", "do", "--", "docker", "service", "scale", "webapp1=9")
    assert refused.returncode != 0
    # THEN the journal has those that were asked for
    rows = [json.loads(row) for row in (tmp_path / "state/dnet-tui/journal.jsonl").read_text().splitlines()]
    assert [row["outcome"] for row in rows][:3] == ["sent", "taken", "done"]
    assert {row["outcome"] for row in rows} >= {"failing", "cancelled"}


def test_do_goes_on_without_a_journal_only_where_that_is_said(swarm: str, tmp_path: Path) -> None:
    # GIVEN a state folder that cannot be made
    (tmp_path / "state").write_text("")
    line = ("--", "docker", "service", "scale", "-d", "webapp1=6")
    # WHEN nobody can be asked THEN nothing is sent, whatever else is confirmed, and the way out is named
    refused = _run(swarm, tmp_path, "do", "--yes", *line)
    assert (refused.returncode, refused.stdout) == (1, "")
    assert str(tmp_path / "state") in refused.stderr
    assert "Nothing was sent; --without-journal sends it anyway." in refused.stderr
    # and so it is where a question would have been asked
    unasked = _run(swarm, tmp_path, "do", "--", "docker", "service", "rm", "webapp1")
    assert unasked.returncode == 2
    assert "use --yes" in unasked.stderr
    # WHEN the option is there THEN it is done, and that the journal misses it is said
    done = _run(swarm, tmp_path, "do", "--without-journal", *line)
    assert done.returncode == 0, done
    assert "This change is not recorded in the journal." in done.stderr


def test_plan_shows_all_of_it_and_changes_nothing(swarm: str, tmp_path: Path) -> None:
    # WHEN a drain is planned
    shown = _run(swarm, tmp_path, "plan", "--", "docker", "node", "update", "--availability", "drain", "worker-1")
    # THEN what moves, what stays behind, room, the way back and the equal line are told
    assert shown.returncode == 0
    for words in ("The swarm stops", "starts empty elsewhere", "  moves      mysql", "  memory", "  undo", "  equals"):
        assert words in shown.stdout, words
    # and as JSON the exact requests
    as_json = _run(swarm, tmp_path, "plan", "--json", "--", "docker", "service", "scale", "webapp1=9")
    assert [step["method"] for step in json.loads(as_json.stdout)] == ["GET", "POST"]
    assert not (tmp_path / "state/dnet-tui/journal.jsonl").exists()
