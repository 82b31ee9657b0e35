"""Parses a connectivity test's destination: ``web``, ``db:5432``, ``dns:53/udp``, ``worker-1:8080`` or a URL."""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable, Iterable
from typing import TYPE_CHECKING

from backends.model import Key, Kind, Snapshot
from backends.model.access.names import is_address
from backends.state.relations import relations
from tui.views.details.objects import find, matches

if TYPE_CHECKING:
    from backends.diagnosis.trace.report import TraceReport
    from backends.nodes.cluster_api import Cluster

#: The types of object that can be the source or destination of a trace, in name lookup order.
KINDS = (Kind.SERVICE, Kind.TASK, Kind.CONTAINER, Kind.NODE)
_MAX_NAME = 253
_ENDPOINT = re.compile(r"(?:\[(?P<six>[^]]*)\]|(?P<name>[^/:]*))(?::(?P<port>\d+))?(?:/(?P<protocol>\w+))?")


def parse_endpoint(text: str) -> tuple[str, int, str] | str:
    """Parses ``NAME[:PORT][/PROTOCOL]`` into name, port (0 if absent) and protocol, or returns an error message."""
    text = text.strip()
    if "@" in text or "?" in text or not text.isprintable():  # may hold a secret, so the error does not quote it
        return "A destination is NAME[:PORT], or a URL that starts with http:// or https://."
    if len(text) > _MAX_NAME + len(":65535/udp"):
        return f"The destination is too long: a DNS name has at most {_MAX_NAME} characters."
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


def is_url(text: str) -> bool:
    """Returns whether ``text`` is meant as a URL, valid or not."""
    return "://" in text


def problem_with(text: str) -> str:
    """Validates the destination of a connectivity test, such as ``db:5432`` or a URL.

    Returns an error message, or ``""`` if the destination is valid.
    """
    if is_url(text):
        from backends.diagnosis.trace.url import parse_url

        parsed: object = parse_url(text)
    else:
        parsed = parse_endpoint(text)
    return parsed if isinstance(parsed, str) else ""


def shown(text: str) -> str:
    """Removes credentials, query and fragment from the destination that the user entered for a connectivity test.

    The result is safe to use in titles and file names.
    """
    if not is_url(text):
        return re.sub(r"\?.*", "?…", text.rpartition("@")[2])
    from backends.diagnosis.trace.url import parse_url

    return "a URL" if isinstance(url := parse_url(text), str) else str(url)


def require_published(snapshot: Snapshot, port: int, protocol: str) -> None:
    """Raises ``LookupError`` unless a service or container publishes the port."""
    if not any((published.port, published.protocol) == (port, protocol) for published in relations(snapshot).ports):
        raise LookupError(f"Port {port} is not published. To find out why, trace NODE:{port}.")


async def run_trace(
    cluster: Cluster, source: Key | None, text: str, prepare: Callable[[Iterable[str]], Awaitable[object]] | None = None
) -> TraceReport:
    """Tests the network path from ``source`` to the destination ``text``, such as ``db:5432`` or a URL.

    ``source`` may be ``None`` only for a URL. ``prepare`` is awaited with the IDs of nodes before they are first
    needed, so that the caller can connect to them. Raises ``LookupError`` with a message for the user.
    """
    from backends.diagnosis.trace.run import trace

    snapshot = cluster.snapshot
    if is_url(text):
        from backends.diagnosis.trace.url import parse_url, trace_url

        if isinstance(url := parse_url(text), str):
            raise LookupError(url)
        return await trace_url(cluster, url, source, prepare)
    if isinstance(parsed := parse_endpoint(text), str):
        raise LookupError(parsed)
    if source is None:
        raise LookupError(f"A trace to {text} needs a source.")
    name, port, protocol = parsed
    if not name:
        require_published(snapshot, port, protocol)
    lookup = find(snapshot, name, KINDS) if name else ""
    match = lookup if isinstance(lookup, Key) else None
    ambiguity = lookup if name and isinstance(lookup, str) and matches(snapshot, name, KINDS) else ""
    return await trace(cluster, source, name, port, protocol, match=match, ambiguity=ambiguity, prepare=prepare)
