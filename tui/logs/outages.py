"""Tracks periods in which part of a log could not be read, and notes each at its position in the log."""

from __future__ import annotations

import time
from collections.abc import Iterable
from dataclasses import dataclass

from backends.api import Cluster, LogLine
from tui.logs.buffer import LogBuffer, LogNote
from tui.text.ago import clock


@dataclass(slots=True)
class _Gap:
    node_id: str
    note: LogNote
    since: float
    until: float = 0.0


class Outages:
    """Shared by the feeds of one buffer, so that an unresponsive node is reported once rather than per service."""

    def __init__(self, cluster: Cluster, buffer: LogBuffer) -> None:
        self._cluster, self._buffer = cluster, buffer
        self.missing: dict[str, _Gap] = {}
        """Nodes whose lines are missing, by ID."""
        self._closed: list[_Gap] = []
        self._direct: set[str] = set()
        self._lost: set[object] = set()

    def lost(self, feed: object, why: object) -> None:
        """Records that a feed lost its connection."""
        if not self._lost:
            self._buffer.mark(f"▲ connection lost: {why}", "warn")
        self._lost.add(feed)

    def connected(self, feed: object) -> None:
        """Records that a feed is connected, or no longer needs a connection."""
        if feed in self._lost:
            self._lost.discard(feed)
            if not self._lost:
                self._buffer.mark("connected again")

    def mark_unreadable(self, node_id: str, since: float | None) -> None:
        """Records that neither the manager nor the node's engine delivers its lines; the last arrived at ``since``."""
        if node_id not in self.missing:
            note = self._buffer.mark(
                f"▲ {self._name(node_id)}: not read from here on, its engine does not answer", "warn", since
            )
            self.missing[node_id] = _Gap(node_id, note, since or time.time())
        self._direct.discard(node_id)

    def mark_readable(self, node_id: str, *, direct: bool = False) -> None:
        """Records that a node's lines are arriving, via the manager or ``direct`` from its engine."""
        gap = self.missing.pop(node_id, None)
        name = self._name(node_id)
        if gap is not None:
            gap.until = time.time()
            gap.note.text = f"▲ {name}: not read {_span(gap)}, its engine did not answer"
            self._closed.append(gap)
        if direct and node_id not in self._direct:
            self._direct.add(node_id)
            self._buffer.mark(f"{name}: read from its own engine, the manager does not reach it")
        elif not direct:
            self._direct.discard(node_id)

    def fill_gaps(self, lines: Iterable[LogLine]) -> None:
        """Updates the notes of gaps that these late lines fill."""
        for gap in tuple(self._closed):
            if any(line.node_id == gap.node_id and gap.since < (line.time or 0.0) < gap.until for line in lines):
                gap.note.text = f"{self._name(gap.node_id)} did not answer {_span(gap)}; its lines were read later"
                gap.note.style = "faint"
                self._closed.remove(gap)

    def _name(self, node_id: str) -> str:
        node = self._cluster.snapshot.nodes.get(node_id)
        return node.name if node is not None else node_id[:12]


def _span(gap: _Gap) -> str:
    return f"from {clock(gap.since, gap.until)} to {clock(gap.until, gap.until)}"
