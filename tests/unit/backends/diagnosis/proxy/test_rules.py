"""Traefik's rules in both syntaxes."""

from __future__ import annotations

import pytest

from backends.diagnosis.proxy.patterns import search
from backends.diagnosis.proxy.rules import RoutedRequest, allows, parse_rule, repaired

REQUEST = RoutedRequest("shop.example.com", "/api/42", "page=2")


@pytest.mark.parametrize(
    ("syntax", "rule", "expected"),
    [
        ("v3", "Host(`SHOP.example.com`)", True),
        ("v3", 'host("shop.example.com") && !PathPrefix(`/api`)', False),
        ("v3", "Host(`a`) && Path(`/`) || PathPrefix(`/api`)", True),
        ("v3", "Host(`a`) && (Path(`/`) || PathPrefix(`/api`))", False),
        ("v3", r"HostRegexp(`^([a-z]+\.)+example\.com$`) && PathRegexp(`/\d{2}$`)", True),
        ("v3", "Method(`POST`)", False),
        ("v3", "Header(`X-Beta`, `1`)", False),
        ("v3", "Query(`page`, `2`)", True),
        ("v3", "Host(`shop.example.com`) && ClientIP(`10.0.0.0/8`)", None),
        ("v3", "Host(`a`) && ClientIP(`10.0.0.0/8`)", False),
        ("v2", "Host(`a`, `shop.example.com`) && Path(`/api/{id:[0-9]+}`)", True),
        ("v2", "HostRegexp(`{name}.com`)", False),
        ("v2", "HostRegexp(`{name:.+}.com`) && Query(`page=2`) && Method(`PUT`, `GET`)", True),
    ],
)
def test_rule_is_evaluated(syntax: str, rule: str, expected: bool | None) -> None:
    assert parse_rule(rule, syntax).evaluate(REQUEST.satisfies) is expected


@pytest.mark.parametrize(
    ("rule", "meant"),
    [
        ("Host(a.test)", "Host(`a.test`)"),
        ("Host('a.test') & PathPrefix(`api`", "Host(`a.test`) && PathPrefix(`/api`)"),
        ("Host(`https://a.test/`)", "Host(`a.test`)"),
        ("Host(`a`,`b`) && Headers(`X`, `1`)", "(Host(`a`) || Host(`b`)) && Header(`X`, `1`)"),
        ("Host()", ""),
        ("Host(``)", ""),
        ("Host:a.test", ""),
        ("(" * 5000, ""),
    ],
)
def test_invalid_rule_is_repaired_if_its_meaning_is_clear(rule: str, meant: str) -> None:
    with pytest.raises(ValueError, match=r"\w"):
        parse_rule(rule, "v3")
    assert repaired(rule, "v3") == meant


@pytest.mark.parametrize("pattern", ["^(a+)+$", "^(a|aa)*$", "(", r"\p{Greek}", "[[:^alpha:]]", "^(?<n>a+)+$"])
def test_pattern_that_python_cannot_evaluate_safely_is_unknown(pattern: str) -> None:
    assert search(pattern, "a" * 60 + "!") is None


@pytest.mark.parametrize(
    "pattern", [r"^(?<sub>[[:alpha:]]+)\.test$", r"^\pL+\.test\z", r"^[\p{L}-]+\Q.test\E$", r"^[(?=a-z]+\.test$"]
)
def test_syntax_of_go_is_translated(pattern: str) -> None:
    assert [search(pattern, one) for one in ("shop.test", "42.test", "shop.tests")] == [True, False, False]


@pytest.mark.parametrize("pattern", ["^/(?!admin)", "(?<=a)b", r"^/(a)\1"])
def test_pattern_that_go_rejects_is_invalid(pattern: str) -> None:
    with pytest.raises(ValueError, match="Go's regular expressions"):
        parse_rule(f"PathRegexp(`{pattern}`)", "v3")


def test_constraints() -> None:
    constraints = "Label(`zone`, `public`) && !LabelRegex(`tier`, `^test`)"
    assert [allows(constraints, one) for one in ({"zone": "public"}, {}, {"zone": "public", "tier": "test1"})] == [
        True,
        False,
        False,
    ]
