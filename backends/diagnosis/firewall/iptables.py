"""Parses the output of ``iptables-save -c``, and of its counterparts for IPv6, bridges and ARP."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping

from backends.diagnosis.firewall.ruleset import OPAQUE, Chain, FirewallRule, RuleEffect, RuleMatch, one_of, tcp_flags

_FAMILIES = {"iptables": "ip", "ip6tables": "ip6", "ebtables": "bridge", "arptables": "arp"}
_HOOKS = ("PREROUTING", "INPUT", "FORWARD", "OUTPUT", "POSTROUTING")
_PRIORITIES = {"raw": -300, "mangle": -150, "security": 50}
_WORD = re.compile(r'"((?>(?:[^"\\]|\\.)*))"|(\S+)')
_RULE = re.compile(r"(?:\[(\d+):\d+\] )?-A (\S+) ?(.*)", re.DOTALL)
#: A line of ``iptables-save``. A quoted comment may hold line breaks.
_LINE = re.compile(r'(?:--comment "(?>(?:[^"\\]|\\.)*)"|[^\n])+', re.DOTALL)
_CHAIN = re.compile(r":(\S+) (\S+)(?: \[(\d+):)?")
_EFFECTS = {
    **{
        name: RuleEffect[name] for name in ("ACCEPT", "DROP", "REJECT", "RETURN", "DNAT", "REDIRECT", "SNAT", "NOTRACK")
    },
    **{"TARPIT": RuleEffect.DROP, "NFQUEUE": RuleEffect.DROP, "MASQUERADE": RuleEffect.SNAT},
}
#: Options whose value is a list of alternatives, by the packet property that they test.
_OPTIONS = {
    "saddr": "-s --src-range --ip-src --ip6-src --arp-ip-src",
    "daddr": "-d --dst-range --ip-dst --ip6-dst --arp-ip-dst",
    "protocol": "-p --ip-proto --ip6-proto",
    "sport": "--sport --sports --ip-sport --ip6-sport",
    "dport": "--dport --dports --ip-dport --ip6-dport",
    "port": "--ports",
    "iif": "-i",
    "oif": "-o",
    "in_port": "--physdev-in",
    "out_port": "--physdev-out",
    "in_bridge": "--logical-in",
    "out_bridge": "--logical-out",
    "state": "--ctstate --state",
    "direction": "--ctdir",
    "original_protocol": "--ctproto",
    "original_saddr": "--ctorigsrc",
    "original_daddr": "--ctorigdst",
    "original_sport": "--ctorigsrcport",
    "original_dport": "--ctorigdstport",
    "saddr_type": "--src-type",
    "daddr_type": "--dst-type",
    "length": "--length",
    "icmp_type": "--icmp-type --icmpv6-type",
    "hop_limit": "--hl-eq",
    "pkttype": "--pkt-type",
}
_KEYS = {option: key for key, options in _OPTIONS.items() for option in options.split()}
#: Modules that match every packet unless they have options.
_PLAIN_MODULES = frozenset(
    {"tcp", "udp", "icmp", "icmp6", "esp", "multiport", "iprange", "conntrack", "state", "addrtype", "physdev"}
    | {"length", "mark", "set", "comment", "pkttype", "hl"}
)
#: Options of targets in ebtables and arptables, and options that test nothing.
_IGNORED = frozenset({"--comment", "--h-length", "--h-type", "--log", "--log-level", "--log-prefix"})


def words(text: str) -> list[str]:
    """Splits a rule from ``iptables-save`` into command-line arguments, removing quotes and escapes."""
    return [plain or re.sub(r"\\(.)", r"\1", quoted) for quoted, plain in _WORD.findall(text)]


def parse(program: str, saved: str, ipsets: Mapping[str, str]) -> Iterator[Chain]:
    """Yields the chains in ``saved``, the output of ``iptables-save``.

    Rules are added to a chain after it is yielded, so exhaust the iterator before using the chains.
    """
    family, table = _FAMILIES.get(program.partition("-")[0], "ip"), ""
    chains: dict[str, Chain] = {}
    for line in _LINE.findall(saved):
        if line.startswith("*"):
            table, chains = line[1:], {}
        elif match := _CHAIN.match(line):
            name, policy, packets = match.groups()
            chain = chains[name] = Chain(program, family, table, name, chains)
            if name in _HOOKS:
                chain.hook, chain.priority = name.lower(), _PRIORITIES.get(table, 0)
                chain.is_nat = table == "nat" and family != "bridge"
            effect = _EFFECTS.get(policy, RuleEffect.RETURN)
            chain.policy = FirewallRule("", effect=effect, packets=int(packets) if packets else None)
            yield chain
        elif (match := _RULE.fullmatch(line)) and match[2] in chains:
            packets = int(match[1]) if match[1] else None
            chains[match[2]].rules.append(parse_rule(match[3], family, ipsets, packets))


def _options(text: str) -> Iterator[tuple[str, list[str], bool]]:
    """Yields each option of a rule with its values, and whether it is negated."""
    option, values, negated, pending = "", list[str](), False, False
    for quoted, plain in _WORD.findall(text):
        if option == "--comment" and not values:
            values.append(quoted or plain)
        elif plain == "!":
            pending = True
        elif plain.startswith("-"):
            if option:
                yield option, values, negated
            option, values, negated, pending = plain, [], pending, False
        else:  # ebtables negates after the option
            values.append(quoted or plain)
            negated, pending = negated or pending, False
    if option:
        yield option, values, negated


def parse_rule(text: str, family: str, ipsets: Mapping[str, str], packets: int | None = None) -> FirewallRule:
    matches: list[RuleMatch] = []
    ttl = None
    effect, argument, mark, target, module = RuleEffect.NONE, "", "", "", ""
    for option, values, negated in _options(text):
        value = values[0] if values else ""
        if option in ("-p", "-s", "-d", "-i", "-o", "-m"):
            target = ""  # in a hand-written rule, matches may follow the target
        if option in ("-j", "-g"):
            target, effect = value, _EFFECTS.get(value, RuleEffect.JUMP if option == "-j" else RuleEffect.GOTO)
            argument = "" if value in _EFFECTS else value  # a jump to a target such as LOG finds no chain
            matches += [one_of(OPAQUE)] if value == "NFQUEUE" else []
        elif option == "-m":
            module = value
            matches += [] if module in _PLAIN_MODULES else [one_of(OPAQUE, module)]
        elif target and family != "arp":
            if option in ("--to-destination", "--to-source"):
                argument = value
            elif option == "--to-ports":
                argument = f":{value}"
            elif option in ("--ttl-set", "--hl-set") and value.isdecimal():
                ttl = int(value)
            elif option == "--notrack":
                effect = RuleEffect.NOTRACK
            elif option == "--set-xmark" and target == "MARK":
                mark = value
            elif option in ("--restore-mark", "--mark-set", "--mark-or"):
                mark = OPAQUE
        elif option not in _IGNORED and (not module or module in _PLAIN_MODULES or option in _KEYS):
            matches.append(_match(option, values or [""], negated, family, ipsets))
    return FirewallRule(text, tuple(matches), effect, argument, mark, packets, ttl=ttl)


def _match(option: str, values: list[str], negated: bool, family: str, ipsets: Mapping[str, str]) -> RuleMatch:
    key, value = _KEYS.get(option, ""), values[0]
    if family == "bridge" and option in ("-p", "-s", "-d"):
        key = "ethertype" if option == "-p" else ""
    if key in ("iif", "oif", "in_port", "out_port", "in_bridge", "out_bridge"):
        return one_of(key, re.sub(r"\+$", "*", value), negated=negated)
    if key.endswith("addr"):
        return one_of(key, re.sub(r"/128$" if ":" in value else r"/32$", "", value), negated=negated)
    if key:
        return one_of(key, *value.lower().replace(":", "-").split(","), negated=negated)
    if option in ("--tcp-flags", "--syn"):
        examined, wanted = ("fin,syn,rst,ack", "syn") if option == "--syn" else (value, values[-1])
        return one_of("flags", tcp_flags(wanted), negated=negated, mask=tcp_flags(examined))
    if option == "--mark":
        number, _, mask = value.partition("/")
        return one_of("mark", number, negated=negated, mask=mask)
    if option.startswith("--physdev-is-"):
        return one_of("physdev", option.rpartition("-")[2], negated=negated)
    if option == "--match-set":
        return _ipset(ipsets.get(value, ""), values[-1].split(","))._replace(negated=negated, from_set=True)
    return one_of(OPAQUE, option)


def _ipset(saved: str, sides: list[str]) -> RuleMatch:
    """Converts an ipset, as printed by ``ipset save``, into a condition on a packet's addresses and ports.

    ``sides`` are the ``src`` and ``dst`` flags of the rule's ``--match-set`` option.
    """
    header, *lines = saved.splitlines() or [""]
    kind = re.match(r"create \S+ (?:hash|bitmap):(\S+)", header)
    parts = kind[1].split(",") if kind else []
    if not parts or not {"ip", "net", "port"}.issuperset(parts) or re.search(" nomatch| netmask", saved):
        return one_of(OPAQUE, "set")
    if len(sides) < len(parts):
        return one_of("saddr")  # matches nothing
    keys: list[str] = []
    for part, side in zip(parts, sides, strict=False):
        port = ["protocol", f"{side[0]}port"] if len(parts) > 1 else [f"{side[0]}port"]
        keys += port if part == "port" else [f"{side[0]}addr"]
    members = (line.split()[2] for line in lines if line.count(" ") > 1)
    return RuleMatch(tuple(keys), tuple(tuple(re.sub(r",([a-z]{3,}):", r",\1,", one).split(",")) for one in members))
