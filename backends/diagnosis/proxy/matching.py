"""Finds the reverse proxy route that matches an HTTP request, or explains why none does."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace
from difflib import get_close_matches

from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.fault import FaultLocation, NetworkFault
from backends.diagnosis.fix import NO_FIX, Fix
from backends.diagnosis.proxy.model import TRAEFIK, ProxyRoute, ReverseProxy, RouteEffect
from backends.diagnosis.proxy.rules import RoutedRequest, RouterRule
from backends.diagnosis.proxy.traefik import entry_points
from backends.util.wording import listing


def _best(routes: Iterable[ProxyRoute], request: RoutedRequest) -> ProxyRoute | None:
    matching = [one for one in routes if one.matches(request) is not False]
    return max(matching, key=lambda one: (one.accepts(request), bool(one.matches(request)), one.priority), default=None)


def _is_meant(route: ProxyRoute, request: RoutedRequest) -> bool:
    """Returns whether the user may have intended a reverse proxy's route to serve an HTTP request.

    This is assumed if the route's rule matches the request, mentions the request's host name, or cannot be parsed.
    """
    return route.rule is None or bool(route.matches(request)) or knows_host([route], request.host)


def chosen_route(routes: Sequence[ProxyRoute], request: RoutedRequest) -> ProxyRoute | None:
    return _best((one for one in routes if one.accepts(request) and not one.having(RouteEffect.IGNORED)), request)


def ignored_route(routes: Sequence[ProxyRoute], request: RoutedRequest) -> ProxyRoute | None:
    """Returns a route that should serve an HTTP request, but that the reverse proxy ignores.

    A proxy ignores a route if, for example, one of the route's labels is invalid. Returns ``None`` if there is no such
    route, or if another route would get the request anyway.
    """
    chosen = chosen_route(routes, request)
    ignored = _best((one for one in routes if one.having(RouteEffect.IGNORED) and _is_meant(one, request)), request)
    if (
        ignored is not None
        and chosen is not None
        and (ignored.priority <= chosen.priority or not ignored.accepts(request))
    ):
        return None
    return ignored


def knows_host(routes: Iterable[ProxyRoute], host: str) -> bool:
    """Returns whether a host name appears in the rule of at least one reverse proxy route."""
    return any(host in (name for name, _ in one.places) or f"`{host}`" in one.rule_text for one in routes)


def no_route(proxy: ReverseProxy, routes: Sequence[ProxyRoute], request: RoutedRequest) -> NetworkFault:
    """Explains why no route serves a request."""
    if (ignored := ignored_route(routes, request)) and (problem := ignored.having(RouteEffect.IGNORED)):
        return problem.fault
    for rule, mistake in (one.meant for one in routes if one.meant and not one.matches(request)):
        if rule.evaluate(request.satisfies):
            return mistake
    noun = "router" if proxy.kind == TRAEFIK else "site"
    message = f"No {noun} of {proxy.name} matches {request.host}{request.path}."
    fault = NetworkFault(FaultCause.NO_ROUTER, message, FaultLocation(target=proxy.name))
    if route := _best((one for one in routes if _is_meant(one, request)), request):
        served = listing([f"{'HTTPS' if tls else 'HTTP'} on port {port or 'any'}" for port, tls in route.bindings])
        message = (
            f"The {noun} {route.name} on {route.owner.name} matches, but serves only {served}; "
            f"this is {'HTTPS' if request.tls else 'HTTP'} on port {request.port} of {proxy.name}."
        )
        fix, is_new = _add_binding(route, request), all(port != request.port for port, _ in route.bindings)
        warning = f"The fix opens {route.name} to anyone who can reach port {request.port} of {proxy.name}."
        return replace(fault, message=message, fix=fix.warned(warning) if fix and is_new else fix)
    if same_host := [one for one in routes if knows_host([one], request.host)]:
        return replace(fault, evidence=tuple(f"{one.owner.name} has {one.rule_text}" for one in same_host[:4]))
    by_host = {host: one for one in routes for host, _ in one.places if host}
    evidence = [one.problems[0].fault.message for one in routes if one.rule is None and one.problems][:2]
    evidence += proxy.unread[:2]
    open_rules = [one for one in routes if one.rule is not None and one.matches(request) is None]
    evidence += [f"the rule of {one.name} could not be evaluated: {one.rule_text}" for one in open_rules[:2]]
    for near in get_close_matches(request.host, by_host, 1, 0.9):
        route = by_host[near]
        fix = _add_host(route, near, request.host)
        what_it_does = f"; the fix adds {request.host} to it" if fix else ""
        evidence.insert(0, f"the closest match is {near}, on {route.owner.name}{what_it_does}")
        return replace(fault, fix=fix, evidence=tuple(evidence))
    return replace(fault, evidence=(f"its routes name {listing(sorted(by_host)) or 'no host'}", *evidence))


def _add_host(route: ProxyRoute, near: str, host: str) -> Fix:
    if route.proxy.kind != TRAEFIK:
        sites = route.owner.labels.get(route.name, "")
        added = next((one.replace(near, host) for one in sites.replace(",", " ").split() if near in one), "")
        return route.owner.relabel({route.name: f"{sites}, {added}"}) if added else NO_FIX
    old, new = RouterRule("Host", (near,)), RouterRule("Host", (host,))
    rule = route.rule_text.replace(str(old), f"{old} || {new}" if route.rule == old else f"({old} || {new})")
    label = f"traefik.http.routers.{route.name}.rule"
    return route.owner.relabel({label: rule}) if rule != route.rule_text else NO_FIX


def _add_binding(route: ProxyRoute, request: RoutedRequest) -> Fix:
    """Returns a command that makes a Traefik router also serve the port and protocol of an HTTP request.

    The command changes the router's labels. The result is empty if Traefik has no entry point on that port. It is also
    empty if the change would expose an HTTPS router over plain HTTP.
    """
    ports = entry_points(route.proxy) if route.proxy.kind == TRAEFIK else {}
    name = next((name for name, port in ports.items() if port == request.port), "")
    if not name or (not request.tls and any(tls for _, tls in route.bindings)):
        return NO_FIX
    prefix, options = f"traefik.http.routers.{route.name}", route.options
    if all(tls == request.tls for _, tls in route.bindings):
        names = [one for one, port in ports.items() if (port, request.tls) in route.bindings]
        tls = {f"{prefix}.tls": "true"} if request.tls and not any(one.startswith("tls") for one in options) else {}
        return route.owner.relabel({f"{prefix}.entrypoints": ",".join((*names, name)), **tls})
    if route.bindings == ((request.port, False),):
        return route.owner.relabel({f"{prefix}.tls": "true"})
    # A router serves either HTTP or HTTPS, so HTTPS needs a second one.
    copy = {**options, "rule": route.rule_text, "entrypoints": name, "tls": "true"}
    return route.owner.relabel({f"{prefix}-{name}.{option}": value for option, value in copy.items()})
