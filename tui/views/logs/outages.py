"""Adds notes such as "connection lost" or "logs missing" to the log view when lines cannot be fetched."""

from __future__ import annotations

import time
from collections.abc import Iterable
from dataclasses import dataclass

from backends.model.api import LogLine
from backends.nodes.cluster_api import Cluster
from tui.text.ago import clock
from tui.views.logs.buffer import LogBuffer, LogNote


@dataclass(slots=True)
class _LogGap:
    node_id: str
    note: LogNote
    since: float
    until: float = 0.0


class Outages:
    """Adds a note to a displayed log when the connection is lost, or when a node's log lines are unavailable.

    All ``LogFeed`` objects that write to the same buffer share one instance, so that each node is reported only once.
    """

    def __init__(self, cluster: Cluster, buffer: LogBuffer) -> None:
        self._cluster, self._buffer = cluster, buffer
        self.missing: dict[str, _LogGap] = {}
        """The nodes whose log lines cannot currently be read, by node ID."""
        self._closed: list[_LogGap] = []
        self._direct: set[str] = set()
        self._lost: set[object] = set()

    def lost(self, feed: object, why: object) -> None:
        """Adds a "connection lost" note to the log view, because a log stream was disconnected.

        ``feed`` is the stream's reader. If several streams are disconnected at the same time, the note is added only
        once.
        """
        if not self._lost:
            self._buffer.add_note(f"▲ connection lost: {why}", "warn")
        self._lost.add(feed)

    def connected(self, feed: object) -> None:
        """Adds a "reconnected" note to the log view if this was the last disconnected stream."""
        if feed in self._lost:
            self._lost.discard(feed)
            if not self._lost:
                self._buffer.add_note("reconnected")

    def ended(self, feed: object) -> None:
        self._lost.discard(feed)

    def mark_unreadable(self, node_id: str, since: float | None) -> None:
        """Adds a ``logs missing`` note to the log view, because a node's logs cannot be read.

        Call it when the logs are unavailable both through the manager and directly from the node. ``since`` is the
        timestamp of the last log line received from that node.
        """
        if node_id not in self.missing:
            note = self._buffer.add_note(
                f"▲ {self._name(node_id)}: logs missing from here on, its engine does not respond", "warn", since
            )
            self.missing[node_id] = _LogGap(node_id, note, since or time.time())
        self._direct.discard(node_id)

    def mark_readable(self, node_id: str, *, direct: bool = False) -> None:
        """Records that a node's log lines are arriving.

        Pass ``direct=True`` if the lines come from the node's engine instead of through the manager.
        """
        gap = self.missing.pop(node_id, None)
        name = self._name(node_id)
        if gap is not None:
            gap.until = time.time()
            gap.note.text = f"▲ {name}: logs missing {_span(gap)}, its engine did not respond"
            self._closed.append(gap)
        if direct and node_id not in self._direct:
            self._direct.add(node_id)
            self._buffer.add_note(f"{name}: reading directly from its engine, the service log lacks this node")
        elif not direct:
            self._direct.discard(node_id)

    def fill_gaps(self, lines: Iterable[LogLine]) -> None:
        """Updates the ``logs missing`` notices in the log view when the missing lines arrive late.

        Each notice covers a period in which a node did not respond. If one of ``lines`` is from that node and period,
        the notice is reworded to say that the lines were read later.
        """
        for gap in tuple(self._closed):
            if any(line.node_id == gap.node_id and gap.since < (line.time or 0.0) < gap.until for line in lines):
                gap.note.text = f"{self._name(gap.node_id)} did not respond {_span(gap)}; its lines were read later"
                gap.note.style = "faint"
                self._closed.remove(gap)

    def _name(self, node_id: str) -> str:
        node = self._cluster.snapshot.nodes.get(node_id)
        return node.name if node is not None else node_id[:12]


def _span(gap: _LogGap) -> str:
    return f"from {clock(gap.since, gap.until)} to {clock(gap.until, gap.until)}"
