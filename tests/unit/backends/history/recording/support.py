"""A small cluster to record, and ways to look into a file."""

from __future__ import annotations

import contextlib
import dataclasses
import sqlite3
import zlib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from backends.history.recording.api import RecordedHistory
from backends.history.recording.reader import open_recording
from backends.history.recording.redacting import Redactor
from backends.model import Container, EngineInfo, Event, Kind, Link, LinkState, Node, Service, Snapshot, Swarm, Task
from backends.model.load import Load, NodeLoad

START = 1_800_000_000.0
BOX = "c" * 64


def state(number: int = 0, **fields: Any) -> Snapshot:
    """A state whose service has ``number`` replicas."""
    base = Snapshot(
        taken=START + number,
        link=Link(endpoint="unix:///run/docker.sock", state=LinkState.LIVE),
        engine=EngineInfo(id="engine", name="manager-1"),
        swarm=Swarm(id="swarm"),
        nodes={"n1": Node(id="n1", hostname="manager-1", state="ready")},
        services={"s1": Service(id="s1", name="web", replicas=number, env=("MODE=fast",))},
        tasks={f"t{number}": Task(id=f"t{number}", service_id="s1", node_id="n1", state="running")},
        containers={BOX: Container(id=BOX, name="web.1", node_id="n1", labels={"tier": "web"})},
        listed={Kind.SERVICE: START},
        listed_on={(Kind.CONTAINER, "n1"): START},
    )
    return dataclasses.replace(base, **fields)


def event(at: float, action: str = "start", **fields: Any) -> Event:
    return Event(time=at, time_nano=int(at * 1e9), type="container", action=action, id=BOX, **fields)


def load(at: float, cpu: float) -> dict[str, NodeLoad]:
    containers = {BOX[:12]: Load(cpu, 1 << 20, 123_456_789, processes=3)}
    return {"n1": NodeLoad(containers=containers, cpu=2 * cpu, cores=2, at=at)}


@contextlib.contextmanager
def reading(path: Path) -> Iterator[RecordedHistory]:
    with contextlib.closing(open_recording(path)) as recording:
        yield recording


@contextlib.contextmanager
def editing(path: Path) -> Iterator[sqlite3.Connection]:
    with contextlib.closing(sqlite3.connect(path, isolation_level=None)) as sql:
        yield sql


def differences(replayed: Snapshot, live: Snapshot) -> list[str]:
    """Returns the fields that differ after redaction. Metrics are sampled, and ``as_of`` is kept only for services."""
    redacted = Redactor()
    names = {field.name for field in dataclasses.fields(Snapshot)} - {"caches", "load", "as_of", "declared_tools"}
    return sorted(name for name in names if getattr(replayed, name) != redacted(getattr(live, name)))


def all_bytes(path: Path) -> bytes:
    """Returns the file with its side files, and its decompressed rows."""
    raw = b"".join(file.read_bytes() for file in path.parent.glob(f"{path.name}*"))
    with editing(path) as sql:
        return raw + b"".join(zlib.decompress(data) for (data,) in sql.execute("SELECT data FROM chunks"))
