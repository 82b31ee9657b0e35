"""Join targets: validation of the typed login, remembering it, and links of any type."""

from __future__ import annotations

from typing import cast

import pytest

from backends.cluster.swarm import SwarmCluster
from backends.engine.client import SdkEngine
from backends.engine.contexts import EndpointSpec
from backends.model.access.target import NodeMapping
from backends.nodes.ssh_provider import Machines
from backends.nodes.transport.base import transport_for
from backends.operations.joining.connector import LinkConnector
from backends.util.errors import Unreachable
from tests.fake import FakeServer


async def make_connector(machines: Machines) -> LinkConnector:
    return LinkConnector(cast(SwarmCluster, None), machines, SdkEngine)


@pytest.mark.parametrize("text", ["", "two words", "-oProxyCommand=x", "a@b@c d", "host:99999", "$(x)", "\x1b[31m"])
async def test_invalid_target_is_refused_before_connecting(text: str) -> None:
    with pytest.raises(Unreachable):
        (await make_connector(Machines())).target(text)


async def test_typed_login_becomes_the_node_mapping() -> None:
    # GIVEN a mapping that the user set for one node
    mapping = NodeMapping(host="10.0.0.7", user="ops")
    machines = Machines(mappings=lambda: {"worker-7": mapping})
    connector = await make_connector(machines)
    # WHEN machines with those names have joined
    connector.remember("worker-6", "deploy@10.0.0.6:2222")
    connector.remember("worker-7", "root@10.0.0.9")
    # THEN the typed login is only stored for the node without a mapping
    assert machines.resolver.mappings == {
        "worker-7": mapping,
        "worker-6": NodeMapping(host="10.0.0.6", user="deploy", port=2222),
    }


async def test_target_keeps_typed_login_until_connected() -> None:
    target = (await make_connector(Machines())).target("deploy@worker-6")
    assert target.login == "deploy@worker-6"
    assert await target.machine() is None
    await target.close()


async def test_any_link_serves_a_joining_machine(monkeypatch: pytest.MonkeyPatch) -> None:
    async with FakeServer("quiet") as server:
        # GIVEN a provider whose link to a new host needs no SSH
        logins = Machines()
        monkeypatch.setattr(
            logins, "host_link", lambda text: transport_for(EndpointSpec(f"unix://{server.socket_path}"))
        )
        connector = await make_connector(logins)
        target = connector.target("new")
        # WHEN it is opened THEN both the host and its engine respond
        machine = await target.open(again=True)
        assert (await machine.run("echo here")).stdout == b"here\n"
        assert (await target.engine.info()).name
        await connector.aclose()
