"""Parses the arguments of a subcommand as the docker CLI would, which argparse cannot."""

from __future__ import annotations

import re

from tui.config.option_types import Option
from tui.config.options import SHARED, UI_ONLY, StartOptions, UsageError, check, parse_option, store
from tui.headless.commands import COMMANDS
from tui.headless.commands.spec import Subcommand


def parse(options: StartOptions) -> Subcommand:
    """Raises ``UsageError``. Global options among the arguments are stored in ``options``."""
    for name in UI_ONLY:
        if getattr(options, name):
            raise UsageError(f"--{name.replace('_', '-')} applies to the interactive UI, not to {options.command}")
    args, rest = COMMANDS[options.command](), list(options.args)
    own = {name: option for option in args.options() for name in (option.name, option.short)}
    while rest:
        word = rest.pop(0)
        name, equals, value = word.partition("=")
        if word in ("-", "--") or not word.startswith("-"):
            args.take(word, rest)
        elif word[:2] in own:
            _short_options(args, own, word, rest)
        elif name in own:
            _set(args, own[name], value if equals else None, rest)
        else:
            parse_option(options, word, rest, SHARED)
    check(options)
    if not options.help and not options.version:
        args.finish()
    return args


def _short_options(args: Subcommand, own: dict[str, Option], word: str, rest: list[str]) -> None:
    """Parses combined short options (``-it``, ``-uroot``, ``-itu root``). Only the last may take a value."""
    for at, letter in enumerate(word[1:], 2):
        option = own.get(f"-{letter}")
        if option is None:
            raise UsageError(f"unknown option -{letter} in {word}; see dnet-tui {args.name} --help")
        if option.placeholder:
            _set(args, option, word[at:].removeprefix("=") or None, rest)
            return
        store(args, option, None)


def _set(args: Subcommand, option: Option, value: str | None, rest: list[str]) -> None:
    if value is None and option.placeholder and rest and rest[0] != "--":
        value = rest.pop(0)
    store(args, option, value)


def since(text: str, now: float, option: str = "--since") -> float:
    """Converts the value of ``--since`` or ``--until``, such as ``10m`` or ``03:00``, to a Unix timestamp.

    A plain number of up to 8 digits means that many seconds ago. Raises ``UsageError`` if the text is not a time.
    """
    from backends.util.time_input import parse_time

    try:
        return parse_time(f"{text}s" if re.fullmatch(r"\d{1,8}", text) else text, now)
    except ValueError as error:
        raise UsageError(f"{option} {error}") from None
