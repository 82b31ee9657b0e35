"""Parses the level and the fields of a log line: JSON, logfmt, or plain text after a timestamp."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from typing import Any, NamedTuple

#: Names that programs give to the level, the message and the time of a line.
LEVELS = ("level", "lvl", "severity", "levelname", "log.level", "@l")
_MESSAGES = ("message", "msg", "@message", "@m")
_TIMES = ("time", "ts", "timestamp", "@timestamp", "@t")
#: A date and time, or a Unix timestamp from 2001 to 2033 in seconds, milli-, micro- or nanoseconds.
_TIME_STAMP = re.compile(
    r"\d{4}[-/]\d\d[-/]\d\d[T ]\d\d:\d\d:\d\d(?:[.,]\d+)? ?(?:Z|UTC|[+-]\d\d(?::?\d\d)?(?: [A-Z]{3,5})?)?"
    r"|1\d{9}(?:\d{3}){0,3}(?:\.\d+)?|1\.\d+[eE]\+?0?9"
)
#: Levels as numbers: pino and bunyan.
_NUMBERS = {"10": "trace", "20": "debug", "30": "info", "40": "warn", "50": "error", "60": "fatal"}
#: Lines that are longer, or have longer field paths, are not parsed.
_MAX_LINE, _MAX_PATH = 32 * 1024, 200

#: One part of what precedes a level or a message: a date, a time or a process ID.
_STAMP = (
    r"(?:[\W\d]|(?<=\d)[TZ]|\b(?:UTC|GMT|[A-Z]{1,3}[SD]?T(?= \[\d)"
    r"|Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec|Mon|Tue|Wed|Thu|Fri|Sat|Sun)\b)"
)
_LEVEL = re.compile(
    rf"(?:[\w-]{{1,20}}: (?=\[))?{_STAMP}{{0,60}}?(?:level=)?(?i:(?P<word>PANIC|FATAL|EMERG|ALERT|CRITICAL|CRIT|SEVERE"
    r"|ERROR|ERR|WARNING|WARN|INFO|NOTICE|(?<=\[)NOTE|DEBUG|TRACE))\b"
)
_TIMESTAMP = re.compile(rf"(?=\W?\d|[A-Z][a-z]{{2}} ){_STAMP}{{8,60}}(?<=\s)")
_TEXT = r'"((?:[^"\\]|\\.)*)"'
_PAIR = re.compile(rf'([\w.@/-]+)=(?:{_TEXT}(?=\s|$)|([^\s"]\S*|(?=\s|$)))(?:\s+|$)')


class StructuredLine(NamedTuple):
    level: str
    """In upper case; empty if the line has none."""
    message: str
    fields: list[tuple[str, str]]
    """The others, without the timestamp. Nested names are dotted: ``request.method``."""


def plain_level(text: str) -> tuple[str, int]:
    """Returns the level that a plain line starts with, such as ``ERROR``, and where it ends; ``("", 0)`` if none."""
    match = _LEVEL.match(text, 0, 80)
    return (match["word"], match.end()) if match else ("", 0)


def without_timestamp(text: str) -> str:
    match = _TIMESTAMP.match(text)
    return text[match.end() :] if match else text


def structured(text: str) -> StructuredLine | None:
    """Returns ``None`` unless the line is JSON or logfmt."""
    fields = _fields(text.strip()) if len(text) <= _MAX_LINE else None
    if not fields:
        return None
    level, message = _take(fields, LEVELS), _take(fields, _MESSAGES)
    _take(fields, _TIMES, _TIME_STAMP.fullmatch)
    return StructuredLine(_NUMBERS.get(level, level).upper(), message, fields)


class _Object(list[tuple[str, Any]]):
    """A JSON object as a list of pairs, which preserves duplicate keys."""


class _Number(str):
    """A JSON number kept as its source text."""

    __slots__ = ()


_DECODER = json.JSONDecoder(object_pairs_hook=_Object, parse_int=_Number, parse_float=_Number, parse_constant=_Number)


def _take(fields: list[tuple[str, str]], names: Sequence[str], fits: Callable[[str], object] = bool) -> str:
    """Removes a field from a parsed log line and returns its value; empty if no field matches.

    ``names`` are the field's possible names, such as ``message`` and ``msg``, with the preferred name first. A field
    matches only if ``fits(value)`` is true.
    """
    for wanted in names:
        for index, (name, value) in enumerate(fields):
            if name == wanted and fits(value):
                del fields[index]
                return value
    return ""


def _fields(text: str) -> list[tuple[str, str]] | None:
    if text.startswith("{") and text.endswith("}"):
        with suppress(ValueError, RecursionError):
            return list(_flat(_DECODER.decode(text)))
    out: list[tuple[str, str]] = []
    at = 0
    while at < len(text):
        pair = _PAIR.match(text, at)
        if pair is None:
            return None
        out.append((pair[1], pair[3] or _unescaped(pair[2] or "")))
        at = pair.end()
    return out if any(name in LEVELS or name in _MESSAGES for name, _ in out) else None


def _flat(pairs: _Object, prefix: str = "") -> Iterator[tuple[str, str]]:
    """Yields (name, value) for each field of a JSON log line. Nested names are dotted: ``request.method``.

    ``prefix`` is the dotted path of the enclosing object. Raises ``ValueError`` if that path is very long, because
    repeating it in every name could use too much memory.
    """
    if len(prefix) > _MAX_PATH:
        raise ValueError(prefix)
    for name, value in pairs:
        if isinstance(value, _Object) and value:
            yield from _flat(value, f"{prefix}{name}.")
        else:
            yield prefix + name, value if isinstance(value, str) else _json(value)


def _json(value: object) -> str:
    if isinstance(value, _Object):
        return "{" + ",".join([f"{_json(name)}:{_json(inner)}" for name, inner in value]) + "}"
    if isinstance(value, list):
        return "[" + ",".join([_json(inner) for inner in value]) + "]"
    return value if isinstance(value, _Number) else json.dumps(value, ensure_ascii=False)


def _unescaped(text: str) -> str:
    if "\\" in text:
        with suppress(ValueError):
            return str(json.loads(f'"{text}"', strict=False))
    return text


def reader(name: str) -> Callable[[str], str | None]:
    """Returns a function that extracts the field ``name`` from a JSON or logfmt log line.

    That function returns ``None`` if the field is absent. For speed, it searches the text instead of parsing the whole
    line.

    If ``name`` is ``level`` or a synonym such as ``severity``, the function also recognizes a log level such as
    ``ERROR`` in a plain text line.
    """
    levels = name.lower() in LEVELS
    names = tuple(synonym.lower() for synonym in LEVELS) if levels else (name.lower(),)
    value_pattern = re.compile(rf'(?:"\s*:\s*|=)(?:{_TEXT}|([^\s",}}\]]+))')

    def find(text: str, lowered: str, name: str) -> re.Match[str] | None:
        at = lowered.find(name)
        while at >= 0:
            matched = value_pattern.match(text, at + len(name))
            if matched is not None and (not at or text[at - 1] in ' "\t,({['):
                return matched
            at = lowered.find(name, at + 1)
        outer, _, inner = name.rpartition(".")
        return find(text, lowered, inner) if outer and f'"{outer.rpartition(".")[2]}"' in lowered else None

    def read(text: str) -> str | None:
        lowered = text.lower()
        for candidate in names:
            matched = find(text, lowered, candidate)
            if matched is not None:
                value = matched[2] or _unescaped(matched[1] or "")
                return _NUMBERS.get(value, value) if levels else value
        return (plain_level(text)[0] or None) if levels else None

    return read
