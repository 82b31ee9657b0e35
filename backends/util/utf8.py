"""Handles bytes that are not UTF-8, which Python keeps as surrogate escapes in arguments and paths."""

from __future__ import annotations

import re

_ESCAPED_BYTE = re.compile("[\udc80-\udcff]")
HINT = "convert it, as with iconv"


def encoding_problem(label: str, text: str) -> str:
    """Returns why ``text`` cannot be sent to an engine, or ``""``. The message begins with ``label``."""
    found = _ESCAPED_BYTE.search(text)
    return f"{label} has the byte 0x{ord(found[0]) & 0xFF:02x}, but Docker needs UTF-8" if found else ""


def as_utf8(text: str) -> str:
    """Replaces each such byte with U+FFFD, as the docker CLI does in a request."""
    return _ESCAPED_BYTE.sub("\ufffd", text)
