"""Finds layer 2 causes of packet loss: problems with an interface, a bridge, a queueing discipline or ARP."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from ipaddress import ip_interface

from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.fault import NetworkFault
from backends.diagnosis.firewall.matching import within
from backends.diagnosis.fix import NO_FIX, Fix, FixEffect
from backends.diagnosis.follow.ip_routes import choice_of, fault_in, setting_name, sysctl
from backends.diagnosis.follow.journey import Journey, PathLink, PathStep
from backends.diagnosis.follow.transits import Transit
from backends.model.network import LAN_DRIVERS
from backends.util.quoting import command_line

#: Queueing disciplines that distributions set up. They drop packets only under load.
_DEFAULT_QDISCS = frozenset({"fq", "fq_codel", "mq", "pfifo_fast"})
_FILTER_QDISCS = ("ingress", "clsact")
#: The ranges from which Docker takes a subnet if none is given, and the size of each subnet.
_DEFAULT_POOLS = (("172.16.0.0/12", "/16"), ("192.168.0.0/16", "/20"))


def broken(journey: Journey, segment: list[PathLink], size: int) -> Iterator[NetworkFault]:
    """Yields the problems of the interfaces in ``segment``, such as being down or having an MTU below ``size``.

    Root causes come before their symptoms: an interface that is down comes before its peer's lost carrier.
    """
    for link in segment:
        if not link.details.up:
            fix = Fix.of(FixEffect.INTERFACE, "ip link set", link.details.name, "up")
            yield fault_in(
                link.namespace, FaultCause.INTERFACE_DOWN, f"Interface {link}{_role(journey, link)} is down.", fix=fix
            )
    for link in segment:
        own, space, peer = link.details, link.namespace, journey.peer(link)
        is_port = own.kind == "vxlan" or (own.kind == "veth" and not own.master and not _has_address(link))
        if is_port and not own.master and (own.kind == "vxlan" or (peer is not None and _has_address(peer))):
            bridge = _bridge_for(journey, link, peer)
            message = f"{link}{_role(journey, link)} is not attached to a bridge."
            fix = Fix.of(FixEffect.INTERFACE, "ip link set", own.name, "master", bridge) if bridge else NO_FIX
            hint = "a program such as NetworkManager may have taken over the interface"
            yield fault_in(space, FaultCause.INTERFACE_TAKEN_OVER, message, hint, fix=fix)
        if not own.forwarding and own.up and own.carrier:
            message = f"The bridge port {link}{_role(journey, link)} is not in the forwarding state."
            yield fault_in(
                space,
                FaultCause.BRIDGE_PORT,
                message,
                fix=Fix.of(FixEffect.INTERFACE, "bridge link set dev", own.name, "state", 3),
            )
    isolated = [one for one in segment if one.details.isolated]
    if len(isolated) > 1 and isolated[0].namespace == isolated[1].namespace:
        first, second = isolated[0].details.name, isolated[1].details.name
        message = f"The bridge ports {first} and {isolated[1]} are isolated from each other."
        fix = Fix.of(FixEffect.INTERFACE, "bridge link set dev", second, "isolated", "off")
        yield fault_in(isolated[0].namespace, FaultCause.BRIDGE_PORT, message, fix=fix)
    siblings = [one for one in (*segment[:1], *segment[1:][-1:]) if one.details.mode]
    apart = [one for one in siblings if one.details.mode != "bridge"]
    if len(siblings) > 1 and apart and journey.peer(siblings[0]) == journey.peer(siblings[1]):
        mode, space = apart[0].details.mode, apart[0].namespace
        message = f"{apart[0]} is a macvlan interface in {mode} mode: containers on the same parent cannot reach it."
        commands = (
            link.namespace.enter(
                Fix.of(FixEffect.INTERFACE, "ip link set", link.details.name, "type", "macvlan", "mode", "bridge")
            )
            for link in apart
        )
        hint = "to keep this, create the network with -o macvlan_mode=bridge"
        yield fault_in(space.host, FaultCause.BRIDGE_PORT, message, hint, fix=Fix.chain(*commands))
    tunnels = [one for one in segment if one.details.kind == "vxlan"]
    if len({(one.details.port, one.details.vni) for one in tunnels}) > 1:
        ends = " and ".join(f"{one} (port {one.details.port}, VNI {one.details.vni})" for one in tunnels)
        yield fault_in(tunnels[-1].namespace, FaultCause.VXLAN_BLOCKED, f"The VXLAN devices differ: {ends}.")
    for link in sorted(segment, key=lambda one: one.details.kind == "bridge"):  # a bridge inherits its ports' MTU
        if 0 < link.details.mtu < size - 4:  # drivers leave room for a VLAN tag
            message = (
                f"{link}{_role(journey, link)} has an MTU of {link.details.mtu}, and drops packets of {size} bytes."
            )
            fix = Fix.of(
                FixEffect.MTU, "ip link set", link.details.name, "mtu", max(one.details.mtu for one in segment)
            )
            yield fault_in(link.namespace, FaultCause.MTU, message, "connections open, then hang", fix=fix)
    for link in segment:
        if link.details.up and not link.details.carrier and link.details.kind != "bridge":
            message = f"Interface {link} has no carrier: its cable or its other end is down."
            yield fault_in(link.namespace, FaultCause.INTERFACE_DOWN, message)


def _has_address(link: PathLink) -> bool:
    return any(not text.startswith("fe80") for text in link.details.addresses)


def _role(journey: Journey, link: PathLink) -> str:
    """Returns a phrase that says which container a veth leads to, such as ``, the veth of web.1,``.

    Messages put the phrase after the interface's name. It is empty if the interface has an IP address or its peer is
    unknown.
    """
    peer = journey.peer(link) if not _has_address(link) else None
    return f", the veth of {peer.namespace.label}," if peer is not None and peer.namespace.label else ""


def _bridge_for(journey: Journey, port: PathLink, peer: PathLink | None) -> str:
    bridges = [one.details for one in journey.links if one.namespace == port.namespace and one.details.kind == "bridge"]
    inside = [text.partition("/")[0] for text in (peer.details.addresses if peer is not None else ())]
    for bridge in bridges:
        subnets = [text for text in bridge.addresses if not text.startswith("fe80")]
        if port.namespace.at or any(within(address, subnet) for address in inside for subnet in subnets):
            return bridge.name
    return ""


def traffic_control(
    journey: Journey, entered: Iterable[PathLink], not_left: Iterable[PathLink], *, counted: bool
) -> NetworkFault | None:
    """Finds a tc qdisc that explains why a packet was lost.

    ``entered`` holds the interfaces on which the packet arrived. ``not_left`` holds the interfaces through which it
    should have left, but did not.

    If ``counted`` is true, a qdisc is reported only if its drop counter has increased. Otherwise, any qdisc that can
    hold filters is reported as a probable cause. A filter can redirect packets elsewhere, which loses them without
    increasing the drop counter.
    """
    for link, is_ingress in (*((one, True) for one in entered), *((one, False) for one in not_left)):
        for queue in journey.captures[link.namespace].queues:
            if queue.interface != link.details.name or queue.kind in _DEFAULT_QDISCS:
                continue
            if queue.kind != "clsact" and (queue.kind == "ingress") is not is_ingress:
                continue
            if queue.drops > 0 if counted else queue.kind in _FILTER_QDISCS:
                verb = "stops" if counted else "probably stops"
                message = f"The {queue.kind} qdisc (tc) of {link}{_role(journey, link)} {verb} the packets."
                where = queue.kind if queue.kind in _FILTER_QDISCS else "root"
                fix = Fix.of(FixEffect.TRAFFIC_CONTROL, "tc qdisc del dev", queue.interface, where)
                count = (
                    f"packets that it dropped or queued during the test: {queue.drops}"
                    if counted
                    else "no other cause was found there"
                )
                fix = fix.warned("this also removes all of its filters, eBPF programs included")
                return fault_in(link.namespace, FaultCause.TRAFFIC_CONTROL, message, count, fix=fix)
    return None


def xdp(links: Iterable[PathLink]) -> NetworkFault | None:
    """Reports the first of ``links`` that has an XDP program, which can drop packets before a capture sees them."""
    link = next((one for one in links if one.details.xdp), None)
    if link is None:
        return None
    message = f"The packets vanish at {link}, which has an XDP program."
    show = command_line("ip -d link show", link.details.name)
    return fault_in(link.namespace, FaultCause.TRAFFIC_CONTROL, message, f"to identify the program, run {show}")


def wrong_mac(transit: Transit, sender: PathLink, owner: PathLink) -> NetworkFault | None:
    """Detects MAC address problems between the interface ``sender`` and its next hop's interface, ``owner``.

    These are a duplicate MAC address, disabled ARP, and an ARP entry with the wrong MAC address.
    """
    cached, address = transit.routing.next_mac if transit.routing is not None else None, transit.next_hop
    if sender.details.mac == owner.details.mac != "" and sender.details.kind in ("veth", "macvlan"):
        message = f"{sender} and {owner} have the same MAC address, {owner.details.mac}."
        return fault_in(owner.namespace, FaultCause.DUPLICATE_ADDRESS, message, "check mac_address in their settings")
    # Tunnels never use ARP.
    for link in (sender, owner) if (choice := choice_of(transit)) is not None and not choice.is_special else ():
        if (
            not link.details.arp
            and link.details.kind in ("", "veth", "bridge", "macvlan")
            and link.details.mac.strip("0:")
        ):
            fix = Fix.of(FixEffect.INTERFACE, "ip link set", link.details.name, "arp", "on")
            return fault_in(link.namespace, FaultCause.KERNEL_SETTING, f"ARP is switched off on {link}.", fix=fix)
    if not cached or cached == owner.details.mac or not owner.details.mac:
        return None
    if transit.routing is not None and cached in transit.routing.claims:
        return None  # proxy ARP, as in many clouds
    message = f"{transit.namespace} sends {transit.what} for {address} to the wrong MAC address."
    fix = Fix.of(FixEffect.NEIGHBOUR, "ip neigh del", address, "dev", sender.details.name)
    entry = f"its neighbour entry is {cached}, but {owner} has {owner.details.mac}"
    hint = "the entry is static or out of date, or another host uses the same IP address"
    return fault_in(transit.namespace, FaultCause.STALE_NEIGHBOUR, message, entry, hint, fix=fix)


def contested(transit: Transit, sender: PathLink) -> NetworkFault | None:
    """Detects a duplicate IP address or a stale ARP entry for the next hop, from the replies to a fresh ARP request."""
    state, address = transit.routing, transit.next_hop
    if state is None or not state.claims or not state.next_mac:
        return None
    if len(state.claims) > 1:
        message = f"Several hosts reply to ARP from {transit.namespace} for {address}: {' and '.join(state.claims)}."
        return fault_in(transit.namespace, FaultCause.DUPLICATE_ADDRESS, message, f"its packets go to {state.next_mac}")
    if state.next_mac in state.claims:
        return None
    message = f"{transit.namespace} sends {transit.what} for {address} to the wrong MAC address."
    fix = Fix.of(FixEffect.NEIGHBOUR, "ip neigh del", address, "dev", sender.details.name)
    entry = f"its neighbour entry is {state.next_mac}, but {state.claims[0]} responds to ARP"
    return fault_in(transit.namespace, FaultCause.STALE_NEIGHBOUR, message, entry, fix=fix)


def wrong_port(journey: Journey, tail: Iterable[PathStep], owner: PathLink) -> NetworkFault | None:
    """Detects that a bridge sent a frame out of the wrong port.

    ``tail`` lists the places where the frame was last captured. ``owner`` is the interface that should have received
    the frame.
    """
    right = journey.peer(owner)
    used = [one.link for one in tail if one.seen.outgoing and journey.bridge(one.link) == journey.bridge(right)]
    if right is None or not right.details.master or len(used) != 1 or used[0] == right:
        return None
    name = used[0].details.name
    message = f"The bridge sends frames for {owner.namespace.label} to {name} instead of {right}."
    fix = Fix.of(FixEffect.NEIGHBOUR, "bridge fdb del", owner.details.mac, "dev", name, "master")
    return fault_in(
        right.namespace, FaultCause.STALE_FORWARDING, message, "its forwarding entry (bridge fdb) is wrong", fix=fix
    )


def unanswered(journey: Journey, address: str, owner: PathLink) -> NetworkFault | None:
    """Explains why an interface does not reply to ARP or neighbour discovery for its own IP address.

    ``owner`` is that interface. Returns ``None`` if the configuration shows no reason.
    """
    space, own = owner.namespace, owner.details
    if address in own.duplicates:
        message = f"{owner} does not use its address {address}: another host had it when it was added (dadfailed)."
        text = next(one for one in own.addresses if one.partition("/")[0] == address)
        fix = Fix.chain(
            Fix.of(FixEffect.DELETE_ADDRESS, "ip address del", text, "dev", own.name),
            Fix.of(FixEffect.ADD_ADDRESS, "ip address add", text, "dev", own.name),
        )
        return fault_in(space, FaultCause.DUPLICATE_ADDRESS, message, "first remove it from the other host", fix=fix)
    # The node's interface on the network that the request is broadcast on.
    others = (one for one in journey.links if one.namespace == space.host and one.details.name != "lo")
    lan = next((one for one in others if any(within(address, text) for text in one.details.addresses)), None)
    parent = journey.peer(owner) if own.kind in LAN_DRIVERS else None
    if parent is not None and lan is not None and not any(within(address, text) for text in parent.details.addresses):
        message = (
            f"{owner} is attached to {parent.details.name}, but {space.node} reaches its subnet on {lan.details.name}."
        )
        hint = f"create the network with -o parent={lan.details.name}"
        return fault_in(space.host, FaultCause.NO_ROUTE, message, hint)
    incoming = lan.details.name if lan is not None and not space.at else own.name
    settings = journey.captures[space].settings
    for name in (f"ipv4/conf/{one}/arp_ignore" for one in ("all", incoming) if ":" not in address):
        if settings.get(name, 0) > (2 if incoming == own.name else 0):
            which = "" if incoming == own.name else f" on {incoming} for {address}, which is on {own.name}"
            message = f"{space} ignores ARP requests{which}: {setting_name(name)} is {settings[name]}."
            return fault_in(space, FaultCause.KERNEL_SETTING, message, fix=sysctl(name, 0))
    return None


def not_proxied(journey: Journey, transit: Transit) -> NetworkFault | None:
    """Detects missing proxy ARP or proxy NDP for a container on another node's bridge network.

    The sender treats the container's address as on-link and asks for its MAC address. That request does not reach a
    container behind a bridge, so the container's node must reply instead.
    """
    address = transit.next_hop
    home = journey.plan.servers.get(address, transit.namespace.node_id)
    for step in journey.steps("arp request") if home != transit.namespace.node_id else ():
        space, name = step.namespace, step.link.details.name
        if space.at or space.node_id != home or step.seen.outgoing or step.seen.destination != address:
            continue
        if not any(one.details.has_address(address) and journey.is_node_local(one) for one in journey.links):
            return None
        path = f"ipv6/conf/{name}/proxy_ndp" if ":" in address else f"ipv4/conf/{name}/proxy_arp"
        is_off = journey.captures[space].settings.get(path) == 0
        entry = Fix.of(FixEffect.NEIGHBOUR, "ip -6 neigh replace proxy", address, "dev", name)
        if is_off or ":" in address:
            message = (
                f"{transit.namespace} sends {'NDP' if ':' in address else 'ARP'} requests for {address}, but that "
                f"container is behind a bridge on {space}, which does not proxy them."
            )
            why = f"{setting_name(path)} is 0" if is_off else "it needs a proxy entry for that address"
            commands = Fix.chain(sysctl(path, 1) if is_off else NO_FIX, entry if ":" in address else NO_FIX)
            advice = f"run {commands}; Docker's firewall rules must also allow packets that are routed to a container"
            return fault_in(space, FaultCause.KERNEL_SETTING, message, why, advice)
    return None


def foreign_subnet(journey: Journey, transit: Transit, sender: PathLink) -> NetworkFault | None:
    """Detects a macvlan or ipvlan network whose gateway is outside the subnet of its parent interface."""
    parent = journey.peer(sender) if sender.details.kind in LAN_DRIVERS else None
    if parent is None or transit.next_hop == transit.destination:
        return None
    lan = [
        text for text in parent.details.addresses if (":" in text) == (":" in transit.next_hop) and text[:4] != "fe80"
    ]
    if not lan or any(within(transit.next_hop, text) for text in lan):
        return None
    own = next((text for text in sender.details.addresses if within(transit.next_hop, text)), "another subnet")
    # A LAN may have a second subnet with its own router, but that is unlikely to be one of Docker's default subnets.
    is_dockers = any(within(transit.next_hop, pool) and own.endswith(size) for pool, size in _DEFAULT_POOLS)
    is_dockers = is_dockers and any(within(transit.destination, text) for text in lan)
    if transit.routing is None or not (is_dockers or transit.routing.next_mac == "" or transit.routing.claims[1:]):
        return None
    message = (
        f"{sender} has {own}, but its parent {parent.details.name} is on {ip_interface(lan[0]).network}: "
        f"{transit.next_hop} is not a gateway on that network."
    )
    hint = f"create the {sender.details.kind} network on each node with the --subnet and --gateway of that LAN"
    return fault_in(sender.namespace, FaultCause.NO_ROUTE, message, hint)


def no_hairpin(journey: Journey, port: PathLink, destination: str) -> NetworkFault | None:
    """Detects a packet that is lost because hairpin mode is off on a container's bridge port.

    Hairpin mode is needed when NAT sends a packet back to the container that sent it.
    """
    sender, name = journey.peer(port) if port.details.master else None, port.details.name
    if sender is None or port.details.hairpin or not sender.details.has_address(destination):
        return None
    message = (
        f"NAT on {port.namespace} sends the packets of {sender.namespace.label} back to itself, "
        f"but hairpin mode is off on its bridge port {name}."
    )
    fix = Fix.of(FixEffect.INTERFACE, "bridge link set dev", name, "hairpin", "on")
    hint = f"these packets also need source NAT (MASQUERADE) on {port.namespace}"
    return fault_in(port.namespace, FaultCause.BRIDGE_PORT, message, hint, fix=fix)
