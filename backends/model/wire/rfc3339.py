"""Parses and formats the Engine API's timestamps: RFC 3339 with up to nine fractional digits."""

from __future__ import annotations

from datetime import UTC, datetime


def parse(text: str | None) -> float | None:
    """Parses a timestamp into seconds since the epoch; returns ``None`` if it is empty, invalid or Go's zero time."""
    if not text or text.startswith("0001-01-01"):
        return None
    try:
        parsed = datetime.fromisoformat(text)
        if parsed.tzinfo is None:
            parsed = parsed.replace(tzinfo=UTC)
        return parsed.timestamp()
    except ValueError, OverflowError, OSError:
        return None


def utc_offset(text: str) -> float:
    """Returns a timestamp's UTC offset in seconds; 0 if it is missing or invalid."""
    try:
        offset = datetime.fromisoformat(text).utcoffset()
    except ValueError:
        return 0.0
    return offset.total_seconds() if offset else 0.0


def render(seconds: float) -> str:
    """Formats seconds since the epoch as a Docker timestamp, such as ``2024-05-01T10:00:00.500000000Z``."""
    with_offset = datetime.fromtimestamp(seconds, UTC).isoformat(timespec="microseconds")
    return f"{with_offset.removesuffix('+00:00')}000Z"
