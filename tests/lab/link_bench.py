"""Lag of the screen through real SSH at 64 kbit/s: ``python -m tests.lab.link_bench [--name LAB]``.

A worker of a lab logs in to the manager, whose sshd is throttled, and holds ``j`` down for three seconds in a list of
1,000 simulated containers.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import shlex
import statistics
import time
from collections.abc import Iterator

from tests.bench.client import DNET
from tests.bench.engine import BenchEngine
from tests.bench.terminal import TerminalProgram, screen
from tests.lab import lab as labs
from tests.lab.lab import Lab
from tests.lab.node import LabNode
from tests.lab.spec import LabSpec

#: Options of ssh, and variables of the program.
_WAYS = {
    "plain": ((), ()),
    "backlog not known, as under sudo": ((), ("SSH_TTY=",)),
    "the same with `slow_link`": ((), ("SSH_TTY=", "DNET_TUI_SLOW_LINK=true")),
    "`ssh -C`": (("-C",), ()),
}


@contextlib.contextmanager
def throttled(node: LabNode) -> Iterator[None]:
    """Limits what the node's sshd sends to 64 kbit/s, behind a queue of eight seconds."""
    try:
        for command in (
            "qdisc add dev eth0 root handle 1: htb",
            "class add dev eth0 parent 1: classid 1:1 htb rate 64kbit",
            "qdisc add dev eth0 parent 1:1 bfifo limit 64000",
            "filter add dev eth0 parent 1: protocol ip u32 match ip sport 22 0xffff flowid 1:1",
        ):
            node.run("tc", *command.split())
        yield
    finally:
        node.run("tc", "qdisc", "del", "dev", "eth0", "root")


def _until(app: TerminalProgram, text: str) -> None:
    end = time.monotonic() + 90
    while text not in screen(app.since(0)):
        assert time.monotonic() < end, screen(app.since(0))
        time.sleep(0.02)


def _lag(app: TerminalProgram) -> float:
    """Seconds until the end of the list is shown, by a key that follows the held one."""
    _until(app, " stack-00")
    app.rest(2.0, 10.0)
    for _ in range(90):
        app.send(b"j")
        time.sleep(1 / 30)
    last = app.send(b"G")
    _until(app, " stack-19")
    return app.send(b"g") - last


def _measure(lab: Lab, engine: BenchEngine, way: str, columns: int, rows: int) -> float:
    options, variables = _WAYS[way]
    words, environment = DNET.command(engine, "containers")
    program = shlex.join(["env", *(f"{name}={value}" for name, value in environment.items()), *variables, *words])
    ssh = ["ssh", "-t", "-o", "BatchMode=yes", *options, lab.manager.address, program]
    with TerminalProgram(lab.nodes["worker1"].enter(ssh), columns=columns, rows=rows) as app:
        lag = statistics.median(_lag(app) for _ in range(3))
        app.send(b"\x11")  # ctrl+q
        app.process.wait(30)
        return lag


def main() -> None:
    """Measures and prints."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--name", default=f"bench-{os.getpid()}")
    options = parser.parse_args()
    spec = LabSpec(options.name, sample=False)
    with labs.borrowed(spec) as lab, BenchEngine(1000) as engine, throttled(lab.manager):
        print("| `G` is seen, after `j` was held for 3 s | 80x24 | 160x48 |\n|--|--|--|")
        for way in _WAYS:
            lags = [_measure(lab, engine, way, *size) for size in ((80, 24), (160, 48))]
            print(f"| {way} |", *(f"{lag:.1f} s |" for lag in lags), flush=True)


if __name__ == "__main__":
    main()
