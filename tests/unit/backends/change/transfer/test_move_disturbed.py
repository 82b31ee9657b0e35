"""Moves that someone disturbs, or that are killed. The service always ends on its newest data."""

from __future__ import annotations

from dataclasses import replace

import pytest

from backends.change.run.procedure import ProcedureRun
from backends.change.transfer.move.plan import remaining
from backends.change.transfer.move.state import MovePhase
from backends.demo import container_ops
from backends.demo.make.task import add_task, set_state
from backends.nodes.volumes.data import NodeData
from backends.util.errors import BackendError
from tests.unit.backends.change import small_swarm
from tests.unit.backends.change.small_swarm import HOME, NEW, OLD, OTHER, TABLES, kill

swarm = small_swarm.swarm
MOVE = f"move db {OTHER}"


@pytest.fixture(autouse=True)
async def _db(swarm):
    await swarm.create_db()


def in_phase(swarm, phase):
    return lambda: swarm.saved.get("phase") == phase


def run_briefly(swarm):
    """Someone starts ``db`` on its original data, and stops it again."""
    swarm.scale("db", 1)
    swarm.write(NEW)
    swarm.scale("db", 0)


async def test_a_start_during_the_copy_keeps_the_copy_from_being_installed(swarm):
    swarm.write(kept := {"table": b"earlier rows"}, OTHER)
    swarm.when("after verify", lambda: run_briefly(swarm))
    assert not (await swarm.run(f"{MOVE} --replace")).ok
    assert (swarm.nodes(), swarm.data(), swarm.data(OTHER)) == ([HOME], NEW, kept)


async def test_a_start_while_the_copy_is_installed_keeps_it_from_being_used(swarm):
    swarm.when("after commit", lambda: run_briefly(swarm))
    assert not (await swarm.run(MOVE)).ok
    assert (swarm.nodes(), swarm.data()) == ([HOME], NEW)


async def test_a_container_that_starts_during_the_copy_is_noticed(swarm):
    swarm.when("after stage", lambda: swarm.container("late"))
    assert "late" in (await swarm.run(MOVE)).text
    assert swarm.nodes() == [HOME]


async def test_a_container_that_ran_briefly_during_the_copy_is_noticed(swarm):
    def restart():
        container_ops.start(swarm.world, swarm.world.hosts[HOME], tool)
        container_ops.stop(swarm.world, swarm.world.hosts[HOME], tool)

    tool = swarm.container("tool", age=60.0)
    swarm.when("after stage", restart)
    assert "Someone started or changed tool" in (await swarm.run(MOVE)).text
    assert (swarm.nodes(), tool["State"]["Running"]) == ([HOME], True)


async def test_a_container_that_wrote_and_was_removed_during_the_copy_is_noticed(swarm):
    def run_and_remove():
        host, tool = swarm.world.hosts[HOME], swarm.container("tool", state="created")
        swarm.world.emit(host, "volume", "mount", "tables", **{"container": tool["Id"], "read/write": "true"})
        container_ops.start(swarm.world, host, tool)
        container_ops.remove(swarm.world, host, tool, force=True)

    swarm.when("after stage", run_and_remove)
    assert "tool may have written" in (await swarm.run(MOVE)).text
    assert swarm.nodes() == [HOME]


async def test_a_lost_lock_ends_the_move(swarm):
    swarm.when("after stage", lambda: swarm.lose_lock("volume tables"))
    assert "removed the lock" in (await swarm.run(MOVE)).text
    assert swarm.nodes() == [HOME]


async def test_data_that_appears_on_the_destination_after_the_plan_is_kept(swarm):
    prepared = await swarm.plan(MOVE)
    swarm.write(NEW, OTHER)
    assert not (await swarm.run(prepared)).ok
    assert (swarm.nodes(), swarm.data(OTHER)) == ([HOME], NEW)


async def test_an_undo_keeps_an_empty_volume_that_was_there_before(swarm):
    swarm.write({}, OTHER, labels={"made": "by hand"})
    await swarm.kill(MOVE, "after stage")
    assert (await swarm.recover(undo=True)).ok
    assert "tables" in swarm.world.hosts[OTHER].volumes
    assert not swarm.world.hosts[OTHER].staged


async def test_a_partial_copy_that_cannot_be_removed_is_left_to_recover(swarm, monkeypatch):
    async def abort(*_, **__):
        raise BackendError("The connection was lost.")

    await swarm.kill(MOVE, "after stage")
    monkeypatch.setattr(NodeData, "abort", abort)
    assert "A partial copy may remain" in (await swarm.recover(undo=True)).text
    assert (swarm.nodes(), len(swarm.records())) == ([HOME], 1)


async def test_a_resumed_move_discards_its_partial_copy_before_it_copies_again(swarm, monkeypatch):
    async def stage(data, *args, stage=NodeData.stage, **options):
        assert not swarm.world.hosts[OTHER].staged, "the disk may have no room for both"
        await stage(data, *args, **options)

    await swarm.kill(MOVE, "after stage")
    monkeypatch.setattr(NodeData, "stage", stage)
    assert (await swarm.recover(undo=False)).ok


async def test_a_resumed_move_may_replace_the_copy_that_it_has_installed(swarm):
    await swarm.kill(MOVE, "after commit")
    swarm.write(NEW)
    assert (await swarm.recover(undo=False)).ok
    assert (swarm.nodes(), swarm.data(OTHER)) == ([OTHER], NEW)


async def test_a_service_that_ran_briefly_after_a_kill_keeps_its_writes(swarm):
    await swarm.kill(MOVE, in_phase(swarm, MovePhase.SWITCHING))
    run_briefly(swarm)
    # WHEN the move is finished, and is killed again as it finds the copy stale
    swarm.when("undoing", kill)
    assert await swarm.recover(undo=False) is None
    assert "can only be undone" in await swarm.recovery(undo=False)
    assert (await swarm.recover(undo=True)).ok
    assert (swarm.nodes(), swarm.data()) == ([HOME], NEW)


@pytest.mark.parametrize("label", ["dnet-tui.pinned", "dnet-tui.held"])
async def test_a_service_that_was_redeployed_after_a_kill_is_not_started_on_the_copy(swarm, label):
    await swarm.kill(MOVE, in_phase(swarm, MovePhase.STARTING))
    swarm.edit("db", lambda spec: spec["Labels"].pop(label))
    assert "has been changed or removed" in (await swarm.recover(undo=False)).text
    assert OTHER not in swarm.nodes()


async def test_an_undo_does_not_abandon_a_copy_that_is_in_use(swarm):
    await swarm.kill(MOVE, lambda: swarm.saved.get("started") and swarm.replicas() == 1)
    swarm.write(NEW, OTHER)
    assert (await swarm.recover(undo=True)).ok
    assert (swarm.nodes(), swarm.data(OTHER)) == ([OTHER], NEW)


async def test_a_finish_does_not_abandon_a_copy_that_is_in_use_if_the_service_then_fails(swarm):
    await swarm.kill(MOVE, lambda: swarm.saved.get("started") and swarm.replicas() == 1)
    swarm.when("starting db", lambda: swarm.crash("db"))
    assert not (await swarm.recover(undo=False)).ok
    assert swarm.spec()["TaskTemplate"]["Placement"]["Constraints"] == [f"node.hostname=={OTHER}"]


async def test_a_move_cannot_be_undone_once_a_finish_has_found_the_copy_in_use(swarm):
    await swarm.kill(MOVE, lambda: swarm.saved.get("started") and swarm.replicas() == 1)
    swarm.when("starting db", kill)
    assert await swarm.recover(undo=False) is None
    assert "can only be finished" in await swarm.recovery(undo=True)


async def test_a_move_cannot_be_undone_once_the_service_is_released_on_the_copy(swarm):
    await swarm.kill(MOVE, lambda: [*swarm.spec()["Labels"]] == ["dnet-tui.pinned"])
    assert "can only be finished" in await swarm.recovery(undo=True)


async def test_a_move_cannot_be_undone_once_it_replaces_the_copy_of_its_own_service(swarm):
    swarm.edit("db", lambda spec: spec["TaskTemplate"].update(Placement={"Constraints": [f"node.hostname=={OTHER}"]}))
    swarm.write(NEW, OTHER)
    await swarm.kill(f"{MOVE} --from {HOME} --replace", "after commit")
    assert "can only be finished" in await swarm.recovery(undo=True)


async def test_a_service_that_fails_on_the_copy_returns_even_after_a_kill(swarm):
    swarm.when("after commit", lambda: swarm.world.failing.append(("nginx", 1, "corrupt")))
    await swarm.kill(MOVE, "undoing")
    # WHEN its next attempt happens to run THEN the undo does not take that for a success
    assert swarm.saved["phase"] == MovePhase.RETURNING
    swarm.world.failing.clear()
    assert (await swarm.recover(undo=True)).ok
    assert swarm.nodes() == [HOME]
    assert "old copy" in await swarm.refusal(MOVE)


async def test_an_undo_that_is_killed_is_not_finished_on_the_stale_copy(swarm):
    await swarm.kill(MOVE, in_phase(swarm, MovePhase.STARTING))
    swarm.when(lambda: swarm.replicas() == 1, kill)
    assert await swarm.recover(undo=True) is None
    assert "can only be undone" in await swarm.recovery(undo=False)


@pytest.mark.parametrize("line", [MOVE, f"drain --service db=move:{OTHER} {HOME}"])
async def test_no_finish_deletes_what_a_service_wrote_before_it_failed_on_the_copy(swarm, line):
    swarm.when("after commit", lambda: swarm.world.failing.append(("nginx", 1, "corrupt")))
    swarm.when("starting db", lambda: swarm.write(NEW, OTHER))
    await swarm.kill(line, "undoing")
    swarm.world.failing.clear()

    assert f"the copy on {OTHER} may have writes" in await swarm.recovery(undo=False)
    assert (await swarm.recover(undo=True)).ok
    assert (swarm.nodes(), swarm.data(), swarm.data(OTHER)) == ([HOME], OLD, NEW)


async def test_the_failures_on_the_copy_do_not_count_against_the_return(swarm, monkeypatch):
    async def wait(run, ids, old=frozenset(), wait=ProcedureRun.wait):
        ignored.extend(old)
        return await wait(run, ids, old)

    def keep_history():
        """Swarm keeps that of a slot in a crash loop, even at 0 replicas."""
        for _ in range(3):
            task = add_task(swarm.world, swarm.world.find("service", "db"), 1, node=OTHER, desired="shutdown")
            set_state(swarm.world, task, "failed", error="task: non-zero exit (1)", exit_code=1)
            failed.add(task["ID"])

    swarm.when("after commit", lambda: swarm.world.failing.append(("nginx", 1, "corrupt")))
    await swarm.kill(MOVE, "undoing")
    swarm.world.failing.clear()
    swarm.when("starting db", keep_history)
    failed, ignored = set(), []
    monkeypatch.setattr(ProcedureRun, "wait", wait)

    assert (await swarm.recover(undo=True)).ok
    assert failed
    assert failed <= set(ignored)


async def test_a_second_copy_that_an_earlier_release_has_begun_is_not_finished(swarm):
    state = (await swarm.plan(MOVE)).compiled.procedure
    assert "can only be undone" in remaining(replace(state, installed=True, started=True), False)


async def test_an_undo_leaves_a_spec_alone_that_someone_has_replaced(swarm):
    await swarm.kill(MOVE, "after stage")
    theirs = {"Constraints": [f"node.hostname=={HOME}"]}
    swarm.edit("db", lambda spec: (spec.update(Labels={}), spec["TaskTemplate"].update(Placement=theirs)))
    swarm.scale("db", 1)
    before = swarm.world.find("service", "db")["Version"]["Index"]
    assert (await swarm.recover(undo=True)).ok
    assert swarm.world.find("service", "db")["Version"]["Index"] == before


async def test_the_service_returns_even_if_its_data_cannot_be_marked(swarm):
    await swarm.kill(MOVE, in_phase(swarm, MovePhase.STARTING))
    swarm.server.faults.set(f"/nodes/{swarm.world.hosts[HOME].node_id}/update", "error")
    assert (await swarm.recover(undo=True)).ok
    assert swarm.nodes() == [HOME]


async def test_the_copy_becomes_the_current_one_without_a_task_to_prove_it(swarm):
    swarm.scale("db", 0)
    await swarm.do(MOVE)
    assert f"{HOME} already has an old copy" in await swarm.refusal(f"move db {HOME}")


async def test_data_that_is_on_the_destination_already_is_not_copied(swarm):
    await swarm.create("app", f"{TABLES},ro", on=OTHER)
    await swarm.do(f"move db {HOME}")
    assert (swarm.nodes("app"), swarm.data()) == ([HOME], OLD)
    assert "after stage" not in swarm.steps
