"""Main loop of the network probe, the script that dnet-tui runs on a node to inspect its networking.

Reads one JSON request per line. Each request runs on a thread, in the network namespace that it names.
"""

import json
import os
import select
import signal
import sys
import threading
import time
import traceback
from collections.abc import Callable
from typing import Any

from backends.probe.on_node import capturing, netlink, reading, sending, sniffing
from backends.probe.on_node.namespaces import PROCESSES, enter

#: Seconds without a request before exiting: the client may have vanished.
IDLE = 90
#: Maximum number of concurrent requests.
MAX_CONCURRENT = 64

_writing = threading.Lock()
_slots = threading.Semaphore(MAX_CONCURRENT)


def write(response: "dict[str, Any]") -> None:
    """Writes one response to stdout as a line of JSON. Thread-safe."""
    data = (json.dumps(response, separators=(",", ":")) + "\n").encode()
    with _writing:
        while data:
            data = data[os.write(1, data) :]


def _connect(request: "dict[str, Any]") -> "dict[str, Any]":
    results = []  # type: list[dict[str, Any]]
    test = sending.send if request.get("protocol") == "udp" else sending.connect
    _run_parallel(lambda host, port: results.append(test(host, port, request["limit"])), request["to"], request["at"])
    return {"connected": results}


def _resolve(request: "dict[str, Any]") -> "dict[str, Any]":
    results = []  # type: list[dict[str, Any]]
    pids = PROCESSES.of(request["at"]) if request["at"] else [1]
    resolver = (
        sending.ResolverConfig("/proc/%d/root" % pids[0], request["names"])
        if pids and not request.get("server")
        else None
    )

    def lookup(name: str) -> None:
        if request.get("server"):
            results.append(sending.resolve_at(request["server"], name, request["limit"]))
        elif resolver:
            results.append(sending.resolve(name, resolver, request["limit"]))

    _run_parallel(lookup, [(name,) for name in request["names"]], request["at"])
    return {"named": results}


def _ping(request: "dict[str, Any]") -> "dict[str, Any]":
    results = []  # type: list[dict[str, Any]]
    sizes = [(size,) for size in request["sizes"]]
    _run_parallel(
        lambda size: results.extend(sending.ping(request["to"], size, request["limit"], request.get("count", 0))),
        sizes,
        request["at"],
    )
    return {"pinged": results}


def _run_parallel(function: "Callable[..., None]", calls: "list[Any]", namespace: str) -> None:
    """Runs ``function(*args)`` in a separate thread for each ``args`` in ``calls``, and waits for them all.

    Each thread first enters the Linux network namespace ``namespace``.
    """

    def run(arguments: Any) -> None:
        enter(namespace)
        function(*arguments)

    threads = [threading.Thread(target=run, args=(one,), daemon=True) for one in calls]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()


HANDLERS = {
    "process": lambda request: {"pid": (PROCESSES.of(request["at"]) or [1])[0]},
    "container": lambda request: reading.container(request["at"], request.get("words", [])),
    "node": lambda request: reading.node(),
    "overlay": lambda request: reading.overlay(request["at"]),
    "balancer": lambda request: reading.balancer(request["at"]),
    "rules": lambda request: {"rules": reading.rules()},
    "dials": lambda request: sniffing.connect_attempts(request["limit"]),
    "route_get": lambda request: {"routes": [netlink.route_to(address) for address in request["to"]]},
    "connect": _connect,
    "resolve": _resolve,
    "ping": _ping,
    "capture": lambda request: capturing.capture(request, lambda part: write(dict(part, id=request["id"], more=True))),
    "hold": lambda request: capturing.hold(request["name"], request["seconds"]),
    "sniff": lambda request: sniffing.sniff(
        request["port"], request["limit"], lambda: write({"id": request["id"], "more": True}), request.get("marks", 0)
    ),
    "mark": lambda request: {"problems": [sending.mark(*one) for one in request["to"]]},
}  # type: dict[str, Callable[["dict[str, Any]"], dict[str, Any]]]


def handle(line: str) -> None:
    request = json.loads(line)
    with _slots:
        try:
            if (
                request.setdefault("at", "") or request["do"] != "process"
            ):  # without ``at``, "process" is only a liveness check
                enter(request["at"])
            response = HANDLERS[request["do"]](request)
        except OSError as error:
            response = {"problem": error.strerror or str(error)}
        except Exception as error:
            response = {"problem": "%s: %s" % (type(error).__name__, error), "trace": traceback.format_exc()}
    response["id"] = request["id"]
    write(response)


def main() -> None:
    """Handles JSON requests from stdin, one per line. Exits at EOF or after ``IDLE`` seconds without input."""
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    write({"hello": os.getuid(), "python": "%d.%d" % sys.version_info[:2], "sudo": bool(sys.argv[2:])})
    rest, last = b"", time.monotonic()
    while time.monotonic() - last < IDLE:
        if not select.select([0], [], [], 5)[0]:
            continue
        data = os.read(0, 65536)
        if not data:
            break
        last = time.monotonic()
        lines = (rest + data).split(b"\n")
        rest = lines.pop()
        for line in filter(None, lines):
            threading.Thread(target=handle, args=(line.decode(),), daemon=True).start()
    os._exit(0)
