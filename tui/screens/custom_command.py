"""Runs a user-defined command from the config file in the terminal. The UI resumes after the command has exited and the
user has pressed Enter.
"""

from __future__ import annotations

from typing import Protocol

from backends.model import Key
from backends.util import quoting
from tui.config.custom_commands import CustomCommand
from tui.screens.protocol import PageUi
from tui.screens.yes_no import YesNo
from tui.terminal.editor import EditorError, Suspendable, run_in_terminal

#: Shell script that runs its arguments and then waits, so that their output can be read.
RUN_AND_WAIT = (
    '"$@"; code=$?; printf "\\n%s exited with code %s; press enter to return. " "$1" "$code"; read -r _; exit "$code"'
)


class TerminalUi(PageUi, Suspendable, Protocol):
    """The app's interface for suspending the UI, so that another program, such as an editor, can use the terminal."""


async def run_custom_command(ui: TerminalUi, key: Key, name: str) -> None:
    """Runs a user-defined command from the config file on the Docker object that ``key`` identifies.

    Asks for confirmation first if the command is configured with ``ask``.
    """
    action = ui.keymap.by_id(f"own.{name}")
    command = action.run if action is not None else None
    if not isinstance(command, CustomCommand):
        return
    args = command.argv(ui.cluster.snapshot, key)
    title = command.title or name
    if command.ask and not await YesNo.ask(ui, f"{title}?", (quoting.join(args),), "run"):
        ui.hint("cancelled, nothing was run")
        return
    try:
        code = await run_in_terminal(ui, "sh", "-c", RUN_AND_WAIT, "sh", *args)
    except EditorError as error:
        ui.show_message(str(error), bad=True)
        return
    ui.show_message(f"{title} exited with code {code}." if code else f"{title} finished.", bad=bool(code))
