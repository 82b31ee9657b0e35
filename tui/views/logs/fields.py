"""Styles a log line by its level, and lays out its fields."""

from __future__ import annotations

import json

from backends.util.escapes import strip
from backends.util.log_fields import plain_level, structured
from tui.text.span import Line, Span

#: Level styles in increasing severity, keyed by the level's first three letters.
STYLES = {
    **dict.fromkeys(("tra", "ver", "fin", "deb"), "muted"),
    **dict.fromkeys(("con", "inf", "not"), ""),
    "war": "warn",
    **dict.fromkeys(("err", "sev", "cri", "ale", "eme", "fat", "pan"), "err"),
}


def level(text: str) -> str:
    """Returns the display style for a log line's level, such as ``err`` for ``ERROR``; empty if none applies."""
    return STYLES.get(plain_level(text)[0][:3].lower(), "")


def readable(text: str) -> Line | None:
    """Formats a JSON or logfmt log line as level, message and remaining fields; ``None`` for other lines.

    The line's timestamp field is omitted, since the engine's timestamp is already shown.
    """
    if (parsed := structured(text)) is None:
        return None
    style = STYLES.get(parsed.level[:3].lower(), "")
    spans: list[Span] = [(f"{parsed.level:<5} ", style)] if parsed.level else []
    spans.append((parsed.message, style))
    for name, value in parsed.fields:
        shown = json.dumps(value, ensure_ascii=False) if not value or " " in value or "\n" in value else value
        spans += [(f"  {name}=", "muted"), (shown, "")]
    return tuple((strip(part), own) for part, own in spans)
