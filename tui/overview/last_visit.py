"""Stores when this user last looked at a cluster, in one small file per swarm and per engine."""

from __future__ import annotations

import contextlib
import hashlib
from pathlib import Path

import msgspec

from backends import folders
from backends.model import Snapshot, Value

_VERSION = 1
#: Bytes that are read of a file.
_MAX_SIZE = 1024


class _StoredVisit(Value, frozen=True, kw_only=True):
    version: int
    at: float = 0.0


def visit_paths(state_folder: Path, snapshot: Snapshot) -> list[Path]:
    """Returns the files of the swarm and of the engine: without a quorum, a manager does not report the swarm's ID."""
    ids = () if snapshot.engine is None else (snapshot.engine.swarm.cluster_id, snapshot.engine.id)
    names = (hashlib.sha256(id.encode(errors="replace")).hexdigest()[:24] for id in ids if id)
    return [state_folder / "visits" / f"{name}.json" for name in names]


def _read(path: Path) -> _StoredVisit | None:
    with contextlib.suppress(OSError, ValueError, msgspec.MsgspecError):
        if path.is_file():
            with path.open("rb") as file:
                return msgspec.json.decode(file.read(_MAX_SIZE), type=_StoredVisit)
    return None


def last_visit(path: Path, now: float) -> float | None:
    """Returns ``None`` if the file is missing, damaged or of another version, or if its time is in the future."""
    visit = _read(path)
    return visit.at if visit is not None and visit.version == _VERSION and 0 < visit.at <= now else None


def save_visit(path: Path, at: float, now: float) -> None:
    """Keeps a later visit of another instance, and the file of a newer dnet-tui.

    A failed write is ignored: the next start then reports a longer period.
    """
    visit = _read(path)
    if visit is None or (visit.version <= _VERSION and not at <= visit.at <= now):
        with contextlib.suppress(OSError):
            if folders.make_private(str(path.parent)):
                folders.write_private(path, msgspec.json.encode(_StoredVisit(version=_VERSION, at=at)).decode())
