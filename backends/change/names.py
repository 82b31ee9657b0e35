"""Names in docker commands: finds objects by name, ID or the start of an ID; checks names of new ones. Pure.

A name counts more than an ID. Networks and containers of several nodes may share a name: then that of the engine's own
node is meant, or of the swarm; where none of them is, no other is guessed.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import TypeVar

from backends.change.cli.flag_error import did_you_mean, refuse
from backends.change.cli.image_reference import with_tag
from backends.change.diagnostic import Diagnostic, error
from backends.model import Config, Container, Image, Kind, Network, Node, Secret, Service, Snapshot, Volume
from backends.state.wording import listing

#: Characters of an ID that are enough to mean it.
MIN_ID_PREFIX = 4
Findable = Service | Node | Network | Container | Secret | Config | Volume | Image
#: Longest names of services and networks, and of secrets and configs, in characters.
_MAX_NAME, _MAX_DATA_NAME = 63, 64
# SwarmKit's rules; networks of one engine have others. One letter a turn, or a long name would be refused slowly.
_NAME = re.compile(r"[a-zA-Z0-9](?:[-_]*[A-Za-z0-9])*\Z")
_DATA = re.compile(r"[a-zA-Z0-9](?:[\w.-]*[a-zA-Z0-9])?\Z", re.ASCII)
_Object = TypeVar("_Thing", bound=Findable)


def _named(objects: Iterable[_Object], text: str) -> list[_Object]:
    """Objects with that ID or name, else those whose ID begins with it. An image has several names."""
    candidates, names = list(objects), {text, with_tag(text)}
    matches = [thing for thing in candidates if thing.id == text]
    matches = matches or [
        thing
        for thing in candidates
        if (
            not names.isdisjoint((thing.image_id, *thing.tags, *thing.digests))
            if isinstance(thing, Image)
            else thing.name == text
        )
    ]
    return matches or [thing for thing in candidates if len(text) >= MIN_ID_PREFIX and _own_id(thing).startswith(text)]


def _own_id(obj: Findable) -> str:
    """Its ID as the engine shows it."""
    return obj.image_id.removeprefix("sha256:") if isinstance(obj, Image) else obj.id


def matching(snapshot: Snapshot, kind: Kind, text: str) -> Sequence[Findable]:
    """All objects that a name may mean; more than one where it is not clear."""
    if kind is Kind.NODE and text == "self":
        return [node for node in snapshot.nodes.values() if node.id == snapshot.node_id]
    matches: list[Findable] = _named(getattr(snapshot, f"{kind}s").values(), text)
    own = [thing for thing in matches if getattr(thing, "node_id", "") in ("", snapshot.node_id)]
    return own or matches


def find(snapshot: Snapshot, kind: Kind, text: str) -> Findable | None:
    """The one object that a name means."""
    matches = matching(snapshot, kind, text)
    return matches[0] if len(matches) == 1 else None


def _finder(kind: Kind, cls: type[_Object]) -> Callable[[Snapshot, str], _Object | None]:
    """Makes the function that finds the one object of a kind that a name means."""

    def finder(snapshot: Snapshot, text: str) -> _Object | None:
        match = find(snapshot, kind, text)
        return match if isinstance(match, cls) else None

    return finder


find_service, find_node = _finder(Kind.SERVICE, Service), _finder(Kind.NODE, Node)
find_network, find_container = _finder(Kind.NETWORK, Network), _finder(Kind.CONTAINER, Container)
find_volume, find_image = _finder(Kind.VOLUME, Volume), _finder(Kind.IMAGE, Image)


def unlisted_nodes(snapshot: Snapshot, kind: Kind) -> list[str]:
    """The nodes of which it is not known what containers, volumes or images they have, by name."""
    others = (node for node in snapshot.nodes.values() if node.id != snapshot.node_id)
    return sorted(node.name for node in others if (kind, node.id) not in snapshot.listed_on)


def node_of(snapshot: Snapshot, kind: Kind, names: Sequence[str]) -> str | None:
    """The ID of the node that has containers, volumes or images of these names; ``None`` where one is not known. Raises
    ``BadCommand`` where several nodes have one of a name, or may have, or each has another."""
    locations: dict[str, str] = {}
    unlisted = listing(unlisted_nodes(snapshot, kind))
    article = "an" if kind is Kind.IMAGE else "a"
    for name in names:
        matches = _named(getattr(snapshot, f"{kind}s").values(), name)
        nodes = {getattr(thing, "node_id", "") for thing in matches}
        hosts = sorted(snapshot.nodes[id].name if id in snapshot.nodes else id[:12] for id in nodes)
        if len(nodes) > 1:
            where = f"choose one with --node {hosts[0]}, or by its row in the list"
            raise refuse(f"{len(nodes)} nodes have {article} {kind} {name}: {listing(hosts, 10)}", kind.upper(), where)
        if not nodes and not unlisted:
            return None
        # IDs are of one object alone, and so are the names of tasks. What our own engine has is what docker means.
        own = snapshot.node_id in nodes
        sure = own or any(thing.name != name or getattr(thing, "task_id", "") for thing in matches)
        if unlisted and not sure:
            where = f"--node {hosts[0]} chooses that one" if hosts else "start its engine, or check the name"
            message = f"{unlisted} could not be asked, and may have {article} {kind} {name}{' too' if hosts else ''}"
            raise refuse(message, kind.upper(), where)
        locations[nodes.pop()] = f"{name} is on {hosts[0]}"
    if len(locations) > 1:
        raise refuse(listing(list(locations.values())), kind.upper(), "one command for each node")
    return next(iter(locations), None)


def not_found(snapshot: Snapshot, kind: Kind, text: str, flag: str) -> Diagnostic:
    """Error for a name that no object has, or several have; then with their IDs."""
    several = matching(snapshot, kind, text)
    if several:
        named = any(one.name == text for one in several)
        message = f"{len(several)} {kind}s are called {text}" if named else f"{len(several)} IDs begin with {text}"
        ids = " or ".join(f"{one.id[:12]} ({_distinguishing_detail(one, snapshot)})" for one in several[:4])
        return error(f"{message}.", flag, f"give the ID: {ids}")
    objects: Sequence[Findable] = tuple(getattr(snapshot, f"{kind}s").values())
    if kind is Kind.CONTAINER:
        own = (one.name for one in objects if getattr(one, "node_id", "") in ("", snapshot.node_id))
        return error(f"No such container: {text}", flag, did_you_mean(text, own))
    return error(f"{kind} {text} not found", flag, did_you_mean(text, (one.name for one in objects)))


def unknown(names: Iterable[str], snapshot: Snapshot, kind: Kind) -> Iterator[Diagnostic]:
    """Errors for the names that no object of a kind has, once these are listed."""
    for name in names if kind in snapshot.listed else ():
        if find(snapshot, kind, name) is None:
            yield not_found(snapshot, kind, name, kind.name)


def _distinguishing_detail(obj: Findable, snapshot: Snapshot) -> str:
    """The property that tells an object from others of its name."""
    if isinstance(obj, Node):
        return f"{obj.state}, {obj.address}" if obj.address else obj.state
    if isinstance(obj, Service | Secret | Config):
        return obj.name
    node = snapshot.nodes.get(obj.node_id)
    where = f"on {node.name}" if node is not None else "here"
    if isinstance(obj, Container | Volume | Image):
        return where
    return f"{obj.driver} of the swarm" if obj.is_swarm else f"{obj.driver} {where}"


def check_name(name: str, flag: str) -> Iterator[Diagnostic]:
    """Checks the name of a service or a swarm network."""
    if not _NAME.match(name):
        yield error("name must be valid as a DNS name component", flag, "letters, digits, - and _ in the middle")
    elif len(name) > _MAX_NAME:
        yield error(f"name must be {_MAX_NAME} characters or fewer", flag, f"{name[:20]}…")


def check_data_name(name: str, flag: str) -> Iterator[Diagnostic]:
    """Checks the name of a secret or config."""
    if len(name) > _MAX_DATA_NAME or not _DATA.match(name):
        message = f"invalid name, only {_MAX_DATA_NAME} [a-zA-Z0-9-_.] characters allowed"
        yield error(message, flag, "letters and digits at both ends")
