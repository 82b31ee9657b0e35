"""Generates ``--help`` text from a command's flags."""

from __future__ import annotations

from collections.abc import Sequence

from backends.change.cli.environment import requires_newer_api
from backends.change.cli.flags import Flag
from backends.change.cli.words import words_from_argv
from backends.change.line import typed_command
from backends.change.verbs import AnyVerb

#: The API version of Docker 20.10. The help mentions a flag's API version only if the flag needs a newer one.
_COMMON = "1.41"


def help_target(words: Sequence[str]) -> AnyVerb | None:
    """Returns the docker subcommand in a command line such as ``docker service ls --help``.

    Returns ``None`` if the command line does not ask for help.
    """
    command = typed_command(words_from_argv(words))
    if command is None:
        return None
    verb, rest = command
    for word in rest:
        if word.text == "--help":
            return verb
        if word.text == "--" or (not verb.request.interspersed and not word.text.startswith("-")):
            return None
    return None


def usage_lines(verb: AnyVerb) -> tuple[str, ...]:
    """Returns the lines of a docker subcommand's ``--help`` text: the usage line, then one line per flag."""
    flags = sorted(verb.table.values(), key=lambda flag: flag.name)
    signatures = [_signature(flag) for flag in flags]
    width = max(map(len, signatures), default=0)
    listed = [f"  {left:<{width}}  {_help(flag)}" for left, flag in zip(signatures, flags, strict=True)]
    return (f"Usage: {verb.usage}", *(("", "Options:", *listed) if listed else ()))


def _signature(flag: Flag) -> str:
    letter = f"-{flag.short}, " if flag.short else "    "
    return f"{letter}--{flag.name}" + ("" if flag.is_bool else f" {flag.type.name}")


def _help(flag: Flag) -> str:
    facts = [f"one of {', '.join(flag.choices)}"] if flag.choices else []
    facts += [f"default {flag.default}"] if flag.default else []
    since = flag.real_since or flag.since
    facts += [f"API {since}"] if requires_newer_api(since, _COMMON) else []
    return f"{flag.help} ({'; '.join(facts)})" if facts else flag.help
