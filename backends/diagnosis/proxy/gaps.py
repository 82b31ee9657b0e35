"""Finds the routes that dnet-tui cannot list, so that a partial list does not look complete."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from backends.diagnosis.proxy.model import CADDY, TRAEFIK, ReverseProxy, services_and_containers, workload_of
from backends.diagnosis.proxy.settings import image_name, route_sources
from backends.diagnosis.proxy.traefik_building import is_enabled
from backends.model import Snapshot
from backends.state.relations import relations
from backends.util.wording import listing

#: The last part of the names of images that may be reverse proxies.
_WEB_SERVER = re.compile(r"nginx|haproxy|caddy|httpd|apache|envoy|openresty|traefik|proxy|swag|varnish|kong")
_READ_PROVIDERS = ("docker", "swarm", "file", "providersthrottleduration")


@dataclass(frozen=True, slots=True)
class RouteGap:
    proxy: ReverseProxy
    summary: str
    """A short label for table cells."""
    message: str


def gaps_of(snapshot: Snapshot, proxies: Sequence[ReverseProxy]) -> list[RouteGap]:
    gaps = [gap for proxy in proxies for gap in _gaps(proxy)]
    return [*gaps, *_other_servers(snapshot, proxies)]


def _gaps(proxy: ReverseProxy) -> Iterator[RouteGap]:
    lead_in = f"{proxy.name} may have more routes"
    if proxy.rejected:
        yield RouteGap(proxy, "a file is invalid", f"{proxy.name} may serve other routes: {proxy.rejected[0]}.")
    elif proxy.unread:
        yield RouteGap(proxy, "some files not read", f"{lead_in}: {'; '.join(proxy.unread[:3])}.")
    elif proxy.settings is None or (proxy.route_files is None and route_sources(proxy)):
        yield RouteGap(proxy, "configuration not read", f"{lead_in}: its configuration was not read.")
    if others := _other_sources(proxy):
        yield RouteGap(proxy, f"{others[0]} not read", f"{lead_in}: dnet-tui does not read its {listing(others)}.")


def _other_sources(proxy: ReverseProxy) -> list[str]:
    settings = proxy.settings or {}
    if proxy.kind == CADDY:
        return ["Caddyfile"] if settings.get("caddyfile-path") else []
    names = {key.split(".")[1] for key in settings if proxy.kind == TRAEFIK and key.startswith("providers.")}
    others = sorted(names.difference(_READ_PROVIDERS))
    return [f"{name} provider" for name in others if is_enabled(settings, f"providers.{name}")]


def _other_servers(snapshot: Snapshot, proxies: Sequence[ReverseProxy]) -> Iterator[RouteGap]:
    known = {proxy.workload.key for proxy in proxies}
    for item in services_and_containers(snapshot):
        if item.key in known or not _WEB_SERVER.search(image_name(item)):
            continue
        ports = sorted({mapping.port for mapping in relations(snapshot).ports_of(item.key)} & {80, 443})
        if ports:
            proxy = ReverseProxy(image_name(item), workload_of(snapshot, item))
            message = f"{item.name} publishes port {ports[0]}. If it has routes, dnet-tui cannot read them."
            yield RouteGap(proxy, "routes not readable", message)
