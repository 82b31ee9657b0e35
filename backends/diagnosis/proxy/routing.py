"""Tells plans through which proxies requests reach their backends."""

from __future__ import annotations

from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.proxy.gaps import gaps_of
from backends.diagnosis.proxy.model import ProxyRoute, RouteEffect
from backends.diagnosis.proxy.reading import read_files
from backends.diagnosis.proxy.routes import intended, routes_of
from backends.diagnosis.proxy.settings import proxies
from backends.model import Snapshot
from backends.model.surroundings import RequestPath, Routing
from backends.nodes.cluster_api import Cluster
from backends.util.redaction import redacted_text


async def read_routing(cluster: Cluster, snapshot: Snapshot) -> Routing:
    known = proxies(snapshot, await read_files(cluster, snapshot))
    running = [proxy for proxy in known if proxy.workload.running]
    paths = (
        RequestPath(
            place=redacted_text(f"{host or '*'}{path}"),
            proxy=route.proxy.workload.key,
            backend=route.backend.key if route.backend else None,
            port=route.port if route.is_from_file else 0,
        )
        for route in intended(routes_of(snapshot, running, {}))
        if _is_served(route)
        for host, path in route.places
    )
    incomplete = (gap.proxy.workload.key for gap in gaps_of(snapshot, running))
    return Routing(paths=tuple(dict.fromkeys(paths)), incomplete=tuple(dict.fromkeys(incomplete)))


def _is_served(route: ProxyRoute) -> bool:
    """A plan does not read the local networks of other nodes, so a missing network proves nothing."""
    ignored = route.having(RouteEffect.IGNORED)
    return ignored is None or ignored.fault.cause is FaultCause.PROXY_NETWORK
