"""The hops of a URL from the proxy's route to the backend's response.

A problem in the labels is a cause only if the response and the proxy's connections agree with it.
"""

from __future__ import annotations

import re
import time
from collections.abc import Collection, Iterator
from dataclasses import replace
from ipaddress import ip_address

from backends.change.network.subnets import read
from backends.faults.fault import FaultCause, NetworkFault
from backends.probe.web import WebResponse
from backends.proxy.matching import chosen_route, ignored_route, knows_host, no_route
from backends.proxy.model import TRAEFIK, ProxyRoute, ReverseProxy, RouteEffect
from backends.proxy.traefik import normalized, refresh_seconds
from backends.quoting import command_line
from backends.state.relations import relations
from backends.state.wording import listing, plural
from backends.trace.path import VIRTUAL
from backends.trace.report import PORT, HopResult
from backends.trace.url import http
from backends.trace.url.edge import Step, failed, fault_of, passed, refuses_name, unknown
from backends.trace.url.evidence import UrlEvidence, address_user

ROUTE, NETWORK, BACKEND_PORT, BACKEND, RESPONSE = "route", "proxy network", "backend port", "backend", "response"
#: Hops of the trace from the proxy to the backend that the hops here replace, or that a proxy does not take.
_REPLACED = frozenset({"network", "name", "client", PORT})
#: Causes that cannot affect a proxy that connects to an address.
_CLIENT_CAUSES = frozenset(
    {
        FaultCause.NAME_NOT_FOUND,
        FaultCause.DNS_BROKEN,
        FaultCause.RESOLV_CONF,
        FaultCause.FOREIGN_NAME,
        FaultCause.AMBIGUOUS_NAME,
        FaultCause.CACHED_ADDRESS,
        FaultCause.OTHER_NETWORK_ADDRESS,
        FaultCause.HTTP_PROXY,
        FaultCause.IDLE_TIMEOUT,
    }
)
_LOGGED_ERROR = r'(?:error|msg)(?:=|":)"((?:[^"\\]|\\.)*)"'
_REWRITES = re.compile(r"traefik\.http\.middlewares\.([^.]+)\.(?:addprefix|stripprefix|replacepath).*")
_HEALTH_CHECK = re.compile(r"traefik\.http\.services\.([^.]+)\.loadbalancer\.healthcheck\.path")
_SOCKET = "/var/run/docker.sock"


def proxy_steps(found: UrlEvidence, response: WebResponse) -> Iterator[Step]:
    if found.proxy is None and found.dialled is None and found.to_front is not None and found.to_front.fault is None:
        yield from ((hop, None) for hop in found.to_front.first.hops if hop.name not in (*_REPLACED, "published"))
    route = found.route
    is_visible = found.watched and (route is None or route.scheme == "http")
    if found.proxy is not None and is_visible and not found.forwarding.address and http.redirect(found.url, response):
        yield passed(ROUTE, f"{found.proxy.name} redirects the request itself")
        yield _check_response(found, response)
        return
    if found.proxy is not None or found.dialled is not None:
        yield _check_route(found, response)
    if found.backend is not None and not is_unrouted(found, response):
        yield _check_network(found, response)
        yield _check_port(found, response)
        yield from _path(found, response)
        yield _check_backend(found, response)
    yield _check_response(found, response)


def is_unrouted(found: UrlEvidence, response: WebResponse) -> bool:
    """Returns whether the response is the proxy's own for a request without a route."""
    if found.proxy is None or found.forwarding.address:
        return False
    route = found.route
    if found.proxy.kind != TRAEFIK:
        is_empty = (response.status, response.received) == (200, 0) and found.watched
        return route is None and (is_empty or refuses_name(response))
    if response.status != 404 or not response.go_not_found:
        return False
    direct = found.backend_response
    # A backend in Go sends the same text.
    return route is None or (found.watched and route.scheme == "http") or (direct is not None and direct.status != 404)


def _is_gateway_error(found: UrlEvidence, response: WebResponse) -> bool:
    """Returns whether the proxy got no response from the backend."""
    return not found.forwarding.status and (response.status in (500, 502, 503, 504) or response.failed == "response")


def _front(found: UrlEvidence) -> str:
    return found.front.name if found.front is not None else found.place(found.entry)


def _check_route(found: UrlEvidence, response: WebResponse) -> Step:
    proxy, route, dialled = found.proxy, found.route, found.dialled
    if proxy is not None and is_unrouted(found, response):
        if route is None:
            return failed(ROUTE, no_route(proxy, found.routes, found.request))
        invalid = (one.fault for one in route.problems if one.fault.cause is FaultCause.PORT_LABEL and not route.port)
        if fault := _provider_fault(found, proxy):
            return failed(ROUTE, fault)
        is_meant = route.matches(found.request) or knows_host([route], found.url.host)
        if is_meant and (fault := next(invalid, None) or _logged_fault(found, route)):
            return failed(ROUTE, fault)
        if route.matches(found.request) is None:
            return unknown(ROUTE, _not_evaluated(route), *found.log[-2:])
        why = _stale(found) or ("its static configuration could not be read" if proxy.settings is None else "")
        text = f"the labels of {route.owner.name} match, but {proxy.name} does not have the router {route.name}"
        return unknown(ROUTE, f"{text}; {why}" if why else text, *found.log[-2:])
    if route is not None and (dialled is not None or route.matches(found.request)):
        target = f"{route.backend.name}:{route.port or found.backend_port}" if route.backend else route.upstream
        target = target or listing(route.middlewares) or route.owner.name
        via = [f"middlewares: {listing(route.middlewares)}"] if route.middlewares else []
        return passed(ROUTE, f"{route.name}: {route.rule_text} → {target}", *via)
    if route is not None:
        return unknown(ROUTE, _not_evaluated(route))
    if dialled is None:
        return unknown(ROUTE, f"no label of a service is known to match; {_front(found)} may have other routes")
    text = f"{found.backend.name if found.backend is not None else dialled.host}:{dialled.port}"
    if found.backend is None and dialled.result != "open" and _is_gateway_error(found, response):
        return _unowned(found, text)
    return passed(
        ROUTE, f"{_front(found)} was seen to {'forward it' if dialled.result == 'open' else 'connect'} to {text}"
    )


def _not_evaluated(route: ProxyRoute) -> str:
    return f"the rule of {route.name} on {route.owner.name} could not be evaluated: {route.rule_text}"


def _ignored_hint(found: UrlEvidence, response: WebResponse) -> str:
    """Mentions a broken route that would outrank the one whose backend has no such page."""
    route = ignored_route(found.routes, found.request) if response.status == 404 else None
    problem = route.having(RouteEffect.IGNORED) if route is not None else None
    if route is None or problem is None or not problem.certain:
        return ""
    return f"the route {route.name} on {route.owner.name} may be meant to serve this URL. {problem.fault.message}"


def _unowned(found: UrlEvidence, target: str) -> Step:
    """Evaluates a failed connection of the proxy to an address that no service or container has."""
    assert found.dialled is not None
    assert found.front is not None
    front, address = found.front, ip_address(found.dialled.host)
    for network in front.networks if found.proxy is None else ():
        if network.is_swarm and any(
            (subnet := read(text)) is not None and address in subnet for text in network.subnets
        ):
            message = f"{front.name} connects to {target}, which no task or service on {network.name} has."
            fix = command_line("docker service update --force", front.name) if front.service is not None else ""
            hint = "proxies such as nginx resolve a name only when they start"
            return failed(ROUTE, fault_of(found, FaultCause.CACHED_ADDRESS, message, hint, fix=fix))
    if found.dialled.result != "refused":
        return unknown(ROUTE, f"{front.name} connects to {target}, which does not respond", *found.log[-2:])
    hint = "in a container, that address is the container itself" if address.is_loopback else ""
    message = f"{front.name} connects to {target}, which refuses the connection."
    return failed(ROUTE, fault_of(found, FaultCause.NOT_LISTENING, message, hint))


def _provider_fault(found: UrlEvidence, proxy: ReverseProxy) -> NetworkFault | None:
    """Returns a fault if Traefik's log says that it cannot read the swarm."""
    errors = [one for one in found.log if "Provider error" in one or "Provider connection error" in one]
    if not errors:
        return None
    fix, why, line = "", "", errors[-1]
    service = found.snapshot.services.get(proxy.workload.key.id)
    if "not a swarm manager" in line:
        workers = [
            one for one in (service.constraints if service else ()) if one.replace(" ", "").startswith("node.role")
        ]
        removed = [word for one in workers for word in ("--constraint-rm", one)]
        fix, why = proxy.workload.update(*removed, "--constraint-add", "node.role==manager"), ": it runs on a worker"
    elif "client version" in line:
        why = ": it is too old for this engine's API, and needs an upgrade"
    elif (
        _SOCKET in line
        and service is not None
        and not any(one.target.endswith("docker.sock") for one in service.mounts)
    ):
        mount = f"type=bind,source={_SOCKET},target={_SOCKET},readonly"
        fix, why = proxy.workload.update("--mount-add", mount), ": Docker's socket is not mounted"
    if not why and _stale(found):
        return None  # the error may be over
    return fault_of(found, FaultCause.NO_ROUTER, f"{proxy.name} cannot read the swarm's services{why}.", line, fix=fix)


def _logged_fault(found: UrlEvidence, route: ProxyRoute) -> NetworkFault | None:
    """Returns the error that Traefik logged about a router or its service, unless it may have been corrected since."""
    owner = route.owner.name
    router = re.compile(rf"routerName\W{{1,3}}([\w-]+-)?{re.escape(route.name)}@")
    # Traefik appends the ID of the task or container to the name.
    container = re.compile(rf"\bcontainer\W{{1,3}}({re.escape(owner)}|{normalized(owner)})-[a-z0-9]+(?![\w-])")
    for line in reversed([one for one in found.log if router.search(one) or container.search(one)]):
        match = re.search(_LOGGED_ERROR, line)
        match = match or re.search(r"\bERR (.+?) \w+=", line)
        error = match[1].replace('\\"', "") if match else ""
        if error and container.search(line):
            message = f"{route.proxy.name} rejects the labels of {owner}: {error}."
            return fault_of(found, FaultCause.INVALID_LABELS, message, line)
        is_current = any(name in error.split() for name in (*route.middlewares, route.upstream))
        if error and "certificate" not in error.lower() and (is_current or not _stale(found)):
            message = f"{route.proxy.name} rejects the router {route.name} on {owner}: {error}."
            return fault_of(found, FaultCause.INVALID_LABELS, message, line)
    return None


def _stale(found: UrlEvidence) -> str:
    """Says that Traefik may not have seen the last change of the route's service; empty if it should have."""
    route, proxy = found.route, found.proxy
    service = found.snapshot.services.get(route.owner.key.id) if route is not None else None
    if service is None or proxy is None or proxy.kind != TRAEFIK:
        return ""
    tasks = (one.since or 0.0 for one in found.snapshot.tasks.values() if one.service_id == service.id)
    age, interval = time.time() - max((service.updated or 0.0, *tasks)), refresh_seconds(proxy)
    if age > interval + 5:
        return ""
    return f"{service.name} changed {max(age, 0):.0f} s ago and Traefik polls every {interval} s, so trace again"


def _sender_results(found: UrlEvidence) -> set[str]:
    """Returns the results of the test connections from the proxy's container to the tasks that it may have used."""
    name = found.sender.name if found.sender is not None else ""
    results = {one.host: one.result for (source, _), one in found.backend_connections.items() if source == name}
    dialled = found.dialled.host if found.dialled is not None else ""
    return {results[dialled]} if dialled in results else set(results.values())


def _check_network(found: UrlEvidence, response: WebResponse) -> Step:
    assert found.backend is not None
    assert found.front is not None
    route, dialled = found.route, found.dialled
    owner = address_user(found.snapshot, dialled.host, found.sender) if dialled is not None else None
    shared = [one for one in found.backend.networks if one in found.front.networks]
    used = owner.network if owner is not None else None
    if used is not None and dialled is not None and (used in shared or dialled.result == "open"):
        return passed(NETWORK, f"{found.front.name} connects on {used.name}, to {dialled.host}")
    seen = (f"it connected to {dialled.host}, on {used.name}",) if used is not None and dialled is not None else ()
    is_stuck = _is_gateway_error(found, response) and not found.forwarding.address
    for one in route.problems if route is not None and is_stuck else ():
        if one.fault.cause is FaultCause.PROXY_NETWORK and (one.effect is RouteEffect.UNREACHABLE or seen):
            fault = replace(one.fault, evidence=(*seen, *one.fault.evidence))
            return failed(NETWORK, fault)
    if seen or not shared or (route is not None and any(one not in shared for one in route.networks)):
        return unknown(
            NETWORK, "; ".join((*seen, f"they share {listing([one.name for one in shared]) or 'no network'}"))
        )
    return passed(NETWORK, f"both are on {listing([one.name for one in shared])}")


def _check_port(found: UrlEvidence, response: WebResponse) -> Step:
    assert found.backend is not None
    route, results = found.route, _sender_results(found)
    for one in route.problems if route is not None and _is_gateway_error(found, response) else ():
        cause = one.fault.cause
        if cause is FaultCause.NO_RUNNING_TASK or (
            cause is FaultCause.PORT_LABEL and (results == {"refused"} or not found.backend_port)
        ):
            return failed(BACKEND_PORT, one.fault)
    tasks = {task for _, task in found.backend_connections}
    closed = {task for (_, task), one in found.backend_connections.items() if one.result != "open"}
    if results == {"open"} or found.forwarding.address:
        count = f" on {len(tasks - closed)} of {plural(len(tasks), 'task')}" if tasks else ""
        return passed(BACKEND_PORT, f"port {found.backend_port} is open{count}")
    return unknown(BACKEND_PORT, f"port {found.backend_port}: {listing(sorted(results)) or 'not tested'}")


def _path(found: UrlEvidence, response: WebResponse) -> Iterator[Step]:
    """Yields the hops from the proxy to the backend. Their fault counts only if it explains the response."""
    if found.to_backend is None:
        return
    fault, dialled = found.to_backend.fault, found.dialled
    no_connection = dialled.result != "open" if dialled is not None else "open" not in _sender_results(found)
    stalled = response.failed in ("response", "body") or response.status == 504
    explains = stalled or (no_connection and _is_gateway_error(found, response))
    if fault is not None and (not explains or (fault.cause in _CLIENT_CAUSES and dialled is not None)):
        fault = None
    route = found.route
    for hop in found.to_backend.first.hops:
        if hop.name == VIRTUAL and route is not None and not route.virtual_ip:
            fault = None if hop.result is HopResult.FAIL else fault
        elif hop.result is HopResult.FAIL and fault is not None:
            yield hop, fault
            fault = None
        elif hop.result is not HopResult.FAIL and hop.name not in _REPLACED:
            yield hop, None
    if fault is not None:
        yield failed(BACKEND_PORT, fault)


def _check_backend(found: UrlEvidence, response: WebResponse) -> Step:
    assert found.backend is not None
    name, route, direct = found.backend.name, found.route, found.backend_response
    if status := found.forwarding.status:
        text = f"{name} responds with {http.status_text(status)}"
        if status != response.status or status < 400 or status == 401:
            return passed(BACKEND, text)
        message = f"{text} itself. The route and the network work."
        if status == 404 and (rewrite := _label(found, _REWRITES, route.middlewares if route is not None else ())):
            message = f"{text}, to a path that a middleware of the route has changed: {rewrite}."
        hint = f"see {command_line('docker service logs' if found.backend.service else 'docker logs', name)}"
        return failed(BACKEND, fault_of(found, FaultCause.HTTP_ERROR, message, _ignored_hint(found, response), hint))
    if direct is None:
        why = (
            "it got the request; no response was seen"
            if found.forwarding.address
            else "no request was seen to reach it"
        )
        return unknown(BACKEND, f"{name}: {why}")
    text = f"{name}, asked directly, {http.outcome(found.url, direct)}"
    is_plain = direct.failed == "tls" and direct.error != "timed out" and "alert" not in direct.error
    if is_plain and route is not None and route.backend is not None and _is_gateway_error(found, response):
        label, message = (
            route.port_label[0],
            f"{_front(found)} connects to {name} with TLS, but {name} does not use TLS.",
        )
        fix = route.backend.relabel({label.removesuffix("port") + "scheme": "http"}) if label.endswith(".port") else ""
        return failed(BACKEND, fault_of(found, FaultCause.PORT_LABEL, message, text, fix=fix))
    if direct.status >= 400 and direct.status == response.status != 401:
        hint = _ignored_hint(found, response)
        return failed(BACKEND, fault_of(found, FaultCause.HTTP_ERROR, f"{text}, as the proxy does.", hint))
    if (
        direct.failed == "response"
        and direct.error != "timed out"
        and response.status == 502
        and found.forwarding.address
    ):
        message = f"{name} accepts connections on port {found.backend_port}, but sends no HTTP response."
        return failed(BACKEND, fault_of(found, FaultCause.HTTP_ERROR, message, direct.error))
    return unknown(BACKEND, text) if direct.failed else passed(BACKEND, text, ms=direct.ms)


def _check_response(found: UrlEvidence, response: WebResponse) -> Step:
    text = f"{_front(found)} {http.outcome(found.url, response)}"
    if http.loops(found.url, response):
        hint = "a server that redirects to HTTPS must honour X-Forwarded-Proto behind a proxy"
        return failed(RESPONSE, fault_of(found, FaultCause.HTTP_ERROR, f"{text}, so browsers loop.", hint))
    if fault := _dead_redirect(found, response):
        return failed(RESPONSE, fault)
    if is_unrouted(found, response):
        return unknown(RESPONSE, f"{text}, its own response for requests without a route" if response.status else text)
    if http.is_served(response):
        return passed(RESPONSE, text, ms=response.ms)
    if fault := _not_forwarded(found, response):
        return failed(RESPONSE, fault)
    if response.failed or response.status in (502, 503, 504) or (found.proxy and _is_gateway_error(found, response)):
        return unknown(RESPONSE, "; ".join(filter(None, (text, _stale(found)))), *found.log[-2:])
    route = found.route
    hint = (
        f"its route has the middlewares {listing(route.middlewares)}" if route is not None and route.middlewares else ""
    )
    return failed(RESPONSE, fault_of(found, FaultCause.HTTP_ERROR, f"{text}.", hint, _ignored_hint(found, response)))


def _dead_redirect(found: UrlEvidence, response: WebResponse) -> NetworkFault | None:
    """Returns a fault for a redirect to a port of the same nodes that nothing publishes."""
    target = http.redirect(found.url, response)
    if target is None or target.host != found.url.host or target.port == found.url.port or found.outside:
        return None
    published = {one.port for one in relations(found.snapshot).ports if one.protocol == "tcp"}
    is_direct = bool(found.addresses) and all(one in found.nodes for one in found.addresses)
    if not is_direct or found.url.port not in published or target.port in published:
        return None
    message = f"{_front(found)} redirects to {target}, but no service publishes port {target.port}."
    hint = "publish that port and give the proxy an entrypoint for it, or remove the redirect"
    return fault_of(found, FaultCause.PORT_NOT_PUBLISHED, message, hint)


def _label(found: UrlEvidence, pattern: re.Pattern[str], names: Collection[str], service_id: str = "") -> str:
    """Returns ``KEY=VALUE`` for a label of one service, or of any if the pattern's group is one of ``names``."""
    plain = {name.partition("@")[0].lower() for name in names}
    for service in found.snapshot.services.values():
        for key, value in service.labels.items():
            if (match := pattern.fullmatch(key.lower())) and (service.id == service_id or match[1] in plain):
                return f"{key}={value}"
    return ""


def _not_forwarded(found: UrlEvidence, response: WebResponse) -> NetworkFault | None:
    """Explains a request that Traefik did not forward, because of its health check or a failing middleware."""
    route = found.route
    if route is not None and response.status == 503 and found.dialled is None and _sender_results(found) == {"open"}:
        check = _label(found, _HEALTH_CHECK, (), route.owner.key.id)
        message = f"{route.proxy.name} has no healthy server for {route.owner.name}, whose port is open: {check} fails."
        hint = "Traefik's health check needs a 2xx or 3xx response"
        return fault_of(found, FaultCause.HTTP_ERROR, message, hint, *found.log[-1:]) if check else None
    if route is None or response.status != 500 or found.forwarding.address:
        return None
    for line in reversed(found.log):
        name, error = re.search(r"middlewareName\W{1,3}([\w.-]+)", line), re.search(_LOGGED_ERROR, line)
        if name and error and name[1] in (one.partition("@")[0] for one in route.middlewares):
            text = error[1].replace('\\"', "")
            message = f"{route.proxy.name} responds with 500, because its middleware {name[1]} fails: {text}."
            return fault_of(found, FaultCause.HTTP_ERROR, message, line)
    return None


def proxy_remarks(found: UrlEvidence) -> Iterator[NetworkFault]:
    """Yields the problems behind the proxy that may affect other requests for the URL."""
    for route in (chosen_route(found.routes, found.request), ignored_route(found.routes, found.request)):
        yield from (one.fault for one in (route.problems if route is not None else ()) if one.certain)
    closed = [f"{a} to {b} ({one.result})" for (a, b), one in found.backend_connections.items() if one.result != "open"]
    if closed and len(closed) < len(found.backend_connections):
        yield fault_of(
            found, FaultCause.NO_ANSWER, f"Some requests will fail: no connection from {listing(closed, 3)}."
        )
    if found.to_backend is not None:
        faults = (found.to_backend.fault, *found.to_backend.remarks)
        yield from (one for one in faults if one is not None and one.cause not in _CLIENT_CAUSES and not closed)
