"""Reads requests from stdin and writes messages to stdout. ``backends.nodes.node_program`` describes the protocol."""

import _thread
import json
import os
import select
import signal
import sys
import time

TYPE_CHECKING = False  # Python 3.4 has no typing module
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from typing import Any

_writing = _thread.allocate_lock()


def write(message: "dict[str, Any]") -> None:
    """Writes one message as a line of JSON. Thread-safe."""
    data = (json.dumps(message, separators=(",", ":")) + "\n").encode()
    with _writing:
        while data:
            data = data[os.write(1, data) :]


def requests(
    silence: int, due: "Callable[[], float]" = lambda: float("inf"), **hello: object
) -> "Iterator[dict[str, Any] | None]":
    """Prints a ``hello`` message, then yields each JSON request from stdin until EOF.

    ``due`` is a function that returns the monotonic time of the caller's next periodic work. When that time is reached,
    ``None`` is yielded.

    ``silence`` is a timeout in seconds. If no input arrives for that long, the connection counts as dead. The process
    then exits, even in the middle of a blocked write.
    """
    for number in (signal.SIGPIPE, signal.SIGALRM):
        signal.signal(number, signal.SIG_DFL)
    signal.alarm(silence)
    write({"hello": dict(hello, by="python", order=sys.byteorder, sudo=bool(sys.argv[2:]))})
    rest = b""
    while True:
        if not select.select([0], [], [], min(max(0.0, due() - time.monotonic()), silence))[0]:
            yield None
            continue
        data = os.read(0, 65536)
        if not data:
            return
        signal.alarm(silence)
        *lines, rest = (rest + data).split(b"\n")
        for line in lines:
            if line.startswith(b"{"):  # other lines are meant for awk
                yield json.loads(line.decode())
