"""Loads from a recording everything that the UI shows for one point in time."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING

from msgspec import structs

from backends.history.replay.periods import Spans, nearest_recorded
from backends.history.replay.settling import SettledTimes
from backends.model import EMPTY, Caches, Event, Link, LinkState, Snapshot
from backends.state.fold.draft import stacks_of
from backends.util.errors import BackendError

if TYPE_CHECKING:
    from backends.history.recording.api import RecordedHistory
    from backends.model.load import Load
    from backends.state.alarms import Alarm
    from backends.state.traffic.flow import Traffic

#: As many events as a live cluster keeps.
MAX_EVENTS = 5000


class NotRecorded(BackendError):
    """Raised during a replay if the recording lacks the requested data, or if an operation needs a live cluster."""


@dataclass(frozen=True, slots=True, kw_only=True)
class TimeStep:
    """A step through a recording, by one Docker event or by a number of seconds. Negative values go back in time."""

    events: int = 0
    seconds: float = 0.0


@dataclass(frozen=True, slots=True, kw_only=True)
class ReplayedMoment:
    """The cluster's recorded state, events, alarms and metrics at time ``at``."""

    at: float
    wanted: float
    """The time that the user requested. If it was not recorded, ``at`` is the nearest time that was."""
    spans: Spans
    snapshot: Snapshot = EMPTY
    events: Sequence[Event] = ()
    alarms: Sequence[Alarm] = ()
    traffic: Mapping[bool, Traffic | None] = field(default_factory=dict)
    """The network connections, grouped by task (key ``True``) and by service (key ``False``)."""
    histories: Mapping[str, Sequence[Load]] = field(default_factory=dict)
    """Preloaded metrics for the graphs on screen, so that they do not flicker when the replay moves to this time."""


def recorded_spans(recording: RecordedHistory) -> Spans:
    """Returns the periods of time that a recording covers. Raises ``NotRecorded`` if the recording is empty."""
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
    """Loads the cluster's data for one point in time from a recording. Does blocking I/O.

    Starts from the recorded time that is nearest to the timestamp ``at``. Each item of ``steps`` then moves that time
    forwards or backwards. ``graphs`` names the metric histories to load.

    Pass ``settle=True`` if ``at`` is the time of an event, such as a task failure. The recorded state can lag an event
    by a few seconds, so the starting time is moved forward until the state reflects the event.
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
    """Returns the cluster's recorded state at time ``at``, adjusted for display in a replay.

    For example, nodes that were still connecting are marked as unreachable, since a replay never connects to them.
    """
    snapshot = recording.state_at(at)
    return replace(
        snapshot,
        link=Link(endpoint=snapshot.link.endpoint, state=LinkState.LIVE, since=at, fresh=at),
        links={node_id: _settled(link) for node_id, link in snapshot.links.items()},
        stacks=stacks_of(lambda name: getattr(snapshot, name)),  # rebuilt, since the file is untrusted
        failover="",
        network_faults=(),  # the Overview would test the network again
        caches=Caches(),  # some caches assume that time only moves forwards
    )


def _settled(link: Link) -> Link:
    if link.state is LinkState.CONNECTING:
        problem = link.problem or "The recorder had not yet connected to the node at this time."
        link = structs.replace(link, state=LinkState.UNREACHABLE, problem=problem)
    return structs.replace(link, next_try=None)
