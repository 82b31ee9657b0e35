"""Starts a port forward from the UI. If the container port and local port seem swapped, offers to fix that."""

from __future__ import annotations

from backends.forwards import PortsSwapped
from backends.model import Key, Kind
from tui.screens.protocol import ScreenUi
from tui.screens.yes_no import YesNo


async def forward(screen: ScreenUi, kind: str, id: str, name: str, port: str, local: str, all_users: str) -> None:
    """Forwards port ``local`` on this machine to a container's ``port``. Raises ``BackendError``.

    If the user seems to have typed the two ports in the wrong order, offers to swap them.
    """
    screen.hint(f"checking port {port} of {name}")
    try:
        opened = await screen.forwards.add(Key(Kind(kind), id), name, int(port), int(local), all_users=bool(all_users))
    except PortsSwapped as error:
        screen.hint("")
        messages = (
            f"{error} In PORT:LOCAL the container's port comes first.",
            f"Forward local port {port} to port {local} of {name} instead?",
        )
        if await YesNo.ask(screen, "Swap the ports?", messages, "swap"):
            await forward(screen, kind, id, name, local, port, all_users)
        return
    shared = f", open to {opened.access}" if opened.users is None else ""
    screen.show_message(f"local {opened.listen_address} → port {port} of {name}{shared}")
