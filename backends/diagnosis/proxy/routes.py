"""The routes of all reverse proxies of a cluster."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace

from backends.diagnosis.faults.fault import NetworkFault, distinct
from backends.diagnosis.faults.keeping_data import fault_keeping_data
from backends.diagnosis.proxy.caddy import caddy_routes
from backends.diagnosis.proxy.model import (
    NGINX,
    TRAEFIK,
    Listeners,
    ProxyRoute,
    ReverseProxy,
    services_and_containers,
    workload_of,
)
from backends.diagnosis.proxy.nginx import nginx_routes
from backends.diagnosis.proxy.traefik import TraefikRoutes
from backends.diagnosis.proxy.traefik_ranking import with_ranking
from backends.model import Snapshot


def routes_of(snapshot: Snapshot, proxies: Sequence[ReverseProxy], listeners: Listeners) -> list[ProxyRoute]:
    """Returns the routes of the given reverse proxies, as defined by labels and by the files that were read.

    Each route includes the problems found in its configuration.
    """
    if not proxies:
        return []
    workloads = [workload_of(snapshot, item) for item in services_and_containers(snapshot)]
    routes: list[ProxyRoute] = []
    for proxy in proxies:
        if proxy.kind == TRAEFIK:
            traefik = TraefikRoutes(snapshot, proxy, workloads, listeners)
            routes += with_ranking(list(traefik.routes()), list(traefik.tcp_catch_alls()))
        elif proxy.kind == NGINX:
            routes += nginx_routes(snapshot, proxy, workloads, listeners)
        else:
            routes += caddy_routes(snapshot, proxy, workloads, listeners)
    return [_keeping_data(route, snapshot) if route.problems else route for route in routes]


def _keeping_data(route: ProxyRoute, snapshot: Snapshot) -> ProxyRoute:
    problems = (replace(one, fault=fault_keeping_data(one.fault, snapshot)) for one in route.problems)
    return replace(route, problems=tuple(problems))


def intended(routes: Sequence[ProxyRoute]) -> list[ProxyRoute]:
    """Keeps each route only for the reverse proxy that is most likely meant to serve it.

    All proxies in a cluster read the same labels, so ``routes`` has one copy of a route per proxy. Copies whose proxy
    is running are preferred. Among those, the copies with the fewest problems are kept.
    """

    def rank(route: ProxyRoute) -> tuple[bool, int]:
        return not route.proxy.workload.running, len(route.problems)

    best: dict[tuple[str, str, str], tuple[bool, int]] = {}
    for route in routes:
        key = (route.owner.key.id, route.name, route.rule_text)
        best[key] = min(best.get(key, rank(route)), rank(route))
    return [one for one in routes if rank(one) == best[one.owner.key.id, one.name, one.rule_text]]


def route_faults(routes: Iterable[ProxyRoute]) -> list[NetworkFault]:
    """Returns the first problem of each reverse proxy route.

    A problem is left out if it may be intentional, or if the proxy or the route's service or container is not running.
    """
    firsts = (one.problems[0] for one in routes if one.problems and one.proxy.workload.running and one.owner.running)
    return distinct(one.fault for one in firsts if one.certain)
