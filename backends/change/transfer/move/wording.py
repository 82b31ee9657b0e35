"""Words the result of a move, and what recovering one will do."""

from __future__ import annotations

from backends.change.effects import Action, PredictedEffect
from backends.change.run.procedure import Remaining
from backends.change.service.pinning import compose_line
from backends.change.transfer.move.state import MovePhase, MoveState, kind_of
from backends.change.transfer.users import restart_effects
from backends.model import Snapshot
from backends.util.wording import listing, size


def moved(state: MoveState, snapshot: Snapshot) -> str:
    text = f"{listing([*state.placements])} moved to {state.destination_name}"
    if sources := sorted({snapshot.node_name(store.source) for store in state.copied}):
        text += f" with {size(sum(store.size for store in state.copied))}; the old copy stays on {listing(sources)}"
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


def remaining(state: MoveState, undo: bool) -> Remaining | str:
    names = listing([*state.placements])
    there = state.destination_name
    effects = restart_effects(state.users)
    if undo:
        copy = f"keeps the copy on {there}" if state.started else f"removes any partial copy from {there}"
        lines = [f"Returns {names} to the original data, and {copy}."]
        if state.phase == MovePhase.STARTING:
            lines.append(f"If everything already runs on {there}, finishes the move instead, to keep its new writes.")
        loss = f"Anything that was written on {there} stays behind in the copy there."
        return Remaining(tuple(lines), effects, (loss,) if state.started else ())
    if state.has_abandoned_copy:
        return (
            f"This change can only be undone: the copy on {there} may have writes that the original lacks. "
            "The undo keeps both copies. To delete that one afterwards, move again with --replace."
        )
    if state.phase in (MovePhase.SWITCHING, MovePhase.STARTING):
        return Remaining((f"Pins {names} to the verified copy on {there}, and waits until healthy.",), effects)
    lost = [store.name for store in state.copied if store.replaces]
    return Remaining(
        (f"Stops {names}, copies the data to {there} again, and continues the move.",),
        (*effects, *(PredictedEffect(Action.REMOVE, kind_of(name), name, node=there, replaced=True) for name in lost)),
        tuple(f"What {name} now holds on {there} is deleted." for name in lost),
    )
