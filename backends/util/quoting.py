"""Turns argument lists into shell commands. Every command that is shown or copied is quoted here."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable
from typing import LiteralString

#: Control characters that a terminal interprets even inside quotes. For example, a pasted ``^U`` erases the line.
_CONTROL = re.compile(r"[\x01-\x09\x0b-\x1f\x7f-\x9f]")
#: Characters to escape within ``$'…'``. An argument cannot contain NUL, and an escaped NUL would silently truncate it.
#: NUL is therefore left unescaped, which makes the command fail instead.
_ESCAPED = re.compile(r"[\x01-\x1f\x7f-\x9f'\\]")


def quote(argument: str) -> str:
    """Quotes one argument for a shell command line. Uses Bash's ``$'…'`` form if it has control characters."""
    if not _CONTROL.search(argument):
        return shlex.quote(argument)
    return f"$'{_ESCAPED.sub(_escape, argument)}'"


def quote_path(path: str) -> str:
    """Quotes a path, except for a leading ``~/``, which the shell has to expand."""
    return f"~/{quote(path[2:])}" if path.startswith("~/") else quote(path)


def join(arguments: Iterable[str]) -> str:
    return " ".join(map(quote, arguments))


def command_line(start: LiteralString, *arguments: str | int) -> str:
    """Appends quoted arguments to fixed text: ``command_line("docker service logs", name)``."""
    return " ".join((start, *(quote(str(argument)) for argument in arguments)))


def shell_for(command: str) -> str:
    """Returns ``bash`` if ``command`` uses ``$'…'`` quoting, which dash does not support. Otherwise returns ``sh``."""
    return "bash" if "$'" in command else "sh"


def over_ssh(arguments: Iterable[str], command: str) -> str:
    """Returns the command line ``ssh ARGUMENTS COMMAND``.

    ``command`` must already be shell-quoted. It is quoted again, because both the local and the remote shell parse it.
    """
    if "'" in command:
        # Double quotes are easier to read than escaped single quotes, but a shell expands some characters inside them.
        is_literal = command.isascii() and command.isprintable() and not set(command) & set('"$`\\!')
        command = f'"{command}"' if is_literal else quote(command)
    return f"{command_line('ssh', *arguments)} {command}"


def _escape(match: re.Match[str]) -> str:
    code = ord(match[0])
    return f"\\x{code:02x}" if code < 0x80 else f"\\u{code:04x}"
