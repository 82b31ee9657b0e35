"""A change's result agrees with the state of its services."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from unittest.mock import AsyncMock, Mock

import pytest
from msgspec.structs import replace as changed

from backends.change.predict.drain import drain
from backends.change.run.following import goals_of
from backends.change.run.moves import MoveWatch, evaluate_move
from backends.change.run.outcome import Outcome, OutcomeState
from backends.change.run.report import ChangeResult
from backends.change.run.verdict import checked_result, with_causes
from backends.change.run.watch import ChangeWatcher
from backends.change.service.convergence import Convergence, ConvergenceState, Watch
from backends.model import KnownCause, UpdateStatus
from tests.contract.test_changer_contract import harness
from tests.unit.backends.change.world import NOW, by_id, task, world

__all__ = ["harness"]

OLD = task("old", "s-db", 1, "w1")
STOPPED = changed(OLD, state="shutdown", desired_state="shutdown")
EARLIER = changed(STOPPED, id="earlier", created=NOW - 200)


def new(state, age=5, **more):
    return task(f"new{age}", "s-db", 1, "w2", state, created=NOW - age, since=NOW - age, **more)


CRASHES = [new("failed", age, desired_state="shutdown", error="exit 1") for age in (20, 10)]


def database(tasks, **restart):
    db = world().services["s-db"]
    db = changed(db, restart=changed(db.restart, **restart), running=sum(t.state == "running" for t in tasks))
    return world(services=by_id(db), tasks=by_id(*tasks))


@pytest.mark.parametrize(
    ("tasks", "restart", "steady", "expected"),
    [
        ([OLD], {}, 9, "working"),
        ([STOPPED, new("preparing")], {}, 0, "working"),
        ([STOPPED, new("running")], {}, 1, "working"),
        ([STOPPED, new("running")], {}, 5, "converged"),
        ([STOPPED, new("pending", error="no suitable node")], {}, 0, "converged"),
        ([STOPPED, new("rejected", error="bind source path does not exist")], {}, 0, "working"),
        ([STOPPED, CRASHES[0], new("rejected", desired_state="ready")], {}, 0, "failed"),
        ([STOPPED], {"condition": "none"}, 0, "converged"),
        ([EARLIER, STOPPED], {"max_attempts": 1}, 0, "failed"),
        ([STOPPED, *CRASHES, new("ready", desired_state="ready")], {}, 0, "failed"),
    ],
)
def test_a_drain_waits_for_the_replacement(tasks, restart, steady, expected):
    watch = MoveWatch("s-db", name="db", leaving=(OLD,))
    assert evaluate_move(watch, database(tasks, **restart), steady).progress == expected
    assert evaluate_move(replace(watch, was_healthy=False), database(tasks, **restart), steady).progress != "failed"


@pytest.mark.parametrize(("attempts", "warns"), [(0, False), (1, True), (2, False)])
def test_a_drain_warns_of_used_up_attempts(attempts, warns):
    snapshot = database([EARLIER, OLD], max_attempts=attempts)
    assert ("attempts are used up" in " ".join(drain([snapshot.nodes["w1"]], snapshot).warnings())) is warns


@pytest.mark.parametrize(
    ("line", "status"),
    [
        ("dnet-tui stop shop", "unknown"),
        ("service scale shop_redis=0", "done"),
        ("service rm shop_redis", "done"),
        ("service update --force shop_redis", "done"),
        ("stack rm shop", "done"),
    ],
)
async def test_a_task_on_a_node_that_is_down_may_still_run(harness, line, status):
    prepared = await harness.prepare(line)
    outcome, before = Outcome(prepared.plan.request, OutcomeState.DONE, ""), prepared.snapshot
    goals = goals_of(harness.changer, prepared, outcome)
    after = world(nodes=by_id(*(changed(node, state="down") for node in before.nodes.values())))
    result = checked_result(prepared, outcome, goals, [Convergence(ConvergenceState.CONVERGED, "")] * len(goals), after)
    assert result.status == status, result.message
    assert "may still be running on" in result.message


async def test_a_service_that_fails_after_converging_fails_the_change(harness):
    prepared = await harness.prepare("service scale shop_redis=2")
    outcome = await harness.changer.submit(prepared)
    (goal,) = goals_of(harness.changer, prepared, outcome)
    goals, statuses = [replace(goal, service_id="s-db")], [Convergence(ConvergenceState.CONVERGED, "")]
    result = checked_result(prepared, outcome, goals, statuses, database(CRASHES))
    assert (result.status, result.outcome.failed_services) == ("failing", ("s-db",))


async def test_a_failed_change_ends_with_the_cause(harness):
    result, _ = await harness.do("service create --name lost --constraint node.labels.rack==9 nginx")
    (known,) = (await harness.cluster.explain(result.outcome.ids)).values()
    assert result.causes == {"lost": known}
    assert result.message.endswith(f"lost: {known.sentence}.")
    assert "dnet-tui why lost" in result.hint
    assert harness.changer.journal.tail()[-1].detail == result.message


async def test_an_accepted_change_is_unknown_once_its_process_is_gone(harness):
    await harness.changer.submit(await harness.prepare("service scale shop_redis=2"))
    (entry,) = harness.changer.journal.tail()
    assert entry.as_of_now().outcome == "taken"
    for watcher in ("", "another-boot 1", f"{entry.watcher.split()[0]} {1 << 30}"):
        assert replace(entry, watcher=watcher).as_of_now().outcome == "unknown"


async def test_every_cause_is_counted_and_has_a_line_unless_its_service_is_gone():
    known = dict.fromkeys("abcde", KnownCause(cause="x", sentence="it fails"))
    services = by_id(*(changed(world().services["s-db"], id=id, name=id) for id in "abcd"))
    cluster = Mock(snapshot=world(services=services), explain=AsyncMock(return_value=known))
    result = await with_causes(ChangeResult("failing", "Failed.", Mock(failed_services=tuple(known))), cluster)
    assert result.message.endswith("c: it fails. 1 more service failed.")
    assert result.lines == ["Failed.", *(f"  {name}: it fails" for name in "abcd"), result.hint]


@pytest.mark.parametrize(("start", "note"), [(NOW - 44, ""), (NOW - 16, "that time includes a later update")])
def test_a_change_does_not_take_credit_for_a_later_update(start, note):
    watcher = ChangeWatcher(Watch(service_id="s-db", name="db", version=-1, started_before=0.0), Mock(monotonic=float))
    snapshot = database([new("running")])
    for update in (UpdateStatus(state="updating", started=NOW - 44), UpdateStatus(state="completed", started=start)):
        status = watcher.evaluate(replace(snapshot, services=by_id(changed(snapshot.services["s-db"], update=update))))
    assert status.note == note


async def moves(harness, line):
    prepared = await harness.prepare(line)
    goals = goals_of(harness.changer, prepared, Outcome(prepared.plan.request, OutcomeState.DONE, ""))
    return [goal.name for goal in goals if isinstance(goal, MoveWatch)]


async def test_activating_a_node_does_not_wait_for_an_update_that_is_stuck(harness):
    await harness.do("node update --availability pause worker-1")
    await harness.do("service update -d --constraint-add node.hostname==worker-1 --reserve-memory 9000G webapp1")
    line = "node update --availability active worker-1"
    async with asyncio.timeout(60):
        while not any(effect.resumed for effect in (await harness.prepare(line)).compiled.effects):
            await asyncio.sleep(0.1)
    assert await moves(harness, line) == []


async def test_a_manager_that_demotes_itself_cannot_follow_its_tasks(harness):
    assert await moves(harness, "node update --availability drain manager-1")
    assert await moves(harness, "node update --availability drain --role worker manager-1") == []
