"""Parses a connectivity test's destination: ``web``, ``db:5432``, ``dns:53/udp`` or ``worker-1:8080``."""

from __future__ import annotations

import re

from backends.access.names import is_address
from backends.model import Key, Kind, Snapshot
from backends.state.relations import relations
from tui.details.objects import find

#: Kinds that an endpoint can be, in lookup order.
KINDS = (Kind.SERVICE, Kind.TASK, Kind.CONTAINER, Kind.NODE)
_ENDPOINT = re.compile(r"(?:\[(?P<six>[^]]*)\]|(?P<name>[^/:]*))(?::(?P<port>\d+))?(?:/(?P<protocol>\w+))?")


def parse_endpoint(text: str) -> tuple[str, int, str] | str:
    """Parses ``NAME[:PORT][/PROTOCOL]`` into name, port (0 if absent) and protocol, or returns an error message."""
    text = text.strip()
    if text.count(":") > 1 and not text.startswith("["):
        return (text, 0, "tcp") if is_address(text) else f"{text} is not a valid NAME:PORT, such as db:5432."
    match = _ENDPOINT.fullmatch(text)
    name = (match["six"] or match["name"] or "") if match else ""
    if match is None or not (name or match["port"]):
        return f"{text or 'An empty name'} is not a valid endpoint; use db, db:5432 or dns:53/udp."
    port, protocol = int(match["port"] or 0), match["protocol"] or "tcp"
    if match["port"] and not 0 < port < 65536:
        return f"Invalid port {match['port']}; use 1 to 65535."
    if protocol not in ("tcp", "udp"):
        return f"{protocol} cannot be traced; use tcp or udp."
    return name, port, protocol


def target(snapshot: Snapshot, name: str, port: int, protocol: str) -> Key | str:
    """Looks up the destination that the user named for a connectivity test, or raises ``LookupError``.

    An external host such as ``example.com`` is returned as is. An empty name means "``port`` on every node".
    """
    if not name:
        if not any((one.port, one.protocol) == (port, protocol) for one in relations(snapshot).ports):
            raise LookupError(f"Port {port} is not published.")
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
