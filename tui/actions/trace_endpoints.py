"""Parses trace endpoints: ``web``, ``db:5432``, ``dns:53/udp``, ``worker-1:8080``."""

from __future__ import annotations

import re

from backends.model import Key, Kind, Snapshot
from backends.ssh.names import is_address
from backends.state.relations import relations
from tui.actions.objects import find

#: Kinds that an endpoint can be, in lookup order.
KINDS = (Kind.SERVICE, Kind.TASK, Kind.CONTAINER, Kind.NODE)
_ENDPOINT = re.compile(r"(?:\[(?P<six>[^]]*)\]|(?P<name>[^/:]*))(?::(?P<port>\d+))?(?:/(?P<protocol>\w+))?")


def parse_endpoint(text: str) -> tuple[str, int, str] | str:
    """Returns name, port (0 for none) and protocol, or an error message."""
    text = text.strip()
    if text.count(":") > 1 and not text.startswith("["):
        return (text, 0, "tcp") if is_address(text) else f"{text} is no name with a port; db:5432 is one."
    match = _ENDPOINT.fullmatch(text)
    name = (match["six"] or match["name"] or "") if match else ""
    if match is None or not (name or match["port"]):
        return f"{text or 'Nothing'} is no end of a trace; db, db:5432 or dns:53/udp are."
    port, protocol = int(match["port"] or 0), match["protocol"] or "tcp"
    if match["port"] and not 0 < port < 65536:
        return f"There is no port {match['port']}; ports go from 1 to 65535."
    if protocol not in ("tcp", "udp"):
        return f"{protocol} is not traced; tcp and udp are."
    return name, port, protocol


def target(snapshot: Snapshot, name: str, port: int, protocol: str) -> Key | str:
    """Resolves a name to an object, or returns it unchanged if it is an address outside the swarm.

    An empty name means a published port on every node. Raises ``LookupError`` if nothing matches.
    """
    if not name:
        if not any((one.port, one.protocol) == (port, protocol) for one in relations(snapshot).ports):
            raise LookupError(f"Nobody publishes port {port}.")
        return ""
    key = find(snapshot, name, KINDS)
    if isinstance(key, Key):
        return key
    node_key = next((node.key for node in snapshot.nodes.values() if node.address == name), None)
    if node_key is not None:
        return node_key
    if is_address(name) or "." in name:
        return name
    raise LookupError(key)
