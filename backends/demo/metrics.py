"""Simulates the metrics collector."""

from __future__ import annotations

import asyncio
import math
import time

import msgspec

from backends.demo.engine_json import Obj
from backends.demo.profiles import profile_of
from backends.demo.program import FakeProgram
from backends.demo.sockets import sockets
from backends.demo.threaded import ThreadedFakeServer
from backends.demo.world import World
from backends.model.load import ID_LENGTH
from backends.model.node_reports import (
    CollectorMessage,
    ContainerCounters,
    LoadReport,
    NodeCounters,
    SocketChanges,
    TrafficReport,
    WatchRequest,
)

_GIB = 1 << 30


class FakeCollector(FakeProgram):
    """Simulates the metrics collector on one node."""

    def __init__(self, server: ThreadedFakeServer, node_id: str) -> None:
        super().__init__()
        self._server, self._node_id = server, node_id
        self._request = WatchRequest()
        self._request_changed = asyncio.Event()
        self._cpu_times: dict[str, int] = {}
        self._sockets: dict[str, SocketChanges] = {}
        self._round = 0

    async def read(self) -> bytes:
        if not self._output.empty():
            return await super().read()
        if self._round > 1:
            await asyncio.sleep(self._request.load or self._request.traffic or 1.0)
        while not (self._request.load or self._request.traffic):
            self._request_changed.clear()
            await self._request_changed.wait()
        if self._round == 1:
            await asyncio.sleep(0.5)
        self._round += 1
        reports = []
        if self._request.load:
            reports.append(CollectorMessage(load=await self._server.simulate(self._load)))
        if self._request.traffic:
            reports.append(CollectorMessage(traffic=await self._server.simulate(self._traffic)))
        return msgspec.json.Encoder().encode_lines(reports)

    def _load(self, world: World) -> LoadReport:
        # Uses the real clock, so that resource usage keeps changing even if the simulation's clock is frozen.
        return load_report(world, self._node_id, time.monotonic(), self._request.load, self._cpu_times)

    def _traffic(self, world: World) -> TrafficReport:
        current = sockets(world, self._node_id, world.now())
        changed: dict[str, SocketChanges] = {}
        for id, now in current.items():
            before = self._sockets.get(id, SocketChanges())
            current_keys, previous_keys = {row[:3] for row in now.new}, {row[:3] for row in before.new}
            new = tuple(row for row in now.new if row[:3] not in previous_keys)
            listens = now.listens if now.listens != before.listens else None
            changed[id] = msgspec.structs.replace(
                now, listens=listens, new=new, gone=tuple(previous_keys - current_keys)
            )
        gone, self._sockets = tuple(self._sockets.keys() - current.keys()), current
        return TrafficReport(time.monotonic(), self._request.traffic, 1.1, changed, gone)

    def on_request(self, request: Obj) -> None:
        self._request = msgspec.convert(request, WatchRequest)
        self._request_changed.set()


def load_report(world: World, node_id: str, at: float, interval: float, cpu_times: dict[str, int]) -> LoadReport:
    """Returns a simulated report of the resource usage of a node and its containers. ``at`` is the report's timestamp.

    ``cpu_times`` maps each short container ID to its cumulative CPU time. The key ``""`` stands for the whole node. The
    dict is updated in place, so pass the same dict on every call.
    """
    node = world.nodes.get(node_id, {}).get("Description", {}).get("Resources", {})
    cores, memory = int(node.get("NanoCPUs", 8e9) / 1e9), int(node.get("MemoryBytes", 32 * _GIB))
    containers = world.machine_of(node_id).containers
    changed = {key[:ID_LENGTH]: usage(obj, at) for key, obj in containers.items() if obj["State"]["Running"]}
    busy = cpu_times.pop("", 0) + sum(
        counters.cpu - cpu_times.get(id, counters.cpu) for id, counters in changed.items()
    )
    gone = tuple(cpu_times.keys() - changed.keys())
    cpu_times.clear()
    cpu_times |= {"": busy} | {id: counters.cpu for id, counters in changed.items()}
    used = sum(counters.memory for counters in changed.values()) + 2 * _GIB
    totals = NodeCounters(busy / 1e9, cores, memory, min(memory, used), 98 * _GIB, 37 * _GIB)
    return LoadReport(at, interval, 0.4, totals, changed, gone, world.machine_of(node_id).needs_reboot)


def usage(container: Obj, at: float) -> ContainerCounters:
    """Returns simulated CPU, memory, network and disk counters for a running container at the time ``at``.

    CPU and memory usage fluctuate around the values in the ``Profile`` of the container's image.
    """
    profile, phase = profile_of(container["Config"]["Image"]), int(container["Id"][:4], 16)
    swing, elapsed = math.sin(at / 7 + phase) + math.sin(at / 3.1), at % 1_000_000
    # The first network carries the most traffic.
    traffic = sum(elapsed / (n + 1) for n in range(len(container["NetworkSettings"]["Networks"])))
    return ContainerCounters(
        cpu=int((at % 10_000_000 + swing) * profile.cpu * 1e7),
        memory=(profile.memory << 20) + int(math.sin(at / 11 + phase) * (1 << 20)),
        memory_limit=container["HostConfig"]["Memory"],
        cpu_limit=container["HostConfig"]["NanoCpus"] / 1e7,
        received=int(traffic * 12_000),
        sent=int(traffic * 88_000),
        read=8_192_000,
        written=int(elapsed * 2048),
        processes=1 + len(profile.processes),
    )
