"""``update-network`` under a database on a node that cannot be reached."""

from unittest.mock import AsyncMock

import pytest

from backends.change.guarding import placing
from backends.model import STACK_LABEL, STOPPED_LABEL
from backends.util.errors import Disconnected
from tests.unit.backends.change import test_guard_services
from tests.unit.backends.change.recreate import test_update
from tests.unit.backends.change.recreate.test_update import UPDATE, docker
from tests.unit.backends.change.small_swarm import cancel
from tests.unit.backends.change.test_guard_services import free, holders, own

unreached, swarm, trace = test_guard_services.unreached, test_guard_services.swarm, test_update.trace


@pytest.fixture(autouse=True)
async def on_back(swarm, trace):
    await docker(swarm, "network create -d overlay --subnet 10.9.0.0/24 back")
    await docker(swarm, "service update -d --network-add back shop_db")


@pytest.mark.parametrize("ending", ["done", "cancelled", "finish", "undo"])
async def test_a_guard_service_keeps_the_volume_in_use_until_the_end(swarm, ending):
    def is_down():
        if swarm.replicas("shop_db") == 0:
            guarded.append(holders(swarm))

    guarded = []
    swarm.when(is_down, None)
    if ending in ("finish", "undo"):
        await swarm.kill(UPDATE, "creating back")
        result = await swarm.recover(undo=ending == "undo")
    else:
        swarm.when("creating back", cancel if ending == "cancelled" else lambda: None)
        result = await swarm.run(UPDATE)
    assert result.ok == (ending != "cancelled"), result.text
    assert {tuple(volumes) for volumes in guarded} == {("tables",)}
    assert (own(swarm), own(swarm, "config"), result.outcome.warnings) == ([], [], ())


async def test_it_names_the_guard_if_the_manager_stops_answering_at_the_end(swarm, monkeypatch):
    failing = AsyncMock(side_effect=Disconnected("no response"))
    swarm.when("creating back", lambda: monkeypatch.setattr(placing, "_nodes_and_services", failing))
    (warning,) = (await swarm.do(UPDATE)).outcome.warnings
    assert warning.startswith("An idle service may still keep tables in use. docker service ls --filter")


async def test_the_guard_is_not_in_the_stack_where_a_deploy_would_prune_it(swarm):
    await swarm.kill(UPDATE, "creating back")
    guards = [*own(swarm), *own(swarm, "config")]
    assert [STACK_LABEL in each["Spec"]["Labels"] for each in guards] == [False, False]


async def test_the_plan_names_the_guard_service_and_the_risk_of_a_deploy(swarm):
    prepared = await swarm.plan(UPDATE)
    assert "tables with an idle service" in dict(prepared.plan.facts)["guards"]
    assert [text.partition(":")[0] for text in prepared.compiled.warnings] == ["Pause your deploys"]


async def test_a_database_that_could_move_gets_a_warning_instead(swarm):
    free(swarm)
    prepared = await swarm.plan(UPDATE)
    assert "guards" not in dict(prepared.plan.facts)
    assert "A prune on home could delete tables meanwhile" in prepared.compiled.warnings[0]


async def test_a_database_that_someone_stops_at_the_end_keeps_its_guard(swarm):
    def stop(spec):
        spec["Mode"]["Replicated"]["Replicas"] = 0
        spec["Labels"][STOPPED_LABEL] = "1"

    swarm.when(lambda: swarm.saved.get("committed"), lambda: swarm.edit("shop_db", stop))
    await swarm.do(UPDATE)
    assert holders(swarm) == ["tables"]
