"""Join targets over SSH: validation of the typed login, and remembering it."""

from __future__ import annotations

from typing import cast

import pytest

from backends.access.target import NodeMapping
from backends.engine.client import SdkEngine
from backends.errors import Unreachable
from backends.joining.over_ssh import SshHostConnector
from backends.machines import Machines
from backends.swarm import SwarmCluster


async def make_connector(machines: Machines) -> SshHostConnector:
    return SshHostConnector(cast(SwarmCluster, None), machines, SdkEngine)


@pytest.mark.parametrize("text", ["", "two words", "-oProxyCommand=x", "a@b@c d", "host:99999", "$(x)", "\x1b[31m"])
async def test_invalid_target_is_refused_before_connecting(text: str) -> None:
    with pytest.raises(Unreachable):
        (await make_connector(Machines())).target(text)


async def test_typed_login_becomes_the_node_mapping() -> None:
    # GIVEN a mapping that the user set for one node
    mapping = NodeMapping(host="10.0.0.7", user="ops")
    machines = Machines(mappings={"worker-7": mapping})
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
