"""SSH access to machines that are about to join the swarm, using the same connection pool as the swarm's nodes."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from pathlib import Path

from backends import folders
from backends.access import names
from backends.access.target import NodeMapping, SshTarget, mapping_of
from backends.api import Capability, Completed, Engine, ExecRequest, ExecSession, NodeLink
from backends.cluster_api import Cluster, JoinTarget, Machine
from backends.errors import BackendError, Unreachable
from backends.local_machine import LocalMachine
from backends.machines import Machines
from backends.ssh.blocks import HostBlocks
from backends.ssh.resolve import Resolution, through
from backends.transport.ssh import SshNodeLink


class SshHostConnector:
    """Connects over SSH to the swarm's nodes, and to machines that are about to join it."""

    def __init__(self, cluster: Cluster, machines: Machines, engine_for: Callable[[NodeLink], Engine]) -> None:
        self._cluster, self._machines, self._engine_for = cluster, machines, engine_for
        self._targets: list[SshJoinTarget] = []

    def target(self, text: str) -> JoinTarget:
        """Returns a not yet opened connection to a machine that is to join the swarm.

        ``text`` is an SSH destination such as ``user@host``. Raises ``Unreachable`` if it is invalid.
        """
        try:
            names.parse_hop(text)
        except ValueError as error:
            raise Unreachable(
                f"{text!r} is not a valid SSH destination.",
                hint="user@host, user@host:port, or a Host from ~/.ssh/config",
            ) from error
        target = SshJoinTarget(text, self._machines, self._engine_for)
        self._targets.append(target)
        return target

    def machine(self, node_id: str) -> Machine | str:
        """Returns a ``Machine`` for running commands on a node, or the reason why the node is unavailable.

        The node's link must be able to run commands already; this does not connect.
        """
        snapshot, nodes = self._cluster.snapshot, self._cluster.nodes
        node, own = snapshot.nodes.get(node_id), node_id == snapshot.node_id
        name = node.name if node is not None else "this machine"
        if own and nodes is not None and nodes.local:
            return LocalMachine(name)
        link = nodes.link(node_id) if nodes is not None else None
        status = nodes.access_status(node_id) if nodes is not None else None
        if link is None or link.lacks(Capability.COMMANDS, snapshot.engines.get(node_id, snapshot.engine)):
            problem = status.problem if status is not None else None
            return str(problem).rstrip(".") if problem is not None else "not connected over SSH"
        return LinkMachine(name, link, sudo=status is not None and status.access_method.endswith("sudo"))

    def remember(self, hostname: str, text: str) -> None:
        """Saves ``text``, such as ``user@host:22``, as the SSH destination of the node ``hostname``.

        Does nothing if the node already has its own SSH settings.
        """
        resolver, hop = self._machines.resolver, names.parse_hop(text)
        if hostname and mapping_of(resolver.mappings, hostname)[1] is None:
            mapping = NodeMapping(host=hop.host, user=hop.user, port=hop.port)
            resolver.mappings = {**resolver.mappings, hostname: mapping}

    async def aclose(self) -> None:
        """Closes the SSH connections to all machines that are being added to the swarm."""
        targets, self._targets = self._targets, []
        await asyncio.gather(*(target.close() for target in targets), return_exceptions=True)

    def known_hosts(self) -> tuple[str, ...]:
        """Returns the hosts in ``~/.ssh/config``, excluding patterns."""
        return HostBlocks(Path(folders.home()), None).hosts()


class LinkMachine:
    """``Machine`` that runs its commands through a link."""

    python = ""

    def __init__(self, name: str, link: NodeLink, *, sudo: bool) -> None:
        self.name, self.sudo, self._link = name, sudo, link

    async def run(self, command: str, *, limit: float = 30.0) -> Completed:
        return await self._link.run(command, limit=limit)

    async def start(self, command: str) -> ExecSession:
        return await self._link.shell(ExecRequest(command=(command,), tty=False))


class SshJoinTarget:
    """SSH connection to a machine that is about to join the swarm. Implements ``JoinTarget``."""

    def __init__(self, text: str, machines: Machines, engine_for: Callable[[NodeLink], Engine]) -> None:
        self._text, self._machines = text, machines
        self._target: SshTarget | None = None
        self._transport = SshNodeLink(self._resolve, machines.pool, endpoint=f"ssh://{text}", sudo=machines.sudo)
        self._transport.on_change = lambda: machines.on_change()
        self.engine = engine_for(self._transport)

    @property
    def login(self) -> str:
        return str(self._target) if self._target is not None else self._text

    async def open(self, *, again: bool = False) -> Machine:
        if again:
            self._machines.resolver.forget()
            if self._target is not None:
                self._machines.pool.allow(self._target)
            await self._transport.allow()
        await self.engine.connect()
        machine = await self.machine()
        if machine is None:
            raise Unreachable(f"{self.login} is not connected.")
        return machine

    async def machine(self) -> LinkMachine | None:
        """Returns an object that runs commands on the host that is joining the swarm; ``None`` before SSH login."""
        link = self._transport.link
        if link is None or not link.is_connected:
            return None
        return LinkMachine(link.target.host, self._transport, sudo=self._transport.access_method.endswith("sudo"))

    async def close(self) -> None:
        try:
            await self.engine.aclose()
        except BackendError:
            await self._transport.close()

    async def _resolve(self) -> Resolution:
        hop = names.parse_hop(self._text)
        target = await self._machines.resolver.host(self._text, "the host you entered")
        jump_host = self._machines.primary_target()
        self._target = target
        targets = [target]
        if jump_host is not None and not target.jump and not target.proxy_command and target.host == hop.host:
            # The swarm is reached over SSH, so machines on its network may only be reachable through a jump host.
            targets.append(through(jump_host, target))
        return Resolution(tuple(targets))
