"""Pings addresses on an overlay network."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING

from backends.nodes.probe import responses

if TYPE_CHECKING:
    from backends.model import Network
    from backends.nodes.probe.one_shot import OneShotProbes
    from backends.nodes.probe.probes import NodeProbePool


async def ping_from_balancer(
    probes: NodeProbePool | OneShotProbes,
    node_id: str,
    network: Network,
    hosts: Iterable[str],
    sizes: Iterable[int],
    *,
    limit: float,
    timeout: float | None = None,
) -> Sequence[responses.PingResult] | None:
    """``limit`` is the seconds for the pings, and ``timeout`` for the request. Returns ``None`` if that fails."""
    values = {"at": network.balancer_namespace, "to": [*hosts], "sizes": [*sizes], "limit": limit}
    done = await probes.request(node_id, responses.PingResults, "ping", timeout=timeout, **values)
    return done.pinged if done is not None else None
