"""How much a recording keeps."""

from __future__ import annotations

from typing import NamedTuple


class RecordingLimits(NamedTuple):
    """The oldest data is deleted to stay within both limits."""

    seconds: float = 7 * 86400.0
    size: int = 500_000_000
    """Bytes on disk, including SQLite's side files."""
