"""The network probe: a temporary process that dnet-tui runs as root on a node to inspect and test its networking.

dnet-tui sends requests to the process. Each request names the network namespace in which it is to run.
"""

from collections.abc import Callable
from typing import Any

from backends.on_node import capturing, firewall, following, netlink, ports, reading, routing, sending, sniffing, web
from backends.on_node.namespaces import PROCESSES, enter
from backends.on_node.sandbox import describe
from backends.on_node.server import in_parallel, serve, write_part

#: Seconds without a request before exiting: the client may have vanished.
SILENCE = 90


def _resolve(request: "dict[str, Any]") -> "dict[str, Any]":
    names, limit = request["names"], request["limit"]
    if request.get("server"):
        return {"named": in_parallel(lambda name: sending.resolve_at(request["server"], name, limit), names)}
    pids = PROCESSES.of(request["at"]) if request["at"] else [1]
    if not pids:
        return {"named": []}
    resolver = sending.ResolverConfig("/proc/%d/root" % pids[0], names)
    return {"named": in_parallel(lambda name: sending.resolve(name, resolver, limit), names)}


def _ping(request: "dict[str, Any]") -> "dict[str, Any]":
    to, limit, count = request["to"], request["limit"], request.get("count", 0)
    families = [[host for host in to if (":" in host) is six] for six in (False, True)]
    tests = [(hosts, size) for hosts in families if hosts for size in request["sizes"]]
    by_size = in_parallel(lambda test: sending.ping(test[0], test[1], limit, count), tests)
    return {"pinged": [result for results in by_size for result in results]}


HANDLERS: "dict[str, Callable[[dict[str, Any]], dict[str, Any]]]" = {
    "process": lambda request: {"pid": (PROCESSES.of(request["at"]) or [1])[0]},
    "container": lambda request: reading.container(request["at"], request.get("words", [])),
    "sandbox": lambda request: describe(request["at"]),
    "node": lambda request: reading.node(),
    "overlay": lambda request: reading.overlay(),
    "balancer": lambda request: reading.balancer(),
    "dials": lambda request: sniffing.connect_attempts(request["limit"]),
    "route_get": lambda request: {"routes": [netlink.route_to(address) for address in request["to"]]},
    "connect": ports.connect,
    "resolve": _resolve,
    "ping": _ping,
    "capture": lambda request: capturing.capture(request, lambda part: write_part(request, **part)),
    "hold": lambda request: capturing.hold(request["name"], request["seconds"]),
    "sniff": lambda request: sniffing.sniff(
        request["limit"],
        lambda **part: write_part(request, **part),
        request.get("marks", 0),
        request.get("interval", 0),
        request.get("marker", ""),
    ),
    "mark": ports.mark,
    "routing": routing.describe,
    "tracked": routing.tracked,
    **following.HANDLERS,
    **firewall.HANDLERS,
    **web.HANDLERS,
}


def handle(request: "dict[str, Any]") -> "dict[str, Any]":
    if request.setdefault("at", "") or request["do"] != "process":  # without ``at``, "process" is a liveness check
        enter(request["at"])
    return HANDLERS[request["do"]](request)


def main() -> None:
    serve(handle, SILENCE)
