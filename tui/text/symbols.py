"""Symbols, state labels, gauges and histograms, each with an ASCII fallback."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from tui.text.span import Line, Span

#: name: (symbol, ASCII)
SYMBOLS: Final[Mapping[str, tuple[str, str]]] = {
    "ok": ("●", "o"),
    "changing": ("◐", "~"),
    "look": ("▲", "!"),
    "fail": ("✗", "x"),
    "ended": ("○", "."),
    "drained": ("▽", "v"),
    "paused": ("‖", "="),
    "unknown": ("?", "?"),
    "leader": ("★", "*"),
    "marked": ("◆", "#"),
    "unmarked": ("◇", "<"),
    "check": ("✓", "+"),
    "cursor": ("▌", ">"),
    "step": ("›", ">"),
    "to": ("→", ">"),
    "cut": ("…", "~"),
    "heavy": ("━", "="),
    "thin": ("─", "-"),
    "bus": ("═", "="),
    "cross": ("╪", "|"),
    "tap": ("│", "|"),
    "gap": ("╌", "-"),
    "more": ("▸", ">"),
    "sorted": ("▾", "v"),
    "sorted-up": ("▴", "^"),
}

#: ASCII fallbacks for box-drawing characters and punctuation.
_OTHER: Final[Mapping[str, str]] = {
    **dict.fromkeys("┌┐└┘├┤┬┴┼╔╗╚╝╠╣╦╩╬┏┓┗┛┣┫┳┻╋╭╮╯╰╒╕╘╛╞╡╤╧┝┥┯┷┿", "+"),
    **dict.fromkeys("┃║╎╏┆┇", "|"),
    **dict.fromkeys("╍┄┅┈┉–—−‐‑", "-"),
    **dict(zip("▁▂▃▄▅▆▇█", "__.:-=##", strict=True)),
    **dict.fromkeys("‘’", "'"),
    **dict.fromkeys("“”„«»", '"'),
    "‹": "<",
    "←": "<",
    "⇄": "=",
    "↑": "^",
    "↓": "v",
    "↵": "|",
    "␣": "_",
    "�": "?",
    "×": "x",
    "·": ".",
    "•": "*",
    "◂": "<",
    "±": "~",
    "≥": ">",
    "≤": "<",
    "≠": "!",
    "µ": "u",
    "▐": "|",
    "▕": "|",
    "▏": "|",
    "░": ".",
    "▒": ":",
    "▓": "#",
}

#: Every symbol and its ASCII form, both one cell wide.
ASCII: Final[Mapping[str, str]] = {**_OTHER, **dict(SYMBOLS.values())}

#: (symbol, colour, label) for each ``DeployAction``.
ACTION_MARKS = {
    "removed": ("-", "err", "removed"),
    "created": ("+", "ok", "added"),
    "changed": ("±", "warn", ""),
    "unchanged": (" ", "", ""),
}


def sym(name: str, ascii: bool = False) -> str:
    """Returns a symbol by name, such as ``✓`` for ``check``.

    ``ascii`` selects the symbol's ASCII fallback. Use it only to measure text: on an ASCII terminal, symbols are
    converted automatically when they are drawn.
    """
    return SYMBOLS[name][ascii]


_TONES: Final = {"ok": "ok", "check": "ok", "changing": "chg", "look": "warn", "fail": "err"}


def bullet(name: str) -> Span:
    """Returns a coloured symbol followed by a space, such as a red ``✗`` for ``fail``, to put in front of a message."""
    return (f"{sym(name)} ", _TONES.get(name, "muted"))


def _all(words: str, symbol: str, token: str) -> dict[str, tuple[str, str]]:
    return dict.fromkeys(words.split(), (symbol, token))


#: State → (symbol name, colour token), for Docker's task, node, container, update and event states and for dnet-tui's
#: own.
STATES: Final[Mapping[str, tuple[str, str]]] = {
    **_all("running healthy ready reachable live active up pass valid start started simulated", "ok", "ok"),
    **_all("starting updating connecting new allocated assigned accepted preparing restarting", "changing", "chg"),
    **_all("creating removing rollback_started rolling-back update health", "changing", "chg"),
    **_all("pending waiting filling stale degraded unhealthy orphaned full locked addresses skipped", "look", "warn"),
    **_all(
        "failing stuck failed down refused rejected dead error oom unreachable denied invalid disconnected displaced",
        "fail",
        "err",
    ),
    # A completed job ended as intended, so it is ``off``.
    **_all("complete completed shutdown stopped exited created remove removed absent", "ended", "off"),
    **_all("inactive none die kill stop destroy unused", "ended", "off"),
    **_all("drained drain", "drained", "off"),
    **_all("paused pause", "paused", "off"),
    "unknown": ("unknown", "muted"),
}
_UNKNOWN: Final = ("unknown", "muted")


def state_of(word: str) -> tuple[str, str]:
    """Returns the symbol and theme colour name for a state, such as ``("●", "ok")`` for ``running``.

    An unknown state gets the symbol ``?``.
    """
    name, token = STATES.get(word, _UNKNOWN)
    return SYMBOLS[name][0], token


def state(name: str, label: str = "", token: str = "") -> Line:
    """Renders the state of a Docker object as a coloured symbol and a word, such as ``● healthy``.

    The word is coloured too for problems, such as ``failing``, and for states in progress, such as ``updating``.
    ``label`` replaces the word, as in ``3 of 8 updated``. ``token`` names a theme colour to use instead of the default.
    """
    symbol, default_token = state_of(name)
    color = token or default_token
    word_style = {"ok": "", "off": "muted", "muted": "muted"}.get(color, color)
    return ((symbol, color), (" ", ""), (label or name, word_style))


#: The label of the state ``filling``, whose name is a released JSON value.
NEAR_FULL = "near full"


def health_state(name: str, label: str = "") -> Line:
    """Renders a health state as a symbol and text, such as ``● healthy``. ``unknown`` is coloured as a warning."""
    return state(name, label or (NEAR_FULL if name == "filling" else ""), "warn" if name == "unknown" else "")


def gauge(used: float, total: float, cells: int, color: str = "") -> Line:
    """Draws a usage bar such as ``━━━───``, ``cells`` wide. ``color`` is the colour of the used part.

    The bar looks empty only if nothing is used, and full only if everything is. Callers should show the numbers ("27 of
    29") next to it.
    """
    if cells <= 0:
        return ()
    full = 0
    if total > 0 and used > 0:
        full = round(cells * min(used / total, 1.0))
        full = cells if used >= total else max(1, min(full, cells - 1))
    parts = ((sym("heavy") * full, color or "muted"), (sym("thin") * (cells - full), "line"))
    return tuple(part for part in parts if part[0])


_BARS: Final = "▁▂▃▄▅▆▇█"


def histogram(
    values: Sequence[float], cells: int, rows: int = 1, style: str = "muted", top: float = 0.0
) -> tuple[Line, ...]:
    """Draws the last ``cells`` values as a bar chart that is ``rows`` lines high, newest on the right.

    ``top`` is the value of a full-height bar; 0 means the largest value shown. NaN leaves a gap, and zero draws the
    smallest bar.
    """
    shown = list(values[-cells:]) if cells > 0 else []
    scale = top or max((value for value in shown if value == value), default=0.0) or 1.0
    eighths = [-1 if value != value else int(min(1.0, max(0.0, value) / scale) * (8 * rows - 0.001)) for value in shown]
    out: list[Line] = []
    for row in reversed(range(rows)):
        bars = (" " if level < 0 or (row and level < 8 * row) else _BARS[min(7, level - 8 * row)] for level in eighths)
        out.append(((" " * (cells - len(shown)), ""), ("".join(bars), style)))
    return tuple(out)
