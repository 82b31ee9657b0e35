"""Pure functions that correct the timestamps of Docker events.

A timestamp can be wrong because a node's clock is off. Also, when the engine sends past events, it gives swarm
``remove`` events the current time instead of the time at which they happened.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from msgspec.structs import replace

from backends.model import ClockOffset, Event, EventSource, Node
from backends.state.describe import base_action

#: Seconds by which two managers' clocks may differ without being significant.
_CLOCK_TOLERANCE = 0.2
#: On its very first start, an engine creates the networks ``host`` and ``bridge`` within this many seconds.
FIRST_START = 5.0


def fix_removal_times(events: Sequence[Event]) -> list[Event]:
    """Corrects the timestamps of past swarm ``remove`` events.

    When an engine sends past events, it gives removals the current time instead of the time at which they happened.
    Each such event gets the time of a neighbouring event instead. ``events`` must be from one engine, in the order
    received.
    """
    result = list(events)
    if "remove" not in [event.action for event in result]:
        return result
    removals: list[tuple[int, float | None, float | None]] = []
    before: float | None = None
    for index, event in enumerate(result):
        if event.scope != "swarm" or event.source is not EventSource.ENGINE:
            continue
        if base_action(event) == "remove":
            removals.append((index, before, None))
            continue
        before = event.time
        removals = [(at, early, event.time if late is None else late) for at, early, late in removals]
    # If the event after a removal has an earlier timestamp, the removal was stamped with the time of the replay. Other
    # removals with about the same timestamp were part of the same replay, so they are wrong too.
    replay_times = [
        result[at].time for at, _, late in removals if late is not None and late < result[at].time - _CLOCK_TOLERANCE
    ]
    for at, early, late in removals:
        event, own = result[at], late if early is None else early
        if (
            own is not None
            and own < event.time
            and any(abs(event.time - replay_time) < _CLOCK_TOLERANCE for replay_time in replay_times)
        ):
            result[at] = replace(event, time=own, time_nano=int(own * 1e9))
    return result


#: Drift of an unsynchronised clock, as a fraction of the time that passes.
DRIFT = 1e-4
#: Task states that a manager timestamps. All other states are timestamped by the task's node.
_BY_MANAGER = frozenset({"created", "pending", "orphaned"})


def choose_offset(current: ClockOffset | None, new: ClockOffset) -> ClockOffset:
    """Chooses between two measurements of the offset between an engine's clock and this machine's.

    Prefers ``current``, because changing the offset may reorder the engine's events. Returns ``new`` only if it is more
    than twice as precise, or if it shows that one of the clocks was adjusted.
    """
    if current is None:
        return new
    error = current.error + DRIFT * abs(new.at - current.at)
    ruled_out = abs(new.ahead - current.ahead) > error + new.error
    return new if ruled_out or new.error < error / 2 else current


def leader_of(nodes: Mapping[str, Node]) -> str:
    """Returns the node ID of the swarm's leader; empty if unknown."""
    return next((node.id for node in nodes.values() if node.is_leader), "")


def stamped_by(event: Event, leader: str) -> str:
    """Returns the ID of the node whose clock produced an event's timestamp.

    The rules follow ``eventTimestamp`` in Docker's source.
    """
    of_leader = event.action in _BY_MANAGER if event.type == "task" else base_action(event) != "remove"
    return leader if event.scope == "swarm" and of_leader else event.node_id
