"""Provides connections for running commands on swarm nodes, and on machines that are about to join the swarm."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from backends.model.access.status import LinkPhase, NodeAccessStatus
from backends.model.api import Capability, Completed, Engine, ExecRequest, ExecSession, NodeLink
from backends.model.snapshot import AccessMethod
from backends.nodes.cluster_api import Cluster, JoinTarget, Logins, Machine
from backends.util.errors import BackendError, Unreachable


class LinkConnector:
    """Connects to swarm nodes, and to machines that are about to join the swarm. Implements ``HostConnector``."""

    def __init__(self, cluster: Cluster, logins: Logins, engine_for: Callable[[NodeLink], Engine]) -> None:
        self._cluster, self._logins, self._engine_for = cluster, logins, engine_for
        self.remember, self.known_hosts = logins.remember, logins.known_hosts
        self._targets: list[LinkTarget] = []

    def target(self, text: str) -> JoinTarget:
        self._targets.append(LinkTarget(text, self._engine_for(self._logins.host_link(text))))
        return self._targets[-1]

    def machine(self, node_id: str) -> Machine | str:
        """Returns an object that runs commands on a swarm node, or a message that says why that is not possible.

        Uses the existing connection to the node, and never opens one.
        """
        snapshot, nodes = self._cluster.snapshot, self._cluster.nodes
        link, status = (nodes.link(node_id), nodes.access_status(node_id)) if nodes is not None else (None, None)
        if link is None or link.lacks(Capability.COMMANDS, snapshot.engines.get(node_id, snapshot.engine)):
            problem = status.problem if status is not None else None
            return str(problem).rstrip(".") if problem is not None else "not connected over SSH"
        return LinkMachine(snapshot.nodes[node_id].name if node_id in snapshot.nodes else "this machine", link, status)

    async def aclose(self) -> None:
        """Closes the connections to all machines that are being added to the swarm."""
        targets, self._targets = self._targets, []
        await asyncio.gather(*(target.close() for target in targets), return_exceptions=True)


class LinkMachine:
    """Runs commands on a host over an existing connection. Implements ``Machine``.

    The ``sudo`` attribute says whether commands may use sudo. It is true only if dnet-tui already uses sudo to access
    Docker on the host.
    """

    def __init__(self, name: str, link: NodeLink, status: NodeAccessStatus | None = None) -> None:
        self.name, self._link = name, link
        self.sudo = status is not None and status.access_method == AccessMethod.SUDO

    async def run(self, command: str, *, limit: float = 30.0) -> Completed:
        return await self._link.run(command, limit=limit)

    async def start(self, command: str) -> ExecSession:
        return await self._link.shell(ExecRequest(command=(command,), tty=False))


class LinkTarget:
    """The connection to a machine that is about to join the swarm. Implements ``JoinTarget``.

    ``text`` is the address that the user entered.
    """

    def __init__(self, text: str, engine: Engine) -> None:
        self._text, self.engine, self._link = text, engine, engine.link

    @property
    def login(self) -> str:
        status = self._link.access_status
        return str(status.targets[0]) if status is not None and status.targets else self._text

    async def open(self, *, again: bool = False) -> Machine:
        if again:
            await self._link.allow()
        await self.engine.connect()
        machine = await self.machine()
        if machine is None:
            raise Unreachable(f"{self.login} is not connected.")
        return machine

    async def machine(self) -> Machine | None:
        status = self._link.access_status or NodeAccessStatus()
        if self._link.lacks(Capability.COMMANDS) or (status.link and status.link.phase is not LinkPhase.UP):
            return None
        return LinkMachine(status.link.target.host if status.link else self._text, self._link, status)

    async def close(self) -> None:
        try:
            await self.engine.aclose()
        except BackendError:
            await self._link.close()
