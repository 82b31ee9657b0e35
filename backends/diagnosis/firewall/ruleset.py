"""Data types for parsed firewall rules, shared by the iptables and nftables parsers."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import NamedTuple

#: The key of a match that cannot be evaluated.
OPAQUE = "?"
_TCP_FLAGS = {"fin": 1, "syn": 2, "rst": 4, "psh": 8, "ack": 16, "urg": 32, "ecn": 64, "cwr": 128, "all": 63}


class RuleEffect(Enum):
    NONE = auto()
    ACCEPT = auto()
    DROP = auto()
    REJECT = auto()
    JUMP = auto()
    GOTO = auto()
    RETURN = auto()
    DNAT = auto()
    REDIRECT = auto()
    SNAT = auto()
    NOTRACK = auto()


class RuleMatch(NamedTuple):
    """One condition of a firewall rule, such as "the destination port is 80 or 443".

    ``keys`` names the packet properties to test, here ``("dport",)``; see ``matching.facts``. ``elements`` lists the
    accepted values, here ``(("80",), ("443",))``. A value is a name, a number, a subnet, or a range such as ``80-90``.
    """

    keys: tuple[str, ...]
    elements: tuple[tuple[str, ...], ...] = ()
    negated: bool = False
    mask: str = ""
    from_set: bool = False


def one_of(key: str, *values: str, negated: bool = False, mask: str = "") -> RuleMatch:
    return RuleMatch((key,), tuple((value,) for value in values), negated, mask)


def tcp_flags(names: str) -> str:
    """Converts comma-separated TCP flag names to their bitmask, as a decimal string: ``syn,ack`` gives ``"18"``."""
    words = names.lower().split(",")
    return str(sum(int(word, 16) if re.fullmatch("0x[0-9a-f]+", word) else _TCP_FLAGS.get(word, 0) for word in words))


@dataclass(frozen=True, slots=True, eq=False)
class FirewallRule:
    text: str
    """The rule as iptables or nft prints it, without chain name, counts and handle. Empty for a chain's policy."""
    matches: tuple[RuleMatch, ...] = ()
    effect: RuleEffect = RuleEffect.NONE
    argument: str = ""
    """The chain to jump to, or the ``ADDRESS:PORT`` of a NAT rule."""
    mark: str = ""
    """``VALUE/MASK`` if the rule sets the packet's mark; ``OPAQUE`` if the value is computed."""
    packets: int | None = None
    """The rule's packet counter; ``None`` if it has no counter."""
    handle: str = ""
    from_map: bool = False
    """True if this rule was generated from one element of an nftables map, such as a ``vmap``."""
    ttl: int | None = None
    """The TTL or hop limit that the rule sets."""

    def values(self, key: str) -> list[str]:
        """Returns the values that the rule matches for a packet property, such as ``["80", "443"]`` for ``dport``.

        Negated conditions are ignored.
        """
        return [
            one[0] for match in self.matches if match.keys == (key,) and not match.negated for one in match.elements
        ]

    def tests(self, *keys: str) -> bool:
        return any(key in keys for match in self.matches for key in match.keys)


@dataclass(slots=True, eq=False)
class Chain:
    program: str
    """The command that changes the chain: ``nft``, ``iptables``, ``ip6tables-legacy``, ``ebtables``…"""
    family: str
    table: str
    name: str
    siblings: dict[str, Chain] = field(repr=False)
    """All chains in the same table, by name."""
    hook: str = ""
    """The netfilter hook of a base chain, such as ``input``; empty for other chains."""
    priority: int = 0
    is_nat: bool = False
    devices: tuple[str, ...] = ()
    is_locked: bool = False
    """True if the nftables table has the ``owner`` flag, so that only the process that created it can change it."""
    policy: FirewallRule = FirewallRule("", effect=RuleEffect.ACCEPT)
    rules: list[FirewallRule] = field(default_factory=list)

    def describe(self, rule: FirewallRule) -> str:
        """Formats a rule of this chain for display, such as ``table filter, chain INPUT: policy DROP``."""
        if self.program == "nft":
            return f"table {self.family} {self.table}, chain {self.name}: {rule.text or 'policy drop'}"
        return f"table {self.table}, chain {self.name}: {rule.text or 'policy DROP'}"
