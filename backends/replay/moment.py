"""Reads everything that the views show of one recorded time."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING

from msgspec import structs

from backends.errors import BackendError
from backends.model import EMPTY, Caches, Event, Link, LinkState, Snapshot
from backends.replay.periods import Spans, nearest_recorded
from backends.replay.settling import SettledTimes
from backends.state.fold.draft import stacks_of

if TYPE_CHECKING:
    from backends.model.load import Load
    from backends.recording.api import RecordedHistory
    from backends.state.alarms import Alarm
    from backends.traffic.flow import Traffic

#: As many events as a live cluster keeps.
MAX_EVENTS = 5000


class NotRecorded(BackendError):
    """A replay was asked for something that only a live cluster has."""


@dataclass(frozen=True, slots=True, kw_only=True)
class TimeStep:
    """A move by one event, or by a number of seconds. Negative values go back."""

    events: int = 0
    seconds: float = 0.0


@dataclass(frozen=True, slots=True, kw_only=True)
class ReplayedMoment:
    """The cluster at the recorded time ``at``."""

    at: float
    wanted: float
    """The time that was asked for. It differs from ``at`` if it was not recorded."""
    spans: Spans
    snapshot: Snapshot = EMPTY
    events: Sequence[Event] = ()
    alarms: Sequence[Alarm] = ()
    traffic: Mapping[bool, Traffic | None] = field(default_factory=dict)
    """The connections by task (``True``) and by service."""
    histories: Mapping[str, Sequence[Load]] = field(default_factory=dict)
    """Metrics for the graphs that were on screen, so that they do not flicker."""


def recorded_spans(recording: RecordedHistory) -> Spans:
    """Returns the recorded periods. Raises ``NotRecorded`` if there are none."""
    if not (spans := tuple(recording.spans())):
        raise NotRecorded("The recording is empty.", hint="Let `dnet-tui record` run for a few seconds first.")
    return spans


def read_moment(
    recording: RecordedHistory,
    at: float,
    steps: Sequence[TimeStep] = (),
    graphs: Iterable[str] = (),
    *,
    settle: bool = False,
) -> ReplayedMoment:
    """Reads the recorded time nearest to ``at``, or the one that ``steps`` lead to from there. Blocks.

    With ``settle``, something occurred at ``at``, and the time that shows its result is read.
    """
    spans = recorded_spans(recording)
    wanted, at = at, nearest_recorded(spans, at)
    times = SettledTimes(recording, spans)
    if settle and at == wanted:
        wanted = at = times.showing(at)
    for step in steps:
        target = times.adjacent_event(at, step.events) if step.events else at + step.seconds
        wanted = at if target is None else target
        at = nearest_recorded(spans, wanted, 1 if wanted > at else -1)
    return ReplayedMoment(
        at=at,
        wanted=wanted,
        spans=spans,
        snapshot=read_state(recording, at),
        events=recording.events(0.0, at, MAX_EVENTS),
        alarms=recording.alarms_at(at),
        traffic={by_task: recording.traffic_at(at, by_task) for by_task in (False, True)},
        histories={name: recording.history(name, at) for name in graphs},
    )


def read_state(recording: RecordedHistory, at: float) -> Snapshot:
    """Returns the state at ``at``, without the connection attempts that would never end in a replay."""
    snapshot = recording.state_at(at)
    return replace(
        snapshot,
        link=Link(endpoint=snapshot.link.endpoint, state=LinkState.LIVE, since=at, fresh=at),
        links={node_id: _settled(link) for node_id, link in snapshot.links.items()},
        stacks=stacks_of(lambda name: getattr(snapshot, name)),  # the views trust their IDs, and a file may lie
        failover="",
        network_faults=(),  # the Overview would test the network again
        caches=Caches(),  # some caches assume that time only moves forwards
    )


def _settled(link: Link) -> Link:
    if link.state is LinkState.CONNECTING:
        link = structs.replace(link, state=LinkState.UNREACHABLE, problem=link.problem or "It was not connected yet.")
    return structs.replace(link, next_try=None)
