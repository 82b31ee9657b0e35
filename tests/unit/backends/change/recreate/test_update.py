"""``update-network`` on a simulated swarm: what it keeps, what it refuses, and what others may do meanwhile."""

import asyncio
import copy
from itertools import combinations, count
from unittest.mock import AsyncMock, Mock

import pytest

from backends.change.recreate import crossing, stalling
from backends.change.recreate import run as procedure
from backends.change.recreate.state import RecreateState
from backends.demo import container_ops
from backends.demo.make.container import add_container
from backends.model import Service, Snapshot
from backends.model.access.status import LinkPhase
from backends.model.reachability import TraceOutcome
from backends.model.spec import replicas
from backends.util.errors import BackendError
from tests.unit.backends.change import small_swarm
from tests.unit.backends.change.small_swarm import HOME, MANAGER, OLD, OTHER, cancel, kill
from tests.unit.backends.change.test_holding_guards import guarded

swarm = small_swarm.swarm
MTU = "com.docker.network.driver.mtu"
UPDATE = "update-network --mtu 1400 back"
TEMPORARY = "0-temporary-back"
PASSES = TraceOutcome(is_reached=True)


async def docker(swarm, line):
    outcome = await swarm.changer.submit(await swarm.plan(f"docker {line}"), override=True)
    assert outcome.state == "done", outcome.message
    swarm.settle()


@pytest.fixture
def trace(swarm, monkeypatch):
    monkeypatch.setattr(swarm.cluster, "reaches", result := AsyncMock(return_value=PASSES))
    monkeypatch.setattr("backends.change.recreate.tracing._SETTLE_TIMEOUT", 0.0)
    return result


@pytest.fixture
async def shop(swarm, trace):
    """Two replicas of ``web``, and ``db`` with its data on ``HOME``. Returns their specs."""
    await docker(swarm, "network create -d overlay --attachable --subnet 10.9.0.0/24 --label team=shop back")
    await swarm.create_db("--network name=back,alias=database")
    await swarm.create("web", "--replicas 2 --network name=back,alias=www")
    return specs(swarm)


def network(swarm, name="back"):
    return next((each for each in swarm.world.networks.values() if each["Name"] == name), None)


def specs(swarm, key="Spec"):
    """With the names of the networks in place of their IDs."""
    result = {each["Spec"]["Name"]: copy.deepcopy(each.get(key)) for each in swarm.world.services.values()}
    for spec in result.values():
        for attachment in spec["TaskTemplate"].get("Networks", ()):
            attachment["Target"] = swarm.world.networks[attachment["Target"]]["Name"]
        spec["TaskTemplate"].setdefault("Placement", {})
    return result


def networks_of_running_tasks(swarm):
    tasks = [task for task in swarm.world.tasks.values() if task.get("ServiceID")]
    running = [task for task in tasks if task["Status"]["State"] == task["DesiredState"] == "running"]
    return [{each["Network"]["ID"] for each in task.get("NetworksAttachments", ())} for task in running]


def assert_settled(swarm, shop, mtu):
    back = network(swarm)
    assert (back["Options"].get(MTU), back["Labels"], back["Attachable"]) == (mtu, {"team": "shop"}, True)
    assert back["IPAM"]["Config"][0]["Subnet"] == "10.9.0.0/24"
    assert specs(swarm) == shop
    assert networks_of_running_tasks(swarm) == [{back["Id"]}] * 3
    assert (swarm.nodes(), swarm.data(), swarm.data(OTHER)) == ([HOME], OLD, None)
    assert (network(swarm, TEMPORARY), swarm.records(), swarm.locks()) == (None, [], set())


def attach(swarm, name):
    """Starts a standalone container on the network."""
    host = swarm.world.hosts[MANAGER]
    container_ops.connect(swarm.world, host, network(swarm), add_container(swarm.world, host, name, "nginx"), {})


def crash_without_successor(swarm):
    """The next tasks of ``db`` get no node, as on a full network."""
    swarm.finish("db", 1)
    for task in swarm.tasks():
        if task["DesiredState"] != "shutdown":
            task.update(NodeID="")
            swarm.world.changed("task", task)


def set_network(swarm, name, target):
    """Does what a deploy of the unchanged file would."""

    def change(spec):
        spec["TaskTemplate"]["Networks"] = [{"Target": target["Id"], "Aliases": ["www"]}]

    swarm.edit(name, change)


async def test_running_tasks_always_share_a_network_and_keep_all_else(swarm, shop):
    def look():
        apart.extend(pair for pair in combinations(networks_of_running_tasks(swarm), 2) if pair[0].isdisjoint(pair[1]))
        running_web.append(len(swarm.nodes("web")))

    apart, running_web = [], []
    swarm.when(look, None)
    result = await swarm.do(UPDATE)
    assert result.text == "back was recreated: MTU default → 1400. A trace across it passes."
    assert (apart, min(running_web)) == ([], 1)
    assert_settled(swarm, shop, "1400")
    assert specs(swarm, "PreviousSpec") == shop  # a rollback does not need the temporary network


async def test_the_plan_shows_each_restart_and_the_compose_line(swarm, trace):
    await docker(swarm, "network create -d overlay --label com.docker.stack.namespace=shop shop_back")
    await swarm.create_db("--network shop_back")
    await swarm.create("web", "--replicas 3 --network shop_back --label traefik.swarm.network=shop_back")
    await swarm.create("burst", "--replicas 2 --update-parallelism 0 --network shop_back")
    await swarm.create("idle", "--replicas 0 --network shop_back")
    plan = (await swarm.plan("update-network --subnet 10.7.0.0/24 shop_back")).plan
    assert {row.name: (row.after, row.note) for row in plan.rows} == {
        "db": ("2 restarts", "down each time; keeps its data"),
        "web": ("4 rolling updates", "2 stay up"),
        "burst": ("4 rolling updates", "down each time"),
        "idle": ("stays stopped", ""),
    }
    assert dict(plan.facts)["Compose"] == "networks: {back: {ipam: {config: [{subnet: 10.7.0.0/24}]}}}"
    assert "A label of web names shop_back" in " ".join(plan.all_warnings)


@pytest.mark.parametrize("flags", ["--update-order start-first", f"--constraint node.hostname=={HOME}"])
async def test_a_database_never_runs_twice_and_is_guarded(swarm, trace, flags):
    await docker(swarm, "network create -d overlay back")
    await swarm.create_db(f"--network back {flags}")
    writers = []
    swarm.when(lambda: writers.append(sum(task["Status"]["State"] == "running" for task in swarm.tasks())), None)
    prepared = await swarm.plan(UPDATE)
    await swarm.do(prepared)
    assert (max(writers), swarm.nodes()) == (1, [HOME])
    assert dict(prepared.plan.facts)["guards"] == "against a prune meanwhile: tables with an idle container"


async def test_a_database_is_not_updated_again_while_its_old_task_is_stopping(swarm, shop):
    # Swarm would delete that task, and the new one would start beside its container.
    def give_up():
        versions.append(swarm.world.find("service", "db")["Version"]["Index"])
        swarm.expire_waits()

    versions = []
    swarm.keep_running()
    swarm.when(lambda: swarm.replicas() == 0, give_up)
    swarm.when("undoing", kill)
    assert await swarm.run(UPDATE) is None
    assert [swarm.world.find("service", "db")["Version"]["Index"]] == versions


async def test_the_update_that_stops_a_database_leaves_its_networks(swarm, shop):
    # Swarm would write the service again, for its virtual IP, and so delete the stopping task.
    def look():
        service = swarm.world.find("service", "db")
        before, after = (service.get(key) or service["Spec"] for key in ("PreviousSpec", "Spec"))
        if replicas(before) and not replicas(after):
            stops[service["Version"]["Index"]] = before["TaskTemplate"]["Networks"] == after["TaskTemplate"]["Networks"]

    stops = {}
    swarm.when(look, None)
    await swarm.do(UPDATE)
    assert list(stops.values()) == [True, True]


def delete_stopping_task(swarm):
    """Does what Swarm does at any update of a stopped service. The container goes on running."""
    for task in swarm.tasks():
        swarm.world.drop_task(task["ID"])
    swarm.expire_waits()


async def test_a_database_is_not_started_beside_the_container_of_a_deleted_task(swarm, shop):
    swarm.keep_running()
    swarm.when(lambda: swarm.replicas() == 0, lambda: delete_stopping_task(swarm))
    swarm.when("undoing", swarm.expire_waits)
    text = (await swarm.run(UPDATE)).text
    assert "db was not changed: its old container db.1." in text
    assert "db was not started: its old container db.1." in text
    assert swarm.replicas() == 0


@pytest.mark.parametrize("undo", [False, True])
async def test_nor_does_a_recovery_start_it_there(swarm, shop, undo):
    swarm.keep_running()
    await swarm.kill(UPDATE, lambda: swarm.replicas() == 0)
    delete_stopping_task(swarm)
    swarm.when("undoing", swarm.expire_waits)
    assert f"has not stopped on {HOME}" in (await swarm.recover(undo=undo)).text
    assert swarm.replicas() == 0


@pytest.mark.parametrize(("cause", "waits"), [("nothing", 0), ("update", 1), ("kill", 1)])
async def test_without_its_node_a_database_waits_out_the_grace_period_if_its_task_may_be_deleted(
    swarm, shop, monkeypatch, cause, waits
):
    def interrupt():
        if cause == "update":
            swarm.edit("db", lambda spec: spec["Labels"].update(build="2"))
        if cause == "kill":
            kill()

    def let_time_pass():
        swarm.clock.leapt += 15

    monkeypatch.setattr("backends.change.transfer.old_tasks._running_containers", AsyncMock(return_value=None))
    swarm.when(lambda: swarm.replicas() == 0, interrupt)
    swarm.when("waiting 1", let_time_pass)
    result = await swarm.run(UPDATE) or await swarm.recover(undo=False)
    assert result.ok
    assert sum("may still be stopping" in step for step in swarm.steps) == waits


async def test_a_database_that_does_not_stop_keeps_no_other_service_down(swarm, shop):
    def stick():
        swarm.keep_running()
        swarm.when(lambda: swarm.replicas() == 0, let_time_pass)

    def let_time_pass():
        swarm.clock.leap = 3.0

    for name in ("api", "mail"):
        await swarm.create(name, "--network back")
    swarm.when("adding back", stick)
    swarm.when("undoing", let_time_pass)
    assert "db was not changed" in (await swarm.run(UPDATE)).text
    assert [swarm.replicas(name) for name in ("api", "db", "mail")] == [1, 0, 1]


async def test_a_database_that_had_to_be_killed_is_reported(swarm, shop, monkeypatch):
    monkeypatch.setattr("backends.change.transfer.downtime._exit_code", AsyncMock(return_value="137"))
    killed = [text for text in (await swarm.do(UPDATE)).outcome.warnings if "killed" in text]
    assert killed == ["db did not stop within its grace period and was killed, as in a crash."]


async def test_each_node_is_traced_and_a_small_mtu_is_not_tried_again(swarm, shop, trace, monkeypatch):
    def outcome(snapshot, source, address):
        is_from_other = snapshot.node_name(snapshot.tasks[source.id].node_id) == OTHER
        is_new = network(swarm)["Options"].get(MTU)
        return TraceOutcome(fault="mtu", is_lasting=True, message="Too big.") if is_new and is_from_other else PASSES

    monkeypatch.setattr("backends.change.recreate.tracing._SETTLE_TIMEOUT", 1e9)
    trace.side_effect = outcome
    assert "The trace on the new network failed: Too big." in (await swarm.run(UPDATE)).text


async def test_a_trace_does_not_wait_for_a_login_prompt(swarm, shop, trace, monkeypatch):
    async def never_ends(*_):
        await asyncio.Event().wait()

    prepared = await swarm.plan(UPDATE)
    trace.side_effect = never_ends
    asking = Mock(link=Mock(phase=LinkPhase.ASKING))
    nodes = Mock(access_status={swarm.world.hosts[OTHER].node_id: asking}.get, relay_service=None)
    monkeypatch.setattr(type(swarm.cluster), "nodes", nodes)
    assert "Whether it carries traffic is unknown: dnet-tui is not logged in" in (await swarm.do(prepared)).text


async def test_a_recovery_resumes_its_own_paused_update_once_that_is_repaired(swarm, shop):
    swarm.when("removing back from web", lambda: swarm.world.failing.append(("nginx", 1, "broken")))
    await swarm.kill(UPDATE, "undoing")
    swarm.world.failing.clear()
    assert (await swarm.recover(undo=False)).ok
    assert_settled(swarm, shop, "1400")


@pytest.mark.parametrize(
    ("depends_on", "first"),
    [
        ({}, ["proxy"]),
        ({"cron": {"proxy": ""}}, ["api", "cron"]),
        ({"api": {"cron": "", "proxy": ""}, "cron": {"api": ""}}, ["proxy"]),
    ],
)
def test_callers_leave_first(depends_on, first):
    services = [
        Service(id=name, name=name, ports=(Mock(),) if name == "proxy" else ()) for name in ("api", "cron", "proxy")
    ]
    assert [service.name for service in crossing._first_to_leave(services, depends_on, Snapshot())] == first


async def test_a_service_that_names_a_host_leaves_before_it_despite_its_published_port(swarm, shop):
    await docker(swarm, "service update -d --publish-add 8080:80 web")
    await swarm.create("worker", "--replicas 2 --network back --env API_URL=http://www")
    await swarm.do(UPDATE)
    leaving = [step.split()[-1] for step in swarm.steps if step.startswith(f"removing {TEMPORARY} from")]
    assert leaving == ["worker", "web"]


async def test_a_container_leaves_before_the_services_that_it_may_call(swarm, shop, monkeypatch):
    async def leave(run, source):
        swarm.steps.append(f"containers leave {source.name}")

    monkeypatch.setattr(crossing.containers, "leave", leave)
    await swarm.do(UPDATE)
    assert swarm.steps.index(f"containers leave {TEMPORARY}") < swarm.steps.index(f"removing {TEMPORARY} from web")


async def test_an_unused_network_is_only_recreated(swarm, trace):
    await docker(swarm, "network create -d overlay back")
    prepared = await swarm.plan("update-network --attachable back")
    assert [call.method for call in prepared.compiled.writes] == ["DELETE", "POST"]
    result = await swarm.do(prepared)
    assert network(swarm)["Attachable"]
    assert "Whether it carries traffic is unknown" in result.text
    assert f"creating {TEMPORARY}" not in swarm.steps


async def test_an_overlay_that_got_no_subnet_can_be_given_one(swarm, trace):
    await docker(swarm, "network create -d overlay back")
    network(swarm).update(Driver="", Options={}, IPAM={"Driver": "", "Config": []})
    prepared = await swarm.plan("update-network --subnet 10.7.0.0/24 back")
    assert "hides the driver options of back" in " ".join(prepared.plan.all_warnings)
    await swarm.do(prepared)
    assert network(swarm)["Driver"] == "overlay"


async def test_the_same_settings_change_nothing(swarm, shop):
    assert (await swarm.plan("update-network --attachable --subnet 10.9.0.0/24 back")).compiled.writes == ()


async def test_an_overlap_that_was_there_before_does_not_prevent_another_change(swarm, shop):
    await docker(swarm, "network create -d overlay front")
    network(swarm, "front")["IPAM"]["Config"] = [{"Subnet": "10.9.0.0/16"}]
    swarm.world.touch("network", network(swarm, "front")["Id"])
    assert (await swarm.plan(UPDATE)).compiled.writes


async def test_it_is_refused_without_a_free_subnet_for_the_temporary_network(swarm, shop, monkeypatch):
    monkeypatch.setattr("backends.change.network.subnets.free_subnets", lambda *_: [])
    assert "no free subnet for the temporary network" in await swarm.refusal(UPDATE)


async def test_what_cannot_work_is_refused(swarm, shop):
    await docker(swarm, "network create -d overlay --subnet 10.8.0.0/24 front")
    for line, why in {
        "--mtu 1400 nothing": "network nothing not found",
        "--mtu 1400 ingress": "carries the published ports",
        "--mtu 1400 bridge": "only an overlay can be updated",
        "--mtu big back": "big is not a valid MTU",
        "--subnet 10.8.0.0/25 back": "overlaps 10.8.0.0/24 of network front",
        "--subnet 10.7.0.0/29 back": "10.7.0.0/29 has 5 addresses",
        "--gateway 10.1.1.1 back": "no matching subnet for gateway",
    }.items():
        assert why in await swarm.refusal(f"update-network {line}")
    await docker(swarm, f"network create -d overlay {TEMPORARY}")
    assert f"has created {TEMPORARY}" in await swarm.refusal(UPDATE)


@pytest.mark.parametrize("flags", ["--mode replicated-job", "--restart-condition none"])
async def test_a_finished_migration_is_not_run_again(swarm, shop, flags):
    await swarm.create("migrate", f"--network back {flags}")
    swarm.finish("migrate")
    swarm.settle()
    assert "networks of migrate would run it again" in await swarm.refusal(UPDATE)


async def test_a_paused_update_is_not_resumed(swarm, shop):
    service = swarm.world.find("service", "web")
    service["UpdateStatus"] = {"State": "paused"}
    swarm.world.changed("service", service)
    assert "this would resume it" in await swarm.refusal(UPDATE)


async def test_a_trace_that_fails_only_on_the_new_network_undoes_it_before_the_database_moves(swarm, shop, trace):
    trace.side_effect = lambda *_: (
        TraceOutcome(fault="mtu", message="Too big.") if network(swarm, TEMPORARY) else PASSES
    )
    result = await swarm.run(UPDATE)
    assert "The trace on the new network failed: Too big. back has its old settings." in result.text
    assert f"removing {TEMPORARY} from web" not in swarm.steps[: swarm.steps.index("undoing the completed steps")]
    assert_settled(swarm, shop, None)


async def test_a_fault_that_was_there_before_is_reported_but_undoes_nothing(swarm, shop, trace):
    trace.return_value = TraceOutcome(fault="vxlan-blocked", message="A firewall drops it.")
    result = await swarm.run(UPDATE)
    assert (result.ok, "The trace fails as it did before" in result.text) == (False, True)
    assert_settled(swarm, shop, "1400")


@pytest.mark.parametrize("step", [f"adding {TEMPORARY}", "starting db", "creating back", f"removing {TEMPORARY} from"])
async def test_a_cancellation_restores_the_old_network(swarm, shop, step):
    swarm.when(step, cancel)
    assert "back has its old settings" in (await swarm.run(UPDATE)).text
    assert_settled(swarm, shop, None)


@pytest.mark.parametrize("step", ["starting db", "removing back from web", "adding back to web"])
async def test_a_deploy_meanwhile_is_caught_up_with(swarm, shop, step):
    swarm.when(step, lambda: set_network(swarm, "web", network(swarm)))
    await swarm.do(UPDATE)
    assert_settled(swarm, shop, "1400")


async def test_it_gives_up_if_someone_keeps_deploying(swarm, shop):
    def deploy():
        if swarm.steps[-1] == "removing back from web" or "undoing the completed steps" in swarm.steps:
            return False
        if swarm.spec("web")["TaskTemplate"]["Networks"][0]["Target"] != network(swarm)["Id"]:
            set_network(swarm, "web", network(swarm))

    swarm.when("tracing", lambda: swarm.when(deploy, None))
    assert "Someone keeps changing the services" in (await swarm.run(UPDATE)).text
    assert_settled(swarm, shop, None)


async def test_a_service_that_the_plan_did_not_name_is_not_touched(swarm, shop):
    await swarm.create("late")
    swarm.when("stopping db", lambda: set_network(swarm, "late", network(swarm)))
    swarm.when("starting db", lambda: versions.append(swarm.world.find("service", "late")["Version"]["Index"]))
    versions = []
    assert "Someone has added late to back" in (await swarm.run(UPDATE)).text
    assert swarm.world.find("service", "late")["Version"]["Index"] == versions[0]


async def test_a_prune_of_the_vacated_network_does_no_harm(swarm, shop):
    swarm.when(lambda: swarm.steps[-1:] == ["removing back"], lambda: swarm.world.networks.pop(network(swarm)["Id"]))
    await swarm.do(UPDATE)
    assert_settled(swarm, shop, "1400")


async def test_a_prune_of_the_new_temporary_network_is_named(swarm, shop):
    swarm.when(lambda: network(swarm, TEMPORARY), lambda: swarm.world.networks.pop(network(swarm, TEMPORARY)["Id"]))
    assert f"Someone has removed the network {TEMPORARY}" in (await swarm.run(UPDATE)).text
    assert_settled(swarm, shop, None)


def test_an_undo_does_not_number_its_rolling_updates():
    crossings = (crossing.Crossing(Mock(state=Mock(is_full=False)), Mock(), Mock(), undo) for undo in (False, True))
    assert [each._round(is_leaving=True) for each in crossings] == ["rolling update 2 of 4: ", ""]


async def test_a_prune_during_an_undo_does_not_leave_the_services_down(swarm, trace):
    def prune():
        swarm.world.networks.pop(network(swarm)["Id"])

    await docker(swarm, "network create -d overlay --subnet 10.9.0.0/24 back")
    await swarm.create_db("--network back")
    await swarm.kill(UPDATE, "removing back")
    swarm.world.networks.pop(network(swarm)["Id"])
    swarm.when("stopping db", prune)
    assert (await swarm.recover(undo=True)).ok
    assert (swarm.nodes(), specs(swarm)["db"]["TaskTemplate"]["Networks"]) == ([HOME], [{"Target": "back"}])


async def test_a_deploy_that_runs_two_databases_is_reported(swarm, shop, monkeypatch):
    def start_first(spec):
        spec["UpdateConfig"]["Order"] = "start-first"
        spec["TaskTemplate"]["Placement"] = {"Constraints": [f"node.hostname=={HOME}"]}
        spec["TaskTemplate"]["ForceUpdate"] = 1

    async def vacate(run, network, **_):
        await vacate_really(run, network, is_undo=False)
        swarm.keep_running()
        swarm.edit("db", start_first)
        await asyncio.wait_for(run.interfered.wait(), 20)

    vacate_really = procedure._vacate
    monkeypatch.setattr(procedure, "_vacate", vacate)
    await swarm.kill(UPDATE, "undoing")
    assert f"After someone's update, two tasks of db ran on {HOME} with the same files: check its data." in swarm.steps


async def test_a_recovery_reports_the_second_database_of_a_deploy_after_the_kill(swarm, shop, monkeypatch):
    monkeypatch.setattr(Snapshot, "connected_nodes", set())  # as in a new process
    await docker(swarm, f"service update -d --constraint-add node.hostname=={HOME} db")
    deployed = copy.deepcopy(swarm.spec())
    swarm.keep_running()
    await swarm.kill(UPDATE, lambda: swarm.replicas() == 0)
    delete_stopping_task(swarm)
    swarm.edit("db", lambda spec: spec.update(deployed))
    swarm.when("undoing", swarm.expire_waits)
    assert f"two tasks of db ran on {HOME}" in (await swarm.recover(undo=False)).text


async def test_nothing_moves_to_a_network_that_got_no_subnet(swarm, shop, monkeypatch):
    monkeypatch.setattr("backends.change.recreate.run._TIMEOUT", 0.0)
    swarm.when(lambda: network(swarm, TEMPORARY), lambda: network(swarm, TEMPORARY)["IPAM"].update(Config=[]))
    assert f"Swarm gave {TEMPORARY} no subnet" in (await swarm.run(UPDATE)).text
    assert_settled(swarm, shop, None)


async def test_the_engines_refusal_of_the_new_network_is_reported(swarm, shop, monkeypatch):
    async def refusing(run, settings, create=procedure._create):
        if settings == run.state.new:
            raise BackendError("The driver refuses that.")
        return await create(run, settings)

    monkeypatch.setattr(procedure, "_create", refusing)
    assert "The driver refuses that." in (await swarm.run(UPDATE)).text
    assert_settled(swarm, shop, None)


async def test_a_container_that_was_attached_since_the_plan_keeps_the_old_network(swarm, shop, monkeypatch):
    monkeypatch.setattr("backends.change.recreate.run._TIMEOUT", 0.0)
    prepared = await swarm.plan(UPDATE)
    attach(swarm, "late")
    assert "has active endpoints" in (await swarm.run(prepared)).text
    assert_settled(swarm, shop, None)


async def test_a_temporary_network_that_someone_has_come_to_use_stays(swarm, shop):
    await swarm.create("late")
    swarm.when(
        lambda: swarm.steps[-1:] == [f"removing {TEMPORARY}"],
        lambda: set_network(swarm, "late", network(swarm, TEMPORARY)),
    )
    assert f"{TEMPORARY} was not removed, because a service uses it" in (await swarm.run(UPDATE)).text


async def test_a_network_that_was_recreated_since_the_plan_is_left_alone(swarm, trace):
    await docker(swarm, "network create -d overlay back")
    prepared = await swarm.plan(UPDATE)
    await docker(swarm, "network rm back")
    await docker(swarm, "network create -d overlay back")
    theirs = network(swarm)["Id"]
    assert "has been removed or recreated since this was planned" in (await swarm.run(prepared)).text
    assert network(swarm)["Id"] == theirs


async def test_a_service_that_fails_on_the_temporary_network_undoes_it(swarm, shop):
    swarm.when(f"adding {TEMPORARY}", lambda: swarm.world.failing.append(("nginx", 1, "broken")))
    swarm.when("undoing", swarm.world.failing.clear)
    assert "Swarm has paused the update of web" in (await swarm.run(UPDATE)).text
    assert_settled(swarm, shop, None)


async def test_a_service_that_was_failing_before_is_named_but_undoes_nothing(swarm, trace, monkeypatch):
    monkeypatch.setattr("backends.change.recreate.run._TIMEOUT", 0.0)
    await docker(swarm, "network create -d overlay back")
    await swarm.create("web", "--replicas 2 --network back --constraint node.hostname==nowhere")
    result = await swarm.do(UPDATE)
    assert "Still not running all tasks, as before: web. See dnet-tui why." in result.outcome.warnings


async def test_a_service_with_a_waiting_task_is_stopped_since_its_rolling_update_would_stall(swarm, trace, monkeypatch):
    monkeypatch.setattr("backends.change.recreate.run._TIMEOUT", 0.0)
    await docker(swarm, "network create -d overlay back")
    await swarm.create("web", "--replicas 3 --replicas-max-per-node 1 --network back")
    prepared = await swarm.plan(UPDATE)
    assert [(row.now, row.after) for row in prepared.plan.rows] == [("2 running", "2 restarts")]
    assert "would stall a rolling update" in " ".join(prepared.plan.all_warnings)
    (user,) = prepared.plan.compiled.state(RecreateState).stopping.services
    assert (user.was_up, user.may_stay_short) == (True, True)
    await swarm.do(prepared)
    assert (swarm.replicas("web"), len(swarm.nodes("web"))) == (3, 2)


async def test_a_service_that_is_short_for_a_moment_still_rolls(swarm, monkeypatch):
    # GIVEN a task that has just begun to wait, and is no longer needed a second later
    async def a_second_later(seconds):
        swarm.scale("web", 2)
        swarm.settle()

    await docker(swarm, "network create -d overlay back")
    await swarm.create("web", "--replicas 3 --replicas-max-per-node 1 --network back")
    for task in swarm.tasks("web"):
        task["CreatedAt"] = swarm.world.stamp(-3600)  # so that a slow test does not age it
    monkeypatch.setattr(stalling, "asyncio", Mock(sleep=a_second_later))
    # THEN it is not stopped
    plan = (await swarm.plan(UPDATE)).plan
    assert [(row.now, row.after) for row in plan.rows] == [("2 running", "4 rolling updates")]


async def test_the_rolling_services_are_the_first_to_return_to_a_full_network(swarm, trace):
    await docker(swarm, "network create -d overlay --subnet 10.9.0.0/28 back")
    await swarm.create("web", "--replicas 2 --network back")
    await swarm.create("crowd", "--replicas 6 --replicas-max-per-node 2 --network back")
    old_id = network(swarm)["Id"]
    swarm.when(lambda: old_id not in str(swarm.spec("web")), cancel)
    assert "back has its old settings" in (await swarm.run("update-network --subnet 10.9.0.0/24 back")).text
    undone = swarm.steps[swarm.steps.index("undoing the completed steps") :]
    assert undone.index(f"removing {TEMPORARY} from web") < undone.index("stopping crowd")


async def test_an_undo_that_finds_no_address_ends_and_the_update_can_be_finished(swarm, trace, monkeypatch):
    def stall(service, spec, *args, update=swarm.server.scene.rollouts.update, **options):
        """As Swarm does when the first new task gets no address."""
        if service["Spec"]["Name"] != "web":
            return update(service, spec, *args, **options)
        service["Spec"] = spec
        swarm.world.changed("service", service)
        task = next(each for each in swarm.tasks("web") if each["DesiredState"] == "running")
        waiting = {"ID": "waiting", "NodeID": "", "Slot": 9, "NetworksAttachments": [], "Status": {"State": "new"}}
        swarm.world.tasks["waiting"] = copy.deepcopy(task) | waiting
        swarm.expire_waits()

    def cancel_and_stall():
        swarm.settle()
        patch.setattr(swarm.server.scene.rollouts, "update", stall)
        cancel()

    await docker(swarm, "network create -d overlay --subnet 10.9.0.0/29 back")
    await swarm.create("web", "--replicas 2 --network back")
    await swarm.create("idle", "--replicas 0 --network back")
    old_id = network(swarm)["Id"]
    with monkeypatch.context() as patch:
        swarm.when(lambda: old_id not in str(swarm.spec("web")), cancel_and_stall)
        result = await swarm.run("update-network --subnet 10.9.0.0/24 back")
    assert "back has no address left for a task of web. Finish the update instead" in result.text
    del swarm.world.tasks["waiting"]
    assert (await swarm.recover(undo=False)).ok


async def test_a_full_network_is_left_without_a_task_on_both(swarm, trace):
    await docker(swarm, "network create -d overlay --subnet 10.9.0.0/29 back")
    await swarm.create("web", "--replicas 2 --network back")
    await swarm.create("idle", "--replicas 0 --network back")  # its virtual IP takes an address
    prepared = await swarm.plan("update-network --subnet 10.9.0.0/24 back")
    assert "too few free addresses" in " ".join(prepared.plan.all_warnings)
    await swarm.do(prepared)
    assert f"adding {TEMPORARY} to web" not in swarm.steps
    assert not [step for step in swarm.steps if " of 4" in step]
    assert len(swarm.nodes("web")) == 2


@pytest.mark.parametrize("undo", [False, True])
async def test_a_recovery_reports_a_database_that_a_deploy_has_started_elsewhere(swarm, shop, undo):
    await swarm.kill(UPDATE, "adding back to web")
    own = shop["db"] | {"TaskTemplate": shop["db"]["TaskTemplate"] | {"Networks": [{"Target": network(swarm)["Id"]}]}}
    swarm.edit("db", lambda spec: spec.update(copy.deepcopy(own)))
    swarm.settle()
    result = await swarm.recover(undo=undo)
    assert (result.ok, f"Someone has started db on {OTHER} since" in result.text) == (False, True)
    assert (swarm.nodes(), swarm.data(), swarm.records()) == ([OTHER], OLD, [])


async def test_someones_paused_update_is_not_resumed(swarm, shop):
    def deploy():
        swarm.world.failing.append(("broken", 1, "broken"))
        swarm.edit("web", lambda spec: spec["TaskTemplate"]["ContainerSpec"].update(Image="broken"))
        swarm.world.schedule.advance(30)

    swarm.when("starting db", deploy)
    result = await swarm.run(UPDATE)
    assert "update of web is paused, and another update would resume it" in result.text
    assert (len(swarm.nodes("web")), len(swarm.records())) == (1, 1)


async def test_a_database_that_is_started_meanwhile_gets_no_rolling_update(swarm, trace):
    await docker(swarm, "network create -d overlay back")
    await swarm.create_db("--network back --replicas 0")
    prepared = await swarm.plan(UPDATE)
    swarm.scale("db", 1)
    tasks = swarm.tasks()
    assert "Someone has started db" in (await swarm.run(prepared)).text
    assert swarm.tasks() == tasks


async def test_a_database_that_is_scaled_to_zero_meanwhile_stays_stopped(swarm, shop):
    swarm.when("removing back from web", lambda: swarm.scale("db", 0))
    await swarm.do(UPDATE)
    assert (swarm.replicas(), swarm.spec()["Labels"]) == (0, {})


async def test_a_database_without_a_task_returns_to_its_data(swarm, trace):
    await docker(swarm, "network create -d overlay back")
    await swarm.create_db("--network back --restart-delay 1h")
    crash_without_successor(swarm)
    state = (await swarm.plan(UPDATE)).compiled.procedure
    home = swarm.world.hosts[HOME].node_id
    assert (state.stopping.services[0].homes, state.volumes) == ((home,), {home: ("tables",)})


async def test_a_global_database_that_starts_first_is_refused(swarm, trace):
    await docker(swarm, "network create -d overlay back")
    await swarm.create_db("--network back --mode global --update-order start-first")
    assert "would start a second task of db on its data" in await swarm.refusal(UPDATE)


async def test_no_namesake_is_created_while_a_node_has_the_old_network(swarm, shop, monkeypatch):
    monkeypatch.setattr("backends.change.recreate.run._TIMEOUT", 0.0)
    monkeypatch.setattr("backends.change.recreate.run.inspect", AsyncMock(return_value={"Name": "back"}))
    assert "still has its copy of the removed back" in (await swarm.run(UPDATE)).text
    assert (network(swarm), swarm.nodes(), len(swarm.records())) == (None, [HOME], 1)


async def test_a_database_without_a_task_is_guarded_also_if_a_kill_came_first(swarm, trace):
    await docker(swarm, "network create -d overlay back")
    await swarm.create_db("--network back --restart-delay 1h")
    crash_without_successor(swarm)
    await swarm.kill(UPDATE, lambda: swarm.saved.get("has_begun"))
    guards_while_stopped = []
    swarm.when(lambda: swarm.replicas() == 0, lambda: guards_while_stopped.extend(guarded(swarm)))
    assert (await swarm.recover(undo=False)).ok
    assert (guards_while_stopped, guarded(swarm)) == ([(HOME, "tables")], [])


@pytest.mark.parametrize("undo", [False, True])
@pytest.mark.parametrize("first", [9, *(pytest.param(n, marks=pytest.mark.slow) for n in range(19) if n != 9)])
async def test_it_survives_a_kill_at_each_point(swarm, shop, undo, first):
    for point in count(first + 1, 19):
        events = count(1)
        before = network(swarm)["Options"].get(MTU)
        mtu = str(1300 + point)
        swarm.when(lambda events=events, point=point: next(events) == point, kill)
        if await swarm.run(f"update-network --mtu {mtu} back") is not None:
            break
        is_undone = undo and not swarm.saved["committed"]
        result = await swarm.recover(undo=is_undone)
        assert result.ok, (point, result.text)
        assert_settled(swarm, shop, before if is_undone else mtu)
    assert point > 30
