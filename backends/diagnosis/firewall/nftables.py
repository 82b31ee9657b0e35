"""Parses the output of ``nft -a list ruleset``."""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Iterator, Mapping
from dataclasses import replace

from backends.diagnosis.firewall.ruleset import OPAQUE, Chain, FirewallRule, RuleEffect, RuleMatch, one_of, tcp_flags

_TOKEN = re.compile(r'"[^"]*"|[{},|]|[^\s{},|()]+')
_BLOCK = re.compile(r"(?ms)^\s*(chain|set|map) (\S+) \{[^\n]*\n(.*?)^\s*\}$")
_HOOK = re.compile(r"type (\w+) hook (\w+) (.*?)priority ([a-z]*) ?([-+]? ?\d*); policy (\w+);")
_COUNTER = re.compile(r"counter packets (\d+) bytes \d+")
_PRIORITIES = {"raw": -300, "mangle": -150, "dstnat": -100, "security": 50, "srcnat": 100}
_BRIDGE_PRIORITIES = {"dstnat": -300, "filter": -200, "out": 100, "srcnat": 300}
_VERDICTS = {
    name: RuleEffect[name.upper()] for name in ("accept", "drop", "reject", "return", "jump", "goto", "notrack")
}
_NAT = {
    "dnat": RuleEffect.DNAT,
    "redirect": RuleEffect.REDIRECT,
    "snat": RuleEffect.SNAT,
    "masquerade": RuleEffect.SNAT,
}
#: The nft expressions that are recognized, by the packet property that they test.
_EXPRESSIONS = {
    "saddr": "ip saddr,ip6 saddr,arp saddr ip",
    "daddr": "ip daddr,ip6 daddr,arp daddr ip",
    "protocol": "ip protocol,ip6 nexthdr,meta l4proto",
    "ethertype": "ether type,meta protocol,meta nfproto",
    "sport": "tcp sport,udp sport,sctp sport,th sport",
    "dport": "tcp dport,udp dport,sctp dport,th dport",
    "flags": "tcp flags",
    "iif": "iif,iifname,meta iif,meta iifname",
    "oif": "oif,oifname,meta oif,meta oifname",
    "in_bridge": "meta ibrname",
    "out_bridge": "meta obrname",
    "state": "ct state,ct status",
    "direction": "ct direction",
    "original_protocol": "ct protocol,ct original protocol",
    "original_saddr": "ct original ip saddr,ct original ip6 saddr",
    "original_daddr": "ct original ip daddr,ct original ip6 daddr",
    "original_sport": "ct original proto-src",
    "original_dport": "ct original proto-dst",
    "saddr_type": "fib saddr type",
    "daddr_type": "fib daddr type,fib daddr . iif type",
    "length": "meta length,ip length",
    "icmp_type": "icmp type,icmpv6 type",
    "icmp_code": "icmp code,icmpv6 code",
    "hop_limit": "ip6 hoplimit,ip ttl",
    "pkttype": "meta pkttype",
    "mark": "meta mark",
    "arp_operation": "arp operation",
    OPAQUE: "udp length,ip dscp,ip frag-off,ip6 length,esp spi,ct mark",
}
_KEYS = {tuple(text.split()): key for key, texts in _EXPRESSIONS.items() for text in texts.split(",")}
#: Conditions that an expression implies. For example, ``tcp dport`` matches only TCP packets.
_IMPLIED = {
    **{name: one_of("ethertype", name) for name in ("ip", "ip6", "arp")},
    **{name: one_of("protocol", name) for name in ("tcp", "udp", "sctp", "esp", "icmp", "icmpv6")},
}
_LOG_OPTIONS = ("prefix", "level", "group", "snaplen", "queue-threshold", "flags")
#: An element of a set or map: its key values and, for a map, the tokens of the result.
_Element = tuple[tuple[str, ...], list[str]]


def parse(listed: str) -> Iterator[Chain]:
    for family, table, body in re.findall(r"(?ms)^table (\S+) (\S+) \{(.*?)(?=^table |\Z)", listed):
        if re.search(r"(?m)^\s*flags .*dormant", body):
            continue
        is_locked = bool(re.search(r"(?m)^\s*flags .*owner", body))
        blocks, chains = _BLOCK.findall(body), dict[str, Chain]()
        sets = {f"@{name}": _named_set(text) for kind, name, text in blocks if kind != "chain"}
        for name, text in ((name, text) for kind, name, text in blocks if kind == "chain"):
            chain = chains[name] = Chain("nft", family, table, name, chains, is_locked=is_locked)
            # A long anonymous set continues on the next line.
            for line in map(str.strip, re.sub(r",\n\s*", ", ", text).splitlines()):
                if hook := _HOOK.match(line):
                    base = (_BRIDGE_PRIORITIES if family == "bridge" else _PRIORITIES).get(hook[4], 0)
                    chain.hook, chain.priority = hook[2], base + int(hook[5].replace(" ", "") or 0)
                    chain.is_nat, chain.devices = hook[1] == "nat", tuple(re.findall(r'[^\s",={}]+', hook[3])[1:])
                    chain.policy = FirewallRule("", effect=_VERDICTS.get(hook[6], RuleEffect.ACCEPT))
                elif line and not line.startswith("comment "):
                    chain.rules += _RuleParser(line, sets).rules()
        yield from chains.values()


def _named_set(text: str) -> list[_Element]:
    elements = re.search(r"(?s)elements = \{(.*)", text)
    return _elements(deque(_TOKEN.findall(elements[1]))) if elements else []


def _elements(tokens: deque[str]) -> list[_Element]:
    """Parses the elements of an nftables set or map, removing them and the closing brace from ``tokens``."""
    groups, depth = [list[str]()], 1
    while tokens and (depth := depth + (tokens[0] == "{") - (tokens[0] == "}")):
        if (token := tokens.popleft()) == ",":
            groups.append([])
        else:
            groups[-1].append(token)
    if tokens:
        tokens.popleft()
    return [(_value(deque(group)), group[group.index(":") + 1 :] if ":" in group else []) for group in groups if group]


def _value(tokens: deque[str], joiners: str = "|") -> tuple[str, ...]:
    """Removes one nftables value from the front of ``tokens``, and returns its parts.

    A concatenation such as ``10.0.0.1 . 80`` has several parts. Tokens separated by one of ``joiners`` form a single
    part: ``syn | ack`` gives ``("syn,ack",)``.
    """
    parts = [tokens.popleft().strip('"') if tokens else OPAQUE]
    while len(tokens) > 1 and tokens[0] in (".", *joiners):
        if tokens.popleft() == ".":
            parts.append(tokens.popleft().strip('"'))
        else:
            parts[-1] += f",{tokens.popleft()}"
    return tuple(parts)


class _RuleParser:
    """Parses one nftables rule. Unrecognized syntax becomes a condition whose result is always "unknown"."""

    def __init__(self, line: str, sets: Mapping[str, list[_Element]]) -> None:
        text, _, handle = line.rpartition(" # handle ") if re.search(r" # handle \d+$", line) else (line, "", "")
        counter = _COUNTER.search(text)
        self._tokens, self._sets = deque(_TOKEN.findall(_COUNTER.sub("", text))), sets
        self._matches: list[RuleMatch] = []
        packets = int(counter[1]) if counter else None
        self._rule = FirewallRule(_COUNTER.sub("counter", text), packets=packets, handle=handle)

    def rules(self) -> list[FirewallRule]:
        """Returns the parsed rule in a list. A rule with a verdict map or NAT map becomes one rule per map element."""
        tokens, previous = self._tokens, ""
        while tokens:
            if keys := self._keys():
                # After these words, the expression is part of one that is not known.
                keys = (OPAQUE,) if previous in (".", "vxlan", "geneve", "gre", "gretap") else keys
                if self._take("vmap"):
                    return self._verdict_map(keys)
                self._match(keys)
                previous = ""
                continue
            word = previous = tokens.popleft()
            if word == "vmap":
                return self._verdict_map((OPAQUE,))
            if word in _NAT:
                return self._nat(_NAT[word])
            if word == "notrack":
                self._rule = replace(self._rule, effect=RuleEffect.NOTRACK)
            elif word in _VERDICTS:
                return [self._finish(_VERDICTS[word], self._next() if word in ("jump", "goto") else "")]
            elif word == "queue":
                return [self._finish(RuleEffect.DROP, "", one_of(OPAQUE, word))]
            else:
                self._statement(word)
        return [self._finish(self._rule.effect, "")]

    def _statement(self, word: str) -> None:
        if word == "comment" or (word == "counter" and self._take("name")):
            self._next()
        elif word == "log":
            while self._take(*_LOG_OPTIONS):
                _value(self._tokens, ",")
        elif word == "xt" and self._take("target"):  # a rule of iptables that nft cannot translate
            if self._next() == "REJECT":
                self._rule = replace(self._rule, effect=RuleEffect.REJECT)
        elif word == "arp" and self._take("htype", "ptype", "hlen", "plen"):
            self._next()
        elif word != "counter":
            if word == "{":
                _elements(self._tokens)
            self._matches.append(one_of(OPAQUE, word))

    def _next(self) -> str:
        return self._tokens.popleft().strip('"') if self._tokens else ""

    def _take(self, *words: str) -> str:
        return self._tokens.popleft() if self._tokens and self._tokens[0] in words else ""

    def _keys(self) -> tuple[str, ...]:
        """Parses an nftables expression, and returns the names of the packet properties that it tests.

        For example, ``ip saddr . tcp dport`` gives ``("saddr", "dport")``. Returns an empty tuple, and consumes no
        tokens, if the expression is not recognized.
        """
        tokens = self._tokens
        ahead = tuple(tokens[at] for at in range(min(5, len(tokens))))
        length = next((length for length in range(len(ahead), 0, -1) if ahead[:length] in _KEYS), 0)
        if not length:
            return ()
        for _ in range(length):
            tokens.popleft()
        if ahead[0] in _IMPLIED:
            self._matches.append(_IMPLIED[ahead[0]])
        return (_KEYS[ahead[:length]], *((self._keys() or (OPAQUE,)) if self._take(".") else ()))

    def _set(self) -> list[_Element] | None:
        """Parses an nftables set, either ``{ 80, 443 }`` or ``@name``. Returns its elements; ``None`` if there is no
        set.
        """
        if self._take("{"):
            return _elements(self._tokens)
        if self._tokens and self._tokens[0].startswith("@"):
            return self._sets.get(self._next(), [((OPAQUE,), [])])
        return None

    def _match(self, keys: tuple[str, ...]) -> None:
        tokens = self._tokens
        if self._take("set"):
            value = "" if self._keys() else self._next()
            while self._take("|", "&", "^"):
                value = self._next() and ""
            if keys == ("mark",):
                self._rule = replace(self._rule, mark=f"{value}/0xffffffff" if value[:2] == "0x" else OPAQUE)
            elif keys == ("hop_limit",) and value.isdecimal():
                self._rule = replace(self._rule, ttl=int(value))
            return
        mask = _value(tokens)[0] if self._take("&") else ""
        operator = self._take("==", "!=", "!", "<", ">", "<=", ">=")
        negated, is_named = operator in ("!=", "!"), bool(tokens) and tokens[0].startswith("@")
        members = self._set()
        elements = [_value(tokens, ",|")] if members is None else [values for values, _ in members]
        if keys == ("flags",):
            mask = _value(tokens, ",|")[0] if self._take("/") else mask
            if not mask and members is None and operator in ("", "!"):  # any of these flags
                mask, elements, negated = elements[0][0], [("",)], not negated
            mask, elements = tcp_flags(mask or "0xff"), [(tcp_flags(one[0]),) for one in elements]
        elif members is None and len(keys) == 1:
            value = elements[0][0]
            if operator[:1] in ("<", ">"):
                value = f"0-{value}" if operator in ("<=", ">") else f"{value}-{2**32}"
                negated = "=" not in operator
            elements = [(one,) for one in value.split(",")]
        self._matches.append(RuleMatch(keys, tuple(elements), negated, mask, is_named))

    def _finish(self, effect: RuleEffect, argument: str, *more: RuleMatch) -> FirewallRule:
        return replace(self._rule, matches=(*self._matches, *more), effect=effect, argument=argument)

    def _verdict_map(self, keys: tuple[str, ...]) -> list[FirewallRule]:
        # The counter precedes the lookup, so it says nothing about one element.
        self._rule = replace(self._rule, from_map=True, packets=None)
        return [
            self._finish(_VERDICTS.get(verdict, RuleEffect.NONE), "".join(chain[:1]), RuleMatch(keys, (values,)))
            for values, result in self._set() or ()
            for verdict, *chain in [result or ["drop"]]  # an element that was not read may drop
        ]

    def _nat(self, effect: RuleEffect) -> list[FirewallRule]:
        if family := self._take("ip", "ip6"):
            self._matches.append(_IMPLIED[family])
        if not self._take("to"):
            return [self._finish(effect, "")]
        if (keys := self._keys()) and self._take("map"):
            self._rule = replace(self._rule, from_map=True, packets=None)
            return [
                self._finish(effect, f"[{to[0]}]:{''.join(to[2:3])}", RuleMatch(keys, (values,)))
                for values, to in self._set() or ()
                if to
            ]
        return [self._finish(effect, self._next())]
