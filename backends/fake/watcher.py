"""Simulation of the watcher, the script that reports resource usage and connections from each node."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from typing import TypeVar

import msgspec

from backends.fake.engine_json import Obj
from backends.fake.program import FakeProgram
from backends.fake.server import FakeServer
from backends.fake.sockets import sockets
from backends.fake.stats import sample
from backends.fake.threaded import ThreadedFakeServer
from backends.model.load import ID_LENGTH
from backends.model.node_reports import (
    ContainerCounters,
    LoadReport,
    NodeCounters,
    SocketChanges,
    TrafficReport,
    WatcherMessage,
    WatchRequest,
)
from backends.watcher.by_docker import counters

_GIB = 1 << 30
_T = TypeVar("_T")


class FakeWatcher(FakeProgram):
    """Simulates the metrics collector on one node, which reports resource usage and network connections."""

    def __init__(self, server: ThreadedFakeServer, node_id: str) -> None:
        super().__init__()
        self._server, self._node_id = server, node_id
        self._request = WatchRequest()
        self._request_changed = asyncio.Event()
        self._cpu_times: dict[str, int] = {}
        """Cumulative CPU time of each container."""
        self._busy = 0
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
        lines = b""
        if self._request.load:
            lines += _line(WatcherMessage(load=await self._call_server(self._load)))
        if self._request.traffic:
            lines += _line(WatcherMessage(traffic=await self._call_server(self._traffic)))
        return lines

    async def _call_server(self, function: Callable[[FakeServer], _T]) -> _T:
        return await asyncio.to_thread(self._server.call, function)

    def _load(self, server: FakeServer) -> LoadReport:
        world = server.world
        host = world.host_of(self._node_id) or next(iter(world.hosts.values()))
        # The world's clock may be frozen, but container usage keeps changing.
        at = time.monotonic()
        node = world.nodes.get(self._node_id, {}).get("Description", {}).get("Resources", {})
        cores, memory = int(node.get("NanoCPUs", 8e9) / 1e9), int(node.get("MemoryBytes", 32 * _GIB))
        running = [box for box in host.containers.values() if box["State"]["Running"]]
        changed = {
            container["Id"][:ID_LENGTH]: _counters(counters(sample(world, container, 1, at), 33_500_000_000), container)
            for container in running
        }
        gone = tuple(self._cpu_times.keys() - changed.keys())
        self._busy += sum(one.cpu - self._cpu_times.get(id, one.cpu) for id, one in changed.items())
        self._cpu_times = {id: one.cpu for id, one in changed.items()}
        used = sum(one.memory for one in changed.values()) + 2 * _GIB
        return LoadReport(
            time.monotonic(),
            self._request.load,
            0.4,
            NodeCounters(self._busy / 1e9, cores, memory, min(memory, used), 98 * _GIB, 37 * _GIB),
            changed,
            gone,
        )

    def _traffic(self, server: FakeServer) -> TrafficReport:
        current = sockets(server.world, self._node_id, server.world.now())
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


def _counters(values: ContainerCounters, container: dict[str, object]) -> ContainerCounters:
    limits = container["HostConfig"]
    assert isinstance(limits, dict)
    return msgspec.structs.replace(values, cpu_limit=int(limits.get("NanoCpus") or 0) / 1e7)


def _line(report: WatcherMessage) -> bytes:
    return msgspec.json.encode(report) + b"\n"
