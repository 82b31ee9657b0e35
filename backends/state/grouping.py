"""Indexes that group a snapshot's objects, such as tasks by service, and are updated incrementally."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from itertools import compress
from operator import is_not
from typing import Any, Generic, TypeVar
from weakref import WeakSet

V = TypeVar("V")
R = TypeVar("R")


class Grouping(Generic[V]):
    """Index for looking up objects by group, such as all tasks of one service.

    It caches the mapping that it searches, such as ``snapshot.tasks``, so never modify that mapping in place.
    """

    def __init__(self, names: Callable[[V], Iterable[str]], order: Callable[[V], Any]) -> None:
        """``names`` returns the names of the groups that an object belongs to.

        ``order`` returns an object's sort key within a group.
        """
        self._names = names
        self._order = order
        self._source: Mapping[str, V] = {}
        self._ids: dict[str, dict[str, None]] = {}
        self._resolved: dict[str, tuple[V, ...]] = {}
        self._newest: Mapping[str, V] = self._source
        self._written: set[str] = set()
        """IDs whose values may differ between ``_source`` and ``_newest``."""
        _ALL.add(self)

    def of(self, source: Mapping[str, V], name: str) -> tuple[V, ...]:
        """Returns the sorted members of the group ``name``, such as the tasks of one service.

        ``source`` holds all objects by ID, such as ``snapshot.tasks``. Repeated calls return the same tuple object
        until the group changes.
        """
        if source is not self._source:
            self._advance(source)
        members = self._resolved.get(name)
        if members is None:
            if name not in self._ids:
                return ()
            members = self._resolved[name] = tuple(sorted([source[i] for i in self._ids[name]], key=self._order))
        return members

    def ids(self, source: Mapping[str, V], name: str) -> Collection[str]:
        """Returns the IDs of the objects in ``source`` that belong to the group ``name``, unsorted.

        This is cheaper than ``of()``. Do not keep the result: the next call on this ``Grouping`` may modify it.
        """
        if source is not self._source:
            self._advance(source)
        return self._ids.get(name, ())

    def sizes(self, source: Mapping[str, V]) -> dict[str, int]:
        """Returns the number of members of each group."""
        self._advance(source)
        return dict(zip(self._ids, map(len, self._ids.values()), strict=True))

    def _advance(self, source: Mapping[str, V]) -> None:
        old = self._source
        if source is old:
            return
        written = self._written
        if source is not self._newest and old:
            written = old.keys() - source.keys()
            written.update(compress(source, map(is_not, source.values(), map(old.get, source))))
        if not old or len(written) * 2 > len(source):
            self._ids.clear()
            self._resolved.clear()
            for key, value in source.items():
                for name in self._names(value):
                    self._ids.setdefault(name, {})[key] = None
        else:
            for key in written:
                self._move(key, old.get(key), source.get(key))
        self._source = self._newest = source
        self._written = set()

    def _move(self, key: str, old: V | None, new: V | None) -> None:
        if old is new:
            return
        for name in self._names(old) if old is not None else ():
            self._resolved.pop(name, None)
            if name in self._ids:  # it may be named twice
                self._ids[name].pop(key, None)
                if not self._ids[name]:
                    del self._ids[name]
        for name in self._names(new) if new is not None else ():
            self._resolved.pop(name, None)
            self._ids.setdefault(name, {})[key] = None

    def note(self, old: Mapping[str, V], new: Mapping[str, V], ids: Collection[str]) -> None:
        """Remembers which objects have changed, so that the next lookup regroups only those."""
        if old is self._newest:
            self._newest = new
            self._written.update(ids)
            if len(self._written) > len(new) + 64:
                self._advance({})


_ALL: WeakSet[Grouping[Any]] = WeakSet()


def replaced(old: Mapping[str, Any], new: Mapping[str, Any], ids: Collection[str]) -> None:
    """Tells every ``Grouping`` which IDs differ between ``old`` and ``new``, to save it a full scan.

    ``ids`` must include every key that was added, changed or removed.
    """
    for grouping in _ALL:
        grouping.note(old, new, ids)


class Memo(Generic[R]):
    """Caches a single computed value.

    The value is recomputed when an input is a different object (compared with ``is``), or when the ``tick`` number
    passed to ``get`` changes.
    """

    def __init__(self) -> None:
        self._inputs: tuple[object, ...] | None = None
        self._value: R | None = None
        self._tick = 0

    def get(self, inputs: tuple[object, ...], build: Callable[[], R], tick: int = 0) -> R:
        """Returns the cached value. Calls ``build`` to recompute it first if ``inputs`` or ``tick`` has changed.

        Inputs are compared with ``is``. ``tick`` is a number compared by value: ``int(now // 5)`` expires the cache
        every 5 seconds.
        """
        previous = self._inputs
        same = previous is not None and tick == self._tick and len(previous) == len(inputs)
        if not same or previous is None or any(map(is_not, previous, inputs)):
            self._value = build()
            self._inputs = inputs
            self._tick = tick
        return self._value  # type: ignore[return-value]
