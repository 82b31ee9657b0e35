"""Splits a command's words into flags and arguments, exactly as the docker CLI does.

The rules and error messages are those of spf13/pflag, the Go library that the CLI uses.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from difflib import get_close_matches

from backends.change.cli.flag_error import BadCommand, BadValue, FlagError
from backends.change.cli.flags import Flag, FlagTable
from backends.change.cli.numbers import escape_unprintable, quoted
from backends.change.cli.words import Word

#: The longest value that errors quote in full, and the length to which longer ones are truncated.
_MAX_QUOTED, _TRUNCATED_LENGTH = 120, 80
_DASHES = re.compile(r"(?=-?[–—−‐‑‒―])[-–—−‐‑‒―]{1,3}(?=[A-Za-z])")


@dataclass(slots=True)
class Parsed:
    """A command line split into flag values and positional arguments."""

    values: dict[str, list[str]] = field(default_factory=dict)
    value_words: dict[str, list[Word]] = field(default_factory=dict)
    """The command-line tokens that contain each flag's values, in the order typed."""
    arguments: list[Word] = field(default_factory=list)
    awaiting: Flag | None = None
    """The last flag of an incomplete line, if its value has not been typed yet."""
    ended: bool = False
    """True if the flags have ended, as after ``--``, so that all further tokens are positional arguments."""


def read_flags(words: Sequence[Word], table: FlagTable, *, interspersed: bool = True) -> Parsed | FlagError:
    """Splits command-line tokens into flags and positional arguments, and validates each flag's value.

    Unless ``interspersed`` is set, the first positional argument ends the flags.
    """
    try:
        return _FlagReader(words, table, interspersed).read()
    except BadCommand as error:
        return error.errors[0]


def read_partial_flags(words: Sequence[Word], table: FlagTable, *, interspersed: bool) -> Parsed:
    """Splits a command line that is still being typed into flags and positional arguments. Unlike ``read_flags``, it
    skips invalid flags.
    """
    return _FlagReader(words, table, interspersed, partial=True).read()


class _FlagReader:
    def __init__(self, words: Sequence[Word], table: FlagTable, interspersed: bool, *, partial: bool = False) -> None:
        self._words, self._table, self._interspersed, self._partial = list(words), table, interspersed, partial
        self._parsed = Parsed()

    def read(self) -> Parsed:
        parsed = self._parsed
        while self._words and not parsed.ended:
            word = _with_dashes(self._words.pop(0))
            if len(word.text) < 2 or not word.text.startswith("-"):
                parsed.arguments.append(word)
                parsed.ended = not self._interspersed
            elif word.text == "--":
                parsed.ended = True
            else:
                try:
                    (self._long if word.text.startswith("--") else self._short)(word)
                except BadCommand:
                    if not self._partial:
                        raise
        parsed.arguments += self._words
        return parsed

    def _long(self, word: Word) -> None:
        name, equals, value = word.text[2:].partition("=")
        if not name or name.startswith("-"):
            raise _error_at(f"bad flag syntax: {word.text}", "", word)
        flag = self._table.long(name)
        if flag is None:
            if name == "help":
                raise _error_at("--help is not available here: forms and completion show all flags.", "help", word)
            raise _error_at(f"unknown flag: --{name}", name, word, self._suggest(name))
        self._take(flag, value if equals else None, word, word.text)

    def _short(self, word: Word) -> None:
        letters = word.text[1:]
        while letters:
            flag = self._table.short(letters[0])
            description = f"'{letters[0]}' in -{letters}"
            if flag is None:
                hint = f"did you mean -{word.text}?" if word.text[1:] in self._table else ""
                raise _error_at(f"unknown shorthand flag: {description}", letters[0], word, hint)
            value: str | None = letters[1:] or None
            if len(letters) > 2 and letters[1] == "=":
                value = letters[2:]
            elif flag.is_bool:
                value = None
            self._take(flag, value, word, description)
            letters = letters[1:] if flag.is_bool and value is None else ""

    def _take(self, flag: Flag, value: str | None, word: Word, description: str) -> None:
        """Sets a flag's value. ``value`` is the text after ``=``, as in ``--name=web``.

        If ``value`` is ``None``, a bool flag becomes ``true``, and any other flag takes the next argument as its value.
        """
        if value is not None:
            self._set(flag, value, word.tail(value))
        elif flag.is_bool:
            self._set(flag, "true", word)
        elif self._words:
            following = self._words.pop(0)
            self._set(flag, following.text, following)
        else:
            self._parsed.awaiting = flag
            raise _error_at(f"flag needs an argument: {description}", flag.name, word, flag.type.hint)

    def _set(self, flag: Flag, value: str, word: Word) -> None:
        try:
            parsed = flag.type.parse(value)
        except BadValue as reason:
            raise BadCommand(_invalid(flag, value, reason).at(*word.within(reason.part))) from None
        if flag.name in self._table.ignored:
            return
        texts = self._parsed.values.setdefault(flag.name, [])
        if not flag.repeatable:
            texts.clear()
            self._parsed.value_words.pop(flag.name, None)
        texts.append(("true" if parsed else "false") if flag.is_bool else value)
        self._parsed.value_words.setdefault(flag.name, []).append(word)

    def _suggest(self, name: str) -> str:
        near = get_close_matches(name, self._table, n=1, cutoff=0.6)
        if near:
            return f"did you mean --{near[0]}?"
        listed = [f"--{n}" for n in self._table if n.startswith(f"{name}-")]
        return f"did you mean {' or '.join(listed)}?" if listed else ""


def _with_dashes(word: Word) -> Word:
    """Restores the ``--`` of a flag that a web page converted to a typographic dash, as in ``—name``."""
    dashes = _DASHES.match(word.text)
    if dashes is None:
        return word
    name = word.text[dashes.end() :]
    return replace(word, text=("-" if dashes.end() == 1 and len(name) == 1 else "--") + name)


def value_error(flag: Flag, value: str) -> FlagError | None:
    """Returns the CLI's error for a flag value, or ``None`` if it is valid."""
    try:
        flag.type.parse(value)
    except BadValue as reason:
        return _invalid(flag, value, reason)
    return None


def _invalid(flag: Flag, value: str, reason: BadValue) -> FlagError:
    detail = str(reason)
    if len(value) > _MAX_QUOTED:
        value, detail = f"{value[:_TRUNCATED_LENGTH]}…", detail.replace(value, f"{value[:_TRUNCATED_LENGTH]}…")
    detail = detail if len(detail) <= 2 * _MAX_QUOTED else f"{detail[: 2 * _MAX_QUOTED]}…"
    message = f'invalid argument {quoted(value)} for "{flag.display_name}" flag: {escape_unprintable(detail)}'
    return FlagError(message, flag.name, suggestion=flag.type.hint, value_problem=escape_unprintable(detail))


def _error_at(message: str, flag: str, word: Word, suggestion: str = "") -> BadCommand:
    return BadCommand(FlagError(message, flag, word.start, word.end, suggestion))
