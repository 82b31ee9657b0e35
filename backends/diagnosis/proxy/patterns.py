"""Evaluates regular expressions in the syntax of Go, which Traefik uses."""

from __future__ import annotations

import re
import warnings
from collections.abc import Iterator
from itertools import accumulate, pairwise

#: Quoted text, an escape, a class, the start of a special group, or any other character.
_PART = re.compile(
    r"\\Q.*?(?:\\E|$)|\\[pP](?:\{[^}]*\}|.)|\\[0-7]{2,3}|\\.|\[\^?\]?(?>(?:\[:\^?[a-z]+:\]|\\.|[^\]\\])*)\]"
    r"|\(\?(?:P?<\w+>|<?[=!]|P=|>)|.",
    re.DOTALL,
)
_CLASS_PART = re.compile(r"\[:\^?[a-z]+:\]|\\[pP](?:\{[^}]*\}|.)|\\.")
#: Go's named character classes, translated for ASCII text only.
_CLASSES = {
    **dict.fromkeys(("[:alpha:]", r"\pL", r"\p{L}"), "A-Za-z"),
    **dict.fromkeys(("[:digit:]", r"\pN", r"\p{N}", r"\p{Nd}"), "0-9"),
    **dict.fromkeys(("[:lower:]", r"\p{Ll}"), "a-z"),
    **dict.fromkeys(("[:upper:]", r"\p{Lu}"), "A-Z"),
    "[:alnum:]": "A-Za-z0-9",
    "[:xdigit:]": "A-Fa-f0-9",
    "[:word:]": r"\w",
    "[:space:]": r"\s",
}
#: A repeated group that has a repetition or alternative in it. Go matches these in linear time; Python may not finish.
_NESTED = re.compile(r"\((?>(?:\?:)?)((?:[^()]|\([^()]*\))*)\)[*+{]")
_SEPARATED = re.compile(r"(\[[\w-]+\]|\\[wd])[+*]\\\.")


def unsupported(pattern: str) -> str:
    """Describes a construct in a regex that Go does not support, such as a look-ahead; empty if there is none."""
    for part in _PART.findall(pattern):
        if part in ("(?=", "(?!", "(?<=", "(?<!"):
            return f"look-arounds such as {part}…)"
        if part == "(?P=" or re.fullmatch(r"\\[1-9k]", part):
            return f"backreferences such as {part}"
        if part in ("(?>", r"\Z"):
            return str(part)
    return ""


def mistake(pattern: str) -> str:
    """Returns why Go rejects a regex; empty if no reason is known."""
    if construct := unsupported(pattern):
        return f"Go's regular expressions have no {construct}"
    parts = _PART.findall(pattern)
    depths = [0, *accumulate(part.startswith("(") - (part == ")") for part in parts)]
    if "[" in parts or min(depths) < 0 or depths[-1]:
        return f"the brackets in the regular expression {pattern} do not pair up"
    for before, part in pairwise(["(", *parts]):
        if part in ("*", "+") and before in ("(", "|", "*", "+"):
            return f"{part} has nothing to repeat in the regular expression {pattern}"
    return ""


def search(pattern: str, text: str) -> bool | None:
    """Returns whether a Go regex matches ``text``; ``None`` if Python cannot evaluate it, or might take too long."""
    if unsupported(pattern) or (r"\p" in pattern and not text.isascii()):
        return None
    try:
        pattern = "".join(_translated(pattern))
        repeated = (one for one in _NESTED.findall(pattern) if not _SEPARATED.fullmatch(one))
        if any(set(one) & set("*+{|?") for one in repeated) or len(re.findall("[*+]", pattern)) > 5:
            return None
        with warnings.catch_warnings(action="ignore"):
            return re.search(pattern, text, re.ASCII) is not None
    except re.error, KeyError, RecursionError, OverflowError:
        return None


def _translated(pattern: str) -> Iterator[str]:
    """Translates a Go regex to Python's syntax, piece by piece. Raises ``KeyError`` for an unknown character class."""
    for part in _PART.findall(pattern):
        if part.startswith(r"\Q"):
            yield re.escape(part[2:].removesuffix(r"\E"))
        elif part.startswith((r"\p", r"\P")):
            yield f"[{_CLASSES[part]}]"
        elif part.startswith("["):
            yield "[" + _CLASS_PART.sub(lambda one: _CLASSES[one[0]] if len(one[0]) > 2 else one[0], part[1:])
        elif part.startswith("(?"):
            yield "(?:"
        else:
            yield r"\Z" if part == r"\z" else part
