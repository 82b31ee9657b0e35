"""Decides which nodes use the Swarm link. (Interim: it serves none yet.)"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence

from backends.access.swarm_link import RelayPlan, RelayPolicy, ViaSwarm
from backends.api import Engine, LinkListener, LinkProvider, NodeLink
from backends.model import Changes, Node


class RelayProvider(LinkProvider):
    """Implements ``SwarmLink``."""

    def __init__(
        self, cluster: LinkListener, logins: LinkProvider, engine_for: Callable[[NodeLink], Engine], policy: RelayPolicy
    ) -> None:
        self._logins = logins
        self.refusal = policy.refusal if policy.mode is ViaSwarm.NEVER else ""
        self.automatic, self.served = policy.mode is ViaSwarm.ALWAYS, frozenset[str]()

    def link(self, node: Node, cluster: LinkListener) -> NodeLink | None:
        return self._logins.link(node, cluster)

    def wake(self) -> None:
        self._logins.wake()

    async def aclose(self) -> None:
        await self._logins.aclose()

    async def plan(self, node_ids: Iterable[str]) -> tuple[RelayPlan, ...]:
        return tuple(RelayPlan(id, "image") for id in node_ids)

    def start(self, plans: Sequence[RelayPlan]) -> None: ...

    async def end(self) -> None: ...

    async def leave(self) -> None: ...

    def on_changes(self, changes: Changes) -> None: ...
