"""Agenda of one engine: what to ask, and when. Decides only: it neither asks nor looks at a clock."""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Iterable
from itertools import islice

from backends.api import Interest
from backends.model import Key, Kind, Snapshot
from backends.model.load import ID_LENGTH
from backends.state.feed.asks import (
    COUNTS,
    COUNTS_ASIDE,
    CROWD,
    CROWDED_GAP,
    DEBOUNCE,
    EACH,
    GAP,
    GAP_FACTOR,
    IN_FLOOD,
    LARGE_CROWD,
    LONG_GAP,
    MOST_IDS,
    NEVER,
    PROBE_FIRST,
    PROBE_LAST,
    REPAIR,
    ROLE,
    TASKS,
    TYPICAL,
    UNHEARD,
    Ask,
    Turn,
    worth_all,
)
from backends.state.feed.task_polls import TaskPolls
from backends.state.fold.inputs import LOCAL_KINDS, SWARM_KINDS, Dirty, Scope

#: Seconds before its time from which a question counts as due: a wait so short would only be rounded away.
_SLACK = 0.001
#: Kinds known on every screen of a manager: the counts of problems are always shown.
BASE = frozenset({Kind.NODE, Kind.SERVICE, Kind.SWARM, Kind.ENGINE})
#: Kinds that only a manager with quorum can list.
_MANAGED = SWARM_KINDS | {Kind.SWARM}


def _when(candidate: tuple[float, Ask]) -> float:
    return candidate[0]


class Agenda:
    """Plan for one engine. ``manager`` is whether it can speak for the swarm, ``trouble`` whether the swarm cannot
    answer just now. Times are monotonic seconds."""

    def __init__(self, *, primary: bool = True, crowd: Callable[[], int] = lambda: 1) -> None:
        """``crowd`` counts the engines that are followed: the more there are, the less often each is asked."""
        self._crowd = crowd
        self.node_id = ""
        """Node of this engine, as far as the engine tells it."""
        self.manager = False
        self.trouble = False
        self.unheard = False
        """True while no events arrive: everything that they would tell has to be listed."""
        self.slow_until = NEVER
        """End of the time in which the connection counts as slow: one question at a time, since each delays the
        others."""
        self.primary = primary
        self.interest = Interest()
        self.tasks = TaskPolls()
        self._kinds = {kind: Turn() for kind in (*REPAIR, Kind.SERVICE, Kind.TASK)}
        self._endpoints = Turn()
        self._inspected: dict[str, float] = {}
        self._seen: frozenset[str] = frozenset()
        self._seen_counted = NEVER
        """Time at which the counts of the services on screen were requested."""

    # -- being told -------------------------------------------------------------------------------------

    def watch(self, interest: Interest) -> None:
        if interest.kept != self.interest.kept:
            containers = self._kinds[Kind.CONTAINER]
            containers.maybe_pressing.update(containers.dirty)
        self.interest = interest

    def mark(self, dirty: Iterable[Dirty], snapshot: Snapshot, now: float) -> None:
        """Notes changes that events reported."""
        for one in dirty:
            if one.kind is Kind.TASK:
                self._mark_tasks(one, snapshot, now)
            elif one.scope == "endpoints":
                if one.id in self.interest.networks:
                    self._endpoints.happened(one.id, now)
                else:
                    self._inspected.pop(one.id, None)  # it is read when it is on screen again
            elif one.kind in self._kinds:
                kind = self._kinds[one.kind]
                if one.scope == "whole":
                    kind.want(now)
                else:
                    kind.happened(one.id, now)
                    if len(kind.dirty) > MOST_IDS and not self._wanted(one.kind):
                        # Nobody asks for them, maybe for days.
                        kind.clean()
                        kind.want(now)

    def _mark_tasks(self, one: Dirty, snapshot: Snapshot, now: float) -> None:
        if not self.primary:
            return  # it is never asked for tasks
        if one.scope == "service":
            self.tasks.happened((one.id,), now)
        elif one.scope == "node":
            affected = {t.service_id for t in snapshot.tasks.values() if t.node_id == one.id and t.service_id}
            self.tasks.happened(affected, now)
            # The counts show which services are affected where tasks are not listed.
            self._kinds[Kind.SERVICE].want(now)

    def refresh(self, now: float) -> None:
        """Schedules everything on screen anew."""
        for name, kind in self._kinds.items():
            if self._wanted(name):
                kind.want(now)
                kind.not_before = NEVER
        self.tasks.again()
        self._inspected.clear()

    def relist(self, now: float) -> None:
        """Schedules the listed kinds of this engine's own objects anew."""
        for name in LOCAL_KINDS:
            if self._kinds[name].whole > NEVER:
                self._kinds[name].want(now)

    def lost(self) -> None:
        """Schedules all listed kinds for after the reconnect; nothing is under way any more."""
        for kind in (*self._kinds.values(), self._endpoints):
            kind.busy = False
            kind.clean()
            kind.not_before = NEVER
            kind.asked = NEVER
            if kind.whole > NEVER:
                kind.again = True
        self.tasks.again()
        self._inspected.clear()

    def left_swarm(self) -> None:
        """Forgets the swarm's listings."""
        for name in _MANAGED:
            self._kinds[name].whole = NEVER
            self._kinds[name].clean()

    def recovered(self, now: float) -> None:
        """Schedules the swarm's kinds, since it answers again."""
        for name in _MANAGED:
            self._kinds[name].want(now)
            self._kinds[name].not_before = NEVER

    def size_of(self, kind: Kind) -> int:
        """Returns the bytes of the last whole listing; 0 where there was none."""
        return self._kinds[kind].size

    # -- deciding ---------------------------------------------------------------------------------------

    def next(self, now: float, snapshot: Snapshot) -> tuple[float | None, list[Ask]]:
        """Returns (time to look again, questions to ask now)."""
        slow = now < self.slow_until
        if slow and any(kind.busy for kind in (*self._kinds.values(), self._endpoints)):
            return None, []
        asks: list[Ask] = []
        soonest: float | None = None
        for when, ask in self._candidates(now, snapshot):
            if when <= now + _SLACK:
                asks.append(ask)
            elif soonest is None or when < soonest:
                soonest = when
        return soonest, asks[:1] if slow else asks

    def _candidates(self, now: float, snapshot: Snapshot) -> list[tuple[float, Ask]]:
        found: list[tuple[float, Ask]] = []
        for name, kind in self._kinds.items():
            if kind.busy or not self._wanted(name):
                continue
            crowded = len(kind.dirty) > CROWD and not kind.again
            gap = GAP if not crowded else LONG_GAP if kind.came_before > LARGE_CROWD else CROWDED_GAP
            floor = max(kind.asked + max(gap, GAP_FACTOR * kind.took), kind.not_before)
            if floor > now + _SLACK and (crowded or (name is Kind.TASK and self.tasks.crowded)):
                found.append((floor, Ask(name)))  # what exactly is asked is worked out when it is time
                continue
            candidate = self._tasks(now, snapshot) if name is Kind.TASK else self._kind(name, kind, snapshot)
            if candidate is not None:
                found.append((max(floor, candidate[0]), candidate[1]))
        if (one := self._network(snapshot)) is not None:
            found.append(one)
        return found

    def _wanted(self, name: Kind) -> bool:
        if name in _MANAGED:
            if not self.manager or not self.primary:
                return False
            # Without a leader every question hangs: a single one at a time finds out when that is over.
            if self.trouble:
                return name is Kind.SWARM
            return name in BASE or name is Kind.TASK or name in self.interest.kinds
        return name in BASE or name in self.interest.kinds

    def _kind(self, name: Kind, kind: Turn, snapshot: Snapshot) -> tuple[float, Ask]:
        if kind.whole == NEVER:
            return kind.not_before, Ask(name)
        if kind.again:
            return kind.again_since + (DEBOUNCE if kind.again_since > NEVER else 0.0), Ask(name)
        repair = whole = (kind.whole + self._interval(name, kind, snapshot), Ask(name))
        seen = self.interest.services & snapshot.services.keys() if name is Kind.SERVICE else frozenset()
        if seen and not self._counted_by_tasks(snapshot):
            # Counts of many services come rarely; services on screen are asked for separately meanwhile.
            pace = COUNTS.interval(TYPICAL[name] * len(seen))
            self._seen = seen
            repair = min(repair, (self._seen_counted + pace, Ask(name, Scope(ids=seen))), key=_when)
        if not kind.dirty:
            return repair
        due = min(kind.dirty.values()) + DEBOUNCE
        dirty: Collection[str] = kind.dirty
        if name in (Kind.CONTAINER, Kind.SERVICE) and min(kind.came, kind.came_before) > CROWD:
            if whole[0] <= kind.asked:
                return whole
            dirty = self._pressing(name, kind, snapshot) | seen
        if name in (Kind.IMAGE, Kind.SWARM, Kind.ENGINE) or worth_all(len(dirty), TYPICAL[name], kind.size):
            return due, Ask(name)
        # Objects that were removed meanwhile need no question.
        as_of = snapshot.as_of
        known = snapshot.containers if name is Kind.CONTAINER else None
        ids = frozenset(id for id in dirty if known is None or id in known or Key(name, id) not in as_of)
        kind.settle([id for id in dirty if id not in ids], math.inf)
        if not ids and kind.dirty:
            kind.maybe_pressing.update(kind.dirty)  # all that were pressing are gone, and more may be
            return self._kind(name, kind, snapshot)
        if len(ids) > MOST_IDS:
            ids = frozenset(sorted(ids, key=lambda id: kind.dirty.get(id, NEVER))[:MOST_IDS])
        return min((due, Ask(name, Scope(ids=ids))), repair, key=_when) if ids else repair

    def _pressing(self, name: Kind, kind: Turn, snapshot: Snapshot) -> set[str]:
        """Returns what is asked for in a flood: new objects, containers on screen, and a few that have waited long."""
        known, shown = snapshot.containers if name is Kind.CONTAINER else snapshot.services, self.interest.kept
        kind.maybe_pressing = {id for id in kind.maybe_pressing if id not in known or id[:ID_LENGTH] in shown}
        return {*islice(kind.dirty, IN_FLOOD), *kind.maybe_pressing}

    @property
    def aside(self) -> float:
        """Minimum seconds between two unprompted questions of a kind; 0 for the primary engine."""
        return 0.0 if self.primary else EACH * self._crowd()

    def _interval(self, name: Kind, kind: Turn, snapshot: Snapshot) -> float:
        if not self.primary:
            # The managers report its part in the swarm, its events report changes on it.
            return max(self.aside, (UNHEARD if self.unheard else REPAIR[name]).interval(kind.size))
        if name is Kind.SERVICE:
            aside = Kind.SERVICE not in self.interest.kinds or self._counted_by_tasks(snapshot)
            return (COUNTS_ASIDE if aside else COUNTS).interval(kind.size)
        if name is Kind.ENGINE and (not self.manager or self.trouble):
            return ROLE
        if name is Kind.SWARM and self.trouble:
            return PROBE_FIRST
        return (UNHEARD if self.unheard else REPAIR[name]).interval(kind.size)

    def _counted_by_tasks(self, snapshot: Snapshot) -> bool:
        """Tells whether tasks of all services are read so often that counts are not needed."""
        if Kind.TASK in self.interest.kinds:
            return TASKS.interval(self._kinds[Kind.TASK].size) <= 2 * TASKS.shortest
        if not self.interest.services >= snapshot.services.keys():
            return False
        return self.tasks.pace(len(snapshot.services)) <= TASKS.shortest

    def _tasks(self, now: float, snapshot: Snapshot) -> tuple[float, Ask] | None:
        kind = self._kinds[Kind.TASK]
        whole: float | None = None
        if Kind.TASK in self.interest.kinds:
            listed = kind.whole == NEVER or kind.again
            whole = kind.not_before if listed else kind.whole + TASKS.interval(kind.size)
        when, services = self.tasks.due(now, snapshot, self.interest.services, self._kinds[Kind.SERVICE].flooded)
        if when is not None and (whole is None or when < whole):
            return when, Ask(Kind.TASK, Scope(services=frozenset(services)))
        return None if whole is None else (whole, Ask(Kind.TASK))

    def _network(self, snapshot: Snapshot) -> tuple[float, Ask] | None:
        """Returns the question for the network on screen whose endpoints were not read for the longest time."""
        if self._endpoints.busy:
            return None
        floor = max(self._endpoints.asked + GAP, self._endpoints.not_before)
        best: tuple[float, Ask] | None = None
        for id in self.interest.networks:
            network = snapshot.networks.get(id)
            if network is None or not (network.is_swarm or network.node_id in ("", self.node_id)):
                continue  # another node's own
            when = self._inspected.get(id, NEVER) + REPAIR[Kind.NETWORK].shortest
            if id in self._endpoints.dirty:
                when = min(when, self._endpoints.dirty[id] + DEBOUNCE)
            if best is None or when < best[0]:
                best = (when, Ask(Kind.NETWORK, None, id))
        return None if best is None else (max(floor, best[0]), best[1])

    # -- what became of it ------------------------------------------------------------------------------

    def asked(self, ask: Ask, now: float) -> None:
        """Notes that the request goes out now."""
        kind = self._endpoints if ask.network else self._kinds[ask.kind]
        kind.busy, kind.asked = True, now
        kind.came_before, kind.came = kind.came, 0
        # The answer may lack an event of a moment ago: the engine reports a change at about the time at which it
        # records it.
        settled = now - DEBOUNCE / 5
        if ask.network:
            fresh = now - REPAIR[Kind.NETWORK].shortest
            self._inspected = {
                id: at for id, at in self._inspected.items() if at > fresh or id in self.interest.networks
            }
            self._inspected[ask.network] = now
            kind.settle((ask.network,), settled)
        elif ask.kind is Kind.TASK and ask.scope is not None:
            self.tasks.asked(ask.scope.services, now)
        elif ask.scope is not None:
            if ask.kind is Kind.SERVICE and ask.scope.ids >= self._seen:
                self._seen_counted = now
            kind.settle(ask.scope.ids, settled)
        else:
            kind.settle_whole(settled)
            if ask.kind is Kind.SERVICE:
                self._seen_counted = now

    def answered(self, ask: Ask, asked: float, size: int, count: int, took: float = 0.0) -> None:
        """Notes an answer of ``count`` objects after ``took`` seconds; ``size`` is in bytes, 0 where it could not be
        measured."""
        kind = self._endpoints if ask.network else self._kinds[ask.kind]
        kind.took = took
        kind.busy, kind.failures, kind.not_before = False, 0, NEVER
        if ask.scope is None and not ask.network:
            kind.whole = asked
            kind.size = size or count * TYPICAL.get(ask.kind, 2_000)

    def failed(self, ask: Ask, now: float) -> None:
        """Notes a failure; the same is asked again at growing intervals."""
        kind = self._endpoints if ask.network else self._kinds[ask.kind]
        kind.busy = False
        kind.failures += 1
        if ask.kind is Kind.SWARM and self.trouble:
            kind.not_before = now + min(PROBE_LAST, PROBE_FIRST * kind.failures)
        else:
            kind.not_before = now + min(60.0, 2.0 ** min(kind.failures, 6))
        if ask.network:
            self._endpoints.dirty.setdefault(ask.network, now)
        elif ask.scope is None:
            kind.again = True
        elif ask.kind is not Kind.TASK:
            for id in ask.scope.ids:
                kind.dirty.setdefault(id, now)
            kind.maybe_pressing.update(ask.scope.ids)
