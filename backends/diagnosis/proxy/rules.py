"""Parses and evaluates Traefik's rules, such as ``Host(`a.example`) && PathPrefix(`/api`)``.

Rules in the syntax of v2 are converted to that of v3, so only one syntax is evaluated.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from ipaddress import ip_network
from itertools import combinations
from urllib.parse import parse_qsl, unquote

from backends.diagnosis.proxy.patterns import mistake, search

_TOKEN = re.compile(r'\s*(`[^`]*`|"(?:[^"\\]|\\.)*"|&&|\|\||\w+|\S)')
_MAX_DEPTH, _MAX_ALTERNATIVES = 40, 32
#: The matchers of v3, with the numbers of arguments that they take.
_V3 = {
    **dict.fromkeys(("Host", "HostRegexp", "Path", "PathPrefix", "PathRegexp", "Method", "ClientIP"), (1,)),
    **dict.fromkeys(("Header", "HeaderRegexp"), (2,)),
    **dict.fromkeys(("Query", "QueryRegexp"), (1, 2)),
}
_V3_NAMES = {name.lower(): name for name in _V3}
#: The matchers of v2, with their names in v3.
_V2_NAMES = {name.lower(): name for name in ("Host", "HostRegexp", "Path", "PathPrefix", "Method", "ClientIP", "Query")}
_V2_NAMES |= {"hostheader": "Host", "headers": "Header", "headersregexp": "HeaderRegexp"}
#: A placeholder in a Traefik v2 rule: ``{name}`` or ``{name:pattern}``.
_VARIABLE = re.compile(r"\{[A-Za-z_]\w*(?::((?:[^{}]|\{[^{}]*\})+))?\}")


@dataclass(frozen=True, slots=True)
class RouterRule:
    """A node in a parsed Traefik rule: a matcher such as ``Host`` with its arguments, or ``&&``, ``||`` or ``!``."""

    name: str
    arguments: tuple[str, ...] = ()
    operands: tuple[RouterRule, ...] = ()

    def __str__(self) -> str:
        if not self.operands:
            return f"{self.name}({', '.join(f'`{one}`' for one in self.arguments)})"
        parts = [f"({one})" if len(one.operands) > 1 else str(one) for one in self.operands]
        return f"!{parts[0]}" if self.name == "!" else f" {self.name} ".join(parts)

    def evaluate(self, matcher: Callable[[RouterRule], bool | None]) -> bool | None:
        """Evaluates the rule. The callback ``matcher`` evaluates each single condition, such as ``Host(...)``.

        The callback may return ``None`` for "unknown". This method returns ``None`` if the outcome depends on an
        unknown condition.
        """
        if not self.operands:
            return matcher(self)
        results = [one.evaluate(matcher) for one in self.operands]
        if self.name == "!":
            return None if results[0] is None else not results[0]
        decisive = self.name == "||"
        return decisive if decisive in results else None if None in results else not decisive

    def alternatives(self) -> list[tuple[RouterRule, ...]]:
        """Expands the rule into alternatives, each a tuple of matchers that must all match.

        For example, ``A && (B || C)`` gives ``[(A, B), (A, C)]``. Negated matchers are left out, and at most
        ``_MAX_ALTERNATIVES`` are returned.
        """
        if self.name == "||":
            return [matchers for one in self.operands for matchers in one.alternatives()][:_MAX_ALTERNATIVES]
        if self.name != "&&":
            return [()] if self.name == "!" else [(self,)]
        sets: list[tuple[RouterRule, ...]] = [()]
        for operand in self.operands:
            more = operand.alternatives()
            sets = [a + b for a in sets for b in more][:_MAX_ALTERNATIVES]
        return sets


@dataclass(frozen=True, slots=True)
class RoutedRequest:
    """The parts of an HTTP GET request that a reverse proxy uses to choose a route."""

    host: str
    path: str
    query: str = ""
    tls: bool = False
    port: int = 0
    """The port inside the proxy's container on which the request arrives."""

    def satisfies(self, matcher: RouterRule) -> bool | None:
        """Returns whether the request satisfies one Traefik matcher, such as ``Host(...)``; ``None`` if that is
        unknown.
        """
        first, path = "".join(matcher.arguments[:1]), unquote(self.path)
        values = [value for name, value in parse_qsl(self.query, keep_blank_values=True) if name == first]
        match matcher.name, matcher.arguments[1:]:
            case "Host", _:
                return first.lower().removesuffix(".") in ("*", self.host, f"*.{self.host.partition('.')[2]}")
            case "HostRegexp", _:
                return search(first, self.host)
            case "Path", _:
                return first in (path, self.path)
            case "PathPrefix", _:
                return path.startswith(first) or self.path.startswith(first)
            case "PathRegexp", _:
                return search(first, path)
            case "Method", _:
                return first.upper() == "GET"
            case "QueryRegexp", (pattern,):
                return search(pattern, values[0]) if values else False
            case "Query" | "QueryRegexp", rest:
                return "".join(rest) in values
            case "Header" | "HeaderRegexp", _:
                return None if first.lower().startswith(("accept", "user-agent", "x-forwarded", "x-real")) else False
        return None


def combined(operator: str, operands: list[RouterRule]) -> RouterRule:
    return operands[0] if len(operands) == 1 else RouterRule(operator, operands=tuple(operands))


def parse_rule(text: str, syntax: str, *, strict: bool = True) -> RouterRule:
    """Parses the rule of a Traefik router. Raises ``ValueError`` with the reason if the rule is invalid.

    ``syntax`` is the Traefik version that the rule is written for: ``v2`` or ``v3``.

    Traefik accepts some matchers that never match, such as a host with a port. Unless ``strict`` is set, they are left
    out, provided that another alternative remains.
    """
    rule = _converted(_converted(_parse(text), _from_v2 if syntax == "v2" else _checked_v3), _checked_pattern)
    reasons: list[str] = []
    useful = _useful(rule, reasons)
    if useful is None or (strict and reasons):
        raise ValueError(reasons[0])
    return useful


def _useful(rule: RouterRule, reasons: list[str]) -> RouterRule | None:
    """Returns the part of a rule that can match, and appends to ``reasons`` why the rest cannot."""
    if rule.name in ("&&", "||"):
        kept = [part for one in rule.operands if (part := _useful(one, reasons))]
        return combined(rule.name, kept) if len(kept) >= (1 if rule.name == "||" else len(rule.operands)) else None
    first = "".join(rule.arguments[:1])
    if rule.name.startswith(("Host", "Path")) and _VARIABLE.search(re.sub(r"\\[pPx]?\{", "", first)):
        reasons.append(f"Traefik v3 has no {{variables}} in {rule.name}")
    elif rule.name == "Host" and ("/" in first or first.count(":") == 1):
        reasons.append("Host takes a name without scheme, port or path")
    else:
        return rule
    return None


def is_ip_range(text: str) -> bool:
    try:
        ip_network(text, strict=False)
    except ValueError:
        return False
    return "." not in text.partition("/")[2]  # Go does not read netmasks


def is_catch_all(text: str) -> bool:
    """Returns whether a Traefik rule is a catch-all, which matches without an exact host name or a particular path.

    Common syntax mistakes in the rule are corrected first.
    """

    def limits(matcher: RouterRule) -> bool:
        if matcher.name.startswith("Path"):
            return RoutedRequest("", "/x").satisfies(matcher) is False
        return matcher.name == "Host" and "*" not in matcher.arguments[0]

    corrected = repaired(text, "v3")
    return bool(corrected) and any(not any(map(limits, one)) for one in parse_rule(corrected, "v3").alternatives())


def contradiction(rule: RouterRule) -> tuple[RouterRule, ...]:
    """Finds two matchers that contradict each other, so that a Traefik rule can never match.

    An example is ``Host(a) && Host(b)``. Returns the two matchers, or ``()`` if the rule may match some request.
    """
    pairs = [
        next((pair for pair in combinations(matchers, 2) if _exclude(*pair)), ()) for matchers in rule.alternatives()
    ]
    return pairs[0] if all(pairs) and len(pairs) < _MAX_ALTERNATIVES else ()


def without_contradictions(rule: RouterRule) -> RouterRule:
    """Repairs a Traefik rule by replacing ``&&`` with ``||`` between matchers that can never both match."""
    if not rule.operands or rule.name == "!":
        return rule
    groups: list[list[RouterRule]] = []
    for operand in map(without_contradictions, rule.operands):
        if group := next((one for one in groups if rule.name == "&&" and _exclude(one[0], operand)), None):
            group.append(operand)
        else:
            groups.append([operand])
    return combined(rule.name, [combined("||", group) for group in groups])


def _exclude(a: RouterRule, b: RouterRule) -> bool:
    """Returns whether two Traefik matchers can never both match, because they require different hosts or paths."""
    if not ({a.name, b.name} <= {"Path", "PathPrefix"} or a.name == b.name == "Host"):
        return False
    samples = (RoutedRequest(one.arguments[0].lower().removesuffix("."), one.arguments[0]) for one in (a, b))
    return not any(sample.satisfies(a) and sample.satisfies(b) for sample in samples)


def allows(constraints: str, labels: Mapping[str, str]) -> bool | None:
    """Returns whether ``labels`` satisfy the ``constraints`` expression of a Traefik provider; ``None`` if unknown."""

    def holds(matcher: RouterRule) -> bool | None:
        match matcher.name, matcher.arguments:
            case "Label", (name, value):
                return labels.get(name, "") == value
            case "LabelRegex", (name, pattern):
                return search(pattern, labels.get(name, ""))
        return None

    try:
        return _parse(constraints).evaluate(holds) if constraints else True
    except ValueError:
        return None


def required_labels(constraints: str) -> dict[str, str]:
    """Returns the labels that a Traefik ``constraints`` expression requires with ``Label(key, value)``.

    If the expression has alternatives (``||``), the first is used. The expression must be valid.
    """
    matchers = _parse(constraints).alternatives()[0]
    return {one.arguments[0]: one.arguments[1] for one in matchers if one.name == "Label" and len(one.arguments) == 2}


def repaired(text: str, syntax: str) -> str:
    """Corrects common mistakes in a Traefik rule, such as missing backticks.

    Returns a rule that is valid in ``syntax`` (``v2`` or ``v3``), or an empty string if it cannot be repaired.
    """
    quoted = re.sub(r"\(([\w./-]+)\)", r"(`\1`)", text.strip("\"' ").replace("'", "`").replace("\\`", "`"))
    quoted = re.sub(r"(?i)\b(Path(?:Prefix)?\(`)(?=\w)", r"\1/", quoted)
    quoted = re.sub(r"(?i)\b(Host\(`)(?:https?://)?([\w.-]+)(?::\d+)?/?`", r"\1\2`", quoted)
    quoted = re.sub(r"\)\s*([&|])\s*(?=\w)", r") \1\1 ", quoted) + ")" * (text.count("(") - text.count(")"))
    quoted = re.sub(r"\b\w+(?=\(`)", lambda name: _V3_NAMES.get(name[0].lower(), name[0]), quoted)
    has_regex = re.search(r"HostRegexp\(`[^`]*[*(\[\\^]", _VARIABLE.sub("", quoted))  # v2 would take it literally
    for written_in in dict.fromkeys((syntax, syntax if has_regex else "v2")):
        try:
            corrected = quoted if written_in == syntax else str(parse_rule(quoted, written_in))
            parse_rule(corrected, syntax)
        except ValueError:
            continue
        return corrected
    return ""


def _parse(text: str) -> RouterRule:
    tokens = ["", *reversed(_TOKEN.findall(text))]

    def take(token: str) -> bool:
        return tokens[-1] == token and bool(tokens.pop())

    def expect(token: str) -> None:
        if not take(token):
            raise ValueError(f"expected {token} before {tokens[-1] or 'its end'}")

    def operation(operator: str, depth: int) -> RouterRule:
        operands: list[RouterRule] = []
        while not operands or take(operator):
            operands.append(operation("&&", depth) if operator == "||" else operand(depth))
        return combined(operator, operands)

    def operand(depth: int) -> RouterRule:
        if depth > _MAX_DEPTH:
            raise ValueError("it is nested too deeply")
        if take("!"):
            return RouterRule("!", operands=(operand(depth + 1),))
        if take("("):
            inner = operation("||", depth + 1)
            expect(")")
            return inner
        if not tokens[-1].isidentifier():
            raise ValueError(f"expected a matcher before {tokens[-1] or 'its end'}")
        name, arguments = tokens.pop(), list[str]()
        expect("(")
        while not arguments or (take(",") and tokens[-1] != ")"):
            if len(tokens[-1]) < 2 or tokens[-1][0] not in '`"':
                raise ValueError(f"{name} needs its values in backticks")
            value = tokens.pop()
            if value[0] == '"' and set(re.findall(r"\\(.)", value)) - set('"\\abfnrtvxuU01234567'):
                raise ValueError(f"{name} needs backticks around a value with a backslash")
            arguments.append(value[1:-1] if value[0] == "`" else re.sub(r'\\(["\\])', r"\1", value[1:-1]))
        expect(")")
        return RouterRule(name, tuple(arguments))

    rule = operation("||", 0)
    if tokens[-1]:
        raise ValueError(f"expected && or || before {tokens[-1]}")
    return rule


def _converted(rule: RouterRule, convert: Callable[[RouterRule], RouterRule]) -> RouterRule:
    if rule.operands:
        return RouterRule(rule.name, operands=tuple(_converted(one, convert) for one in rule.operands))
    if not all(rule.arguments):
        raise ValueError(f"{rule.name} has an empty value")
    return convert(rule)


def _checked_v3(matcher: RouterRule) -> RouterRule:
    name = _V3_NAMES.get(matcher.name.lower())
    if name is None:
        raise ValueError(f"Traefik v3 has no matcher {matcher.name}")
    if len(matcher.arguments) not in _V3[name]:
        raise ValueError(f"in Traefik v3, {name} takes {'one value' if _V3[name] == (1,) else 'two values'}")
    if matcher.name not in (name, name.lower(), name.upper(), name.title()):
        raise ValueError(f"{matcher.name} must be written {name}")
    return _checked(RouterRule(name, matcher.arguments))


def _checked(matcher: RouterRule) -> RouterRule:
    first = matcher.arguments[0]
    if matcher.name in ("Path", "PathPrefix") and not first.startswith("/"):
        raise ValueError(f"the path {first} does not start with /")
    if matcher.name.startswith("Host") and not first.isascii():
        raise ValueError(f"{matcher.name} takes an ASCII name")
    if matcher.name == "ClientIP" and not is_ip_range(first):
        raise ValueError(f"{first} is not an IP address or range")
    return matcher


def _checked_pattern(matcher: RouterRule) -> RouterRule:
    is_pattern = matcher.name.endswith("Regexp") and (matcher.name != "QueryRegexp" or len(matcher.arguments) > 1)
    if is_pattern and (reason := mistake(matcher.arguments[-1])):
        raise ValueError(reason)
    return matcher


def _from_v2(matcher: RouterRule) -> RouterRule:
    name, values = _V2_NAMES.get(matcher.name.lower()), matcher.arguments
    if name is None:
        raise ValueError(f"Traefik v2 has no matcher {matcher.name}")
    if name.startswith("Header"):
        if len(values) % 2:
            raise ValueError(f"{matcher.name} takes a name and a value")
        return combined("&&", [RouterRule(name, values[at : at + 2]) for at in range(0, len(values), 2)])
    if name == "Query":
        return combined("&&", [RouterRule(name, tuple(one.split("=", 1))) for one in values])
    return combined("||", [_without_variables(name, one) for one in values])


def _without_variables(name: str, value: str) -> RouterRule:
    if name == "HostRegexp":
        return RouterRule(name, (f"^{''.join(_pattern(value, '[^.]+'))}$",))
    if name.startswith("Path") and value.startswith("/") and _VARIABLE.search(value):
        return RouterRule("PathRegexp", (f"^{''.join(_pattern(value, '[^/]+'))}{'$' if name == 'Path' else ''}",))
    return _checked(RouterRule(name, (value,)))


def _pattern(template: str, default: str) -> Iterator[str]:
    for at, part in enumerate(_VARIABLE.split(template)):
        yield f"(?:{part or default})" if at % 2 else re.escape(part)
