"""A cause is named only if the response agrees with it."""

from __future__ import annotations

from typing import Any

import pytest

from backends.diagnosis.proxy.routes import routes_of
from backends.diagnosis.proxy.settings import proxies
from backends.diagnosis.trace.ends import TraceEnd, TraceEndpoint, end_of
from backends.diagnosis.trace.report import TraceReport
from backends.diagnosis.trace.url import TracedUrl
from backends.diagnosis.trace.url.evaluate import report
from backends.diagnosis.trace.url.evidence import UrlEvidence
from backends.model import Network, Service, Snapshot
from backends.nodes.probe.responses import LookupResult, NetInterface, NodeNetState, Rules
from backends.nodes.probe.web import Forwarding, WebResponse
from tests.unit.backends.diagnosis.proxy.test_routes import LABELS, PROXY, ROUTER, service

NODE, BALANCER = "192.0.2.1", "192.0.2.99"
HEALTHY, APART = service("web", labels=LABELS), service("web", "back", labels=LABELS)
MISPLACED = service("web", container_labels=LABELS)
OK, BAD_GATEWAY, NO_ROUTER = (
    WebResponse(status=200),
    WebResponse(status=502),
    WebResponse(status=404, go_not_found=True),
)


def traced(web: Service, response: WebResponse, **fields: Any) -> TraceReport:
    networks = {name: Network(id=name, name=name, driver="overlay", scope="swarm") for name in ("public", "back")}
    snapshot = Snapshot(services={"proxy": PROXY, "web": web}, networks=networks)
    (proxy,), task = proxies(snapshot, {}), TraceEndpoint("proxy.1", "n", "c")
    values = {
        "lookup": LookupResult(name="a.test", result="ok"),
        "addresses": (NODE,),
        "nodes": {NODE: "n"},
        "connected": {NODE: "open", BALANCER: "open"},
        "entry": NODE,
        "response": response,
        "front": TraceEnd("proxy", endpoints=(task,), networks=(networks["public"],)),
        "front_port": 80,
        "proxy": proxy,
        "routes": routes_of(snapshot, [proxy], {}),
        "forwardings": {task.name: Forwarding(received=True)},
        "backend": end_of(snapshot, web.key) if web.labels else None,
    }
    return report(UrlEvidence(snapshot, TracedUrl("http", "a.test", 80), TraceEndpoint("node", "n"), **values | fields))


def outcome(result: TraceReport) -> str:
    return result.fault.cause.value if result.fault is not None else result.verdict.value


@pytest.mark.parametrize(
    ("web", "response", "expected"),
    [
        (APART, BAD_GATEWAY, "proxy-network"),
        (APART, NO_ROUTER, "unknown"),
        (MISPLACED, NO_ROUTER, "misplaced-labels"),
        (MISPLACED, BAD_GATEWAY, "unknown"),
        (HEALTHY, BAD_GATEWAY, "unknown"),
        (HEALTHY, NO_ROUTER, "unknown"),
        (HEALTHY, WebResponse(failed="response", error="timed out"), "unknown"),
        (HEALTHY, WebResponse(status=200, failed="body", error="timed out"), "unknown"),
        (HEALTHY, WebResponse(status=401), "reached"),
        (HEALTHY, WebResponse(status=301, location="https://a.test/"), "reached"),
        (HEALTHY, WebResponse(status=301, location="/"), "http-error"),
    ],
)
def test_labels_and_response(web: Service, response: WebResponse, expected: str) -> None:
    assert outcome(traced(web, response)) == expected


def test_url_that_works_is_reached_with_a_remark() -> None:
    result = traced(APART, OK)
    assert (outcome(result), [one.cause.value for one in result.remarks]) == ("reached", ["proxy-network"])


def test_404_of_a_backend_in_go_is_not_a_missing_router() -> None:
    seen = {"proxy.1": Forwarding(address="10.0.1.5", port=80, status=404)}
    assert outcome(traced(HEALTHY, NO_ROUTER, forwardings=seen)) == "http-error"


@pytest.mark.parametrize(
    ("web", "inside", "outside", "expected"),
    [
        (MISPLACED, NO_ROUTER, OK, "reached"),
        (MISPLACED, NO_ROUTER, NO_ROUTER, "misplaced-labels"),
        (HEALTHY, OK, BAD_GATEWAY, "http-error"),
    ],
)
def test_name_that_points_outside(web: Service, inside: WebResponse, outside: WebResponse, expected: str) -> None:
    assert outcome(traced(web, inside, addresses=(BALANCER,), outside=BALANCER, outside_response=outside)) == expected


def test_name_that_does_not_resolve_is_never_reached() -> None:
    missing = {"addresses": (), "lookup": LookupResult(name="a.test", result="no such name")}
    assert outcome(traced(HEALTHY, OK, **missing)) == "name-not-found"
    assert outcome(traced(APART, BAD_GATEWAY, **missing)) == "proxy-network"


@pytest.mark.parametrize(("rule", "hinted"), [("HostRegexp(`{host:.+}`)", False), ("Host(`a.test`,`b.test`)", True)])
def test_broken_router_is_not_the_cause_if_a_valid_one_served_the_request(rule: str, hinted: bool) -> None:
    web = service("web", labels=LABELS | {"traefik.http.routers.old.rule": rule})
    seen = {"proxy.1": Forwarding(address="10.0.1.5", port=80, status=404)}
    fault = traced(web, WebResponse(status=404), forwardings=seen).fault
    assert fault is not None
    assert (fault.cause.value, str(fault.fix), "route old" in fault.evidence[0]) == ("http-error", "", hinted)


def test_rule_that_cannot_be_evaluated_is_not_a_match() -> None:
    result = traced(service("web", labels=LABELS | {f"{ROUTER}.rule": "PathRegexp(`^/(a+)+$`)"}), NO_ROUTER)
    (hop,) = [one for one in result.first.hops if one.name == "route"]
    assert (outcome(result), "could not be evaluated" in hop.evidence) == ("unknown", True)


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ('ERR error="field not found, node: x" container=web-k3j2 providerName=swarm', "invalid-labels"),
        ("ERR field not found, node: x container=web-k3j2 providerName=swarm", "invalid-labels"),
        ('level=error msg="field not found, node: x" container=web-k3j2', "invalid-labels"),
        ('{"level":"error","container":"web-k3j2","error":"field not found, node: x"}', "invalid-labels"),
        ('ERR error="field not found, node: x" container=web-api-k3j2', "unknown"),
    ],
)
def test_logged_error_about_the_service_explains_a_missing_router(line: str, expected: str) -> None:
    assert outcome(traced(HEALTHY, NO_ROUTER, log=(line,))) == expected
    assert outcome(traced(HEALTHY, OK, log=(line,))) == "reached"


def test_errors_about_other_routers_are_not_quoted() -> None:
    own, foreign = (f'ERR error="x" routerName={name}@swarm' for name in ("web", "api"))
    assert traced(HEALTHY, BAD_GATEWAY, log=(own, foreign)).first.hops[-1].details == (own,)


def nat(target: str) -> dict[str, NodeNetState]:
    rule = f"-A OUTPUT -p tcp -m tcp --dport 80 -j DNAT --to-destination {target}\n" if target else ""
    state = NodeNetState(
        interfaces=(NetInterface(name="eth0", addresses=(f"{NODE}/24",)),),
        firewall=Rules(iptables={"iptables": f"*nat\n:OUTPUT ACCEPT [0:0]\n{rule}COMMIT\n"}),
        held=(("ingress_sbox", "172.18.0.2", 1),),
    )
    return {"n": state}


@pytest.mark.parametrize(
    ("seen", "states", "expected"),
    [
        (Forwarding(missed=True), nat("10.42.0.5:8000"), "firewall"),
        (Forwarding(missed=True), nat("172.18.0.2:80"), "unknown"),
        (Forwarding(missed=True), {}, "unknown"),
        (Forwarding(received=True), nat("10.42.0.5:8000"), "misplaced-labels"),
        (None, nat("10.42.0.5:8000"), "unknown"),
        (None, nat(""), "misplaced-labels"),
        (None, {}, "unknown"),
    ],
)
def test_labels_are_blamed_only_for_a_response_of_their_proxy(
    seen: Forwarding | None, states: dict[str, NodeNetState], expected: str
) -> None:
    forwardings = {"proxy.1": seen} if seen is not None else {}
    assert outcome(traced(MISPLACED, NO_ROUTER, forwardings=forwardings, node_states=states)) == expected


def test_404_that_proxy_or_backend_may_have_sent_has_no_cause() -> None:
    assert outcome(traced(HEALTHY, NO_ROUTER, forwardings={}, node_states=nat(""))) == "unknown"
