"""Redeploys a stack from its last Compose file, and exports a stack to a Compose file."""

from __future__ import annotations

from pathlib import Path

from backends import folders, quoting
from backends.change.stack.compile import swarm_id
from backends.change.stack.export import compose_file
from backends.change.stack.last_deploy import load_deploy
from backends.change.steps import Recorder
from backends.errors import BackendError
from tui.screens.protocol import ScreenUi


async def redeploy(screen: ScreenUi, name: str) -> None:
    """Plans the last deploy command again, or prompts for a file if the stack was not deployed from here."""
    changer = screen.change_flow.changer
    try:
        last = load_deploy(changer.environment.state, await swarm_id(Recorder(changer.engine)), name)
    except BackendError as error:
        screen.show_message(f"{error} {error.hint}".strip(), bad=True)
        return
    if last.line:
        screen.change(last.line, targets=(), typed=last.line)
    else:
        screen.edit_command(f"docker stack deploy {quoting.quote(name)} --compose-file ")
        screen.hint(f"{name} was not deployed from here: which file is it?")


async def write_compose(screen: ScreenUi, name: str, file: str) -> None:
    """Writes a stack's Compose file, with its configs as files next to it. Never overwrites."""
    path = Path(screen.change_flow.changer.environment.absolute(folders.expand(file or f"{name}.yaml")))
    try:
        written = await compose_file(Recorder(screen.change_flow.changer.engine), name)
        written.write(path)
    except BackendError as error:
        screen.show_message(f"{error} {error.hint}".strip(), bad=True)
    except FileExistsError as error:
        screen.show_message(f"{error.filename} is there already; :compose FILE writes another one.", bad=True)
    except OSError as error:
        screen.show_message(f"{error.filename or path} cannot be written: {error.strerror}.", bad=True)
    else:
        more = f"; left out: {', '.join(written.lost)}" if written.lost else ""
        screen.show_message(f"{folders.abbreviate(str(path))} is written{more}", bad=bool(more))
