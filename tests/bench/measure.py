"""Measures a start of dnet-tui against a simulated engine."""

from __future__ import annotations

import contextlib
import json
import math
import os
import statistics
import sys
import time
from collections.abc import Sequence
from dataclasses import dataclass, field

from tests.bench.client import DNET, Client, listed
from tests.bench.engine import BenchEngine
from tests.bench.terminal import TerminalProgram, visible

NAN = float("nan")
#: What :func:`start` measures.
START_ROWS = ("first output", "first list", "first response to a key", "first response to a key that needs the app")


@dataclass(slots=True)
class Sample:
    """Results in milliseconds, megabytes, percent of a core and bytes; ``nan`` means a timeout."""

    rss: float = NAN
    cpu: float = NAN
    event: list[float] = field(default_factory=list)
    row_bytes: list[int] = field(default_factory=list)
    requests: float = NAN
    kilobytes: float = NAN
    written: float = NAN
    """Bytes a second to the terminal."""


def start(engine: BenchEngine, client: Client) -> tuple[float, float, float, float]:
    """Returns the milliseconds from exec to the first output, the first list and the responses to two keys.

    The first key is down, which dnet-tui handles while it loads. The second is the client's ``late_key``.
    """
    with client.start(engine) as app:
        first = app.when(lambda data: bool(visible(data).strip()))
        shown = app.when(listed)
        time.sleep(0.02)  # let the frame finish
        moved = ready = _response(app, client, b"\x1b[B")
        if client.late_key:
            time.sleep(0.005)
            ready = _response(app, client, client.late_key)
        return ms(app.started, first), ms(app.started, shown), ms(app.started, moved), ms(app.started, ready)


def _response(app: TerminalProgram, client: Client, key: bytes) -> float | None:
    offset = app.written
    app.send(key)
    return app.when(client.moved, offset=offset, timeout=5)


def starts(cases: Sequence[tuple[Client, int]], rounds: int, limit: float = math.inf) -> list[list[float]]:
    """Returns the medians of :func:`start` for each case. Runs alternate, so that all see the same machine load.

    No further round starts after ``limit`` seconds.
    """
    deadline = time.monotonic() + limit
    with contextlib.ExitStack() as stack:
        engines = [stack.enter_context(BenchEngine(count)) for _, count in cases]
        runs: list[list[tuple[float, ...]]] = [[] for _ in cases]
        for done in range(1 + rounds):  # the first warms the page cache
            if done > 1 and time.monotonic() > deadline:
                print(f"out of time: {done - 1} of {rounds} rounds")
                break
            for (client, _), engine, results in zip(cases, engines, runs, strict=True):
                results.append(start(engine, client))
                time.sleep(0.5)  # let the engine finish pending requests
    return [[percentile(times, 0.5) for times in zip(*results[1:], strict=True)] for results in runs]


def ms(since: float, at: float | None) -> float:
    """Returns the milliseconds between two times; ``nan`` if the second is ``None``."""
    return NAN if at is None else (at - since) * 1000


def press(app: TerminalProgram, client: Client, count: int, rows: int = 10) -> list[float]:
    """Milliseconds from a key to the cursor's move on the screen, ``count`` times: ``rows`` down, then up again."""
    times = []
    for number in range(count):
        offset = app.written
        sent = app.send(b"\x1b[B" if number % (2 * rows) < rows else b"\x1b[A")
        seen = app.when(client.moved, offset=offset, timeout=3)
        times.append(ms(sent, seen))
        if sum(one != one for one in times) > 3:
            break  # no longer responding
        time.sleep(0.05 + 0.013 * (number % 5))  # not in step with the frames
    return times


def keys(cases: Sequence[tuple[Client, int, float]], rounds: int) -> list[list[float]]:
    """Returns the times of :func:`press` for each program, container count and event rate.

    Runs alternate, one program at a time. A program that stops responding is not run again.
    """
    times: list[list[float]] = [[] for _ in cases]
    for _ in range(rounds):
        for (client, count, rate), results in zip(cases, times, strict=True):
            if percentile(results, 0.5) != math.inf:
                with BenchEngine(count, rate) as engine, client.start(engine) as app:
                    app.when(listed)
                    time.sleep(4)
                    results += press(app, client, 40)
    return times


def keys_in(view: str, count: int) -> list[float]:
    """Returns the milliseconds from key press to repaint in a view, with ``count`` containers."""
    with BenchEngine(count) as engine, DNET.start(engine, view) as app:
        app.when(lambda data: view.rstrip("s").upper().encode() in data.upper())
        time.sleep(4)
        return press(app, DNET, 30)


def first_containers(engine: BenchEngine, count: int) -> list[str]:
    """Returns the names of the containers at the top of the list."""
    rows = json.loads(engine.request("GET", "/containers/json?all=1"))
    return sorted(row["Names"][0].lstrip("/") for row in rows)[:count]


def sample(client: Client, count: int, rate: float, *, window: float = 10.0) -> Sample:
    """Costs of a program with ``count`` containers at ``rate`` events a second."""
    out = Sample()
    with BenchEngine(count, rate) as engine, client.start(engine) as app:
        app.when(listed)
        time.sleep(4)
        engine.reset()
        before, written = app.cpu_seconds(), app.written
        time.sleep(window)
        out.cpu = (app.cpu_seconds() - before) / window * 100
        out.written = (app.written - written) / window
        requests, sizes = engine.counters()
        sizes.pop("/events", None)
        out.requests = sum(requests.values()) / window
        out.kilobytes = sum(sizes.values()) / window / 1000
        out.rss = app.rss() / 1e6
        if not rate:
            out.event, out.row_bytes = flips(engine, app)
    return out


def flips(engine: BenchEngine, app: TerminalProgram, times: int = 6) -> tuple[list[float], list[int]]:
    """(milliseconds until something is drawn, bytes drawn) when a container on the screen changes its state."""
    waits, sizes = [], []
    for name in first_containers(engine, times):
        time.sleep(1.3)
        offset, sent = app.written, time.perf_counter()
        engine.flip(name)
        waits.append(ms(sent, app.when(lambda data: len(data) > 0, offset=offset, timeout=3)))
        time.sleep(0.5)
        sizes.append(app.written - offset)
    return waits, sizes


def row_alone(count: int) -> float:
    """Returns the bytes sent for a change of one row, on a screen too short (23 rows) for the event strip."""
    with BenchEngine(count) as engine, DNET.start(engine, rows=23) as app:
        app.when(listed)
        time.sleep(4)
        return statistics.median(flips(engine, app)[1])


def idle_overview(tasks: int, window: float = 20.0) -> tuple[float, float, dict[str, int]]:
    """(requests a second, kB a second, requests by path) idle on the Overview."""
    with BenchEngine(tasks) as engine, DNET.start(engine, "overview") as app:
        app.when(lambda data: b"live" in visible(data))
        time.sleep(15)
        engine.reset()
        time.sleep(window)
        requests, sizes = engine.counters()
        return sum(requests.values()) / window, sum(sizes.values()) / window / 1000, requests


def help_time(runs: int = 7) -> tuple[float, float]:
    """Median ms of ``--help`` and ``--version``."""
    out = []
    for option in ("--help", "--version"):
        times = []
        for _ in range(runs):
            started = time.perf_counter()
            os.spawnv(os.P_WAIT, "/bin/sh", ["sh", "-c", f"{sys.executable} -m tui.app.cli {option} >/dev/null"])
            times.append((time.perf_counter() - started) * 1000)
        out.append(statistics.median(times))
    return out[0], out[1]


def percentile(values: Sequence[float], part: float) -> float:
    """Returns a quantile, counting timeouts (nan) as infinite; nan if there are no values."""
    if not values:
        return NAN
    values = [value if value == value else float("inf") for value in values]
    return statistics.median(values) if part == 0.5 else sorted(values)[max(0, int(len(values) * part) - 1)]


def median(values: Sequence[float]) -> float:
    """Returns the median; nan if there are no values."""
    return statistics.median(values) if values else NAN
