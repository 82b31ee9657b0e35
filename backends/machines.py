"""Provides the SSH links to a swarm's nodes. They all share one connection pool."""

from __future__ import annotations

import contextlib
import logging
import resource
from collections.abc import Callable, Mapping

from backends.access.questions import Questions
from backends.access.status import NodeAccessStatus
from backends.access.target import NodeMapping, SshTarget
from backends.api import LinkListener, LinkProvider
from backends.contexts import EndpointSpec
from backends.errors import BackendError
from backends.model import Node
from backends.ssh.pool import SshPool
from backends.ssh.resolve import Resolution, TargetResolver
from backends.transport.ssh import SshNodeLink, link_of

_log = logging.getLogger(__name__)

#: Open file limit that suffices for any swarm. The usual 1024 is too low for a few hundred nodes.
_MAX_OPEN_FILES = 65_536


class Machines(LinkProvider):
    """Provides the SSH links to the swarm's nodes.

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
        """Called when the pending prompts change, or the status of a machine that is joining."""
        self.pool.answers.on_change(lambda: self.on_change())
        self.resolver = TargetResolver(mappings=mappings)
        self.primary: SshNodeLink | None = None
        self.sudo = sudo
        """Whether ``sudo -n docker`` may be tried on nodes whose own SSH settings do not set ``sudo``."""

    def primary_link(self, spec: EndpointSpec) -> SshNodeLink:
        """Creates the link to the ``ssh://`` endpoint that dnet-tui connects to at startup."""
        self.primary = link_of(spec, self.pool, self.resolver, sudo=self.sudo)
        return self.primary

    def link(self, node: Node, cluster: LinkListener) -> SshNodeLink:
        async def resolve() -> Resolution:
            nodes = cluster.snapshot.nodes
            current = nodes.get(node.id, node)
            # Machines cloned from one image have the same host name.
            twin = any(other.hostname == current.hostname and other.id != node.id for other in nodes.values())
            return await self._resolve(self.resolver, current, twin)

        link = SshNodeLink(
            resolve,
            self.pool,
            endpoint=f"ssh://{node.name}",
            sudo=self.sudo,
            on_reconnect=lambda: cluster.feed_retry(node.id),
            on_retry=lambda: self.resolver.forget(),
        )
        link.on_change = cluster.on_access_change
        return link

    def wake(self) -> None:
        self.pool.wake()

    async def aclose(self) -> None:
        await self.pool.close()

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

        link = SshNodeLink(resolve, self.pool, endpoint=f"ssh://{node.name}", sudo=self.sudo)
        try:
            await link.open()
        except BackendError as error:
            _log.debug("connection test for %s: %s", node.name, error)
        finally:
            await link.close()
        return link.access_status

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
        link = self.primary.link if self.primary is not None else None
        return link.target if link is not None else None


def _raise_file_limit() -> None:
    """Raises this process's limit of open files, as far as the system allows."""
    with contextlib.suppress(OSError, ValueError):
        soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
        limit = _MAX_OPEN_FILES if hard == resource.RLIM_INFINITY else min(hard, _MAX_OPEN_FILES)
        if soft != resource.RLIM_INFINITY and soft < limit:
            resource.setrlimit(resource.RLIMIT_NOFILE, (limit, hard))
