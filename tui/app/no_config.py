"""Warns the user if dnet-tui runs in a container that lacks their configuration file.

Safeguards set in that file, such as read-only mode, do not apply then. The warning appears before the first command
that modifies the cluster.
"""

from __future__ import annotations

from collections.abc import Callable

from backends import own_container
from tui.screens.protocol import ScreenUi
from tui.screens.yes_no import YesNo


async def confirm(screen: ScreenUi, proceed: Callable[[], object]) -> None:
    """Warns that the user's configuration file is not mounted, and asks whether to make changes anyway.

    This happens when dnet-tui runs in a container. Without the file, dnet-tui cannot know which docker contexts the
    user has marked as read-only or as production. If the user confirms, calls ``proceed`` and does not ask again.
    """
    messages = (own_container.NO_GUARDS, own_container.CONFIG_HINT)
    if await YesNo.ask(screen, "Make changes without safeguards?", messages, "continue"):
        screen.config_missing = False
        proceed()
    else:
        screen.hint("cancelled, nothing was changed")
