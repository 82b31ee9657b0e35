"""Fetches the aliases of a network's standalone containers, which ``GET /containers/json`` leaves out."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from dataclasses import replace

from msgspec import structs

from backends.model import RUNNING, Attachment, Container, Key, Kind, Snapshot
from backends.model.wire.decode import container_detail
from backends.nodes.cluster_api import Cluster
from backends.state.grouping import Memo
from backends.state.relations import relations
from backends.util.errors import BackendError

#: Maximum number of containers that are inspected at a time.
_AT_ONCE = 8

#: A container's ID, and its endpoints as listed. An endpoint keeps its aliases as long as it exists.
type _Member = tuple[str, tuple[Attachment, ...]]


class MemberAliases:
    """The inspected endpoints of the containers on one network."""

    def __init__(self) -> None:
        self._requested: set[_Member] = set()
        self._inspected: dict[_Member, tuple[Attachment, ...]] = {}

    def has_new_members(self, snapshot: Snapshot, key: Key) -> bool:
        return not self._requested.issuperset(_members(snapshot, key))

    async def fetch(self, cluster: Cluster, key: Key) -> None:
        """Inspects the members that were not inspected yet. One that cannot be read is tried again the next time."""
        self._requested = set(_members(cluster.snapshot, key))
        gate = asyncio.Semaphore(_AT_ONCE)

        async def inspect(member: _Member) -> None:
            with suppress(BackendError):
                async with gate:
                    detail = container_detail(await cluster.inspect(Key(Kind.CONTAINER, member[0])))
                self._inspected[member] = detail.networks

        await asyncio.gather(*map(inspect, self._requested - self._inspected.keys()))

    def added_to(self, snapshot: Snapshot) -> Snapshot:
        """Returns ``snapshot`` with the aliases that were fetched."""
        if not self._inspected:
            return snapshot

        def build() -> dict[str, Container]:
            containers = dict(snapshot.containers)
            for (id, listed), inspected in self._inspected.items():
                if id in containers and containers[id].networks == listed:
                    containers[id] = structs.replace(containers[id], networks=inspected)
            return containers

        containers = _CONTAINERS.get(snapshot, (self, snapshot.containers), build, len(self._inspected))
        return replace(snapshot, containers=containers)


def _members(snapshot: Snapshot, key: Key) -> list[_Member]:
    network = snapshot.networks.get(key.id) if key.kind is Kind.NETWORK else None
    if network is None or network.name in ("bridge", "host", "none"):  # these have no aliases
        return []
    containers = relations(snapshot).containers_in(network)
    return [(c.id, c.networks) for c in containers if c.state in RUNNING and not c.task_id]


_CONTAINERS: Memo[dict[str, Container]] = Memo()
