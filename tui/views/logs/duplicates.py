"""Deduplicates log lines, which an engine sends again after a restart or a repeated request."""

from __future__ import annotations

from collections.abc import Iterable
from math import inf

from backends.model.api import LogLine

#: Minimum number of lines remembered; the maximum is twice that, which is what a log page stores anyway.
REMEMBERED = 50_000


def _line_hash(line: LogLine) -> int:
    return hash((line.source, line.stream, line.time, line.nanos, line.text))


class SeenLines:
    """Remembers the log lines already received, so that duplicates can be dropped.

    A line is identified by its task or container, stream, nanosecond timestamp and text. A timestamp alone is not
    enough: after a clock is set back, new lines would look like old ones.

    Only recent lines are remembered. A line that is too old to be remembered counts as a duplicate.
    """

    def __init__(self, remembered: int = REMEMBERED) -> None:
        self._remembered = remembered
        self._recent: set[int] = set()
        self._old: set[int] = set()
        """Hashes of the older log lines, which are discarded when ``_recent``, the set of recent hashes, fills up."""
        self._at_rotation: dict[str, float] = {}
        """For each task or container, the time of its newest log line when the hash sets were last rotated."""
        self._forgotten: dict[str, float] = {}
        """For each task or container, the time up to which the hashes of its log lines have been discarded."""
        self.newest: dict[str, float] = {}
        """The time of the newest log line, by task or container ID."""
        self.first: dict[str, float] = {}
        """The time of the first log line received, by task or container ID."""

    def new(self, lines: Iterable[LogLine]) -> tuple[LogLine, ...]:
        """Returns the lines that have not been seen before, and remembers them."""
        unseen = []
        for line in lines:
            time, source = line.time, line.source
            if time is not None:
                digest, newest = _line_hash(line), self.newest.get(source)
                if newest is None:
                    self.first[source] = self.newest[source] = time
                elif time > newest:
                    self.newest[source] = time
                elif time <= self._forgotten.get(source, -inf) or digest in self._recent or digest in self._old:
                    continue
                self._recent.add(digest)
            unseen.append(line)
        if len(self._recent) >= self._remembered:
            self._old, self._recent = self._recent, set()
            self._forgotten, self._at_rotation = self._at_rotation, dict(self.newest)
        return tuple(unseen)
