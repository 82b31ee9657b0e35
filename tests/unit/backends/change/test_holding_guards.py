"""How long a procedure defends its services against deploys, and their volumes against prunes."""

from __future__ import annotations

import asyncio
import copy
from unittest.mock import AsyncMock

import pytest

from backends.change.guarding import hooks, placing
from backends.change.guarding.planning import being_stopped
from backends.change.overrides.applying import confined, held
from backends.change.overrides.interference import is_overwritten, reimposed
from backends.change.run.procedure import ProcedureRun
from backends.change.service.convergence import Convergence, ConvergenceState
from backends.change.service.pinning import with_constraints
from backends.change.service.stopping import stopped
from backends.demo.make.task import set_state
from backends.model import STACK_LABEL, Node
from backends.model.guard import GUARD_LABEL
from backends.nodes.volumes.data import NodeData
from tests.unit.backends.change import small_swarm
from tests.unit.backends.change.small_swarm import HOME, MANAGER, NEW, NFS, OLD, OTHER, SHARED, TABLES, cancel, kill

swarm = small_swarm.swarm
MOVE, PATCH = f"move db {OTHER}", "maintain --local-data wait --run patch"
NODES = [Node(id=id, hostname=id) for id in "abc"]
OWN = {"Name": "db", "Labels": {}, "Mode": {"Replicated": {"Replicas": 1}}, "TaskTemplate": {"Placement": {}}}
HELD = stopped(held(OWN, "Move", ["a"], NODES))


def guarded(swarm):
    """Returns the node and the volume of each guard."""
    return sorted(
        (host.name, container["Mounts"][-1]["Name"])
        for host in swarm.world.hosts.values()
        for container in host.containers.values()
        if GUARD_LABEL in container["Config"]["Labels"]
    )


def deploy(swarm):
    """Replaces the spec of ``db`` with one that lets it run anywhere."""
    template = swarm.spec()["TaskTemplate"] | {"Placement": {}}
    swarm.edit("db", lambda spec: spec.update(copy.deepcopy(OWN | {"TaskTemplate": template})))


@pytest.fixture
async def restore(swarm):
    await swarm.create_db()
    await swarm.do(f"backup --live db {swarm.folder}/db.tar")
    swarm.write(NEW)
    return f"restore {swarm.folder}/db.tar"


@pytest.mark.parametrize(
    "theirs",
    [HELD | {"Mode": OWN["Mode"]}, HELD | {"Labels": {}}, with_constraints(HELD, [])],
    ids=["scaled up", "unmarked", "freed"],
)
def test_each_part_of_a_hold_is_set_back(theirs):
    assert is_overwritten(HELD, theirs, NODES)
    assert not is_overwritten(HELD, reimposed(HELD, theirs, NODES), NODES)


def test_the_limit_that_keeps_a_waiting_replica_off_other_data_is_set_back():
    ours = confined(OWN, "ab", "abc", per_node=1)
    assert reimposed(ours, OWN, NODES) == ours


def test_a_stray_task_stops_before_the_waiting_one_starts():
    theirs = OWN | {"UpdateConfig": {"Order": "start-first"}}
    assert reimposed(confined(OWN, "a", "abc"), theirs, NODES)["UpdateConfig"] == {"Order": "stop-first"}


def test_a_constraint_that_excludes_the_data_is_not_kept():
    theirs = with_constraints(OWN, ["node.id==b"])
    assert reimposed(HELD, theirs, NODES) == HELD


async def test_a_write_that_may_have_been_applied_is_not_taken_for_a_deploy(swarm):
    def lose_response():
        swarm.server.faults.set(path, "error", 1, "rpc error: code = DeadlineExceeded desc = context deadline exceeded")
        swarm.expire_waits()

    await swarm.create_db()
    path = f"/services/{swarm.world.find('service', 'db')['ID']}/update"
    swarm.when("starting db", lose_response)
    swarm.when("undoing", lambda: swarm.scale("db", 1))
    assert "Someone updated" not in (await swarm.run(MOVE)).text


async def test_the_undo_of_a_maintenance_holds_the_waiting_service_again(swarm):
    await swarm.create_db()
    await swarm.kill(f"{PATCH} --reboot {HOME}", "rebooting")
    swarm.when("waiting for the reboot", lambda: (deploy(swarm), cancel()))
    result = await swarm.recover(undo=True)
    assert "Someone updated db" in " ".join((result.text, *result.outcome.warnings))


async def test_a_service_that_has_only_some_replicas_back_gets_all_after_a_kill(swarm):
    swarm.write(OLD, HOME, "shard1")
    swarm.write(OLD, OTHER, "shard2")
    await swarm.create("db", "--mount src=shard{{.Task.Slot}},dst=/db --replicas 2")
    await swarm.kill(f"backup db {swarm.folder}/db.tar", lambda: "starting db" in swarm.steps and swarm.replicas() == 1)
    set_state(swarm.world, swarm.tasks()[0], "assigned")
    swarm.when("starting db", swarm.expire_waits)
    swarm.when(lambda: swarm.replicas() == 0, swarm.restore_waits)
    assert (await swarm.recover(undo=False)).ok
    assert swarm.nodes() == [HOME, OTHER]


@pytest.mark.parametrize(
    ("mount", "node", "is_stopping", "is_named"),
    [
        (TABLES, HOME, True, True),
        (TABLES, HOME, False, False),
        (TABLES, OTHER, True, False),
        (f"{TABLES} {SHARED}", OTHER, True, True),
    ],
    ids=["same volume", "stopped in time", "other volume", "shared volume"],
)
async def test_a_deploy_that_starts_a_task_beside_the_stopping_one_is_named(swarm, mount, node, is_stopping, is_named):
    def deploy_and_let_it_stop():
        swarm.prefers = node
        swarm.settle()
        deploy(swarm)
        swarm.when("Someone updated db", lambda: is_stopping and set_state(swarm.world, old, "shutdown"))

    swarm.write(OLD)
    swarm.write(OLD, name="files", options=NFS)
    await swarm.create("db", mount)
    (old,) = swarm.tasks()
    if is_stopping:
        swarm.keep_running()
    swarm.when(lambda: swarm.replicas() == 0, deploy_and_let_it_stop)
    swarm.when("undoing", swarm.expire_waits)

    result = await swarm.run(f"backup db {swarm.folder}/db.tar")

    assert "Someone updated db" in result.text
    assert (f"Its old task on {HOME} was still stopping" in result.text) is is_named


async def test_an_activation_and_its_plan_name_a_service_that_has_left_its_data(swarm):
    await swarm.create_db()
    await swarm.do(f"drain --local-data wait {HOME}")
    swarm.settle()
    deploy(swarm)

    prepared = await swarm.plan(f"activate {HOME}")

    for warnings in (prepared.plan.all_warnings, (await swarm.do(prepared)).outcome.warnings):
        assert any(f"left its data in volume tables behind on {HOME}" in text for text in warnings), warnings


async def test_a_refused_write_does_not_end_the_hold(swarm):
    await swarm.create_db()
    path = f"/services/{swarm.world.find('service', 'db')['ID']}/update"
    swarm.when("after commit", lambda: swarm.server.faults.set(path, "error", 1))
    swarm.when("undoing", lambda: deploy(swarm))
    assert f"sent it to {OTHER} instead of" in (await swarm.run(MOVE)).text
    assert swarm.nodes() == [HOME]


async def test_a_pinned_service_is_returned_after_every_deploy(swarm, monkeypatch):
    monkeypatch.setattr("backends.change.run.keeper._WATCH_INTERVAL", 0.001)
    await swarm.create_db(f"--constraint node.hostname=={HOME}")
    swarm.when("patch", lambda: deploy(swarm))
    swarm.when("Someone updated db", lambda: deploy(swarm))
    await swarm.run(f"{PATCH} {HOME}")
    assert swarm.spec()["TaskTemplate"]["Placement"]["Constraints"] == [f"node.hostname=={HOME}"]


async def test_a_deploy_after_the_node_is_back_is_not_set_back(swarm, monkeypatch):
    await swarm.create_db(f"--constraint node.hostname=={HOME}")
    monkeypatch.setattr("backends.change.run.keeper._WATCH_INTERVAL", 0.001)
    swarm.when(lambda: swarm.saved.get("step") == "checking", lambda: deploy(swarm))
    await swarm.do(f"{PATCH} {HOME}")
    assert swarm.spec()["TaskTemplate"]["Placement"] == {}


async def test_a_deploy_does_not_cut_a_maintenance_short_in_the_middle_of_a_node(swarm, monkeypatch):
    monkeypatch.setattr("backends.change.run.keeper._WATCH_INTERVAL", 0.001)
    await swarm.create_db()
    swarm.when("running the command", lambda: deploy(swarm))
    assert not (await swarm.run(f"{PATCH} --reboot {HOME}")).ok
    assert "rebooting" in swarm.steps


async def test_a_deploy_is_noticed_while_nothing_else_reads_the_service(swarm, monkeypatch):
    async def verify(*_):
        deploy(swarm)
        await asyncio.Event().wait()

    monkeypatch.setattr("backends.change.run.keeper._WATCH_INTERVAL", 0.001)
    monkeypatch.setattr(NodeData, "verify", verify)
    await swarm.create_db()
    assert "another change interfered" in (await swarm.run(MOVE)).text
    assert swarm.nodes() == [HOME]


async def test_a_write_that_someone_overtakes_is_repeated(swarm, monkeypatch):
    async def reply(request, reply=swarm.server._reply):
        if "/services/" in request.path and request.method == "POST" and "theirs" not in swarm.spec()["Labels"]:
            swarm.edit("db", lambda spec: spec["Labels"].update(theirs="1"))
        return await reply(request)

    await swarm.create_db()
    monkeypatch.setattr(swarm.server, "_reply", reply)
    await swarm.do(MOVE)


async def test_a_cancel_during_the_stop_does_not_lose_the_hold(swarm, monkeypatch):
    async def reply(request, reply=swarm.server._reply):
        if "/services/" in request.path and request.method == "POST" and not is_cancelled:
            is_cancelled.append(True)
            cancel()
            await asyncio.sleep(0.02)
        return await reply(request)

    await swarm.create_db()
    is_cancelled = []
    monkeypatch.setattr(swarm.server, "_reply", reply)
    swarm.when("undoing", lambda: deploy(swarm))
    await swarm.run(MOVE)
    assert swarm.nodes() == [HOME]


@pytest.mark.parametrize(("action", "container"), [("pause", {"Env": ["RELEASE=2"]}), ("rollback", {})])
async def test_a_deploy_is_not_rolled_back_unless_swarm_would_have(swarm, action, container):
    def release(spec):
        spec["Labels"], spec["UpdateConfig"]["FailureAction"] = {"release": "2"}, action
        spec["TaskTemplate"]["ContainerSpec"].update(container)
        spec["Mode"]["Replicated"]["Replicas"] = 1

    await swarm.create_db()
    swarm.when("copying", lambda: (swarm.world.failing.append(("nginx", 1, "broken")), swarm.edit("db", release)))
    assert not (await swarm.run(f"backup db {swarm.folder}/db.tar")).ok
    assert swarm.spec()["Labels"].get("release") == "2"


async def test_data_is_not_swapped_under_a_container_that_has_just_started(swarm, restore):
    swarm.when("putting", lambda: (swarm.container("late"), swarm.expire_waits()))
    assert "late did not stop" in (await swarm.run(restore)).text
    assert swarm.data() == NEW


async def test_a_start_during_the_swap_fails_the_restore(swarm, restore):
    swarm.when("after swap", lambda: swarm.scale("db", 1))
    assert "may be damaged" in (await swarm.run(restore)).text


@pytest.mark.parametrize("line", [MOVE, f"drain --local-data move {HOME}"])
async def test_both_copies_are_guarded_until_a_move_has_ended(swarm, line):
    await swarm.create_db()
    seen = []
    swarm.when("after stage", lambda: seen.extend(guarded(swarm)))
    await swarm.do(line)
    assert (seen, guarded(swarm)) == ([(HOME, "tables"), (OTHER, "tables")], [])


async def test_the_volumes_that_are_not_copied_are_guarded_too(swarm):
    swarm.write(OLD, name="log")
    await swarm.create_db("--mount src=log,dst=/log")
    await swarm.kill(f"backup tables {swarm.folder}/db.tar", "copying")
    assert guarded(swarm) == [(HOME, "log"), (HOME, "tables")]


async def test_the_volume_of_a_container_that_stops_with_a_writer_is_guarded(swarm):
    swarm.write(OLD)
    swarm.write(OLD, name="log")
    vpn = swarm.container("vpn")
    swarm.container("app", "log")["HostConfig"]["NetworkMode"] = f"container:{vpn['Id']}"
    await swarm.kill(f"backup tables {swarm.folder}/db.tar", "copying")
    assert guarded(swarm) == [(HOME, "log"), (HOME, "tables")]


async def test_the_volume_of_a_stopped_container_is_guarded(swarm):
    swarm.write(OLD)
    swarm.container("tool")
    await swarm.kill(f"backup tables {swarm.folder}/db.tar", "copying")
    assert guarded(swarm) == [(HOME, "tables")]


@pytest.mark.parametrize("verb", ["move", "restore"])
async def test_an_undo_removes_the_volume_that_was_created_for_the_copy(swarm, restore, verb):
    await swarm.kill(MOVE if verb == "move" else f"{restore} --node {HOME}={OTHER}", "after stage")
    assert (OTHER, "tables") in guarded(swarm)
    assert (await swarm.recover(undo=True)).ok
    assert ("tables" in swarm.world.hosts[OTHER].volumes, guarded(swarm)) == (False, [])


async def test_the_guard_of_a_drain_outlasts_other_commands_on_its_node(swarm):
    await swarm.create_db()
    swarm.write(OLD, name="files")
    swarm.container("tool", "files")
    for line in (f"drain {HOME}", f"backup files {swarm.folder}/files.tar", f"{PATCH} {HOME}"):
        await swarm.do(line)
        assert (HOME, "tables") in guarded(swarm)
    await swarm.do(f"activate {HOME}")
    assert guarded(swarm) == []


async def test_only_the_guard_of_what_is_started_or_removed_ends(swarm, monkeypatch):
    async def docker(line):
        await swarm.run(f"docker {line}")
        return [name for _, name in guarded(swarm)]

    # GIVEN two stopped services on the manager
    monkeypatch.setattr("backends.change.guarding.hooks._START_TIMEOUT", 0.0)
    swarm.set_node(MANAGER, Availability="active")
    for name in ("mail", "spool"):
        swarm.write(OLD, MANAGER, name)
        await swarm.create(name, f"--mount src={name},dst=/data --constraint node.hostname=={MANAGER}")
        await docker(f"service update -d --label-add dnet-tui.stopped=1 --replicas 0 {name}")
    assert await docker("service update -d --label-add team=post mail") == ["mail", "spool"]
    assert await docker("volume rm spool") == ["mail"]
    await swarm.create("idle", "--replicas 0 --label dnet-tui.stopped=1 --mount src=other,dst=/data")
    assert await docker("service rm idle") == ["mail"]
    assert await docker("service rm mail") == []


async def test_the_guard_of_a_drain_outlasts_a_new_label_of_its_node(swarm, monkeypatch):
    monkeypatch.setattr("backends.change.guarding.hooks._START_TIMEOUT", 0.0)
    await swarm.create_db()
    await swarm.do(f"drain {HOME}")
    await swarm.do(f"docker node update --label-add rack=2 {HOME}")
    assert guarded(swarm) == [(HOME, "tables")]


async def test_a_service_that_fails_after_its_activation_keeps_its_guard(swarm):
    await swarm.create_db()
    await swarm.do(f"drain {HOME}")
    swarm.world.failing.append(("nginx", 1, "broken"))
    assert not (await swarm.run(f"activate {HOME}")).ok
    assert guarded(swarm) == [(HOME, "tables")]


async def test_an_activation_holds_the_waiting_service_until_it_runs(swarm):
    await swarm.create_db()
    await swarm.do(f"drain {HOME}")
    swarm.when(lambda: swarm.availability() == "active", lambda: deploy(swarm))
    result = await swarm.run(f"activate {HOME}")
    assert "Someone updated db" in " ".join((result.text, *result.outcome.warnings))


async def test_an_undo_keeps_the_present_data_guarded_until_its_service_runs(swarm):
    # GIVEN a restore that has created one of two volumes
    swarm.write(OLD, name="log")
    await swarm.create_db("--mount src=log,dst=/log")
    await swarm.do(f"backup --live db {swarm.folder}/db.tar")
    del swarm.world.hosts[HOME].volumes["log"], swarm.world.hosts[HOME].data["log"]
    await swarm.kill(f"restore {swarm.folder}/db.tar", lambda: swarm.replicas() == 0)
    swarm.when("starting db", kill)
    assert await swarm.recover(undo=True) is None
    assert (HOME, "tables") in guarded(swarm)


async def test_no_guard_is_left_on_a_node_that_the_plan_did_not_know(swarm):
    await swarm.create_db()
    prepared = await swarm.plan(f"backup db {swarm.folder}/db.tar")
    swarm.write({}, OTHER)
    swarm.scale("db", 2)
    assert not (await swarm.run(prepared)).ok
    assert guarded(swarm) == []


async def test_the_removal_of_a_held_service_leaves_the_guard_of_a_drain(swarm):
    await swarm.create_db()
    await swarm.do(f"drain {HOME}")
    await swarm.create("idle", f"{TABLES} --replicas 0 --label dnet-tui.stopped=1 --label dnet-tui.held=Backup")
    await swarm.run("docker service rm idle")
    assert guarded(swarm) == [(HOME, "tables")]


async def test_only_a_written_service_loses_the_guard_of_its_stop(swarm):
    # GIVEN a stopped service whose guard remains, although its constraints now name another node
    await swarm.create("idle", "--mount src=files,dst=/files")
    swarm.write(OLD, name="files")
    await swarm.run("docker service update -d --label-add dnet-tui.stopped=1 --replicas 0 idle")
    swarm.edit("idle", lambda spec: spec["TaskTemplate"].update(Placement={"Constraints": ["node.hostname==gone"]}))
    await swarm.create_db()
    await swarm.do(f"backup db {swarm.folder}/db.tar")
    assert guarded(swarm) == [(HOME, "files")]


async def test_an_undo_keeps_the_guard_of_a_drain(swarm):
    swarm.write(NEW, OTHER)
    await swarm.create("twin", f"{TABLES} --constraint node.hostname=={OTHER}")
    await swarm.do(f"drain {OTHER}")
    await swarm.create_db(f"--constraint node.hostname=={HOME}")
    await swarm.kill(f"{MOVE} --from {HOME} --replace --skip-checks", "after stage")
    assert (await swarm.recover(undo=True)).ok
    assert (OTHER, "tables") in guarded(swarm)


@pytest.mark.parametrize("line", [f"activate {HOME}", "backup db {}/db.tar"])
async def test_a_verdict_on_tasks_that_are_gone_is_not_final(swarm, monkeypatch, line):
    watch, stale = ProcedureRun._watch, [Convergence(ConvergenceState.FAILED, "No task of db is running.")]

    async def late(self, goals):
        statuses = await watch(self, goals)
        for task in swarm.tasks():
            if task["DesiredState"] != "running":
                swarm.world.drop_task(task["ID"])
        return [stale.pop()] if stale and goals else statuses

    await swarm.create_db()
    if line.startswith("activate"):
        await swarm.do(f"drain --local-data wait {HOME}")
    monkeypatch.setattr(ProcedureRun, "_watch", late)

    await swarm.do(line.format(swarm.folder))

    assert not stale


async def test_of_the_data_that_a_stopped_service_had_left_behind_only_the_volume_gets_a_guard(swarm):
    swarm.write(OLD, name="/srv/log")
    await swarm.create_db(f"--label {STACK_LABEL}=shop --mount type=bind,src=/srv/log,dst=/log")
    swarm.write({}, OTHER, "/srv/log")
    swarm.edit("db", lambda spec: spec["TaskTemplate"].update(Placement={"Constraints": [f"node.hostname=={OTHER}"]}))
    prepared = await swarm.plan("stop shop")
    (volumes,) = being_stopped(prepared.compiled, prepared.snapshot).values()
    assert volumes[swarm.world.hosts[HOME].node_id] == {"tables"}


async def test_an_update_of_a_service_without_guards_does_not_wait_for_its_tasks(swarm, monkeypatch):
    monkeypatch.setattr(hooks, "fetch_service_tasks", fetch := AsyncMock(return_value=[]))
    await swarm.create_db()
    await swarm.do("docker service update -d --label-add tier=data db")
    fetch.assert_not_called()


async def test_a_procedure_on_a_worker_ends_its_guards(tmp_path, monkeypatch):
    async with small_swarm.small_swarm(tmp_path, monkeypatch, connect_to=HOME) as swarm:
        node_id = swarm.world.hosts[HOME].node_id
        swarm.write(OLD)
        assert await placing.place(swarm.cluster, "backup", {node_id: ["tables"]}) == []
        assert guarded(swarm) == [(HOME, "tables")]
        assert await placing.hand_over(swarm.cluster, "backup", [node_id], ()) == []
        assert guarded(swarm) == []


async def test_a_node_that_has_left_the_swarm_gets_no_lasting_guard(swarm):
    await swarm.create_db("--replicas 0")
    assert await placing._heirs(swarm.cluster, "gone") == {}
