"""Decides which firewall rule blocks a packet, and how to get the packet past it."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum

from backends.firewall.fixes import deletes, remedy
from backends.firewall.owners import DOCKER, FIREWALLD, owner_of
from backends.firewall.packet import FirewallPacket, Traversal
from backends.firewall.ruleset import Chain, FirewallRule, RuleEffect
from backends.firewall.walk import PacketWalk, RuleHit, counter_rises, parse
from backends.probe import responses

_ACTIONS = {RuleEffect.DROP: "drops", RuleEffect.REJECT: "rejects"}


class FirewallOutcome(StrEnum):
    """What a firewall does with a packet."""

    BLOCKS = "blocks"
    """Certain from the rules, or a rule may match and its counter rose."""
    MAY_BLOCK = "may-block"
    """It depends on a match that cannot be evaluated, such as a rate limit, and counters do not rule it out."""
    ACCEPTS = "accepts"
    UNKNOWN = "unknown"
    """Nothing blocks in what was read, but something was not read."""


@dataclass(frozen=True, slots=True)
class Decision:
    outcome: FirewallOutcome
    action: str = ""
    """``drops`` or ``rejects``; in ``rewrite``, ``rewrites``."""
    owner: str = ""
    """``firewalld``, ``ufw``, ``Docker``, ``nftables``, ``iptables``, ``iptables-legacy``, ``ebtables``…"""
    rule: str = ""
    """The table, the chain, and the rule or policy."""
    fix: str = ""
    """Shell commands, joined by ``;``, for this rule and any later one that blocks the packet or its reply.

    Empty if none is safe.
    """
    note: str = ""
    """Advice on the fix. For ``UNKNOWN``, what was not read."""
    packets: int = 0
    """How far the rule's counter rose."""
    rewritten: tuple[str, int] | None = None
    """The destination after DNAT or REDIRECT."""
    rewrite: Decision | None = None
    """The NAT rule that applied. Its fix removes it."""
    altered: Decision | None = None
    """A rule that lets the packet leave with a TTL of 1, or that exempts it from NAT. Its fix removes it."""
    is_idle: bool = False
    """True if the rule has a counter, and it stood still."""
    mark: int | None = None
    """The firewall mark that the rules give the packet; ``None`` if it is not known."""

    def evidence(self, node: str) -> tuple[str, ...]:
        """Returns the rule and the note as lines for a report on the node named ``node``."""
        verb = self.action if self.outcome is FirewallOutcome.BLOCKS else f"may {self.action.removesuffix('s')}"
        if not self.rule:
            return (f"on {node}, {self.note}",) if self.note else ()
        return (f"{self.owner} on {node} {verb} it in {self.rule}", *filter(None, [self.note]))


def decide(rules: responses.Rules, packet: FirewallPacket, before: responses.Rules | None = None) -> Decision:
    """Walks ``packet`` through ``rules``. ``before`` holds the same rules, read before the packet was sent."""
    return decide_all(rules, [packet], before)


def decide_all(
    rules: responses.Rules,
    packets: Sequence[FirewallPacket],
    before: responses.Rules | None = None,
    similar: Iterable[FirewallPacket] = (),
) -> Decision:
    """Returns the decision for the first of ``packets`` that is blocked, with a fix for all of them.

    The fix also admits those of ``similar`` that the same rules block.
    """
    chains = parse(rules)
    rises = counter_rises(chains, parse(before)) if before is not None else {}
    walks = [PacketWalk(chains, packet, rises) for packet in packets]
    blocked = [walk for walk in walks if any(hit.is_certain for hit in walk.drops)]
    doubtful = [hit for walk in walks for hit in walk.drops]
    # Only a packet on a bridge meets the rules of ebtables.
    is_bridged = any(one.traversal is Traversal.BRIDGE or one.in_port or one.out_port for one in packets)
    unread = [text for text in rules.unread if is_bridged or "ebtables" not in text]
    unread += ["the rest of a very long chain"] * any(not walk.is_complete for walk in walks)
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
    """Returns the NOTRACK rule without which the packet would be translated."""
    is_due = walk.notrack is not None and PacketWalk(chains, walk.packet, {}, always_track=True).translations
    return walk.notrack if is_due else None


def _drops(chains: Sequence[Chain], walk: PacketWalk) -> list[RuleHit]:
    """Returns the rules that certainly block the packet of ``walk``."""
    hits = [hit for hit in walk.drops if hit.is_certain]
    if walk.notrack is None:
        return hits
    guilty = {hit.rule for hit in PacketWalk(chains, walk.packet, {}, always_track=True).drops}
    return [replace(hit, is_innocent=hit.rule not in guilty) for hit in hits]


def _obstacles(chains: Sequence[Chain], walk: PacketWalk) -> list[RuleHit]:
    """Returns the rules that block a packet, and those that would then block its reply. VXLAN and ESP get none."""
    packet = walk.packet
    if packet.is_reply or packet.protocol == "esp" or packet.is_one_way:
        return _drops(chains, walk)
    return [*_drops(chains, walk), *_drops(chains, PacketWalk(chains, packet.reply(), {}))]


def _neighbour_lookups(packet: FirewallPacket) -> Iterator[FirewallPacket]:
    """Yields the ARP or neighbour discovery packets without which ``packet`` stops once the cached entries expire."""
    if packet.traversal is Traversal.FORWARD:
        return  # they are not routed
    is_ipv6 = ":" in packet.source + packet.destination
    request = replace(packet, protocol="icmp" if is_ipv6 else "arp", port=0, source_port=0, is_discovery=is_ipv6)
    for lookup in (request, request.reply()):
        yield from (replace(lookup, is_reply=is_reply, established=False) for is_reply in (False, True))


def _decision(
    outcome: FirewallOutcome, hits: Sequence[RuleHit], rules: responses.Rules, rises: dict[FirewallRule, int]
) -> Decision:
    """Describes the first of ``hits``, with the commands for all."""
    first, remedies = hits[0], [remedy(hit, rules) for hit in hits]
    lines: dict[tuple[str, FirewallRule | None], None] = {}
    # A reload of firewalld would undo earlier commands.
    for hit, its_remedy in sorted(zip(hits, remedies, strict=True), key=lambda pair: pair[1].owner != FIREWALLD):
        # iptables -D deletes only one of several equal rules.
        lines |= {(line, hit.rule if " -D " in line else None): None for line in its_remedy.commands}
    owner = remedies[0].owner
    fix = "; ".join(line for line, _ in lines) if owner != DOCKER and remedies[0].commands else ""
    note = "; ".join(dict.fromkeys(one.note for one in (remedies if fix else remedies[:1]) if one.note))
    action, rule = _ACTIONS.get(first.rule.effect, "rewrites"), first.chain.describe(first.rule)
    if first.rule.ttl is not None:
        action, rule = f"sets a TTL of {first.rule.ttl}, and so drops", f"{rule}; no router forwards such a packet"
    return Decision(
        outcome, action, owner, rule, fix, note, rises.get(first.rule, 0), is_idle=rises.get(first.rule) == 0
    )
