"""The hops of a URL before the proxy's route: the name, an address outside the swarm, the published port and TLS."""

from __future__ import annotations

from collections.abc import Iterator

from backends.access.names import is_address
from backends.faults.fault import FaultCause, FaultLocation, NetworkFault
from backends.probe.web import ServerCertificate, WebResponse
from backends.proxy.checks import stopped
from backends.proxy.model import RouteEffect, workload_of
from backends.state.wording import duration, listing
from backends.trace.report import HopResult, TraceHop
from backends.trace.url import http
from backends.trace.url.evidence import UrlEvidence

Step = tuple[TraceHop, NetworkFault | None]
NAME, OUTSIDE, PUBLISHED, TLS = "name", "outside", "published", "tls"
#: Seconds before its expiry from which a certificate gets a remark, if that is the last third of its life.
_EXPIRES_SOON = 14 * 86400


def passed(name: str, evidence: str, *details: str, ms: float = 0.0) -> Step:
    return TraceHop(name, HopResult.PASS, evidence, details, ms), None


def unknown(name: str, evidence: str, *details: str) -> Step:
    return TraceHop(name, HopResult.UNKNOWN, evidence, details), None


def failed(name: str, fault: NetworkFault) -> Step:
    return TraceHop(name, HopResult.FAIL, fault.message, fault.evidence), fault


def fault_of(found: UrlEvidence, cause: FaultCause, message: str, *evidence: str, fix: str = "") -> NetworkFault:
    where = FaultLocation("", found.client.name, found.url.host)
    return NetworkFault(cause, message, where, fix, "", tuple(filter(None, evidence)))


def check_name(found: UrlEvidence) -> Step:
    host, lookup = found.url.host, found.lookup
    places = [f"{one} ({found.place(one)})" if one in found.nodes else one for one in found.addresses]
    outside = ", outside the swarm" if found.outside else ""
    if is_address(host):
        return passed(NAME, f"not needed: {places[0]}{outside}")
    if lookup is None or (lookup.warning and not places):
        return unknown(NAME, f"the DNS lookup on {found.client.name} did not finish")
    if places:
        return passed(NAME, f"{host} → {listing(places)}{outside}", f"from {lookup.by}", ms=lookup.ms)
    if lookup.result == "no such name":
        message = f"{host} does not resolve on {found.client.name}."
        return failed(NAME, fault_of(found, FaultCause.NAME_NOT_FOUND, message, "it has no A or AAAA record there"))
    message = f"{found.client.name} cannot resolve {host}: {lookup.result}."
    return failed(NAME, fault_of(found, FaultCause.DNS_BROKEN, message, lookup.by and f"DNS server {lookup.by}"))


def check_outside(found: UrlEvidence) -> Step:
    """Checks the address that the name points at, such as a load balancer or CDN."""
    url, response, result = found.url, found.outside_response, found.connected.get(found.outside)
    subject = f"{url.host} points at {found.outside}, which is not a node of this swarm, and which"
    if is_address(url.host):
        subject = f"{url.host}, which is not a node of this swarm,"
    if result not in (None, "open"):
        message = f"{subject} does not accept connections from {found.client.name} on port {url.port}: {result}."
        hint = "it may be an old DNS record, a load balancer that is down, or an address that works only from outside"
        return failed(OUTSIDE, fault_of(found, FaultCause.NO_ANSWER, message, hint))
    if response is None:
        return unknown(OUTSIDE, f"the request to {found.outside} could not be sent")
    if response.certificate is not None and (problem := http.certificate_problem(url.host, response.certificate)):
        return failed(OUTSIDE, fault_of(found, FaultCause.CERTIFICATE, f"{subject} has a certificate that {problem}."))
    text = f"{found.outside} {http.outcome(url, response)}"
    if response.failed:
        return unknown(OUTSIDE, text)
    if http.is_served(response) and not http.loops(url, response):
        return passed(OUTSIDE, text, ms=response.ms)
    return failed(OUTSIDE, fault_of(found, FaultCause.HTTP_ERROR, f"{subject} {http.outcome(url, response)}."))


def check_published(found: UrlEvidence) -> Step:
    port, result = found.url.port, found.connected.get(found.entry)
    if not found.entry:
        return unknown(PUBLISHED, f"no service publishes port {port}, so the swarm was not tested")
    tested = {found.place(one): outcome for one, outcome in found.connected.items() if one in found.nodes}
    details = [f"{name}: {outcome}" for name, outcome in tested.items()] if set(tested.values()) != {"open"} else []
    if result != "open" and found.front is not None and found.front.service is not None and not found.front.endpoints:
        workload = workload_of(found.snapshot, found.front.service)
        return failed(PUBLISHED, stopped(found.snapshot, workload, RouteEffect.IGNORED).fault)
    front, response = found.to_front, found.response
    # A small request may pass where a large response does not, and docker-proxy accepts for a port that is closed.
    broken = response is not None and response.failed and not (found.dialled and response.failed == "response")
    if front is not None and front.fault is not None and (result != "open" or broken):
        return TraceHop(PUBLISHED, HopResult.FAIL, front.fault.message, tuple(details)), front.fault
    if result != "open":
        return unknown(PUBLISHED, f"port {port} on {found.place(found.entry)}: {result or 'not tested'}", *details)
    target = f"{found.front.name}:{found.front_port}" if found.front is not None else "a process on the node"
    names = [name for name, outcome in tested.items() if outcome == "open"] or [found.entry]
    return passed(PUBLISHED, f"port {port} → {target}, open on {listing(names)}", *details)


def check_tls(found: UrlEvidence, response: WebResponse) -> Step:
    host, certificate = found.url.host, response.certificate
    server = found.front.name if found.front is not None else found.place(found.entry)
    if certificate is None:
        if response.error in ("wrong version number", "record layer failure", "packet length too long"):
            message = f"Port {found.url.port} leads to {server}, which does not use TLS on that port."
            return failed(TLS, fault_of(found, FaultCause.WRONG_PORT, message, f"TLS handshake: {response.error}"))
        if refuses_name(response):
            message = f"{server} has no certificate for {host}, and ends the TLS handshake."
            return failed(TLS, fault_of(found, FaultCause.CERTIFICATE, message, response.error, *found.log[-1:]))
        return unknown(TLS, f"{server} {http.outcome(found.url, response)}")
    facts = f"{certificate.subject or listing(certificate.names)}, issued by {certificate.issuer}"
    if problem := http.certificate_problem(host, certificate):
        message = f"The certificate of {server} {problem}."
        return failed(
            TLS, fault_of(found, FaultCause.CERTIFICATE, message, facts, *_certificate_hints(found, certificate))
        )
    facts += f", valid until {http.date(certificate.ends)}"
    if not certificate.chain:
        return unknown(TLS, f"{facts}; {found.client.name} has no CA certificates to verify it")
    return passed(TLS, facts)


def refuses_name(response: WebResponse) -> bool:
    """Returns whether the server ended the handshake as Caddy, Traefik and nginx do for a name without certificate."""
    return response.failed == "tls" and response.error.endswith(("internal error", "unrecognized name"))


def _certificate_hints(found: UrlEvidence, certificate: ServerCertificate) -> Iterator[str]:
    route, service = found.route, found.front.service if found.front is not None else None
    if route is not None and (resolver := route.options.get("tls.certresolver")):
        yield f"the certificate resolver {resolver} should obtain it"
        yield from [line for line in found.log if "acme" in line.lower() or "resolver" in line][-1:]
    elif not certificate.covers:
        yield f"give it a certificate for {found.url.host}, or have it obtain one with ACME"
    elif service is not None:
        files = [name for name, path in (*service.secrets, *service.configs) if path.endswith((".crt", ".pem", ".cer"))]
        yield f"replace it{f'; {service.name} mounts {listing(sorted(files))}' if files else ''}"


def edge_remarks(found: UrlEvidence) -> Iterator[NetworkFault]:
    """Yields the problems before the proxy that do not stop this request."""
    closed = [f"{found.place(one)} ({result})" for one, result in found.connected.items() if result != "open"]
    if closed and found.connected.get(found.outside or found.entry) == "open":
        message = f"Port {found.url.port} does not accept connections from {found.client.name} on {listing(closed)}."
        yield fault_of(found, FaultCause.NO_ANSWER, message)
    response = found.outside_response or found.response
    one = response.certificate if response is not None else None
    if one is not None and 0 < one.ends - one.now < min(_EXPIRES_SOON, (one.ends - one.starts) / 3):
        message = f"The certificate for {found.url.host} expires in {duration(one.ends - one.now)}."
        yield fault_of(found, FaultCause.CERTIFICATE, message)
