"""Moves that the plan refuses or narrows, because they would lose data or leave a service down."""

from __future__ import annotations

from dataclasses import replace
from unittest.mock import Mock

import pytest

from backends.change.effects import Action, PredictedEffect, RiskLevel
from backends.change.run.reaching import NodesNeeded
from backends.change.transfer.anonymous import check_anonymous
from backends.nodes.volumes.data import NodeData
from backends.util.errors import BackendError
from tests.unit.backends.change import small_swarm
from tests.unit.backends.change.small_swarm import HOME, MANAGER, NEW, OLD, OTHER, TABLES

swarm = small_swarm.swarm
MOVE = f"move db {OTHER}"


@pytest.mark.parametrize(
    ("flags", "why"),
    [
        ("--mode global", "is a global service"),
        ("--mount src=log-{{.Node.Hostname}},dst=/log", "depends on its node"),
        ("--replicas 2", "have separate data"),
    ],
)
async def test_a_service_that_would_lack_some_data_there_does_not_move(swarm, flags, why):
    await swarm.create_db(flags)
    assert why in await swarm.refusal(MOVE)


async def test_a_service_does_not_move_away_from_a_path_that_it_only_reads(swarm, monkeypatch):
    async def has_bind_source(*_):
        return False

    monkeypatch.setattr("backends.change.transfer.move.checks.has_bind_source", has_bind_source)
    await swarm.create_db("--mount type=bind,src=/srv/certs,dst=/certs,ro")
    assert "is not copied and does not exist" in await swarm.refusal(MOVE)


async def test_a_service_does_not_stop_for_an_image_that_cannot_be_pulled(swarm):
    await swarm.create_db()
    swarm.spec()["TaskTemplate"]["ContainerSpec"]["Image"] = "nosuch:1"
    assert "must pull nosuch" in await swarm.refusal(MOVE)


async def test_an_unknown_service_or_a_missing_source_is_refused(swarm):
    assert "service db not found" in await swarm.refusal(MOVE)
    swarm.write(OLD, name="/srv/db")
    await swarm.create("db", "--mount type=bind,src=/srv/db,dst=/db")
    refusal = await swarm.refusal(f"{MOVE} --from {MANAGER}")
    assert refusal == f"/srv/db does not exist on {MANAGER}; it is known to be on {HOME}"


async def test_a_copy_that_another_service_uses_is_not_replaced(swarm):
    await swarm.create_db()
    swarm.write(NEW, OTHER)
    assert (await swarm.plan(f"{MOVE} --replace")).plan.risk_level is RiskLevel.LOSES
    await swarm.create("twin", f"{TABLES} --constraint node.hostname=={OTHER}")
    assert "is in use by twin" in await swarm.refusal(f"{MOVE} --from {HOME} --replace")


async def test_a_network_mount_is_not_copied_onto_itself(swarm, monkeypatch):
    async def measure(data, measure=NodeData.measure):
        return replace(await measure(data), file_system="nfs")

    await swarm.create_db()
    swarm.write(OLD, OTHER)
    monkeypatch.setattr(NodeData, "measure", measure)
    assert not (await swarm.plan(f"{MOVE} --replace")).compiled.procedure.copied


async def test_all_volumes_must_fit_together(swarm):
    swarm.write(OLD, name="log")
    await swarm.create_db("--mount src=log,dst=/log")
    swarm.world.hosts[OTHER].free_bytes = 6000
    assert "are free" in await swarm.refusal(MOVE)


async def test_only_the_users_that_need_the_copy_follow_it(swarm):
    # GIVEN a job, which a pin would run again, and a service that has a copy of its own
    swarm.add_node("third")
    await swarm.create_db()
    await swarm.create("report", f"{TABLES} --mode replicated-job")
    swarm.settle()
    await swarm.create("twin", f"{TABLES} --constraint node.hostname==third")
    await swarm.create("app", f"{TABLES},ro")
    assert sorted((await swarm.plan(f"{MOVE} --from {HOME}")).compiled.procedure.placements) == ["app", "db"]


async def test_a_user_that_stays_must_be_able_to_start_again(swarm):
    await swarm.create_db()
    await swarm.create("agent", f"{TABLES} --mode global --constraint node.hostname=={HOME}")
    swarm.set_node(HOME, Availability="pause")
    assert f"agent could not start again on {HOME}" in await swarm.refusal(MOVE)


async def test_a_stopped_service_moves_only_if_every_node_was_asked_for_its_data(swarm):
    # GIVEN no task that tells where the data is, and a node out of reach that may have the current copy
    swarm.cluster.nodes._without_ssh.append("third")
    swarm.add_node("third")
    await swarm.create_db("--replicas 0")
    with pytest.raises(NodesNeeded, match="third"):
        await swarm.plan(MOVE)


async def test_a_service_that_is_held_for_an_interrupted_move_is_left_alone(swarm):
    await swarm.create_db()
    await swarm.kill(MOVE, lambda: swarm.replicas() == 0)
    for line in (MOVE, f"move db {HOME}"):
        assert "stopped for another operation" in await swarm.refusal(line)


@pytest.mark.parametrize("line", [MOVE, "backup db {folder}/db.tar"])
async def test_the_files_in_an_anonymous_volume_are_not_deleted_by_a_stop(swarm, line):
    await swarm.create_db("--mount type=volume,dst=/cache")
    _, container = swarm.world.container_of(swarm.tasks()[0])
    swarm.write(OLD, name=next(mount["Name"] for mount in container["Mounts"] if mount["Destination"] == "/cache"))
    assert "would delete the files in the anonymous volume" in await swarm.refusal(line.format(folder=swarm.folder))


async def test_a_worker_refuses_what_needs_a_manager(tmp_path, monkeypatch, request):
    async with small_swarm.small_swarm(tmp_path, monkeypatch, connect_to=HOME) as swarm:
        for line in (MOVE, f"drain {HOME}", f"restore {request.path.with_name('backup-format-1.tar')}"):
            assert "swarm manager" in await swarm.refusal(line)


async def test_an_anonymous_volume_that_is_disposable_does_not_prevent_a_move(swarm):
    await swarm.create_db("--mount type=volume,dst=/cache --label dnet-tui.disposable=/cache")
    _, container = swarm.world.container_of(swarm.tasks()[0])
    swarm.write(OLD, name=next(mount["Name"] for mount in container["Mounts"] if mount["Destination"] == "/cache"))
    assert (await swarm.plan(MOVE)).changes


async def test_an_anonymous_volume_that_could_not_be_inspected_is_left_to_the_warning(swarm):
    await swarm.create_db()
    lost = PredictedEffect(Action.REMOVE, "volume", owner="db.1", path="/cache")
    assert await check_anonymous([Mock(effects=[lost])], swarm.cluster.snapshot, swarm.cluster) is None


async def test_a_private_image_may_be_pulled_with_the_login_that_its_service_stores(swarm, monkeypatch):
    async def look_up(recorder, image, _):
        recorder.unresolved[image] = BackendError("Denied.", original="unauthorized: authentication required")

    await swarm.create_db()
    swarm.spec()["TaskTemplate"]["ContainerSpec"]["Image"] = f"private:1@sha256:{'a' * 64}"
    monkeypatch.setattr("backends.change.transfer.move.checks.look_up", look_up)
    assert "with the service's stored login" in " ".join((await swarm.plan(MOVE)).plan.all_warnings)


async def test_the_relay_service_is_not_started_on_a_node_that_a_move_does_not_need(swarm, monkeypatch):
    async def engine_at(node_id, engine_at=swarm.cluster.engine_at):
        reached.add(swarm.cluster.snapshot.node_name(node_id))
        return await engine_at(node_id)

    reached = set()
    swarm.add_node("third")
    await swarm.create_db()
    swarm.cluster.nodes.automatic = True
    monkeypatch.setattr(swarm.cluster, "engine_at", engine_at)
    await swarm.plan(MOVE)
    assert reached - {MANAGER} == {HOME, OTHER}
