"""Looks up Docker objects in the cluster state (``Snapshot``) by key, name or ID prefix."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from types import MappingProxyType
from typing import Any

from backends.model import Key, Kind, Snapshot, Task, Value
from backends.state.grouping import Memo
from backends.state.projects import projects
from backends.state.relations import relations
from backends.util.wording import listing
from tui.text.spelling import nearest
from tui.views.details.container import container_name

#: Minimum length of an ID prefix.
SHORTEST_ID = 4
#: Types of objects that can be local to a node, and therefore unknown to the managers.
NODE_LOCAL = frozenset({Kind.CONTAINER, Kind.VOLUME, Kind.IMAGE, Kind.NETWORK})


class MaybeElsewhere(str):
    """A "not found" error message for an object that may exist on a node that dnet-tui is not connected to.

    When a command typed at the ``:`` prompt fails with this type of message, dnet-tui tries to connect to the remaining
    nodes.
    """

    mistyped: bool
    """Whether the message suggests a similar name."""

    @classmethod
    def of(cls, problem: str, *, mistyped: bool = False) -> MaybeElsewhere:
        message = cls(f"{problem} It may be on a node that is not connected.")
        message.mistyped = mistyped
        return message

    def after(self, prefix: str) -> MaybeElsewhere:
        message = MaybeElsewhere(prefix + self)
        message.mistyped = self.mistyped
        return message


def message_of(error: ValueError) -> str:
    """Returns an error's message, without converting it to a plain ``str``.

    The message may be a ``MaybeElsewhere``, a ``str`` subclass which signals that an object may be on another node.
    ``str(error)`` would lose that type.
    """
    return next((arg for arg in error.args if isinstance(arg, MaybeElsewhere)), str(error))


def all_of(snapshot: Snapshot, kind: Kind) -> Mapping[str, Any]:
    """Returns all known objects of a kind, keyed by ID. Empty for ``Kind.SWARM`` and ``Kind.ENGINE``."""
    if kind is Kind.PROJECT:
        return projects(snapshot)
    return MappingProxyType({}) if kind in (Kind.SWARM, Kind.ENGINE) else getattr(snapshot, f"{kind.value}s")


def get(snapshot: Snapshot, key: Key) -> Value | None:
    obj: Value | None = all_of(snapshot, key.kind).get(key.id)
    return obj


def why_unlisted(snapshot: Snapshot, key: Key) -> str:
    """Returns why Docker's commands cannot act on a row of Volumes; empty if they can."""
    if key.kind is not Kind.VOLUME or key.id in snapshot.volumes:
        return ""
    node_id, _, name = key.id.partition("/")
    if name.startswith("/"):
        return "not available for a bind mount"
    return "" if is_connected(snapshot, node_id) else f"{snapshot.node_name(node_id)} is not connected"


def vanished(keys: Iterable[Key], snapshot: Snapshot, before: Snapshot) -> list[str]:
    """Returns the names of those objects in ``keys`` that exist in ``before`` but no longer in ``snapshot``."""
    return [name_of(before, key) for key in keys if get(before, key) is not None and get(snapshot, key) is None]


def name_of(snapshot: Snapshot, key: Key) -> str:
    """Returns an object's name, or its short ID if it has no name or no longer exists."""
    obj = get(snapshot, key)
    if isinstance(obj, Task):
        return relations(snapshot).task_name(obj)
    if key.kind is Kind.VOLUME:
        return key.id.split("/", 1)[-1]
    return getattr(obj, "name", "") or bare_id(key.id)[:12]


def ids_by_name(snapshot: Snapshot, kind: Kind) -> Mapping[str, Sequence[str]]:
    """Returns a cached index: the command line looks names up several times for each key.

    Ended tasks are skipped, because such a task has the same name as its replacement, such as ``web.1``.
    """

    def build() -> dict[str, tuple[str, ...]]:
        index: dict[str, tuple[str, ...]] = {}
        for name, obj in with_names(snapshot, kind):
            index[name] = (*index.get(name, ()), obj.key.id)
        return index

    s = snapshot
    inputs = (all_of(s, kind), *((s.services, s.nodes, s.containers) if kind is Kind.TASK else ()))
    return _BY_NAME.get(s, inputs, build, id=kind)


_BY_NAME: Memo[Mapping[str, Sequence[str]]] = Memo()


def with_names(snapshot: Snapshot, kind: Kind) -> Iterator[tuple[str, Any]]:
    if kind is Kind.TASK:
        task_name = relations(snapshot).task_name
        return ((task_name(task), task) for task in snapshot.tasks.values() if not task.is_over)
    return ((obj.name or name_of(snapshot, obj.key), obj) for obj in all_of(snapshot, kind).values())


def keys_named(snapshot: Snapshot, name: str, kind: Kind) -> list[Key]:
    """Returns the keys of the objects of ``kind`` that are called ``name``.

    Old tasks have the same name as their replacement, so tasks with the desired state ``running`` are preferred.
    """
    keys = [Key(kind, id) for id in ids_by_name(snapshot, kind).get(name, ())]
    return [key for key in keys if kind is Kind.TASK and snapshot.tasks[key.id].desired_state == "running"] or keys


def matches(snapshot: Snapshot, name: str, kinds: Sequence[Kind], min_prefix: int = SHORTEST_ID) -> list[Key]:
    """Returns the keys of the objects that match a name, ID or ID prefix.

    Tries ``kinds`` in order, and returns the matches of the first kind that has this exact name or ID. ID prefixes of
    at least ``min_prefix`` characters are tried only if nothing matches exactly.
    """
    for kind in kinds:
        if exact := _exact_matches(snapshot, name, kind):
            return exact
    return _by_id_prefix(snapshot, name, kinds) if len(name) >= min_prefix else []


def _exact_matches(snapshot: Snapshot, name: str, kind: Kind) -> list[Key]:
    exact = keys_named(snapshot, name, kind)
    if not exact and kind is Kind.CONTAINER:
        exact = containers_shown_as(snapshot, name)
    return exact or ([Key(kind, name)] if name in all_of(snapshot, kind) else [])


def resolved(snapshot: Snapshot, name: str, kinds: Iterable[Kind]) -> Key | str | None:
    """Like ``find``, but returns ``None`` if nothing matches."""
    ordered = tuple(kinds)
    for kind in ordered:
        exact = _exact_matches(snapshot, name, kind)
        if not exact and kind is Kind.NODE and name == "self" and snapshot.node_id in snapshot.nodes:
            exact = [Key(Kind.NODE, snapshot.node_id)]
        if len(exact) == 1:
            return exact[0]
        if exact:
            return _ambiguous_error(snapshot, name, exact)
    if len(name) >= SHORTEST_ID and (by_prefix := _by_id_prefix(snapshot, name, ordered)):
        if len(by_prefix) == 1:
            return by_prefix[0]
        if all(key.kind in (Kind.STACK, Kind.PROJECT, Kind.VOLUME) for key in by_prefix):
            found = sorted({name_of(snapshot, key) for key in by_prefix})
            return f"{name} matches {listing(found, 3)}; type more of the name."
        return f"{len(by_prefix)} IDs start with {name}; type more of the ID."
    return None


def find(snapshot: Snapshot, name: str, kinds: Iterable[Kind]) -> Key | str:
    """Resolves a name, ID or ID prefix (at least 4 characters), searching ``kinds`` in order.

    Returns an error message if nothing matches or the name is ambiguous.
    """
    ordered = tuple(kinds)
    if (found := resolved(snapshot, name, ordered)) is not None:
        return found
    loading = snapshot.is_manager and not snapshot.services and Kind.SERVICE not in snapshot.listed
    if loading and Kind.SERVICE in ordered:
        return f"Cannot look up {name}: the services are not loaded yet."
    guard = next((each for each in snapshot.guard_services.values() if each.name == name), None)
    if guard is not None and Kind.SERVICE in ordered:
        return guard.purpose
    near = [known for kind in ordered for known in ids_by_name(snapshot, kind)]
    if NODE_LOCAL.intersection(ordered) and unreached_nodes(snapshot):
        similar = nearest(name, near, cutoff=0.65)
        return MaybeElsewhere.of(f"There is no {format_kinds(ordered)} {name}.{similar}", mistyped=bool(similar))
    listed = sum(kind is Kind.CONTAINER for kind, _ in snapshot.listed_on)
    partial = Kind.CONTAINER in ordered and 0 < listed < len(snapshot.nodes)
    note = f" Containers are listed for only {listed} of {len(snapshot.nodes)} nodes." if partial else ""
    return f"There is no {format_kinds(ordered)} {name}.{nearest(name, near)}{note}"


def services_shortened_to(snapshot: Snapshot, name: str, scope: str = "") -> dict[str, Key]:
    """Returns the services that are called ``name`` within their stack, by full name. The stack ``scope`` wins."""
    services = [one for one in snapshot.services.values() if one.name.endswith(name)]
    if any(one.name == name for one in services):
        return {}
    named = [one for one in services if one.name == f"{one.stack}_{name}"]
    return {one.name: one.key for one in [one for one in named if one.stack == scope] or named}


def containers_shown_as(snapshot: Snapshot, name: str) -> list[Key]:
    """Returns the running containers whose short display name, such as ``web.1``, is ``name``."""
    start = name.partition(".")[0]
    similar = (each for each in snapshot.containers.values() if each.name.partition(".")[0] == start)
    return [each.key for each in similar if each.state == "running" and container_name(each, snapshot) == name]


def bare_id(id: str) -> str:
    return id.rpartition("/")[2].removeprefix("sha256:")


def _by_id_prefix(snapshot: Snapshot, prefix: str, kinds: Iterable[Kind]) -> list[Key]:
    possible = (Key(kind, id) for kind in kinds for id in all_of(snapshot, kind) if prefix in id)
    return [key for key in possible if bare_id(key.id).startswith(prefix)]


def _ambiguous_error(snapshot: Snapshot, name: str, keys: list[Key]) -> str:
    node_ids = (getattr(get(snapshot, key), "node_id", "") for key in keys)
    nodes = sorted({snapshot.node_name(node_id) for node_id in node_ids if node_id})
    where = f" (on {', '.join(nodes[:4])})" if len(nodes) > 1 else ""
    ids = " or ".join(bare_id(key.id)[:12] for key in keys[:4])
    return f"{len(keys)} {keys[0].kind.value}s are named {name}{where}; use the ID: {ids}."


def format_kinds(kinds: Iterable[Kind]) -> str:
    """Formats kinds as ``service, task or container``."""
    kind_names = [kind.value for kind in kinds]
    return " or ".join([", ".join(kind_names[:-1]), kind_names[-1]] if len(kind_names) > 1 else kind_names)


def is_connected(snapshot: Snapshot, node_id: str) -> bool:
    """Returns whether dnet-tui is connected to a node's engine.

    Always true for the engine that dnet-tui connects to directly, which is the engine of the docker context.
    """
    if node_id in ("", snapshot.node_id):
        return True
    link = snapshot.links.get(node_id)
    return link is not None and link.state == "live"


def unreached_nodes(snapshot: Snapshot) -> list[str]:
    """Returns the IDs of the nodes to which dnet-tui has tried to connect, so far without success.

    Nodes that are down are left out.
    """
    nodes = (snapshot.nodes.get(id) for id, link in snapshot.links.items() if link.state not in ("live", "stale"))
    return [node.id for node in nodes if node is not None and node.state != "down" and node.id != snapshot.node_id]


def short_name(snapshot: Snapshot, key: Key) -> str:
    """Returns a container's short name, such as ``web.1``."""
    container = snapshot.containers.get(key.id)
    return container_name(container, snapshot) if container is not None else name_of(snapshot, key)
