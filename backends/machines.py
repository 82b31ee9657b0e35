"""Manages the SSH connections to a swarm's nodes.

All nodes share one connection pool. Each node has its own ``SshTransport`` to its Docker engine.
"""

from __future__ import annotations

import asyncio
import contextlib
import gc
import logging
import resource
from collections.abc import Callable, Mapping

from backends.api import Completed, ExecRequest, ExecSession, Transport
from backends.contexts import EndpointSpec
from backends.errors import BackendError
from backends.model import Node
from backends.ssh.channels import open_tcp
from backends.ssh.pool import SshPool
from backends.ssh.questions import Questions
from backends.ssh.report import NodeAccessStatus
from backends.ssh.resolve import Resolution, TargetResolver
from backends.ssh.shell import open_shell, run_on
from backends.ssh.target import NodeMapping, SshTarget
from backends.transport.pipe import TcpPipe
from backends.transport.ssh import SshTransport, transport_of

_log = logging.getLogger(__name__)

#: Open file limit that suffices for any swarm, at up to eight files per node. The usual 1024 is too low for a hundred
#: nodes.
_MAX_OPEN_FILES = 65_536
#: Node count at which the GC threshold is raised, the raised threshold, and its duration in seconds.
_MANY_NODES, _GC_THRESHOLD, _GC_RELAX_SECONDS = 50, 50_000, 5.0


class Machines:
    """Manages the SSH connections to the swarm's nodes.

    If a node cannot be reached directly, the host that dnet-tui first connected to is used as a jump host.
    """

    def __init__(
        self,
        *,
        questions: Questions | None = None,
        mappings: Mapping[str, NodeMapping] | None = None,
        sudo: bool = False,
    ) -> None:
        _raise_file_limit()
        self.pool = SshPool(questions)
        self.on_change: Callable[[], None] = lambda: None
        """Called when a node's reachability or the pending prompts change."""
        self.pool.answers.on_change(lambda: self.on_change())
        self.resolver = TargetResolver(mappings=mappings)
        self.primary: Transport | None = None
        self.sudo = sudo
        """Whether ``sudo -n docker`` may be tried on nodes whose own SSH settings do not set ``sudo``."""
        self._transports: dict[str, SshTransport] = {}

    def primary_transport(self, spec: EndpointSpec) -> SshTransport:
        """Creates the SSH transport to the engine that dnet-tui connects to at startup.

        It shares its SSH connection pool with the transports to the other nodes.
        """
        transport = transport_of(spec, self.pool, self.resolver, sudo=self.sudo)
        self.primary = transport
        return transport

    def transport(
        self,
        node: Node,
        current_node: Callable[[], Node],
        on_return: Callable[[], None],
        has_duplicate_name: Callable[[], bool] = lambda: False,
    ) -> SshTransport:
        """Creates an SSH transport to a node's engine, without connecting.

        ``on_return`` is called when a lost connection is restored.
        """

        async def resolve() -> Resolution:
            return await self._resolve(self.resolver, current_node(), has_duplicate_name())

        transport = SshTransport(
            resolve, self.pool, endpoint=f"ssh://{node.name}", sudo=self.sudo, on_reconnect=on_return
        )
        transport.on_change = lambda: self.on_change()
        self._transports[node.id] = transport
        if len(self._transports) == _MANY_NODES:
            _relax_gc()
        return transport

    async def test(self, node: Node, mapping: NodeMapping) -> NodeAccessStatus:
        """Tries to connect to a node with the SSH settings in ``mapping``, without affecting open connections.

        The login is attempted even if the server rejected it earlier, because the user asked for this test.
        """
        resolver = TargetResolver(mappings={node.id: mapping})
        resolution: Resolution | None = None

        async def resolve() -> Resolution:
            nonlocal resolution
            if resolution is None:
                resolution = await self._resolve(resolver, node)
                for target in resolution.targets:
                    self.pool.allow(target)
            return resolution

        transport = SshTransport(resolve, self.pool, endpoint=f"ssh://{node.name}", sudo=self.sudo)
        try:
            await transport.open()
        except BackendError as error:
            _log.debug("connection test for %s: %s", node.name, error)
        finally:
            await transport.close()
        return transport.access_status

    def forget(self, node_id: str) -> None:
        """Drops the SSH transport of a node that has left the swarm."""
        self._transports.pop(node_id, None)

    def access_status(self, node_id: str) -> NodeAccessStatus | None:
        """Returns the status of the SSH connection to a node; ``None`` if no connection has been set up yet."""
        transport = self._transports.get(node_id)
        return transport.access_status if transport is not None else None

    def may_use_sudo(self, node_id: str) -> bool:
        """Returns whether the user has allowed ``sudo -n`` on a node."""
        transport = self._transports.get(node_id)
        return transport.sudo if transport is not None else self.sudo

    def target(self, node_id: str) -> SshTarget | None:
        """Returns the SSH host and login settings used to reach a node; ``None`` if they are not known yet."""
        transport = self._transports.get(node_id)
        return transport.link.target if transport is not None and transport.link is not None else None

    async def allow(self, node_id: str) -> None:
        """Allows a new SSH login attempt on a node that rejected the last one. Also reloads the SSH configuration."""
        self.resolver.forget()
        transport = self._transports.get(node_id)
        if transport is not None:
            await transport.allow()

    async def shell(self, target: SshTarget, request: ExecRequest) -> ExecSession:
        """Opens a login shell, or runs ``request.command``, on the SSH host ``target``. Raises ``BackendError``."""
        term = "xterm-256color" if request.tty else ""
        return await open_shell(self.pool, target, command=" ".join(request.command), size=request.size, term=term)

    async def run(self, target: SshTarget, command: str, limit: float) -> Completed:
        """Runs a command on the host and waits for it to exit. Raises ``BackendError``."""
        return await run_on(self.pool, target, command, limit=limit)

    async def connect(self, target: SshTarget, host: str, port: int) -> TcpPipe:
        """Opens a TCP connection to ``host:port`` through the SSH host ``target``. Raises ``BackendError``."""
        async with self.pool.lease(target) as link:  # the node's engine holds the connection open from then on
            return await open_tcp(link, host, port)

    async def _resolve(self, resolver: TargetResolver, node: Node, twin: bool = False) -> Resolution:
        return await resolver.node(
            node.hostname,
            node.address,
            node_id=node.id,
            manager_address=node.manager.address.rpartition(":")[0] if node.manager else "",
            via=self.primary_target(),
            duplicate_name=twin,
        )

    def primary_target(self) -> SshTarget | None:
        """Returns the SSH target of the engine that dnet-tui connects to first; ``None`` if it does not use SSH."""
        link = self.primary.link if isinstance(self.primary, SshTransport) else None
        return link.target if link is not None else None


def _relax_gc() -> None:
    """Raises the GC threshold while nodes connect.

    Each node adds about a thousand long-lived objects, and scanning them repeatedly frees nothing.
    """
    before = gc.get_threshold()
    if 0 < before[0] < _GC_THRESHOLD:
        gc.set_threshold(_GC_THRESHOLD)
        asyncio.get_running_loop().call_later(_GC_RELAX_SECONDS, gc.set_threshold, *before)


def _raise_file_limit() -> None:
    """Raises this process's limit of open files, as far as the system allows."""
    with contextlib.suppress(OSError, ValueError):
        soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
        limit = _MAX_OPEN_FILES if hard == resource.RLIM_INFINITY else min(hard, _MAX_OPEN_FILES)
        if soft != resource.RLIM_INFINITY and soft < limit:
            resource.setrlimit(resource.RLIMIT_NOFILE, (limit, hard))
