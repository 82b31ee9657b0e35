"""Determines which tool created a firewall rule, and whether a drop rule targets specific traffic or is a catch-all."""

from __future__ import annotations

import re
from collections.abc import Iterable

from backends.diagnosis.firewall.ruleset import OPAQUE, Chain, FirewallRule, RuleEffect
from backends.on_node import firewall

DOCKER, FIREWALLD, UFW = "Docker", "firewalld", "ufw"
DOCKER_BRIDGE = firewall.DOCKER_BRIDGE
#: The chains of firewalld's zones and policies, with either backend.
FIREWALLD_CHAIN = re.compile(
    r"(?:filter_|nat_|mangle_)?(?:IN|OUT|FWD[IO]?|PRE|POST)_(policy_)?(.+?)(?:_(pre|log|deny|allow|post))?"
)
_PLACES = ("saddr", "daddr", "sport", "dport", "port", "iif", "oif", "original_daddr", "original_dport")


def is_docker_chain(chain: Chain) -> bool:
    return chain.table.startswith("docker-") or (chain.name.startswith("DOCKER") and chain.name != "DOCKER-USER")


def _is_dockers(chain: Chain, rule: FirewallRule) -> bool:
    """Returns whether Docker created a firewall rule.

    The chain alone does not settle this: Docker also adds rules to built-in chains, and administrators add rules to
    Docker's chains. So the rule is compared with the patterns that Docker uses.
    """
    text = rule.text
    if is_docker_chain(chain):
        is_drop = rule.effect in (RuleEffect.DROP, RuleEffect.REJECT)
        return (
            chain.table.startswith("docker-") or not is_drop or (rule.tests("iif", "oif") and not rule.tests("dport"))
        )
    if chain.program == "nft":
        return rule.tests("iif", "oif") and chain.family != "inet" and _is_bridge_rule(chain, rule)
    if chain.name == "INPUT" and re.search(r"--dport \d+ .*(-m bpf|--u32 \S*0xc&0xffffff00=)", text):
        return True  # drops unencrypted VXLAN packets of an encrypted network
    # In a task's namespace, Docker drops traffic on the ingress address, except for the published ports.
    address = "".join(rule.values("daddr" if chain.name != "OUTPUT" else "saddr"))
    if re.fullmatch(r"-[sd] \S+ -p (tcp|udp|sctp) -j DROP", text):
        return any(re.fullmatch(rf"-[sd] {re.escape(address)}/32 -p sctp -j DROP", one.text) for one in chain.rules)
    if chain.name == "PREROUTING" and re.fullmatch(r"-d \S+/32 -p \w+ -m \w+ --dport \d+ -j REDIRECT \S+ \d+", text):
        return "DOCKER_OUTPUT" in chain.siblings
    return "-m ipvs" in text or _is_bridge_rule(chain, rule)


def _is_bridge_rule(chain: Chain, rule: FirewallRule) -> bool:
    """Returns whether a rule is one that Docker puts into a built-in chain for a bridge network."""
    others = [one[0] for match in rule.matches if match.negated and match.keys[0][1:] == "if" for one in match.elements]
    if (chain.table, chain.name) == ("raw", "PREROUTING"):
        is_bridge = any(DOCKER_BRIDGE.fullmatch(name) or name == "lo" for name in others)
        return is_bridge and bool(rule.values("daddr"))
    if chain.name == "POSTROUTING" and rule.effect is RuleEffect.SNAT:
        is_hairpin = bool(rule.values("saddr")) and rule.values("saddr") == rule.values("daddr")
        return is_hairpin or any(map(DOCKER_BRIDGE.fullmatch, others + rule.values("oif")))
    bridges = rule.values("iif")
    is_icc = len(rule.matches) == 2 and bridges == rule.values("oif") and any(map(DOCKER_BRIDGE.fullmatch, bridges))
    return chain.name == "FORWARD" and is_icc


def _has_ufw(chain: Chain) -> bool:
    """Returns whether ``chain`` jumps to a ufw chain that has rules. A disabled ufw leaves empty chains behind."""
    jumps = (chain.siblings.get(rule.argument) for rule in chain.rules if re.match(r"ufw6?-before-", rule.argument))
    return any(target is not None and target.rules for target in jumps)


def _has_firewalld(chain: Chain) -> bool:
    return chain.table.startswith("firewalld") or any(name.endswith("_ZONES") for name in chain.siblings)


def owner_of(chain: Chain, rule: FirewallRule) -> str:
    """Returns the tool that manages a rule: ``Docker``, ``ufw``, ``firewalld``, ``nftables`` or an iptables variant."""
    if rule.text and _is_dockers(chain, rule):
        return DOCKER
    if re.match(r"ufw6?-", chain.name) or (not rule.text and _has_ufw(chain)):
        return UFW
    if _has_firewalld(chain):
        # firewalld puts only catch-all rules in base chains. With iptables, other tools use the same base chains.
        is_general = not is_narrow(chain, rule) and (chain.program == "nft" or rule in chain.rules[-1:])
        if is_general or FIREWALLD_CHAIN.fullmatch(chain.name):
            return FIREWALLD
    return plain_owner(chain)


def plain_owner(chain: Chain) -> str:
    return "nftables" if chain.program == "nft" else chain.program.replace("ip6", "ip").removesuffix("-nft")


def manager_of(chains: Iterable[Chain]) -> str:
    """Returns ``ufw`` or ``firewalld`` if that tool manages the input chains; otherwise an empty string."""
    inputs = [chain for chain in chains if chain.hook == "input"]
    return FIREWALLD if any(map(_has_firewalld, inputs)) else UFW if any(map(_has_ufw, inputs)) else ""


def is_narrow(chain: Chain, rule: FirewallRule) -> bool:
    """Returns whether a drop rule targets one specific port, host or kind of packet.

    This decides which fix to suggest when the rule blocks wanted traffic. A narrow rule can be deleted. A broad rule
    also protects other things, so an accept rule is inserted before it instead.
    """
    places = [match for match in rule.matches if not set(match.keys).isdisjoint(_PLACES)]
    if FIREWALLD_CHAIN.fullmatch(chain.name) and _has_firewalld(chain):
        return False  # deleting it needs the original rich rule, which cannot be derived from the kernel's rule
    if not rule.text or rule.from_map or any(match.negated or match.from_set for match in places):
        return False
    if not {"connlimit", "hashlimit", "recent"}.isdisjoint(rule.values(OPAQUE)):
        return False  # a limit protects the server
    if chain.family in ("bridge", "netdev", "arp") and not any(one.effect is RuleEffect.ACCEPT for one in chain.rules):
        return True
    ports = [value for key in ("dport", "sport", "port", "original_dport") for value in rule.values(key)]
    hosts = [value for key in ("saddr", "daddr", "original_daddr") for value in rule.values(key)]
    if len(ports) > 1 or any("-" in port for port in ports):
        return False
    if not rule.tests("saddr") and any(_is_exception(one, rule) for one in chain.rules[: chain.rules.index(rule)]):
        return False  # it closes the port or host to the rest of the world
    if any(not re.search("[/-]", host) for host in hosts):
        return all(len(match.elements) == 1 for match in places)
    protocols = rule.values("protocol")
    if ports or (protocols and {"tcp", "udp"}.isdisjoint(protocols)):
        return True
    return rule.tests("length", "mark") or not {"statistic", "numgen"}.isdisjoint(rule.values(OPAQUE))


def _is_exception(earlier: FirewallRule, drop: FirewallRule) -> bool:
    """Returns whether the rule ``earlier`` accepts some of the traffic that the later rule ``drop`` would block.

    For example, ``earlier`` may accept certain source addresses, or certain ports of a host that ``drop`` blocks.
    """
    if earlier.effect not in (RuleEffect.ACCEPT, RuleEffect.RETURN) or drop.tests("length", "mark", OPAQUE):
        return False
    pairs = ((earlier.values(key), drop.values(key)) for key in ("protocol", "dport", "daddr"))
    if any(own and dropped and own != dropped for own, dropped in pairs):
        return False
    by_sender = earlier.tests("saddr") or any(name != "lo" for name in earlier.values("iif"))
    return by_sender or (earlier.tests("dport") and drop.tests("daddr") and not drop.tests("dport"))
