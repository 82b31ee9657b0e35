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
    found: Value | None = all_of(snapshot, key.kind).get(key.id)
    return found


def vanished(keys: Iterable[Key], snapshot: Snapshot, before: Snapshot) -> str:
    """Names the objects that existed ``before`` and are gone; empty where none is."""
    return listing(
        [name_of(before, key) for key in keys if get(before, key) is not None and get(snapshot, key) is None]
    )


def name_of(snapshot: Snapshot, key: Key) -> str:
    """Returns the name of an object; the head of its ID where it has none or is gone."""
    found = get(snapshot, key)
    if isinstance(found, Task):
        return relations(snapshot).task_name(found)
    name: str = getattr(found, "name", "") if found is not None else ""
    return name or key.id.rpartition("/")[2].removeprefix("sha256:")[:12]


def names(snapshot: Snapshot, kinds: Iterable[Kind]) -> Iterator[tuple[str, Key]]:
    """Every name with its object; ended tasks are left out, their slot's present one has the name."""
    for kind in kinds:
        for found in all_of(snapshot, kind).values():
            if isinstance(found, Task):
                if not found.is_over:
                    yield relations(snapshot).task_name(found), found.key
            else:
                key: Key = found.key
                yield name_of(snapshot, key), key


def called(snapshot: Snapshot, name: str, kind: Kind) -> list[Key]:
    """The objects of a kind with a name; of tasks the one that is to run, where another still leaves its place."""
    found = [key for known, key in names(snapshot, (kind,)) if known == name]
    return [key for key in found if kind is Kind.TASK and snapshot.tasks[key.id].desired_state == "running"] or found


def find(snapshot: Snapshot, name: str, kinds: Iterable[Kind]) -> Key | str:
    """The object that a name, an ID or the head of an ID (from 4 characters on) means; kinds that come first
    are looked through first. Returns a sentence where there is none, or where several have it."""
    ordered = tuple(kinds)
    near: list[str] = []
    for kind in ordered:
        exact = called(snapshot, name, kind)
        if not exact and kind is Kind.NODE and name == "self" and snapshot.node_id in snapshot.nodes:
            exact = [Key(Kind.NODE, snapshot.node_id)]
        if not exact and kind is Kind.CONTAINER:
            exact = shown_as(snapshot, name)
        if not exact:
            exact = [Key(kind, name)] if name in all_of(snapshot, kind) else []
        if len(exact) == 1:
            return exact[0]
        if exact:
            return _several(snapshot, name, exact)
    if len(name) >= _SHORTEST_ID:
        heads = [key for kind in ordered for key in _by_head(snapshot, name, kind)]
        if len(heads) == 1:
            return heads[0]
        if heads:
            return f"{len(heads)} IDs begin with {name}; type more of the ID."
    for kind in ordered:
        near += [known for known, _ in names(snapshot, (kind,))]
    asked = sum(kind is Kind.CONTAINER for kind, _ in snapshot.listed_on)
    if Kind.CONTAINER in ordered and 0 < asked < len(snapshot.nodes):
        unasked = f" Containers are known of {asked} of {len(snapshot.nodes)} nodes."
    else:
        unasked = ""
    return f"There is no {spoken(ordered)} {name}.{nearest(name, near)}{unasked}"


def shown_as(snapshot: Snapshot, name: str) -> list[Key]:
    """Running containers that lists call so: by their task, whose name is shorter than their own."""
    from tui.details.container import container_name

    return [
        box.key
        for box in snapshot.containers.values()
        if box.state == "running"
        and box.name.startswith(name.partition(".")[0])
        and container_name(box, snapshot) == name
    ]


def _by_head(snapshot: Snapshot, head: str, kind: Kind) -> Iterator[Key]:
    for ident in all_of(snapshot, kind):
        if ident.rpartition("/")[2].removeprefix("sha256:").startswith(head):
            yield Key(kind, ident)


def _several(snapshot: Snapshot, name: str, keys: list[Key]) -> str:
    nodes = sorted(
        {
            snapshot.node_name(node_id)
            for found in (get(snapshot, key) for key in keys)
            if (node_id := getattr(found, "node_id", ""))
        }
    )
    where = f" (on {', '.join(nodes[:4])})" if len(nodes) > 1 else ""
    ids = " or ".join(key.id.rpartition("/")[2].removeprefix("sha256:")[:12] for key in keys[:4])
    return f"{len(keys)} {keys[0].kind.value}s are called {name}{where}; give the ID: {ids}."


def spoken(kinds: Iterable[Kind]) -> str:
    """``service, task or container``."""
    words = [kind.value for kind in kinds]
    return " or ".join([", ".join(words[:-1]), words[-1]] if len(words) > 1 else words)


def is_here(snapshot: Snapshot, node_id: str) -> bool:
    """Tells whether the engine of a node is connected: this node's, or one with a live link."""
    if node_id in ("", snapshot.node_id):
        return True
    link = snapshot.links.get(node_id)
    return link is not None and link.state == "live"
