"""Alarms: what rings by which rule, and what became of it. Pure.

A rule rings for what "Needs attention" lists (``backends.state.findings``), in its words, or for something that happens
in a moment. To add one, add a ``Rule``; where nothing finds it yet, add a finding with a ``check`` of its own.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from fnmatch import fnmatchcase

from backends.model import Event, Key, Kind, LinkState, Snapshot
from backends.state.event_times import leader_of
from backends.state.findings import Finding, findings
from backends.state.judged import services_health
from backends.state.relations import relations
from backends.state.service_health import FAILURE_WINDOW
from backends.state.severity import Severity

#: Seconds for which an alarm must have been over before it can ring again: one that comes and goes rings once.
REST = 60.0
#: Seconds after something is first read in which its troubles count as old: they are shown, and do not ring.
FIRST = 10.0
#: Seconds between two looks whether an alarm is over whose figures are not read.
_UNREAD = 5.0
#: Alarms that are over, at most.
KEPT = 200
#: Ways of telling: the terminal's bell, a message on the screen, a notification of the terminal, a command.
WAYS = ("bell", "message", "terminal", "command")


@dataclass(frozen=True, slots=True, kw_only=True)
class Rule:
    """What rings, and after which time."""

    id: str
    when: str
    """Part of a sentence: ``a service lacks replicas``."""
    check: str = ""
    """Check whose findings ring; empty where it is something that happens."""
    wait: float = 0.0
    """Seconds for which it must last."""
    severe: bool = False
    """Whether the bell rings for it, too, unless ``tell`` says something else."""
    only_errors: bool = False
    """Whether warnings are left out."""
    tell: tuple[str, ...] | None = None
    """Ways in which the user wants to be told, of ``WAYS``; ``None`` is the default."""
    cause: str = ""
    """Rule whose alarm about the same object, if it rang just before, tells of this one, too."""
    off: tuple[str, ...] = ()
    """Patterns of names for which it never rings; ``*`` switches it off."""

    @property
    def ways(self) -> tuple[str, ...]:
        """Ways in which it tells."""
        return self.tell if self.tell is not None else ("bell", "message") if self.severe else ("message",)

    @property
    def is_off(self) -> bool:
        return "*" in self.off

    def spares(self, name: str) -> bool:
        """Tells whether it never rings for this name."""
        return any(fnmatchcase(name, pattern) for pattern in self.off)


RULES: tuple[Rule, ...] = (
    Rule(id="replicas", when="a service lacks replicas", check="replicas", wait=30.0, severe=True, cause="memory"),
    Rule(id="node-down", when="a node is down", check="nodes", wait=10.0, severe=True),
    Rule(id="quorum", when="the swarm has no quorum", check="quorum", wait=10.0, severe=True, only_errors=True),
    Rule(id="leader", when="another manager becomes leader"),
    Rule(id="memory", when="a container is killed for memory", severe=True),
    Rule(id="unhealthy", when="a container is unhealthy, or keeps restarting", check="health", wait=30),
    Rule(id="update", when="the update of a service is paused", check="updates"),
    Rule(id="network-full", when="under 10 % of a network's addresses are left", check="networks"),
    Rule(id="disk-full", when="under 10 % of a node's disk is free", check="disk", wait=30),
    Rule(id="load", when="a container lacks memory or CPU: near its limit, waiting, killed", check="load", tell=()),
    Rule(id="certificate", when="the root certificate ends within 30 days", check="certificate"),
)

_SWARM = frozenset({Kind.NODE, Kind.SERVICE})
#: Rule, and what the alarm is about: the object's ID, where the rule does not know better.
AlarmId = tuple[str, str]


@dataclass(frozen=True, slots=True, kw_only=True)
class Alarm:
    """Something that is wrong, or was."""

    rule: str
    about: str
    key: Key
    """Object that one goes to."""
    name: str
    severity: Severity
    why: str
    """Sentence of the finding."""
    error: str = ""
    since: float
    older: bool = False
    """Whether it began before ``since``, nobody knows when."""
    over: float | None = None
    rang: float | None = None
    """When it rang; ``None`` for what waits, is muted, or was there before."""
    before: bool = False
    """Whether it was there before anybody could know: it is shown, and does not ring."""
    due: bool = False
    """Whether it has lasted long enough to ring."""
    muted: bool = False
    """Whether it is silent until it is over."""
    times: int = 1
    """How often it came, never over for long."""

    @property
    def id(self) -> AlarmId:
        return self.rule, self.about

    @property
    def listed(self) -> bool:
        return bool(self.why) and (self.due or self.before)


@dataclass(frozen=True, slots=True, kw_only=True)
class Alarms:
    """All alarms at one moment. Replaced, never changed."""

    rules: tuple[Rule, ...] = RULES
    failures: Mapping[AlarmId, str] = field(default_factory=dict)
    """Why the user's command was not told of an alarm."""
    current: Mapping[AlarmId, Alarm] = field(default_factory=dict)
    """What is wrong, or ended a moment ago."""
    past: tuple[Alarm, ...] = ()
    """What is over, oldest first."""
    rung: tuple[Alarm, ...] = ()
    """Alarms that have rung with this step."""
    next: float = 0.0
    """Time at which one rings if nothing changes."""
    mutes: Mapping[AlarmId, float] = field(default_factory=dict)
    """Alarms that are silent until a time."""
    leader: str = ""
    known: Mapping[str, float] = field(default_factory=dict)
    """When the swarm (empty), and the containers of each node, were first read."""
    found: tuple[Finding, ...] = ()

    @property
    def listed(self) -> tuple[Alarm, ...]:
        """All that is shown."""
        return (*self.past, *(alarm for alarm in self.current.values() if alarm.listed))

    def rule_of(self, alarm: Alarm) -> Rule:
        return next(rule for rule in self.rules if rule.id == alarm.rule)

    def is_muted(self, alarm: Alarm, now: float) -> bool:
        """Tells whether an alarm is silent: it was muted, or its rule spares the name."""
        return alarm.muted or self.mutes.get(alarm.id, 0.0) > now or self.rule_of(alarm).spares(alarm.name)


def follow(state: Alarms, snapshot: Snapshot, events: Sequence[Event], now: float) -> Alarms:
    """The next state; the same one where nothing has changed. ``events`` are those since the state before."""
    quiet = replace(state, rung=()) if state.rung else state
    managed = snapshot.is_manager and not snapshot.manager_problem
    if snapshot.link.state is not LinkState.LIVE or (managed and _SWARM - snapshot.listed.keys()):
        return quiet
    found, leader = findings(snapshot, snapshot.taken), leader_of(snapshot.nodes) or state.leader
    killed = [event for event in events if event.action == "oom"]
    nodes = {"", *(node for kind, node in snapshot.listed_on if kind is Kind.CONTAINER)}
    same = found is state.found and leader == state.leader and nodes <= state.known.keys()
    if same and not killed and now < state.next:
        return quiet
    known = {**dict.fromkeys(nodes, now), **state.known}
    active = {rule.id: rule for rule in state.rules if not rule.is_off}
    on = {alarm.id: alarm for alarm in _of_findings(found, active.values(), snapshot, known, state.current, now)}
    if not state.known and "replicas" in active:
        # Why replicas are missing is known only once their tasks were read: until then it is old, and not listed.
        for about, health in services_health(snapshot, now).items():
            if health.running < health.wanted and ("replicas", about) not in on:
                key = Key(Kind.SERVICE, about)
                lack = Alarm(
                    rule="replicas", about=about, key=key, name="", severity="err", why="", since=now, before=True
                )
                on[lack.id] = lack
    if "memory" in active:
        for event in killed:
            alarm = _killed(event, snapshot, known[""], now)
            earlier = on.get(alarm.id)
            on[alarm.id] = replace(alarm, times=1 + (earlier.times if earlier is not None else 0))
    if "leader" in active and state.leader not in ("", leader):
        alarm = _leads(snapshot, leader, state.leader, now)
        on[alarm.id] = alarm

    current: dict[AlarmId, Alarm] = {}
    past = list(state.past)
    soon = float("inf")
    for alarm in state.current.values():
        if alarm.over is None and alarm.id not in on:
            if _is_unread(alarm, active, snapshot):
                soon = now + _UNREAD
            else:
                alarm = replace(alarm, over=now)
        if alarm.over is None or (now - alarm.over < REST and (alarm.listed or alarm.before)):
            current[alarm.id] = alarm
        elif alarm.listed:
            past.append(alarm)
    rung: list[Alarm] = []
    for id, new in on.items():
        old, rule = current.get(id), active[id[0]]
        alarm = new if old is None else _again(old, new)
        if not alarm.before and alarm.rang is None:
            rings = max(alarm.since + rule.wait, state.mutes.get(id, 0.0))
            alarm = replace(alarm, due=now >= alarm.since + rule.wait)
            if now < rings:
                soon = min(soon, rings)
            elif not alarm.muted and not rule.spares(alarm.name):
                cause = current.get((rule.cause, alarm.about))
                told = cause.rang if cause is not None else None
                alarm = replace(alarm, rang=told or now)
                if told is None:
                    rung.append(alarm)
        current[id] = alarm
    kept = {*current, *[alarm.id for alarm in past[-KEPT:]]}
    return replace(
        state,
        failures={id: words for id, words in state.failures.items() if id in kept},
        mutes={id: until for id, until in state.mutes.items() if until > now},
        current=current,
        past=tuple(past[-KEPT:]),
        rung=tuple(rung),
        next=soon,
        leader=leader,
        known=known,
        found=found,
    )


def mute(state: Alarms, alarm: Alarm, until: float | None = None) -> Alarms:
    """Silences an alarm until a time, else until it is over; a time that has passed ends that."""
    if (known := state.current.get(alarm.id)) is not None:
        state = replace(state, current={**state.current, alarm.id: replace(known, muted=until is None)})
    return replace(state, mutes={**state.mutes, alarm.id: until or 0.0}, next=0.0)


def _is_unread(alarm: Alarm, rules: Mapping[str, Rule], snapshot: Snapshot) -> bool:
    """Tells whether an alarm rests on figures of a node that is not read just now: nobody knows whether it is over."""
    check = rules[alarm.rule].check if alarm.rule in rules else ""
    found = snapshot.containers.get(alarm.about) or snapshot.tasks.get(alarm.about)
    load = snapshot.load.get(found.node_id if found is not None else alarm.about)
    return load is not None and ((check == "disk" and not load.disk) or (check == "load" and not load.at))


def _again(old: Alarm, new: Alarm) -> Alarm:
    """An alarm that goes on, or has come back, in the words of now. One that has become an error is a new one."""
    if not old.why:
        return new
    if new.severity == "err" != old.severity:
        return replace(new, since=old.since, before=False, muted=old.muted)
    came = old.over is not None
    if not came and (old.why, old.error) == (new.why, new.error):
        return old
    words = {name: getattr(new, name) for name in ("key", "name", "why", "error", "over")}
    return replace(old, times=old.times + came * new.times, **words)


def _of_findings(
    found: Iterable[Finding],
    rules: Iterable[Rule],
    snapshot: Snapshot,
    known: Mapping[str, float],
    current: Mapping[AlarmId, Alarm],
    now: float,
) -> Iterator[Alarm]:
    by_check = {rule.check: rule for rule in rules if rule.check}
    for one in found:
        rule = by_check.get(one.check)
        if rule is None or one.severity not in (("err",) if rule.only_errors else ("err", "warn")):
            continue
        container = snapshot.containers.get(one.key.id)
        # How many addresses are taken is known better with each node that tells its containers.
        read = known.get(container.node_id if container else "", now)
        before = now - (max(known.values()) if one.kind is Kind.NETWORK else read) < FIRST
        if (old := current.get((rule.id, one.key.id))) is not None and not old.why:
            before = True
        began = (one.since or _oldest_failure(one.key, snapshot, now)) if before else now
        yield Alarm(
            rule=rule.id,
            about=one.key.id,
            key=one.key,
            name=one.name,
            severity=one.severity,
            why=one.sentence,
            error=one.error,
            since=min(began or now, now),
            older=before and one.since is None,
            before=before,
        )


def _oldest_failure(key: Key, snapshot: Snapshot, now: float) -> float | None:
    """The oldest failure that the engine still knows of those that count: a service that fails often has no other
    time."""
    tasks = relations(snapshot).tasks_of(key.id)
    failed = [task.since for task in tasks if task.failed and task.since and now - task.since < FAILURE_WINDOW]
    return min(failed, default=None)


def _killed(event: Event, snapshot: Snapshot, began: float, now: float) -> Alarm:
    """A container that the kernel has killed; of a service the same alarm for all of its tasks, which are new each
    time."""
    service = event.attributes.get("com.docker.swarm.service.id", "")
    at = min(event.at, now)
    known = snapshot.services.get(service)
    name = relations(snapshot).short_name(event.name, event.attributes.get("com.docker.swarm.task.id", ""))
    return Alarm(
        rule="memory",
        about=service or event.id,
        key=Key(Kind.SERVICE, service) if service else Key(Kind.CONTAINER, event.id),
        name=known.name if known is not None else name,
        severity="err",
        why="the kernel killed a process of it for memory",
        since=at,
        over=at,
        before=at - began < FIRST,
    )


def _leads(snapshot: Snapshot, leader: str, before: str, now: float) -> Alarm:
    node, old = snapshot.nodes[leader], snapshot.nodes.get(before)
    why = f"is leader now, after {old.name if old is not None else before[:12]}"
    return Alarm(rule="leader", about="", key=node.key, name=node.name, severity="warn", why=why, since=now, over=now)
