"""The lines of a log that have come, to know those that come again: an engine that was restarted, or asked anew, sends
lines that were shown already."""

from __future__ import annotations

from collections.abc import Iterable
from math import inf

from backends.api import LogLine

#: Lines that are remembered at least; twice as many at most, which is what a log page keeps anyway.
REMEMBERED = 50_000


def _line_hash(line: LogLine) -> int:
    return hash((line.source, line.stream, line.time, line.nanos, line.text))


class SeenLines:
    """Knows a line by its source, stream, time to the nanosecond and text, so that a clock that was set back costs no
    line. What is older than all that is remembered has come as well."""

    def __init__(self, remembered: int = REMEMBERED) -> None:
        self._remembered = remembered
        self._young: set[int] = set()
        self._old: set[int] = set()
        """Hashes of lines: no text is kept."""
        self._turned: dict[str, float] = {}
        """``newest`` when the young became the old."""
        self._forgotten: dict[str, float] = {}
        """Up to when lines are no longer remembered, by source."""
        self.newest: dict[str, float] = {}
        """The time of the newest line, by source."""
        self.first: dict[str, float] = {}
        """The time of the line that came first, by source."""

    def new(self, lines: Iterable[LogLine]) -> tuple[LogLine, ...]:
        """Filters out lines that came before."""
        unseen = []
        for line in lines:
            time, source = line.time, line.source
            if time is not None:
                digest, newest = _line_hash(line), self.newest.get(source)
                if newest is None:
                    self.first[source] = self.newest[source] = time
                elif time > newest:
                    self.newest[source] = time
                elif time <= self._forgotten.get(source, -inf) or digest in self._young or digest in self._old:
                    continue
                self._young.add(digest)
            unseen.append(line)
        if len(self._young) >= self._remembered:
            self._old, self._young = self._young, set()
            self._forgotten, self._turned = self._turned, dict(self.newest)
        return tuple(unseen)
