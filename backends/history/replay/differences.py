"""Compares a cluster's state at two points in time. Does no I/O."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, Literal

from msgspec import Struct, structs

from backends.change.differences import FieldChange, field_changes
from backends.history.recording.redacting import Redactor
from backends.model import Attachment, Container, Key, Kind, LinkState, Network, Snapshot, Value
from backends.util.wording import size

KINDS = (Kind.SERVICE, Kind.NODE, Kind.NETWORK, Kind.CONFIG, Kind.SECRET, Kind.CONTAINER)
_PER_NODE = (Kind.NETWORK, Kind.CONTAINER)
#: Fields that follow from others, or that depend on when and how the object was read.
_IGNORED = frozenset(
    {"id", "node_id", "version", "created", "updated", "since", "status", "has_counts", "previous_image"}
    | {"config_ids", "secret_ids", "virtual_ips", "peers", "endpoints", "inspected", "image_id"}
    | {"update.started", "update.completed", "driver_options", "last_changed"}
)
_ARGUMENTS = frozenset({"command", "args", "healthcheck.test"})
_SIZES = frozenset({"memory", "size", "resources.limit_memory", "resources.reserve_memory"})
_CPUS = frozenset({"nano_cpus", "resources.limit_cpu", "resources.reserve_cpu"})


class Difference(Struct, frozen=True):
    key: Key
    name: str
    change: Literal["added", "removed", "changed"]
    node: str = ""
    """The node's name, for a container or local network."""
    fields: tuple[FieldChange, ...] = ()
    """Each path is a dotted field name, followed by the key for a label or variable. The values are redacted text, and
    empty if unset. For a list, ``before`` has the removed items and ``after`` the added ones.
    """


class NotCompared(Struct, frozen=True):
    """A type of Docker object that could not be compared between two cluster states, because one state lacks the data.

    ``side`` says which state lacks it.
    """

    kind: Kind
    side: Literal["before", "after"]
    nodes: tuple[str, ...] = ()
    """Names of the nodes whose objects were not loaded; empty if the whole list is missing."""


class StateComparison(Struct, frozen=True):
    differences: tuple[Difference, ...]
    unknown: tuple[NotCompared, ...]


def compare(before: Snapshot, after: Snapshot) -> StateComparison:
    """Returns the Docker objects that differ between two states of a cluster, sorted by type and name.

    Secrets in ``before`` were redacted when it was recorded, so both sides are redacted before they are compared.
    """
    differences: list[Difference] = []
    unknown: list[NotCompared] = []
    sides: dict[Literal["before", "after"], Snapshot] = {"before": before, "after": after}
    for kind in KINDS:
        if kind not in _PER_NODE and not (before.in_swarm or after.in_swarm):
            continue
        if (side := next((side for side, state in sides.items() if not _is_listed(state, kind)), None)) is not None:
            unknown.append(NotCompared(kind, side))
            continue
        unread: set[str] = set()
        for side, state in sides.items():
            if nodes := _unread_nodes(state, kind) - unread:
                unknown.append(NotCompared(kind, side, tuple(sorted(map(state.node_name, nodes)))))
                unread |= nodes
        differences += sorted(_differences(before, after, kind, unread), key=lambda row: (row.name, row.node, row.key))
    return StateComparison(tuple(differences), tuple(unknown))


def _is_listed(state: Snapshot, kind: Kind) -> bool:
    if kind in _PER_NODE:
        return kind in state.listed
    return not state.in_swarm or (kind in state.listed and not state.manager_problem)


def _unread_nodes(state: Snapshot, kind: Kind) -> set[str]:
    """Returns the IDs of the nodes for which ``state`` has no up-to-date list of the object type ``kind``.

    The result is empty unless ``kind`` is a type that each node lists separately: containers or networks.
    """
    if kind not in _PER_NODE:
        return set()
    live = {node_id for node_id, link in state.links.items() if link.state is LinkState.LIVE}
    read = {node_id for node_id in live if (kind, node_id) in state.listed_on}
    return {*state.nodes, *state.links} - read - {state.node_id}


def _differences(before: Snapshot, after: Snapshot, kind: Kind, unread: set[str]) -> Iterator[Difference]:
    olds, news = getattr(before, f"{kind.value}s"), getattr(after, f"{kind.value}s")
    networks = {id: network.name for state in (before, after) for id, network in state.networks.items()}
    redacted = Redactor()
    redacted.note(before.services)
    redacted.note(after.services)
    for id in olds.keys() | news.keys():
        old, new = olds.get(id), news.get(id)
        subject, state = (old, before) if new is None else (new, after)
        node_id = subject.node_id if isinstance(subject, Container | Network) else ""
        if old == new or node_id in unread or (node_id and not all(_knows(side, node_id) for side in (before, after))):
            continue
        node = state.node_name(node_id) if node_id else ""
        if old is None or new is None:
            yield Difference(subject.key, subject.name, "added" if old is None else "removed", node)
        elif changes := tuple(field_changes(*(_fields(redacted(side), networks) for side in (old, new)))):
            yield Difference(subject.key, subject.name, "changed", node, tuple(map(_as_text, changes)))


def _knows(state: Snapshot, node_id: str) -> bool:
    """Returns whether ``state`` has enough data to tell if the node ``node_id`` exists.

    A state that was read from a worker may not, because a worker cannot list the swarm's nodes.
    """
    return node_id == state.node_id or node_id in state.links or Kind.NODE in state.listed


def _as_text(change: FieldChange) -> FieldChange:
    before, after = change.before or set(), change.after or set()
    return FieldChange(change.path, ", ".join(sorted(before - after)), ", ".join(sorted(after - before)))


def _fields(value: Value, networks: Mapping[str, str], prefix: str = "") -> dict[tuple[str, ...], set[str]]:
    """Flattens a Docker object into {path: set of values}, for comparison.

    Lists become sets, because engines return mounts and ports in any order.
    """
    fields: dict[tuple[str, ...], set[str]] = {}
    for name, member in structs.asdict(value).items():
        path = prefix + name
        if path in _IGNORED or member is None or member in ("", ()):
            continue
        if isinstance(member, Value):
            fields |= _fields(member, networks, f"{path}.")
        elif isinstance(member, dict) or path == "env":
            pairs = member.items() if isinstance(member, dict) else (entry.partition("=")[::2] for entry in member)
            fields |= {(path, key): {_scalar("", text) or '""'} for key, text in pairs}
        elif path in _ARGUMENTS and isinstance(member, tuple):
            fields[(path,)] = {" ".join(member)}
        elif isinstance(member, tuple):
            fields[(path,)] = {_item(item, networks) for item in member}
        else:
            fields[(path,)] = {_scalar(path, member)}
    return fields


def _scalar(path: str, value: Any) -> str:
    if path in _SIZES and value:
        return size(value)
    if path in _CPUS and value:
        return f"{value / 1e9:g} cpu"
    return str(value).lower() if isinstance(value, bool) else str(value)


def _item(item: Any, networks: Mapping[str, str]) -> str:
    """Formats one item of a list, such as a port or a mount, as text. Empty fields are omitted."""
    if isinstance(item, Attachment):
        return f"{item.network} {item.ipv4}".strip()
    if isinstance(item, Value):
        members = structs.asdict(item).items()
        return " ".join(f"{name}={_item(member, networks)}" for name, member in members if member)
    if isinstance(item, tuple):
        return ":".join(_item(member, networks) for member in item)
    return networks.get(item, "") or _scalar("", item) if isinstance(item, str) else _scalar("", item)
