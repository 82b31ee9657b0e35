"""Memory usage after a day: ``python -m tests.bench.soak [HOURS]``.

The real program runs in a terminal against a simulated swarm in another process. Both share a clock that jumps two
minutes at a time. Each jump delivers its events and triggers the polls, metrics and repaints that are due.

Growth in the first hours comes from bounded caches: text widths, sanitized texts, sort keys, redacted exec commands and
metrics histories.
"""

from __future__ import annotations

import asyncio
import gc
import json
import mmap
import signal
import sys
import tempfile
import time
from collections import Counter, deque
from collections.abc import Iterator
from pathlib import Path
from types import MappingProxyType
from typing import TYPE_CHECKING, Any
from unittest import mock

import msgspec

from backends.model.load import ID_LENGTH
from backends.model.node_reports import CollectorMessage, ContainerCounters, Hello, LoadReport, NodeCounters
from tests.bench.terminal import TerminalProgram

if TYPE_CHECKING:
    from backends.demo.scenario import Scene
    from backends.nodes.cluster_api import Cluster

#: Containers that run all day, minutes per jump, and real seconds between jumps.
_STAYING, _JUMP, _PAUSE = 100, 2, 0.08
#: Keys of the views to cycle through, ten minutes each.
_VIEWS = b"132576"
_real = time.time, time.monotonic


def _minutes(folder: str) -> memoryview:
    """Returns two shared counters: the swarm's current minute, and the minute that the program has reached."""
    with Path(folder, "minutes").open("r+b") as file:
        return memoryview(mmap.mmap(file.fileno(), 0)).cast("q")


def _churn(scene: Scene) -> Iterator[None]:
    """Simulates one minute per step: ten jobs with a volume start and end, a replica fails, and health checks run.

    Every five minutes, a service with its own network replaces another. No ID or name is reused.
    """
    from backends.demo import container_ops
    from backends.demo.make.container import add_container
    from backends.demo.make.network import add_network
    from backends.demo.make.service import spec

    world, host = scene.world, scene.world.hosts[scene.host]
    staying = list(host.containers.values())
    services: deque[tuple[Any, str]] = deque()
    jobs: list[Any] = []
    for minute in range(sys.maxsize):
        for job in jobs:
            if job is jobs[0]:
                world.emit_container(host, job, "oom")
            container_ops.remove(world, host, job, force=True)
            world.emit(host, "volume", "destroy", job["Id"], driver="local")
        jobs = [add_container(world, host, f"job-{minute}-{n}", f"job:{minute}", state="created") for n in range(10)]
        for job in jobs:
            world.emit(host, "volume", "create", job["Id"], driver="local")
            world.emit_container(host, job, "create")
            container_ops.start(world, host, job)
        if minute % 5 == 0:
            name = f"review-{minute}"
            network = add_network(world, name, f"10.200.{minute % 251}.0/24")
            world.emit_swarm("network", "create", network, {"name": name})
            service_spec = spec(f"{name}_app", f"app:{minute}", stack=name, replicas=3, networks=[(network, [])])
            services.append((scene.orchestrator.create(service_spec), network))
        if len(services) > 4:
            service, network = services.popleft()
            scene.orchestrator.remove(service)
            world.schedule.advance(30)
            world.emit_swarm("network", "remove", network, {"name": world.networks.pop(network)["Name"]})
        replicas = [
            container
            for container in host.containers.values()
            if "review" in container["Name"] and container["State"]["Running"]
        ]
        for container in replicas[:1]:
            world.emit_container(host, container, "oom")
            container_ops.die(world, host, container, 137)
            scene.orchestrator.on_container_exit(container)
        for container in staying:
            for action in ("exec_create: check", "exec_start: check", "exec_die"):
                world.emit_container(host, container, action, execID=f"{minute}{container['Id']}")
        world.schedule.advance(60)
        yield


def _census() -> dict[str, int]:
    """Counts the entries of all collections held by modules or objects, by attribute name."""
    kinds = (dict, list, set, frozenset, deque, tuple, MappingProxyType)
    counts: Counter[str] = Counter()
    counted: set[int] = set()
    gc.unfreeze()
    gc.collect()
    for holder in gc.get_objects():
        kind = type(holder)
        owner = vars(holder).get("__name__") if kind is type(sys) else kind.__name__
        if kind.__name__ == "_lru_cache_wrapper":
            counts[f"cache of {holder.__qualname__}"] += holder.cache_info().currsize
        elif kind is type(sys) or str(kind.__module__).startswith(("backends", "tui", "textual", "asyncio")):
            counts[f"objects of {kind.__name__}"] += 1
            names = set(getattr(kind, "__slots__", ())) - {"__weakref__"}  # reading it may raise ``TypeError``
            slots = {name: getattr(holder, name, None) for name in sorted(names)}
            for name, value in (slots | getattr(holder, "__dict__", {})).items():
                if issubclass(type(value), kinds) and len(value) > 2 and id(value) not in counted:
                    counted.add(id(value))
                    counts[f"{owner}.{name}"] += len(value)
    return {**counts, "blocks of Python's memory": sys.getallocatedblocks()}


class _FakeWatcher:
    """Fake of the program that collects a node's metrics."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._known: set[str] | None = None

    async def read(self) -> bytes:
        if self._known is not None:
            await asyncio.sleep(2)
        at, containers = time.monotonic(), self._cluster.snapshot.containers.values()
        now = {
            container.id[:ID_LENGTH]: ContainerCounters(int(at * 1e7), int(at))
            for container in containers
            if container.state == "running"
        }
        gone = tuple((self._known or set()) - now.keys())
        load = LoadReport(at, 60.0 * _JUMP, 0.1, NodeCounters(at, 4, 1 << 33, 1 << 32), now, gone)
        report = CollectorMessage(hello=Hello("python") if self._known is None else None, load=load)
        self._known = set(now)
        return msgspec.json.encode(report) + b"\n"

    async def write(self, data: bytes) -> None:
        pass

    async def close(self) -> None:
        pass


def aging_program(folder: str) -> None:
    """Runs dnet-tui with clocks that follow the swarm's. SIGUSR1 writes a census.

    The clocks jump only while no request is in flight, because it would time out.
    """
    minutes = _minutes(folder)
    time.time = lambda: _real[0]() + 60 * minutes[1]
    time.monotonic = lambda: _real[1]() + 60 * minutes[1]

    from tui.app.cli import main
    from tui.views.bridge import Bridge

    start = Bridge.start

    def started(bridge: Bridge) -> None:
        start(bridge)
        asyncio.get_running_loop().add_signal_handler(signal.SIGUSR1, count)
        follow()

    def count() -> None:
        Path(folder, "counting").write_text(json.dumps(_census()))
        Path(folder, "counting").rename(Path(folder, "census"))

    def follow() -> None:
        names = [getattr(task.get_coro(), "__qualname__", "") for task in asyncio.all_tasks()]
        if not any(name.endswith("._run_query") for name in names):
            minutes[1] = minutes[0]
        asyncio.get_running_loop().call_later(0.005, follow)

    async def start_watcher(cluster: Cluster, *_: str) -> _FakeWatcher:
        return _FakeWatcher(cluster)

    mock.patch("backends.cluster.swarm.SwarmCluster._start_program", start_watcher).start()
    mock.patch.object(Bridge, "start", started).start()
    main()


async def _day(folder: str, hours: int) -> str:
    from tests.bench.client import listed
    from tests.fake import FakeServer
    from tests.fake.scenario import open_scene

    Path(folder, "minutes").write_bytes(bytes(16))
    minutes, census = _minutes(folder), Path(folder, "census")
    scene = open_scene("synthetic", clock=lambda: time.time() + 60 * minutes[1], count=_STAYING)
    scene.background.clear()
    events: Counter[str] = Counter()
    scene.world.hosts[scene.host].bus.taps.append(lambda event: events.update([f"{event['Type']} {event['Action']}"]))
    churn, sizes, counts = _churn(scene), [], []
    code = f"from tests.bench.soak import aging_program; aging_program({folder!r})"
    private = {"HOME": "/nonexistent", "XDG_CONFIG_HOME": "/nonexistent", "XDG_STATE_HOME": folder}
    async with FakeServer(scene) as server:
        argv = [sys.executable, "-c", code, "-H", f"unix://{server.socket_path}", "--view", "containers"]
        with TerminalProgram(argv, env=private) as app:
            await asyncio.to_thread(app.when, listed)
            for minute in range(1, hours * 60 + 1):
                next(churn)
                if minute % 10 == 1:
                    app.send(bytes([_VIEWS[minute // 10 % len(_VIEWS)]]))
                if minute % _JUMP:
                    continue
                await asyncio.sleep(_PAUSE)
                minutes[0] = minute
                async with asyncio.timeout(60):
                    while minutes[1] < minute:
                        await asyncio.sleep(0.002)
                    if minute in (60, hours // 2 * 60, hours * 60):
                        app.process.send_signal(signal.SIGUSR1)
                        while not census.exists():
                            await asyncio.sleep(0.05)
                        counts.append(Counter(json.loads(census.read_text())))
                        census.unlink()
                if minute % 60 == 0:
                    sizes.append(app.rss() / 1e6)
    created = ", ".join(
        f"{events[f'{kind} create']:,} {kind}s" for kind in ("container", "volume", "service", "network")
    )
    lines = [
        f"{hours} hours: {events.total():,} events, {events['container oom']:,} OOM kills; new: {created}",
        "MB by hour: " + " ".join(f"{size:.1f}" for size in sizes),
        f"{'largest growth, entries':44}{'hour 1':>9}{f'hour {hours // 2}':>9}{f'hour {hours}':>9}",
    ]
    for name, _ in (counts[-1] - counts[0]).most_common(16):
        lines.append(f"{name:44}" + "".join(f"{count[name]:9,}" for count in counts))
    return "\n".join(lines)


def soak(hours: int = 24) -> str:
    """Returns a report of the memory usage per hour (at least four hours) and of the collections that grew."""
    with tempfile.TemporaryDirectory(prefix="bench-") as folder:
        return asyncio.run(_day(folder, max(4, hours)))


if __name__ == "__main__":
    print(soak(*map(int, sys.argv[1:])))
