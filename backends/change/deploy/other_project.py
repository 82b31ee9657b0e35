"""Notices when two Compose projects get the same stack name from their directories."""

from __future__ import annotations

import os
import shlex
from collections.abc import Iterator
from contextlib import suppress
from itertools import pairwise

from backends.change.compose.project import LoadedProject
from backends.change.stack.revisions import StackState


def other_project_warnings(project: LoadedProject, state: StackState) -> Iterator[str]:
    """Yields a warning if a stack is named after the project's directory, but was last deployed from another."""
    if not project.is_named_after_folder or not state.services:
        return
    file = next(filter(None, (_first_file(each.data.command) for each in reversed(state.revisions))), "")
    folder = os.path.dirname(file)
    if os.path.isabs(folder) and os.path.realpath(folder) != os.path.realpath(project.folder):
        yield (
            f"The stack {state.name} was last deployed from {folder}, not from {project.folder}. "
            "If that is another project, this deploy replaces its services of the same names. "
            "Stacks are named after their directory: set name: in the Compose file to choose the stack."
        )


def _first_file(command: str) -> str:
    """Returns the first Compose file in a revision's command line; empty if the command is not a deploy."""
    with suppress(ValueError):
        return next((value for flag, value in pairwise(shlex.split(command)) if flag in ("-c", "--compose-file")), "")
    return ""
