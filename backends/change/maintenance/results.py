"""Words the results of a drain, an activation and a maintenance. It decides nothing."""

from __future__ import annotations

from collections.abc import Sequence

from backends.change.maintenance.rolling_state import MaintainState, NodeProgress, Reboot
from backends.model import Node
from backends.util.quoting import command_line
from backends.util.wording import listing

#: The most names in one sentence.
_SHOWN = 8
_REACHED = {
    NodeProgress.COMMAND: "The command has succeeded there, without a reboot.",
    NodeProgress.UNCHECKED: "Its maintenance stopped before its checks had passed.",
}


def drained(name: str, went_down: Sequence[str], waiting: Sequence[str], moves: Sequence[str]) -> str:
    """``moves`` has the result of each move."""
    sentences = [f"{name} is drained"]
    if went_down:
        sentences.append(f"Went down meanwhile: {listing(went_down, _SHOWN)}")
    if waiting:
        sentences.append(f"Waiting for it: {listing(waiting, _SHOWN)}")
    return ". ".join((*sentences, *moves))


def how_to_return(name: str) -> str:
    return f"To return {name}, run {command_line('dnet-tui activate', name)}"


def as_before(name: str, availability: str) -> str:
    word = {"active": "active", "pause": "paused"}.get(availability, "drained")
    return f"{name} is {word} again."


def drain_undone(name: str, availability: str, *, tasks_may_have_left: bool) -> str:
    if tasks_may_have_left:
        return f"{as_before(name, availability)} Tasks that have left it stay where they are."
    return as_before(name, availability)


def activated(node: Node, started: Sequence[str]) -> str:
    text = f"{node.name} is active"
    if node.state != "ready":
        text += f", but {node.state}"
    if started:
        text += f". Running again: {listing(started, _SHOWN)}"
    return text


def node_maintained(state: MaintainState, checked: str) -> str:
    """Says what was done to the current node."""
    done = ["command ran"] if state.command else []
    if state.rebooted_at:
        done.append("rebooted")
    elif state.reboot is Reboot.IF_REQUIRED:
        done.append("no reboot required")
    return ", ".join((*done, checked))


def all_maintained(state: MaintainState) -> str:
    results = [f"{node.name}: {node.result}" for node in state.queue[:_SHOWN]]
    if len(state.queue) > _SHOWN:
        results.append(f"{len(state.queue) - _SHOWN} more")
    return f"Maintained {'; '.join(results)}"


def not_maintained(names: Sequence[str]) -> str:
    return f"Not maintained: {listing(names, _SHOWN)}." if names else "All nodes were maintained."


def maintenance_undone(state: MaintainState, node: Node | None, reached: NodeProgress) -> str:
    """``node`` is the current one, unless it has left the swarm."""
    if node is not None and node.state != "ready":
        activate = command_line("dnet-tui activate", node.name)
        sentences = [f"{node.name} is {node.state}; once it is back, run {activate}."]
    else:
        sentences = [as_before(state.node.name, state.node.availability)]
    untouched = state.left
    if reached is not NodeProgress.NOTHING:
        sentences.append(_REACHED[reached])
        untouched = state.left[1:]
    if untouched:
        sentences.append(not_maintained(untouched))
    return " ".join(sentences)
