"""Stores the network connections of each node and container, as reported by dnet-tui's metrics collectors."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from functools import lru_cache

from backends.model import LinkState, Snapshot
from backends.model.node_reports import Hello, SocketChanges, TrafficReport
from backends.on_node.tables import parse_address
from backends.state.grouping import Memo
from backends.state.health import skip_reason
from backends.state.traffic.flow import NO_RESPONSE_YET, ListeningPort, Traffic
from backends.state.traffic.names import ReverseDnsCache
from backends.state.traffic.owners import Owners
from backends.state.traffic.pairing import ContainerSockets, Lifetime, SocketPair, pair

#: Seconds for which closed connections are remembered.
RECENT = 300.0
#: Maximum number of closed connections remembered; the oldest are dropped first.
MAX_CLOSED = 50_000
#: Seconds that the kernel keeps a closed connection in TIME_WAIT. If monitoring pauses for longer, some may be missed.
_TIME_WAIT_SECONDS = 60.0
#: Seconds between purges of expired entries.
_PURGE_INTERVAL = 10.0
#: First ephemeral port; a UDP socket on one may just be a client waiting for a response.
_EPHEMERAL = 32768
_TIME_WAIT = 6


class ConnectionTable:
    """The network connections that the cluster's nodes and containers have had in the last few minutes.

    If a reverse DNS cache (``names``) is given, external addresses are shown as host names.
    """

    def __init__(self, names: ReverseDnsCache | None = None) -> None:
        self.names = names
        self._tables: dict[tuple[str, str], ContainerSockets] = {}
        self._orders: dict[str, str] = {}
        """By node ID, the byte order of the hexadecimal IP addresses in the node's ``/proc/net`` tables."""
        self._since: dict[str, float] = {}
        """By node ID, the time since which the node has been monitored without interruption."""
        self._read: dict[str, float] = {}
        """Time of each node's last report."""
        self._problems: dict[str, str] = {}
        self._counted: deque[tuple[float, int, int]] = deque()
        """A (time, opened, accepted) tuple per report from a node: how many TCP connections its containers have opened
        and accepted since the previous report, according to the kernel's counters.
        """
        self._revision = 0
        self._latest = self._purged_at = 0.0
        self._cache: tuple[Memo[Traffic], Memo[Traffic]] = (Memo(), Memo())

    def start_node(self, node_id: str, hello: Hello) -> None:
        """Handles the first message from the metrics collector on a node.

        Records the node's byte order, which is needed to parse addresses in ``/proc/net/tcp``. If the collector cannot
        read the node's sockets, the reason is recorded too.
        """
        self._orders[node_id] = hello.order
        self._problems.pop(node_id, None)
        if hello.by != "python":
            self._problems[node_id] = "reading connections requires Python: install python3 on the node"
        elif hello.hidden:
            self._problems[node_id] = "its /proc hides other users' processes (hidepid): connect as root"

    def add_report(self, node_id: str, report: TrafficReport, now: float) -> None:
        """Updates the known connections from a node's report of opened and closed sockets.

        ``now`` is in seconds since the epoch.
        """
        last = self._read.get(node_id, now)
        paused = now - last > _TIME_WAIT_SECONDS + report.every
        if paused:
            self._since.pop(node_id, None)
        if not report.more:
            self._since.setdefault(node_id, now)
            self._read[node_id] = now
        opened = accepted = 0
        for id, sockets in report.changed.items():
            table, since = self._tables.get((node_id, id)), now
            if table is None:
                table, since = self._tables.setdefault((node_id, id), ContainerSockets()), 0.0
            elif id and not paused and sockets.accepted >= table.accepted:  # a lower count means a restart
                opened += sockets.opened - sockets.failed - table.opened
                accepted += sockets.accepted - table.accepted
            table.opened, table.accepted, table.ended = sockets.opened - sockets.failed, sockets.accepted, False
            _update(table, sockets, self._orders.get(node_id, "little"), since, now, last if paused else now)
        if opened or accepted:
            self._counted.append((now, opened, accepted))
        for id in report.gone:
            if table := self._tables.get((node_id, id)):
                table.close(now)
                table.ended = True
        self._latest = now
        self._revision += 1
        if now > self._purged_at + _PURGE_INTERVAL:
            self._purge(now)

    def lost(self, node_id: str, problem: str = "") -> None:
        """Records that a node has stopped reporting its connections. Those still open are marked as possibly closed.

        ``problem`` says why the reports stopped, without a final full stop. Leave it empty if the node has left the
        swarm.
        """
        for (table_node, _), table in self._tables.items():
            if table_node == node_id:
                table.close(self._latest, unread=True)
                table.ended = True  # until it is reported again
        self._since.pop(node_id, None)
        if problem:
            self._problems[node_id] = problem
        else:
            self._problems.pop(node_id, None)
        self._revision += 1

    def resume(self, now: float) -> None:
        """Call this when the monitoring of connections resumes after a pause.

        The kernel forgets a closed connection after 60 seconds, so connections may have been missed during a longer
        pause. In that case, each node's period of uninterrupted monitoring starts again.
        """
        if now - self._latest > _TIME_WAIT_SECONDS:
            self._since.clear()
            self._revision += 1

    def is_pending(self, node_id: str) -> bool:
        """Returns whether dnet-tui is still waiting for a node's first report of its network connections.

        This is false once collecting the connections has failed on that node.
        """
        return node_id not in self._since and node_id not in self._problems

    def traffic(self, snapshot: Snapshot, now: float, *, tasks: bool = False) -> Traffic:
        """Returns the observed connections, grouped by the service or standalone container at each end.

        With ``tasks``, each task of a service is listed separately.
        """
        s = snapshot
        inputs = (s.tasks, s.containers, s.services, s.networks, s.nodes, s.links, s.engine)
        revision = self._revision + (self.names.resolved_count if self.names else 0)
        return self._cache[tasks].get(s, inputs, lambda: self._compute(s, now, tasks), revision)

    def _compute(self, snapshot: Snapshot, now: float, tasks: bool) -> Traffic:
        owners = Owners(snapshot, tasks=tasks, name_of=self.names.of if self.names else str)
        pairing = pair(self._tables, owners, now - RECENT)
        counted = [counts for counts in self._counted if counts[0] >= now - RECENT]
        opened = sum(counts[1] for counts in counted) - pairing.opened
        accepted = sum(counts[2] for counts in counted) - pairing.accepted
        listeners = [
            ListeningPort(container=member.key, port=port, protocol=protocol, addresses=tuple(sorted(addresses)))
            for (node_id, id), table in self._tables.items()
            if id and (member := owners.member(node_id, id))
            for (protocol, port), addresses in sorted(table.listens.items())
        ]
        # Earlier connections are forgotten, so nothing can be reported as idle for longer than this.
        since = max(now - RECENT, *self._since.values()) if self._since else 0.0
        return Traffic(
            since=since,
            flows=pairing.flows,
            listeners=tuple(listeners),
            # A connection between containers is counted at both ends.
            unattributed=max(pairing.unattributed, opened, accepted),
            missing=tuple(self._missing(snapshot, owners)),
        )

    def _missing(self, snapshot: Snapshot, owners: Owners) -> Iterator[tuple[str, str]]:
        nameless = {
            node_id
            for (node_id, id), table in self._tables.items()
            if table.ends and id and not owners.member(node_id, id)
        }
        for node in snapshot.nodes.values():
            link = snapshot.links.get(node.id)
            if self.is_pending(node.id):
                yield node.id, skip_reason(node, snapshot) or NO_RESPONSE_YET
            elif link is not None and link.state is LinkState.DENIED and node.id in nameless - self._problems.keys():
                # Service containers still get their names from the tasks.
                yield node.id, f"cannot look up standalone container names. {link.problem} {link.hint}".strip()
        yield from self._problems.items()

    def _purge(self, now: float) -> None:
        """Forgets connections that closed more than ``RECENT`` seconds ago.

        If there are more than ``MAX_CLOSED`` closed connections, the oldest are forgotten too.
        """
        self._purged_at, oldest = now, now - RECENT
        closed = [life.closed for table in self._tables.values() for life in table.ends.values() if life.closed]
        if len(closed) > MAX_CLOSED:
            oldest = max(oldest, sorted(closed)[-MAX_CLOSED])
        for key, table in list(self._tables.items()):
            for end in [end for end, life in table.ends.items() if 0 < life.closed < oldest]:
                del table.ends[end]
            if table.ended and not table.ends:
                del self._tables[key]
        while self._counted and self._counted[0][0] < now - RECENT:
            self._counted.popleft()


def _update(
    table: ContainerSockets, sockets: SocketChanges, order: str, since: float, now: float, closed_at: float
) -> None:
    """Applies a report of opened and closed sockets to one container's connection table.

    ``order`` is the node's byte order. ``since`` is the start time to record for new connections. ``closed_at`` is the
    end time to record for connections that have disappeared.
    """
    if sockets.listens is not None:
        table.listens = {}
        for protocol, text in sockets.listens:
            address, port = _socket(text, order)
            if protocol == "tcp" or port < _EPHEMERAL:
                table.listens.setdefault((protocol, port), set()).add(address)
        table.served |= table.listens.keys()
    for protocol, local, remote, state in sockets.new:
        end = SocketPair(protocol, *_socket(local, order), *_socket(remote, order))
        life = table.ends.get(end)
        if life is None:
            life = Lifetime(since)
            table.calls += protocol == "tcp" and (protocol, end.local_port) not in table.served
        table.ends[end] = Lifetime(life.since, now if state == _TIME_WAIT else 0.0)
    for protocol, local, remote in sockets.gone:
        end = SocketPair(protocol, *_socket(local, order), *_socket(remote, order))
        if (life := table.ends.get(end)) and not life.closed:
            table.ends[end] = Lifetime(life.since, closed_at)


def _socket(text: str, order: str) -> tuple[str, int]:
    """Parses an address and port from ``/proc/net/tcp``. For example, ``0100007F:0050`` is 127.0.0.1, port 80.

    ``order`` is the node's byte order.
    """
    address, _, port = text.partition(":")
    return _address(address, order), int(port, 16)


_address = lru_cache(maxsize=16384)(parse_address)
