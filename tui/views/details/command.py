"""Formats command lines for display: wraps long docker commands, and formats the command of a health check."""

from __future__ import annotations

from collections.abc import Sequence

from backends.util import quoting
from tui.text.clean import clean
from tui.text.fit import width as text_width
from tui.text.fit import wrap
from tui.text.span import Line


def command_lines(command: str, cells: int, style: str = "muted") -> list[Line]:
    """Wraps a command to ``cells`` columns, breaking lines between arguments.

    Continuation rows are indented by two spaces. An option stays with its value if both fit on a row.
    """
    rows: list[str] = []
    current = ""
    for piece in _pieces(clean(command)):
        room = cells - (2 if rows else 0)
        if current and text_width(current) + 1 + text_width(piece) > room:
            rows.append(current)
            current, room = "", cells - 2
        joined = f"{current} {piece}" if current else piece
        if text_width(joined) > room:
            *full, joined = wrap(joined, max(room, 1)) or [""]
            rows.extend(full)
        current = joined
    if current:
        rows.append(current)
    return [((("  " if index else "") + row, style),) for index, row in enumerate(rows)]


def _pieces(command: str) -> list[str]:
    """Splits a shell command into pieces, keeping each option with its value, as in ``--name web``.

    Quoted text is not split, and keeps its quotes.
    """
    words: list[str] = []
    quote = ""
    for part in command.split(" "):
        if quote:
            words[-1] += " " + part
        else:
            words.append(part)
        for char in part:
            if quote and char == quote:
                quote = ""
            elif not quote and char in "'\"":
                quote = char
    out: list[str] = []
    for word in words:
        if out and out[-1].startswith("-") and " " not in out[-1] and not word.startswith("-"):
            out[-1] += " " + word
        else:
            out.append(word)
    return out


def check_line(test: Sequence[str]) -> str:
    """Formats a Docker health check's ``Test`` list as a command line.

    The arguments of a ``CMD`` test are shell-quoted. A ``CMD-SHELL`` test is already a shell command and needs no
    quoting.
    """
    kind, *words = test or ("",)
    if kind == "CMD":
        return quoting.join(words)
    return " ".join(words if kind == "CMD-SHELL" else test)
