"""Reads a container's whole network stack, and finds the other ends of its interfaces."""

import contextlib
import itertools
import socket
from typing import Any

from backends.on_node import dockerd, netlink, reading, routing
from backends.on_node.files import read
from backends.on_node.namespaces import PROCESSES, enter

_MAX_ROUTES = 1000
#: The kernel's table of local and broadcast addresses.
_LOCAL_TABLE = 255


def describe(id: str) -> "dict[str, Any]":
    """Returns the fields of ``Sandbox``. Starts in the container's namespace, and ends in another."""
    PROCESSES.refresh()  # a listener may belong to a new process
    state, links = reading.container(id, []), netlink.links(details=True)
    rows = (line.partition(":") for line in read("/proc/thread-self/net/dev").splitlines()[2:])
    counters = {name.strip(): [int(field) for field in fields.split()] for name, _, fields in rows}
    for link in links:
        fields = counters.get(link["name"], [0] * 12)
        link.update(received=fields[:4], sent=fields[8:12])
    tables = itertools.chain(routing.all_routes(socket.AF_INET), routing.all_routes(socket.AF_INET6))
    routes = list(itertools.islice((one for one in tables if one["table"] != _LOCAL_TABLE), _MAX_ROUTES + 1))
    if routes[_MAX_ROUTES:]:
        state["warning"] = "; ".join(filter(None, [state["warning"], "only %d routes were read" % _MAX_ROUTES]))
    # An overlay network has its bridge in a namespace of its own, such as 1-ho85tg0k5x.
    for namespace in [""] + [name for name in dockerd.namespaces() if "-" in name]:
        unpaired = [link for link in links if link["peer"] and "other_end" not in link]
        if unpaired:
            with contextlib.suppress(OSError):
                _pair(unpaired, namespace)
    return dict(state, interfaces=links, routes=routes[:_MAX_ROUTES], environment={})


def _pair(links: "list[dict[str, Any]]", namespace: str) -> None:
    enter(namespace)
    outside = {one["index"]: one for one in netlink.links()}
    for link in links:
        other = outside.get(link["peer"])
        if other and (other["peer"] == link["index"] if link["kind"] == "veth" else not namespace):
            bridge = outside.get(other["master"], {}).get("name", "")
            link["other_end"] = {"name": other["name"], "bridge": bridge, "namespace": namespace}
