"""Provides SSH connections to a swarm's nodes, and to machines that are about to join the swarm.

All connections share one pool. ``backends.nodes.ssh`` is imported on first use, since many sessions never need it.
"""

from __future__ import annotations

import contextlib
import logging
import resource
from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import cached_property
from typing import TYPE_CHECKING
from weakref import WeakSet

from backends.nodes.transport.base import transport_for
from backends.state.grouping import Grouping
from backends.util.errors import BackendError, Unreachable

if TYPE_CHECKING:
    from backends.engine.contexts import EndpointSpec
    from backends.model import Node
    from backends.model.access.questions import Question, Questions
    from backends.model.access.status import NodeAccessStatus
    from backends.model.access.target import NodeMapping, SshTarget
    from backends.model.api import LinkListener, NodeLink
    from backends.nodes.ssh.pool import SshPool
    from backends.nodes.ssh.resolve import Resolution, TargetResolver
    from backends.nodes.transport.ssh import Resolve, SshNodeLink

_log = logging.getLogger(__name__)

#: Open file limit that suffices for any swarm. The usual 1024 is too low for a few hundred nodes.
_MAX_OPEN_FILES = 65_536
_BY_HOSTNAME: Grouping[Node] = Grouping("nodes", lambda node: (node.hostname,), id)


class Machines:
    """Creates SSH connections to nodes and other hosts. Implements the ``Logins`` protocol.

    If a host cannot be reached directly, the manager that dnet-tui is connected to serves as a jump host.
    """

    def __init__(
        self,
        *,
        questions: Questions | None = None,
        mappings: Callable[[], Mapping[str, NodeMapping]] = dict,
        sudo: bool = False,
    ) -> None:
        self._questions, self._mappings, self.sudo = questions, mappings, sudo
        self.on_change: Callable[[], None] = lambda: None
        self._pool: SshPool | None = None
        self._first: SshNodeLink | None = None
        self._primary: NodeLink | None = None
        self._links: WeakSet[SshNodeLink] = WeakSet()

    @property
    def pool(self) -> SshPool:
        if self._pool is None:
            from backends.nodes.ssh.pool import SshPool

            _raise_file_limit()
            self._pool = SshPool(self._questions)
            self._pool.answers.on_change = lambda: self.on_change()
        return self._pool

    @cached_property
    def resolver(self) -> TargetResolver:
        from backends.nodes.ssh.resolve import TargetResolver

        return TargetResolver(mappings=self._mappings())

    @property
    def waiting(self) -> tuple[tuple[Question, int], ...]:
        return self._pool.answers.waiting if self._pool is not None else ()

    def primary_link(self, spec: EndpointSpec) -> NodeLink:
        """Returns an unopened connection to the Docker engine that dnet-tui connects to at startup.

        The connection uses a unix socket, TCP or SSH, depending on ``spec``.
        """
        if spec.scheme != "ssh":
            return transport_for(spec)
        from backends.nodes.transport.ssh import link_of

        self._primary = self._first = link_of(spec, self.pool, self.resolver, sudo=self.sudo)
        return self._primary

    def set_primary(self, link: NodeLink) -> None:
        self._primary = link
        if self._first is not None:
            self._first.on_change = lambda: self.on_change()  # its status is shown like any other node's
        via = self._jump_host()
        for other in self._links:
            if other.link is None or other.link.target != via:
                other.forget_route()

    def quiet_link(self, node: Node, cluster: LinkListener) -> SshNodeLink:
        return self.link(node, cluster, quiet=True)

    def link(self, node: Node, cluster: LinkListener, *, quiet: bool = False) -> SshNodeLink:
        async def resolve() -> Resolution:
            nonlocal quiet
            current = cluster.snapshot.nodes.get(node.id, node)
            # Machines cloned from one image have the same host name.
            twin = any(id != node.id for id in _BY_HOSTNAME.ids(cluster.snapshot, current.hostname))
            resolution = await self._resolve(self.resolver, current, twin)
            if quiet:
                quiet = False  # a retry that the user asks for may prompt
                return replace(resolution, targets=tuple(replace(target, batch=True) for target in resolution.targets))
            return resolution

        link = self._link(
            node.name, resolve, on_change=cluster.on_access_change, on_reconnect=lambda: cluster.feed_retry(node.id)
        )
        link.gate.may_start = False  # nodes are connected in the background
        return link

    def host_link(self, text: str) -> SshNodeLink:
        from backends.model.access.names import parse_hop

        try:
            hop = parse_hop(text)
        except ValueError as error:
            hint = "user@host, user@host:port, or a Host from ~/.ssh/config"
            raise Unreachable(f"{text!r} is not a valid SSH destination.", hint=hint) from error
        return self._link(text, lambda: self.resolver.host(hop, self._jump_host()), on_change=lambda: self.on_change())

    def map(self, mappings: Mapping[str, NodeMapping]) -> None:
        self.resolver.mappings = mappings

    def remember(self, hostname: str, text: str) -> None:
        self.resolver.remember(hostname, text)

    def known_hosts(self) -> tuple[str, ...]:
        from backends.nodes.ssh.blocks import configured_hosts

        return configured_hosts()

    def wake(self) -> None:
        if self._pool is not None:
            self._pool.wake()

    async def aclose(self) -> None:
        if self._pool is not None:
            await self._pool.close()

    async def test(self, node: Node, mapping: NodeMapping) -> NodeAccessStatus:
        from backends.nodes.ssh.resolve import TargetResolver

        async def resolve() -> Resolution:
            resolution = await self._resolve(TargetResolver(mappings={node.id: mapping}), node)
            for target in resolution.targets:
                self.pool.allow(target)
            return resolution

        link = self._link(node.name, resolve)
        try:
            await link.open()
        except BackendError as error:
            _log.debug("connection test for %s: %s", node.name, error)
        finally:
            await link.close()
        return link.access_status

    def _link(self, name: str, resolve: Resolve, **callbacks: Callable[[], None]) -> SshNodeLink:
        from backends.nodes.transport.ssh import SshNodeLink

        callbacks["on_retry"] = lambda: self.resolver.forget()
        link = SshNodeLink(resolve, self.pool, endpoint=f"ssh://{name}", sudo=self.sudo, **callbacks)
        self._links.add(link)
        return link

    async def _resolve(self, resolver: TargetResolver, node: Node, twin: bool = False) -> Resolution:
        return await resolver.node(
            node.hostname,
            node.address,
            node_id=node.id,
            manager_address=node.manager.address.rpartition(":")[0] if node.manager else "",
            via=self._jump_host(),
            duplicate_name=twin,
        )

    def _jump_host(self) -> SshTarget | None:
        """Returns the SSH destination to use as a jump host. This is the manager that dnet-tui is connected to.

        Returns ``None`` if dnet-tui has not logged in to that manager over SSH.
        """
        status = self._primary.access_status if self._primary is not None else None
        return status.link.target if status is not None and status.link is not None and status.access_method else None


def _raise_file_limit() -> None:
    """Raises this process's limit of open files, as far as the system allows."""
    with contextlib.suppress(OSError, ValueError):
        soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
        limit = _MAX_OPEN_FILES if hard == resource.RLIM_INFINITY else min(hard, _MAX_OPEN_FILES)
        if soft != resource.RLIM_INFINITY and soft < limit:
            resource.setrlimit(resource.RLIMIT_NOFILE, (limit, hard))
