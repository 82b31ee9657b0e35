"""Assigns each event to one activity, in constant time. Does no I/O and reads no clock."""

from __future__ import annotations

import re
from collections.abc import Hashable, Sequence
from operator import attrgetter
from typing import Literal

from msgspec import Struct

from backends.model import STACK_LABEL, Event, Snapshot
from backends.model.api import EventLog
from backends.model.container import PROJECT_LABEL, TASK_LABEL
from backends.state.activity.noise import Noise
from backends.state.describe import exit_code
from backends.state.relations import relations
from backends.state.secrets import service_id_of
from backends.state.slots import created_at
from backends.state.store import identity

#: Between this and twice as many events are kept. Hidden ones do not count.
LIMIT = 2500
#: Seconds between the events of one command, between a change and its effects, and between repetitions.
_AT_ONCE, _EFFECT, _REPEAT = 3.0, 60.0, 3600.0
_SKEW = 1.0
#: This many new events within ``_AT_ONCE`` are a storm.
_STORM = 500
#: The steps in the life of a task. Its container's events and the polled task list can both report each step.
STEPS = {"create": "new", "created": "new", "start": "up", "running": "up"}
STEPS |= dict.fromkeys(("die", "complete", "shutdown", "failed", "rejected", "orphaned"), "end")
UNHEALTHY = "health_status: unhealthy"
#: Actions that may turn out to be part of a start or an exit.
_SIGNS = frozenset({"kill", "stop", "oom", UNHEALTHY, "connect", "disconnect", "mount", "unmount", "attach"})
_AFTERMATH = frozenset({"stop", "restart", "destroy", "disconnect", "unmount", "oom"})
_ROLLING = ("updating", "rollback_started")
Topic = Literal["life", "change", "node", "exec", "other"]


class Activity(Struct, eq=False):
    """One thing that happened. Only the fold changes it, and always together with the number of its events."""

    id: int
    topic: Topic
    stack: str
    lead: Event
    """The latest event that was news. It gives the activity its time and its object."""
    events: list[Event] = []
    result: str | int = ""
    """How a container ended: an exit code, ``unhealthy``, ``oom``, ``stopped`` or a task state."""
    ends: int = 0
    is_up: bool = False


def run_of(event: Event) -> str:
    return event.attributes.get(TASK_LABEL) or event.id


def slot_of(event: Event) -> str:
    """Returns the replica number in an event of a task or its container; empty for a global service."""
    slot = event.attributes.get("slot") or event.name.removesuffix(f".{run_of(event)}").rpartition(".")[2]
    return slot if slot.isdigit() and slot != "0" else ""


def event_stack(event: Event, snapshot: Snapshot) -> str:
    """Returns an event's stack or Compose project. Without labels and a known service, the name's prefix decides."""
    values = event.attributes
    if event.type == "container":
        return values.get(STACK_LABEL) or values.get(PROJECT_LABEL, "")
    if service := snapshot.services.get(values.get("service", event.id)):
        return service.stack
    if container := snapshot.containers.get(values.get("container", "")):
        return container.stack or container.project
    name = event.name or event.id
    if event.type in ("stack", "node", "image") or "_" not in name:
        return name if event.type == "stack" else ""
    prefixes = (name[: match.start()] for match in re.finditer("_", name))
    return next((prefix for prefix in prefixes if prefix in snapshot.stacks), name.partition("_")[0])


def _task_result(event: Event) -> str | int:
    error = event.text if event.action == "failed" else ""
    if "unhealthy container" in error:
        return "unhealthy"
    if code := re.search(r"non-zero exit \((\d{1,9})\)", error):
        return int(code[1])
    return 0 if event.action == "complete" else "stopped" if event.action == "shutdown" else event.action


def _causal_order(event: Event) -> int:
    """Sorts a change of the swarm before its effects, although the nodes' clocks are known only roughly."""
    return event.order - (int(_SKEW * 1e9) if event.scope == "swarm" and event.type != "task" else 0)


def _within(activity: Activity | None, event: Event, seconds: float) -> Activity | None:
    return activity if activity and activity.events and event.at - activity.lead.at <= seconds else None


class _Fold:
    """Needs the events of each replica in time order, and sets ``is_stale`` if a late one may change the result."""

    def __init__(self, events: Sequence[Event], snapshot: Snapshot) -> None:
        self.activities: dict[int, Activity] = {}
        self.index: dict[Hashable, Activity] = {}
        self.is_stale = False
        self._results = {e.id: _task_result(e) for e in events if e.type == "task" and STEPS.get(e.action) == "end"}
        for event in events:
            self.add(event, snapshot)
        self.is_stale = False

    def add(self, event: Event, snapshot: Snapshot) -> None:
        kind, action = event.type, event.action
        if action.startswith("exec_"):
            run = event.attributes.get("execID")
            key = (event.id, action.partition(":")[2])
            activity = self.index.get(run) or self._continue(key, _EFFECT, "exec", event, snapshot)
            self.index[run or key] = activity
        elif kind in ("container", "task") and action in STEPS:
            activity = self._step(event, snapshot)
        elif kind in ("container", "task") or "container" in event.attributes:
            activity = self._between_steps(event, snapshot)
        elif kind == "node":
            is_out = event.attributes.get("state.new") == "down" or event.attributes.get("availability.new") == "drain"
            activity = self._continue(event.id, _AT_ONCE, "node", event, snapshot)
            if is_out:
                self.index["out", event.id] = self.index["out"] = activity
        elif kind in ("service", "stack") or (kind and event.scope == "swarm"):
            activity = self._change(event, snapshot)
        else:
            activity = self._continue((kind or event.time, action, event.node_id), _AT_ONCE, "other", event, snapshot)
        activity.events.append(event)

    def _new(self, topic: Topic, event: Event, snapshot: Snapshot) -> Activity:
        id = identity(event)
        while id in self.activities:
            id += 1
        activity = self.activities[id] = Activity(id, topic, event_stack(event, snapshot), event)
        return activity

    def _continue(self, key: Hashable, seconds: float, topic: Topic, event: Event, snapshot: Snapshot) -> Activity:
        activity = _within(self.index.get(key), event, seconds)
        if activity is None or activity.stack != event_stack(event, snapshot):
            activity = self.index[key] = self._new(topic, event, snapshot)
        activity.lead = event
        return activity

    def _change(self, event: Event, snapshot: Snapshot) -> Activity:
        index, values = self.index, event.attributes
        own, stack = index.get(event.id), event_stack(event, snapshot)
        is_echo = event.action == "update" and not values.keys() & {"image.new", "replicas.new", "updatestate.old"}
        activity = _within(own, event, 1.0) if is_echo else None
        if values.get("updatestate.old") in _ROLLING:
            activity = index.get(("rolling", event.id), own)
        if activity is None:
            activity = _within(index.get(("stack", stack)), event, _EFFECT if event.type == "stack" else _AT_ONCE)
            # A deploy or rollback may save a baseline before its changes, and saves its own revision after them.
            types = [one.type for one in activity.events] if activity and event.type == "stack" else []
            follows_baseline = types[:1] == ["stack"] and "stack" not in types[1:]
            if not stack or activity is None or (activity is own and not follows_baseline):
                activity = index["stack", stack] = self._new("change", event, snapshot)
        index[event.id], activity.lead = activity, event
        if event.action != "update" or "replicas.new" in values or "updatestate.new" in values:
            effect = index.get(("any", event.id))
            self.is_stale |= effect is not None and effect is not activity and effect.lead.at > event.at - _SKEW
            index.pop(("rolling", event.id), None)
            index["rolling" if values.get("updatestate.new") in _ROLLING else "tasks", event.id] = activity
        return activity

    def _between_steps(self, event: Event, snapshot: Snapshot) -> Activity:
        action = event.action
        id = event.id if event.type in ("container", "task") else event.attributes["container"]
        if id != event.id and (of_task := self.index.get((id, "task"))):  # Swarm attaches its networks and volumes
            return of_task
        is_cleanup = action == "destroy" and TASK_LABEL in event.attributes
        ended = self.index.get((id, "ended"))
        if is_cleanup and (known := ended or self.index.get(("any", service_id_of(event)))):
            return known
        if action in _AFTERMATH and ended and event.at - ended.events[-1].at < _AT_ONCE:
            if action == "oom" and ended.ends == 1 and ended.result == 137:  # Docker may report the exit first
                ended.result = "oom"
            return ended
        if action == "health_status: healthy":
            signs = self.index.pop((id, "signs"), None)
            if signs is None and (started := self.index.pop((id, "started"), None)):
                return started
        if action not in _SIGNS:
            return self._continue((id, action), _AT_ONCE, "other", event, snapshot)
        signs = _within(self.index.get((id, "signs")), event, _EFFECT) or self._new("other", event, snapshot)
        self.index[id, "signs"], signs.lead = signs, event
        return signs

    def _take_signs(self, event: Event) -> list[Event]:
        signs = self.index.pop((event.id, "signs"), None)
        slow = ("kill", "connect", "disconnect") if TASK_LABEL in event.attributes else ("kill",)
        setup = () if STEPS[event.action] == "end" else ("connect", "mount", "unmount", "attach")
        if signs is None or not _within(signs, event, _EFFECT if signs.lead.action in slow + setup else _AT_ONCE):
            return []
        return self.activities.pop(signs.id).events

    def _result(self, event: Event, signs: Sequence[Event]) -> str | int:
        if event.type == "task":
            return _task_result(event)
        task_result, code = self._results.get(run_of(event)), exit_code(event)
        if code and any(sign.action == "oom" and event.at - sign.at < _AT_ONCE for sign in signs):
            return "oom"
        is_stopped = any(sign.attributes.get("signal") in ("2", "3", "9", "15") for sign in signs)
        is_sick = TASK_LABEL in event.attributes and any(sign.action == UNHEALTHY for sign in signs)
        if is_stopped and is_sick and task_result != "stopped":
            return "unhealthy"
        return (
            task_result if task_result is not None else "stopped" if is_stopped else "ended" if code is None else code
        )

    def _step(self, event: Event, snapshot: Snapshot) -> Activity:
        index, step, run, service = self.index, STEPS[event.action], run_of(event), service_id_of(event)
        signs = self._take_signs(event)
        result = self._result(event, signs) if step == "end" else ""
        if activity := index.get((run, step)) if service else None:  # the second report of this step
            is_explained = event.type == "task" and activity.result in ("oom", "unhealthy") and result != "stopped"
            assumed = activity.result if activity.ends else "stopped"
            self.is_stale |= step == "end" and result != assumed and not is_explained
        else:
            activity = index[run, step] = index["any", service] = self._first_report(event, result, snapshot)
        if service:
            index[event.id, "task"] = activity
        if step != "new":
            index[event.id, "ended" if step == "end" else "started"] = activity
        activity.events += signs
        return activity

    def _first_report(self, event: Event, result: str | int, snapshot: Snapshot) -> Activity:
        index, step, run, service = self.index, STEPS[event.action], run_of(event), service_id_of(event)
        replica = (service, slot_of(event) or event.node_id) if service else run
        last = _within(index.pop(("life", replica), None), event, _REPEAT)
        self.is_stale |= last is not None and event.at < last.lead.at
        down = last if last and not last.is_up else None
        if result == "stopped":
            activity = self._occasion(event, None, snapshot) if service else None
        elif step == "end":
            fresh = _within(last, event, _EFFECT) if last and not last.ends else None
            activity = _within(index.get((replica, result)), event, _REPEAT) or fresh
            if activity and fresh and fresh is not activity:  # the replacement was reported before the exit
                activity.events += self.activities.pop(fresh.id).events
                index |= dict.fromkeys([key for key, one in index.items() if one is fresh], activity)
        elif not service:
            activity = _within(down, event, _AT_ONCE) if down and down.result == "stopped" else down
        else:
            activity = index.get((run, "new")) or self._occasion(event, down, snapshot)
        activity = activity or self._new("life", event, snapshot)
        if activity.topic == "life":
            index["life", replica], activity.is_up = activity, step == "up"
            activity.lead = activity.lead if step == "new" else event
            if step == "end":
                index[replica, result], activity.result = activity, result
                activity.ends += 1
        return activity

    def _occasion(self, event: Event, failure: Activity | None, snapshot: Snapshot) -> Activity | None:
        """Returns the change of a service or node during which a task came or went, or ``failure`` if later."""
        index, service = self.index, service_id_of(event)
        change = index.get(("rolling", service)) or _within(index.get(("tasks", service)), event, _EFFECT)
        outage = None
        if STEPS[event.action] == "end":
            out = index.get(("out", event.node_id))
            outage = out and _within(index.get(event.node_id), event, _EFFECT)
        elif _within(index.get("out"), event, _EFFECT) and (task := snapshot.tasks.get(run_of(event))):
            tasks = relations(snapshot).tasks_of(service)
            earlier = [t for t in tasks if t.replica == task.replica and created_at(t) < created_at(task)]
            if earlier:
                outage = _within(index.get(("out", max(earlier, key=created_at).node_id)), event, _EFFECT)
        latest = max(filter(None, (change, outage, failure)), key=attrgetter("lead.at"), default=None)
        self.is_stale |= latest is not None and event.at < latest.events[0].at - _SKEW
        return latest


class _Activities:
    def __init__(self) -> None:
        self._log: EventLog | None = None
        self._total = self._services = 0

    def read(self, log: EventLog, snapshot: Snapshot, glance: bool = False) -> Sequence[Activity]:
        if log is not self._log or log.total < self._total:
            self._log, self._total, self._noise = log, 0, Noise()
            self._events: list[Event] = []
            self._sorted: list[Activity] = []
            self._fold = _Fold((), snapshot)
        noise, fold, events = self._noise, self._fold, self._events
        arrived = log.after(self._total) if self._total else log.tail(log.total)
        new = [event for event in arrived if not noise.hides(event, snapshot)]
        noise.trim(8 * LIMIT)
        has_other_services = self._services != len(snapshot.services)
        self._total, self._services = log.total, len(snapshot.services)
        if not new and not has_other_services and (glance or not fold.is_stale):
            return self._sorted
        is_backlog = bool(new and events) and new[0].at < events[-1].at - _EFFECT
        events += new
        fold.is_stale |= is_backlog or has_other_services or noise.learned or len(events) > 2 * LIMIT
        if glance and len(new) > _STORM and new[-1].at - new[-_STORM].at < _AT_ONCE:
            del events[:-LIMIT]
            self._fold = _Fold(new[-_STORM // 5 :], snapshot)
            self._fold.is_stale = True
        else:
            if has_other_services or noise.learned:
                events[:] = [event for event in events if not noise.hides(event, snapshot)]
            noise.learned = False
            for event in () if fold.is_stale else new:
                fold.add(event, snapshot)
            if fold.is_stale:
                self._events = sorted(events, key=_causal_order)[-LIMIT:]
                self._fold = _Fold(self._events, snapshot)
        self._sorted = sorted(self._fold.activities.values(), key=lambda one: one.lead.ahead - one.lead.time)
        return self._sorted


def activities(log: EventLog, snapshot: Snapshot, glance: bool = False) -> Sequence[Activity]:
    """Returns what happened, newest first. Folds only the events that have arrived since the last call.

    With ``glance``, only the newest events of a storm are folded. The others wait for a later call.
    """
    cache: _Activities = snapshot.caches[_Activities]
    return cache.read(log, snapshot, glance)
