"""Suggestions for misspelled words."""

from __future__ import annotations

from collections.abc import Iterable


def nearest(word: str, choices: Iterable[str], cutoff: float = 0.5) -> str:
    """Returns " Did you mean X?" for the choice closest to a misspelled ``word``; empty if none is close."""
    candidates = list(dict.fromkeys(choices))
    longer = [candidate for candidate in candidates if word and candidate.startswith(word)]
    if longer:
        return f" Did you mean {min(longer, key=len)}?"
    # Imported lazily: not needed at startup.
    from difflib import get_close_matches

    close = get_close_matches(word, candidates, n=1, cutoff=cutoff)
    return f" Did you mean {close[0]}?" if close else ""
