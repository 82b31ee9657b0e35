"""Describes a terminal's colours, and converts style names ("tokens", such as ``err`` or ``muted``) to Rich styles."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, MutableMapping
from enum import StrEnum
from functools import lru_cache
from typing import Final

from msgspec import Struct
from rich.color import Color, ColorSystem
from rich.style import Style

from tui.text.look.colors import ANSI, ANSI_LIGHT, THEMED, rgb_of_index
from tui.text.look.detection import DEPTHS, color_depth, is_dark
from tui.text.span import ATTRIBUTES, TOKENS, Span


class Depth(StrEnum):
    TRUE = "truecolor"
    C256 = "256"
    C16 = "16"
    MONO = "none"


class ColorMode(Struct, frozen=True):
    """The terminal's colour depth, and whether its background is dark. Both are detected unless the user sets them."""

    depth: Depth = Depth.TRUE
    dark: bool = True

    @property
    def name(self) -> str:
        """Name of the palette and of the Textual theme: ``dnet-dark-truecolor``, ``dnet-light-256``, …"""
        return f"dnet-{'dark' if self.dark else 'light'}-{self.depth}"

    @property
    def ansi(self) -> bool:
        """Whether Textual must use the terminal's ANSI palette; the value for ``App(ansi_color=…)``."""
        return self.depth in (Depth.C16, Depth.MONO)


def detect(environ: Mapping[str, str], theme: str = "auto", color: str = "auto") -> ColorMode:
    """Returns how many colours the terminal supports and whether its background is dark.

    ``theme`` (``dark`` or ``light``) and ``color`` (``truecolor``, ``256``, ``16`` or ``none``) override the detection
    unless they are ``auto``. Any other value raises ``ValueError``. The ``NO_COLOR`` variable applies only if ``color``
    is ``auto``.
    """
    if theme not in ("auto", "dark", "light"):
        raise ValueError(f"theme must be auto, dark or light, not {theme}")
    if color != "auto" and color not in DEPTHS:
        raise ValueError(f"color must be auto, truecolor, 256, 16 or none, not {color}")
    return ColorMode(Depth(color_depth(environ, color)), is_dark(environ, theme))


def prepare(choice: ColorMode, environ: MutableMapping[str, str]) -> None:
    """Sets the environment variables that control Textual's colour depth and frame rate.

    Call it with ``os.environ`` before importing Textual, which reads ``TEXTUAL_…`` on import and ``NO_COLOR`` when an
    app is created.
    """
    # After a paint, a key waits up to two frame periods. Nothing here repaints at this rate by itself.
    environ["TEXTUAL_FPS"] = "200"
    environ["TEXTUAL_COLOR_SYSTEM"] = {Depth.TRUE: "truecolor", Depth.C256: "256"}.get(choice.depth, "standard")
    if choice.depth is Depth.MONO:
        environ["NO_COLOR"] = "1"
    else:
        environ.pop("NO_COLOR", None)


#: With fewer than 256 colours, these backgrounds become attributes …
_BACK16: Final = {"sel": "reverse", "selx": "bold", "shade": "dim", "field": "underline", "fieldf": "underline"}
#: … and without colour, highlights are reversed.
_BACK_MONO: Final = _BACK16 | dict.fromkeys(
    ("accent", "prodbg", "stagebg", "ok", "chg", "warn", "err", "text", "strong"), "reverse"
)
_FORE_MONO: Final = {"err": "bold", "faint": "dim", "line": "dim"}
_FORE16: Final = {"muted": "dim", "off": "dim"}
_SYSTEMS: Final = {Depth.TRUE: ColorSystem.TRUECOLOR, Depth.C256: ColorSystem.EIGHT_BIT}
_CURSOR: Final = ("sel", "selx")


class Palette:
    """Converts style names, such as ``err bold``, to Rich colours and styles for one :class:`ColorMode`.

    See :mod:`tui.text.span` for the style syntax.
    """

    def __init__(self, choice: ColorMode) -> None:
        self.choice = choice
        self._styles: dict[str, Style] = {}

    def color(self, token: str) -> Color:
        """Returns the theme's colour for a name such as ``accent``.

        Returns the terminal's default colour if the theme has no such colour at the terminal's colour depth.
        """
        if token not in TOKENS:
            raise KeyError(token)
        rgb, index = THEMED[token][not self.choice.dark]
        match self.choice.depth:
            case Depth.TRUE:
                return Color.parse(rgb)
            case Depth.C256:
                return Color.from_rgb(*rgb_of_index(index))
            case Depth.C16:
                numbers = ANSI if self.choice.dark else ANSI_LIGHT
                return Color.from_ansi(numbers[token]) if token in numbers else Color.default()
            case Depth.MONO:
                return Color.default()

    def resolve(self, style: str) -> Style:
        """Returns the Rich style for a string of theme colours and attributes, such as ``"err bold on_sel"``.

        An ``on_`` prefix selects the background. Later colours override earlier ones, and attributes such as ``bold``
        add up. The default is the theme's ``text`` colour on its ``bg`` colour. Raises ``KeyError`` for an unknown
        word.
        """
        resolved = self._styles.get(style)
        if resolved is None:
            resolved = self._styles[style] = self._parse(style)
        return resolved

    def escaped(self, spans: Iterable[Span]) -> str:
        """Renders (text, style) spans as a string with ANSI escape codes. The text must already be sanitized."""
        system = _SYSTEMS.get(self.choice.depth, ColorSystem.STANDARD)
        return "".join([self.resolve(style).render(text, color_system=system) for text, style in spans])

    def _parse(self, style: str) -> Style:
        fore, back = "text", "bg"
        attributes: set[str] = set()
        for word in style.split():
            if word in ATTRIBUTES:
                attributes.add(word)
            elif word in TOKENS:
                fore = word
            elif word.startswith("on_") and word[3:] in TOKENS:
                back = word[3:]
            else:
                raise KeyError(f"unknown style {word!r} in {style!r}")
        if back in _CURSOR and fore == "faint":
            fore = "muted"
        depth = self.choice.depth
        if depth in (Depth.C16, Depth.MONO):
            extra = (_BACK_MONO if depth is Depth.MONO else _BACK16).get(back)
            if extra:
                attributes.add(extra)
            if extra == "reverse":
                fore = "strong" if fore in ("strong", "err") and depth is Depth.MONO else "text"
            softer = (_FORE_MONO if depth is Depth.MONO else _FORE16).get(fore)
            if softer and not (softer == "dim" and "bold" in attributes):
                attributes.add(softer)
            if depth is Depth.MONO:
                return Style.parse(" ".join(sorted(attributes)))
        foreground = self._over(fore, back) if back in ("prodbg", "stagebg") else self.color(fore)
        background = Color.default() if depth is Depth.C16 and back in _BACK16 else self.color(back)
        return Style.parse(" ".join(sorted(attributes))) + Style(color=foreground, bgcolor=background)

    def _over(self, fore: str, back: str) -> Color:
        """Returns the text colour for a PRODUCTION or STAGING badge, given its foreground and background names.

        Ordinary text is white in both the dark and the light theme. The exception is a STAGING badge on a 16-colour
        terminal, where the text is black.
        """
        if fore not in ("text", "strong", "onaccent"):
            return self.color(fore)
        match self.choice.depth:
            case Depth.TRUE:
                return Color.parse("#ffffff")
            case Depth.C256:
                return Color.from_rgb(*rgb_of_index(231))
            case _:
                return Color.from_ansi(15 if back == "prodbg" else 0)


@lru_cache(maxsize=16)
def palette(choice: ColorMode) -> Palette:
    return Palette(choice)
