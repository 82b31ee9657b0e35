"""Regular expressions that are compiled on first use. Most are not needed at start-up."""

from __future__ import annotations

import re
from typing import cast


class _LazyPattern:
    def __init__(self, pattern: str, flags: int) -> None:
        self._source = (pattern, flags)

    def __getattr__(self, name: str) -> object:
        value = vars(self)[name] = getattr(re.compile(*self._source), name)
        return value


def lazy_pattern(pattern: str, flags: int = 0) -> re.Pattern[str]:
    """Use only the result's methods: the functions of ``re`` do not accept it."""
    return cast("re.Pattern[str]", _LazyPattern(pattern, flags))
