"""Shells in the dock, beside tmux: ``python -m tests.lab.dock_bench [--name LAB] [--against CHECKOUT] [PART…]``.

dnet-tui and tmux run on the manager of a lab, and open bash in the same container. tmux runs ``docker exec -it`` in a
window of the size of the dock's pane, with as much scrollback. The programs take turns.
"""

from __future__ import annotations

import argparse
import contextlib
import itertools
import os
import random
import re
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path

from tests.bench import measure
from tests.bench.client import DNET, PROGRAM, Client
from tests.bench.terminal import TerminalProgram, screen, visible
from tests.lab import images
from tests.lab import lab as labs
from tests.lab.node import LabNode
from tests.lab.spec import SWARM_OF_THREE, LabSpec

SIZES = ((80, 24), (200, 60))
MEGABYTES, PANES, CONTAINERS = 50, 6, 8
#: Seconds before the first key, in which the start ends, and seconds over which idle CPU is measured.
SETTLE, IDLE = 2.0, 15.0
_ROOT = Path(__file__).parents[2]
_NAME, _PREFIX, _DOWN, _UP = "measured-0", b"\x1d", b"\x1b[B", b"\x1b[A"
#: Printed after a command. It is one cell, because a frame contains only the cells that have changed.
_DONE, _PRINT_DONE = "Ω".encode(), r"printf '\316\251\n'"
_TMUX = "set -g status off; set -g history-limit 10000"


def _log_line(rng: random.Random, colored: bool = False) -> str:
    def paint(code: int, text: object) -> str:
        return f"\x1b[{code}m{text}\x1b[0m" if colored else str(text)

    level, color = rng.choice([("INFO ", 32)] * 6 + [("DEBUG", 34), ("WARN ", 33), ("ERROR", 31)])
    clock = f"2026-03-14T09:{rng.randrange(60):02}:{rng.uniform(0, 59):06.3f}Z"
    path = "/".join(rng.choices(("api", "v2", "orders", "customers", "search", "items"), k=rng.randint(1, 6)))
    fields = {"status": rng.choice((200, 200, 304, 404)), "ms": rng.randrange(900), "id": f"{rng.getrandbits(64):x}"}
    rest = " ".join(f"{paint(36, name)}={value}" for name, value in fields.items())
    return f"{paint(2, clock)} {paint(color, level)} GET /{path} {rest}"


#: The kinds of output, each with a function that makes one line.
OUTPUTS: dict[str, Callable[[random.Random], str]] = {
    "log": _log_line,
    "short": lambda rng: str(rng.randrange(10_000_000)),
    "coloured": lambda rng: _log_line(rng, colored=True),
    "unicode": lambda rng: f"{_log_line(rng)} user={rng.choice(('Zoë', 'José', 'Иван', '山田', 'ann', 'bob'))}",
    "tabs": lambda rng: _log_line(rng).replace(" ", "\t", 4),
}


def main() -> None:
    """Measures and prints."""
    parts = {"echo": echo, "cat": cat, "idle": idle}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("parts", nargs="*", metavar="PART", help=f"{', '.join(parts)}; all by default")
    parser.add_argument("--name", default=f"bench-{os.getpid()}")
    parser.add_argument("--against", type=Path, metavar="CHECKOUT", help="also compare start-up with this checkout")
    options = parser.parse_args()
    if unknown := set(options.parts) - set(parts):
        parser.error(f"no such part: {', '.join(unknown)}")
    with labs.borrowed(LabSpec(options.name, SWARM_OF_THREE[:1], sample=False)) as lab, _containers(lab.manager):
        for name, size in itertools.product(options.parts or parts, SIZES):
            parts[name](lab.manager, size)
    if options.against:
        start_up(options.against)


def echo(node: LabNode, size: tuple[int, int]) -> None:
    """Prints the time from a key to its echo."""
    with _app(node, size) as docked, _app(node, size, dock=False) as handed:
        pane = _open_shell(docked)
        _open_shell(handed)
        with _tmux(node, pane) as tmux:
            times: dict[TerminalProgram, list[float]] = {docked: [], handed: [], tmux: []}
            for number, program in itertools.product(range(150), times):
                if number % 50 == 0:
                    program.send(b"\x15")  # clears the line
                    program.rest()
                times[program].append(_press(program, b"Q", lambda data: b"Q" in visible(data)))
                time.sleep(0.01 + 0.003 * (number % 5))
    results = (f"{name} {_spread(one)}" for name, one in zip(("dock", "handover", "tmux"), times.values(), strict=True))
    _report(size, "echo", *results)


def cat(node: LabNode, size: tuple[int, int]) -> None:
    """Prints how long ``cat`` takes, and the latency of the cursor keys in the list meanwhile."""
    with _app(node, size) as app:
        pane = _open_shell(app)
        with _tmux(node, pane) as tmux:
            for kind in OUTPUTS:
                keys: list[float] = []
                command = f"cat /data/{kind}"
                ours, theirs = _run(app, command, keys), _run(tmux, command)
                times = f"dock {ours:.1f} s", f"tmux {theirs:.1f} s", f"ratio {ours / theirs:.2f}"
                _report(size, f"cat {kind}, pane {pane[0]}x{pane[1]}", *times, f"{len(keys)} keys {_spread(keys)}")


def idle(node: LabNode, size: tuple[int, int]) -> None:
    """Prints the CPU and memory without shells, and with idle shells whose scrollback is full."""
    with _app(node, size) as plain, _app(node, size) as app:
        for number in range(PANES):
            app.send(_PREFIX * 2 * (number > 0))
            app.rest()
            _open_shell(app)
        empty = app.rss()
        for number in range(PANES):
            app.send(_PREFIX + str(number + 1).encode())
            app.rest()
            _run(app, "head -n 12000 /data/coloured")
        time.sleep(SETTLE)
        before = plain.cpu_seconds(), app.cpu_seconds()
        time.sleep(IDLE)
        cpu = [(one.cpu_seconds() - start) / IDLE * 100 for one, start in zip((plain, app), before, strict=True)]
        _report(size, "idle CPU", f"no shell {cpu[0]:.2f} %", f"{PANES} shells {cpu[1]:.2f} %")
        memory = {"no shell": plain.rss(), f"{PANES} shells": empty, "with full scrollback": app.rss()}
        _report(size, "memory", *(f"{name} {rss / 1e6:.0f} MB" for name, rss in memory.items()))
        loaded = ["/avt/" in Path(f"/proc/{one.pid}/maps").read_text() for one in (plain, app)]
        _report(size, "avt loaded", f"no shell {loaded[0]}", f"{PANES} shells {loaded[1]}")


def start_up(other: Path) -> None:
    """Prints the start-up times of this checkout and of another one, on a simulated engine."""

    def client(root: Path) -> Client:
        return replace(
            DNET,
            command=lambda *where: (DNET.command(*where)[0], {**DNET.command(*where)[1], "PYTHONPATH": str(root)}),
        )

    roots = _ROOT, other.resolve()
    for root, times in zip(roots, measure.starts([(client(root), 1000) for root in roots], 15), strict=True):
        steps = zip(measure.START_ROWS, times, strict=True)
        _report((160, 48), f"start-up of {root.name}", *(f"{name} {ms:.0f} ms" for name, ms in steps))


@contextlib.contextmanager
def _containers(node: LabNode) -> Iterator[None]:
    """Starts the containers of the list. The first has a file of each kind of output in ``/data``."""
    names = [f"measured-{number}" for number in range(CONTAINERS)]
    try:
        for name in names:
            node.docker("run", "-d", "--network", "none", "--name", name, images.FULL, "sleep", "infinity")
        with tempfile.TemporaryDirectory() as folder:
            for kind, line in OUTPUTS.items():
                rng = random.Random(1)
                block = "".join(f"{line(rng)}\n" for _ in range(5000)).encode()
                Path(folder, kind).write_bytes(block * round(MEGABYTES * 1e6 / len(block)))
            node.docker("cp", folder, f"{_NAME}:/data")
        yield
    finally:
        node.docker("rm", "-f", *names)


@contextlib.contextmanager
def _app(node: LabNode, size: tuple[int, int], *, dock: bool = True) -> Iterator[TerminalProgram]:
    argv = [*PROGRAM, "--view", "containers"]
    config = f"/run/dock-{dock}.toml"
    node.run("tee", config, stdin=f"dock = {str(dock).lower()}\n")
    command = node.enter(argv, cwd=_ROOT, environment={"DNET_TUI_CONFIG": config, "LANG": "C.UTF-8"})
    with TerminalProgram(command, columns=size[0], rows=size[1]) as app:
        _expect(app, DNET.moved)
        app.pid = int(subprocess.check_output(["pgrep", "-P", str(app.pid)]))  # nsenter has forked
        for key in (b"/", b"measured", b"\r"):  # a borrowed lab may have other containers
            app.rest(0.3)
            app.send(key)
        time.sleep(SETTLE)
        yield app
        app.hang_up()


@contextlib.contextmanager
def _tmux(node: LabNode, size: tuple[int, int]) -> Iterator[TerminalProgram]:
    """Starts a tmux server of its own, which ends with its shell."""
    shell = ["new", "docker", "exec", "-it", "-e", "TERM=xterm-256color", _NAME, "bash"]
    settings = _TMUX.replace(";", " ;").split()
    argv = ["tmux", "-u", "-L", f"bench-{time.time_ns()}", "-f", os.devnull, *settings, ";", *shell]
    with TerminalProgram(node.enter(argv), columns=size[0], rows=size[1]) as tmux:
        try:
            _expect(tmux, lambda data: b"#" in visible(data))
            yield tmux
        finally:
            tmux.send(b"\x15exit\r")
            tmux.rest()


def _open_shell(app: TerminalProgram) -> tuple[int, int]:
    """Opens a shell, and returns its columns and rows."""
    app.send(b"x")
    time.sleep(1)  # its prompt may be drawn where another tab had one, and so not be sent
    _run(app, "stty size | sed 's/.*/size &./'")
    found = re.findall(r"size (\d+) (\d+)\.", screen(app.since(0)))
    return int(found[-1][1]), int(found[-1][0])


def _expect(program: TerminalProgram, shown: Callable[[bytes], bool]) -> None:
    if program.when(shown, timeout=15) is None:
        raise RuntimeError(f"timed out at this screen:\n{screen(program.since(0))}")


def _run(program: TerminalProgram, command: str, keys: list[float] | None = None) -> float:
    """Returns the seconds until a command's last output is on screen.

    With ``keys``, moves the cursor of the list meanwhile, and adds the latency of each move.
    """
    program.send(f"\x0c{command}; {_PRINT_DONE}".encode())
    program.rest()
    offset, started = program.written, program.send(b"\r")
    if keys is not None:
        program.send(_PREFIX * 2)
        time.sleep(0.3)
    for number in itertools.count():
        end = program.written
        if _DONE in program.since(offset):
            break
        if time.perf_counter() > started + 300:
            raise RuntimeError(f"{command} did not end: {screen(program.since(0))}")
        offset = max(offset, end - 1)
        if keys is not None:
            keys.append(_press(program, _UP if number % 2 else _DOWN, DNET.moved))
        time.sleep(0.05 + 0.013 * (number % 5))  # not in step with the frames
    ended = program.when(lambda data: _DONE in data, offset=offset)
    if keys is not None:
        program.send(_PREFIX)
    program.rest()
    return measure.ms(started, ended) / 1000


def _press(program: TerminalProgram, key: bytes, shown: Callable[[bytes], bool]) -> float:
    offset = program.written
    return measure.ms(program.send(key), program.when(shown, offset=offset, timeout=3))


def _spread(times: list[float]) -> str:
    return f"{measure.percentile(times, 0.5):.1f}, p95 {measure.percentile(times, 0.95):.1f} ms"


def _report(size: tuple[int, int], name: str, *results: str) -> None:
    print(f"{size[0]}x{size[1]} {name}", *results, f"load {os.getloadavg()[0]:.1f}", sep=" | ", flush=True)


if __name__ == "__main__":
    main()
