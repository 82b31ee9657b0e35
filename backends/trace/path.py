"""Checks the network path between the two ends of a connectivity test, such as two containers.

The checks cover virtual IPs, the connection between the nodes, overlay networks and packet sizes.
"""

from __future__ import annotations

from dataclasses import replace

from backends.faults import between, peers
from backends.faults.fault import FaultCause, NetworkFault
from backends.probe import responses
from backends.quoting import command_line
from backends.state.wording import listing, plural
from backends.swarm_ports import ESP, GOSSIP_PORT, GOSSIP_TCP, GOSSIP_UDP
from backends.trace.evidence import LOOPBACK, SMALL
from backends.trace.pair import HopOutcome, Pair, failed, in_namespace, passed, unknown

VIRTUAL, NODE, GOSSIP, VXLAN, SIZE = "virtual IP", "node", "gossip", "VXLAN", "size"
#: Packet loss ratio that counts as a fault, and the number of pings needed to measure it.
_MAX_LOSS, _MIN_SAMPLES = 0.04, 50


def check_virtual_ip(pair: Pair) -> HopOutcome:
    """Checks that the target service's virtual IP, if it has one, forwards connections to its tasks."""
    if not pair.networks:
        return unknown(VIRTUAL, "not tested: no shared network")
    if not pair.virtual:
        return passed(VIRTUAL, "not needed: its tasks are reached directly")
    address = pair.virtual[0]
    call = pair.evidence.connected.get((pair.a.name, address, pair.port))
    causes = (FaultCause.VIP_FORWARDING, FaultCause.VIP_WITHOUT_TASKS, FaultCause.STALE_ENDPOINT)
    if known := pair.known_fault(*causes):
        return failed(VIRTUAL, known)
    if call is None:
        return unknown(VIRTUAL, "could not be tested")
    targets = "the service's tasks" if pair.target.is_replica else plural(len(pair.target.endpoints), "running task")
    if call.result == "open":
        return passed(VIRTUAL, f"{address} forwards to {targets}", ms=call.ms)
    direct = [
        one.result
        for (name, host, port), one in pair.evidence.connected.items()
        if name == pair.a.name and port == pair.port and host not in (*pair.virtual, LOOPBACK)
    ]
    if not direct or set(direct) != {"open"}:
        return unknown(VIRTUAL, f"{address}: {call.result}; its tasks: {listing(sorted(set(direct))) or 'not tested'}")
    node = pair.node(pair.a)
    if lacking := pair.known_fault(FaultCause.KERNEL_MODULE):
        return failed(VIRTUAL, lacking, f"{address}: {call.result}, while the tasks themselves respond")
    cause = FaultCause.VIP_WITHOUT_TASKS if call.result == "refused" else FaultCause.VIP_FORWARDING
    message = f"The virtual IP {address} of {pair.target.name} does not respond on {node}, but its tasks do."
    fix = command_line("docker service update --endpoint-mode dnsrr", pair.target.name)
    return pair.fail(VIRTUAL, cause, message, fix, "", f"{address}: {call.result}", node=node)


def unreachable_node_fault(pair: Pair, id: str = "") -> NetworkFault | None:
    """Returns why the node that a connectivity test starts from cannot reach node ``id``, or ``None``.

    Uses ping and connection results too, because Swarm takes half a minute to mark a node as down.
    """
    id = id or (pair.b.node_id if pair.b is not None else "")
    if id in ("", pair.a.node_id):
        return None
    view, calls = pair.view, pair.evidence.gossip(id)
    a, b, address = pair.node(pair.a), view.name(id), view.address(id)
    down = next((one for one in pair.known_faults(FaultCause.NODE_DOWN) if one.where.node == b), None)
    call, ping = calls.get(pair.a.node_id), pair.evidence.pinged.get((a, address, SMALL))
    through = pair.evidence.ping(pair.a, pair.address) if pair.address else None
    if through is not None and through.result == "ok":
        return down
    wrong = [fault for one in (id, pair.a.node_id) if one in view.nodes and (fault := _misaddressed(pair, one))]
    if wrong:
        return wrong[0]
    if call is None or call in ("ok", "refused") or (ping is not None and ping.result == "ok"):
        return down
    detail = f"{address}, port {GOSSIP_PORT}: {call} from {a}"
    can_reach = sorted(view.name(caller) for caller, result in calls.items() if result == "ok")
    if ping is None or not (can_reach or id in view.nodes):
        responds_to_us = id in view.nodes or any(node == id for node, _ in view.networks)
        if down or responds_to_us:
            return down
        message = f"{b} is down or disconnected: neither {a} nor dnet-tui can reach it."
        return pair.fault(FaultCause.NODE_DOWN, message, "", "", detail, node=b)
    others = listing(can_reach) or "dnet-tui"
    if call == "timed out":
        message = f"All traffic from {a} to {b} is dropped, although {others} can reach {b}."
        fix = pair.allow_command(id, view.address(pair.a.node_id), GOSSIP_TCP)
        return pair.fault(FaultCause.FIREWALL, message, fix, b, detail)
    message, fix = f"{a} has no route to {b}, {address}: {call}.", command_line("ip route get", address)
    return pair.fault(FaultCause.NO_ROUTE, message, fix, a, f"{others} can reach it", node=a)


def _misaddressed(pair: Pair, id: str) -> NetworkFault | None:
    """Returns a fault if node ``id`` seems to advertise the wrong IP address to the swarm."""
    view, address = pair.view, pair.view.address(id)
    calls = {view.name(caller): result for caller, result in pair.evidence.gossip(id).items()}
    if not view.seen_at(id) or not calls or "ok" in calls.values():
        return None
    pings = {caller: one.result for (caller, host, _), one in pair.evidence.pinged.items() if host == address}
    if any(result != "refused" and pings.get(caller) == "ok" for caller, result in calls.items()):
        return None
    detail = f"{address}, port {GOSSIP_PORT}: {listing(sorted(set(calls.values())))}"
    fault = peers.wrong_advertise_address(view, id, listing(list(calls)), detail)
    return replace(fault, where=pair.where(view.name(id)))


def check_node(pair: Pair) -> HopOutcome:
    """Checks that the nodes at both ends of a connectivity trace are up and can reach each other."""
    if pair.b is None:
        return unknown(NODE, "the target is not running")
    if cut := unreachable_node_fault(pair):
        return failed(NODE, cut)
    names = list(dict.fromkeys((pair.node(pair.a), pair.node(pair.b))))
    # A detached external interface does not affect traffic within an overlay.
    local = (FaultCause.INTERFACE_TAKEN_OVER,) if any(one.driver == "bridge" for one in pair.networks) else ()
    if known := pair.known_fault(FaultCause.NODE_DOWN, FaultCause.ENGINE_HUNG, *local):
        return failed(NODE, known)
    if len(names) == 1:
        return passed(NODE, f"both are on {names[0]}")
    if missing := [pair.node(end) for end in (pair.a, pair.b) if end.node_id not in pair.view.nodes]:
        return unknown(NODE, f"{listing(missing)} could not be inspected")
    return passed(NODE, f"{listing(names)} are up, and so are their engines")


def check_gossip(pair: Pair) -> HopOutcome:
    """Checks that the two nodes in a connectivity trace can exchange service discovery gossip on port 7946."""
    if not pair.cross_node or pair.b is None:
        return passed(GOSSIP, "not needed: same node")
    if known := pair.known_fault(FaultCause.GOSSIP_BLOCKED):
        return failed(GOSSIP, known)
    a, b = pair.node(pair.a), pair.node(pair.b)
    call = pair.evidence.gossip(pair.b.node_id).get(pair.a.node_id, "ok")
    if call != "ok":
        ping = pair.evidence.pinged.get((a, pair.view.address(pair.b.node_id), SMALL))
        if ping is not None and ping.result != "ok":
            return unknown(GOSSIP, f"port {GOSSIP_PORT} on {b}: {call}; the whole node is unreachable")
        message = f"{a} cannot reach port 7946 on {b}, which nodes use for service discovery."
        ports, detail, arrived = (GOSSIP_TCP, GOSSIP_UDP), f"TCP 7946: {call}", call != "timed out"
        return failed(GOSSIP, pair.blocked(pair.a.node_id, pair.b.node_id, ports, message, detail, arrived=arrived))
    if not any(node in (pair.a.node_id, pair.b.node_id) for node, _ in pair.view.networks):
        return unknown(GOSSIP, "their engines could not be queried")
    return passed(GOSSIP, f"{a} and {b} list each other as peers")


def check_vxlan(pair: Pair) -> HopOutcome:
    """Checks that a small ping gets from the source container of a connectivity test to its destination.

    On an overlay network, a ping between containers on different nodes also tests the VXLAN tunnel.
    """
    if not pair.address or pair.b is None:
        return unknown(VXLAN, "no path to test")
    ping = pair.evidence.ping(pair.a, pair.address)
    if ping is None and not pair.cross_node:
        return passed(VXLAN, "not needed: same node")
    if ping is None:
        return unknown(VXLAN, "the test could not be run from the source")
    stale = _stale(pair)
    if ping.result == "ok" and stale is not None:
        return failed(VXLAN, stale, f"{pair.address} responds, but not reliably")
    if ping.result == "ok" and ping.lost > ping.sent * _MAX_LOSS and ping.sent > _MIN_SAMPLES:
        return failed(VXLAN, _packet_loss_fault(pair, ping), f"{pair.address}: {ping.lost} of {ping.sent} packets lost")
    if ping.result == "ok":
        lost = f", but {ping.lost} of {ping.sent} were lost" if ping.lost else ""
        return passed(
            VXLAN, f"{pair.address} responds to small packets{lost}" if pair.cross_node else "same node", ms=ping.ms
        )
    if fault := stale or pair.overlay_interface_fault(pair.address):
        return failed(VXLAN, fault, f"{pair.address}: {ping.result}")
    if pair.networks and pair.networks[0].driver != "overlay" and pair.cross_node:
        message = f"{pair.b.name} does not respond to {pair.a.name} on {pair.networks[0].name}."
        hint = "hypervisors and switches drop the MAC addresses of macvlan containers unless configured to allow them"
        return pair.fail(VXLAN, FaultCause.NO_ANSWER, message, "", "", hint)
    if not pair.cross_node:
        if cut := pair.known_fault(FaultCause.INTERFACE_TAKEN_OVER):
            return failed(VXLAN, cut)
        if pair.networks and pair.networks[0].options.get("com.docker.network.bridge.enable_icc") == "false":
            name = pair.networks[0].name
            message = f"{name} isolates its containers: it was created with enable_icc=false."
            connect = (command_line("docker network connect", f"{name}-2", end.name) for end in (pair.a, pair.b))
            fix = "; ".join((command_line("docker network create", f"{name}-2"), *connect))
            return pair.fail(VXLAN, FaultCause.FIREWALL, message, fix, pair.node(pair.a))
        message = f"{pair.b.name} does not respond to {pair.a.name}, although both are on {pair.node(pair.a)}."
        return pair.fail(VXLAN, FaultCause.FIREWALL, message, node=pair.node(pair.a))
    return failed(VXLAN, _total_loss_fault(pair), f"{pair.address}: {ping.result}")


def _stale(pair: Pair) -> NetworkFault | None:
    """Reports a duplicate IP address or a stale ARP or FDB entry that misroutes the connection being tested.

    Returns ``None`` if there is no such problem.
    """
    causes = (FaultCause.STALE_FORWARDING, FaultCause.STALE_NEIGHBOUR, FaultCause.DUPLICATE_ADDRESS)
    for fault in pair.known_faults(*causes):
        if pair.address == fault.address:
            return fault
    source = pair.view.containers.get(pair.a.id)
    actual_mac = source.neighbours.get(pair.address) if source is not None else None
    if not actual_mac or pair.b is None or pair.networks[0].driver != "overlay":
        return None
    expected_mac = peers.mac_address(pair.view, pair.networks[0].id, pair.b.node_id, pair.address)
    if actual_mac == expected_mac:
        return None
    message = f"{pair.a.name} has cached the wrong MAC address for {pair.b.name} ({pair.address})."
    detail = f"its neighbour entry is {actual_mac}, {pair.b.name} has {expected_mac}"
    fix, node = in_namespace(pair.a, "ip neigh flush all"), pair.node(pair.a)
    return pair.fault(FaultCause.STALE_NEIGHBOUR, message, fix, node, detail, node=node)


def _packet_loss_fault(pair: Pair, ping: responses.PingResult) -> NetworkFault:
    assert pair.b is not None
    share = f"{100 * ping.lost / ping.sent:.0f} % of packets"
    message = f"{share} between {pair.a.name} and {pair.b.name} are lost: connections are slow or break."
    a, b = (pair.view.address(end.node_id) for end in (pair.a, pair.b))
    for endpoint, sender in ((pair.b, a), (pair.a, b)):
        if fix := pair.allow_command(endpoint.node_id, sender, f"{pair.view.data_port} udp"):
            node = pair.node(endpoint)
            return pair.fault(
                FaultCause.PACKET_LOSS, message, fix, node, "a firewall rule drops some packets", node=node
            )
    directions = ((pair.node(pair.a), _packet_counts(pair, a, b)), (pair.node(pair.b), _packet_counts(pair, b, a)))
    details = [
        f"packets from {node}: {counts['sent']} sent, {counts['passed']} arrived"
        for node, counts in directions
        if counts["sent"]
    ]
    return pair.fault(FaultCause.PACKET_LOSS, message, "", "", *details)


def _total_loss_fault(pair: Pair) -> NetworkFault:
    """Returns the cause of total packet loss between two nodes, by comparing the packets sent with those received."""
    assert pair.b is not None
    view, a, b = pair.view, pair.node(pair.a), pair.node(pair.b)
    address, own = view.address(pair.b.node_id), view.address(pair.a.node_id)
    port = view.data_port
    encrypted = any(network.encrypted for network in pair.networks)
    forward, reverse = _packet_counts(pair, own, address), _packet_counts(pair, address, own)
    if pair.a.node_id in pair.evidence.sniffed and not forward["sent"]:
        if fix := pair.allow_command(pair.a.node_id, own, f"{port} udp"):
            message = f"The firewall on {a} drops its own outgoing VXLAN packets (UDP {port})."
            return pair.fault(FaultCause.VXLAN_BLOCKED, message, fix, a, node=a)
        message = f"Packets from {pair.a.name} to {pair.b.name} do not leave {a}."
        return pair.fault(FaultCause.NO_ANSWER, message, "", "", f"no packet for {address} left its interfaces", node=a)
    source, target, blocked = pair.a.node_id, pair.b.node_id, forward
    if forward["passed"] and reverse["sent"]:
        source, target, blocked, a, b = target, source, reverse, b, a
    filtered = blocked["arrived"] > blocked["passed"]
    detail = (
        f"{blocked['sent']} sent from {a}, {blocked['arrived']} seen on {b}, {blocked['passed']} passed its firewall"
    )
    errors = view.nodes[target].secrets if target in view.nodes else {}
    if encrypted and (keys := errors.get("XfrmInNoStates", 0) or blocked["passed"]):
        message = f"Encrypted packets from {a} cannot be decrypted on {b}: the IPsec key is missing."
        count = f"at least {keys} packets arrived without a known key"
        fault = pair.fault(FaultCause.ENCRYPTION, message, "", b, detail, count)
        return between.undecrypted(view, [target], fault, detail)
    if encrypted:
        message, hint = f"Encrypted packets from {a} do not reach {b}.", "encrypted overlays need IP protocol 50 (ESP)"
        return pair.blocked(source, target, (ESP,), message, detail, hint, arrived=filtered)
    message = f"VXLAN packets from {a} do not reach {b} (UDP {port})."
    if blocked["arrived"] and not blocked["passed"]:
        message = f"The firewall on {b} drops VXLAN packets from {a} (UDP {port})."
    lost = "lost in transit: a firewall or the provider's network drops them" if not blocked["arrived"] else ""
    return pair.blocked(source, target, (f"{port} udp",), message, detail, lost, arrived=filtered)


def _packet_counts(pair: Pair, sender: str, receiver: str) -> dict[str, int]:
    """Counts the captured overlay packets from the node address ``sender`` to the node address ``receiver``.

    Returns a count for each stage: ``sent``, ``arrived``, and ``passed`` (let through by the firewall).
    """
    counts = {"sent": 0, "arrived": 0, "passed": 0}
    encrypted = any(network.encrypted for network in pair.networks)
    for sniffed in pair.evidence.sniffed.values():
        for stage, source, target, inner, count in sniffed.packets:
            if (source, target) == (sender, receiver) and inner != "arp" and (inner == "encrypted") is encrypted:
                counts[stage] += count
    return counts


def check_size(pair: Pair) -> HopOutcome:
    """Checks that an MTU-sized ping gets from one end of the tested connection to the other."""
    if pair.b is not None and pair.a.id == pair.b.id:
        return passed(SIZE, "not needed: same container")
    small = pair.evidence.ping(pair.a, pair.address) if pair.address else None
    full = pair.evidence.ping(pair.a, pair.address, full_size=True) if pair.address else None
    size = pair.evidence.route_mtu(pair.a, pair.address)
    if small is None or small.result != "ok" or full is None or pair.b is None:
        return unknown(SIZE, "not tested: no reply to small packets")
    if full.result == "ok":
        return passed(SIZE, f"packets of {size} bytes arrive", ms=full.ms)
    view, nodes = pair.view, dict.fromkeys((pair.a.node_id, pair.b.node_id))
    pings = (one for key, one in pair.evidence.pinged.items() if key[:2] == (pair.a.name, pair.address))
    largest = between.largest_passing(pings)
    reported = f"{full.by} reports an MTU of {full.mtu}" if full.mtu else ""
    fix, node = between.mtu_fix(view, nodes, pair.networks[0].name if pair.networks else "NETWORK", size, largest)
    fault = pair.fault(
        FaultCause.MTU,
        (
            f"MTU problem: {size}-byte packets from {pair.a.name} do not reach {pair.b.name}, "
            f"but {largest}-byte packets do. Connections open, then hang."
        ),
        fix,
        view.name(node) if node else "",
        *between.mtu_evidence(view, nodes),
        reported,
        "raise the MTU between the nodes, or move the services to a network with a smaller one",
    )
    return failed(SIZE, fault, f"{size} bytes: {full.result}")
