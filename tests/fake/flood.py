"""Floods followed logs with lines, to simulate very busy containers."""

from __future__ import annotations

import struct
import time
from collections.abc import Callable
from dataclasses import dataclass

from backends.demo.loglines import Log
from backends.demo.logstream import LogFormat, LogSource
from backends.model.wire import rfc3339


@dataclass(eq=False)
class Flood:
    """The value of ``Api.flood``. ``rate`` is the lines per second for each follower of a log; 0 turns it off."""

    rate: float = 0.0
    sent: int = 0
    """Total number of log lines sent to clients while ``rate`` was non-zero."""

    def __call__(self, log_format: LogFormat, sources: list[LogSource]) -> Callable[[float], bytes | None]:
        flood = _LogFlood(log_format, [(source, Log(source.container)) for source in sources])

        def output(now: float) -> bytes | None:
            if not self.rate:
                flood.pause()
                return None
            self.sent += (count := flood.due(self.rate))
            return flood.lines(count, now)

        return output


class _LogFlood:
    """Generates log output at a high rate by repeating preformatted lines with new timestamps."""

    _DISTINCT_LINES = 500

    def __init__(self, log_format: LogFormat, logs: list[tuple[LogSource, Log]]) -> None:
        self._format, self._logs = log_format, logs
        self._cache: list[tuple[int, bytes]] = []
        self._next = 0
        self._at: float | None = None

    def pause(self) -> None:
        self._at = None

    def due(self, rate: float) -> int:
        """Returns how many log lines to emit now, to keep up a pace of ``rate`` lines per second."""
        clock = time.monotonic()
        count = 0 if self._at is None else int(rate * (clock - self._at))
        self._at = clock if self._at is None else self._at + count / rate
        return count

    def lines(self, count: int, now: float) -> bytes:
        """Returns the next ``count`` log lines, as multiplexed frames or, for a TTY, as plain text."""
        if not self._cache:
            self._cache = [self._line(number) for number in range(self._DISTINCT_LINES)]
        pieces = []
        # Each repetition gets its own timestamp, because readers deduplicate equal lines with the same time.
        for start in range(0, count, len(self._cache)):
            stamp = f"{rfc3339.render(now + start * 1e-6)} ".encode() if self._format.timestamps else b""
            numbers = range(self._next, self._next + min(count - start, len(self._cache)))
            batch = [self._cache[number % len(self._cache)] for number in numbers]
            self._next += len(numbers)
            if self._format.tty:
                pieces += [stamp + text for stream, text in batch if stream]
            else:
                head, size = struct.Struct(">BxxxL").pack, len(stamp)
                pieces += [head(stream, size + len(text)) + stamp + text for stream, text in batch if stream]
        return b"".join(pieces)

    def _line(self, number: int) -> tuple[int, bytes]:
        """Returns (stream number, text) for a log line. The stream number is 0 if the client did not request it."""
        source, log = self._logs[number % len(self._logs)]
        line = log.line(number)
        text = f"{source.details} {line.text}" if self._format.details else line.text
        shown = self._format.stdout if line.stream == 1 else self._format.stderr
        return (line.stream if shown else 0), text.encode("utf-8", "surrogateescape") + b"\n"
