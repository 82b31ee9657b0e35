"""Checks the network path between the two ends of a connectivity test, such as two containers.

The checks cover virtual IPs, the connection between the nodes, overlay networks and packet sizes.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import replace
from functools import partial

from backends.diagnosis.faults import between, peers
from backends.diagnosis.faults.causes import CauseGroup, CauseTrait, FaultCause
from backends.diagnosis.faults.fault import NetworkFault, see
from backends.diagnosis.faults.node import missing_module
from backends.diagnosis.fix import Fix, FixEffect
from backends.diagnosis.follow.explain import PacketFate
from backends.diagnosis.follow.stack import clamp_command
from backends.diagnosis.trace.evidence import LOOPBACK, SMALL, SizeTest
from backends.diagnosis.trace.pair import HopOutcome, Pair, failed, in_namespace, passed, unknown
from backends.diagnosis.trace.suspects import lost_size
from backends.nodes.probe import responses
from backends.nodes.swarm_ports import ESP, GOSSIP_PORT, GOSSIP_TCP, GOSSIP_UDP
from backends.util.quoting import command_line
from backends.util.wording import listing, plural

VIRTUAL, NODE, GOSSIP, VXLAN, SIZE = "virtual IP", "node", "gossip", "VXLAN", "size"
#: Packet loss ratio that counts as a problem, and the number of pings needed to measure it.
_MAX_LOSS, _MIN_SAMPLES = 0.04, 50
#: No real path has a smaller MTU, in bytes.
_SMALLEST_MTU = 1000


def check_virtual_ip(pair: Pair) -> HopOutcome:
    """Checks that the target service's virtual IP, if it has one, forwards connections to its tasks."""
    if not pair.networks:
        return unknown(VIRTUAL, "not tested: no shared network")
    if not pair.virtual:
        return passed(VIRTUAL, f"not needed: {_without_virtual_ip(pair)}")
    address = pair.virtual[0]
    call = pair.evidence.connected.get((pair.a.name, address, pair.port))
    causes = CauseGroup.VIRTUAL_IP.causes
    # Only the source's node balances its connections.
    if known := next((one for one in pair.known_faults(*causes) if one.where.node == pair.node(pair.a)), None):
        return failed(VIRTUAL, known)
    fate = pair.evidence.fates.get((pair.a.name, address, pair.port))
    if call is None:
        return unknown(VIRTUAL, "could not be tested" if pair.port else "not tested: no port to connect to")
    targets = "the service's tasks" if pair.target.is_replica else plural(len(pair.target.endpoints), "running task")
    is_silent_udp = (pair.evidence.protocol, call.result) == ("udp", "timed out")
    if call.result == "open" or (is_silent_udp and fate is not None and fate.delivered and not fate.ended.is_balancer):
        return passed(VIRTUAL, f"{address} forwards to {targets}", ms=call.ms)
    direct = [
        one.result
        for (name, host, port), one in pair.evidence.connected.items()
        if name == pair.a.name and port == pair.port and host not in (*pair.virtual, LOOPBACK)
    ]
    delivered = is_silent_udp and fate is not None and pair.fate is not None and pair.fate.delivered
    if set(direct) != {"open"} and not delivered:
        return unknown(VIRTUAL, f"{address}: {call.result}; its tasks: {listing(sorted(set(direct))) or 'not tested'}")
    node = pair.node(pair.a)
    seen, fault = f"{address}: {call.result}, while the tasks themselves respond", pair.lost(fate)
    if exhausted := no_source_port(pair, call, fate):
        return failed(VIRTUAL, exhausted, seen)
    if fate is None:
        message = f"The virtual IP {address} of {pair.target.name} did not respond on {node}, but its tasks did."
        why = "cause unknown: the failure is intermittent, or the test packet could not be captured"
        return pair.fail(VIRTUAL, FaultCause.NO_ANSWER, message, seen, why, node=node)
    is_past = fate.ended.at not in ("", pair.a.id) and not fate.in_balancer
    lacking = next((one for one in pair.known_faults(FaultCause.KERNEL_MODULE) if one.module == "ip_vs"), None)
    if fault is not None and (fate.certain or is_past or not (lacking or fate.in_balancer)):
        return failed(VIRTUAL, fault, seen, *fate.seen)
    if lacking is not None and not is_past:
        return failed(VIRTUAL, lacking, seen)
    cause = FaultCause.VIP_WITHOUT_TASKS if call.result == "refused" else FaultCause.VIP_FORWARDING
    message = f"The virtual IP {address} of {pair.target.name} does not respond on {node}, but its tasks do."
    fault, service = pair.fault(cause, message, f"{address}: {call.result}", node=node), pair.target.service
    # The routing mesh needs a virtual IP, and so does a client that uses the address.
    if service is not None and not pair.target.address and all(one.mode != "ingress" for one in service.ports):
        fix = Fix.of(FixEffect.REPLACE_TASKS, "docker service update --endpoint-mode dnsrr", service.name)
        warning = f"{service.name} loses its virtual IP: its name then resolves to the addresses of its tasks."
        fault = replace(fault, fix=fix.warned(warning))
    return failed(VIRTUAL, fault)


def _without_virtual_ip(pair: Pair) -> str:
    service = pair.target.service
    if service is None:
        return "only a service has one"
    if service.endpoint_mode == "dnsrr":
        return "with dnsrr, the name resolves to the tasks"
    return "the connection goes straight to a task"


def no_source_port(pair: Pair, call: responses.ConnectResult, fate: PacketFate | None) -> NetworkFault | None:
    """Reports that the client has run out of source ports, if its connection failed with ``EADDRNOTAVAIL``.

    To rule out other causes, a test packet is sent from an explicitly chosen source port. ``fate`` says what happened
    to that packet. If ``fate`` is set, a free port did not help. The cause is then something else, and ``None`` is
    returned.
    """
    if call.result != "Cannot assign requested address" or fate is not None:
        return None
    inside, node = pair.view.containers.get(pair.a.id), pair.node(pair.a)
    held = sum(one.count for one in (inside.sockets if inside else ()) if one.remote == call.host)
    message = f"{pair.a.name} has run out of source ports for connections to {call.host}, port {call.port}."
    fix = in_namespace(pair, pair.a, Fix.of(FixEffect.SYSCTL, "sysctl -w net.ipv4.ip_local_port_range='10000 60999'"))
    count = f"it has {plural(held, 'connection')} to that address; it may leak them" if held else ""
    return pair.fault(FaultCause.KERNEL_SETTING, message, call.result, count, fix=fix, node=node)


def unreachable_node_fault(pair: Pair, id: str = "") -> NetworkFault | None:
    """Returns why the source node of a connectivity test cannot reach another node; ``None`` if no problem is found.

    ``id`` is the ID of the other node, by default the destination's node. Swarm takes half a minute to mark a node as
    down, so the results of pings and test connections are checked as well as Swarm's node state.
    """
    id = id or (pair.b.node_id if pair.b is not None else "")
    if id in ("", pair.a.node_id):
        return None
    view, calls = pair.view, pair.evidence.gossip(id)
    a, b, address = pair.node(pair.a), view.name(id), view.address(id)
    down = next((one for one in pair.known_faults(FaultCause.NODE_DOWN) if one.where.node == b), None)
    call, ping = calls.get(pair.a.node_id), pair.evidence.pinged.get((a, address, SMALL))
    through = pair.evidence.ping(pair.a, pair.address) if pair.address else None
    if (through is not None and through.result == "ok") or (pair.b is not None and pair.works):
        return down
    wrong = [fault for one in (id, pair.a.node_id) if one in view.nodes and (fault := _misaddressed(pair, one))]
    if wrong:
        return wrong[0]
    if call is None or call in ("ok", "refused") or (ping is not None and ping.result == "ok"):
        return down
    detail = f"{address}, port {GOSSIP_PORT}: {call} from {a}"
    of_nodes = partial(replace, scope=(pair.a.node_id, id))
    can_reach = sorted(view.name(caller) for caller, result in calls.items() if result == "ok")
    if ping is None or not (can_reach or id in view.nodes):
        responds_to_us = id in view.nodes or any(node == id for node, _ in view.networks)
        if down or responds_to_us:
            return down
        message = f"{b} is down or disconnected: neither {a} nor dnet-tui can reach it."
        return of_nodes(pair.fault(FaultCause.NODE_DOWN, message, detail, node=b))
    others = listing(can_reach) or "dnet-tui"
    if call == "timed out":
        message = f"All traffic from {a} to {b} is dropped, although {others} can reach {b}."
        fault, data = pair.fault(FaultCause.FIREWALL, message, detail, fix=Fix(node=b)), f"{view.data_port} udp"
        return between.blocking_rule(view, of_nodes(fault), pair.a.node_id, id, GOSSIP_TCP, GOSSIP_UDP, data)
    message, lookup = f"{a} has no route to {b}, {address}: {call}.", see(command_line("ip route get", address), a)
    return of_nodes(pair.fault(FaultCause.NO_ROUTE, message, f"{others} can reach it", lookup, node=a))


def _misaddressed(pair: Pair, id: str) -> NetworkFault | None:
    """Reports a problem if node ``id`` seems to advertise the wrong IP address to the swarm."""
    view, address = pair.view, pair.view.address(id)
    calls = {view.name(caller): result for caller, result in pair.evidence.gossip(id).items()}
    if not view.seen_at(id) or not calls or "ok" in calls.values():
        return None
    pings = {caller: one.result for (caller, host, _), one in pair.evidence.pinged.items() if host == address}
    if any(result != "refused" and pings.get(caller) == "ok" for caller, result in calls.items()):
        return None
    detail = f"{address}, port {GOSSIP_PORT}: {listing(sorted(set(calls.values())))}"
    fault = peers.wrong_advertise_address(view, id, listing(sorted(calls)), detail)
    return replace(fault, where=pair.where(view.name(id)), scope=(id,))


def check_node(pair: Pair) -> HopOutcome:
    """Checks that the nodes at both ends of a connectivity trace are up and can reach each other."""
    if pair.b is None:
        return unknown(NODE, "the target is not running")
    if cut := unreachable_node_fault(pair):
        return failed(NODE, cut)
    names = list(dict.fromkeys((pair.node(pair.a), pair.node(pair.b))))
    if known := pair.known_fault(FaultCause.NODE_DOWN, FaultCause.ENGINE_HUNG):
        return failed(NODE, known)
    if len(names) == 1:
        return passed(NODE, f"both are on {names[0]}")
    if missing := [pair.node(end) for end in (pair.a, pair.b) if end.node_id not in pair.view.nodes]:
        return unknown(NODE, f"{listing(missing)} could not be inspected")
    return passed(NODE, f"{listing(names)} are up, and so are their engines")


def check_gossip(pair: Pair) -> HopOutcome:
    """Checks that the two nodes in a connectivity trace can exchange service discovery gossip on port 7946."""
    if pair.b is None:
        return unknown(GOSSIP, "the target is not running")
    if not pair.cross_node:
        return passed(GOSSIP, "not needed: same node")
    if not any(one.driver == "overlay" for one in pair.networks[:1]):
        return passed(GOSSIP, "not needed: no shared overlay network")
    if known := pair.gossip_fault():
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
    if not all(any(node == end.node_id for node, _ in pair.view.networks) for end in (pair.a, pair.b)):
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
    if ping.result == "ok" and stale is not None and (pair.works or pair.fate is None):
        return failed(VXLAN, stale, f"{pair.address} responds, but not reliably")
    lost_ping = pair.evidence.fates.get((pair.a.name, pair.address, -SMALL))
    if ping.result == "ok" and lost_ping is not None and lost_ping.only_pings:
        return passed(VXLAN, f"{pair.address} responds; a firewall rule limits pings only", ms=ping.ms)
    if ping.result == "ok" and ping.lost > ping.sent * _MAX_LOSS and ping.sent > _MIN_SAMPLES:
        return failed(VXLAN, _packet_loss_fault(pair, ping), f"{pair.address}: {ping.lost} of {ping.sent} packets lost")
    if ping.result == "ok":
        lost = f", but {ping.lost} of {ping.sent} were lost" if ping.lost else ""
        return passed(
            VXLAN, f"{pair.address} responds to small packets{lost}" if pair.cross_node else "same node", ms=ping.ms
        )
    if not pair.cross_node or not any(one.driver == "overlay" for one in pair.networks[:1]):
        return passed(VXLAN, "not needed: no overlay between nodes")
    call, fate = pair.connection, pair.fate
    if pair.works or (
        fate is not None and fate.fault is None and (fate.delivered or (call and call.result == "refused"))
    ):
        return passed(VXLAN, f"{pair.address} does not respond to ping, but other packets arrive")
    fault, down = pair.lost(fate), pair.overlay_interface_fault(pair.address)
    if fault is None or (
        down is not None and (down.cause, down.where.node) == (fault.cause, fault.where.node) and not down.address
    ):
        fault = down or stale  # the fix for ``down`` also restores the VXLAN device's forwarding entries
    if any(one.encrypted for one in pair.networks[:1]) and not (fate is not None and fate.certain) and not stale:
        fault = _encryption_fault(pair) or fault
    if fault is None:
        return unknown(VXLAN, f"{pair.address}: {ping.result}")
    return failed(VXLAN, fault, f"{pair.address}: {ping.result}", *(fate.seen if fate is not None else ()))


def _stale(pair: Pair) -> NetworkFault | None:
    """Reports a duplicate IP address or a stale ARP or FDB entry that misroutes the connection being tested.

    Returns ``None`` if there is no such problem.
    """
    causes = (cause for cause in FaultCause if cause.has(CauseTrait.ONE_ADDRESS))
    for fault in pair.known_faults(*causes):
        if pair.address == fault.address:
            return fault
    source = pair.view.containers.get(pair.a.id)
    actual_mac = source.neighbours.get(pair.address) if source is not None else None
    if not actual_mac or pair.b is None or not pair.networks or pair.networks[0].driver != "overlay":
        return None
    expected_mac = peers.mac_address(pair.view, pair.networks[0].id, pair.b.node_id, pair.address)
    if actual_mac == expected_mac:
        return None
    message = f"{pair.a.name} has cached the wrong MAC address for {pair.b.name} ({pair.address})."
    detail = f"its neighbour entry is {actual_mac}, {pair.b.name} has {expected_mac}"
    fix, node = (
        in_namespace(pair, pair.a, Fix.of(FixEffect.NEIGHBOUR, "ip neigh flush to", pair.address, "nud", "all")),
        pair.node(pair.a),
    )
    return pair.fault(FaultCause.STALE_NEIGHBOUR, message, detail, fix=fix, node=node)


def _packet_loss_fault(pair: Pair, ping: responses.PingResult) -> NetworkFault:
    assert pair.b is not None
    share = f"{100 * ping.lost / ping.sent:.0f} % of packets"
    message = f"{share} between {pair.a.name} and {pair.b.name} are lost: connections are slow or break."
    return as_loss(pair, message, pair.evidence.fates.get((pair.a.name, pair.address, -SMALL)))


def as_loss(pair: Pair, message: str, fate: PacketFate | None) -> NetworkFault:
    """Builds the report for partial packet loss.

    ``fate`` is the result of tracking a test packet along its path. If it shows why the packet was dropped, the report
    includes that reason.
    """
    if (fault := pair.lost(fate)) is None:
        return pair.fault(FaultCause.PACKET_LOSS, message)
    return replace(fault, cause=FaultCause.PACKET_LOSS, message=message, evidence=(fault.message, *fault.evidence))


def _encryption_fault(pair: Pair) -> NetworkFault | None:
    """Diagnoses an encrypted overlay network that passes no traffic between two nodes.

    Checks for the ``esp4`` kernel module, then compares how many IPsec (ESP) packets each node sent and received.
    Returns ``None`` if neither shows the cause.
    """
    assert pair.b is not None
    view, source, target = pair.view, pair.a.node_id, pair.b.node_id
    effect = "encrypted networks do not work there"
    if lacking := missing_module(view, (source, target), "esp4", effect, f"{pair.address} does not respond"):
        return lacking
    if not pair.evidence.sniffed.keys() >= {source, target}:
        return None
    forward, reverse = _esp_counts(pair, source, target), _esp_counts(pair, target, source)
    if not forward["sent"] or (pair.fate is not None and pair.fate.ended.node_id == target and not reverse["sent"]):
        return None
    blocked = forward
    if forward["passed"] and reverse["sent"]:
        source, target, blocked = target, source, reverse
    a, b = view.name(source), view.name(target)
    detail = (
        f"{blocked['sent']} sent from {a}, {blocked['arrived']} seen on {b}, {blocked['passed']} passed its firewall"
    )
    if keys := blocked["passed"]:
        message = f"Encrypted packets from {a} cannot be decrypted on {b}: the IPsec key is missing."
        count = f"at least {keys} packets arrived without a known key"
        fault = pair.fault(FaultCause.ENCRYPTION, message, detail, count, fix=Fix(node=b))
        return between.undecrypted(view, [target], fault, detail)
    message, hint = f"Encrypted packets from {a} do not reach {b}.", "encrypted overlays need IP protocol 50 (ESP)"
    return pair.blocked(source, target, (ESP,), message, detail, hint, arrived=blocked["arrived"] > blocked["passed"])


def _esp_counts(pair: Pair, sender: str, receiver: str) -> Counter[str]:
    """Counts the IPsec (ESP) packets from one node to another, at three points on their path.

    The key ``sent`` counts the packets that left the sender, ``arrived`` those that reached the receiver, and
    ``passed`` those that got through the receiver's firewall.
    """
    counts, ends = Counter[str](), (pair.view.data_address(sender), pair.view.data_address(receiver))
    for sniffed in pair.evidence.sniffed.values():
        for stage, source, target, inner, count in sniffed.packets:
            if (source, target) == ends and inner == "encrypted":
                counts[stage] += count
    return counts


def check_size(pair: Pair) -> HopOutcome:
    """Checks for MTU problems: full-size packets must get through each part of the path, in both directions."""
    evidence = pair.evidence
    if pair.b is not None and (pair.a.id, pair.a.node_id) == (pair.b.id, pair.b.node_id) and not pair.target.backends:
        return passed(SIZE, "not needed: same network namespace")
    tests = evidence.sizes.get((pair.a.name, pair.address), [])
    for test in tests:
        if size := lost_size(evidence, test):
            return _size_outcome(pair, test, size)
    if rule := evidence.length_rules.get((pair.a.name, pair.address)):
        message = f"Large TCP segments between {pair.a.name} and {pair.to} are dropped: connections open, then hang."
        fault = replace(rule, cause=FaultCause.MTU, message=message, evidence=(rule.message, *rule.evidence))
        return failed(SIZE, fault, "pings arrive, but a firewall rule drops large TCP segments")
    pings = [evidence.ping(one.sender, one.address, one.size) for one in tests]
    if pings and pings[0] is not None and pings[0].result == "ok" and None in pings:
        return unknown(SIZE, f"packets of {tests[0].size} bytes arrive; the return path could not be tested")
    if not pings or any(one is None or one.result not in ("ok", "too big") for one in pings):
        return unknown(SIZE, "not tested: no reply to small pings")
    if reported := next((one for one in pings if one is not None and one.mtu), None):
        return passed(SIZE, f"packets of {reported.mtu} bytes arrive; {reported.by} reports that as the path MTU")
    return passed(SIZE, f"packets of {tests[0].size} bytes arrive", ms=pings[0].ms if pings[0] else 0.0)


def _size_outcome(pair: Pair, test: SizeTest, size: int) -> HopOutcome:
    view, evidence, receiver = pair.view, pair.evidence, test.receiver
    fate = evidence.fates.get((test.sender.name, test.address, -size))
    pings = (one for key, one in evidence.pinged.items() if key[:2] == (test.sender.name, test.address))
    largest, name = between.largest_passing(pings), receiver.name if receiver is not None else test.address
    message = (
        f"MTU problem: {size}-byte packets from {test.sender.name} do not reach {name}, "
        f"but {largest}-byte packets do. Connections open, then hang."
    )
    if fate is None or fate.only_pings:
        why = "a firewall rule stops only pings" if fate is not None else "the loss was not confirmed"
        return unknown(SIZE, f"a ping of {size} bytes was lost, but {why}")
    loss, seen = pair.lost(fate), fate.seen
    if loss is not None and fate.certain:
        fault = replace(loss, cause=FaultCause.MTU, message=message, evidence=(loss.message, *loss.evidence))
        if loss.cause not in (FaultCause.MTU, FaultCause.FIREWALL, FaultCause.VXLAN_BLOCKED):
            fault = replace(loss, message=f"Packets of {size} bytes are lost, but small ones arrive. {loss.message}")
        return failed(SIZE, fault, f"{size} bytes: timed out", *seen)
    if receiver is None and largest < _SMALLEST_MTU:
        return unknown(SIZE, f"{name} ignores pings of over {largest} bytes; this is normal for some hosts")
    nodes = dict.fromkeys(one.node_id for one in (test.sender, receiver) if one is not None)
    network = next((one for one in pair.networks[:1] if one.driver == "overlay"), None)
    hint = "raise the MTU between the hosts, or use a network with a smaller one"
    details = (loss.message if loss is not None else "", *between.mtu_evidence(view, nodes), hint)
    fault = pair.fault(FaultCause.MTU, message, *details)
    fault = between.with_mtu_fix(view, fault, nodes, network, size, largest)
    if not fault.fix and network is None:
        # The MSS of new connections is all that can be changed here.
        fault = replace(fault, fix=clamp_command(pair.address, largest).on(pair.node(pair.a)))
    return failed(SIZE, fault, f"{size} bytes: timed out", *seen)
