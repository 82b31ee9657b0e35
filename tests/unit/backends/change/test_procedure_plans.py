"""What the plans of drains, maintenances, moves and their recoveries tell the user."""

from __future__ import annotations

import pytest

from backends.change.effects import RiskLevel
from backends.change.line import parse_line
from backends.change.maintenance import activating
from backends.change.run.recovery import prepare_recovery
from backends.change.transfer.backup import backup_plan, restore_plan
from backends.change.transfer.move.state import MovePhase
from backends.model import STACK_LABEL, Snapshot
from backends.model.service import ONE_OFF_LABEL
from tests.unit.backends.change import small_swarm
from tests.unit.backends.change.small_swarm import HOME, MANAGER, NFS, OLD, OTHER, SHARED, TABLES
from tests.unit.backends.change.test_drain_guards import spread

swarm = small_swarm.swarm


@pytest.mark.parametrize(
    ("line", "text"),
    [
        (f"activate {HOME}", f"{HOME} is already active; nothing changes."),
        (f"drain {MANAGER}", f"{MANAGER} is already drained; nothing changes."),
        (f"maintain --reboot-if-required {OTHER}", "No node requires a reboot; nothing changes."),
    ],
)
async def test_a_procedure_with_nothing_to_do_says_so(swarm, line, text):
    prepared = await swarm.plan(line)
    assert (prepared.plan.main, prepared.changes) == ((text,), False)


@pytest.mark.parametrize(
    ("summary", "line", "title"),
    [
        (activating.summary, "activate a", "Activate a"),
        (backup_plan.plan, "backup db db.tar", "Back up db"),
        (restore_plan.plan, "restore db.tar", "db.tar"),
    ],
)
def test_a_plan_has_a_title_before_the_swarm_has_been_read(summary, line, title):
    assert title in summary(parse_line(f"dnet-tui {line}"), Snapshot(), None).title


@pytest.mark.parametrize(
    ("flags", "options", "after", "note", "risk"),
    [
        ("--mode replicated-job", "", "finishes first", "job; the drain waits for it", RiskLevel.NONE),
        ("--mode global", "", "stops here", "global; 1 stays up", RiskLevel.NONE),
        (TABLES, "--service web=move", f"to {OTHER}", "with its data", RiskLevel.STOPS),
        (TABLES, "--service web=drain", "moves", "data stays behind", RiskLevel.LOSES),
        (f"--label {ONE_OFF_LABEL}=1 --restart-condition none", "", "interrupted", "does not finish", RiskLevel.STOPS),
    ],
)
async def test_the_row_of_a_service_says_what_the_drain_does_to_it(
    swarm, monkeypatch, flags, options, after, note, risk
):
    monkeypatch.setattr(swarm.server.scene.orchestrator, "_complete", lambda *_: None)
    swarm.write(OLD)
    await swarm.create("web", flags)
    (row,) = (await swarm.plan(f"drain {HOME} {options}")).plan.rows
    assert (row.after, row.risk) == (after, risk)
    assert row.note.startswith(note)


@pytest.mark.parametrize(("stack", "needs"), [("shop", True), ("blog", False)])
async def test_a_service_may_need_one_of_its_stack_that_stays_down(swarm, stack, needs):
    await swarm.do("docker network create -d overlay back")
    await swarm.create_db(f"--network back --label {STACK_LABEL}=shop")
    await swarm.create("web", f"--network back --label {STACK_LABEL}={stack}")
    _, web = (await swarm.plan(f"drain {HOME}")).plan.rows
    assert ("down if it needs db" in web.note) == needs


@pytest.mark.parametrize(
    ("flags", "is_held_back"),
    [(f"{SHARED} --stop-grace-period 5m", True), (SHARED, False), ("--stop-grace-period 5m", False)],
)
async def test_only_a_slow_writer_of_shared_files_is_held_back(swarm, flags, is_held_back):
    swarm.write(OLD, name="files", options=NFS)
    await swarm.create("writer", flags)
    warnings = (await swarm.plan(f"drain {HOME}")).plan.all_warnings
    assert ("keeps its replacement waiting" in " ".join(warnings)) == is_held_back


@pytest.mark.parametrize("flags", ["", f"--constraint node.hostname=={HOME}"])
async def test_an_activation_leaves_a_service_alone_that_runs(swarm, flags):
    await spread(swarm, "web", flags, HOME)
    swarm.set_node(HOME, Availability="pause", Labels={"dnet-tui.maintenance": "someone 1"})
    assert "web" not in " ".join((await swarm.plan(f"activate {HOME}")).plan.main)


@pytest.mark.parametrize(
    ("line", "phase", "undo", "text"),
    [
        (f"drain {HOME}", None, True, f"Returns {HOME} to service"),
        (f"maintain --run patch {HOME}", None, True, f"Returns {HOME} to service"),
        (f"move db {OTHER}", MovePhase.SWITCHING, False, "Pins db to the verified copy"),
    ],
)
async def test_the_plan_of_a_recovery_says_what_remains(swarm, line, phase, undo, text):
    await swarm.create_db()
    await swarm.kill(line, lambda: swarm.saved.get("phase") == phase if phase else swarm.availability() == "drain")
    prepared = await prepare_recovery(swarm.changer, await swarm.recovery(undo=undo))
    assert text in " ".join(prepared.whole.plan.main)
