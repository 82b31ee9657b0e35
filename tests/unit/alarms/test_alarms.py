"""What rings, and when: each once, and nothing that was wrong already."""

from __future__ import annotations

from dataclasses import replace
from typing import Any
from unittest.mock import MagicMock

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
from backends.state.alarms import REFIRE_DELAY, RULES, Alarm, Alarms, follow, mute
from backends.state.findings import findings
from tui.screens.alarms import AlarmWatcher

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
    """Follows a swarm; ``rang`` has all that rang, with the seconds since the start."""

    def __init__(self, first: Snapshot | None = None, **rules: dict[str, Any]) -> None:
        changed = [replace(rule, **rules.get(rule.id.replace("-", "_"), {})) for rule in RULES]
        self.state = follow(Alarms(rules=tuple(changed)), first or world(), (), NOW)
        self.rang: list[tuple[str, str, float]] = []

    def at(self, seconds: float, snapshot: Snapshot, *events: Event) -> Alarms:
        self.state = follow(self.state, snapshot, events, NOW + seconds)
        self.rang += [(alarm.rule, alarm.name, seconds) for alarm in self.state.fired]
        return self.state


def oom(at: float, name: str = "cache", id: str = "c1", **attributes: str) -> Event:
    # Of a node whose containers nobody has listed.
    return Event(time=NOW + at, type="container", action="oom", id=id, name=name, node_id="w1", attributes=attributes)


def test_it_rings_once_after_its_time_and_is_over() -> None:
    # GIVEN a node that goes down a while after the start
    watch = Watch()
    for second in range(20, 60):
        watch.at(second, world("w1"))
    # THEN it rings once, when it was down for ten seconds, in the words of the Overview
    assert watch.rang == [("node-down", "w1", 30)]
    (alarm,) = watch.state.listed
    assert alarm.why == findings(world("w1"), NOW)[0].message
    assert alarm.over is None
    # WHEN it is back THEN that stays in the list
    watch.at(60, world())
    assert [one.over for one in watch.state.listed] == [NOW + 60]


def test_what_lasts_shorter_does_not_ring() -> None:
    # WHEN a node is down for some seconds THEN nobody is told, and nothing of it stays
    watch = Watch()
    watch.at(20, world("w1"))
    watch.at(25, world())
    watch.at(200, world())
    assert (watch.rang, watch.state.listed) == ([], ())


def test_it_can_ring_again_when_it_was_over_for_a_minute() -> None:
    watch = Watch()
    for start in (20, 100, 100 + 30 + REFIRE_DELAY):
        watch.at(start, world("w1"))
        watch.at(start + 10, world("w1"))
        watch.at(start + 30, world())
    # THEN the second time, 50 seconds after it was over, was the same alarm; the third was another
    assert [second for *_, second in watch.rang] == [30, 200]
    assert [alarm.times for alarm in watch.state.listed] == [2, 1]


@given(st.lists(st.integers(1, int(REFIRE_DELAY) - 1), min_size=1, max_size=40))
def test_what_comes_and_goes_rings_once(pauses: list[int]) -> None:
    # GIVEN a node that is up and down, never up for a minute
    watch, second = Watch(), 20.0
    for pause in pauses:
        watch.at(second, world("w1"))
        watch.at(second + 15, world("w1"))
        watch.at(second + 20, world())
        second += 20 + pause
    assert len(watch.rang) == 1


def test_what_was_wrong_already_is_shown_and_does_not_ring() -> None:
    # GIVEN a node that was down before dnet-tui was started
    watch = Watch(world("w1"))
    watch.at(100, world("w1"))
    assert watch.rang == []
    assert [(alarm.name, alarm.fired_at) for alarm in watch.state.listed] == [("w1", None)]
    # WHEN it comes back for a while and goes again THEN that is news
    watch.at(110, world())
    watch.at(300, world("w1"))
    watch.at(310, world("w1"))
    assert watch.rang == [("node-down", "w1", 310)]


def test_a_service_that_was_short_does_not_ring_when_its_reason_is_known() -> None:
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
    assert (watch.rang, [(alarm.name, alarm.severity) for alarm in watch.state.listed]) == ([], [("web", "warn")])


def test_containers_of_a_node_that_is_asked_later_do_not_ring_for_the_past() -> None:
    # GIVEN a node whose containers are read long after the start, one of them unhealthy for days
    sick = {"c1": Container(id="c1", name="db", node_id="w1", state="running", health="unhealthy")}
    listed = {(Kind.CONTAINER, "w1"): NOW}
    watch = Watch()
    watch.at(500, world(containers=sick, listed_on=listed))
    watch.at(600, world(containers=sick, listed_on=listed))
    assert watch.rang == []
    # WHEN another one fails THEN that rings
    sick = {**sick, "c2": Container(id="c2", name="web", node_id="w1", state="running", health="unhealthy")}
    watch.at(700, world(containers=sick, listed_on=listed))
    watch.at(730, world(containers=sick, listed_on=listed))
    assert watch.rang == [("unhealthy", "web", 730)]


def test_a_new_leader_rings_and_the_same_after_none_does_not() -> None:
    watch = Watch()
    watch.at(20, world(leader=""))
    watch.at(40, world(leader="m1"))
    assert watch.rang == []
    watch.at(60, world(leader="m3"))
    assert watch.rang == [("leader", "m3", 60)]
    (alarm,) = watch.state.listed
    assert (alarm.why, alarm.over) == ("is leader now, after m1", NOW + 60)


def test_a_service_that_lacks_a_replica_killed_for_memory_rings_once() -> None:
    service = Service(id="s", name="web", replicas=2, running=2, desired=2, has_counts=True)
    short = Service(id="s", name="web", replicas=2, running=1, desired=2, has_counts=True)
    failed = Task(id="t", service_id="s", slot=1, state="pending", desired_state="running", since=NOW, error="killed")
    listed = {Kind.NODE: NOW, Kind.SERVICE: NOW, Kind.TASK: NOW}
    watch = Watch(world(services={"s": service}, listed=listed))
    # WHEN the kernel kills one of its tasks, which is away for longer than the other rule waits
    watch.at(20, world(services={"s": service}, listed=listed), oom(20, "web.1.k2v9", **{SERVICE: "s", TASK: "k2v9"}))
    for seconds in (25, 55, 60):
        watch.at(seconds, world(services={"s": short}, tasks={"t": failed}, listed=listed))
    # THEN both are listed, and one has rung
    assert {alarm.rule for alarm in watch.state.listed} == {"memory", "replicas"}
    assert watch.rang == [("memory", "web", 20)]


def test_killed_for_memory_is_one_alarm_for_all_tasks_of_a_service() -> None:
    # GIVEN a service whose replicas are killed one after the other, each in a new container
    watch = Watch()
    for number in range(5):
        event = oom(20 + 10 * number, f"shop_web.{number}.k2v9", f"c{number}", **{SERVICE: "s", TASK: "k2v9"})
        watch.at(20 + 10 * number, world(), event)
    # THEN it rings for the first
    # AND those that are heard of together count one by one
    watch.at(70, world(), event, event)
    assert watch.rang == [("memory", "shop_web.0", 20)]
    (alarm,) = watch.state.listed
    assert (alarm.key.kind, alarm.times, alarm.name) == (Kind.SERVICE, 7, "shop_web.4")


def test_events_of_before_do_not_ring() -> None:
    # WHEN an engine replays what it remembers THEN it is shown
    watch = Watch()
    watch.at(1, world(), oom(-1000))
    assert (watch.rang, len(watch.state.listed)) == ([], 1)


def test_a_warning_that_becomes_an_error_rings_again() -> None:
    # GIVEN a node that the managers have not heard of, which is a warning
    watch, unknown = Watch(), world()
    unknown = replace(unknown, nodes={**unknown.nodes, "w1": Node(id="w1", hostname="w1", state="unknown")})
    watch.at(20, unknown)
    watch.at(30, unknown)
    # WHEN it is down, and unknown, and down again
    for second in (40, 50, 60, 70):
        watch.at(second, world("w1") if second % 20 == 0 else unknown)
    # THEN it rings for the worse, once
    assert [second for *_, second in watch.rang] == [30, 40]


def test_muted_until_it_is_over() -> None:
    # GIVEN an alarm that has rung, and is muted
    watch = Watch()
    watch.at(20, world("w1"))
    watch.at(30, world("w1"))
    watch.state = mute(watch.state, watch.state.listed[0])
    watch.at(40, world())
    watch.at(50, world("w1"))
    assert watch.state.listed[0].muted
    # WHEN it is over and begins anew THEN it rings
    watch.at(60, world())
    watch.at(200, world("w1"))
    watch.at(210, world("w1"))
    assert [second for *_, second in watch.rang] == [30, 210]


def test_muted_for_a_time() -> None:
    # GIVEN an alarm that is muted for an hour, and over
    watch = Watch()
    watch.at(20, world("w1"))
    watch.at(30, world("w1"))
    watch.state = mute(watch.state, watch.state.listed[0], NOW + 3600)
    watch.at(40, world())
    # WHEN it comes again within the hour, and lasts THEN it is listed, and rings when the hour is over
    watch.at(1000, world("w1"))
    watch.at(2000, world("w1"))
    assert [alarm.fired_at for alarm in watch.state.listed] == [NOW + 30, None]
    watch.at(3601, world("w1"))
    assert [second for *_, second in watch.rang] == [30, 3601]


def test_rules_that_are_off_and_names_that_are_spared() -> None:
    # GIVEN a rule for all but some names, and one that is off
    watch = Watch(node_down={"off": ("w*",)}, leader={"off": ("*",)})
    for second in (20, 40):
        watch.at(second, world("w1", "m2", leader="m3"))
    # THEN the spared one is in the list, and silent
    assert [name for _, name, _ in watch.rang] == ["m2"]
    assert sorted(alarm.name for alarm in watch.state.listed) == ["m2", "w1"]


def test_nothing_rings_on_old_news() -> None:
    # WHEN the connection is lost just after a node went down
    watch = Watch()
    watch.at(20, world("w1"))
    lost = world("w1", link=Link(endpoint="x", state=LinkState.STALE))
    assert watch.at(40, lost) is watch.at(50, lost)
    # THEN it is told when the engine answers and says the same
    watch.at(60, world("w1"))
    assert watch.rang == [("node-down", "w1", 60)]


def test_without_a_change_nothing_is_done() -> None:
    # GIVEN a state in which something is wrong
    snapshot = world("w1")
    watch = Watch()
    watch.at(20, snapshot)
    watch.at(31, snapshot)
    # THEN looking again gives the very same, so that nothing is drawn for it
    quiet = watch.at(32, snapshot)
    assert watch.at(33, snapshot) is quiet


def test_what_was_wrong_already_lasts_since_it_began() -> None:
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


def test_a_full_disk_is_not_over_while_nobody_can_read_it() -> None:
    watch = Watch()
    full = world(load={"w1": NodeLoad(at=NOW, disk=100, disk_free=1)})
    watch.at(20, full)
    watch.at(60, full)
    assert watch.rang == [("disk-full", "w1", 60)]
    # WHEN its node cannot be read THEN it stays open
    for second, load in ((70, NodeLoad(problem="no answer")), (75, NodeLoad(at=NOW + 75))):
        state = watch.at(second, world(load={"w1": load}))
        assert [alarm.over for alarm in state.listed] == [None]
    # WHEN there is room again THEN it is over
    state = watch.at(80, world(load={"w1": NodeLoad(at=NOW + 80, disk=100, disk_free=90)}))
    assert [alarm.over for alarm in state.listed] == [NOW + 80]


def test_what_is_noted_of_an_alarm_goes_with_it() -> None:
    gone, muted = ("memory", "gone"), ("memory", "muted")
    state = follow(Alarms(failures={gone: "exit 1"}, mutes={gone: NOW - 1, muted: NOW + 1}), world(), (), NOW)
    assert (state.failures, list(state.mutes)) == ({}, [muted])


async def test_unread_alarms_are_counted_and_not_kept() -> None:
    screen = MagicMock()
    screen.toast.text = ""
    screen.toast.show_message.side_effect = lambda text, _: setattr(screen.toast, "text", text)
    watch = AlarmWatcher(screen)
    watch.state = Alarms()
    alarm = Alarm(rule="leader", about="", key=Key(Kind.NODE, ""), name="", severity="warn", why="", since=NOW)
    for n in range(20):
        watch.notify([replace(alarm, name=f"n{n}", severity="err" if n == 10 else "warn")])
    assert screen.toast.text.startswith("20 alarms: n0, n1, n2 and 17 more")
    assert screen.toast.show_message.call_args.args[1] == "err"
    assert len(watch._unread) == 5
