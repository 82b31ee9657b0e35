"""Finds invisible characters in a compose file, such as the no-break spaces in text copied from a web page."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Iterator, Sequence

from backends.change.cli.flag_error import FilePosition, FlagError
from backends.change.stack.compose_file import ComposeFile, file_error
from backends.change.stack.yaml_tree import scalars

_CHARACTERS = "\u00a0\u00ad\u1680\u2000-\u200f\u202a-\u202f\u205f-\u2064\u2066-\u2069\u3000\ufeff"
_INVISIBLE = re.compile(f"[{_CHARACTERS}]")
#: An invisible character in a line's indentation or key, or directly after the key's colon.
_IN_SYNTAX = re.compile(rf"[ -]*+(?:[\w.-]++ *+:?)?[{_CHARACTERS}]")
#: Control characters that are invalid anywhere in YAML. The parser's error for them has no line number.
_CONTROL = re.compile(r"[\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x84\x86-\x9f]")


def invisible_cause(error: FlagError, files: Sequence[ComposeFile]) -> FlagError | None:
    """Checks whether an invisible character in a Compose file, such as a no-break space, may have caused the docker
    CLI's ``error``. If so, returns a new error that points at the character. Otherwise returns ``None``.
    """
    for file in files:
        if control := _CONTROL.search(file.text):
            lines = f"{file.text[: control.start()]}x".splitlines()
            return _error(control[0], file.at(len(lines), len(lines[-1]) - 1))
    for file in files:
        if error.file is not None and error.file.path != file.path:
            continue
        line = error.file.line if error.file is not None else 0
        # A syntax error is reported on the character's line or later. Other errors may be reported at a key above it.
        places = [place for place in _in_syntax(file) if file.root is not None or place[0] <= line]
        if line and (own := _INVISIBLE.search(file.text.splitlines()[line - 1].partition(" #")[0])):
            places.append((line, own.start(), own[0]))
        if places:
            number, column, character = min(places, key=lambda place: abs(place[0] - line))
            return _error(character, file.at(number, column))
    return None


def invisible_warnings(file: ComposeFile) -> Iterator[str]:
    """Yields a warning if a Compose file has an invisible character, such as a no-break space, in its indentation or in
    a key. The docker CLI may accept such a file, but reads the character as part of a name or value.
    """
    if first := next(_in_syntax(file), None):
        yield f"Line {first[0]}: {_name(first[2])} is read as part of a name or value; {_fix(first[2])}."


def _in_syntax(file: ComposeFile) -> Iterator[tuple[int, int, str]]:
    """Yields (line, column, character) for invisible characters in a YAML file's indentation and keys, or directly
    after a key's colon. Comments and the content of multi-line strings are skipped.
    """
    if not _INVISIBLE.search(file.text):
        return
    texts = {
        line
        for node in scalars(file.root)
        if node.style
        for line in range(node.start_mark.line + 1, node.end_mark.line + bool(node.end_mark.column))
    }
    for index, line in enumerate(file.text.splitlines()):
        if index not in texts and (match := _IN_SYNTAX.match(line)):
            yield index + 1, match.end() - 1, match[0][-1]


def _error(character: str, position: FilePosition) -> FlagError:
    message = f"Column {position.column + 1} has an invisible character: {_name(character)}"
    return file_error(message, _fix(character), position)


def _name(character: str) -> str:
    return f"a {unicodedata.name(character, 'control character').lower()} (U+{ord(character):04X})"


def _fix(character: str) -> str:
    return "replace it with an ordinary space" if unicodedata.category(character) == "Zs" else "delete it"
