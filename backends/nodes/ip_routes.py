"""Fetches the network interfaces and IP routes of the nodes, which the UI's forms use for hints.

This machine's routes are read from ``/proc``. On other nodes, a shell command reads them. Results are cached for a
minute. If a node cannot be queried, the result says why.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable
from pathlib import Path

from backends.model import LinkState, Node, Snapshot
from backends.model.ip_routes import KnownRoutes, NodeRoutes, SubnetRoute
from backends.nodes.cluster_api import Cluster
from backends.nodes.ip_routes_text import COMMAND, FILES, RouteTable, parse_routes, sections
from backends.nodes.local_machine import why_not_local
from backends.state.health import skip_reason
from backends.util.errors import BackendError
from backends.util.own_container import HostResource

_log = logging.getLogger(__name__)

#: Cache lifetime in seconds.
CACHE_TTL = 60.0
#: Timeout per node in seconds, and the maximum number of nodes queried concurrently.
LIMIT, AT_ONCE = 8.0, 16


def machine_of(node_id: str, node: str, table: RouteTable) -> NodeRoutes:
    """Converts a node's IP routing table to ``NodeRoutes``. ``node`` is the node's host name."""
    routes = tuple(SubnetRoute(line.subnet, node, line.interface, node_id, line.direct) for line in table.routes)
    return NodeRoutes(node_id, node, routes, table.interfaces, table.default_interface, table.addresses)


def read_local(root: Path = Path("/")) -> RouteTable:
    """Reads the routes of this process's network namespace."""
    files = {name: _text(root / "proc/net" / name) for name in FILES}
    rows = []
    for path in sorted((root / "sys/class/net").glob("*")):
        rows += [
            f"/sys/class/net/{path.name}/{attribute}:{_text(path / attribute).strip()}"
            for attribute in ("mtu", "operstate")
        ]
    return parse_routes({**files, "net": "\n".join(rows)})


def _text(path: Path) -> str:
    try:
        return path.read_text("ascii", "replace")
    except OSError:
        return ""


class RouteCache:
    """Fetches and caches the IP routing tables of a cluster's nodes."""

    def __init__(
        self,
        cluster: Cluster,
        *,
        clock: Callable[[], float] = time.time,
        local: Callable[[], RouteTable] = read_local,
        host: Callable[[], str] = lambda: _text(Path("/proc/sys/kernel/hostname")).strip(),
        limit: float = LIMIT,
    ) -> None:
        """Creates an empty cache of the nodes' IP routes.

        ``local()`` reads this machine's routes. ``host()`` returns this machine's host name. ``limit`` is the timeout
        for each node, in seconds.
        """
        self._cluster, self._clock, self._read_local, self._host, self._limit = cluster, clock, local, host, limit
        self.cached = KnownRoutes()
        self._pending: asyncio.Task[KnownRoutes] | None = None

    async def fetch(self, *, force: bool = False) -> KnownRoutes:
        at = self.cached.at
        if not force and at is not None and 0 <= self._clock() - at < CACHE_TTL:
            return self.cached
        if self._pending is None or self._pending.done():
            self._pending = asyncio.get_running_loop().create_task(self._query_all(), name="routes")
        return await asyncio.shield(self._pending)

    async def _query_all(self) -> KnownRoutes:
        snapshot = self._cluster.snapshot
        gate = asyncio.Semaphore(AT_ONCE)

        async def query_node(node: Node) -> NodeRoutes | str:
            async with gate:
                return await self._node(node.id, node.name, snapshot)

        nodes = sorted(snapshot.nodes.values(), key=lambda node: (node.id != snapshot.node_id, node.name))
        results: list[tuple[str, NodeRoutes | str]]
        if nodes:
            results = list(zip((n.name for n in nodes), await asyncio.gather(*map(query_node, nodes)), strict=True))
        else:
            name = (snapshot.engine.name if snapshot.engine is not None else "") or "this machine"
            results = [(name, await self._node("", name, snapshot))]
        machines = tuple(result for _, result in results if isinstance(result, NodeRoutes))
        missing = tuple((name, result) for name, result in results if isinstance(result, str))
        self.cached = KnownRoutes(machines, missing, self._clock())
        return self.cached

    async def _node(self, node_id: str, name: str, snapshot: Snapshot) -> NodeRoutes | str:
        """Returns a node's IP routes, or a message that says why they could not be read.

        ``node_id`` is empty for a Docker host that is not in a swarm.
        """
        nodes, link = self._cluster.nodes, snapshot.links.get(node_id)
        if node_id in ("", snapshot.node_id) and not (nodes is not None and nodes.remote):
            return await self._query_local(node_id, name)
        if nodes is None:
            return "not checked: SSH is off"
        if node_id and snapshot.nodes[node_id].state == "down":
            return "down, skipped"

        def obstacle() -> str:
            node, status = snapshot.nodes.get(node_id), nodes.access_status(node_id)
            is_known = (status and status.blocker) or (link and link.state is not LinkState.CONNECTING)
            return _short(skip_reason(node, snapshot, status), name) if node and is_known else ""

        if link is not None and (why := obstacle()):
            return why
        try:
            async with asyncio.timeout(self._limit):
                done = await nodes.run(node_id, COMMAND, limit=self._limit)
        except TimeoutError:
            return obstacle() or "no response yet"
        except BackendError as error:
            _log.debug("routes of %s: %s", name, error)
            return _short(str(error), name)
        table = parse_routes(sections(done.stdout.decode("ascii", "replace")))
        if not table.interfaces and not table.routes:
            return "its routes cannot be read"
        return machine_of(node_id, name, table)

    async def _query_local(self, node_id: str, name: str) -> NodeRoutes | str:
        """Returns a node's IP routes if dnet-tui runs on that node. Otherwise returns a ``not checked`` message."""
        why = why_not_local(
            self._cluster.engine.endpoint, self._cluster.snapshot.engine, self._host(), HostResource.NETWORK
        )
        if why:
            return f"not checked: {why}"
        return machine_of(node_id, name, await asyncio.to_thread(self._read_local))


def _short(text: str, name: str) -> str:
    """Shortens an error message into a note that says why a node's routes were not read.

    For example, ``node1: Host key changed.`` becomes ``not checked: host key changed``.
    """
    reason = text.removeprefix(f"{name}: ").strip().rstrip(".")
    first = reason[:1] if reason[:2].isupper() else reason[:1].lower()
    return f"not checked: {first}{reason[1:]}" if reason else ""
