"""Parsing and resolving the endpoints of a trace."""

from __future__ import annotations

import pytest

from tests.tui.stage import live
from tui.actions.network.trace_endpoints import parse_endpoint, target


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("db", ("db", 0, "tcp")),
        ("db:5432", ("db", 5432, "tcp")),
        ("dns:53/udp", ("dns", 53, "udp")),
        (":8080", ("", 8080, "tcp")),
        ("10.0.0.3:80", ("10.0.0.3", 80, "tcp")),
        ("fd00::3", ("fd00::3", 0, "tcp")),
        ("[fd00::3]:80", ("fd00::3", 80, "tcp")),
        ("shop_web.3", ("shop_web.3", 0, "tcp")),
    ],
)
def test_endpoint_is_parsed_into_name_port_and_protocol(text: str, expected: tuple[str, int, str]) -> None:
    assert parse_endpoint(text) == expected


@pytest.mark.parametrize("text", ["", ":", "db:99999", "db:0", "db:x", "db/sctp", "a:b:c"])
def test_invalid_endpoint_returns_error_message(text: str) -> None:
    error = parse_endpoint(text)
    assert isinstance(error, str)
    assert error.endswith(".")


def test_unknown_name_may_be_external() -> None:
    # GIVEN names that are not in the swarm
    snapshot = live()
    # THEN a dotted name and an address are external; any other name is an error
    assert target(snapshot, "db.example.com", 443, "tcp") == "db.example.com"
    assert target(snapshot, "192.0.2.7", 443, "tcp") == "192.0.2.7"
    with pytest.raises(LookupError, match="There is no"):
        target(snapshot, "nobody", 443, "tcp")
    with pytest.raises(LookupError, match="Port 4711 is not published"):
        target(snapshot, "", 4711, "tcp")
