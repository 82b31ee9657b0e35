"""Describes a terminal's colours, and converts style names ("tokens", such as ``err`` or ``muted``) to Rich styles."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, MutableMapping
from enum import StrEnum
from functools import lru_cache
from typing import TYPE_CHECKING, Final

from msgspec import Struct

from tui.text.look.colors import ANSI, ANSI_LIGHT, THEMED, Shade, rgb_of_index, sgr_color
from tui.text.look.detection import DEPTHS, color_depth, is_dark
from tui.text.span import ATTRIBUTES, TOKENS, Span

if TYPE_CHECKING:
    from rich.color import Color
    from rich.style import Style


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
#: SGR parameters, in the order in which Rich writes them.
_SGR_ATTRIBUTES: Final = {"bold": "1", "dim": "2", "italic": "3", "underline": "4", "reverse": "7", "strike": "9"}
_CURSOR: Final = ("sel", "selx")


class Palette:
    """Converts style names, such as ``err bold``, to Rich colours and styles for one :class:`ColorMode`.

    See :mod:`tui.text.span` for the style syntax. :meth:`escaped` needs no import of Rich, for the first paint.
    """

    def __init__(self, choice: ColorMode) -> None:
        self.choice = choice
        self._styles: dict[str, Style] = {}
        self._codes: dict[str, str] = {}

    def color(self, token: str) -> Color:
        """Returns the theme's colour for a name such as ``accent``.

        Returns the terminal's default colour if the theme has no such colour at the terminal's colour depth.
        """
        return _rich_color(self._shade(token))

    def _shade(self, token: str) -> Shade:
        if token not in TOKENS:
            raise KeyError(token)
        rgb, index = THEMED[token][not self.choice.dark]
        match self.choice.depth:
            case Depth.TRUE:
                return rgb
            case Depth.C256:
                return index
            case Depth.C16:
                return (ANSI if self.choice.dark else ANSI_LIGHT).get(token)
            case Depth.MONO:
                return None

    def resolve(self, style: str) -> Style:
        """Returns the Rich style for a string of theme colours and attributes, such as ``"err bold on_sel"``.

        An ``on_`` prefix selects the background. Later colours override earlier ones, and attributes such as ``bold``
        add up. The default is the theme's ``text`` colour on its ``bg`` colour. Raises ``KeyError`` for an unknown
        word.
        """
        resolved = self._styles.get(style)
        if resolved is None:
            from rich.style import Style

            attributes, shades = self._parse(style)
            resolved = Style.parse(" ".join(sorted(attributes))) + Style.from_color(*map(_rich_color, shades))
            self._styles[style] = resolved
        return resolved

    def escaped(self, spans: Iterable[Span]) -> str:
        """Renders (text, style) spans as a string with ANSI escape codes. The text must already be sanitized."""
        return "".join([self._wrapped(text, style) for text, style in spans if text])

    def _wrapped(self, text: str, style: str) -> str:
        codes = self._codes.get(style)
        if codes is None:
            attributes, shades = self._parse(style)
            parameters = [code for name, code in _SGR_ATTRIBUTES.items() if name in attributes]
            codes = self._codes[style] = ";".join([*parameters, *map(sgr_color, shades, (30, 40), strict=False)])
        return f"\x1b[{codes}m{text}\x1b[0m" if codes else text

    def _parse(self, style: str) -> tuple[set[str], tuple[Shade, ...]]:
        """Returns the attributes, and the colours of the text and its background if the terminal has colours."""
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
                return attributes, ()
        foreground = self._over(fore, back) if back in ("prodbg", "stagebg") else self._shade(fore)
        background = None if depth is Depth.C16 and back in _BACK16 else self._shade(back)
        return attributes, (foreground, background)

    def _over(self, fore: str, back: str) -> Shade:
        """Returns the text colour for a PRODUCTION or STAGING badge, given its foreground and background names.

        Ordinary text is white in both the dark and the light theme. The exception is a STAGING badge on a 16-colour
        terminal, where the text is black.
        """
        if fore not in ("text", "strong", "onaccent"):
            return self._shade(fore)
        match self.choice.depth:
            case Depth.TRUE:
                return "#ffffff"
            case Depth.C256:
                return 231
            case _:
                return 15 if back == "prodbg" else 0


def _rich_color(shade: Shade) -> Color:
    from rich.color import Color

    if shade is None:
        return Color.default()
    if isinstance(shade, str):
        return Color.parse(shade)
    return Color.from_ansi(shade) if shade < 16 else Color.from_rgb(*rgb_of_index(shade))


@lru_cache(maxsize=16)
def palette(choice: ColorMode) -> Palette:
    return Palette(choice)
