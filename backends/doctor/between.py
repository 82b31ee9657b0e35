"""Faults between nodes, from what became of the packets that were sent from each to each."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from backends.doctor.measure import ESP, SMALL, Tried, endpoint
from backends.faults import between
from backends.faults.fault import Cause, Fault, Where
from backends.faults.node import opening
from backends.faults.view import View
from backends.joining.ports import GOSSIP_PORT
from backends.model import Network
from backends.quoting import command_line
from backends.state.wording import listing

#: Node that packets leave, and node that they are for.
Pair = tuple[str, str]
_WORDS = {"lost": "sent, but not arrived", "filtered": "arrived, but stopped by the packet filter there"}


def faults(view: View, tried: Tried) -> Iterator[Fault]:
    """Finds ports that are closed between nodes, and overlays that carry nothing, or no full packets."""
    lost: dict[Pair, dict[str, str]] = {}
    pairs = {way[:2] for way in tried.ways}
    works = {(a, b, id) for (a, b, id), pings in tried.pings.items() if any(one.result == "ok" for one in pings)}
    plain = {way[:2] for way in works if not view.snapshot.networks[way[2]].encrypted}
    secret = {way[:2] for way in works if view.snapshot.networks[way[2]].encrypted}
    data = f"{view.data_port} udp"
    for (a, b, port), result in tried.ways.items():
        # An overlay that works may use other addresses than the swarm's own.
        if result != "ok" and not (port == data and (a, b) in plain) and not (port == ESP and (a, b) in secret):
            lost.setdefault((a, b), {})[port] = result
    cut = {pair for pair, ports in lost.items() if len(ports) == sum(way[:2] == pair for way in tried.ways)}
    for source, target, _ in grouped(cut, pairs):
        yield _cut(view, tried, source, target)
    for port in dict.fromkeys(port for ports in lost.values() for port in ports):
        closed = {pair for pair, ports in lost.items() if port in ports and pair not in cut}
        for source, target, within in grouped(closed, pairs):
            if port != f"{GOSSIP_PORT} udp" or not all(f"{GOSSIP_PORT} tcp" in lost[pair] for pair in within):
                yield _closed(view, port, source, target, [lost[pair] for pair in within])
    yield from _overlays(view, tried, {frozenset(pair) for pair in lost}, lost)


def grouped(bad: set[Pair], pairs: Iterable[Pair]) -> Iterator[tuple[str, str, list[Pair]]]:
    """Joins pairs of one cause: yields source and target, one of them empty where all others have it, too."""
    rest, known = set(bad), set(pairs)
    if len(known) > 2 and known <= rest:
        yield "", "", sorted(rest)
        return
    for end in (1, 0):
        for node in sorted({pair[end] for pair in rest}):
            own = {pair for pair in known if pair[end] == node}
            if len(own) > 1 and own <= rest:
                rest -= own
                yield ("", node, sorted(own)) if end else (node, "", sorted(own))
    for pair in sorted(rest):
        yield *pair, [pair]


def _names(view: View, source: str, target: str) -> tuple[str, str]:
    if not source and not target:
        return "any node", "any other"
    others = "the other nodes"
    return (view.name(source) if source else others), (view.name(target) if target else others)


def _where(view: View, source: str, target: str) -> Where:
    """Names both ends, or the one node that has it with all others."""
    if source and target:
        return Where("", view.name(source), view.name(target))
    return Where(view.name(source or target) if source or target else "")


def _cut(view: View, tried: Tried, source: str, target: str) -> Fault:
    """Returns the fault of nodes between which no port is open."""
    a, b = _names(view, source, target)
    address = view.address(target)
    heard = any(result == "ok" for (_, to, _), result in tried.ways.items() if to == target)
    if target and target not in view.nodes and not heard:
        return Fault(
            Cause.NODE_DOWN,
            f"{b} answers {a} no more: it is off, or cut off.",
            _where(view, source, target),
            evidence=("the swarm takes it for ready", f"no port of {address} answers"),
        )
    arrived = any(result == "filtered" for (_, to, _), result in tried.ways.items() if to == target)
    if target and not source and not arrived and view.seen_at(target):
        return between.misaddressed(view, target, a, f"no port of {address} answers any node")
    return Fault(
        Cause.FIREWALL,
        f"Nothing that {a} {'send' if not source else 'sends'} arrives at {b}.",
        _where(view, source, target),
        command_line("iptables -I INPUT -s", view.address(source), "-j", "ACCEPT")
        if source and target and arrived
        else "",
        b if target else "",
        ("all ports that the swarm needs were tried", *(("its packet filter stops it",) if arrived else ())),
    )


def _closed(view: View, port: str, source: str, target: str, lost: list[dict[str, str]]) -> Fault:
    """Returns the fault of a port that is closed on the way from one node to another."""
    a, b = _names(view, source, target)
    number, _, protocol = port.partition(" ")
    ports = {port: lost[0][port]}
    cause, effect = Cause.FIREWALL, "it gets no tasks from that manager"
    if number == str(GOSSIP_PORT):
        cause, effect = Cause.GOSSIP_BLOCKED, "names and addresses of containers are told there late, or not at all"
        ports = {name: result for name, result in lost[0].items() if name.startswith(number)}
    elif protocol == "udp":
        cause, effect = Cause.VXLAN_BLOCKED, "containers on one do not reach those on the other"
    elif not protocol:
        cause, effect = Cause.ENCRYPTION, "encrypted networks carry nothing there"
    kinds = sorted(name.partition(" ")[2].upper() for name in ports)
    name = f"{listing(kinds)} {number}" if protocol else "ESP (IP protocol 50)"
    arrived = "filtered" in ports.values()
    return Fault(
        cause,
        f"{name} from {a} {'does not reach' if protocol or len(kinds) < 2 else 'do not reach'} {b}: {effect}.",
        _where(view, source, target),
        _mend(view, source, target, ports, arrived=arrived),
        b if target else "each of them",
        tuple(f"{name}: {_WORDS.get(result, result)}" for name, result in ports.items()),
    )


def _mend(view: View, source: str, target: str, ports: Iterable[str], *, arrived: bool) -> str:
    """Returns the commands that take away the rules that stop ports on their target, else those that let them in. What
    is stopped on the way no command on a node mends."""
    node, address = view.nodes.get(target), view.address(source) if source else ""
    return opening(node.rules if node is not None else (), address, *ports, arrived=arrived)


def _overlays(view: View, tried: Tried, told: set[frozenset[str]], lost: dict[Pair, dict[str, str]]) -> Iterator[Fault]:
    """Judges packets that were sent through overlays where the ports between the nodes are open."""
    small: dict[Cause, set[Pair]] = {Cause.VXLAN_BLOCKED: set(), Cause.ENCRYPTION: set()}
    large: set[Pair] = set()
    for (a, b, id), pings in tried.pings.items():
        network, results = view.snapshot.networks[id], {one.size: one.result for one in pings}
        if frozenset((a, b)) in told:
            continue
        if results.get(SMALL) != "ok" and not any(result == "ok" for result in results.values()):
            if misled := _misled(view, network, a, b):
                yield from misled
            else:
                small[Cause.ENCRYPTION if network.encrypted else Cause.VXLAN_BLOCKED].add((a, b))
        elif any(result != "ok" for result in results.values()):
            large.add((a, b))
    pairs = {way[:2] for way in tried.pings}
    for cause, bad in small.items():
        for source, target, _ in _either_way(bad, pairs):
            yield _silent(view, cause, source, target)
    for source, target, within in _either_way(large, pairs):
        yield _too_large(view, tried, source, target, within)


def _either_way(bad: set[Pair], pairs: set[Pair]) -> Iterator[tuple[str, str, list[Pair]]]:
    """Joins pairs whose answers were lost, which does not tell the direction."""
    both = bad | {(b, a) for a, b in bad}
    told: set[frozenset[str]] = set()
    for source, target, within in grouped(both, pairs | both):
        if frozenset((source, target)) not in told and not all(frozenset(pair) in told for pair in within):
            told |= {frozenset((source, target)), *map(frozenset, within)}
            yield source, target, within


def _misled(view: View, network: Network, a: str, b: str) -> tuple[Fault, ...]:
    """Finds out whether one of them does not know where the other's load balancer is."""
    ways: tuple[Pair, Pair] = ((a, b), (b, a))
    known = [(one, other) for one, other in ways if (one, network.id) in view.overlays]
    return tuple(
        fault
        for one, other in known
        for fault in between.misled(view, network, one, other, endpoint(view, other, network)[0])
    )


def _silent(view: View, cause: Cause, source: str, target: str) -> Fault:
    a, b = _names(view, source, target)
    lacking = sorted(view.name(id) for id, node in view.nodes.items() if "esp4" in node.missing)
    if cause is Cause.ENCRYPTION and lacking:
        return Fault(
            Cause.KERNEL_MODULE,
            f"The kernel of {listing(lacking)} has no esp4: encrypted networks carry nothing there.",
            Where(lacking[0] if len(lacking) == 1 else ""),
            "modprobe esp4",
            lacking[0] if len(lacking) == 1 else "each of them",
            (f"nothing passes between {a} and {b}",),
        )
    if cause is Cause.ENCRYPTION:
        return Fault(
            cause,
            f"Encrypted networks carry nothing between {a} and {b}.",
            _where(view, source, target),
            "systemctl restart docker",
            b if target else a if source else "each of them",
            ("packets between them arrive, but are not decrypted: one of them lacks the other's keys",),
        )
    return Fault(
        cause,
        f"Overlays carry nothing between {a} and {b}, though their ports are open.",
        _where(view, source, target),
        "",
        "",
        ("a small packet through an overlay is lost", f"what passes VXLAN on UDP {view.data_port} only may stop it"),
    )


def _too_large(view: View, tried: Tried, source: str, target: str, within: list[Pair]) -> Fault:
    """Returns the fault of a way on which full packets are lost; names the card that is set smaller than the others."""
    a, b = _names(view, source, target)
    bad = [
        found for way, found in tried.pings.items() if way[:2] in within and any(one.result != "ok" for one in found)
    ]
    passed = min(max((one.size for one in found if one.result == "ok"), default=0) for found in bad)
    full = max(one.size for found in bad for one in found)
    cards = {id: card for id in {node for pair in within for node in pair} if (card := _card(view, id))}
    least = min(cards, key=lambda id: cards[id][1], default="")
    small = least and cards[least][1] < max(mtu for _, mtu in cards.values())
    known = sorted(one.name for one in view.snapshot.networks.values() if one.driver == "overlay" and not one.ingress)
    smaller = f"com.docker.network.driver.mtu={passed}", f"{known[0] if known else 'NETWORK'}-{passed}"
    return Fault(
        Cause.MTU,
        f"Full packets are lost between {a} and {b}: connections open, and then hang.",
        _where(view, source, target),
        command_line("ip link set", cards[least][0], "mtu", max(mtu for _, mtu in cards.values()))
        if small
        else command_line("docker network create -d overlay --opt", *smaller),
        view.name(least) if small else "",
        (
            f"{full} bytes are lost, {passed} pass",
            *((f"{cards[least][0]} of {view.name(least)} has an MTU of {cards[least][1]}",) if small else ()),
        ),
    )


def _card(view: View, node_id: str) -> tuple[str, int] | None:
    """Returns the name and MTU of the card through which a node reaches the others."""
    address, node = view.address(node_id), view.nodes.get(node_id)
    for link in node.interfaces if node is not None else ():
        if any(text.partition("/")[0] == address for text in link.addresses):
            return link.name, link.mtu
    return None
