"""Backups and restores that would lose the last copy of some data, or part a service from it."""

from __future__ import annotations

from tests.unit.backends.change.transfer import test_move
from tests.unit.backends.change.transfer.test_backup import refusal, run
from tests.unit.backends.change.transfer.test_move import SOURCE, TARGET

swarm = test_move.swarm


async def test_a_backup_replaces_only_one_that_it_supersedes(swarm, tmp_path):
    # GIVEN a backup, which a newer one may replace
    file = tmp_path / "db.tar"
    for _ in range(2):
        await run(swarm, f"backup --live db {file}")
    # WHEN another service is backed up to it THEN that is refused
    assert "is a backup of the service db" in await refusal(swarm, f"backup app {file}")
    # WHEN the volume is gone THEN the file is kept too
    await swarm.do("docker service scale db=0 app=0")
    swarm.host(SOURCE).data.pop("tables")
    swarm.host(SOURCE).volumes.pop("tables")
    assert "holds tables, which this backup would lack" in await refusal(swarm, f"backup db {file}")


async def test_a_service_whose_data_is_left_out_stays_with_its_present_data(swarm, tmp_path):
    # GIVEN a pinned service and its backup
    await run(swarm, f"move db {TARGET}")
    await run(swarm, f"backup --live db {tmp_path}/db.tar")
    await swarm.do("docker service update --env-add NEW=1 db")
    # WHEN only its spec is restored THEN it is still pinned
    await run(swarm, f"restore --node {TARGET}= {tmp_path}/db.tar")
    assert f"node.hostname=={TARGET}" in swarm.spec("db")["TaskTemplate"]["Placement"]["Constraints"]
    await swarm.assert_on(TARGET)


async def test_a_restore_warns_about_a_mount_that_the_backup_lacks(swarm, tmp_path):
    await run(swarm, f"backup --live db {tmp_path}/db.tar")
    await swarm.do("docker service update --mount-add src=later,dst=/later db")
    plan = (await swarm.prepare(f"dnet-tui restore {tmp_path}/db.tar")).plan
    assert [effect.name for effect in plan.effects if effect.action == "unmount"] == ["later"]
    assert "later" in " ".join(plan.losses)


async def test_a_stopped_service_is_not_backed_up_from_the_path_of_another_one(swarm, tmp_path):
    # GIVEN a stopped service, and one that uses the same path on another node
    for name, node, replicas in (("ours", SOURCE, 0), ("theirs", TARGET, 1)):
        swarm.host(node).data["/srv/data"] = {"owner": name.encode()}
        flags = f"--replicas {replicas} --constraint node.hostname=={node} --mount type=bind,src=/srv/data,dst=/data"
        await swarm.docker(f"service create -d --name {name} {flags} nginx")
    await swarm.until(lambda: swarm.nodes("theirs"))
    # WHEN it is backed up THEN its own node is read, and nothing stops
    prepared = await swarm.prepare(f"dnet-tui backup ours {tmp_path}/ours.tar")
    users = prepared.compiled.procedure.users
    assert [prepared.snapshot.node_name(place.node) for place in users.places] == [SOURCE]
    assert not users.names


async def test_a_host_path_is_backed_up_like_a_volume(swarm, tmp_path):
    # GIVEN a backup of a bind mount's row in Volumes
    swarm.host(SOURCE).data["/srv/data"] = {"file": b"old"}
    await swarm.create("site", "--mount type=bind,src=/srv/data,dst=/data")
    await swarm.docker("service scale -d site=0")
    await swarm.until(lambda: not swarm.nodes("site"))
    await run(swarm, f"backup --type=volume --from={SOURCE} /srv/data {tmp_path}/data.tar")
    # WHEN it is restored THEN the files return
    swarm.host(SOURCE).data["/srv/data"] = {"file": b"new"}
    await run(swarm, f"restore {tmp_path}/data.tar")
    assert swarm.host(SOURCE).data["/srv/data"] == {"file": b"old"}
