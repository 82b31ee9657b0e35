"""Compiles the text that the user types to search a log.

A search may contain a regular expression. It may also test the fields of JSON or logfmt lines, as in ``level=error
status>499``.
"""

from __future__ import annotations

import operator
import re
from collections.abc import Callable
from dataclasses import dataclass

from backends.util.log_fields import LEVELS, reader
from tui.views.filter import matcher_of, split
from tui.views.logs.fields import STYLES

_FIELD = re.compile(r"([@A-Za-z_][\w.@-]*)(!=|>=|<=|=|>|<)(.+)", re.DOTALL)
_NUMBER = re.compile(r"(-?\d+(?:\.\d+)?)(.*)", re.DOTALL)
_COMPARES = {">": operator.gt, ">=": operator.ge, "<": operator.lt, "<=": operator.le}
_RANKS = {head: float(rank) for rank, head in enumerate(STYLES)}


@dataclass(frozen=True, slots=True)
class Search:
    """A compiled log search.

    An invalid part of the search is matched as plain text, and ``problem`` then holds the error message.
    """

    text: str = ""
    typing: bool = False
    """True if the user is still typing the search. Field values then match as prefixes, so fewer lines may match once
    it is submitted.
    """
    pattern: re.Pattern[str] | None = None
    """The pattern to highlight in matching lines."""
    problem: str = ""
    tests: tuple[Callable[[str], bool], ...] = ()

    def __bool__(self) -> bool:
        return bool(self.text)

    def matches(self, text: str) -> bool:
        for test in self.tests:
            if not test(text):
                return False
        return bool(self.tests)


def search(text: str, *, typing: bool = False) -> Search:
    """Compiles a log search, such as ``timeout status>499``.

    A term like ``status>499`` tests a field of a JSON or logfmt line. The remaining text is a regular expression. It is
    case-sensitive only if it contains a capital letter.

    Set ``typing`` while the user is still typing the search. ``user=al`` then also matches ``user=alice``.
    """
    if not text:
        return Search()
    words = split(text)
    fields = [match for word in words if (match := _FIELD.fullmatch(word))]
    rest = " ".join(word for word in words if not _FIELD.fullmatch(word)) if fields else text
    tests: list[Callable[[str], bool]] = []
    marks: list[str] = []
    problem = ""
    if rest:
        pattern, problem = _expression(rest)
        tests.append(lambda line: pattern.search(line) is not None)
        marks.append(pattern.pattern)
    for name, sign, value in (match.groups() for match in fields):
        test, error = _field(name, sign, value, typing)
        problem = problem or error
        tests.append(test)
        if name.lower() not in LEVELS:
            marks.append(rf'(?i:(?<![\w.-]){re.escape(name)}=\S*|"{re.escape(name)}"\s*:\s*[^,}}]+)')
    exact = any(letter.isupper() for letter in rest)
    marked = re.compile("|".join(marks), 0 if exact else re.IGNORECASE) if marks else None
    return Search(text, typing and bool(fields), marked, problem, tuple(tests))


def _expression(text: str) -> tuple[re.Pattern[str], str]:
    flags = 0 if any(c.isupper() for c in text) else re.IGNORECASE
    try:
        return re.compile(text, flags), ""
    except re.error as error:
        return re.compile(re.escape(text), flags), f"invalid regex, matched literally: {error}"


def _field(name: str, sign: str, value: str, typing: bool) -> tuple[Callable[[str], bool], str]:
    """Parses a log search term such as ``status>499``. Returns (predicate on log lines, error or ``""``)."""
    read, typed = reader(name), f"{name}{sign}{value}"
    rank = _rank if name.lower() in LEVELS else _number
    if sign not in ("=", "!="):
        bound = rank(value)
        if bound is None:
            expected = "a log level" if rank is _rank else "a number"
            return lambda line: typed in line, f"{value} is not {expected}; searching for {typed} as text"

        def compares(line: str) -> bool:
            actual = read(line)
            if actual is None:
                return typed in line
            ranked = rank(actual)
            return ranked is not None and ranked[1] == bound[1] and _COMPARES[sign](ranked[0], bound[0])

        return compares, ""
    matches, problem = matcher_of(value, typing)
    text, _ = _expression(typed)
    expected_rank = rank(value) if rank is _rank else None

    def equals(line: str) -> bool:
        actual = read(line)
        if actual is None:
            return sign == "!=" or text.search(line) is not None
        same = rank(actual) == expected_rank if expected_rank else matches(actual, actual.lower())
        return same == (sign == "=")

    return equals, problem


def _number(text: str) -> tuple[float, str] | None:
    """Parses a value such as ``611ms`` into its number and unit."""
    matched = _NUMBER.fullmatch(text.strip())
    return (float(matched[1]), matched[2]) if matched else None


def _rank(text: str) -> tuple[float, str] | None:
    rank = _RANKS.get(text[:3].lower())
    return None if rank is None else (rank, "")
