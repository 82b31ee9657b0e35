"""Pure functions that turn the test results of a connection trace into a report."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from dataclasses import replace

from backends.diagnosis.faults.causes import CauseGroup, CauseTrait, FaultCause
from backends.diagnosis.faults.fault import NetworkFault, distinct
from backends.diagnosis.faults.rules import faults
from backends.diagnosis.trace import attachments, client, flows, names, network, outside, path, suspects, target
from backends.diagnosis.trace.ends import TraceEndpoint
from backends.diagnosis.trace.evidence import SMALL, Evidence
from backends.diagnosis.trace.pair import HopOutcome, Pair, failed, pairs_of
from backends.diagnosis.trace.report import ONLY_NEW, HopResult, TracedPath, TraceHop, TraceReport, TraceVerdict
from backends.state.relations import relations
from backends.util.wording import bracketed, listing, plural

#: Checks for the hops to a container, in path order.
_CONTAINER_CHECKS: tuple[Callable[[Pair], HopOutcome], ...] = (
    network.check,
    names.check,
    path.check_virtual_ip,
    target.check_task,
    path.check_node,
    path.check_gossip,
    path.check_vxlan,
    path.check_size,
    target.check_port,
    target.check_listener,
    client.check,
)
#: The hop that tests for a cause which other hops can find too. It never passes beside that cause.
_TESTED_BY = {
    FaultCause.VXLAN_BLOCKED: path.VXLAN,
    FaultCause.ENCRYPTION: path.VXLAN,
    FaultCause.GOSSIP_BLOCKED: path.GOSSIP,
    FaultCause.MTU: path.SIZE,
    FaultCause.NODE_DOWN: path.NODE,
    FaultCause.ENGINE_HUNG: path.NODE,
    FaultCause.NO_RUNNING_TASK: target.TASK,
}
#: Round trip time in milliseconds above which a path is reported as slow.
_SLOW = 100.0


def report(evidence: Evidence) -> TraceReport:
    """Builds the report of a connectivity test from its raw results, ``evidence``.

    Blocked connections are listed first, working ones last.
    """
    checks = outside.checks_for(evidence) or _CONTAINER_CHECKS
    pairs = pairs_of(evidence)
    total = len(pairs)
    if evidence.protocol == "udp" and any(one.fate is not None for one in pairs):
        # Only a few test packets are tracked. For the other UDP paths a timeout proves nothing, so they are left out.
        pairs = [one for one in pairs if one.fate or not one.connection or one.connection.result != "timed out"]
    paths = [_evaluate_path(pair, checks) for pair in pairs] or [_not_running(evidence)]
    causes = Counter(one.fault.cause for one in paths if one.fault is not None)
    for cause in CauseGroup.UNEXPLAINED.causes:
        causes[cause] = 0  # any named cause comes first
    order = {TraceVerdict.BLOCKED: 0, TraceVerdict.UNKNOWN: 1, TraceVerdict.REACHED: 2}
    paths.sort(key=lambda one: (order[one.verdict], -causes[one.fault.cause] if one.fault is not None else 0))
    port = f":{listing([str(port) for port in evidence.ports])}" if evidence.ports else ""
    host = bracketed(evidence.target.name) if port else evidence.target.name
    name = f"{host}{port}{'/udp' if evidence.protocol == 'udp' else ''}"
    nodes = tuple(evidence.view.reported_access())
    draft = TraceReport(evidence.source.name, name, "", tuple(paths), nodes=nodes, losses=_losses(evidence))
    untested = f"{plural(total - len(pairs), 'other UDP path')} not tested" if total > len(pairs) else ""
    impact = "; ".join(filter(None, (_impact(draft, evidence), untested)))
    remarks = distinct(one for traced in paths for one in traced.remarks if one != draft.fault)
    return replace(
        draft,
        message=_summary(draft, evidence),
        impact=impact,
        remarks=tuple(remarks),
    )


def _evaluate_path(pair: Pair, checks: tuple[Callable[[Pair], HopOutcome], ...]) -> TracedPath:
    """Runs each check (DNS, virtual IP, VXLAN, port, ...) for one source and one destination, and picks the root cause.

    The first failed check is normally the cause. Later failures might be side effects, so they are marked as unknown.

    A failed check of the nodes' state or of Swarm's gossip is only a warning in two cases: the connection works anyway,
    or a packet capture has shown a different cause.
    """
    outcomes = [check(pair) for check in checks]
    fate = pair.fate
    is_explained = fate is not None and (fate.certain or fate.delivered)
    cut, lost = path.unreachable_node_fault(pair), pair.lost(fate)
    if cut is not None and lost is not None and cut.fix and cut.fix.node == lost.fix.node:
        # A firewall that stops all traffic between the nodes needs the fix for all of Swarm's ports.
        is_explained = is_explained and (cut.cause, lost.cause) != (FaultCause.FIREWALL, FaultCause.VXLAN_BLOCKED)
    non_blocking = {path.NODE, path.GOSSIP} if pair.works or is_explained else set()
    if fate is not None and fate.certain:
        non_blocking |= {
            hop.name for hop, fault in outcomes if fault is not None and fault.cause is FaultCause.GOSSIP_BLOCKED
        }
    if pair.works:
        non_blocking |= {
            hop.name for hop, fault in outcomes if fault is not None and fault.cause.has(CauseTrait.NON_FATAL)
        }
    root_fault = None if non_blocking else cut
    # A container that has lost its network also fails earlier checks, such as DNS. Report the lost network instead.
    root_fault = root_fault or next((one for _, one in outcomes if one and one == attachments.fault(pair)), None)
    hops, remarks = list[TraceHop](), list(fate.further if fate is not None else ())
    for hop, fault in outcomes:
        if fault is not None and hop.name in non_blocking:
            remarks.append(fault)
            hop = TraceHop(hop.name, HopResult.UNKNOWN, fault.message, ("this problem does not block the connection",))
        elif fault is not None and any(one.result is HopResult.FAIL for one in hops) and fault == root_fault:
            hop = TraceHop(hop.name, HopResult.UNKNOWN, f"{hop.evidence}; caused by the earlier failure")
        elif fault is not None and root_fault not in (None, fault):
            hop = TraceHop(hop.name, HopResult.UNKNOWN, "may be a side effect of another failure", (hop.evidence,))
        elif fault is not None:
            root_fault = fault
        hops.append(hop)
    if root_fault is None:
        remarks += (*flows.stale_entries(pair, of_source=False), *flows.balanced_flows(pair, blocking=False))
    else:
        hops = [_reconciled(hop, root_fault) for hop in hops]
    return TracedPath(pair.a.name, pair.to, tuple(hops), root_fault, tuple(remarks))


def _reconciled(hop: TraceHop, fault: NetworkFault) -> TraceHop:
    if hop.result is not HopResult.PASS or _TESTED_BY.get(fault.cause) != hop.name:
        return hop
    return TraceHop(
        hop.name, HopResult.UNKNOWN, "this test passed, but another one found a fault here", (hop.evidence,)
    )


def _not_running(evidence: Evidence) -> TracedPath:
    """Returns the result of a connectivity trace whose source has no running replica to test from.

    The result says why no replica is running.
    """
    source = TraceEndpoint(evidence.source.name, "")
    pair = Pair(replace(evidence, target=evidence.source), source, None, 0, faults(evidence.view))
    fault = network.without_subnet(pair)
    hop, fault = failed(network.NETWORK, fault) if fault is not None else target.check_task(pair)
    return TracedPath(evidence.source.name, evidence.target.name, (hop,), fault)


def _summary(draft: TraceReport, evidence: Evidence) -> str:
    fault, first = draft.fault, draft.first
    if fault is not None:
        return fault.message
    if draft.verdict is TraceVerdict.REACHED:
        sources = len({one.source for one in draft.paths})
        replicas = "" if sources < 2 else ", from both replicas" if sources == 2 else f", from all {sources} replicas"
        service, address = evidence.source.service, evidence.target.address
        total = max(len(evidence.source.endpoints), (service.replicas or 0) if service is not None else 0)
        if sources < total and not evidence.source.is_replica:
            replicas = f", from {sources} of its {total} replicas"
        at = f" at {address}" if address not in ("", evidence.target.name) else ""
        how = "" if evidence.ports else " by ping"
        return f"{draft.source} reaches {draft.target}{at}{how}{replicas}{caveats(draft)}."
    if symptom := next((hop.symptom for hop in first.hops if hop.symptom), ""):
        return f"Cannot determine whether {draft.source} can use {draft.target}: {symptom}."
    untested = [hop.name for hop in first.hops if hop.result is HopResult.UNKNOWN]
    return f"Cannot determine whether {draft.source} reaches {draft.target}: {listing(untested)} could not be tested."


def caveats(draft: TraceReport) -> str:
    """Returns the end of a sentence on delay and packet loss that did not make the trace fail."""
    slow = max((hop.ms for one in draft.paths for hop in one.hops if hop.name == path.VXLAN), default=0.0)
    delay = f", slowly: a round trip takes {slow:.0f} ms" if slow > _SLOW else ""
    return f"{delay}, but {listing(draft.losses)}" if draft.losses else delay


def _losses(evidence: Evidence) -> tuple[str, ...]:
    for a, ping, _ in sorted(suspects.tunnel_pings(evidence), key=lambda one: -one[1].lost):
        fate = evidence.fates.get((a.name, ping.host, -SMALL))
        if ping.lost and not (fate is not None and fate.only_pings):
            return (f"{ping.lost} of {ping.sent} pings from {a.name} got lost",)
    slowest = max((one.ms for one in evidence.connected.values() if one.result == "open"), default=0.0)
    return (f"a connection took {slowest:.0f} ms",) if slowest > suspects.RETRANSMITTED else ()


def _impact(draft: TraceReport, evidence: Evidence) -> str:
    """Returns a note on how far a network problem extends, such as ``web.1 and web.2 are all affected``."""
    fault = draft.fault
    if fault is None:
        return _untested(evidence) if draft.verdict is TraceVerdict.REACHED else ""
    affected = sorted({one.source for one in draft.paths if one.verdict is TraceVerdict.BLOCKED})
    working = sorted(
        {one.source for one in draft.paths if one.verdict is TraceVerdict.REACHED} - {draft.first.source, *affected}
    )
    parts = []
    if fault.cause.has(CauseTrait.WHOLE_PATH) and (others := _between(evidence, draft.first, fault.cause)):
        parts.append(f"probably failing too: {listing(others)}")
    if len(affected) > 1:
        parts.append(f"{listing(affected)} are all affected")
    # The other containers connected straight to a task, which says nothing about the load balancer.
    failed = {hop.name for hop in draft.first.hops if hop.result is HopResult.FAIL}
    elsewhere = {} if path.VIRTUAL in failed or fault.module == "ip_vs" else evidence.elsewhere
    working += sorted(label for label, reaches in elsewhere.items() if reaches)
    if working:
        parts.append(f"this connection works from {listing(working)}")
    elif elsewhere:
        parts.append(f"{listing(sorted(elsewhere))} cannot reach it either")
    return "; ".join(parts)


def _untested(evidence: Evidence) -> str:
    """Returns what a trace that succeeded does not prove."""
    if evidence.ports:
        return ONLY_NEW
    if evidence.target.host or evidence.target.is_node:
        return "no connection was tested; add a port to test one"
    what = "nothing listens on UDP" if evidence.protocol == "udp" else "nothing listens"
    return f"{what} in {evidence.target.name}, so no connection was tested"


def _between(evidence: Evidence, first: TracedPath, cause: FaultCause) -> list[str]:
    """Returns other service connections, such as ``web to db``, that probably fail for the same reason as a traced one.

    ``first`` is the traced connection, which failed because of a network problem between its two nodes. The result
    lists connections between services that run on the same two nodes.
    """
    index, snapshot = relations(evidence.view.snapshot), evidence.view.snapshot
    source_node = next((one.node_id for one in evidence.source.endpoints if one.name == first.source), "")
    target_node = next(
        (
            endpoint.node_id
            for endpoint in evidence.target.endpoints
            if endpoint.name in (first.target, first.target.rpartition(":")[0])
        ),
        "",
    )
    if source_node == target_node or evidence.target.is_node:
        return []  # the fault is between other nodes than these
    running = [
        {task.service_id for task in index.tasks_on(node) if task.state == "running" and task.service_id}
        for node in (source_node, target_node)
    ]
    own = {end.service.id for end in (evidence.source, evidence.target) if end.service is not None}
    links = []
    for id in sorted(running[0] - own, key=lambda id: snapshot.services[id].name if id in snapshot.services else id):
        service = snapshot.services.get(id)
        others = [
            reach.service.name
            for reach in (index.reaches(service) if service else ())
            if reach.service.id in running[1]
            and (cause is not FaultCause.ENCRYPTION or any(network.encrypted for network in reach.networks))
        ]
        if service is not None and others:
            links.append(f"{service.name} to {others[0]}")
    return links
