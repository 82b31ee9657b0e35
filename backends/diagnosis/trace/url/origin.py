"""Checks whether an HTTP response really came from the service that publishes the URL's port.

A NAT rule or another program may have taken the request instead. The service must not be blamed in that case.
"""

from __future__ import annotations

import re
from dataclasses import replace

from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.fault import NetworkFault, node_fault
from backends.diagnosis.firewall.decide import Decision, FirewallOutcome, decide
from backends.diagnosis.firewall.owners import DOCKER
from backends.diagnosis.firewall.packet import FirewallPacket, Traversal
from backends.diagnosis.fix import NO_FIX
from backends.diagnosis.trace.url import http
from backends.diagnosis.trace.url.edge import PUBLISHED, Step, failed, passed, unknown
from backends.diagnosis.trace.url.evidence import UrlEvidence
from backends.diagnosis.trace.url.proxy import RESPONSE, ROUTE, is_unrouted
from backends.nodes.probe.web import WebResponse

#: The chains of kube-proxy and of the CNI plugin for host ports.
_KUBERNETES = re.compile(r"\b(KUBE|CNI)-|\bkube-proxy\b")


def bypass_steps(evidence: UrlEvidence, response: WebResponse) -> list[Step]:
    """Returns the steps to report in a URL test if the HTTP response may have come from the wrong server.

    The right server is the service that publishes the URL's port. A NAT rule, for example, may have redirected the
    request elsewhere. Returns an empty list if there is no sign of a wrong server.
    """
    if not evidence.is_unconfirmed:
        return []
    front, is_missed, fault = evidence.front_name, _is_missed(evidence), _redirection(evidence)
    works = http.is_served(response) and not http.has_bad_tls(evidence.url.host, response)
    if fault is not None and is_missed:
        port = unknown(PUBLISHED, fault.message, *fault.evidence) if works else failed(PUBLISHED, fault)
    elif fault is not None:
        port = unknown(PUBLISHED, f"the response may not be from {front}: {fault.message[:-1]}", *fault.evidence[:1])
    elif is_missed:
        hint = "a task that is starting or stopping may have responded, or another program on that port"
        port = unknown(PUBLISHED, f"no running task of {front} got the request; {hint}")
    else:
        return []
    text = f"{evidence.place(evidence.entry)} {http.outcome(evidence.url, response)}"
    return [port, passed(RESPONSE, text, ms=response.ms) if works else unknown(RESPONSE, text)]


def is_bypassed(evidence: UrlEvidence) -> bool:
    return evidence.response is not None and bool(bypass_steps(evidence, evidence.response))


def bypass_remarks(evidence: UrlEvidence) -> list[NetworkFault]:
    """Returns a warning if a NAT rule redirected the request to a different server. Used when the request succeeded."""
    fault = _redirection(evidence) if evidence.is_unconfirmed and _is_missed(evidence) else None
    return [fault] if fault is not None else []


def qualified(evidence: UrlEvidence, response: WebResponse, step: Step) -> Step:
    """Downgrades a "proxy has no route" failure to "unknown" if the response may have come from a different proxy.

    That is the case if the request was not seen arriving at the expected proxy, and a node's NAT rules could not be
    checked. Any other ``step`` is returned unchanged.
    """
    hop, fault = step
    if fault is None or hop.name != ROUTE or not evidence.is_unconfirmed or not is_unrouted(evidence, response):
        return step
    decisions = {id: _decision(evidence, id) for id in evidence.passed_nodes}
    unread = [id for id, one in decisions.items() if one is None or one.outcome is FirewallOutcome.UNKNOWN]
    if not unread:
        return step
    why = f"could not capture traffic at its tasks or read the NAT rules on {evidence.snapshot.node_name(unread[0])}"
    text = f"possible cause: {fault.message} But the response may not be from {evidence.front_name}: {why}"
    advice = [f"if the response is from {evidence.front_name}, run: {fault.fix}"] if fault.fix else []
    return unknown(ROUTE, text, *fault.evidence, *advice)


def _is_missed(evidence: UrlEvidence) -> bool:
    """Returns whether packet captures prove that the HTTP request missed the service that publishes the URL's port.

    This needs a capture in every container of that service.
    """
    assert evidence.front is not None
    watches = (evidence.forwardings.get(one.name) for one in evidence.front.endpoints)
    return all(one is not None and one.missed for one in watches)


def _decision(evidence: UrlEvidence, node_id: str) -> Decision | None:
    """Returns what a node's firewall and NAT rules do with the first packet of the tested HTTP request.

    Returns ``None`` if the node's rules were not read.
    """
    state, client, entry = evidence.node_states.get(node_id), evidence.client, evidence.entry
    if state is None:
        return None
    own = frozenset(text.partition("/")[0] for one in state.interfaces for text in one.addresses)
    packet = FirewallPacket(Traversal.INPUT, "tcp", "", entry, port=evidence.url.port, local_addresses=own)
    if node_id != client.node_id:
        sources = (one for one, id in evidence.nodes.items() if id == client.node_id and (":" in one) == (":" in entry))
        interface = next((one.name for one in state.interfaces if one.has_address(entry)), "")
        packet = replace(packet, source=next(sources, ""), in_interface=interface)
    elif not client.id:
        packet = replace(packet, traversal=Traversal.OUTPUT, source=entry if entry in own else "")
    elif entry not in own:
        packet = replace(packet, traversal=Traversal.FORWARD)
    return decide(state.firewall, packet)


def _redirection(evidence: UrlEvidence) -> NetworkFault | None:
    """Looks for a NAT rule that diverts the tested HTTP request away from the published port.

    Returns a fault that describes the first such rule, or ``None``. Docker's own rules are ignored.
    """
    port = evidence.url.port
    for node_id in evidence.passed_nodes:
        decision = _decision(evidence, node_id)
        if decision is None or decision.rewritten is None or (rule := decision.rewrite) is None or rule.owner == DOCKER:
            continue
        address, new_port = decision.rewritten
        mesh = {one for name, one, _ in evidence.node_states[node_id].held if name == "ingress_sbox"}
        if new_port == port and address in (evidence.entry, *mesh):
            continue
        node, fix, note = evidence.snapshot.node_name(node_id) or "this machine", rule.fix, rule.note
        if _KUBERNETES.search(rule.rule):
            fix = NO_FIX
            note = (
                f"Kubernetes maintains this rule: remove its Service or hostPort for port {port}, or use another port; "
                "k3s has one for its own Traefik, unless it runs with --disable=traefik"
            )
        message = (
            f"A NAT rule on {node} redirects port {port} of {evidence.entry} to port {new_port} of {address}, "
            f"before the request reaches {evidence.front_name}."
        )
        return node_fault(FaultCause.FIREWALL, node, message, *filter(None, (rule.rule, note)), fix=fix)
    return None
