"""Runs the release's changes on its own simulated swarm, and captures what a kill would leave at chosen points.

A point is captured while the change waits for a request. It is therefore what SIGKILL leaves, including the locks and
partial files that an exception would remove. The change then goes on to the next point.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import shutil
import tempfile
import time
from pathlib import Path
from unittest.mock import patch

from backends.change.line import parse_line
from backends.change.run.atomic import prepare_atomic
from backends.change.run.batch import Batch, prepare_all
from backends.change.run.changer import Changer
from backends.change.run.dispatch import execute
from backends.change.run.journal import Journal
from backends.change.run.watch import interest_for
from backends.demo.launch import DemoCluster, DemoTransport
from backends.demo.make.network import add_builtin_networks, allocate_balancer
from backends.demo.make.node import add_node
from backends.demo.make.storage import add_volume
from backends.demo.swarm import orchestrator
from backends.engine.client import SdkEngine
from backends.model import Kind
from backends.model.api import Interest
from tests.fake import FakeServer
from tests.fake.scenario import open_scene
from tests.released import state

MANAGER, HOME, OTHER = "mgr", "home", "other"
_KINDS = frozenset({Kind.NODE, Kind.SERVICE, Kind.NETWORK, Kind.TASK})
_SHORTER_PAUSES = {
    "change.service.convergence._MONITOR": 0.3,
    "change.run.moves._STEADY": 0.3,
    "demo.probe_program._TIME_SCALE": 0.0,
}


class _Clock:
    """Ends each sleep early."""

    time, monotonic = staticmethod(time.time), staticmethod(time.monotonic)

    async def sleep(self, seconds):
        await asyncio.sleep(min(seconds, 0.02))


class _Transport(DemoTransport):
    """Reaches a server in this event loop, so that nothing else runs during a capture."""

    def __init__(self, server, on_request):
        self._server, self._engines, self.socket_path = self, server, server.socket_path
        self._on_request = on_request

    async def simulate(self, function):
        result = function(self._engines.world)
        self._on_request()
        return result

    async def engine_of(self, node):
        return await self._engines.engine_of(node)

    async def close(self):
        pass


class Recording:
    """The three nodes of ``SmallSwarm``. New services start on ``HOME``; later tasks prefer ``OTHER``."""

    def __init__(self, server, state_folder):
        self.world, self.folder, self.points = server.world, Path(state.FOLDER), {}
        transport = _Transport(server, self.check)
        self.cluster = DemoCluster(transport, SdkEngine, interest=Interest(_KINDS), without_ssh=[])
        self._changer = Changer(self.cluster, Journal(state_folder / "journal.jsonl"), clock=_Clock())
        self._unfinished, self._wanted, self.prefers = state_folder / "unfinished", {}, OTHER

    def spec(self, name):
        return (self.world.get("service", name) or {}).get("Spec", {})

    def has_label(self, name, label):
        return f"dnet-tui.{label}" in self.spec(name).get("Labels", {})

    def availability(self, node):
        return self.world.find("node", node)["Spec"]["Availability"]

    def staged(self, node):
        return [phase for phase, _ in self.world.hosts[node].staged.values()]

    def steps(self):
        """Returns the state of each step in the record."""
        (path,) = self._unfinished.glob("*.json")
        return [step["state"] for step in json.loads(path.read_bytes())["steps"]]

    def write(self, content, node=HOME, name="tables"):
        host = self.world.hosts[node]
        if name not in host.volumes:
            add_volume(self.world, host, name)
        host.data[name] = {"table": content}

    async def create(self, name, flags=""):
        self.prefers = HOME
        await self.run(f"docker service create -d --name {name} --update-monitor 10ms {flags} nginx")
        self.prefers = OTHER

    async def run(self, *lines, points=None, fails=False, as_sequence=None):
        """Runs one change. Each of ``points`` is captured once its condition holds for the procedure's saved state.

        ``as_sequence`` turns the request into an all-or-nothing sequence, as a form of the UI does.
        """
        while not self._is_snapshot_current():
            await asyncio.sleep(0.01)
        requests = [parse_line(line) for line in lines]
        if as_sequence:
            batch = await prepare_atomic(self._changer, as_sequence(*requests, self.cluster.snapshot), expected=())
        else:
            batch = await prepare_all(self._changer, requests, expected=())
        assert isinstance(batch, Batch), batch
        self._wanted = dict(points or {})
        if lines[1:]:
            results = await batch.apply(lambda _: None, on_accepted=self._watch)
        else:
            results = [await execute(batch, lambda _: None, self._watch)]
        assert all(result.ok != fails for result in results), results
        assert not self._wanted, f"never reached: {[*self._wanted]}"
        self._settle()

    def check(self):
        for path in self._unfinished.glob("*.json") if self._wanted else ():
            saved = json.loads(path.read_bytes())["procedure"]
            for name in [name for name, condition in self._wanted.items() if condition(saved)]:
                del self._wanted[name]
                self.capture(name)

    def capture(self, name):
        self._settle()  # Swarm goes on after a kill
        self.points[name] = {
            "unfinished": _files(self._unfinished.glob("*.json")),
            "files": _files(path for path in self.folder.iterdir() if path.is_file()),
            "swarm": state.dump(self.world),
        }

    def _is_snapshot_current(self):
        snapshot = self.cluster.snapshot
        seen = {id: each.version for id, each in (snapshot.nodes | snapshot.services).items()}
        return seen == {id: each["Version"]["Index"] for id, each in (self.world.nodes | self.world.services).items()}

    def _settle(self):
        self.world.schedule.advance(30.0)

    def _watch(self, _, goals):
        self.cluster.watch(Interest(_KINDS).merged(interest_for(goals)))


def _files(paths):
    return state.as_text({path.name: path.read_bytes() for path in sorted(paths)})


async def _tick(recording):
    while True:
        await asyncio.sleep(0.05)
        recording.world.schedule.advance(2.0)
        recording.cluster._primary.refresh()


def _scene():
    scene = open_scene("empty")
    scene.background.clear()
    world = scene.world
    world.find("node", MANAGER)["Spec"]["Availability"] = "drain"
    for name in (HOME, OTHER):
        add_node(world, name, f"192.0.2.{len(world.hosts)}")
        add_builtin_networks(world, world.hosts[name])
        allocate_balancer(world, world.find_network(world.hosts[name], "ingress")["Id"], name)
    return scene


async def record(scenario):
    """Runs a scenario on a new swarm. Returns its points by name."""

    def candidates(world, task, candidates=orchestrator.candidates):
        def rank(node):
            own = (t for t in world.tasks_of(task["ServiceID"]) if t["DesiredState"] == "running")
            count = sum(t.get("NodeID") == node["ID"] for t in own)
            return count, node["Description"]["Hostname"] != recording.prefers

        return sorted(candidates(world, task), key=rank)

    def checked(reply):
        async def call(server, request):
            recording.check()
            response = await reply(server, request)
            recording.check()
            return response

        return call

    async with contextlib.AsyncExitStack() as stack:
        for name, value in _SHORTER_PAUSES.items():
            stack.enter_context(patch(f"backends.{name}", value))
        stack.enter_context(patch.object(orchestrator, "candidates", candidates))
        stack.enter_context(patch.object(FakeServer, "_reply", checked(FakeServer._reply)))
        stack.enter_context(contextlib.chdir(state.FOLDER))
        state_folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        recording = Recording(await stack.enter_async_context(FakeServer(_scene())), state_folder)
        await (await stack.enter_async_context(contextlib.aclosing(recording.cluster))).start()
        stack.callback(asyncio.create_task(_tick(recording)).cancel)
        async with asyncio.timeout(120):
            while not recording.cluster.snapshot.listed.keys() >= _KINDS:
                await asyncio.sleep(0.01)
            await scenario(recording)
    for path in recording.folder.iterdir():
        shutil.rmtree(path) if path.is_dir() else path.unlink()
    return recording.points
