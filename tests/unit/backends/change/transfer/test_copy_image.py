"""``dnet-tui copy-image`` on simulated nodes."""

from __future__ import annotations

import pytest

from backends.change.transfer.image import plan
from backends.demo.make.storage import add_image
from backends.engine.client import SdkEngine
from backends.util.errors import Disconnected
from tests.unit.backends.change import small_swarm
from tests.unit.backends.change.small_swarm import HOME, MANAGER, OTHER, cancel

swarm = small_swarm.swarm
TAG = "app:latest"
DIGEST = "sha256:" + "ab" * 32


def build(swarm, node, name="new", *, tag=TAG, age=0.0, **fields):
    """Builds an image on a node, where it takes the tag over."""
    host = swarm.world.hosts[node]
    for image in host.images.values():
        image["RepoTags"] = [each for each in image["RepoTags"] if each != tag]
    image = add_image(swarm.world, host, f"{name}:1", age=age)
    image.update({"RepoTags": [tag], "RepoDigests": [], **fields})
    return image["Id"]


def tagged(swarm):
    """Returns the ID that the tag has on each node."""
    hosts = swarm.world.hosts
    return {name: id for name in hosts for id, image in hosts[name].images.items() if TAG in image["RepoTags"]}


def containers(swarm):
    return [id for host in swarm.world.hosts.values() for id in host.containers]


async def create_app(swarm, flags="", image=TAG):
    await swarm.create("app", f"--no-resolve-image {flags}", image=image)


def reject_without_image(swarm, also=lambda: False):
    simulation = swarm.server.scene.orchestrator

    def prepared(task, delay, prepared=simulation._prepared):
        if swarm.world.host_of(task["NodeID"]).name in tagged(swarm) and not also():
            return prepared(task, delay)
        simulation._fail(task, "rejected", "invalid mount" if also() else f"No such image: {TAG}")

    simulation._prepared = prepared


async def test_an_image_goes_to_all_ready_nodes_and_leaves_no_container(swarm):
    # GIVEN an image on the manager, and a node that is down
    id = build(swarm, MANAGER)
    swarm.add_node("gone")
    swarm.set_node("gone", "down")
    # WHEN it is copied THEN the other nodes have it
    result = await swarm.do("copy-image app")
    assert tagged(swarm) == {MANAGER: id, HOME: id, OTHER: id}
    assert "prune" in result.text
    assert containers(swarm) == []
    assert not (await swarm.plan("copy-image app")).changes


async def test_a_node_that_does_not_answer_is_no_success(swarm, monkeypatch):
    async def look_up(*arguments, real=plan._look_up):
        images = await real(*arguments)
        return {id: image for id, image in images.items() if id != swarm.world.hosts[OTHER].node_id}

    build(swarm, MANAGER)
    monkeypatch.setattr(plan, "_look_up", look_up)
    assert f"{OTHER} could not be asked" in await swarm.refusal(f"copy-image app {OTHER}")


async def test_a_service_s_constraints_choose_the_nodes_and_nothing_restarts(swarm):
    build(swarm, MANAGER)
    await create_app(swarm, f"--constraint node.hostname=={HOME}")
    before = containers(swarm)
    assert "has started" not in (await swarm.do("copy-image app")).text
    assert tagged(swarm).keys() == {MANAGER, HOME}
    assert containers(swarm) == before


async def test_a_new_build_replaces_the_one_that_a_task_runs(swarm):
    # GIVEN a task on an old build, and a new build on the manager
    build(swarm, HOME, "old", age=60)
    await create_app(swarm)
    new = build(swarm, MANAGER)
    # WHEN the image is copied THEN the plan says that the tag moves, and the result how to start the new build
    prepared = await swarm.plan("copy-image app")
    assert f"is another build on {HOME}. The tag moves" in " ".join(prepared.plan.all_warnings)
    assert "--force app" in (await swarm.do(prepared)).text
    assert set(tagged(swarm).values()) == {new}


async def test_the_node_that_runs_the_task_is_preferred_to_one_with_an_unused_build(swarm):
    running = build(swarm, HOME, "running", age=60)
    build(swarm, OTHER)
    await create_app(swarm)
    prepared = await swarm.plan("copy-image app")
    assert f"is a newer build on {OTHER}" in " ".join(prepared.plan.all_warnings)
    await swarm.do(prepared)
    assert set(tagged(swarm).values()) == {running}


async def test_a_named_node_is_not_the_source(swarm):
    old = build(swarm, HOME, "old", age=60)
    build(swarm, MANAGER)
    await swarm.do(f"copy-image {TAG} {MANAGER}")
    assert tagged(swarm) == {MANAGER: old, HOME: old}


async def test_refusals(swarm):
    assert "no node has the image app:latest" in await swarm.refusal("copy-image app")
    assert "neither a service nor an image" in await swarm.refusal("copy-image App")
    id = build(swarm, MANAGER, RepoDigests=[f"app@{DIGEST}"])
    assert "nowhere" in await swarm.refusal("copy-image app nowhere")
    assert "only a tag can be copied" in await swarm.refusal(f"copy-image {id}")
    await create_app(swarm, image=f"{TAG}@{DIGEST}")
    (error,) = await swarm._try_plan("copy-image app")
    assert f"docker service update --no-resolve-image --image {TAG} app" in error.suggestion


async def test_a_node_of_another_platform_is_left_out_or_refused(swarm):
    build(swarm, MANAGER)
    swarm.world.find("node", OTHER)["Description"]["Platform"]["Architecture"] = "aarch64"
    swarm.set_node(OTHER)
    assert f"cannot run on {OTHER}" in await swarm.refusal(f"copy-image app {HOME} {OTHER}")
    prepared = await swarm.plan("copy-image app")
    assert f"cannot run on {OTHER}" in " ".join(prepared.plan.all_warnings)
    await swarm.do(prepared)
    assert tagged(swarm).keys() == {MANAGER, HOME}
    assert f"cannot run on {OTHER}" in await swarm.refusal("copy-image app")


async def test_a_rebuild_on_the_source_does_not_change_what_is_copied(swarm):
    planned = build(swarm, MANAGER)
    swarm.when("checking the image", lambda: build(swarm, MANAGER, "next"))
    result = await swarm.do("copy-image app")
    assert tagged(swarm)[HOME] == tagged(swarm)[OTHER] == planned
    assert "was rebuilt" in result.outcome.warnings[0]


async def test_a_build_on_a_target_keeps_its_tag_and_the_other_node_gets_the_copy(swarm):
    planned = build(swarm, MANAGER)
    swarm.when(f"checking the image on {HOME}", lambda: build(swarm, HOME, "own"))
    result = await swarm.run("copy-image app")
    assert not result.ok
    assert f"The copy on {OTHER} is complete" in result.text
    assert tagged(swarm)[HOME] != tagged(swarm)[OTHER] == planned


@pytest.mark.parametrize(
    ("step", "node", "cause"),
    [("copying to", MANAGER, f"removed from {MANAGER}"), ("checking the image", HOME, "as by a prune")],
)
async def test_a_prune_in_the_middle_is_named(swarm, step, node, cause):
    build(swarm, MANAGER)
    swarm.when(step, swarm.world.hosts[node].images.clear)
    result = await swarm.run(f"copy-image app {HOME}")
    assert not result.ok
    assert cause in result.text
    assert swarm.records() == []


async def test_a_copy_that_differs_does_not_get_the_tag(swarm):
    old, new = build(swarm, HOME, "old", age=60), build(swarm, MANAGER)
    swarm.when("checking the image", lambda: swarm.world.hosts[HOME].images[new].update(RootFS={"Layers": []}))
    assert "differs" in (await swarm.run(f"copy-image app {HOME}")).text
    assert tagged(swarm)[HOME] == old


async def test_a_copy_from_which_no_container_can_be_created_does_not_get_the_tag(swarm, monkeypatch):
    async def call(engine, method, path, call=SdkEngine.call, **options):
        if path == "/containers/create":
            raise Disconnected("no container")
        return await call(engine, method, path, **options)

    build(swarm, MANAGER)
    monkeypatch.setattr(SdkEngine, "call", call)
    assert "no container" in (await swarm.run("copy-image app")).text
    assert tagged(swarm).keys() == {MANAGER}


async def test_a_cancellation_keeps_the_complete_copies(swarm):
    build(swarm, MANAGER)
    swarm.when(f"copying to {OTHER}", cancel)
    assert "cancelled" in (await swarm.run("copy-image app")).text
    assert tagged(swarm).keys() == {MANAGER, HOME}
    assert swarm.records() == []


async def test_a_killed_copy_is_finished(swarm):
    build(swarm, MANAGER)
    await swarm.kill("copy-image app", lambda: HOME in tagged(swarm))
    assert (await swarm.recover(undo=False)).ok
    assert tagged(swarm).keys() == {MANAGER, HOME, OTHER}
    assert swarm.steps.count(f"unpacking the image on {HOME}") == 1


async def test_the_next_attempt_of_a_rejected_task_is_awaited(swarm):
    # GIVEN a service that is rejected until the command waits for it
    build(swarm, MANAGER)
    reject_without_image(swarm, lambda: "waiting for Swarm to start app" not in swarm.steps)
    await create_app(swarm)
    # WHEN its image is copied THEN the result says where it runs
    assert f"Swarm has started app on {OTHER}" in (await swarm.do("copy-image app")).text


async def test_a_task_that_is_rejected_again_fails_the_command(swarm):
    build(swarm, MANAGER)
    reject_without_image(swarm, lambda: True)
    await create_app(swarm)

    def later():
        for _ in range(4):
            swarm.settle()
        swarm.expire_waits()

    swarm.when("waiting for Swarm", later)
    result = await swarm.run("copy-image app")
    assert not result.ok
    assert "app still fails on" in result.text
    assert "invalid mount" in result.text


async def test_a_service_that_swarm_has_given_up_on_gets_the_command_that_tries_again(swarm):
    build(swarm, MANAGER)
    reject_without_image(swarm)
    await create_app(swarm, "--restart-condition none")
    assert "run docker service update --force app" in (await swarm.do("copy-image app")).text
    assert "given up" in " ".join((await swarm.plan("copy-image app")).plan.lines)


async def test_a_paused_update_gets_the_command_that_tries_again(swarm):
    build(swarm, MANAGER)
    await create_app(swarm)
    service = swarm.world.find("service", "app")
    service["UpdateStatus"] = {"State": "paused"}
    swarm.world.changed("service", service)
    swarm.cluster.refresh()
    assert "The update of app is paused" in (await swarm.do("copy-image app")).text


async def test_the_relay_task_falls_back_on_the_smallest_official_image(swarm):
    build(swarm, MANAGER)
    for name, mebibytes in (("postgres", 400), ("redis", 40), ("team/private", 1)):
        add_image(swarm.world, swarm.world.hosts[MANAGER], f"{name}:1", mebibytes=mebibytes)
        await swarm.create(name.rpartition("/")[2], "--no-resolve-image", image=f"{name}:1@{DIGEST}")
    state = (await swarm.plan("copy-image app")).compiled.state(plan.ImageCopyState)
    assert state.spare_image == f"redis:1@{DIGEST}"


async def test_a_deploy_tool_s_pulled_image_serves_the_relay_task_but_not_its_build(swarm):
    build(swarm, MANAGER, RepoDigests=[f"app@{DIGEST}"])
    add_image(swarm.world, swarm.world.hosts[MANAGER], "postgres:16", mebibytes=4000)
    flags = "--container-label dokploy.application.id=a"
    await create_app(swarm, flags)
    await swarm.create("db", f"--no-resolve-image {flags}", image="postgres:16")
    assert (await swarm.plan("copy-image app")).compiled.state(plan.ImageCopyState).spare_image == "postgres:16"
