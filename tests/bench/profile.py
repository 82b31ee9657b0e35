"""CPU usage by component under load: ``python -m tests.bench.profile [CONTAINERS [EVENTS [VIEW [SECONDS]]]]``.

The real program runs in a terminal with a timer around each component. Times exclude nested components.
"""

from __future__ import annotations

import gc
import pkgutil
import signal
import sys
import threading
import time
from collections import defaultdict
from collections.abc import Callable
from pathlib import Path
from typing import Any

from tests.bench.client import DNET
from tests.bench.engine import BenchEngine
from tests.bench.terminal import TerminalProgram

PARTS = {
    "events: read": "backends.engine.streams:Reader.parse",
    "events: decode": "backends.engine.streams:EventParser.feed",
    "events: order, deduplicate": "backends.state.feed.listening:EventListener.flush",
    "events: fold, describe": "backends.state.fold.fold:fold_events",
    "events: history": "backends.state.store:Store.apply",
    "listings: plan": "backends.state.feed.schedule:QuerySchedule.next",
    "listings: fold": "backends.state.fold.fold:fold_listing",
    "indices": "backends.state.grouping:_Index.advance",
    "health of services": "backends.state.evaluation:_ServiceHealthCache.of",
    "findings, alarms": "tui.app.alarms:AlarmWatcher.check",
    "metrics": "backends.nodes.metrics.collectors:Collectors._publish",
    "rows": "tui.views.tables.model:TableModel.update",
    "frames": "tui.views.bridge:Bridge.flush",
    "ages": "tui.views.bridge:Bridge._on_tick",
    "rest of the loop, painting": "asyncio:Handle._run",
}


class _Open(threading.local):
    def __init__(self) -> None:
        self.parts = [[0.0, 0.0]]
        """For each component on this thread's stack: its start time, and the seconds spent in nested components."""


class Stopwatch:
    """CPU seconds of each part."""

    def __init__(self) -> None:
        self._open = _Open()
        self.reset()

    def reset(self) -> None:
        self._started = time.monotonic(), time.process_time()
        self._spent: dict[str, float] = defaultdict(float)
        self._longest: dict[str, float] = defaultdict(float)

    def enter(self) -> None:
        self._open.parts.append([time.thread_time(), 0.0])

    def leave(self, part: str) -> None:
        started, within = self._open.parts.pop()
        took = time.thread_time() - started
        self._open.parts[-1][1] += took
        self._spent[part] += took - within
        self._longest[part] = max(self._longest[part], took)

    def wrap(self, part: str, work: Callable[..., Any]) -> Callable[..., Any]:
        def timed(*arguments: Any, **named: Any) -> Any:
            self.enter()
            try:
                return work(*arguments, **named)
            finally:
                self.leave(part)

        return timed

    def table(self) -> str:
        seconds, whole = time.monotonic() - self._started[0], time.process_time() - self._started[1]
        spent = {part: self._spent[part] for part in (*PARTS, "collector")}
        spent |= {"requests, decoding responses, wake-ups": whole - sum(spent.values()), "all": whole}
        lines = [f"{'':36}% of a core  longest, ms"]
        for part, took in spent.items():
            longest = f"{self._longest[part] * 1000:13.1f}" if self._longest[part] else ""
            lines.append(f"{part:36}{100 * took / seconds:11.2f}{longest}")
        return "\n".join(lines)


def timed_program(result: str) -> None:
    """Runs dnet-tui; SIGUSR1 starts the stopwatch, and SIGUSR2 writes its table to ``result``."""
    from tui.app.cli import main

    watch = Stopwatch()
    for part, path in PARTS.items():
        cut = max(path.rfind("."), path.rfind(":"))
        setattr(pkgutil.resolve_name(path[:cut]), path[cut + 1 :], watch.wrap(part, pkgutil.resolve_name(path)))
    gc.callbacks.append(lambda phase, _: watch.enter() if phase == "start" else watch.leave("collector"))
    signal.signal(signal.SIGUSR1, lambda *_: watch.reset())
    signal.signal(signal.SIGUSR2, lambda *_: Path(result).write_text(watch.table()))
    main()


def profile(count: int = 10_000, rate: int = 1000, view: str = "containers", seconds: int = 20) -> str:
    """Returns the table of parts, and the requests of that time."""
    with BenchEngine(count, rate) as engine:
        result = Path(engine.folder, "profile")
        argv, environment = DNET.command(engine, view)
        code = f"from tests.bench.profile import timed_program; timed_program({str(result)!r})"
        with TerminalProgram([sys.executable, "-c", code, *argv[argv.index("-H") :]], env=environment) as app:
            app.when(bool)
            time.sleep(8)
            engine.reset()
            app.process.send_signal(signal.SIGUSR1)
            time.sleep(seconds)
            app.process.send_signal(signal.SIGUSR2)
            requests = ", ".join(f"{path} {number / seconds:.1f}" for path, number in engine.counters()[0].items())
            time.sleep(1)
            return f"{result.read_text()}\nrequests/s: {requests or 'none'}"


if __name__ == "__main__":
    args: list[Any] = [int(arg) if arg.isdigit() else arg for arg in sys.argv[1:]]
    print(profile(*args))
