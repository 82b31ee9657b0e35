"""``--pin-data`` keeps services with their data, and the pin outlasts deploys and rollbacks."""

import asyncio
from dataclasses import replace

import pytest

from backends.change.line import parse_line
from backends.change.predict.summary import may_stop
from backends.change.request import render
from backends.change.run.batch import prepare_all
from backends.change.run.executor import Observer
from backends.change.service.pinning import constraints_of, pin_of, pinned
from backends.demo.make.storage import add_volume
from tests.needs import needs_compose

PIN = "dnet-tui deploy --pin-data"


async def running(shop, name, *volumes, node="worker-1", flags=""):
    """Starts a service on ``node``, without a lasting constraint."""
    mounts = " ".join(f"--mount src=v{volume},dst=/{volume}" for volume in volumes)
    await shop.send(f"docker service create --name {name} {mounts} {flags} --constraint node.hostname=={node} nginx")
    id = shop.world.find("service", name)["ID"]
    async with asyncio.timeout(60):
        while not any(task["Status"]["State"] == "running" for task in shop.world.tasks_of(id)):
            await asyncio.sleep(0.02)
    await shop.send(f"docker service update --constraint-rm node.hostname=={node} {name}")


def pins(shop, *names):
    return [pin_of(shop.harness.spec(name)).removeprefix("node.hostname==") for name in names]


@pytest.mark.parametrize(
    ("typed", "shown"),
    [
        ("docker service scale --pin-data a=1", "dnet-tui do --pin-data -- docker service scale a=1"),
        ("dnet-tui restart s --pin-data", "dnet-tui restart --pin-data s"),
        ("docker service create nginx --pin-data", "docker service create nginx --pin-data"),
    ],
)
def test_the_shown_command_runs_in_a_shell_and_parses_again(typed, shown):
    assert render(parse_line(typed)) == shown
    assert parse_line(shown) == parse_line(typed)


async def test_services_that_share_volumes_are_pinned_together(shop):
    # GIVEN a chain of shared volumes, and a bystander
    for name, *volumes in ("ax", "bxy", "cy", "dz"):
        await running(shop, name, *volumes)
    # WHEN one end is updated THEN the offer is the plan of --pin-data, in which only that service restarts
    offer = (await shop.plan("docker service update --env-add A=1 a")).pinned.plan
    sent = await shop.send(offer.command)
    assert sent.requests == offer.requests
    assert pins(shop, *"abcd") == ["worker-1", "worker-1", "worker-1", ""]
    assert [name for name in "abc" if may_stop(sent.effects, name)] == ["a"]
    assert not any(effect.wants_pin for effect in sent.effects)
    assert render(sent.undo.request) == "docker service update --env-rm A a"
    assert not (await shop.plan("docker service update --pin-data c")).changes


async def test_a_new_service_that_is_pinned_has_one_eligible_node(shop):
    prepared = await shop.plan("docker service create --name db --mount src=tables,dst=/data nginx")
    assert not dict(prepared.plan.facts)["nodes"].startswith("1 of")
    assert dict(prepared.pinned.plan.facts)["nodes"].startswith("1 of")


async def test_the_parts_of_a_batch_do_not_write_each_others_services(shop):
    for name in "abc":
        await running(shop, name, "x")
    requests = [parse_line(f"docker service update -d --force {name}") for name in "ab"]
    batch = await prepare_all(shop.harness.changer, requests, expected=())
    assert (await batch.with_pins().execute(Observer.of(lambda _: None))).ok
    assert pins(shop, *"abc") == ["worker-1"] * 3


async def test_a_drain_pins_first(shop):
    await running(shop, "a", "x")
    plan = (await shop.plan("docker node update --availability drain worker-1")).pinned.plan
    assert plan.compiled.writes[-1].parsed.collection == "nodes"
    assert [effect.action for effect in plan.effects if effect.service == "a" and effect.certain] == ["evict"]


async def test_both_kinds_of_service_rollback_keep_the_pin(shop):
    await running(shop, "a", "x", flags="--update-failure-action rollback")
    await running(shop, "b", "y")
    for name in "ab":
        await shop.send(f"docker service update --pin-data --env-add A=1 {name}")
    await shop.send("docker service rollback --pin-data b")
    assert pin_of(shop.world.find("service", "a")["PreviousSpec"])
    assert pins(shop, "b") == ["worker-1"]
    assert not shop.harness.spec("b")["TaskTemplate"]["ContainerSpec"].get("Env")


@pytest.mark.parametrize(
    ("flags", "reason"),
    [
        ("--mount-add src=vy,dst=/y", "the data is on several nodes, worker-1 and worker-2"),
        ("--constraint-add node.role==manager", "the data is on worker-1, but a requires node.role==manager"),
        ("--replicas 2 --replicas-max-per-node 1", "the 2 replicas of a cannot share a node"),
    ],
)
async def test_a_wrong_pin_is_explained_instead(shop, flags, reason):
    await running(shop, "a", "x")
    await running(shop, "b", "y", node="worker-2")
    plan = (await shop.plan(f"docker service update --pin-data {flags} a")).plan
    assert not plan.compiled.pins
    assert reason in " ".join(plan.all_warnings)


async def test_no_node_is_guessed_while_one_does_not_answer(shop):
    # GIVEN a service without task history, and the demo's node that is down
    await shop.send("docker service create --replicas 0 --name a --mount src=vx,dst=/x nginx")
    [error] = await shop.try_plan("docker service scale --pin-data a=1")
    assert "no task shows where the data is" in error.message


async def test_a_stop_offers_the_pin_while_the_node_is_still_known(shop):
    await running(shop, "a", "x")
    prepared = await shop.plan("docker service scale a=0")
    assert "Swarm forgets where a stopped service ran" in " ".join(prepared.plan.all_warnings)
    assert prepared.recommends_pins
    assert [pin.node for pin in prepared.pinned.compiled.pins] == ["worker-1"]


async def test_a_stop_does_not_pin_a_service_away_from_the_data_it_left(shop):
    await running(shop, "a", "x")
    await shop.send("docker node update --label-add dnet-tui.data.vx=2999-01-01T00:00:00Z worker-2")
    prepared = await shop.plan("docker service scale a=0")
    assert prepared.pinned is None
    assert "the data is on several nodes" in " ".join(prepared.plan.all_warnings)


async def test_an_older_volume_blocks_the_pin_until_a_copy_is_chosen(shop):
    # GIVEN an unused volume on the manager that is older than the service's
    add_volume(shop.world, shop.world.hosts["manager-1"], "vx", age=9000)
    await running(shop, "a", "x")
    # WHEN a pin is requested THEN the refusal says how to choose
    [error] = await shop.try_plan("docker service update --pin-data a")
    assert "manager-1 and worker-1; choose a copy with dnet-tui why a." in error.message
    # WHEN the copy in use is accepted THEN the service is pinned to it
    await shop.send("docker node update --label-add dnet-tui.data.vx=2999-01-01T00:00:00Z worker-1")
    await shop.send("docker service update --pin-data a")
    assert pins(shop, "a") == ["worker-1"]


async def test_the_only_visible_copy_of_a_stopped_service_gets_no_pin(shop):
    # GIVEN a copy on the manager, no task history, and the demo's node that is down
    await shop.send("docker volume create vx")
    await shop.send("docker service create --replicas 0 --name a --mount src=vx,dst=/x nginx")
    [error] = await shop.try_plan("docker service scale --pin-data a=1")
    assert "has the newest data" in error.message


async def test_a_service_is_not_started_during_a_restore(shop):
    # GIVEN a service that a restore has stopped
    labels = "-l dnet-tui.held=Restore -l dnet-tui.stopped=1 -l com.docker.stack.namespace=s"
    await shop.send(f"docker service create --replicas 0 --name s_a {labels} nginx")
    # WHEN it is started THEN that is refused, unless the hold is ended by name
    for line in ("docker service scale s_a=1", "docker service update --replicas 1 s_a", "dnet-tui start s"):
        [error] = await shop.try_plan(line)
        assert error.message == "s_a is stopped for another operation (Restore)"
    assert (await shop.plan("docker service update --replicas 1 --label-rm dnet-tui.held s_a")).changes


@pytest.mark.parametrize("line", ["create --name b --mount {} nginx", "update --mount-add {} a"])
async def test_a_new_path_on_a_network_mount_needs_no_pin(shop, monkeypatch, line):
    # GIVEN nodes that report a network mount when asked about the path
    cluster = shop.harness.changer.cluster

    async def read_storage(nodes, *, paths, connects):
        cluster._store.snapshot = replace(cluster.snapshot, network_mounts=dict.fromkeys(nodes, tuple(paths)))

    await shop.send("docker service create --name a nginx")
    monkeypatch.setattr(cluster, "read_storage", read_storage)
    prepared = await shop.plan(f"docker service {line.format('type=bind,src=/nas/x,dst=/x')}")
    assert not any(effect.wants_pin for effect in prepared.plan.effects)


async def test_a_pin_that_joins_two_writers_is_not_preselected(shop):
    await running(shop, "a", "x")
    assert (await shop.plan("docker service update --force a")).recommends_pins
    for flags in ("--force --update-order start-first", "--replicas 2"):
        assert not (await shop.plan(f"docker service update {flags} a")).recommends_pins


@needs_compose
async def test_a_new_stack_gets_a_node_that_fits_all_users_of_a_volume(shop):
    placed = {"deploy": {"placement": {"constraints": ["node.hostname==worker-2"]}}}
    shop.write({"a": {"volumes": ["vx:/x:ro"]}, "b": {"volumes": ["vx:/x"], **placed}, "c": {}}, volumes={"vx": {}})
    plan = await shop.send(PIN)
    assert pins(shop, "s_a", "s_b", "s_c") == ["worker-2", "", ""]
    assert "constraints: [node.hostname==worker-2]" in dict(plan.facts)["pin"]
    assert not (await shop.plan()).changes
    assert not (await shop.plan(PIN)).changes


@needs_compose
async def test_neither_the_file_nor_a_revision_returns_a_moved_service(shop):
    # GIVEN a service that was moved from the node in its file
    placed = {"deploy": {"placement": {"constraints": ["node.hostname == worker-1"]}}}
    shop.write({"a": {"volumes": ["vx:/x"], **placed}}, volumes={"vx": {}})
    await shop.send()
    snapshot, service = (await shop.plan()).snapshot, shop.world.find("service", "s_a")
    node = next(node for node in snapshot.nodes.values() if node.name == "worker-2")
    service["Spec"] = pinned(service["Spec"], node, snapshot)
    shop.world.changed("service", service)
    assert (await shop.state()).drift == ()
    shop.write({"a": {"volumes": ["vx:/x"], "user": "1", **placed}}, volumes={"vx": {}})
    for line in ("dnet-tui deploy", "dnet-tui rollback s 1"):
        # WHEN it is changed THEN it stays, and the plan says so
        assert "s_a stays pinned" in " ".join((await shop.send(line)).all_warnings)
        assert constraints_of(shop.harness.spec("s_a")) == ["node.hostname==worker-2"]
    # WHEN the pin is removed THEN a revision does not bring it back
    await shop.send("docker service update --constraint-rm node.hostname==worker-2 s_a")
    await shop.send("dnet-tui rollback s 2")
    assert constraints_of(shop.harness.spec("s_a")) == []


@pytest.mark.parametrize("command", ["node update --label-add db=1 worker-2", "service update a"])
async def test_a_label_that_only_one_node_has_is_no_pin(shop, command):
    await shop.send("docker node update --label-add db=1 worker-1")
    await running(shop, "a", "x", flags="--constraint node.labels.db==1")
    await shop.send(f"dnet-tui do --pin-data -- docker {command}")
    assert pins(shop, "a") == ["worker-1"]


async def test_a_demotion_offers_the_pin(shop):
    await running(shop, "a", "x", flags="--constraint node.role==worker")
    manager = next(
        node for node in shop.world.nodes.values() if node.get("ManagerStatus", {"Leader": 1}).get("Leader") is None
    )
    offer = (await shop.plan(f"docker node demote {manager['ID']}")).pinned
    assert ("a", "worker-1") in [(pin.service, pin.node) for pin in offer.compiled.pins]
