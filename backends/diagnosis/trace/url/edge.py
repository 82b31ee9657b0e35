"""Checks the first steps of a request to a URL: DNS, any external load balancer, the published port, and TLS."""

from __future__ import annotations

import time
from collections.abc import Iterator
from dataclasses import replace

from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.fault import NetworkFault, see
from backends.diagnosis.proxy.checks import stopped
from backends.diagnosis.proxy.model import RouteEffect, workload_of
from backends.diagnosis.proxy.traefik import certificate_resolver, certificate_resolvers
from backends.diagnosis.trace.report import HopResult, TraceHop
from backends.diagnosis.trace.url import http
from backends.diagnosis.trace.url.evidence import UrlEvidence
from backends.diagnosis.trace.url.logged import certificate_errors, last_errors, logged_fault
from backends.model.access.names import is_address
from backends.nodes.probe.web import ServerCertificate, WebResponse
from backends.state.relations import relations
from backends.util.quoting import command_line
from backends.util.wording import duration, listing

Step = tuple[TraceHop, NetworkFault | None]
NAME, OUTSIDE, PUBLISHED, TLS = "name", "outside", "published", "tls"
#: Warn about a certificate that expires within this many seconds, and is in the last third of its lifetime.
_EXPIRES_SOON = 14 * 86400


def passed(name: str, text: str, *details: str, ms: float = 0.0) -> Step:
    return TraceHop(name, HopResult.PASS, text, details, ms), None


def unknown(name: str, text: str, *details: str) -> Step:
    return TraceHop(name, HopResult.UNKNOWN, text, details), None


def failed(name: str, fault: NetworkFault) -> Step:
    return TraceHop(name, HopResult.FAIL, fault.message, fault.evidence), fault


def check_name(evidence: UrlEvidence) -> Step:
    host, lookup = evidence.url.host, evidence.lookup
    places = [f"{one} ({evidence.place(one)})" if one in evidence.nodes else one for one in evidence.addresses]
    outside = ", outside the swarm" if evidence.outside else ""
    if is_address(host):
        return passed(NAME, f"not needed: the URL has the IP address {places[0]}{outside}")
    if lookup is None or (lookup.warning and not places):
        return unknown(NAME, f"the DNS lookup on {evidence.client.name} did not finish")
    if places:
        return passed(NAME, f"{host} → {listing(places)}{outside}", f"from {lookup.by}", ms=lookup.ms)
    if lookup.result == "no such name":
        message = f"{host} does not resolve on {evidence.client.name}."
        return failed(NAME, evidence.fault(FaultCause.NAME_NOT_FOUND, message, "it has no A or AAAA record there"))
    message = f"{evidence.client.name} cannot resolve {host}: {lookup.result}."
    return failed(NAME, evidence.fault(FaultCause.DNS_BROKEN, message, lookup.by and f"DNS server {lookup.by}"))


def check_outside(evidence: UrlEvidence) -> Step:
    """Checks a server outside the swarm, such as a load balancer or CDN, to which the URL's host name resolves."""
    url, response, result = evidence.url, evidence.outside_response, evidence.connected.get(evidence.outside)
    subject = f"{url.host} points at {evidence.outside}, which is not a node of this swarm, and which"
    if is_address(url.host):
        subject = f"{url.host}, which is not a node of this swarm,"
    if result not in (None, "open"):
        message = f"{subject} does not accept connections from {evidence.client.name} on port {url.port}: {result}."
        hint = "it may be an old DNS record, a load balancer that is down, or an address that works only from outside"
        return failed(OUTSIDE, evidence.fault(FaultCause.NO_ANSWER, message, hint))
    if response is None:
        return unknown(OUTSIDE, f"the request to {evidence.outside} could not be sent")
    if response.certificate is not None and (problem := http.certificate_problem(url.host, response.certificate)):
        return failed(OUTSIDE, evidence.fault(FaultCause.CERTIFICATE, f"{subject} has a certificate that {problem}."))
    text = f"{evidence.outside} {http.outcome(url, response)}"
    if response.failed:
        return unknown(OUTSIDE, text)
    if http.is_served(response) and not http.loops(url, response):
        return passed(OUTSIDE, text, ms=response.ms)
    message = f"{subject} {http.outcome(url, response)}."
    return failed(OUTSIDE, evidence.fault(FaultCause.HTTP_ERROR, message, status=response.status))


def check_published(evidence: UrlEvidence) -> Step:
    port, result = evidence.url.port, evidence.connected.get(evidence.entry)
    if result != "open" and evidence.stopped_proxy is not None:
        return failed(PUBLISHED, evidence.stopped_proxy)
    if not evidence.entry:
        return unknown(PUBLISHED, f"no service publishes port {port}, so the swarm was not tested")
    tested = {evidence.place(one): outcome for one, outcome in evidence.connected.items() if one in evidence.nodes}
    details = [f"{name}: {outcome}" for name, outcome in tested.items()] if set(tested.values()) != {"open"} else []
    if result != "open" and (crash := _crash_loop(evidence)):
        return failed(PUBLISHED, crash)
    if (
        result != "open"
        and evidence.front is not None
        and evidence.front.service is not None
        and not evidence.front.endpoints
    ):
        workload = workload_of(evidence.snapshot, evidence.front.service)
        return failed(PUBLISHED, stopped(evidence.snapshot, workload, RouteEffect.IGNORED).fault)
    front, response = evidence.to_front, evidence.response
    # A small request may pass where a large response does not, and docker-proxy accepts connections even if the
    # container's port is closed.
    broken = response is not None and response.failed and not (evidence.dialled and response.failed == "response")
    if front is not None and front.fault is not None and (result != "open" or broken):
        fault, route = front.fault, evidence.unpublished
        if (
            route is not None
            and fault.cause is FaultCause.PORT_NOT_PUBLISHED
            and (port, evidence.url.tls) in route.bindings
        ):
            fix = route.proxy.workload.update("--publish-add", f"{port}:{port}")
            hint = f"{route.proxy.name} has a route for this URL on its port {port}"
            fault = replace(fault, fix=fix, evidence=(*fault.evidence, hint))
        return TraceHop(PUBLISHED, HopResult.FAIL, fault.message, tuple(details)), fault
    if result != "open":
        return unknown(
            PUBLISHED, f"port {port} on {evidence.place(evidence.entry)}: {result or 'not tested'}", *details
        )
    target = f"{evidence.front.name}:{evidence.front_port}" if evidence.front is not None else "a process on the node"
    if evidence.is_direct:
        return passed(PUBLISHED, f"not needed: {target} is reached directly, at {evidence.entry}")
    names = [name for name, outcome in tested.items() if outcome == "open"] or [evidence.entry]
    return passed(PUBLISHED, f"port {port} → {target}, open on {listing(names)}", *details)


def _crash_loop(evidence: UrlEvidence) -> NetworkFault | None:
    """Reports a problem if the service that publishes the URL's port is in a crash loop.

    A crash loop means that at least two tasks failed in the last minute, and that no task has been running for more
    than 10 seconds.
    """
    service = evidence.front.service if evidence.front is not None else None
    tasks = relations(evidence.snapshot).tasks_of(service.id) if service is not None else ()
    now = time.time()
    failures = [task for task in tasks if task.state == "failed" and (task.since or 0.0) > now - 60]
    if len(failures) < 2 or any(task.state == "running" and (task.since or 0.0) < now - 10 for task in tasks):
        return None
    proxy, hint = evidence.proxy, ""
    if proxy is not None and proxy.version[:1] == (3,) and "providers.docker.swarmmode" in (proxy.settings or {}):
        hint = "Traefik 3 does not start with providers.docker.swarmMode: replace it with providers.swarm"
    message = f"The tasks of {evidence.front_name} keep failing: {failures[0].error or 'they exit'}."
    logs = see(command_line("docker service logs", evidence.front_name))
    return evidence.fault(FaultCause.NO_RUNNING_TASK, message, hint, logs)


def check_tls(evidence: UrlEvidence, response: WebResponse) -> Step:
    host, certificate = evidence.url.host, response.certificate
    server = evidence.front_name
    if certificate is None:
        if http.lacks_tls(response):
            message = f"Port {evidence.url.port} leads to {server}, which does not use TLS on that port."
            return failed(TLS, evidence.fault(FaultCause.WRONG_PORT, message, f"TLS handshake: {response.error}"))
        if http.refuses_name(response):
            message = f"{server} has no certificate for {host}, and ends the TLS handshake."
            return failed(
                TLS, evidence.fault(FaultCause.CERTIFICATE, message, response.error, *certificate_errors(evidence, ""))
            )
        if evidence.route is not None and (fault := logged_fault(evidence, evidence.route)):
            return failed(TLS, fault)
        return unknown(TLS, f"{server} {http.outcome(evidence.url, response)}", *last_errors(evidence))
    facts = f"{certificate.subject or listing(certificate.names)}, issued by {certificate.issuer}"
    if problem := http.certificate_problem(host, certificate):
        message = f"The certificate of {server} {problem}."
        return failed(
            TLS, evidence.fault(FaultCause.CERTIFICATE, message, facts, *_certificate_hints(evidence, certificate))
        )
    if response.error.endswith("certificate required"):
        message = f"{server} requires a client certificate for {host}, which a trace does not send."
        return failed(TLS, evidence.fault(FaultCause.CERTIFICATE, message, response.error))
    facts += f", valid until {http.date(certificate.ends)}"
    if not certificate.chain:
        return unknown(TLS, f"{facts}; {evidence.client.name} has no CA certificates to verify it")
    return passed(TLS, facts)


def _certificate_hints(evidence: UrlEvidence, certificate: ServerCertificate) -> Iterator[str]:
    route, service = evidence.route, evidence.front.service if evidence.front is not None else None
    resolver = certificate_resolver(route, evidence.front_port) if route is not None else ""
    known = certificate_resolvers(evidence.proxy) if evidence.proxy is not None else None
    if resolver and known is not None and resolver.lower() not in known:
        yield f"its router names the certificate resolver {resolver}, but the proxy has {listing(known) or 'none'}"
    elif resolver:
        yield f"the certificate resolver {resolver} should obtain it"
    elif route is not None and known and not certificate.covers:
        yield f"the router {route.name} lacks tls.certresolver, so {listing(known)} does not obtain one"
    elif not certificate.covers:
        yield f"give it a certificate for {evidence.url.host}, or have it obtain one with ACME"
    elif service is not None:
        files = [name for name, path in (*service.secrets, *service.configs) if path.endswith((".crt", ".pem", ".cer"))]
        yield f"replace it{f'; {service.name} mounts {listing(sorted(files))}' if files else ''}"
    yield from certificate_errors(evidence, resolver)


def edge_remarks(evidence: UrlEvidence) -> Iterator[NetworkFault]:
    """Yields warnings for a URL that works: its port is closed on some addresses, or its certificate expires soon."""
    closed = [f"{evidence.place(one)} ({result})" for one, result in evidence.connected.items() if result != "open"]
    if closed and evidence.connected.get(evidence.outside or evidence.entry) == "open":
        message = (
            f"Port {evidence.url.port} does not accept connections from {evidence.client.name} on {listing(closed)}."
        )
        yield evidence.fault(FaultCause.NO_ANSWER, message)
    response = evidence.outside_response or evidence.response
    certificate = response.certificate if response is not None else None
    if certificate is not None and 0 < certificate.ends - certificate.now < min(
        _EXPIRES_SOON, (certificate.ends - certificate.starts) / 3
    ):
        message = f"The certificate for {evidence.url.host} expires in {duration(certificate.ends - certificate.now)}."
        yield evidence.fault(FaultCause.CERTIFICATE, message)
