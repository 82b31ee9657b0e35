"""A deploy or a prune while a database waits for its drained node, on the simulated swarm."""

from __future__ import annotations

import asyncio

import pytest

from backends.change.maintenance import emptying, rolling, rolling_command
from backends.change.predict.inspector import Inspector
from backends.change.run.journal import ChangeStatus
from backends.nodes.volumes.guard import guards
from tests.unit.backends.change import test_maintenance
from tests.unit.backends.change.test_maintenance import DRAIN, HOME, MAINTAIN, OTHER
from tests.unit.backends.change.transfer.test_move import Killed, after
from tests.unit.backends.change.transfer.test_prune_meanwhile import prune

swarm = test_maintenance.swarm


async def home(swarm):
    return await swarm.cluster.engine_at(swarm.world(lambda world: world.find("node", HOME)["ID"]))


async def deploy(swarm, spec):
    current = await swarm.cluster.engine.call("GET", "/services/db")
    path = f"/services/{current['ID']}/update?version={current['Version']['Index']}"
    await swarm.cluster.engine.call("POST", path, body=spec)


async def deploy_until_noticed(swarm, spec):
    await deploy(swarm, spec)
    async with asyncio.timeout(60):
        while not any("Someone updated db" in text for text in swarm.messages):
            await asyncio.sleep(0.01)


async def until_on(swarm, node):
    async with asyncio.timeout(60):
        while await swarm.nodes("db") != {node: 1}:
            await asyncio.sleep(0.01)


@pytest.mark.parametrize("activate", [f"dnet-tui activate {HOME}", f"docker node update --availability active {HOME}"])
async def test_a_prune_leaves_the_volume_until_the_node_is_active(swarm, activate):
    engine = await home(swarm)
    await engine.call("POST", "/volumes/create", body={"Name": "tables"})
    assert "tables" in dict((await swarm.plan(DRAIN)).plan.facts)["guards"]
    assert (await swarm.run(DRAIN)).ok

    await prune(engine)

    assert await engine.call("GET", "/volumes/tables")
    assert (await swarm.run(activate)).ok
    assert await guards(engine) == []


async def test_the_plan_says_if_the_volume_cannot_be_guarded(swarm, monkeypatch):
    monkeypatch.setattr(Inspector, "volumes", lambda *_: asyncio.sleep(0))

    warnings = (await swarm.plan(DRAIN)).plan.all_warnings

    assert any(text.startswith(f"A prune on {HOME} could delete tables") for text in warnings)


@pytest.mark.parametrize("is_pinned", [False, True])
async def test_a_deploy_during_the_command_fails_the_maintenance_and_keeps_the_data(swarm, is_pinned):
    file = await swarm.spec("db")
    if is_pinned:  # but not in the file
        await swarm.docker(f"service update -d --constraint-add node.hostname=={HOME} db")

    with after(lambda: deploy_until_noticed(swarm, file), (rolling_command, "run_command")):
        result = await swarm.run(MAINTAIN)

    assert result.status is ChangeStatus.FAILING
    assert f"only in tables on {OTHER}" in result.message
    assert await swarm.nodes("db") == {HOME: 1}


async def test_a_database_that_left_while_no_process_held_it_is_reported(swarm):
    async def kill():
        raise Killed

    file = await swarm.spec("db")
    with after(kill, (emptying, "empty")), pytest.raises(Killed):
        await swarm.run(DRAIN)
    await deploy(swarm, file)
    await until_on(swarm, OTHER)

    result = await swarm.recover(undo=True)

    assert not result.ok
    assert f"started db on {OTHER} since, but its data is on {HOME}" in result.message


async def test_a_recovery_holds_the_waiting_database_again(swarm):
    async def kill():
        raise Killed

    file = await swarm.spec("db")
    with after(kill, (rolling, "_drain")), pytest.raises(Killed):
        await swarm.run(MAINTAIN)

    with after(lambda: deploy(swarm, file), (rolling_command, "run_command")):
        await swarm.recover(undo=False)

    assert await swarm.nodes("db") == {HOME: 1}


async def test_a_deploy_during_the_drain_keeps_the_command_from_running(swarm):
    file = await swarm.spec("db") | {"UpdateConfig": {"Order": "start-first"}}

    async def interfere():
        await deploy_until_noticed(swarm, file)
        assert (await swarm.spec("db"))["UpdateConfig"]["Order"] == "stop-first"

    with after(interfere, (emptying, "empty")):
        result = await swarm.run(MAINTAIN)

    assert "another change interfered" in result.message
    assert not any("running the command" in text for text in swarm.messages)


async def test_a_replica_that_a_deploy_starts_beside_another_waits_again(swarm):
    await swarm.docker("service update -d --replicas 2 db")
    async with asyncio.timeout(60):
        while await swarm.nodes("db") != {HOME: 1, OTHER: 1}:
            await asyncio.sleep(0.01)
    file = await swarm.spec("db")

    with after(lambda: deploy_until_noticed(swarm, file), (rolling_command, "run_command")):
        result = await swarm.run(MAINTAIN)

    assert f"sent a waiting replica to {OTHER}, beside another" in result.message
    assert await swarm.nodes("db") == {HOME: 1, OTHER: 1}
