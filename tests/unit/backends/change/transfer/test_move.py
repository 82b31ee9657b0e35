"""``dnet-tui move``, and the recovery of procedures, on the simulated swarm."""

from __future__ import annotations

import asyncio
import contextlib
import copy
import errno
import itertools
import json
import time
from dataclasses import replace

import pytest

from backends.change.effects import RiskLevel
from backends.change.run import shutdown
from backends.change.run.changer import Changer
from backends.change.run.executor import Observer
from backends.change.run.interrupted import find_unfinished
from backends.change.run.journal import Journal
from backends.change.run.procedure import ProcedureRun
from backends.change.run.recovery import prepare_recovery
from backends.change.run.unfinished import Operation
from backends.change.transfer.users import is_reproducible
from backends.cluster.combined import EngineCluster
from backends.engine.client import SdkEngine
from backends.engine.contexts import EndpointSpec
from backends.model import Kind
from backends.model.api import Interest
from backends.nodes.transport.base import transport_for
from backends.nodes.volumes.data import NodeData
from backends.util.errors import BackendError, ReadOnly
from tests.applying import apply
from tests.contract.test_changer_contract import ChangerHarness, FastClock
from tests.fake import FakeServer

SOURCE, TARGET = "worker-1", "worker-2"
MOVE, DATA = f"dnet-tui move db {TARGET}", {"table": b"rows"}
STEPS = ((ProcedureRun, "_send"), *((NodeData, name) for name in ("stage", "verify", "commit", "abort")))


def sampled(numbers, *always):
    return [pytest.param(number, marks=() if number in always else pytest.mark.slow) for number in numbers]


class Killed(BaseException):
    """Like SIGKILL, it lets no undo step run."""


class Swarm(ChangerHarness):
    """``db`` writes the volume ``tables`` on ``SOURCE``, and ``app`` reads it."""

    def host(self, name):
        return self.server.world.hosts[name]

    def nodes(self, name):
        world, id = self.server.world, self.server.world.find("service", name)["ID"]
        running = (t for t in world.tasks.values() if t.get("ServiceID") == id and t["Status"]["State"] == "running")
        return [world.nodes[task["NodeID"]]["Description"]["Hostname"] for task in running]

    async def docker(self, line):
        outcome = await self.changer.submit(await self.prepare(f"docker {line}"), override=True)
        assert outcome.state == "done", outcome.message

    async def scale(self, name, replicas):
        """Acts as the plain docker CLI, which ignores a hold."""
        service = self.server.world.find("service", name)
        path = f"/services/{service['ID']}/update?version={service['Version']['Index']}"
        spec = service["Spec"] | {"Mode": {"Replicated": {"Replicas": replicas}}}
        await self.changer.engine.call("POST", path, body=spec)

    async def create(self, name, flags):
        flags += f" --constraint node.hostname=={SOURCE}"
        await self.docker(f"service create -d --name {name} --update-monitor 100ms {flags} nginx")
        await self.until(lambda: self.nodes(name))

    async def move(self, line=MOVE):
        return await apply(self.changer, await self.prepare(line))

    async def recover(self, *, undo):
        (change,), _ = await find_unfinished(self.changer)
        request = change.request(undo=undo and not change.record.procedure["committed"])
        return await (await prepare_recovery(self.changer, request)).execute(Observer.of(lambda _: None))

    async def assert_on(self, node, data=DATA):
        for name in ("db", "app"):
            service = self.server.world.find("service", name)
            assert self.nodes(name) == [node]
            assert service["Spec"]["TaskTemplate"]["Placement"]["Constraints"] == [f"node.hostname=={node}"]
            assert {*service["Spec"]["Labels"]} <= {"dnet-tui.pinned"}
            assert service.get("PreviousSpec", service["Spec"]) == service["Spec"]
        assert self.host(node).data["tables"] == self.host(SOURCE).data["tables"] == data
        assert not self.host(TARGET).staged
        assert await find_unfinished(self.changer) == ([], [])


@pytest.fixture
async def swarm(tmp_path, monkeypatch):
    def engine(path):
        return SdkEngine(transport_for(EndpointSpec(f"unix://{path}")))

    kinds, path = frozenset({Kind.NODE, Kind.SERVICE, Kind.TASK}), tmp_path / "journal.jsonl"
    async with FakeServer("quiet", clock=time.time) as server:
        after = server.world.schedule.after
        monkeypatch.setattr(server.world.schedule, "after", lambda delay, step: after(delay / 50, step))
        monkeypatch.setattr("backends.change.service.convergence._MONITOR", 0.1)
        async with contextlib.aclosing(EngineCluster(engine(server.socket_path), interest=Interest(kinds))) as cluster:
            await cluster.start()
            swarm = Swarm(server, cluster, Changer(cluster, Journal(path), clock=FastClock()), path)
            await swarm.until(lambda: cluster.snapshot.listed.keys() >= kinds)
            for node in cluster.snapshot.nodes.values():
                if node.state == "ready" and node.id != cluster.snapshot.node_id:
                    cluster.add(node.id, engine(await server.engine_of(node.hostname)))
            source = await cluster.engine_at(server.world.find("node", SOURCE)["ID"])
            await source.call("POST", "/volumes/create", body={"Name": "tables"})
            await swarm.create("db", "--mount src=tables,dst=/db -e PASSWORD=hunter2")
            await swarm.create("app", "--mount src=tables,dst=/db,ro")
            swarm.host(SOURCE).data["tables"] = dict(DATA)
            ids = frozenset(server.world.find("service", name)["ID"] for name in ("db", "app"))
            cluster.watch(Interest(kinds, ids))
            yield swarm


@contextlib.contextmanager
def after(action, *methods):
    """Awaits ``action`` after each call of the methods."""

    def wrapped(method):
        async def call(*args, **more):
            result = await method(*args, **more)
            await action()
            return result

        return call

    with pytest.MonkeyPatch.context() as patch:
        for owner, name in methods:
            patch.setattr(owner, name, wrapped(getattr(owner, name)))
        yield patch


@contextlib.contextmanager
def killed_after(number):
    """Kills the procedure after that many writes, steps of the copy and saves."""
    count, save = itertools.count(1), Operation.save

    def step(_=None):
        if next(count) == number:
            raise Killed
        return asyncio.sleep(0)

    with after(step, *STEPS) as patch, contextlib.suppress(Killed):
        patch.setattr(Operation, "save", lambda *args: step(save(*args)).close())
        yield


async def test_the_users_of_a_volume_move_together_and_back(swarm):
    # WHEN one of them is moved THEN both run on the copy
    result = await swarm.move()
    assert result.ok, result.text
    assert result.message.endswith(f"[node.hostname=={TARGET}]}}}}")
    await swarm.assert_on(TARGET)
    assert not (await swarm.prepare(MOVE)).changes
    # WHEN the old copy is chosen THEN the plan says so
    stale = await swarm.prepare(f"dnet-tui move db {SOURCE} --from {SOURCE}")
    assert f"last used on {TARGET}" in " ".join(stale.plan.all_warnings)
    # WHEN they move back THEN the old copy is replaced only on request
    swarm.host(TARGET).data["tables"] = newer = {"other": b"new rows"}
    (refusal,) = await swarm.try_prepare(f"dnet-tui move db {SOURCE}")
    assert (refusal.flag, "already has an old copy of tables" in refusal.message) == ("replace", True)
    undo = swarm.changer.journal.tail()[-1].undo
    assert (await swarm.prepare(undo)).plan.risk_level is RiskLevel.LOSES
    assert (await swarm.move(undo)).ok
    await swarm.assert_on(SOURCE, newer)


@pytest.mark.parametrize("undo", [False, True])
@pytest.mark.parametrize("number", sampled(range(1, 20), 2, 9, 16))
async def test_a_kill_after_any_step_is_recovered(swarm, number, undo):
    # GIVEN a move that was killed, after the last of its 19 steps at the latest
    with killed_after(number):
        await swarm.move()
    (text,) = (path.read_text() for path in swarm.path.parent.glob("unfinished/*.json"))
    assert json.loads(text)["format"] == 2
    assert "hunter2" not in text
    # WHEN it is recovered THEN both run on complete data
    result = await swarm.recover(undo=undo)
    assert result.ok, result.text
    is_moved = not undo or (number >= 14 and "moved to" in result.message)
    await swarm.assert_on(TARGET if is_moved else SOURCE)


@pytest.mark.parametrize("number", sampled(range(1, 11), 2))
async def test_a_kill_during_the_return_is_recovered(swarm, number):
    # GIVEN a move that had started one service, and an undo that was killed too
    with killed_after(13):
        await swarm.move()
    with killed_after(number):
        await swarm.recover(undo=True)
    # WHEN it is recovered THEN it cannot replace the copy that was started on, and both run on complete data
    (change,), _ = await find_unfinished(swarm.changer)
    assert "can only be undone" in change.request(undo=False)
    result = await swarm.recover(undo=True)
    assert result.ok, result.text
    await swarm.assert_on(SOURCE)


@pytest.mark.parametrize(("number", "node"), [(7, TARGET), (8, SOURCE)])
async def test_finishing_never_uses_a_copy_that_has_become_stale(swarm, number, node):
    # GIVEN a complete copy, after which someone ran the service on the source
    with killed_after(number):
        await swarm.move()
    await swarm.scale("db", 1)
    await swarm.until(lambda: swarm.nodes("db") == [SOURCE])
    swarm.host(SOURCE).data["tables"] = newer = {"table": b"more rows"}
    # WHEN the move is finished THEN the new writes are in use
    result = await swarm.recover(undo=False)
    assert result.ok == (node == TARGET), result.text
    await swarm.assert_on(node, newer)


@pytest.mark.parametrize("fault", ["link", "started", "signal", "cancel", "state disk"])
async def test_a_fault_during_the_copy_returns_to_the_source(swarm, fault, monkeypatch):
    def full(*_):
        raise OSError(errno.ENOSPC, "No space left on device")

    async def interfere():
        assert "another operation" in (await swarm.try_prepare(MOVE))[0].message
        assert (await apply(swarm.changer, rival)).status == "refused"
        if fault == "link":
            raise BackendError("The connection was lost.")
        if fault == "started":
            await swarm.scale("db", 1)
            await swarm.scale("db", 0)
        elif fault == "state disk":
            monkeypatch.setattr(Operation, "save", full)
        elif fault == "signal":
            await shutdown.finish_changes()
        else:
            task.cancel()
            await asyncio.Event().wait()

    # GIVEN a move, which excludes another one
    before, rival = copy.deepcopy(swarm.spec("db")), await swarm.prepare(MOVE)
    # WHEN it is disturbed
    with after(interfere, (NodeData, "stage")):
        await asyncio.wait([task := asyncio.create_task(swarm.move())])
    # THEN nothing remains of it
    entry = next(entry for entry in swarm.changer.journal.tail() if entry.outcome == "failing")
    assert {"link": "lost", "started": "Someone", "state disk": "No space"}.get(fault, "cancelled") in entry.detail
    await swarm.assert_on(SOURCE)
    assert swarm.spec("db") == before
    assert "tables" not in swarm.host(TARGET).volumes


async def test_a_service_that_cannot_start_there_returns(swarm):
    # GIVEN a destination that stops accepting tasks WHEN the services are moved
    with after(lambda: swarm.docker(f"node update --availability pause {TARGET}"), (NodeData, "commit")):
        result = await swarm.move()
    # THEN they return, and the copy is kept
    assert result.status == "failing"
    assert "only in the copy there" in " ".join(result.outcome.warnings)
    await swarm.assert_on(SOURCE)
    assert swarm.host(TARGET).data["tables"] == DATA


@pytest.mark.parametrize("line", [f"node update --availability drain {SOURCE}", "service scale -d db=0 app=0"])
async def test_a_service_without_a_running_task_moves(swarm, line):
    await swarm.docker(line)
    await swarm.until(lambda: not swarm.nodes("db") + swarm.nodes("app"))
    assert (await swarm.move()).ok
    assert swarm.host(TARGET).data["tables"] == DATA
    assert swarm.nodes("db") == ([TARGET] if "drain" in line else [])


async def test_data_that_was_left_behind_needs_a_choice(swarm):
    # GIVEN a service that has left its data behind
    await swarm.docker(
        f"service update -d --constraint-rm node.hostname=={SOURCE} --constraint-add node.hostname=={TARGET} db"
    )
    await swarm.until(lambda: swarm.nodes("db") == [TARGET])
    # WHEN it is moved THEN the user must say which copy counts
    assert (await swarm.try_prepare(MOVE))[0].flag == "from"
    assert (await swarm.move(f"{MOVE} --from {SOURCE} --replace")).ok
    await swarm.assert_on(TARGET)


async def test_what_cannot_work_is_refused_in_the_plan(swarm):
    async def refusal(line=MOVE):
        return (await swarm.try_prepare(line))[0].message

    assert await refusal("dnet-tui move db nowhere") == "node nowhere not found"
    assert "no local data" in await refusal(f"dnet-tui move webapp1 {TARGET}")
    await swarm.docker(f"node update --availability pause {TARGET}")
    assert "cannot run" in await refusal()
    swarm.host(TARGET).free_bytes = 1
    assert "are free" in await refusal()
    swarm.changer = replace(swarm.changer, readonly=True)
    with pytest.raises(ReadOnly):
        await refusal()


async def test_the_reservations_of_all_services_must_fit(swarm):
    # GIVEN two services that fit on the destination only one at a time
    for name, gibibytes in ((SOURCE, 4000), (TARGET, 1000)):
        swarm.server.world.find("node", name)["Description"]["Resources"]["MemoryBytes"] = gibibytes << 30
        await swarm.docker(f"node update --label-add size=large {name}")
    await swarm.until(lambda: sum(node.memory >= 1000 << 30 for node in swarm.cluster.snapshot.nodes.values()) == 2)
    for name in ("db", "app"):
        assert (await swarm.prepare(MOVE)).changes
        assert (await swarm.do(f"docker service update --reserve-memory 600G {name}"))[0].ok
    # WHEN they are moved THEN the plan refuses
    assert "cannot run db and app" in (await swarm.try_prepare(MOVE))[0].message


@pytest.mark.parametrize(("homes", "expected"), [("abc", True), ("aab", True), ("aba", False)])
def test_slots_return_to_their_nodes_only_if_the_scheduler_has_no_choice(homes, expected):
    assert is_reproducible(homes) is expected


async def test_a_service_starts_after_its_dependency(swarm, monkeypatch):
    async def depends_on(*_):
        return {"app": {"db": "service_healthy"}}

    async def look():
        running.append((swarm.nodes("db"), swarm.nodes("app")))

    # GIVEN that app needs a healthy db WHEN they are moved
    running = []
    monkeypatch.setattr("backends.change.transfer.move.plan.read_depends_on", depends_on)
    with after(look, (ProcedureRun, "wait")):
        assert (await swarm.move()).ok
    # THEN db runs first
    assert running == [([TARGET], []), ([TARGET], [TARGET])]
