"""Converts the text styles of emulated terminal cells ("pens") to Rich styles for the user's terminal and theme."""

from __future__ import annotations

from functools import lru_cache

from rich.color import Color, ColorSystem
from rich.style import Style

from tui.text.look.tokens import Depth, Palette

_ATTRIBUTES = {1: "bold", 2: "dim", 3: "italic", 4: "underline", 5: "blink", 7: "reverse", 9: "strike"}
_SYSTEMS = {Depth.C256: ColorSystem.EIGHT_BIT, Depth.C16: ColorSystem.STANDARD}
#: Suffix of a pen that inverts its style, for a cell that is selected or under the cursor.
INVERTED = "!"


@lru_cache(maxsize=2048)
def pen_style(pen: str, palette: Palette) -> Style:
    """Returns the Rich style for a terminal cell.

    ``pen`` holds ANSI style (SGR) parameters such as ``1;31``, or the name of a style in the theme. The default colours
    come from the theme. The 16 basic ANSI colours are left for the user's terminal to define.
    """
    if pen.endswith(INVERTED):
        style = pen_style(pen[:-1], palette)
        return style + Style(reverse=not style.reverse)
    if pen[:1].isalpha():
        return palette.resolve(pen)
    attributes: set[str] = set()
    colors: dict[bool, Color] = {}
    for parameter in pen.split(";"):
        code, *values = (int(part or 0) for part in parameter.split(":"))
        if code in _ATTRIBUTES:
            attributes.add(_ATTRIBUTES[code])
        elif values:
            colors[code == 48] = Color.from_ansi(values[1]) if values[0] == 5 else Color.from_rgb(*values[-3:])
        elif code >= 30:
            colors[code // 10 in (4, 10)] = Color.from_ansi(code % 10 + 8 * (code >= 90))
    depth = palette.choice.depth
    if depth is Depth.MONO:
        # Programs mark selections and status bars with dark text on a lighter background. Show that as reverse video.
        text, background = colors.get(False, Color.from_ansi(8)), colors.get(True, Color.from_ansi(0))
        if sum(background.get_truecolor()) > sum(text.get_truecolor()):
            attributes ^= {"reverse"}
        colors = {}
    elif depth in _SYSTEMS:
        colors = {layer: color.downgrade(_SYSTEMS[depth]) for layer, color in colors.items()}
    own = Style.parse(" ".join(sorted(attributes))) + Style(color=colors.get(False), bgcolor=colors.get(True))
    return palette.resolve("") + own
