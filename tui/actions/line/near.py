"""Suggestions for misspelled words."""

from __future__ import annotations

from collections.abc import Iterable


def nearest(word: str, choices: Iterable[str]) -> str:
    """`` Did you mean X?`` with a blank in front, or nothing where nothing is near."""
    candidates = list(dict.fromkeys(choices))
    longer = [candidate for candidate in candidates if word and candidate.startswith(word)]
    if longer:
        return f" Did you mean {min(longer, key=len)}?"
    # Read only when something was mistyped: it is not needed for a start.
    from difflib import get_close_matches

    close = get_close_matches(word, candidates, n=1, cutoff=0.5)
    return f" Did you mean {close[0]}?" if close else ""
