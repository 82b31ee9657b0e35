"""Answers questions, one JSON object a line, each on a thread of its own in the network that it asks about."""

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

from backends.inside.on_node import capturing, hearing, netlink, reading, sending
from backends.inside.on_node.places import PROCESSES, enter

#: Seconds without a question after which it ends: its reader may have vanished without a word.
IDLE = 90
#: Questions that are worked on at the same time.
AT_ONCE = 64

_writing = threading.Lock()
_room = threading.Semaphore(AT_ONCE)


def write(answer: "dict[str, Any]") -> None:
    """Writes one answer, or a part of one."""
    data = (json.dumps(answer, separators=(",", ":")) + "\n").encode()
    with _writing:
        while data:
            data = data[os.write(1, data) :]


def _connect(asked: "dict[str, Any]") -> "dict[str, Any]":
    found = []  # type: list[dict[str, Any]]
    test = sending.send if asked.get("protocol") == "udp" else sending.connect
    _together(lambda host, port: found.append(test(host, port, asked["limit"])), asked["to"], asked["at"])
    return {"connected": found}


def _resolve(asked: "dict[str, Any]") -> "dict[str, Any]":
    found = []  # type: list[dict[str, Any]]
    pids = PROCESSES.of(asked["at"]) if asked["at"] else [1]
    resolver = sending.Resolver("/proc/%d/root" % pids[0], asked["names"]) if pids and not asked.get("server") else None

    def one(name: str) -> None:
        if asked.get("server"):
            found.append(sending.answer_of(asked["server"], name, asked["limit"]))
        elif resolver:
            found.append(sending.resolve(name, resolver, asked["limit"]))

    _together(one, [(name,) for name in asked["names"]], asked["at"])
    return {"named": found}


def _ping(asked: "dict[str, Any]") -> "dict[str, Any]":
    found = []  # type: list[dict[str, Any]]
    sizes = [(size,) for size in asked["sizes"]]
    _together(
        lambda size: found.extend(sending.ping(asked["to"], size, asked["limit"], asked.get("count", 0))),
        sizes,
        asked["at"],
    )
    return {"pinged": found}


def _together(function: "Callable[..., None]", calls: "list[Any]", place: str) -> None:
    """Calls a function for each of ``calls`` at the same time, in one network."""

    def run(arguments: Any) -> None:
        enter(place)
        function(*arguments)

    threads = [threading.Thread(target=run, args=(one,), daemon=True) for one in calls]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()


QUESTIONS = {
    "process": lambda asked: {"pid": (PROCESSES.of(asked["at"]) or [1])[0]},
    "container": lambda asked: reading.container(asked["at"], asked.get("words", [])),
    "node": lambda asked: reading.node(),
    "overlay": lambda asked: reading.overlay(asked["at"]),
    "balancer": lambda asked: reading.balancer(asked["at"]),
    "rules": lambda asked: {"rules": reading.rules()},
    "dials": lambda asked: hearing.dials(asked["limit"]),
    "ways": lambda asked: {"ways": [netlink.way_to(address) for address in asked["to"]]},
    "connect": _connect,
    "resolve": _resolve,
    "ping": _ping,
    "capture": lambda asked: capturing.capture(asked, lambda part: write(dict(part, id=asked["id"], more=True))),
    "hold": lambda asked: capturing.hold(asked["name"], asked["seconds"]),
    "hear": lambda asked: hearing.hear(
        asked["port"], asked["limit"], lambda: write({"id": asked["id"], "more": True}), asked.get("marks", 0)
    ),
    "mark": lambda asked: {"problems": [sending.mark(*one) for one in asked["to"]]},
}  # type: dict[str, Callable[["dict[str, Any]"], dict[str, Any]]]


def answer(line: str) -> None:
    """Works on one question."""
    asked = json.loads(line)
    with _room:
        try:
            if asked.setdefault("at", "") or asked["do"] != "process":  # that one only shows that we are alive
                enter(asked["at"])
            found = QUESTIONS[asked["do"]](asked)
        except OSError as error:
            found = {"problem": error.strerror or str(error)}
        except Exception as error:
            found = {"problem": "%s: %s" % (type(error).__name__, error), "trace": traceback.format_exc()}
    found["id"] = asked["id"]
    write(found)


def main() -> None:
    """Answers until the input ends."""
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
            threading.Thread(target=answer, args=(line.decode(),), daemon=True).start()
    os._exit(0)
