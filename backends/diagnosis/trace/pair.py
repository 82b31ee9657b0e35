"""Defines ``Pair``: one connection test from one service replica to another, and its results."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, replace
from functools import cached_property

from backends.diagnosis.faults.between import blocked_cause, blocking_rule, open_ports
from backends.diagnosis.faults.causes import CauseTrait, FaultCause
from backends.diagnosis.faults.fault import FaultLocation, NetworkFault
from backends.diagnosis.faults.rules import faults
from backends.diagnosis.faults.view import NetworkState
from backends.diagnosis.firewall.decide import FirewallOutcome
from backends.diagnosis.firewall.peers import decide_port
from backends.diagnosis.fix import NO_FIX, Fix, FixEffect
from backends.diagnosis.follow.explain import PacketFate
from backends.diagnosis.follow.journey import PathNamespace
from backends.diagnosis.trace.ends import TraceEnd, TraceEndpoint
from backends.diagnosis.trace.evidence import MAX_REPLICAS, SMALL, Evidence, virtual
from backends.diagnosis.trace.report import HopResult, TraceHop
from backends.model import Network, Snapshot
from backends.nodes.probe import responses
from backends.util.wording import with_port

#: Result of one step (hop) of a connectivity test, and the problem that it found if it failed.
HopOutcome = tuple[TraceHop, NetworkFault | None]
#: The bridge of a Docker network, which is named after the network's ID.
_NETWORK_BRIDGE = re.compile(r"\bbr-([0-9a-f]{12})\b")


@dataclass(frozen=True)
class Pair:
    """One source replica (``a``) and one target replica (``b``) whose connection on ``port`` is being tested.

    ``passive_faults`` holds the network problems found without sending test packets.
    """

    evidence: Evidence
    a: TraceEndpoint
    b: TraceEndpoint | None
    """``None`` if the target has no running replica."""
    port: int
    passive_faults: tuple[NetworkFault, ...]

    @property
    def view(self) -> NetworkState:
        return self.evidence.view

    @property
    def snapshot(self) -> Snapshot:
        return self.view.snapshot

    @property
    def target(self) -> TraceEnd:
        return self.evidence.target

    @property
    def to(self) -> str:
        """The destination of the tested connection as ``name:port``, or as ``name`` if the test has no port."""
        name = self.b.name if self.b is not None else self.target.name
        return with_port(name, self.port)

    @cached_property
    def networks(self) -> tuple[Network, ...]:
        """The networks that the source and destination of the connectivity test share.

        Networks on which the destination's name resolves in DNS come first.
        """
        if self.b is None:
            return tuple(one for one in self.target.networks if one.id in self.a.addresses)
        return tuple(self.evidence.shared(self.a, self.b))

    @property
    def address(self) -> str:
        """The destination IP address of the connectivity test.

        For a container, this is its address on a network that it shares with the source, never a virtual IP. For a
        node, this is the node's address. An address that the user typed is used unchanged.
        """
        if self.target.host:
            answer = self.evidence.lookups.get((self.a.name, self.target.host))
            return answer.addresses[0] if answer is not None and answer.addresses else self.target.host
        return "".join(self.evidence.addresses(self.a, self.b)) if self.b is not None else ""

    @property
    def virtual(self) -> tuple[str, ...]:
        """The destination service's virtual IPs, on the networks that it shares with the source container."""
        return tuple(virtual(self.target.service, [one.id for one in self.networks]))

    @property
    def addresses(self) -> set[str]:
        """The IP addresses of the connectivity trace's destination on all networks, including virtual IPs."""
        service = self.target.service
        virtual_ips = {one.address.partition("/")[0] for one in service.virtual_ips} if service is not None else set()
        return virtual_ips | {address for endpoint in self.target.endpoints for address in endpoint.addresses.values()}

    @property
    def connection(self) -> responses.ConnectResult | None:
        """Result of the test connection made directly to the destination container, bypassing any virtual IP."""
        return self.evidence.connected.get((self.a.name, self.address, self.port))

    @property
    def fate(self) -> PacketFate | None:
        """Where this connection's test packet was lost, according to packet captures along its path.

        ``None`` if the packet got a reply, or if no test packet was tracked.
        """
        return self.evidence.fates.get((self.a.name, self.address, self.port or -SMALL))

    @property
    def works(self) -> bool:
        """Whether the source reached the destination in the connectivity test.

        If the test has a port, a connection must have opened. Otherwise, a ping must have got a reply.
        """
        call = self.connection if self.port else self.evidence.ping(self.a, self.address)
        return call is not None and call.result in ("open", "ok")

    @property
    def inside(self) -> responses.ContainerNetState | None:
        """Network state of the container that the connectivity test tries to reach, if known."""
        return self.view.containers.get(self.b.id) if self.b is not None else None

    @property
    def cross_node(self) -> bool:
        return self.b is not None and self.a.node_id != self.b.node_id

    def node(self, endpoint: TraceEndpoint) -> str:
        return self.view.name(endpoint.node_id)

    def where(self, node: str = "") -> FaultLocation:
        """Returns a ``FaultLocation`` that names this connection's source and destination.

        ``node`` is the name of the node that has the problem, if known.
        """
        return FaultLocation(node, self.a.name, self.b.name if self.b is not None else self.target.name)

    def fault(self, cause: FaultCause, message: str, *evidence: str, fix: Fix = NO_FIX, node: str = "") -> NetworkFault:
        """Describes a problem that a connectivity test found between this pair's source and destination."""
        return NetworkFault(cause, message, self.where(node), fix, tuple(filter(None, evidence)))

    def lost(self, fate: PacketFate | None) -> NetworkFault | None:
        """Returns the network problem that caused a test packet to be dropped, or ``None`` if no drop was found.

        ``fate`` says where packet captures last saw the packet. Inspecting the nodes may already have revealed a
        problem that explains a drop at that point, such as a stale ARP entry. In that case, that problem is returned as
        the root cause.
        """
        if fate is None or fate.fault is None:
            return None
        fault = replace(fate.fault, where=self.where(fate.fault.where.node))
        fault = replace(fault, message=_NETWORK_BRIDGE.sub(self._with_network_name, fault.message, count=1))
        if fault.cause is FaultCause.VXLAN_BLOCKED and fault.fix:
            fault = self._for_all_nodes(fault)
        for known in self.passive_faults:
            if known.cause.has(CauseTrait.ONE_ADDRESS) and (
                not fate.certain or fault.cause.has(CauseTrait.ONE_ADDRESS)
            ):
                ends = (self.address, *self.a.addresses.values(), *self._backend_addresses)
                if known.address in ends and known.where.node in ("", *fate.nodes):
                    return known
            elif known.cause is FaultCause.DOCKER_RULES_LOST and known.where.node == fault.where.node:
                is_dockers = fate.forwarded or (self.target.backends and not fate.ended.at)
                if fault.cause is known.cause or (fault.cause is FaultCause.FIREWALL and is_dockers):
                    return known
        return fault

    def _with_network_name(self, bridge: re.Match[str]) -> str:
        names = (one.name for id, one in self.snapshot.networks.items() if id.startswith(bridge[1]))
        return f"{bridge[0]} (network {name})" if (name := next(names, "")) else bridge[0]

    def _for_all_nodes(self, fault: NetworkFault) -> NetworkFault:
        """Returns ``fault`` with a broader fix: a firewall command that allows VXLAN traffic from every swarm node.

        The test covered traffic from only some nodes. But a rule that blocks one node usually blocks all of them.
        """
        view = self.view
        node_id = next((id for id in view.nodes if view.name(id) == fault.fix.node), None)
        if node_id is None:
            return fault
        ends = {one.node_id for one in (self.a, self.b, *self.target.backends) if one is not None}
        peers = {id: address for id in view.snapshot.nodes if id != node_id and (address := view.data_address(id))}
        tested = [address for id, address in peers.items() if id in ends]
        port = f"{view.data_port} udp"
        decision = decide_port(view.nodes[node_id], view.data_address(node_id), port, tested, peers.values())
        return fault.with_steps(decision.fix) if decision.outcome is FirewallOutcome.BLOCKS and decision.fix else fault

    @property
    def _backend_addresses(self) -> set[str]:
        return {address for one in self.target.backends for address in one.addresses.values()}

    def fail(
        self, hop: str, cause: FaultCause, message: str, *evidence: str, fix: Fix = NO_FIX, node: str = ""
    ) -> HopOutcome:
        """Returns a failed result for the test step named ``hop``. The other arguments are passed to ``Pair.fault``."""
        return failed(hop, self.fault(cause, message, *evidence, fix=fix, node=node))

    def restart(self, endpoint: TraceEndpoint) -> Fix:
        """Returns the fix that restarts a container.

        A standalone container is restarted with ``docker restart``. That would detach a task's container from Swarm's
        control, so a task is restarted with ``docker service update --force``.
        """
        service = (self.evidence.source if endpoint == self.a else self.target).service
        if service is not None:
            return Fix.of(FixEffect.REPLACE_TASKS, "docker service update --force", service.name)
        return Fix.of(FixEffect.DOCKER, "docker restart", endpoint.name).on(self.node(endpoint))

    def blocked(
        self, source: str, target: str, ports: tuple[str, ...], message: str, *evidence: str, arrived: bool = False
    ) -> NetworkFault:
        """Returns a problem report for swarm ports that are blocked between two nodes.

        ``source`` and ``target`` are the IDs of the sending and the receiving node. Pass ``arrived=True`` if the
        packets reached the receiving node and were dropped there. If a firewall rule is known to block the ports, the
        report includes a command that opens the ports.
        """
        view = self.view
        fix = open_ports(view, source, target, *ports, arrived=arrived)
        fault = self.fault(blocked_cause(ports[0]), message, *evidence, fix=fix.on(view.name(target)))
        return blocking_rule(view, replace(fault, scope=(source, target)), source, target, *ports)

    def overlay_interface_fault(self, address: str) -> NetworkFault | None:
        """Returns a problem with an overlay network's interface that makes ``address`` unreachable, if one was found.

        Such an interface is either down or detached from its bridge.
        """
        causes = (FaultCause.INTERFACE_DOWN, FaultCause.INTERFACE_TAKEN_OVER)
        return next((one for one in self.known_faults(*causes) if one.networks and one.address in ("", address)), None)

    def gossip_fault(self) -> NetworkFault | None:
        """Returns the problem, if any, that prevents gossip between the two nodes of the tested connection."""
        return self.known_fault(FaultCause.GOSSIP_BLOCKED, FaultCause.NODE_ADDRESS)

    def known_fault(self, *causes: FaultCause) -> NetworkFault | None:
        return next(self.known_faults(*causes), None)

    def known_faults(self, *causes: FaultCause) -> Iterator[NetworkFault]:
        """Yields the network problems with one of ``causes`` that could affect the connection being tested.

        These problems were found by reading the nodes' network state, not by sending test packets.
        """
        names = {self.node(self.a), *((self.node(self.b),) if self.b is not None else ())}
        ids = {network.id for network in (*self.networks, *self.target.networks)}
        for fault in self.passive_faults:
            if fault.cause not in causes or (fault.networks and not ids & fault.networks):
                continue
            service = self.target.service.name if self.target.service is not None else ""
            if {fault.where.node, fault.where.source, fault.where.target} <= names | {"", self.target.name, service}:
                yield fault


def in_namespace(pair: Pair, endpoint: TraceEndpoint, fix: Fix) -> Fix:
    """Wraps a fix so that it runs in a container's network namespace."""
    netns_dir = pair.view.dockerd(endpoint.node_id).netns_dir
    return PathNamespace(endpoint.node_id, endpoint.id, netns_dir=netns_dir).enter(fix).on(pair.node(endpoint))


def passed(name: str, evidence: str, *details: str, ms: float = 0.0) -> HopOutcome:
    return TraceHop(name, HopResult.PASS, evidence, details, ms), None


def unknown(name: str, why: str, *details: str) -> HopOutcome:
    """Returns the ``UNKNOWN`` result for one step of a connectivity trace, such as the DNS lookup.

    Either the step could not be tested, or a failure at an earlier step makes its test inconclusive.
    """
    return TraceHop(name, HopResult.UNKNOWN, why, details), None


def failed(name: str, fault: NetworkFault, evidence: str = "", *details: str) -> HopOutcome:
    return TraceHop(name, HopResult.FAIL, evidence or fault.message, (*details, *fault.evidence)), fault


def pairs_of(evidence: Evidence) -> list[Pair]:
    """Returns the connections that a connectivity test covers: one per source replica, target replica and port."""
    rules, ports = faults(evidence.view), evidence.ports or (0,)
    targets: list[TraceEndpoint | None] = [*evidence.target.endpoints[:MAX_REPLICAS]] or [None]
    ends = [(a, b) for a in evidence.source.endpoints[:MAX_REPLICAS] for b in targets]
    apart = [(a, b) for a, b in ends if b is None or a.name != b.name or len(targets) == 1]
    return [Pair(evidence, a, b, port, rules) for a, b in apart for port in ports]
