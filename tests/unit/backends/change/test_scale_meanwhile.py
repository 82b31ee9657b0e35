"""Someone scales a service up while a temporary constraint keeps it with its data. No second writer joins it there."""

from __future__ import annotations

import copy

import pytest

from backends.change.maintenance.stalling import keeps_slots
from backends.change.overrides.applying import confined, held, starting
from backends.change.overrides.interference import harm, is_overwritten, overlaps, reimposed
from backends.change.overrides.override import released, temporary_limit
from backends.change.service.pinning import with_constraints
from backends.change.service.stopping import stopped
from backends.model import MountSpec, Node, Service, Snapshot, Task
from tests.unit.backends.change import small_swarm
from tests.unit.backends.change.small_swarm import HOME, OLD, OTHER, TABLES

swarm = small_swarm.swarm
DRAIN, ACTIVATE = f"drain --local-data wait {HOME}", f"activate {HOME}"
NODES = [Node(id=id, hostname=id) for id in "abc"]
OWN = {"Name": "db", "Labels": {}, "Mode": {"Replicated": {"Replicas": 1}}, "TaskTemplate": {"Placement": {}}}


def placement(spec):
    return spec["TaskTemplate"]["Placement"]


def with_replicas(spec, count):
    return spec | {"Mode": {"Replicated": {"Replicas": count}}}


def count_writers(swarm):
    """Returns a list that gets the number of tasks of ``db`` on ``HOME`` after each step."""
    counts = []

    def count():
        tasks = [task for task in swarm.tasks() if task["DesiredState"] == "running" and task.get("NodeID")]
        counts.append(sum(swarm.world.host_of(task["NodeID"]).name == HOME for task in tasks))

    swarm.when(count, None)
    return counts


@pytest.mark.parametrize(("homes", "count", "limit"), [("a", 1, 1), ("a", 3, 3), ("aab", 3, 2), ("ab", 1, 1)])
def test_a_starting_service_has_room_for_its_own_replicas_only(homes, count, limit):
    spec = starting(OWN, "Backup", homes, NODES, count)
    assert placement(spec)["MaxReplicas"] == limit
    assert released(spec) == with_replicas(OWN, count)


@pytest.mark.parametrize(
    ("own", "count", "limit"),
    [({"MaxReplicas": 4}, 1, 1), ({"MaxReplicas": 1}, 2, 1), ({"Constraints": ["node.hostname==a"]}, 1, None)],
)
def test_the_limit_or_pin_of_the_service_itself_is_respected_and_restored(own, count, limit):
    spec = starting(OWN | {"TaskTemplate": {"Placement": own}}, "Backup", "a", NODES, count)
    assert placement(spec).get("MaxReplicas") == limit
    assert placement(released(spec)) == own


def test_a_pinned_service_may_be_scaled_while_it_starts():
    ours = starting(with_constraints(OWN, ["node.hostname==a"]), "Backup", "a", NODES, 1)
    assert not is_overwritten(ours, with_replicas(ours, 2), NODES)


def test_a_deploy_with_more_replicas_gets_the_count_and_the_limit_back():
    ours = starting(OWN, "Backup", "a", NODES, 1)
    assert reimposed(ours, with_replicas(copy.deepcopy(OWN), 2), NODES) == ours


def test_only_a_limit_that_a_drain_has_set_is_temporary():
    own = OWN | {"TaskTemplate": {"Placement": {"MaxReplicas": 2}}}
    assert (temporary_limit(confined(own, "a", "abc", 1)), temporary_limit(confined(own, (), ()))) == (1, 0)


@pytest.mark.parametrize(("is_stopped", "node", "count"), [(True, "b", 1), (True, "", 0), (False, "b", 0)])
def test_a_stopping_task_overlaps_only_with_one_that_was_started_against_the_hold(is_stopped, node, count):
    mount = {"Type": "bind", "Source": "/srv/db", "Target": "/db"}
    ours = held(OWN | {"TaskTemplate": {"ContainerSpec": {"Mounts": [mount]}}}, "Backup", "a", NODES)
    old = Task(id="old", node_id="a", state="running", desired_state="remove")
    new = Task(id="new", node_id=node, state="pending", desired_state="running")
    snapshot = Snapshot(nodes={each.id: each for each in NODES})
    assert len([*overlaps(stopped(ours) if is_stopped else ours, [old, new], snapshot)]) == count


def test_a_service_without_data_is_not_said_to_have_written_on_the_wrong_node():
    stray = Task(id="new", node_id="b", state="running", desired_state="running")
    snapshot = Snapshot(nodes={node.id: node for node in NODES})
    text = harm(held(OWN, "Backup", "a", NODES), OWN, [stray], snapshot)
    assert text.endswith("Swarm sent it to b too early. Its placement was set back.")


@pytest.mark.parametrize(
    ("source", "placed", "pending", "count", "keeps"),
    [
        ("data", [2], [2], 1, True),
        ("data{{.Task.Slot}}", [2], [2], 1, False),
        ("data{{.Task.Slot}}", [], [2], 1, False),
        ("data{{.Task.Slot}}", [1], [1, 2], 1, True),
        ("data{{.Task.Slot}}", [2], [1, 2], 1, False),
        ("data{{.Task.Slot}}", [2], [], 1, False),
    ],
)
def test_scaling_keeps_only_the_lowest_slots(source, placed, pending, count, keeps):
    service = Service(id="db", mounts=(MountSpec(type="volume", source=source, target="/db"),))
    history = [Task(id="old", slot=slot, node_id="a", state="failed", desired_state="shutdown") for slot in placed]
    waiting = [Task(id="new", slot=slot, state="pending", desired_state="running") for slot in pending]
    assert keeps_slots(service, history + waiting, count) is keeps


async def test_a_scale_up_while_a_backup_starts_the_service_is_set_back(swarm):
    await swarm.create_db()
    before, writers = copy.deepcopy(swarm.spec()), count_writers(swarm)
    swarm.when(lambda: "starting db" in swarm.steps and swarm.replicas() == 1, lambda: swarm.scale("db", 2))

    result = await swarm.do(f"backup db {swarm.folder}/db.tar")

    assert "db was scaled to 2 meanwhile, but starts with 1. Scale it again." in result.outcome.warnings
    assert (max(writers), swarm.nodes()) == (1, [HOME])
    assert swarm.spec() == before


async def test_a_recovery_says_that_it_sets_a_scale_up_back(swarm):
    await swarm.create_db()
    await swarm.kill(f"backup db {swarm.folder}/db.tar", lambda: "starting db" in swarm.steps and swarm.replicas() == 1)
    swarm.scale("db", 2)
    swarm.when("starting db", swarm.expire_waits)
    swarm.when(lambda: swarm.replicas() == 0, swarm.restore_waits)

    result = await swarm.recover(undo=True)

    assert any(text.endswith("Scale it again.") for text in result.outcome.warnings)
    assert swarm.nodes() == [HOME]


async def test_a_deploy_with_more_replicas_does_not_restart_the_one_that_has_started(swarm):
    def deploy():
        swarm.settle()
        started.extend(swarm.tasks())
        swarm.set_node(OTHER, Availability="pause")
        swarm.edit("db", lambda spec: spec.update(with_replicas(before, 2)))

    await swarm.create_db()
    before, started = copy.deepcopy(swarm.spec()), []
    swarm.when(lambda: "starting db" in swarm.steps and swarm.replicas() == 1, deploy)

    result = await swarm.run(f"backup db {swarm.folder}/db.tar")

    assert f"{HOME}, beside another" in result.text
    assert any(text.endswith("Scale it again.") for text in result.outcome.warnings)
    assert [task for task in swarm.tasks() if task["DesiredState"] == "running"] == started


async def test_a_replica_that_is_added_to_a_waiting_service_starts_after_its_release(swarm):
    await swarm.create_db()
    before = copy.deepcopy(swarm.spec())
    await swarm.do(DRAIN)
    swarm.scale("db", 2)
    writers, counts = count_writers(swarm), []
    swarm.when(lambda: counts.append((swarm.availability(), swarm.replicas())), None)

    await swarm.do(ACTIVATE)

    # THEN the first replica has no rival for its place
    assert [*dict.fromkeys(counts)] == [("drain", 2), ("drain", 0), ("active", 0), ("active", 1), ("active", 2)]
    assert (max(writers), swarm.nodes()) == (1, [HOME, OTHER])
    assert swarm.spec() == with_replicas(before, 2)


@pytest.mark.parametrize("count", [2, 3])
async def test_the_replicas_on_other_nodes_do_not_count_as_added(swarm, count):
    swarm.add_node("third")
    swarm.set_node("third", Availability="pause")
    swarm.write(OLD)
    await swarm.create("db", f"{TABLES} --replicas 2")
    await swarm.do(DRAIN)
    swarm.set_node("third", Availability="active")
    swarm.scale("db", count)
    swarm.when("starting db", lambda: starts.append(swarm.replicas()))
    starts = []

    await swarm.do(ACTIVATE)

    assert (starts, swarm.nodes()) == ([2], [HOME, OTHER, "third"][:count])


async def with_a_gap(swarm, *slots, flags=""):
    """Lets ``db``, with a volume per slot, wait for ``HOME``. The second of ``slots``, if any, runs on ``OTHER``."""
    await swarm.create("db", f"--mount src=shard{{{{.Task.Slot}}}},dst=/db --replicas {len(slots)} {flags}")
    await swarm.do(DRAIN)
    for task in swarm.tasks():
        task["Slot"] = slots[task["Slot"] - 1]
        swarm.world.changed("task", task)


def slots(swarm):
    return sorted(task["Slot"] for task in swarm.tasks() if task["DesiredState"] == "running")


async def test_a_forgotten_replica_keeps_its_slot_and_so_its_volume(swarm):
    await with_a_gap(swarm, 2)
    swarm.edit("db", lambda spec: spec["Labels"].update(team="shop"))
    # Swarm replaces a task in one step. The simulation takes two, and would fill the lowest slot between them.
    swarm.when(lambda: swarm.spec()["TaskTemplate"]["ForceUpdate"], swarm.settle)

    prepared = await swarm.plan(ACTIVATE)
    await swarm.do(prepared)

    assert any(text.startswith("Forces an update of db") for text in prepared.plan.main)
    assert (slots(swarm), swarm.nodes(), swarm.spec()["TaskTemplate"]["ForceUpdate"]) == ([2], [HOME], 1)


async def test_no_update_is_forced_on_the_replicas_that_run(swarm):
    await with_a_gap(swarm, 3, 2)
    swarm.edit("db", lambda spec: spec["Labels"].update(team="shop"))

    result = await swarm.run(f"{ACTIVATE} --wait-timeout 1s")

    assert any("docker service update --force db" in text for text in result.outcome.warnings)
    assert (slots(swarm), swarm.spec()["TaskTemplate"].get("ForceUpdate", 0)) == ([2, 3], 0)


async def test_replicas_with_their_own_volumes_all_start_on_the_node(swarm):
    await with_a_gap(swarm, 2)
    swarm.scale("db", 2)

    await swarm.do(ACTIVATE)

    assert swarm.nodes() == [HOME, HOME]


async def test_an_added_replica_in_a_lower_slot_does_not_push_the_old_one_off_its_data(swarm):
    await with_a_gap(swarm, 2, flags=TABLES)
    swarm.scale("db", 2)

    result = await swarm.run(f"{ACTIVATE} --wait-timeout 1s")

    assert (result.ok, swarm.nodes()) == (False, [HOME])


async def test_docker_s_own_activation_starts_no_second_writer_either(swarm):
    await swarm.create_db()
    await swarm.do(DRAIN)
    swarm.scale("db", 2)

    swarm.set_node(HOME, Availability="active")
    swarm.settle()

    assert swarm.nodes() == [HOME]
    await swarm.do(ACTIVATE)
    assert sorted(swarm.nodes()) == [HOME, OTHER]


async def test_a_scaled_up_service_that_fails_on_its_node_keeps_its_count(swarm):
    await swarm.create_db()
    await swarm.do(DRAIN)
    swarm.scale("db", 2)
    swarm.world.failing.append(("nginx", 1, "broken"))

    assert not (await swarm.run(ACTIVATE)).ok

    assert (swarm.replicas(), placement(swarm.spec())["MaxReplicas"]) == (2, 1)


@pytest.mark.parametrize("line", [DRAIN, f"maintain --local-data wait --run patch {HOME}", "backup db {}/db.tar"])
@pytest.mark.parametrize("is_pinned", [False, True])
async def test_the_plan_says_which_tasks_keep_a_temporary_constraint(swarm, line, is_pinned):
    await swarm.create_db(f"--constraint node.hostname=={HOME}" if is_pinned else "")
    facts = dict((await swarm.plan(line.format(swarm.folder))).plan.facts)
    assert ("new tasks of db keep a temporary constraint" in facts.get("later", "")) is not is_pinned


async def test_a_service_that_moves_keeps_only_its_pin(swarm):
    await swarm.create_db()
    assert "later" not in dict((await swarm.plan(f"move db {OTHER}")).plan.facts)
