"""``:login``: runs ``docker login``, which stores the credentials that pulls and deploys use."""

from __future__ import annotations

import shutil

from backends.nodes.transport.base import local_socket
from backends.util.errors import BackendError
from tui.screens.custom_command import RUN_AND_WAIT, TerminalUi
from tui.terminal.editor import EditorError, run_in_terminal


async def login(ui: TerminalUi, registry: str) -> None:
    """Runs ``docker login`` in the terminal, against the current engine."""
    if shutil.which("docker") is None:
        ui.show_message("Logging in requires the docker CLI, which is not installed on this machine.", bad=True)
        return
    try:
        async with local_socket(ui.cluster.engine.link) as socket:
            args = ["docker", "-H", f"unix://{socket}", "login", *([registry] if registry else [])]
            code = await run_in_terminal(ui, "sh", "-c", RUN_AND_WAIT, "sh", *args)
    except (EditorError, BackendError) as error:
        ui.show_message(str(error), bad=True)
        return
    name = registry or "Docker Hub"
    ui.show_message(f"Login to {name} failed." if code else f"logged in to {name}", bad=bool(code))
