"""Drains, activations and rebalancings that would stop more than their plan says, or leave a spec changed."""

from __future__ import annotations

import copy
from functools import partial
from unittest.mock import AsyncMock, Mock

import pytest

from backends.change.maintenance import plan_warnings, request_signs, returning
from backends.change.run.locks import StackLock
from backends.change.run.procedure import ProcedureRun
from backends.demo.make.task import add_task, set_state
from backends.model import Service, Task
from backends.model.service import ONE_OFF_LABEL
from tests.unit.backends.change import small_swarm
from tests.unit.backends.change.scripted import NoWait
from tests.unit.backends.change.small_swarm import HOME, NEW, NFS, OLD, OTHER, SHARED, TABLES, kill
from tests.unit.backends.change.transfer.test_move import after

swarm = small_swarm.swarm
DRAIN, ACTIVATE = f"drain --local-data wait {HOME}", f"activate {HOME}"
MOVING = f"drain --local-data move {HOME}"
SERVES = "--label dnet-tui.singleton=false"
ONE_OFF = f"--label {ONE_OFF_LABEL}=api"
SLOW_WRITER = f"{SHARED} --stop-grace-period 5m"


def fail_new_tasks(swarm):
    swarm.world.failing.append(("nginx", 1, "broken"))


def set_states(swarm, name, old, new):
    for task in swarm.tasks(name):
        if task["Status"]["State"] == old:
            set_state(swarm.world, task, new)


def place_pending(swarm, name):
    """Unlike the simulation's own scheduling, this replaces no task of a service that has given up."""
    simulation = swarm.server.scene.orchestrator
    for task in swarm.tasks(name):
        if task["Status"]["State"] == "pending":
            simulation._place(task, 0.0)


def stored(swarm, name):
    return copy.deepcopy(swarm.world.find("service", name))


async def spread(swarm, name, flags, *nodes):
    """Creates a service with one replica on each of ``nodes``."""
    await swarm.create(name, f"{flags} --replicas 0")
    swarm.spec(name)["Mode"]["Replicated"]["Replicas"] = len(nodes)
    for slot, node in enumerate(nodes, 1):
        swarm.server.scene.orchestrator.create_task(swarm.world.find("service", name), slot, node)
    swarm.edit(name, lambda _: None)


async def test_wrong_arguments_are_refused(swarm):
    assert "invalid choice" in await swarm.refusal(f"maintain --local-data move {HOME}")
    assert "service nothing not found" in await swarm.refusal(f"{DRAIN} --service nothing=wait")
    assert "no service or stack" in await swarm.refusal("rebalance nothing")
    swarm.set_node(HOME, "down")
    assert f"{HOME} is down" in await swarm.refusal(DRAIN)


async def test_nothing_starts_while_another_node_is_out(swarm):
    await swarm.kill(f"drain {OTHER}", lambda: swarm.availability(OTHER) == "pause")
    for line in (DRAIN, "rebalance", f"maintain {HOME}"):
        assert f"has taken {OTHER} out of service" in await swarm.refusal(line)


async def test_a_move_that_cannot_work_is_refused_before_the_drain(swarm):
    await swarm.create_db()
    assert "No other node can run db" in await swarm.refusal(f"{DRAIN} --service db=move:{HOME}")
    await swarm.create("twin", TABLES)
    assert "twin shares data with db" in await swarm.refusal(f"{MOVING} --service twin=wait")
    swarm.write(NEW, OTHER)
    assert "db cannot move" in await swarm.refusal(MOVING)


@pytest.mark.parametrize(
    ("flags", "nodes", "method", "why"),
    [
        (f"--constraint node.hostname=={HOME}", (HOME,), "surge", "cannot surge"),
        ("--restart-condition none", (HOME, HOME), "surge", "Swarm does not restart its tasks"),
        ("--restart-condition none", (HOME, OTHER), "wait", "Swarm does not restart its tasks"),
        (TABLES, (HOME, HOME, OTHER), "wait", "spread unevenly"),
        (TABLES, (HOME, OTHER), "move", "runs on several nodes"),
        (TABLES, (HOME,), "surge", "it has local data"),
    ],
)
async def test_a_method_that_would_lose_a_replica_or_its_data_is_refused(swarm, flags, nodes, method, why):
    await spread(swarm, "web", flags, *nodes)
    assert why in await swarm.refusal(f"drain {HOME} --service web={method}")


async def test_a_service_in_the_middle_of_an_update_is_not_written_to(swarm):
    await swarm.create_db()
    swarm.write(OLD, name="files", options=NFS)
    await swarm.create("writer", SLOW_WRITER)
    for name in ("db", "writer"):
        swarm.world.find("service", name)["UpdateStatus"] = {"State": "updating", "StartedAt": swarm.world.stamp()}
    assert "db cannot wait" in await swarm.refusal(DRAIN)
    plan = (await swarm.plan(f"drain {HOME} --service db=drain")).plan
    assert "Swarm starts its replacement on the same files" in " ".join(plan.all_warnings)


async def test_what_a_plain_drain_would_lose_waits_by_default(swarm):
    await swarm.create_db()
    await swarm.create("once", "--restart-condition none")
    assert {row.after for row in (await swarm.plan(f"drain {HOME}")).plan.rows} == {"waits for node"}


async def test_a_waiting_service_keeps_to_its_data_even_after_a_rollback(swarm):
    await swarm.create_db()
    before = copy.deepcopy(swarm.spec())
    await swarm.do(DRAIN)
    swarm.server.scene.rollouts.roll_back(swarm.world.find("service", "db"))
    swarm.settle()
    assert swarm.nodes() == []
    # WHEN the node is back THEN a rollback does not confine it again
    await swarm.do(ACTIVATE)
    assert swarm.nodes() == [HOME]
    assert stored(swarm, "db")["PreviousSpec"] == swarm.spec() == before


async def test_a_waiting_replica_does_not_start_on_the_data_of_another_one(swarm):
    await spread(swarm, "db", TABLES, HOME, OTHER)
    await swarm.do(DRAIN)
    assert swarm.nodes() == [OTHER]
    # WHEN only one of its nodes is back THEN it stays confined
    await swarm.do(f"drain {OTHER}")
    swarm.when("starting db", kill)
    await swarm.do(ACTIVATE)
    assert swarm.nodes() == [HOME]


async def test_a_service_that_fails_on_its_data_stays_confined_to_it(swarm):
    await swarm.create_db()
    await swarm.do(DRAIN)
    fail_new_tasks(swarm)
    assert not (await swarm.run(ACTIVATE)).ok
    assert "dnet-tui.confined" in swarm.spec()["Labels"]


async def test_an_undo_leaves_a_service_confined_that_fails_on_its_data(swarm):
    await swarm.create_db()
    await swarm.kill(DRAIN, lambda: swarm.availability() == "drain")
    fail_new_tasks(swarm)
    assert not (await swarm.recover(undo=True)).ok
    assert "dnet-tui.confined" in swarm.spec()["Labels"]


async def test_a_node_is_not_activated_while_an_old_task_still_writes(swarm):
    await swarm.create_db()
    swarm.keep_running()
    await swarm.kill(DRAIN, lambda: swarm.availability() == "drain")
    swarm.expire_waits()
    assert "its old task has not stopped" in (await swarm.recover(undo=True)).text
    assert (swarm.availability(), swarm.nodes()) == ("drain", [HOME])


async def test_a_loss_that_the_plan_did_not_show_stops_the_drain(swarm):
    prepared = await swarm.plan(DRAIN)
    await spread(swarm, "once", "--restart-condition none", HOME, OTHER)
    assert "would lose data or replicas" in (await swarm.run(prepared)).text
    assert swarm.nodes("once") == [HOME, OTHER]


async def test_a_running_job_is_waited_for(swarm, monkeypatch):
    monkeypatch.setattr(swarm.server.scene.orchestrator, "_complete", lambda *_: None)
    await swarm.create("report", "--mode replicated-job")
    swarm.when("waiting for the job", swarm.expire_waits)
    assert "The job report still runs" in (await swarm.run(DRAIN)).text
    assert swarm.nodes("report") == [HOME]


async def test_the_extra_replica_starts_on_another_node(swarm):
    # GIVEN that Swarm would choose the node that is to be drained
    await spread(swarm, "web", SERVES, HOME, OTHER)
    swarm.prefers = HOME
    swarm.when(lambda: swarm.replicas("web") == 3, lambda: (swarm.settle(), nodes.extend(swarm.nodes("web"))))
    nodes = []
    await swarm.do(f"{DRAIN} --service web=surge")
    assert (nodes, swarm.nodes("web")) == ([HOME, OTHER, OTHER], [OTHER, OTHER])


async def test_the_old_tasks_keep_running_if_the_extra_replica_fails(swarm, monkeypatch):
    def start(service, start=swarm.server.scene.rollouts.start, **options):
        """Unlike the simulation, Swarm replaces only the tasks that a new constraint excludes."""
        active = (task for task in swarm.tasks("web") if task["DesiredState"] in ("running", "ready"))
        start(service, pending=[task for task in active if task["ID"] not in tasks], **options)

    await spread(swarm, "web", SERVES, HOME, HOME)
    monkeypatch.setattr(swarm.server.scene.rollouts, "start", start)
    before, tasks = copy.deepcopy(swarm.spec("web")), [task["ID"] for task in swarm.tasks("web")]
    fail_new_tasks(swarm)
    assert not (await swarm.run(DRAIN)).ok
    assert [task["ID"] for task in swarm.tasks("web") if task["Status"]["State"] == "running"] == tasks
    assert (swarm.spec("web"), swarm.availability()) == (before, "active")


async def test_scaling_back_waits_until_enough_replicas_run(swarm):
    # GIVEN an undo, before which the old task has ended and the extra replica has not started
    await swarm.create("web", SERVES)
    await swarm.kill(DRAIN, lambda: swarm.replicas("web") == 2)
    set_states(swarm, "web", "running", "starting")
    swarm.when(lambda: swarm.steps[-1].startswith("web"), lambda: counts.append(swarm.replicas("web")))
    swarm.when(lambda: counts, lambda: set_states(swarm, "web", "starting", "running"))
    counts = []
    assert (await swarm.recover(undo=True)).ok
    assert (counts, swarm.replicas("web")) == ([2], 1)


async def test_a_replacement_that_ends_at_the_last_moment_undoes_the_drain(swarm):
    async def crash():
        if swarm.availability() == "drain" and not swarm.world.failing:
            swarm.crash("web")

    await swarm.create("web", SERVES)
    with after(crash, (ProcedureRun, "follow")):
        assert not (await swarm.run(DRAIN)).ok
    assert swarm.availability() == "active"


async def test_an_extra_replica_stays_until_enough_others_run(swarm):
    async def restart_tasks():
        if swarm.availability() == "drain" and "restarting" not in swarm.steps:
            swarm.steps.append("restarting")
            set_states(swarm, "web", "running", "starting")
            swarm.when("web", resume)

    def resume():
        seen.append("scaling web back" in swarm.steps)
        set_states(swarm, "web", "starting", "running")

    await swarm.create("web", SERVES)
    seen = []
    with after(restart_tasks, (ProcedureRun, "follow")):
        await swarm.do(DRAIN)
    assert (seen, swarm.replicas("web")) == ([False], 1)


async def test_a_node_is_not_drained_while_someone_keeps_removing_the_extra_replica(swarm):
    async def scale_down():
        if swarm.replicas("web") == 2:
            swarm.scale("web", 1)

    await swarm.create("web", SERVES)
    with after(scale_down, (ProcedureRun, "wait")):
        assert "Someone keeps changing" in (await swarm.run(DRAIN)).text
    assert swarm.nodes("web") == [HOME]


async def test_a_resumed_drain_replaces_an_extra_replica_that_has_not_started(swarm):
    await swarm.create("web", SERVES)
    await swarm.kill(DRAIN, lambda: swarm.replicas("web") == 2)
    set_state(swarm.world, swarm.tasks("web")[-1], "starting")
    assert (await swarm.recover(undo=False)).ok
    assert swarm.nodes("web") == [OTHER]


async def test_a_replacement_that_fails_undoes_the_drain(swarm):
    await swarm.create("cron")
    fail_new_tasks(swarm)
    assert not (await swarm.run(DRAIN)).ok
    assert swarm.availability() == "active"


async def test_a_failure_is_not_blamed_on_a_waiting_service_that_still_runs(swarm):
    await swarm.create_db("-p 5432")
    await swarm.create("web", SERVES)
    fail_new_tasks(swarm)
    swarm.when(lambda: swarm.availability() == "drain", kill)
    assert not (await swarm.run(DRAIN)).ok
    assert swarm.nodes("web") == [HOME]


async def test_a_drain_does_not_end_while_a_task_still_runs_on_the_node(swarm):
    await swarm.create("agent", "--mode global")
    swarm.keep_running("agent")
    swarm.when(lambda: swarm.availability() == "drain", swarm.expire_waits)
    assert f"{HOME} is not empty" in (await swarm.run(DRAIN)).text


async def test_no_replica_is_added_during_a_deploy(swarm):
    await swarm.create("web", SERVES)
    before, lock = stored(swarm, "web"), StackLock(swarm.cluster.engine, "service web")
    await lock.acquire()
    result = await swarm.run(DRAIN)
    await lock.release()
    assert "has been changing service web" in result.text
    assert stored(swarm, "web") == before


async def test_the_lock_of_a_service_counts_until_the_node_is_drained(swarm):
    await swarm.create("web", SERVES)
    swarm.when("adding replicas", lambda: swarm.lose_lock("service web"))
    assert "removed the lock" in (await swarm.run(DRAIN)).text
    assert (swarm.nodes("web"), swarm.locks()) == ([HOME], set())


@pytest.mark.parametrize("undo", [False, True])
async def test_a_kill_leaves_no_extra_replica(swarm, undo):
    await swarm.create("web", SERVES)
    before = copy.deepcopy(swarm.spec("web"))
    await swarm.kill(DRAIN, lambda: swarm.replicas("web") == 2)
    assert (await swarm.recover(undo=undo)).ok
    assert (swarm.spec("web"), swarm.nodes("web")) == (before, [HOME if undo else OTHER])


async def test_a_kill_leaves_no_constraint_on_a_paused_node(swarm):
    await swarm.create_db()
    swarm.set_node(HOME, Availability="pause")
    before = copy.deepcopy(swarm.spec())
    await swarm.kill(DRAIN, lambda: swarm.spec()["Labels"])
    # WHEN someone rolls the first write back THEN the undo removes the constraint from the previous spec
    swarm.server.scene.rollouts.roll_back(swarm.world.find("service", "db"))
    assert (await swarm.recover(undo=True)).ok
    assert stored(swarm, "db")["PreviousSpec"] == swarm.spec() == before


async def test_a_slow_writer_that_was_held_back_runs_again_after_a_kill(swarm):
    swarm.write(OLD, name="files", options=NFS)
    await swarm.create("writer", SLOW_WRITER)
    before = copy.deepcopy(swarm.spec("writer"))
    await swarm.kill(DRAIN, lambda: swarm.availability() == "drain")
    assert swarm.nodes("writer") == []
    assert (await swarm.recover(undo=False)).ok
    assert swarm.nodes("writer") == [OTHER]
    assert stored(swarm, "writer")["PreviousSpec"] == swarm.spec("writer") == before


async def test_a_node_is_not_drained_if_a_service_fails_after_its_move(swarm):
    await swarm.create_db()
    await swarm.create("agent", f"{TABLES},ro --mode global --constraint node.hostname=={HOME}")
    swarm.when("starting agent", lambda: fail_new_tasks(swarm))
    assert "A moved service is not healthy" in (await swarm.run(MOVING)).text
    assert swarm.availability() == "active"


async def test_services_that_share_data_are_planned_to_move_once(swarm):
    await swarm.create_db()
    await swarm.create("twin", TABLES)
    prepared = await swarm.plan(MOVING)
    tasks = [(effect.action.name, effect.service) for effect in prepared.compiled.effects if effect.kind == "task"]
    assert tasks == [("STOP", "db"), ("STOP", "twin"), ("START", "db"), ("START", "twin")]
    assert (await swarm.run(prepared)).ok
    assert swarm.nodes("db") == swarm.nodes("twin") == [OTHER]


async def test_a_node_that_has_left_the_swarm_ends_the_drain(swarm):
    prepared = await swarm.plan(DRAIN)
    del swarm.world.nodes[swarm.world.hosts[HOME].node_id]
    assert "has left the swarm" in (await swarm.run(prepared)).text


@pytest.mark.parametrize(
    ("flags", "is_pending"), [(TABLES, True), ("--label dnet-tui.confined=0:0:", True), ("", False)]
)
async def test_an_activation_does_not_restart_a_service_that_is_not_waiting_for_it(swarm, flags, is_pending):
    # GIVEN a service without a running task, which Swarm would not start by itself
    await swarm.create("web", flags)
    swarm.add_node("third", availability="drain")
    swarm.server.scene.orchestrator.reschedule = lambda: None
    swarm.crash("web")
    for task in swarm.tasks("web"):
        task["DesiredState"] = "shutdown"
    if is_pending:
        add_task(swarm.world, swarm.world.find("service", "web"), 1)["CreatedAt"] = swarm.world.stamp(60)
    swarm.set_node(HOME, Availability="pause")
    assert "Scales web" not in " ".join((await swarm.plan(ACTIVATE)).plan.main)


@pytest.mark.parametrize(("flags", "ago", "nodes"), [("", 0, 1), ("--mount src=files,dst=/files", 0, 0), ("", 60, 0)])
async def test_an_app_that_gave_up_is_restarted_only_if_that_is_safe_and_our_doing(swarm, flags, ago, nodes):
    await swarm.create_db("-p 5432")
    await swarm.create("app", f"--restart-max-attempts 1 {flags}", on=OTHER)
    await swarm.do(DRAIN)
    swarm.server.scene.orchestrator.reschedule = partial(place_pending, swarm, "db")
    (task,) = swarm.tasks("app")
    task["DesiredState"] = "shutdown"
    set_state(swarm.world, task, "failed", exit_code=1)
    task["Status"]["Timestamp"] = swarm.world.stamp(ago)
    await swarm.do(ACTIVATE)
    assert len(swarm.nodes("app")) == nodes


async def test_an_app_that_was_failing_before_a_maintenance_is_not_restarted(swarm):
    def give_up():
        swarm.server.scene.orchestrator.reschedule = partial(place_pending, swarm, "db")
        task["DesiredState"] = "shutdown"
        set_state(swarm.world, task, "failed", exit_code=1)

    await swarm.create_db("-p 5432")
    await swarm.create("app", "--restart-max-attempts 1", on=OTHER)
    set_state(swarm.world, task := swarm.tasks("app")[0], "starting")
    await swarm.until_tasks_are_seen()
    swarm.when("running the command", give_up)
    await swarm.do(f"maintain --local-data wait --run patch {HOME}")
    assert swarm.nodes("app") == []


@pytest.mark.parametrize("flags", [TABLES, "--hostname n{{.Task.Slot}}", "--placement-pref spread=node.labels.zone"])
async def test_replicas_that_belong_where_they_are_are_not_rebalanced(swarm, flags):
    await spread(swarm, "web", flags, HOME, HOME)
    assert not (await swarm.plan("rebalance")).changes


async def test_a_rebalancing_adds_no_further_replica_while_one_has_no_node(swarm):
    await spread(swarm, "web", "", HOME, HOME, HOME, HOME)
    swarm.when("adding replicas", lambda: [swarm.set_node(name, Availability="pause") for name in (HOME, OTHER)])
    swarm.when("adding replicas", swarm.expire_waits)
    swarm.when(lambda: swarm.replicas("web") == 6, kill)
    assert not (await swarm.run("rebalance")).ok


async def test_a_rebalancing_keeps_to_its_plan(swarm):
    # GIVEN a service that has become a singleton since the plan
    await spread(swarm, "web", "", HOME, HOME)
    prepared = await swarm.plan("rebalance")
    swarm.edit("web", lambda spec: spec["Labels"].update({"dnet-tui.singleton": "true"}))
    before = stored(swarm, "web")
    assert "still uneven" in (await swarm.run(prepared)).text
    assert stored(swarm, "web") == before
    assert not [step for step in swarm.steps if step.startswith("adding replicas")]


async def test_a_rebalancing_adds_no_more_replicas_at_once_than_its_plan_says(swarm):
    await spread(swarm, "web", "", HOME, HOME)
    prepared = await swarm.plan("rebalance")
    swarm.set_node(OTHER, Availability="pause")
    swarm.scale("web", 4)
    swarm.set_node(OTHER, Availability="active")
    swarm.when(lambda: swarm.replicas("web") > 5, kill)
    assert await swarm.run(prepared) is not None


@pytest.mark.parametrize("undo", [False, True])
async def test_a_killed_rebalancing_leaves_no_extra_replica(swarm, undo):
    await spread(swarm, "web", "", HOME, HOME)
    await swarm.kill("rebalance", lambda: swarm.replicas("web") == 3)
    assert (await swarm.recover(undo=undo)).ok
    assert (swarm.replicas("web"), swarm.spec("web")["Labels"]) == (2, {})


async def test_a_rebalancing_excludes_a_deploy_to_the_end(swarm):
    await spread(swarm, "web", "", HOME, HOME)
    swarm.when("adding replicas", lambda: swarm.lose_lock("service web"))
    assert "removed the lock" in (await swarm.run("rebalance")).text


async def test_a_rebalancing_fails_if_a_replica_does_not_run_afterwards(swarm):
    def crash():
        swarm.settle()
        swarm.crash("web")

    await spread(swarm, "web", "", HOME, HOME)
    swarm.when(lambda: "scaling web back" in swarm.steps and swarm.replicas("web") == 2, crash)
    assert not (await swarm.run("rebalance")).ok


async def test_the_tasks_of_a_job_are_not_rebalanced(swarm, monkeypatch):
    monkeypatch.setattr(swarm.server.scene.orchestrator, "_complete", lambda *_: None)
    swarm.set_node(OTHER, Availability="pause")
    await swarm.create("report", "--mode replicated-job --replicas 2")
    swarm.set_node(OTHER, Availability="active")
    assert swarm.nodes("report") == [HOME, HOME]
    plan = (await swarm.plan("rebalance")).plan
    assert "report" not in repr(plan)


async def test_a_job_on_another_node_does_not_delay_the_drain(swarm, monkeypatch):
    monkeypatch.setattr(swarm.server.scene.orchestrator, "_complete", lambda *_: None)
    await swarm.create("report", "--mode replicated-job", on=OTHER)
    swarm.when("waiting for the job", kill)
    await swarm.do(DRAIN)


@pytest.mark.parametrize("change", ["scaled to 0", "removed"])
async def test_a_service_that_someone_has_stopped_gets_no_new_extra_replica(swarm, change):
    async def stop():
        if "stopped" not in swarm.steps:
            swarm.steps.append("stopped")
            swarm.remove("web") if change == "removed" else swarm.scale("web", 0)

    await swarm.create("web", SERVES)
    with after(stop, (ProcedureRun, "wait")):
        await swarm.do(DRAIN)
    assert swarm.steps.count("adding replicas to web") == 1
    assert change == "removed" or swarm.replicas("web") == 0


async def test_an_app_that_is_never_restarted_is_not_started_by_an_activation(swarm):
    await swarm.create_db("-p 5432")
    await swarm.create("app", "--restart-condition none", on=OTHER)
    await swarm.do(DRAIN)
    swarm.server.scene.orchestrator.reschedule = partial(place_pending, swarm, "db")
    (task,) = swarm.tasks("app")
    task["DesiredState"] = "shutdown"
    set_state(swarm.world, task, "failed", exit_code=1)
    await swarm.do(ACTIVATE)
    assert swarm.nodes("app") == []


async def test_a_service_that_has_started_after_all_is_not_written_to():
    running = Task(id="t", service_id="s", slot=1, node_id="a", state="running", desired_state="running")
    run = AsyncMock(tasks=AsyncMock(return_value=[running]), try_save=Mock())
    await returning._withdraw_stalled(run, Service(id="s", name="web", replicas=1))
    run.update_service.assert_not_called()


async def test_stalled_replicas_are_not_waited_for_once_swarm_has_removed_them():
    run = AsyncMock(tasks=AsyncMock(return_value=[]), service=AsyncMock(return_value={}), try_save=Mock())
    run.clock, run.state.written = NoWait(), ()
    started = run.clock.now
    await returning._withdraw(run, Service(id="s", name="web", replicas=1), 1)
    assert run.clock.now == started


@pytest.mark.parametrize(("flags", "is_read"), [("", True), (TABLES, False), (SERVES, False), (ONE_OFF, False)])
async def test_a_node_is_asked_for_open_ports_only_if_they_decide_on_an_extra_replica(
    swarm, monkeypatch, flags, is_read
):
    monkeypatch.setattr(request_signs, "_read_node", read := AsyncMock(return_value={}))
    await swarm.create("web", flags)
    await swarm.plan(DRAIN)
    assert read.called == is_read


@pytest.mark.parametrize(("test", "warns"), [(["CMD", "true"], False), (["NONE"], True)])
async def test_the_health_check_of_an_image_spares_the_warning(test, warns):
    inspector = Mock(read=AsyncMock(side_effect=[{}, {"Config": {"Healthcheck": {"Test": test}}}]))
    service = Service(id="s", name="web", image="nginx", ports=(Mock(),))
    assert len(await plan_warnings.missing_health_checks([(service, "worker")], inspector)) == warns


@pytest.mark.parametrize(("availability", "have_left"), [("pause", False), ("drain", True)])
async def test_an_undo_says_whether_tasks_may_have_left(swarm, availability, have_left):
    await swarm.create("web")
    await swarm.kill(DRAIN, lambda: swarm.availability() == availability)
    assert ("Tasks that have left it stay" in (await swarm.recover(undo=True)).text) is have_left
