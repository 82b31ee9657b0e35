"""``python -m tests.bench.clusters``: CPU time of cached lookups, with one cluster and with two used in turn."""

from __future__ import annotations

import time
from collections.abc import Sequence

from backends.model import Container, Kind, Node, Service, Snapshot, Task
from backends.state.evaluation import services_health
from backends.state.findings import findings
from backends.state.relations import relations
from backends.state.store import Store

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


if __name__ == "__main__":
    table()
