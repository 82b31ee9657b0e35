"""What the timeline concludes from its sources, and what it must not conclude."""

from __future__ import annotations

from typing import Any

import pytest
from msgspec.structs import replace

from backends.change.run.journal import EntryKind, JournalEntry
from backends.history.timeline.folding import fold_timeline
from backends.history.timeline.host_logs import HostLine, HostLog, HostReport
from backends.history.timeline.incident import Timeline
from backends.history.timeline.past_change import PastChange, of_image, of_replicas
from backends.history.timeline.sources import NodeSources, Recorded, Sources, Unread
from backends.history.timeline.spec_changes import describe_changes
from backends.model import (
    STACK_LABEL,
    ClockOffset,
    Container,
    ContainerDetail,
    EngineInfo,
    Event,
    HealthProbe,
    Key,
    Kind,
    KnownCause,
    ManagerStatus,
    Mode,
    Node,
    Service,
    Snapshot,
    Swarm,
    SwarmMembership,
    Task,
    UpdateStatus,
)
from backends.model.service import RestartPolicy

#: The period is 1000 to 9000, and everything was created at 1.
NOW = 9000.0
CONTAINER = "c" * 64
MANAGER = Node(
    id="m", hostname="manager", role="manager", state="ready", created=1, updated=1, manager=ManagerStatus(leader=True)
)
WORKER = Node(id="w", hostname="worker", state="ready", created=1, updated=1)
DB = Service(id="db", name="db", replicas=1, desired=1, created=1, updated=1)


def task(id: str, created: float, state: str, since: float, **fields: Any) -> Task:
    defaults = {"service_id": "db", "node_id": "w", "slot": 1, "container_id": id, "updated": since}
    desired = "running" if state == "running" else "shutdown"
    return Task(id=id, created=created, state=state, since=since, desired_state=desired, **defaults | fields)


def failed(id: str, created: float, since: float, code: int, **fields: Any) -> Task:
    return task(id, created, "failed", since, exit_code=code, error=f"task: non-zero exit ({code})", **fields)


def event(at: float, type: str, action: str, id: str, **attributes: str) -> Event:
    scope = "local" if type == "container" else "swarm"
    dotted = {name.replace("_", "."): value for name, value in attributes.items()}
    name = dotted.get("name", id)
    return Event(
        time=at, time_nano=int(at * 1e9), scope=scope, type=type, action=action, id=id, name=name, attributes=dotted
    )


def node(
    *events: Event,
    engine: dict[float, str] | None = None,
    kernel: dict[float, str] | None = None,
    boot: float = 0.5,
    **fields: Any,
) -> NodeSources:
    def log(lines: dict[float, str] | None) -> HostLog:
        return HostLog(
            origin="journal", start=0.0, lines=tuple(HostLine(at=at, text=text) for at, text in (lines or {}).items())
        )

    host = HostReport(boot=boot, engine=log(engine), kernel=log(kernel))
    return NodeSources(events=events, **{"host": host, "engine_start": 0.9, "first_start": 0.9} | fields)


def fold(
    *tasks: Task,
    worker: NodeSources | Unread | None = None,
    manager: NodeSources | None = None,
    nodes: tuple[Node, ...] = (MANAGER, WORKER),
    services: tuple[Service, ...] = (DB,),
    ahead: float | None = None,
    why: str = "",
    **fields: Any,
) -> Timeline:
    snapshot = Snapshot(
        engine=EngineInfo(swarm=SwarmMembership(node_id="m", state="active", control_available=True)),
        swarm=Swarm(id="swarm", created=1),
        nodes={each.id: each for each in nodes},
        services={each.id: each for each in services},
        diagnoses={"db": KnownCause(cause=why, sentence=why)} if why else {},
        clocks={} if ahead is None else {"w": ClockOffset(ahead=ahead, error=0.01, at=NOW)},
    )
    read = {"m": manager or node(), "w": worker or node()}
    return fold_timeline(Sources(since=1000, until=NOW, now=NOW, snapshot=snapshot, tasks=tasks, nodes=read, **fields))


def changed(before: Any, after: Any, *path: str) -> tuple[PastChange, ...]:
    for key in reversed(path):
        before, after = {key: before}, {key: after}
    return describe_changes(before, after, {})


def summaries(timeline: Timeline) -> list[tuple[float, str]]:
    return [(incident.start, incident.summary) for incident in timeline.incidents]


def test_a_quiet_swarm_has_neither_incidents_nor_gaps() -> None:
    timeline = fold(task("a", 1, "running", 2))

    assert (timeline.incidents, timeline.gaps) == ((), ())
    assert [lane.name for lane in timeline.lanes] == ["manager", "worker", "db"]


@pytest.mark.parametrize("ahead", [0.0, 300.0, -300.0])
def test_a_reboot_is_one_incident_with_its_effects_whatever_the_nodes_clock(ahead: float) -> None:
    down, ready = (
        event(at, "node", "update", "w", state_old=old, state_new=new)
        for at, old, new in ((2000, "ready", "down"), (2060, "down", "ready"))
    )
    worker = node(engine={2050 + ahead: 'msg="Starting up"'}, boot=2030 + ahead, engine_start=2051 + ahead)
    tasks = failed("a", 1, 2060 + ahead, 255), task("b", 2000, "running", 2048, node_id="m")

    start = event(2048, "container", "start", "b", com_docker_swarm_task_id="b")

    timeline = fold(*tasks, manager=node(down, ready, start), worker=worker, ahead=ahead)

    # The node had missed two heartbeats when Swarm marked it as down.
    assert summaries(timeline) == [
        (1991, "worker rebooted; it was down for at least 69 s; 1 task moved; db was down for at least 57 s")
    ]
    assert [lane.outages for lane in timeline.lanes] == [(), ((1991, 2060),), ((1991, 2048),)]
    assert 2030 in [seen.at for seen in timeline.incidents[0].evidence]


def test_an_unreachable_nodes_clock_is_estimated_from_its_tasks() -> None:
    tasks = failed("a", 1, 2600, 1, updated=2000), task("b", 2000, "running", 2605, updated=2005)

    assert summaries(fold(*tasks, worker=Unread("no key"))) == [
        (2000, "db failed on worker: exit 1; db was down for 5 s")
    ]


def test_exit_code_137_is_an_oom_kill_only_with_evidence() -> None:
    tasks = failed("a", 1, 2000, 137, container_id=CONTAINER), task("b", 2000, "running", 2000.5)
    cgroup = f"/system.slice/docker-{CONTAINER}.scope"
    context = (
        f"oom-kill:constraint=CONSTRAINT_NONE,nodemask=(null),global_oom,task_memcg={cgroup},task=java,pid=7,uid=0"
    )
    kernel = {1999.8: context, 1999.9: "Out of memory: Killed process 7 (java) total-vm:1kB"}

    assert summaries(fold(*tasks)) == [(2000, "db failed on worker: exit 137, SIGKILL")]
    assert fold(*tasks).incidents[0].is_unexplained_kill
    assert not fold(failed("a", 1, 2000, 1)).incidents[0].is_unexplained_kill
    assert summaries(fold(*tasks, worker=node(kernel=kernel))) == [
        (2000, "db was OOM-killed on worker: worker ran out of memory")
    ]


def test_an_oom_kill_of_another_process_is_only_concurrent() -> None:
    context = "oom-kill:constraint=CONSTRAINT_NONE,nodemask=(null),global_oom,task_memcg=/cron,task=backup,pid=7,uid=0"

    timeline = fold(
        failed("a", 1, 2000, 137), task("b", 2000, "running", 2000.5), worker=node(kernel={1999.9: context})
    )

    assert [(incident.title, incident.concurrent) for incident in timeline.incidents] == [
        ("process backup was OOM-killed on worker", ("db failed on worker",)),
        ("db failed on worker", ("process backup was OOM-killed on worker",)),
    ]


def test_a_nodes_update_time_alone_is_no_drain() -> None:
    drained = replace(WORKER, availability="drain", updated=2000)
    moved = task("a", 1, "shutdown", 2001), task("b", 2000, "running", 2001.5, node_id="m")

    assert summaries(fold(nodes=(MANAGER, drained))) == []
    assert summaries(fold(*moved, nodes=(MANAGER, drained), task_changes={"b": ()})) == [
        (2000, "worker was drained; 1 task moved")
    ]


def test_tasks_that_left_a_node_are_not_blamed_on_anything() -> None:
    moved = task("a", 1, "shutdown", 2001), task("b", 2000, "running", 2001.5, node_id="m")

    assert [incident.kind for incident in fold(*moved, task_changes={"b": ()}).incidents] == ["tasks-moved"]
    assert summaries(
        fold(*moved, task_changes={"b": changed(["A=1"], ["A=2"], "TaskTemplate", "ContainerSpec", "Env")})
    ) == [(2000, "db was updated; env A 1 → 2")]
    assert summaries(fold(*moved)) == []  # their specs were not compared


def test_a_restart_that_stamps_old_tasks_anew_invents_nothing() -> None:
    # GIVEN db failed at 2000 and once before the period; the engine's restart at 5000 has renewed both times
    once = replace(DB, id="once", name="once")
    tasks = (
        failed("a", 1, 5001, 1),
        task("b", 2000, "running", 2000.5, node_id="m"),
        failed("c", 1, 5001, 1, service_id="once"),
    )

    timeline = fold(*tasks, services=(DB, once), worker=node(engine_start=5000), task_changes={"b": ()})

    assert summaries(timeline)[:2] == [(2000, "db failed on worker: exit 1"), (5000, "the engine of worker restarted")]
    assert [(one.title, one.started_earlier) for one in timeline.incidents[2:]] == [("once is failing", True)]


def test_an_outage_is_inferred_from_tasks_only_if_the_whole_node_was_given_up() -> None:
    full = node(*(event(8000 + number, "container", "exec_die", "c") for number in range(256)))
    tasks = failed("a", 1, 2060, 255), task("b", 2000, "running", 2000.5, node_id="m")

    def kinds(*more: Task, manager: NodeSources = full) -> list[str]:
        timeline = fold(*tasks, *more, manager=manager, worker=Unread("no key"), task_changes={"b": ()})
        return [incident.kind for incident in timeline.incidents]

    assert kinds() == ["node-lost"]
    assert kinds(task("survivor", 1, "running", 2, slot=2)) == ["task-failed"]
    assert kinds(manager=node()) == ["task-failed"]  # the events are complete, and show no outage


def test_incidents_stay_after_their_events_have_left_the_engines() -> None:
    seen = [event(2000, "service", "create", "gone"), event(3000, "service", "remove", "gone")]

    timeline = fold(seen_events=seen, manager=node(seen[1]))

    assert summaries(timeline) == [(2000, "gone was created"), (3000, "gone was removed")]
    assert timeline.lanes[-1].created == 2000


def test_a_node_that_is_down_began_earlier_unless_something_dates_it() -> None:
    down = replace(WORKER, state="down", message="heartbeat failure", updated=2000)

    (incident,) = fold(nodes=(MANAGER, down), worker=Unread("timed out")).incidents

    assert (incident.summary, incident.end, incident.started_earlier) == (
        "worker is down: missed heartbeats",
        None,
        True,
    )


def test_a_crash_loop_with_pruned_history_has_a_lower_bound_and_a_gap() -> None:
    tasks = [failed(f"t{number}", 2000 + 10 * number, 2010 + 10 * number, 1) for number in range(4)]

    timeline = fold(*tasks, task("last", 2040, "running", 2045), worker=Unread("no key", "Add one."))

    assert summaries(timeline) == [(2010, "db was in a crash loop: exit 1; failed at least 4 times")]
    assert [(gap.lane, gap.source, gap.end, gap.reason) for gap in timeline.gaps] == [
        (Key(Kind.SERVICE, "db"), "task history", 2000, "Swarm has removed older tasks from its history"),
        (Key(Kind.NODE, "w"), "engine", NOW, "no key"),
    ]


def test_replicas_that_fail_together_once_are_no_loop() -> None:
    tasks = [failed(f"t{slot}", 1, 2000 + slot, 1, slot=slot) for slot in range(1, 6)]

    timeline = fold(*tasks, services=(replace(DB, replicas=5, desired=5),))

    assert [(incident.kind, incident.count) for incident in timeline.incidents] == [("task-failed", 5)]


def test_thinned_log_lines_count_the_failures_that_the_history_has_too_only_once() -> None:
    lines = tuple(
        HostLine(
            at=at,
            count=count,
            text=f'msg="fatal task error" error="task: non-zero exit (1)" service.id=db task.id=t{at}',
        )
        for at, count in ((2000, 1), (2100, 10))
    )
    worker = node(host=HostReport(engine=HostLog(origin="file", start=0.0, lines=lines)))

    (loop,) = fold(*(failed(f"t{at}", at - 10, at, 1) for at in (2080, 2090, 2100)), worker=worker).incidents

    assert (loop.count, loop.effects) == (11, ("failed 11 times", "db is still down"))


def test_routine_things_are_no_incidents() -> None:
    job = replace(DB, id="job", name="job", mode=Mode.REPLICATED_JOB)
    runs = [task(f"j{at}", at, "complete", at + 1, service_id="job", exit_code=0) for at in (2000, 2010, 2020)]
    relay = [event(2000, "service", action, "r", name="dnet-tui-relay-1") for action in ("create", "remove")]
    stopped = event(3000, "container", "kill", "s"), event(3001, "container", "die", "s", exitCode="1")
    logged = {2001: 'msg="fatal task error" error="task: non-zero exit (4)" service.id=r task.id=x'}

    assert summaries(fold(*runs, services=(job,), manager=node(*relay), worker=node(*stopped, engine=logged))) == []


def test_a_leaders_rewrite_of_a_service_is_no_deploy() -> None:
    rewritten, nodes = replace(DB, updated=2000), (replace(MANAGER, updated=2001), replace(WORKER, updated=2002))
    changes = {"db": changed("a", "b", "Labels", "tier")}

    assert summaries(fold(services=(rewritten,), nodes=nodes, spec_changes=changes)) == []
    assert summaries(fold(services=(rewritten,), spec_changes=changes)) == [(2000, "db was updated; label tier a → b")]


def test_each_update_in_the_events_is_one_incident() -> None:
    def update(at: float, **attributes: str) -> Event:
        return event(at, "service", "update", "db", **attributes)

    events = (
        *(update(2000, image_old="db:1", image_new="db:2"), update(2000.1, updatestate_new="updating")),
        update(2030, updatestate_new="completed"),
        *(update(3000, image_old="db:2", image_new="db:3"), update(3000.1, updatestate_new="updating")),
        update(3010, image_old="db:3", image_new="db:2", updatestate_new="rollback_started"),
        update(3020, updatestate_new="rollback_completed"),
    )
    service = replace(DB, updated=3020, update=UpdateStatus(state="rollback_completed", started=3000.1, completed=3020))

    timeline = fold(services=(service,), manager=node(*events))

    assert summaries(timeline) == [
        (2000, "db was updated; image db:1 → 2"),
        (3000, "a deploy of db was rolled back; image db:2 → 3"),
    ]
    assert [incident.end for incident in timeline.incidents] == [2030, 3020]


@pytest.mark.parametrize("is_compared", [True, False])
@pytest.mark.parametrize("forgotten", [0, 1, 2])
def test_a_rollback_shows_what_the_deploy_changed_although_swarm_forgot_the_first_tasks(forgotten, is_compared):
    # GIVEN a deploy whose task failed twice before the rollback
    tasks = [
        task("good", 1, "shutdown", 3000.5, image="db:1"),
        failed("bad", 3000.1, 3001, 1, image="db:2"),
        failed("again", 3001.1, 3002, 1, image="db:2"),
        task("back", 3002.1, "running", 3003, image="db:1"),
    ]
    service = replace(DB, updated=3005, update=UpdateStatus(state="rollback_completed", started=3000, completed=3005))
    good, bad = {"Image": "db:1"}, {"Image": "db:2", "Env": ["A=1"]}
    deployed, reverted = (changed(*specs, "TaskTemplate", "ContainerSpec") for specs in ((good, bad), (bad, good)))
    compared = {
        "task_changes": {"bad": deployed, "again": (), "back": reverted},
        "undone_changes": {"bad": reverted, "again": (), "back": deployed},
    }

    (incident,) = fold(*tasks[forgotten:], services=(service,), **compared if is_compared else {}).incidents

    assert incident.changes == (("image db:1 → 2", "env A added: 1") if is_compared else ("image db:1 → 2",))


@pytest.mark.parametrize(("tasks", "cause"), [((), ""), ((failed("bad", 8900.1, 8901, 1),), "it lacks a file")])
def test_a_rollback_takes_its_cause_from_a_diagnosis_only_if_the_failed_task_is_known(tasks, cause):
    status = UpdateStatus(state="rollback_completed", started=8900, completed=8905)
    service = replace(DB, running=1, updated=8905, update=status)
    timeline = fold(*tasks, task("back", 8902, "running", 8903), services=(service,), why="it lacks a file")
    assert [incident.cause for incident in timeline.incidents] == [cause]


def test_the_journal_counts_only_what_was_applied_to_this_swarm() -> None:
    def entry(line: str, outcome: str = "done", swarm: str = "swarm", kind: str = EntryKind.COMMAND) -> JournalEntry:
        return JournalEntry(2000, "default", line, outcome, id=line, swarm=swarm, kind=kind)

    journal = (
        entry("docker volume rm a"),
        entry("docker volume rm b", "refused"),
        entry("docker volume rm c", swarm="other"),
    )

    assert summaries(fold(journal=(*journal, entry("Relay service: start", kind=EntryKind.RELAY)))) == [
        (2000, "docker volume rm a")
    ]


def test_a_command_that_is_still_watched_is_not_listed_beside_its_update() -> None:
    entry = JournalEntry(
        1995, "default", "docker service update db", "taken", "Done.", swarm="swarm", objects=("service/db",)
    )
    update = event(2000, "service", "update", "db", image_old="db:1", image_new="db:2")

    (incident,) = fold(services=(replace(DB, updated=2000),), manager=node(update), journal=(entry,)).incidents

    assert "docker service update db (in progress)" in [seen.text for seen in incident.evidence]


def test_a_stack_that_was_stopped_is_not_called_deployed() -> None:
    services = tuple(replace(DB, id=name, name=name, updated=2000, labels={STACK_LABEL: "shop"}) for name in ("a", "b"))
    events = (event(2000, "service", "update", name, replicas_old="1", replicas_new="0") for name in ("a", "b"))
    entry = JournalEntry(2000, "default", "dnet-tui stop shop", "done", noun="stack", name="shop", swarm="swarm")

    (incident,) = fold(services=services, manager=node(*events), journal=(entry,)).incidents

    assert incident.title == "2 services of stack shop were stopped"


def test_a_shutdown_soon_after_the_first_start_is_clean() -> None:
    logged = {2000: 'msg="Starting up"', 2004: "msg=\"Processing signal 'terminated'\"", 2008: 'msg="Starting up"'}

    (incident,) = fold(worker=node(engine=logged, first_start=2000.5, engine_start=2008.5)).incidents

    assert incident.cause == "it was told to shut down"


def test_a_restart_of_the_only_manager_is_no_change_of_the_leader() -> None:
    logged = {
        2000: "msg=\"Processing signal 'terminated'\"",
        2005: 'msg="Starting up"',
        2006: 'msg="raft.node: a elected leader a at term 3"',
    }
    manager = node(event(2006, "node", "update", "w", state_new="unknown"), engine=logged, engine_start=2005.5)
    worker = node(engine={2003: 'msg="heartbeat to manager {m 10.0.0.1:2377} failed"'})

    assert summaries(fold(manager=manager, worker=worker)) == [
        (2000, "the engine of manager restarted: it was told to shut down")
    ]


def test_a_leader_change_is_named_but_a_follower_that_rejoins_is_none() -> None:
    nodes = MANAGER, replace(WORKER, role="manager")
    won = {2000: 'msg="raft.node: a lost leader b at term 4"', 2002: 'msg="raft.node: a elected leader a at term 5"'}
    rejoined = {2500: 'msg="raft.node: b elected leader a at term 5"'}

    timeline = fold(nodes=nodes, manager=node(engine=won), worker=node(engine=rejoined))

    assert summaries(timeline) == [(2002, "manager became the leader, replacing worker")]


def test_one_managers_log_does_not_prove_a_lost_quorum() -> None:
    nodes = MANAGER, replace(WORKER, role="manager"), replace(WORKER, id="x", role="manager")
    manager = node(
        engine={
            2000: 'msg="raft.node: a lost leader b at term 4"',
            2100: 'msg="raft.node: a elected leader b at term 9"',
        }
    )

    assert (
        fold(nodes=nodes, manager=manager, worker=Unread("no key")).incidents[0].title
        == "manager had no leader for at least 100 s"
    )
    assert (
        fold(nodes=nodes, manager=manager).incidents[0].summary
        == "the swarm had no leader for at least 100 s: quorum lost"
    )


def test_a_stopped_container_is_an_incident_only_if_it_failed() -> None:
    def stopped(name: str, code: int, **fields: Any) -> tuple[Container, ContainerDetail]:
        return Container(id=name, name=name), ContainerDetail(
            id=name, state="exited", exit_code=code, finished=2000, **fields
        )

    containers = stopped("a", 137), stopped("b", 137, oom_killed=True), stopped("c", 2), stopped("shell", 127, tty=True)

    titles = {incident.title for incident in fold(worker=node(containers=containers)).incidents}

    assert titles == {"b was OOM-killed on worker", "c failed on worker"}


def test_a_recording_closes_the_gap_of_an_overflowed_buffer() -> None:
    manager = node(*(event(8000 + number, "container", "exec_die", "c") for number in range(256)))

    def gaps(**fields: Any) -> list[tuple[float, float]]:
        return [(gap.start, gap.end) for gap in fold(manager=manager, **fields).gaps if gap.lane is None]

    assert gaps() == [(1000, 8000)]
    assert gaps(recorded=Recorded(spans=[(2000, 3000), (7000, NOW)])) == [(1000, 2000), (3000, 7000)]


def test_updates_in_a_gap_of_the_recording_are_not_taken_for_one() -> None:
    # GIVEN a service that was scaled from 1 to 3 and then to 5 between two recorded periods, and to 6 within the second
    five, six = (replace(DB, replicas=count, version=count, updated=at) for count, at in ((5, 5000), (6, 8000)))
    recorded = Recorded(spans=[(2000, 3000), (7000, NOW)], services=[(2000, DB), (7000, five), (8000.1, six)])
    events = (
        event(at, "service", "update", "db", replicas_old=old, replicas_new=new)
        for at, old, new in ((4000, "1", "3"), (5000.01, "3", "5"))
    )

    def scalings(**fields: Any) -> list[tuple[float, bool, tuple[str, ...]]]:
        incidents = fold(services=(six,), recorded=recorded, **fields).incidents
        return [(round(each.start), each.started_earlier, each.changes) for each in incidents]

    last = (8000, False, ("replicas 5 → 6",))
    assert scalings() == [(5000, True, ("replicas 1 → 5",)), last]
    assert scalings(manager=node(*events)) == [
        (4000, False, ("replicas 1 → 3",)),
        (5000, False, ("replicas 3 → 5",)),
        last,
    ]


def test_a_log_level_above_info_is_a_gap() -> None:
    [gap] = fold(worker=node(host=replace(node().host, engine=HostLog(origin="file", level="warn")))).gaps

    assert (gap.start, gap.end, gap.source) == (1000, NOW, "engine log")
    assert "log level is warn" in gap.reason


def test_secrets_in_errors_are_redacted_and_evidence_is_limited() -> None:
    error = "cannot reach postgres://app:hunter2@db/shop"
    tasks = [task(f"t{number}", 2000 + number, "rejected", 2001 + number, error=error) for number in range(500)]

    (loop,) = fold(*tasks).incidents

    assert "hunter2" not in repr(loop)
    assert (loop.count, len(loop.evidence)) == (500, 41)


def test_the_recording_keeps_a_downtime_exact_after_the_engine_renews_the_times_of_finished_tasks() -> None:
    first, second = failed("t1", 1, 2000, 1), task("t2", 2000, "running", 2004)
    recorded = Recorded(spans=[(1000, NOW)], tasks=(first, second), running=[second])

    before, after = (
        summaries(fold(replace(first, since=at, updated=at), second, recorded=recorded)) for at in (2000, 8000)
    )

    assert "down for 4 s" in before[0][1]
    assert after == before


def test_the_output_of_a_health_check_hides_the_secrets_of_its_service() -> None:
    labels = {"com.docker.swarm.service.id": "db"}
    container = Container(id=CONTAINER, name="db.1", labels=labels, state="running", health="unhealthy")
    detail = ContainerDetail(
        id=CONTAINER, health_log=(HealthProbe(end=2000, exit_code=1, output="Zq7-hunter2 was rejected"),)
    )

    timeline = fold(
        services=(replace(DB, env=("PASSWORD=Zq7-hunter2",)),), worker=node(containers=[(container, detail)])
    )

    assert "*** was rejected" in repr(timeline.incidents)
    assert "Zq7" not in repr(timeline.incidents)


def test_the_request_to_stop_a_task_does_not_move_its_start() -> None:
    # GIVEN a replica that was replaced at once, and whose successor was stopped an hour later
    first, second = failed("t1", 1, 2000, 1), task("t2", 2000, "running", 2002)
    stopping = replace(second, desired_state="shutdown", since=5600)
    tasks = first, task("t2", 2000, "shutdown", 5601), task("t3", 5600, "running", 5601)

    for running in ([second, stopping], [stopping]):
        timeline = fold(*tasks, recorded=Recorded(spans=[(1000, NOW)], tasks=tasks, running=running))
        assert all(end - start <= 2 for lane in timeline.lanes for start, end in lane.outages)


def test_a_service_that_was_scaled_to_zero_was_not_down() -> None:
    removed, later = task("t1", 1, "remove", 2000), task("t2", 5000, "running", 5001)

    timeline = fold(later, recorded=Recorded(spans=[(1000, NOW)], tasks=[removed, later]))

    assert [lane.name for lane in timeline.lanes if lane.outages] == []


def test_a_task_that_finds_no_node_is_an_incident() -> None:
    def pending(created: float) -> Task:
        return replace(task("t", created, "pending", created, error="no suitable node"), desired_state="running")

    assert summaries(fold(pending(2000))) == [(2000, "db has 1 pending task: no suitable node")]
    assert summaries(fold(replace(pending(NOW - 10), error=""))) == []


def test_a_new_leaders_time_on_a_running_task_is_not_its_start() -> None:
    tasks = failed("t1", 1, 2000, 1), task("t2", 2000.1, "running", 5000)
    start = event(2006, "container", "start", "t2", com_docker_swarm_task_id="t2")

    assert summaries(fold(*tasks)) == [(2000, "db failed on worker: exit 1")]
    assert summaries(fold(*tasks, worker=node(start))) == [(2000, "db failed on worker: exit 1; db was down for 6 s")]


def test_the_first_check_after_a_pause_is_not_a_start() -> None:
    tasks = failed("t1", 1, 2000, 1), task("t2", 2000.1, "running", 2006)
    actions = (5000, "unpause"), (5030, "health_status: healthy")
    thaw = [event(at, "container", action, "t2", com_docker_swarm_task_id="t2") for at, action in actions]

    assert summaries(fold(*tasks, worker=node(*thaw))) == [(2000, "db failed on worker: exit 1; db was down for 6 s")]


def test_an_evicted_task_had_been_running_and_is_no_crash() -> None:
    error = "assigned node no longer meets constraints"
    tasks = [failed(f"t{n}", 1990 + n, 1991 + n, 1) for n in range(2)]
    tasks += task("ran", 1992, "rejected", 2500, error=error), task("new", 2500, "running", 2505)

    assert summaries(fold(*tasks))[-1] == (2500, f"db was rejected on worker: {error}; db was down for 5 s")


def test_a_periodic_job_is_no_crash_loop() -> None:
    runs = [task(f"t{n}", 2000 + 10 * n, "complete", 2009 + 10 * n, exit_code=0) for n in range(4)]
    periodic = replace(DB, restart=RestartPolicy(delay=30))

    assert summaries(fold(*runs, services=(periodic,))) == []
    assert [incident.kind for incident in fold(*runs).incidents] == ["crash-loop"]


def test_a_bare_update_event_does_not_repeat_an_old_scaling() -> None:
    sources = {"services": (replace(DB, updated=5000),), "spec_changes": {"db": (of_replicas("4", "1"),)}}

    assert summaries(fold(manager=node(event(5000, "service", "update", "db")), **sources)) == []
    assert [incident.started_earlier for incident in fold(**sources).incidents] == [True]


def test_a_leader_that_was_cut_off_is_one_change_and_one_outage() -> None:
    nodes = MANAGER, replace(WORKER, role="manager"), replace(WORKER, id="x", role="manager")
    cut_off = {
        2000: 'msg="raft.node: a lost leader a at term 4"',
        2041: 'msg="raft.node: a elected leader b at term 5"',
    }
    won = {2010: 'msg="raft.node: b lost leader a at term 4"', 2013: 'msg="raft.node: b elected leader b at term 5"'}

    assert summaries(fold(nodes=nodes, manager=node(engine=cut_off), worker=node(engine=won))) == [
        (2000, "manager had no leader for at least 41 s: it could not reach the other managers"),
        (2013, "worker became the leader, replacing manager"),
    ]


def test_thinned_lines_are_not_counted_across_the_start_of_the_period() -> None:
    text = 'msg="fatal task error" error="task: non-zero exit (1)" service.id=db task.id=t{}'
    counts = {800: 1, 1100: 60, 1105: 1, 1200: 19}
    lines = tuple(HostLine(at=at, count=count, text=text.format(at)) for at, count in counts.items())
    labels = {"com_docker_swarm_service_id": "db", "exitCode": "1"}
    exits = (
        replace(event(at, "container", "die", f"c{at}", com_docker_swarm_task_id=f"t{at}", **labels), node_id="w")
        for at in (1095, 1195, 1200)
    )

    (loop,) = fold(
        worker=node(*exits, host=HostReport(engine=HostLog(origin="file", start=0.0, lines=lines)))
    ).incidents

    assert (loop.start, loop.effects) == (1095, ("failed at least 22 times in this period",))


def test_a_crash_loop_names_the_downtime_that_outlasts_it() -> None:
    tasks = [failed(f"t{number}", 2000 + 10 * number, 2009 + 10 * number, 8) for number in range(3)]

    assert fold(*tasks).incidents[0].effects == ("failed 3 times", "db is still down")
    gave_up = replace(DB, restart=RestartPolicy(max_attempts=2))
    [loop] = fold(*tasks, task("fixed", 2629, "running", 2629), services=(gave_up,)).incidents
    assert loop.effects[1:] == ("db was down for at least 10 min",)
    assert fold(*tasks, task("next", 2029, "running", 2034)).incidents[0].effects == ("failed 3 times",)


def test_a_loop_stays_over_when_the_task_that_ended_it_fails_much_later() -> None:
    tasks = [failed(f"t{number}", 2000 + 10 * number, 2010 + 10 * number, 1) for number in range(3)]
    waiting = replace(task("next", NOW - 1, "ready", NOW - 1), desired_state="ready")

    loop, *later = fold(*tasks, failed("recovered", 2030, NOW - 1, 2), waiting).incidents

    assert (loop.kind, loop.count, loop.end) == ("crash-loop", 3, 2030)
    assert [incident.kind for incident in later] == ["task-failed"]


def test_a_loop_goes_on_while_swarm_waits_to_replace_a_rejected_task() -> None:
    rejected = [task(f"t{n}", NOW - 16 + 5 * n, "rejected", NOW - 16 + 5 * n, error="No such image") for n in range(4)]
    given_up = replace(DB, restart=RestartPolicy(max_attempts=3))

    assert fold(*rejected, services=(given_up,)).incidents[0].title == "db was failing to start"
    assert fold(*rejected[:3], replace(rejected[3], desired_state="ready")).incidents[0].end is None


@pytest.mark.parametrize(
    ("own_log", "expected"),
    [
        ({2040: 'msg="Starting up"'}, (2000, "the engine of worker restarted; it was down for at least 40 s")),
        ({2200: 'msg="Starting up"'}, (2000, "the engine of worker restarted; it was down for at least 3 min")),
        (
            {2020: 'msg="raft.node: b elected leader a at term 5"', 2040: 'msg="Starting up"'},
            (2040, "the engine of worker restarted"),
        ),
    ],
)
def test_a_leaders_outage_begins_when_the_others_lost_it(own_log: dict[float, str], expected: tuple) -> None:
    nodes = MANAGER, replace(WORKER, role="manager"), replace(WORKER, id="x", role="manager")
    won = {2000: 'msg="raft.node: a lost leader b at term 4"', 2015: 'msg="raft.node: a elected leader a at term 5"'}
    worker = node(engine=own_log | {2300: 'msg="raft.node: b elected leader a at term 5"'})

    assert expected in summaries(fold(nodes=nodes, manager=node(engine=won), worker=worker))


def test_a_removed_node_is_not_said_to_have_returned() -> None:
    events = event(2000, "node", "update", "w", state_new="down"), event(2100, "node", "remove", "w", name="worker")

    assert summaries(fold(nodes=(MANAGER,), manager=node(*events)))[0][1].endswith("it was then removed from the swarm")


@pytest.mark.parametrize("orphan", [[], [task("b", 2000, "orphaned", 5100, container_id="", node_id="gone")]])
def test_the_tasks_of_a_removed_node_leave_no_downtime(orphan: list[Task]) -> None:
    tasks = failed("a", 1, 2000, 1), *orphan, task("c", 5000, "running", 5001)

    assert summaries(fold(*tasks))[0] == (2000, "db failed on worker: exit 1")


def test_a_new_limit_of_replicas_per_node_is_no_scaling() -> None:
    changes = {"db": changed(2, 1, "TaskTemplate", "Placement", "MaxReplicas")}

    timeline = fold(services=(replace(DB, updated=2000),), spec_changes=changes)

    assert summaries(timeline) == [(2000, "db was updated; replicas per node 2 → 1")]


def test_a_recorded_change_gives_way_to_its_details() -> None:
    new = replace(DB, version=9, updated=2000, resources=replace(DB.resources, limit_memory=2 << 20))
    recorded = Recorded(spans=[(1000, NOW)], services=[(1000, DB), (2000, new)])
    changes = {"db": changed(1 << 20, 2 << 20, "TaskTemplate", "Resources", "Limits", "MemoryBytes")}

    assert fold(services=(new,), recorded=recorded).incidents[0].changes == ("resources changed",)
    assert fold(services=(new,), recorded=recorded, spec_changes=changes).incidents[0].changes == (
        changes["db"][0].text,
    )


def test_a_scale_up_does_not_repeat_an_earlier_update() -> None:
    # GIVEN that a scale-down has removed the task with which an update replaced "old"
    tasks = task("old", 1, "shutdown", 2000), task("new", 3000, "running", 3001)
    scaling = event(3000, "service", "update", "db", replicas_old="0", replicas_new="1")

    for changes in ((of_image("1", "2"),), ()):
        timeline = fold(*tasks, manager=node(scaling), task_changes={"new": changes})

        assert summaries(timeline) == [(3000, "db was scaled; replicas 0 → 1")]


def test_a_shutdown_is_not_paired_with_a_start_long_after_the_node_was_back() -> None:
    worker = node(engine={2000: "msg=\"Processing signal 'terminated'\"", 5000: 'msg="Starting up"'})
    manager = node(engine={2004: 'msg="worker w was successfully registered"'})
    quiet = replace(worker.host, engine=replace(worker.host.engine, start=None, level="warn"))

    def restarts(**sources: Any) -> list[tuple[float, float | None]]:
        return [(incident.start, incident.end) for incident in fold(**sources).incidents]

    assert restarts(worker=worker, manager=manager) == [(2000, 2004), (5000, 5000)]
    assert restarts(worker=node(host=quiet)) == [(5000, 5000)]


def test_a_service_that_failed_before_the_period_is_still_down() -> None:
    assert summaries(fold(failed("a", 1, 500, 1))) == [(500, "db is still down")]
    assert summaries(fold(failed("a", 1, 500, 1), task("b", 500, "running", 505))) == []


def test_a_periodic_task_is_not_down_between_runs() -> None:
    periodic = replace(DB, restart=replace(DB.restart, delay=9000))
    waiting = replace(task("b", 2001, "ready", 2001), desired_state="ready")
    assert summaries(fold(task("a", 2000, "complete", 2001, exit_code=0), waiting, services=(periodic,))) == []


def test_a_service_that_never_started_is_down() -> None:
    rejected = [task(f"t{n}", 2000 + n, "rejected", 2001 + n, error="No such image", container_id="") for n in range(3)]

    assert fold(*rejected).incidents[0].effects == ("failed 3 times", "db is still down")


def test_a_downtime_ends_when_the_service_is_scaled_to_zero() -> None:
    once = replace(DB, restart=RestartPolicy(condition="none"))
    tasks = failed("a", 1, 2000, 1), task("b", 2100, "running", 2101)
    scaling = event(2024, "service", "update", "db", replicas_old="1", replicas_new="0")

    timeline = fold(*tasks, services=(once,), manager=node(scaling), recorded=Recorded(spans=[(1000, NOW)]))

    assert timeline.incidents[0].effects == ("db was down for 24 s",)


def test_an_absent_managers_outage_begins_no_later_than_the_election() -> None:
    lost = replace(WORKER, role="manager", state="down", updated=2030)
    down = event(2030, "node", "update", "w", state_old="unknown", state_new="down")
    manager = node(down, engine={2000: 'msg="raft.node: a elected leader a at term 5"'})

    assert (2000, "worker is down") in summaries(fold(nodes=(MANAGER, lost), manager=manager, worker=Unread("down")))


def test_a_task_that_only_the_recording_has_is_not_taken_for_the_compared_one() -> None:
    old, new = task("old", 1, "shutdown", 2001), task("new", 3000, "running", 3001)
    recorded = Recorded(spans=[(1000, NOW)], tasks=[task("scaled down", 2000, "remove", 2500)])

    assert (
        summaries(
            fold(
                old,
                new,
                recorded=recorded,
                task_changes={"new": changed([], ["A="], "TaskTemplate", "ContainerSpec", "Env")},
            )
        )
        == []
    )


def test_a_downtime_after_a_hole_in_the_history_starts_with_the_next_known_task() -> None:
    tasks = failed("a", 1, 900, 1), task("c", 920, "running", 1100)
    start = event(1100, "container", "start", "c", com_docker_swarm_task_id="c")

    assert summaries(fold(*tasks, worker=node(start))) == [(920, "db was down for at least 3 min")]


def test_a_loop_that_began_before_the_period_is_not_also_listed_as_a_downtime() -> None:
    times = range(500, 1500, 100)
    rejected = [task(f"t{at}", at, "rejected", at + 1, error="No such image", container_id="") for at in times]

    [loop] = fold(*rejected, recorded=Recorded(spans=[(1, NOW)])).incidents

    assert (loop.kind, loop.effects[-1]) == ("crash-loop", "db is still down")


@pytest.mark.parametrize("was_quiet", [True, False])
def test_a_missing_shutdown_is_unclean_only_if_the_engine_logged_its_start(was_quiet: bool) -> None:
    log = {500: 'msg="Starting up"', 2000: "msg=\"Processing signal 'terminated'\"", 5000: 'msg="Starting up"'}
    log |= {} if was_quiet else {2003: 'msg="Starting up"'}
    manager = node(engine={2004: 'msg="worker w was successfully registered"'})

    restart = fold(worker=node(engine=dict(sorted(log.items()))), manager=manager).incidents[-1]

    assert (restart.start, "no clean shutdown" in restart.summary) == (5000, not was_quiet)


def test_precision_of_a_timestamp_does_not_reorder_evidence() -> None:
    def sources(error: float) -> list[str]:
        service = replace(DB, updated=2010, update=UpdateStatus(state="completed", started=2000, completed=2010))
        started = event(2000 + error, "service", "update", "db", updatestate_new="updating")
        (incident,) = fold(services=(service,), manager=node(started)).incidents
        return [seen.source for seen in incident.evidence]

    assert sources(-5e-7) == sources(5e-7) == ["events", "service", "service"]
    assert sources(0.001) == ["service", "events", "service"]


@pytest.mark.parametrize("error", [-5e-7, 5e-7])
def test_precision_of_a_timestamp_does_not_choose_the_evidence_of_a_return(error: float) -> None:
    down = event(2000, "node", "update", "w", state_old="ready", state_new="down")
    ready = event(2100 + error, "node", "update", "w", state_old="down", state_new="ready")
    log = {2100.0: 'level=info msg="worker w was successfully registered"'}
    (incident,) = fold(manager=node(down, ready, engine=log)).incidents
    assert incident.evidence[-1].source == "events"


@pytest.mark.parametrize("delay", [0, 5, 10, 25])
def test_an_exit_loop_goes_on_and_has_the_sentence_of_why(delay: int) -> None:
    times = [NOW - n * (delay + 1) for n in range(4, -1, -1)]
    tasks = [task(f"t{at}", at, "complete", at + delay + 1, exit_code=0) for at in times[:-1]]
    tasks.append(replace(task("next", NOW, "ready", NOW), desired_state="ready"))
    (loop,) = fold(*tasks, services=(replace(DB, restart=RestartPolicy(delay=delay)),), why="it forks").incidents
    assert (loop.kind, loop.end, loop.cause) == ("crash-loop", None, "it forks")


@pytest.mark.parametrize("created", [500, 2000])
@pytest.mark.parametrize(
    ("state", "error", "kind"),
    [("new", "", "task-pending"), ("pending", "no suitable node (host-mode port already in use)", "service-stuck")],
)
def test_a_task_that_cannot_proceed_is_an_open_incident(created: int, state: str, error: str, kind: str) -> None:
    new = replace(task("new", created, state, created, error=error, node_id=""), desired_state="running")
    (incident,) = fold(task("old", 1, "running", 2), new, why="the cause").incidents
    assert (incident.kind, incident.start, incident.end, incident.cause) == (kind, created, None, "the cause")


def test_an_earlier_failure_keeps_its_own_cause() -> None:
    tasks = failed("a", 1, 2000, 1), failed("b", 2000, 5000, 2)
    assert [incident.cause for incident in fold(*tasks, why="the cause").incidents] == ["exit 1", "the cause"]
    assert [incident.cause for incident in fold(*tasks, why="recovering").incidents] == ["exit 1", "exit 2"]


@pytest.mark.parametrize(("back", "title"), [(2045, "was down for at least 45 s"), (2003, "missed 1 heartbeat")])
def test_an_old_outage_lasts_until_the_node_registered_again(back: int, title: str) -> None:
    worker = node(engine={2000: 'msg="heartbeat to manager {m} failed"'})
    manager = node(engine={back: 'msg="worker w was successfully registered"'})
    assert [(one.start, one.title) for one in fold(worker=worker, manager=manager).incidents] == [
        (2000, f"worker {title}")
    ]


@pytest.mark.parametrize(("joined", "starts"), [(1, [2000, 2029]), (2015, [2029])])
def test_a_second_boot_within_a_minute_is_a_reboot(joined: int, starts: list[int]) -> None:
    engine, kernel = dict.fromkeys((2010, 2040), 'msg="Starting up"'), dict.fromkeys((2000, 2030), "Linux version 6.1")
    worker = node(engine=engine, kernel=kernel, boot=2029, engine_start=2041)
    incidents = fold(worker=worker, nodes=(MANAGER, replace(WORKER, created=joined))).incidents
    assert [(one.kind, one.start) for one in incidents] == [("node-rebooted", at) for at in starts]


@pytest.mark.parametrize(("env", "count"), [((), 0), (("DB_HOST=db",), 1)])
def test_only_related_services_fail_at_the_same_time(env: tuple[str, ...], count: int) -> None:
    tasks = failed("a", 1, 2000, 1), failed("b", 1, 2001, 1, service_id="web")
    incidents = fold(*tasks, services=(DB, replace(DB, id="web", name="web", env=env))).incidents
    assert [len(one.concurrent) for one in incidents] == [count, count]


def test_each_deploy_is_one_entry_although_it_is_slow_fails_or_its_stack_is_gone() -> None:
    steps = [(2000, "create", {}), (2030, "update", {"updatestate_new": "updating"}), (2060, "remove", {})]
    events = [
        event(at + 8 * n, "service", action, f"s{n}", name=f"shop_s{n}", **more)
        for at, action, more in steps
        for n in range(3)
    ]
    events.insert(6, event(2050, "service", "update", "s1", name="shop_s1", updatestate_new="paused"))
    incidents = fold(manager=node(*events)).incidents
    assert [(one.title, one.severity, one.effects, len(one.lanes)) for one in incidents] == [
        ("3 services of stack shop were deployed", "chg", (), 3),
        ("3 services of stack shop were deployed", "err", ("a deploy of shop_s1 failed and was paused",), 3),
        ("3 services of stack shop were removed", "chg", (), 3),
    ]


def test_a_deploy_known_only_from_its_specs_may_have_been_earlier() -> None:
    labels = {"com.docker.stack.namespace": "shop"}
    services = tuple(replace(DB, id=id, name=f"shop_{id}", labels=labels, replicas=0, updated=2000) for id in "ab")
    (deploy,) = fold(services=services, spec_changes=dict.fromkeys("ab", (of_replicas("1", "0"),))).incidents
    assert (deploy.title, deploy.started_earlier) == ("2 services of stack shop were deployed", True)


@pytest.mark.parametrize(("life", "code"), [(10, 0), (100, 0), (10, 137)])
def test_pruned_tasks_belong_to_the_loop_of_a_health_check(life: int, code: int) -> None:
    times = range(2000, 2000 + 6 * life, life)
    error = "task: non-zero exit (137): dockerexec: unhealthy container" if code else ""
    state, labels = "failed" if code else "complete", {"com_docker_swarm_service_id": "db"}
    tasks = [task(f"t{at}", at - life, state, at, exit_code=code, error=error) for at in times[3:]]
    events = [
        event(at, "container", action, f"t{at}", exitCode=str(code), com_docker_swarm_task_id=f"t{at}", **labels)
        for at in times
        for action in ("health_status: unhealthy", "kill", "die")
    ]
    text = f'msg="fatal task error" error="{error}" service.id=db task.id=t{times[-1]}'
    log = HostLog(origin="file", start=0.0, lines=(HostLine(at=times[-1], count=6, text=text),) if code else ())
    worker = node(*events, host=HostReport(engine=log))

    (loop,) = fold(*tasks, task("up", times[-1], "running", times[-1] + 1), worker=worker).incidents

    assert (loop.kind, loop.start, loop.count, loop.cause) == ("crash-loop", 2000, 6, "failed health check")


@pytest.mark.parametrize(
    ("code", "life", "is_updated_again", "cause"),
    [
        (1, 10, False, "the cause"),
        (None, 10, False, "the cause"),  # the task that paused it was pruned
        (2, 10, False, "a new task failed (exit 2)"),
        (1, 5000, False, "a new task failed (exit 1)"),
        (1, 10, True, "a new task failed (exit 1)"),
    ],
)
def test_a_paused_deploy_has_the_cause_of_the_loop_that_it_began(code, life, is_updated_again, cause) -> None:
    paused = NOW - 40 - life
    tasks = [failed("a", paused - 5, paused, code), failed("b", paused, NOW - 40, 1)] if code else []
    tasks += [failed(f"t{ago}", NOW - ago, NOW - ago + 10, 1) for ago in (40, 30, 20, 10)]
    tasks.append(replace(task("next", NOW, "ready", NOW), desired_state="ready"))
    steps = ((paused - 5, "updating"), (paused, "paused"))
    manager = node(*(event(at, "service", "update", "db", updatestate_new=state) for at, state in steps))
    started = NOW - 30 if is_updated_again else paused - 5
    service = replace(DB, updated=started + 5, update=UpdateStatus(state="paused", started=started))

    deploy, *later = fold(
        *tasks, services=(service,), manager=manager, worker=Unread("no key"), why="the cause"
    ).incidents

    assert (deploy.kind, deploy.cause, {each.cause for each in later}) == ("deploy", cause, {"the cause"})


@pytest.mark.parametrize(("seconds", "count"), [(100, 1), (1, 2)])
def test_a_maintenance_is_one_entry_with_its_recovery_and_its_reboot(seconds: float, count: int) -> None:
    # GIVEN a reboot at 2000, during or after the recovery of a maintenance
    down, ready = (
        event(at, "node", "update", "w", state_old=old, state_new=new)
        for at, old, new in ((2000, "ready", "down"), (2030, "down", "ready"))
    )
    worker = node(engine={2020: 'msg="Starting up"'}, boot=2010, engine_start=2021)
    common = {"swarm": "swarm", "noun": "node", "procedure": True, "record": "r", "restarts": ("w",)}
    journal = (
        JournalEntry(1900, "default", "dnet-tui maintain worker", "unknown", id="a", objects=("node/w",), **common),
        JournalEntry(1940, "default", "dnet-tui recover finish", "done", id="b", seconds=seconds, **common),
    )

    found = summaries(fold(manager=node(down, ready), worker=worker, journal=journal))

    assert (found[0], len(found)) == ((1900, "dnet-tui maintain worker"), count)
