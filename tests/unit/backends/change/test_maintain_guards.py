"""Maintenances that would run a command or reboot a node at the wrong time, twice, or without checking the result."""

from __future__ import annotations

from unittest.mock import AsyncMock, Mock

import pytest

from backends.change.maintenance import (
    overlays,
    rolling_access,
    standalone,
)
from backends.change.run import shutdown
from backends.change.run.journal import ChangeStatus
from backends.change.run.procedure import ProcedureRun
from backends.change.run.reaching import RootNeeded
from backends.demo import host as demo_host
from backends.demo.network_faults import dropped
from backends.model import Task
from backends.nodes.probe.probes import NodeAccess
from backends.nodes.relay import leftovers
from tests.unit.backends.change import small_swarm
from tests.unit.backends.change.small_swarm import HOME, MANAGER, OTHER, cancel, kill
from tests.unit.backends.cluster.test_on_fake import until

swarm = small_swarm.swarm
PATCH, REBOOT = "maintain --local-data wait --run patch", "maintain --local-data wait --reboot"
BOTH = f"{PATCH} {HOME} {OTHER}"


class Hosts:
    """What the nodes' root shells are asked, and what they answer."""

    def __init__(self, swarm):
        self.swarm, self.requests, self.answers = swarm, [], {}
        self.ignores_reboot = False

    def respond(self, world, host, operation, job, command="", respond=demo_host._respond):
        if operation != "facts" and (operation != "follow" or command):
            self.requests.append((host.name, "run" if operation == "follow" else operation))
        is_ignored = operation.startswith("reboot") and self.ignores_reboot
        text = respond(world, host, "facts" if is_ignored else operation, job, command)
        for old, new in self.answers.items() if operation != "follow" else ():
            text = text.replace(old, new)
        self.swarm.stepped(f"{host.name} answered {operation}")
        return text

    def asked(self, operation):
        """Returns the nodes that were asked to ``run``, ``stop`` or ``reboot``."""
        return [name for name, each in self.requests if each.startswith(operation)]

    def keep_command_running(self):
        self.answers["status=0"] = "running="

    def deny_root(self, monkeypatch, **fields):
        async def check_access(ids):
            return [NodeAccess(id, problem="sudo needs a password", **fields) for id in ids]

        monkeypatch.setattr(self.swarm.cluster.inside, "check_access", check_access)


@pytest.fixture
def hosts(swarm, monkeypatch):
    hosts = Hosts(swarm)
    monkeypatch.setattr(demo_host, "_respond", hosts.respond)
    return hosts


def at(swarm, step, number=0):
    return lambda: (swarm.saved.get("step"), swarm.saved.get("at")) == (step, number)


def pause(*, on):
    for change in shutdown.running:
        change.paused = on


def add_managers(swarm, count):
    for number in range(2, count + 1):
        swarm.add_node(f"mgr{number}", role="manager")


def cut_off(swarm, manager):
    swarm.world.find("node", manager)["ManagerStatus"]["Reachability"] = "unreachable"
    swarm.set_node(manager)


def relay(swarm, name=HOME):
    swarm.cluster.nodes.served = frozenset({swarm.world.hosts[name].node_id})


async def test_unclear_arguments_are_refused(swarm):
    swarm.set_node(OTHER, "down")
    for line, why in {
        f"{REBOOT} --reboot-if-required {HOME}": "exclude each other",
        REBOOT: "Name the nodes",
        f"{REBOOT} --all {HOME}": "Name the nodes",
        f"{REBOOT} {HOME} {OTHER}": f"{OTHER} is down",
        f"maintain --run ' ' {HOME}": "The command is empty",
    }.items():
        assert why in await swarm.refusal(line)


@pytest.mark.parametrize(
    ("answers", "why"),
    [({f"name={HOME}": "name=laptop"}, "on a machine named laptop"), ({"can_reboot=": ""}, "cannot be rebooted")],
)
async def test_a_wrong_or_unfit_machine_is_refused(swarm, hosts, answers, why):
    hosts.answers = answers
    assert why in await swarm.refusal(f"{REBOOT} {HOME}")


async def test_a_node_without_root_is_not_drained(swarm, hosts, monkeypatch):
    prepared = await swarm.plan(line := f"{PATCH} {HOME}")
    hosts.deny_root(monkeypatch, needs_helper=True)
    with pytest.raises(RootNeeded):
        await swarm.plan(line)
    hosts.deny_root(monkeypatch)
    assert "cannot be maintained" in await swarm.refusal(line)
    swarm.expire_waits()
    assert "sudo needs a password" in (await swarm.run(prepared)).text
    assert "draining" not in swarm.steps


async def test_a_secret_that_a_reboot_would_erase_is_refused(swarm):
    add_managers(swarm, 3)
    for name, leads in ((MANAGER, False), ("mgr2", True)):
        swarm.world.find("node", name)["ManagerStatus"]["Leader"] = leads
        swarm.set_node(name)
    swarm.cluster.nodes.shares_machine = True
    assert "would erase" in await swarm.refusal(f"{REBOOT} --run 'TOKEN=hunter2hunter2 ./patch' {MANAGER} mgr2")


async def test_the_next_node_waits_while_the_user_pauses(swarm, hosts, monkeypatch):
    async def sleep(seconds, sleep=swarm.clock.sleep):
        if swarm.steps[-1] == "paused":
            maintained.append(hosts.asked("run"))
            pause(on=False)
        await sleep(seconds)

    maintained = []
    monkeypatch.setattr(swarm.clock, "sleep", sleep)
    swarm.when("running the command", lambda: pause(on=True))
    await swarm.do(BOTH)
    assert maintained[:1] == [[HOME]]


@pytest.mark.parametrize("problem", ["node down", "node out", "lock lost", "service failing"])
async def test_a_new_problem_keeps_the_next_node_in_service(swarm, hosts, problem):
    def disturb():
        swarm.expire_waits()
        if problem == "node down":
            swarm.set_node("third", "down")
        elif problem == "node out":
            swarm.set_node("third", Labels={"dnet-tui.maintenance": "someone 1"})
        elif problem == "lock lost":
            swarm.lose_lock("the nodes")
        else:
            swarm.crash("web")

    swarm.add_node("third")
    await swarm.create("web", on="third")
    swarm.when(at(swarm, "waiting", 1), disturb)
    result = await swarm.run(BOTH)
    assert f"Not maintained: {OTHER}" in result.text
    assert swarm.steps.count("draining") == 1


async def test_no_further_node_is_taken_out_while_an_empty_one_is_down(swarm, hosts):
    swarm.add_node("third")
    swarm.when(at(swarm, "waiting", 1), lambda: (swarm.set_node("third", "down"), swarm.expire_waits()))
    assert "Down since this began: third" in (await swarm.run(BOTH)).text
    assert hosts.asked("run") == [HOME]


async def test_a_node_that_someone_has_drained_since_the_plan_stays_drained(swarm, hosts):
    prepared = await swarm.plan(f"{PATCH} {HOME}")
    swarm.set_node(HOME, Availability="drain")
    swarm.when(lambda: swarm.availability() != "drain", kill)
    await swarm.do(prepared)


async def test_a_drained_node_is_not_activated_for_the_service_that_waits_for_it(swarm, hosts):
    await swarm.create_db()
    await swarm.do(f"drain {HOME}")
    swarm.when(lambda: swarm.availability() != "drain", kill)
    await swarm.do(f"{PATCH} {HOME}")


async def test_an_undo_leaves_a_node_alone_whose_turn_has_not_come(swarm, hosts):
    await swarm.kill(BOTH, at(swarm, "waiting", 1))
    swarm.set_node(OTHER, Availability="drain")
    assert (await swarm.recover(undo=True)).ok
    assert swarm.availability(OTHER) == "drain"


@pytest.mark.parametrize("when", ["waiting", "rebooting"])
async def test_a_manager_is_not_rebooted_without_a_spare_one(swarm, hosts, when):
    add_managers(swarm, 3)
    swarm.when(at(swarm, when), lambda: (cut_off(swarm, "mgr3"), swarm.expire_waits()))
    assert "could lose its quorum" in (await swarm.run(f"{REBOOT} mgr2")).text
    assert hosts.asked("reboot") == []


async def test_the_consent_to_lose_the_quorum_does_not_cover_another_failure(swarm, hosts):
    prepared = await swarm.plan(f"{REBOOT} {MANAGER}")
    swarm.when(at(swarm, "rebooting"), lambda: (cut_off(swarm, MANAGER), swarm.expire_waits()))
    assert "could lose its quorum" in (await swarm.run(prepared)).text
    assert hosts.asked("reboot") == []


@pytest.mark.parametrize("change", [{"Availability": "active"}, {"Labels": {}}])
@pytest.mark.parametrize(("line", "step"), [(PATCH, "running the command"), (REBOOT, "rebooting")])
async def test_a_node_that_someone_has_taken_back_is_left_alone(swarm, hosts, line, step, change):
    swarm.when(at(swarm, step), lambda: swarm.set_node(HOME, **change))
    assert "Someone has returned" in (await swarm.run(f"{line} {HOME}")).text
    assert hosts.asked("run") == hosts.asked("reboot") == []


async def test_a_command_that_fails_is_followed_by_no_reboot_and_no_other_node(swarm, hosts):
    hosts.answers["status=0"] = "status=100"
    assert "exited with 100" in (await swarm.run(f"{BOTH} --reboot")).text
    assert (hosts.asked("run"), hosts.asked("reboot"), swarm.availability()) == ([HOME], [], "active")


async def test_a_command_is_waited_for_and_no_reboot_is_added(swarm, hosts):
    hosts.keep_command_running()
    swarm.when(lambda: swarm.steps.count(f"{HOME} answered follow") == 3, hosts.answers.clear)
    await swarm.do(f"{PATCH} {HOME}")
    assert (hosts.asked("run"), hosts.asked("reboot")) == ([HOME], [])


async def test_a_node_whose_command_does_not_end_stays_drained(swarm, hosts, monkeypatch):
    hosts.keep_command_running()
    swarm.when(at(swarm, "running the command"), lambda: monkeypatch.setattr(ProcedureRun, "time_limit", 0.1))
    result = await swarm.run(f"{PATCH} {HOME}")
    assert ("still runs" in result.text, "undoing the completed steps" in swarm.steps) == (True, False)
    swarm.world.hosts[HOME].jobs[swarm.records()[0].id] = ""
    assert "still runs" in (await swarm.recover(undo=True)).text
    assert (swarm.availability(), hosts.asked("stop")) == ("drain", [])


async def test_a_second_cancel_stops_the_command_before_the_node_returns(swarm, hosts):
    hosts.keep_command_running()
    swarm.when(f"{HOME} answered follow", cancel)
    swarm.when("waiting for the command", cancel)
    await swarm.run(f"{PATCH} {HOME}")
    assert (hosts.asked("stop"), swarm.availability()) == ([HOME], "active")


async def test_a_dropped_login_during_the_undo_does_not_stop_the_command(swarm, hosts):
    def hang_up():
        for change in shutdown.running:
            change.signalled = True
        cancel()

    hosts.keep_command_running()
    swarm.when(f"{HOME} answered follow", cancel)
    swarm.when("waiting for the command", hang_up)
    await swarm.run(f"{PATCH} {HOME}")
    assert (hosts.asked("stop"), swarm.availability(), len(swarm.records())) == ([], "drain", 1)


async def test_an_undo_does_not_start_the_command(swarm, hosts):
    await swarm.kill(f"{PATCH} {HOME}", at(swarm, "running the command"))
    assert (await swarm.recover(undo=True)).ok
    assert hosts.asked("run") == []


async def test_a_command_that_was_cut_off_by_a_reboot_is_not_repeated(swarm, hosts):
    await swarm.kill(f"{PATCH} {HOME}", "patch")
    swarm.world.hosts[HOME].booted, swarm.world.hosts[HOME].jobs = 1.0, {}
    assert "rebooted during the command" in (await swarm.recover(undo=False)).text
    assert (await swarm.recover(undo=False)).ok
    assert hosts.asked("run") == [HOME]


async def test_a_node_is_not_rebooted_again_after_a_kill(swarm, hosts):
    await swarm.kill(f"{REBOOT} {HOME}", f"{HOME} answered reboot")
    assert (await swarm.recover(undo=False)).ok
    assert hosts.asked("reboot") == [HOME]


async def test_a_node_stays_drained_until_it_has_rebooted(swarm, hosts):
    hosts.ignores_reboot = True
    await swarm.kill(f"{REBOOT} {HOME}", "waiting for a new boot ID")
    # WHEN that is undone THEN the reboot is waited for, too
    swarm.when("waiting for a new boot ID", cancel)
    assert "may still do so" in " ".join((await swarm.recover(undo=True)).outcome.warnings)
    assert hosts.asked("reboot") == [HOME]


@pytest.mark.parametrize("fault", ["down", "no manager", "locked"])
async def test_a_node_that_is_not_back_stays_drained(swarm, hosts, fault, monkeypatch):
    def break_down():
        swarm.world.hosts[HOME].booted = 1.0
        swarm.expire_waits()
        if fault == "down":
            swarm.set_node(HOME, "down")
        elif fault == "no manager":
            swarm.server.faults.set("/nodes", "error")
        else:
            swarm.world.hosts[HOME].info["Swarm"] = {"LocalNodeState": "locked"}

    hosts.ignores_reboot = True
    swarm.when(f"{HOME} answered reboot", break_down)
    text = (await swarm.run(f"{REBOOT} {HOME}")).text
    assert f"{HOME} is not back" in text
    causes = {"down": "Swarm reports the node as down", "no manager": "Simulated failure", "locked": "is locked"}
    assert causes[fault] in text
    assert (swarm.availability(), len(swarm.records())) == ("drain", 1)


@pytest.mark.parametrize(
    ("fault", "cause"),
    [
        ("down", "Swarm reports the node as down."),
        ("no login", "sudo needs a password."),
    ],
)
async def test_a_long_wait_for_a_node_names_its_cause_once(swarm, hosts, fault, cause, monkeypatch):
    def break_down():
        swarm.clock.leap = rolling_access._EXPLAIN_AFTER
        if fault == "down":
            swarm.set_node(HOME, "down")
        else:
            hosts.deny_root(monkeypatch)

    hosts.ignores_reboot = True
    swarm.when(f"{HOME} answered reboot", break_down)
    await swarm.run(f"{REBOOT} {HOME}")
    assert [step for step in swarm.steps if "still waiting" in step] == [f"still waiting: {cause}"]


async def test_with_autolock_the_wait_for_a_node_names_the_unlock_command(swarm, hosts):
    def go_down():
        swarm.expire_waits()
        swarm.set_node(HOME, "down")

    await swarm.do("docker swarm update --autolock")
    swarm.cluster.refresh()
    await until(lambda: getattr(swarm.cluster.snapshot.swarm, "autolock", False), "the new setting")
    hosts.ignores_reboot = True
    swarm.when(f"{HOME} answered reboot", go_down)
    assert "run docker swarm unlock there" in (await swarm.run(f"{REBOOT} {HOME}")).text


async def test_a_refused_reboot_is_not_waited_for(swarm, hosts):
    hosts.ignores_reboot, hosts.answers["docker="] = True, "failed=Access denied"
    await swarm.kill(f"{REBOOT} {HOME}", "undoing")
    swarm.when("waiting for the reboot", kill)
    assert (await swarm.recover(undo=True)).ok
    # WHEN it is not killed THEN it says why
    assert "The reboot failed: Access denied" in (await swarm.run(f"{REBOOT} {HOME}")).text


async def test_a_reboot_that_is_not_repeated_is_not_waited_for(swarm, hosts, monkeypatch):
    hosts.ignores_reboot = True
    monkeypatch.setattr("backends.change.maintenance.rolling_access.RESPONSE_TIMEOUT", 0.0)
    swarm.when(f"{HOME} answered reboot", lambda: swarm.set_node(HOME, Availability="active"))
    await swarm.kill(f"{REBOOT} {HOME}", "undoing")
    swarm.when("waiting for the reboot", kill)
    assert (await swarm.recover(undo=True)).ok
    assert hosts.asked("reboot") == [HOME]


async def test_the_reboot_of_our_own_machine_leaves_the_rest_to_recover(swarm, hosts):
    add_managers(swarm, 3)
    swarm.cluster.nodes.shares_machine, locks = True, []
    swarm.when(f"{MANAGER} answered reboot", lambda: locks.append(swarm.locks()))
    result = await swarm.run(f"{REBOOT} {MANAGER}")
    assert (result.status, locks, len(swarm.records())) == (ChangeStatus.UNKNOWN, [set()], 1)


async def test_a_relayed_node_takes_no_tasks_during_its_command_and_reboots_when_empty(swarm, hosts):
    relay(swarm)
    swarm.when(at(swarm, "running the command"), lambda: swarm.set_node(HOME, Availability="active"))
    swarm.when("patch", lambda: availabilities.append(swarm.availability()))
    swarm.when(f"{HOME} answered reboot", lambda: swarm.when(lambda: swarm.availability() == "drain", kill))
    availabilities = []
    assert await swarm.run(f"{PATCH} --reboot {HOME}") is None
    assert (availabilities, hosts.asked("reboot-later")) == (["pause"], [HOME])


async def test_a_command_is_not_sent_through_a_relay_task_that_the_drain_is_stopping(swarm, hosts, monkeypatch):
    def stop_relay():
        requests_until_then.append(list(hosts.requests))
        tasks.clear()

    relay(swarm)
    tasks = [Task(id="relay", node_id=swarm.world.hosts[HOME].node_id, state="running", desired_state="shutdown")]
    monkeypatch.setattr(leftovers, "tasks_of", AsyncMock(return_value=tasks))
    requests_until_then = []
    swarm.when("waiting for the relay task to stop", stop_relay)
    await swarm.do(f"{PATCH} {HOME}")
    assert (requests_until_then, hosts.asked("run")) == ([[]], [HOME])


async def test_a_relayed_node_is_left_alone_until_it_has_reported_after_its_reboot(swarm, hosts):
    relay(swarm)
    hosts.ignores_reboot = True
    await swarm.kill(f"{REBOOT} {HOME}", "waiting for the node")
    assert (swarm.availability(), hosts.asked("reboot")) == ("drain", [HOME])


async def test_a_recovery_without_the_relay_service_changes_nothing(swarm, hosts, monkeypatch):
    relay(swarm)
    await swarm.kill(f"{PATCH} {HOME}", at(swarm, "running the command"))
    swarm.cluster.nodes.served = frozenset()
    hosts.deny_root(monkeypatch)
    swarm.when(lambda: swarm.availability() != "drain", kill)
    assert "--via-swarm" in (await swarm.recover(undo=False)).text


async def test_a_node_that_loses_its_root_access_returns_to_service(swarm, hosts, monkeypatch):
    swarm.when("draining", lambda: hosts.deny_root(monkeypatch))
    monkeypatch.setattr("backends.change.maintenance.rolling_access.RESPONSE_TIMEOUT", 0.0)
    assert "sudo needs a password" in (await swarm.run(f"{PATCH} {HOME}")).text
    assert swarm.availability() == "active"


async def test_a_node_that_is_down_after_its_command_is_not_called_maintained(swarm, hosts):
    swarm.when(at(swarm, "activating"), lambda: (swarm.set_node(HOME, "down"), swarm.expire_waits()))
    assert f"{HOME} is down" in (await swarm.run(f"{PATCH} {HOME}")).text
    assert "checking" not in swarm.steps


async def test_a_service_that_does_not_start_again_ends_the_maintenance(swarm, hosts):
    await swarm.create_db()
    swarm.when(at(swarm, "activating"), lambda: swarm.world.failing.append(("nginx", 1, "broken")))
    await swarm.kill(f"{PATCH} {HOME}", "undoing")
    assert "checking" not in swarm.steps


async def test_a_service_that_fails_after_the_last_node_fails_the_maintenance(swarm, hosts):
    await swarm.create("web", on=OTHER)
    swarm.when(at(swarm, "checking"), lambda: swarm.crash("web"))
    assert not (await swarm.run(f"{PATCH} {HOME}")).ok


async def test_only_a_container_that_docker_failed_to_start_is_started(swarm, hosts):
    def restart_engine():
        for name, container in containers.items():
            container["State"].update(Status="exited", Running=False, Error="no network" * (name != "stopped"))

    containers = {name: swarm.container(name, restart="always") for name in ("proxy", "stopped")}
    containers["plain"] = swarm.container("plain")
    containers["old"] = swarm.container("old", restart="always", state="exited")
    swarm.when("patch", restart_engine)
    await swarm.do(f"{PATCH} {HOME}")
    assert [name for name, container in containers.items() if container["State"]["Running"]] == ["proxy"]


@pytest.mark.parametrize("undo", [False, True])
async def test_a_container_that_keeps_restarting_is_reported_without_its_secret(swarm, hosts, undo):
    proxy = swarm.container("proxy", restart="always")
    await swarm.kill(f"{PATCH} {HOME}", at(swarm, "activating"))
    proxy["State"].update(Status="restarting", Error="cannot mount o=password=hunter2hunter2")
    swarm.expire_waits()
    text = (await swarm.recover(undo=undo)).text
    assert (text.count("proxy has not started again"), "hunter2" in text) == (1, False)
    assert "could not be checked" not in text


def drop_large_packets(do, _, response):
    if do == "packet" and response["size"] > 1000:
        response["way"] = ()


@pytest.mark.parametrize("fault", ["large packets", "no answer"])
async def test_a_node_whose_overlay_does_not_pass_takes_no_tasks(swarm, hosts, fault, monkeypatch):
    async def no_pings(*_, **__):
        return None

    def break_overlay():
        swarm.expire_waits()
        if fault == "no answer":
            monkeypatch.setattr(overlays, "ping_from_balancer", no_pings)
        else:
            swarm.world.network_faults.append(drop_large_packets)

    await swarm.create("web", "-p 80:80", on=OTHER)
    swarm.when(at(swarm, "checking"), break_overlay)
    assert "takes no new tasks for now" in (await swarm.run(f"{PATCH} {HOME}")).text
    assert (swarm.availability(), len(swarm.records())) == ("pause", 1)


async def test_no_task_is_drained_to_a_node_whose_overlay_has_broken(swarm, hosts, monkeypatch):
    await swarm.create("web", "-p 80:80", on=OTHER)
    monkeypatch.setattr("backends.change.maintenance.rolling_checks._OVERLAY_TIMEOUT", 0.0)
    swarm.when(at(swarm, "draining", 1), lambda: swarm.world.network_faults.append(dropped(HOME, "", OTHER, 4789)))
    assert "takes no new tasks until you run" in (await swarm.run(BOTH)).text
    assert (hosts.asked("run"), swarm.availability()) == ([HOME], "pause")


async def test_an_overlay_without_a_peer_is_not_called_tested(swarm, hosts):
    swarm.set_node(OTHER, "down")
    swarm.world.find("node", MANAGER)["Status"]["State"] = "unknown"
    swarm.set_node(MANAGER)
    await swarm.plan(f"activate {HOME}")  # waits until the nodes' states are known
    check = await overlays.check_overlays(swarm.cluster, swarm.cluster.snapshot, swarm.world.hosts[HOME].node_id)
    assert check.summary == "overlay traffic is untested (no peer to ping)"


async def test_without_a_command_or_reboot_the_host_and_its_containers_are_left_alone(swarm, hosts, monkeypatch):
    monkeypatch.setattr(standalone, "start_failed", start := AsyncMock(return_value=[]))
    swarm.container("proxy", restart="always")
    swarm.when(at(swarm, "rebooting"), saved_as_rebooting := Mock())
    await swarm.do(f"maintain {HOME}")
    assert (hosts.requests, start.called, saved_as_rebooting.called) == ([], False, False)


async def test_a_service_that_may_need_an_extra_replica_at_a_later_turn_says_so(swarm):
    await swarm.create("web", "-p 80 --replicas 2")
    (row,) = (await swarm.plan(f"maintain {HOME} {OTHER}")).compiled.procedure.rows
    assert (row.after, row.choices[0]) == ("extra if needed", "auto")


async def test_an_undo_does_not_wait_for_a_reboot_that_is_long_past(swarm, hosts, monkeypatch):
    await swarm.kill(f"{REBOOT} {HOME}", f"{HOME} answered reboot")
    monkeypatch.setattr("backends.change.maintenance.rolling_access.RESPONSE_TIMEOUT", 0.0)
    hosts.deny_root(monkeypatch)
    result = await swarm.recover(undo=True)
    assert (result.ok, result.outcome.warnings, swarm.availability()) == (True, (), "active")


@pytest.mark.parametrize(
    ("step", "number", "text"),
    [("draining", 0, f"{HOME} is active again. Not maintained: {HOME}."), ("waiting", 1, "All nodes were maintained.")],
)
async def test_an_undo_says_which_nodes_were_not_maintained(swarm, hosts, step, number, text):
    await swarm.kill(f"{PATCH} {HOME}", at(swarm, step, number))
    assert text in (await swarm.recover(undo=True)).text


async def test_an_undo_does_not_call_a_node_active_that_is_down(swarm, hosts):
    await swarm.kill(f"{PATCH} {HOME}", at(swarm, "activating"))
    swarm.set_node(HOME, "down")
    assert f"{HOME} is down; once it is back" in (await swarm.recover(undo=True)).text
