"""Works out from packet captures which network namespaces sent, routed or received a test packet.

Each such pass through a namespace's IP stack, with its routing and firewall, is a ``Transit``.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from backends.diagnosis.firewall.decide import Decision, decide
from backends.diagnosis.firewall.packet import FirewallPacket, Traversal
from backends.diagnosis.follow.journey import Journey, PathLink, PathNamespace, PathStep
from backends.nodes.probe.packet_responses import PacketSighting, RoutingState
from backends.nodes.probe.responses import Rules

#: Bytes that VXLAN adds to a packet.
_VXLAN_OVERHEAD = 50


@dataclass(frozen=True, slots=True)
class Transit:
    """One pass of a test packet through the IP stack (routing and firewall) of a network namespace.

    ``arrival`` and ``departure`` are the captures of the packet entering and leaving. ``arrival`` is ``None`` if the
    packet was sent from this namespace, and ``departure`` is ``None`` if it was not seen leaving.
    """

    namespace: PathNamespace
    packet: FirewallPacket
    arrival: PathStep | None = None
    departure: PathStep | None = None
    is_tunnel: bool = False
    """True if ``packet`` is the outer VXLAN packet that carries the test packet."""
    translated: tuple[str, int] | None = None
    """The destination address and port after NAT; ``None`` if NAT is not known to have changed them."""
    routing: RoutingState | None = None
    rules: Rules | None = None
    before: Rules | None = None
    """An earlier reading of the firewall rules, taken before the packet was resent, for comparing packet counters."""

    @property
    def destination(self) -> str:
        return self.translated[0] if self.translated else self.packet.destination

    @property
    def what(self) -> str:
        return "VXLAN packets" if self.is_tunnel else "replies" if self.packet.is_reply else "packets"

    @property
    def is_local(self) -> bool:
        """True if this network namespace received the packet for local delivery, not for forwarding."""
        return self.arrival is not None and self.routing is not None and self.routing.route.local

    @property
    def next_hop(self) -> str:
        return (self.routing.route.gateway if self.routing is not None else "") or self.destination

    def decision(self) -> Decision | None:
        """Returns what the firewall does with the packet; ``None`` if its rules could not be read."""
        if self.rules is None:
            return None
        route = self.routing.route if self.routing is not None else None
        packet = replace(self.packet, traversal=Traversal.INPUT) if self.is_local else self.packet
        if route is not None and not self.is_local:
            packet = replace(packet, out_interface=route.interface, source=packet.source or route.source)
        if packet.is_reply and self.translated is not None:
            packet = replace(packet, restored=self.translated)
        return decide(self.rules, packet, self.before)


@dataclass(frozen=True, slots=True)
class Leg:
    """The path of a test packet in one direction: either the request to the server, or the reply to the client."""

    steps: tuple[PathStep, ...] = ()
    transits: tuple[Transit, ...] = ()
    tunnel: tuple[Transit, ...] = ()
    """The path of the outer VXLAN packet, if the test packet was last seen entering a VXLAN tunnel."""

    @property
    def tail(self) -> tuple[PathStep, ...]:
        """The final steps of the packet's path, starting where it left the last namespace that sent or routed it.

        Empty if the packet was not seen leaving that namespace.
        """
        departure = self.transits[-1].departure
        return self.steps[self.steps.index(departure) :] if departure is not None else ()


def request_leg(journey: Journey) -> Leg:
    plan = journey.plan
    first = journey.request[0].seen if journey.request else None
    ports = (0, 0) if plan.protocol == "icmp" else (journey.mark, plan.port)
    packet = FirewallPacket(
        Traversal.OUTPUT, plan.protocol, first.source if first else "", plan.destination, *ports, plan.size
    )
    return _leg(journey, journey.request, Transit(plan.client, packet))


def reply_leg(journey: Journey, request: Leg) -> Leg | None:
    """Returns the path of the reply to a test packet, from the server back to the client.

    The server may have received the request although no reply was captured. The path then holds just the expected
    reply, so that the server's routes and firewall can be checked against it.

    Returns ``None`` if the request did not arrive and no reply was captured.
    """
    last = request.transits[-1]
    if last.arrival is not None and last.departure is None and last.destination in journey.addresses(last.namespace):
        sent = last.packet
        packet = FirewallPacket(
            Traversal.OUTPUT, sent.protocol, last.destination, sent.source, sent.port, sent.source_port
        )
        leg = _leg(journey, journey.reply, Transit(last.namespace, replace(packet, size=sent.size, is_reply=True)))
    else:
        leg = _leg(journey, journey.reply, None)
    # A reply goes back to the address that the request had when it entered the namespace.
    senders = {one.namespace: one.packet for one in request.transits if one.arrival and one.departure}
    transits = [
        replace(forwarded, translated=(original_request.source, original_request.source_port))
        if forwarded.translated is None
        and (original_request := senders.get(forwarded.namespace))
        and original_request.source != forwarded.packet.destination
        else forwarded
        for forwarded in leg.transits
    ]
    return replace(leg, transits=tuple(transits)) if transits else None


def _leg(journey: Journey, steps: tuple[PathStep, ...], origin: Transit | None) -> Leg:
    transits = _transits(journey, [one for one in steps if not one.seen.tunnel], origin, tunnel=False)
    leg = Leg(steps, transits)
    if not transits or transits[-1].departure is None:
        return leg
    last, tail = transits[-1], leg.tail
    entered = [one for one in tail if (not one.seen.outgoing and not one.seen.foreign) or one.link.details.master]
    owner = journey.owner(last.destination, tail[0].link)
    here = last.namespace.node_id
    far = owner.namespace.node_id if owner is not None else journey.plan.servers.get(last.destination, here)
    devices = [one for one in tail if one.link.details.kind == "vxlan"]
    if devices and far != here and all(one.seen.outgoing for one in devices):
        outer = [one for one in tail if one.seen.tunnel]
        ends = [{**journey.plan.node_addresses, **journey.plan.data_addresses}.get(id, "") for id in (here, far)]
        packet = FirewallPacket(Traversal.OUTPUT, "udp", ends[0], ends[1], 0, journey.plan.data_port, is_one_way=True)
        packet = _packet(journey, outer[0].seen, Traversal.OUTPUT) if outer else packet
        start = Transit(last.namespace.host, replace(packet, size=last.packet.size + _VXLAN_OVERHEAD), is_tunnel=True)
        if not journey.plan.encrypted and packet.destination and start.namespace in journey.captures:
            return replace(leg, tunnel=_transits(journey, outer, start, tunnel=True))
    # With br_netfilter, a packet for the bridge's own address is filtered before it appears on the bridge.
    port = next((one for one in reversed(entered) if not one.seen.outgoing), None)
    bridge = journey.bridge(port.link) if port is not None and not port.seen.foreign else None
    if port is not None and bridge is not None and port is tail[-1]:
        arrival = port._replace(link=bridge)
        return Leg((*steps, arrival), (*transits, _arrived(journey, arrival, port.link)))
    return leg


def _transits(
    journey: Journey, steps: Sequence[PathStep], origin: Transit | None, *, tunnel: bool
) -> tuple[Transit, ...]:
    transits = [] if origin is None else [origin]
    for before, step in zip((None, *steps), steps, strict=False):
        if journey.bridge(step.link) is not None or step.link.details.master:
            continue
        if not step.seen.outgoing and not step.seen.foreign:
            port = before.link if before is not None and journey.bridge(before.link) == step.link else None
            if transits and transits[-1].departure is None and transits[-1].arrival is not None:
                transits.pop()  # it only passed the parent of a VLAN or ipvlan interface
            transit, to = _arrived(journey, step, port), (step.seen.destination, step.seen.port)
            if (
                port is not None
                and before is not None
                and not tunnel
                and (before.seen.destination, before.seen.port) != to
            ):
                # With br_netfilter, NAT has happened between the bridge's port and the bridge.
                original = replace(transit.packet, destination=before.seen.destination, port=before.seen.port)
                transit = replace(transit, packet=original, translated=to)
            transits.append(transit)
        elif before is not None and not before.seen.outgoing and journey.bridge(before.link) == step.link:
            # With br_netfilter, a packet that NAT keeps on its bridge appears there only on its way out.
            transit = _arrived(journey, before._replace(link=step.link), before.link)
            has_left = any(one.seen.outgoing and journey.bridge(one.link) == step.link for one in steps)
            to = (step.seen.destination, step.seen.port)
            transits.append(replace(transit, translated=to, departure=step if has_left else None))
        elif step.seen.outgoing and transits and (last := transits[-1]).namespace == step.namespace:
            to = (step.seen.destination, step.seen.port)
            changed = not tunnel and to != (last.packet.destination, last.packet.port)
            if last.departure is None:
                transits[-1] = replace(last, departure=step, translated=to if changed else None)
    own = {one.namespace: journey.addresses(one.namespace) for one in transits}
    return tuple(replace(one, packet=replace(one.packet, local_addresses=own[one.namespace])) for one in transits)


def _arrived(journey: Journey, step: PathStep, port: PathLink | None) -> Transit:
    packet = replace(
        _packet(journey, step.seen, Traversal.FORWARD),
        in_interface=step.link.details.name,
        in_port=port.details.name if port is not None else "",
        local_addresses=journey.addresses(step.namespace),
    )
    return Transit(step.namespace, packet, step, is_tunnel=step.seen.tunnel is not None)


def _packet(journey: Journey, seen: PacketSighting, traversal: Traversal) -> FirewallPacket:
    if seen.tunnel is not None:
        source, destination, source_port = seen.tunnel
        size = seen.size + _VXLAN_OVERHEAD
        return FirewallPacket(
            traversal, "udp", source, destination, source_port, journey.plan.data_port, size, is_one_way=True
        )
    ends = (seen.source, seen.destination, seen.source_port, seen.port)
    return FirewallPacket(traversal, seen.protocol, *ends, seen.size, is_reply=seen.role == "reply")


def bridged(journey: Journey, port: PathStep, out_port: PathLink | None) -> FirewallPacket:
    """Describes a captured packet as the firewall sees it while the packet crosses a Linux bridge.

    ``port`` is the capture at the bridge port where the packet entered. ``out_port`` is the outgoing port, if known.
    """
    bridge, six = journey.bridge(port.link), ":" in port.seen.destination
    name = bridge.details.name if bridge is not None else ""
    calls = journey.captures[port.namespace].settings.get(f"bridge/bridge-nf-call-ip{'6' if six else ''}tables", 0)
    return replace(
        _packet(journey, port.seen, Traversal.BRIDGE),
        in_interface=name,
        out_interface=name,
        in_port=port.link.details.name,
        out_port=out_port.details.name if out_port is not None else "",
        local_addresses=journey.addresses(port.namespace),
        bridge_netfilter=bool(calls) and bridge is not None,
    )
