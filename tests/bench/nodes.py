"""Cost of connecting to nodes over SSH: ``python -m tests.bench.nodes [NUMBER ...]`` (default: 1, 30 and 300).

The hosts, SSH servers and engines are simulated in one process. A second process lists the containers of all nodes:
once without the UI, and once as the full program from launch.
"""

from __future__ import annotations

import asyncio
import os
import re
import resource
import subprocess
import sys
import time
from pathlib import Path

from backends.cluster.swarm import SwarmCluster
from backends.engine.client import SdkEngine
from backends.engine.contexts import EndpointSpec
from backends.model import Kind
from backends.model.access.target import NodeMapping
from backends.model.api import Interest
from backends.nodes.ssh.config import SshConfig
from backends.nodes.ssh.resolve import TargetResolver
from backends.nodes.ssh_provider import Machines
from backends.nodes.transport.base import transport_for
from tests.bench.measure import median, ms
from tests.bench.ssh_nodes import CONTAINERS_PER_NODE, address, name, serving, start
from tests.bench.terminal import screen

#: Seconds to wait before measuring idle cost, and to measure it for.
SETTLE, IDLE = 5.0, 30.0
_LONGEST, _RUNS = 120.0, 7


def _without_screen(folder: Path, nodes: int, idle: float = 0.0) -> list[str]:
    """Returns the seconds until all containers are listed; with ``idle`` seconds, also the idle resource usage."""
    argv = [sys.executable, "-m", "tests.bench.nodes", "--client", str(folder), str(nodes), str(idle)]
    return subprocess.run(argv, stdout=subprocess.PIPE, text=True, check=True).stdout.splitlines()


def _with_screen(folder: Path, nodes: int) -> float:
    """Returns the seconds from launch until the list's title counts the containers of all nodes."""
    count = re.compile(rf"━ {nodes * CONTAINERS_PER_NODE:,} ")
    with start(folder, "ops", nodes, f"unix://{folder}/0.sock") as app:
        return ms(app.started, app.when(lambda data: count.search(screen(data)), timeout=_LONGEST)) / 1000


def table(numbers: list[int]) -> None:
    """Measures and prints, row by row."""
    print(f"| nodes with {CONTAINERS_PER_NODE} containers | all listed, {_RUNS} runs | on screen, from launch | idle |")
    print("|--" * 4 + "|")
    for nodes in numbers:
        with serving(nodes) as folder:
            runs = [(float(_without_screen(folder, nodes)[0]), _with_screen(folder, nodes)) for _ in range(_RUNS)]
            times = [f"{median(one):.2f} s ({min(one):.2f} to {max(one):.2f})" for one in zip(*runs, strict=True)]
            print(
                f"| {nodes} |", *(f"{one} |" for one in (*times, _without_screen(folder, nodes, IDLE)[1])), flush=True
            )


async def _client(folder: Path, nodes: int, idle: float) -> None:
    config = SshConfig(home=folder, file=folder / "config")
    mappings = {name(number): NodeMapping(host=address(number)) for number in range(nodes)}
    machines = Machines()
    machines.resolver = TargetResolver(config, mappings=mappings, environ={})
    interest = Interest(kinds=frozenset({Kind.NODE, Kind.SERVICE, Kind.CONTAINER, Kind.NETWORK}))
    first = SdkEngine(transport_for(EndpointSpec(f"unix://{folder}/0.sock")))
    cluster = SwarmCluster(first, logins=machines, engine_for=SdkEngine, interest=interest)
    started = time.monotonic()
    cluster.watch(interest)
    await cluster.start()
    async with asyncio.timeout(_LONGEST):
        while len(cluster.snapshot.containers) < nodes * CONTAINERS_PER_NODE:
            await asyncio.sleep(0.02)
    print(time.monotonic() - started)
    if idle:
        await asyncio.sleep(SETTLE)
        before, requests = _cpu(), cluster.request_stats.requests
        await asyncio.sleep(idle)
        cpu, rate = 100 * (_cpu() - before) / idle, (cluster.request_stats.requests - requests) / idle
        print(f"{_rss():.0f} MB, {cpu:.1f} % CPU, {rate:.1f} requests/s")
    await cluster.aclose()


def _cpu() -> float:
    used = resource.getrusage(resource.RUSAGE_SELF)
    children = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime + children.ru_utime + children.ru_stime


def _rss() -> float:
    pages = int(Path("/proc/self/statm").read_text().split()[1])
    return pages * os.sysconf("SC_PAGE_SIZE") / 1e6


def main() -> None:
    """Runs the benchmark, or with ``--client`` its client process."""
    if sys.argv[1:2] == ["--client"]:
        asyncio.run(_client(Path(sys.argv[2]), int(sys.argv[3]), float(sys.argv[4])))
        return
    table([int(arg) for arg in sys.argv[1:]] or [1, 30, 300])


if __name__ == "__main__":
    main()
