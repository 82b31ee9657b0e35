"""Compares the ports to which traffic is sent with those on which the program listens."""

from __future__ import annotations

import re
from dataclasses import replace

from backends.change.service.ports import show_port
from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.fix import NO_FIX, Fix
from backends.diagnosis.trace.listeners import likely_port, refusal
from backends.diagnosis.why.case import Case
from backends.diagnosis.why.causes import ServiceCause as Cause
from backends.diagnosis.why.diagnosis import Explanation
from backends.diagnosis.why.queries import Bindings, ListenersQuery, RoutedPortsQuery
from backends.diagnosis.why.stages.listening import ROUTING_LABEL, bindings, opening, routed, sockets_text
from backends.diagnosis.why.stages.program.configs import places_of
from backends.diagnosis.why.stages.running.result import CheckResult
from backends.state.deploy_tools import Aspect, managed_by
from backends.state.mentions import mentioned
from backends.state.overwriting import tool_advice
from backends.util.wording import duration, listing

#: Seconds in which a program that has not said that it is ready may still open its ports.
_START_UP = 60.0
#: No fix leads outside traffic to these.
_PRIVATE_PORTS = {
    **dict.fromkeys((2345, 5005, 5678, 9229), "a debugger"),
    **dict.fromkeys((3306, 5432, 6379, 9200, 11211, 27017), "a database"),
    2019: "Caddy's admin API",
    2375: "Docker's API",
    9000: "FastCGI",
}


def check(case: Case) -> CheckResult:
    if any(network.network_name == "host" for network in case.task.networks):
        return CheckResult(unknown="Its ports were not checked, because it shares the node's network.")
    if (sockets := bindings(case, case.task)) is None:
        query = ListenersQuery(case.task.node_id, case.task.container_id)
        has_answer = query in case.answers and case.answers.get(query) is None
        return CheckResult(unknown=f"Its sockets cannot be read on {case.node}." * has_answer)
    seen = f"it listens on {sockets_text(sockets) or 'no TCP port'}"
    tcp = {one.target for one in case.service.ports if one.protocol == "tcp"}
    other_protocols = {one.target for one in case.service.ports} - tcp
    wanted = {port: source for port, source in routed(case).items() if port not in other_protocols}
    in_files = _routed_by_tool(case)
    wanted = {port: f"where its proxy sends {place}" for port, place in in_files.items()} | wanted
    refused = {port: cause for port in wanted if (cause := refusal(sockets, port))}
    if not refused:
        return _for_peers(case, sockets, seen)
    port = min(refused, key=lambda port: refused[port] is not FaultCause.LISTENS_ON_LOOPBACK)
    if refused[port] is FaultCause.LISTENS_ON_LOOPBACK:
        return CheckResult(problem=_on_loopback(case, sockets, port, f"port {port} is {wanted[port]}"))
    age = case.now - (case.task.since or 0.0)
    is_ready = sockets or case.logged(r"(?i)\bready to\b|\bready for\b|listening (on|at)|start worker process")
    if age < _START_UP and not is_ready:
        return CheckResult(doubts=(f"nothing listens on port {port} yet, {duration(age)} after its start",))
    if len(refused) < len(wanted):  # the program works, and a port may be published for later use
        return CheckResult(seen, doubts=(f"nothing listens on port {listing([*map(str, refused)])}, {wanted[port]}",))
    problem = _closed(case, sockets, port, wanted[port])
    return CheckResult(problem=_in_tool(problem, case, sockets) if port in in_files else problem)


def _routed_by_tool(case: Case) -> dict[int, str]:
    is_managed = case.in_swarm and managed_by(case.service, case.snapshot) is not None
    return (case.ask(RoutedPortsQuery("", case.service.id)) or {}) if is_managed else {}


def _in_tool(problem: Explanation, case: Case, sockets: Bindings) -> Explanation:
    """No docker command changes the proxy's file."""
    usable = [port for port in sockets if not refusal(sockets, port) and port not in _PRIVATE_PORTS]
    if len(usable) != 1:
        return problem
    advice = tool_advice(case.service, Aspect.DOMAIN_PORT, case.snapshot, f"set the port to {usable[0]}")
    return replace(problem, advice=f"{advice} {problem.advice}".strip())


def _for_peers(case: Case, sockets: Bindings, seen: str) -> CheckResult:
    """Without a route, loopback matters only if others are meant to connect."""
    if not sockets or not all(refusal(sockets, port) for port in sockets):
        return CheckResult(seen)
    for other in case.snapshot.services.values():
        for mention in mentioned(other, case.snapshot):
            if mention.service.id == case.service.id and mention.host.certain:
                port = mention.host.port if mention.host.port in sockets else likely_port(sockets)
                need = f"{other.name} names it in {mention.host.variable}"
                return CheckResult(problem=_on_loopback(case, sockets, port, need))
    return CheckResult(doubts=(f"{seen}, which nothing outside its container can reach",))


def _on_loopback(case: Case, sockets: Bindings, port: int, need: str) -> Explanation:
    message = f"it listens only on {sockets_text({port: sockets[port]})}, which nothing outside its container can reach"
    fix, advice = opening(case, port)
    return Explanation(Cause.ON_LOOPBACK, message, (need,), fix, advice, True)


def _closed(case: Case, sockets: Bindings, port: int, source: str) -> Explanation:
    reachable = [one for one in sockets if not refusal(sockets, one)]
    message = (
        f"nothing listens on port {port}, {source}; the program listens on {sockets_text(sockets) or 'no TCP port'}"
    )
    advice = f"Make it listen on 0.0.0.0:{port}."
    evidence: tuple[str, ...] = ()
    if not reachable and (place := next(places_of(case, "(?:listen|bind|port|socket)"), None)):
        evidence = (f"{place} has {place.value}",) if re.match(r"/|unix:|\d", place.value) else ()
    if len(reachable) == 1 and reachable[0] in _PRIVATE_PORTS:
        advice += f" Port {reachable[0]} is usually that of {_PRIVATE_PORTS[reachable[0]]}, which must not be public."
        return Explanation(Cause.PORT_CLOSED, message, evidence, NO_FIX, advice, True)
    if len(reachable) != 1:
        advice += f" Or send the traffic to one of the ports {listing([*map(str, reachable)])}." * bool(reachable)
        return Explanation(Cause.PORT_CLOSED, message, evidence, NO_FIX, advice, True)
    advice = f"Or make it listen on port {port}."
    return Explanation(Cause.PORT_CLOSED, message, (), _retargeting(case, port, reachable[0]), advice, True)


def _retargeting(case: Case, old: int, new: int) -> Fix:
    flags: list[str] = []
    for published in case.service.ports:
        if (published.target, published.protocol) == (old, "tcp"):
            port = {
                "TargetPort": old,
                "PublishedPort": published.published,
                "Protocol": "tcp",
                "PublishMode": published.mode,
            }
            flags += "--publish-rm", show_port(port), "--publish-add", show_port(port | {"TargetPort": new})
    warning = f"Port {new} can then be reached from outside." * bool(flags)
    for name, value in case.service.labels.items():
        label = f"{name}={value}"
        if (match := ROUTING_LABEL.match(label)) and int(match[1]) == old:
            flags += "--label-add", f"{label[: match.start(1)]}{new}{label[match.end(1) :]}"
    return case.update(*flags).warned(warning) if flags else NO_FIX
