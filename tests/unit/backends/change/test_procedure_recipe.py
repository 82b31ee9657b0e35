"""The example of a procedure in the manual works, and gets the executor's checks."""

import re
import sys
from dataclasses import replace
from itertools import count
from pathlib import Path
from types import ModuleType

import pytest

from backends.change import verbs
from backends.change.overrides.applying import surged
from backends.change.run.executor import Step
from backends.change.transfer import verbs as transfer_verbs
from tests.unit.backends.change import small_swarm
from tests.unit.backends.change.small_swarm import HOME, OLD, kill

swarm = small_swarm.swarm
PAGE = Path(__file__).parents[4] / "docs/dev/extending.md"


def forget_verbs():
    verbs.verbs_of.cache_clear()
    verbs._declared.cache_clear()


@pytest.fixture
def bouncing(monkeypatch):
    module = ModuleType("backends.change.transfer.bouncing")
    monkeypatch.setitem(sys.modules, module.__name__, module)
    exec(re.search(r"## A procedure.*?```python\n(.*?)```", PAGE.read_text(), re.S)[1], vars(module))
    monkeypatch.setattr(transfer_verbs, "VERBS", [*transfer_verbs.VERBS, module.BOUNCE])
    forget_verbs()
    yield module
    forget_verbs()


def use_steps(bouncing, *steps):
    transfer_verbs.VERBS[-1] = replace(bouncing.BOUNCE, procedure=lambda _: steps)
    forget_verbs()


@pytest.mark.parametrize("undo", [False, True])
async def test_the_example_survives_a_kill_at_each_point(swarm, bouncing, undo):
    await swarm.create_db()
    for point in count(1):
        events = count(1)
        swarm.when(lambda events=events, point=point: next(events) == point, kill)
        if await swarm.run("bounce db") is not None:
            break
        assert (await swarm.recover(undo=undo)).ok
        assert (swarm.nodes(), swarm.data(), swarm.spec()["Labels"], swarm.records()) == ([HOME], OLD, {}, [])
    assert point > 6


async def test_a_procedure_whose_undo_was_killed_is_not_finished(swarm, bouncing):
    await swarm.create_db()
    await swarm.kill("bounce db", lambda: swarm.saved.get("has_stopped"))
    swarm.when("starting db", kill)
    assert await swarm.recover(undo=True) is None
    assert "can only be undone" in await swarm.recovery(undo=False)
    assert (await swarm.recover(undo=True)).ok


async def test_recover_lists_the_steps_that_are_left(swarm, bouncing):
    await swarm.create_db()
    await swarm.kill("bounce db", lambda: swarm.saved.get("has_stopped"))
    assert (await swarm.recovery(undo=False)).summary.main == ("Goes on with: starting it.",)
    assert (await swarm.recovery(undo=True)).summary.main == ("Undoes whatever was done of: stopping the service.",)


async def test_a_procedure_that_leaves_a_service_held_fails(swarm, bouncing):
    await swarm.create_db()
    use_steps(bouncing, Step("stopping", bouncing._stop))
    result = await swarm.run("bounce db")
    assert "A temporary change of db was not removed" in result.text
    assert (result.ok, len(swarm.records())) == (False, 1)


async def test_a_procedure_that_leaves_an_extra_replica_fails(swarm, bouncing):
    async def add_replica(run):
        await run.update_service(run.state.users.services[0].id, lambda spec: surged(spec, 1))

    await swarm.create("web")
    use_steps(bouncing, Step("adding a replica", add_replica))
    assert "A temporary change of web was not removed" in (await swarm.run("bounce web")).text


async def test_no_procedure_gives_a_database_an_extra_replica(swarm, bouncing):
    async def add_replica(run):
        await run.update_service(run.state.users.services[0].id, lambda spec: surged(spec, 1))

    await swarm.create_db()
    use_steps(bouncing, Step("adding a replica", add_replica))
    assert "db gets no extra replica" in (await swarm.run("bounce db")).text
    assert swarm.replicas() == 1
