"""Suggestions for misspelled words."""

from __future__ import annotations

from collections.abc import Iterable

#: Comparing a word with this many others takes about 10 ms.
_MAX_COMPARED = 1000


def nearest(word: str, choices: Iterable[str], cutoff: float = 0.5) -> str:
    """Returns " Did you mean X?" for the choice closest to a misspelled ``word``; empty if none is close."""
    candidates = list(dict.fromkeys(choices))
    longer = [candidate for candidate in candidates if word and candidate.startswith(word)]
    if longer:
        return f" Did you mean {min(longer, key=len)}?"
    if len(candidates) > _MAX_COMPARED:  # a typo rarely spoils both ends of a word
        start, end = word[: len(word) // 2], word[len(word) // 2 :]
        candidates = [each for each in candidates if each.startswith(start) or each.endswith(end)]
        candidates = sorted(candidates, key=lambda each: abs(len(each) - len(word)))[:_MAX_COMPARED]
    # Imported lazily: not needed at startup.
    from difflib import get_close_matches

    close = get_close_matches(word, candidates, n=1, cutoff=cutoff)
    return f" Did you mean {close[0]}?" if close else ""
