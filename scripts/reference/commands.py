"""The usage, options and exit codes of every subcommand."""

from __future__ import annotations

import re
import textwrap
from collections.abc import Iterator

from scripts.reference import table
from tui.config.option_types import Option
from tui.config.options import OPTIONS, SHARED
from tui.headless.commands import COMMANDS, GROUPS
from tui.headless.commands.lists import ListCommand
from tui.headless.commands.spec import Subcommand, SwarmCommand
from tui.headless.commands.stacks import StackCommand
from tui.headless.help import spelling


def page() -> str:
    return "\n\n".join(filter(None, _parts())) + "\n"


def _parts() -> Iterator[str]:
    users: dict[tuple[str, str], list[str]] = {}
    for name, command in COMMANDS.items():
        for option in command.options():
            users.setdefault(_row(option), []).append(name)
    shared = {row: names for row, names in users.items() if len(names) > 1}
    yield "# Commands"
    yield "[Scripting](../headless.md) has examples. Read-only mode refuses the changes of commands marked †."
    yield f"The *stack changes* are {', '.join(_family(StackCommand))}."
    yield "## Global options"
    ui_only = ", ".join(f"`{option.name}`" for option in OPTIONS if option not in SHARED)
    yield f"They go before or after the command. Only for the UI: {ui_only}."
    yield table(("Option", "Effect"), (_row(option) for option in OPTIONS if option.help))
    yield "## Shared options"
    yield table(("Option", "Effect", "Commands"), ((*row, _users(names)) for row, names in shared.items()))
    yield "## Exit codes"
    yield (
        f"Unless a command lists its own: {_codes(SwarmCommand)}. A usage error gives **2**, SIGINT **130**, a closed "
        "pipe **141**, SIGTERM **143**. The UI gives 1 for an unreadable `--replay` file, and 2 for an invalid `--at` "
        "or `--replay` with an engine option."
    )
    for group, commands in GROUPS.items():
        yield f"## {group}"
        yield table(("Command", "Purpose"), ((_usage(command), _text(command.summary)) for command in commands))
        for command in commands:
            own = [row for row in map(_row, command.options()) if row not in shared]
            alike = [name for name, other in COMMANDS.items() if other.exit_codes is command.exit_codes]
            # An example goes on in the lines that are indented further.
            blocks = re.split(r"\n(?! {3})", command.notes) if command.notes else []
            details = [textwrap.indent(block, "  ") if block[0] == " " else _text(block) for block in blocks]
            details += [table(("Option", "Effect"), own)] if own else []
            if command.name == alike[0] and command.exit_codes is not SwarmCommand.exit_codes:
                details.append(f"Exit codes{f', also of {_users(alike[1:])}' if alike[1:] else ''}: {_codes(command)}.")
            if details:
                yield from (f"### {command.name}", *details)


def _usage(command: type[Subcommand]) -> str:
    return ", ".join(f"`{f'{command.name} {form}'.strip()}`" for form in command.usage or ("",)) + "†" * command.changes


def _row(option: Option) -> tuple[str, str]:
    return f"`{spelling(option)}`", _text(option.help)


def _text(text: str) -> str:
    return re.sub(r"(?<![\w`-])--?[a-z][a-z-]*", r"`\g<0>`", text)


def _codes(command: type[Subcommand]) -> str:
    return "; ".join(f"**{code}** {_text(text)}" for code, text in sorted(command.exit_codes.items()))


def _family(base: type[Subcommand]) -> list[str]:
    return [name for name, command in COMMANDS.items() if issubclass(command, base)]


def _users(names: list[str]) -> str:
    """Names the commands, or those that are left out if that is shorter."""
    if len(names) > len(COMMANDS) / 2:
        return f"all but {_users([name for name in COMMANDS if name not in names])}"
    for label, base in (("lists", ListCommand), ("stack changes", StackCommand)):
        family = set(_family(base))
        if family <= set(names):
            names = [label, *(name for name in names if name not in family)]
    return ", ".join(names)
