"""Caches for values that are computed from the cluster state.

A ``Grouping`` is an index, such as tasks by service, that is updated incrementally. A ``Memo`` caches the result of any
computation.

Both are declared once, at module level, and hold no data themselves. The data is stored in ``Snapshot.caches``, so each
open cluster has its own copy, which is freed with the cluster. Not thread-safe.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from functools import partial
from itertools import compress
from operator import attrgetter, is_not
from typing import Any

from backends.model import Snapshot


def differing[K, V](old: Mapping[K, V], new: Mapping[K, V]) -> set[K]:
    """Returns the keys that were added or removed, or whose value is another object."""
    if old is new:
        return set()
    keys = set(compress(new, map(is_not, new.values(), map(old.get, new), strict=True)))
    if len(old) + sum(key not in old for key in keys) > len(new):
        keys |= old.keys() - new.keys()
    return keys


class Grouping[V]:
    """Declares an index for looking up a snapshot's objects by group, such as all tasks of one service."""

    def __init__(self, field: str, names: Callable[[V], Iterable[str]], order: Callable[[V], Any]) -> None:
        """Declares an index over the ``Snapshot`` attribute named ``field``, such as ``tasks``.

        ``names`` returns the groups that an object belongs to, such as a task's service ID. ``order`` returns an
        object's sort key within a group. The indexed mapping must never be modified in place.
        """
        self._source = attrgetter(field)
        self._key = partial(_Index, names, order)

    def of(self, snapshot: Snapshot, name: str) -> tuple[V, ...]:
        """Returns the sorted members of the group ``name``, such as the tasks of one service.

        Repeated calls return the same tuple object until the group changes.
        """
        index: _Index[V] = snapshot.caches[self._key]
        if (source := self._source(snapshot)) is not index.source:
            if source is not index.other:
                index.advance(source)
            elif name in index.other_groups:
                return index.other_groups[name]
        return index.resolved.get(name) or index.members(name)

    def ids(self, snapshot: Snapshot, name: str) -> Collection[str]:
        """Returns the IDs of the objects that belong to the group ``name``, unsorted.

        This is cheaper than ``of()``. Do not keep the result: the next call on this ``Grouping`` may modify it.
        """
        return self._index(snapshot).ids.get(name, ())

    def changed(self, snapshot: Snapshot, known: Mapping[str, tuple[V, ...]]) -> Iterable[str]:
        """Returns at least those groups for which ``of()`` would no longer return the tuple in ``known``."""
        return compress(known, map(is_not, known.values(), map(self._index(snapshot).resolved.get, known), strict=True))

    def sizes(self, snapshot: Snapshot) -> dict[str, int]:
        ids = self._index(snapshot).ids
        return dict(zip(ids, map(len, ids.values()), strict=True))

    def _index(self, snapshot: Snapshot) -> _Index[V]:
        index: _Index[V] = snapshot.caches[self._key]
        if (source := self._source(snapshot)) is not index.source:
            index.advance(source)
        return index


class _Index[V]:
    """Stores an index, such as task IDs by service, for one cluster. Each lookup first updates the index to match the
    snapshot being queried.
    """

    def __init__(self, names: Callable[[V], Iterable[str]], order: Callable[[V], Any]) -> None:
        self._names, self._order = names, order
        self._reset()

    def _reset(self) -> None:
        self.source: Mapping[str, V] = {}
        self.ids: dict[str, dict[str, None]] = {}
        self.resolved: dict[str, tuple[V, ...]] = {}
        self._newest: Mapping[str, V] = self.source
        self._written: set[str] = set()
        """IDs of the objects that may differ between ``source`` and ``_newest``."""
        self._keep_other(None)

    def _keep_other(self, source: Mapping[str, V] | None) -> None:
        self.other = source
        """The last mapping that was asked for although it was not the newest, such as the one on screen."""
        self.other_groups: dict[str, tuple[V, ...]] = {}
        """The members in ``other`` of the groups that have changed since."""
        self._since_other: set[str] = set()

    def members(self, name: str) -> tuple[V, ...]:
        if name in self.ids and name not in self.resolved:
            self.resolved[name] = tuple(sorted(map(self.source.__getitem__, self.ids[name]), key=self._order))
        return self.resolved.get(name, ())

    def advance(self, source: Mapping[str, V]) -> None:
        old = self.source
        if source is self._newest:
            written, self._written = self._written, set()
            if self.other is not None:
                self._save_groups(written, source)
        else:
            written = self._since_other if source is self.other else differing(old, source) if old else set()
            self._written |= written
            if not old or len(self._written) > max(len(old), len(source)) + 64:
                self._newest, self._written = source, set()
            self._keep_other(None if source is self._newest else source)
        if not old or len(written) * 2 > len(source):
            self.ids.clear()
            self.resolved.clear()
            for key, value in source.items():
                for name in self._names(value):
                    self.ids.setdefault(name, {})[key] = None
        else:
            for key in written:
                self._move(key, old.get(key), source.get(key))
        self.source = source

    def _save_groups(self, written: set[str], new: Mapping[str, V]) -> None:
        self._since_other |= written
        if len(self._since_other) > len(new) + 64:
            self._keep_other(None)
            return
        values = (value for key in written for value in (self.source.get(key), new.get(key)) if value is not None)
        for name in {name for value in values for name in self._names(value)}.difference(self.other_groups):
            self.other_groups[name] = self.members(name)

    def _move(self, key: str, old: V | None, new: V | None) -> None:
        if old is new:
            return
        for name in self._names(old) if old is not None else ():
            self.resolved.pop(name, None)
            if name in self.ids:  # ``_names`` may return the same group twice
                self.ids[name].pop(key, None)
                if not self.ids[name]:
                    del self.ids[name]
        for name in self._names(new) if new is not None else ():
            self.resolved.pop(name, None)
            self.ids.setdefault(name, {})[key] = None

    def note(self, old: Mapping[str, V], new: Mapping[str, V], ids: Collection[str]) -> None:
        """Records the IDs of the objects that differ between the mappings ``old`` and ``new``, so that the next lookup
        has to reindex only those objects.
        """
        if old is self.source:
            self._newest, self._written = new, set(ids)
        elif old is self._newest:
            self._newest = new
            self._written.update(ids)
            if len(self._written) > len(new) + 64:
                self._reset()


def replaced(snapshot: Snapshot, old: Mapping[str, Any], new: Mapping[str, Any], ids: Collection[str]) -> None:
    """Tells the cached indexes that one of the snapshot's mappings, such as ``tasks``, has been replaced.

    ``old`` and ``new`` are the two versions of the mapping. ``ids`` must include every key that was added, changed or
    removed. The indexes then update only those entries instead of scanning all objects.
    """
    for cache in snapshot.caches.values():
        if isinstance(cache, _Index):
            cache.note(old, new, ids)


class Memo[R]:
    """Caches a value that is computed from the cluster state, until its inputs change.

    Each open cluster has its own cached value. A ``Memo`` can also cache one value per Docker object, such as per
    network.
    """

    def __init__(self, *, per: str = "", stable: bool = False) -> None:
        """Declares a cache.

        To cache one value per Docker object, set ``per`` to the ``Snapshot`` attribute that holds those objects, such
        as ``networks``.

        If ``stable`` is true, the cache keeps its old value when the recomputed value is equal. Caches that use this
        value as an input compare it with ``is``, so they then need not recompute.
        """
        self._per, self._stable = per, stable
        self._key: Callable[[], object] = lambda: {}

    def get(
        self, snapshot: Snapshot, inputs: tuple[object, ...], build: Callable[[], R], tick: int = 0, *, id: str = ""
    ) -> R:
        """Returns the cached value. If ``inputs`` or ``tick`` has changed, first recomputes the value with ``build()``.

        Inputs are compared with ``is``. ``tick`` makes the value expire over time: for example, ``int(now // 5)``
        changes every 5 seconds. If the cache holds one value per Docker object, ``id`` is the ID of that object.
        """
        entries: dict[str, tuple[tuple[object, ...], int, R]] = snapshot.caches[self._key]
        old = entries.get(id)
        if (
            old is not None
            and old[1] == tick
            and len(old[0]) == len(inputs)
            and not any(map(is_not, old[0], inputs, strict=True))
        ):
            return old[2]
        value = build()
        if self._stable and old is not None and old[2] == value:
            value = old[2]
        if self._per and len(entries) > 2 * len(getattr(snapshot, self._per)) + 64:
            entries.clear()  # most of these objects no longer exist
        entries[id] = (inputs, tick, value)
        return value
