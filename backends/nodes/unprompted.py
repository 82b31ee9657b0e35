"""Reaches nodes for work that is not worth a login prompt."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Coroutine

from backends.model.access.status import LinkPhase
from backends.model.api import Engine
from backends.nodes.cluster_api import Cluster
from backends.state.waiting import wait_until
from backends.util.errors import Unreachable


async def unprompted_engine(cluster: Cluster, node_id: str) -> Engine:
    """Like ``Cluster.engine_at``, but raises ``Unreachable`` once the login waits for the user. The prompt stays."""
    return await unprompted(cluster, [node_id], cluster.engine_at(node_id))


async def unprompted[T](cluster: Cluster, node_ids: Collection[str], work: Coroutine[object, object, T]) -> T:
    """Cancels ``work``, and raises ``Unreachable``, once the login to one of the nodes waits for the user."""
    if (nodes := cluster.nodes) is None:
        return await work

    def is_asking(node_id: str) -> bool:
        status = nodes.access_status(node_id)
        return bool(status and status.link and status.link.phase is LinkPhase.ASKING and nodes.waiting)

    working = asyncio.create_task(work)
    prompt = asyncio.create_task(wait_until(cluster, lambda: any(map(is_asking, node_ids)), None))
    try:
        await asyncio.wait((working, prompt), return_when=asyncio.FIRST_COMPLETED)
        if not working.done():
            raise Unreachable("The login is waiting for your answer.")
        return working.result()
    finally:
        working.cancel()
        prompt.cancel()
