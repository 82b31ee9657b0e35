"""Parsing and resolving the endpoints of a trace."""

from __future__ import annotations

import pytest

from backends.util.wording import with_port
from tests.tui.stage import live
from tui.actions.line.history import is_safe_to_store
from tui.actions.network.trace_endpoints import parse_endpoint, problem_with, require_published, shown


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


@pytest.mark.parametrize("text", ["", ":", "db:99999", "db:0", "db:x", "db/sctp", "d\udcff:80", "a:b:c", "a" * 5000])
def test_invalid_endpoint_returns_error_message(text: str) -> None:
    error = parse_endpoint(text)
    assert isinstance(error, str)
    assert error.endswith(".")
    assert len(error) < 100


def test_port_without_a_name_must_be_published() -> None:
    with pytest.raises(LookupError, match="Port 4711 is not published"):
        require_published(live(), 4711, "tcp")


@pytest.mark.parametrize(
    "text",
    [
        "https://ops:hunter2@shop.example.com/",
        "https://shop.example.com/cart?x=hunter2",
        "https://shop.example.com/cart#hunter2",
        "ftp://ops:hunter2@shop.example.com/",
        "shop.example.com/cart?x=hunter2",
        "ops:hunter2@db:5432",
    ],
)
def test_secret_in_a_destination_is_neither_shown_nor_stored(text: str) -> None:
    assert "hunter2" not in problem_with(text) + shown(text)
    assert problem_with(text) or not is_safe_to_store(f"trace {text}")


@pytest.mark.parametrize("host", ["db", "10.0.0.1", "fd00::1"])
@pytest.mark.parametrize("port", [0, 80])
def test_with_port_is_read_back(host: str, port: int) -> None:
    assert parse_endpoint(with_port(host, port)) == (host, port, "tcp")
