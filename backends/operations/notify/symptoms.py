"""Groups the alarms by the object that is broken, and tells when such an object is known to be fine."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from enum import IntEnum
from typing import Literal

from msgspec import Struct

from backends.model import Key, Kind, LinkState, Snapshot
from backends.state.alarms import REFIRE_DELAY, Alarm, Alarms, Rule
from backends.state.evaluation import services_health
from backends.state.relations import relations
from backends.state.slots import Problem

#: Seconds that the message about a node or the quorum waits beyond the rule's ``for``, to name what fails with it.
OUTAGE_DELAY = 20.0
#: Seconds that the message about an event, such as an OOM kill, waits for its consequences.
EVENT_DELAY = 10.0
_NODE_DOWN = "node-down"
_OUTAGES = ("quorum", _NODE_DOWN)
#: These rules all say that a service or container does not work, so they share a message.
WORKLOAD_RULES = ("replicas", "update", "unhealthy", "memory")
_STRANDED = (Problem.NODE_DOWN, Problem.UNSCHEDULABLE, Problem.UPDATE_STRANDED)
_ENGINE = Key(Kind.ENGINE, "")

Ending = Literal["recovered", "was stopped", "was removed"]


class Gravity(IntEnum):
    EVENT = 0
    WARNING = 1
    CRITICAL = 2


class Subject(Struct, frozen=True):
    """What a message is about."""

    id: str
    key: Key
    name: str
    rule: str
    node_id: str = ""
    """The node of a container without a service."""

    @property
    def is_outage(self) -> bool:
        """Whether it is a node or the quorum, whose failure causes others."""
        return self.rule in _OUTAGES


class Symptom(Struct, frozen=True):
    subject: Subject
    alarm: Alarm
    """The gravest of the subject's alarms."""
    gravity: Gravity
    due: Gravity | None
    """The gravity of the alarms that have lasted long enough, if any has."""
    lost_nodes: frozenset[str] = frozenset()
    """The IDs of the failed nodes without which a service cannot run."""

    @property
    def may_follow_outage(self) -> bool:
        return self.subject.rule in (*_OUTAGES, *WORKLOAD_RULES, "leader")


def symptoms_of(alarms: Alarms, snapshot: Snapshot, now: float) -> dict[str, Symptom]:
    """Returns the symptoms by subject ID. Problems that predate the recorder count, but such events do not."""
    groups: dict[str, list[Symptom]] = {}
    for alarm, rule in _active(alarms, now):
        subject = _subject(alarm, snapshot)
        is_critical = alarm.severity == "err" or subject.is_outage
        gravity = Gravity.EVENT if not rule.check else Gravity.CRITICAL if is_critical else Gravity.WARNING
        wait = rule.wait + (OUTAGE_DELAY if subject.is_outage else 0.0) if rule.check else EVENT_DELAY
        due = gravity if now - alarm.since >= wait else None
        groups.setdefault(subject.id, []).append(Symptom(subject, alarm, gravity, due))
    return {id: _merged(group, snapshot, now) for id, group in groups.items()}


def lost_engine(rules: Sequence[Rule], snapshot: Snapshot, since: float, now: float) -> dict[str, Symptom]:
    """Returns the only symptom that is known while the recorder's own engine does not respond."""
    name = snapshot.engine.name if snapshot.engine else "engine"
    rule = next((rule for rule in rules if rule.id == _NODE_DOWN and not rule.excludes(name)), None)
    if rule is None:
        return {}
    alarm = Alarm(
        rule=rule.id,
        subject_id="",
        key=_ENGINE,
        name=name,
        severity="err",
        reason="its engine does not respond, so nothing else is monitored",
        error=f"{snapshot.link.problem} {snapshot.link.hint}".strip(),
        since=since,
    )
    due = Gravity.CRITICAL if now - since >= rule.wait + OUTAGE_DELAY else None
    return {"engine": Symptom(Subject("engine", _ENGINE, name, rule.id), alarm, Gravity.CRITICAL, due)}


def _active(alarms: Alarms, now: float) -> Iterator[tuple[Alarm, Rule]]:
    for alarm in alarms.current.values():
        rule = alarms.rule_of(alarm)
        is_recent_event = not rule.check and not alarm.preexisting and now - (alarm.resolved_at or 0.0) < REFIRE_DELAY
        if alarm.reason and not rule.excludes(alarm.name) and (alarm.resolved_at is None or is_recent_event):
            yield alarm, rule


def _subject(alarm: Alarm, snapshot: Snapshot) -> Subject:
    family = "workload" if alarm.rule in WORKLOAD_RULES else alarm.rule
    container = snapshot.containers.get(alarm.key.id)
    workload = container or snapshot.tasks.get(alarm.key.id)
    if workload is not None and (service := snapshot.services.get(workload.service_id)):
        return Subject(f"{family}/{service.id}", service.key, service.name, alarm.rule)
    if container is not None:  # Compose replaces a container with another of the same name
        id = f"{family}/{container.node_id}/{container.name}"
        return Subject(id, alarm.key, container.name, alarm.rule, container.node_id)
    # A manager without quorum does not know the swarm's ID.
    id = family if alarm.key.kind is Kind.SWARM else f"{family}/{alarm.subject_id}"
    return Subject(id, alarm.key, alarm.name, alarm.rule, snapshot.node_id)


def _merged(group: Sequence[Symptom], snapshot: Snapshot, now: float) -> Symptom:
    worst = max(group, key=lambda each: (each.gravity, each.due is not None, -each.alarm.since))
    due = max((each.due for each in group if each.due is not None), default=None)
    key, lost = worst.subject.key, frozenset[str]()
    if (health := services_health(snapshot, now).get(key.id)) and health.problem in _STRANDED:
        nodes = (snapshot.nodes.get(task.node_id) for task in relations(snapshot).tasks_of(key.id) if not task.is_over)
        lost = frozenset(node.id for node in nodes if node and node.state != "ready")
    return Symptom(worst.subject, worst.alarm, worst.gravity, due, lost)


def ending_of(subject: Subject, snapshot: Snapshot, now: float) -> Ending | None:
    """For a subject without alarms. Returns ``None`` if it cannot be seen, or is still starting."""
    kind, id = subject.key
    if snapshot.link.state is not LinkState.LIVE:
        return None
    if kind is Kind.CONTAINER:
        return _container_ending(subject, snapshot)
    if subject.key != _ENGINE and kind is not Kind.ENGINE and not _knows_swarm(snapshot):
        return None
    if kind is Kind.SERVICE:
        return _service_ending(subject, snapshot, now)
    if kind is Kind.NODE and id not in snapshot.nodes:
        return "was removed"
    if subject.rule == "disk-full" and not (id in snapshot.load and snapshot.load[id].disk):
        return None
    return "recovered"


def _knows_swarm(snapshot: Snapshot) -> bool:
    return not snapshot.manager_problem and {Kind.NODE, Kind.SERVICE, Kind.TASK} <= snapshot.listed.keys()


def _service_ending(subject: Subject, snapshot: Snapshot, now: float) -> Ending | None:
    if (health := services_health(snapshot, now).get(subject.key.id)) is None:
        return "was removed"
    if health.state == "stopped":
        return "was stopped"
    return None if health.severity in ("chg", "err") and subject.rule in WORKLOAD_RULES else "recovered"


def _container_ending(subject: Subject, snapshot: Snapshot) -> Ending | None:
    node_id = subject.node_id
    if node_id != snapshot.node_id:
        if _knows_swarm(snapshot) and node_id not in snapshot.nodes:
            return "was removed"
        if node_id not in snapshot.links or snapshot.links[node_id].state is not LinkState.LIVE:
            return None
    if (Kind.CONTAINER, node_id) not in snapshot.listed_on:
        return None
    container = next((each for each in relations(snapshot).containers_on(node_id) if each.name == subject.name), None)
    if container is None:
        return "was removed"
    if container.state != "running":
        return "was stopped"
    return None if container.health == "starting" else "recovered"
