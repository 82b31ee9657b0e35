"""Finds the variables in a value, such as ``${TAG:-latest}``."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field

_START = re.compile(r"\$(?:\$|(?P<bare>[_a-zA-Z]\w*+)|\{(?P<name>[_a-zA-Z]\w*+)(?P<operator>:?[-+?]|(?=\})))", re.ASCII)
_BRACE = re.compile(r"[{}]")
_MAX_NESTING = 16


@dataclass(frozen=True, slots=True)
class Substitution:
    name: str
    start: int
    end: int
    operator: str = ""
    """``:-``, ``-``, ``:?``, ``?``, ``:+``, ``+`` or empty."""
    argument: str = field(default="", repr=False)
    """The text after the operator."""

    def is_missing(self, values: Mapping[str, str]) -> bool:
        """Returns whether the variable is unset, or empty where the operator treats that alike."""
        return self.name not in values or (self.operator.startswith(":") and not values[self.name])

    def takes_argument(self, values: Mapping[str, str]) -> bool:
        return self.operator.endswith("-" if self.is_missing(values) else "+")


def substitutions(text: str) -> Iterator[Substitution]:
    """Yields the outermost variables of ``text``."""
    end = 0
    while match := _START.search(text, end):
        end = match.end()
        if match["bare"]:
            yield Substitution(match["bare"], match.start(), end)
        elif match["name"]:
            depth = 1
            for brace in _BRACE.finditer(text, end):
                depth += 1 if brace[0] == "{" else -1
                if not depth:
                    break
            else:
                return
            yield Substitution(match["name"], match.start(), brace.end(), match["operator"], text[end : brace.start()])
            end = brace.end()


def nested_substitutions(text: str, values: Mapping[str, str] | None = None, depth: int = 0) -> Iterator[Substitution]:
    """Also yields the variables within defaults; with ``values``, only within the defaults that apply."""
    for use in substitutions(text):
        yield use
        if depth < _MAX_NESTING and (values is None or use.takes_argument(values)):
            yield from nested_substitutions(use.argument, values, depth + 1)


def estimated(text: str, values: Mapping[str, str], limit: int = 1 << 20, depth: int = 0) -> str:
    """Interpolates ``text``, but stops once the result is longer than ``limit``."""
    result, end = "", 0
    for use in substitutions(text):
        result += text[end : use.start].replace("$$", "$")
        if use.takes_argument(values) and depth < _MAX_NESTING:
            result += estimated(use.argument, values, limit, depth + 1)
        else:
            result += values.get(use.name, "")
        end = use.end
        if len(result) > limit:
            return result
    return result + text[end:].replace("$$", "$")
