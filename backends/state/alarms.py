"""Alarm rules, and the pure state machine that fires and resolves alarms.

A rule is triggered by a Docker event or by a ``Finding``. In the second case, the alarm shows the message of the
``Finding``.

To add an alarm, add a ``Rule``. If nothing detects the problem yet, also add a ``Finding`` with a new ``check`` name in
``backends.state.findings``.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from fnmatch import fnmatchcase
from typing import Literal

from backends.model import Event, Key, Kind, LinkState, Snapshot
from backends.model.service import ONE_OFF_LABEL
from backends.state.evaluation import services_health
from backends.state.event_times import leader_of
from backends.state.findings import Finding, findings
from backends.state.relations import relations
from backends.state.severity import Severity

#: Seconds an alarm must stay resolved before it can fire again, so that a flapping alarm fires once.
REFIRE_DELAY = 60.0
#: By default, problems seen within this many seconds of first loading the data are shown, but do not fire.
STARTUP_GRACE = 10.0
#: Seconds between rechecks of a disk or load alarm while its node reports no metrics.
_NO_METRICS_RECHECK = 5.0
#: Maximum number of resolved alarms kept.
MAX_RESOLVED = 200
#: The UI's notification channels: terminal bell, on-screen message, terminal notification, command.
CHANNELS = ("bell", "message", "terminal", "command")
#: The channel that only the recorder uses. It also runs the command.
WEBHOOK = "webhook"


@dataclass(frozen=True, slots=True, kw_only=True)
class Rule:
    """A condition that fires an alarm, and how long it must last."""

    id: str
    when: str
    """The condition as shown to the user, such as ``a service is missing replicas``."""
    check: str = ""
    """The health check whose problems trigger this rule, such as ``replicas`` (see ``Finding.check``). Empty if an
    event, such as an OOM kill, triggers the rule.
    """
    needs: Literal["", "containers", "metrics"] = ""
    """What a cluster in the background must fetch for this rule. Metrics include the containers."""
    wait: float = 0.0
    """Seconds for which the condition must last before the alarm fires."""
    grace: float = STARTUP_GRACE
    """Seconds from the first evaluation until this rule's data is complete. A problem seen by then is pre-existing."""
    is_dated: bool = False
    """Whether the findings have a reliable start, which may make one pre-existing although it is seen much later."""
    severe: bool = False
    """Whether the rule rings the terminal bell by default."""
    only_errors: bool = False
    """Whether to ignore warnings and fire only for errors."""
    notify: tuple[str, ...] | None = None
    """The notification channels (see ``CHANNELS``) that the user chose for this rule; ``None`` uses the default."""
    cause: str = ""
    """ID of another rule that often reports the root cause: for example, an OOM kill causes missing replicas.

    If that rule has just fired for the same object, this rule sends no second notification.
    """
    off: tuple[str, ...] = ()
    """Glob patterns of object names for which the rule never fires; ``*`` disables the rule."""

    @property
    def channels(self) -> tuple[str, ...]:
        """How this alarm rule notifies the user, such as ``("bell", "message")``. ``CHANNELS`` lists the choices."""
        return self.notify if self.notify is not None else ("bell", "message") if self.severe else ("message",)

    @property
    def is_off(self) -> bool:
        return "*" in self.off

    def excludes(self, name: str) -> bool:
        """Returns whether this alarm rule is turned off for the service, node or other object called ``name``."""
        return any(fnmatchcase(name, pattern) for pattern in self.off)


RULES: tuple[Rule, ...] = (
    Rule(id="replicas", when="a service is missing replicas", check="replicas", wait=30.0, severe=True, cause="memory"),
    Rule(id="node-down", when="a node is down", check="nodes", wait=10.0, grace=0.0, severe=True),
    Rule(id="quorum", when="the swarm has no quorum", check="quorum", wait=10.0, severe=True, only_errors=True),
    Rule(id="leader", when="another manager becomes leader"),
    Rule(id="memory", when="a container is OOM-killed", severe=True),
    Rule(
        id="unhealthy",
        when="a container is unhealthy, or keeps restarting",
        check="health",
        needs="containers",
        wait=30,
    ),
    Rule(id="update", when="a service update is paused or stuck", check="updates"),
    Rule(id="network-full", when="under 10 % of a network's addresses are left", check="networks"),
    Rule(id="disk-full", when="under 10 % of a node's disk is free", check="disk", needs="metrics", wait=30),
    Rule(
        id="load",
        when="a container is near its memory limit, throttled or OOM-killed",
        check="load",
        needs="metrics",
        notify=(),
    ),
    Rule(id="certificate", when="the root certificate expires within 30 days", check="certificate"),
    Rule(
        id="data",
        when="a task left its data behind, or a volume is split",
        check="data",
        wait=5.0,
        is_dated=True,
        severe=True,
    ),
)

_SWARM = frozenset({Kind.NODE, Kind.SERVICE})
#: Identifies an alarm: (rule ID, ID of the affected object).
AlarmId = tuple[str, str]


@dataclass(frozen=True, slots=True, kw_only=True)
class Alarm:
    """An alarm about a problem in the cluster, such as missing replicas. It may be active or resolved."""

    rule: str
    subject_id: str
    key: Key
    """The affected object, which the user can navigate to from the alarm."""
    name: str
    severity: Severity
    reason: str
    error: str = ""
    since: float
    start_unknown: bool = False
    """True if the problem started at an unknown time before ``since``."""
    resolved_at: float | None = None
    fired_at: float | None = None
    """Time at which the alarm fired. ``None`` if the problem has not lasted long enough yet, is muted, or already
    existed when dnet-tui started.
    """
    preexisting: bool = False
    """True if the problem was already present when the data was first loaded. Such an alarm is shown but does not fire.
    """
    due: bool = False
    """Whether the problem has lasted long enough for the alarm to fire."""
    muted: bool = False
    """Whether the alarm is muted until the problem is resolved."""
    times: int = 1
    """How often the problem has occurred. A problem that returns within ``REFIRE_DELAY`` seconds increments this count
    instead of creating a new alarm.
    """

    @property
    def id(self) -> AlarmId:
        return self.rule, self.subject_id

    @property
    def listed(self) -> bool:
        return bool(self.reason) and (self.due or self.preexisting)


@dataclass(frozen=True, slots=True, kw_only=True)
class Alarms:
    rules: tuple[Rule, ...] = RULES
    failures: Mapping[AlarmId, str] = field(default_factory=dict)
    """For each alarm whose user-configured notification command failed, the error message."""
    current: Mapping[AlarmId, Alarm] = field(default_factory=dict)
    """Active and recently resolved alarms."""
    past: tuple[Alarm, ...] = ()
    """Resolved alarms, oldest first."""
    fired: tuple[Alarm, ...] = ()
    """Alarms that fired in the most recent call to ``advance``."""
    next: float = 0.0
    """Time at which the alarms must be evaluated again even if the cluster has not changed, e.g. because a rule's delay
    ends.
    """
    mutes: Mapping[AlarmId, float] = field(default_factory=dict)
    """Time until which each temporarily muted alarm stays muted."""
    leader: str = ""
    first_read: Mapping[str, float] = field(default_factory=dict)
    """When dnet-tui first loaded each node's containers, by node ID. The key ``""`` holds the time at which the swarm's
    services and nodes were first loaded.
    """
    last_findings: tuple[Finding, ...] = ()

    @property
    def listed(self) -> tuple[Alarm, ...]:
        """The alarms to show to the user: past ones first, then current ones.

        Each alarm rule sets a delay, and an alarm is shown only once its problem has lasted that long. A problem that
        already existed when dnet-tui started is shown at once.
        """
        return (*self.past, *(alarm for alarm in self.current.values() if alarm.listed))

    def first_seen(self, finding: Finding) -> float | None:
        """Returns the time since which a finding's alarm has been open without interruption, if known."""
        alarms = (self.current.get((rule.id, finding.key.id)) for rule in self.rules if rule.check == finding.check)
        return next((alarm.since for alarm in alarms if alarm and alarm.resolved_at is None and alarm.times == 1), None)

    def rule_of(self, alarm: Alarm) -> Rule:
        return next(rule for rule in self.rules if rule.id == alarm.rule)

    def is_muted(self, alarm: Alarm, now: float) -> bool:
        """Returns whether the alarm is muted, or its rule is disabled for the affected object."""
        return alarm.muted or self.mutes.get(alarm.id, 0.0) > now or self.rule_of(alarm).excludes(alarm.name)


def advance(state: Alarms, snapshot: Snapshot, events: Sequence[Event], now: float) -> Alarms:
    """Fires and resolves alarms for a new snapshot, and returns the new alarm state.

    ``events`` are the events received since the previous call. If nothing changed, ``state`` itself is returned.
    """
    unchanged = replace(state, fired=()) if state.fired else state
    managed = snapshot.is_manager and not snapshot.manager_problem
    if snapshot.link.state is not LinkState.LIVE or (managed and _SWARM - snapshot.listed.keys()):
        return unchanged
    current_findings, leader = findings(snapshot, snapshot.taken), leader_of(snapshot.nodes) or state.leader
    killed = [event for event in events if event.action == "oom" and ONE_OFF_LABEL not in event.attributes]
    nodes = {"", *(node for kind, node in snapshot.listed_on if kind is Kind.CONTAINER)}
    same = current_findings is state.last_findings and leader == state.leader and nodes <= state.first_read.keys()
    if same and not killed and now < state.next:
        return unchanged
    first_read = {**dict.fromkeys(nodes, now), **state.first_read}
    active = {rule.id: rule for rule in state.rules if not rule.is_off}
    present = {
        alarm.id: alarm
        for alarm in _from_findings(current_findings, active.values(), snapshot, first_read, state.current, now)
    }
    if not state.first_read and "replicas" in active:
        # Why replicas are missing is unknown until the tasks have been fetched. Add a hidden placeholder, so that the
        # real alarm later counts as pre-existing.
        for service_id, health in services_health(snapshot, now).items():
            if health.running + health.completed < health.desired and ("replicas", service_id) not in present:
                key = Key(Kind.SERVICE, service_id)
                placeholder = Alarm(
                    rule="replicas",
                    subject_id=service_id,
                    key=key,
                    name="",
                    severity="err",
                    reason="",
                    since=now,
                    preexisting=True,
                )
                present[placeholder.id] = placeholder
    if "memory" in active:
        for event in killed:
            alarm = _oom_alarm(event, snapshot, first_read[""], now)
            earlier = present.get(alarm.id)
            present[alarm.id] = replace(alarm, times=1 + (earlier.times if earlier is not None else 0))
    if "leader" in active and state.leader not in ("", leader):
        alarm = _leader_alarm(snapshot, leader, state.leader, now)
        present[alarm.id] = alarm

    current: dict[AlarmId, Alarm] = {}
    past = list(state.past)
    next_check = float("inf")
    for alarm in state.current.values():
        if alarm.resolved_at is None and alarm.id not in present:
            if _lacks_metrics(alarm, active, snapshot):
                next_check = now + _NO_METRICS_RECHECK
            else:
                alarm = replace(alarm, resolved_at=now)
        if alarm.resolved_at is None or (
            now - alarm.resolved_at < REFIRE_DELAY and (alarm.listed or alarm.preexisting)
        ):
            current[alarm.id] = alarm
        elif alarm.listed:
            past.append(alarm)
    fired: list[Alarm] = []
    for id, new in present.items():
        old, rule = current.get(id), active[id[0]]
        alarm = new if old is None else _merge(old, new)
        if not alarm.preexisting and alarm.fired_at is None:
            fires_at = max(alarm.since + rule.wait, state.mutes.get(id, 0.0))
            if (due := now >= alarm.since + rule.wait) != alarm.due:
                alarm = replace(alarm, due=due)
            if now < fires_at:
                next_check = min(next_check, fires_at)
            elif not alarm.muted and not rule.excludes(alarm.name):
                cause = current.get((rule.cause, alarm.subject_id))
                cause_fired_at = cause.fired_at if cause is not None else None
                alarm = replace(alarm, fired_at=cause_fired_at or now)
                if cause_fired_at is None:
                    fired.append(alarm)
        current[id] = alarm
    retained = {*current, *[alarm.id for alarm in past[-MAX_RESOLVED:]]}
    return replace(
        state,
        failures={id: error for id, error in state.failures.items() if id in retained},
        mutes={id: until for id, until in state.mutes.items() if until > now},
        current=current,
        past=tuple(past[-MAX_RESOLVED:]),
        fired=tuple(fired),
        next=next_check,
        leader=leader,
        first_read=first_read,
        last_findings=current_findings,
    )


def mute(state: Alarms, alarm: Alarm, until: float | None = None) -> Alarms:
    """Mutes an alarm, and returns the new alarm state.

    ``until`` is the time at which the muting ends. A time in the past unmutes the alarm. ``None`` mutes the alarm until
    its problem is resolved.
    """
    if (existing := state.current.get(alarm.id)) is not None:
        state = replace(state, current={**state.current, alarm.id: replace(existing, muted=until is None)})
    return replace(state, mutes={**state.mutes, alarm.id: until or 0.0}, next=0.0)


def _lacks_metrics(alarm: Alarm, rules: Mapping[str, Rule], snapshot: Snapshot) -> bool:
    """Returns whether an alarm about disk space, CPU or memory cannot be rechecked, because its node currently reports
    no metrics.
    """
    check = rules[alarm.rule].check if alarm.rule in rules else ""
    subject = snapshot.containers.get(alarm.subject_id) or snapshot.tasks.get(alarm.subject_id)
    load = snapshot.load.get(subject.node_id if subject is not None else alarm.subject_id)
    return load is not None and ((check == "disk" and not load.disk) or (check == "load" and not load.at))


def _merge(old: Alarm, new: Alarm) -> Alarm:
    """Merges two alarms about the same problem, and returns the result. ``new`` is the later of the two.

    The result normally counts as the old alarm with updated details. If a warning has become an error, the result
    counts as a new alarm, so that the user can be notified again.
    """
    if not old.reason:
        return new
    if new.severity == "err" != old.severity:
        return replace(new, since=old.since, preexisting=new.preexisting and new.rule == "data", muted=old.muted)
    recurred = old.resolved_at is not None
    if not recurred and (old.reason, old.error) == (new.reason, new.error):
        return old
    updates = {name: getattr(new, name) for name in ("key", "name", "reason", "error", "resolved_at")}
    return replace(old, times=old.times + recurred * new.times, **updates)


def _from_findings(
    current_findings: Iterable[Finding],
    rules: Iterable[Rule],
    snapshot: Snapshot,
    first_read: Mapping[str, float],
    current: Mapping[AlarmId, Alarm],
    now: float,
) -> Iterator[Alarm]:
    by_check = {rule.check: rule for rule in rules if rule.check}
    for finding in current_findings:
        rule = by_check.get(finding.check)
        if rule is None or finding.severity not in (("err",) if rule.only_errors else ("err", "warn")):
            continue
        container = snapshot.containers.get(finding.key.id)
        # A network's address count gets more accurate with each node that reports its containers.
        read = first_read.get(container.node_id if container else "", now)
        read = max(first_read.values()) if finding.kind is Kind.NETWORK else read
        old = current.get((rule.id, finding.key.id))
        preexisting = (
            now == read
            or now - read < rule.grace
            or (old is not None and not old.reason)
            or (rule.is_dated and (finding.since or now) < first_read[""])
        )
        started = (finding.since or finding.began_before) if preexisting else now
        yield Alarm(
            rule=rule.id,
            subject_id=finding.key.id,
            key=finding.key,
            name=finding.name,
            severity=finding.severity,
            reason=finding.cause or finding.message,
            error=finding.error,
            since=min(started or now, now),
            start_unknown=preexisting and finding.since is None,
            preexisting=preexisting,
        )


def _oom_alarm(event: Event, snapshot: Snapshot, first_read: float, now: float) -> Alarm:
    """Builds the alarm for an OOM-killed container.

    If the container belongs to a service, the alarm is about the service. Swarm creates a new task for each restart, so
    repeated kills would otherwise each get their own alarm.
    """
    service = event.attributes.get("com.docker.swarm.service.id", "")
    at = min(event.at, now)
    owner = snapshot.services.get(service)
    name = relations(snapshot).short_name(event.name, event.attributes.get("com.docker.swarm.task.id", ""))
    return Alarm(
        rule="memory",
        subject_id=service or event.id,
        key=Key(Kind.SERVICE, service) if service else Key(Kind.CONTAINER, event.id),
        name=owner.name if owner is not None else name,
        severity="err",
        reason="one of its processes was OOM-killed",
        since=at,
        resolved_at=at,
        preexisting=at - first_read < STARTUP_GRACE,
    )


def _leader_alarm(snapshot: Snapshot, leader: str, previous: str, now: float) -> Alarm:
    node, old = snapshot.nodes[leader], snapshot.nodes.get(previous)
    why = f"is the new leader, replacing {old.name if old is not None else previous[:12]}"
    return Alarm(
        rule="leader",
        subject_id="",
        key=node.key,
        name=node.name,
        severity="warn",
        reason=why,
        since=now,
        resolved_at=now,
    )
