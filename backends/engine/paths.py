"""Engine API paths, without the version prefix."""

from __future__ import annotations

import re
from collections.abc import Mapping
from urllib.parse import quote, urlencode

from backends.engine.listings import INFO, LISTINGS, SWARM
from backends.model.api import LogOptions, StreamUse
from backends.model.base import Key, Kind
from backends.util.errors import Unsupported

_INSPECTIONS = {
    Kind.SWARM: SWARM,
    Kind.ENGINE: INFO,
    Kind.NODE: "/nodes/{}",
    Kind.SERVICE: "/services/{}?insertDefaults=false",
    Kind.TASK: "/tasks/{}",
    Kind.CONTAINER: "/containers/{}/json",
    Kind.NETWORK: "/networks/{}?verbose=true",
    Kind.VOLUME: "/volumes/{}",
    Kind.IMAGE: "/images/{}/json",
    Kind.CONFIG: "/configs/{}",
    Kind.SECRET: "/secrets/{}",
}
_LOGS = {
    Kind.CONTAINER: "/containers/{}/logs",
    Kind.SERVICE: "/services/{}/logs",
    Kind.TASK: "/tasks/{}/logs",
}
_PER_NODE = (Kind.VOLUME, Kind.IMAGE)
#: Path segments before an ID or name, for counting requests by endpoint.
_COLLECTIONS = frozenset(
    ("nodes", "services", "tasks", "containers", "networks", "volumes", "images", "configs", "secrets", "exec")
)
_ACTIONS = frozenset(("json", "create", "prune", "search", "get", "load"))
_VERSIONED = re.compile(r"\A/v\d+\.\d+(?=/)")
_FOLLOWS = re.compile(r"(^|&)follow=(1|true)\b", re.IGNORECASE)
_ONCE = re.compile(r"(^|&)stream=(0|false)\b", re.IGNORECASE)
#: Path suffixes of long-lived requests, which stay open until the client disconnects or the work is done.
_LONG_LIVED = ("/attach", "/attach/ws", "/session", "/grpc", "/build", "/images/create", "/images/load", "/wait")


def target(path: str, api_version: str, params: Mapping[str, str] | None = None) -> str:
    """Returns the URL path and query for a request, such as ``/v1.44/services?status=true``.

    The API version prefix is added unless ``path`` already has one.
    """
    prefix = f"/v{api_version}" if api_version and not _VERSIONED.match(path) else ""
    query = ("&" if "?" in path else "?") + urlencode(params, errors="surrogateescape") if params else ""
    return prefix + quote(path, safe="%/?:@!$&'()*+,;=", errors="surrogateescape") + query


def unversioned(path: str) -> str:
    return _VERSIONED.sub("", path)


def request_name(method: str, path: str) -> str:
    """Returns a short label for a request, such as ``GET /services``, for use in messages."""
    return f"{method} " + re.sub(r"\b([0-9a-f]{12})[0-9a-f]{52}\b", r"\1", unversioned(path).partition("?")[0])


def stream_use(target: str) -> StreamUse:
    """Classifies an Engine API request by its URL. The class sets its priority when few connections are available.

    Most requests are ``SHORT``. Long-lived requests, such as ``docker logs -f``, are ``LONG``. Event and stats streams
    are ``SPARE``, which means that they may be dropped.
    """
    path, _, query = target.partition("?")
    if path.endswith("/events"):
        return StreamUse.SPARE
    if path.endswith("/stats"):
        return StreamUse.SHORT if _ONCE.search(query) else StreamUse.SPARE
    if path.endswith("/logs"):
        return StreamUse.LONG if _FOLLOWS.search(query) else StreamUse.SHORT
    hijacked = path.endswith("/start") and "/exec/" in path
    return StreamUse.LONG if hijacked or path.endswith(_LONG_LIVED) else StreamUse.SHORT


def segment(text: str) -> str:
    """Quotes an ID or name as one path segment."""
    return quote(text, safe=":@")


def listing(kind: Kind) -> str:
    """Returns the path and query that list all objects of one type, such as ``/containers/json?all=true``.

    Raises ``Unsupported`` for types that the Engine API cannot list, such as stacks.
    """
    try:
        return LISTINGS[kind.value]
    except KeyError:
        raise Unsupported(f"The engine cannot list objects of kind {kind.value}.") from None


def inspection(key: Key) -> str:
    """Returns the Engine API path for inspecting an object, such as ``/containers/ID/json``.

    Raises ``Unsupported`` for a stack, which exists only as labels on other objects.
    """
    if key.kind not in _INSPECTIONS:
        raise Unsupported(f"Docker cannot inspect a {key.kind.value}; inspect its services or containers instead.")
    # An image's name may contain slashes, which its route accepts unquoted.
    name = local_name(key)
    safe = quote(name, safe=":@/") if key.kind is Kind.IMAGE and ".." not in name else segment(name)
    return _INSPECTIONS[key.kind].format(safe)


def logs(key: Key) -> str:
    """Returns the Engine API path for an object's logs, such as ``/services/ID/logs``.

    Raises ``Unsupported`` unless the object is a container, task or service.
    """
    if key.kind not in _LOGS:
        raise Unsupported(f"A {key.kind.value} has no logs: only containers, tasks and services do.")
    return _LOGS[key.kind].format(segment(key.id))


def log_query(key: Key, options: LogOptions) -> dict[str, str]:
    """Returns the query parameters for a ``/logs`` request.

    ``timestamps`` is always set. For service and task logs, ``details`` is also set, because it identifies each line's
    task and node.
    """
    query = {
        "stdout": "1",
        "stderr": "1",
        "timestamps": "1",
        "follow": "1" if options.follow else "0",
        "tail": "all" if options.tail is None else str(options.tail),
    }
    if options.since is not None:
        query["since"] = f"{options.since:.9f}"
    if options.until is not None:
        query["until"] = f"{options.until:.9f}"
    if key.kind is not Kind.CONTAINER or options.details:
        query["details"] = "1"
    return query


def local_name(key: Key) -> str:
    """Returns the ID or name under which an object's own engine knows it.

    For volumes and images, this removes the ``NODE/`` prefix from the key.
    """
    return key.id.partition("/")[2] if key.kind in _PER_NODE and "/" in key.id else key.id


def path_template(path: str) -> str:
    """Turns an API path into a template, so that similar requests can be counted together.

    For example, ``/networks/abc?verbose=true`` becomes ``/networks/{id}``.
    """
    parts = path.partition("?")[0].split("/")
    for index in range(2, len(parts)):
        if parts[index - 1] in _COLLECTIONS and parts[index] not in _ACTIONS:
            parts[index] = "{id}"
    return re.sub(r"\{id\}/.*/json\Z", "{id}/json", "/".join(parts))
