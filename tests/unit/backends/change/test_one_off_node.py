"""The choice of the node for a service's temporary copy."""

from __future__ import annotations

import asyncio

from backends.change.run import one_off_node
from tests.unit.backends.change import small_swarm
from tests.unit.backends.change.small_swarm import HOME, OLD, OTHER, TABLES

swarm = small_swarm.swarm


async def test_a_slow_node_is_still_asked_for_the_volume(swarm, monkeypatch):
    # GIVEN a service without tasks, whose volume is on a node that is slower than a lookup of an image may be
    swarm.write(OLD, OTHER)
    await swarm.create("db", f"--replicas 0 {TABLES}", on=HOME)
    snapshot = (await swarm.plan("docker service scale db=0")).snapshot

    async def engine(cluster, node_id):
        await asyncio.sleep(0.05 if snapshot.node_name(node_id) == OTHER else 0)
        return await cluster.engine_at(node_id)

    monkeypatch.setattr(one_off_node, "_LOOKUP_TIMEOUT", 0.01)
    monkeypatch.setattr(one_off_node, "unprompted_engine", engine)
    (service,) = snapshot.services.values()

    node, has_data = await one_off_node.choose_node(swarm.cluster, snapshot, service)

    assert (node.name, has_data) == (OTHER, True)
