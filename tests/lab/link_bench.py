"""The screen through real SSH at 64 kbit/s and 200 ms: ``python -m tests.lab.link_bench [--name LAB]``.

A worker of a lab logs in to the manager over that link. Lists show 1,000 simulated containers; the log is that of a
real container.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import shlex
import statistics
import time
from bisect import bisect_left
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from itertools import accumulate

from tests.bench.client import DNET, PROGRAM
from tests.bench.engine import BenchEngine
from tests.bench.terminal import TerminalProgram, screen
from tests.lab import lab as labs
from tests.lab.lab import Lab
from tests.lab.slow_link import FAR, slow_link
from tests.lab.spec import LabSpec

#: Options of ssh, and variables of the program.
_METHODS = {
    "plain SSH": ((), ()),
    "`ssh -C`": (("-C",), ()),
    "the backlog is not known, as under `sudo`": ((), ("SSH_TTY=",)),
    "the same with `slow_link`": ((), ("SSH_TTY=", "DNET_TUI_SLOW_LINK=true")),
}
_SIZES = ((80, 24), (160, 48), (200, 60))
#: Writes the access log of a web server, in its usual format.
_ACCESS_LOG = (
    'for n in $(seq 100); do echo "10.0.$n.7 - - [01/Mar/2026:09:00:00 +0000]'
    ' \\"GET /api/orders/$RANDOM?expand=items,customer&sort=placed HTTP/1.1\\" 200 $RANDOM'
    ' \\"https://shop.example/account/orders?page=$n\\" \\"Mozilla/5.0 (Windows NT 10.0; Win64; x64) AppleWebKit/537.36'
    ' (KHTML, like Gecko) Chrome/131.0.0.0 Safari/537.36\\""; done; exec sleep 600'
)


@contextlib.contextmanager
def _logged_in(lab: Lab, method: str, words: Sequence[str], size: tuple[int, int]) -> Iterator[TerminalProgram]:
    """Runs the program on the manager; ``words`` are its variables and its command line."""
    options, variables = _METHODS[method]
    alias = f"HostKeyAlias={lab.manager.name}"
    ssh = ["ssh", "-t", "-o", "BatchMode=yes", "-o", alias, *options, FAR, shlex.join(["env", *variables, *words])]
    with TerminalProgram(lab.nodes["worker1"].enter(ssh), columns=size[0], rows=size[1]) as app:
        yield app
        app.send(b"\x11")  # ctrl+q
        app.process.wait(60)


def _shown(app: TerminalProgram, key: bytes, text: str) -> float:
    """Seconds from a key until a text is on the screen."""
    began = app.send(key)
    while text not in screen(data := app.since(0)):
        assert time.perf_counter() < began + 90, screen(data)
        app.when(bool, offset=len(data))
    return app.when(bool, offset=len(data) - 1) - began


def _effect(app: TerminalProgram, key: bytes, text: str) -> tuple[float, int]:
    """Seconds from a key that shows a text until 90 % of its bytes are there, and the bytes: ages go on changing."""
    app.rest(1.5, 15.0)
    offset, began = app.written, app.send(key)
    _shown(app, b"", text)
    app.rest(2.5, 5.0)
    times, sizes = zip(*app.pieces(offset), strict=True)
    return times[bisect_left(list(accumulate(sizes)), 0.9 * sum(sizes))] - began, sum(sizes)


def _held(app: TerminalProgram) -> float:
    """Seconds until the end of the list is shown, by a key that follows a held one."""
    _shown(app, b"g", " stack-00")
    app.rest(2.0, 15.0)
    for _ in range(90):
        app.send(b"j")
        time.sleep(1 / 30)
    return _shown(app, b"G", " stack-19")


def _lists(lab: Lab, engine: BenchEngine, method: str, size: tuple[int, int]) -> dict[str, str]:
    words, environment = DNET.command(engine, "containers")
    with _logged_in(lab, method, [*(f"{name}={value}" for name, value in environment.items()), *words], size) as app:
        _shown(app, b"", "? help")
        seconds = {"`G` after `j` was held for 3 s": statistics.median(_held(app) for _ in range(3))}
        seconds["another list"], _ = _effect(app, b"3", "READY")
        _effect(app, b"n", "Image*")
        _effect(app, b"qq", "qq")
        seconds["a letter in a form"] = statistics.median(_shown(app, b"q", "q" * n) for n in range(3, 6))
        for key in (b"\x15", b"\x1b"):  # ctrl+u leaves no draft
            app.send(key)
            app.rest(1.0)
        return {f"{what}, {method}": f"{took:.2f} s" for what, took in seconds.items()}


def _log(lab: Lab, size: tuple[int, int]) -> dict[str, str]:
    words = ["HOME=/nonexistent", *PROGRAM, "--view", "containers"]
    with _logged_in(lab, "plain SSH", words, size) as app:
        _shown(app, b"", "? help")
        app.send(b"/access-log\r")
        seconds, sent = _effect(app, b"l", "/api/orders/")
        characters = len("".join(screen(app.since(0)).split()).encode())
        return {"a page of an access log": f"{seconds:.2f} s, {sent:,} B", "its characters alone": f"{characters:,} B"}


def _print(measure: Callable[[tuple[int, int]], dict[str, str]]) -> None:
    columns = [measure(size) for size in _SIZES]
    for name in columns[0]:
        print(f"| {name} |", *(f"{column[name]} |" for column in columns), flush=True)


def main() -> None:
    """Measures and prints."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--name", default=f"bench-{os.getpid()}")
    spec = LabSpec(parser.parse_args().name, sample=False)
    with labs.borrowed(spec) as lab, BenchEngine(1000) as engine, slow_link(lab.nodes["worker1"], lab.manager):
        print("| | 80x24 | 160x48 | 200x60 |\n|--|--|--|--|")
        for method in _METHODS:
            _print(partial(_lists, lab, engine, method))
        lab.manager.docker("run", "--detach", "--name", "access-log", "lab/box:1", "sh", "-c", _ACCESS_LOG)
        try:
            _print(partial(_log, lab))
        finally:
            lab.manager.docker("rm", "--force", "access-log")


if __name__ == "__main__":
    main()
