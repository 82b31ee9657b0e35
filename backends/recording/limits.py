"""The age and size limits of a recording."""

from __future__ import annotations

from typing import NamedTuple


class RecordingLimits(NamedTuple):
    """The maximum age and size of a recording. The oldest data is deleted to stay within both."""

    seconds: float = 7 * 86400.0
    size: int = 500_000_000
    """Bytes on disk, including SQLite's ``-wal`` and ``-shm`` files."""
