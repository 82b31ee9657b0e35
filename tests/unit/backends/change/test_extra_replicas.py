"""Which services get an extra replica when a node is emptied, on the simulated swarm."""

from __future__ import annotations

import asyncio

import pytest

from backends.change.maintenance import steps
from backends.change.run.procedure import ProcedureRun
from backends.demo.launch import DemoTransport
from backends.demo.make.storage import add_volume
from backends.demo.swarm.orchestrator import Orchestrator
from backends.model.spec import replicas
from backends.util.errors import Unreachable
from tests.applying import apply
from tests.unit.backends.change import test_maintenance
from tests.unit.backends.change.test_maintenance import DRAIN, HOME, MAINTAIN, OTHER, rows
from tests.unit.backends.change.transfer.test_move import after

swarm = test_maintenance.swarm
NFS = "dst=/d,volume-opt=type=nfs,volume-opt=device=:/export"
BOUND = "dst=/d,volume-opt=o=bind,volume-opt=type=none,volume-opt=device=/mnt/nfs"
SHARED = f"-p 80 --mount src=files,{NFS}"
START_FIRST, ALLOWED = "--update-order start-first", "--label dnet-tui.singleton=false"
CHECKED = "--health-cmd true --health-interval 1s"


async def decisions(swarm, services, line=DRAIN):
    """Creates services from their flags. Returns whether each gets an extra replica, and why."""
    for name, flags in services.items():
        await swarm.create(name, flags)
    found = await rows(swarm, line)
    return {name: ("extra" in found[name][0], found[name][1].partition(": ")[2]) for name in services}


async def create_server(swarm, name):
    """Creates a service that publishes no port, but listens on one."""
    await swarm.create(name, "--update-monitor 50ms", image="redis")


def cut_off_sockets(monkeypatch):
    async def socket_tables(*_):
        raise Unreachable("There is no SSH key.")

    monkeypatch.setattr(DemoTransport, "socket_tables", socket_tables)


async def most_at_once(swarm, name, line):
    counts = []

    async def count():
        counts.append((await swarm.nodes(name)).total())

    with after(count, (ProcedureRun, "_send"), (ProcedureRun, "follow")):
        result = await swarm.run(line)
    assert result.ok, result.text
    return max(counts)


async def test_no_choice_starts_a_second_writer(swarm):
    # GIVEN every kind of storage on which the spec runs one task
    services = {
        "nfs": SHARED,
        "labelled": "-p 80 --mount src=gluster,dst=/d --label dnet-tui.shared=true",
        "anonymous": f"-p 80 --mount {NFS}",
        "disposable": f"-p 80 --mount src=cache,{NFS} --label dnet-tui.disposable=true",
        "allowed": f"{SHARED} {ALLOWED}",
        "system": "-p 80 --mount type=bind,src=/run/nfs,dst=/d --label dnet-tui.shared=true",
    }
    unknown = {
        "bound": f"-p 80 --mount {BOUND}",
        "external": "-p 80 --mount src=unseen,dst=/d --label dnet-tui.disposable=true",
    }
    per_task = {
        "device": f"-p 80 --replicas 2 --mount {BOUND}/{{{{.Task.Slot}}}}",
        "slots": f"-p 80 --replicas 2 --mount src=d{{{{.Task.Slot}}}},{NFS}",
        "nodes": f"-p 80 --replicas 2 --mount src=d{{{{.Node.Hostname}}}},{NFS}",
    }
    # WHEN a drain is planned THEN none gets an extra replica
    expected = dict.fromkeys(services, (False, "it has shared data"))
    expected |= dict.fromkeys(per_task, (False, "it has data per task"))
    expected |= dict.fromkeys(unknown, (False, "may share its data"))
    assert await decisions(swarm, services | unknown | per_task) == expected
    # WHEN the user asks for one THEN that is refused
    for name in expected:
        assert f"{name} cannot surge" in (await swarm.plan(f"{DRAIN} --service {name}=surge"))[0].message


async def test_storage_that_two_tasks_may_use_is_no_obstacle(swarm):
    swarm.world(lambda world: add_volume(world, world.hosts[HOME], "cache"))
    await swarm.docker("service rm db")  # whose storage the plan would look up anyway
    services = {
        "several": f"{SHARED} --replicas 2",
        "reader": f"{SHARED},ro",
        "scratch": "-p 80 --mount dst=/d --mount type=tmpfs,dst=/t",
        "cache": "-p 80 --mount src=cache,dst=/d --label dnet-tui.disposable=true",
    }
    assert await decisions(swarm, services) == dict.fromkeys(services, (True, "publishes a port"))


async def test_start_first_on_shared_storage_needs_a_choice(swarm):
    found = await decisions(swarm, {"app": f"{SHARED} {START_FIRST}", "site": f"{SHARED} {START_FIRST} {ALLOWED}"})
    assert found == {"app": (False, "it has shared data"), "site": (True, "set by its label")}
    assert (await rows(swarm, f"{DRAIN} --service app=surge"))["app"] == ("extra replica", "no downtime")


@pytest.mark.parametrize("line", [DRAIN, MAINTAIN])
@pytest.mark.parametrize("flags", [SHARED, ""])
async def test_a_database_or_scheduler_never_runs_twice(swarm, line, flags):
    await swarm.create("one", f"{flags} --update-monitor 50ms")
    assert await most_at_once(swarm, "one", line) == 1
    assert await swarm.nodes("one") == {OTHER: 1}


@pytest.mark.parametrize("line", [DRAIN, MAINTAIN])
async def test_the_replacement_of_a_slow_writer_waits_until_it_has_stopped(swarm, monkeypatch, line):
    # GIVEN a database that takes longer to stop than Swarm waits
    await swarm.create("slow", f"{SHARED} --stop-grace-period 2m --update-monitor 50ms")
    before, end, counts = await swarm.spec("slow"), Orchestrator.end, []

    def end_slowly(orchestrator, task, *args, **options):
        if task["Spec"]["ContainerSpec"].get("StopGracePeriod") != 120e9 or task["Status"]["State"] != "running":
            return end(orchestrator, task, *args, **options)

        def stop():
            counts.append(sum("NodeID" in each for each in orchestrator.world.tasks_of(task["ServiceID"])))
            end(orchestrator, task, *args, **options)

        task["DesiredState"] = "shutdown"
        return orchestrator.world.schedule.after(100, stop)

    monkeypatch.setattr(Orchestrator, "end", end_slowly)
    assert "slow may take 2 min to stop. A temporary" in " ".join((await swarm.plan(line)).plan.all_warnings)
    # WHEN its node is emptied THEN no other task has a node until it has stopped, and its spec is restored
    assert (result := await swarm.run(line)).ok, result.text
    assert (counts, await swarm.nodes("slow")) == ([1], {OTHER: 1})
    assert await swarm.spec("slow") == await swarm.spec("slow", "PreviousSpec") == before


async def test_the_plan_warns_of_a_slow_writer_that_cannot_be_held_back(swarm):
    await swarm.create("slow", f"--mount src=d{{{{.Task.Slot}}}},{NFS} --stop-grace-period 2m")
    await swarm.docker("service scale -d slow=2")
    while len(await swarm.nodes("slow")) < 2:
        await asyncio.sleep(0.01)
    assert "starts its replacement on the same files" in " ".join((await swarm.plan(DRAIN)).plan.all_warnings)
    assert "starts its replacement on the same files" in " ".join((await swarm.run(DRAIN)).outcome.warnings)


async def test_storage_that_is_added_after_the_plan_stops_the_drain(swarm):
    prepared = await swarm.plan(DRAIN)
    await swarm.docker(f"node update --availability pause {OTHER}")
    assert (await swarm.run(f"docker service update --mount-add src=files,{NFS} web")).ok
    await swarm.docker(f"node update --availability active {OTHER}")
    result = await apply(swarm.changer, prepared, swarm._progress, on_accepted=swarm._watch)
    assert "web would be down, which the plan did not show" in result.text


async def test_only_a_service_that_takes_requests_gets_one_by_default(swarm):
    services = {
        "cron": "",
        "checked": CHECKED,
        "traefik": "--label traefik.http.services.a.loadbalancer.server.port=80",
        "unrouted": "--label traefik.enable=false --label traefik.http.routers.a.rule=x",
        "caddy": "--label caddy_0=example.com",
        "proxied": "--env VIRTUAL_HOST=example.com",
        "allowed": ALLOWED,
        "typo": "-p 80 --label dnet-tui.singleton=ture",
        "single": "-p 80 --container-label dnet-tui.singleton=true",
    }
    await create_server(swarm, "redis")
    assert await decisions(swarm, services) == {
        **dict.fromkeys(("cron", "checked", "unrouted"), (False, "no port is open")),
        **dict.fromkeys(("traefik", "caddy", "proxied"), (True, "has a proxy route")),
        "allowed": (True, "set by its label"),
        **dict.fromkeys(("single", "typo"), (False, "it must never run twice")),
    }
    found = await rows(swarm, f"{DRAIN} --service cron=surge")
    assert found["redis"] == ("extra replica", "no downtime: port 6379 is open")
    assert found["cron"] == ("extra replica", "no downtime")


async def test_a_health_check_counts_only_without_the_sockets(swarm, monkeypatch):
    cut_off_sockets(monkeypatch)
    found = await decisions(swarm, {"cron": "", "checked": CHECKED})
    assert found == {"cron": (False, "no known port"), "checked": (True, "has a health check")}
    warnings = " ".join((await swarm.plan(DRAIN)).plan.all_warnings)
    assert "The open ports of checked and cron could not be read" in warnings
    assert "Will run twice for a moment: checked and web." in warnings


@pytest.mark.parametrize("line", [DRAIN, MAINTAIN])
async def test_a_drain_keeps_to_the_sockets_that_its_plan_saw(swarm, monkeypatch, line):
    # GIVEN a plan for a server and a scheduler with a health check, after which the sockets cannot be read
    await create_server(swarm, "redis")
    await swarm.create("cron", f"{CHECKED} --update-monitor 50ms")
    prepared = await swarm.plan(line)
    cut_off_sockets(monkeypatch)
    # WHEN it runs THEN only the server gets an extra replica
    assert (await apply(swarm.changer, prepared, swarm._progress, on_accepted=swarm._watch)).ok
    assert any(text.endswith("adding replicas to redis and web") for text in swarm.messages)


async def test_a_server_that_comes_after_the_plan_gets_an_extra_replica(swarm):
    prepared = await swarm.plan(DRAIN)
    await create_server(swarm, "redis")
    assert (await apply(swarm.changer, prepared, swarm._progress, on_accepted=swarm._watch)).ok
    assert "adding replicas to redis and web" in swarm.messages


async def test_a_guess_that_no_plan_has_shown_starts_nothing(swarm, monkeypatch):
    prepared = await swarm.plan(DRAIN)
    cut_off_sockets(monkeypatch)
    await swarm.create("cron", CHECKED)
    result = await apply(swarm.changer, prepared, swarm._progress, on_accepted=swarm._watch)
    assert "cron would be down, which the plan did not show" in result.text


async def test_a_maintenance_promises_workers_no_extra_replica_for_later(swarm):
    await swarm.create("queue")
    await swarm.docker("service scale -d queue=2")
    while len(await swarm.nodes("queue")) < 2:
        await asyncio.sleep(0.01)
    found = await rows(swarm, f"dnet-tui maintain --local-data wait {HOME} {OTHER}")
    assert found["queue"] == ("moves", "down if its tasks gather on one node: no port is open")


async def drained_without_restart(swarm, monkeypatch):
    """Returns the task of a service that Swarm does not restart, and that waits for its node."""
    await swarm.create("once", "--restart-condition none --stop-grace-period 1ms --update-monitor 50ms")
    has_slot, sync = True, Orchestrator.sync

    def sync_like_swarm(orchestrator, service):
        """Swarm leaves the slot of an ended task empty, until it is scaled away."""
        nonlocal has_slot
        is_once = service["Spec"]["Name"] == "once"
        if is_once and not replicas(service["Spec"]):
            has_slot = False
        if not (is_once and has_slot):
            sync(orchestrator, service)

    monkeypatch.setattr(Orchestrator, "sync", sync_like_swarm)
    assert (await rows(swarm))["once"] == ("waits for node", "down meanwhile: no port is open")
    assert (await swarm.run(DRAIN)).ok
    (task,) = swarm.world(lambda world: world.tasks_of(world.find("service", "once")["ID"]))
    return task


async def test_a_replica_that_swarm_would_not_restart_runs_again_afterwards(swarm, monkeypatch):
    await drained_without_restart(swarm, monkeypatch)
    assert (await swarm.run(f"dnet-tui activate {HOME}")).ok
    assert await swarm.nodes("once") == {HOME: 1}


@pytest.mark.parametrize("state", ["complete", "running"])
async def test_it_is_not_started_if_it_has_finished_or_is_still_stopping(swarm, monkeypatch, state):
    task = await drained_without_restart(swarm, monkeypatch)
    swarm.world(lambda _: task["Status"].update(State=state))
    monkeypatch.setattr(steps, "RECONCILE_TIMEOUT", 0.0)
    result = await swarm.run(f"dnet-tui activate {HOME}")
    assert ("its old task has not stopped" in result.text) == (state == "running")
    assert swarm.world(lambda world: [each["ID"] for each in world.tasks_of(task["ServiceID"])]) == [task["ID"]]
