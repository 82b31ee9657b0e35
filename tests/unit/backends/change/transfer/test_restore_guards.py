"""Restores that would replace the wrong data, or leave a mixture of old and new."""

from __future__ import annotations

import copy
import shutil
import tarfile

import pytest
from msgspec.structs import replace

from backends.change.transfer.archive.files import writing
from backends.change.transfer.archive.manifest import BackupPart, Manifest, SavedNode
from backends.demo.make.network import add_network
from backends.demo.make.storage import add_config
from backends.nodes.volumes.data import NodeData
from backends.util.errors import BackendError
from tests.unit.backends.change import small_swarm
from tests.unit.backends.change.small_swarm import HOME, MANAGER, NEW, NFS, OLD, OTHER
from tests.unit.backends.change.transfer.test_backup_archive import ROOT, chunks, tar

swarm = small_swarm.swarm
PART = BackupPart(path=ROOT, kind="volume", name="tables", node="a")
ONE = {"Replicated": {"Replicas": 1}}


@pytest.fixture
async def restore(swarm):
    """Restores ``db``, whose data has changed since its backup."""
    await swarm.create_db()
    await swarm.do(f"backup --live db {swarm.folder}/db.tar")
    swarm.write(NEW)
    return f"restore {swarm.folder}/db.tar"


def service(mode=ONE, **container):
    return {"db": {"Name": "db", "Mode": mode, "TaskTemplate": {"ContainerSpec": {"Image": "nginx", **container}}}}


async def restore_of(swarm, **fields):
    """Writes a backup as if from another swarm, and returns the line that restores it."""
    manifest = Manifest(kind="service", name="db", nodes={"a": SavedNode(HOME), "b": SavedNode(OTHER)}, **fields)
    async with writing(str(swarm.folder / "foreign.tar"), "id") as archive:
        await archive.begin(manifest)
        for part in manifest.parts[:1]:
            await archive.add(part.path, chunks(tar((f"{ROOT}/table", tarfile.REGTYPE, ""))))
    return f"restore {swarm.folder}/foreign.tar"


def creations(prepared):
    return {call.path: call.body for call in prepared.compiled.writes if call.parsed.action == "create"}


@pytest.mark.parametrize(
    ("fields", "why"),
    [
        ({"parts": (replace(PART, options=NFS),)}, "would replace whatever tables mounts"),
        ({"services": service(Image="nosuch:1")}, "nosuch"),
        ({"services": service(Mounts=[{"Type": "volume", "Source": "v{{.Service.ID}}", "Target": "/v"}])}, "its ID"),
        ({"services": service(), "networks": {"lan": {"Driver": "macvlan"}}}, "lan must be created first"),
    ],
)
async def test_what_cannot_be_restored_safely_is_refused(swarm, fields, why):
    assert why in await swarm.refusal(await restore_of(swarm, **fields))


async def test_a_wrong_choice_of_nodes_is_refused(swarm):
    line = await restore_of(swarm, parts=(PART,), services=service())
    for choice, why in {HOME: "only one node", f"nowhere={HOME}": "no node", f"{HOME}={MANAGER}": "not ready"}.items():
        assert why in await swarm.refusal(f"{line} --node {choice}")


async def test_replicas_that_could_swap_their_volumes_are_not_restored(swarm):
    parts = tuple(replace(PART, name=f"v{slot}", node=node, users=("db",)) for slot, node in enumerate("aba", 1))
    mounts = [{"Type": "volume", "Source": "v{{.Task.Slot}}", "Target": "/v"}]
    line = await restore_of(swarm, parts=parts, services=service({"Replicated": {"Replicas": 3}}, Mounts=mounts))
    assert "on the volume of its slot" in await swarm.refusal(line)


async def test_a_job_is_not_run_again(swarm):
    line = await restore_of(swarm, parts=(PART,), services=service({"ReplicatedJob": {}}))
    assert "/services/create" not in creations(await swarm.plan(line))


async def test_a_service_that_had_finished_is_restored_stopped_unless_it_runs_now(swarm):
    line = await restore_of(swarm, services=service(), finished=("db",))
    assert creations(await swarm.plan(line))["/services/create"]["Mode"] == {"Replicated": {"Replicas": 0}}
    await swarm.create_db()
    assert [target.after["Mode"] for target in (await swarm.plan(line)).compiled.targets] == [ONE]


async def test_a_service_that_has_finished_since_its_backup_is_not_run_again(swarm):
    await swarm.create_db("--restart-condition on-failure --entrypoint up")
    swarm.finish("db")
    await swarm.until_tasks_are_seen()
    assert not (await swarm.plan(await restore_of(swarm, services=service()))).compiled.targets


async def test_another_service_of_the_same_name_is_not_overwritten(swarm):
    await swarm.create("db", "--label com.docker.stack.namespace=shop")
    assert "another mode or stack" in await swarm.refusal(await restore_of(swarm, services=service()))


async def test_a_service_that_another_operation_holds_does_not_get_another_spec(swarm):
    await swarm.create_db()
    await swarm.kill(f"move db {OTHER}", lambda: swarm.replicas() == 0)
    assert "stopped for another operation" in await swarm.refusal(await restore_of(swarm, services=service()))


async def test_present_configs_and_subnets_are_kept(swarm):
    add_config(swarm.world, "settings", "ours")
    add_network(swarm.world, "ours", "10.0.5.0/24")
    networks = {"theirs": {"Driver": "overlay", "IPAM": {"Config": [{"Subnet": "10.0.5.0/24"}]}}}
    line = await restore_of(swarm, services=service(), networks=networks, configs={"settings": {"Data": "eA=="}})
    created = creations(await swarm.plan(line))
    assert "/configs/create" not in created
    assert created["/networks/create"]["IPAM"] is None


async def test_a_network_that_is_being_removed_is_not_used(swarm):
    swarm.world.networks[add_network(swarm.world, "lan", "10.0.5.0/24")]["Peers"] = [{"Name": "a", "IP": "192.0.2.1"}]
    line = await restore_of(swarm, services=service(), networks={"lan": {"Driver": "overlay"}})
    assert "still being removed" in await swarm.refusal(line)


async def test_a_service_without_data_that_was_only_restarted_is_not_restarted_again(swarm):
    await swarm.create("web")
    await swarm.do(f"backup --live web {swarm.folder}/web.tar")
    swarm.edit("web", lambda spec: spec["TaskTemplate"].update(ForceUpdate=1))
    assert not (await swarm.plan(f"restore {swarm.folder}/web.tar")).compiled.targets


async def test_a_backup_inside_the_data_is_not_deleted_by_its_restore(swarm):
    part = replace(PART, kind="bind", name=str(swarm.folder), shared=True)
    assert "which a restore replaces" in await swarm.refusal(f"{await restore_of(swarm, parts=(part,))} --allow-paths")


async def test_a_file_that_was_replaced_after_the_plan_is_not_restored(swarm, restore):
    prepared = await swarm.plan(restore)
    await swarm.do(f"backup --live tables {swarm.folder}/other.tar")
    shutil.move(swarm.folder / "other.tar", swarm.folder / "db.tar")
    assert "has changed since this was planned" in (await swarm.run(prepared)).text


async def test_data_that_appears_after_the_plan_is_not_replaced(swarm):
    prepared = await swarm.plan(await restore_of(swarm, parts=(PART,)))
    swarm.write(NEW)
    assert not (await swarm.run(prepared)).ok
    assert swarm.data() == NEW


async def test_an_undo_keeps_an_empty_volume_that_was_there_before(swarm):
    swarm.write({})
    await swarm.kill(await restore_of(swarm, parts=(PART,)), "after stage")
    swarm.world.hosts[HOME].containers.clear()  # its guard would keep it too
    assert "No data has been replaced yet" in await swarm.recovery(undo=False)
    assert (await swarm.recover(undo=True)).ok
    assert "tables" in swarm.world.hosts[HOME].volumes
    assert not swarm.world.hosts[HOME].staged


async def test_a_network_that_someone_creates_after_the_plan_is_not_removed_by_the_undo(swarm):
    prepared = await swarm.plan(await restore_of(swarm, services=service(), networks={"lan": {"Driver": "overlay"}}))
    id = add_network(swarm.world, "lan", "10.0.5.0/24")
    assert not (await swarm.run(prepared)).ok
    assert id in swarm.world.networks


async def test_an_undo_removes_the_service_that_the_restore_has_created(swarm):
    await swarm.kill(await restore_of(swarm, services=service()), lambda: swarm.world.services)
    assert swarm.nodes() == []
    assert (await swarm.recover(undo=True)).ok
    assert not swarm.world.services


async def test_an_undo_keeps_a_service_that_someone_else_has_created(swarm):
    await swarm.kill(await restore_of(swarm, services=service()), lambda: swarm.saved.get("created"))
    await swarm.create("db")
    assert (await swarm.recover(undo=True)).ok
    assert swarm.nodes() == [HOME]


async def test_a_copy_that_its_user_has_removed_is_noticed_while_an_undo_is_possible(swarm, restore):
    swarm.when("stopping", swarm.world.hosts[HOME].staged.clear)
    assert "has removed the new copy" in (await swarm.run(restore)).text
    assert (swarm.nodes(), swarm.data(), swarm.records()) == ([HOME], NEW, [])


async def test_data_is_not_replaced_under_a_user_that_has_just_started(swarm, restore, monkeypatch):
    async def phase(data, id, phase=NodeData.phase):
        swarm.container("late")
        return await phase(data, id)

    monkeypatch.setattr(NodeData, "phase", phase)
    assert "late" in (await swarm.run(restore)).text
    assert swarm.data() == NEW


async def test_a_service_that_was_started_after_a_kill_is_stopped_before_its_data_is_replaced(swarm, restore):
    await swarm.kill(restore, lambda: swarm.saved.get("committed"))
    swarm.scale("db", 1)
    # WHEN it stops THEN the restore goes on; WHEN it does not THEN the data stays
    swarm.keep_running()
    swarm.expire_waits()
    assert "did not stop" in (await swarm.recover(undo=False)).text
    assert (swarm.replicas(), swarm.data()) == (0, NEW)


async def test_a_restore_that_is_killed_after_its_last_swap_is_finished(swarm, restore):
    await swarm.kill(restore, "after commit")
    assert (await swarm.recover(undo=False)).ok
    assert (swarm.nodes(), swarm.data()) == ([HOME], OLD)


async def test_an_undo_gives_a_service_its_present_spec_back(swarm, restore):
    swarm.edit("db", lambda spec: spec["Labels"].update(release="2"))
    before = copy.deepcopy(swarm.spec())
    await swarm.kill(restore, lambda: "release" not in swarm.spec()["Labels"])
    assert (await swarm.recover(undo=True)).ok
    assert (swarm.spec(), swarm.nodes(), swarm.data()) == (before, [HOME], NEW)


async def test_an_undo_does_not_roll_back_a_service_that_the_restore_has_not_changed(swarm, restore):
    swarm.edit("db", lambda spec: spec["Labels"].update(release="2"))
    await swarm.kill(restore, "after stage")
    assert (await swarm.recover(undo=True)).ok
    assert swarm.spec()["Labels"] == {"release": "2"}


async def test_an_undo_starts_the_service_even_if_the_copy_cannot_be_removed(swarm, restore, monkeypatch):
    async def abort(*_, **__):
        raise BackendError("The connection was lost.")

    await swarm.kill(restore, lambda: swarm.replicas() == 0)
    monkeypatch.setattr(NodeData, "abort", abort)
    assert not (await swarm.recover(undo=True)).ok
    assert (swarm.nodes(), len(swarm.records())) == ([HOME], 1)


async def test_the_restored_copy_becomes_the_current_one(swarm, restore):
    await swarm.do(f"backup --live tables {swarm.folder}/tables.tar")
    swarm.scale("db", 0)
    await swarm.do(f"restore {swarm.folder}/tables.tar --node {HOME}={OTHER}")
    assert f"{HOME} already has an old copy" in await swarm.refusal(f"move db {HOME}")


async def test_data_that_is_half_restored_is_not_backed_up(swarm, restore):
    await swarm.kill(restore, "after swap")
    assert "stopped for another operation" in await swarm.refusal(f"backup tables {swarm.folder}/next.tar")
