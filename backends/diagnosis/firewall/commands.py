"""Builds firewall rules that allow given traffic, in the syntax of iptables, nft, ufw and firewalld."""

from __future__ import annotations

from typing import NamedTuple

from backends.diagnosis.fix import Fix, FixEffect
from backends.nodes.swarm_ports import split_port


class Opening(NamedTuple):
    """Traffic that a firewall rule should allow. An empty address, or a port of 0, means "any"."""

    protocol: str
    """``tcp``, ``udp``, ``sctp``, ``esp``, ``icmp``, ``arp``, or one of two special values.

    ``established`` means packets of any established connection, and ``discovery`` means IPv6 neighbour discovery.
    """
    source: str = ""
    destination: str = ""
    port: int = 0
    source_port: int = 0
    original_port: int = 0
    """The destination port before DNAT.

    If set, iptables and nft rules match on this port instead of on ``destination`` and ``port``.
    """

    @property
    def is_ipv6(self) -> bool:
        return ":" in self.source + self.destination

    @property
    def ip_protocol(self) -> str:
        """The protocol's name in ``/etc/protocols``."""
        return "ipv6-icmp" if self.protocol == "icmp" and self.is_ipv6 else self.protocol


def swarm_opening(name: str, source: str = "", destination: str = "") -> Opening:
    """Returns the traffic to allow for one of Swarm's ports, given by a name such as ``7946 tcp`` or ``ESP``."""
    port, protocol = split_port(name)
    return Opening(protocol or "esp", source, destination, port)


def _given(*pairs: tuple[str, str | int]) -> list[str]:
    """Flattens (option, value) pairs into command arguments, skipping pairs whose value is empty or 0."""
    return [word for keywords, value in pairs if value for word in (*keywords.split(), str(value))]


def iptables_rule(opening: Opening) -> list[str]:
    if opening.protocol == "established":
        return ["-m", "conntrack", "--ctstate", "RELATED,ESTABLISHED", "-j", "ACCEPT"]
    protocol = "" if opening.protocol == "arp" else opening.ip_protocol
    if opening.original_port:
        translated = f"-m conntrack --ctstate DNAT --ctorigdstport {opening.original_port} -j ACCEPT"
        return [*_given(("-p", protocol), ("-s", opening.source)), *translated.split()]
    addresses = _given(("-p", protocol), ("-s", opening.source), ("-d", opening.destination))
    return [*addresses, *_given(("--sport", opening.source_port), ("--dport", opening.port)), "-j", "ACCEPT"]


def nft_rule(opening: Opening) -> list[str]:
    protocol, family = opening.ip_protocol, "ip6" if opening.is_ipv6 else "ip"
    if protocol == "established":
        return ["ct", "state", "established,related", "accept"]
    if protocol == "discovery":
        return ["icmpv6", "type", "{ nd-neighbor-solicit, nd-neighbor-advert }", "accept"]
    if protocol == "arp":
        return [*_given(("arp saddr ip", opening.source), ("arp daddr ip", opening.destination)), "accept"]
    if opening.original_port:
        translated = f"meta l4proto {protocol} ct status dnat ct original proto-dst {opening.original_port} accept"
        return [*_given((f"{family} saddr", opening.source)), *translated.split()]
    addresses = _given((f"{family} saddr", opening.source), (f"{family} daddr", opening.destination))
    ports = _given((f"{protocol} sport", opening.source_port), (f"{protocol} dport", opening.port))
    return [*addresses, *(ports or ("meta", "l4proto", protocol)), "accept"]


def ufw_allow(opening: Opening, hook: str = "input", *, first: bool = False) -> Fix:
    """Returns the ``ufw allow`` command for the given traffic. With ``first``, the rule goes before existing rules."""
    verb = ["route"] * (hook == "forward") + ["prepend"] * first + ["allow"] + ["out"] * (hook == "output")
    source = _given(("from", opening.source), ("port", opening.source_port if opening.source else 0))
    destination = _given(("to", opening.destination or "any"), ("port", opening.port))
    return Fix.of(FixEffect.UFW, "ufw", *verb, *source, *destination, "proto", opening.protocol)


def rich_rule(opening: Opening, *, first: bool = False) -> str:
    """Returns the ``--add-rich-rule`` option that makes firewalld allow the given traffic.

    With ``first``, the rule gets the highest priority, so that it overrides deny rules.
    """
    words = ["--add-rich-rule=rule", *["priority=-32768"] * first]
    words += [f"family={'ipv6' if opening.is_ipv6 else 'ipv4'}"] * bool(opening.source or opening.destination)
    words += [f"source address={opening.source}"] * bool(opening.source)
    words += [f"destination address={opening.destination}"] * bool(opening.destination)
    if opening.port:
        return " ".join((*words, f"port port={opening.port} protocol={opening.protocol} accept"))
    return " ".join((*words, f"protocol value={opening.ip_protocol} accept"))


def firewall_cmd(*options: str) -> Fix:
    """Returns two ``firewall-cmd`` commands with ``options``: one for the runtime and one for the permanent config.

    This avoids a reload, which would discard existing runtime rules.
    """
    return Fix.chain(Fix.of(FixEffect.FIREWALLD_RUNTIME, "firewall-cmd", *options), firewalld_permanent(*options))


def firewalld_permanent(*options: str) -> Fix:
    return Fix.of(FixEffect.FIREWALLD_PERMANENT, "firewall-cmd --permanent", *options)


def admit(manager: str, opening: Opening) -> Fix:
    """Returns the commands that allow incoming traffic on a machine whose firewall rules could not be read.

    ``manager`` is ``ufw``, ``firewalld``, or empty for plain iptables.
    """
    if manager == "firewalld":
        return firewall_cmd(rich_rule(opening))
    if manager == "ufw":
        return ufw_allow(opening)
    return Fix.of(
        FixEffect.ADD_RULE, "ip6tables -I INPUT" if opening.is_ipv6 else "iptables -I INPUT", *iptables_rule(opening)
    )
