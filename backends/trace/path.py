"""Hops between the ends: virtual addresses, nodes, overlays and packet sizes."""

from __future__ import annotations

from dataclasses import replace

from backends.faults import between
from backends.faults.fault import Cause, Fault
from backends.inside import answers
from backends.joining.ports import GOSSIP_PORT
from backends.quoting import command_line
from backends.state.wording import listing, plural
from backends.trace.evidence import LOOPBACK, SMALL
from backends.trace.pair import Judged, Pair, failed, inside, passed, unknown

VIRTUAL, NODE, GOSSIP, VXLAN, SIZE = "virtual IP", "node", "gossip", "VXLAN", "size"
#: Share of lost packets from which on it is a fault, and how many have to be sent to tell.
_LOSES, _MEASURED = 0.04, 50


def judge_virtual(pair: Pair) -> Judged:
    """Judges the load balancer that the name leads to, if it has one."""
    if not pair.networks:
        return unknown(VIRTUAL, "needs a common network")
    if not pair.virtual:
        return passed(VIRTUAL, "not needed: its tasks are called directly")
    address = pair.virtual[0]
    call = pair.seen.connected.get((pair.a.name, address, pair.port))
    causes = (Cause.VIP_FORWARDING, Cause.VIP_WITHOUT_TASKS, Cause.STALE_ENDPOINT)
    if known := next(pair.known(*causes), None):
        return failed(VIRTUAL, known)
    if call is None:
        return unknown(VIRTUAL, "could not be tried")
    targets = plural(len(pair.target.spots), "running task")
    if call.result == "open":
        return passed(VIRTUAL, f"{address} leads to {targets}", ms=call.ms)
    direct = [
        one.result
        for (name, host, port), one in pair.seen.connected.items()
        if name == pair.a.name and port == pair.port and host not in (*pair.virtual, LOOPBACK)
    ]
    if not direct or set(direct) != {"open"}:
        return unknown(VIRTUAL, f"{address}: {call.result}; its tasks: {listing(sorted(set(direct))) or 'not tried'}")
    node = pair.node(pair.a)
    if lacking := next(pair.known(Cause.KERNEL_MODULE), None):
        return failed(VIRTUAL, lacking, f"{address}: {call.result}, while the tasks themselves answer")
    cause = Cause.VIP_WITHOUT_TASKS if call.result == "refused" else Cause.VIP_FORWARDING
    fault = pair.fault(
        cause,
        f"The virtual address {address} of {pair.target.name} does not answer on {node}; its tasks do.",
        command_line("docker service update --endpoint-mode dnsrr", pair.target.name),
        "",
        f"{address}: {call.result}",
        node=node,
    )
    return failed(VIRTUAL, fault)


def cut_off(pair: Pair, id: str = "") -> Fault | None:
    """Returns why all is lost between the source's node and another, the target's where none is given: that one is off,
    or the source's alone does not reach it. It takes the swarm half a minute to call a node down."""
    id = id or (pair.b.node_id if pair.b is not None else "")
    if id in ("", pair.a.node_id):
        return None
    view, seen = pair.seen.view, pair.seen.connected
    a, b, address = pair.node(pair.a), view.name(id), view.address(id)
    down = next((one for one in pair.known(Cause.NODE_DOWN) if one.where.node == b), None)
    call, ping = seen.get((a, address, GOSSIP_PORT)), pair.seen.pinged.get((a, address, SMALL))
    through = pair.seen.ping(pair.a, pair.address) if pair.address else None
    if through is not None and through.result == "ok":
        return down
    wrong = [fault for one in (id, pair.a.node_id) if one in view.nodes and (fault := _misaddressed(pair, one))]
    if wrong:
        return wrong[0]
    if call is None or call.result in ("open", "refused") or (ping is not None and ping.result == "ok"):
        return down
    said = f"{address}, port {GOSSIP_PORT}: {call.result} from {a}"
    near = [node for (node, to, port), one in seen.items() if (to, port, one.result) == (address, GOSSIP_PORT, "open")]
    if ping is None or not (near or id in view.nodes):
        answers_us = id in view.nodes or any(node == id for node, _ in view.networks)
        off = pair.fault(Cause.NODE_DOWN, f"{b} is off, or cut off: neither {a} nor we reach it.", "", "", said, node=b)
        return down if down or answers_us else off
    if call.result == "silent":
        sentence = f"Something drops all that {a} sends to {b}; {listing(near) or 'we'} can reach it."
        mend = pair.opening(id, view.address(pair.a.node_id), f"{GOSSIP_PORT} tcp")
        return pair.fault(Cause.FIREWALL, sentence, mend, b, said)
    sentence = f"{a} finds no way to {b}, {address}: {call.result}."
    return pair.fault(
        Cause.NO_ROUTE,
        sentence,
        command_line("ip route get", address),
        a,
        f"{listing(near) or 'we'} can reach it",
        node=a,
    )


def _misaddressed(pair: Pair, id: str) -> Fault | None:
    """Returns the fault of a node that has told the swarm an address at which no other reaches it. A stranger may have
    that address: he refuses, and answers a ping."""
    view, address = pair.seen.view, pair.seen.view.address(id)
    calls = {
        caller: one.result
        for (caller, host, port), one in pair.seen.connected.items()
        if (host, port) == (address, GOSSIP_PORT)
    }
    if not view.seen_at(id) or not calls or "open" in calls.values():
        return None
    pings = {caller: one.result for (caller, host, _), one in pair.seen.pinged.items() if host == address}
    if any(result != "refused" and pings.get(caller) == "ok" for caller, result in calls.items()):
        return None
    heard = f"{address}, port {GOSSIP_PORT}: {listing(sorted(set(calls.values())))}"
    fault = between.misaddressed(view, id, listing(list(calls)), heard)
    return replace(fault, where=pair.where(view.name(id)))


def judge_node(pair: Pair) -> Judged:
    """Judges the nodes of both ends."""
    if pair.b is None:
        return unknown(NODE, "nothing of it runs")
    if cut := cut_off(pair):
        return failed(NODE, cut)
    names = list(dict.fromkeys((pair.node(pair.a), pair.node(pair.b))))
    # A cut interface towards the outside does no harm inside of an overlay.
    local = (Cause.INTERFACE_TAKEN_OVER,) if any(one.driver == "bridge" for one in pair.networks) else ()
    if known := next(pair.known(Cause.NODE_DOWN, Cause.ENGINE_HUNG, *local), None):
        return failed(NODE, known)
    if len(names) == 1:
        return passed(NODE, f"both are on {names[0]}")
    if missing := [
        name for spot in (pair.a, pair.b) if spot.node_id not in pair.seen.view.nodes and (name := pair.node(spot))
    ]:
        return unknown(NODE, f"{listing(missing)} could not be looked into")
    return passed(NODE, f"{listing(names)} are up, and so are their engines")


def judge_gossip(pair: Pair) -> Judged:
    """Judges whether the nodes tell each other of names and addresses."""
    if not pair.apart or pair.b is None:
        return passed(GOSSIP, "not needed on one node")
    if known := next(pair.known(Cause.GOSSIP_BLOCKED), None):
        return failed(GOSSIP, known)
    a, b, own = pair.node(pair.a), pair.node(pair.b), pair.seen.view.address(pair.a.node_id)
    call = pair.seen.connected.get((a, pair.seen.view.address(pair.b.node_id), GOSSIP_PORT))
    if call is not None and call.result != "open" and _host_answers(pair):
        fault = pair.fault(
            Cause.GOSSIP_BLOCKED,
            f"{a} does not reach port 7946 of {b}, by which nodes tell each other of names and addresses.",
            pair.opening(pair.b.node_id, own, "7946 tcp", "7946 udp", arrived=call.result != "silent"),
            b,
            f"TCP 7946: {call.result}",
        )
        return failed(GOSSIP, fault)
    if call is not None and call.result != "open":
        return unknown(GOSSIP, f"port {GOSSIP_PORT} of {b}: {call.result}, and so is all of it")
    if not any(node in (pair.a.node_id, pair.b.node_id) for node, _ in pair.seen.view.networks):
        return unknown(GOSSIP, "their engines could not be asked")
    return passed(GOSSIP, f"{a} and {b} list each other")


def _host_answers(pair: Pair) -> bool:
    """Tells whether the node of the target answers a ping from the one of the source."""
    assert pair.b is not None
    host = pair.seen.pinged.get((pair.node(pair.a), pair.seen.view.address(pair.b.node_id), SMALL))
    return host is None or host.result == "ok"


def judge_vxlan(pair: Pair) -> Judged:
    """Judges the way of a small packet."""
    if not pair.address or pair.b is None:
        return unknown(VXLAN, "there is no way to try")
    ping = pair.seen.ping(pair.a, pair.address)
    if ping is None:
        return unknown(VXLAN, "could not be tried in its network")
    stale = _stale(pair)
    if ping.result == "ok" and stale is not None:
        return failed(VXLAN, stale, f"{pair.address} answers, but not for sure")
    if ping.result == "ok" and ping.lost > ping.sent * _LOSES and ping.sent > _MEASURED:
        return failed(VXLAN, _lossy(pair, ping), f"{pair.address}: {ping.lost} of {ping.sent} packets are lost")
    if ping.result == "ok":
        lost = f", but not {ping.lost} of {ping.sent}" if ping.lost else ""
        return passed(VXLAN, f"{pair.address} answers small packets{lost}" if pair.apart else "same node", ms=ping.ms)
    if fault := stale or pair.switched_off(pair.address):
        return failed(VXLAN, fault, f"{pair.address}: {ping.result}")
    if pair.networks and pair.networks[0].driver != "overlay" and pair.apart:
        sentence = f"{pair.b.name} does not answer {pair.a.name} on {pair.networks[0].name}."
        hint = "hypervisors and switches drop the hardware addresses of macvlan containers where they are not told"
        return failed(VXLAN, pair.fault(Cause.NO_ANSWER, sentence, "", "", hint))
    if not pair.apart:
        if cut := next(pair.known(Cause.INTERFACE_TAKEN_OVER), None):
            return failed(VXLAN, cut)
        if pair.networks and pair.networks[0].options.get("com.docker.network.bridge.enable_icc") == "false":
            name = pair.networks[0].name
            sentence = f"{name} keeps its containers apart: it was made with enable_icc=false."
            connect = (command_line("docker network connect", f"{name}-2", end.name) for end in (pair.a, pair.b))
            mend = "; ".join((command_line("docker network create", f"{name}-2"), *connect))
            return failed(VXLAN, pair.fault(Cause.FIREWALL, sentence, mend, pair.node(pair.a)))
        sentence = f"{pair.b.name} does not answer {pair.a.name}, though both are on {pair.node(pair.a)}."
        return failed(VXLAN, pair.fault(Cause.FIREWALL, sentence, node=pair.node(pair.a)))
    return failed(VXLAN, _lost(pair), f"{pair.address}: {ping.result}")


def _stale(pair: Pair) -> Fault | None:
    """Returns what leads packets for the target astray: a second owner of its address, or an entry of the source's
    node, or of the source itself."""
    for known in pair.known(Cause.STALE_FORWARDING, Cause.STALE_NEIGHBOUR, Cause.DUPLICATE_ADDRESS):
        if pair.address == known.address:
            return known
    source = pair.seen.view.containers.get(pair.a.id)
    found = source.neighbours.get(pair.address) if source is not None else None
    if not found or pair.b is None or pair.networks[0].driver != "overlay":
        return None
    right = between.hardware_address(pair.seen.view, pair.networks[0].id, pair.b.node_id, pair.address)
    if found == right:
        return None
    return pair.fault(
        Cause.STALE_NEIGHBOUR,
        f"{pair.a.name} remembers a wrong hardware address for {pair.address}, {pair.b.name}.",
        inside(pair.a, "ip neigh flush all"),
        pair.node(pair.a),
        f"its neighbour entry is {found}, {pair.b.name} has {right}",
        node=pair.node(pair.a),
    )


def _lossy(pair: Pair, ping: answers.Pinged) -> Fault:
    """Returns why some packets are lost, and others are not."""
    assert pair.b is not None
    share = f"{100 * ping.lost / ping.sent:.0f} % of the packets"
    sentence = f"{share} between {pair.a.name} and {pair.b.name} are lost: connections are slow, or break."
    a, b = (pair.seen.view.address(spot.node_id) for spot in (pair.a, pair.b))
    for spot, sender in ((pair.b, a), (pair.a, b)):
        if mend := pair.opening(spot.node_id, sender, f"{pair.seen.view.data_port} udp"):
            node = pair.node(spot)
            return pair.fault(Cause.PACKET_LOSS, sentence, mend, node, "a rule there drops some", node=node)
    ways = ((pair.node(pair.a), _way(pair, a, b)), (pair.node(pair.b), _way(pair, b, a)))
    story = [f"{way['sent']} left {node}, {way['passed']} of them arrived" for node, way in ways if way["sent"]]
    return pair.fault(Cause.PACKET_LOSS, sentence, "", "", *story)


def _lost(pair: Pair) -> Fault:
    """Returns why packets between two nodes are lost, by what left the one and reached the other."""
    assert pair.b is not None
    view, a, b = pair.seen.view, pair.node(pair.a), pair.node(pair.b)
    address, own = view.address(pair.b.node_id), view.address(pair.a.node_id)
    port = view.data_port
    encrypted = any(network.encrypted for network in pair.networks)
    there, back = _way(pair, own, address), _way(pair, address, own)
    if pair.a.node_id in pair.seen.heard and not there["sent"]:
        if mend := pair.opening(pair.a.node_id, own, f"{port} udp"):
            sentence = f"A packet filter on {a} drops the VXLAN packets that it sends itself (UDP {port})."
            return pair.fault(Cause.VXLAN_BLOCKED, sentence, mend, a, node=a)
        sentence = f"Packets from {pair.a.name} for {pair.b.name} do not leave {a}."
        return pair.fault(Cause.NO_ANSWER, sentence, "", "", f"none for {address} was seen on its cards", node=a)
    blocked, to = (there, b) if not there["passed"] or not back["sent"] else (back, a)
    id = pair.b.node_id if to == b else pair.a.node_id
    filtered = blocked["arrived"] > blocked["passed"]
    sender = own if to == b else address
    story = f"{blocked['sent']} sent from {a if to == b else b}, {blocked['arrived']} seen on {to}, "
    story += f"{blocked['passed']} past its packet filter"
    if encrypted:
        errors = view.nodes[id].secrets if id in view.nodes else {}
        keys = errors.get("XfrmInNoStates", 0) or blocked["passed"]
        lost = f"on {to}, which lacks their key" if keys else f"on the way to {to}"
        return pair.fault(
            Cause.ENCRYPTION,
            f"Encrypted packets from {a if to == b else b} are lost {lost}.",
            "systemctl restart docker" if keys else pair.opening(id, sender, "ESP", arrived=filtered),
            to,
            story,
            f"at least {keys} packets came without a known key"
            if keys
            else "encrypted overlays need IP protocol 50 (ESP)",
        )
    sentence = f"VXLAN packets from {a if to == b else b} do not arrive at {to} (UDP {port})."
    if blocked["arrived"] and not blocked["passed"]:
        sentence = f"A packet filter on {to} drops VXLAN packets from {a if to == b else b} (UDP {port})."
    mend = pair.opening(id, sender, f"{port} udp", arrived=filtered)
    lost = "lost on the way: a firewall or the provider's network drops them" if not blocked["arrived"] else ""
    return pair.fault(Cause.VXLAN_BLOCKED, sentence, mend, to, story, lost)


def _way(pair: Pair, sender: str, receiver: str) -> dict[str, int]:
    """Counts packets of overlays from one node to another: sent, arrived and passed."""
    found = {"sent": 0, "arrived": 0, "passed": 0}
    secret = any(network.encrypted for network in pair.networks)
    for heard in pair.seen.heard.values():
        for way, source, target, inner, count in heard.heard:
            if (source, target) == (sender, receiver) and inner != "arp" and (inner == "encrypted") is secret:
                found[way] += count
    return found


def judge_size(pair: Pair) -> Judged:
    """Judges the way of a full-size packet."""
    if pair.b is not None and pair.a.id == pair.b.id:
        return passed(SIZE, "it calls itself")
    small = pair.seen.ping(pair.a, pair.address) if pair.address else None
    whole = pair.seen.ping(pair.a, pair.address, whole=True) if pair.address else None
    size = pair.seen.size(pair.a, pair.address)
    if small is None or small.result != "ok" or whole is None or pair.b is None:
        return unknown(SIZE, "needs a way for small packets")
    if whole.result == "ok":
        return passed(SIZE, f"{size} bytes pass", ms=whole.ms)
    passing = [
        one.size
        for (name, host, _), one in pair.seen.pinged.items()
        if (name, host) == (pair.a.name, pair.address) and one.result == "ok"
    ]
    most = max(passing, default=0)
    links = [
        f"{link.name} of {pair.seen.view.name(id)} takes {link.mtu} bytes"
        for id in dict.fromkeys((pair.a.node_id, pair.b.node_id))
        for link in pair.seen.view.nodes.get(id, answers.Node()).interfaces
        if any(text.partition("/")[0] == pair.seen.view.address(id) for text in link.addresses)
    ]
    told = f"{whole.by} says that {whole.mtu} would pass" if whole.mtu else ""
    network = pair.networks[0].name if pair.networks else "NETWORK"
    fault = pair.fault(
        Cause.MTU,
        f"Packets of {size} bytes from {pair.a.name} do not reach {pair.b.name}, those of {most} do: "
        "connections open, and then hang.",
        command_line(
            "docker network create -d overlay --opt", f"com.docker.network.driver.mtu={most}", f"{network}-{most}"
        ),
        "",
        *links,
        told,
        "raise the MTU between the nodes, or move the services to a network with a smaller one",
    )
    return failed(SIZE, fault, f"{size} bytes: {whole.result}")
