"""The texts of ``--help``, and the parts that the manual page and the reference share with it."""

from __future__ import annotations

from backends.util import folders
from tui.config.option_types import Option
from tui.config.options import OPTIONS, SHARED
from tui.headless.commands import GROUPS
from tui.headless.commands.spec import Subcommand

PURPOSE = "the cockpit for Docker Swarm and Docker networks in a terminal"
NOTES = (
    "Engine selection, in order of priority: --host, --context, DOCKER_HOST (with DOCKER_TLS_VERIFY "
    "and DOCKER_CERT_PATH), the current docker context, the default socket.\n"
    "In the UI: ? lists all keys, : enters a command, ctrl+q quits."
)
_WIDTH = 79


def main_help() -> str:
    path = folders.abbreviate(folders.config_file())
    if not (path.isascii() and path.isprintable()):  # the import is slow, and rarely needed
        from tui.text.clean import clean

        path = clean(path)
    return _sections(
        f"dnet-tui  {PURPOSE}",
        "usage: dnet-tui [options]\n       dnet-tui [options] COMMAND ...    no UI, for scripts; see COMMAND --help",
        _option_rows(OPTIONS),
        *(
            "\n".join(
                [
                    f"{group}:",
                    *(_row(command.name + " *" * command.changes, command.summary, 19) for command in commands),
                ]
            )
            for group, commands in GROUPS.items()
        ),
        "* can make changes, which --readonly refuses",
        _wrap(f"{NOTES}\nConfiguration: {path}\ndnet-tui config --sample prints a sample."),
    )


def command_help(command: type[Subcommand]) -> str:
    own = command.options()
    return _sections(
        "usage: " + "\n       ".join(usages(command)),
        sentence(command.summary),
        _option_rows(own),
        f"global options:\n{_option_rows(SHARED, taken=tuple(option.short for option in own))}",
        _wrap(notes(command)),
    )


def usages(command: type[Subcommand]) -> list[str]:
    return [f"dnet-tui {command.name} [options] {form}".rstrip() for form in command.usage or ("",)]


def sentence(text: str) -> str:
    return f"{text[0].upper()}{text[1:]}."


def spelling(option: Option) -> str:
    return f"{option.short and f'{option.short}, '}{option.name} {option.placeholder}".rstrip()


def notes(command: type[Subcommand]) -> str:
    codes = (f"  {code:<4}{text}" for code, text in sorted(({2: "usage"} | command.exit_codes).items()))
    return "\n".join((*command.notes.splitlines(), "Exit codes:", *codes))


def _sections(*texts: str) -> str:
    return "\n\n".join(filter(None, texts)) + "\n"


def _option_rows(options: tuple[Option, ...], taken: tuple[str, ...] = ()) -> str:
    """``taken`` has the short names that mean something else here."""
    return "\n".join(
        _row(
            f"    {option.name} {option.placeholder}".rstrip() if option.short in ("", *taken) else spelling(option),
            option.help,
            26,
        )
        for option in options
        if option.help
    )


def _row(name: str, text: str, column: int) -> str:
    head = f"  {name}"
    return (head.ljust(column) if len(head) < column else f"{head}\n{'':{column}}") + _wrap(text, column)


def _wrap(text: str, indent: int = 0) -> str:
    """Breaks lines at spaces, without the slow imports of ``textwrap``."""
    lines, width = [], _WIDTH - indent
    for line in text.splitlines():
        while len(line) > width and (end := line.rfind(" ", 0, width + 1)) > 0:
            lines.append(line[:end])
            line = line[end + 1 :]
        lines.append(line)
    return f"\n{'':{indent}}".join(lines)
