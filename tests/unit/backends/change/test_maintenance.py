"""Drain, activate, rebalance and maintain, on the simulated swarm."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
from collections import Counter
from dataclasses import replace

import pytest

from backends.change.effects import RiskLevel
from backends.change.line import parse_line
from backends.change.maintenance import (
    emptying,
    rolling_access,
    rolling_checks,
    rolling_plan,
    steps,
)
from backends.change.maintenance.overlays import OverlayCheck, OverlayFault
from backends.change.maintenance.rolling_state import MaintainState, MaintenanceProgress, NodeStep, QueuedNode
from backends.change.overrides.applying import confined, surged
from backends.change.overrides.override import own_spec
from backends.change.plan import ConfirmationLevel
from backends.change.run import shutdown
from backends.change.run.bound import Prepared
from backends.change.run.changer import Changer
from backends.change.run.executor import Observer
from backends.change.run.interrupted import find_unfinished
from backends.change.run.journal import ChangeStatus, Journal
from backends.change.run.procedure import ProcedureRun
from backends.change.run.recovery import prepare_recovery
from backends.change.run.unfinished import Operation
from backends.change.run.watch import interest_for
from backends.demo import host as demo_host
from backends.demo.clock import Schedule
from backends.demo.launch import DemoCluster, DemoTransport
from backends.demo.network_faults import dropped
from backends.engine.client import SdkEngine
from backends.model import Kind
from backends.model.api import Interest
from backends.model.base import MAINTENANCE_LABEL
from backends.nodes.probe.probes import PrivilegeMethod
from backends.state.balance import crowded_services
from backends.state.waiting import wait_until
from tests.applying import apply
from tests.contract.test_changer_contract import FastClock
from tests.needs import needs_compose
from tests.unit.backends.change.transfer.test_move import Killed, after, sampled
from tui.headless import plan as printed_plan

HOME, OTHER = "worker-1", "worker-2"
DRAIN = f"dnet-tui drain --local-data wait {HOME}"
MAINTAIN = f"dnet-tui maintain --local-data wait --run 'apt upgrade' --reboot {HOME}"
_KINDS = frozenset({Kind.NODE, Kind.SERVICE, Kind.NETWORK, Kind.TASK})


class Swarm:
    """``web`` has one replica on ``HOME``, and ``db`` a volume there. Both may also run on ``OTHER``."""

    def __init__(self, cluster, folder):
        self.cluster, self.folder, self.messages = cluster, folder, []
        self.changer = Changer(cluster, Journal(folder / "journal.jsonl"), clock=FastClock())
        self.on_progress = lambda text: None

    def world(self, function):
        return self.cluster.transport._server.call(lambda server: function(server.world))

    async def plan(self, line):
        return await self.changer.prepare(parse_line(line), expected=())

    async def docker(self, line):
        outcome = await self.changer.submit(await self.plan(f"docker {line}"), override=True)
        assert outcome.state == "done", outcome.message

    def _progress(self, text):
        self.messages.append(text)
        self.on_progress(text)

    def _watch(self, _, goals):
        self.cluster.watch(Interest(_KINDS).merged(interest_for(goals)))
        self.cluster.refresh()

    async def run(self, line):
        prepared = await self.plan(line)
        assert isinstance(prepared, Prepared), prepared
        return await apply(self.changer, prepared, self._progress, on_accepted=self._watch)

    async def recover(self, *, undo):
        (change,), _ = await find_unfinished(self.changer)
        return await (await prepare_recovery(self.changer, change.request(undo=undo))).execute(
            Observer.of(self._progress, self._watch)
        )

    async def create(self, name, flags="", image="nginx"):
        await self.docker(f"node update --availability pause {OTHER}")
        await self.docker(f"service create -d --name {name} --constraint node.labels.pool==a {flags} {image}")
        while sum((await self.nodes(name)).values()) < (await self.spec(name))["Mode"]["Replicated"]["Replicas"]:
            await asyncio.sleep(0.01)
        await self.docker(f"node update --availability active {OTHER}")

    async def spec(self, name, key="Spec"):
        return (await self.cluster.engine.call("GET", f"/services/{name}")).get(key)

    async def nodes(self, name):
        tasks = await self.cluster.engine.list(Kind.TASK, {"service": [name]})
        return Counter(self.cluster.snapshot.node_name(task.node_id) for task in tasks if task.is_up)

    async def state(self):
        nodes = await self.cluster.engine.call("GET", "/nodes")
        return [await self.spec("web"), await self.spec("db"), *(node["Spec"] for node in nodes)]

    async def assert_as_before(self):
        assert await self.state() == self.before
        for name in ("web", "db"):
            assert await self.spec(name, "PreviousSpec") in (None, await self.spec(name))
        assert await self.nodes("db") == {HOME: 1}
        assert (await self.nodes("web")).total() == 1
        assert await find_unfinished(self.changer) == ([], [])


@pytest.fixture
async def swarm(tmp_path, monkeypatch):
    schedule = Schedule.after
    monkeypatch.setattr(Schedule, "after", lambda self, delay, step: schedule(self, delay / 100, step))
    for name in ("service.convergence._MONITOR", "run.moves._STEADY"):
        monkeypatch.setattr(f"backends.change.{name}", 0.05)
    cluster = DemoCluster(DemoTransport("quiet"), SdkEngine, interest=Interest(_KINDS), without_ssh=())
    async with contextlib.aclosing(cluster):
        await cluster.start()
        await wait_until(cluster, lambda: cluster.snapshot.listed.keys() >= _KINDS, 60)
        swarm = Swarm(cluster, tmp_path)
        for service in cluster.snapshot.services.values():
            await cluster.engine.call("DELETE", f"/services/{service.id}")
        swarm.world(lambda world: world.network_faults.clear())
        for node in (HOME, OTHER):
            await swarm.docker(f"node update --label-add pool=a {node}")
        await swarm.create("web", "--update-monitor 50ms -p 8099:80")
        await swarm.create("db", "--update-monitor 50ms --mount src=tables,dst=/db")
        swarm.before = await swarm.state()
        polling = asyncio.create_task(poll(cluster))
        yield swarm
        polling.cancel()


async def poll(cluster):
    """The feed would wait for real seconds."""
    while True:
        await asyncio.sleep(0.1)
        cluster._primary.refresh()


async def rows(swarm, line=DRAIN):
    return {row.name: (row.after, row.note) for row in (await swarm.plan(line)).plan.rows}


async def test_a_drain_names_a_node_that_went_down_meanwhile(swarm):
    prepared = await swarm.plan(DRAIN)
    other = next(n for n in swarm.cluster.snapshot.nodes.values() if n.name == "worker-3")
    swarm.world(lambda world: world.nodes[other.id]["Status"].update(State="down"))
    result = await apply(swarm.changer, prepared, swarm._progress, on_accepted=swarm._watch)
    assert f"{HOME} is drained. Went down meanwhile: worker-3." in result.text


async def test_a_drain_keeps_a_task_running_and_data_waits_for_the_node(swarm):
    counts = []

    async def count():
        counts.append((await swarm.nodes("web")).total())

    # WHEN the node is drained THEN web always has a running task, and db has none
    with after(count, (ProcedureRun, "_send"), (ProcedureRun, "follow")):
        result = await swarm.run(DRAIN)
    assert result.ok, result.text
    assert (min(counts), max(counts)) == (1, 2)
    assert (await swarm.nodes("web"), await swarm.nodes("db")) == ({OTHER: 1}, {})
    assert result.text.endswith(f"Waiting for it: db. To return {HOME}, run dnet-tui activate {HOME}.")
    # THEN docker's own activation says what it leaves behind
    plain = await swarm.plan(f"docker node update --availability active {HOME}")
    assert "dnet-tui activate" in " ".join(plain.plan.all_warnings)
    # WHEN it is activated THEN all is as before
    assert "Running again: db" in (await swarm.run(f"dnet-tui activate {HOME}")).message
    await swarm.assert_as_before()


async def test_each_service_has_a_row_that_says_why(swarm):
    for name, flags in {
        "single": "--label dnet-tui.singleton=true",
        "pinned": f"--constraint node.hostname=={HOME}",
        "once": "--restart-condition none --replicas 2",
        "many": "--replicas 5 -p 8098:80",
        "reader": "-p 8097:80 --mount src=pages,dst=/www,ro --hostname n{{.Task.Slot}}",
    }.items():
        await swarm.create(name, flags)
    found = await rows(swarm)
    assert found["web"] == ("extra replica", "no downtime: publishes a port")
    assert found["many"][0] == "3 extra replicas"
    assert found["db"] == ("waits for node", "local data; down meanwhile")
    assert found["single"][1].endswith("it must never run twice")
    assert found["pinned"][0] == "cannot move"
    assert HOME in found["pinned"][1]
    assert found["once"][0] == "stops for good"
    warnings = " ".join((await swarm.plan(DRAIN)).plan.all_warnings)
    for text in ("outage: db, once, pinned and single.", "reader reads the volume pages", "reader uses {{.Task.Slot}}"):
        assert text in warnings
    # WHEN rows are changed THEN only what is safe is accepted
    changed = await rows(swarm, f"{DRAIN} --service web=drain --service once=wait")
    assert (changed["web"][0], changed["once"][0]) == ("moves", "waits for node")
    for choice, why in (("db=surge", "local data"), ("single=surge", "never run twice"), ("web=fly", "invalid")):
        assert why in (await swarm.plan(f"{DRAIN} --service {choice}"))[0].message
    assert (await swarm.plan(f"{DRAIN} --service db=drain")).plan.risk_level is RiskLevel.LOSES


async def test_services_share_the_room_that_is_left(swarm):
    # GIVEN two services, of which the other node can take one
    node = next(node for node in swarm.cluster.snapshot.nodes.values() if node.name == OTHER)
    for name in ("first", "second"):
        await swarm.create(name, f"-p 80 --reserve-memory {node.memory * 4 // 10}")
    await swarm.docker(
        f"service create -d --name guest --constraint node.id=={node.id} --reserve-memory {node.memory * 3 // 10} nginx"
    )
    while not await swarm.nodes("guest"):
        await asyncio.sleep(0.01)
    found = await rows(swarm)
    assert (found["first"][0], found["second"][0]) == ("extra replica", "cannot move")


async def test_the_plan_names_lost_rollbacks_and_missing_health_checks(swarm):
    await swarm.docker("service update -d --label-add tier=front web")
    warnings = " ".join((await swarm.plan(DRAIN)).plan.all_warnings)
    assert "can no longer undo the last update of web" in warnings
    assert "No health check found for web" in warnings


async def test_a_drain_can_move_the_data(swarm):
    await (await swarm.cluster.engine_at(swarm.world(lambda w: w.hosts[HOME].node_id))).call(
        "POST", "/volumes/create", body={"Name": "tables"}
    )
    swarm.world(lambda world: world.hosts[HOME].data.update(tables={"table": b"rows"}))
    result = await swarm.run(f"dnet-tui drain --local-data move {HOME}")
    assert result.ok, result.text
    assert await swarm.nodes("db") == await swarm.nodes("web") == {OTHER: 1}
    assert swarm.world(lambda world: world.hosts[OTHER].data["tables"]) == {"table": b"rows"}


async def test_an_outage_that_was_not_planned_stops_the_drain(swarm):
    # GIVEN a plan, after which the other node stops taking tasks
    prepared = await swarm.plan(DRAIN)
    await swarm.docker(f"node update --availability pause {OTHER}")
    result = await apply(swarm.changer, prepared)
    assert "web would be down, which the plan did not show" in result.text
    await swarm.docker(f"node update --availability active {OTHER}")
    await swarm.assert_as_before()


@contextlib.contextmanager
def interrupted_after(number, interrupt):
    """Interrupts a procedure after that many writes and saves."""
    count, save = itertools.count(1), Operation.save

    def step(_=None):
        if next(count) == number:
            interrupt()
        return asyncio.sleep(0)

    with after(step, (ProcedureRun, "_send")) as patch, contextlib.suppress(Killed):
        patch.setattr(Operation, "save", lambda *args: step(save(*args)).close())
        yield


def kill():
    raise Killed


def cancel():
    for change in shutdown.running:
        change.cancel.set()


@pytest.mark.parametrize("how", ["finish", "undo", "cancel"])
@pytest.mark.parametrize("number", sampled(range(1, 29), 8))
async def test_nothing_remains_of_a_maintenance_that_is_interrupted(swarm, number, how):
    # GIVEN an interruption, after the last step at the latest
    with interrupted_after(number, cancel if how == "cancel" else kill):
        await swarm.run(MAINTAIN)
    if (await find_unfinished(swarm.changer))[0]:
        assert how != "cancel"
        result = await swarm.recover(undo=how == "undo")
        assert result.ok, result.text
    await swarm.assert_as_before()


async def test_an_interrupted_maintenance_keeps_others_from_starting(swarm):
    with interrupted_after(8, kill):
        await swarm.run(MAINTAIN)
    for line in (f"dnet-tui maintain {OTHER}", f"dnet-tui drain {OTHER}"):
        assert f"has taken {HOME} out of service" in (await swarm.plan(line))[0].message
    # WHEN its record is gone THEN an activation still removes all traces
    for path in swarm.folder.glob("unfinished/*"):
        path.unlink()
    assert (await swarm.run(f"dnet-tui activate {HOME}")).ok
    await swarm.assert_as_before()


async def test_a_recovery_does_not_reboot_a_node_that_is_back_in_service(swarm):
    # GIVEN a kill during the command, after which someone activates the node
    swarm.on_progress = lambda text: text.is_output and kill()
    with contextlib.suppress(Killed):
        await swarm.run(MAINTAIN)
    swarm.on_progress, booted = lambda _: None, swarm.world(lambda world: world.hosts[HOME].booted)
    await swarm.docker(f"node update --availability active {HOME}")
    assert f"Someone has returned {HOME} to service" in (await swarm.recover(undo=False)).text
    assert swarm.world(lambda world: world.hosts[HOME].booted) == booted
    await swarm.assert_as_before()


async def test_a_node_that_ignores_the_reboot_stays_drained(swarm, monkeypatch):
    requests = []
    monkeypatch.setattr(demo_host, "_reboot", lambda *_: requests.append(1))
    monkeypatch.setattr(rolling_access, "RESPONSE_TIMEOUT", 0.0)
    assert "its boot ID stays the same" in (await swarm.run(MAINTAIN)).text
    assert (len(requests), await swarm.nodes("db")) == (3, {})


@needs_compose
async def test_a_deploy_does_not_release_a_service_that_waits_for_its_data(swarm, tmp_path):
    # GIVEN a stack whose database waits for the drained node
    compose = tmp_path / "compose.yml"
    service = "{image: nginx, volumes: ['rows:/db'], deploy: {placement: {constraints: [node.labels.pool==a]}}}"
    compose.write_text(f"services: {{db: {service}}}\nvolumes: {{rows: {{}}}}\n")
    await swarm.docker(f"node update --availability pause {OTHER}")
    await swarm.docker(deploy := f"stack deploy -c {compose} shop")
    while not await swarm.nodes("shop_db"):
        await asyncio.sleep(0.01)
    await swarm.docker(f"node update --availability active {OTHER}")
    assert (await swarm.run(DRAIN)).ok
    assert "shop_db waits for a drained node" in (await swarm.plan(f"docker {deploy}"))[0].message
    assert isinstance(await swarm.plan("docker service update --label-rm dnet-tui.confined shop_db"), Prepared)


async def test_the_plan_shows_an_outage_that_only_a_later_node_would_cause(swarm):
    await swarm.docker("service scale -d web=2")
    while len(await swarm.nodes("web")) < 2:
        await asyncio.sleep(0.01)
    line = f"dnet-tui maintain --local-data wait --service web=drain {HOME} {OTHER}"
    assert (await rows(swarm, line))["web"] == ("moves", "down if its tasks gather on one node")
    assert (await swarm.run(line)).ok


async def test_a_printed_plan_names_its_targets_and_the_consent_that_it_needs(swarm, monkeypatch, capfd):
    # GIVEN a node on which only a helper container gives root
    async def check_access(node_ids, check=swarm.cluster.inside.check_access):
        return [replace(access, method=PrivilegeMethod.HELPER) for access in await check(node_ids)]

    root_shell = swarm.cluster.inside.root_shell
    monkeypatch.setattr(swarm.cluster.inside, "root_shell", lambda id, _: root_shell(id, PrivilegeMethod.ROOT))
    monkeypatch.setattr(swarm.cluster.inside, "check_access", check_access)
    prepared = await swarm.plan(MAINTAIN)
    # THEN the command to copy allows that, but the journal's, which the UI repeats, does not
    assert prepared.plan.command == prepared.plan.redacted_command == f"{prepared.entry.line} --allow-helper"
    # THEN each request names its node or service
    printed_plan._show(prepared.plan, prepared.snapshot)
    sends = [text.split()[-1] for text in capfd.readouterr().out.splitlines() if text.startswith("  sends")]
    assert {*sends} == {f"({HOME})", "(web)", "(db)"}


async def test_only_one_of_two_plans_runs(swarm):
    plans = [await swarm.plan(line) for line in (MAINTAIN, f"dnet-tui maintain --local-data wait {OTHER}")]
    runs = (apply(swarm.changer, plan, on_accepted=swarm._watch) for plan in plans)
    assert sorted(result.status for result in await asyncio.gather(*runs)) == ["done", "refused"]


async def test_workers_go_first_and_the_leader_last(swarm):
    prepared = await swarm.plan("dnet-tui maintain --all --reboot --local-data wait")
    nodes = [prepared.snapshot.nodes[node.id] for node in prepared.compiled.procedure.queue]
    assert [node.role for node in nodes] == sorted((node.role for node in nodes), reverse=True)
    assert nodes[-1].is_leader
    # WHEN another manager is unreachable THEN the reboot of one is refused
    swarm.world(lambda world: world.find("node", "manager-3")["ManagerStatus"].update(Reachability="unreachable"))
    plan = (await swarm.plan("dnet-tui maintain --reboot manager-2")).plan
    assert (plan.verdict, plan.fatal) == (ConfirmationLevel.REFUSE, True)


async def test_a_maintenance_reboots_only_where_required_and_is_journaled(swarm):
    result = await swarm.run(f"dnet-tui maintain --local-data wait --run true --reboot-if-required {HOME} {OTHER}")
    assert f"{HOME}: command ran, no reboot required, traffic passes on ingress" in result.message
    assert f"{OTHER}: command ran, rebooted" in result.message
    assert any(isinstance(text, MaintenanceProgress) and text.is_output for text in swarm.messages)
    assert swarm.changer.journal.tail()[-1].outcome == ChangeStatus.DONE
    await swarm.assert_as_before()


async def test_a_maintenance_lists_all_tasks_only_where_it_needs_them(swarm, monkeypatch):
    listings = Counter()

    async def read_swarm(cluster, read=steps.read_swarm, **options):
        listings[swarm.messages[-1].state.step] += Kind.TASK in options.get("kinds", _KINDS)
        return await read(cluster, **options)

    # WHEN a node is maintained THEN its command and reboot list no tasks, and its drain lists them once
    for module in (steps, emptying):
        monkeypatch.setattr(module, "read_swarm", read_swarm)
    assert (await swarm.run(MAINTAIN)).ok
    assert [listings[step] for step in (NodeStep.DRAINING, NodeStep.RUNNING, NodeStep.REBOOTING)] == [1, 0, 0]


async def test_broken_overlays_stop_the_maintenance(swarm, monkeypatch):
    # GIVEN a firewall rule that the reboot brings
    def reboot(world, host, reboot=demo_host._reboot):
        world.network_faults.append(dropped(HOME, "", OTHER, 4789))
        reboot(world, host)

    monkeypatch.setattr(demo_host, "_reboot", reboot)
    monkeypatch.setattr(rolling_checks, "_OVERLAY_TIMEOUT", 0.0)
    result = await swarm.run(f"{MAINTAIN} {OTHER}")
    # THEN the node stays marked, and the next one is untouched
    assert f"carries no traffic between {HOME} and {OTHER}" in result.text
    nodes = {node.name: node for node in (await steps.read_swarm(swarm.cluster)).nodes.values()}
    assert (nodes[HOME].availability, nodes[OTHER].availability) == ("pause", "active")
    assert MAINTENANCE_LABEL in nodes[HOME].labels
    assert (await swarm.recover(undo=True)).ok
    await swarm.assert_as_before()


async def test_a_dropped_login_leaves_the_maintenance_to_recover(swarm):
    def hang_up(text):
        for change in shutdown.running if "adding replicas" in text else ():
            change.signalled = True
            change.cancel.set()

    swarm.on_progress = hang_up
    assert (await swarm.run(MAINTAIN)).status is ChangeStatus.UNKNOWN
    swarm.on_progress = lambda _: None
    assert "rebooted" in (await swarm.recover(undo=False)).message
    await swarm.assert_as_before()


async def test_a_cancel_lets_the_command_end_and_shows_its_output_once(swarm):
    swarm.on_progress = lambda text: text.endswith("| apt upgrade") and cancel()
    result = await swarm.run(f"{MAINTAIN} {OTHER}")
    assert f"The command has succeeded there, without a reboot. Not maintained: {OTHER}." in result.text
    assert swarm.messages.count(f"{HOME} | apt upgrade") == 1


async def test_a_private_key_in_the_output_is_hidden(swarm, monkeypatch):
    def respond(world, host, operation, *words, respond=demo_host._respond):
        text = respond(world, host, operation, *words)
        return "-----BEGIN PRIVATE KEY-----\nMIIEvQ\n-----END PRIVATE KEY-----\nend" if operation == "follow" else text

    monkeypatch.setattr(demo_host, "_respond", respond)
    await swarm.run(MAINTAIN)
    assert f"{HOME} | end" in swarm.messages
    assert "MIIEvQ" not in " ".join(swarm.messages)


async def test_a_secret_in_the_command_is_not_stored(swarm):
    with interrupted_after(3, kill):
        await swarm.run(f"dnet-tui maintain --local-data wait --run 'TOKEN=hunter2hunter2 ./patch' {HOME}")
    assert all("hunter2" not in path.read_text() for path in swarm.folder.rglob("*.json*"))
    (change,), _ = await find_unfinished(swarm.changer)
    assert "sensitive value" in change.request(undo=False)


async def test_rebalancing_moves_only_the_surplus(swarm):
    await swarm.create("crowd", "--replicas 5 --update-monitor 50ms")
    await swarm.create("shards", "--replicas 2 --mount src=shards,dst=/db")
    assert crowded_services(await steps.read_swarm(swarm.cluster)) == ("crowd",)
    found = await rows(swarm, "dnet-tui rebalance")
    assert found == {"crowd": ("3/2", "moves 2 tasks"), "shards": ("unchanged", "it has local data")}
    assert (await swarm.run("dnet-tui rebalance")).ok
    assert (await swarm.nodes("crowd"), await swarm.nodes("shards")) == ({HOME: 3, OTHER: 2}, {HOME: 2})
    assert not (await swarm.plan("dnet-tui rebalance crowd")).changes


def test_a_count_that_someone_else_has_set_is_kept():
    spec = {"Labels": {}, "Mode": {"Replicated": {"Replicas": 2}}, "TaskTemplate": {"Placement": {"MaxReplicas": 3}}}
    changed = confined(surged(spec, 1), ["a", "b"], ["a", "b", "c"], per_node=1)
    assert own_spec(changed) == spec
    changed["Mode"]["Replicated"]["Replicas"] = 7
    assert own_spec(changed) == {**spec, "Mode": {"Replicated": {"Replicas": 7}}}


def test_a_check_without_a_working_network_says_why():
    assert "no peer" in OverlayCheck().summary
    assert OverlayCheck(faults=[OverlayFault("It carries no traffic.", "n1")]).summary == "known overlay faults remain"


@pytest.mark.parametrize(
    ("at", "step", "last"),
    [
        (1, NodeStep.DRAINING, "Runs as root: patch"),
        (0, NodeStep.REBOOTING, "Runs as root, but not again on a: patch"),
        (1, NodeStep.REBOOTING, "Goes on with b."),
    ],
)
def test_the_plan_to_finish_lists_the_command_only_where_it_will_run(at, step, last) -> None:
    queue = tuple(QueuedNode(id=name, name=name, availability="active") for name in "ab")
    state = MaintainState(queue=queue, at=at, step=step, command="patch")
    assert rolling_plan.remaining(state, undo=False).lines[-1] == last
