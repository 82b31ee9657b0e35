"""Repeats a stack's last deploy, and exports a stack to a Compose file."""

from __future__ import annotations

import contextlib
import shlex
from collections.abc import Sequence
from pathlib import Path

from backends.change.cli.flags import OptionSet
from backends.change.deploy.requests import ComposeDeploy
from backends.change.line import parse_words
from backends.change.request import render
from backends.change.stack.compile import swarm_id
from backends.change.stack.export import compose_file
from backends.change.stack.last_deploy import load_deploy
from backends.change.stack.requests import StackDeploy
from backends.change.stack.revisions import Revision, read_revisions
from backends.change.steps import Recorder
from backends.util import folders
from backends.util.errors import BackendError
from tui.forms.registry import form_location
from tui.screens.change.protocol import ChangeUi


async def redeploy(ui: ChangeUi, name: str) -> None:
    """Repeats the last deploy of the stack ``name``, first showing what it will change.

    If it was not deployed from this machine, opens the deploy form.
    """
    changer = ui.parts.change_flow.changer
    try:
        last = load_deploy(changer.environment.state, await swarm_id(Recorder(changer.engine)), name)
        revisions = () if last.line else await read_revisions(changer.engine, name)
    except BackendError as error:
        ui.show_message(error.with_hint, bad=True)
        return
    if last.line:
        ui.change(last.line, targets=(), typed=last.line)
    else:
        number, options = _recorded_options(revisions)
        ui.go(form_location("stack-deploy", line=render(ComposeDeploy(name=name, options=options))))
        ui.hint(
            f"filled in from revision {number}; check the paths" if number else f"no Compose file recorded for {name}"
        )


def _recorded_options(revisions: Sequence[Revision]) -> tuple[int, OptionSet]:
    """Returns the revision number and the flags of a stack's most recent deploy command.

    ``revisions`` holds the stack's revisions, oldest first. Returns 0 and no flags if none of them came from a deploy.
    """
    for revision in reversed(revisions):
        with contextlib.suppress(ValueError):
            # The command was read from the swarm, not typed by this user, so its variables are not expanded.
            words = shlex.split(revision.data.command)
            if len(words) > 1 and isinstance(request := parse_words(words), StackDeploy):
                values = {
                    flag: texts for flag, texts in request.to_repeat().options.items if flag in ComposeDeploy.flags
                }
                if request.is_docker:
                    values["compose-file"] = tuple(request.list_values("compose-file"))
                return revision.number, OptionSet.of(ComposeDeploy.flags, values)
    return 0, OptionSet()


async def write_compose(ui: ChangeUi, name: str, file: str) -> None:
    """Writes a stack's Compose file, and its configs as separate files next to it. Never overwrites a file."""
    path = Path(ui.parts.change_flow.changer.environment.absolute(folders.expand(file or f"{name}.yaml")))
    try:
        written = await compose_file(Recorder(ui.parts.change_flow.changer.engine), name)
        written.write(path)
    except BackendError as error:
        ui.show_message(error.with_hint, bad=True)
    except FileExistsError as error:
        ui.show_message(f"{error} with :compose FILE.", bad=True)
    except OSError as error:
        ui.show_message(f"Cannot write {error.filename or path}: {error.strerror}.", bad=True)
    else:
        more = f"; omitted: {', '.join(written.not_exported)}" if written.not_exported else ""
        ui.show_message(f"wrote {folders.abbreviate(str(path))}{more}", bad=bool(more))
