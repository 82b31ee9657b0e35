"""A simulated swarm of three nodes on which a procedure takes a fraction of a second, and can be disturbed at any step.

It runs in the test's event loop, so a test changes its state directly. No wait of a procedure times out, however busy
the machine is, unless the test calls ``expire_waits``.
"""

from __future__ import annotations

import asyncio
import contextlib
import copy
import time

import pytest

from backends.change.line import parse_line
from backends.change.run import shutdown
from backends.change.run.bound import Prepared
from backends.change.run.changer import Changer
from backends.change.run.executor import Observer
from backends.change.run.interrupted import find_unfinished
from backends.change.run.journal import Journal
from backends.change.run.procedure import ProcedureRun
from backends.change.run.recovery import prepare_recovery
from backends.change.run.unfinished import Operation, abandoned, folder_of
from backends.change.run.watch import interest_for
from backends.demo import container_ops
from backends.demo.launch import DemoCluster, DemoTransport
from backends.demo.make.container import add_container
from backends.demo.make.network import add_builtin_networks, allocate_balancer
from backends.demo.make.node import add_node
from backends.demo.make.storage import add_volume
from backends.demo.swarm import orchestrator
from backends.demo.swarm.cluster import update_node
from backends.engine.client import SdkEngine
from backends.model import LOCK_LABEL, Kind
from backends.model.api import Interest
from backends.model.relay import HELPER
from backends.nodes.volumes.data import NodeData
from backends.state.feed.queries import PollRate
from tests.applying import apply
from tests.fake import FakeServer
from tests.fake.scenario import open_scene

MANAGER, HOME, OTHER = "mgr", "home", "other"
OLD, NEW = {"table": b"rows"}, {"table": b"more rows"}
TABLES = "--mount src=tables,dst=/db"
NFS = {"type": "nfs", "device": ":/export"}
SHARED = "--mount src=files,dst=/files,volume-opt=type=nfs,volume-opt=device=:/export"
_KINDS = frozenset({Kind.NODE, Kind.SERVICE, Kind.NETWORK, Kind.TASK})
_SHORTER_PAUSES = {
    "change.service.convergence._MONITOR": 0.01,
    "change.service.convergence._ROLLOUT_GRACE": 0.01,
    "change.run.moves._STEADY": 0.01,
    "state.feed.schedule.GAP": 0.02,
    "state.feed.schedule.DEBOUNCE": 0.005,
    "state.feed.task_polls.DEBOUNCE": 0.005,
    "state.feed.listening.BATCH": 0.005,
    "state.feed.listening.LARGE_BATCH": 0.005,
    "demo.probe_program._TIME_SCALE": 0.0,
}


class Killed(BaseException):
    """Like SIGKILL, it lets no undo step run."""


def kill():
    raise Killed


def cancel():
    for change in shutdown.running:
        change.cancel.set()


class PollingClock:
    """Ends each sleep early, and adds ``leap`` seconds for it."""

    def __init__(self):
        self.leap = self.leapt = 0.0

    def time(self):
        return time.time()

    def monotonic(self):
        return time.monotonic() + self.leapt

    async def sleep(self, seconds):
        self.leapt += self.leap
        await asyncio.sleep(min(seconds, 0.01))


class LoopTransport(DemoTransport):
    """Reaches a server in this event loop, instead of one in a thread."""

    def __init__(self, server):
        self._server, self._engines, self.socket_path = self, server, server.socket_path

    async def simulate(self, function):
        return function(self._engines.world)

    async def engine_of(self, node):
        return await self._engines.engine_of(node)

    async def close(self):
        pass


class SmallSwarm:
    """The manager is drained. Swarm prefers ``OTHER``, so a task that nothing keeps on ``HOME`` leaves it."""

    def __init__(self, server, cluster, folder, monkeypatch):
        self.server, self.cluster, self.folder, self.world = server, cluster, folder, server.world
        self.clock, self.prefers = PollingClock(), OTHER
        self.changer = Changer(cluster, Journal(folder / "journal.jsonl"), clock=self.clock)
        self.steps = []
        """The progress messages, and the names of the methods of ``NodeData`` that have returned."""
        self.saved = {}
        """The state that the procedure has saved last."""
        self._triggers, self._monkeypatch = [], monkeypatch

    # What is there

    def spec(self, name="db"):
        return self.world.find("service", name)["Spec"]

    def tasks(self, name="db"):
        return self.world.tasks_of(self.world.find("service", name)["ID"])

    def nodes(self, name="db"):
        """Returns the node of each running task, in the order of the slots."""
        running = sorted(
            (t for t in self.tasks(name) if t["Status"]["State"] == "running"), key=lambda t: t.get("Slot")
        )
        return [self.world.host_of(task["NodeID"]).name for task in running]

    def replicas(self, name="db"):
        return self.spec(name)["Mode"]["Replicated"]["Replicas"]

    def data(self, node=HOME, name="tables"):
        return self.world.hosts[node].data.get(name)

    def availability(self, node=HOME):
        return self.world.find("node", node)["Spec"]["Availability"]

    def locks(self):
        return {config["Spec"]["Labels"].get(LOCK_LABEL) for config in self.world.configs.values()} - {None}

    def records(self):
        return abandoned(folder_of(self.changer.journal))[0]

    async def until_tasks_are_seen(self):
        of_services = (task for task in self.world.tasks.values() if task.get("ServiceID"))
        shown = (task for task in of_services if HELPER not in task["Spec"]["ContainerSpec"].get("Labels", ()))
        for id, version in [(task["ID"], task["Version"]["Index"]) for task in shown]:
            while id in self.world.tasks and getattr(self.cluster.snapshot.tasks.get(id), "version", 0) < version:
                await asyncio.sleep(0.005)

    # What others do

    def settle(self):
        """Lets Swarm carry out all that it was told."""
        self.world.schedule.advance(3.5)

    def add_node(self, name, **options):
        _add_node(self.world, name, **options)
        self.set_node(name)

    def set_node(self, name, state="", **spec):
        node = self.world.find("node", name)
        node["Status"]["State"] = state or node["Status"]["State"]
        update_node(self.world, self.server.scene.orchestrator, node, spec)

    def write(self, files, node=HOME, name="tables", **options):
        host = self.world.hosts[node]
        if not name.startswith("/") and name not in host.volumes:
            add_volume(self.world, host, name, **options)
        host.data[name] = dict(files)

    def edit(self, name, change):
        """Acts as the plain docker CLI, which ignores a hold. ``change`` modifies a copy of the spec."""
        change(spec := copy.deepcopy(self.spec(name)))
        self.server.scene.rollouts.update(self.world.find("service", name), spec)
        self.settle()

    def scale(self, name, replicas):
        self.edit(name, lambda spec: spec["Mode"]["Replicated"].update(Replicas=replicas))

    def remove(self, name):
        self.server.scene.orchestrator.remove(self.world.find("service", name))
        self.settle()

    def finish(self, name, code=0):
        """Lets the programs of a service exit."""
        for task in self.tasks(name):
            host, container = self.world.container_of(task)
            container_ops.die(self.world, host, container, code)
            self.server.scene.orchestrator.on_container_exit(container)

    def container(self, name, source="tables", *, node=HOME, writes=True, **options):
        """Starts a standalone container."""
        kind = {"Type": "bind"} if source.startswith("/") else {"Type": "volume", "Name": source}
        mount = {**kind, "Source": source, "Destination": "/data", "Mode": "", "RW": writes}
        return add_container(self.world, self.world.hosts[node], name, "nginx", mounts=[mount], **options)

    async def create(self, name, flags="", *, on=HOME, image="nginx"):
        monitor = "" if "-job" in flags else "--update-monitor 10ms"
        prepared = await self.plan(f"docker service create -d --name {name} {monitor} {flags} {image}")
        self.prefers = on
        outcome = await self.changer.submit(prepared, override=True)
        assert outcome.state == "done", outcome.message
        self.settle()
        self.prefers = OTHER

    async def create_db(self, flags=""):
        """Creates ``db``, which writes the volume ``tables`` on ``HOME``."""
        self.write(OLD)
        await self.create("db", f"{TABLES} {flags}")

    # What goes wrong

    def when(self, condition, action):
        """Calls ``action`` once: after the first write, save or step that meets ``condition``, or starts with it."""
        if isinstance(text := condition, str):
            first = len(self.steps)

            def condition():
                return any(step.startswith(text) for step in self.steps[first:])

        self._triggers.append((condition, action))

    def stepped(self, *step):
        self.steps += step
        for trigger in tuple(self._triggers):
            if trigger in self._triggers and trigger[0]():
                self._triggers.remove(trigger)
                trigger[1]()

    def expire_waits(self):
        """Lets each wait time out at once, until the undo begins or the command ends."""
        self.clock.leap = 30.0

    def restore_waits(self):
        self.clock.leap = 0.0

    def keep_running(self, name="db"):
        """The service's present tasks ignore the order to stop."""
        tasks, simulation = [task["ID"] for task in self.tasks(name)], self.server.scene.orchestrator

        def end(task, desired="shutdown", then=None, end=simulation.end):
            if task["ID"] not in tasks:
                return end(task, desired, then)
            task["DesiredState"] = desired
            self.world.changed("task", task)

        simulation.end = end

    def crash(self, name):
        """Ends the service's tasks. From now on every new task fails too."""
        self.world.failing.append(("nginx", 1, "broken"))
        self.finish(name, 1)

    def lose_lock(self, name):
        """Removes a lock, at a time when its renewal is due."""
        self.world.configs = {id: c for id, c in self.world.configs.items() if c["Spec"]["Labels"][LOCK_LABEL] != name}
        self._monkeypatch.setattr("backends.change.run.locks._RENEW_INTERVAL", 0)

    # What the user does

    async def _try_plan(self, line):
        def is_current(kind, known):
            guards = self.cluster.snapshot.guard_services
            actual = {id: each["Version"]["Index"] for id, each in self.world.table(kind).items() if id not in guards}
            return actual == {id: each.version for id, each in known.items()}

        while self.cluster.snapshot.is_manager and not (
            is_current("node", self.cluster.snapshot.nodes) and is_current("service", self.cluster.snapshot.services)
        ):
            await asyncio.sleep(0.005)
        return await self.changer.prepare(
            parse_line(line if line.startswith("docker ") else f"dnet-tui {line}"), expected=()
        )

    async def plan(self, line):
        prepared = await self._try_plan(line)
        assert isinstance(prepared, Prepared), prepared
        return prepared

    async def refusal(self, line):
        errors = await self._try_plan(line)
        assert not isinstance(errors, Prepared), f"{line} was accepted"
        return " ".join(error.message for error in errors)

    async def run(self, command):
        """Runs a line or a plan. Returns ``None`` if it was killed."""
        prepared = await self.plan(command) if isinstance(command, str) else command
        return await self._ended(apply(self.changer, prepared, self._progress, on_accepted=self._watch))

    async def do(self, command):
        result = await self.run(command)
        assert result.ok, result.text
        return result

    async def kill(self, line, condition):
        self.when(condition, kill)
        result = await self.run(line)
        assert result is None, result.text

    async def recovery(self, *, undo):
        """Returns the request, or why there is none."""
        (change,), _ = await find_unfinished(self.changer)
        return change.request(undo=undo)

    async def recover(self, *, undo):
        prepared = await prepare_recovery(self.changer, await self.recovery(undo=undo))
        return await self._ended(prepared.execute(Observer.of(self._progress, self._watch)))

    async def _ended(self, work):
        try:
            return await work
        except Killed:
            return None
        finally:
            self.restore_waits()
            self.settle()

    def _progress(self, text):
        text = getattr(text, "text", text)
        if text.startswith("undoing"):
            self.restore_waits()
        self.stepped(text)

    def _watch(self, _, goals):
        self.cluster.watch(Interest(_KINDS).merged(interest_for(goals)))


def _add_node(world, name, **options):
    add_node(world, name, f"192.0.2.{len(world.hosts)}", **options)
    add_builtin_networks(world, world.hosts[name])
    allocate_balancer(world, world.find_network(world.hosts[name], "ingress")["Id"], name)


def _observe_steps(swarm, monkeypatch):
    def observed(method, *step):
        async def call(*args, **options):
            result = await method(*args, **options)
            swarm.stepped(*step)
            return result

        return call

    def save(operation, phase, state, save=Operation.save):
        save(operation, phase, state)
        swarm.saved = state
        swarm.stepped()

    async def follow(run, goals, follow=ProcedureRun.follow):
        await swarm.until_tasks_are_seen()  # the shortened monitor period would not outlast a stale snapshot
        return await follow(run, goals)

    monkeypatch.setattr(Operation, "save", save)
    monkeypatch.setattr(ProcedureRun, "follow", follow)
    monkeypatch.setattr(ProcedureRun, "_send", observed(ProcedureRun._send))
    for name in ("stage", "verify", "swap", "commit"):
        monkeypatch.setattr(NodeData, name, observed(getattr(NodeData, name), f"after {name}"))


async def _tick(swarm):
    while True:
        await asyncio.sleep(0.004)
        swarm.world.schedule.advance(1.0)


@contextlib.asynccontextmanager
async def small_swarm(folder, monkeypatch, *, connect_to=MANAGER):
    def candidates(world, task, candidates=orchestrator.candidates):
        def rank(node):
            own = (t for t in world.tasks_of(task["ServiceID"]) if t["DesiredState"] == "running")
            return sum(t.get("NodeID") == node["ID"] for t in own), node["Description"]["Hostname"] != swarm.prefers

        return sorted(candidates(world, task), key=rank)

    for name, value in _SHORTER_PAUSES.items():
        monkeypatch.setattr(f"backends.{name}", value)
    monkeypatch.setattr(PollRate, "interval", lambda rate, _: rate.shortest / 40)
    monkeypatch.setattr(orchestrator, "candidates", candidates)
    scene = open_scene("empty")
    scene.background.clear()
    scene.world.find("node", MANAGER)["Spec"]["Availability"] = "drain"
    for name in (HOME, OTHER):
        _add_node(scene.world, name)
    async with FakeServer(scene, node=connect_to) as server:
        cluster = DemoCluster(LoopTransport(server), SdkEngine, interest=Interest(_KINDS), without_ssh=[])
        async with contextlib.aclosing(cluster):
            swarm = SmallSwarm(server, cluster, folder, monkeypatch)
            _observe_steps(swarm, monkeypatch)
            await cluster.start()
            while not cluster.snapshot.listed.keys() >= (_KINDS if connect_to == MANAGER else {Kind.NETWORK}):
                await asyncio.sleep(0.005)
            ticking = asyncio.create_task(_tick(swarm))
            try:
                yield swarm
            finally:
                ticking.cancel()


@pytest.fixture
async def swarm(tmp_path, monkeypatch):
    async with small_swarm(tmp_path, monkeypatch) as swarm:
        yield swarm
