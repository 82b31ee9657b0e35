"""Decides how to draw on a terminal, from its environment variables and the user's settings.

This module is needed in the first milliseconds of startup. To load quickly, it has no runtime imports.
"""

from __future__ import annotations

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping

#: The values of the ``color`` setting that override the detection.
DEPTHS = ("truecolor", "256", "16", "none")
#: Terminals that support 24-bit colour even without ``COLORTERM``, which SSH rarely forwards.
_TRUE_TERMS = ("xterm-kitty", "alacritty", "foot", "wezterm", "xterm-ghostty", "contour", "rio")


def requested_color(theme: str, color: str, no_color: bool) -> str:
    """Returns the ``color`` setting, after applying the options that override it.

    ``--no-color`` forces the value ``"none"``. Otherwise, the ``ansi`` theme forces ``"16"``.
    """
    return "none" if no_color else "16" if theme == "ansi" else color


def color_depth(environ: Mapping[str, str], color: str) -> str:
    """Returns the colour depth to use: ``truecolor``, ``256``, ``16`` or ``none``.

    It is detected from environment variables, unless the ``color`` setting is already one of these values.
    """
    if color in DEPTHS:
        return color
    term = environ.get("TERM", "").lower()
    if environ.get("NO_COLOR") or term in ("dumb", "unknown"):
        return "none"
    announced = environ.get("COLORTERM", "").strip().lower() in ("truecolor", "24bit") or environ.get("WT_SESSION")
    if announced or term.startswith(_TRUE_TERMS) or term.endswith("-direct"):
        return "256" if _in_gnu_screen(environ, term) else "truecolor"
    return "256" if "256" in term else "16"


def _in_gnu_screen(environ: Mapping[str, str], term: str) -> bool:
    """GNU screen inherits the outer terminal's variables, but misreads 24-bit colours. tmux may use its ``TERM``."""
    return bool(environ.get("STY")) or (term.startswith("screen") and not environ.get("TMUX"))


def asks_for_background(environ: Mapping[str, str], theme: str, depth: str) -> bool:
    """Returns whether to ask the terminal for its background colour. Consoles might print the question."""
    is_console = environ.get("TERM", "").lower().startswith(("linux", "vt", "cons", "dumb"))
    return theme not in ("dark", "light") and depth != "none" and not is_console


def is_dark(environ: Mapping[str, str], theme: str) -> bool:
    """Returns whether the terminal's background is dark. A ``theme`` of ``dark`` or ``light`` overrides the detection.

    Terminals such as rxvt and Konsole put the background's colour number in the last field of ``COLORFGBG``. Colours 0
    to 6 and 8 are dark. A terminal's reply about its background replaces the variable. Without either, the background
    is assumed to be dark.
    """
    if theme in ("dark", "light"):
        return theme == "dark"
    background = environ.get("COLORFGBG", "").rpartition(";")[2]
    return not (background.isdecimal() and int(background) >= 7 and int(background) != 8)


def wants_ascii(environ: Mapping[str, str], option: str = "auto") -> bool:
    """Returns whether to draw in ASCII only. ``option`` is ``auto``, ``yes`` or ``no``.

    ASCII is needed for non-UTF-8 locales and terminals that lack the symbols. The ``C`` locale, common over SSH, is
    ignored because it says nothing about the terminal.
    """
    if option != "auto":
        return option == "yes"
    if environ.get("TERM", "").lower() in ("dumb", "linux", "vt100", "vt220"):
        return True
    locale = next((environ[name] for name in ("LC_ALL", "LC_CTYPE", "LANG") if environ.get(name)), "")
    charset = locale.partition(".")[2].partition("@")[0].lower().replace("-", "")
    return bool(charset) and charset != "utf8"
