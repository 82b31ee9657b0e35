"""``python -m tests.bench.scale [NODES ...]``: the whole program on a large simulated swarm, and on a tenth of it."""

from __future__ import annotations

import bisect
import os
import re
import statistics
import sys
import time
import timeit
from collections.abc import Callable, Iterator
from pathlib import Path

from tests.bench import measure
from tests.bench.client import DNET
from tests.bench.ssh_nodes import fail_nodes, serving, start
from tests.bench.terminal import TerminalProgram, screen
from tests.fake.scenes import large

#: The key of each list, and what its title shows once it has loaded.
_LISTS = {"2": "{nodes:,} ", "3": "{services:,} ", "4": "{tasks:,} ", "6": "{tasks:,} "}
_LONGEST, _IDLE, _KEYS = 120.0, 30.0, 60


def _wait(app: TerminalProgram, pattern: str, meanwhile: Callable[[], object] = lambda: time.sleep(0.5)) -> float:
    """Returns the time from which the screen matches. It looks rarely, because a look delays the time stamps."""
    offset, deadline = app.written, time.perf_counter() + _LONGEST
    while not re.search(pattern, shown := screen(app.since(0))):
        if time.perf_counter() > deadline:
            raise TimeoutError(f"{pattern} is not on the screen:\n{shown}")
        offset = app.written
        meanwhile()
    data, frames = app.since(0), [(at, end) for at, end in app.marks if end >= offset]
    first = bisect.bisect(frames, False, key=lambda frame: bool(re.search(pattern, screen(data[: frame[1]]))))
    return frames[first][0]


def _keys(times: list[float]) -> str:
    return ", ".join(f"{measure.percentile(times, part):,.0f}" for part in (0.5, 0.95, 1)) + " ms"


def _idle(app: TerminalProgram) -> str:
    time.sleep(5)
    before = app.cpu_seconds()
    time.sleep(_IDLE)
    return f"{(app.cpu_seconds() - before) / _IDLE * 100:.1f} %"


def _rows(folder: Path, nodes: int) -> Iterator[tuple[str, str]]:
    services = nodes * large.SERVICES_PER_NODE
    sizes = {"nodes": nodes, "services": services, "tasks": services * large.REPLICAS}

    def open_view(view: str) -> TerminalProgram:
        return start(folder, "ops", nodes, f"unix://{folder}/0.sock", ("--view", view))

    firsts, all_containers = [], f"━ {sizes['tasks']:,} "
    for _ in range(4):  # the first warms the page cache
        with open_view("services") as app:
            firsts.append(_wait(app, f"━ {services:,} ") - app.started)
    yield "first list (Services)", f"{measure.median(firsts[1:]):.2f} s"
    loops, alls = [], []

    def time_a_loop() -> None:
        loops.append(timeit.timeit("sum(i * i for i in range(50_000))", timer=time.thread_time, number=1) * 1000)
        time.sleep(0.5)

    for _ in range(3):
        with open_view("containers") as app:
            alls.append(_wait(app, all_containers, time_a_loop) - app.started)
        time.sleep(2)  # for the nodes to close their connections
    yield "containers of all nodes", f"{measure.median(alls):.1f} s ({min(alls):.1f} to {max(alls):.1f})"
    # On a shared host, the CPU's speed changes from second to second.
    yield "a fixed loop meanwhile (fastest, mean)", f"{min(loops):.1f}, {statistics.mean(loops):.1f} ms"
    with open_view("containers") as app:
        _wait(app, "svc-0000")
        early: list[float] = []
        everything = _wait(app, all_containers, lambda: early.extend(measure.press(app, DNET, 20)))
        yield "the same, while keys are pressed", f"{everything - app.started:.1f} s"
        yield "keys until then (median, p95, slowest)", _keys(early)
        times = measure.press(app, DNET, _KEYS)
        for key, title in _LISTS.items():
            app.send(key.encode())
            time.sleep(1)
            _wait(app, "━ " + title.format(**sizes))
            app.send(b"\x1b[H")  # on the last line, the list would scroll instead of the cursor
            time.sleep(0.5)
            times += measure.press(app, DNET, _KEYS)
        yield "keys in Nodes, Services, Tasks and Containers", _keys(times)
        yield "idle CPU, Containers with metrics", _idle(app)
        app.send(b"1")
        yield "idle CPU, Overview", _idle(app)
        yield "open files", f"{len(os.listdir(f'/proc/{app.pid}/fd')):,}"
        yield "peak memory", f"{app.rss('VmHWM') / 1e6:.0f} MB"
        failed = fail_nodes(folder)
        yield "a tenth of the nodes fail: all on screen", f"{_wait(app, rf'{nodes // 10} nodes down') - failed:.1f} s"
        times = measure.press(app, DNET, 2 * _KEYS, rows=1)  # there may be few findings
        app.send(b"3")
        time.sleep(1)
        yield "keys meanwhile, in the Overview and Services", _keys(times + measure.press(app, DNET, 2 * _KEYS))
        yield "peak memory by then", f"{app.rss('VmHWM') / 1e6:.0f} MB"


def table(numbers: list[int]) -> None:
    """Measures and prints, row by row."""
    for nodes in numbers:
        services = nodes * large.SERVICES_PER_NODE
        print(f"{nodes:,} nodes, {services:,} services, {services * large.REPLICAS:,} tasks")
        with serving(nodes, containers=0) as folder:
            for name, value in _rows(folder, nodes):
                print(f"  {name:<48}{value}", flush=True)


if __name__ == "__main__":
    table([int(arg) for arg in sys.argv[1:]] or [100, 1000])
