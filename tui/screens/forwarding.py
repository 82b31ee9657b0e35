"""Starts a port forward from the UI. If the container port and local port seem swapped, offers to fix that."""

from __future__ import annotations

from typing import Protocol

from backends.model import Key, Kind
from backends.operations.port_forwards import Forwards, PortsSwapped
from backends.state.relations import node_of
from tui.screens.protocol import PageUi
from tui.screens.yes_no import YesNo


class ForwardsParts(Protocol):
    @property
    def forwards(self) -> Forwards: ...


class ForwardsUi(PageUi, Protocol):
    @property
    def parts(self) -> ForwardsParts: ...


async def forward(ui: ForwardsUi, kind: str, id: str, name: str, port: str, local: str, all_users: str) -> None:
    """Forwards a port on this machine to a port of a container. Raises ``BackendError``.

    ``local`` is the port on this machine, and ``port`` is the container's port. If the user seems to have typed them in
    the wrong order, offers to swap them. A non-empty ``all_users`` lets other users of this machine connect too.
    """
    if not await ui.prompts.reach((node_of(ui.cluster.snapshot, Key(Kind(kind), id)),), to="forward a port"):
        ui.hint("cancelled")
        return
    ui.hint(f"checking port {port} of {name}")
    try:
        opened = await ui.parts.forwards.add(
            Key(Kind(kind), id), name, int(port), int(local), all_users=bool(all_users)
        )
    except PortsSwapped as error:
        ui.hint("")
        messages = (
            f"{error} In PORT:LOCAL the container's port comes first.",
            f"Forward local port {port} to port {local} of {name} instead?",
        )
        if await YesNo.ask(ui, "Swap the ports?", messages, "swap"):
            await forward(ui, kind, id, name, local, port, all_users)
        return
    ui.subscriptions.watch_soon()
    shared = f", open to {opened.access}" if opened.users is None else ""
    ui.show_message(f"local {opened.listen_address} → port {port} of {name}{shared}")
