"""The ends of a trace as people write them."""

from __future__ import annotations

import pytest

from tests.tui.stage import live
from tui.actions.trace_endpoints import parse_endpoint, target


@pytest.mark.parametrize(
    ("text", "meant"),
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
def test_an_end_is_a_name_with_a_port(text: str, meant: tuple[str, int, str]) -> None:
    assert parse_endpoint(text) == meant


@pytest.mark.parametrize("text", ["", ":", "db:99999", "db:0", "db:x", "db/sctp", "a:b:c"])
def test_what_is_no_end_is_told_in_a_sentence(text: str) -> None:
    said = parse_endpoint(text)
    assert isinstance(said, str)
    assert said.endswith(".")


def test_a_name_that_nobody_has_may_be_outside() -> None:
    # GIVEN names that are not in the swarm
    snapshot = live()
    # THEN one with a dot and an address are outside, another one is a mistake
    assert target(snapshot, "db.example.com", 443, "tcp") == "db.example.com"
    assert target(snapshot, "192.0.2.7", 443, "tcp") == "192.0.2.7"
    with pytest.raises(LookupError, match="There is no"):
        target(snapshot, "nobody", 443, "tcp")
    with pytest.raises(LookupError, match="Nobody publishes port 4711"):
        target(snapshot, "", 4711, "tcp")
