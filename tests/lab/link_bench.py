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
from collections.abc import Iterator, Sequence

from tests.bench.client import DNET
from tests.bench.engine import BenchEngine
from tests.bench.terminal import TerminalProgram, screen
from tests.lab import lab as labs
from tests.lab.lab import Lab
from tests.lab.slow_link import FAR, slow_link
from tests.lab.spec import LabSpec

#: Options of ssh, and variables of the program.
_WAYS = {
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
def _logged_in(lab: Lab, way: str, words: Sequence[str], size: tuple[int, int]) -> Iterator[TerminalProgram]:
    """Runs the program on the manager; ``words`` are its variables and its command line."""
    options, variables = _WAYS[way]
    alias = f"HostKeyAlias={lab.manager.name}"
    ssh = ["ssh", "-t", "-o", "BatchMode=yes", "-o", alias, *options, FAR, shlex.join(["env", *variables, *words])]
    with TerminalProgram(lab.nodes["worker1"].enter(ssh), columns=size[0], rows=size[1]) as app:
        yield app
        app.send(b"\x11")  # ctrl+q
        app.process.wait(60)


def _shown(app: TerminalProgram, key: bytes, text: str) -> float:
    """Seconds from a key until a text is on the screen."""
    began = app.send(key)
    while text not in screen(app.since(0)):
        assert time.perf_counter() < began + 90, screen(app.since(0))
        time.sleep(0.02)
    return time.perf_counter() - began


def _done(app: TerminalProgram, key: bytes) -> tuple[float, int]:
    """Seconds from a key to the last byte of its effect, and the bytes."""
    app.rest(1.5, 15.0)
    offset, began = app.written, app.send(key)
    app.when(bool, offset=offset)
    app.rest(0.45, 15.0)  # longer than a packet takes, shorter than ages do to change
    return app.pieces(offset)[-1][0] - began, app.written - offset


def _held(app: TerminalProgram) -> float:
    """Seconds until the end of the list is shown, by a key that follows a held one."""
    _shown(app, b"g", " stack-00")
    app.rest(2.0, 15.0)
    for _ in range(90):
        app.send(b"j")
        time.sleep(1 / 30)
    return _shown(app, b"G", " stack-19")


def _lists(lab: Lab, engine: BenchEngine, way: str, size: tuple[int, int]) -> str:
    words, environment = DNET.command(engine, "containers")
    with _logged_in(lab, way, [*(f"{name}={value}" for name, value in environment.items()), *words], size) as app:
        _shown(app, b"", "? help")
        held = statistics.median(_held(app) for _ in range(3))
        page, _ = _done(app, b"3")
        _done(app, b"n")
        letter = statistics.median(_done(app, bytes([one]))[0] for one in b"web")
        for key in (b"\x7f" * 3, b"\x1b"):
            _done(app, key)
        return f"{letter:.2f}, {page:.1f}, {held:.1f} s"


def _log(lab: Lab, engine: BenchEngine, size: tuple[int, int]) -> str:
    words = [word.replace(engine.socket, "/var/run/docker.sock") for word in DNET.command(engine, "containers")[0]]
    with _logged_in(lab, "plain SSH", words, size) as app:
        _shown(app, b"", "? help")
        _shown(app, b"/access-log\r", "access-log")
        seconds, sent = _done(app, b"l")
        text = screen(app.since(0))
        assert "/api/orders/" in text, text
        return f"{seconds:.1f} s, {sent:,} B, {len(''.join(text.split()).encode()):,} B"


def main() -> None:
    """Measures and prints."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--name", default=f"bench-{os.getpid()}")
    spec = LabSpec(parser.parse_args().name, sample=False)
    with labs.borrowed(spec) as lab, BenchEngine(1000) as engine, slow_link(lab.nodes["worker1"], lab.manager):
        print("| a letter in a form, another list, `G` after `j` was held for 3 s | 80x24 | 160x48 | 200x60 |")
        print("|--" * 4 + "|")
        for way in _WAYS:
            print(f"| {way} |", *(f"{_lists(lab, engine, way, size)} |" for size in _SIZES), flush=True)
        lab.manager.docker("run", "--detach", "--name", "access-log", "lab/box:1", "sh", "-c", _ACCESS_LOG)
        try:
            pages = [f"{_log(lab, engine, size)} |" for size in _SIZES]
        finally:
            lab.manager.docker("rm", "--force", "access-log")
        print("| a page of an access log: time, bytes, its characters alone |", *pages)


if __name__ == "__main__":
    main()
