"""Evaluates whether a firewall rule's conditions match a packet. Results are True, False, or ``None`` for unknown."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from ipaddress import IPv4Address, IPv6Address, ip_address, ip_network

from backends.diagnosis.firewall.packet import FirewallPacket, Traversal
from backends.diagnosis.firewall.ruleset import OPAQUE, FirewallRule, RuleMatch, tcp_flags

#: The value of a packet property that rules can test: an IP address; a range of possible numbers; an interface name;
#: a set of synonyms, such as "tcp" and "6"; or a mapping that says which names apply. ``None`` if it is unknown.
type PacketFact = IPv4Address | IPv6Address | range | str | frozenset[str] | Mapping[str, bool | None] | None
#: Linux's default range of ephemeral ports.
_EPHEMERAL = range(32768, 61000)
_PROTOCOLS = {"tcp": "tcp 6", "udp": "udp 17", "esp": "esp 50", "icmp": "icmp 1", "icmp6": "icmpv6 ipv6-icmp 58"}
_ETHERTYPES = {"ip": "ip ipv4 0x0800 0x800", "ip6": "ip6 ipv6 0x86dd", "arp": "arp 0x0806 0x806"}
_STATES = ("new", "established", "related", "invalid", "untracked")
_ADDRESS_TYPES = ("unspec", "broadcast", "anycast", "multicast", "blackhole", "unreachable", "prohibit")


def family_of(packet: FirewallPacket) -> str:
    """Returns the packet's address family, as named in nftables: ``ip``, ``ip6`` or ``arp``."""
    return "arp" if packet.protocol == "arp" else "ip6" if ":" in packet.destination + packet.source else "ip"


def exactly(number: int) -> range:
    return range(number, number + 1)


def _address(text: str) -> IPv4Address | IPv6Address | None:
    try:
        return ip_address(text)
    except ValueError:
        return None


def within(address: str, subnet: str) -> bool:
    """Returns whether ``address`` is in ``subnet``, whose host bits are ignored; false if either is malformed."""
    try:
        return ip_address(address) in ip_network(subnet, strict=False)
    except ValueError:
        return False


def _address_type(packet: FirewallPacket, address: str, *, is_own: bool) -> PacketFact:
    """Returns which address types (as in iptables' ``addrtype`` match) apply to one of a packet's addresses.

    Set ``is_own`` if the packet's direction implies a local address, as for the source of an outgoing packet. This flag
    matters only if the host's local addresses are unknown.
    """
    is_local = address in packet.local_addresses or address.startswith("127.") or address == "::1"
    is_local = is_local or (is_own and not packet.local_addresses)
    return {**dict.fromkeys(_ADDRESS_TYPES, False), "local": is_local, "unicast": not is_local}


def interface(packet: FirewallPacket, name: str) -> PacketFact:
    """Returns a packet's interface, in the form that is compared with a firewall rule's interface condition.

    Normally this is just ``name``. An empty ``name`` means that the interface is unknown. The result then says only
    whether the interface is ``lo``: ``None`` (maybe) if the packet stays on its host, otherwise ``False``.
    """
    stays = packet.source == packet.destination or {packet.source, packet.destination} <= packet.local_addresses
    return name or {"lo": None if stays else False}


def facts(packet: FirewallPacket, original: FirewallPacket, *, is_tracked: bool = True) -> dict[str, PacketFact]:
    """Returns the packet properties that firewall rules can test, by keys such as ``saddr``, ``dport`` and ``state``.

    The caller adds the firewall mark and the interfaces. ``original`` is the same packet before DNAT.
    """
    family, is_reply = family_of(packet), packet.is_reply
    name = "icmp6" if (packet.protocol, family) == ("icmp", "ip6") else packet.protocol
    protocol = frozenset({"all", "0", *_PROTOCOLS.get(name, name).split()})
    echo = {"icmp": ("8", "0"), "icmp6": ("128", "129")}.get(name, ("", ""))[is_reply]
    state = ("established" if is_reply or packet.established else "new") if is_tracked else "untracked"
    was_translated = (packet.destination, packet.port) != (original.destination, original.port)
    known: dict[str, PacketFact] = {
        "ethertype": frozenset(_ETHERTYPES[family].split()),
        "protocol": protocol,
        "original_protocol": protocol,
        "saddr": _address(packet.source),
        "daddr": _address(packet.destination),
        "saddr_type": _address_type(packet, packet.source, is_own=packet.traversal is Traversal.OUTPUT),
        "daddr_type": _address_type(packet, packet.destination, is_own=packet.traversal is Traversal.INPUT),
        "sport": exactly(packet.source_port) if packet.source_port else None if is_reply else _EPHEMERAL,
        "dport": exactly(packet.port) if packet.port else _EPHEMERAL if is_reply else None,
        "length": exactly(packet.size),
        "flags": exactly(int(tcp_flags("syn,ack" if is_reply else "ack" if packet.established else "syn"))),
        "icmp_type": frozenset({"any", "255", echo, f"{echo}/0", "echo-reply" if is_reply else "echo-request"}),
        "icmp_code": frozenset({"0", "no-route", "net-unreachable"}),  # nft's names for 0
        "arp_operation": frozenset({"reply" if is_reply else "request"}),
        "pkttype": None if family == "arp" else frozenset({"host", "unicast"}),
        "direction": frozenset({"reply" if is_reply else "original"}),
        "state": {one: one == state for one in _STATES} | ({} if is_reply else {"dnat": was_translated, "snat": False}),
    }
    if not is_reply:
        known |= {"original_saddr": known["saddr"], "original_sport": known["sport"]}
        known |= {"original_daddr": _address(original.destination), "original_dport": exactly(original.port)}
    return known | _discovery(packet) if packet.is_discovery else known


def _discovery(packet: FirewallPacket) -> dict[str, PacketFact]:
    """Returns the properties in which an IPv6 neighbour discovery packet differs from a ping, such as its ICMP type."""
    number, name = ("136", "nd-neighbor-advert") if packet.is_reply else ("135", "nd-neighbor-solicit")
    known: dict[str, PacketFact] = {
        "icmp_type": frozenset({"any", number, f"{number}/0", name}),
        "state": {one: one == "untracked" for one in (*_STATES, "dnat", "snat")},
        "hop_limit": exactly(255),
    }
    if not packet.is_reply and (target := _address(packet.destination)):
        known["daddr"] = IPv6Address("ff02::1:ff00:0") + (int(target) & 0xFFFFFF)
        known["daddr_type"] = {one: one == "multicast" for one in (*_ADDRESS_TYPES, "local", "unicast")}
        known["pkttype"] = frozenset({"multicast"})
    return known


def _every(results: Iterable[bool | None]) -> bool | None:
    outcome: bool | None = True
    for result in results:
        if result is False:
            return False
        outcome = outcome and result
    return outcome


def _not(result: bool | None) -> bool | None:
    return None if result is None else not result


def _some(results: Iterable[bool | None]) -> bool | None:
    return _not(_every(map(_not, results)))


def applies(rule: FirewallRule, known: Mapping[str, PacketFact]) -> bool | None:
    return _every(_holds(match, known) for match in rule.matches)


def _holds(match: RuleMatch, known: Mapping[str, PacketFact]) -> bool | None:
    if OPAQUE in match.keys:
        return None
    if match.keys == ("port",):
        result = _some(_holds(RuleMatch((key,), match.elements), known) for key in ("sport", "dport"))
    else:
        result = _some(
            _every(_equals(known.get(key), value, match.mask) for key, value in zip(match.keys, element, strict=True))
            if len(element) == len(match.keys)
            else None
            for element in match.elements
        )
    return _not(result) if match.negated else result


def _equals(fact: PacketFact, value: str, mask: str) -> bool | None:
    if fact is None or value == OPAQUE:
        return None
    if isinstance(fact, str):
        return fact.startswith(value[:-1]) if value.endswith("*") else fact == value
    if isinstance(fact, frozenset):
        return value in fact
    if isinstance(fact, Mapping):
        return None if mask else fact.get(value)
    first, _, last = value.partition("-")
    try:
        if isinstance(fact, range):
            low, high, smallest, largest = int(first, 0), int(last or first, 0), fact[0], fact[-1]
            if mask:
                return low <= smallest & int(mask, 0) <= high if smallest == largest else None
            return True if low <= smallest and largest <= high else False if largest < low or high < smallest else None
        number = int(fact) & int(ip_address(mask)) if mask else int(fact)
        start, end = ip_network(first, strict=False), ip_network(last or first, strict=False)
        return start.version == fact.version and int(start[0]) <= number <= int(end[-1])
    except ValueError:
        return None
