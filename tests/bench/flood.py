"""Log flood: key latency, lines displayed and lines skipped."""

from __future__ import annotations

import re
import time
from dataclasses import dataclass, field

from tests.bench.client import DNET
from tests.bench.engine import BenchEngine
from tests.bench.measure import NAN, ms, percentile
from tests.bench.terminal import TerminalProgram, screen, visible

_UP, _END = b"\x1b[A", b"G"
_RATE = re.compile(r"([\d,]+) lines?/s")
_SKIPPED = re.compile(r"([\d,]+) skipped")


@dataclass(slots=True)
class Flood:
    """Results in milliseconds, percent of a core and lines per second; ``nan`` means a timeout."""

    sent: float = NAN
    """Lines per second that the engine sent."""
    shown: float = NAN
    """Lines per second, as shown on screen."""
    skipped: int = 0
    """Skipped lines, as shown on screen."""
    cpu: float = NAN
    rss: float = NAN
    keys: list[float] = field(default_factory=list)

    @property
    def key_p50(self) -> float:
        """Median time from key press to repaint."""
        return percentile(self.keys, 0.5)

    @property
    def key_p90(self) -> float:
        """90th percentile of the time from key press to repaint."""
        return percentile(self.keys, 0.9)


def flood(rate: int, *, keys: int = 40, window: float = 5.0) -> Flood:
    """Follows one container's log at ``rate`` lines per second, pausing and resuming it with keys."""
    out = Flood()
    with BenchEngine(20) as engine, DNET.start(engine) as app:
        if app.when(lambda data: visible(data).count(b"svc-0") >= 3) is None:
            return out
        app.send(b"l")
        if app.when(lambda data: b"following" in visible(data)) is None:
            return out
        engine.request("POST", f"/_fake/flood?lines={rate}")
        time.sleep(3)
        before, sent, started = app.cpu_seconds(), _lines(engine), time.perf_counter()
        time.sleep(window)
        took = time.perf_counter() - started
        out.cpu = (app.cpu_seconds() - before) / took * 100
        out.sent = (_lines(engine) - sent) / took
        for number in range(keys):
            key = _press(app, _UP, b"paused") if number % 2 == 0 else _press(app, _END, b"following")
            out.keys.append(key)
            time.sleep(0.11 + 0.013 * (number % 7))  # not in step with the frames
        out.rss = app.rss() / 1e6
        shown = screen(app.since(0))
        out.shown = _number(_RATE, shown, NAN)
        out.skipped = int(_number(_SKIPPED, shown, 0))
    return out


def _lines(engine: BenchEngine) -> int:
    return int(engine.request("GET", "/_fake/flood"))


def _press(app: TerminalProgram, key: bytes, expected: bytes) -> float:
    offset = app.written
    sent = app.send(key)
    return ms(sent, app.when(lambda data: expected in visible(data), offset=offset, timeout=5))


def _number(pattern: re.Pattern[str], shown: str, missing: float) -> float:
    match = pattern.search(shown)
    return float(match[1].replace(",", "")) if match else missing
