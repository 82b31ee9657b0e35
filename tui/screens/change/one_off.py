"""Previews, confirms and starts a temporary copy of a service, in which the user can run a command."""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from dataclasses import replace

from backends.change.run.journal import ChangeStatus
from backends.change.run.one_off import OneOff, plan_one_off
from backends.model import Key
from backends.model.api import ExecRequest
from tui.screens.change.plan_dialog import PlanDialog
from tui.screens.change.protocol import ChangeUi
from tui.views.details.objects import is_connected


async def start_one_off(
    ui: ChangeUi, service: Key, request: ExecRequest, on_answer: Callable[[], None]
) -> OneOff | None:
    """Asks the user for confirmation, then starts a temporary copy of a service for running a command.

    ``request`` describes the command. ``on_answer`` is called when the confirmation dialog closes. Returns ``None`` if
    the user declines.

    The caller must run the command in the returned copy, and remove the copy afterwards. If this function raises
    ``BackendError`` or is cancelled, there is nothing to remove.
    """

    def hint(text: str) -> None:
        ui.hint(f"{text}; esc cancels")

    changer = ui.parts.change_flow.changer
    hint("preparing a temporary copy")
    copy = await plan_one_off(changer, service.id, request)
    ui.hint("")
    production = ui.session.mark == "production"
    prepared = replace(copy.prepared, pinned=None)
    accepted = await ui.prompts.confirmed(lambda answer: PlanDialog(ui, prepared, production, answer))
    on_answer()
    if accepted and not is_connected(ui.cluster.snapshot, copy.node_id):
        # Connect before creating the copy, so that nothing needs removing if the user declines the relay service.
        hint(f"connecting to {ui.cluster.snapshot.node_name(copy.node_id)}")
        accepted = await ui.prompts.reach((copy.node_id,), to="run the temporary copy")
    if not accepted:
        with contextlib.suppress(OSError):  # nothing was sent
            changer.record_unsent(copy.prepared, ChangeStatus.CANCELLED)
        return None
    await ui.cluster.engine_at(copy.node_id)
    await copy.start(request, hint)
    return copy
