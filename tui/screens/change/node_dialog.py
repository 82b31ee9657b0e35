"""Dialogs for changing a node's availability or role, and for removing a node that is still up."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Protocol

from backends.change.maintenance.returning import has_leftovers
from backends.change.predict.quorum import is_manager
from backends.change.run.outcome import Outcome, OutcomeState
from backends.change.swarm.requests import SwarmLeave
from backends.model import Key, Node
from backends.state.waiting import wait_until
from backends.util import quoting
from backends.util.quoting import command_line
from backends.util.wording import listing
from tui.actions.changing import LinePreview, name_in_line, preview_line, removal_lines
from tui.screens.change.flow import ChangeCallbacks
from tui.screens.change.maintenance import MaintainPrompt
from tui.screens.change.protocol import ChangeDialogUi
from tui.screens.change.waiting import WaitingUi
from tui.screens.dialog import Button, Dialog
from tui.text.fit import wrap
from tui.text.span import BLANK, Line, line
from tui.views.details.objects import name_of
from tui.views.details.sheet import hanging_rows
from tui.views.render import RenderContext

#: Seconds to wait for the managers to notice that a node has left.
LEAVE_TIMEOUT = 60.0


class _NodeUi(ChangeDialogUi, WaitingUi, Protocol): ...


@dataclass(frozen=True, slots=True)
class NodeChange:
    """One choice in the node dialog, such as Drain or Promote, with the docker commands that carry it out."""

    label: str
    lines: tuple[str, ...]
    """Equivalent Docker commands."""
    description: str = ""
    """Description of the option; if empty, a preview of ``lines`` is shown instead."""
    run: Callable[[], None] | None = None
    """If set, choosing this option calls this function instead of running the docker commands in ``lines``."""
    preselected: bool = False


class NodeDialog(Dialog):
    """Dialog that offers changes to nodes, such as drain or promote. Selecting a change shows its effects."""

    status = "not applied yet"
    docked, fills_screen = False, True
    confirm_act = "choose"

    def __init__(self, ui: ChangeDialogUi, keys: Sequence[Key], title: str, options: Sequence[NodeChange]) -> None:
        """Creates a dialog that offers ``options``, such as drain or promote, for the nodes in ``keys``.

        The options are never refreshed, so that they cannot change just as the user presses Enter.
        """
        self._ui, self._keys, self._title, self._options = ui, tuple(keys), title, options
        self._row = next((number for number, option in enumerate(options) if option.preselected), 0)

    def title(self) -> str:
        return self._title

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        out: list[Line] = [BLANK]
        for number, option in enumerate(self._options):
            selected = number == self._row
            out.append(line(("▌ " if selected else "  ", "accent"), (option.label, "strong bold" if selected else "")))
        if self._options:
            option = self._options[self._row]
            previews = (
                [LinePreview(option.description)]
                if option.description
                else [preview_line(command, ctx.snapshot) for command in option.lines]
            )
            preview = next(
                (part for part in previews if part.invalid), LinePreview(" ".join(part.text for part in previews))
            )
            out += [
                BLANK,
                *(((text, "err" if preview.invalid else ""),) for text in wrap(preview.text, cells)),
            ]
            out += [BLANK, *hanging_rows(("command   ", "muted"), " && ".join(option.lines), cells)]
            out += [BLANK, (("If tasks would stop or a role changes, you confirm the plan first.", "muted"),)]
        return out

    def buttons(self) -> Sequence[Button]:
        return (
            Button(self._options[self._row].label if self._options else "Close", "choose", self.first_key),
            Button("Cancel", "cancel"),
        )

    def keys(self) -> Sequence[tuple[str, str]]:
        return (("↓↑", "move"),)

    def press(self, key: str, character: str | None) -> bool:
        if key in ("down", "j", "up", "k") and self._options:
            self._row = (self._row + (1 if key in ("down", "j") else -1)) % len(self._options)
            return True
        return False

    def on_button(self, act: str) -> None:
        self._ui.close_dialog(self)
        if act == "choose" and self._options:
            option = self._options[self._row]
            if option.run is not None:
                option.run()
            else:
                self._ui.change(*option.lines, targets=self._keys)

    def is_relevant(self, ctx: RenderContext) -> bool:
        return all(key.id in ctx.snapshot.nodes for key in self._keys)


def availability_dialog(ui: _NodeUi, keys: Sequence[Key]) -> NodeDialog:
    """Builds the dialog that offers to drain, pause, activate, promote or demote the given nodes.

    Options that would change no node are omitted.
    """
    snapshot = ui.ctx.snapshot
    nodes = [snapshot.nodes[key.id] for key in keys if key.id in snapshot.nodes]
    names = {node.id: name_in_line(snapshot, node.key) for node in nodes}
    options, only = [], nodes[0] if len(nodes) == 1 else None
    if only is not None and only.availability != "drain" and only.state == "ready":
        options.append(NodeChange("Drain without an outage", (command_line("dnet-tui drain", names[only.id]),)))
    for label, value in (("Drain", "drain"), ("Pause", "pause"), ("Activate", "active")):
        others = [names[node.id] for node in nodes if node.availability != value]
        lines = tuple(command_line("docker node update --availability", value, name) for name in others)
        if value == "active" and only is not None and has_leftovers(only, snapshot):
            lines = (command_line("dnet-tui activate", names[only.id]),)
        if lines:
            options.append(NodeChange(label, lines, preselected=value == "active"))
    managers = [names[node.id] for node in nodes if node.role == "manager"]
    workers = [names[node.id] for node in nodes if node.role != "manager"]
    if managers:
        options.append(NodeChange("Demote to worker", (quoting.join(["docker", "node", "demote", *managers]),)))
    if workers:
        options.append(NodeChange("Promote to manager", (quoting.join(["docker", "node", "promote", *workers]),)))
    for label, chosen in (("Patch and reboot", keys), ("Patch and reboot all nodes", ())):
        command = command_line("dnet-tui maintain", *(names.values() if chosen else ["--all"]))
        at = 0 if chosen[1:] else len(options)  # several nodes are safely emptied only in turn
        options.insert(at, NodeChange(label, (command,), run=partial(_ask_for_command, ui, chosen)))
    return NodeDialog(
        ui, keys, f"Availability and role of {listing([name_of(snapshot, key) for key in keys])}", options
    )


def _ask_for_command(ui: WaitingUi, keys: Sequence[Key]) -> None:
    ui.open_dialog(MaintainPrompt(ui, keys))


def removal_dialog(ui: ChangeDialogUi, node: Node) -> NodeDialog:
    """Builds the dialog for removing a node that is still up: make it leave the swarm first, or force-remove it."""
    name, options = name_in_line(ui.ctx.snapshot, node.key), []
    if is_manager(node):
        description = "A manager has to be demoted to a worker before it can be removed."
        options.append(NodeChange("Demote it first", (command_line("docker node demote", name),), description))
    else:
        if ui.cluster.nodes is not None and node.id != ui.ctx.snapshot.node_id:
            description = (
                f"Runs docker swarm leave on {node.name}, then removes the node once the managers report it down."
            )
            lines = (f"docker swarm leave (on {node.name})", command_line("docker node rm", name))
            options.append(
                NodeChange("Make it leave, then remove the node", lines, description, lambda: _leave(ui, node))
            )
        if node.availability != "drain":
            options.append(
                NodeChange("Drain it first", (command_line("docker node update --availability drain", name),))
            )
        description = (
            "Removes the node while it is up: its tasks are rescheduled, but the old containers keep running until "
            "its engine leaves the swarm. Use this for machines that are no longer reachable."
        )
        options.append(NodeChange("Force-remove it", (command_line("docker node rm --force", name),), description))
    return NodeDialog(ui, (node.key,), f"{node.name} is still up: how should it be removed?", options)


def _leave(ui: ChangeDialogUi, node: Node) -> None:
    def left(outcome: Outcome) -> None:
        has = "has left" if outcome.state is OutcomeState.DONE else "may have left"
        ui.start_task(_remove_when_down(ui, node, has), f"remove {node.name}")

    # If the node is reached through the relay service, leaving stops its relay task before the response arrives.
    # The outcome is then unknown, and the node's state on the managers shows whether it has left.
    title, on = f"Make {node.name} leave the swarm", ChangeCallbacks(done=left, unknown=left)
    ui.parts.change_flow.request(SwarmLeave(), (node.key,), title=title, node=node.id, on=on)


async def _remove_when_down(ui: ChangeDialogUi, node: Node, has: str) -> None:
    """Waits until the managers report ``node`` as down, then starts removing it from the swarm.

    The parameter ``has`` is the phrase that follows the node's name in messages: ``"has left"`` or ``"may have left"``.
    """
    ui.hint(f"{node.name} {has}; waiting for the managers to report it down")
    cluster = ui.cluster

    def is_down() -> bool:
        return (now := cluster.snapshot.nodes.get(node.id)) is None or now.state == "down"

    if not await wait_until(cluster, is_down, LEAVE_TIMEOUT):
        ui.show_message(f"{node.name} {has}, but the managers still report it up; remove it later with ^d.", bad=True)
    elif node.id not in cluster.snapshot.nodes:
        ui.show_message(f"{node.name} has left the swarm")
    else:
        ui.change(*removal_lines([node.key], cluster.snapshot), targets=(node.key,))
