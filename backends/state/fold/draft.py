"""A mutable draft of the next snapshot.

Each mapping of the previous snapshot, such as its services, is copied only when it is first modified.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from itertools import repeat
from types import MappingProxyType
from typing import Any, cast

from backends.model import (
    EMPTY,
    LOCK_LABEL,
    Caches,
    Changes,
    ClockOffset,
    Config,
    Container,
    Event,
    Key,
    Kind,
    Network,
    Node,
    Service,
    Snapshot,
    Stack,
    Task,
    Value,
)
from backends.state.fold.inputs import LOCAL_KINDS, Dirty
from backends.state.grouping import Grouping, replaced
from backends.state.relations import TASKS_BY_SERVICE

#: The ``Snapshot`` attribute that holds the objects of each kind.
FIELDS = {
    Kind.NODE: "nodes",
    Kind.SERVICE: "services",
    Kind.TASK: "tasks",
    Kind.CONTAINER: "containers",
    Kind.NETWORK: "networks",
    Kind.VOLUME: "volumes",
    Kind.IMAGE: "images",
    Kind.CONFIG: "configs",
    Kind.SECRET: "secrets",
}
_STACKED = (Kind.SERVICE, Kind.NETWORK, Kind.CONFIG, Kind.SECRET)
#: Seconds for which a removal is remembered, so that a slow response cannot add the object back. No request takes
#: longer than this.
TOMBSTONE_TTL = 600.0
#: Expired removals are deleted from ``Snapshot.as_of`` each time it has grown by this many entries.
_SWEEP = 1024
#: Indexes of node-local objects by node. Their order does not matter, so the builtin ``id`` is the sort key.
BY_NODE: dict[Kind, Grouping[Any]] = {
    kind: Grouping(FIELDS[kind], lambda item: (item.node_id,), id) for kind in LOCAL_KINDS
}


class _Fields(dict[str, Any]):
    """A dict that looks up missing keys as attributes of the snapshot ``base``."""

    def __init__(self, base: Snapshot) -> None:
        self._base = base

    def __missing__(self, name: str) -> Any:
        return self.setdefault(name, getattr(self._base, name))


def writable[K, V](source: Mapping[K, V]) -> dict[K, V]:
    """Returns a mutable copy of a mapping.

    For a ``MappingProxyType``, ``copy()`` is faster than ``dict()``.
    """
    return source.copy() if isinstance(source, MappingProxyType) else dict(source)


class SnapshotDraft:
    """Collects changes to the known cluster state, and builds the next immutable ``Snapshot`` from them.

    ``events`` collects the events that the changes produce. ``dirty`` collects the objects that must be fetched again
    from the engine.
    """

    def __init__(self, base: Snapshot) -> None:
        self.base = base
        self.events: list[Event] = []
        self.dirty: set[Dirty] = set()
        self.replaying = False
        """True while applying past events that the engine replays on connecting."""
        self._maps: dict[str, dict[Any, Any]] = {}
        self._values: dict[str, Any] = {}
        self._fields = _Fields(base)
        self.field = self._fields.__getitem__
        """A function that returns a ``Snapshot`` attribute by name, such as ``services``, with this draft's changes
        applied.
        """
        self._written: dict[Kind, set[str]] = defaultdict(set)
        """IDs of the objects that this draft has added, replaced or removed, by kind."""
        self._keys: set[Key] = set()
        self._kinds: set[Kind] = set()
        self.links_changed = False
        """True if an engine's status changed, e.g. it disconnected, so that subscribers are notified."""
        self._restack = False

    # -- reading ----------------------------------------------------------------------------------------

    def all(self, kind: Kind) -> Mapping[str, Value]:
        return cast("Mapping[str, Value]", self.field(FIELDS[kind]))

    def get(self, kind: Kind, id: str) -> Value | None:
        return self.all(kind).get(id)

    def candidate_ids_on(self, kind: Kind, node_id: str) -> Iterable[str]:
        """Returns the IDs of the objects of one kind, such as containers, that may be on a node.

        The result can include objects that were removed or are on other nodes. The caller must filter those out.
        """
        return self._written[kind].union(BY_NODE[kind].ids(self.base, node_id))

    def tasks_of(self, service_ids: Collection[str]) -> list[Task]:
        ids = self._written[Kind.TASK].union(*(TASKS_BY_SERVICE.ids(self.base, id) for id in service_ids))
        return [task for task in map(self.tasks.get, ids) if task is not None and task.service_id in service_ids]

    @property
    def containers(self) -> Mapping[str, Container]:
        return cast("Mapping[str, Container]", self.field("containers"))

    @property
    def networks(self) -> Mapping[str, Network]:
        return cast("Mapping[str, Network]", self.field("networks"))

    @property
    def services(self) -> Mapping[str, Service]:
        return cast("Mapping[str, Service]", self.field("services"))

    @property
    def nodes(self) -> Mapping[str, Node]:
        return cast("Mapping[str, Node]", self.field("nodes"))

    @property
    def tasks(self) -> Mapping[str, Task]:
        return cast("Mapping[str, Task]", self.field("tasks"))

    def reported_at(self, key: Key) -> float | None:
        """Returns the time of the latest event or API response about one specific object, or ``None`` if unknown.

        An older API response must not overwrite the object. Responses that list all objects of a kind do not count
        here; the method ``listed`` returns their time.
        """
        return cast("Mapping[Key, float]", self.field("as_of")).get(key)

    def listed(self, kind: Kind, node_id: str, swarm: bool = False) -> float | None:
        """Returns the time at which the full list of one kind of object, such as containers, was last fetched.

        By default, this refers to the list on the node ``node_id``. With ``swarm=True``, it refers to the swarm-wide
        list.
        """
        if swarm:
            return cast("Mapping[Kind, float]", self.field("listed")).get(kind)
        return cast("Mapping[tuple[Kind, str], float]", self.field("listed_on")).get((kind, node_id))

    def ahead(self, node_id: str) -> float:
        """Returns the seconds by which a node's clock is ahead of this machine's clock; 0 if unknown."""
        clock = cast("Mapping[str, ClockOffset]", self.field("clocks")).get(node_id)
        return clock.significant if clock is not None else 0.0

    # -- changing ---------------------------------------------------------------------------------------

    def map(self, name: str) -> dict[Any, Any]:
        """Returns a writable copy of the snapshot's mapping field ``name``, such as ``services``."""
        mapping = self._maps.get(name)
        if mapping is None:
            mapping = self._maps[name] = self._fields[name] = writable(getattr(self.base, name))
        return mapping

    def set(self, name: str, value: object) -> None:
        """Sets a snapshot field that is not a mapping, such as ``swarm``."""
        if self.field(name) != value:
            self._values[name] = self._fields[name] = value

    def put(self, kind: Kind, id: str, value: Value, *, quiet: bool = False) -> None:
        """Adds or replaces an object, such as a container. If ``quiet`` is true, subscribers are not notified of the
        change.
        """
        old = self.get(kind, id)
        if old is value:
            return
        self.map(FIELDS[kind])[id] = value
        self._written[kind].add(id)
        if not quiet:
            self.changed(Key(kind, id))
        if kind in _STACKED and not self._restack:
            self._restack = _stack_of(old) != _stack_of(value)

    def fill(self, kind: Kind, items: Sequence[Value]) -> None:
        """Adds many objects of one kind to the snapshot being built, which must not have any of that kind yet."""
        by_id: dict[str, Value] = {item.id: item for item in items}  # type: ignore[attr-defined]
        self.map(FIELDS[kind]).update(by_id)
        self._written[kind].update(by_id)
        # Equivalent to ``Key(kind, id)``, but three times as fast.
        self._keys.update(map(tuple.__new__, repeat(Key), zip(repeat(kind), by_id)))
        if by_id:
            self._kinds.add(kind)
        if kind in _STACKED and any(_stack_of(item)[0] for item in by_id.values()):
            self._restack = True

    def drop(self, kind: Kind, id: str) -> None:
        """Removes an object if it exists."""
        if id in self.all(kind):
            old = self.map(FIELDS[kind]).pop(id)
            self._written[kind].add(id)
            self.changed(Key(kind, id))
            if kind in _STACKED and _stack_of(old)[0]:
                self._restack = True

    def own_config_changed(self, config: Config) -> None:
        """Marks the stack that ``config`` belongs to as changed.

        ``config`` is a Docker config that dnet-tui created itself, either to store the stack's deploy history or to
        lock the stack during a deploy.
        """
        self.changed(Key(Kind.STACK, config.stack or config.labels.get(LOCK_LABEL, "")))
        self._restack |= bool(config.stack)

    def mark(self, key: Key, at: float) -> None:
        """Records the time at which the snapshot's data about one object was known to be up to date.

        An older API response may still arrive late. The recorded time prevents that response from overwriting the
        object.
        """
        self.touch(at)
        previous = self.reported_at(key)
        if previous is None or previous < at:
            as_of = self.map("as_of")
            as_of[key] = at
            # Fetching a full list also deletes old entries, but only the kinds of objects on screen are fetched.
            if previous is None and len(as_of) % _SWEEP == 0:
                for old in [
                    k for k, reported in as_of.items() if reported < at - TOMBSTONE_TTL and self.get(*k) is None
                ]:
                    del as_of[old]

    def changed(self, key: Key) -> None:
        self._keys.add(key)
        self._kinds.add(key.kind)

    def listed_first(self, kind: Kind) -> None:
        """Marks ``kind`` as changed after its objects were fetched for the first time.

        This tells subscribers that loading has finished, even if there are no such objects.
        """
        self._kinds.add(kind)

    def touch(self, at: float) -> None:
        """Sets the snapshot's timestamp to the given time, but never moves the timestamp backwards."""
        if at > self.field("taken"):
            self.set("taken", at)

    # -- the result -------------------------------------------------------------------------------------

    def snapshot(self) -> Snapshot:
        """Returns a new snapshot with this draft's changes applied, or ``self.base`` if nothing changed."""
        if self._restack:
            self._rebuild_stacks()
        fields: dict[str, Any] = {name: MappingProxyType(mapping) for name, mapping in self._maps.items()}
        fields |= self._values
        if not fields.keys() - {"taken"}:
            return self.base
        for kind, ids in self._written.items():
            if ids:
                replaced(self.base, getattr(self.base, FIELDS[kind]), fields[FIELDS[kind]], ids)
        if self.base is EMPTY:
            fields["caches"] = Caches()  # do not use the caches of ``EMPTY``, which is global and never freed
        return replace(self.base, **fields)

    def changes(self) -> Changes:
        """Returns the differences between this draft and the snapshot that it started from.

        Call ``self.snapshot()`` first, because that call detects which stacks have changed.
        """
        return Changes(frozenset(self._keys), frozenset(self._kinds), self.links_changed, len(self.events))

    def _rebuild_stacks(self) -> None:
        new = stacks_of(self.field)
        old = self.base.stacks
        for name in old.keys() | new.keys():
            if old.get(name) != new.get(name):
                self.changed(Key(Kind.STACK, name))
                self._maps["stacks"] = new
            else:
                new[name] = old[name]


def stacks_of(objects: Callable[[str], Mapping[str, Any]]) -> dict[str, Stack]:
    """Returns the stacks by name, by grouping services, networks, configs and secrets by their stack label.

    ``objects`` is a function that returns the objects of one type by ID, such as ``objects("services")``.
    """
    members: dict[str, dict[str, list[Any]]] = defaultdict(lambda: defaultdict(list))
    for field in (*map(FIELDS.__getitem__, _STACKED), "own_configs"):
        for item in objects(field).values():
            if item.stack:
                members[item.stack][field].append(item)
    return {name: _stack(name, parts) for name, parts in members.items()}


def _stack(name: str, parts: Mapping[str, Sequence[Any]]) -> Stack:
    """Builds a ``Stack``. ``parts`` holds its objects by type, such as ``{"services": [...], "networks": [...]}``."""
    ids = {field: tuple(sorted(item.id for item in items)) for field, items in parts.items()}
    created = min(
        (service.created for service in parts.get("services", ()) if service.created is not None), default=None
    )
    return Stack(name=name, created=created, **ids)


def _stack_of(value: Value | None) -> tuple[str, float | None]:
    stack = getattr(value, "stack", "")
    return (stack, getattr(value, "created", None)) if stack else ("", None)
