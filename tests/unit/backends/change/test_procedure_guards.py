"""What every procedure does about locks, records, lost responses, cancellations and its own bugs."""

from __future__ import annotations

import asyncio
import copy
import errno
from functools import partial
from unittest.mock import AsyncMock, Mock

import pytest

from backends.change.plan import ConfirmationLevel
from backends.change.run.journal import ChangeStatus
from backends.change.run.locks import StackLock
from backends.change.run.procedure import ProcedureRun
from backends.change.run.recovery import prepare_recovery
from backends.change.run.unfinished import Operation
from backends.change.service.convergence import ConvergenceState, Watch
from backends.model import Service
from backends.model.base import HELD_LABEL
from backends.nodes.volumes.data import NodeData
from tests.unit.backends.change import small_swarm
from tests.unit.backends.change.scripted import NoWait
from tests.unit.backends.change.small_swarm import HOME, OTHER, cancel

swarm = small_swarm.swarm
MOVE, DRAIN = f"move db {OTHER}", f"drain --local-data move {HOME}"


@pytest.fixture(autouse=True)
async def _db(swarm):
    await swarm.create_db()


def updates_of_db(swarm):
    return f"/services/{swarm.world.find('service', 'db')['ID']}/update"


def fill_disk(monkeypatch):
    def save(*_):
        raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr(Operation, "save", save)


@pytest.mark.parametrize(("line", "name"), [(MOVE, "service db"), (MOVE, "volume tables"), (DRAIN, "service db")])
async def test_nothing_stops_while_another_session_holds_a_lock(swarm, line, name):
    prepared, lock = await swarm.plan(line), StackLock(swarm.cluster.engine, name)
    await lock.acquire()
    result = await swarm.run(prepared)
    await lock.release()
    assert f"has been changing {name}" in result.text
    assert (swarm.nodes(), swarm.locks()) == ([HOME], set())


async def test_an_interrupted_procedure_blocks_others_only_in_its_own_swarm(swarm):
    prepared = await swarm.plan(MOVE)
    await swarm.kill(MOVE, lambda: swarm.saved)
    assert "Run dnet-tui recover first" in (await swarm.run(prepared)).text
    (path,) = swarm.folder.glob("unfinished/*.json")
    path.write_text(path.read_text().replace(swarm.world.cluster["ID"], "another"))
    await swarm.do(prepared)


async def test_nothing_is_sent_without_a_record(swarm, monkeypatch):
    before = copy.deepcopy(swarm.world.find("service", "db"))
    fill_disk(monkeypatch)
    assert (await swarm.run(MOVE)).status is ChangeStatus.REFUSED
    assert swarm.world.find("service", "db") == before


async def test_a_full_disk_does_not_keep_a_service_held(swarm, monkeypatch):
    swarm.when("starting db", lambda: fill_disk(monkeypatch))
    await swarm.do(MOVE)
    assert (swarm.nodes(), [*swarm.spec()["Labels"]]) == ([OTHER], ["dnet-tui.pinned"])


async def test_the_journal_names_a_procedure_that_was_killed(swarm):
    await swarm.kill(MOVE, "stopping")
    assert swarm.changer.journal.tail()[-1].line == f"dnet-tui {MOVE}"


async def test_a_refused_write_ends_the_procedure(swarm):
    swarm.server.faults.set(f"/nodes/{swarm.world.hosts[OTHER].node_id}/update", "error")
    assert "Simulated failure" in (await swarm.run(MOVE)).text
    assert swarm.nodes() == [HOME]


@pytest.mark.parametrize("line", [MOVE, DRAIN])
async def test_a_write_that_may_still_be_applied_keeps_the_record(swarm, line):
    swarm.server.faults.set(
        updates_of_db(swarm), "error", message="rpc error: code = DeadlineExceeded desc = context deadline exceeded"
    )
    swarm.when("stopping", swarm.expire_waits)
    result = await swarm.run(line)
    assert (result.status, len(swarm.records())) == (ChangeStatus.UNKNOWN, 1), result.text


@pytest.mark.parametrize("objects", ["/services/", "/nodes/"])
async def test_a_write_in_flight_arrives_before_its_undo(swarm, monkeypatch, objects):
    async def reply(request, reply=swarm.server._reply):
        if objects in request.path and request.method == "POST" and not is_cancelled:
            is_cancelled.append(True)
            cancel()
            await asyncio.sleep(0.1)
            answered.append("undoing the completed steps" in swarm.steps)
        return await reply(request)

    answered, is_cancelled = [], []
    monkeypatch.setattr(swarm.server, "_reply", reply)
    assert "cancelled" in (await swarm.run(MOVE)).text
    assert (answered, swarm.nodes()) == ([False], [HOME])


async def test_a_task_that_is_cancelled_undoes_its_procedure_first(swarm):
    swarm.when("after stage", lambda: task.cancel())
    await asyncio.wait([task := asyncio.create_task(swarm.run(MOVE))])
    assert (task.cancelled(), swarm.nodes(), swarm.records()) == (True, [HOME], [])


async def test_a_service_runs_again_even_after_a_bug(swarm, monkeypatch):
    monkeypatch.setattr(NodeData, "verify", lambda *_: {}["key"])
    assert "internal error" in (await swarm.run(MOVE)).text
    assert swarm.nodes() == [HOME]


async def test_a_bug_is_not_reported_as_a_node_out_of_reach(swarm, monkeypatch):
    async def engine(*_):
        raise KeyError("key")

    monkeypatch.setattr("backends.change.run.reaching.unprompted_engine", engine)
    with pytest.raises(KeyError):
        await swarm.plan(MOVE)


async def test_a_cancel_does_not_cut_off_what_can_only_be_finished(swarm):
    swarm.when(lambda: swarm.saved.get("committed"), cancel)
    await swarm.do(MOVE)
    assert (swarm.nodes(), swarm.records()) == ([OTHER], [])


async def test_a_failure_does_not_undo_what_can_only_be_finished(swarm):
    swarm.when(lambda: swarm.saved.get("committed"), lambda: swarm.server.faults.set(updates_of_db(swarm), "error", 1))
    assert "Steps remain" in (await swarm.run(MOVE)).text
    assert swarm.nodes() == [OTHER]


async def test_a_cancel_lets_a_step_finish_and_then_undoes_the_rest(swarm):
    swarm.when(lambda: swarm.saved.get("part", {}).get("committed"), cancel)
    result = await swarm.run(DRAIN)
    assert f"it was cancelled. db moved to {OTHER}" in result.text
    assert (swarm.nodes(), swarm.availability(), swarm.locks()) == ([OTHER], "active", set())


async def test_a_procedure_cannot_be_undone_while_its_step_can_only_be_finished(swarm):
    await swarm.kill(DRAIN, lambda: swarm.saved.get("part", {}).get("committed"))
    assert "can only be finished" in await swarm.recovery(undo=True)


async def test_an_undo_that_fails_is_not_repeated(swarm):
    await swarm.kill(MOVE, lambda: swarm.replicas() == 0)
    swarm.server.faults.set(updates_of_db(swarm), "error", 1)
    assert "Steps remain" in (await swarm.recover(undo=True)).text
    assert (swarm.replicas(), len(swarm.records())) == (0, 1)


async def test_a_step_that_is_killed_is_undone_with_its_procedure(swarm):
    await swarm.kill(DRAIN, lambda: swarm.replicas() == 0)
    assert (await swarm.recover(undo=True)).ok
    assert (swarm.nodes(), swarm.spec()["Labels"]) == ([HOME], {})


async def test_a_step_that_has_ended_is_not_repeated(swarm):
    await swarm.kill(DRAIN, lambda: swarm.availability() == "pause")
    assert (await swarm.recover(undo=True)).ok
    assert (swarm.nodes(), swarm.availability()) == ([OTHER], "active")


async def test_a_wait_ends_once_its_result_is_known():
    converged = Mock(progress=ConvergenceState.CONVERGED)
    run = Mock(clock=NoWait(), time_limit=None, _watch=AsyncMock(return_value=[converged]))
    run._is_outdated = partial(ProcedureRun._is_outdated, run)
    started = run.clock.now
    assert await ProcedureRun.follow(run, [Watch("s", False, frozenset(), name="web")]) == {}
    assert run.clock.now == started


@pytest.mark.parametrize(("version", "is_shown"), [(7, False), (8, True)])
async def test_no_progress_is_shown_until_the_written_service_has_been_seen(monkeypatch, version, is_shown):
    async def watch_all(*_, **__):
        yield ()

    monkeypatch.setattr("backends.change.run.procedure.watch_all", watch_all)
    monkeypatch.setattr("backends.change.run.procedure.progress_text", lambda *_: "0 of 1 running")
    run = Mock()
    run.cluster.snapshot.services = {"s": Service(id="s", name="web", version=version)}
    await ProcedureRun._watch(run, (Watch("s", False, frozenset(), version=7, name="web"),))
    assert run.progress.called == is_shown


@pytest.mark.parametrize(("choice", "is_guarded"), [("wait", True), ("move", False)])
async def test_a_drain_promises_no_lasting_guard_for_data_that_moves(swarm, choice, is_guarded):
    facts = (await swarm.plan(f"drain --local-data {choice} {HOME}")).plan.facts
    assert any("until dnet-tui activate" in text for _, text in facts) == is_guarded


@pytest.mark.parametrize(("is_cut_short", "end"), [(True, "yet."), (False, "after 30 s.")])
def test_a_wait_that_a_shutdown_cuts_short_is_no_timeout(is_cut_short, end):
    run = Mock(time_limit=30)
    run.operation.running.skip_waiting.is_set.return_value = is_cut_short
    assert ProcedureRun._timeout_text(run, Watch("s", name="web")) == f"web is not healthy {end}"


@pytest.mark.parametrize(
    ("undo", "line"), [(False, f"copies the data to {OTHER} again"), (True, "Returns db to the original")]
)
async def test_the_recovery_of_a_drain_names_its_unfinished_move(swarm, undo, line):
    await swarm.kill(DRAIN, lambda: swarm.replicas() == 0)
    planned = await prepare_recovery(swarm.changer, await swarm.recovery(undo=undo))
    assert line in planned.whole.plan.main[0]
    assert planned.whole.plan.verdict is ConfirmationLevel.ASK


async def test_the_undo_of_a_drain_says_that_a_completed_move_stays(swarm):
    await swarm.kill(DRAIN, lambda: swarm.availability() == "pause")
    assert "stays pinned" in (await swarm.recovery(undo=True)).summary.main[-1]


async def test_the_hold_of_another_procedure_is_no_leftover(swarm):
    await swarm.do(f"drain --local-data wait {HOME}")
    swarm.edit("db", lambda spec: spec["Labels"].update({HELD_LABEL: "Back up db"}))
    await swarm.do(f"activate {HOME}")
    assert swarm.spec()["Labels"] == {HELD_LABEL: "Back up db"}
