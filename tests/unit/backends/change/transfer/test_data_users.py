"""Who is stopped while data is replaced, and how they start again."""

from __future__ import annotations

import copy
from itertools import chain, repeat
from unittest.mock import AsyncMock, Mock

import pytest

from backends.change.service.pinning import constraints_of
from backends.change.transfer import downtime, old_tasks
from backends.change.transfer.users import Place, ServiceUser
from backends.demo import container_ops
from backends.demo.make.task import set_state
from backends.model import Task
from backends.nodes.volumes.data import NodeData
from backends.state.constraints import matching_nodes
from tests.unit.backends.change import small_swarm
from tests.unit.backends.change.scripted import NoWait
from tests.unit.backends.change.small_swarm import HOME, NEW, NFS, OLD, OTHER, SHARED, TABLES, cancel, kill

swarm = small_swarm.swarm
SLOTS = "--mount src=shard{{.Task.Slot}},dst=/db"
MOVE = f"move db {OTHER}"


async def restore_of(swarm, name="tables", flags="--type volume"):
    """Makes a backup, and returns the line that restores it."""
    await swarm.do(f"backup --live {flags} {name} {swarm.folder}/data.tar")
    return f"restore {swarm.folder}/data.tar"


@pytest.fixture
async def restore(swarm):
    """Restores the volume of ``db``, which has changed since its backup."""
    await swarm.create_db()
    line = await restore_of(swarm)
    swarm.write(NEW)
    return line


async def stopped_by(swarm, line):
    return sorted((await swarm.plan(line)).compiled.procedure.users.names)


async def test_every_container_on_the_data_is_stopped(swarm, restore):
    swarm.container("paused", state="paused")
    swarm.container("reader", writes=False)
    swarm.container("unrelated", "pages")
    await swarm.create("dnet-tui-like", TABLES)
    assert await stopped_by(swarm, restore) == ["db", "dnet-tui-like", "paused", "reader"]
    assert await stopped_by(swarm, MOVE) == ["db", "dnet-tui-like", "paused", "reader"]


async def test_the_writers_above_and_below_a_directory_are_stopped(swarm):
    swarm.write(OLD, name="/srv/site")
    await swarm.create("db", "--mount type=bind,src=/srv/site,dst=/site")
    await swarm.create("dnet-tui-like", "--mount type=bind,src=/srv,dst=/srv")
    swarm.container("below", "/srv/site/uploads")
    swarm.container("reader", "/srv", writes=False)
    assert await stopped_by(swarm, await restore_of(swarm, "db", "")) == ["below", "db", "dnet-tui-like"]


async def test_the_users_of_shared_storage_are_stopped_on_every_node(swarm):
    for node, name in ((HOME, "db"), (OTHER, "app")):
        swarm.write(OLD, node, "files", options=NFS)
        await swarm.create(name, SHARED, on=node)
    assert await stopped_by(swarm, await restore_of(swarm, "files")) == ["app", "db"]


async def test_a_container_that_a_stop_would_remove_is_not_stopped(swarm, restore):
    swarm.container("tool")["HostConfig"]["AutoRemove"] = True
    assert "a stop would remove it" in await swarm.refusal(restore)


async def test_a_running_job_is_not_cut_off_from_the_data(swarm, restore, monkeypatch):
    monkeypatch.setattr(swarm.server.scene.orchestrator, "_complete", lambda *_: None)
    await swarm.create("report", f"{TABLES} --mode replicated-job")
    assert "is using the data" in await swarm.refusal(restore)


@pytest.mark.parametrize(("flags", "state"), [("--mode replicated-job", "ready"), ("", "complete")])
async def test_a_job_or_a_finished_service_is_not_written_to(swarm, restore, flags, state, monkeypatch):
    monkeypatch.setattr(swarm.server.scene.orchestrator, "_complete", lambda *_: None)
    await swarm.create("report", f"{TABLES} {flags} --restart-condition on-failure --entrypoint up")
    swarm.finish("report")
    (task,) = swarm.tasks("report")
    if state != "complete":
        task["DesiredState"] = "running"
        set_state(swarm.world, task, state)
    await swarm.until_tasks_are_seen()
    before = copy.deepcopy(swarm.world.find("service", "report"))
    await swarm.kill(restore, lambda: swarm.saved.get("committed"))
    assert (await swarm.recover(undo=False)).ok
    assert swarm.world.find("service", "report") == before


async def test_a_service_that_is_removed_during_the_plan_is_noticed(swarm, restore, monkeypatch):
    async def measure(data, measure=NodeData.measure):
        if data.source == "tables":
            swarm.remove("db")
        return await measure(data)

    monkeypatch.setattr(NodeData, "measure", measure)
    assert "db has just been removed" in await swarm.refusal(restore)


async def test_a_service_that_could_not_start_again_is_not_stopped(swarm, restore):
    swarm.set_node(HOME, Availability="pause")
    assert f"db could not start again on {HOME}" in await swarm.refusal(f"{restore} --node {HOME}={HOME}")


@pytest.mark.parametrize(
    ("flags", "homes"),
    [
        ("", {1: HOME, 3: HOME}),
        ("", {1: HOME, 2: OTHER, 3: HOME}),
        ("--placement-pref spread=node.labels.a", {1: HOME, 2: OTHER}),
    ],
)
async def test_replicas_that_could_swap_their_volumes_are_not_stopped(swarm, flags, homes):
    for slot, node in homes.items():
        swarm.write(OLD, node, f"shard{slot}")
    await swarm.create("db", f"{SLOTS} --replicas 0 {flags}")
    swarm.spec()["Mode"]["Replicated"]["Replicas"] = len(homes)
    for slot, node in homes.items():
        swarm.server.scene.orchestrator.create_task(swarm.world.find("service", "db"), slot, node)
    swarm.settle()
    line = await restore_of(swarm, "shard1")
    assert "may not return each replica" in await swarm.refusal(line)


async def two_shards(swarm):
    swarm.write(OLD, HOME, "shard1")
    swarm.write(OLD, OTHER, "shard2")
    await swarm.create("db", f"{SLOTS} --replicas 2")
    return await restore_of(swarm, "shard1")


async def test_each_replica_returns_to_the_volume_of_its_slot(swarm):
    await swarm.do(await two_shards(swarm))
    assert swarm.nodes() == [HOME, OTHER]


async def test_a_replica_on_the_wrong_node_is_stopped_again(swarm):
    line = await two_shards(swarm)
    swarm.when("after swap", lambda: swarm.set_node(OTHER, Availability="pause"))
    swarm.when(lambda: "after swap" in swarm.steps and swarm.replicas() == 2, swarm.settle)
    result = await swarm.run(line)
    assert "did not place replica 2" in result.text
    # THEN it stays held, for recover to start it
    assert (swarm.nodes(), "dnet-tui.held" in swarm.spec()["Labels"], len(swarm.records())) == ([], True, 1)


async def test_a_service_that_may_run_anywhere_returns_to_its_data(swarm, restore):
    before, tool = copy.deepcopy(swarm.spec()), swarm.container("tool")
    swarm.when("after swap", lambda: running.extend((swarm.nodes(), tool["State"]["Running"])))
    running = []
    await swarm.do(restore)
    assert running == [[], False]
    assert (swarm.nodes(), swarm.data(), tool["State"]["Running"]) == ([HOME], OLD, True)
    # THEN a rollback cannot stop it again
    assert swarm.world.find("service", "db")["PreviousSpec"] == swarm.spec() == before


async def test_a_stopped_service_that_someone_starts_after_a_kill_starts_on_its_data(swarm, restore):
    await swarm.kill(restore, lambda: swarm.replicas() == 0)
    swarm.scale("db", 1)
    assert swarm.nodes() == [HOME]


@pytest.mark.parametrize("change", ["spec", "node"])
async def test_a_service_that_is_not_as_planned_is_not_stopped(swarm, restore, change):
    prepared = await swarm.plan(restore)
    if change == "spec":
        swarm.edit("db", lambda spec: spec["Labels"].update(release="2"))
    else:
        swarm.set_node(HOME, Availability="drain")
        swarm.settle()
    before = swarm.nodes()
    swarm.when("stopping", kill)
    assert "has changed or moved" in (await swarm.run(prepared)).text
    assert (swarm.nodes(), swarm.data()) == (before, NEW)


async def test_a_task_that_does_not_stop_gets_no_second_one_beside_it(swarm, restore):
    swarm.keep_running()
    for step in ("stopping", "starting"):
        swarm.when(step, swarm.expire_waits)
    result = await swarm.run(restore)
    assert "did not stop within" in result.text
    assert "its old task has not stopped" in result.text
    assert (len(swarm.tasks()), swarm.data(), len(swarm.records())) == (1, NEW, 1)


async def test_a_task_that_is_about_to_start_counts_as_running(swarm, restore):
    # GIVEN a task without a running container
    swarm.keep_running()
    container_ops.stop(swarm.world, *swarm.world.container_of(task := swarm.tasks()[0]))
    set_state(swarm.world, task, "starting")
    for step in ("stopping", "starting"):
        swarm.when(step, swarm.expire_waits)
    assert "did not stop within" in (await swarm.run(restore)).text
    assert swarm.data() == NEW


async def test_a_container_that_came_after_the_plan_is_waited_for(swarm, restore):
    prepared = await swarm.plan(restore)
    swarm.container("late")
    swarm.when(
        "stopping", lambda: swarm.when(lambda: swarm.replicas() == 0, lambda: (swarm.settle(), swarm.expire_waits()))
    )
    assert "late did not stop" in (await swarm.run(prepared)).text
    assert (swarm.nodes(), swarm.data()) == ([HOME], NEW)


async def test_a_writer_that_had_to_be_killed_is_reported(swarm, restore, monkeypatch):
    swarm.container("tool")
    monkeypatch.setattr(container_ops, "stop", lambda *located: container_ops.die(*located, 137))
    assert "tool did not stop within its grace period" in " ".join((await swarm.do(restore)).outcome.warnings)


async def test_a_service_without_replicas_stays_without(swarm, restore):
    await swarm.create("idle", f"{TABLES} --replicas 0 --label dnet-tui.stopped=1")
    await swarm.do(MOVE)
    assert swarm.replicas("idle") == 0
    assert swarm.spec("idle")["Labels"].keys() == {"dnet-tui.pinned", "dnet-tui.stopped"}


async def test_an_undo_before_the_stop_changes_no_service(swarm, restore):
    before = copy.deepcopy(swarm.world.find("service", "db"))
    swarm.when("after stage", cancel)
    assert not (await swarm.run(restore)).ok
    assert swarm.world.find("service", "db") == before


async def test_a_service_that_a_full_disk_keeps_down_is_left_to_recover(swarm, restore):
    swarm.when("after swap", lambda: swarm.world.failing.append(("nginx", 1, "no space left on device")))
    assert "run dnet-tui recover" in (await swarm.run(restore)).text
    assert "dnet-tui.held" in swarm.spec()["Labels"]


async def test_recover_replaces_a_task_that_a_node_with_a_full_disk_has_lost(swarm, restore):
    await swarm.kill(restore, lambda: "after swap" in swarm.steps and swarm.replicas() == 1)
    (task,) = swarm.tasks()
    set_state(swarm.world, task, "assigned")
    swarm.when("starting db", swarm.expire_waits)
    swarm.when(lambda: swarm.replicas() == 0, swarm.restore_waits)
    assert (await swarm.recover(undo=False)).ok
    assert swarm.nodes() == [HOME]


async def test_a_task_that_stays_pending_is_newer_than_its_spec(swarm, restore):
    """Swarm forgets a pending task once its service has been written."""
    swarm.when("after swap", lambda: (swarm.set_node(HOME, Availability="pause"), swarm.expire_waits()))
    assert not (await swarm.run(restore)).ok
    assert swarm.spec()["TaskTemplate"].get("ForceUpdate")
    assert swarm.nodes() == []


async def test_a_failing_service_is_kept_on_all_nodes_with_its_data(swarm):
    await swarm.create_db()
    swarm.add_node("third")
    await swarm.plan(f"activate {HOME}")  # waits until the new node is known
    homes = tuple(swarm.world.hosts[name].node_id for name in (HOME, OTHER))
    user = ServiceUser(id=swarm.world.find("service", "db")["ID"], name="db", replicas=2, homes=homes)
    spec = downtime._confined(Mock(cluster=swarm.cluster), user, swarm.spec())
    allowed = matching_nodes(swarm.cluster.snapshot.nodes.values(), constraints_of(spec))
    assert {node.name for node in allowed} == {HOME, OTHER}


async def test_an_old_task_on_other_data_delays_the_start_only_briefly(monkeypatch):
    monkeypatch.setattr(old_tasks, "_running_containers", AsyncMock(return_value=[]))
    old = Task(id="t", service_id="s", slot=1, node_id="elsewhere", state="running", desired_state="shutdown")
    run = Mock(tasks=AsyncMock(return_value=[old]), clock=NoWait(), resumed=False)
    started = run.clock.now
    await old_tasks.wait_until_ended(run, ServiceUser(id="s", name="db", replicas=1, homes=("home",), grace=10))
    assert 10 < run.clock.now - started < 20


async def test_a_container_that_was_seen_counts_while_its_node_does_not_answer(monkeypatch):
    monkeypatch.setattr(old_tasks, "_running_containers", AsyncMock(side_effect=chain([["db.1"]], repeat(None))))
    run = Mock(tasks=AsyncMock(return_value=[]), clock=NoWait())
    with pytest.raises(old_tasks.StillRunning, match=r"db\.1 has not stopped"):
        await old_tasks.wait_until_ended(run, ServiceUser(id="s", name="db", replicas=1, homes=("home",)))


async def test_a_global_service_is_not_started_beside_its_old_task(swarm):
    def let_time_pass():
        swarm.clock.leap = 2.0

    await swarm.create_db(f"--mode global --constraint node.hostname=={HOME}")
    swarm.keep_running()
    let_time_pass()
    swarm.when("undoing", let_time_pass)
    text = (await swarm.run(f"backup db {swarm.folder}/db.tar.gz")).text
    assert "db was not started: its old task has not stopped" in text
    assert swarm.nodes() == [HOME]


def test_a_cluster_volume_is_not_the_local_volume_of_that_name():
    place = Place("home", "volume", "tables")
    assert [place.overlaps(kind, "tables", writable=True) for kind in ("volume", "cluster")] == [True, False]
