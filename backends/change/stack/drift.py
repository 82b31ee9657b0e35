"""Finds how a running stack differs from the state that dnet-tui saved at the stack's last deploy.

A service can differ because someone changed it manually, or because its update failed and was rolled back. The two
cases are reported separately.
"""

from __future__ import annotations

from dataclasses import dataclass

from backends.change.plan_summary import ServiceChange
from backends.change.stack.revisions import Revision, RevisionStatus, StackState, differences, read_stack
from backends.change.steps import Lookup
from backends.model import Snapshot
from backends.model.spec import nested
from backends.util.errors import BackendError


@dataclass(frozen=True, slots=True)
class StackDrift:
    """How a running stack differs from its newest revision."""

    state: StackState
    by_hand: tuple[ServiceChange, ...] = ()
    rolled_back: tuple[ServiceChange, ...] = ()
    """The services that differ from the last deploy only because their update failed and they were rolled back."""
    problem: str = ""
    """An error message if the stack could not be compared with its last deploy; otherwise empty."""


def drift_of(state: StackState) -> StackDrift:
    if state.newest is not None and state.newest.problem:
        return StackDrift(state, problem=f"Revision {state.newest.number} cannot be read: {state.newest.problem}.")
    changes = state.drift or ()
    rolled_back = tuple(change for change in changes if _was_rolled_back(state, change.name))
    return StackDrift(state, tuple(change for change in changes if change not in rolled_back), rolled_back)


def _was_rolled_back(state: StackState, name: str) -> bool:
    service, before = state.services.get(name), state.revisions[-2].data.services if state.revisions[1:] else {}
    if service is None or name not in before or differences({name: before[name]}, {name: state.specs[name]}):
        return False
    # Only Swarm's own rollback leaves no previous spec. Any later update, such as a stop, erases this evidence.
    by_swarm = str(nested(service, "UpdateStatus", "State")).startswith("rollback") and not service.get("PreviousSpec")
    return by_swarm or state.revisions[-1].status == RevisionStatus.FAILED


async def read_drift(
    engine: Lookup, snapshot: Snapshot, stack: str, revisions: tuple[Revision, ...] | None = None
) -> StackDrift:
    """Fetches a stack's services and compares them with the state that dnet-tui saved at the last deploy.

    ``revisions`` holds the saved states of past deploys. Pass ``None`` to fetch them from the engine.

    An engine error is not raised. Its message is returned in the result's ``problem`` field.
    """
    networks = [{"Id": network.id, "Name": network.name} for network in snapshot.networks.values()]
    try:
        state = await read_stack(engine, stack, revisions, networks)
    except BackendError as error:
        return StackDrift(StackState(stack, (), {}, ()), problem=str(error))
    return drift_of(state)
