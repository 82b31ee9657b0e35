"""Finds and expands variable references, such as ``${TAG:-latest}``, in the values of Compose files and env files."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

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
    """The text after the operator: ``latest`` in ``${TAG:-latest}``."""

    def is_missing(self, values: Mapping[str, str]) -> bool:
        """Returns whether the variable is not set in ``values``. With an operator that starts with a colon, as in
        ``${TAG:-latest}``, an empty value also counts as not set.
        """
        return self.name not in values or (self.operator.startswith(":") and not values[self.name])

    def takes_argument(self, values: Mapping[str, str]) -> bool:
        return self.operator.endswith("-" if self.is_missing(values) else "+")


def substitutions(text: str) -> Iterator[Substitution]:
    """Yields the variable references in ``text``, but not nested ones: for ``${A:-${B}}``, only ``A``."""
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
    """Yields the variable references in ``text``, including nested ones: for ``${A:-${B}}``, both ``A`` and ``B``.

    ``values`` maps variable names to their values. If it is given, a nested reference is yielded only if it would be
    used. In the example, ``B`` is skipped if ``A`` has a value.
    """
    for use in substitutions(text):
        yield use
        if depth < _MAX_NESTING and (values is None or use.takes_argument(values)):
            yield from nested_substitutions(use.argument, values, depth + 1)


def estimated(text: str, values: Mapping[str, str], limit: int = 1 << 20, depth: int = 0) -> str:
    """Expands the variable references in ``text`` using ``values``, approximately as Compose does.

    Stops early, and returns an incomplete result, once the result is longer than ``limit`` characters.
    """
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


def escaped(value: Any) -> Any:
    """Replaces ``$`` with ``$$`` in all string values, so that docker does not read it as the start of a variable.

    Dict keys are left unchanged, because docker does not expand variables in a compose file's keys.
    """
    if isinstance(value, dict):
        return {key: escaped(member) for key, member in value.items()}
    if isinstance(value, list):
        return [escaped(member) for member in value]
    return value.replace("$", "$$") if isinstance(value, str) else value
