"""Objects of the snapshot by key and by the names that people use for them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from types import MappingProxyType
from typing import Any

from backends.model import Key, Kind, Snapshot, Task, Value
from backends.state.projects import projects
from backends.state.relations import relations
from backends.state.wording import listing
from tui.actions.line.near import nearest

#: From which length on the head of an ID names an object.
_SHORTEST_ID = 4


def all_of(snapshot: Snapshot, kind: Kind) -> Mapping[str, Any]:
    """All known objects of a kind by id; of the swarm and the engine themselves none."""
    if kind is Kind.PROJECT:
        return projects(snapshot)
    return MappingProxyType({}) if kind in (Kind.SWARM, Kind.ENGINE) else getattr(snapshot, f"{kind.value}s")


def get(snapshot: Snapshot, key: Key) -> Value | None:
    """The object, or ``None`` where it is not (or no longer) known."""
    obj: Value | None = all_of(snapshot, key.kind).get(key.id)
    return obj


def vanished(keys: Iterable[Key], snapshot: Snapshot, before: Snapshot) -> str:
    """Names the objects that existed ``before`` and are gone; empty where none is."""
    return listing(
        [name_of(before, key) for key in keys if get(before, key) is not None and get(snapshot, key) is None]
    )


def name_of(snapshot: Snapshot, key: Key) -> str:
    """Returns the name of an object; the head of its ID where it has none or is gone."""
    obj = get(snapshot, key)
    if isinstance(obj, Task):
        return relations(snapshot).task_name(obj)
    name: str = getattr(obj, "name", "") if obj is not None else ""
    return name or key.id.rpartition("/")[2].removeprefix("sha256:")[:12]


def names(snapshot: Snapshot, kinds: Iterable[Kind]) -> Iterator[tuple[str, Key]]:
    """Every name with its object; ended tasks are left out, their slot's present one has the name."""
    for kind in kinds:
        for obj in all_of(snapshot, kind).values():
            if isinstance(obj, Task):
                if not obj.is_over:
                    yield relations(snapshot).task_name(obj), obj.key
            else:
                key: Key = obj.key
                yield name_of(snapshot, key), key


def keys_named(snapshot: Snapshot, name: str, kind: Kind) -> list[Key]:
    """The objects of a kind with a name; of tasks the one that is to run, where another still leaves its place."""
    keys = [key for candidate, key in names(snapshot, (kind,)) if candidate == name]
    return [key for key in keys if kind is Kind.TASK and snapshot.tasks[key.id].desired_state == "running"] or keys


def find(snapshot: Snapshot, name: str, kinds: Iterable[Kind]) -> Key | str:
    """The object that a name, an ID or the head of an ID (from 4 characters on) means; kinds that come first
    are looked through first. Returns a sentence where there is none, or where several have it."""
    ordered = tuple(kinds)
    near: list[str] = []
    for kind in ordered:
        exact = keys_named(snapshot, name, kind)
        if not exact and kind is Kind.NODE and name == "self" and snapshot.node_id in snapshot.nodes:
            exact = [Key(Kind.NODE, snapshot.node_id)]
        if not exact and kind is Kind.CONTAINER:
            exact = containers_shown_as(snapshot, name)
        if not exact:
            exact = [Key(kind, name)] if name in all_of(snapshot, kind) else []
        if len(exact) == 1:
            return exact[0]
        if exact:
            return _ambiguous_error(snapshot, name, exact)
    if len(name) >= _SHORTEST_ID:
        by_prefix = [key for kind in ordered for key in _by_id_prefix(snapshot, name, kind)]
        if len(by_prefix) == 1:
            return by_prefix[0]
        if by_prefix:
            return f"{len(by_prefix)} IDs begin with {name}; type more of the ID."
    for kind in ordered:
        near += [known for known, _ in names(snapshot, (kind,))]
    listed = sum(kind is Kind.CONTAINER for kind, _ in snapshot.listed_on)
    if Kind.CONTAINER in ordered and 0 < listed < len(snapshot.nodes):
        note = f" Containers are known of {listed} of {len(snapshot.nodes)} nodes."
    else:
        note = ""
    return f"There is no {format_kinds(ordered)} {name}.{nearest(name, near)}{note}"


def containers_shown_as(snapshot: Snapshot, name: str) -> list[Key]:
    """Running containers that lists call so: by their task, whose name is shorter than their own."""
    from tui.details.container import container_name

    return [
        container.key
        for container in snapshot.containers.values()
        if container.state == "running"
        and container.name.startswith(name.partition(".")[0])
        and container_name(container, snapshot) == name
    ]


def _by_id_prefix(snapshot: Snapshot, prefix: str, kind: Kind) -> Iterator[Key]:
    for ident in all_of(snapshot, kind):
        if ident.rpartition("/")[2].removeprefix("sha256:").startswith(prefix):
            yield Key(kind, ident)


def _ambiguous_error(snapshot: Snapshot, name: str, keys: list[Key]) -> str:
    nodes = sorted(
        {
            snapshot.node_name(node_id)
            for obj in (get(snapshot, key) for key in keys)
            if (node_id := getattr(obj, "node_id", ""))
        }
    )
    where = f" (on {', '.join(nodes[:4])})" if len(nodes) > 1 else ""
    ids = " or ".join(key.id.rpartition("/")[2].removeprefix("sha256:")[:12] for key in keys[:4])
    return f"{len(keys)} {keys[0].kind.value}s are called {name}{where}; give the ID: {ids}."


def format_kinds(kinds: Iterable[Kind]) -> str:
    """``service, task or container``."""
    words = [kind.value for kind in kinds]
    return " or ".join([", ".join(words[:-1]), words[-1]] if len(words) > 1 else words)


def is_connected(snapshot: Snapshot, node_id: str) -> bool:
    """Tells whether the engine of a node is connected: this node's, or one with a live link."""
    if node_id in ("", snapshot.node_id):
        return True
    link = snapshot.links.get(node_id)
    return link is not None and link.state == "live"
