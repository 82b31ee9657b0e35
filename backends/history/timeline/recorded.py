"""Loads the data that a timeline needs from a recording. If a period has too much data, only the newest is loaded."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import groupby, pairwise

from msgspec.structs import replace

from backends.history.recording.api import RecordedHistory
from backends.history.timeline.sources import Recorded
from backends.model import Event, Kind, Node, Service, Task
from backends.state.manager_problems import NO_LEADER

#: Maximum numbers of events, of changes to tasks and services, of failed tasks' logs, and of lines per log.
_MAX_EVENTS, _MAX_CHANGES, _MAX_LOGS, _LOG_LINES = 20_000, 50_000, 200, 5
#: The newest changes are loaded first, covering this many seconds. Their rate determines how much more is loaded.
_FIRST_SLICE = 1800.0

#: Maximum number of killed tasks whose ``oom`` events are looked up, and the seconds searched around each kill.
_MAX_KILLS, _OOM_WINDOW = 50, 10.0
_MAX_LEADERLESS = 20
#: A recording stores this condition as its message, so every released wording must stay here.
_NO_LEADER_TEXTS = ("The swarm has no leader: too few managers are reachable for a quorum.",)

_Version = tuple[float, str, object]


def read_recorded(recording: RecordedHistory, since: float, until: float) -> Recorded:
    """Loads the events and object changes that were recorded from ``since`` to ``until``.

    Blocks, and raises ``BackendError`` if the recording cannot be read.
    """
    spans = [(start, end) for start, end in recording.spans() if start <= until and end >= since]
    if not spans:
        return Recorded()
    since, until = max(since, spans[0][0]), min(until, spans[-1][1])
    versions, versions_from = _newest_versions(recording, since, until)
    tasks = _last_versions(versions[Kind.TASK])
    failed = [task.id for task in tasks if task.state == "failed"][-_MAX_LOGS:]
    events = recording.events(since, until, _MAX_EVENTS)
    events_from = events[0].at if len(events) >= _MAX_EVENTS else 0.0
    return Recorded(
        spans=spans,
        events=[*_oom_events(recording, tasks, events_from), *events],
        events_from=events_from,
        versions_from=versions_from if versions_from > since else 0.0,
        nodes=[(at, node) for at, _, node in recording.versions(Kind.NODE, since, until) if isinstance(node, Node)],
        services=[(at, service) for at, _, service in versions[Kind.SERVICE] if isinstance(service, Service)],
        tasks=tasks,
        running=[task for _, _, task in versions[Kind.TASK] if isinstance(task, Task) and task.state == "running"],
        leaderless=_leaderless(recording, spans, since, until),
        last_lines={id: (recording.last_lines(id) or ())[-_LOG_LINES:] for id in failed},
    )


def _leaderless(
    recording: RecordedHistory, spans: Sequence[tuple[float, float]], since: float, until: float
) -> list[tuple[float, float, str]]:
    """Returns the most recent recorded periods in which the swarm had no leader.

    Each entry is (start, end, ID of the manager that the recorder was connected to).

    Without a leader, most requests may just time out instead of reporting "no leader". One "no leader" error therefore
    marks the whole unbroken series of errors around it as such a period.
    """
    periods = []
    changes = [*recording.manager_problems(since, until), (until, "")]
    for has_problem, group in groupby(pairwise(changes), lambda pair: bool(pair[0][1])):
        steps = list(group)
        if has_problem and any(problem in (NO_LEADER, *_NO_LEADER_TEXTS) for (_, problem), _ in steps):
            start, end = steps[0][0][0], steps[-1][1][0]
            periods += [(max(start, first), min(end, last)) for first, last in spans if first < end and start < last]
    return [(start, end, recording.state_at(start).node_id) for start, end in periods[-_MAX_LEADERLESS:]]


def _oom_events(recording: RecordedHistory, tasks: Sequence[Task], before: float) -> Iterator[Event]:
    """Yields the recorded ``oom`` events of tasks that exited with code 137 (SIGKILL) earlier than ``before``.

    The caller loads only the newest events, back to the time ``before``. This function looks up the older ``oom``
    events task by task.
    """
    killed = [
        task for task in tasks if task.state == "failed" and task.exit_code == 137 and (task.since or 0.0) < before
    ]
    for task in killed[-_MAX_KILLS:]:
        at = task.updated or task.since or 0.0
        nearby = recording.events(at - _OOM_WINDOW, at + _OOM_WINDOW, _MAX_EVENTS // 10)
        yield from (event for event in nearby if event.action == "oom" and event.id == task.container_id)


def _newest_versions(
    recording: RecordedHistory, since: float, until: float
) -> tuple[dict[Kind, list[_Version]], float]:
    """Loads the changes to tasks and services that were recorded from ``since`` to ``until``.

    If there are more than about ``_MAX_CHANGES`` changes, only the newest are loaded.

    Returns a pair. The first item maps each object type to its changes, oldest first. The second is the time from which
    changes were loaded.
    """
    versions: dict[Kind, list[_Version]] = {Kind.TASK: [], Kind.SERVICE: []}
    end, length, changes = until, _FIRST_SLICE, 0
    while True:
        start = max(since, end - length)
        for kind, later in versions.items():
            loaded = recording.versions(kind, start, end)
            changes += sum(at > start for at, _, _ in loaded)
            later[:0] = loaded
        if start <= since or changes >= 0.9 * _MAX_CHANGES:
            return versions, start
        covered = until - start
        end, length = start, min(7 * covered, covered * (_MAX_CHANGES - changes) / max(1, changes))


def _last_versions(versions: Sequence[_Version]) -> list[Task]:
    """Returns the final recorded state of each task.

    A task that disappeared before it was recorded as finished is treated as having ended when it disappeared.
    """
    tasks: dict[str, Task] = {}
    for at, id, task in versions:
        if id in tasks and tasks[id].is_over:
            continue
        if isinstance(task, Task):
            tasks[id] = task
        elif id in tasks:
            # If Swarm wanted it shut down, its node was removed. Otherwise its service was scaled down or removed.
            state = "orphaned" if tasks[id].desired_state == "shutdown" else "remove"
            tasks[id] = replace(tasks[id], state=state, since=at)
    return list(tasks.values())
