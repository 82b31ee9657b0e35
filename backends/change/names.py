"""Finds Docker objects by name, ID or ID prefix, and validates the names of new objects. Does no I/O.

If several nodes have a container named ``web``, the name refers to the container on the node that dnet-tui is connected
to.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Sequence

from backends.change.cli.flag_error import BadCommand, FlagError, Miss, closest, did_you_mean, refuse
from backends.change.cli.image_reference import with_tag
from backends.change.diagnostic import Diagnostic, error
from backends.model import Config, Container, Image, Kind, Network, Node, Secret, Service, Snapshot, Volume
from backends.model.relay import NAME_PREFIX
from backends.util.wording import listing

#: Minimum length of an ID prefix.
MIN_ID_PREFIX = 4
Findable = Service | Node | Network | Container | Secret | Config | Volume | Image
#: Maximum name length for services and networks, and for secrets and configs.
_MAX_NAME, _MAX_DATA_NAME = 63, 64
# SwarmKit's naming rules; local networks have different rules. Each repetition in ``_NAME`` matches only one letter or
# digit, to avoid slow backtracking.
_NAME = re.compile(r"[a-zA-Z0-9](?:[-_]*[A-Za-z0-9])*\Z")
_DATA = re.compile(r"[a-zA-Z0-9](?:[\w.-]*[a-zA-Z0-9])?\Z", re.ASCII)


def _named[Object: Findable](objects: Iterable[Object], text: str) -> list[Object]:
    """Returns the objects whose ID or name is ``text``, or else those whose ID starts with ``text``.

    An image's tags and digests all count as its names.
    """
    candidates, names = list(objects), {text, with_tag(text)}
    matches = [obj for obj in candidates if obj.id == text]
    matches = matches or [
        obj
        for obj in candidates
        if (
            not names.isdisjoint((obj.image_id, *obj.tags, *obj.digests))
            if isinstance(obj, Image)
            else obj.name == text
        )
    ]
    return matches or [obj for obj in candidates if len(text) >= MIN_ID_PREFIX and _own_id(obj).startswith(text)]


def _own_id(obj: Findable) -> str:
    """Returns the ID that the docker CLI shows for ``obj``.

    For an image, this is the hash without ``sha256:``. ``Image.id`` cannot be used, because dnet-tui prefixes it with
    the ID of the image's node.
    """
    return obj.image_id.removeprefix("sha256:") if isinstance(obj, Image) else obj.id


def matching(snapshot: Snapshot, kind: Kind, text: str) -> Sequence[Findable]:
    """Returns all Docker objects of type ``kind`` that the name, ID or ID prefix ``text`` can refer to.

    More than one result means that ``text`` is ambiguous.
    """
    if kind is Kind.NODE and text == "self":
        return [node for node in snapshot.nodes.values() if node.id == snapshot.node_id]
    matches: list[Findable] = _named(getattr(snapshot, f"{kind}s").values(), text)
    if kind is Kind.CONFIG and not matches:
        return _named(snapshot.own_configs.values(), text)
    own = [obj for obj in matches if getattr(obj, "node_id", "") in ("", snapshot.node_id)]
    return own or matches


def find(snapshot: Snapshot, kind: Kind, text: str) -> Findable | None:
    """Returns the object that a name refers to, or ``None`` if it is unknown or ambiguous."""
    matches = matching(snapshot, kind, text)
    return matches[0] if len(matches) == 1 else None


def _finder[Object: Findable](kind: Kind, cls: type[Object]) -> Callable[[Snapshot, str], Object | None]:
    """Returns a version of ``find`` for one kind of object, with a precise return type."""

    def finder(snapshot: Snapshot, text: str) -> Object | None:
        match = find(snapshot, kind, text)
        return match if isinstance(match, cls) else None

    return finder


find_service, find_node = _finder(Kind.SERVICE, Service), _finder(Kind.NODE, Node)
find_network, find_container = _finder(Kind.NETWORK, Network), _finder(Kind.CONTAINER, Container)
find_volume, find_image = _finder(Kind.VOLUME, Volume), _finder(Kind.IMAGE, Image)


def found[Object: Findable](
    find_one: Callable[[Snapshot, str], Object | None], names: Iterable[str], snapshot: Snapshot
) -> list[Object]:
    """Returns the objects that ``names`` refer to, leaving out unknown and ambiguous names."""
    return [match for name in names if (match := find_one(snapshot, name)) is not None]


def unlisted_nodes(snapshot: Snapshot, kind: Kind) -> list[str]:
    """Returns the names of the remote nodes from which dnet-tui has not yet loaded the objects of type ``kind``.

    ``kind`` is container, volume or image. Every node counts as remote except the one that dnet-tui connects to
    directly.
    """
    others = (node for node in snapshot.nodes.values() if node.id != snapshot.node_id)
    return sorted(node.name for node in others if (kind, node.id) not in snapshot.listed_on)


def node_of(snapshot: Snapshot, kind: Kind, names: Sequence[str]) -> str | None:
    """Returns the ID of the node that has the named containers, volumes or images; ``None`` if a name is unknown.

    Raises ``BadCommand`` if the objects are on different nodes, or if a name is ambiguous. A name is ambiguous if it
    exists on several nodes. It is also ambiguous if it might exist on a node that could not be queried.
    """
    locations: dict[str, str] = {}
    unlisted = unlisted_nodes(snapshot, kind)
    article = "an" if kind is Kind.IMAGE else "a"
    for name in names:
        matches = _named(getattr(snapshot, f"{kind}s").values(), name)
        nodes = {getattr(obj, "node_id", "") for obj in matches}
        hosts = sorted(snapshot.nodes[id].name if id in snapshot.nodes else id[:12] for id in nodes)
        if len(nodes) > 1:
            hint = f"choose one with --node {hosts[0]}, or select it in the list"
            raise refuse(f"{len(nodes)} nodes have {article} {kind} {name}: {listing(hosts, 10)}", kind.upper(), hint)
        if not nodes and not unlisted:
            return None
        # IDs and task names are unique. As in docker, an object on the connected engine takes precedence.
        own = snapshot.node_id in nodes
        is_certain = own or any(obj.name != name or getattr(obj, "task_id", "") for obj in matches)
        if unlisted and not is_certain:
            hint = (
                f"use --node {hosts[0]} for the {kind} on that node" if hosts else "check the connection and the name"
            )
            too = " too" if hosts else ""
            message = f"{listing(unlisted)} could not be queried and may have {article} {kind} {name}{too}"
            raise BadCommand(FlagError(message, kind.upper(), suggestion=hint, miss=Miss.UNKNOWN), nodes=unlisted)
        locations[nodes.pop()] = f"{name} is on {hosts[0]}"
    if len(locations) > 1:
        raise refuse(listing(list(locations.values())), kind.upper(), "run one command per node")
    return next(iter(locations), None)


def not_found(snapshot: Snapshot, kind: Kind, text: str, flag: str) -> Diagnostic:
    """Returns the error for an unknown or ambiguous name. For an ambiguous name, it lists the matching IDs."""
    several = matching(snapshot, kind, text)
    if several:
        named = any(item.name == text for item in several)
        message = f"{len(several)} {kind}s are named {text}" if named else f"{len(several)} IDs start with {text}"
        ids = " or ".join(f"{item.id[:12]} ({_distinguishing_detail(item, snapshot)})" for item in several[:4])
        return error(f"{message}.", flag, f"use the ID: {ids}")
    if _belongs_to_relay(snapshot, kind, text):
        hint = "stop the relay in the dnet-tui session that started it, or use the docker CLI"
        message = f"{kind} {text} belongs to a relay service (dnet-tui's temporary node access) and is removed with it."
        return error(message, flag, hint)
    if kind is Kind.SERVICE and (guard := next((g for g in snapshot.guard_services.values() if g.name == text), None)):
        return error(guard.purpose, flag, f"start or remove the stack {guard.stack}, or use the docker CLI")
    objects: Sequence[Findable] = tuple(getattr(snapshot, f"{kind}s").values())
    message, known = f"{kind} {text} not found", [item.name for item in objects]
    if kind is Kind.CONTAINER:
        message = f"No such container: {text}"
        known = [item.name for item in objects if getattr(item, "node_id", "") in ("", snapshot.node_id)]
    miss = Miss.MISTYPED if closest(text, known) else Miss.UNKNOWN
    return Diagnostic(message, flag, suggestion=did_you_mean(text, known), miss=miss)


def _belongs_to_relay(snapshot: Snapshot, kind: Kind, text: str) -> bool:
    """Returns whether ``text`` names a service, network, config or container of dnet-tui's relay service.

    Its objects are hidden from dnet-tui's lists, so a normal lookup does not find them.
    """
    relays = snapshot.relays.values()
    if kind is Kind.SERVICE:
        return any(text == relay.name or (len(text) >= MIN_ID_PREFIX and relay.id.startswith(text)) for relay in relays)
    if kind is Kind.NETWORK:
        return bool(_named(snapshot.relay_networks.values(), text))
    return kind in (Kind.CONFIG, Kind.CONTAINER) and any(text.startswith(NAME_PREFIX + relay.run) for relay in relays)


def unknown(names: Iterable[str], snapshot: Snapshot, kind: Kind) -> Iterator[Diagnostic]:
    """Yields an error for each name that is unknown or ambiguous. Yields nothing if the objects of ``kind`` have not
    been fetched yet.
    """
    for name in names if kind in snapshot.listed else ():
        if find(snapshot, kind, name) is None:
            yield not_found(snapshot, kind, name, kind.name)


def _distinguishing_detail(obj: Findable, snapshot: Snapshot) -> str:
    if isinstance(obj, Node):
        return f"{obj.state}, {obj.address}" if obj.address else obj.state
    if isinstance(obj, Service | Secret | Config):
        return obj.name
    node = snapshot.nodes.get(obj.node_id)
    location = f"on {node.name}" if node is not None else "here"
    if isinstance(obj, Container | Volume | Image):
        return location
    return f"{obj.driver}, swarm scope" if obj.is_swarm else f"{obj.driver} {location}"


def check_name(name: str, flag: str) -> Iterator[Diagnostic]:
    """Checks the name of a service or a swarm network."""
    if not _NAME.match(name):
        yield error(
            "name must be valid as a DNS name component", flag, "use letters and digits, with - or _ only between them"
        )
    elif len(name) > _MAX_NAME:
        yield error(f"name must be {_MAX_NAME} characters or fewer", flag, f"shorten it: {name[:20]}…")


def check_data_name(name: str, flag: str) -> Iterator[Diagnostic]:
    if len(name) > _MAX_DATA_NAME or not _DATA.match(name):
        message = f"invalid name, only {_MAX_DATA_NAME} [a-zA-Z0-9-_.] characters allowed"
        yield error(message, flag, "use letters and digits at both ends")


def node_named(snapshot: Snapshot, name: str, flag: str) -> str:
    """Returns the ID of a node, or of the connected engine if it lists none. Raises ``BadCommand``."""
    if node := find_node(snapshot, name):
        return node.id
    if not snapshot.nodes and name in (snapshot.node_id, snapshot.node_name(snapshot.node_id)):
        return snapshot.node_id
    raise refuse(f"node {name} not found", flag, did_you_mean(name, (each.name for each in snapshot.nodes.values())))
