"""Finds the part of a command line that an error refers to, for errors detected after parsing."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence

from backends.change.cli.flag_error import FlagError
from backends.change.cli.pflags import Parsed, read_flags
from backends.change.cli.words import Word, line_words, words_from_argv
from backends.change.line import docker_words
from backends.change.verbs import AnyVerb, verb_named


def locate_in_line(errors: Iterable[FlagError], text: str) -> tuple[FlagError, ...]:
    """Returns ``errors``, each with the position of its flag or argument in the command line ``text``.

    Errors that already have a position are unchanged.
    """
    words = line_words(text)
    return tuple(errors) if isinstance(words, FlagError) else _locate_all(errors, words)


def locate_in_words(errors: Iterable[FlagError], words: Sequence[str]) -> tuple[FlagError, ...]:
    """Returns the errors, each with the offsets of its flag or argument in ``shlex.join(words)``.

    This is ``locate_in_line`` for arguments that a shell has already split.
    """
    return _locate_all(errors, words_from_argv(words))


def position_of(text: str, flag: str, message: str = "") -> tuple[int, int]:
    """Returns the (start, end) offsets of ``flag`` in the command line ``text``; (-1, -1) if it is absent.

    ``flag`` may also name a positional argument, such as ``IMAGE``. If the flag occurs several times, picks the
    occurrence that the error ``message`` mentions.
    """
    (error,) = locate_in_line((FlagError(message, flag),), text)
    return error.start, error.end


def typed_command(words: tuple[Word, ...]) -> tuple[AnyVerb, tuple[Word, ...]] | None:
    """Splits a command line into its docker subcommand, such as ``service create``, and the remaining tokens.

    Returns ``None`` if there is no known subcommand.
    """
    rest = docker_words(words)
    if isinstance(rest, FlagError) or len(rest) < 2:
        return None
    verb = verb_named(rest[0].text, rest[1].text)
    return (verb, rest[2:]) if verb is not None else None


def _locate_all(errors: Iterable[FlagError], words: tuple[Word, ...]) -> tuple[FlagError, ...]:
    command = typed_command(words)
    if command is None:
        return tuple(errors)
    verb, rest = command
    parsed = read_flags(rest, verb.table, interspersed=verb.interspersed)
    return tuple(errors if isinstance(parsed, FlagError) else (_locate(error, verb, parsed) for error in errors))


def _locate(error: FlagError, verb: AnyVerb, parsed: Parsed) -> FlagError:
    words = _flag(error.flag, parsed) or _arguments(error.flag, verb, parsed)
    if not words:
        return error
    word = next((word for word in words if word.text and _mentions(error.message, word.text)), words[-1])
    return error.at(word.start, word.end)


def _mentions(message: str, text: str) -> bool:
    return re.search(rf"(?<![\w.=-]){re.escape(text)}(?![\w.=-])", message) is not None


def _flag(name: str, parsed: Parsed) -> Sequence[Word]:
    """Returns the values typed for a flag. For ``env``, it tries ``--env`` and then ``--env-add``."""
    return parsed.value_words.get(name) or parsed.value_words.get(f"{name}-add") or ()


def _arguments(name: str, verb: AnyVerb, parsed: Parsed) -> Sequence[Word]:
    words = [word for i, word in enumerate(parsed.arguments) if verb.argument(i) == name]
    return words if name else ()
