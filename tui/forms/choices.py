"""Selects the option of a choice or switch from typed text."""

from __future__ import annotations

from collections.abc import Iterable

from backends.change.cli.flags import Flag
from backends.change.cli.numbers import FALSE, TRUE
from backends.change.spellings import synonyms


def typed_choice(flag: Flag, options: Iterable[str], typed: str) -> str:
    """Returns the option that ``typed`` names, else the first that it begins.

    Other text is returned unchanged, so that the field shows it with an error.
    """
    words = {option: option for option in options if option} | dict(synonyms(flag))
    if flag.is_bool:
        words |= dict.fromkeys(sorted(TRUE), "true") | dict.fromkeys(sorted(FALSE), "false")
    text = typed.strip(" '\"")
    if not text or text in words:
        return words.get(text, "")
    begun = [word for word in words if word.lower().startswith(text.lower())]
    whole = [word for word in begun if len(word) == len(text)]
    return words[(whole or begun)[0]] if begun else typed
