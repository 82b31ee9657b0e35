"""Cost of recording: ``python -m tests.bench.recording [CONTAINERS ...]`` (default: 1,000 and 10,000).

There is one event a second per 100 containers. CPU is that of a real ``dnet-tui record``, connected over SSH to a
simulated node that also reports metrics. For the disk and the jumps, the writer is given hours of simulated time, and
their rows are repeated until they cover a week or reach the default size limit.
"""

from __future__ import annotations

import contextlib
import random
import sqlite3
import sys
import tempfile
import time
from collections.abc import Iterator
from dataclasses import replace as with_fields
from pathlib import Path
from types import MappingProxyType

from msgspec.structs import replace

from backends.history.recording.limits import RecordingLimits
from backends.history.recording.reader import open_recording
from backends.history.recording.recorder import COMMIT_INTERVAL, RESOLUTION
from backends.history.recording.writer import RecordingWriter
from backends.model import Container, Event, Snapshot
from backends.model.load import ID_LENGTH, Load, NodeLoad
from backends.nodes.metrics.collectors import SLOW
from tests.bench.measure import median
from tests.bench.ssh_nodes import address, serving, start

#: Seconds before and of the measurement of CPU.
_SETTLE, _WINDOW = 15.0, 60.0
#: Simulated events per size. They fill at least two key frames.
_EVENTS = {1000: 110_000, 10_000: 250_000}
_DAY, _JUMPS = 86400, 20


def live_cost(containers: int) -> tuple[float, float, Snapshot]:
    """Returns the recorder's CPU use in percent of a core, its memory in MB, and the state that it recorded."""
    with (
        serving(1, containers, containers // 100) as folder,
        start(folder, "ops", 1, f"ssh://{address(0)}", ("record",)) as recorder,
    ):
        time.sleep(_SETTLE * (1 + containers // 10_000))
        before = recorder.cpu_seconds()
        time.sleep(_WINDOW)
        cpu, memory = 100 * (recorder.cpu_seconds() - before) / _WINDOW, recorder.rss() / 1e6
        with contextlib.closing(open_recording(next(folder.rglob("*.sqlite")))) as recording:
            snapshot = recording.state_at(time.time())
    assert len(snapshot.containers) == containers
    assert all(load.containers for load in snapshot.load.values())
    return cpu, memory, snapshot


class _Simulation:
    """Continues a state with the synthetic scene's mix of events. With ``churn``, a container that dies is replaced."""

    def __init__(self, snapshot: Snapshot, churn: bool) -> None:
        self._snapshot, self._churn, self._random = snapshot, churn, random.Random(1)
        self._ids, self._service_ids = list(snapshot.containers), list(snapshot.services)
        self._networks = list(snapshot.networks.values())
        self._memory = [self._random.randrange(20 << 20, 900 << 20) for _ in self._ids]
        self._maps = {name: dict(getattr(snapshot, name)) for name in ("containers", "tasks", "services")}
        self._number, self._measured, self._checked, self._exec_id = 0, 0.0, self._ids[0], ""

    def step(self, at: float, count: int) -> tuple[Snapshot, list[Event]]:
        events = [self._event(at - self._random.random() * RESOLUTION) for _ in range(count)]
        actions = {event.action for event in events}
        changed = {
            "services": "update" in actions,
            "containers": {"start", "die"} & actions,
            "tasks": "start" in actions,
        }
        changes = {name: MappingProxyType(objects.copy()) for name, objects in self._maps.items() if changed[name]}
        if at - self._measured >= SLOW:
            self._measured = at
            changes["load"] = MappingProxyType({self._snapshot.node_id: self._load(at)})
        self._snapshot = with_fields(self._snapshot, taken=at, **changes)
        return self._snapshot, events

    def _hex(self, digits: int) -> str:
        return self._random.randbytes(digits // 2).hex()

    def _event(self, at: float) -> Event:
        dice, self._number = self._number % 10, self._number + 1
        index = self._random.randrange(len(self._ids))
        nanoseconds = int(at * 1e9) + self._random.randrange(1000)
        event = Event(time=nanoseconds / 1e9, time_nano=nanoseconds, node_id=self._snapshot.node_id)
        if dice == 9:
            service = self._maps["services"][self._random.choice(self._service_ids)]
            self._maps["services"][service.id] = replace(service, version=self._number, updated=at)
            return replace(event, scope="swarm", type="service", action="update", id=service.id, name=service.name)
        container, more = self._maps["containers"][self._ids[index]], {}
        if dice == 8:
            network = self._random.choice(self._networks)
            attributes = {"container": container.id, "name": network.name, "type": "overlay"}
            return replace(event, type="network", action="connect", id=network.id, attributes=attributes)
        if dice < 6:  # a health check is three events
            if dice % 3 == 0:
                self._checked, self._exec_id = container, self._hex(64)
            container, more = self._checked, {"execID": self._exec_id}
            action = ("exec_create: sh -c check", "exec_start: sh -c check", "exec_die")[dice % 3]
        else:
            action, state = ("die", "exited") if container.state == "running" else ("start", "running")
            if self._churn and action == "start":
                container = self._replacement(container, at)
                self._ids[index] = container.id
            self._maps["containers"][container.id] = replace(container, state=state, since=at)
        attributes = {**container.labels, "image": container.image, "name": container.name, **more}
        return replace(
            event, type="container", action=action, id=container.id, name=container.name, attributes=attributes
        )

    def _replacement(self, old: Container, at: float) -> Container:
        id, task_id = self._hex(64), "".join(self._random.choices("0123456789abcdefghijklmnopqrstuvwxyz", k=25))
        task = self._maps["tasks"].pop(old.task_id)
        self._maps["tasks"][task_id] = replace(task, id=task_id, container_id=id, created=at, updated=at, since=at)
        del self._maps["containers"][old.id]
        labels = {name: value.replace(old.task_id, task_id) for name, value in old.labels.items()}
        networks = tuple(replace(network, endpoint_id=self._hex(64)) for network in old.networks)
        name = old.name.replace(old.task_id, task_id)
        return replace(old, id=id, name=name, labels=labels, networks=networks, created=at)

    def _load(self, at: float) -> NodeLoad:
        """Every container is busy, and its rates are random."""
        rate, vary = self._random.paretovariate, self._random.uniform
        loads = {
            id[:ID_LENGTH]: Load(
                rate(1.2), int(memory * vary(1, 1.02)), 1 << 30, 0.0, 900 * rate(1), 900 * rate(1), 0.0, 90 * rate(1), 3
            )
            for id, memory in zip(self._ids, self._memory, strict=True)
        }
        return NodeLoad(containers=loads, cpu=vary(100, 900), cores=16, memory=64 << 30, at=at, interval=SLOW)


def _simulate(path: Path, snapshot: Snapshot, churn: bool) -> None:
    containers, simulation, begin = len(snapshot.containers), _Simulation(snapshot, churn), time.time()
    per_step = max(1, round(containers / 100 * RESOLUTION))
    with RecordingWriter(path, "bench") as writer:
        for step in range(_EVENTS.get(containers, 110_000) // per_step):
            at = begin + step * RESOLUTION
            writer.write(at, *simulation.step(at, per_step))
            if step % round(COMMIT_INTERVAL / RESOLUTION) == 0:
                writer.flush()
        writer.interrupt()
        writer.write(at + 1, snapshot)  # a key frame, which compacts the last period like any other


def _repeat(path: Path) -> float:
    """Repeats the recorded period, and returns the MB that a day takes before its metrics are thinned."""
    with contextlib.closing(sqlite3.connect(path)) as sql, sql:
        first, last = sql.execute("SELECT min(at), max(at) FROM key_frames").fetchone()
        sql.execute("DELETE FROM chunks WHERE first >= ?", (last,))
        sql.execute("DELETE FROM key_frames WHERE at = ?", (last,))
        sql.execute("DELETE FROM spans WHERE first = ?", (last,))
        sql.commit()
        size, period = sql.execute("PRAGMA page_count").fetchone()[0] * 4096, last - first
        copies = int(min(7 * _DAY * 1000 / period, RecordingLimits().size / size))
        for shift in range(period, copies * period, period):
            rows = "SELECT NULL, stream, level, first + ?1, last + ?1, data FROM chunks WHERE last < ?2"
            sql.execute(f"INSERT INTO chunks {rows}", (shift, last))
            sql.execute("INSERT INTO key_frames SELECT at + ? FROM key_frames WHERE at < ?", (shift, last))
            sql.execute("UPDATE spans SET last = last + ?", (period,))
    return float(size / period * _DAY / 1000)


def _jumps(path: Path) -> Iterator[float]:
    """Yields the CPU milliseconds to open the file, and to read a random moment with its last 5,000 events."""
    chance = random.Random(2)
    for _ in range(_JUMPS):
        before = time.process_time()
        with contextlib.closing(open_recording(path)) as recording:
            at = chance.uniform(*recording.spans()[0])
            assert recording.state_at(at).containers
            assert recording.events(0, at, 5000)
            recording.alarms_at(at)
        yield 1000 * (time.process_time() - before)


def table(sizes: list[int]) -> None:
    """Measures and prints, row by row."""
    for containers in sizes:
        cpu, memory, snapshot = live_cost(containers)
        print(
            f"recording {containers:,} containers, {containers // 100} events/s: CPU {cpu:.1f} %, RSS {memory:.0f} MB"
        )
        for churn in (False, True):
            with tempfile.TemporaryDirectory(prefix="bench-") as folder:
                path = Path(folder, "recording")
                _simulate(path, snapshot, churn)
                daily, jumps = _repeat(path), list(_jumps(path))
                print(
                    f"  containers that {'are replaced' if churn else 'restart'}: {daily:.0f} MB a day;"
                    f" jump in {path.stat().st_size / 1e6:.0f} MB: p50 {median(jumps):.0f}, max {max(jumps):.0f} ms",
                    flush=True,
                )


if __name__ == "__main__":
    table([int(size) for size in sys.argv[1:]] or [1000, 10_000])
