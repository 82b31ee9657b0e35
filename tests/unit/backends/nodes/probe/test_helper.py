"""The docker command equivalent to a helper container."""

from __future__ import annotations

import pytest

from backends.nodes.probe.helper import equivalent_command


@pytest.mark.parametrize(
    ("api", "old"), [("1.41", True), ("1.43", True), ("1.44", False), ("1.55", False), ("", False)]
)
def test_command_matches_the_engine_api_version(api: str, old: bool) -> None:
    assert ("readonly,bind-nonrecursive " if old else "readonly,bind-recursive=disabled ") in equivalent_command(api)


def test_a_rootless_engine_binds_recursively() -> None:
    assert "dst=/node,readonly " in equivalent_command("1.51", rootless=True)
