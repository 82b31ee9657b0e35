"""Merges and indexes the events, tasks and logs for a timeline, and converts their times to this machine's clock."""

from __future__ import annotations

import math
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import cache, cached_property
from itertools import pairwise
from typing import NamedTuple

from msgspec.structs import replace

from backends.history.timeline.host_logs import HostReport
from backends.history.timeline.incident import Observation
from backends.history.timeline.log_messages import Topic, engine_message, kernel_message
from backends.history.timeline.sources import NodeSources, Sources
from backends.model import Event, EventSource, Key, Kind, Node, Service, Task
from backends.model.relay import HELPER, OWN_PREFIXES
from backends.model.service import ONE_OFF_LABEL
from backends.state.describe import describe
from backends.state.event_times import fix_removal_times, leader_of, stamped_by
from backends.state.service_health import ServiceHealth, service_health
from backends.util.redaction import redacted_text
from backends.util.wording import duration

ENGINE_LOG, KERNEL_LOG, EVENTS, TASK_HISTORY, RECORDING = (
    "engine log",
    "kernel log",
    "events",
    "task history",
    "recording",
)
#: Seconds by which two sources may disagree on the time of the same occurrence.
TOLERANCE = 2.0
#: Seconds within which Swarm usually replaces a failed task.
_REPLACEMENT = 5.0
#: Task states that a manager sets. All others carry the time of the task's node.
_SET_BY_MANAGER = frozenset({"new", "pending", "assigned", "orphaned", "remove"})


class Logged(NamedTuple):
    """A line of a node's dockerd or kernel log that matched a known message, with its parsed fields."""

    at: float
    node_id: str
    fields: dict[str, str]
    similar: int
    """The number of log lines that this one represents: itself, plus the similar lines skipped before it."""
    observation: Observation


def seconds_text(seconds: float) -> str:
    whole = int(seconds + 0.001)
    return f"{whole} s" if whole < 120 else f"{whole // 60} min" if whole < 7200 else duration(whole)


def chronological[T](items: Sequence[T], time: Callable[[T], float]) -> list[T]:
    """Sorts to 0.1 ms: sources report the same moment with different precision, which must not decide the order."""
    first = min(map(time, items), default=0.0)
    return sorted(items, key=lambda item: round(time(item) - first, 4))


def runs[T](items: Iterable[T], at: Callable[[T], float], pause: float) -> Iterator[list[T]]:
    """Sorts items by time, and yields them in groups. A gap of more than ``pause`` seconds starts a new group."""
    run: list[T] = []
    for item in sorted(items, key=at):
        if run and at(item) - at(run[-1]) > pause:
            yield run
            run = []
        run.append(item)
    if run:
        yield run


def slots_of(tasks: Iterable[Task]) -> dict[tuple[str, int | str], list[Task]]:
    """Groups tasks by (service ID, slot). Each group is sorted oldest first.

    A global service has no slots, so its tasks are grouped by (service ID, node ID).
    """
    slots: dict[tuple[str, int | str], list[Task]] = defaultdict(list)
    for task in sorted(tasks, key=lambda task: task.created or 0.0):
        if task.service_id and task.created is not None:
            slots[task.service_id, task.slot or task.node_id].append(task)
    return slots


def _merged_tasks(sources: Sources) -> Iterable[Task]:
    """Merges recorded and live tasks. A finished task keeps its recorded time, which a restarted engine overwrites."""
    tasks = {task.id: task for task in sources.recorded.tasks}
    for task in sources.tasks:
        old = tasks.get(task.id)
        tasks[task.id] = replace(task, since=old.since) if old and old.is_over and old.state == task.state else task
    return tasks.values()


class Past:
    """The events, tasks and logs for one timeline, indexed for the functions that detect incidents."""

    def __init__(self, sources: Sources) -> None:
        self.sources, self.snapshot = sources, sources.snapshot
        self.since, self.until, self.now = sources.since, sources.until, sources.now
        self.read = {id: node for id, node in sources.nodes.items() if isinstance(node, NodeSources)}
        self.nodes: dict[str, Node] = {node.id: node for _, node in sources.recorded.nodes} | {**self.snapshot.nodes}
        self.services: dict[str, Service] = {service.id: service for _, service in sources.recorded.services}
        self.services.update(self.snapshot.services)
        self.stacks = {each.stack for each in self.services.values()} | {each.stack for each in sources.revisions}
        self._redacted = cache(redacted_text)
        self._leader = leader_of(self.snapshot.nodes)
        self._ahead = {id: clock.significant for id, clock in self.snapshot.clocks.items()}
        self._ahead.setdefault(self._leader, self._ahead.get(self.snapshot.node_id, 0.0))
        self._estimate_clocks()

        self.names = {Key(Kind.NODE, id): self.snapshot.node_name(id) for id in sources.nodes}
        self.names |= {item.key: item.name for items in (self.nodes, self.services) for item in items.values()}
        self.own = {*self.snapshot.relays_seen, *(id for id, service in self.services.items() if service.is_one_off)}
        """The IDs of dnet-tui's temporary services."""
        self.events = self._merged_events()
        """Docker events by object type, such as ``container``, oldest first."""
        self.tasks = {
            task.id: self._corrected(task) for task in _merged_tasks(sources) if task.service_id not in self.own
        }
        self.slots = slots_of(self.tasks.values())
        self.pruned = self._pruned_until()
        self.successors = {old.id: new for slot in self.slots.values() for old, new in pairwise(slot)}
        self.tasks_on: dict[str, list[Task]] = defaultdict(list)
        self.tasks_of: dict[str, list[Task]] = defaultdict(list)
        for slot in self.slots.values():
            for task in slot:
                self.tasks_on[task.node_id].append(task)
                self.tasks_of[task.service_id].append(task)
        self.logged: dict[Topic, list[Logged]] = defaultdict(list)
        """The recognized lines of all nodes' logs by message type, oldest first."""
        self._logged_on: dict[tuple[Topic, str], list[Logged]] = defaultdict(list)
        self._read_logs()
        self._first_reports = {line.fields.get("task.id", ""): line.at for line in self.logged[Topic.TASK_ERROR][::-1]}
        for task in sources.recorded.tasks:
            if task.is_over and task.since is not None:
                self._first_reports.setdefault(task.id, self.local_time(task.since, task.node_id))

    @cached_property
    def problems(self) -> dict[str, ServiceHealth]:
        """The health of the services that have a problem now, by ID."""
        tasks, now = defaultdict(list), self.now + self._ahead[self._leader]
        for task in self.sources.tasks or self.snapshot.tasks.values():
            tasks[task.service_id].append(task)
        nodes, services = self.snapshot.nodes, self.snapshot.services
        healths = {id: service_health(services[id], tasks.get(id), nodes, now) for id in services if id not in self.own}
        return {id: health for id, health in healths.items() if health.problem is not None}

    def local_time(self, at: float, node_id: str) -> float:
        return at - self._ahead.get(node_id, 0.0)

    def swarm_time(self, at: float | None) -> float | None:
        """Converts a swarm object's timestamp, such as ``CreatedAt``, from the leader's clock to this machine's."""
        return None if at is None else self.local_time(at, self._leader)

    def node_name(self, node_id: str) -> str:
        return self.names.get(Key(Kind.NODE, node_id)) or node_id[:12]

    def service_name(self, service_id: str) -> str:
        return self.names.get(Key(Kind.SERVICE, service_id)) or f"removed service {service_id[:12]}"

    def host(self, node_id: str) -> HostReport | None:
        node = self.read.get(node_id)
        return node.host if node is not None and isinstance(node.host, HostReport) else None

    def log_start(self, node_id: str) -> float:
        """Returns the time from which a node's dockerd log is available.

        Returns ``inf`` if the log was not read. Returns ``-inf`` if the log covers the node's whole time in the swarm.
        """
        host = self.host(node_id)
        if host is None or host.engine.start is None:
            return math.inf
        start, node = self.local_time(host.engine.start, node_id), self.nodes.get(node_id)
        is_whole = node is not None and start <= (self.swarm_time(node.created) or 0.0)
        return -math.inf if is_whole else start

    def logged_on(self, topic: Topic, node_id: str) -> Sequence[Logged]:
        """Returns the log lines of type ``topic`` that concern a node.

        Most of the lines come from the node's own logs. A manager's log supplies the lines which say that the node
        missed its heartbeats or registered with the manager.
        """
        return self._logged_on.get((topic, node_id), ())

    def recorded_from(self, at: float) -> float:
        """Returns the start of the recorded period that contains the given time.

        A recorded period is a time range for which dnet-tui's recording of the cluster has every task change. Returns
        infinity if the given time was not recorded, or if that part of the recording was not loaded.
        """
        recorded = self.sources.recorded
        starts = (max(start, recorded.versions_from) for start, end in recorded.spans if at <= end)
        return next((start for start in starts if start <= at), math.inf)

    def is_in_period(self, at: float) -> bool:
        return self.since <= at <= self.until

    def event_observation(self, event: Event) -> Observation:
        detail = event.text or describe(event, self.snapshot).text
        text = f"{event.type} {event.name or event.id[:12]} {event.action}{f': {detail}' if detail else ''}"
        node_id = event.id if event.type == "node" else event.node_id if event.scope != "swarm" else None
        return Observation(
            at=event.at, source=EVENTS, node="" if node_id is None else self.node_name(node_id), text=text
        )

    def task_name(self, task: Task) -> str:
        return f"{self.service_name(task.service_id)}.{task.slot or self.node_name(task.node_id)}"

    def task_observation(self, task: Task, text: str = "", at: float | None = None) -> Observation:
        """Returns a line of evidence about a task, for the timeline.

        The line consists of the task's name and ``text``. The default text is the task's state and error. Secrets in
        the text are redacted.
        """
        text = self._redacted(text or f"{task.state}{f': {task.error}' if task.error else ''}")
        return Observation(
            at=at or task.since or task.created or 0.0,
            source=TASK_HISTORY,
            node=self.node_name(task.node_id),
            text=f"{self.task_name(task)} ({task.id[:12]}) {text}",
        )

    def ended(self, task: Task) -> float:
        """Returns the best estimate of when a finished task ended.

        Normally, this is the timestamp of the task's status. But that timestamp can be much too late: a node that was
        down reports only once it is back, and a restarted engine may reset the timestamp.

        So two other times are considered: the first report that the task had ended, and the creation of its
        replacement. If either is clearly before the status timestamp, the earlier of the two is returned.
        """
        at, successor = task.since or self.now, self.successors.get(task.id)
        earlier = [self._first_reports.get(task.id, at)]
        if successor is not None and successor.created is not None and task.state in ("failed", "complete"):
            earlier.append(successor.created)
        return min(earlier) if min(earlier) < at - TOLERANCE else at

    def has_lost_successor(self, task: Task) -> bool:
        """Returns whether the task that replaced ``task`` may be missing from Swarm's task history.

        Tasks disappear from the history when a service is scaled down or a node is removed. Swarm normally creates a
        replacement before it shuts a task down, or soon after a failure. So if the next known task was created much
        later, the real replacement is probably missing.
        """
        service, successor = self.services.get(task.service_id), self.successors.get(task.id)
        if service is None or successor is None or not task.is_over:
            return False
        delay = (successor.created or 0.0) - self.ended(task)
        if task.state == "shutdown":
            return delay > TOLERANCE
        is_restarted = service.restart.condition == "any" and not service.restart.max_attempts
        return is_restarted and delay > _REPLACEMENT and self.recorded_from(successor.created or 0.0) > self.ended(task)

    def _estimate_clocks(self) -> None:
        """Estimates the clock offsets of the nodes that dnet-tui cannot connect to, from the timestamps of their tasks.

        The swarm leader sets a task's ``CreatedAt`` and ``UpdatedAt``. The task's node sets the status timestamp, which
        should lie between those two times. If it lies outside, the distance is taken as the node's clock offset.
        """
        offsets: dict[str, float] = {}
        for task in self.sources.tasks:
            if task.node_id in self._ahead or task.state in _SET_BY_MANAGER:
                continue
            if task.since is not None and task.created is not None and task.updated is not None:
                offset = task.since - min(max(task.since, task.created), task.updated)
                offsets[task.node_id] = max(offsets.get(task.node_id, 0.0), offset, key=abs)
        for node_id, offset in offsets.items():
            self._ahead[node_id] = self._ahead[self._leader] + (offset if abs(offset) > TOLERANCE else 0.0)

    def _pruned_until(self) -> dict[str, float]:
        """Maps each service ID to the time from which the service's task history is complete.

        Swarm keeps only a limited number of tasks per slot, so older tasks may have been deleted. Services that have
        not reached this limit are omitted.
        """
        default = self.snapshot.swarm.task_history if self.snapshot.swarm is not None else 5
        kept = Counter((task.service_id, task.slot or task.node_id) for task in self.sources.tasks)
        oldest: dict[tuple[str, int | str], float] = {}
        for task in self.sources.tasks:
            slot = task.service_id, task.slot or task.node_id
            oldest[slot] = min(oldest.get(slot, math.inf), self.swarm_time(task.created) or math.inf)
        pruned: dict[str, float] = {}
        for slot, count in kept.items():
            service = self.services.get(slot[0])
            if service is None or oldest[slot] == math.inf:
                continue
            limit = service.restart.max_attempts + 1 if service.restart.max_attempts else default
            if 0 <= limit <= count and oldest[slot] > (self.swarm_time(service.created) or 0.0) + 0.5:
                pruned[service.id] = max(pruned.get(service.id, 0.0), oldest[slot])
        return pruned

    def _corrected(self, task: Task) -> Task:
        clock = self._leader if task.state in _SET_BY_MANAGER else task.node_id
        if not (self._ahead.get(clock) or self._ahead[self._leader]):
            return task
        since = None if task.since is None else self.local_time(task.since, clock)
        return replace(task, created=self.swarm_time(task.created), updated=self.swarm_time(task.updated), since=since)

    def _merged_events(self) -> dict[str, list[Event]]:
        seen = (*self.sources.seen_events, *self.sources.recorded.events)
        events = [event for event in seen if event.source is EventSource.ENGINE]
        for node_id, node in self.read.items():
            for event in fix_removal_times(node.events):
                ahead = self._ahead.get(stamped_by(event, self._leader), 0.0)
                events.append(replace(event, node_id=node_id, ahead=ahead))
        unique: dict[object, Event] = {}
        for event in events:
            attributes = event.attributes
            service_id = event.id if event.type == "service" else attributes.get("com.docker.swarm.service.id", "")
            name = event.name if event.type == "service" else attributes.get("com.docker.swarm.service.name", "")
            if HELPER in attributes or ONE_OFF_LABEL in attributes or name.startswith(OWN_PREFIXES):
                self.own.update(filter(None, [service_id]))
                continue
            if service_id and name:
                self.names.setdefault(Key(Kind.SERVICE, service_id), name)
            elif event.type == "node" and event.name:
                self.names.setdefault(Key(Kind.NODE, event.id), event.name)
            # Each manager stamps a removal with its own time.
            is_removal = event.scope == "swarm" and event.action == "remove"
            if is_removal and self._is_replayed(event):
                continue
            unique.setdefault((event.id, event.action, 0 if is_removal else event.time_nano), event)
        by_type: dict[str, list[Event]] = defaultdict(list)
        for event in sorted(unique.values(), key=lambda event: event.order):
            if event.id not in self.own:
                by_type[event.type].append(event)
        return by_type

    def _is_replayed(self, removal: Event) -> bool:
        """Returns whether a ``remove`` event is probably an old one that a manager emitted again when it started.

        A starting manager replays its Raft log, and gives old removals the current time.
        """
        node = self.read.get(removal.node_id)
        return node is not None and node.engine_start is not None and -TOLERANCE < removal.time - node.engine_start < 30

    def _read_logs(self) -> None:
        lines: list[tuple[Topic, Logged]] = []
        for node_id in self.read:
            if (host := self.host(node_id)) is None:
                continue
            logs = (ENGINE_LOG, host.engine, engine_message), (KERNEL_LOG, host.kernel, kernel_message)
            for source, log, recognize in logs:
                for line in log.lines:
                    if (message := recognize(line.text)) is not None:
                        at = self.local_time(line.at, node_id)
                        text = line.text.partition(" ")[2] if line.text.startswith("time=") else line.text
                        seen = Observation(at=at, source=source, node=self.node_name(node_id), text=text)
                        lines.append((message.topic, Logged(at, node_id, message.fields, line.count, seen)))
        for topic, logged in sorted(lines, key=lambda pair: pair[1].at):
            self.logged[topic].append(logged)
            self._logged_on[topic, logged.fields.get("about_node", logged.node_id)].append(logged)
