"""Computes and caches the health of every service in the cluster.

A service's health is recomputed when that service, its tasks or the nodes change.
"""

from __future__ import annotations

from collections.abc import Mapping
from operator import is_
from typing import cast

from backends.model import Kind, Service, Snapshot, Task
from backends.state.relations import relations
from backends.state.service_health import ServiceHealth, service_health


def services_health(snapshot: Snapshot, now: float) -> Mapping[str, ServiceHealth]:
    """Returns the health of every service, by service ID.

    The results are cached, so this is cheap enough to call on every redraw. A service is evaluated again only when its
    cached result expires, or when the service, its tasks or the nodes change.
    """
    cache: _ServiceHealthCache = snapshot.caches[_ServiceHealthCache]
    return cache.of(snapshot, now)


def listed_tasks(service: Service, snapshot: Snapshot) -> tuple[Task, ...] | None:
    """Returns the tasks of a service, or ``None`` if they have never been fetched."""
    if not _tasks_read(service, snapshot):
        return None
    return relations(snapshot).tasks_of(service.id)


def _tasks_read(service: Service, snapshot: Snapshot) -> float:
    return max(snapshot.tasks_of.get(service.id, 0.0), snapshot.listed.get(Kind.TASK, 0.0))


_CacheEntry = tuple[Service, tuple[Task, ...] | None, object, ServiceHealth, bool]


class _ServiceHealthCache:
    """Caches each service's health together with the inputs it was computed from."""

    def __init__(self) -> None:
        self._inputs: tuple[object, ...] = ()
        self._until = 0.0
        self._all: Mapping[str, ServiceHealth] = {}
        self._entries: dict[str, _CacheEntry] = {}

    def of(self, snapshot: Snapshot, now: float) -> Mapping[str, ServiceHealth]:
        s = snapshot
        inputs = (s.services, s.tasks, s.nodes, s.listed, s.tasks_of)
        same = len(inputs) == len(self._inputs) and all(map(is_, inputs, self._inputs))
        if same and now < self._until:
            return self._all
        entries: dict[str, _CacheEntry] = {}
        until = float("inf")
        # Shared values are looked up once, outside the loop: this may run over a thousand services per redraw.
        nodes, before, tasks_of = s.nodes, self._entries, relations(s).tasks_of
        all_tasks, read_of = s.listed.get(Kind.TASK, 0.0), s.tasks_of
        kind, all_counts = Kind.SERVICE, s.listed.get(Kind.SERVICE, 0.0)
        as_of = cast("Mapping[tuple[Kind, str], float]", s.as_of)  # a plain tuple is faster to build than a Key
        changed = len(s.services) != len(before)
        for id, service in s.services.items():
            tasks, newer = None, False
            if all_tasks or id in read_of:
                tasks, read = tasks_of(id), max(all_tasks, read_of.get(id, 0.0))
                newer = service.has_counts and (all_counts > read or as_of.get((kind, id), 0.0) > read)
            entry = before.get(id)
            if (
                entry is None
                or entry[0] is not service
                or entry[1] is not tasks
                or entry[2] is not nodes
                or entry[4] != newer
                or ((soon := entry[3].until) is not None and now >= soon)
            ):
                health = service_health(service, tasks, nodes, now, counts_newer=newer)
                changed = changed or entry is None or entry[3] != health
                entry = (service, tasks, nodes, health, newer)
            entries[id] = entry
            soon = entry[3].until
            if soon is not None and soon < until:
                until = soon
        if changed:
            self._all = {i: k[3] for i, k in entries.items()}
        self._inputs, self._until, self._entries = inputs, until, entries
        return self._all
