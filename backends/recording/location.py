"""Where a cluster's recording is kept."""

from __future__ import annotations

import contextlib
import re
from pathlib import Path

from backends.model import Snapshot


def recording_path(state_folder: Path, snapshot: Snapshot) -> Path:
    """Returns the file that records a cluster, whether or not it exists. It is named by the swarm's or engine's ID."""
    engine, folder = snapshot.engine, state_folder / "recordings"
    swarm_id = snapshot.swarm.id if snapshot.swarm else engine.swarm.cluster_id if engine else ""
    if not swarm_id and snapshot.is_manager:
        with contextlib.suppress(OSError):
            return folder / _link_of(folder, snapshot.node_id).readlink().name
    return folder / f"{_file_name(swarm_id or (engine.id if engine else ''))}.sqlite"


def link_managers(path: Path, snapshot: Snapshot) -> None:
    """Links each manager's ID to its swarm's recording: without a quorum, a manager does not report the swarm's ID."""
    for node in snapshot.nodes.values():
        if node.manager is not None:
            with contextlib.suppress(OSError):
                _link_of(path.parent, node.id).symlink_to(path.name)


def _link_of(folder: Path, node_id: str) -> Path:
    return folder / f".manager-{_file_name(node_id)}"


def _file_name(id: str) -> str:
    return re.sub(r"[^A-Za-z0-9]", "-", id)[:100] or "unknown"
