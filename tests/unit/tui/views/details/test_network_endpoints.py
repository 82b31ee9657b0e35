"""Rows for the endpoints of a network."""

from __future__ import annotations

import pytest

from backends.model import Container, Endpoint, Network, Snapshot
from tui.views.details.network.endpoint import endpoints_of


@pytest.mark.parametrize(("state", "rows"), [("running", []), ("exited", ["adminer"])])
def test_a_container_that_has_just_joined_has_one_row(state: str, rows: list[str]) -> None:
    # GIVEN an endpoint that its container does not list yet; a stopped container never will
    network = Network(
        id="n", name="labnet", endpoints=(Endpoint(container_id="c", name="adminer", ipv4="10.0.1.9/24"),)
    )
    world = Snapshot(networks={"n": network}, containers={"c": Container(id="c", name="adminer", state=state)})
    # THEN a running container gets its row only once it does, so the row does not change under the cursor
    assert [row.name for row in endpoints_of(network, world)] == rows


def test_the_gateway_bridge_has_rows_although_no_container_lists_it() -> None:
    network = Network(id="n", name="docker_gwbridge", endpoints=(Endpoint(container_id="c", name="gateway_1"),))
    world = Snapshot(networks={"n": network}, containers={"c": Container(id="c", name="web", state="running")})
    assert [row.name for row in endpoints_of(network, world)] == ["web"]
