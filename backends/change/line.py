"""Parses a docker command line into a ``Request`` object, and formats a ``Request`` as a command line."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace
from difflib import get_close_matches

from backends import quoting
from backends.change.cli.environment import CommandEnvironment, requires_newer_api
from backends.change.cli.flag_error import BadCommand, FlagError
from backends.change.cli.flags import OptionSet
from backends.change.cli.pflags import Parsed, read_flags
from backends.change.cli.secrets import without_secret
from backends.change.cli.words import Word, first_command, line_words, words_from_argv
from backends.change.request import Request, RequestSequence
from backends.change.verb import SHORT
from backends.change.verbs import NOUNS, AnyVerb, verb_named, verb_of, verbs_of
from backends.redaction import redacted_arguments

#: Options of ``sudo`` that take a value.
_SUDO_VALUED = frozenset({"-u", "--user", "-g", "--group", "-h", "-p", "-C", "-r", "-t"})
_BUT = "but the Docker daemon API version is"
#: Prefix of the engine address in a command for one swarm node: ``docker -H ssh://worker-1 stop web``.
_SSH = "ssh://"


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
    """Returns whether a command line starts with a docker subcommand that changes something, even if its flags are
    invalid.
    """
    rest = docker_words(first_command(text))
    return not isinstance(rest, FlagError) and verb_named(*(word.text for word in rest[:2])) is not None


def render(request: Request) -> str:
    """Formats ``request`` as a docker command line. ``parse_line`` is the inverse."""
    if isinstance(request, RequestSequence):
        return " && ".join(map(render, (*request.parts, *request.last)))
    return quoting.join(rendered_words(request))


def redacted_line(request: Request) -> str:
    """Returns ``request`` as a docker command line, with ``***`` in place of secret values such as passwords."""
    if isinstance(request, RequestSequence):
        return " && ".join(map(redacted_line, (*request.parts, *request.last)))
    return quoting.join(rendered_words(request, secrets=False))


def rendered_words(request: Request, *, secrets: bool = True) -> tuple[str, ...]:
    """Returns a request's docker command as an argument list."""
    verb = verb_of(request)
    host_option = ("-H", f"{_SSH}{request.node}") if request.node else ()
    words = ["docker", *host_option, *verb.short_name.split()]
    entrypoint = request.options.text("entrypoint")
    for name, values in request.options.items:
        flag = verb.table[name]
        for value in values:
            if flag.is_bool:
                words.append(f"--{name}" if value == "true" else f"--{name}={value}")
            else:
                words += [f"--{name}", value if secrets else without_secret(value, flag, entrypoint)]
    arguments = request.arguments
    flag_like = arguments[:1] if not verb.interspersed else arguments
    if any(len(argument) > 1 and argument.startswith("-") for argument in flag_like):
        words.append("--")
    if not secrets:  # the image is between an entrypoint and its arguments
        arguments = (
            *redacted_arguments(arguments[:1]),
            *redacted_arguments(arguments[1:], (*arguments[:1], *entrypoint.split())),
        )
    return (*words, *arguments)


def _parse(words: tuple[Word, ...], env: CommandEnvironment | None) -> Request | tuple[FlagError, ...]:
    rest = docker_words(words)
    if isinstance(rest, FlagError):
        return (rest,)
    rest = tuple(_expand_shorthand(rest))
    verb = _verb(rest)
    if isinstance(verb, FlagError):
        return (verb,)
    parsed = read_flags(rest[2:], verb.table, interspersed=verb.interspersed)
    if isinstance(parsed, FlagError):
        return (parsed,)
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
        node = _engine(words)[0]
        return replace(request, node=node) if node else request
    except BadCommand as refused:
        at = parsed.arguments[-1] if parsed.arguments else None
        return tuple(e.at(at.start, at.end) if at is not None else e for e in refused.errors)


def version_errors(verb: AnyVerb, parsed: Parsed, env: CommandEnvironment | None) -> tuple[FlagError, ...]:
    """Returns an error for each flag or command that is too new for the engine's API version.

    The messages are the same as the docker CLI's.
    """
    version = env.api_version if env is not None else ""
    if requires_newer_api(verb.since, version):
        message = (
            f"docker {verb.name} requires API version {verb.since}, but the Docker daemon API version is {version}"
        )
        return (FlagError(message),)
    errors = []
    for name in sorted(parsed.values):
        flag = verb.table[name]
        if requires_newer_api(flag.since, version):
            position = parsed.value_words[name][-1]
            message = f'"--{name}" requires API version {flag.since}, {_BUT} {version}'
            errors.append(FlagError(message, name, position.start, position.end, "omit it, or use a newer engine"))
    return tuple(errors)


def docker_words(words: tuple[Word, ...]) -> tuple[Word, ...] | FlagError:
    """Removes a leading ``sudo``, ``docker`` and ``-H ssh://NODE`` from the words of a command.

    Also expands short commands: ``docker stop`` becomes ``container stop``. Returns an error if the command has a
    global option other than ``-H ssh://NODE``, or starts with ``NAME=value``.
    """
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
        return FlagError(
            f"The prefix {name}=VALUE is not supported.",
            "",
            rest[0].start,
            rest[0].end,
            "remove it and select the engine with :ctx",
        )
    if rest and rest[0].text.rpartition("/")[2] == "docker":
        rest = _expand_shorthand(rest[1 + _engine(words)[1] :])
        if rest and rest[0].text.startswith("-"):
            return FlagError(
                f"The engine is selected with :ctx, not with {rest[0].text.partition('=')[0]}.",
                "",
                rest[0].start,
                rest[0].end,
                "remove it",
            )
    return tuple(rest)


def _expand_shorthand(words: Sequence[Word]) -> list[Word]:
    """Expands ``stop web`` to ``container stop web``."""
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
    node = value.removeprefix(_SSH)
    return (node, 1 if equals else 2) if node != value and node else ("", 0)


def _verb(words: Sequence[Word]) -> AnyVerb | FlagError:
    if not words:
        return FlagError("A command is required.", suggestion="docker service create …, network create …, swarm init …")
    noun, name = words[0], words[1].text if len(words) > 1 else ""
    verb = verb_named(noun.text, name)
    if verb is not None:
        return verb
    if noun.text not in NOUNS:
        near = get_close_matches(noun.text, NOUNS, n=1)
        message = f"docker: unknown command: docker {noun.text}"
        return FlagError(
            message,
            "",
            noun.start,
            noun.end,
            f"did you mean docker {near[0]}?" if near else f"one of {', '.join(NOUNS)}",
        )
    verbs = sorted({verb.words[1] for verb in verbs_of(noun.text).values()})
    one_of = f"one of {', '.join(verbs)}"
    if not name or name.startswith("-"):
        return FlagError(f"docker {noun.text} requires a subcommand.", "", noun.start, noun.end, one_of)
    near = get_close_matches(name, verbs, n=1)
    suggestion = f"did you mean {near[0]}?" if near else one_of
    return FlagError(
        f"docker: unknown command: docker {noun.text} {name}", "", words[1].start, words[1].end, suggestion
    )
