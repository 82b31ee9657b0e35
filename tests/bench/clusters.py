"""``python -m tests.bench.clusters``: what a second open cluster costs, in cached lookups, memory and key latency."""

from __future__ import annotations

import hashlib
import json
import time
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from backends.model import Container, Kind, Node, Service, Snapshot, Task
from backends.state.evaluation import services_health
from backends.state.findings import findings
from backends.state.relations import relations
from backends.state.store import Store
from tests.bench import measure
from tests.bench.client import DNET, Client
from tests.bench.engine import BenchEngine

_NOW = 1_700_000_000.0


def cluster(count: int) -> Snapshot:
    """Returns a swarm of ``count`` running tasks and containers, a tenth as many services, and ten nodes."""
    nodes = [Node(id=f"n{n}", state="ready") for n in range(10)]
    services = [Service(id=f"s{n}", name=f"s{n}", replicas=10) for n in range(count // 10)]
    tasks = [
        Task(id=f"t{n}", service_id=f"s{n // 10}", slot=n % 10 + 1, node_id=f"n{n % 10}", state="running")
        for n in range(count)
    ]
    containers = [Container(id=f"c{n}", name=f"c{n}", node_id=f"n{n % 10}", state="running") for n in range(count)]
    snapshot = Snapshot(
        nodes={one.id: one for one in nodes},
        services={one.id: one for one in services},
        tasks={one.id: one for one in tasks},
        containers={one.id: one for one in containers},
        listed={Kind.TASK: _NOW},
    )
    return Store(snapshot).snapshot


def milliseconds(snapshots: Sequence[Snapshot], rounds: int = 5) -> float:
    """Returns the mean CPU time for the findings, the health of all services and one index of a snapshot."""
    times = []
    for snapshot in [*snapshots] * (1 + rounds):
        started = time.process_time()
        findings(snapshot, _NOW)
        services_health(snapshot, _NOW)
        relations(snapshot).containers_on("n0")
        times.append(time.process_time() - started)
    return 1000 * sum(times[len(snapshots) :]) / (rounds * len(snapshots))  # the first round fills the caches


def table() -> None:
    print("| Containers | One cluster | Two in turn |\n|--|--|--|")
    for count in (1000, 10_000):
        two = cluster(count), cluster(count)
        print(f"| {count:,} | {milliseconds(two[:1]):.2f} ms | {milliseconds(two):.2f} ms |")


def _with_second(second: BenchEngine) -> Client:
    """Returns dnet-tui with ``second`` open in the background."""

    def command(engine: BenchEngine, view: str) -> tuple[Sequence[str], Mapping[str, str]]:
        for name, socket in (("second", second.socket), ("first", engine.socket)):
            folder = Path(engine.folder, "contexts", "meta", hashlib.sha256(name.encode()).hexdigest())
            folder.mkdir(parents=True, exist_ok=True)
            context = {"Name": name, "Endpoints": {"docker": {"Host": f"unix://{socket}"}}}
            (folder / "meta.json").write_text(json.dumps(context))
        argv, environment = DNET.command(engine, view)
        argv = [*argv[: argv.index("-H")], "--context", "second", "--context", "first", "--view", view]
        return argv, {**environment, "DOCKER_CONFIG": engine.folder}

    return replace(DNET, name="two clusters", command=command)


def running(others: Sequence[Client] = ()) -> None:
    """Prints the costs of the running program, with 1,000 containers in each cluster."""
    print("| Open clusters | Memory | Idle CPU | Key latency (median, p90) |\n|--|--|--|--|")
    with BenchEngine(1000) as second:
        clients = (*others, DNET, _with_second(second))
        for client, times in zip(clients, measure.keys([(one, 1000, 0) for one in clients], 3), strict=True):
            idle = measure.sample(client, 1000, 0, window=5)
            keys = ", ".join(f"{measure.percentile(times, part):.1f}" for part in (0.5, 0.9))
            print(f"| {client.name} | {idle.rss:.0f} MB | {idle.cpu:.1f} % | {keys} ms |", flush=True)


if __name__ == "__main__":
    table()
    running()
