"""What the recorder tells, and when. The tests set the clock and the snapshots, and a local server receives."""

from __future__ import annotations

import asyncio
import json
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from backends.model import Container, Event, Key, Kind, Link, LinkState, Service, Snapshot, Task
from backends.model.load import NodeLoad
from backends.operations.notify import explaining, notifier
from backends.operations.notify.channels import COMMAND_ATTEMPTS, NotifyChannel, configured_channels
from backends.operations.notify.incidents import MAX_NEW
from backends.operations.notify.notification import DeliveryFailed, Notification
from backends.operations.notify.notifier import Notifier
from backends.operations.notify.symptoms import Subject, ending_of
from tests.unit.backends.state.test_alarms import NOW, SERVICE, oom, world
from tests.webhook_receiver import TOKEN, Receiver
from tui.config.settings import load

pytestmark = pytest.mark.real_time

PASSWORD = "Plant3dPw"
CRASHING = [Task(id=str(n), state="failed", desired_state="shutdown", error="task: non-zero exit (3)") for n in (1, 2)]
#: The tasks of a service in each condition, oldest first. They are on m1 unless they say otherwise.
TASKS = {
    "fine": [Task(id="3", state="running")],
    "crashing": CRASHING,
    "starting": [Task(id="3", state="preparing")],
    "stopped": [],
    "stranded": [
        Task(id="1", state="running", desired_state="shutdown", node_id="w1"),
        Task(id="2", state="pending", error="no suitable node (scheduling constraints not satisfied on 3 nodes)"),
    ],
}


class Night:
    """A recorder's notifier on a swarm that the test controls."""

    def __init__(self, folder: Path, receiver: Receiver) -> None:
        self.folder, self.receiver, self.path = folder, receiver, folder / "state" / "swarm.webhook.json"
        self.now, self.reports = NOW, []
        self.log: list[Event] = []
        self.snapshot = world()
        self.start()

    def clock(self) -> float:
        return self.now

    @property
    def events(self) -> Any:
        return SimpleNamespace(total=len(self.log), after=lambda seen: self.log[seen:])

    def start(self, config: str = "", **changes: Any) -> None:
        (file := self.folder / "config.toml").write_text(f'[alarms]\nwebhook = "{self.receiver.url}"\n{config}')
        alarms = load(file, {})[0].alarms
        channel: NotifyChannel = replace(configured_channels(alarms.rules, alarms.webhook, ())[0], **changes)
        self.notifier = Notifier(self, "prod", channel, self.path, self.reports.append)

    def swarm(self, *down: str, more: dict[str, Any] | None = None, **conditions: str) -> Snapshot:
        services, tasks = {}, {}
        for name, condition in conditions.items():
            replicas, running = int(condition != "stopped"), int(condition == "fine")
            env = (f"DB_PASSWORD={PASSWORD}",)
            services[name] = Service(id=name, name=name, replicas=replicas, running=running, env=env)
            for task in TASKS[condition]:
                at = (NOW - 9999 if task.state == "running" else self.now - 9) + int(task.id)
                node = task.node_id or ("" if task.state == "pending" else "m1")
                fields = {"service_id": name, "slot": 1, "node_id": node, "created": at, "since": at}
                tasks[name + task.id] = task.__replace__(id=name + task.id, **fields)
        listed = dict.fromkeys((Kind.NODE, Kind.SERVICE, Kind.TASK), self.now)
        parts = {"taken": self.now, "services": services, "tasks": tasks, "listed": listed}
        return world(*down, **parts | {"listed_on": {(Kind.CONTAINER, "m1"): self.now}} | (more or {}))

    async def spend(self, seconds: int, *down: str, more: dict[str, Any] | None = None, **conditions: str) -> list[str]:
        """Lets time pass in one state of the swarm. Returns the titles of the messages that arrived."""
        before, step = len(self.receiver.accepted), 5 if seconds <= 400 else 60
        for _ in range(seconds // step):
            self.now += step
            self.snapshot = self.swarm(*down, more=more, **conditions)
            await self.notifier.check()
            await self.notifier.send_next()
        return self.receiver.titles[before:]

    @property
    def last(self) -> str:
        return self.receiver.accepted[-1].text


@pytest.fixture
async def night(tmp_path: Path, receiver: Receiver, monkeypatch: pytest.MonkeyPatch) -> Night:
    async def undiagnosed(_: object, entries: list[Any]) -> list[Any]:
        return entries

    monkeypatch.setattr(explaining, "diagnosed", undiagnosed)
    monkeypatch.setattr("os.fsync", lambda _: None)
    night = Night(tmp_path, receiver)
    assert await night.spend(20, api="fine") == []
    return night


def containers(*containers: Container) -> dict[str, Any]:
    return {"containers": {each.id: each for each in containers}}


async def test_a_crash_loop_is_one_problem_and_one_recovery(night: Night) -> None:
    assert await night.spend(25, api="crashing") == []
    assert await night.spend(300, api="crashing") == ["CRITICAL: api"]
    assert "non-zero exit (3)" in night.last
    assert await night.spend(55, api="fine") == []
    assert await night.spend(300, api="fine") == ["RESOLVED: api"]
    assert "api recovered after 5 min" in night.last


async def test_a_brief_problem_is_not_sent(night: Night) -> None:
    assert await night.spend(20, "w1", api="crashing") + await night.spend(200, api="fine") == []


async def test_a_service_that_is_only_starting_has_not_recovered(night: Night) -> None:
    await night.spend(40, api="crashing")
    assert await night.spend(200, api="starting") + await night.spend(60, api="crashing") == []


@pytest.mark.parametrize(("services", "ending"), [({}, "was removed"), ({"api": "stopped"}, "was stopped")])
async def test_a_service_that_is_gone_is_not_called_recovered(night: Night, services: Any, ending: str) -> None:
    await night.spend(40, api="crashing")
    assert await night.spend(70, **services) == ["RESOLVED: api"]
    assert f"api {ending}" in night.last


@pytest.mark.parametrize(("fine", "messages"), [(40, 1), (200, 3), (1200, 5)])
async def test_a_flapping_service_does_not_flood(night: Night, fine: int, messages: int) -> None:
    for _ in range(4):
        await night.spend(40, api="crashing")
        await night.spend(fine, api="fine")
    assert len(night.receiver.accepted) == messages
    assert ("Flapping" in night.last) == (messages > 1)
    assert await night.spend(3720, api="fine") == ["RESOLVED: api"]
    # THEN a problem much later starts afresh
    await night.spend(3720, api="fine")
    assert len(await night.spend(40, api="crashing") + await night.spend(70, api="fine")) == 2


async def test_a_dead_node_is_one_message(night: Night) -> None:
    # GIVEN a rule by which the services are due long before the node
    night.start('[alarms.node-down]\nfor = "1m"')
    await night.spend(20)
    # WHEN two services lose their node, and a third crashes with them
    down = {"db": "stranded", "cache": "stranded", "api": "crashing"}
    assert await night.spend(200, "w1", **down) == ["CRITICAL: w1"]
    assert "Also failing: api, cache and db" in night.last
    # THEN one that is stranded later is no news, but a new crash loop is
    assert await night.spend(100, "w1", **down, late="stranded", web="crashing") == ["CRITICAL: web"]
    assert await night.spend(100, **dict.fromkeys((*down, "late"), "fine"), web="crashing") == ["RESOLVED: w1"]


async def test_a_dead_node_explains_no_problem_that_began_long_after_it(night: Night) -> None:
    # GIVEN a recorder that starts long after a node has died
    night.start()
    nodes = {**world().nodes, "w1": world("w1").nodes["w1"].__replace__(updated=NOW - 9000)}
    titles = await night.spend(60, more={"nodes": nodes}, db="stranded", api="crashing")
    assert titles == ["CRITICAL: w1", "CRITICAL: api"]


async def test_what_does_not_recover_with_its_node_gets_its_own_message(night: Night) -> None:
    await night.spend(60, "w1", db="stranded")
    assert await night.spend(290, db="crashing") == []
    assert await night.spend(30, db="crashing") == ["RESOLVED: w1", "CRITICAL: db"]
    assert "Still failing: db" in night.receiver.accepted[-2].text


async def test_a_service_that_has_left_a_dead_node_can_fail_again(night: Night) -> None:
    await night.spend(60, "w1", db="stranded")
    await night.spend(200, "w1", db="fine")
    assert await night.spend(60, "w1", db="crashing") == ["CRITICAL: db"]


@pytest.mark.parametrize("election_after", [0, 60])
async def test_a_dead_leader_is_one_message(night: Night, election_after: int) -> None:
    await night.spend(election_after, "m3")
    await night.spend(100, "m3", more={"leader": "m2"})
    assert night.receiver.titles == ["CRITICAL: m3"]


async def test_the_services_of_a_muted_node_are_sent(night: Night) -> None:
    night.start('[alarms.node-down]\noff = ["w*"]')
    assert [title.split()[1] for title in await night.spend(60, "w1", db="stranded")] == ["db"]


async def test_an_oom_loop_is_one_incident(night: Night) -> None:
    for _ in range(3):
        night.log.append(oom(night.now - NOW, **{SERVICE: "api"}))
        await night.spend(20, api="crashing")
    await night.spend(200, api="fine")
    assert night.receiver.titles == ["CRITICAL: api", "RESOLVED: api"]


async def test_an_event_has_no_recovery_and_does_not_hide_an_outage(night: Night) -> None:
    night.log.append(oom(night.now - NOW, **{SERVICE: "api"}))
    assert await night.spend(200, api="fine") == ["CRITICAL: api"]
    night.log.append(oom(night.now - NOW, **{SERVICE: "api"}))
    assert await night.spend(30, api="fine") + await night.spend(60, api="crashing") == ["CRITICAL: api"] * 2
    assert "0 of 1" in night.last


async def test_a_plain_container_is_followed_by_its_name(night: Night) -> None:
    looping = Container(id="old", name="blog", node_id="m1", state="restarting", exit_code=3)
    assert await night.spend(60, more=containers(looping)) == ["CRITICAL: blog"]
    # WHEN Compose replaces it, THEN only a container that works is news
    assert await night.spend(100, more=containers(looping.__replace__(id="new"))) == []
    running = looping.__replace__(id="newest", state="running")
    assert await night.spend(100, more=containers(running.__replace__(health="starting"))) == []
    assert await night.spend(100, more=containers(running)) == ["RESOLVED: blog"]


async def test_the_unhealthy_containers_of_a_service_are_one_message(night: Night) -> None:
    sick = [Container(id=id, name=id, node_id="m1", state="running", health="unhealthy") for id in "ab"]
    labelled = (each.__replace__(labels={SERVICE: "api"}) for each in sick)
    assert await night.spend(60, more=containers(*labelled), api="fine") == ["CRITICAL: api"]


async def test_what_cannot_be_seen_has_not_recovered(night: Night) -> None:
    looping = Container(id="c", name="blog", node_id="w1", state="restarting")
    assert len(await night.spend(60, more=containers(looping), api="crashing")) == 2
    # WHEN the recorder restarts with neither a quorum nor a connection to the container's node
    night.start()
    blind = {"manager_problem": "no leader", "listed": {}, "listed_on": {(Kind.CONTAINER, "w1"): NOW}}
    assert await night.spend(200, more=blind) == ["CRITICAL: swarm"]


@pytest.mark.parametrize(
    ("rule", "kind", "id", "more", "ending"),
    [
        ("node-down", Kind.NODE, "gone", {}, "was removed"),
        ("disk-full", Kind.NODE, "m1", {}, None),
        ("disk-full", Kind.NODE, "m1", {"load": {"m1": NodeLoad(disk=9)}}, "recovered"),
        ("unhealthy", Kind.CONTAINER, "gone", {}, "was removed"),
        ("unhealthy", Kind.CONTAINER, "m1", {}, "was removed"),
        ("unhealthy", Kind.CONTAINER, "m1", {"listed_on": {}}, None),
        ("unhealthy", Kind.CONTAINER, "m1", containers(Container(id="c", name="x", node_id="m1")), "was stopped"),
    ],
)
def test_endings(rule: str, kind: Kind, id: str, more: dict[str, Any], ending: str | None) -> None:
    listed = dict.fromkeys((Kind.NODE, Kind.SERVICE, Kind.TASK), NOW)
    snapshot = world(**{"listed": listed, "listed_on": {(Kind.CONTAINER, "m1"): NOW}, **more})
    assert ending_of(Subject("", Key(kind, id), "x", rule, node_id=id), snapshot, NOW) == ending


async def test_an_old_event_is_not_sent_again_after_a_restart(night: Night) -> None:
    night.start()
    night.log.append(oom(night.now - NOW - 1, **{SERVICE: "api"}))
    assert await night.spend(60, api="fine") == []


async def test_many_problems_are_diagnosed_in_batches(night: Night) -> None:
    await night.spend(35, **{f"s{number}": "crashing" for number in range(MAX_NEW + 3)})
    assert len(json.loads(night.path.read_text())["incidents"]["open"]) == MAX_NEW


async def test_the_loss_of_the_recorders_own_engine_is_sent(night: Night) -> None:
    await night.spend(40, api="crashing")
    lost = {"link": Link(endpoint="x", state=LinkState.UNREACHABLE, problem="Docker is not running.")}
    assert await night.spend(20, more=lost) + await night.spend(20, api="crashing") == []
    assert await night.spend(200, more=lost) == ["CRITICAL: m1"]
    assert "Docker is not running." in night.last
    assert await night.spend(100, api="crashing") == ["RESOLVED: m1"]


async def test_a_restart_neither_repeats_nor_loses_an_incident(night: Night) -> None:
    assert await night.spend(40, api="crashing") == ["CRITICAL: api"]
    night.start()
    # THEN what has failed meanwhile is sent, and what has recovered meanwhile too
    assert await night.spend(100, api="crashing", web="crashing") == ["CRITICAL: web"]
    night.start()
    assert await night.spend(100, api="fine", web="crashing") == ["RESOLVED: api"]
    assert night.path.stat().st_mode & 0o777 == 0o600


async def test_nothing_is_sent_while_the_data_loads(night: Night) -> None:
    night.start()
    nodes = {**world().nodes, "w1": world("w1").nodes["w1"].__replace__(updated=NOW - 9000)}
    assert await night.spend(5, more={"nodes": nodes}) == []


async def test_muting_an_open_incident_is_no_recovery(night: Night) -> None:
    await night.spend(60, "w1")
    night.start('[alarms.node-down]\noff = ["w1"]')
    assert await night.spend(200, "w1") == []


async def test_messages_outlast_an_outage_of_the_receiver_and_a_restart(night: Night) -> None:
    night.receiver.stop()
    await night.spend(100, api="crashing")
    await night.spend(100, api="fine")
    # THEN the failure is reported once
    (report,) = night.reports
    assert "Connection refused" in report
    night.start()
    night.receiver.start()
    assert await night.spend(100, api="fine") == ["CRITICAL: api", "RESOLVED: api"]
    night.start()
    assert await night.spend(100, api="fine") == []


async def test_retries_back_off_and_obey_retry_after(night: Night) -> None:
    night.receiver.responses = [(429, {"Retry-After": "100"}, b""), *[(503, {}, b"")] * 4]
    await night.spend(130, api="crashing", web="crashing")
    assert night.receiver.requests == 1
    await night.spend(60, api="crashing", web="crashing")
    assert night.receiver.requests == 4
    assert await night.spend(120, api="crashing", web="crashing") == ["CRITICAL: api", "CRITICAL: web"]


async def test_a_rejected_message_does_not_block_the_next(night: Night) -> None:
    night.receiver.responses = [(400, {}, b"invalid_payload")]
    assert await night.spend(60, api="crashing", web="crashing") == ["CRITICAL: web"]
    assert "HTTP 400 (invalid_payload)" in night.reports[0]


async def test_a_failing_command_is_given_up_and_holds_up_only_its_subject(night: Night) -> None:
    attempts = []

    async def send(notification: Notification) -> None:
        attempts.append(notification.name)
        if notification.name == "api":
            raise DeliveryFailed("exit 1")

    night.start(send=send, max_attempts=COMMAND_ATTEMPTS)
    await night.spend(60, api="crashing", web="crashing")
    assert "web" in attempts
    await night.spend(1800, api="crashing", web="crashing")
    assert attempts.count("api") == COMMAND_ATTEMPTS


async def test_the_queue_is_limited(night: Night, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(notifier, "MAX_UNSENT", MAX_NEW + 1)
    night.receiver.stop()
    await night.spend(60, **{f"s{number}": "crashing" for number in range(MAX_NEW + 3)})
    assert sum("gave up" in report for report in night.reports) == 2
    night.now += notifier.MAX_AGE
    await night.notifier.send_next()
    assert sum("gave up" in report for report in night.reports) == MAX_NEW + 3


@pytest.mark.parametrize("fault", ["raises", "hangs"])
async def test_a_faulty_diagnosis_does_not_stop_the_message(
    night: Night, monkeypatch: pytest.MonkeyPatch, fault: str
) -> None:
    async def diagnosed(*_: object) -> None:
        if fault == "hangs":
            await asyncio.Future()
        raise KeyError

    monkeypatch.setattr(explaining, "diagnosed", diagnosed)
    monkeypatch.setattr(explaining, "DIAGNOSIS_TIMEOUT", 0.01)
    assert await night.spend(40, api="crashing") == ["CRITICAL: api"]


async def test_secrets_are_masked(night: Night, monkeypatch: pytest.MonkeyPatch) -> None:
    error = f"denied {PASSWORD} at postgres://app:hunter2x@db, told {night.receiver.url}"
    monkeypatch.setitem(TASKS, "crashing", [task.__replace__(error=error) for task in CRASHING])
    night.receiver.responses = [(503, {}, b"")]
    await night.spend(35, api="crashing")
    stored = night.path.read_text()
    await night.spend(20, api="crashing")
    for text in (stored, night.last):
        assert "denied ***" in text
        assert [secret for secret in (PASSWORD, "hunter2x", TOKEN) if secret in text] == []


@pytest.mark.parametrize(("content", "is_kept"), [("{", False), ('{"version": 1, "unsent": 3}', False), (None, True)])
async def test_an_unusable_state_file_does_not_stop_messages(night: Night, content: str | None, is_kept: bool) -> None:
    night.path.parent.mkdir()
    night.path.write_text(content := content or '{"version": 2, "unsent": 3}')
    night.start()
    assert await night.spend(60, api="crashing") == ["CRITICAL: api"]
    assert (night.path.read_text() == content, str(night.path) in night.reports[0]) == (is_kept, True)


async def test_a_disk_that_cannot_be_written_does_not_stop_messages(night: Night) -> None:
    night.path.parent.write_text("not a folder")
    assert await night.spend(100, api="crashing") == ["CRITICAL: api"]
    assert sum("cannot be written" in report for report in night.reports) == 1
    # THEN the state is saved as soon as that is possible
    night.path.parent.unlink()
    await night.spend(5, api="crashing")
    assert json.loads(night.path.read_text())["version"] == 1


async def test_a_stop_waits_for_the_message_under_way(night: Night) -> None:
    began, may_end = asyncio.Event(), asyncio.Event()

    async def send(_: Notification) -> None:
        began.set()
        await may_end.wait()

    night.receiver.stop()
    await night.spend(40, api="crashing")
    night.start(send=send)
    running = asyncio.create_task(night.notifier.run())
    await began.wait()
    running.cancel()
    await asyncio.wait([running], timeout=0.01)
    may_end.set()
    await asyncio.wait([running])
    assert (running.cancelled(), json.loads(night.path.read_text())["unsent"]) == (True, [])


async def test_a_bug_does_not_end_the_recording(night: Night, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(notifier, "advance_incidents", None)
    running = asyncio.create_task(night.notifier.run())
    while not (night.reports or running.done()):
        await asyncio.sleep(0)
    assert ("TypeError" in night.reports[0], running.cancel()) == (True, True)
    await asyncio.wait([running])
