"""Output of the non-interactive commands: tables on stdout and messages on stderr.

Rows are aligned and sanitised. They are coloured only on a terminal.
"""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from backends.api import Json
from backends.errors import BackendError
from backends.state.wording import listing
from tui.text.clean import clean
from tui.text.fit import cut_line, width
from tui.text.span import Line, Span, plain

#: ANSI codes for the theme's tokens.
_COLOURS = {"ok": "32", "chg": "36", "warn": "33", "err": "31", "muted": "2", "faint": "2", "bold": "1"}
_END = "\x1b[0m"
#: Maximum number of nodes named in one message; the JSON has all of them.
_MAX_NAMES = 12
#: Gap between columns, and the maximum width that a column is padded to.
_GAP, _MAX_COLUMN_WIDTH = 3, 72


@dataclass(frozen=True, slots=True)
class SkippedNode:
    """A node whose data is missing or stale. ``node`` and ``node_id`` are empty if even the node list is unknown."""

    node: str
    node_id: str
    reason: str
    hint: str = ""


@dataclass(frozen=True, slots=True)
class Style:
    """Terminal output settings: whether to use colour, and the width at which rows are truncated."""

    colour: bool = False
    width: int = 0
    """Maximum row width; 0 disables truncation."""

    @staticmethod
    def detect(environ: Mapping[str, str], *, no_color: bool = False, wide: bool = False) -> Style:
        """Returns the style for stdout: colour on a terminal unless ``NO_COLOR`` is set, and no colour in a pipe or
        file.
        """
        if not sys.stdout.isatty():
            return Style()
        colour = not no_color and not environ.get("NO_COLOR") and environ.get("TERM", "dumb") != "dumb"
        try:
            width = 0 if wide else os.get_terminal_size(sys.stdout.fileno()).columns
        except (OSError, ValueError):
            width = 0
        return Style(colour, width)


def table(titles: Sequence[str], rows: Sequence[Sequence[Line]], style: Style, aligns: str = "") -> None:
    """Writes a table with a header. ``aligns`` has ``l`` or ``r`` per column.

    Columns are as wide as their widest cell, up to a limit; a longer cell overflows instead of being truncated.
    """
    cells = [[((title, "bold"),) for title in titles], *rows]
    cleaned = [[tuple((clean(text), tokens) for text, tokens in cell) for cell in row] for row in cells]
    sizes = [[sum(width(text) for text, _ in cell) for cell in row] for row in cleaned]
    widths = [min(_MAX_COLUMN_WIDTH, max(column)) for column in zip(*sizes, strict=True)]
    for row, used in zip(cleaned, sizes, strict=True):
        spans: list[Span] = []
        for number, (cell, size, column_width) in enumerate(zip(row, used, widths, strict=True)):
            pad: Span = (" " * max(0, column_width - size), "")
            right = number < len(aligns) and aligns[number] == "r"
            spans += [(" " * _GAP if number else "", ""), *((pad, *cell) if right else (*cell, pad))]
        line(tuple(spans), style)


def line(row: Line, style: Style) -> None:
    """Writes one row of styled text to stdout, after sanitising its control characters."""
    if style.width:
        row = cut_line(row, style.width)
    if not style.colour:
        write(clean(plain(row)).rstrip() + "\n")
        return
    out = ""
    for text, tokens in row:
        codes = ";".join(_COLOURS[word] for word in tokens.split() if word in _COLOURS)
        out += f"\x1b[{codes}m{clean(text)}{_END}" if codes and text.strip() else clean(text)
    write(out.rstrip() + "\n")


def record(value: Mapping[str, Json]) -> None:
    """Writes a JSON object on one line. Non-ASCII is escaped, which is lossless and safe to print."""
    write(json.dumps(value, separators=(",", ":"), allow_nan=False) + "\n")


def write(text: str) -> None:
    """Writes to stdout. Raises ``BrokenPipeError`` if the pipe is closed."""
    raw(text.encode("utf-8", "backslashreplace"))


def raw(data: bytes) -> None:
    """Writes bytes to stdout unchanged, including any control characters."""
    sys.stdout.buffer.write(data)


def flush() -> None:
    sys.stdout.flush()


def print_message(text: str) -> None:
    """Writes a message to stderr, prefixed with ``dnet-tui:``. Control characters are replaced."""
    note(f"dnet-tui: {text}")


def note(text: str) -> None:
    """Writes a detail or progress line to stderr, without the program name as a prefix.

    Control characters are replaced.
    """
    sys.stderr.write(f"{clean(text)}\n")
    sys.stderr.flush()


def can_ask() -> bool:
    """Returns whether there is a terminal on which to ask a question."""
    return os.isatty(0) and os.isatty(2)


def ask(question: str) -> str:
    """Prints ``question`` on stderr and returns the line that the user enters."""
    sys.stderr.write(clean(question))
    sys.stderr.flush()
    return sys.stdin.readline().strip()


def agrees(question: str) -> bool:
    return ask(f"{question} [y/N] ").lower() in ("y", "yes")


def print_error(error: BackendError) -> None:
    """Writes an error and its hint to stderr."""
    print_message(f"{error} {error.hint}".strip())


def print_skipped(nodes: Sequence[SkippedNode], as_json: bool) -> None:
    """Prints to stderr which nodes could not be queried, and why.

    With ``as_json``, also writes a JSON object that lists them to stdout. It is meant to be the last object of the
    output.
    """
    by_reason: dict[tuple[str, str], list[str]] = {}
    for node in nodes:
        by_reason.setdefault((node.reason.rstrip("."), node.hint), []).append(node.node)
    for (reason, hint), names in by_reason.items():
        who = f"{listing(names, _MAX_NAMES)} could not be queried: " if names[0] else ""
        print_message(f"{who}{reason}. {hint}".rstrip())
    if as_json and nodes:
        skipped: Json = [{"node": n.node, "node_id": n.node_id, "reason": n.reason} for n in nodes]
        record({"unasked": skipped, "skipped": skipped})
