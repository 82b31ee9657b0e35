"""Where a cluster's recording is kept."""

from __future__ import annotations

import re
from pathlib import Path

from backends.model import Snapshot


def recording_path(state_folder: Path, snapshot: Snapshot) -> Path:
    """Returns the file that records a cluster, whether or not it exists. It is named by the swarm's or engine's ID."""
    engine = snapshot.engine
    swarm_id = snapshot.swarm.id if snapshot.swarm else engine.swarm.cluster_id if engine else ""
    name = re.sub(r"[^A-Za-z0-9]", "-", swarm_id or (engine.id if engine else ""))[:100]
    return state_folder / "recordings" / f"{name or 'unknown'}.sqlite"
