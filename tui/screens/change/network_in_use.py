"""Dialog shown when a network to be removed is still in use.

It lists the objects that use the network, each with a key to disconnect it. If the engine has refused the removal, the
dialog also shows the engine's error.
"""

from __future__ import annotations

from collections.abc import Sequence

from backends.change.network.requests import NetworkRemove
from backends.change.network.users import (
    NetworkUser,
    UsageKind,
    lost_connections,
    name_of,
    network_users,
    summarize_users,
)
from backends.change.network_survey import Survey, survey
from backends.model import Key, Network, Snapshot
from backends.util.errors import BackendError
from backends.util.quoting import command_line
from backends.util.wording import plural
from tui.actions.changing import request_of
from tui.screens.change.flow import ChangeCallbacks
from tui.screens.change.protocol import ChangeDialogUi
from tui.screens.dialog import SCROLL, Button, Dialog
from tui.text.span import Line
from tui.views.details.network.blockers import blocker_rows
from tui.views.locations import Location
from tui.views.render import RenderContext


async def remove(ui: ChangeDialogUi, key: Key) -> None:
    """Starts removing a network. If the network is still in use, opens a dialog that lists its users instead."""
    snapshot = ui.ctx.snapshot
    network = snapshot.networks.get(key.id)
    if network is None:
        ui.show_message("The network no longer exists.", bad=True)
        return
    ui.hint("checking what uses it")
    try:
        result = await survey(ui.cluster, network.id)
    except BackendError as error:
        ui.show_message(error.with_hint, bad=True)
        return
    ui.hint("")
    current = result.snapshot.networks.get(key.id, network)
    blockers = [
        h
        for h in network_users(current, result.snapshot)
        if h.kind not in (UsageKind.TASK, UsageKind.BALANCER, UsageKind.STOPPED)
    ]
    if blockers:
        ui.prompts.offer(NetworkInUseDialog(ui, current, result))
        return
    request = NetworkRemove(names=(name_of(current, result.snapshot),))

    def refused(message: str, flag: str, original: str) -> None:
        ui.start_task(recheck_users(ui, current, original or message), "networks")

    ui.parts.change_flow.request(request, (key,), node=current.node_id, on=ChangeCallbacks(refused=refused))


async def recheck_users(ui: ChangeDialogUi, network: Network, original: str) -> None:
    """Reloads the objects that use a network, and lists them in a dialog.

    Called after the engine has refused to remove the network. ``original`` is the engine's error message.
    """
    try:
        result = await survey(ui.cluster, network.id)
    except BackendError as error:
        ui.show_message(f"{original} {error}".strip(), bad=True)
        return
    current = result.snapshot.networks.get(network.id)
    if current is None:
        ui.show_message(f"{network.name} has already been removed.")
        return
    ui.prompts.offer(NetworkInUseDialog(ui, current, result, original))


class NetworkInUseDialog(Dialog):
    """Dialog that lists the objects, such as containers, that prevent the removal of a network.

    The first nine have a number, which disconnects the object after confirmation; the second button does so for the
    selected one. The default button is Close.
    """

    docked = False
    width = 122
    border_color = "err"

    def __init__(self, ui: ChangeDialogUi, network: Network, result: Survey, original: str = "") -> None:
        self._ui, self._network, self._survey, self._original = ui, network, result, original
        self._holders = network_users(network, result.snapshot)
        self._detachable = [holder for holder in self._holders if holder.line]
        self._row = 0

    @property
    def _snapshot(self) -> Snapshot:
        return self._survey.snapshot

    def title(self) -> str:
        return f"Remove {self._network.name}"

    def note(self) -> str:
        if not self._original:
            return "nothing was sent"
        return "refused by the swarm" if self._network.is_swarm else "refused by the engine"

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        network = self._network
        numbers = {id(holder): number for number, holder in enumerate(self._detachable[:9], 1)}
        selected = self._detachable[self._row] if self._detachable else None
        return blocker_rows(
            self._holders,
            numbers,
            selected,
            cells,
            message=_in_use_message(self._holders),
            missing=self._survey.missing if network.is_swarm else (),
            lost=lost_connections(network, self._snapshot),
            tried=command_line("docker network rm", network.name),
            engine_error=self._original,
            room=self.room,
        )

    def buttons(self) -> Sequence[Button]:
        buttons = [Button("Close", "cancel")]
        if self._detachable:
            buttons.append(Button(_verb(self._detachable[self._row]), "go"))
        return buttons

    def keys(self) -> Sequence[tuple[str, str]]:
        pairs = [("↓↑", "select")] if len(self._detachable) > 1 else []
        pairs += [("o", "go to")] if self._detachable else []
        return (*pairs, ("N", "new network"), ("pgdn", SCROLL[1]))

    def press(self, key: str, character: str | None) -> bool:
        if key in ("down", "up", "j", "k") and self._detachable:
            self._row = (self._row + (1 if key in ("down", "j") else -1)) % len(self._detachable)
        elif character and character.isdecimal() and 0 < int(character) <= len(self._detachable):
            self._row = int(character) - 1
            self._detach(self._detachable[self._row])
        elif key == "o" and self._detachable:
            self._go(self._detachable[self._row])
        elif key == "N":
            self._ui.close_dialog(self)
            self._ui.go(Location("form", argument="network-create"))
        else:
            return False
        return True

    def on_button(self, act: str) -> None:
        if act == "go" and self._detachable:
            self._detach(self._detachable[self._row])
        else:
            self._ui.close_dialog(self)

    def _go(self, holder: NetworkUser) -> None:
        self._ui.close_dialog(self)
        if holder.key is not None:
            self._ui.go(Location(f"{holder.key.kind.value}s", cursor=holder.key))
        else:
            self._ui.go(Location("endpoints", (self._network.key,)))

    def _detach(self, holder: NetworkUser) -> None:
        ui, network = self._ui, self._network
        ui.close_dialog(self)
        request = request_of(holder.line, ui.cluster.engine.api_version)
        if isinstance(request, tuple):
            ui.show_message(request[0].message, bad=True)
            return

        def done(_: object) -> None:
            left = (
                len([h for h in self._holders if h.kind in (UsageKind.SERVICE, UsageKind.CONTAINER, UsageKind.STALE)])
                - 1
            )
            more = (
                f"{network.name} is still used by {plural(left, 'service or container', 'services or containers')}"
                if left > 0
                else f"{network.name} can be removed"
            )
            ui.hint(more)

        targets = (network.key, *((holder.key,) if holder.key is not None else ()))
        ui.parts.change_flow.request(request, targets, node=holder.node_id, on=ChangeCallbacks(done=done))


def _verb(holder: NetworkUser) -> str:
    if holder.kind is UsageKind.SERVICE:
        return f"Detach from {holder.name}"
    return f"Disconnect {holder.name}"


def _in_use_message(held: Sequence[NetworkUser]) -> str:
    return f"The network is in use by {summarize_users(held)}. Nothing was removed."
