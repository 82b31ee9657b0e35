"""A prune while dnet-tui has a service stopped, on the simulated swarm."""

from __future__ import annotations

import contextlib
from dataclasses import replace

import pytest

from backends.change.guarding import placing as guards
from backends.change.line import parse_line
from backends.change.run.procedure import ProcedureRun
from backends.change.transfer.backup import saving
from backends.model.guard import GUARD_LABEL
from backends.nodes.volumes import guard
from backends.nodes.volumes.data import NodeData
from backends.state.findings import held_services
from backends.util.errors import BackendError, Conflict
from tests.applying import apply
from tests.unit.backends.change.transfer import test_move
from tests.unit.backends.change.transfer.test_backup import refusal, run
from tests.unit.backends.change.transfer.test_move import DATA, SOURCE, STEPS, TARGET, after, killed_after

swarm = test_move.swarm
IN_STACK = "--label com.docker.stack.namespace=post"


async def prune(engine):
    """Acts as ``docker system prune --volumes`` of Docker 20.10."""
    for row in await engine.call("GET", "/containers/json?all=1"):
        if row["State"] != "running":
            with contextlib.suppress(BackendError):
                await engine.call("DELETE", f"/containers/{row['Id']}")
    for volume in (await engine.call("GET", "/volumes"))["Volumes"] or ():
        with contextlib.suppress(Conflict):
            await engine.call("DELETE", f"/volumes/{volume['Name']}")


async def prune_workers(swarm):
    for name in (SOURCE, TARGET):
        await prune(await swarm.cluster.engine_at(swarm.server.world.find("node", name)["ID"]))


def guarded(swarm):
    containers = (each for name in (SOURCE, TARGET) for each in swarm.host(name).containers.values())
    return sorted(each["Mounts"][-1]["Name"] for each in containers if GUARD_LABEL in each["Config"]["Labels"])


async def add_queue(swarm):
    """Adds a stack whose one service is the only user of two volumes."""
    await swarm.create("post_queue", f"{IN_STACK} --mount src=mail,dst=/mail --mount src=spool,dst=/spool")
    source = await swarm.cluster.engine_at(swarm.server.world.find("node", SOURCE)["ID"])
    for name in ("mail", "spool"):
        await source.call("POST", "/volumes/create", body={"Name": name})
        swarm.host(SOURCE).data[name] = dict(DATA)


async def test_a_backup_keeps_every_volume_of_a_stopped_service(swarm, tmp_path):
    await add_queue(swarm)
    line = f"backup mail {tmp_path}/mail.tar"
    facts = dict((await swarm.prepare(f"dnet-tui {line}")).plan.facts)
    assert "mail and spool" in facts["guards"]
    assert "logs and task history of post_queue" in facts["logs"]

    with after(lambda: prune_workers(swarm), (NodeData, "_start"), *STEPS):
        await run(swarm, line)

    assert swarm.host(SOURCE).data["mail"] == swarm.host(SOURCE).data["spool"] == DATA
    assert guarded(swarm) == []


async def test_a_move_keeps_the_source_and_the_new_copy(swarm):
    with after(lambda: prune_workers(swarm), *STEPS):
        await run(swarm, f"move db {TARGET}")

    await swarm.assert_on(TARGET)
    assert guarded(swarm) == []


async def test_a_restore_keeps_a_volume_that_it_has_created(swarm, tmp_path):
    await add_queue(swarm)
    await run(swarm, f"backup post {tmp_path}/post.tar")
    await swarm.docker("service rm post_queue")
    await swarm.until(lambda: all(each.stack != "post" for each in swarm.cluster.snapshot.services.values()))
    await swarm.until(lambda: all("post_queue" not in each["Name"] for each in swarm.host(SOURCE).containers.values()))
    await prune_workers(swarm)
    assert "mail" not in swarm.host(SOURCE).volumes

    with after(lambda: prune_workers(swarm), *STEPS):
        await run(swarm, f"restore {tmp_path}/post.tar")

    assert swarm.host(SOURCE).data["mail"] == DATA
    assert guarded(swarm) == []


async def test_the_guards_outlast_a_kill_until_the_recovery(swarm):
    with killed_after(6):
        await swarm.move()
    await prune_workers(swarm)
    assert guarded(swarm) == ["tables", "tables"]

    assert (await swarm.recover(undo=True)).ok

    await swarm.assert_on(SOURCE)
    assert guarded(swarm) == []
    assert "tables" not in swarm.host(TARGET).volumes


@pytest.mark.parametrize("end", ["dnet-tui start post", "docker stack rm post", "docker volume rm mail spool"])
async def test_a_stopped_stack_keeps_its_volumes_until_it_is_started_or_removed(swarm, end):
    await add_queue(swarm)
    assert "until dnet-tui start" in dict((await swarm.prepare("dnet-tui stop post")).plan.facts)["guards"]
    await run(swarm, "stop post")

    await prune_workers(swarm)

    assert swarm.host(SOURCE).data["mail"] == DATA
    request = replace(parse_line(end), node=SOURCE if "volume" in end else "")
    changer = await swarm.changer.for_request(request)
    result = await apply(changer, await changer.prepare(request, expected=()), override=True)
    assert result.ok, result.text
    assert guarded(swarm) == []


async def test_a_guard_that_fails_is_a_warning(swarm, tmp_path, monkeypatch):
    async def fail(*_):
        raise BackendError("The disk is full.")

    monkeypatch.setattr(guard, "place", fail)
    monkeypatch.setattr(guard, "guards", fail)

    result = await swarm.move(f"dnet-tui backup db {tmp_path}/db.tar")

    assert result.ok
    unguarded, left = result.outcome.warnings
    assert unguarded == f"A prune on {SOURCE} could delete tables meanwhile: The disk is full."
    assert "docker ps -aq --filter" in left


async def test_a_container_that_was_pruned_while_stopped_is_reported(swarm, tmp_path):
    source = await swarm.cluster.engine_at(swarm.server.world.find("node", SOURCE)["ID"])
    image = next(tag for each in swarm.host(SOURCE).images.values() for tag in each["RepoTags"])
    body = {"Image": image, "HostConfig": {"Binds": ["tables:/db"]}}
    await source.call("POST", "/containers/create?name=cron", body=body)
    await source.call("POST", "/containers/cron/start")

    with after(lambda: prune(source), (ProcedureRun, "_send")):
        result = await swarm.move(f"dnet-tui backup db {tmp_path}/db.tar")

    assert not result.ok
    assert "The container cron was removed" in result.message


async def test_the_removal_of_a_volume_leaves_the_guard_of_a_procedure(swarm, tmp_path):
    await add_queue(swarm)
    with killed_after(2):
        await run(swarm, f"backup post {tmp_path}/post.tar")
    await swarm.until(lambda: held_services(swarm.cluster.snapshot))
    request = replace(parse_line("docker volume rm mail"), node=SOURCE)
    changer = await swarm.changer.for_request(request)

    result = await apply(changer, await changer.prepare(request, expected=()), override=True)

    assert not result.ok
    assert guarded(swarm) == ["mail", "spool"]


async def test_a_stop_that_is_refused_leaves_no_guard(swarm):
    await add_queue(swarm)
    stop = await swarm.prepare("dnet-tui stop post")
    await swarm.scale("post_queue", 2)

    assert not (await apply(swarm.changer, stop)).ok

    assert guarded(swarm) == []


async def test_the_guard_of_a_stopped_stack_follows_a_move(swarm):
    await add_queue(swarm)
    await run(swarm, "stop post")
    await run(swarm, f"move post_queue {TARGET} --from {SOURCE}")

    await prune_workers(swarm)

    assert swarm.host(TARGET).data["mail"] == DATA
    await run(swarm, "start post")
    assert guarded(swarm) == []


async def test_a_restore_that_starts_a_stopped_stack_removes_its_guards(swarm, tmp_path):
    await add_queue(swarm)
    await run(swarm, f"backup post {tmp_path}/post.tar")
    await run(swarm, "stop post")

    await run(swarm, f"restore --no-old-copy {tmp_path}/post.tar")

    assert guarded(swarm) == []


async def test_a_guard_stays_if_someone_has_drained_the_node_meanwhile(swarm, tmp_path):
    await add_queue(swarm)

    with after(lambda: swarm.docker(f"node update --availability drain {SOURCE}"), (saving, "check_stopped")):
        await swarm.move(f"dnet-tui backup --wait-timeout 1s post {tmp_path}/post.tar")
    await prune_workers(swarm)

    assert swarm.host(SOURCE).data["mail"] == DATA


async def test_a_stack_that_a_backup_has_stopped_does_not_count_as_stopped(swarm, tmp_path):
    await add_queue(swarm)
    with killed_after(2):
        await run(swarm, f"backup post {tmp_path}/post.tar")

    assert "stopped for another operation" in await refusal(swarm, "stop post")


async def test_its_own_prune_removes_a_volume_that_only_the_guard_of_a_drain_keeps(swarm):
    source = await swarm.cluster.engine_at(swarm.server.world.find("node", SOURCE)["ID"])
    await source.call("POST", "/volumes/create", body={"Name": "unused"})
    await guard.place(source, "unused", guards.DRAIN)
    request = replace(parse_line("docker volume prune -a"), node=SOURCE)
    changer = await swarm.changer.for_request(request)

    result = await apply(changer, await changer.prepare(request, expected=()))

    assert result.ok, result.text
    assert "unused" not in swarm.host(SOURCE).volumes
