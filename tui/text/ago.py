"""Formats ages, times, sizes and numbers. Never reads the clock: callers pass in the current time."""

from __future__ import annotations

from datetime import datetime, timedelta, tzinfo

from backends.util import wording
from backends.util.wording import stamp as stamp

_MINUTE, _HOUR, _DAY, _YEAR = 60, 3600, 86_400, 365 * 86_400


def age(since: float | None, now: float) -> str:
    """Formats the age of a timestamp, such as ``12s``, ``6m`` or ``41d``.

    Returns ``""`` if the timestamp is ``None``, and ``0s`` if it is in the future.
    """
    return "" if since is None else span(now - since)


def span(seconds: float) -> str:
    """Formats a duration in its largest unit, such as ``12s``, ``6m``, ``3h``, ``41d`` or ``3y``."""
    value = max(0, int(seconds))
    length, unit = (_YEAR, "y") if value >= 1000 * _DAY else _largest_unit(value)
    return f"{value // length}{unit[0]}"


def ago(since: float | None, now: float) -> str:
    """Formats a past time as ``12 d ago``, or ``just now`` within a second; empty if ``since`` is ``None``."""
    if since is None:
        return ""
    value = max(0, int(now - since))
    length, unit = _largest_unit(value)
    return f"{value // length:,} {unit} ago" if value else "just now"


def _largest_unit(seconds: int) -> tuple[int, str]:
    return next((unit for unit in ((_DAY, "d"), (_HOUR, "h"), (_MINUTE, "min")) if seconds >= unit[0]), (1, "s"))


def duration(seconds: float) -> str:
    """Formats a duration in at most two units, such as ``0.3 s``, ``3 min 20 s`` or ``2 h 5 min``."""
    if 0 < seconds < 1:
        return f"{seconds:.1f} s" if seconds >= 0.05 else f"{seconds * 1000:.0f} ms"
    value = max(0, int(seconds))
    if value < _MINUTE:
        return f"{value} s"
    if value < _HOUR:
        first, rest, unit = f"{value // _MINUTE} min", value % _MINUTE, "s"
    elif value < _DAY:
        first, rest, unit = f"{value // _HOUR} h", value % _HOUR // _MINUTE, "min"
    elif value < 1000 * _DAY:
        first, rest, unit = f"{value // _DAY:,} d", value % _DAY // _HOUR, "h"
    else:
        first, rest, unit = f"{value // _YEAR:,} y", value % _YEAR // _DAY, "d"
    return f"{first} {rest} {unit}" if rest else first


def clock(when: float | None, now: float, zone: tzinfo | None = None) -> str:
    """Formats a time as ``14:32:07`` (today or in the last 24 hours), ``Nov 23 14:32`` (this year) or ``2024 Nov 23``.

    Uses local time unless ``zone`` is given.
    """
    if when is None:
        return ""
    then, present = _to_datetime(when, zone), _to_datetime(now, zone)
    # By the wall clock, so that no time of day occurs twice after a change to summer time.
    elapsed = present.replace(tzinfo=None, microsecond=0) - then.replace(tzinfo=None, microsecond=0)
    if then.date() == present.date() or timedelta() < elapsed < timedelta(days=1):
        return then.time().isoformat("seconds")
    if then.year == present.year:
        return f"{_MONTHS[then.month - 1]} {then.day:>2} {then:%H:%M}"
    return f"{then.year} {_MONTHS[then.month - 1]} {then.day:>2}"


def date_time(when: float) -> str:
    """Formats a local time in full: ``Sat 2026-01-31 14:32:07``."""
    then = _to_datetime(when, None)
    return f"{_WEEKDAYS[then.weekday()]} {then:%Y-%m-%d %H:%M:%S}"


def day(when: float) -> str:
    """Formats the local date as ``Nov 23``."""
    then = _to_datetime(when, None)
    return f"{_MONTHS[then.month - 1]} {then.day}"


def moment(when: float, now: float, *, seconds: bool = True) -> str:
    """Formats a local time as ``14:32:07`` if it is today, otherwise as ``Nov 23 14:32:07``."""
    then = _to_datetime(when, None)
    text = then.time().isoformat("seconds" if seconds else "minutes")
    return text if then.date() == _to_datetime(now, None).date() else f"{day(when)} {text}"


#: English regardless of locale, like the rest of the UI.
_WEEKDAYS = ("Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun")
_MONTHS = ("Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec")


def _to_datetime(when: float, zone: tzinfo | None) -> datetime:
    try:
        return datetime.fromtimestamp(when, zone).astimezone(zone)
    except OverflowError, OSError, ValueError:
        return datetime.fromtimestamp(0, zone).astimezone(zone)


def size(count: float | None) -> str:
    """Formats bytes in binary units: ``0 B``, ``97 MiB``, ``1.5 GiB``; empty if unknown."""
    return "" if count is None else wording.size(count)


def number(count: float | None) -> str:
    """Formats a number with thousands separators: ``14,203``; empty if unknown."""
    return "" if count is None else f"{count:,.0f}"


def plural(count: int, singular: str, many: str = "") -> str:
    """Formats a count with its noun: ``1 service``, ``14 services``."""
    return f"{count:,} {singular if count == 1 else many or singular + 's'}"


def cpu(billionths: int) -> str:
    """Formats NanoCPUs as ``0.50 cpu``."""
    return f"{billionths / 1e9:.2f} cpu"


def ordinal(number: int) -> str:
    """Formats a number as an English ordinal, such as ``1st``, ``2nd`` or ``11th``."""
    if 10 <= number % 100 <= 20:
        return f"{number}th"
    return f"{number}" + {1: "st", 2: "nd", 3: "rd"}.get(number % 10, "th")
