"""Formatting helpers for messages about a swarm."""

from __future__ import annotations

import re
from collections.abc import Sequence
from datetime import UTC, datetime

#: Meaning of a container's exit code (shell and engine conventions, 128 + signal).
EXIT_MEANINGS = {
    125: "the engine could not run it",
    126: "command cannot be executed",
    127: "command not found",
    130: "SIGINT",
    132: "SIGILL",
    134: "SIGABRT",
    135: "SIGBUS",
    136: "SIGFPE",
    137: "SIGKILL",
    139: "SIGSEGV",
    141: "SIGPIPE",
    143: "SIGTERM",
}


def spelled_out(words: Sequence[str], max_items: int = 4) -> Sequence[str]:
    """Returns the words that ``listing`` shows instead of counting them."""
    return words[: max_items - 1] if len(words) > max_items else words


def listing(words: Sequence[str], max_items: int = 4) -> str:
    """Joins words into an English list, such as ``a, b and c``.

    A list of more than ``max_items`` words is shortened, as in ``a, b, c and 7 more``.
    """
    if len(words) > max_items:
        words = [*spelled_out(words, max_items), f"{len(words) - max_items + 1} more"]
    if len(words) < 2:
        return "".join(words)
    return f"{', '.join(words[:-1])} and {words[-1]}"


def plural(count: int, noun: str, many: str = "") -> str:
    """Formats a count with its noun, e.g. ``1 node`` or ``3 nodes``."""
    return f"{count} {noun if count == 1 else many or noun + 's'}"


def count_of(count: int, desired: int, what: str) -> str:
    """Formats an actual count together with the desired count, such as ``1 of 3 running``.

    If the actual count is the higher one, the format is ``4 running (3 desired)``. If both counts are zero, the format
    is ``0 running``.
    """
    return "".join(count_parts(count, desired, what))


def count_parts(count: int, desired: int, what: str) -> tuple[str, str]:
    """Returns the leading numbers of ``count_of``, and the rest."""
    if count > desired:
        return f"{count:,}", f" {what} ({desired:,} desired)"
    return f"{count:,} of {desired:,}" if desired else "0", f" {what}"


def times(count: int) -> str:
    """Formats a count as ``once``, ``twice`` or ``17 times``."""
    return {1: "once", 2: "twice"}.get(count, f"{count} times")


def short_image(reference: str) -> str:
    """Returns an image reference without its digest."""
    return reference.partition("@")[0]


def short_digests(text: str) -> str:
    """Cuts each digest and image ID in ``text`` to 12 digits."""
    return re.sub(r"(sha256:[0-9a-f]{12})[0-9a-f]{52}", r"\1", text) if "sha256:" in text else text


def image_change(old: str, new: str) -> str:
    """Formats an image change as ``old → new``.

    If only the tag differs, the repository appears once: ``shop/api:2.8.0 → 2.8.1``. If only the digest differs,
    returns the image followed by ``, new digest``.
    """
    before, after = short_image(old), short_image(new)
    if before == after:
        return f"{after}, new digest" if old != new else after
    name, colon, tag = after.rpartition(":")
    if colon and "/" not in tag and before.rpartition(":")[0] == name:
        return f"{before} → {tag}"
    return f"{before} → {after}"


def truncate_at_difference(old: str, new: str, width: int) -> tuple[str, str]:
    """Truncates two texts to ``width`` characters each, so that their first difference stays visible."""
    if max(len(old), len(new)) <= width:
        return old, new
    common = next((i for i, (a, b) in enumerate(zip(old, new, strict=False)) if a != b), min(len(old), len(new)))
    start = max(0, min(common - width // 3, max(len(old), len(new)) - width + 1))
    old, new = (f"…{text[start:]}" if start else text for text in (old, new))
    old, new = (text if len(text) <= width else f"{text[: width - 1]}…" for text in (old, new))
    return old, new


def exit_text(code: int) -> str:
    """Returns the exit code with its meaning, if any: ``exit 126, command cannot be executed``."""
    meaning = EXIT_MEANINGS.get(code)
    return f"exit {code}, {meaning}" if meaning else f"exit {code}"


def size(count: float) -> str:
    """Formats a byte count in binary units: ``0 B``, ``97 MiB``, ``1.5 GiB``."""
    value = float(count)
    for unit in ("B", "KiB", "MiB", "GiB", "TiB"):
        if abs(value) < 1023.5 or unit == "TiB":
            break
        value /= 1024
    digits = 0 if unit == "B" or abs(value) >= 9.95 or value == int(value) else 1
    return f"{value:,.{digits}f} {unit}"


def duration(seconds: float) -> str:
    """Formats a duration in a single unit, rounded down: ``40 s``, ``6 min``, ``3 h``, ``12 d``."""
    whole = max(0, int(seconds))
    for size, unit in ((86400, "d"), (3600, "h"), (60, "min")):
        if whole >= size:
            return f"{whole // size} {unit}"
    return f"{whole} s"


def stamp(when: float | None) -> str | None:
    """Formats a Unix time as ISO 8601 in UTC (``2026-01-31T14:32:07.123Z``); ``None`` if unknown or invalid."""
    if when is None:
        return None
    try:
        text = datetime.fromtimestamp(when, UTC).isoformat(timespec="milliseconds")
    except OverflowError, OSError, ValueError:
        return None
    return text.replace("+00:00", "Z")


def shortened(text: str, width: int) -> str:
    return text if len(text) <= width else f"{text[: width - 1]}…"


def bracketed(host: str) -> str:
    """Puts an IPv6 address in brackets, so that a port can follow."""
    return f"[{host}]" if ":" in host else host


def with_port(host: str, port: int | str) -> str:
    """Returns ``web:80`` or ``[::1]:80``; without a port, ``host`` as it is."""
    return f"{bracketed(host)}:{port}" if port else host
