"""Turns the raw results of testing a URL into a report for the user."""

from __future__ import annotations

from dataclasses import dataclass, replace

from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.fault import NetworkFault
from backends.diagnosis.proxy.matching import knows_host
from backends.diagnosis.trace.report import ONLY_NEW, PORT, HopResult, TracedPath, TraceHop, TraceReport, TraceVerdict
from backends.diagnosis.trace.url import edge, http, origin, proxy
from backends.diagnosis.trace.url.edge import Step
from backends.diagnosis.trace.url.evidence import UrlEvidence
from backends.util.wording import listing


@dataclass(frozen=True, slots=True)
class UrlPath(TracedPath):
    """The step-by-step result of an HTTP request.

    ``served`` is true if the request got a successful HTTP response. An open port alone does not count as success.
    """

    served: bool = False

    @property
    def verdict(self) -> TraceVerdict:
        if self.fault is not None:
            return TraceVerdict.BLOCKED
        return TraceVerdict.REACHED if self.served else TraceVerdict.UNKNOWN


def report(evidence: UrlEvidence) -> TraceReport:
    client, url = evidence.client.name, str(evidence.url)
    if denied := next(
        (one for one in evidence.access if one.node_id == evidence.client.node_id and not one.method), None
    ):
        message = f"Cannot request {url} from {client}: {denied.reason}"
        return TraceReport(client, url, message, (UrlPath(client, url, ()),), nodes=evidence.access)
    before = [edge.check_name(evidence), *([edge.check_outside(evidence)] if evidence.outside else [])]
    inside = _inside_steps(evidence)
    outer, inner = next((fault for _, fault in before if fault), None), _root_fault(evidence, inside)
    last = before[-1][0] if evidence.outside else inside[-1][0]
    served = bool(evidence.addresses) and last.result is HopResult.PASS and last.name in (edge.OUTSIDE, proxy.RESPONSE)
    fault = _cause(evidence, outer, inner)
    served = served and fault is None
    remarks: list[NetworkFault] = []
    if served:
        remarks += [*edge.edge_remarks(evidence), *origin.bypass_remarks(evidence)]
        remarks += [*([inner] if inner is not None and _is_ours(evidence) else []), *proxy.proxy_remarks(evidence)]
    hops = _hops(before, inside, inner, served=served)
    target = (
        f"{evidence.backend.name}:{evidence.backend_port}"
        if evidence.backend is not None and evidence.backend_port and not origin.is_bypassed(evidence)
        else url
    )
    return TraceReport(
        client,
        url,
        fault.message if fault is not None else _summary(evidence, hops, served=served),
        (UrlPath(client, target, hops, fault, served=served),),
        ONLY_NEW
        if served
        else "; ".join(filter(None, (_status(evidence, fault), _impact(evidence, fault, outer, inner, inside)))),
        nodes=evidence.access,
        remarks=tuple(dict.fromkeys(remarks)),
    )


def is_explained(evidence: UrlEvidence) -> bool:
    """Returns whether the test results so far show why the HTTP request failed inside the swarm.

    A certificate problem does not count, because the test request ignores certificate errors.
    """
    return any(fault is not None and fault.cause is not FaultCause.CERTIFICATE for _, fault in _inside_steps(evidence))


def _inside_steps(evidence: UrlEvidence) -> list[Step]:
    steps, response = [edge.check_published(evidence)], evidence.response
    if steps[0][0].result is not HopResult.PASS:
        if fault := proxy.closed_port_fault(evidence):
            return [edge.unknown(edge.PUBLISHED, steps[0][0].evidence), edge.failed(proxy.ROUTE, fault)]
        hops = evidence.to_front.first.hops if evidence.to_front is not None else ()
        if evidence.is_direct and evidence.to_front is not None and (fault := steps[0][1]) is evidence.to_front.fault:
            return [
                (hop, fault if hop.result is HopResult.FAIL else None)
                for hop in hops
                if hop.name != edge.NAME or hop.result is HopResult.FAIL
            ]
        first = replace(steps[0][0], name=PORT) if evidence.is_direct else steps[0][0]
        return [(first, steps[0][1]), *((one, None) for one in hops if one.name != first.name)]
    if response is None:
        return [*steps, edge.unknown(proxy.RESPONSE, f"the request could not be sent from {evidence.client.name}")]
    if bypass := origin.bypass_steps(evidence, response):
        return bypass
    if evidence.url.tls:
        steps.append(edge.check_tls(evidence, response))
    if response.failed != "tls" or proxy.is_unrouted(evidence, response):
        steps += (origin.qualified(evidence, response, one) for one in proxy.proxy_steps(evidence, response))
    return steps


def _root_fault(evidence: UrlEvidence, steps: list[Step]) -> NetworkFault | None:
    """Returns the first problem that the HTTP request ran into inside the swarm, such as a closed port.

    A certificate problem is ignored in two cases. Behind an external load balancer, clients never see the certificate.
    If the proxy has no route for the host, the wrong certificate is only a symptom of the missing route.
    """
    faults = {hop.name: fault for hop, fault in reversed(steps) if fault is not None}
    certificate = evidence.response.certificate if evidence.response is not None else None
    # Behind a load balancer or CDN, the client never sees this certificate.
    if evidence.outside or (proxy.ROUTE in faults and not (certificate and certificate.covers)):
        faults.pop(edge.TLS, None)
    return next((fault for hop, fault in steps if fault is not None and hop.name in faults), None)


def _is_ours(evidence: UrlEvidence) -> bool:
    """Returns whether this swarm is supposed to serve the URL's host name.

    That is the case if a reverse proxy has a route for the host. If dnet-tui cannot read the proxy's routes, it is
    enough that the proxy was seen forwarding the request.
    """
    return _has_route(evidence) or (evidence.proxy is None and evidence.dialled is not None)


def _has_route(evidence: UrlEvidence) -> bool:
    return evidence.stopped_proxy is not None or knows_host(evidence.routes, evidence.url.host)


def _cause(evidence: UrlEvidence, outer: NetworkFault | None, inner: NetworkFault | None) -> NetworkFault | None:
    """Chooses which of two problems to report as the reason why a URL fails.

    ``outer`` is a problem with DNS or with an external load balancer. ``inner`` is a problem inside the swarm.
    """
    if not evidence.outside:
        # Users may resolve a name that the client does not.
        return inner if outer is None or (inner is not None and _has_route(evidence)) else outer
    relayed, direct = evidence.outside_response, evidence.response
    if relayed is None or inner is None or http.is_served(relayed) or relayed.failed in ("tls", "certificate"):
        return outer
    same = direct is not None and (relayed.status, relayed.failed) == (direct.status, direct.failed)
    return inner if same or (_is_ours(evidence) and (relayed.status >= 500 or relayed.failed)) else outer


def _hops(before: list[Step], inside: list[Step], inner: NetworkFault | None, *, served: bool) -> tuple[TraceHop, ...]:
    """Returns the result of each step of a URL test, for display.

    ``before`` holds the steps outside the swarm, such as the DNS lookup. ``inside`` holds the steps inside the swarm,
    and ``inner`` is the first problem found there. ``served`` is true if the request succeeded.

    If the request succeeded, failed steps inside the swarm are shown as unknown. Failed steps after the one that found
    ``inner`` are also shown as unknown, except for the HTTP response itself.
    """
    hops, explained = [hop for hop, _ in before], False
    for hop, fault in inside:
        if hop.result is HopResult.FAIL and (served or (explained and hop.name != proxy.RESPONSE)):
            hop = replace(hop, result=HopResult.UNKNOWN)
        elif explained and hop.name == proxy.RESPONSE and hop.result is HopResult.UNKNOWN and not served:
            hop = TraceHop(hop.name, HopResult.FAIL, hop.symptom or hop.evidence)
        explained = explained or (fault is not None and fault is inner and fault.cause is not FaultCause.CERTIFICATE)
        hops.append(hop)
    return tuple(hops)


def _summary(evidence: UrlEvidence, hops: tuple[TraceHop, ...], *, served: bool) -> str:
    response = evidence.outside_response if evidence.outside else evidence.response
    if served and response is not None:
        backend = evidence.backend if evidence.forwarding.address else None
        front = evidence.place(evidence.entry) if origin.is_bypassed(evidence) else evidence.front_name
        by = evidence.outside or (backend.name if backend is not None else front)
        follow = " Redirects are not followed." if http.redirect(evidence.url, response) else ""
        return f"{evidence.url} {http.outcome(evidence.url, response)}, from {by}.{follow}"
    order = (
        edge.NAME,
        edge.OUTSIDE,
        edge.PUBLISHED,
        PORT,
        *([proxy.ROUTE] if response and response.status == 404 else []),
    )
    open_questions = {one.name: one for one in reversed(hops) if one.result is HopResult.UNKNOWN}
    hop = next(
        (open_questions[name] for name in (*order, proxy.RESPONSE, edge.TLS) if name in open_questions), hops[-1]
    )
    if response is not None and response.status >= 400 and hop.name in (proxy.ROUTE, proxy.RESPONSE):
        return f"{evidence.url} fails with status {response.status}, but the cause is unknown: {hop.evidence}."
    return f"Cannot determine whether or why {evidence.url} fails: {hop.evidence}."


def _status(evidence: UrlEvidence, fault: NetworkFault | None) -> str:
    """Returns a note with the HTTP error status that the client received, such as ``the client gets status 502``.

    Returns ``""`` if there is no error status, or if ``fault.message`` already mentions the status.
    """
    response = evidence.outside_response if evidence.outside else evidence.response
    if fault is None or response is None or response.status < 400 or response.status == fault.http_status:
        return ""
    return f"the client gets status {response.status}"


def _impact(
    evidence: UrlEvidence,
    fault: NetworkFault | None,
    outer: NetworkFault | None,
    inner: NetworkFault | None,
    inside: list[Step],
) -> str:
    """Returns a note to show with the main problem of a URL test, ``fault``.

    The note describes a second problem if there is one. Otherwise it says which part of the path still works.

    ``outer`` is the problem found outside the swarm, and ``inner`` is the problem found inside. ``inside`` holds the
    test's steps inside the swarm.
    """
    if fault is None:
        return ""
    later = [
        one for hop, one in inside if one is not None and fault.cause is FaultCause.CERTIFICATE and hop.name != edge.TLS
    ]
    if other := next((one for one in (outer, inner, *later) if one is not None and one is not fault), None):
        return other.message.removesuffix(".")
    if evidence.response is not None and http.is_served(evidence.response) and inside[-1][0].result is HopResult.PASS:
        lead_in = f"on {evidence.place(evidence.entry)}," if fault is outer else "the test request succeeded:"
        return f"{lead_in} {inside[-1][0].evidence}"
    working = [
        evidence.place(one) for one, result in evidence.connected.items() if result == "open" and one in evidence.nodes
    ]
    if working and evidence.connected.get(evidence.entry) != "open":
        return f"port {evidence.url.port} is open on {listing(working)}"
    return evidence.to_backend.impact if evidence.to_backend is not None and fault is evidence.to_backend.fault else ""
