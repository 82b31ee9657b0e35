"""Parses a docker command line into a ``Request`` object, and finds the part of the line that an error refers to."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from dataclasses import replace
from difflib import get_close_matches

from backends.change.cli.environment import CommandEnvironment, requires_newer_api
from backends.change.cli.flag_error import BadCommand, FlagError
from backends.change.cli.flags import Flag, FlagTable, OptionSet, Section
from backends.change.cli.pflags import Parsed, read_flags
from backends.change.cli.value_types import BOOL
from backends.change.cli.words import Word, first_command, line_words, words_from_argv
from backends.change.request import OWN_PROGRAM, PIN_PREFIX, SHORT, SSH_PREFIX, Request
from backends.change.verbs import NOUNS, AnyVerb, verb_named, verbs_of

#: Options of ``sudo`` that take a value.
_SUDO_VALUED = frozenset({"-u", "--user", "-g", "--group", "-h", "-p", "-C", "-r", "-t"})
_PIN_DATA = Flag("pin-data", BOOL, "Keep services on the node that has their data", Section.SENDING)
_BUT = "but the Docker daemon API version is"


def parse_line(text: str, env: CommandEnvironment | None = None) -> Request | tuple[FlagError, ...]:
    """Parses a typed or pasted docker command into a ``Request`` object, or returns its errors. Does no I/O."""
    words = line_words(text)
    if isinstance(words, FlagError):
        return (words,)
    return _parse(words, env)


def parse_words(words: Sequence[str], env: CommandEnvironment | None = None) -> Request | tuple[FlagError, ...]:
    """Parses a docker command that a shell has already split into arguments, or returns its errors.

    Error positions are offsets in ``quoting.join(words)``. If the only argument contains a space, it is parsed as a
    whole command line with ``parse_line``.
    """
    if len(words) == 1 and " " in words[0].strip():
        return parse_line(words[0], env)
    return _parse(words_from_argv(words), env)


def is_change(text: str) -> bool:
    """Returns whether a command line starts with a docker subcommand that changes something, such as ``service rm``.
    Its flags do not have to be valid.
    """
    return typed_command(first_command(text)) is not None


def _parse(words: tuple[Word, ...], env: CommandEnvironment | None) -> Request | tuple[FlagError, ...]:
    rest = docker_words(words)
    if isinstance(rest, FlagError):
        return (rest,)
    rest = tuple(_expand_shorthand(rest))
    verb = _verb(rest)
    if isinstance(verb, FlagError):
        return (verb,)
    table, command = verb.table, _without_pin_prefix(words)
    if verb.request.can_pin:
        table = FlagTable((*table.values(), _PIN_DATA), table.aliases, table.ignored.values())
    parsed = read_flags(rest[2:], table, interspersed=verb.request.interspersed)
    if isinstance(parsed, FlagError):
        return (parsed,)
    pins = parsed.values.pop(_PIN_DATA.name, None) == ["true"] or (command != words and verb.request.can_pin)
    arguments = tuple(word.text for word in parsed.arguments)
    error = verb.count_error(len(arguments))
    if error is not None:
        extra = parsed.arguments[verb.max_args or 0 :] if arguments and verb.max_args is not None else []
        return (error.at(extra[0].start, extra[-1].end) if extra else error,)
    errors = version_errors(verb, parsed, env)
    if errors:
        return errors
    try:
        request: Request = verb.request.read(arguments, OptionSet.of(verb.table, parsed.values))
        return replace(request, node=_engine(command)[0] or request.node, pin_data=pins)
    except BadCommand as refused:
        at = parsed.arguments[-1] if parsed.arguments else None
        return tuple(e.at(at.start, at.end) if at is not None else e for e in refused.errors)


def version_errors(verb: AnyVerb, parsed: Parsed, env: CommandEnvironment | None) -> tuple[FlagError, ...]:
    """Returns an error for each flag or command that is too new for the engine's API version.

    The messages are the same as the docker CLI's.
    """
    version = env.api_version if env is not None else ""
    if requires_newer_api(verb.since, version):
        return (FlagError(f"docker {verb.name} requires API version {verb.since}, {_BUT} {version}"),)
    errors = []
    for name in sorted(parsed.values):
        if requires_newer_api(since := verb.table[name].since, version):
            message = f'"--{name}" requires API version {since}, {_BUT} {version}'
            errors.append(_error_at(parsed.value_words[name][-1], message, "omit it, or use a newer engine", name))
    return tuple(errors)


def _error_at(word: Word, message: str, suggestion: str, flag: str = "") -> FlagError:
    return FlagError(message, flag, word.start, word.end, suggestion)


def _without_pin_prefix(words: tuple[Word, ...]) -> tuple[Word, ...]:
    count = len(PIN_PREFIX)
    return words[count:] if tuple(word.text for word in words[:count]) == PIN_PREFIX else words


def docker_words(words: tuple[Word, ...]) -> tuple[Word, ...] | FlagError:
    """Removes a leading ``sudo``, ``docker`` and ``-H ssh://NODE`` from the words of a command.

    Also expands short commands: ``docker stop`` becomes ``container stop``. Returns an error if the command has a
    global option other than ``-H ssh://NODE``, or starts with ``NAME=value``.
    """
    words = _without_pin_prefix(words)
    rest = list(words)
    if rest and rest[0].text.startswith(":") and len(rest[0].text) > 1:
        rest[0] = replace(rest[0], text=rest[0].text[1:], start=rest[0].start + 1)
    if rest and rest[0].text == "sudo":
        rest.pop(0)
        while rest and rest[0].text.startswith("-"):
            option = rest.pop(0)
            if option.text in _SUDO_VALUED and rest:
                rest.pop(0)
    if rest and re.fullmatch(r"[A-Za-z_]\w*=.*", rest[0].text, re.DOTALL):
        name = rest[0].text.partition("=")[0]
        return _error_at(
            rest[0], f"The prefix {name}=VALUE is not supported.", "remove it and select the engine with :ctx"
        )
    if rest and rest[0].text.rpartition("/")[2] == "docker":
        rest = _expand_shorthand(rest[1 + _engine(words)[1] :])
        if rest and rest[0].text.startswith("-"):
            return _error_at(
                rest[0], f"The engine is selected with :ctx, not with {rest[0].text.partition('=')[0]}.", "remove it"
            )
    return tuple(rest)


def _expand_shorthand(words: Sequence[Word]) -> list[Word]:
    """Expands a short docker command to its full form. For example, ``stop web`` becomes ``container stop web``."""
    first = SHORT.get(words[0].text, ()) if words else ()
    return [*(replace(words[0], text=text) for text in first), *words[1:]] if first else list(words)


def _engine(words: Sequence[Word]) -> tuple[str, int]:
    """Finds ``-H ssh://NODE`` in a docker command. Returns (NODE, number of words that the option occupies).

    Returns ``("", 0)`` if the command has no such option.
    """
    at = next((n + 1 for n, word in enumerate(words) if word.text.rpartition("/")[2] == "docker"), len(words))
    if at > 1 and words[0].text != "sudo":
        return "", 0
    option, equals, value = words[at].text.partition("=") if at < len(words) else ("", "", "")
    if option not in ("-H", "--host"):
        return "", 0
    value = value if equals else words[at + 1].text if at + 1 < len(words) else ""
    node = value.removeprefix(SSH_PREFIX)
    return (node, 1 if equals else 2) if node != value and node else ("", 0)


def _verb(words: Sequence[Word]) -> AnyVerb | FlagError:
    if not words:
        return FlagError("A command is required.", suggestion="docker service create …, network create …, swarm init …")
    noun, name = words[0], words[1].text if len(words) > 1 else ""
    verb = verb_named(noun.text, name)
    if verb is not None:
        return verb
    is_noun = noun.text in NOUNS or noun.text == OWN_PROGRAM
    if (noun.text == "stack" or not is_noun) and (own := verb_named(OWN_PROGRAM, name if is_noun else noun.text)):
        message = f"docker: unknown command: docker {noun.text}" + f" {name}" * is_noun
        return _error_at(words[is_noun], message, f"use {own.name}, or {own.name} --plan for a preview")
    if not is_noun:
        near = get_close_matches(noun.text, NOUNS, n=1)
        message = f"docker: unknown command: docker {noun.text}"
        return _error_at(noun, message, f"did you mean docker {near[0]}?" if near else f"one of {', '.join(NOUNS)}")
    verbs = sorted({verb.words[1] for verb in verbs_of(noun.text).values()})
    one_of = f"one of {', '.join(verbs)}"
    if noun.text == OWN_PROGRAM:
        return _error_at(
            words[len(words) > 1],
            f"{noun.text} {name}".strip() + " is not a command that changes a stack or node.",
            one_of,
        )
    if not name or name.startswith("-"):
        return _error_at(noun, f"docker {noun.text} requires a subcommand.", one_of)
    near = get_close_matches(name, verbs, n=1)
    suggestion = f"did you mean {near[0]}?" if near else one_of
    return _error_at(words[1], f"docker: unknown command: docker {noun.text} {name}", suggestion)


def locate_in_line(errors: Iterable[FlagError], text: str) -> tuple[FlagError, ...]:
    """Returns ``errors``, each with the position of its flag or argument in the command line ``text``.

    Errors that already have a position are unchanged.
    """
    words = line_words(text)
    return tuple(errors) if isinstance(words, FlagError) else _locate_all(errors, words)


def locate_in_words(errors: Iterable[FlagError], words: Sequence[str]) -> tuple[FlagError, ...]:
    """Returns the errors, each with the offsets of its flag or argument in ``quoting.join(words)``.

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
    parsed = read_flags(rest, verb.table, interspersed=verb.request.interspersed)
    return tuple(errors if isinstance(parsed, FlagError) else (_locate(error, verb, parsed) for error in errors))


def _locate(error: FlagError, verb: AnyVerb, parsed: Parsed) -> FlagError:
    name = error.flag
    arguments = [word for i, word in enumerate(parsed.arguments) if name and verb.argument(i) == name]
    # An error about ``env`` also applies to ``--env-add``.
    words = parsed.value_words.get(name) or parsed.value_words.get(f"{name}-add") or arguments
    if not words:
        return error
    word = next((word for word in words if word.text and _mentions(error.message, word.text)), words[-1])
    return error.at(word.start, word.end)


def _mentions(message: str, text: str) -> bool:
    return re.search(rf"(?<![\w.=-]){re.escape(text)}(?![\w.=-])", message) is not None
