"""What ran before a drain or maintenance runs afterwards, and nothing else is touched."""

from __future__ import annotations

import asyncio
import contextlib
import itertools

import pytest
from msgspec import structs

from backends.change.maintenance import emptying, rolling_checks
from backends.change.maintenance.stalling import stalled_replicas
from backends.change.overrides.applying import confined
from backends.change.overrides.override import own_spec
from backends.change.run.procedure import ProcedureRun
from backends.demo import container_ops
from backends.demo import host as demo_host
from backends.demo.http import HttpError
from backends.demo.make.container import add_container
from backends.demo.swarm.orchestrator import Orchestrator
from backends.model import Kind, Service, Task
from backends.model.service import UpdateStatus
from tests.unit.backends.change import test_maintenance
from tests.unit.backends.change.test_maintenance import DRAIN, HOME, MAINTAIN, OTHER, kill, rows
from tests.unit.backends.change.transfer.test_move import Killed, after

swarm = test_maintenance.swarm
ACTIVATE = f"dnet-tui activate {HOME}"
PINNED = f"--update-monitor 50ms --mount src=rows,dst=/db --constraint node.hostname=={HOME}"


@pytest.fixture
def ticking(swarm):
    """The scene's clock stands still, so that nothing would be older than anything else."""
    ticks, start = itertools.count(1), swarm.world(lambda world: world.now())
    swarm.world(lambda world: setattr(world, "now", lambda: start + next(ticks) / 1e5))


@pytest.fixture
def forgetful(ticking, monkeypatch):
    """Like Swarm, the scheduler forgets a pending task once its service has been written."""

    def place(self, task, delay, place=Orchestrator._place):
        is_outdated = task["CreatedAt"] < self._service(task)["UpdatedAt"]
        if not (task["Status"].get("Err") and is_outdated):
            place(self, task, delay)

    monkeypatch.setattr(Orchestrator, "_place", place)


async def task_ids(swarm, name, condition):
    tasks = await swarm.cluster.engine.list(Kind.TASK, {"service": [name]})
    return {task.id for task in tasks if getattr(task, condition)}


async def spread(swarm, name, flags):
    """Creates a service that has tasks on both nodes."""
    await swarm.docker(f"service create -d --name {name} --constraint node.labels.pool==a {flags} nginx")
    while (await swarm.nodes(name)).total() < (await swarm.spec(name))["Mode"]["Replicated"]["Replicas"]:
        await asyncio.sleep(0.01)


async def warnings(swarm, line=DRAIN):
    return " ".join((await swarm.plan(line)).plan.all_warnings)


@pytest.mark.usefixtures("forgetful")
@pytest.mark.parametrize("is_active", [False, True])
async def test_a_task_that_swarm_has_forgotten_is_started(swarm, is_active):
    # GIVEN services that were written while they waited
    await swarm.create("pinned", PINNED)
    await spread(swarm, "pairs", "--update-monitor 50ms --replicas 4 --replicas-max-per-node 2")
    assert (await swarm.run(DRAIN)).ok
    elsewhere, planned = await task_ids(swarm, "pairs", "is_up"), await task_ids(swarm, "pairs", "is_active")
    for name in ("pinned", "pairs", "db"):
        await swarm.docker(f"service update -d --label-add tier=back {name}")
    before = await swarm.spec("pinned")
    if is_active:
        await swarm.docker(f"node update --availability active {HOME}")
    # WHEN the node is activated THEN they run, and a rollback cannot scale them down
    assert "can no longer undo the last update of db, pairs and pinned" in await warnings(swarm, ACTIVATE)
    result = await swarm.run(ACTIVATE)
    assert result.ok, result.text
    assert await swarm.nodes("pinned") == await swarm.nodes("db") == {HOME: 1}
    assert elsewhere == planned & await task_ids(swarm, "pairs", "is_active")
    assert len(await task_ids(swarm, "pairs", "is_active")) == 4
    assert await swarm.spec("pinned") == await swarm.spec("pinned", "PreviousSpec") == before


@pytest.mark.usefixtures("forgetful")
async def test_a_forgotten_extra_replica_costs_no_running_task(swarm):
    # GIVEN a surge that an interrupted drain has left, whose extra replica has no node
    await swarm.docker(f"node update --availability pause {HOME}")
    await swarm.docker(f"node update --availability pause {OTHER}")
    running = await task_ids(swarm, "web", "is_up")
    await swarm.docker("service update -d --replicas 2 --label-add dnet-tui.surge=1:2 web")
    await swarm.docker("service update -d --label-add tier=front web")
    assert (await swarm.run(ACTIVATE)).ok
    assert await task_ids(swarm, "web", "is_up") == running


def task(slot, state, node="", created=1.0):
    desired = "running" if state in ("pending", "running") else "shutdown"
    return Task(id=f"{slot} {created}", slot=slot, state=state, desired_state=desired, node_id=node, created=created)


@pytest.mark.parametrize(
    ("tasks", "update", "count"),
    [
        ([task(1, "running", "a"), task(2, "pending")], None, 1),
        ([task(1, "running", "a"), task(2, "pending", created=9.0)], None, 0),
        ([task(1, "running", "a"), task(2, "pending")], "paused", 0),
        ([task(1, "running", "a"), task(1, "pending")], "updating", 0),
        ([task(1, "shutdown", "a"), task(2, "failed", "a")], None, 2),
        ([task(1, "complete", "a"), task(2, "shutdown", "a", created=2.0)], None, 0),
    ],
)
def test_only_forgotten_and_abandoned_replicas_are_stalled(tasks, update, count):
    service = Service(id="s", replicas=2, updated=5.0, update=update and UpdateStatus(state=update))
    service = structs.replace(service, restart=structs.replace(service.restart, condition="on-failure"))
    assert stalled_replicas(service, tasks) == count


async def test_a_service_that_cannot_leave_keeps_its_placement(swarm):
    await swarm.create("once", f"{PINNED} --restart-condition none")
    await spread(swarm, "shards", "--replicas 2 --replicas-max-per-node 1 --mount src=shards,dst=/db")
    before = [(await swarm.spec(name))["TaskTemplate"] for name in ("once", "shards")]
    assert (await swarm.run(DRAIN)).ok
    assert [(await swarm.spec(name))["TaskTemplate"] for name in ("once", "shards")] == before
    assert await swarm.spec("shards", "PreviousSpec") is None


@pytest.mark.usefixtures("ticking")
async def test_the_plan_names_tasks_elsewhere_that_a_constraint_may_restart(swarm):
    await spread(swarm, "shards", "--replicas 2 --mount src=shards,dst=/db")
    assert "registry login of shards" not in await warnings(swarm)
    await swarm.docker("service update -d --label-add tier=back shards")
    assert "registry login of shards" in await warnings(swarm)


async def test_a_waiting_service_is_never_updated_by_starting_first(swarm):
    await swarm.docker("service update -d --update-order start-first db")
    before = await swarm.spec("db")
    assert (await swarm.run(DRAIN)).ok
    assert (await swarm.spec("db"))["UpdateConfig"]["Order"] == "stop-first"
    assert own_spec(await swarm.spec("db")) == before
    assert confined(before, ["a"], ["a"])["UpdateConfig"] == before["UpdateConfig"]


@pytest.fixture
def containers(swarm, monkeypatch):
    """A reboot stops them all. ``proxy`` then fails to start while its node is drained, and once more."""
    policies = {"proxy": "always", "scratch": "no", "import": "on-failure", "dnet-tui-guard": "always"}
    home = swarm.world(lambda world: world.hosts[HOME])
    by_name = {
        name: swarm.world(lambda world: add_container(world, home, name, "nginx", restart=policy))  # noqa: B023
        for name, policy in policies.items()
    }
    by_name["proxy"]["refusals"] = 1

    def reboot(world, host, reboot=demo_host._reboot):
        for name, container in by_name.items():
            container_ops.die(world, host, container, 0, "" if name == "import" else "network not found")
        reboot(world, host)

    def start(world, host, container, start=container_ops.start):
        is_active = world.nodes[host.node_id]["Spec"]["Availability"] == "active"
        if container is by_name["proxy"] and (container["refusals"] or not is_active):
            container["refusals"] -= is_active
            raise HttpError(500, "network not found")
        start(world, host, container)

    monkeypatch.setattr(demo_host, "_reboot", reboot)
    monkeypatch.setattr(container_ops, "start", start)
    return by_name


@pytest.mark.parametrize("how", ["whole", "paused", "finish", "undo"])
async def test_a_standalone_container_with_a_restart_policy_runs_afterwards(swarm, containers, how):
    planned = await warnings(swarm, MAINTAIN)
    assert "import. Afterwards: may stay stopped" in planned
    assert "scratch. Afterwards: stays stopped" in planned
    assert ("proxy", "starts again") in [(row.name, row.after) for row in (await swarm.plan(MAINTAIN)).plan.rows]
    if how == "paused":
        await swarm.docker(f"node update --availability pause {HOME}")
    if how in ("finish", "undo"):
        swarm.on_progress = lambda text: text.endswith("activating") and kill()
        with contextlib.suppress(Killed):
            await swarm.run(MAINTAIN)
        swarm.on_progress = lambda _: None
        result = await swarm.recover(undo=how == "undo")
    else:
        result = await swarm.run(MAINTAIN)
    assert result.ok, result.text
    assert [name for name, each in containers.items() if each["State"]["Running"]] == ["proxy"]
    assert f"No longer running on {HOME}, and not restarted: import and scratch." in result.outcome.warnings


async def test_a_container_that_does_not_return_stops_the_maintenance(swarm, containers, monkeypatch):
    monkeypatch.setattr(rolling_checks, "_CONTAINER_TIMEOUT", 0.0)
    containers["proxy"]["refusals"] = 99
    result = await swarm.run(f"{MAINTAIN} {OTHER}")
    assert not result.ok
    assert result.text.count(f"The container proxy has not started again on {HOME}: network not found") == 1
    assert f"Not maintained: {OTHER}" in result.text


async def with_app(swarm, monkeypatch, failure, flags="--network back"):
    """Creates ``app``, whose new tasks fail in this way for as long as ``store`` is down."""

    def run(self, task, container, run=Orchestrator._run):
        (store,) = (id for id, each in self.world.services.items() if each["Spec"]["Name"] == "store")
        is_up = any(t["Status"]["State"] == t["DesiredState"] == "running" for t in self.world.tasks_of(store))
        if is_up or self._service(task)["Spec"]["Name"] != "app":
            run(self, task, container)
        elif failure is not None:
            self._fail_at_start(task, container, failure, "it failed")

    await swarm.docker("network create -d overlay back")
    await swarm.create("store", "--update-monitor 50ms --network back --mount src=rows,dst=/db")
    await swarm.create("app", f"--update-monitor 50ms -p 8098:80 {flags}")
    monkeypatch.setattr(Orchestrator, "_run", run)
    # The simulated clock may stand still, and a replacement is recognized by being newer.
    swarm.world(lambda world: setattr(world, "now", lambda now=world.now: now() + 1))


@pytest.mark.parametrize("failure", [1, None], ids=["crashes", "never healthy"])
async def test_a_drain_completes_although_an_app_needs_what_waits(swarm, monkeypatch, failure):
    monkeypatch.setattr(emptying, "_HEALTH_TIMEOUT", 0.0)
    await with_app(swarm, monkeypatch, failure)
    before = await swarm.spec("app")
    assert "Services that need store will be down too, possibly app." in await warnings(swarm)
    result = await swarm.run(DRAIN)
    assert result.ok, result.text
    assert "Did not become healthy without db and store: app." in result.outcome.warnings
    assert await swarm.spec("app") == before


@pytest.mark.parametrize(("failure", "flags"), [(128, "--network back"), (1, "")], ids=["cannot start", "no network"])
async def test_a_failure_that_a_waiting_service_cannot_cause_undoes_the_drain(swarm, monkeypatch, failure, flags):
    monkeypatch.setattr(emptying, "_HEALTH_TIMEOUT", float("inf"))
    await with_app(swarm, monkeypatch, failure, flags)
    result = await swarm.run(f"{DRAIN} --service app=drain")
    assert f"{HOME} is active again" in result.text


async def test_a_row_does_not_promise_uptime_to_an_app_that_names_what_waits(swarm):
    await swarm.create("app", "-p 8098:80 --env DB_HOST=db")
    found = await rows(swarm)
    assert found["app"] == ("extra replica", "down if it needs db: publishes a port")
    assert found["web"] == ("extra replica", "no downtime: publishes a port")


async def test_an_app_that_used_up_its_attempts_returns_with_its_database(swarm, monkeypatch):
    # GIVEN a drain, during which Swarm has given up on the app
    def sync(self, service, sync=Orchestrator.sync):
        tasks = self.world.tasks_of(service["ID"])
        if not (tasks and service["Spec"]["Name"] == "app" and service["Spec"]["Mode"]["Replicated"]["Replicas"]):
            sync(self, service)

    await with_app(swarm, monkeypatch, 1, "--network back --restart-max-attempts 9")
    monkeypatch.setattr(Orchestrator, "restart", lambda self, task: task.update(DesiredState="shutdown"))
    assert (await swarm.run(f"{DRAIN} --service app=drain")).ok
    monkeypatch.setattr(Orchestrator, "sync", sync)
    while any(task.is_active for task in await swarm.cluster.engine.list(Kind.TASK, {"service": ["app"]})):
        await asyncio.sleep(0.01)
    # WHEN the node is activated THEN the app runs too
    assert (await swarm.run(ACTIVATE)).ok
    assert (await swarm.nodes("app")).total() == 1


async def test_the_plan_says_that_scaling_back_may_stop_a_task_elsewhere(swarm):
    await swarm.create("crowd", "-p 8098:80 --replicas 3")
    assert "may stop a task on another node" not in await warnings(swarm)
    await swarm.docker("service scale -d crowd=4")
    while OTHER not in await swarm.nodes("crowd"):
        await asyncio.sleep(0.01)
    assert "Scaling crowd back may stop a task on another node" in await warnings(swarm)


async def test_rebalancing_adds_one_replica_at_a_time(swarm):
    counts = []

    async def count():
        counts.append((await swarm.spec("crowd"))["Mode"]["Replicated"]["Replicas"])

    await swarm.create("crowd", "--replicas 6 --update-monitor 50ms")
    with after(count, (ProcedureRun, "_send")):
        assert (await swarm.run("dnet-tui rebalance crowd")).ok
    assert counts[:4] == [7, 8, 9, 6]


async def test_services_that_move_with_their_data_share_the_room(swarm):
    # GIVEN three services, of which the other node can take one
    nodes = {node.name: node for node in swarm.cluster.snapshot.nodes.values()}
    share, home = nodes[OTHER].memory * 3 // 10, await swarm.cluster.engine_at(nodes[HOME].id)
    await swarm.create("api", f"-p 8098:80 --reserve-memory {share}")
    for name in ("first", "second"):
        await home.call("POST", "/volumes/create", body={"Name": name})
        await swarm.create(name, f"--mount src={name},dst=/db --reserve-memory {share}")
    await spread(swarm, "guest", f"--constraint node.hostname=={OTHER} --reserve-memory {share * 2}")
    # THEN the first to move takes the room
    line = f"{DRAIN} --service first=move"
    assert (await rows(swarm, line))["api"][0] == "cannot move"
    assert "No other node can run second" in (await swarm.plan(f"{line} --service second=move"))[0].message
    assert "no room for second" in (await swarm.plan(f"{line} --service second=move:{OTHER}"))[0].message


def meanwhile(swarm, line):
    """Runs a docker command once, when the extra replicas are healthy."""
    lines = [line]

    async def interfere():
        if lines:
            await swarm.docker(lines.pop())

    return after(interfere, (emptying, "require_healthy"))


async def test_extra_replicas_that_someone_removes_are_added_again(swarm):
    running = []

    async def look():
        running.append((await swarm.nodes("web")).total())

    with meanwhile(swarm, "service scale -d web=1"), after(look, (ProcedureRun, "_send")):
        result = await swarm.run(DRAIN)
    assert result.ok, result.text
    assert swarm.messages.count("adding replicas to web") == 2
    assert min(running) == 1
    assert await swarm.spec("web") == swarm.before[0]


async def test_a_service_that_may_no_longer_run_twice_undoes_the_drain(swarm):
    with meanwhile(swarm, "service update -d --label-add dnet-tui.singleton=true web"):
        result = await swarm.run(DRAIN)
    assert "web was changed meanwhile, and it must never run twice" in result.text
    assert (await swarm.spec("web"))["Mode"]["Replicated"]["Replicas"] == 1
    assert await swarm.nodes("db") == {HOME: 1}


async def test_a_writable_mount_that_is_added_ends_the_surge_at_once(swarm, monkeypatch):
    async def add_mount(*_):
        await swarm.docker("service update -d --mount-add type=bind,src=/srv/files,dst=/files web")
        await asyncio.Event().wait()  # the extra replica is still starting

    monkeypatch.setattr(emptying, "require_healthy", add_mount)
    result = await asyncio.wait_for(swarm.run(DRAIN), 120)
    assert "web was changed meanwhile" in result.text
    assert swarm.messages.index("scaling web back") < swarm.messages.index("undoing the completed steps")
    assert (await swarm.spec("web"))["Mode"]["Replicated"]["Replicas"] == 1
