"""When alarms fire: once each, and not for problems that existed at the start."""

from __future__ import annotations

from dataclasses import replace
from typing import Any
from unittest.mock import MagicMock

import pytest
from hypothesis import given
from hypothesis import strategies as st

from backends.model import (
    Container,
    EngineInfo,
    Event,
    Key,
    Kind,
    Link,
    LinkState,
    ManagerStatus,
    Node,
    Service,
    Snapshot,
    Task,
)
from backends.model import SwarmMembership as Membership
from backends.model.load import NodeLoad
from backends.state.alarms import REFIRE_DELAY, RULES, Alarm, Alarms, advance, mute
from backends.state.findings import findings
from tui.app.alarms import AlarmWatcher, _format_alarms
from tui.app.toast import ToastMessage

NOW = 1_700_000_000.0
SERVICE, TASK = "com.docker.swarm.service.id", "com.docker.swarm.task.id"


def world(*down: str, leader: str = "m1", **more: Any) -> Snapshot:
    """Three managers and a worker, of which some are down."""
    nodes = {
        name: Node(
            id=name,
            hostname=name,
            state="down" if name in down else "ready",
            role="manager" if name[0] == "m" else "worker",
            manager=ManagerStatus(leader=name == leader, reachability="reachable") if name[0] == "m" else None,
        )
        for name in ("m1", "m2", "m3", "w1")
    }
    return Snapshot(
        **{
            "taken": NOW,
            "link": Link(endpoint="x", state=LinkState.LIVE),
            "engine": EngineInfo(
                id="e", name="m1", swarm=Membership(node_id="m1", state="active", control_available=True)
            ),
            "nodes": nodes,
            "listed": {Kind.NODE: NOW, Kind.SERVICE: NOW},
            **more,
        }
    )


class Watch:
    """Follows a swarm; ``fired`` lists each fired alarm with the seconds since the start."""

    def __init__(self, first: Snapshot | None = None, **rules: dict[str, Any]) -> None:
        changed = [replace(rule, **rules.get(rule.id.replace("-", "_"), {})) for rule in RULES]
        self.state = advance(Alarms(rules=tuple(changed)), first or world(), (), NOW)
        self.fired: list[tuple[str, str, float]] = []

    def at(self, seconds: float, snapshot: Snapshot, *events: Event) -> Alarms:
        self.state = advance(self.state, snapshot, events, NOW + seconds)
        self.fired += [(alarm.rule, alarm.name, seconds) for alarm in self.state.fired]
        return self.state


def oom(at: float, name: str = "cache", id: str = "c1", **attributes: str) -> Event:
    # On a node whose containers are not listed.
    return Event(time=NOW + at, type="container", action="oom", id=id, name=name, node_id="w1", attributes=attributes)


def test_alarm_fires_once_after_delay_and_resolves() -> None:
    # GIVEN a node that goes down a while after the start
    watch = Watch()
    for second in range(20, 60):
        watch.at(second, world("w1"))
    # THEN it fires once, after ten seconds, with the Overview's message
    assert watch.fired == [("node-down", "w1", 30)]
    (alarm,) = watch.state.listed
    assert alarm.reason == findings(world("w1"), NOW)[0].message
    assert alarm.resolved_at is None
    # WHEN it is back THEN that stays in the list
    watch.at(60, world())
    assert [one.resolved_at for one in watch.state.listed] == [NOW + 60]


def test_a_node_that_fails_just_after_the_start_fires() -> None:
    watch = Watch(world("m3"))
    for second in range(2, 20):
        watch.at(second, world("m3", "w1"))
    assert watch.fired == [("node-down", "w1", 12)]


def test_brief_problem_does_not_fire() -> None:
    # WHEN a node is down for a few seconds THEN nothing fires, and nothing stays listed
    watch = Watch()
    watch.at(20, world("w1"))
    watch.at(25, world())
    watch.at(200, world())
    assert (watch.fired, watch.state.listed) == ([], ())


def test_alarm_refires_after_a_minute_resolved() -> None:
    watch = Watch()
    for start in (20, 100, 100 + 30 + REFIRE_DELAY):
        watch.at(start, world("w1"))
        watch.at(start + 10, world("w1"))
        watch.at(start + 30, world())
    # THEN the second time, 50 seconds after it was over, was the same alarm; the third was another
    assert [second for *_, second in watch.fired] == [30, 200]
    assert [alarm.times for alarm in watch.state.listed] == [2, 1]


@given(st.lists(st.integers(1, int(REFIRE_DELAY) - 1), min_size=1, max_size=40))
def test_flapping_fires_once(pauses: list[int]) -> None:
    # GIVEN a node that is up and down, never up for a minute
    watch, second = Watch(), 20.0
    for pause in pauses:
        watch.at(second, world("w1"))
        watch.at(second + 15, world("w1"))
        watch.at(second + 20, world())
        second += 20 + pause
    assert len(watch.fired) == 1


def test_preexisting_problem_is_listed_but_does_not_fire() -> None:
    # GIVEN a node that was down before dnet-tui was started
    watch = Watch(world("w1"))
    watch.at(100, world("w1"))
    assert watch.fired == []
    assert [(alarm.name, alarm.fired_at) for alarm in watch.state.listed] == [("w1", None)]
    # WHEN it recovers for a while and fails again THEN it fires
    watch.at(110, world())
    watch.at(300, world("w1"))
    watch.at(310, world("w1"))
    assert watch.fired == [("node-down", "w1", 310)]


def test_preexisting_missing_replica_does_not_fire_when_tasks_load() -> None:
    # GIVEN a service that lacks a replica at the start, its tasks not read yet
    service = Service(id="s", name="web", replicas=2, running=1, desired=2, has_counts=True)
    failed = Task(id="t", service_id="s", slot=1, state="pending", desired_state="running", since=NOW, error="no node")
    watch = Watch(world(services={"s": service}))
    assert watch.state.listed == ()
    # WHEN they are, long after it
    listed = {Kind.NODE: NOW, Kind.SERVICE: NOW, Kind.TASK: NOW}
    for second in (20, 60):
        watch.at(second, world(services={"s": service}, tasks={"t": failed}, listed=listed))
    # THEN the reason is shown
    assert (watch.fired, [(alarm.name, alarm.severity) for alarm in watch.state.listed]) == ([], [("web", "warn")])


def test_late_listed_containers_do_not_fire_for_old_problems() -> None:
    # GIVEN a node whose containers are read long after the start, one of them unhealthy for days
    sick = {"c1": Container(id="c1", name="db", node_id="w1", state="running", health="unhealthy")}
    listed = {(Kind.CONTAINER, "w1"): NOW}
    watch = Watch()
    watch.at(500, world(containers=sick, listed_on=listed))
    watch.at(600, world(containers=sick, listed_on=listed))
    assert watch.fired == []
    # WHEN another one fails THEN that fires
    sick = {**sick, "c2": Container(id="c2", name="web", node_id="w1", state="running", health="unhealthy")}
    watch.at(700, world(containers=sick, listed_on=listed))
    watch.at(730, world(containers=sick, listed_on=listed))
    assert watch.fired == [("unhealthy", "web", 730)]


def test_only_a_different_leader_fires() -> None:
    watch = Watch()
    watch.at(20, world(leader=""))
    watch.at(40, world(leader="m1"))
    assert watch.fired == []
    watch.at(60, world(leader="m3"))
    assert watch.fired == [("leader", "m3", 60)]
    (alarm,) = watch.state.listed
    assert (alarm.reason, alarm.resolved_at) == ("is the new leader, replacing m1", NOW + 60)


def test_oom_kill_suppresses_the_replicas_alarm() -> None:
    service = Service(id="s", name="web", replicas=2, running=2, desired=2, has_counts=True)
    short = Service(id="s", name="web", replicas=2, running=1, desired=2, has_counts=True)
    failed = Task(id="t", service_id="s", slot=1, state="pending", desired_state="running", since=NOW, error="killed")
    listed = {Kind.NODE: NOW, Kind.SERVICE: NOW, Kind.TASK: NOW}
    watch = Watch(world(services={"s": service}, listed=listed))
    # WHEN the kernel kills one of its tasks, which is away for longer than the other rule waits
    watch.at(20, world(services={"s": service}, listed=listed), oom(20, "web.1.k2v9", **{SERVICE: "s", TASK: "k2v9"}))
    for seconds in (25, 55, 60):
        watch.at(seconds, world(services={"s": short}, tasks={"t": failed}, listed=listed))
    # THEN both are listed, and only one has fired
    assert {alarm.rule for alarm in watch.state.listed} == {"memory", "replicas"}
    assert watch.fired == [("memory", "web", 20)]


def test_oom_kills_of_a_service_share_one_alarm() -> None:
    # GIVEN a service whose replicas are killed one after the other, each in a new container
    watch = Watch()
    for number in range(5):
        event = oom(20 + 10 * number, f"shop_web.{number}.k2v9", f"c{number}", **{SERVICE: "s", TASK: "k2v9"})
        watch.at(20 + 10 * number, world(), event)
    # THEN it fires for the first, and events that arrive together are counted individually
    watch.at(70, world(), event, event)
    assert watch.fired == [("memory", "shop_web.0", 20)]
    (alarm,) = watch.state.listed
    assert (alarm.key.kind, alarm.times, alarm.name) == (Kind.SERVICE, 7, "shop_web.4")


def test_replayed_events_do_not_fire() -> None:
    # WHEN an engine replays old events THEN they are only listed
    watch = Watch()
    watch.at(1, world(), oom(-1000))
    assert (watch.fired, len(watch.state.listed)) == ([], 1)


def test_warning_that_becomes_an_error_fires_again() -> None:
    # GIVEN a node in the unknown state, which is a warning
    watch, unknown = Watch(), world()
    unknown = replace(unknown, nodes={**unknown.nodes, "w1": Node(id="w1", hostname="w1", state="unknown")})
    watch.at(20, unknown)
    watch.at(30, unknown)
    # WHEN it is down, and unknown, and down again
    for second in (40, 50, 60, 70):
        watch.at(second, world("w1") if second % 20 == 0 else unknown)
    # THEN it fires once more, for the error
    assert [second for *_, second in watch.fired] == [30, 40]


def test_mute_until_resolved() -> None:
    # GIVEN an alarm that has fired, and is muted
    watch = Watch()
    watch.at(20, world("w1"))
    watch.at(30, world("w1"))
    watch.state = mute(watch.state, watch.state.listed[0])
    watch.at(40, world())
    watch.at(50, world("w1"))
    assert watch.state.listed[0].muted
    # WHEN it resolves and starts again THEN it fires
    watch.at(60, world())
    watch.at(200, world("w1"))
    watch.at(210, world("w1"))
    assert [second for *_, second in watch.fired] == [30, 210]


def test_muted_for_a_time() -> None:
    # GIVEN an alarm that is muted for an hour, and over
    watch = Watch()
    watch.at(20, world("w1"))
    watch.at(30, world("w1"))
    watch.state = mute(watch.state, watch.state.listed[0], NOW + 3600)
    watch.at(40, world())
    # WHEN it recurs within the hour and persists THEN it is listed, and fires when the hour is over
    watch.at(1000, world("w1"))
    watch.at(2000, world("w1"))
    assert [alarm.fired_at for alarm in watch.state.listed] == [NOW + 30, None]
    watch.at(3601, world("w1"))
    assert [second for *_, second in watch.fired] == [30, 3601]


def test_disabled_rules_and_excluded_names_do_not_fire() -> None:
    # GIVEN a rule for all but some names, and one that is off
    watch = Watch(node_down={"off": ("w*",)}, leader={"off": ("*",)})
    for second in (20, 40):
        watch.at(second, world("w1", "m2", leader="m3"))
    # THEN the excluded node is listed, but does not fire
    assert [name for _, name, _ in watch.fired] == ["m2"]
    assert sorted(alarm.name for alarm in watch.state.listed) == ["m2", "w1"]


def test_nothing_fires_on_stale_data() -> None:
    # WHEN the connection is lost just after a node went down
    watch = Watch()
    watch.at(20, world("w1"))
    lost = world("w1", link=Link(endpoint="x", state=LinkState.STALE))
    assert watch.at(40, lost) is watch.at(50, lost)
    # THEN it fires once the engine responds and confirms it
    watch.at(60, world("w1"))
    assert watch.fired == [("node-down", "w1", 60)]


def test_unchanged_snapshot_returns_same_state() -> None:
    # GIVEN a state in which something is wrong
    snapshot = world("w1")
    watch = Watch()
    watch.at(20, snapshot)
    watch.at(31, snapshot)
    # THEN the next poll returns the same object, so nothing is redrawn
    quiet = watch.at(32, snapshot)
    assert watch.at(33, snapshot) is quiet


def test_preexisting_alarm_dates_from_oldest_failure() -> None:
    # GIVEN a service that has failed for nine minutes, so often that the engine has dropped its first failures
    service = Service(id="s", name="web", replicas=1, running=0, desired=1, has_counts=True)
    tasks = {
        f"t{number}": Task(
            id=f"t{number}",
            service_id="s",
            slot=1,
            state="failed",
            desired_state="shutdown",
            since=NOW - 540 + 60 * number,
            created=NOW - 560 + 60 * number,
        )
        for number in range(5)
    }
    watch = Watch(world(services={"s": service}))
    listed = {Kind.NODE: NOW, Kind.SERVICE: NOW, Kind.TASK: NOW}
    # WHEN its tasks are read, long after the start
    watch.at(18, world(services={"s": service}, tasks=tasks, listed=listed))
    # THEN it counts from the oldest failure that is known, and says that there were older ones
    (alarm,) = watch.state.listed
    assert (alarm.preexisting, alarm.since - NOW, alarm.start_unknown) == (True, -540, True)


def test_disk_alarm_stays_open_while_node_is_unreadable() -> None:
    watch = Watch()
    full = world(load={"w1": NodeLoad(at=NOW, disk=100, disk_free=1)})
    watch.at(20, full)
    watch.at(60, full)
    assert watch.fired == [("disk-full", "w1", 60)]
    # WHEN its node cannot be read THEN it stays open
    for second, load in ((70, NodeLoad(problem="no answer")), (75, NodeLoad(at=NOW + 75))):
        state = watch.at(second, world(load={"w1": load}))
        assert [alarm.resolved_at for alarm in state.listed] == [None]
    # WHEN there is room again THEN it is over
    state = watch.at(80, world(load={"w1": NodeLoad(at=NOW + 80, disk=100, disk_free=90)}))
    assert [alarm.resolved_at for alarm in state.listed] == [NOW + 80]


def test_data_of_removed_alarms_is_dropped() -> None:
    gone, muted = ("memory", "gone"), ("memory", "muted")
    state = advance(Alarms(failures={gone: "exit 1"}, mutes={gone: NOW - 1, muted: NOW + 1}), world(), (), NOW)
    assert (state.failures, list(state.mutes)) == ({}, [muted])


async def test_unread_alarms_are_counted_with_bounded_storage() -> None:
    workspace = MagicMock(labelled=str)
    toast = workspace.screen.toast
    toast.show_alarms.side_effect = lambda of, text, *_: setattr(toast, "messages", [ToastMessage(text, of)])
    watch = AlarmWatcher(workspace)
    watch.state = Alarms()
    alarm = Alarm(rule="leader", subject_id="", key=Key(Kind.NODE, ""), name="", severity="warn", reason="", since=NOW)
    for n in range(20):
        watch.notify([replace(alarm, name=f"n{n}", severity="err" if n == 10 else "warn")])
    assert toast.messages[0].text.startswith("20 alarms: n0, n1, n2 and 17 more")
    assert toast.show_alarms.call_args.args[2] == "err"
    assert len(watch._unread) == 5


@pytest.mark.parametrize(
    ("names", "text"),
    [("aa", "2 alarms for a, the latest: r1"), ("aba", "3 alarms: a (2) and b"), ("ab", "2 alarms: a and b")],
)
def test_a_toast_names_each_object_once(names: str, text: str) -> None:
    alarm = Alarm(rule="leader", subject_id="", key=Key(Kind.NODE, ""), name="", severity="warn", reason="", since=NOW)
    assert _format_alarms([replace(alarm, name=name, reason=f"r{n}") for n, name in enumerate(names)]) == text
