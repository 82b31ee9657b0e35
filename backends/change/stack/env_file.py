"""Parses ``.env`` files, to find the line on which each variable is set.

This module only estimates the variables' values; Docker Compose computes the exact values later. The estimates are
needed before Compose runs, to find the paths of other files and to enforce size limits.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand, FilePosition, FlagError, refuse
from backends.change.stack.interpolation import estimated
from backends.change.stack.limits import MAX_FILE_BYTES, MAX_VALUE_BYTES
from backends.util.redaction import HIDDEN

_ENTRY = re.compile(
    r"""(?:export[ \t]++)?(?P<name>[\w.\[\]-]++)[ \t]*+(?:[=:][ \t]*+"""
    r"""(?:"(?P<double>(?>(?:[^"\\]|\\.)*))"|'(?P<single>(?>(?:[^'\\]|\\.)*))'"""
    r"""|(?P<plain>(?!["'])[^\n]*+))|(?=\r?\n|\Z))""",
    re.DOTALL,
)
_BLANK = re.compile(r"(?>(?:\s++|#[^\n]*+)*)")
_OPEN_QUOTE = re.compile(r"""(?:export[ \t]++)?([\w.\[\]-]++)[ \t]*+[=:][ \t]*+(["'])""")
#: Content that Compose would silently misread: (pattern, message, suggested fix). Comments may have any encoding.
_UNREADABLE = (
    (
        re.compile(r"\x00|^(?![ \t]*+#)(?>(?:(?! #)[^\n\ufffd])*)\ufffd", re.MULTILINE),
        "This line is not UTF-8",
        "save the file as UTF-8",
    ),
    (
        re.compile(r"\A[^\n\r]*+\r[^\n]++\Z"),
        "The lines end with CR alone",
        "save the file with LF or CRLF line endings",
    ),
)


@dataclass(frozen=True, slots=True)
class EnvEntry:
    name: str
    line: int
    text: str = field(repr=False)
    """The variable's value as it appears in the file, without the surrounding quotes."""
    is_literal: bool
    """True if the value is in single quotes, so that variables in it are not expanded."""


@dataclass(frozen=True, slots=True)
class EnvFile:
    path: str
    text: str = field(repr=False)
    entries: tuple[EnvEntry, ...]
    bad_offset: int | None
    """Offset in ``text`` of the first line with a syntax error; ``None`` if the whole file is valid."""

    def at(self, line: int) -> FilePosition:
        """Returns a position in this env file, for use in an error message.

        The result includes the file's lines, so that the error can quote them. All values are redacted, since any of
        them may be a secret.
        """
        names = {entry.line: f"{entry.name}={HIDDEN}" for entry in self.entries}
        lines = enumerate(self.text.split("\n"), 1)
        return FilePosition(
            self.path, line, 0, tuple(names.get(n, HIDDEN if text.strip() else "") for n, text in lines)
        )

    def syntax_error(self) -> FlagError | None:
        if self.bad_offset is None:
            return None
        rest = self.text[self.bad_offset :]
        message, fix = "This line is not an assignment", "write NAME=value, or start a comment with #"
        if quote := _OPEN_QUOTE.match(rest):
            message, fix = f"The value of {quote[1]} has no closing quote", f"end it with {quote[2]}"
        elif "\xa0" in rest.partition("\n")[0].partition("=")[0]:
            message, fix = "This line has a no-break space (U+00A0)", "remove it"
        position = self.at(self.text.count("\n", 0, self.bad_offset) + 1)
        return FlagError(message, "env-file", suggestion=fix, file=position)


def read_env_file(path: str, env: CommandEnvironment) -> EnvFile:
    """Reads and parses a ``.env`` file. Raises ``BadCommand`` if it is unreadable, too large or not UTF-8."""
    content = env.file(path, "env-file")
    if len(content) > MAX_FILE_BYTES:
        raise refuse(f"{path} is larger than {MAX_FILE_BYTES >> 20} MiB", "env-file", "put large values into a config")
    text = content.decode("utf-8-sig", errors="replace")
    for pattern, message, fix in _UNREADABLE:
        if match := pattern.search(text):
            position = FilePosition(path, line := text.count("\n", 0, match.start()) + 1, 0, (HIDDEN,) * line)
            raise BadCommand(FlagError(message, "env-file", suggestion=fix, file=position))
    entries: list[EnvEntry] = []
    end, counted, line = 0, 0, 1
    while (blank := _BLANK.match(text, end)) and (start := blank.end()) < len(text):
        entry = _ENTRY.match(text, start)
        if entry is None:
            return EnvFile(path, text, tuple(entries), start)
        line, counted, end = line + text.count("\n", counted, start), start, entry.end()
        if (form := entry.lastgroup) and form != "name":
            value = entry[form].partition(" #")[0].rstrip() if form == "plain" else entry[form]
            entries.append(EnvEntry(entry["name"], line, value, form == "single"))
    return EnvFile(path, text, tuple(entries), None)


def env_entries(files: Sequence[EnvFile]) -> Iterator[tuple[EnvFile, EnvEntry]]:
    return ((file, entry) for file in files for entry in file.entries)


def estimated_values(files: Sequence[EnvFile], outer: Mapping[str, str]) -> dict[str, str]:
    """Returns the variables that env files set, merged with an existing environment.

    ``outer`` is the existing environment, and its values take precedence. References such as ``${OTHER}`` are expanded
    roughly as Compose would expand them. Raises ``BadCommand`` if an expanded value is longer than ``MAX_VALUE_BYTES``.
    """
    values = dict(outer)
    for file, entry in env_entries(files):
        value = entry.text if entry.is_literal else estimated(entry.text, values, MAX_VALUE_BYTES)
        if len(value) > MAX_VALUE_BYTES:
            message = f"The value of {entry.name} is longer than {MAX_VALUE_BYTES >> 10} KiB"
            fix = "put large content into a config or a secret"
            raise BadCommand(FlagError(message, "env-file", suggestion=fix, file=file.at(entry.line)))
        if entry.name not in outer:
            values[entry.name] = value
    return values
