"""Words the result of a move."""

from __future__ import annotations

from backends.change.transfer.move.state import MoveState
from backends.model import Snapshot
from backends.state.constraints import compose_line
from backends.util.wording import listing, size


def moved(state: MoveState, snapshot: Snapshot) -> str:
    text = f"{listing([*state.placements])} moved to {state.destination_name}"
    if sources := sorted({snapshot.node_name(store.source) for store in state.copied}):
        text += f" with {size(sum(store.size for store in state.copied))}; the old copy stays on {listing(sources)}"
    if state.tool_steps:
        return ". ".join((text, *state.tool_steps))
    return f"{text}. For the Compose file: {compose_line(state.pin)}"


def returned(state: MoveState) -> str:
    verb = "are" if len(state.movers) > 1 else "is"
    return f"{listing([*state.placements])} {verb} as before, on the original data."


def finished_instead(state: MoveState) -> str:
    there = state.destination_name
    return f"The move was finished instead of undone: the copy on {there} is in use, and may have new writes."


def kept_copy(state: MoveState) -> str:
    if state.started:
        return f"Anything that was written on {state.destination_name} is only in the copy there, which is kept."
    return f"What was already copied to {state.destination_name} is kept; to move again, add --replace."
