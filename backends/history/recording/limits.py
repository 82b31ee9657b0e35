"""The age and size limits of a recording, the SQLite file that stores a cluster's history."""

from __future__ import annotations

from typing import NamedTuple


class RecordingLimits(NamedTuple):
    """The maximum age and size of a cluster's recorded history. The oldest data is deleted to meet both limits."""

    seconds: float = 7 * 86400.0
    size: int = 500_000_000
    """Bytes on disk, including SQLite's ``-wal`` and ``-shm`` files."""
