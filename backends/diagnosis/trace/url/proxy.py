"""Checks the steps of an HTTP request from the reverse proxy's route to the backend's response.

A mistake in a service's routing labels is not automatically blamed for a failed request. The HTTP response and the
proxy's captured connections must both fit that explanation.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from ipaddress import ip_address

from backends.change.network.subnets import read
from backends.diagnosis.faults.causes import CauseTrait, FaultCause
from backends.diagnosis.faults.fault import NetworkFault, see
from backends.diagnosis.firewall.matching import within
from backends.diagnosis.fix import NO_FIX, Fix, FixEffect
from backends.diagnosis.proxy.matching import chosen_route, ignored_route, knows_host, no_route
from backends.diagnosis.proxy.model import CADDY, NGINX, TRAEFIK, ProxyRoute, RouteEffect
from backends.diagnosis.trace.path import VIRTUAL
from backends.diagnosis.trace.report import PORT, HopResult
from backends.diagnosis.trace.url import http
from backends.diagnosis.trace.url.edge import Step, failed, passed, unknown
from backends.diagnosis.trace.url.evidence import UrlEvidence, address_user
from backends.diagnosis.trace.url.logged import last_errors, logged_fault, middleware_fault, provider_fault, stale_note
from backends.diagnosis.trace.url.scheme import scheme_fault
from backends.model.access.names import is_address
from backends.nodes.probe.web import WebResponse
from backends.state.relations import relations
from backends.util.quoting import command_line
from backends.util.wording import bracketed, listing, plural

ROUTE, NETWORK, BACKEND_PORT, BACKEND, RESPONSE = "route", "proxy network", "backend port", "backend", "response"
#: Steps of the proxy-to-backend connectivity test that are hidden: this module checks them, or they do not apply.
_REPLACED = frozenset({"network", "name", "client", PORT})
_CLOSED_PORT = frozenset({FaultCause.NOT_LISTENING, FaultCause.WRONG_PORT})


def proxy_steps(evidence: UrlEvidence, response: WebResponse) -> Iterator[Step]:
    if (
        evidence.proxy is None
        and evidence.dialled is None
        and evidence.to_front is not None
        and evidence.to_front.fault is None
    ):
        yield from ((hop, None) for hop in evidence.to_front.first.hops if hop.name not in (*_REPLACED, "published"))
    route = evidence.route
    is_visible = evidence.watched and (route is None or route.scheme == "http")
    if (
        evidence.proxy is not None
        and is_visible
        and not evidence.forwarding.address
        and http.redirect(evidence.url, response)
    ):
        yield passed(ROUTE, f"{evidence.proxy.name} redirects the request itself")
        yield _check_response(evidence, response)
        return
    if evidence.proxy is not None or evidence.dialled is not None:
        yield _check_route(evidence, response)
    if evidence.backend is not None and not is_unrouted(evidence, response):
        yield _check_network(evidence, response)
        yield _check_port(evidence, response)
        yield from _path(evidence, response)
        yield _check_backend(evidence, response)
    yield _check_response(evidence, response)


def is_unrouted(evidence: UrlEvidence, response: WebResponse) -> bool:
    """Returns whether a response is the reverse proxy's default for a URL that has no route.

    Traefik's 404 page is an example.
    """
    if evidence.proxy is None or evidence.forwarding.address:
        return False
    route = evidence.route
    if evidence.proxy.kind == NGINX:
        # CapRover's default server sends a page of its own, with 200 for the root.
        if response.status not in (200, 404) or is_address(evidence.url.host):
            return False
        if route is None:
            return evidence.proxy.route_files is not None and not evidence.proxy.unread
        is_own_path = evidence.url.path.startswith("/.well-known/")
        return evidence.watched and route.backend is not None and route.scheme == "http" and not is_own_path
    if evidence.proxy.kind == CADDY:
        is_dropped = route is None or bool(provider_fault(evidence, evidence.proxy) or logged_fault(evidence, route))
        # A site that only forwards never sends the empty page, so that page means the site is missing. A refused
        # handshake does not prove that: the site may exist, but not have its certificate yet.
        only_forwards = (
            route is not None and route.backend is not None and route.scheme == "http" and not route.middlewares
        )
        return (evidence.is_empty_page and (is_dropped or only_forwards)) or (
            http.refuses_name(response) and is_dropped
        )
    if response.status != 404 or not response.go_not_found:
        return False
    direct = evidence.backend_response
    # A backend in Go sends the same text.
    return (
        route is None or (evidence.watched and route.scheme == "http") or (direct is not None and direct.status != 404)
    )


def _is_gateway_error(evidence: UrlEvidence, response: WebResponse) -> bool:
    """Returns whether the request failed, for example with 502, because the proxy got no response from its backend."""
    return not evidence.forwarding.status and (response.status in (500, 502, 503, 504) or response.failed == "response")


def closed_port_fault(evidence: UrlEvidence) -> NetworkFault | None:
    """Explains why Caddy is not listening on the URL's port, if the reason is a missing or invalid site.

    Caddy opens a port only if one of its configured sites uses that port.
    """
    proxy, route = evidence.proxy, evidence.route
    fault = evidence.to_front.fault if evidence.to_front is not None else None
    if proxy is None or proxy.kind != CADDY or fault is None or fault.cause not in _CLOSED_PORT:
        return None
    if route is None:
        return no_route(proxy, evidence.routes, evidence.request)
    return provider_fault(evidence, proxy) or logged_fault(evidence, route)


def _logged_instead(evidence: UrlEvidence) -> NetworkFault | None:
    """Returns the proxy's own error about a route whose labels dnet-tui only suspects, and cannot correct."""
    route = ignored_route(evidence.routes, evidence.request)
    problem = route.having(RouteEffect.IGNORED) if route is not None else None
    if route is None or problem is None or problem.certain or problem.fault.fix:
        return None
    return logged_fault(evidence, route) if problem.fault.cause is FaultCause.INVALID_LABELS else None


def _check_route(evidence: UrlEvidence, response: WebResponse) -> Step:
    proxy, route, dialled = evidence.proxy, evidence.route, evidence.dialled
    if proxy is not None and is_unrouted(evidence, response):
        if proxy.rejected and (route is None or route.is_from_file):
            hint = "correct or delete that file"
            return failed(ROUTE, evidence.fault(FaultCause.INVALID_LABELS, f"{proxy.name}: {proxy.rejected[0]}.", hint))
        if route is None:
            return failed(ROUTE, _logged_instead(evidence) or no_route(proxy, evidence.routes, evidence.request))
        invalid = (one.fault for one in route.problems if one.fault.cause is FaultCause.PORT_LABEL and not route.port)
        if fault := provider_fault(evidence, proxy):
            return failed(ROUTE, fault)
        is_intended = route.matches(evidence.request) or knows_host([route], evidence.url.host)
        if is_intended and (fault := next(invalid, None) or logged_fault(evidence, route)):
            return failed(ROUTE, fault)
        if route.matches(evidence.request) is None:
            return unknown(ROUTE, _not_evaluated(route), *last_errors(evidence))
        why = stale_note(evidence) or ("its static configuration could not be read" if proxy.settings is None else "")
        missing = f"the router {route.name}" if proxy.kind == TRAEFIK else "that site"
        source = (
            f"a route in {route.owner.name} matches"
            if route.is_from_file
            else f"the labels of {route.owner.name} match"
        )
        why = why or "; ".join(proxy.unread[:2]) or ("run nginx -t in it" if proxy.kind == NGINX else "")
        text = f"{source}, but {proxy.name} does not have {missing}"
        return unknown(ROUTE, f"{text}; {why}" if why else text, *last_errors(evidence))
    if not http.is_served(response) and (lost := _route_conflict(evidence)):
        return failed(ROUTE, lost)
    has_no_backend = (
        route is not None and route.backend is None and evidence.backend is None and not evidence.forwarding.address
    )
    if (
        route
        and has_no_backend
        and response.status in (500, 502)
        and (unresolved := route.having(RouteEffect.UNREACHABLE))
    ):
        return failed(ROUTE, unresolved.fault)
    if route is not None and (dialled is not None or route.matches(evidence.request)):
        target = f"{route.backend.name}:{route.port or evidence.backend_port}" if route.backend else route.upstream
        target = target or listing(route.middlewares) or route.owner.name
        via = [f"middlewares: {listing(route.middlewares)}"] if route.middlewares else []
        return passed(ROUTE, f"{route.name}: {route.rule_text} → {target}", *via)
    if route is not None:
        return unknown(ROUTE, _not_evaluated(route))
    if dialled is None:
        why = f"no route is known to match this URL; {evidence.front_name} may have other routes"
        return unknown(ROUTE, why)
    text = f"{evidence.backend.name if evidence.backend is not None else bracketed(dialled.host)}:{dialled.port}"
    if evidence.backend is None and dialled.result != "open" and _is_gateway_error(evidence, response):
        return _unowned(evidence, text)
    action = "forwarded the request" if dialled.result == "open" else "tried to connect"
    return passed(ROUTE, f"{evidence.front_name} {action} to {text}")


def _route_conflict(evidence: UrlEvidence) -> NetworkFault | None:
    """Reports a problem if the proxy sent the request to the wrong service because two routes match the URL."""
    if evidence.dialled is None or evidence.backend is None:
        return None
    request = evidence.request
    problems = (
        one for route in evidence.routes if route.accepts(request) and route.matches(request) for one in route.problems
    )
    return next((one.fault for one in problems if one.rival is not None and one.rival == evidence.backend.key), None)


def _not_evaluated(route: ProxyRoute) -> str:
    return f"the rule of {route.name} on {route.owner.name} could not be evaluated: {route.rule_text}"


def _ignored_hint(evidence: UrlEvidence, response: WebResponse) -> str:
    """Returns a hint that names an invalid proxy route as the possible cause of a 404 response.

    The proxy ignores an invalid route, even if that route was meant to serve the URL. The result is empty if there is
    no such route.
    """
    route = ignored_route(evidence.routes, evidence.request) if response.status == 404 else None
    problem = route.having(RouteEffect.IGNORED) if route is not None else None
    if route is None or problem is None or not problem.certain:
        return ""
    return f"the route {route.name} on {route.owner.name} may be meant to serve this URL. {problem.fault.message}"


def _unowned(evidence: UrlEvidence, target: str) -> Step:
    """Diagnoses the proxy's failed connection to ``target``, an address that belongs to no service or container."""
    assert evidence.dialled is not None
    assert evidence.front is not None
    front, address = evidence.front, ip_address(evidence.dialled.host)
    for network in front.networks if evidence.proxy is None else ():
        if network.is_swarm and any(
            (subnet := read(text)) is not None and address in subnet for text in network.subnets
        ):
            message = f"{front.name} connects to {target}, which no task or service on {network.name} has."
            fix = (
                Fix.of(FixEffect.REPLACE_TASKS, "docker service update --force", front.name)
                if front.service is not None
                else NO_FIX
            )
            hint = "proxies such as nginx resolve a name only when they start"
            return failed(ROUTE, evidence.fault(FaultCause.CACHED_ADDRESS, message, hint, fix=fix))
    if evidence.dialled.result != "refused":
        return unknown(ROUTE, f"{front.name} connects to {target}, which does not respond", *last_errors(evidence))
    hint = "in a container, that address is the container itself" if address.is_loopback else ""
    message = f"{front.name} connects to {target}, which refuses the connection."
    return failed(ROUTE, evidence.fault(FaultCause.NOT_LISTENING, message, hint))


def _sender_results(evidence: UrlEvidence) -> set[str]:
    """Returns the results of the test connections from the proxy to the backend, such as ``open`` or ``refused``.

    Each of the backend's tasks has a result. If it is known which of them the proxy forwarded the request to, only that
    task's result is returned.
    """
    name = evidence.sender.name if evidence.sender is not None else ""
    results = {one.host: one.result for (source, _), one in evidence.backend_connections.items() if source == name}
    dialled = evidence.dialled.host if evidence.dialled is not None else ""
    return {results[dialled]} if dialled in results else set(results.values())


def _check_network(evidence: UrlEvidence, response: WebResponse) -> Step:
    assert evidence.backend is not None
    assert evidence.front is not None
    route, dialled = evidence.route, evidence.dialled
    owner = address_user(evidence.snapshot, dialled.host, evidence.sender) if dialled is not None else None
    shared = [one for one in evidence.backend.networks if one in evidence.front.networks]
    used = owner.network if owner is not None else None
    if used is not None and dialled is not None and (used in shared or dialled.result == "open"):
        return passed(NETWORK, f"{evidence.front.name} connects on {used.name}, to {dialled.host}")
    seen: tuple[str, ...] = ()
    if used is not None and dialled is not None:
        seen = (f"{evidence.front.name} tried to connect to {dialled.host}, on {used.name}",)
    is_stuck = _is_gateway_error(evidence, response) and not evidence.forwarding.address
    for problem in route.problems if route is not None and is_stuck else ():
        if problem.fault.cause is FaultCause.PROXY_NETWORK and (problem.effect is RouteEffect.UNREACHABLE or seen):
            fault = replace(problem.fault, evidence=(*seen, *problem.fault.evidence))
            return failed(NETWORK, fault)
    if seen or not shared or (route is not None and any(one not in shared for one in route.networks)):
        return unknown(
            NETWORK, "; ".join((*seen, f"they share {listing([one.name for one in shared]) or 'no network'}"))
        )
    return passed(NETWORK, f"both are on {listing([one.name for one in shared])}")


def _check_port(evidence: UrlEvidence, response: WebResponse) -> Step:
    assert evidence.backend is not None
    route, results = evidence.route, _sender_results(evidence)
    for problem in route.problems if route is not None and _is_gateway_error(evidence, response) else ():
        cause = problem.fault.cause
        if cause is FaultCause.NO_RUNNING_TASK or (
            cause is FaultCause.PORT_LABEL and (results == {"refused"} or not evidence.backend_port)
        ):
            return failed(BACKEND_PORT, problem.fault)
    tasks = {task for _, task in evidence.backend_connections}
    closed = {task for (_, task), one in evidence.backend_connections.items() if one.result != "open"}
    if results == {"open"} or evidence.forwarding.address:
        count = f" on {len(tasks - closed)} of {plural(len(tasks), 'task')}" if tasks else ""
        return passed(BACKEND_PORT, f"port {evidence.backend_port} is open{count}")
    return unknown(BACKEND_PORT, f"port {evidence.backend_port}: {listing(sorted(results)) or 'not tested'}")


def _path(evidence: UrlEvidence, response: WebResponse) -> Iterator[Step]:
    """Yields the report's steps, such as the VXLAN check, for the network path from the proxy to the backend.

    That path is tested separately from the HTTP request. A failed step is included only if it explains the HTTP
    response that the client got.
    """
    if evidence.to_backend is None:
        return
    fault, dialled = evidence.to_backend.fault, evidence.dialled
    no_connection = dialled.result != "open" if dialled is not None else "open" not in _sender_results(evidence)
    stalled = response.failed in ("response", "body") or response.status == 504
    explains = stalled or (no_connection and _is_gateway_error(evidence, response))
    if fault is not None and (not explains or (fault.cause.has(CauseTrait.CLIENT_SIDE) and dialled is not None)):
        fault = None
    route = evidence.route
    for hop in evidence.to_backend.first.hops:
        if hop.name == VIRTUAL and route is not None and not route.virtual_ip:
            fault = None if hop.result is HopResult.FAIL else fault
        elif hop.result is HopResult.FAIL and fault is not None:
            yield hop, fault
            fault = None
        elif hop.result is not HopResult.FAIL and hop.name not in _REPLACED:
            yield hop, None
    if fault is not None:
        yield failed(BACKEND_PORT, fault)


def _check_backend(evidence: UrlEvidence, response: WebResponse) -> Step:
    assert evidence.backend is not None
    name, route, direct = evidence.backend.name, evidence.route, evidence.backend_response
    if fault := scheme_fault(evidence, is_gateway_error=_is_gateway_error(evidence, response)):
        return failed(BACKEND, fault)
    if status := evidence.forwarding.status:
        text = f"{name} responds with {http.status_text(status)}"
        if status != response.status or status < 400 or status == 401:
            return passed(BACKEND, text)
        message = f"{text} itself. The route and the network work."
        if status == 404 and route and (rewrite := route.middleware_label("addprefix", "stripprefix", "replacepath")):
            message = f"{text}. A middleware rewrote the request's path: {rewrite}."
        hint = see(command_line("docker service logs" if evidence.backend.service else "docker logs", name))
        return failed(
            BACKEND,
            evidence.fault(FaultCause.HTTP_ERROR, message, _ignored_hint(evidence, response), hint, status=status),
        )
    if direct is None:
        why = (
            "it got the request; no response was seen"
            if evidence.forwarding.address
            else "no request to it was captured"
        )
        return unknown(BACKEND, f"{name}: {why}")
    text = f"{name}, when requested directly, {http.outcome(evidence.url, direct)}"
    if direct.status >= 400 and direct.status == response.status != 401:
        hint = _ignored_hint(evidence, response)
        message = f"{text}. The proxy returns the same status."
        return failed(BACKEND, evidence.fault(FaultCause.HTTP_ERROR, message, hint, status=direct.status))
    if (
        direct.failed == "response"
        and direct.error != "timed out"
        and response.status == 502
        and evidence.forwarding.address
    ):
        message = f"{name} accepts connections on port {evidence.backend_port}, but sends no HTTP response."
        return failed(BACKEND, evidence.fault(FaultCause.HTTP_ERROR, message, direct.error))
    return unknown(BACKEND, text) if direct.failed else passed(BACKEND, text, ms=direct.ms)


def _check_response(evidence: UrlEvidence, response: WebResponse) -> Step:
    text = f"{evidence.front_name} {http.outcome(evidence.url, response)}"
    if http.loops(evidence.url, response):
        if evidence.backend is not None and evidence.forwarding.status == response.status:
            text = f"{evidence.backend.name}, behind {evidence.front_name}, {http.outcome(evidence.url, response)}"
        hint = "a server that redirects to HTTPS must honour X-Forwarded-Proto behind a proxy"
        return failed(RESPONSE, evidence.fault(FaultCause.HTTP_ERROR, f"{text}, so browsers loop.", hint))
    if fault := _dead_redirect(evidence, response):
        return failed(RESPONSE, fault)
    if is_unrouted(evidence, response):
        return unknown(RESPONSE, f"{text}, its default when no routing rule matches" if response.status else text)
    if http.is_served(response):
        return passed(RESPONSE, text, ms=response.ms)
    if fault := _not_forwarded(evidence, response):
        return failed(RESPONSE, fault)
    if (
        response.failed
        or response.status in (502, 503, 504)
        or (evidence.proxy and _is_gateway_error(evidence, response))
    ):
        hop, _ = unknown(RESPONSE, "; ".join(filter(None, (text, stale_note(evidence)))), *last_errors(evidence))
        return replace(hop, symptom=text), None
    route = evidence.route
    if response.go_not_found and evidence.proxy is not None and not evidence.forwarding.address:
        return unknown(RESPONSE, f"{text}, which may be its own response or the backend's", *last_errors(evidence))
    hint = (
        f"its route has the middlewares {listing(route.middlewares)}" if route is not None and route.middlewares else ""
    )
    if response.status == 403 and evidence.mesh_port is not None:
        text += ". If it filters by address, note that the routing mesh hides the client's"
    return failed(
        RESPONSE,
        evidence.fault(
            FaultCause.HTTP_ERROR, f"{text}.", hint, _ignored_hint(evidence, response), status=response.status
        ),
    )


def _dead_redirect(evidence: UrlEvidence, response: WebResponse) -> NetworkFault | None:
    """Reports a problem if the response redirects to another port on the same host, and nothing publishes that port."""
    target = http.redirect(evidence.url, response)
    if target is None or target.host != evidence.url.host or target.port == evidence.url.port or evidence.outside:
        return None
    published = {one.port for one in relations(evidence.snapshot).ports if one.protocol == "tcp"}
    is_direct = bool(evidence.addresses) and all(one in evidence.nodes for one in evidence.addresses)
    if not is_direct or evidence.url.port not in published or target.port in published:
        return None
    message = f"{evidence.front_name} redirects to {target}, but no service publishes port {target.port}."
    hint = "publish that port and give the proxy an entrypoint for it, or remove the redirect"
    return evidence.fault(FaultCause.PORT_NOT_PUBLISHED, message, hint)


def _not_forwarded(evidence: UrlEvidence, response: WebResponse) -> NetworkFault | None:
    """Explains why Traefik answered a request itself instead of forwarding it to the backend.

    Recognises two causes: a failing health check, and a middleware that rejects the request or fails. Otherwise returns
    ``None``.
    """
    route = evidence.route
    if route is None or evidence.forwarding.address:
        return None
    path = route.service_options.get("loadbalancer.healthcheck.path")
    if path and response.status == 503 and evidence.dialled is None and _sender_results(evidence) == {"open"}:
        check = f"{route.port_label[0].removesuffix('.server.port') or 'loadbalancer'}.healthcheck.path={path}"
        message = f"{route.proxy.name} has no healthy server for {route.owner.name}, whose port is open: {check} fails."
        hint = "Traefik's health check needs a 2xx or 3xx response"
        return evidence.fault(FaultCause.HTTP_ERROR, message, hint, *last_errors(evidence))
    allowed = route.middleware_label("ipallowlist.sourcerange", "ipwhitelist.sourcerange")
    is_known = len(route.middleware_options) == len(route.middlewares)
    is_only = is_known and not route.middleware_label("forwardauth", "plugin", "chain")
    if response.status == 403 and allowed and is_only and evidence.watched and route.scheme == "http":
        return _not_allowed(evidence, route, allowed)
    return middleware_fault(evidence, route) if response.status == 500 else None


def _not_allowed(evidence: UrlEvidence, route: ProxyRoute, label: str) -> NetworkFault:
    """Explains the 403 of an IP allow list by the address that the proxy sees."""
    fault, port = partial(evidence.fault, FaultCause.HTTP_ERROR, status=403), evidence.mesh_port
    start = f"{route.proxy.name} responds with 403, because"
    if strategy := route.middleware_label("ipallowlist.ipstrategy", "ipwhitelist.ipstrategy"):
        return fault(f"{start} the address that it takes from X-Forwarded-For is not in {label}.", strategy)
    if port is None:
        return fault(f"{start} the address that it sees for the client is not in {label}.")
    message = f"{start} the routing mesh replaces the client's address with an ingress address that is not in {label}."
    own = next((address for address, id in evidence.nodes.items() if id == evidence.client.node_id), "")
    if not any(within(own, one.strip()) for one in label.partition("=")[2].split(",")):
        return fault(message, f"mode: host bypasses the routing mesh, but this client ({own}) is not listed either")
    old, new = (f"published={port.published},target={port.target},mode={mode}" for mode in ("ingress", "host"))
    fix = route.proxy.workload.update("--publish-rm", old, "--publish-add", new)
    warning = f"Port {port.published} is then open only on the nodes that run {route.proxy.name}, one task on each."
    return fault(message, f"the client's own address, {own}, is allowed", fix=fix.warned(warning))


def proxy_remarks(evidence: UrlEvidence) -> Iterator[NetworkFault]:
    """Yields warnings about the proxy's routes and the backend's tasks, for a URL whose test request succeeded.

    These problems may make other requests fail.
    """
    for route in (chosen_route(evidence.routes, evidence.request), ignored_route(evidence.routes, evidence.request)):
        yield from (one.fault for one in (route.problems if route is not None else ()) if one.certain)
    if evidence.route is not None:  # a login page can hide that
        yield from (one.fault for one in evidence.route.problems if one.fault.cause is FaultCause.NO_RUNNING_TASK)
    yield from filter(None, [_route_conflict(evidence)])
    closed = [
        f"{a} to {b} ({one.result})" for (a, b), one in evidence.backend_connections.items() if one.result != "open"
    ]
    if closed and len(closed) < len(evidence.backend_connections):
        yield evidence.fault(FaultCause.NO_ANSWER, f"Some requests will fail: no connection from {listing(closed, 3)}.")
    if evidence.to_backend is not None:
        faults = (evidence.to_backend.fault, *evidence.to_backend.remarks)
        yield from (
            one for one in faults if one is not None and not one.cause.has(CauseTrait.CLIENT_SIDE) and not closed
        )
