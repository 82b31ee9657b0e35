"""``stop`` on a node that cannot be reached, where a swarm service guards the volumes."""

from __future__ import annotations

import asyncio
import time
from dataclasses import replace

import pytest
from msgspec import structs

from backends.change.guarding import placing as guards
from backends.change.guarding.planning import being_stopped
from backends.change.line import parse_line
from backends.change.network_survey import survey
from backends.change.run.locks import StackLock
from backends.change.stack.export import compose_file
from backends.change.stack.revisions import read_stack
from backends.change.steps import Recorder
from backends.model import STACK_LABEL, STOPPED_LABEL, Kind, Node, Task
from backends.model.guard import GUARD_PREFIX, GUARD_SERVICE_LABEL, GuardService, as_guard
from backends.model.spec import image_of
from backends.nodes.relay.planning import held_images
from backends.nodes.volumes import guard_service
from backends.state.data.stores import store
from backends.state.findings import findings
from backends.util.errors import Unreachable
from tests.applying import apply
from tests.fast_forward import CLOCK
from tests.needs import needs_compose
from tests.unit.backends.change import small_swarm
from tests.unit.backends.change.small_swarm import HOME, OLD, OTHER, TABLES
from tests.unit.backends.change.test_holding_guards import guarded

IN_STACK = f"--label {STACK_LABEL}=shop"
AT_HOME = f"--constraint node.hostname=={HOME}"
unreached = small_swarm.swarm


@pytest.fixture
async def swarm(unreached, monkeypatch):
    """``shop_db`` is constrained to ``HOME``. No node can be reached until ``swarm.has_access`` is set."""

    async def engine(cluster, node_id, engine=guards.engine_in_time):
        if not unreached.has_access:
            raise Unreachable("No key.")
        return await engine(cluster, node_id)

    unreached.has_access = False
    for module in ("guarding.placing", "guarding.hooks", "run.planner"):
        monkeypatch.setattr(f"backends.change.{module}.engine_in_time", engine)
    unreached.write(OLD, age=60)
    await unreached.create("shop_db", f"{IN_STACK} {TABLES} {AT_HOME}")
    unreached.prefers = HOME
    return unreached


def own(swarm, kind="service"):
    return [each for each in swarm.world.table(kind).values() if each["Spec"]["Name"].startswith(GUARD_PREFIX)]


def holders(swarm):
    """Returns the volumes of the guard services' running containers on ``HOME``."""
    containers = swarm.world.hosts[HOME].containers.values()
    running = (each for each in containers if each["State"]["Running"])
    return sorted(each["Mounts"][0]["Name"] for each in running if GUARD_SERVICE_LABEL in each["Config"]["Labels"])


def free(swarm):
    swarm.edit("shop_db", lambda spec: spec["TaskTemplate"].update(Placement={}))


async def remove_volume(swarm, node, name):
    request = replace(parse_line(f"docker volume rm {name}"), node=node)
    changer = await swarm.changer.for_request(request)
    result = await apply(changer, await changer.prepare(request, expected=()), override=True)
    assert result.ok, result.text


def compose(swarm):
    file = swarm.folder / "compose.yaml"
    file.write_text(
        "services: {db: {image: nginx, volumes: ['tables:/db'], deploy: {update_config: {monitor: 10ms},\n"
        f"  placement: {{constraints: [node.hostname=={HOME}]}}}}}}}}\n"
        "volumes: {tables: {external: true}}"
    )
    return file


async def test_the_guard_runs_before_the_service_stops(swarm, monkeypatch):
    seen, rollouts = [], swarm.server.scene.rollouts

    def update(*args, update=rollouts.update, **options):
        seen.append(holders(swarm))
        return update(*args, **options)

    monkeypatch.setattr(rollouts, "update", update)
    assert "A prune" not in " ".join((await swarm.plan("stop shop")).plan.all_warnings)
    assert not (await swarm.do("stop shop")).outcome.warnings
    assert seen == [["tables"]]


async def test_a_node_that_can_be_reached_gets_no_service(swarm):
    swarm.has_access = True
    await swarm.do("stop shop")
    assert (guarded(swarm), own(swarm)) == ([(HOME, "tables")], [])


@needs_compose
async def test_the_guard_is_no_member_of_its_stack(swarm):
    await swarm.do("stop shop")
    await swarm.until_tasks_are_seen()
    snapshot, engine = swarm.cluster.snapshot, swarm.cluster.engine

    assert [service.name for service in snapshot.services.values()] == ["shop_db"]
    assert not any(task.is_active for task in snapshot.tasks.values())
    assert [service.name for service in (await survey(swarm.cluster)).snapshot.services.values()] == ["shop_db"]
    assert list((await read_stack(engine, "shop")).services) == ["shop_db"]
    assert GUARD_PREFIX not in (await compose_file(Recorder(engine), "shop")).text
    deploy = await swarm.plan(f"docker stack deploy --prune -c {compose(swarm)} shop")
    assert not [step for step in deploy.compiled.writes if step.method == "DELETE"]
    name = own(swarm)[0]["Spec"]["Name"]
    assert "guards the volume tables" in (await swarm.plan(f"docker service rm {name}")).plan.errors[0].message


@pytest.mark.parametrize(
    "end",
    [
        "start shop",
        pytest.param("deploy -c {} shop", marks=needs_compose),
        "docker service scale shop_db=1",
        "docker service rm shop_db",
        "docker stack rm shop",
    ],
)
async def test_the_guard_ends_when_the_service_starts_or_is_removed(swarm, end):
    await swarm.do("stop shop")
    await swarm.do(end.format(compose(swarm)))
    assert (own(swarm), own(swarm, "config")) == ([], [])


async def test_a_detached_start_keeps_the_guard_until_the_task_has_its_container(swarm, monkeypatch):
    seen = []

    async def remove(*args, remove=guard_service.remove):
        seen.extend(bool(swarm.world.container_of(task)) for task in swarm.tasks("shop_db"))
        await remove(*args)

    await swarm.do("stop shop")
    monkeypatch.setattr(guard_service, "remove", remove)
    await swarm.do("docker service scale -d shop_db=1")
    assert seen == [True]


@pytest.mark.parametrize("line", ["docker service update --label-add a=b shop_db", "restart shop", "restart blog"])
async def test_the_guard_stays_while_the_service_is_stopped(swarm, line):
    await swarm.create("blog_web", f"--label {STACK_LABEL}=blog")
    await swarm.do("stop shop")
    await swarm.create("shop_web", IN_STACK)
    await swarm.do(line)
    assert holders(swarm) == ["tables"]


@pytest.mark.parametrize(("stack", "stays"), [("shop", False), ("blog", True)])
async def test_a_guard_that_the_docker_cli_has_left_ends_with_the_next_change_of_its_stack(swarm, stack, stays):
    await swarm.do("stop shop")
    swarm.remove("shop_db")
    await swarm.create("web", f"--label {STACK_LABEL}={stack}")
    await swarm.do(f"restart {stack}")
    assert bool(own(swarm)) is stays


async def test_a_second_stop_reuses_the_guard(swarm):
    await swarm.do("stop shop")
    swarm.scale("shop_db", 1)
    assert not (await swarm.do("stop shop")).outcome.warnings
    assert holders(swarm) == ["tables"]


async def test_a_shared_config_stays_for_the_other_guard(swarm):
    await swarm.create("shop_queue", f"{IN_STACK} --mount src=mail,dst=/mail {AT_HOME}")
    await swarm.do("stop shop")
    assert holders(swarm) == ["mail", "tables"]
    await swarm.do("docker service rm shop_queue")
    assert (holders(swarm), len(own(swarm, "config"))) == (["tables"], 1)


async def test_a_stop_that_is_refused_leaves_no_guard(swarm):
    prepared = await swarm.plan("stop shop")
    swarm.scale("shop_db", 2)
    assert not (await swarm.run(prepared)).ok
    assert (own(swarm), own(swarm, "config")) == ([], [])


async def test_a_guard_that_fails_is_removed_with_a_warning(swarm):
    swarm.world.failing.append(("nginx", 1, "broken"))
    (warning,) = (await swarm.do("stop shop")).outcome.warnings
    assert warning.startswith(f"A prune on {HOME} could delete tables meanwhile: its guard did not start")
    assert (own(swarm), own(swarm, "config"), swarm.replicas("shop_db")) == ([], [], 0)


async def test_a_plugin_s_volume_gets_neither_a_guard_nor_a_warning(swarm):
    swarm.world.failing.append(("nginx", 1, "driver 'ebs' already has volume 'tables': volume name must be unique"))
    assert not (await swarm.do("stop shop")).outcome.warnings
    assert not own(swarm)


async def test_a_guard_that_is_slow_stays_with_a_warning(swarm, monkeypatch):
    prepared = await swarm.plan("stop shop")
    monkeypatch.setattr(guard_service, "START_TIMEOUT", 0)
    swarm.set_node(HOME, Availability="pause")
    (warning,) = (await swarm.run(prepared)).outcome.warnings
    assert "has not started yet" in warning
    assert own(swarm)


async def test_a_paused_node_takes_no_guard_so_the_plan_warns(swarm):
    swarm.set_node(HOME, Availability="pause")
    prepared = await swarm.plan("stop shop")
    assert f"A prune on {HOME} could delete tables" in " ".join(prepared.plan.all_warnings)
    assert (await swarm.do(prepared)).outcome.warnings
    assert not own(swarm)


@pytest.mark.parametrize("change", [{"state": "down"}, {"os": "windows"}, {"architecture": "s390x"}])
def test_some_nodes_cannot_run_a_guard(change):
    node = Node(id="a", state="ready", availability="active", os="linux", architecture="x86_64")
    assert guard_service.can_run(node)
    assert not guard_service.can_run(structs.replace(node, **change))


async def test_a_drain_replaces_the_guard_service_until_it_runs_again(swarm, monkeypatch):
    seen = []

    async def remove(*args, remove=guards.remove_containers):
        seen.append(holders(swarm))
        return await remove(*args)

    await swarm.do("stop shop")
    swarm.has_access = True
    prepared = await swarm.plan(f"drain {HOME}")
    assert dict(prepared.plan.facts)["guards"].startswith("the volume tables against a prune")
    await swarm.do(prepared)
    assert (holders(swarm), guarded(swarm)) == ([], [(HOME, "tables")])

    monkeypatch.setattr(guards, "remove_containers", remove)
    await swarm.do(f"activate {HOME}")

    assert (seen, guarded(swarm)) == ([["tables"]], [])


async def test_a_move_ends_the_guard_of_the_old_copy(swarm):
    await swarm.do("stop shop")
    swarm.has_access = True
    free(swarm)
    await swarm.do(f"move shop_db {OTHER}")
    assert (own(swarm), guarded(swarm)) == ([], [(OTHER, "tables")])


async def test_a_backup_leaves_the_guard(swarm):
    await swarm.do("stop shop")
    swarm.has_access = True
    await swarm.do(f"backup tables {swarm.folder}/db.tar")
    assert holders(swarm) == ["tables"]


async def test_the_guard_is_not_in_the_way_of_a_volume_s_removal(swarm):
    await swarm.do("stop shop")
    swarm.has_access = True
    await remove_volume(swarm, HOME, "tables")
    assert not own(swarm)


@pytest.mark.parametrize("has_access", [False, True])
async def test_a_stop_that_comes_second_leaves_the_guard_of_the_first(swarm, has_access):
    swarm.has_access = has_access
    second = await swarm.plan("stop shop")
    await swarm.do("stop shop")
    swarm.edit("shop_db", lambda spec: spec["Labels"].update({STOPPED_LABEL: "2"}))
    assert not (await swarm.run(second)).ok
    assert len(own(swarm) + guarded(swarm)) == 1


async def test_a_stop_touches_no_guard_while_another_session_has_the_lock(swarm, monkeypatch):
    prepared, lock = await swarm.plan("stop shop"), StackLock(swarm.cluster.engine, "shop")
    await lock.acquire()
    (service,), node_id = swarm.cluster.snapshot.services.values(), swarm.world.find("node", HOME)["ID"]
    await guard_service.place(swarm.cluster.engine, service, swarm.cluster.snapshot.nodes[node_id], "tables", None)
    result = await swarm.run(prepared)
    await lock.release()
    assert not result.ok
    assert holders(swarm) == ["tables"]


@pytest.mark.parametrize("has_access", [False, True])
async def test_a_service_that_does_not_start_keeps_its_guard(swarm, monkeypatch, has_access):
    swarm.has_access = has_access
    await swarm.do("stop shop")
    monkeypatch.setattr("backends.change.guarding.hooks._START_TIMEOUT", 0.0)
    result = await swarm.do("docker service update -d --replicas 1 --constraint-add node.labels.a==b shop_db")
    assert "Any guards against a prune stay" in result.outcome.warnings[-1]
    assert len(own(swarm) + guarded(swarm)) == 1


@needs_compose
async def test_the_guard_of_a_service_that_the_docker_cli_has_started_ends_with_a_change_of_its_stack(swarm):
    await swarm.do(f"deploy -c {compose(swarm)} shop")
    before = swarm.spec("shop_db")
    await swarm.do("stop shop")
    swarm.edit("shop_db", lambda spec: spec.update(before))
    assert own(swarm)
    await swarm.do(f"deploy -c {compose(swarm)} shop")
    assert not own(swarm)


async def test_an_update_of_a_service_that_was_scaled_up_by_hand_places_no_guard(swarm, monkeypatch):
    await swarm.do("stop shop")
    swarm.scale("shop_db", 1)
    monkeypatch.delattr(guard_service, "place")
    await swarm.do("docker service update --label-add a=b shop_db")
    assert not own(swarm)


async def test_the_container_of_a_drain_stays_if_the_guard_service_does_not_return(swarm):
    await swarm.do("stop shop")
    swarm.has_access = True
    await swarm.do(f"drain {HOME}")
    swarm.world.failing.append(("nginx", 1, "broken"))
    await swarm.do(f"activate {HOME}")
    assert guarded(swarm) == [(HOME, "tables")]


async def test_a_service_that_is_refused_leaves_no_config(swarm):
    swarm.server.faults.set("/services/create", "error", 1, "forbidden")
    assert "forbidden" in (await swarm.do("stop shop")).outcome.warnings[0].lower()
    assert not own(swarm, "config")


async def test_a_guard_that_cannot_be_removed_is_named(swarm):
    await swarm.do("stop shop")
    (guard,) = own(swarm)
    prepared = await swarm.plan("start shop")
    swarm.server.faults.set(f"/services/{guard['ID']}", "error", 9, "forbidden")
    assert f"docker service rm {guard['Spec']['Name']}" in (await swarm.do(prepared)).outcome.warnings[0]


async def test_the_removal_of_the_stack_names_its_guards_in_one_row(swarm):
    await swarm.do("stop shop")
    prepared = await swarm.plan("docker stack rm shop")
    assert dict(prepared.plan.facts)["guards"] == "removed with the stack, so a prune can delete tables"
    assert [effect.name for effect in prepared.compiled.effects if effect.action == "remove"] == ["shop_db"]


@pytest.mark.parametrize("has_access", [False, True])
async def test_a_service_that_starts_on_another_node_keeps_the_guard_until_it_returns(swarm, monkeypatch, has_access):
    async def read_nothing(*_, **__):
        pass

    swarm.has_access = has_access
    if not has_access:
        monkeypatch.setattr(swarm.cluster, "read_storage", read_nothing)
    await swarm.do("stop shop")
    free(swarm)
    swarm.prefers = OTHER

    result = await swarm.run("start shop")

    assert not result.ok
    assert f"its data in volume tables behind on {HOME}" in result.text
    assert len(own(swarm) + guarded(swarm)) == 1
    await swarm.do(f"docker service update --constraint-add node.hostname=={HOME} shop_db")
    assert own(swarm) + guarded(swarm) == []


async def test_the_guard_tells_a_start_where_to_pin(swarm):
    await swarm.do("stop shop")
    free(swarm)
    swarm.prefers = OTHER
    await swarm.do("start --pin-data shop")
    assert swarm.nodes("shop_db") == [HOME]


def constrain(swarm, node):
    swarm.edit(
        "shop_db", lambda spec: spec["TaskTemplate"].update(Placement={"Constraints": [f"node.hostname=={node}"]})
    )


def run_for(swarm, seconds):
    swarm.world.schedule.advance(seconds)
    CLOCK.ahead += seconds


async def settled(swarm):
    """Returns a snapshot that agrees with the swarm, which may still be completing an update or deleting old tasks."""
    async with asyncio.timeout(60):
        while True:
            listed = await swarm.cluster.engine.list(Kind.SERVICE)
            guards = {each.id: as_guard(each) for each in listed if each.name.startswith(GUARD_PREFIX)}
            (db,) = (each for each in listed if each.name == "shop_db")
            tasks = {task["ID"]: task["Version"]["Index"] for task in swarm.tasks("shop_db")}
            snapshot = swarm.cluster.snapshot
            has_services = dict(snapshot.guard_services) == guards and snapshot.services[db.id].version == db.version
            if has_services and {id: task.version for id, task in snapshot.tasks.items()} == tasks:
                return snapshot
            await asyncio.sleep(0.02)


async def current_copies(swarm):
    snapshot = await settled(swarm)
    return [snapshot.node_name(id) for id in store(snapshot, "tables").current]


@pytest.mark.parametrize("was_guarded", [False, True])
async def test_the_guard_of_a_copy_left_behind_does_not_make_it_the_newest(swarm, monkeypatch, was_guarded):
    async def place(manager, owner, node, *args, place=guard_service.place, **options):
        await asyncio.sleep(1 if node.name == HOME else 0)
        await place(manager, owner, node, *args, **options)

    # GIVEN a service that has left its first copy, perhaps after a stop whose guards the docker CLI did not remove
    constrain(swarm, OTHER)
    run_for(swarm, 20)
    if was_guarded:
        running = swarm.spec("shop_db")
        await swarm.do("stop shop")
        swarm.edit("shop_db", lambda spec: spec.update(running))
    # WHEN it is stopped, and the first copy gets its guard last
    monkeypatch.setattr(guard_service, "place", place)
    await swarm.do("stop shop")
    # THEN the second copy is still the one that was written last
    assert len(own(swarm)) == 2
    assert await current_copies(swarm) == [OTHER]


async def test_a_guard_that_is_used_again_tells_of_the_later_run(swarm):
    # GIVEN a guard on HOME, and a later one on OTHER
    for node in (HOME, OTHER):
        running = swarm.spec("shop_db")
        constrain(swarm, node)
        run_for(swarm, 20)
        await swarm.do("stop shop")
        swarm.edit("shop_db", lambda spec, running=running: spec.update(running))
    # WHEN the service is stopped after a run on HOME THEN that copy is the one that was written last
    run_for(swarm, 20)
    assert swarm.nodes("shop_db") == [HOME]
    await swarm.do("stop shop")
    assert await current_copies(swarm) == [HOME]


async def test_a_guard_that_could_drive_a_running_service_away_is_a_finding(swarm):
    async def messages(later):
        found = findings(await settled(swarm), time.time() + later)
        return [each.message for each in found if GUARD_PREFIX in each.message]

    running = swarm.spec("shop_db")
    await swarm.do("stop shop")
    assert not await messages(600)
    # WHEN the docker CLI starts it THEN its guard does no harm while it is constrained
    swarm.edit("shop_db", lambda spec: spec.update(running))
    assert not await messages(600)
    # WHEN it may run elsewhere THEN the guard is reported, once no stop or start can be about to remove it
    free(swarm)
    assert not await messages(0)
    (message,) = await messages(600)
    assert message.endswith(f"run docker service rm {own(swarm)[0]['Spec']['Name']}")
    # WHEN it has left THEN the guard is needed
    constrain(swarm, OTHER)
    free(swarm)
    assert not await messages(600)


async def test_the_relay_service_can_use_the_image_of_a_guard(swarm):
    await swarm.do("stop shop")
    assert held_images(swarm.cluster.snapshot) == {
        swarm.world.find("node", HOME)["ID"]: image_of(swarm.spec("shop_db"))
    }


async def test_a_service_that_has_no_running_task_gets_a_guard_too(swarm):
    swarm.edit("shop_db", lambda spec: spec["TaskTemplate"].update(Placement={"Constraints": ["node.labels.a==b"]}))
    assert not swarm.nodes("shop_db")
    await swarm.do("stop shop")
    assert holders(swarm) == ["tables"]


@pytest.mark.parametrize("mount", ["src=mail,dst=/mail", "type=bind,src=/srv/mail,dst=/mail"])
async def test_no_guard_service_drives_a_free_service_away_from_its_data(swarm, mount):
    swarm.write(OLD, name="/srv/mail")
    await swarm.create("shop_queue", f"{IN_STACK} --mount {mount}")
    prepared = await swarm.plan("stop shop")
    (warning,) = (text for text in prepared.plan.all_warnings if text.startswith(f"A prune on {HOME}"))
    assert "--pin-data" in warning
    assert "guards" not in dict(prepared.plan.facts)
    assert (await swarm.do(prepared)).outcome.warnings
    assert not own(swarm)


@pytest.mark.parametrize(
    ("flags", "volumes"),
    [("", ["tables"]), ("--mode global --mount src=mail,dst=/mail", ["mail", "tables"])],
    ids=["no data", "global"],
)
async def test_a_service_that_cannot_lose_its_data_prevents_no_guard(swarm, flags, volumes):
    await swarm.create("shop_queue", f"{IN_STACK} {flags}")
    await swarm.do("stop shop")
    assert holders(swarm) == volumes


async def test_a_pin_allows_a_guard_service_and_the_plan_says_what_drops_it(swarm):
    free(swarm)
    prepared = await swarm.plan("stop --pin-data shop")
    row = dict(prepared.plan.facts)["guards"]
    assert "tables with an idle service" in row
    assert "A plain docker stack deploy drops pins" in row
    assert not (await swarm.do(prepared)).outcome.warnings
    assert holders(swarm) == ["tables"]
    assert dict((await swarm.plan("start shop")).plan.facts)["guards"] == "removed from tables, once in use again"


@pytest.mark.parametrize(("availability", "warns"), [("drain", True), ("pause", False)])
async def test_a_plain_drain_warns_of_the_guard_that_it_stops(swarm, availability, warns):
    await swarm.do("stop shop")
    prepared = await swarm.plan(f"docker node update --availability {availability} {HOME}")
    assert (f"A prune on {HOME} could delete tables" in " ".join(prepared.plan.all_warnings)) is warns


async def test_a_stop_that_is_cancelled_before_its_first_write_leaves_no_guard(swarm, monkeypatch):
    async def interrupt(*_):
        stopping.cancel()
        await asyncio.Event().wait()

    monkeypatch.setattr(guard_service, "wait_for_start", interrupt)
    stopping = asyncio.ensure_future(swarm.changer.submit(await swarm.plan("stop shop")))
    await asyncio.wait([stopping])
    assert (own(swarm), own(swarm, "config"), swarm.replicas("shop_db")) == ([], [], 1)


async def test_an_activation_lets_the_feed_catch_up_before_it_connects_to_the_node(swarm, monkeypatch):
    async def through_relay(cluster, node_id, engine=guards.engine_in_time):
        if cluster.snapshot.nodes[node_id].availability == "drain":
            raise Unreachable("The node is drained.")
        return await engine(cluster, node_id)

    swarm.has_access = True
    await swarm.do(f"drain --local-data wait {HOME}")
    swarm.remove("shop_db")
    prepared = await swarm.plan(f"activate {HOME}")
    monkeypatch.setattr(guards, "engine_in_time", through_relay)
    monkeypatch.setattr("backends.state.feed.schedule.DEBOUNCE", 0.5)
    await swarm.do(prepared)
    assert not guarded(swarm)


async def test_a_guard_can_neither_write_nor_hold_a_plugin_s_volume(swarm):
    await swarm.do("stop shop")
    (mount,) = own(swarm)[0]["Spec"]["TaskTemplate"]["ContainerSpec"]["Mounts"]
    assert mount["ReadOnly"]
    assert mount["VolumeOptions"]["DriverConfig"] == {"Name": "local"}


async def test_an_earlier_failure_of_a_guard_is_not_taken_for_a_new_one(swarm, monkeypatch):
    failed = Task(id="old", state="failed")
    listings = iter([[failed], [failed], [failed, Task(id="new", state="running", desired_state="running")]])

    async def tasks_of(*_):
        return next(listings)

    monkeypatch.setattr(guard_service, "tasks_of", tasks_of)
    assert (await guard_service.wait_for_start(swarm.cluster.engine, GuardService(id="guard"))).id == "new"


@pytest.mark.parametrize(("node", "volume"), [(HOME, "spare"), (OTHER, "tables")])
async def test_the_removal_of_another_volume_leaves_the_guard(swarm, node, volume):
    swarm.write(OLD, node, volume)
    await swarm.do("stop shop")
    swarm.has_access = True
    await remove_volume(swarm, node, volume)
    assert own(swarm)


@pytest.mark.parametrize("is_stopped", [True, False])
async def test_a_procedure_ends_only_the_guards_of_the_services_that_it_has_started_or_moved(swarm, is_stopped):
    await swarm.do("stop shop")
    swarm.has_access = True
    swarm.scale("shop_db", 0 if is_stopped else 1)
    written = [swarm.world.find("service", "shop_db")["ID"]] if is_stopped else []
    await guards.hand_over(swarm.cluster, "record", [swarm.world.find("node", HOME)["ID"]], written)
    assert own(swarm)


async def test_a_guard_stays_if_the_tasks_of_its_service_cannot_be_read(swarm, monkeypatch):
    async def fail(*_):
        raise Unreachable("The manager is gone.")

    await swarm.do("stop shop")
    monkeypatch.setattr("backends.change.guarding.hooks.fetch_service_tasks", fail)
    await swarm.do("start shop")
    assert own(swarm)


async def test_an_update_of_a_stopped_service_plans_no_second_guard(swarm):
    await swarm.do("stop shop")
    prepared = await swarm.plan("docker service update --label-add a=b shop_db")
    assert not being_stopped(prepared.compiled, prepared.snapshot)


async def test_an_old_copy_gets_no_guard(swarm):
    for node in (OTHER, HOME):
        placement = {"Constraints": [f"node.hostname=={node}"]}
        swarm.edit("shop_db", lambda spec, placement=placement: spec["TaskTemplate"].update(Placement=placement))
    prepared = await swarm.plan("stop shop")
    (volumes,) = being_stopped(prepared.compiled, prepared.snapshot).values()
    assert [*map(prepared.snapshot.node_name, volumes)] == [HOME]
