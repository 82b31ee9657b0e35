"""Determines which firewall rule blocks a packet, and which commands would let the packet through."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum

from backends.diagnosis.firewall.fixes import deletes, remedy
from backends.diagnosis.firewall.owners import DOCKER, FIREWALLD, owner_of
from backends.diagnosis.firewall.packet import FirewallPacket, Traversal
from backends.diagnosis.firewall.ruleset import Chain, FirewallRule, RuleEffect
from backends.diagnosis.firewall.walk import PacketWalk, RuleHit, counter_rises, parse
from backends.diagnosis.fix import NO_FIX, Fix, FixEffect, FixStep
from backends.nodes.probe import responses

_ACTIONS = {RuleEffect.DROP: "drops", RuleEffect.REJECT: "rejects"}


class FirewallOutcome(StrEnum):
    BLOCKS = "blocks"
    """A drop or reject rule certainly matches the packet, or may match and its counter increased during the test."""
    MAY_BLOCK = "may-block"
    """A drop or reject rule may match, but has a condition that cannot be evaluated, such as a rate limit.

    The rule's packet counter neither confirms a match nor rules it out.
    """
    ACCEPTS = "accepts"
    UNKNOWN = "unknown"
    """None of the rules that were read blocks the packet, but some rules could not be read."""


@dataclass(frozen=True, slots=True)
class Decision:
    outcome: FirewallOutcome
    action: str = ""
    """What the rule does, as a verb for messages: ``drops``, ``rejects``, or ``rewrites`` for a NAT rule."""
    owner: str = ""
    """The tool that manages the rule, such as ``firewalld``, ``ufw``, ``Docker``, ``nftables`` or ``iptables``."""
    rule: str = ""
    """The responsible rule as text, such as ``table filter, chain INPUT: policy DROP``."""
    fix: Fix = NO_FIX
    """The commands that let the packet through; empty if there is no safe fix.

    They cover this rule, and any later rule that would block the packet or its reply.
    """
    note: str = ""
    """Advice to show with the fix. If the outcome is ``UNKNOWN``, says which rules could not be read."""
    packets: int = 0
    """The increase of the rule's packet counter during the test."""
    rewritten: tuple[str, int] | None = None
    """The destination after DNAT or REDIRECT."""
    rewrite: Decision | None = None
    """The NAT rule that matched the packet, if any. Its ``fix`` is the command that deletes that rule."""
    altered: Decision | None = None
    """A rule that lowers the packet's TTL to 1 or less, or a NOTRACK rule that makes the packet skip NAT.

    Its ``fix`` is the command that deletes that rule.
    """
    is_idle: bool = False
    """True if the rule has a packet counter that did not increase during the test."""
    mark: int | None = None
    """The firewall mark that the rules give the packet; ``None`` if it is not known."""
    effect: RuleEffect = RuleEffect.NONE

    def evidence(self, node: str) -> tuple[str, ...]:
        """Returns report lines that name the blocking firewall rule and give advice. ``node`` is the node's name."""
        verb = self.action if self.outcome is FirewallOutcome.BLOCKS else f"may {self.action.removesuffix('s')}"
        if not self.rule:
            return (f"on {node}, {self.note}",) if self.note else ()
        return (f"{self.owner} on {node} {verb} it in {self.rule}", *filter(None, [self.note]))


def decide(rules: responses.Rules, packet: FirewallPacket, before: responses.Rules | None = None) -> Decision:
    """Returns what a firewall does with a packet.

    The argument ``before`` is a copy of the rules that was read before the packet was sent. Comparing the packet
    counters of the two copies shows which rules matched.
    """
    return decide_all(rules, [packet], before)


def decide_all(
    rules: responses.Rules,
    packets: Sequence[FirewallPacket],
    before: responses.Rules | None = None,
    similar: Iterable[FirewallPacket] = (),
) -> Decision:
    """Returns what a firewall does with several packets.

    If any are blocked, the result names the first blocking rule. Its fix lets all of the packets through.

    The argument ``before`` is a copy of the rules that was read before the packets were sent. Comparing the packet
    counters of the two copies shows which rules matched.

    The argument ``similar`` holds further packets that the fix should allow, if the same rules block them.
    """
    chains = parse(rules)
    rises = counter_rises(chains, parse(before)) if before is not None else {}
    walks = [PacketWalk(chains, packet, rises) for packet in packets]
    blocked = [walk for walk in walks if any(hit.is_certain for hit in walk.drops)]
    doubtful = [hit for walk in walks for hit in walk.drops]
    # ebtables rules apply only to packets that cross a bridge.
    is_bridged = any(one.traversal is Traversal.BRIDGE or one.in_port or one.out_port for one in packets)
    unread = [one.text for one in rules.unread if is_bridged or not one.is_ebtables]
    unread += ["the remaining rules (too many to evaluate)"] * any(not walk.is_complete for walk in walks)
    if blocked:
        hits = [hit for walk in blocked for hit in _obstacles(chains, walk)]
        culprits = {hit.rule for hit in hits if not deletes(hit)}
        companions = dict.fromkeys((*similar, *(one for walk in blocked for one in _neighbour_lookups(walk.packet))))
        more = (hit for packet in companions if culprits for hit in _drops(chains, PacketWalk(chains, packet, {})))
        hits += [hit for hit in more if hit.rule in culprits]
        decision = _decision(FirewallOutcome.BLOCKS, hits, rules, rises)
        if hits[0].is_innocent and (notrack := blocked[0].notrack) is not None:
            because = f"it is untracked because of {notrack.chain.describe(notrack.rule)}"
            decision = replace(decision, rule=f"{decision.rule}; {because}")
    elif doubtful:
        decision = _decision(FirewallOutcome.MAY_BLOCK, [min(doubtful, key=_is_dockers)], rules, rises)
    elif unread:
        decision = Decision(FirewallOutcome.UNKNOWN, note=f"not read: {'; '.join(unread)}")
    else:
        decision = Decision(FirewallOutcome.ACCEPTS)
    if walks and not unread:
        decision = replace(decision, mark=walks[0].mark)
    if walks and (altering := walks[0].low_ttl or _bypasses_nat(chains, walks[0])):
        decision = replace(decision, altered=_decision(FirewallOutcome.ACCEPTS, [altering], rules, rises))
    for hit in walks[0].translations[:1] if walks else ():
        last = walks[0].packet
        rewritten = None if hit.rule.effect is RuleEffect.SNAT else (last.destination, last.port)
        return replace(decision, rewritten=rewritten, rewrite=_decision(FirewallOutcome.ACCEPTS, [hit], rules, rises))
    return decision


def _is_dockers(hit: RuleHit) -> bool:
    return owner_of(hit.chain, hit.rule) == DOCKER


def _bypasses_nat(chains: Sequence[Chain], walk: PacketWalk) -> RuleHit | None:
    """Returns the NOTRACK rule that keeps a packet from being translated by NAT.

    Returns ``None`` if the packet is tracked, or if no NAT rule would match it anyway.
    """
    is_due = walk.notrack is not None and PacketWalk(chains, walk.packet, {}, always_track=True).translations
    return walk.notrack if is_due else None


def _drops(chains: Sequence[Chain], walk: PacketWalk) -> list[RuleHit]:
    """Returns the firewall rules that certainly drop or reject the packet that ``walk`` has evaluated."""
    hits = [hit for hit in walk.drops if hit.is_certain]
    if walk.notrack is None:
        return hits
    blocking_if_tracked = {hit.rule for hit in PacketWalk(chains, walk.packet, {}, always_track=True).drops}
    return [replace(hit, is_innocent=hit.rule not in blocking_if_tracked) for hit in hits]


def _obstacles(chains: Sequence[Chain], walk: PacketWalk) -> list[RuleHit]:
    """Returns the firewall rules that block a packet, followed by those that would block its reply.

    VXLAN and ESP packets get no reply, so only the packet itself is checked.
    """
    packet = walk.packet
    if packet.is_reply or packet.protocol == "esp" or packet.is_one_way:
        return _drops(chains, walk)
    return [*_drops(chains, walk), *_drops(chains, PacketWalk(chains, packet.reply(), {}))]


def _neighbour_lookups(packet: FirewallPacket) -> Iterator[FirewallPacket]:
    """Yields the ARP or IPv6 neighbour discovery packets that are needed to deliver ``packet``.

    A firewall must allow these too, or traffic stops as soon as the cached neighbour entries expire.
    """
    if packet.traversal is Traversal.FORWARD:
        return  # they are not routed
    is_ipv6 = ":" in packet.source + packet.destination
    request = replace(packet, protocol="icmp" if is_ipv6 else "arp", port=0, source_port=0, is_discovery=is_ipv6)
    for lookup in (request, request.reply()):
        yield from (replace(lookup, is_reply=is_reply, established=False) for is_reply in (False, True))


def _decision(
    outcome: FirewallOutcome, hits: Sequence[RuleHit], rules: responses.Rules, rises: dict[FirewallRule, int]
) -> Decision:
    """Builds a ``Decision`` from ``hits``, the firewall rules that matched a packet.

    The decision names only the first of these rules. Its fix has commands for each of them.
    """
    first, remedies = hits[0], [remedy(hit, rules) for hit in hits]
    steps: dict[tuple[FixStep, FirewallRule | None], None] = {}
    # firewalld's commands go first, because a reload of firewalld would undo the other commands.
    for hit, rule_fix in sorted(zip(hits, remedies, strict=True), key=lambda pair: pair[1].owner != FIREWALLD):
        # iptables -D deletes only one of several equal rules.
        is_per_rule = hit.chain.program != "nft" and FixEffect.DELETE_RULE in rule_fix.commands.effects
        steps |= {(step, hit.rule if is_per_rule else None): None for step in rule_fix.commands.steps}
    owner = remedies[0].owner
    fix = Fix(tuple(step for step, _ in steps)) if owner != DOCKER and remedies[0].commands else NO_FIX
    note = "; ".join(dict.fromkeys(one.note for one in (remedies if fix else remedies[:1]) if one.note))
    action, rule = _ACTIONS.get(first.rule.effect, "rewrites"), first.chain.describe(first.rule)
    if first.rule.ttl is not None:
        action, rule = "drops", f"{rule}; this rule sets the TTL to {first.rule.ttl}, so no router forwards the packet"
    rise = rises.get(first.rule)
    return Decision(outcome, action, owner, rule, fix, note, rise or 0, is_idle=rise == 0, effect=first.rule.effect)
