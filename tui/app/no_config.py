"""Warns the user if dnet-tui runs in a container that lacks their configuration file.

Safeguards set in that file, such as read-only mode, do not apply then. The warning appears before the first command
that modifies the cluster.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from backends import own_container
from tui.screens.yes_no import YesNo

if TYPE_CHECKING:
    from tui.app.workspace import Workspace


async def confirm(workspace: Workspace, proceed: Callable[[], object]) -> None:
    """Warns that the user's configuration file is not mounted, and asks whether to make changes anyway.

    This happens when dnet-tui runs in a container. Without the file, dnet-tui cannot know which docker contexts the
    user has marked as read-only or as production. If the user confirms, calls ``proceed`` and does not ask again.
    """
    messages = (own_container.NO_GUARDS, own_container.CONFIG_HINT)
    if await YesNo.ask(workspace, "Make changes without safeguards?", messages, "continue"):
        workspace.screen.config_missing = False
        proceed()
    else:
        workspace.hint("cancelled, nothing was changed")
