"""Finds network problems between nodes from the results of test packets sent between every pair of nodes."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from itertools import islice

from backends.change.network.driver_options import MTU
from backends.diagnosis.doctor.measure import Measurements, balancer_address
from backends.diagnosis.faults import between, peers
from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.fault import FaultLocation, NetworkFault
from backends.diagnosis.faults.view import NetworkState
from backends.diagnosis.fix import EACH_NODE, Fix, FixEffect
from backends.model import Network
from backends.nodes.swarm_ports import ESP, GOSSIP_TCP, GOSSIP_UDP, PortCheck
from backends.state.relations import relations
from backends.util.wording import listing

#: Source node and target node.
Pair = tuple[str, str]
_RESULT_LABELS = {"lost": "sent, but did not arrive", "filtered": "arrived, but dropped by the target's firewall"}


def faults(view: NetworkState, measured: Measurements) -> Iterator[NetworkFault]:
    """Reports blocked ports between nodes, and overlay networks that drop all packets or only MTU-sized ones."""
    lost: dict[Pair, dict[str, str]] = {}
    pairs = {check[:2] for check in measured.port_checks}
    works = {(a, b, id) for (a, b, id), pings in measured.pings.items() if any(ping.result == "ok" for ping in pings)}
    plain = {path[:2] for path in works if not view.snapshot.networks[path[2]].encrypted}
    encrypted = {path[:2] for path in works if view.snapshot.networks[path[2]].encrypted}
    data = f"{view.data_port} udp"
    for (a, b, port), result in measured.port_checks.items():
        # A working overlay may use a data path address other than the advertised one.
        if result != "ok" and not (port == data and (a, b) in plain) and not (port == ESP and (a, b) in encrypted):
            lost.setdefault((a, b), {})[port] = result
    cut = {
        pair for pair, ports in lost.items() if len(ports) == sum(check[:2] == pair for check in measured.port_checks)
    }
    total: list[NetworkFault] = []
    for source, target, within in grouped(cut, pairs):
        failed = {(*pair, port): result for pair in within for port, result in lost[pair].items()}
        fault = _unreachable_fault(view, measured, source, target)
        total += _with_rules(view, _of_group(fault, source, target, within), failed)
    yield from total
    # A rule that blocks A to B also drops the replies to tests from B to A. Do not report the same fix twice.
    fixed = {fault.fix for fault in total if fault.fix}
    for port in dict.fromkeys(port for ports in lost.values() for port in ports):
        closed = {pair for pair, ports in lost.items() if port in ports and pair not in cut}
        for source, target, within in grouped(closed, pairs):
            if port != GOSSIP_UDP or not all(GOSSIP_TCP in lost[pair] for pair in within):
                fault = _blocked_port_fault(view, port, source, target, [lost[pair] for pair in within])
                fault = _of_group(fault, source, target, within)
                failed = {
                    (*pair, name): result
                    for pair in within
                    for name, result in lost[pair].items()
                    if between.blocked_cause(name) is fault.cause
                }
                yield from (one for one in _with_rules(view, fault, failed) if one.fix not in fixed)
    yield from _overlay_faults(view, measured, {frozenset(pair) for pair in lost})


def _of_group(fault: NetworkFault, source: str, target: str, within: Iterable[Pair]) -> NetworkFault:
    """Ties a fault to a result of ``grouped``. Its ``where`` may name only the node whose firewall is to blame."""
    return replace(fault, scope=(source, target), paths=frozenset(within))


def _with_rules(
    view: NetworkState, fault: NetworkFault, failed: Mapping[PortCheck, str], size: int = 60
) -> Iterator[NetworkFault]:
    """Adds the blocking firewall rule and its fix to ``fault`` and yields the result.

    If several nodes need different fixes, yields one report per node. If no rule is to blame, the report is yielded
    without a firewall fix.

    ``failed`` holds the port tests that failed. The rules of both the sending and the receiving nodes are checked.
    ``size`` is the packet size in bytes.
    """
    nodes = sorted({id for check in failed for id in check[:2]}, key=view.name)
    decisions = {id: between.firewall_decision(view, id, failed, size) for id in nodes}
    arrived = {target for (_, target, _), result in failed.items() if result == "filtered"}
    blamed = {id: one for id, one in decisions.items() if between.is_to_blame(one, arrived=id in arrived)}
    if not blamed:
        unread = (line for id, one in decisions.items() if not one.rule for line in one.evidence(view.name(id)))
        yield replace(fault, evidence=(*fault.evidence, *islice(unread, 3)))
        return
    if fault.cause in (FaultCause.NODE_ADDRESS, FaultCause.NODE_DOWN):
        message = f"A firewall blocks all of Swarm's ports for {fault.location_text}."
        fault = NetworkFault(FaultCause.FIREWALL, message, fault.where, scope=fault.scope, paths=fault.paths)
    if len(blamed) == len(nodes) > 2:
        # If the fix allows every node's address, including the node's own, all nodes can run the same command.
        everyone = [(a, b, port) for port in dict.fromkeys(check[2] for check in failed) for a in nodes for b in nodes]
        shared = [between.firewall_decision(view, id, everyone, size) for id in nodes]
        if len({one.fix for one in shared}) == 1 and shared[0].fix:
            evidence = (*fault.evidence, *shared[0].evidence("each node"))
            yield replace(fault, fix=shared[0].fix.on(EACH_NODE), evidence=evidence)
            return
    for id, culprit in blamed.items():
        name = view.name(id)
        where = fault.where if len(blamed) == 1 else FaultLocation(name)
        evidence = (*fault.evidence, *culprit.evidence(name))
        yield replace(fault, where=where, fix=culprit.fix.on(name), evidence=evidence)


def grouped(bad: set[Pair], pairs: Iterable[Pair]) -> Iterator[tuple[str, str, list[Pair]]]:
    """Groups failed connections between nodes, so that a broken node is reported only once.

    ``pairs`` holds every (source, target) pair of nodes that was tested. ``bad`` holds the pairs that failed.

    Yields (source, target, failed pairs) for each group. An empty source or target stands for all nodes. For example,
    ``("", "n1", …)`` means that no node reaches ``n1``.
    """
    rest, all_pairs = set(bad), set(pairs)
    if len(all_pairs) > 2 and all_pairs <= rest:
        yield "", "", sorted(rest)
        return
    for end in (1, 0):
        for node in sorted({pair[end] for pair in rest}):
            own = {pair for pair in all_pairs if pair[end] == node}
            if len(own) > 1 and own <= rest:
                rest -= own
                yield ("", node, sorted(own)) if end else (node, "", sorted(own))
    for pair in sorted(rest):
        yield *pair, [pair]


def _names(view: NetworkState, source: str, target: str) -> tuple[str, str]:
    if not source and not target:
        return "any node", "any other node"
    others = "the other nodes"
    return (view.name(source) if source else others), (view.name(target) if target else others)


def _where(view: NetworkState, source: str, target: str) -> FaultLocation:
    """Returns the node names to show for a connectivity problem. An empty ``source`` or ``target`` is left out."""
    if source and target:
        return FaultLocation("", view.name(source), view.name(target))
    return FaultLocation(view.name(source or target) if source or target else "")


def _unreachable_fault(view: NetworkState, measured: Measurements, source: str, target: str) -> NetworkFault:
    """Returns the problem to report when node ``source`` cannot reach any Swarm port on node ``target``.

    An empty ``source`` or ``target`` stands for all other nodes.
    """
    a, b = _names(view, source, target)
    address = view.address(target)
    reachable = any(result == "ok" for (_, to, _), result in measured.port_checks.items() if to == target)
    if target and target not in view.nodes and not reachable:
        return NetworkFault(
            FaultCause.NODE_DOWN,
            f"{b} no longer responds to {a}: it is down or disconnected.",
            _where(view, source, target),
            evidence=("the swarm reports it as ready", f"no port on {address} responds"),
        )
    arrived = any(result == "filtered" for (_, to, _), result in measured.port_checks.items() if to == target)
    if target and not reachable and not arrived and view.seen_at(target):
        return peers.wrong_advertise_address(view, target, a, f"no port on {address} responds to any node")
    evidence = ("all required swarm ports were checked", *(("its firewall drops the packets",) if arrived else ()))
    message, where = f"No packets from {a} reach {b}.", _where(view, source, target)
    return NetworkFault(FaultCause.FIREWALL, message, where, Fix(node=b if target else ""), evidence)


def _blocked_port_fault(
    view: NetworkState, port: str, source: str, target: str, lost: list[dict[str, str]]
) -> NetworkFault:
    """Returns the problem to report for a port that is blocked between two nodes."""
    a, b = _names(view, source, target)
    number, _, protocol = port.partition(" ")
    cause = between.blocked_cause(port)
    effect = {
        FaultCause.FIREWALL: f"{a} cannot receive tasks from {b}",
        FaultCause.GOSSIP_BLOCKED: "service discovery there is delayed or fails",
        FaultCause.VXLAN_BLOCKED: "containers cannot reach each other across these nodes",
        FaultCause.ENCRYPTION: "encrypted networks do not work there",
    }[cause]
    ports = {name: result for name, result in lost[0].items() if between.blocked_cause(name) is cause}
    kinds = sorted(name.partition(" ")[2].upper() for name in ports)
    name = f"{listing(kinds)} {number}" if protocol else "ESP (IP protocol 50)"
    return NetworkFault(
        cause,
        f"{name} from {a} {'does not reach' if not protocol or len(kinds) < 2 else 'do not reach'} {b}: {effect}.",
        _where(view, source, target),
        Fix(node=b if target else EACH_NODE),
        tuple(f"{name}: {_RESULT_LABELS.get(result, result)}" for name, result in ports.items()),
    )


def _overlay_faults(
    view: NetworkState, measured: Measurements, reported: set[frozenset[str]]
) -> Iterator[NetworkFault]:
    """Yields the problems revealed by failed pings between nodes over overlay networks.

    ``reported`` holds the pairs of nodes that already have a problem report. Those pairs are skipped.
    """
    small: dict[FaultCause, set[Pair]] = {FaultCause.VXLAN_BLOCKED: set(), FaultCause.ENCRYPTION: set()}
    large: set[Pair] = set()
    for (a, b, id), pings in measured.pings.items():
        network, results = view.snapshot.networks[id], {ping.size: ping.result for ping in pings}
        if frozenset((a, b)) in reported:
            continue
        if "ok" not in results.values():
            if stale := _stale_entry_faults(view, network, a, b):
                yield from stale
            else:
                small[FaultCause.ENCRYPTION if network.encrypted else FaultCause.VXLAN_BLOCKED].add((a, b))
        elif any(result != "ok" for result in results.values()):
            large.add((a, b))
    pairs = {path[:2] for path in measured.pings}
    for cause, bad in small.items():
        for source, target, within in _grouped_undirected(bad, pairs):
            yield _of_group(_no_traffic_fault(view, cause, source, target), source, target, within)
    for source, target, within in _grouped_undirected(large, pairs):
        # The cause may be a firewall rule that matches on packet length.
        failed = {(*path, f"{view.data_port} udp"): "lost" for a, b in within for path in ((a, b), (b, a))}
        size = min((link.mtu for check in failed if (link := view.uplink(check[0]))), default=1500)
        fault = _mtu_fault(view, measured, source, target, within)
        yield from _with_rules(view, _of_group(fault, source, target, within), failed, size)


def _grouped_undirected(bad: set[Pair], pairs: set[Pair]) -> Iterator[tuple[str, str, list[Pair]]]:
    """Groups failed connections between nodes, so that a broken node is reported only once.

    Failures from A to B and from B to A count as the same problem. The arguments and results are the same as for
    ``grouped``.
    """
    both = bad | {(b, a) for a, b in bad}
    reported: set[frozenset[str]] = set()
    for source, target, within in grouped(both, pairs | both):
        if frozenset((source, target)) not in reported and not all(frozenset(pair) in reported for pair in within):
            reported |= {frozenset((source, target)), *map(frozenset, within)}
            yield source, target, within


def _stale_entry_faults(view: NetworkState, network: Network, a: str, b: str) -> tuple[NetworkFault, ...]:
    """Returns problem reports for missing or wrong ARP and VXLAN forwarding entries on nodes ``a`` and ``b``.

    Each of the two nodes needs these entries to reach the other's load balancer on the overlay ``network``.
    """
    directions: tuple[Pair, Pair] = ((a, b), (b, a))
    readable = [(one, other) for one, other in directions if (one, network.id) in view.overlays]
    return tuple(
        fault
        for source, target in readable
        for fault in peers.stale_entries(view, network, source, target, balancer_address(view, target, network)[0])
    )


def _no_traffic_fault(view: NetworkState, cause: FaultCause, source: str, target: str) -> NetworkFault:
    (a, b), port = _names(view, source, target), view.data_port
    if cause is FaultCause.ENCRYPTION:
        fault = NetworkFault(
            cause,
            f"Encrypted networks pass no traffic between {a} and {b}.",
            _where(view, source, target),
            fix=Fix(node=b if target else a if source else EACH_NODE),
            evidence=("packets between them arrive, but are not decrypted: one of them lacks the other's keys",),
        )
        return between.undecrypted(view, view.nodes, fault, f"no traffic passes between {a} and {b}")
    return NetworkFault(
        cause,
        f"Overlay networks pass no traffic between {a} and {b}, although the ports are open.",
        _where(view, source, target),
        evidence=("even a small test packet was lost", f"a filter on VXLAN traffic (UDP {port}) may be dropping it"),
    )


def _mtu_fault(
    view: NetworkState, measured: Measurements, source: str, target: str, within: list[Pair]
) -> NetworkFault:
    """Returns the problem to report when MTU-sized packets are lost between nodes, but smaller packets arrive.

    The list ``within`` holds the affected pairs of nodes. If their interfaces have different MTUs, the report names the
    interface with the smallest MTU.
    """
    a, b = _names(view, source, target)
    bad = [
        pings
        for path, pings in measured.pings.items()
        if path[:2] in within and any(one.result != "ok" for one in pings)
    ]
    passed = min(map(between.largest_passing, bad))
    full = max(one.size for pings in bad for one in pings)
    nodes = sorted({node for pair in within for node in pair})
    fault = NetworkFault(
        FaultCause.MTU,
        f"Full-size packets are lost between {a} and {b}: connections open, then hang.",
        _where(view, source, target),
        evidence=(f"packets of {full} bytes are lost, {passed} bytes pass",),
    )
    overlays = _overlays_above(view, passed)
    fault = between.with_mtu_fix(view, fault, nodes, next(iter(overlays), None), full, passed)
    more = between.mtu_evidence(view, (id for id in nodes if view.name(id) == fault.fix.node))
    if FixEffect.MTU not in fault.fix.effects:
        if others := [network.name for network in overlays[1:]]:
            more.append(f"{listing(others, 8)} may need the same MTU")
        more.append(f"give ingress an MTU of {passed} too, with :ingress")
    return replace(fault, evidence=(*fault.evidence, *more))


def _overlays_above(view: NetworkState, mtu: int) -> list[Network]:
    """Returns the overlays with a larger MTU, apart from ingress. Those with the most services come first."""
    overlays = [each for each in view.snapshot.networks.values() if each.driver == "overlay" and not each.ingress]
    larger = [each for each in overlays if not (text := each.options.get(MTU, "")).isdecimal() or int(text) > mtu]
    return sorted(larger, key=lambda each: (-len(relations(view.snapshot).services_on(each)), each.name))
