"""Converts key names between Textual (``ctrl+l``), the config file, and the footer (``^l``)."""

from __future__ import annotations

#: Characters that Textual names by their Unicode name.
CHARACTER_KEYS = {
    ":": "colon",
    "/": "slash",
    "?": "question_mark",
    "[": "left_square_bracket",
    "]": "right_square_bracket",
    "{": "left_curly_bracket",
    "}": "right_curly_bracket",
    "-": "minus",
    "+": "plus",
    "_": "underscore",
    "!": "exclamation_mark",
    "@": "at",
    "#": "number_sign",
    "*": "asterisk",
    "<": "less_than_sign",
    ">": "greater_than_sign",
    "=": "equals_sign",
    ",": "comma",
    ".": "full_stop",
    ";": "semicolon",
    "\\": "backslash",
    "|": "vertical_line",
    "%": "percent_sign",
    "&": "ampersand",
    "$": "dollar_sign",
    "(": "left_parenthesis",
    ")": "right_parenthesis",
    "'": "apostrophe",
    '"': "quotation_mark",
    "~": "tilde",
    "`": "grave_accent",
    "^": "circumflex_accent",
}
_CHARACTERS = {name: sign for sign, name in CHARACTER_KEYS.items()}

_SPELLINGS = {
    "esc": "escape",
    "return": "enter",
    "spacebar": "space",
    "del": "delete",
    "pgup": "pageup",
    "pgdn": "pagedown",
}
_SHOWN = {
    "escape": "esc",
    "pageup": "pgup",
    "pagedown": "pgdn",
    "up": "↑",
    "down": "↓",
    "left": "←",
    "right": "→",
    "delete": "del",
}
_NAMED = frozenset(
    {"escape", "enter", "space", "tab", "backspace", "delete", "insert", "home", "end", "pageup", "pagedown"}
    | {"up", "down", "left", "right"}
    | {f"f{number}" for number in range(1, 25)}
)
_MODIFIERS = ("alt", "ctrl", "shift")

#: Maps keys to others that send the same byte in a terminal without the Kitty keyboard protocol.
_SAME = {
    "ctrl+@": "ctrl+space",
    "ctrl+at": "ctrl+space",
    "ctrl+i": "tab",
    "ctrl+m": "enter",
    "ctrl+left_square_bracket": "escape",
    "ctrl+4": "ctrl+backslash",
}


def normalize_key(key: str) -> str:
    """Normalizes a key name across terminal protocols.

    For example, ``shift+n`` becomes ``N``, and ``ctrl+@`` (the NUL byte) becomes ``ctrl+space``.
    """
    *modifiers, base = key.split("+")
    if modifiers == ["shift"] and len(base) == 1 and base.isalpha():
        return base.upper()
    if modifiers and len(base) == 1:
        base = base.lower()
    name = "+".join([*sorted(modifiers), base])
    return _SAME.get(name, name)


def parse_key(text: str) -> str:
    """Converts a key in config syntax (``^l``, ``ctrl+l``, ``F2``, ``esc``, ``?``, ``shift+x``) to its Textual name.

    Raises ``ValueError`` if it is invalid.
    """
    written = text.strip()
    if not written:
        raise ValueError("a key is empty; use one like x, ^l, F2 or esc")
    if len(written) == 1:
        return CHARACTER_KEYS.get(written, written)
    if written[0] == "^":
        written = f"ctrl+{written[1:]}"
    *modifiers, base = written.split("+") if not written.endswith("++") else [*written[:-2].split("+"), "+"]
    modifiers = sorted(modifier.lower() for modifier in modifiers)
    unknown = [modifier for modifier in modifiers if modifier not in _MODIFIERS]
    if unknown:
        raise ValueError(f"{text!r} is not a valid key: {unknown[0]!r} is not one of alt, ctrl, shift")
    if len(base) == 1:
        base = CHARACTER_KEYS.get(base, base)
    else:
        base = _SPELLINGS.get(base.lower(), base.lower())
        if base not in _NAMED and base not in _CHARACTERS:
            raise ValueError(f"{text!r} is not a valid key; use one like x, ^l, F2 or esc")
    return normalize_key("+".join([*modifiers, base]))


def display(key: str) -> str:
    """Returns a key as the footer and help show it: ``^l``, ``F2``, ``enter``, ``?``, ``N``."""
    *modifiers, base = normalize_key(key).split("+")
    shown = _CHARACTERS.get(base) or _SHOWN.get(base) or (base.upper() if _is_function(base) else base)
    if "ctrl" in modifiers:
        shown = f"^{shown}"
    rest = [modifier for modifier in modifiers if modifier != "ctrl"]
    return "+".join([*rest, shown])


def control_character(key: str) -> str:
    """Returns the ASCII control character that a key such as ``ctrl+g`` sends; empty for other keys.

    The result is also empty for ``ctrl+c``, ``ctrl+h`` and ``ctrl+j``, because those keys are reserved for the shell.
    """
    base = normalize_key(key).removeprefix("ctrl+")
    sign = "@" if base == "space" else _CHARACTERS.get(base, base).upper()
    # ^h and ^j are what some terminals send for backspace and enter, and a shell needs ^c.
    usable = key.startswith("ctrl+") and len(sign) == 1 and "@" <= sign <= "_" and sign not in "CHJ"
    return chr(ord(sign) - 64) if usable else ""


def _is_function(base: str) -> bool:
    return len(base) > 1 and base[0] == "f" and base[1:].isdigit()
