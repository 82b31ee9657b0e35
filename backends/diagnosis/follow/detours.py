"""Finds the first place where a packet was routed the wrong way during a connectivity test.

That routing decision is the real cause of the failure, even if something else drops the packet later.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from ipaddress import ip_interface
from typing import NamedTuple

import msgspec

from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.fault import NetworkFault
from backends.diagnosis.firewall.decide import FirewallOutcome
from backends.diagnosis.firewall.matching import within
from backends.diagnosis.fix import NO_FIX, Fix, FixEffect
from backends.diagnosis.follow.ip_routes import (
    MAIN_TABLE,
    RouteChoice,
    blame_choice,
    choice_of,
    fault_in,
    prefix_length,
)
from backends.diagnosis.follow.journey import Journey, PathLink
from backends.diagnosis.follow.transits import Leg, Transit
from backends.nodes.probe.packet_responses import RoutingState


class _ExpectedExit(NamedTuple):
    """The interfaces through which a packet should leave a network namespace, with an explanation for the user."""

    links: Sequence[PathLink]
    reason: str
    subnet: str = ""
    """The destination's subnet, if it is directly connected."""
    gateway: str = ""
    """If the interface is a bridge: the IP address that it should have as its containers' gateway."""


def first_detour(journey: Journey, request: Leg, leg: Leg) -> NetworkFault | None:
    """Returns the first routing mistake that kept a test packet from reaching its destination, or ``None``.

    ``request`` is the packet's path to the server. ``leg`` is the path to examine, which is either that same path or
    the path of the reply.
    """
    return next(filter(None, _detours(journey, request, leg)), None)


def _detours(journey: Journey, request: Leg, leg: Leg) -> Iterator[NetworkFault | None]:
    for transits in (leg.transits, leg.tunnel):
        for at, transit in enumerate(transits):
            state, choice = transit.routing, choice_of(transit)
            if state is None or choice is None or _rejoins(journey, request, transit, transits[at + 1 :]):
                continue
            if state.route.local:
                yield _kept_locally(journey, transit, choice)
                continue
            yield _into_empty_bridge(journey, transit, state, choice)
            if (expected := _expected_exit(journey, request, transit)) and not _blocked_anyway(transit, expected):
                yield _wrong_exit(transit, state, choice, expected)
            yield _dead_end(journey, transit, choice)
    if leg.tunnel:
        yield _wrong_tunnel_source(journey, leg.tunnel[0], leg.tunnel[-1])


def _home(journey: Journey, address: str) -> str:
    """Returns the ID of the node that hosts ``address``, a server's or a node's IP address; empty if it is unknown."""
    plan = journey.plan
    return plan.servers.get(address) or next((id for id, own in plan.node_addresses.items() if own == address), "")


def _rejoins(journey: Journey, request: Leg, transit: Transit, later: Sequence[Transit]) -> bool:
    """Returns whether a test packet got closer to its destination despite taking an unexpected route.

    If so, the route is not at fault. ``transit`` is the packet's pass through the network namespace that chose the
    route. ``later`` has its passes through the following namespaces.
    """
    here, home = transit.namespace, _home(journey, transit.destination)
    passed = [one.namespace for one in request.transits]
    return_path = passed[: passed.index(here)] if transit.packet.is_reply and here in passed else []
    return any(
        space in return_path or home == space.node_id != here.node_id or transit.destination in journey.addresses(space)
        for space in (one.namespace for one in later)
    )


def _expected_exit(journey: Journey, request: Leg, transit: Transit) -> _ExpectedExit | None:
    space, to = transit.namespace, transit.destination
    owners = [
        link for link in journey.links if link.namespace.node_id == space.node_id and link.details.has_address(to)
    ]
    for owner in owners:
        if (bridge := journey.bridge(journey.peer(owner))) is not None and bridge.namespace == space:
            reason = f"{owner.namespace.label} is attached to {bridge.details.name}"
            subnet, sent = _subnet(owner, to), (one for one in request.transits if one.namespace == owner.namespace)
            first = str(ip_interface(subnet).network[1]) if subnet[-3:] not in ("/32", "128") else ""
            guess = "" if first in journey.plan.held.get(space.node_id, ()) else first
            return _ExpectedExit(
                [bridge], reason, subnet, next((one.next_hop for one in sent if one.next_hop != one.destination), guess)
            )
    is_here = bool(owners) or to in journey.plan.held.get(space.node_id, ())
    own = [link for link in journey.links if link.namespace == space and link.details.name != "lo"]
    direct = [link for link in own if _subnet(link, to) and (is_here or not journey.is_node_local(link))]
    incoming = {
        arrival.packet.in_interface
        for arrival in request.transits
        if transit.packet.is_reply and arrival.namespace == space and arrival.packet.source == to
    }
    if entry_links := [link for link in own if link.details.name in incoming]:
        subnet = _subnet(entry_links[0], to) if entry_links[0] in direct else ""
        return _ExpectedExit(entry_links, f"the request came in on {entry_links[0].details.name}", subnet)
    if not direct:
        return None
    if not _home(journey, to) and not owners and transit.departure is not None and transit.departure.link in direct:
        return None  # no capture shows whether it arrives, and a gateway on the right link may be intended
    # If the packet is stuck, the interface with the node's own swarm address is the one that leads to other nodes.
    is_stuck = transit.departure is None and _home(journey, to)
    advertised = journey.plan.node_addresses.get(space.node_id, "") if is_stuck else ""
    direct = [link for link in direct if link.details.has_address(advertised)] or direct
    return _ExpectedExit(direct, f"{to} is directly connected to {direct[0].details.name}", _subnet(direct[0], to))


def _subnet(link: PathLink, address: str) -> str:
    return next((str(ip_interface(text).network) for text in link.details.addresses if within(address, text)), "")


def _blocked_anyway(transit: Transit, expected: _ExpectedExit) -> bool:
    """Returns whether the firewall would block a misrouted packet even if it were routed to the expected interface."""
    if transit.departure is not None or transit.routing is None:
        return False
    route = msgspec.structs.replace(transit.routing.route, interface=expected.links[0].details.name)
    decision = replace(transit, routing=msgspec.structs.replace(transit.routing, route=route), before=None).decision()
    return decision is not None and decision.outcome is FirewallOutcome.BLOCKS


def _wrong_exit(
    transit: Transit, state: RoutingState, choice: RouteChoice, expected: _ExpectedExit
) -> NetworkFault | None:
    """Returns the routing problem that keeps a packet from leaving through the ``expected`` interface, if any."""
    route, link, names = choice.route, expected.links[0], {one.details.name for one in expected.links}
    used = transit.departure.seen.interface if transit.departure is not None else state.route.interface
    used = used or (route.interface if route is not None else "")
    # Some providers route even the local subnet through the default gateway.
    usual_gateways = {
        "",
        *(one.gateway for one in state.routes if one.table == MAIN_TABLE and not prefix_length(one.to)),
    }
    if used in names and (not expected.subnet or route is None or route.gateway in usual_gateways):
        return None
    if not any(one.details.up for one in expected.links):
        fix = Fix.of(FixEffect.INTERFACE, "ip link set", link.details.name, "up")
        return fault_in(transit.namespace, FaultCause.INTERFACE_DOWN, f"Interface {link} is down.", fix=fix)
    routes = [one for one in state.routes if one.interface in names and within(choice.address, one.to)]
    is_connected = any(one.table == MAIN_TABLE and not one.gateway for one in routes)
    is_wider = route is None or prefix_length(route.to) < prefix_length(expected.subnet or "/0")
    if expected.subnet and not is_connected and is_wider and not choice.by_policy:
        return _lost_route(transit, expected, used)
    if route is None or choice.rejects or route.interface != used:
        return None  # the packet has no usable route, or our route lookup disagrees with the kernel's
    if expected.subnet and not choice.is_special:
        message = f"{used} and {link} both have a route to {choice.address}, and the route via {used} is used."
        hint = f"{used} may be left over from a removed network"
        return fault_in(
            transit.namespace, FaultCause.SUBNET_OVERLAP, message, expected.reason, hint, fix=choice.removal
        )
    fault = blame_choice(transit, choice, expected.reason)
    if route.connected and not choice.by_policy:
        message = (
            f"{choice.address} is also in {route.to}, the subnet of {used} in {transit.namespace}: "
            f"{transit.what} to it go there, and not back through {link.details.name}."
        )
        hint = "for a lasting fix, give that network a subnet that the clients do not use"
        fault = replace(fault, cause=FaultCause.SUBNET_OVERLAP, message=message, evidence=(hint,))
    if expected.subnet or choice.by_policy or route.to.endswith(("/32", "/128")):
        return fault
    # Do not suggest deleting a broad route: other traffic, such as a VPN's, depends on it.
    if not routes:
        return fault if choice.is_special else fault.with_steps(NO_FIX)
    via = ("via", routes[0].gateway) if routes[0].gateway else ()
    fix = Fix.of(FixEffect.ROUTING, "ip route add", choice.address, *via, "dev", routes[0].interface)
    return fault.with_steps(transit.namespace.enter(fix))


def _lost_route(transit: Transit, expected: _ExpectedExit, used: str) -> NetworkFault:
    link, subnet = expected.links[0], ip_interface(expected.subnet).network
    has_address = bool(_subnet(link, transit.destination))
    effect = f"are routed via {used} instead" if used else "have no route"
    message = (
        f"{link} has lost its {'route to' if has_address else 'address in'} {subnet}: "
        f"{transit.what} to {transit.destination} {effect}."
    )
    fix, name = NO_FIX, link.details.name
    if has_address:
        fix = Fix.of(FixEffect.ROUTING, "ip route add", str(subnet), "dev", name)
    elif expected.gateway:
        fix = Fix.of(FixEffect.ADD_ADDRESS, "ip address add", f"{expected.gateway}/{subnet.prefixlen}", "dev", name)
    hint = "" if transit.namespace.at else "a network manager may have reset the interface"
    return fault_in(transit.namespace, FaultCause.NO_ROUTE, message, expected.reason, hint, fix=fix)


def _kept_locally(journey: Journey, transit: Transit, choice: RouteChoice) -> NetworkFault | None:
    """Detects a packet that is delivered locally because a local interface has an IP address of another node."""
    space, to = transit.namespace, transit.destination
    if choice.route is None or _home(journey, to) in ("", space.node_id):
        return None
    link = journey.link(space, choice.route.interface).details
    message = f"{to} is also assigned to {link.name} of {space}, so {transit.what} to it are delivered locally."
    own = next((text for text in link.addresses if text.partition("/")[0] == to), "")
    fix = Fix.of(FixEffect.DELETE_ADDRESS, "ip address del", own, "dev", link.name) if own else NO_FIX
    return fault_in(space, FaultCause.DUPLICATE_ADDRESS, message, fix=fix)


def _into_empty_bridge(
    journey: Journey, transit: Transit, state: RoutingState, choice: RouteChoice
) -> NetworkFault | None:
    """Detects a packet that is routed into a Docker bridge network where no container has its destination address.

    This usually means that the bridge's subnet overlaps with an external network.
    """
    route, space, to = choice.route, transit.namespace, transit.destination
    if route is None or not route.connected or route.kind or transit.departure is not None or state.next_mac:
        return None
    is_here = to in journey.plan.held.get(space.node_id, (to,)) or journey.plan.servers.get(to) == space.node_id
    is_redirected = transit.translated is not None and not transit.packet.is_reply
    if is_here or is_redirected or not journey.is_node_local(journey.link(space, route.interface)):
        return None
    message = (
        f"{to} is in {route.to}, the subnet of {route.interface} on {space}, "
        f"but no container there has that address: {transit.what} to it never leave the node."
    )
    hint = "if the address belongs to another machine, change the subnet of the overlapping Docker network"
    return fault_in(space, FaultCause.SUBNET_OVERLAP, message, hint)


def _dead_end(journey: Journey, transit: Transit, choice: RouteChoice) -> NetworkFault | None:
    if choice.route is None or choice.rejects:
        return None
    link = journey.link(transit.namespace, choice.route.interface).details
    if link.master and not choice.route.connected:
        hint = "a network manager may have added the route: configure it to ignore Docker's interfaces"
        return blame_choice(transit, choice, f"{link.name} is a bridge port", hint)
    is_returned = link.name == transit.packet.in_interface and not prefix_length(choice.route.to)
    if is_returned and transit.departure is None and transit.translated is None and not transit.is_tunnel:
        message = (
            f"{transit.namespace} receives the {transit.what} to {choice.address}, but has neither that address nor a "
            f"route to it: its default route leads back through {link.name}."
        )
        return fault_in(transit.namespace, FaultCause.NO_ROUTE, message)
    if not choice.is_special:
        return None
    is_dead = link.kind == "dummy" or not link.carrier
    return blame_choice(transit, choice, f"{link.name} is a dummy interface or has no carrier") if is_dead else None


def _wrong_tunnel_source(journey: Journey, sent: Transit, last: Transit) -> NetworkFault | None:
    """Detects VXLAN packets that are dropped because their source IP is not the sending node's data path address."""
    space, source = sent.namespace, last.packet.source
    expected = journey.plan.data_addresses.get(space.node_id, source)
    if source == expected or not last.is_local or sent.routing is None:
        return None
    now, then = last.decision(), replace(last, packet=replace(last.packet, source=expected), before=None).decision()
    if now is not None and now.outcome is FirewallOutcome.BLOCKS:
        if then is None or then.outcome is FirewallOutcome.BLOCKS:
            return None
        why = now.rule
    elif any(link.details.learning for link in journey.links if link.namespace.node_id == last.namespace.node_id):
        why = "a VXLAN device drops packets whose source differs from its forwarding entry (bridge fdb)"
    else:
        return None
    message = f"VXLAN packets from {space} come from {source} instead of {expected}, so {last.namespace} drops them."
    route, decision = sent.routing.route, sent.decision()
    if decision is not None and (rule := decision.rewrite) is not None:
        return fault_in(space, FaultCause.NODE_ADDRESS, message, f"NAT sets the source: {rule.rule}", why, fix=rule.fix)
    if sent.packet.source != source or expected not in journey.addresses(space):
        hint = f"{space} must advertise the address that the other nodes see, and NAT must not change it"
        return fault_in(space, FaultCause.NODE_ADDRESS, message, hint, why)
    via = ("via", route.gateway) if route.gateway else ()
    fix = Fix.of(FixEffect.ROUTING, "ip route replace", sent.destination, *via, "dev", route.interface, "src", expected)
    return fault_in(space, FaultCause.NODE_ADDRESS, message, "the route to that node sets the source IP", why, fix=fix)
