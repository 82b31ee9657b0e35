"""Finds the service or container behind the URL to which a proxy's configuration file forwards a route."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from urllib.parse import urlsplit

from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.proxy import checks
from backends.diagnosis.proxy.model import (
    TRAEFIK,
    Listeners,
    ProxyRoute,
    ReverseProxy,
    RouteEffect,
    RouteProblem,
    Workload,
    problem,
)
from backends.model import Snapshot


def with_upstream(
    snapshot: Snapshot, route: ProxyRoute, url: str, workloads: Sequence[Workload], listeners: Listeners
) -> ProxyRoute:
    """Adds the backend and its problems. A URL outside the swarm stays in ``upstream``."""
    try:
        parts = urlsplit(url)
        host, port = parts.hostname or "", parts.port or (443 if parts.scheme == "https" else 80)
    except ValueError:
        return replace(route, upstream=url)
    proxy = route.proxy
    if proxy.workload.on_host_network:  # it does not use Docker's DNS
        return replace(route, upstream=url)
    backend = _resolved(host, proxy, workloads)
    if backend is None:
        return replace(route, upstream=url, problems=(*route.problems, *_unknown_name(route, host)))

    service = snapshot.services.get(backend.key.id)
    route = replace(
        route,
        backend=backend,
        port=port,
        scheme=parts.scheme,
        networks=tuple(proxy.shared_networks(backend)),
        virtual_ip=service is not None and service.endpoint_mode == "vip" and not host.startswith("tasks."),
    )
    problems = list(route.problems)
    if not backend.running:
        problems.append(checks.stopped(snapshot, backend, RouteEffect.UNREACHABLE))
    if not route.networks:
        problems.append(checks.no_shared_network(snapshot, proxy, backend, "", "", RouteEffect.UNREACHABLE))
    if wrong := checks.wrong_port(snapshot, route, listeners.get(backend.key.id, {})):
        problems.append(replace(wrong, certain=not route.only_redirects))
    return replace(route, problems=tuple(problems))


def _resolved(host: str, proxy: ReverseProxy, workloads: Sequence[Workload]) -> Workload | None:
    """Prefers one that the proxy can reach. Another one is what the name was meant for."""
    name = host.removeprefix("tasks.")
    names = {name, *(name.removesuffix(f".{network.name.lower()}") for network in proxy.workload.networks)}
    candidates = [workload for workload in workloads if not workload.dns_names.isdisjoint(names)]
    return min(candidates, key=lambda workload: not proxy.shared_networks(workload), default=None)


def _unknown_name(route: ProxyRoute, host: str) -> list[RouteProblem]:
    """The name may be an alias of a container, or belong to one on a node that was not read."""
    name, file = route.proxy.name, route.owner.name
    if host in ("localhost", "127.0.0.1", "::1"):
        message = f"{name} forwards to {host}, which in its container is the proxy itself."
        hint = f"name the service instead, in {file}"
    elif not host and route.proxy.kind == TRAEFIK:
        message, hint = f"{name} has no valid URL for {route.name}.", f"write http://SERVICE:PORT in {file}"
    elif not host or any(character in host for character in ".:$"):
        return []
    else:
        message = f"{name} forwards to {host}, but no service or running container is known by that name."
        hint = f"deploy {host}, or correct the name in {file}"
    cause, effect = FaultCause.NAME_NOT_FOUND, RouteEffect.UNREACHABLE
    return [problem(cause, route.owner, "unknown backend", message, hint, effect=effect, certain=False, item=host)]
