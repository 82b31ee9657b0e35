"""Finds node outages, reboots, engine restarts and drains, and the tasks that Swarm moved as a result."""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from enum import Enum

from backends.history.timeline.crashes import evidence_of
from backends.history.timeline.failures import Failure
from backends.history.timeline.gaps import events_start
from backends.history.timeline.incident import Incident, IncidentKind, Observation
from backends.history.timeline.leaders import LeaderChange, leader_changes
from backends.history.timeline.log_messages import Topic
from backends.history.timeline.past import RECORDING, TASK_HISTORY, TOLERANCE, Past, chronological, runs, seconds_text
from backends.model import Key, Kind, Node, Task
from backends.state.event_times import FIRST_START
from backends.state.severity import Severity
from backends.util.wording import listing, plural

#: Seconds that Swarm may take to notice that a node is gone, and that a node may take to report after its return.
_NOTICE, _RETURN = 30.0, 30.0
#: Maximum seconds from a boot or an engine shutdown to an engine start that counts as part of the same restart.
_BOOT = 300.0
#: Seconds within which the times of a boot or an engine start from two sources describe the same one.
_SAME_BOOT, _SAME_START = 60.0, 120.0
#: The exit code that a starting engine gives to the containers that it finds dead.
_FOUND_DEAD = 255
#: Seconds by which SwarmKit varies the heartbeat period.
_HEARTBEAT_JITTER = 0.5
_ABSENCES = (IncidentKind.NODE_LOST, IncidentKind.NODE_REBOOTED, IncidentKind.ENGINE_RESTARTED)

_SIGNS_OF_LIFE = (Topic.ELECTED, Topic.LEADER_LOST, Topic.ENGINE_STOPPING, Topic.HEARTBEAT_FAILED, Topic.TASK_ERROR)


class OutageCause(Enum):
    MISSED_HEARTBEATS = "missed heartbeats"
    HEARTBEATS_LOST = "its heartbeats did not reach a manager"
    RESTART_REQUESTED = "it was told to shut down"
    STOP_REQUESTED = "its engine was told to shut down"


_SHUTDOWNS = (OutageCause.RESTART_REQUESTED, OutageCause.STOP_REQUESTED)


@dataclass(slots=True, kw_only=True)
class Episode:
    """A period in which a node was out of service."""

    kind: IncidentKind
    node_id: str
    start: float
    end: float | None
    started_earlier: bool = False
    down: tuple[float, float] | None = None
    """The period in which Swarm listed the node as down."""
    restarted: float | None = None
    """When the node booted or its engine started, if it did."""
    title: str = ""
    cause: OutageCause | None = None
    notes: list[str] = field(default_factory=list)
    moved: list[Task] = field(default_factory=list)
    failures: list[Failure] = field(default_factory=list)
    evidence: list[Observation] = field(default_factory=list)

    def includes(self, at: float, before: float = TOLERANCE, after: float = TOLERANCE) -> bool:
        return self.start - before <= at <= (math.inf if self.end is None else self.end + after)

    def extend(self, start: float, end: float) -> None:
        self.start, self.end = min(self.start, start), None if self.end is None else max(self.end, end)


def find_episodes(past: Past, leaderless: Sequence[tuple[float, float]]) -> list[Episode]:
    """Returns the outages, reboots, engine restarts and drains of all nodes.

    ``leaderless`` lists the periods in which the swarm had no leader or was electing one. Heartbeats that failed in
    those periods are not blamed on the node.
    """
    changes = _changes(past)
    by_node = {}
    for node_id in dict.fromkeys((*past.sources.nodes, *past.nodes, *changes)):
        of_node = _from_states(past, node_id, changes.get(node_id, []))
        _add_evictions(past, node_id, of_node)
        _add_returns(past, node_id, of_node)
        _add_current_state(past, node_id, of_node)
        is_read = node_id in past.read and (past.read[node_id].unread is None or past.log_start(node_id) < math.inf)
        for restart in (_restarts if is_read else _restarts_in_tasks)(past, node_id):
            _add_restart(restart, of_node)
        by_node[node_id] = of_node
    managers = [by_node[id] for id, node in past.nodes.items() if node.role == "manager"]
    absent = [each for of_node in managers for each in of_node if each.kind in _ABSENCES]
    excused = [*leaderless, *((each.start, each.end or each.start) for each in absent)]
    for node_id, of_node in by_node.items():
        _add_lost_sessions(past, node_id, of_node, excused)
        _add_heartbeats(past, node_id, of_node, excused)
        for episode in of_node:
            _add_detection_delay(past, episode)
    for election in leader_changes(past):
        # If no log names the old leader, it can be any manager that was down during the election.
        others = (id for id, node in past.nodes.items() if node.role == "manager" and id != election.new)
        for node_id in [election.old] if election.old else others:
            _add_lost_leadership(past, election, node_id, by_node.get(node_id, ()), changes.get(node_id, ()))
    return [episode for of_node in by_node.values() for episode in of_node]


_Change = tuple[float, str, Observation]


def _changes(past: Past) -> dict[str, list[_Change]]:
    """Maps each node ID to the history of that node's state and availability, oldest first.

    Each entry is (time, new value, evidence). The new value is, for example, ``down`` or ``drain``.
    """
    changes: dict[str, list[_Change]] = defaultdict(list)
    for event in past.events["node"]:
        values = [event.attributes.get(name) for name in ("state.new", "availability.new")]
        for value in ["removed"] if event.action == "remove" else filter(None, values):
            changes[event.id].append((event.at, value, past.event_observation(event)))
    previous: dict[str, Node] = {}
    for at, node in past.sources.recorded.nodes:
        old, previous[node.id] = previous.get(node.id, node), node
        at = min(at, past.swarm_time(node.updated) or at)
        for before, after in ((old.state, node.state), (old.availability, node.availability)):
            if before != after and not any(
                value == after and abs(time - at) < _NOTICE for time, value, _ in changes[node.id]
            ):
                text = f"node {node.name}: {before} → {after}"
                changes[node.id].append((at, after, Observation(at=at, source=RECORDING, node=node.name, text=text)))
    for line in past.logged[Topic.HEARTBEAT_EXPIRED]:
        changes[line.fields["about_node"]].append((line.at, "down", line.observation))
    for line in past.logged[Topic.REGISTERED]:
        changes[line.fields["about_node"]].append((line.at, "registered", line.observation))
    return {node_id: chronological(of_node, lambda change: change[0]) for node_id, of_node in changes.items()}


def _from_states(past: Past, node_id: str, changes: Sequence[_Change]) -> list[Episode]:
    episodes: list[Episode] = []
    node = past.snapshot.nodes.get(node_id)
    for kind, begins, ends, still_holds in (
        (IncidentKind.NODE_LOST, "down", ("ready", "registered", "removed"), node and node.state != "ready"),
        (IncidentKind.NODE_DRAINED, "drain", ("active", "pause", "removed"), node and node.availability == "drain"),
    ):
        current: Episode | None = None
        for at, value, observation in changes:
            if value == begins and current is None:
                current = Episode(kind=kind, node_id=node_id, start=at, end=None)
                episodes.append(current)
            if current is not None and (value == begins or value in ends):
                current.evidence.append(observation)
            if current is not None and value in ends:
                current.notes += ["it was then removed from the swarm"] if value == "removed" else []
                current.end, current = at, None
        if current is not None and not still_holds:
            current.end = current.start  # the end is unknown
    for episode in episodes:
        if episode.kind is IncidentKind.NODE_LOST and episode.end != episode.start:
            episode.down = episode.start, past.now if episode.end is None else episode.end
    return episodes


def _evicted(past: Past, node_id: str) -> Iterator[tuple[float, Task]]:
    """Yields (time of replacement, task) for each task that Swarm moved off a node.

    A task counts as moved if it was replaced although it had not failed and its spec had not changed. This usually
    means that the node was drained or went down.
    """
    for task in past.tasks_on.get(node_id, ()):
        new = past.successors.get(task.id)
        if new is None or new.created is None or not task.slot or past.sources.task_changes.get(new.id):
            continue
        has_ended = past.has_lost_successor(task) or (task.is_over and task.state not in ("shutdown", "orphaned"))
        if not has_ended or (task.since or 0.0) > new.created + TOLERANCE:
            yield new.created, task


def was_found_dead(task: Task) -> bool:
    """Returns whether a task failed because a restarted engine found its container dead or missing.

    The signs are exit code 255 or a ``No such container`` error.
    """
    return task.state == "failed" and (task.exit_code == _FOUND_DEAD or task.error.startswith("No such container"))


def _add_evictions(past: Past, node_id: str, episodes: list[Episode]) -> None:
    """Attaches each task that Swarm moved off a node to the outage or drain that caused the move.

    ``episodes`` holds the node's known outages and drains. The cause may be missing from that list, for example because
    the node's events have expired. It is then inferred from the task history and appended.
    """
    for run in runs(_evicted(past, node_id), lambda eviction: eviction[0], 0.5):
        at, tasks = run[0][0], [task for _, task in run]
        # If not certain, the tasks may have failed on their own, and an engine restart only reset their timestamps.
        is_certain = any(task.state not in ("failed", "complete") or was_found_dead(task) for task in tasks)
        during = (each for each in episodes if each.includes(at, _NOTICE if each.down and is_certain else TOLERANCE))
        episode = min(during, key=lambda each: abs(each.start - at), default=None)
        if episode is None:
            is_same_spec = any(past.successors[task.id].id in past.sources.task_changes for task in tasks)
            episode = _inferred(past, node_id, at, tasks) if is_same_spec and is_certain else None
            if episode is None:
                continue
            episodes.append(episode)
        if episode.down is not None and at < episode.start:
            episode.start, episode.down = at, (at, episode.down[1])
        episode.moved += tasks
        for task in tasks:
            new = past.successors[task.id]
            where = f"by a task on {past.node_name(new.node_id)}" if new.node_id else "by a task that found no node"
            episode.evidence.append(past.task_observation(task, f"was replaced {where}", new.created))


def _inferred(past: Past, node_id: str, at: float, tasks: Sequence[Task]) -> Episode | None:
    """Infers why Swarm moved ``tasks`` off a node at time ``at``, when no event gives the reason.

    Returns an outage or a drain if the task history shows one, or else a ``TASKS_MOVED`` episode with no cause. Returns
    ``None`` if the move does not seem to be related to the node.
    """
    if not _is_whole_node(past, node_id, at, tasks):
        return None
    episode = Episode(kind=IncidentKind.TASKS_MOVED, node_id=node_id, start=at, end=at)
    node = past.snapshot.nodes.get(node_id)
    reports = [task.since or math.inf for task in tasks if task.is_over and task.state != "orphaned"]
    reported = min(reports, default=math.inf)
    returns = [seen for seen in _returns(past, node_id) if at < seen.at < reported + TOLERANCE]
    is_silent = node is not None and node.state == "down" and not reports
    is_updated_then = node is not None and abs((past.swarm_time(node.updated) or 0.0) - at) <= TOLERANCE
    if node is not None and node.availability == "drain" and is_updated_then and node.state == "ready":
        episode.kind, episode.end = IncidentKind.NODE_DRAINED, None
        episode.evidence.append(_state_observation(past, node))
    elif not any(task.state == "shutdown" for task in tasks) and _has_all_events(past, at):
        return None
    elif (
        is_silent or (reports and any(map(was_found_dead, tasks))) or (returns and reported > returns[0].at - TOLERANCE)
    ):
        returns += [
            line.observation
            for line in past.logged_on(Topic.REGISTERED, node_id)
            if at < line.at < reported + TOLERANCE
        ]
        episode.kind, episode.end = (
            IncidentKind.NODE_LOST,
            None if is_silent else returns[0].at if returns else reported,
        )
        episode.down = at, episode.end or past.now
        episode.evidence += returns[:1]
    return episode


def _has_all_events(past: Past, at: float) -> bool:
    """Returns whether the node events at time ``at`` are still available, from a manager or from the recording."""
    managers = (id for id in past.read if id in past.nodes and past.nodes[id].role == "manager")
    is_recorded = any(start <= at <= end for start, end in past.sources.recorded.spans)
    return is_recorded or any(events_start(past, id)[0] < at - TOLERANCE for id in managers)


def _returns(past: Past, node_id: str) -> list[Observation]:
    events = (event for event in past.events["node"] if event.id == node_id)
    return [past.event_observation(event) for event in events if event.attributes.get("state.old") == "down"]


def _add_returns(past: Past, node_id: str, episodes: list[Episode]) -> None:
    """Adds the outages of a node for which only the end is known.

    Such an outage shows as an event in which the node comes back up, while ``episodes`` has no outage at that time.
    """
    for seen in _returns(past, node_id):
        if not any(each.kind is IncidentKind.NODE_LOST and each.includes(seen.at) for each in episodes):
            episode = Episode(kind=IncidentKind.NODE_LOST, node_id=node_id, start=seen.at, end=seen.at, evidence=[seen])
            episode.started_earlier, episode.down = True, (seen.at, seen.at)
            episodes.append(episode)


def _is_whole_node(past: Past, node_id: str, at: float, tasks: Sequence[Task]) -> bool:
    """Returns whether Swarm was moving all tasks off the node when it replaced ``tasks`` at time ``at``.

    This distinguishes an outage or drain from a service update. Comparing task specs is not enough for that, because an
    update of a service's ports replaces the tasks without changing their spec.
    """
    moved = {task.id for task in tasks}
    for task in past.tasks_on[node_id]:
        service, successor = past.services.get(task.service_id), past.successors.get(task.id)
        if task.id in moved:
            updated = past.swarm_time(service.update.started) if service and service.update else None
            is_back = successor is not None and successor.node_id == node_id and not was_found_dead(task)
            if is_back or (updated is not None and abs(updated - at) <= TOLERANCE):
                return False
        elif (task.created or 0.0) < at - TOLERANCE:
            is_replaced_later = task.slot and successor is not None and (successor.created or 0.0) > at + TOLERANCE
            if (task.desired_state == "running" and not task.is_over) or (
                is_replaced_later and past.ended(task) > at + TOLERANCE
            ):
                return False
    return True


def _state_observation(past: Past, node: Node) -> Observation:
    state = ", ".join(filter(None, (node.state, node.message, f"availability {node.availability}")))
    at = past.swarm_time(node.updated) or past.now
    return Observation(at=at, source="node state", node=node.name, text=f"last change to node {node.name}; now {state}")


def _add_current_state(past: Past, node_id: str, episodes: list[Episode]) -> None:
    """Makes sure that ``episodes`` has an ongoing outage or drain if the node is currently down or drained.

    A newly added episode starts at the node's ``UpdatedAt`` time. The real start may be earlier, because every later
    change to the node also sets ``UpdatedAt``.
    """
    node = past.snapshot.nodes.get(node_id)
    updated = past.swarm_time(node.updated) if node is not None else None
    if node is None or updated is None:
        return
    unfinished = {episode.kind: episode for episode in episodes if episode.end is None}
    if node.state == "down":
        episode = unfinished.get(IncidentKind.NODE_LOST)
        if episode is None:
            episode = Episode(
                kind=IncidentKind.NODE_LOST, node_id=node_id, start=updated, end=None, started_earlier=True
            )
            episode.down = updated, past.now
            episodes.append(episode)
        episode.cause = OutageCause.MISSED_HEARTBEATS if "heartbeat" in node.message else None
        episode.evidence.append(_state_observation(past, node))
    if node.availability == "drain" and IncidentKind.NODE_DRAINED not in unfinished and node.state == "ready":
        stopped = [task for task in past.tasks_on.get(node_id, ()) if task.state == "shutdown" and not task.slot]
        stopped = [task for task in stopped if -TOLERANCE <= (task.since or 0.0) - updated <= _NOTICE]
        if stopped:
            evidence = [_state_observation(past, node), *map(past.task_observation, stopped)]
            episodes.append(
                Episode(kind=IncidentKind.NODE_DRAINED, node_id=node_id, start=updated, end=None, evidence=evidence)
            )


def _restarts(past: Past, node_id: str) -> Iterator[Episode]:
    """Yields a node's reboots and engine restarts since it joined the swarm.

    If the engine was shut down and has not responded since, that shutdown is yielded too.
    """
    sources, node, name = past.read[node_id], past.nodes.get(node_id), past.node_name(node_id)
    joined = (past.swarm_time(node.created) if node is not None else None) or -math.inf
    boots = [line.observation for line in past.logged_on(Topic.BOOT, node_id)]
    if (host := past.host(node_id)) is not None and host.boot is not None:
        at = past.local_time(host.boot, node_id)
        # The kernel derives the boot time from the current time, so it shifts when the clock is set.
        if sources.engine_start is None or host.boot < sources.engine_start:
            boots.append(Observation(at=at, source="boot time", node=name, text=f"{name} booted"))
    starts = [line.observation for line in past.logged_on(Topic.ENGINE_STARTED, node_id)]
    if sources.engine_start is not None:
        at = past.local_time(sources.engine_start, node_id)
        if not any(-TOLERANCE <= at - start.at <= _SAME_START for start in starts):
            text = "the engine created its bridge network, as it does at each start"
            starts.append(Observation(at=at, source="networks", node=name, text=text))
    stops = [line.observation for line in past.logged_on(Topic.ENGINE_STOPPING, node_id)]
    starts += _unlogged_starts(past, node_id, stops, starts)
    steps = [(run[0].at, "boot", run) for run in _distinct_boots(boots, starts)]
    steps += [(seen.at, step, [seen]) for step, group in (("start", starts), ("stop", stops)) for seen in group]
    if sources.first_start is not None:
        first = past.local_time(sources.first_start, node_id)
        joined = max(joined, first, *(at for at, step, _ in steps if step != "stop" and at <= first + FIRST_START))
    current: Episode | None = None
    for at, step, evidence in sorted((step for step in steps if step[0] > joined), key=lambda step: step[0]):
        is_booting = current is not None and current.kind is IncidentKind.NODE_REBOOTED
        if current is not None and is_booting and (step != "start" or at - (current.end or 0.0) > _BOOT):
            yield current
            current = None
        elif (
            current is not None
            and not is_booting
            and past.log_start(node_id) == math.inf
            and at - current.start > _SAME_START
        ):
            current = None  # the engine may have run in between, without logging it
        if current is None:
            current = Episode(kind=IncidentKind.ENGINE_RESTARTED, node_id=node_id, start=at, end=at)
            if step == "stop":
                current.cause = OutageCause.RESTART_REQUESTED
            elif _was_killed(past, node_id, at):
                current.notes.append("there was no clean shutdown")
        current.extend(at, at)
        current.evidence += evidence
        current.restarted = current.restarted or (None if step == "stop" else at)
        if step == "boot":
            current.kind, current.cause = IncidentKind.NODE_REBOOTED, None
        elif step == "start":
            yield current
            current = None
    if current is not None and (current.kind is IncidentKind.NODE_REBOOTED or sources.unread is not None):
        yield current


def _distinct_boots(boots: Sequence[Observation], starts: Sequence[Observation]) -> list[list[Observation]]:
    """Groups the reports of each boot. A source reports a boot once, and before the engine starts."""
    groups: list[list[Observation]] = []
    for boot in sorted(boots, key=lambda boot: boot.at):
        last = groups[-1] if groups and boot.at - groups[-1][0].at <= _SAME_BOOT else []
        dividers = (*starts, *(seen for seen in last if seen.source == boot.source))
        if last and not any(last[0].at <= seen.at < boot.at - TOLERANCE for seen in dividers):
            last.append(boot)
        else:
            groups.append([boot])
    return groups


def _unlogged_starts(
    past: Past, node_id: str, stops: Sequence[Observation], starts: Sequence[Observation]
) -> list[Observation]:
    """Finds engine starts that are missing from a node's log. An engine does not log its start at levels above
    ``info``.

    ``stops`` and ``starts`` are the engine's known shutdowns and starts. If a node registers with a manager after a
    shutdown, its engine must have started in between. Returns each such registration that no known start explains.
    """
    registrations = [line.observation for line in past.logged_on(Topic.REGISTERED, node_id)]
    returns = (next((seen for seen in registrations if seen.at > stop.at + TOLERANCE), None) for stop in stops)
    return [
        seen
        for stop, seen in zip(stops, returns, strict=True)
        if seen is not None and not any(stop.at <= start.at <= seen.at + TOLERANCE for start in starts)
    ]


def _restarts_in_tasks(past: Past, node_id: str) -> Iterator[Episode]:
    """Infers engine restarts from the task history, for a node that dnet-tui cannot connect to.

    A restart is assumed if the containers of several services were reported dead at the same moment.
    """
    dead = [task for task in past.tasks_on.get(node_id, ()) if was_found_dead(task)]
    for run in runs(dead, lambda task: task.since or 0.0, 0.5):
        if len({task.service_id for task in run}) > 1 and (at := run[0].since):
            evidence = [*map(past.task_observation, run)]
            yield Episode(
                kind=IncidentKind.ENGINE_RESTARTED, node_id=node_id, start=at, end=at, restarted=at, evidence=evidence
            )


def _was_killed(past: Past, node_id: str, restart: float) -> bool:
    """Returns whether there is evidence that an engine restart followed a crash or kill, not a clean shutdown.

    ``restart`` is the time at which the engine started again.

    The caller has found no shutdown message in the node's log. A missing message is not enough evidence, because it may
    be older than the part of the log that was read.
    """
    started, stopped = (
        max((line.at for line in past.logged_on(topic, node_id) if line.at < restart - TOLERANCE), default=-math.inf)
        for topic in (Topic.ENGINE_STARTED, Topic.ENGINE_STOPPING)
    )
    if started > stopped:  # an engine that did not log its start does not log its shutdown either
        return True
    finished = (
        detail.finished or 0.0 for _, detail in past.read[node_id].containers if detail.exit_code == _FOUND_DEAD
    )
    is_logged = past.log_start(node_id) < restart
    return is_logged and any(-_NOTICE < past.local_time(at, node_id) - restart < _BOOT for at in finished)


def _add_restart(restart: Episode, episodes: list[Episode]) -> None:
    """Adds a reboot or engine restart to ``episodes``, the periods in which a node was out of service.

    A restart that overlaps an outage is merged into that outage. Engine restarts in quick succession are merged into
    one.
    """
    end = restart.end or restart.start
    for episode in episodes:
        if episode.kind is IncidentKind.TASKS_MOVED and restart.start < episode.start < end:
            episode.kind, episode.down = IncidentKind.NODE_LOST, (episode.start, end)
        is_outage = episode.down is not None and (episode.includes(end, _NOTICE) or restart.includes(episode.start))
        is_repeated = episode.kind is restart.kind is IncidentKind.ENGINE_RESTARTED and episode.includes(
            restart.start, 0, _RETURN
        )
        if not (is_outage or is_repeated):
            continue
        was_stopped = bool(restart.cause) and restart.start < episode.start
        if restart.restarted is None:
            episode.cause = OutageCause.STOP_REQUESTED if was_stopped else episode.cause
            episode.started_earlier &= not was_stopped
        elif restart.kind is IncidentKind.NODE_REBOOTED or (was_stopped and episode.kind is IncidentKind.NODE_LOST):
            episode.kind, episode.cause = restart.kind, restart.cause
            episode.started_earlier &= not was_stopped
            episode.notes += restart.notes
        elif episode.kind is IncidentKind.NODE_LOST:
            episode.notes.append("its engine started again" + " without having shut down" * bool(restart.notes))
        elif is_repeated:
            episode.notes = ["it started several times"]
        episode.extend(restart.start, end)
        episode.restarted = episode.restarted or restart.restarted
        episode.evidence += restart.evidence
        return
    if restart.restarted is not None:
        episodes.append(restart)


def _add_lost_sessions(
    past: Past, node_id: str, episodes: list[Episode], excused: Sequence[tuple[float, float]]
) -> None:
    """Adds the outages that only logs still show: from a failed heartbeat until the node registered again.

    A node logs just one failed heartbeat, because it sends no more until it has a new session.
    """
    registrations = past.logged_on(Topic.REGISTERED, node_id)
    for line in past.logged_on(Topic.HEARTBEAT_FAILED, node_id):
        back = next((each for each in registrations if each.at > line.at - TOLERANCE), None)
        # Swarm waits three periods after the last heartbeat, which was at least one period before this one.
        noticed = line.at + 2 * (_heartbeat(past) - _HEARTBEAT_JITTER)
        if back is None or back.at < noticed + _heartbeat(past) or past.log_start(back.node_id) > line.at:
            continue
        if any(start - _NOTICE <= back.at and line.at <= end + _NOTICE for start, end in excused):
            continue  # the managers were at fault, or another leader may have registered the node earlier
        during = (each for each in episodes if each.includes(line.at, back.at - line.at + TOLERANCE))
        episode = next((each for each in during if each.kind is not IncidentKind.NODE_DRAINED), None)
        if episode is None:
            episodes.append(
                episode := Episode(kind=IncidentKind.NODE_LOST, node_id=node_id, start=line.at, end=back.at)
            )
        elif episode.down is not None and not episode.started_earlier:
            continue
        if episode.kind is IncidentKind.TASKS_MOVED:
            episode.kind = IncidentKind.NODE_LOST
        episode.extend(line.at, back.at)
        episode.down, episode.started_earlier = (noticed, back.at), False
        episode.evidence += line.observation, back.observation


def _add_heartbeats(past: Past, node_id: str, episodes: list[Episode], excused: Sequence[tuple[float, float]]) -> None:
    for run in runs(past.logged_on(Topic.HEARTBEAT_FAILED, node_id), lambda line: line.at, _BOOT):
        first = run[0].at
        episode = next(
            (each for each in episodes if each.kind is not IncidentKind.NODE_DRAINED and each.includes(first, _NOTICE)),
            None,
        )
        if episode is not None and episode.kind is IncidentKind.TASKS_MOVED:
            episode.kind, episode.down = IncidentKind.NODE_LOST, (episode.start, max(episode.start, run[-1].at))
            episode.end = episode.down[1]
        if episode is None:
            if any(start - _NOTICE <= first <= end + _NOTICE for start, end in excused):
                continue
            title = f"{past.node_name(node_id)} missed {plural(sum(line.similar for line in run), 'heartbeat')}"
            episode = Episode(kind=IncidentKind.NODE_LOST, node_id=node_id, start=first, end=run[-1].at, title=title)
            episodes.append(episode)
        elif episode.kind is IncidentKind.NODE_LOST and episode.cause not in _SHUTDOWNS:
            episode.cause, episode.start = OutageCause.HEARTBEATS_LOST, min(episode.start, first)
        episode.evidence += [line.observation for line in run]


def _heartbeat(past: Past) -> float:
    return past.snapshot.swarm.heartbeat if past.snapshot.swarm is not None else 5.0


def _add_detection_delay(past: Past, episode: Episode) -> None:
    """Moves the start of a node's outage back by two heartbeat periods, because Swarm notices a failed node late.

    Swarm marks a node as down three periods after its last heartbeat. The node failed within one period of that
    heartbeat, since it never sent the next. So it failed at least two periods before it was marked as down.
    """
    if episode.down is None or episode.started_earlier:
        return
    (noticed, end), delay = episode.down, max(0.0, 2 * (_heartbeat(past) - _HEARTBEAT_JITTER))
    episode.down = noticed - delay, end
    if noticed - delay < episode.start:
        episode.start = noticed - delay
        text = f"Swarm marks a node as down no sooner than {delay:g} s after it fails"
        episode.evidence.append(Observation(at=episode.start, source="timeline", text=text))


def _add_lost_leadership(
    past: Past, election: LeaderChange, node_id: str, episodes: Sequence[Episode], changes: Sequence[_Change]
) -> None:
    """Moves the start of a former leader's outage back to when the other managers lost contact with it.

    Swarm notices a failed leader late. The new leader waits six heartbeat periods before marking the old leader as
    down. The old leader is never marked as down if it returns sooner, or if no new leader is elected.

    The start is not moved if the node showed any activity between the loss of contact and the outage. An outage may
    start more than six periods after the election. Its start is then moved only if the node's own log confirms that the
    node was inactive.
    """
    lost = election.loss if election.old and election.loss else election.evidence[0]
    timeout = 6 * (_heartbeat(past) + _HEARTBEAT_JITTER) + TOLERANCE
    deadline = math.inf if election.old and past.log_start(node_id) <= lost.at else election.at + timeout
    alive = [at for at, value, _ in changes if value in ("ready", "registered")]
    alive += [line.at for topic in _SIGNS_OF_LIFE for line in past.logged_on(topic, node_id)]
    for episode in episodes:
        is_absence = episode.kind in _ABSENCES and (episode.down or episode.restarted) and not episode.started_earlier
        if (
            is_absence
            and lost.at < episode.start <= deadline
            and not any(lost.at < at <= episode.start for at in alive)
        ):
            end = episode.down[1] if episode.down else episode.end or episode.start
            episode.start, episode.down = lost.at, (lost.at, end)
            episode.evidence.append(lost)
            return


def claim_failures(episodes: Sequence[Episode], failures: Sequence[Failure]) -> list[Failure]:
    """Attaches task and container failures to the node outage or restart that caused them.

    Returns the remaining failures.
    """
    outages: dict[str, list[Episode]] = defaultdict(list)
    for episode in episodes:
        if episode.down is not None or episode.kind in (IncidentKind.NODE_REBOOTED, IncidentKind.ENGINE_RESTARTED):
            outages[episode.node_id].append(episode)
    others: list[Failure] = []
    for failure in failures:
        outage = next((each for each in outages.get(failure.node_id, ()) if _ended_with(each, failure)), None)
        if outage is not None:
            outage.failures.append(failure)
        elif not any(_is_restamped(each, failure) for each in outages.get(failure.node_id, ())):
            others.append(failure)
    return others


def _ended_with(outage: Episode, failure: Failure) -> bool:
    task = failure.task
    reported = task.since if task is not None and task.since and was_found_dead(task) else failure.at
    if failure.oom or failure.unhealthy or not any(outage.includes(at, after=_RETURN) for at in (failure.at, reported)):
        return False
    if task is None:
        is_stopped = failure.exit_code in (137, 143) and outage.includes(failure.at)
        return is_stopped or failure.exit_code == _FOUND_DEAD or failure.error.startswith("No such container")
    is_stopped = was_found_dead(task) or task.exit_code in (0, 137, 143)
    return (task.created or 0.0) <= outage.start and (is_stopped or task in outage.moved)


def _is_restamped(outage: Episode, failure: Failure) -> bool:
    """Returns whether the time of a task's failure may be wrong because of an engine restart during ``outage``.

    A restarted engine may reset the status timestamps of tasks that had failed earlier. Those tasks then seem to have
    failed at the restart.
    """
    if outage.restarted is None or failure.task is None or (failure.task.created or 0.0) > outage.start:
        return False
    is_only_in_history = all(seen.source == TASK_HISTORY for seen in failure.evidence)
    return (
        is_only_in_history and outage.restarted - TOLERANCE <= failure.at and outage.includes(failure.at, after=_RETURN)
    )


def episode_incident(past: Past, episode: Episode) -> Incident:
    name, kind = past.node_name(episode.node_id), episode.kind
    length = ""
    if episode.down is not None and episode.end is not None and episode.end - episode.start >= 1:
        # Swarm notices a node's absence only after several missed heartbeats.
        was_stopped = any(episode.start == line.at for line in past.logged_on(Topic.ENGINE_STOPPING, episode.node_id))
        length = f"{'' if was_stopped else 'at least '}{seconds_text(episode.end - episode.start)}"
    title = {
        IncidentKind.NODE_LOST: f"{name} is down"
        if episode.end is None
        else f"{name} was down{length and f' for {length}'}",
        IncidentKind.NODE_REBOOTED: f"{name} rebooted",
        IncidentKind.ENGINE_RESTARTED: f"the engine of {name} restarted",
        IncidentKind.NODE_DRAINED: f"{name} was drained",
        IncidentKind.TASKS_MOVED: f"Swarm took all tasks off {name}, for an unknown reason",
    }[kind]
    effects = [f"it was down for {length}"] if length and kind is not IncidentKind.NODE_LOST else []
    is_down = episode.end is None and kind in (IncidentKind.NODE_REBOOTED, IncidentKind.ENGINE_RESTARTED)
    moved = [task for task in episode.moved if past.successors[task.id].node_id not in ("", episode.node_id)]
    waiting = len(episode.moved) - len(moved)
    is_recorded = past.recorded_from(episode.start) < math.inf
    is_complete = is_recorded or not any(
        until > episode.start and not past.services[id].mode.is_global for id, until in past.pruned.items()
    )
    effects += [f"{'' if is_complete else 'at least '}{plural(len(moved), 'task')} moved"] if moved else []
    effects += [f"{plural(waiting, 'task')} found no other node"] if waiting else []
    moved_ids = {task.id for task in episode.moved}
    ended = sorted({each.name for each in episode.failures if each.task is None or each.task.id not in moved_ids})
    effects += [f"{listing(ended)} stopped with it"] if ended else []
    effects += dict.fromkeys(episode.notes)
    services = [Key(Kind.SERVICE, task.service_id) for task in episode.moved]
    is_planned = kind is IncidentKind.NODE_DRAINED
    severity: Severity = (
        "chg" if is_planned else "err" if episode.down or kind is IncidentKind.NODE_REBOOTED else "warn"
    )
    return Incident(
        id=f"node/{episode.node_id}/{'drain/' * is_planned}{int(episode.down[0] if episode.down else episode.start)}",
        kind=kind,
        severity=severity,
        start=episode.start,
        end=episode.end,
        started_earlier=episode.started_earlier,
        title=episode.title or title,
        past_title=f"{name} was down" if kind is IncidentKind.NODE_LOST else "",
        cause=episode.cause.value if episode.cause else "",
        effects=("it is still down", *effects) if is_down else tuple(effects),
        past_effects=("it was still down", *effects) if is_down else (),
        lanes=tuple(
            dict.fromkeys((Key(Kind.NODE, episode.node_id), *services, *(each.subject for each in episode.failures)))
        ),
        evidence=(*episode.evidence, *evidence_of(episode.failures)),
    )
