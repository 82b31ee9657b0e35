"""Stores when the user last viewed a cluster in dnet-tui, in one small file per swarm and per engine."""

from __future__ import annotations

import contextlib
import hashlib
from pathlib import Path

import msgspec

from backends.model import Snapshot, Value
from backends.util import folders

_VERSION = 1
#: Maximum bytes read from a file.
_MAX_SIZE = 1024


class _StoredVisit(Value, frozen=True, kw_only=True):
    version: int
    at: float = 0.0


def visit_paths(state_folder: Path, snapshot: Snapshot) -> list[Path]:
    """Returns the paths of the files that store when the user last viewed this cluster.

    One file is found by the swarm's ID, and the other by the engine's ID. The second file is needed because a manager
    without quorum does not report the swarm's ID.
    """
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
    """Returns the time at which the user last viewed the cluster, as stored in the file at ``path``.

    Returns ``None`` if the file is missing, damaged or in another format version, or if the time is in the future.
    """
    visit = _read(path)
    return visit.at if visit is not None and visit.version == _VERSION and 0 < visit.at <= now else None


def save_visit(path: Path, at: float, now: float) -> None:
    """Stores when the user last viewed the cluster. ``at`` is the time to store.

    The file is left unchanged if it already holds a later time, or if its format is from a newer dnet-tui.

    Write errors are harmless and are ignored. The next session then just shows more incidents as new since the last
    visit.
    """
    visit = _read(path)
    if visit is None or (visit.version <= _VERSION and not at <= visit.at <= now):
        with contextlib.suppress(OSError):
            if folders.make_private(str(path.parent)):
                folders.write_private(path, msgspec.json.encode(_StoredVisit(version=_VERSION, at=at)).decode())
