"""Tests whether an engine is on this machine."""

from __future__ import annotations

import pytest

from backends.model import EngineInfo
from backends.nodes.local_machine import why_not_local


@pytest.mark.parametrize(
    ("endpoint", "name", "why"),
    [
        ("unix:///var/run/docker.sock", "box", ""),
        ("unix:///var/run/docker.sock", "box.example.org", ""),
        ("unix:///var/run/docker.sock", "", ""),
        ("unix:///tmp/led-here.sock", "manager", "its socket is on box, but the engine runs elsewhere"),
        ("tcp://manager:2376", "manager", "reached through the Docker TCP API, not over SSH"),
        ("ssh://root@manager", "box", "reached through the Docker TCP API, not over SSH"),
    ],
)
def test_engine_is_local_when_socket_and_hostname_match(endpoint: str, name: str, why: str) -> None:
    assert why_not_local(endpoint, EngineInfo(id="e", name=name), "box") == why


def test_engine_without_info_is_classified_by_its_socket() -> None:
    assert why_not_local("unix:///var/run/docker.sock", None, "box") == ""
