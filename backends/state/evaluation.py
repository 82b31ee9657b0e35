"""Computes and caches the health of every service in the cluster.

A service's health is recomputed when that service, its tasks or the nodes that it depends on change.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping
from copy import copy
from math import inf
from operator import is_
from typing import NamedTuple, cast

from backends.model import EMPTY, Key, Kind, Node, Service, Snapshot, Task
from backends.state.grouping import differing
from backends.state.relations import TASKS_BY_SERVICE, relations
from backends.state.service_health import Problem, ServiceHealth, counts_agree, service_health


def services_health(snapshot: Snapshot, now: float) -> Mapping[str, ServiceHealth]:
    """Returns the health of every service, by service ID.

    The results are cached, so this is cheap enough to call on every redraw. A service is evaluated again only when its
    cached result expires, or when the service, its tasks or the nodes change.
    """
    cache: _ServiceHealthCache = snapshot.caches[_ServiceHealthCache]
    return cache.of(snapshot, now)


def listed_tasks(service: Service, snapshot: Snapshot) -> tuple[Task, ...] | None:
    """Returns the tasks of a service, or ``None`` if they have never been fetched."""
    if not tasks_read(service.id, snapshot):
        return None
    return relations(snapshot).tasks_of(service.id)


def tasks_read(service_id: str, snapshot: Snapshot) -> float:
    """Returns when a service's tasks were last fetched, by the engine's clock; 0 if never."""
    return max(snapshot.tasks_of.get(service_id, 0.0), snapshot.listed.get(Kind.TASK, 0.0))


class _HealthInputs(NamedTuple):
    """The parts of a snapshot that health depends on."""

    services: Mapping[str, Service]
    tasks: Mapping[str, Task]
    nodes: Mapping[str, Node]
    tasks_of: Mapping[str, float]
    all_tasks: float
    all_counts: float
    as_of: Mapping[Key, float]

    @classmethod
    def of(cls, s: Snapshot) -> _HealthInputs:
        listed = s.listed.get
        return cls(s.services, s.tasks, s.nodes, s.tasks_of, listed(Kind.TASK, 0.0), listed(Kind.SERVICE, 0.0), s.as_of)


class _ServiceHealthCache:
    """Keeps the evaluations of a few snapshots, because the screen asks about an older one than the feed does."""

    def __init__(self) -> None:
        self._last = _Evaluation()
        self._reused: deque[_Evaluation] = deque(maxlen=3)
        """Those that were asked for more than once, most recent first."""

    def of(self, snapshot: Snapshot, now: float) -> Mapping[str, ServiceHealth]:
        sources = _HealthInputs.of(snapshot)
        for known in (*self._reused, self._last):
            # Every container event changes ``as_of``, so that alone is no reason to look.
            if all(map(is_, sources[:-1], known.seen, strict=False)):
                if known in self._reused:
                    self._reused.remove(known)
                self._reused.appendleft(known)
                return known.health if now < known.until else known.update(snapshot, sources, now)
        if self._last in self._reused:
            self._last = self._last.copy()
        return self._last.update(snapshot, sources, now)


class _Evaluation:
    """Each service's health in one snapshot, together with the inputs it was computed from."""

    def __init__(self) -> None:
        self.seen = _HealthInputs.of(EMPTY)
        self.health: Mapping[str, ServiceHealth] = {}
        self.until = inf
        self._inputs: dict[str, tuple[Service, tuple[Task, ...] | None, bool]] = {}
        self._tasks: dict[str, tuple[Task, ...]] = {}
        self._expiry: dict[str, float] = {}

    def copy(self) -> _Evaluation:
        new = copy(self)
        new._inputs, new._tasks, new._expiry = self._inputs.copy(), self._tasks.copy(), self._expiry.copy()
        return new

    def update(self, s: Snapshot, sources: _HealthInputs, now: float) -> Mapping[str, ServiceHealth]:
        old = self.seen
        outdated = self._on_changed_nodes(s) if s.nodes is not old.nodes else set()
        if now >= self.until:
            outdated.update(id for id, until in self._expiry.items() if now >= until)
        new: dict[str, ServiceHealth] = {}
        # Shared values are looked up once, outside the loop, which may run over thousands of services.
        services, tasks_of, read_of = s.services, relations(s).tasks_of, s.tasks_of
        all_tasks, all_counts = sources.all_tasks, sources.all_counts
        as_of = cast("Mapping[tuple[Kind, str], float]", s.as_of)  # a plain tuple is faster to build than a Key
        suspects = _suspects(old, sources) | outdated
        if s.tasks is not old.tasks:
            suspects.update(TASKS_BY_SERVICE.changed(s, self._tasks))
        for id in suspects:
            if (service := services.get(id)) is None:
                for known in (self._inputs, self._tasks, self._expiry):
                    known.pop(id, None)
                continue
            tasks, newer = None, False
            if all_tasks or id in read_of:
                tasks, read = tasks_of(id), max(all_tasks, read_of.get(id, 0.0))
                self._tasks[id] = tasks
                newer = service.has_counts and (all_counts > read or as_of.get((Kind.SERVICE, id), 0.0) > read)
                newer = newer and not counts_agree(service, tasks)
            before, self._inputs[id] = self._inputs.get(id), (service, tasks, newer)
            if id not in outdated and before == self._inputs[id]:
                continue
            health = service_health(service, tasks, s.nodes, now, counts_newer=newer)
            if health != self.health.get(id):
                new[id] = health
            if health.until is None:
                self._expiry.pop(id, None)
            else:
                self._expiry[id] = health.until
        if new or len(self.health) != len(services):
            merged = {**self.health, **new}
            has_same_ids = len(merged) == len(self.health) == len(services)
            self.health = merged if has_same_ids else {id: merged[id] for id in services}
        if suspects:
            self.until = min(self._expiry.values(), default=inf)
        self.seen = sources
        return self.health

    def _on_changed_nodes(self, s: Snapshot) -> set[str]:
        """Returns the services that may depend on a changed node.

        Only a global service, or a restart that a node's drain could explain, looks beyond the nodes of its own tasks.
        """
        nodes = differing(self.seen.nodes, s.nodes)
        if not nodes <= s.nodes.keys():
            return set(self._inputs)
        return {task.service_id for id in nodes for task in relations(s).tasks_on(id)}.union(
            id
            for id, health in self.health.items()
            if self._inputs[id][0].mode.is_global or Problem.RESTARTING in [slot.problem for slot in health.slots]
        )


def _suspects(old: _HealthInputs, new: _HealthInputs) -> set[str]:
    """Returns the services whose spec, counts or time of reading may differ between two snapshots."""
    if (old.all_tasks, old.all_counts) != (new.all_tasks, new.all_counts):
        return {*old.services, *new.services}
    ids = differing(old.services, new.services) | differing(old.tasks_of, new.tasks_of)
    ids.update(key.id for key in differing(old.as_of, new.as_of) if key.kind is Kind.SERVICE)
    return ids
