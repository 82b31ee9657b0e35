"""Repeats a stack's last ``docker stack deploy``, and exports a stack to a Compose file."""

from __future__ import annotations

from pathlib import Path

from backends import folders, quoting
from backends.change.stack.compile import swarm_id
from backends.change.stack.export import compose_file
from backends.change.stack.last_deploy import load_deploy
from backends.change.steps import Recorder
from backends.errors import BackendError
from tui.screens.change.protocol import ChangeUi


async def redeploy(ui: ChangeUi, name: str) -> None:
    """Repeats the last ``docker stack deploy`` of the stack ``name``, first showing what it will change.

    If no earlier deploy is recorded, asks the user for a Compose file.
    """
    changer = ui.change_flow.changer
    try:
        last = load_deploy(changer.environment.state, await swarm_id(Recorder(changer.engine)), name)
    except BackendError as error:
        ui.show_message(f"{error} {error.hint}".strip(), bad=True)
        return
    if last.line:
        ui.change(last.line, targets=(), typed=last.line)
    else:
        ui.edit_command(f"docker stack deploy {quoting.quote(name)} --compose-file ")
        ui.hint(f"no compose file is known for {name}; enter its path")


async def write_compose(ui: ChangeUi, name: str, file: str) -> None:
    """Writes a stack's Compose file, and its configs as separate files next to it. Never overwrites a file."""
    path = Path(ui.change_flow.changer.environment.absolute(folders.expand(file or f"{name}.yaml")))
    try:
        written = await compose_file(Recorder(ui.change_flow.changer.engine), name)
        written.write(path)
    except BackendError as error:
        ui.show_message(f"{error} {error.hint}".strip(), bad=True)
    except FileExistsError as error:
        ui.show_message(f"{error.filename} already exists; choose another file with :compose FILE.", bad=True)
    except OSError as error:
        ui.show_message(f"Cannot write {error.filename or path}: {error.strerror}.", bad=True)
    else:
        more = f"; omitted: {', '.join(written.not_exported)}" if written.not_exported else ""
        ui.show_message(f"wrote {folders.abbreviate(str(path))}{more}", bad=bool(more))
