"""Determines the path of the file in which a cluster's history is recorded."""

from __future__ import annotations

import contextlib
import re
from pathlib import Path

from backends.history.recording.errors import RecordingError
from backends.model import Snapshot


def recording_path(state_folder: Path, snapshot: Snapshot) -> Path:
    """Returns the path of a cluster's recording, whether or not the file exists.

    The file is named after the swarm's ID, or the engine's ID outside a swarm.
    """
    engine, folder = snapshot.engine, state_folder / "recordings"
    swarm_id = snapshot.swarm.id if snapshot.swarm else engine.swarm.cluster_id if engine else ""
    if not swarm_id and snapshot.is_manager:
        with contextlib.suppress(OSError):
            return folder / _link_of(folder, snapshot.node_id).readlink().name
    return folder / f"{_file_name(swarm_id or (engine.id if engine else ''))}.sqlite"


def find_recording(state_folder: Path, snapshot: Snapshot) -> Path | None:
    """Returns ``None`` if the cluster has no recording. Raises ``RecordingError`` if that cannot be told."""
    path = recording_path(state_folder, snapshot)
    try:
        path.stat()
    except FileNotFoundError, NotADirectoryError:
        return None
    except OSError as error:
        raise RecordingError(f"{path.parent} cannot be searched for recordings: {error.strerror}.") from error
    return path


def link_managers(path: Path, snapshot: Snapshot) -> None:
    """Creates one symlink per manager to the cluster's recording at ``path``. Each is named after a node ID.

    The recording itself is named after the swarm's ID. A manager that has lost quorum does not report that ID, so
    dnet-tui then finds the recording through the manager's symlink.
    """
    for node in snapshot.nodes.values():
        if node.manager is not None:
            with contextlib.suppress(OSError):
                _link_of(path.parent, node.id).symlink_to(path.name)


def _link_of(folder: Path, node_id: str) -> Path:
    return folder / f".manager-{_file_name(node_id)}"


def _file_name(id: str) -> str:
    return re.sub(r"[^A-Za-z0-9]", "-", id)[:100] or "unknown"
