"""Connects to the nodes that a procedure needs."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Iterable, Iterator

from backends.model.api import Engine
from backends.nodes.cluster_api import Cluster
from backends.nodes.unprompted import unprompted_engine
from backends.util.errors import BackendError, Unreachable


class NodesNeeded(Unreachable):
    """Raised if a procedure cannot reach some nodes. The UI then offers ways to connect."""

    ids: tuple[str, ...] = ()
    spare_image: str = ""


class RootNeeded(NodesNeeded):
    """Raised if only a helper container would give root on some nodes."""


@contextlib.contextmanager
def offering(cluster: Cluster, image: str, node_ids: Iterable[str]) -> Iterator[None]:
    """Lets the relay service fall back on ``image`` for these nodes, if there is one."""
    spare = cluster.nodes.relay_service.spare_images if image and cluster.nodes else {}
    offers = dict.fromkeys(node_ids, image)
    outer = {id: spare[id] for id in offers if id in spare}
    spare.update(offers)
    try:
        yield
    finally:
        for id in offers:
            spare.pop(id, None)
        spare.update(outer)


async def reach(cluster: Cluster, node_ids: Iterable[str], spare_image: str = "") -> dict[str, Engine]:
    """Returns the nodes' engines by node ID. Raises ``NodesNeeded``."""
    ids = sorted(set(node_ids))
    with offering(cluster, spare_image, ids):
        results = await asyncio.gather(*(unprompted_engine(cluster, id) for id in ids), return_exceptions=True)
    by_node = dict(zip(ids, results, strict=True))
    failed = {id: each for id, each in by_node.items() if isinstance(each, BaseException)}
    for error in failed.values():
        if not isinstance(error, BackendError):
            raise error
        needed = NodesNeeded(str(error), hint=error.hint, nodes=sorted(map(cluster.snapshot.node_name, failed)))
        needed.ids = tuple(failed)
        needed.spare_image = spare_image
        raise needed
    return {id: each for id, each in by_node.items() if not isinstance(each, BaseException)}
