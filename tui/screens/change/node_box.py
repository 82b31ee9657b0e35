"""Changes of a node that have several ways: its availability and role, and its removal while it is up."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from backends import quoting
from backends.change.node.quorum import is_manager
from backends.change.run.outcome import Outcome
from backends.change.swarm.requests import SwarmLeave
from backends.model import Key, Node
from backends.quoting import command_line
from backends.state.wording import listing
from tui.actions.changing import LinePreview, meaning, name_in_line, removal_lines
from tui.actions.objects import name_of
from tui.screens.box import Button, Content
from tui.screens.change.flow import ChangeCallbacks
from tui.screens.protocol import ScreenUi
from tui.tables.spec import Moment
from tui.text.fit import wrap
from tui.text.span import BLANK, Line, line

#: Seconds in which the managers notice that a node has left.
GONE = 60.0


@dataclass(frozen=True, slots=True)
class NodeChange:
    """Choice in the box."""

    label: str
    lines: tuple[str, ...]
    """Docker commands that it equals."""
    told: str = ""
    """Description; empty previews the lines."""
    run: Callable[[], None] | None = None
    """Runs in place of the lines."""


class NodeBox(Content):
    """Each way says what it does before it is chosen, and shows its plan after that."""

    docked = False
    confirms, does = "choose", "chooses"

    def __init__(self, screen: ScreenUi, keys: Sequence[Key], title: str, ways: Sequence[NodeChange]) -> None:
        """``ways`` stay as they are: none moves under the cursor when somebody else changes the node."""
        super().__init__()
        self._screen, self._keys, self._title, self._ways = screen, tuple(keys), title, ways
        self._row = 0

    def title(self) -> str:
        return self._title

    def note(self) -> str:
        return "nothing has been done yet"

    def body(self, moment: Moment, cells: int) -> Sequence[Line]:
        out: list[Line] = [BLANK]
        for number, way in enumerate(self._ways):
            here = number == self._row
            out.append(line(("▌ " if here else "  ", "accent"), (way.label, "strong bold" if here else "")))
        if self._ways:
            way = self._ways[self._row]
            found = [LinePreview(way.told)] if way.told else [meaning(one, moment.snapshot) for one in way.lines]
            told = next((one for one in found if one.wrong), LinePreview(" ".join(one.text for one in found)))
            out += [BLANK, *(((text, "err" if told.wrong else ""),) for text in wrap(told.text, cells, limit=4))]
            out += [BLANK, line(("equals    ", "muted"), " && ".join(way.lines))]
        return out

    def buttons(self) -> Sequence[Button]:
        return (Button("Choose", "choose"), Button("Cancel", "cancel"))

    def keys(self) -> Sequence[tuple[str, str]]:
        return (("↑↓", "move"), ("enter", "shows its plan"), ("esc", "closes"))

    def press(self, key: str, character: str | None) -> bool:
        if key in ("down", "j", "up", "k") and self._ways:
            self._row = (self._row + (1 if key in ("down", "j") else -1)) % len(self._ways)
            return True
        return False

    def chosen(self, act: str) -> None:
        self._screen.box.close()
        if act == "choose" and self._ways:
            way = self._ways[self._row]
            if way.run is not None:
                way.run()
            else:
                self._screen.change(*way.lines, targets=self._keys)

    def stands(self, moment: Moment) -> bool:
        return all(key.id in moment.snapshot.nodes for key in self._keys)


def availability_box(screen: ScreenUi, keys: Sequence[Key]) -> NodeBox:
    """``a``: drains, pauses, activates, promotes or demotes; of several nodes, offers what would change any of them."""
    snapshot = screen.moment.snapshot
    nodes = [snapshot.nodes[key.id] for key in keys if key.id in snapshot.nodes]
    names = {node.id: name_in_line(snapshot, node.key) for node in nodes}
    ways = []
    for label, value in (("Drain", "drain"), ("Pause", "pause"), ("Activate", "active")):
        others = [names[node.id] for node in nodes if node.availability != value]
        words = ["docker", "node", "update", "--availability", value]
        if others:
            ways.append(NodeChange(label, tuple(quoting.join([*words, name]) for name in others)))
    managers = [names[node.id] for node in nodes if node.role == "manager"]
    workers = [names[node.id] for node in nodes if node.role != "manager"]
    if managers:
        ways.append(NodeChange("Demote to worker", (quoting.join(["docker", "node", "demote", *managers]),)))
    if workers:
        ways.append(NodeChange("Promote to manager", (quoting.join(["docker", "node", "promote", *workers]),)))
    return NodeBox(screen, keys, f"Availability and role of {listing([name_of(snapshot, key) for key in keys])}", ways)


def removal_box(screen: ScreenUi, node: Node) -> NodeBox:
    """``^d`` on a node that is up: it leaves by itself and is then removed, or is removed by force."""
    name, ways = name_in_line(screen.moment.snapshot, node.key), []
    if is_manager(node):
        told = "A manager has to be demoted to a worker before it can be removed."
        ways.append(NodeChange("Demote it first", (command_line("docker node demote", name),), told))
    else:
        if screen.cluster.nodes is not None and node.id != screen.moment.snapshot.node_id:
            told = f"Runs docker swarm leave on {node.name}, over SSH; then removes it, once the managers see it down."
            lines = (f"docker swarm leave (on {node.name})", command_line("docker node rm", name))
            ways.append(NodeChange("Let it leave, then remove it", lines, told, lambda: _leave(screen, node)))
        if node.availability != "drain":
            ways.append(NodeChange("Drain it first", (command_line("docker node update --availability drain", name),)))
        told = (
            "Removes it while it is up: its tasks are started elsewhere, and the old ones run on until its engine "
            "is told to leave. For machines that cannot be reached any more."
        )
        ways.append(NodeChange("Remove it by force", (command_line("docker node rm --force", name),), told))
    return NodeBox(screen, (node.key,), f"{node.name} is still up: how should it leave?", ways)


def _leave(screen: ScreenUi, node: Node) -> None:
    def left(_: Outcome) -> None:
        screen.begin(_remove_when_down(screen, node), f"remove {node.name}")

    title, on = f"Let {node.name} leave the swarm", ChangeCallbacks(done=left)
    screen.change_flow.request(SwarmLeave(), (node.key,), title=title, node=node.id, on=on)


async def _remove_when_down(screen: ScreenUi, node: Node) -> None:
    """Removes a node that has left, once the managers see it down."""
    screen.hint(f"{node.name} has left; waiting until the managers see it down")
    heard, cluster = asyncio.Event(), screen.cluster
    end = cluster.subscribe(lambda _: heard.set())
    try:
        async with asyncio.timeout(GONE):
            while (now := cluster.snapshot.nodes.get(node.id)) is not None and now.state != "down":
                heard.clear()
                await heard.wait()
    except TimeoutError:
        screen.say(f"{node.name} has left, but the managers still see it up: ^d removes it later.", bad=True)
        return
    finally:
        end()
    if now is None:
        screen.say(f"{node.name} has left the swarm")
    else:
        screen.change(*removal_lines([node.key], cluster.snapshot), targets=(node.key,))
