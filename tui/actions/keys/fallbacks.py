"""What a key stands for unless it is bound itself: a non-Latin letter stands for the US key in its place.

Terminals send only the character, so the place is looked up in the usual layout of each script.
"""

from __future__ import annotations

from tui.actions.keys.names import CHARACTER_KEYS

#: The characters of a layout, and those of the same keys in the US layout.
_LAYOUTS = (
    ("йцукенгшщзхъфывапролджэячсмитьбю", "qwertyuiop[]asdfghjkl;'zxcvbnm,."),  # Russian
    ("ЙЦУКЕНГШЩЗХЪФЫВАПРОЛДЖЭЯЧСМИТЬБЮ", 'QWERTYUIOP{}ASDFGHJKL:"ZXCVBNM<>'),
    ("іїєўІЇЄЎ№", "s]'oS}\"O#"),  # also Ukrainian and Belarusian
    ("ςερτυθιοπασδφγηξκλζχψωβνμ", "wertyuiopasdfghjklzxcvbnm"),  # Greek
    ("ΕΡΤΥΘΙΟΠΑΣΔΦΓΗΞΚΛΖΧΨΩΒΝΜ", "ERTYUIOPASDFGHJKLZXCVBNM"),
    ("קראטוןםפשדגכעיחלךףזסבהנמצתץ", "ertyuiopasdfghjkl;zxcvbnm,."),  # Hebrew
    ("ضصثقفغعهخحجدشسيبلاتنمكطئءؤرىةوزظ؟", "qwertyuiop[]asdfghjkl;'zxcvnm,./?"),  # Arabic
)
_LATIN = {
    character: CHARACTER_KEYS.get(latin, latin) for layout in _LAYOUTS for character, latin in zip(*layout, strict=True)
}
_FALLBACKS = {
    **_LATIN,
    "numero_sign": _LATIN["№"],
    "arabic_question_mark": _LATIN["؟"],
    **{f"ctrl+{character}": f"ctrl+{latin}" for character, latin in _LATIN.items()},
    # Option+arrow, which terminals send in several ways.
    **dict.fromkeys(("alt+left", "alt+b"), "ctrl+left"),
    **dict.fromkeys(("alt+right", "alt+f"), "ctrl+right"),
    "alt+up": "up",
    "alt+down": "down",
    # Only the kitty keyboard protocol tells these apart.
    "ctrl+left_square_bracket": "escape",
    "ctrl+i": "tab",
    "ctrl+m": "enter",
}


def fallback(key: str) -> str:
    """Returns the key that ``key`` stands for, or else ``key``. Both are Textual's names."""
    return _FALLBACKS.get(key, key)
