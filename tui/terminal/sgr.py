"""Terminal text styles (SGR escape codes), and the shortest code that switches from one style to another."""

from __future__ import annotations

from functools import lru_cache

#: (attributes, foreground, background). A colour is its SGR parameters; empty is the terminal's default.
Parts = tuple[frozenset[str], str, str]
#: Bold and dim, which SGR 22 resets together.
_WEIGHTS = frozenset({"1", "2"})


@lru_cache(maxsize=1024)
def parts(style: str) -> Parts:
    """Parses ANSI style (SGR) parameters such as ``1;38;5;75`` into (attributes, foreground, background)."""
    attributes: set[str] = set()
    colours = {"3": "", "4": ""}
    rest = [code for code in reversed(style.split(";")) if code]
    while rest:
        code = rest.pop()
        if code == "0":
            attributes.clear()
            colours = {"3": "", "4": ""}
        elif code == "22":
            attributes -= _WEIGHTS
        elif code in ("38", "48"):
            size = 1 if rest and rest[-1] == "5" else 3
            taken = [code, *(rest.pop() for _ in range(min(len(rest), size + 1)))]
            colours[code[0]] = ";".join(taken)
        elif code in ("39", "49"):
            colours[code[0]] = ""
        elif (len(code) == 2 and code[0] in "34") or (len(code) == 2 and code[0] == "9"):
            colours["3" if code[0] in "39" else "4"] = code
        elif len(code) == 3 and code.startswith("10"):
            colours["4"] = code
        else:
            attributes.add(code)
    return frozenset(attributes), colours["3"], colours["4"]


@lru_cache(maxsize=4096)
def switch(old: str, new: str) -> str:
    """Returns a short escape sequence that changes the terminal's style from ``old`` to ``new``.

    Both are SGR parameter strings, such as ``1;38;5;75``.
    """
    if old == new:
        return ""
    had, front, back = parts(old)
    has, new_front, new_back = parts(new)
    if (had, front, back) == (has, new_front, new_back):
        return ""
    reset = f"\x1b[;{new}m" if new else "\x1b[m"
    if not old:
        return f"\x1b[{new}m"
    if not had - has <= _WEIGHTS:
        return reset
    codes = sorted(has - had) if had <= has else ["22", *sorted(has - (had - _WEIGHTS))]
    if new_front != front:
        codes.append(new_front or "39")
    if new_back != back:
        codes.append(new_back or "49")
    step = f"\x1b[{';'.join(codes)}m"
    return step if len(step) <= len(reset) else reset


@lru_cache(maxsize=1024)
def blank_style(style: str) -> str:
    """Reduces an ANSI style to the part that is visible on a space character.

    Usually that is only the background colour. Attributes such as underline and reverse video also show on a space, so
    a style that has one is returned unchanged.
    """
    attributes, _, back = parts(style)
    return back if attributes <= {"1", "2", "3"} else style


def with_foreground_of(pen: str, background: str) -> str:
    """Returns an ANSI style that combines ``background`` with the text colour of the current style, ``pen``.

    The result is used to draw spaces, on which the text colour is invisible. The next word probably has the same colour
    as the last, so keeping the colour saves an escape sequence.
    """
    return ";".join(filter(None, (parts(pen)[1], background)))
