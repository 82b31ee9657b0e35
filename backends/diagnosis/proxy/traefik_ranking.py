"""Finds Traefik routers that receive requests meant for other routers, or that would do so after a suggested fix."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import replace

from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.fix import NO_FIX, Fix
from backends.diagnosis.proxy.model import ProxyRoute, RouteEffect, RouteProblem, problem
from backends.diagnosis.proxy.rules import RoutedRequest, is_catch_all
from backends.util.wording import listing


def with_ranking(
    routes: Sequence[ProxyRoute], taken_ports: Sequence[tuple[set[int], RouteProblem]]
) -> list[ProxyRoute]:
    """Finds Traefik routes that lose their requests to another router. Returns all routes, with those problems added.

    A suggested fix can cause the same problem: once a broken router is repaired, it may outrank other routes. Such a
    fix gets a warning.

    ``taken_ports`` lists the ports on which a TCP router takes all non-TLS connections, with the problem to report for
    them.
    """
    by_host: dict[str, list[ProxyRoute]] = defaultdict(list)
    for route in routes:
        for host in {host if host[:1] not in "~*" else "" for host, _ in route.places}:
            by_host[host].append(route)
    # By the fix that would activate a router: the router, and the owners of the routes that it would outrank.
    activated: dict[Fix, tuple[ProxyRoute, set[str]]] = {}
    ranked = []
    for route in routes:
        lost: list[RouteProblem] = []
        for request in _samples(route):
            lost += [taken for ports, taken in taken_ports if request.port in ports and not request.tls]
            for rival in (*by_host[request.host], *by_host[""]):
                if rival.owner is route.owner or rival.priority < route.priority or not rival.accepts(request):
                    continue
                fixes = {one.fault.fix for one in rival.problems if one.effect is RouteEffect.IGNORED}
                if len(fixes) == 1 and rival.matches(request):
                    activated.setdefault(fixes.pop(), (rival, set()))[1].add(route.owner.name)
                elif not fixes and rival.matches(request):
                    lost += _lost_to(rival, route)
        ranked.append(replace(route, problems=(*route.problems, *lost[:1])))
    warnings = {
        fix: f"The fix activates the router {rival.name} ({rival.rule_text}), "
        f"which {'redirects' if rival.only_redirects else 'takes'} requests that now go to {listing(sorted(losers))}."
        for fix, (rival, losers) in activated.items()
        if fix and (f"traefik.http.routers.{rival.name}.priority", "1") not in fix.labels
    }
    return [
        replace(one, problems=tuple(_warned(each, warnings.get(each.fault.fix, "")) for each in one.problems))
        for one in ranked
    ]


def _samples(route: ProxyRoute) -> Iterator[RoutedRequest]:
    """Yields a sample request for each host, path and entry point of a Traefik route.

    Yields nothing if Traefik ignores the route, or if the route only redirects.
    """
    if route.having(RouteEffect.IGNORED) or route.only_redirects:
        return
    bindings = route.bindings
    if "entrypoints" not in route.options:
        # The router is then on all entry points, also on those that are meant for others.
        bindings = tuple(one for one in bindings if one[0] in (80, 443, 8000, 8443))
    for host, path in route.places:
        if host[:1] not in "~*" and not path.startswith("~"):
            requests = (RoutedRequest(host, path or "/", "", tls, port) for port, tls in bindings if port)
            yield from filter(route.matches, requests)


def _lost_to(rival: ProxyRoute, route: ProxyRoute) -> Iterator[RouteProblem]:
    """Yields a problem if the Traefik router ``rival`` accidentally receives the requests meant for ``route``.

    The overlap is assumed to be intended if either router has an explicit priority. The same goes if the rival only
    redirects, or if its rule is more specific.
    """
    # Traefik merges routers and services of the same name.
    shares_label = rival.port_label == route.port_label and not route.is_from_file
    is_same = rival.name == route.name or rival.backend is route.backend or shares_label
    if rival.backend is None or is_same or rival.only_redirects or "priority" in {*rival.options, *route.options}:
        return
    cause, owner = FaultCause.INVALID_LABELS, rival.owner
    if rival.rule == route.rule and rival.priority == route.priority:
        names = listing(sorted(f"{one.name} on {one.owner.name}" for one in (route, rival)))
        message = f"The routers {names} have the same rule and priority, so only one of them gets its requests."
        hint = f"rule: {route.rule_text}"
        yield problem(
            cause,
            route.owner,
            "duplicate rule",
            message,
            hint,
            effect=RouteEffect.UNRELIABLE,
            rival=rival.backend,
            scope=(f"{one.owner.name}/{one.name}" for one in (route, rival)),
        )
    elif rival.priority > route.priority and is_catch_all(rival.rule_text):
        message = f"The catch-all router {rival.name} on {owner.name} takes the requests of {route.owner.name}."
        prefix = f"traefik.http.routers.{rival.name}"
        is_on_service = any(key.startswith(prefix) for key in owner.labels)
        fix = owner.relabel({f"{prefix}.priority": "1"}) if is_on_service else NO_FIX
        hint = f"without a priority, the longer rule wins: {rival.rule_text} over {route.rule_text}"
        yield problem(
            cause,
            route.owner,
            "outranked",
            message,
            hint,
            fix=fix,
            effect=RouteEffect.OUTRANKED,
            rival=rival.backend,
            item=f"{owner.name}/{rival.name}",
        )


def _warned(route_problem: RouteProblem, warning: str) -> RouteProblem:
    if not warning:
        return route_problem
    fault = route_problem.fault
    fault = replace(fault, fix=fault.fix.warned(warning), evidence=(*fault.evidence, warning))
    return replace(route_problem, fault=fault)
