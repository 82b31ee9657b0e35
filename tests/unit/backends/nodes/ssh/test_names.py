"""Validation of untrusted host and user names, and parsing of jump hosts."""

from __future__ import annotations

from urllib.parse import urlsplit

import pytest

from backends.model.access.names import (
    LoginAddress,
    format_address,
    is_host,
    is_user,
    parse_hop,
    parse_hops,
    reachable_address,
)
from backends.model.access.target import SshTarget


@pytest.mark.parametrize("text", ["worker-1", "a.example.net", "10.0.0.1", "fd00::1", "fe80::1%eth0", "node_7", "7"])
def test_valid_host_names(text: str) -> None:
    assert is_host(text)


@pytest.mark.parametrize(
    "text",
    [
        "",
        "-oProxyCommand=reboot",
        "-worker",
        "a b",
        "a\nb",
        "a\x00b",
        "a\x1b[31m",
        "$(reboot)",
        "`reboot`",
        "a;b",
        "a|b",
        "a&b",
        "a'b",
        'a"b',
        "a/b",
        "a@b",
        "a:22",
        "%h",
        "fe80::1%$(x)",
        "nöde",
        "x" * 300,
    ],
)
def test_unsafe_host_names_are_rejected(text: str) -> None:
    assert not is_host(text)


@pytest.mark.parametrize("text", ["root", "ops.team", "a-b_c", "DOMAIN\\user", "user@domain", "0"])
def test_valid_user_names(text: str) -> None:
    assert is_user(text)


@pytest.mark.parametrize("text", ["", "-l", "a b", "a\tb", "$(x)", "a;b", "a'b", "x`y`", "a:b"])
def test_invalid_user_names_are_rejected(text: str) -> None:
    assert not is_user(text)


@pytest.mark.parametrize(
    ("reported", "usable"),
    [
        ("10.0.0.1", "10.0.0.1"),
        ("10.0.0.1:2377", "10.0.0.1"),
        ("[fd00::1]:2377", "fd00::1"),
        ("fd00::1", "fd00::1"),
        ("0.0.0.0", ""),
        ("0.0.0.0:2377", ""),
        ("127.0.0.1", ""),
        ("::", ""),
        ("::1", ""),
        ("::ffff:127.0.0.1", ""),
        ("", ""),
        ("-x", ""),
        ("a name", ""),
    ],
)
def test_reachable_address_of_a_node(reported: str, usable: str) -> None:
    assert reachable_address(reported) == usable


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("gate", LoginAddress("gate")),
        ("ops@gate", LoginAddress("gate", "ops")),
        ("ops@gate:2222", LoginAddress("gate", "ops", 2222)),
        ("[fd00::1]:22", LoginAddress("fd00::1", "", 22)),
        ("ops@fd00::1", LoginAddress("fd00::1", "ops")),
        ("ssh://ops@gate:2222", LoginAddress("gate", "ops", 2222)),
        ("a@domain@gate", LoginAddress("gate", "a@domain")),
    ],
)
def test_hop_is_parsed(text: str, expected: LoginAddress) -> None:
    assert parse_hop(text) == expected


@pytest.mark.parametrize("text", ["", "-J", "ops@", "gate:x", "gate:99999", "a b", "ops@-x", "$(x)@gate", "[gate"])
def test_invalid_hop_is_rejected(text: str) -> None:
    with pytest.raises(ValueError, match="is not"):
        parse_hop(text)


def test_a_chain_of_hops() -> None:
    assert parse_hops("a,ops@b:23") == (LoginAddress("a"), LoginAddress("b", "ops", 23))
    assert parse_hops("none") == parse_hops("") == ()


@pytest.mark.parametrize(
    ("host", "port", "text"),
    [("a", 22, "u@a"), ("a", 23, "u@a:23"), ("fd00::1", 22, "u@fd00::1"), ("fd00::1", 23, "u@[fd00::1]:23")],
)
def test_formatted_address_round_trips(host: str, port: int, text: str) -> None:
    assert format_address(host, port, "u") == text
    assert parse_hop(text) == LoginAddress(host, "u", 0 if port == 22 else port)


@pytest.mark.parametrize(
    ("host", "port", "url"),
    [
        ("worker-1", 22, "ssh://ops@worker-1"),
        ("worker-1", 2222, "ssh://ops@worker-1:2222"),
        ("fd00::12", 22, "ssh://ops@[fd00::12]"),
        ("fd00::12", 2222, "ssh://ops@[fd00::12]:2222"),
    ],
)
def test_target_url_is_parseable(host: str, port: int, url: str) -> None:
    assert SshTarget(host=host, port=port, user="ops").url == url
    assert urlsplit(url).hostname == host
