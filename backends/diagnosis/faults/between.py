"""Diagnoses failed network tests between two nodes: blocked gossip or VXLAN ports, broken encryption, wrong MTUs.

The ``trace`` and ``doctor`` commands both use these functions to choose the cause and the fix. Each command writes its
own message.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import replace

from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.fault import NetworkFault
from backends.diagnosis.faults.moving import with_settings
from backends.diagnosis.faults.node import missing_module
from backends.diagnosis.faults.view import NetworkState
from backends.diagnosis.firewall.decide import Decision, FirewallOutcome
from backends.diagnosis.firewall.peers import decide_peers
from backends.diagnosis.fix import NO_FIX, Fix, FixEffect
from backends.model import Network
from backends.nodes.probe import responses
from backends.nodes.swarm_ports import GOSSIP_PORT, PortCheck, is_data_port, split_port

#: Bytes that VXLAN adds to a packet.
_VXLAN_OVERHEAD = 50


def blocked_cause(port: str) -> FaultCause:
    """Returns the cause to report if a swarm port, such as ``7946 tcp`` or ``ESP``, is blocked."""
    number, protocol = split_port(port)
    if number == GOSSIP_PORT:
        return FaultCause.GOSSIP_BLOCKED
    return {"udp": FaultCause.VXLAN_BLOCKED, "": FaultCause.ENCRYPTION}.get(protocol, FaultCause.FIREWALL)


def firewall_decision(view: NetworkState, node_id: str, checks: Collection[PortCheck], size: int = 60) -> Decision:
    """Returns what a node's firewall does with traffic to and from other nodes.

    ``checks`` describes the traffic as (source node ID, target node ID, port) tuples. Tuples that do not involve this
    node are ignored. ``size`` is the packet size in bytes.
    """
    if node_id not in view.nodes:
        return Decision(FirewallOutcome.UNKNOWN)
    address = view.data_address if all(is_data_port(port) for _, _, port in checks) else view.address
    incoming = sorted((peer, port) for a, b, port in checks if b == node_id and (peer := address(a)))
    outgoing = sorted((peer, port) for a, b, port in checks if a == node_id and (peer := address(b)))
    return decide_peers(view.nodes[node_id], address(node_id), incoming, outgoing, size)


def is_to_blame(decision: Decision, *, arrived: bool) -> bool:
    """Returns whether a node's firewall should be reported as the cause of a failed port test.

    Set ``arrived`` if the test packets reached the node and were dropped there.

    A rule that definitely blocks the traffic is always blamed. A rule that only might block it is blamed if the packets
    arrived and a fix for the rule is known.
    """
    is_likely = arrived and decision.outcome is FirewallOutcome.MAY_BLOCK and bool(decision.fix)
    return is_likely or decision.outcome is FirewallOutcome.BLOCKS


def open_ports(view: NetworkState, source: str, target: str, *ports: str, arrived: bool = False) -> Fix:
    """Returns the shell commands that open ports in the firewall of the node ``target``.

    The result is empty if no rule on that node is known to block the ports.

    ``source`` is the ID of the node to allow traffic from. An empty string means all other nodes. Set ``arrived`` if
    test packets reached the target node and were dropped there.
    """
    sources = [source] if source else [id for id in view.snapshot.nodes if id != target]
    decision = firewall_decision(view, target, [(id, target, port) for id in sources for port in ports])
    return decision.fix if is_to_blame(decision, arrived=arrived) else NO_FIX


def blocking_rule(view: NetworkState, fault: NetworkFault, a: str, b: str, *ports: str) -> NetworkFault:
    """Adds the responsible firewall rule to ``fault``, a report that two nodes cannot reach each other.

    Searches the nodes ``a`` and ``b`` for a rule that blocks any of the given ports. If one is found, the returned
    report names the rule, and its fix opens the ports. Otherwise the report keeps its message and fix.
    """
    checks = [(source, target, port) for source, target in ((a, b), (b, a)) for port in ports]
    for id in (b, a):
        decision = firewall_decision(view, id, checks)
        if is_to_blame(decision, arrived=False):
            name = view.name(id)
            later = ["after the fix, gossip can take a minute to catch up"] * (fault.cause is FaultCause.GOSSIP_BLOCKED)
            message, evidence = f"{fault.message} The firewall on {name} blocks it.", decision.evidence(name)
            return replace(
                fault, message=message, fix=decision.fix.on(name), evidence=(*evidence, *fault.evidence, *later)
            )
    return fault if fault.fix else replace(fault, fix=NO_FIX)


def undecrypted(view: NetworkState, nodes: Iterable[str], fault: NetworkFault, evidence: str) -> NetworkFault:
    """Returns the problem to report when IPsec (ESP) packets arrive at a node but are not decrypted.

    If one of the given nodes lacks the ``esp4`` kernel module, the missing module is the problem. ``evidence`` is a
    description of the failed test, to include in that report.

    Otherwise the IPsec keys must be missing. ``fault`` is the caller's report for that case. It is returned with a
    Docker restart as its fix.
    """
    return missing_module(view, nodes, "esp4", "encrypted networks do not work there", evidence) or replace(
        fault, fix=view.engine_restart(fault.fix.node)
    )


def largest_passing(pings: Iterable[responses.PingResult]) -> int:
    return max((ping.size for ping in pings if ping.result == "ok"), default=0)


def mtu_evidence(view: NetworkState, nodes: Iterable[str]) -> list[str]:
    """Describes the MTU of the interface that each node uses for overlay traffic."""
    return [f"{link.name} on {view.name(id)} has an MTU of {link.mtu}" for id in nodes if (link := view.uplink(id))]


def with_mtu_fix(
    view: NetworkState, fault: NetworkFault, nodes: Collection[str], network: Network | None, lost: int, passed: int
) -> NetworkFault:
    """Adds a fix to ``fault``, a report of an MTU problem between nodes.

    ``lost`` is the size of the test packets that were dropped, in bytes. ``passed`` is the size of those that got
    through.

    The preferred fix raises the smallest MTU among the nodes' interfaces to match the largest. It is used if the MTUs
    differ and the smallest is too small for the dropped packets.

    Otherwise the fix gives the overlay network the size that got through as its MTU. If ``network`` is
    ``None``, only the preferred fix is possible.
    """
    links = {id: link for id in nodes if (link := view.uplink(id))}
    least = min(links, key=lambda id: links[id].mtu, default=None)
    largest = max((link.mtu for link in links.values()), default=0)
    if least and links[least].mtu < min(largest, lost + _VXLAN_OVERHEAD):
        return replace(
            fault, fix=Fix.of(FixEffect.MTU, "ip link set", links[least].name, "mtu", largest).on(view.name(least))
        )
    if network is None:
        return fault
    return with_settings(fault, view.snapshot, network, mtu=passed)
