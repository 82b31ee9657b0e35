"""Parses the times that users type: ``12h``, ``03:12``, ``yesterday 03:12``, ``2026-01-31T14:32:07Z``."""

from __future__ import annotations

import re
from datetime import UTC, date, datetime, time, timedelta

EXAMPLES = "90s, 10m, 12h, 2d, 03:12, 'yesterday 03:12' or a time like 2026-01-31T14:32:07Z"
#: Longer input is rejected without being parsed.
_MAX_LENGTH = 64
#: The end of the year 2999. Later times overflow when they are formatted.
_LATEST = 32_503_680_000.0
_UNITS = {"w": 604_800, "d": 86_400, "h": 3600, "m": 60, "s": 1}
_DURATION = re.compile(
    "-?" + "".join(rf"(?:(\d+(?:\.\d+)?) ?{unit} ?)?" for unit in ("w", "d", "h", "m", "s?")) + "(?:ago)?", re.ASCII
)
_WEEKDAYS = ("monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday")
_CLOCK = re.compile(r"(?:([a-z]+|\d{4}-\d\d-\d\d) )?(\d\d?):(\d\d)(?::(\d\d))?", re.ASCII)
_TWELVE_HOURS = re.compile(r"\b(1[0-2]|0?[1-9])((?::\d\d){0,2}) ?([ap])m$", re.ASCII)


def parse_time(text: str, now: float) -> float:
    """Parses a time typed by the user, and returns it in seconds since the epoch. Raises ``ValueError`` if it is
    invalid.

    A duration such as ``12h`` means that long before ``now``. A time without a time zone is local time. A time of day
    or a weekday means its most recent occurrence.
    """
    try:
        at = _parse(" ".join(text.split()), now) if len(text) <= _MAX_LENGTH else -1.0
    except ValueError, OverflowError, OSError:
        at = -1.0
    if not 0 <= at <= _LATEST:
        raise ValueError(f"takes {EXAMPLES}, not {text[:_MAX_LENGTH]}")
    return at


def _parse(text: str, now: float) -> float:
    lower = _TWELVE_HOURS.sub(lambda at: f"{int(at[1]) % 12 + 12 * (at[3] == 'p')}{at[2] or ':00'}", text.lower())
    if lower == "now":
        return now
    if re.fullmatch(r"\d{9,}(\.\d+)?", text, re.ASCII):
        return float(text)
    if (duration := _DURATION.fullmatch(lower)) and any(duration.groups()) and not text.isdigit():
        seconds = sum(float(count or 0) * unit for count, unit in zip(duration.groups(), _UNITS.values(), strict=True))
        return max(0.0, now - seconds)
    if clock := _CLOCK.fullmatch(lower):
        return _most_recent(clock[1] or "", time(int(clock[2]), int(clock[3]), int(clock[4] or 0)), now)
    if lower.isalpha():
        return _most_recent(lower, time(), now)
    return datetime.fromisoformat(text.replace(" UTC", "Z")).timestamp()


def _most_recent(day: str, clock: time, now: float) -> float:
    today = datetime.fromtimestamp(now, UTC).astimezone().date()

    def days_ago(days: int) -> float:
        return datetime.combine(today - timedelta(days), clock).timestamp()

    if day in ("today", "yesterday"):
        return days_ago(day == "yesterday")
    if not day:
        return days_ago(days_ago(0) > now)
    for number, name in enumerate(_WEEKDAYS):
        if day in (name, name[:3]):
            days = (today.weekday() - number) % 7
            return days_ago(days + 7 * (days_ago(days) > now))
    return datetime.combine(date.fromisoformat(day), clock).timestamp()
