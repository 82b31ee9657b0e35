"""Simulates a packet's path through the firewall chains of a network namespace, in the order that the kernel uses."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from backends.diagnosis.firewall import iptables, nftables
from backends.diagnosis.firewall.matching import PacketFact, applies, exactly, facts, family_of, interface
from backends.diagnosis.firewall.owners import is_narrow
from backends.diagnosis.firewall.packet import FirewallPacket, Traversal
from backends.diagnosis.firewall.ruleset import OPAQUE, Chain, FirewallRule, RuleEffect
from backends.nodes.probe import responses

#: Priority at which conntrack sees a packet.
CONNTRACK = -200
#: Priority at which the kernel applies DNAT.
_DNAT = -100
#: The kernel's limit on nested jumps, and our limit on the number of rules evaluated per packet.
_MAX_DEPTH, _MAX_STEPS = 16, 200_000
_IP_HOOKS = {
    Traversal.INPUT: ("prerouting", "input"),
    Traversal.FORWARD: ("prerouting", "forward", "postrouting"),
    Traversal.OUTPUT: ("output", "postrouting"),
}
_NAT = (RuleEffect.DNAT, RuleEffect.REDIRECT, RuleEffect.SNAT)


def parse(rules: responses.Rules) -> Sequence[Chain]:
    """Parses a namespace's iptables and nftables rules into chains. The result is cached on ``rules``."""
    cache: dict[str, tuple[Chain, ...]] = vars(rules)
    if "chains" not in cache:
        saved = [chain for name, text in rules.iptables.items() for chain in iptables.parse(name, text, rules.ipsets)]
        cache["chains"] = (*saved, *nftables.parse(rules.nftables))
    return cache["chains"]


def counter_rises(chains: Sequence[Chain], before: Sequence[Chain]) -> dict[FirewallRule, int]:
    """Returns how much each firewall rule's packet counter has increased between two readings of the chains.

    ``before`` is the earlier reading. A rule is omitted if it is new, has no counter, or has had its counter reset.
    """

    def counters(chains: Sequence[Chain]) -> Iterator[tuple[tuple[str | int, ...], FirewallRule, int]]:
        for chain in chains:
            seen = Counter[str]()
            for rule in (*chain.rules, chain.policy):
                seen[rule.text] += 1
                if rule.packets is not None:
                    key = (chain.program, chain.family, chain.table, chain.name, rule.text, seen[rule.text])
                    yield key, rule, rule.packets

    old = {key: packets for key, _, packets in counters(before)}
    return {rule: packets - old[key] for key, rule, packets in counters(chains) if packets >= old.get(key, packets + 1)}


#: Maximum packets that a trace sends. A larger increase of a counter comes from other traffic, and proves nothing.
_MAX_OWN_PACKETS = 150


@dataclass(frozen=True, slots=True)
class RuleHit:
    """A firewall rule or chain policy that drops, rewrites or otherwise affects a particular packet."""

    chain: Chain
    rule: FirewallRule
    is_certain: bool
    """True if the packet certainly reaches and matches the rule, or if the rule's packet counter confirms a match."""
    packet: FirewallPacket
    """The packet when it reaches this rule, after any earlier DNAT."""
    visited: tuple[Chain, ...]
    """The chains that the packet has entered in this hook, starting with the base chain."""
    is_tracked: bool
    original_port: int = 0
    """The destination port before DNAT; 0 if the packet has not been translated."""
    is_innocent: bool = False
    """True if this rule blocks the packet only because a NOTRACK rule has excluded the packet from conntrack."""


class _Stage(NamedTuple):
    """A netfilter hook that a packet passes, with its input (``iif``) and output (``oif``) interfaces.

    An interface is ``None`` if it does not apply to the hook, and empty if it is unknown.
    """

    family: str
    hook: str
    iif: str | None = None
    oif: str | None = None


def _stages(packet: FirewallPacket) -> Iterator[_Stage]:
    family, traversal = family_of(packet), packet.traversal

    def stage(family: str, hook: str, iif: str, oif: str) -> _Stage:
        has_in, has_out = hook in ("prerouting", "input", "forward"), hook in ("forward", "output", "postrouting")
        return _Stage(family, hook, iif if has_in else None, oif if has_out else None)

    if traversal is Traversal.BRIDGE:
        bridge = packet.in_interface or packet.out_interface
        yield _Stage("netdev", "ingress", packet.in_port)
        for hook in _IP_HOOKS[Traversal.FORWARD]:
            yield stage("bridge", hook, packet.in_port, packet.out_port)
            if packet.bridge_netfilter:
                yield stage(family, hook, bridge, bridge)
        yield _Stage("netdev", "egress", None, packet.out_port)
        return
    if traversal is not Traversal.OUTPUT:
        if packet.in_port:
            yield _Stage("netdev", "ingress", packet.in_port)
            yield from (_Stage("bridge", hook, packet.in_port) for hook in _IP_HOOKS[Traversal.INPUT])
        yield _Stage("netdev", "ingress", packet.in_interface)
    yield from (stage(family, hook, packet.in_interface, packet.out_interface) for hook in _IP_HOOKS[traversal])
    if traversal is not Traversal.INPUT:
        yield _Stage("netdev", "egress", None, packet.out_interface)
        if packet.out_port:
            yield from (_Stage("bridge", hook, None, packet.out_port) for hook in _IP_HOOKS[Traversal.OUTPUT])
            yield _Stage("netdev", "egress", None, packet.out_port)


def _hooks_into(chain: Chain, stage: _Stage) -> bool:
    families = ("ip", "ip6", "netdev") if chain.family == "inet" else (chain.family,)
    device = stage.iif or stage.oif
    return (
        chain.hook == stage.hook
        and stage.family in families
        and (not chain.devices or device in ("", None, *chain.devices))
    )


def _order(chain: Chain) -> tuple[int, int]:
    """Returns the sort key that puts the chains of one netfilter hook in the order in which the kernel runs them.

    All NAT chains run at the kernel's fixed NAT priority. Their own priority only orders them among themselves.
    """
    nat = _DNAT if chain.hook in ("prerouting", "output") else 100
    if chain.is_nat:
        return nat, chain.priority if chain.program == "nft" else nat
    return chain.priority, 0


def _precedes_nat(chain: Chain, stage: _Stage) -> bool:
    is_early = stage.hook in ("prerouting", "output") and _order(chain)[0] < _DNAT
    return is_early or (stage.oif is None and stage.family in ("netdev", "bridge"))


class PacketWalk:
    """Evaluates firewall chains for one packet, and collects every rule that blocks or rewrites the packet.

    Evaluation continues after a drop, so that later blocking rules are found too.

    ``rises`` says how much each rule's packet counter increased while real test packets were sent. A rule that cannot
    be fully evaluated is assumed not to match if its counter did not increase. If ``always_track`` is set, NOTRACK
    rules are ignored.
    """

    def __init__(
        self,
        chains: Sequence[Chain],
        packet: FirewallPacket,
        rises: dict[FirewallRule, int],
        *,
        always_track: bool = False,
    ) -> None:
        self.notrack: RuleHit | None = None
        """The NOTRACK rule that excludes the packet from connection tracking, if any."""
        self.low_ttl: RuleHit | None = None
        """The rule that set the packet's TTL to 1 or less, so that the next router will drop the packet."""
        self.drops: list[RuleHit] = []
        self.translations: list[RuleHit] = []
        self.packet = self._original = packet
        """The packet after DNAT."""
        self._rises, self._steps = rises, 0
        self._always_track, self._has_conntrack = always_track, False
        self.mark: int | None = 0
        """The packet's firewall mark; ``None`` if it is not known."""
        self._facts: dict[str, PacketFact] = {}
        self._visited: list[Chain] = []
        self._candidates: list[RuleHit] = []
        for stage in _stages(packet):
            if stage.hook == "forward" and packet.traversal is Traversal.FORWARD:
                self._expire()
            is_translated = packet.is_reply or packet.is_discovery
            for chain in sorted((one for one in chains if _hooks_into(one, stage)), key=_order):
                if self.packet.restored is not None and not _precedes_nat(chain, stage):
                    address, port = self.packet.restored
                    self.packet = self._original = replace(packet, destination=address, port=port, restored=None)
                if not (chain.is_nat and (is_translated or not self._is_tracked)):
                    self._base_chain(chain, stage)
                    is_translated |= self._translate()

    @property
    def _is_tracked(self) -> bool:
        return self.notrack is None

    @property
    def is_complete(self) -> bool:
        return self._steps <= _MAX_STEPS

    def _base_chain(self, chain: Chain, stage: _Stage) -> None:
        # NAT rules see only a connection's first packet. Conntrack translates the others in the same way.
        packet = replace(self.packet, established=False) if chain.is_nat else self.packet
        is_first = stage.hook in ("prerouting", "output") and _order(chain)[0] <= CONNTRACK
        self._has_conntrack = stage.family in ("ip", "ip6") and not is_first
        self._facts = facts(packet, self._original, is_tracked=self._is_tracked)
        if not self._has_conntrack:
            self._facts["state"] = None
        for key, name in (("iif", stage.iif), ("oif", stage.oif)):
            self._facts[key] = "" if name is None else interface(packet, name)
        is_bridged = packet.traversal is Traversal.BRIDGE
        self._facts |= {
            "mark": None if self.mark is None else exactly(self.mark),
            "in_port": packet.in_port or (None if is_bridged else ""),
            "out_port": (packet.out_port or None) if is_bridged else "",
            "in_bridge": packet.in_interface or None,
            "out_bridge": packet.out_interface or (packet.in_interface if is_bridged else "") or None,
            "physdev": {"bridged": is_bridged, "out": is_bridged, "in": is_bridged or bool(packet.in_port)},
        }
        self._visited, is_certain = [], not chain.devices or bool(stage.iif or stage.oif)
        returns, may_pass = self._chain(chain, 0, is_certain=is_certain)
        if returns and chain.policy.effect is RuleEffect.DROP:
            is_certain = is_certain and not may_pass
            if is_certain or self._rises.get(chain.policy) != 0:
                self.drops.append(self._hit(chain, chain.policy, is_certain))

    def _chain(self, chain: Chain, depth: int, *, is_certain: bool) -> tuple[bool, bool]:
        """Evaluates the rules of one chain for the packet.

        Returns two flags: whether the packet may return to the calling chain, and whether it may be accepted. Both can
        be true if some rules cannot be fully evaluated.
        """
        self._visited.append(chain)
        returns = may_pass = False
        for rule in chain.rules:
            self._steps += 1
            matched = applies(rule, self._facts) if self.is_complete else False
            is_sure = is_certain and bool(matched) and not (returns or may_pass)
            if matched is False or (not is_sure and self._rises.get(rule) == 0):
                continue
            ends = True
            if rule.mark:
                self._set_mark(rule.mark if is_sure else OPAQUE)
            if rule.effect in (RuleEffect.DROP, RuleEffect.REJECT):
                self.drops.append(self._hit(chain, rule, is_sure))
                ends = not is_narrow(chain, rule)  # its fix deletes it
            elif rule.effect in _NAT:
                self._candidates.append(self._hit(chain, rule, is_sure))
                may_pass = True
            elif rule.effect is RuleEffect.ACCEPT:
                may_pass = True
            elif rule.effect is RuleEffect.RETURN:
                returns = True
            elif (
                rule.effect in (RuleEffect.JUMP, RuleEffect.GOTO)
                and rule.argument in chain.siblings
                and depth < _MAX_DEPTH
            ):
                comes_back, passes = self._chain(chain.siblings[rule.argument], depth + 1, is_certain=is_sure)
                may_pass |= passes
                returns |= comes_back and rule.effect is RuleEffect.GOTO
                ends = not comes_back or rule.effect is RuleEffect.GOTO
            else:
                if is_sure:
                    self._alter(chain, rule)
                ends = False
            if ends and matched:
                return returns, may_pass
        return True, may_pass

    def _expire(self) -> None:
        """Records the packet as dropped if an earlier rule has set its TTL too low.

        Called just before the forward hook, which is where the kernel checks the TTL.
        """
        if self.low_ttl is not None:
            self.drops.append(self.low_ttl)
            self.low_ttl = None

    def _alter(self, chain: Chain, rule: FirewallRule) -> None:
        if rule.effect is RuleEffect.NOTRACK and not self._always_track:
            self.notrack = self.notrack or self._hit(chain, rule, True)
        if rule.ttl is not None:
            self.low_ttl = self._hit(chain, rule, True) if rule.ttl <= 1 else None

    def _hit(self, chain: Chain, rule: FirewallRule, is_sure: bool) -> RuleHit:
        is_certain = is_sure or 0 < self._rises.get(rule, 0) <= _MAX_OWN_PACKETS
        is_tracked = self._is_tracked and self._has_conntrack
        original_port = self._original.port if self.packet != self._original else 0
        return RuleHit(chain, rule, is_certain, self.packet, tuple(self._visited), is_tracked, original_port)

    def _set_mark(self, mark: str) -> None:
        match = re.fullmatch(r"(0x[0-9a-f]+)/(0x[0-9a-f]+)", mark)
        if match and (self.mark is not None or match[2] == "0xffffffff"):
            self.mark = (self.mark or 0) & ~int(match[2], 16) ^ int(match[1], 16)
        else:
            self.mark = None
        self._facts["mark"] = None if self.mark is None else exactly(self.mark)

    def _translate(self) -> bool:
        """Applies the matching NAT rule to the packet, after a base chain has been evaluated.

        Returns ``False`` if no NAT rule is known to have matched.
        """
        candidates, self._candidates = self._candidates, []
        # In a series of random load-balancing rules, the last rule matches all remaining connections.
        balanced = candidates[-1:] if candidates and not candidates[-1].rule.tests(OPAQUE) else []
        hit = next(iter([one for one in candidates if one.is_certain] or balanced), None)
        if hit is None:
            return False
        self.translations.append(hit)
        packet, (address, port) = self.packet, nat_target(hit.rule)
        if hit.rule.effect is RuleEffect.REDIRECT:
            is_six = family_of(packet) == "ip6"
            loopback = "::1" if is_six else "127.0.0.1"
            own = sorted(one for one in packet.local_addresses if (":" in one) == is_six and one != loopback)
            if packet.traversal is Traversal.OUTPUT:
                address = loopback
            elif own and packet.destination not in own:
                address = own[0]
        if hit.rule.effect is not RuleEffect.SNAT:
            self.packet = replace(packet, destination=address or packet.destination, port=port or packet.port)
        return True


def nat_target(rule: FirewallRule) -> tuple[str, int]:
    """Returns the address and port that a NAT rule translates to. For a range, returns the first value.

    The address is empty if the rule keeps the packet's address. The port is 0 if the rule keeps the packet's port.
    """
    match = re.fullmatch(r"(?:\[([^]]*)\][^:]*|([\d.]*)[\d./-]*)(?::(\d*)[\d/-]*)?", rule.argument)
    if match is None:
        return rule.argument.partition("-")[0] if ":" in rule.argument else "", 0
    return match[1] or match[2] or "", int(match[3] or 0)
