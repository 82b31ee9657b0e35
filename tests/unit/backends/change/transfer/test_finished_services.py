"""A migration that has finished must not run again, on the simulated swarm."""

from __future__ import annotations

from dataclasses import replace
from unittest import mock

import pytest
from msgspec import structs

from backends.change.maintenance.steps import read_swarm
from backends.change.run.changer import Changer
from backends.change.transfer.backup.selection import read_tasks
from backends.demo import container_ops
from backends.model import MountSpec, Node, Service, Snapshot, Task, Volume
from backends.state.data.stores import store
from backends.state.slots import has_finished
from tests.unit.backends.change.transfer import test_move
from tests.unit.backends.change.transfer.test_backup import refusal, run
from tests.unit.backends.change.transfer.test_move import SOURCE, TARGET

swarm = test_move.swarm
IN_STACK = "com.docker.stack.namespace=post"


def seed_tasks(swarm):
    id = swarm.server.world.find("service", "seed")["ID"]
    return {t["ID"]: t["Status"]["State"] for t in swarm.server.world.tasks.values() if t.get("ServiceID") == id}


@pytest.fixture
async def finished(swarm):
    """The version of ``seed``, which shares the volume and the stack of ``db``. Any write would run it again."""
    await swarm.docker(f"service update -d --label-add {IN_STACK} db")
    await swarm.create(
        "seed", f"--label {IN_STACK} --restart-condition on-failure --entrypoint up --mount src=tables,dst=/db"
    )
    (task,) = seed_tasks(swarm)
    container = swarm.server.world.tasks[task]["Status"]["ContainerStatus"]["ContainerID"]
    world = swarm.server.world
    container_ops.die(world, swarm.host(SOURCE), container := swarm.host(SOURCE).containers[container], 0)
    swarm.server.scene.orchestrator.on_container_exit(container)
    assert seed_tasks(swarm) == {task: "complete"}
    return dict(world.find("service", "seed")["Version"])


@pytest.mark.parametrize(
    "commands",
    [[f"move db {TARGET}"], ["backup post {}", "restore {}"], ["stop post", "start post"], ["restart post"]],
    ids=lambda commands: commands[0].split()[0],
)
async def test_it_is_left_alone(swarm, finished, tmp_path, commands):
    for command in commands:
        await run(swarm, command.format(tmp_path / "post.tar"))

    assert swarm.server.world.find("service", "seed")["Version"] == finished


@pytest.fixture
def _feed_without_tasks(monkeypatch):
    def inspector(changer, snapshot, *args, inspector=Changer.inspector, **options):
        return inspector(changer, replace(snapshot, tasks={}), *args, **options)

    monkeypatch.setattr(Changer, "inspector", inspector)


@pytest.mark.usefixtures("finished", "_feed_without_tasks")
async def test_a_backup_records_it_before_the_feed_has_seen_it(swarm, tmp_path):
    prepared = await swarm.prepare(f"dnet-tui backup post {tmp_path}/post.tar")
    assert prepared.compiled.request.manifest.finished == ("seed",)


@pytest.mark.usefixtures("_feed_without_tasks")
async def test_a_restore_leaves_it_alone_if_it_has_finished_since_the_backup(swarm, finished, tmp_path):
    with mock.patch("backends.change.transfer.backup.backup_plan.has_finished", return_value=False):
        await run(swarm, f"backup post {tmp_path}/post.tar")
    swarm.server.world.find("service", "seed")["Spec"]["TaskTemplate"]["ContainerSpec"]["Mounts"] = []

    prepared = await swarm.prepare(f"dnet-tui restore {tmp_path}/post.tar")

    assert "seed" not in [target.name for target in prepared.compiled.targets]


async def test_it_cannot_be_moved_and_the_plan_says_that_it_stays(swarm, finished):
    assert "would run it again" in await refusal(swarm, f"move seed {TARGET}")
    warnings = (await swarm.prepare(f"dnet-tui move db {TARGET}")).plan.all_warnings
    assert any("finished service seed is not pinned" in text for text in warnings)


async def test_a_restore_recreates_it_without_running_it(swarm, finished, tmp_path):
    await run(swarm, f"backup post {tmp_path}/post.tar")
    await swarm.docker("service rm seed")

    await run(swarm, f"restore {tmp_path}/post.tar")

    assert swarm.spec("seed")["Mode"] == {"Replicated": {"Replicas": 0}}
    assert seed_tasks(swarm) == {}


async def test_a_pin_leaves_it_alone(swarm, finished):
    await swarm.docker(f"service update -d --constraint-rm node.hostname=={SOURCE} db")
    swarm.server.world.find("service", "seed")["Spec"]["TaskTemplate"]["Placement"]["Constraints"] = []

    prepared = await swarm.prepare("dnet-tui stop --pin-data post")

    assert [pin.service for pin in prepared.compiled.pins] == ["db"]


def test_its_last_run_does_not_tell_where_a_stopped_server_has_its_data():
    mounts = (MountSpec(source="rows", target="/db"),)
    db = Service(id="db", name="db", replicas=0, mounts=mounts)
    seed = Service(id="seed", name="seed", replicas=1, mounts=mounts, command=("up",))
    seed = structs.replace(seed, restart=structs.replace(seed.restart, condition="none"))
    ended = {"state": "complete", "desired_state": "shutdown", "container_id": "c", "created": 1.0, "since": 900.0}
    task = Task(id="t", service_id="seed", slot=1, node_id="b", mounts=mounts, **ended)
    volumes = [Volume(name="rows", node_id=node, created=1.0) for node in "ab"]
    snapshot = Snapshot(
        nodes={id: Node(id=id, hostname=id) for id in "ab"},
        services={"db": db, "seed": seed},
        tasks={"t": task},
        volumes={volume.id: volume for volume in volumes},
    )

    data = store(snapshot, "rows")

    assert (data.current, data.has_history) == (("a", "b"), False)


async def test_its_tasks_are_read_although_it_has_no_mount(swarm, finished):
    swarm.server.world.find("service", "seed")["Spec"]["TaskTemplate"]["ContainerSpec"]["Mounts"] = []
    snapshot = await read_swarm(swarm.cluster)
    (seed,) = (service for service in snapshot.services.values() if service.name == "seed")
    inspector = swarm.changer.inspector(replace(snapshot, tasks={}))

    await read_tasks(inspector, swarm.cluster)

    assert not seed.mounts
    assert has_finished(seed, inspector.snapshot)
