"""``dnet-tui backup`` and ``dnet-tui restore`` on the simulated swarm."""

from __future__ import annotations

import copy
import itertools
from dataclasses import replace

import pytest

from backends.change.effects import RiskLevel
from backends.change.run.interrupted import discard, find_unfinished
from backends.diagnosis.why.conclude import diagnose
from backends.model import LOCK_LABEL, Config, Kind
from backends.model.guard import GUARD_LABEL
from backends.nodes.volumes.data import NodeData
from backends.state.findings import findings, held_services
from tests.unit.backends.change.transfer import test_move
from tests.unit.backends.change.transfer.test_move import DATA, SOURCE, TARGET, Killed, after, killed_after
from tests.unit.backends.diagnosis.why.cases import case_of
from tui.screens.change.transfer import TransferDialog

swarm = test_move.swarm
NEWER = {"other": b"new rows"}


async def run(swarm, line):
    result, _ = await swarm.do(f"dnet-tui {line}")
    assert result.ok, result.text


async def refusal(swarm, line):
    return " ".join(f"{error.message}; {error.suggestion}" for error in await swarm.try_prepare(f"dnet-tui {line}"))


async def update(swarm, flags):
    result, _ = await swarm.do(f"docker service update {flags} db")
    assert result.ok, result.text


def environment(swarm):
    return swarm.spec("db")["TaskTemplate"]["ContainerSpec"]["Env"]


@pytest.fixture
def file(tmp_path):
    return tmp_path / "db.tar"


async def test_a_restore_replaces_the_data_where_it_is_now(swarm, file):
    # GIVEN a backup, for which only the writer stopped
    assert (await swarm.prepare(f"dnet-tui backup db {file}")).compiled.procedure.users.names == ["db"]
    await run(swarm, f"backup db {file}")
    await swarm.assert_on(SOURCE)
    # WHEN the data has moved and changed, THEN a backup takes the current copy
    await run(swarm, f"move db {TARGET}")
    swarm.host(TARGET).data["tables"] = dict(NEWER)
    assert (await swarm.prepare(f"dnet-tui backup db {file}")).plan.facts[0][1].startswith(f"tables on {TARGET}")
    # WHEN the first backup is restored, THEN it replaces that copy
    assert (await swarm.prepare(f"dnet-tui restore {file}")).plan.risk_level is RiskLevel.LOSES
    await run(swarm, f"restore {file}")
    await swarm.assert_on(TARGET)


async def test_a_restore_warns_that_it_undoes_a_rotation(swarm, file):
    # GIVEN a backup, and a rotation after it
    for name in ("key", "key_v2"):
        await swarm.do(f"docker secret create {name} {__file__}")
    await update(swarm, "--secret-add key")
    await run(swarm, f"backup db {file}")
    assert "secret" not in str((await swarm.prepare(f"dnet-tui restore {file}")).plan.all_warnings)
    await update(swarm, "--secret-rm key --secret-add source=key_v2,target=key")
    # WHEN its restore is planned, THEN it warns
    warnings = (await swarm.prepare(f"dnet-tui restore {file}")).plan.all_warnings
    assert "db returns to the secret key, which key_v2 has replaced since the backup." in warnings


async def test_a_cut_backup_stops_and_replaces_nothing(swarm, file):
    # GIVEN a live backup that lacks its last byte
    before = copy.deepcopy(swarm.server.world.find("service", "db"))
    await run(swarm, f"backup --live tables {file}")
    file.write_bytes(file.read_bytes()[:-1])
    swarm.host(SOURCE).data["tables"] = dict(NEWER)
    # WHEN it is restored
    assert "A live backup" in " ".join((await swarm.prepare(f"dnet-tui restore {file}")).plan.cautions)
    result, _ = await swarm.do(f"dnet-tui restore {file}")
    # THEN the service was never touched
    assert "is incomplete" in result.text
    assert swarm.server.world.find("service", "db") == before
    assert (swarm.host(SOURCE).data["tables"], bool(swarm.host(SOURCE).staged)) == (NEWER, False)


async def test_unclear_arguments_are_refused(swarm, file):
    # GIVEN a service with the name of another's volume
    await swarm.create("tables", "")
    # WHEN a name is unclear, THEN the error says what to do
    assert "--type service or --type volume" in await refusal(swarm, f"backup tables {file}")
    assert "did you mean tables?" in await refusal(swarm, f"backup tabels {file}")
    assert f"no data on {TARGET}" in await refusal(swarm, f"backup --from {TARGET} db {file}")
    assert "in a shell" in await refusal(swarm, "backup db -")


async def test_a_real_backup_lists_all_that_a_new_swarm_needs(swarm, request):
    # WHEN a stack from another swarm is restored
    text = await refusal(swarm, f"restore --node w2={SOURCE} {request.path.with_name('backup-format-1.tar')}")
    # THEN one refusal has all the steps
    assert "docker secret create pw FILE" in text
    assert f"docker node update --label-add disk=ssd {SOURCE}" in text
    assert "replace the host path /root/up" in text


async def test_a_backup_killed_after_any_step_is_recovered(swarm, file):
    for number in itertools.count(1):
        # WHEN a backup is killed and recovered
        with killed_after(number):
            await run(swarm, f"backup db {file}")
            return
        assert (await swarm.recover(undo=number % 2 == 0)).ok
        # THEN the service runs, and no partial file remains
        await swarm.assert_on(SOURCE)
        assert not [*file.parent.glob(".*.partial")]


@pytest.mark.parametrize("verb", ["backup db", "restore"])
async def test_a_service_that_stays_unhealthy_blocks_nothing(swarm, file, verb):
    # GIVEN a service that may run anywhere, and will not start again
    await update(swarm, f"--constraint-rm node.hostname=={SOURCE}")
    await run(swarm, f"backup --live db {file}")
    swarm.server.world.failing.append(("nginx", 1, "corrupt"))
    # WHEN it is backed up or restored THEN that fails, but ends with the service pinned
    result, _ = await swarm.do(f"dnet-tui {verb} {file}")
    assert (result.status, "recover" in result.text) == ("failing", False), result.text
    assert swarm.spec("db")["Labels"] == {"dnet-tui.pinned": f"node.hostname=={SOURCE}"}
    # AND the next backup and restore work
    await run(swarm, f"backup db {file}.next")
    swarm.server.world.failing.pop()
    await run(swarm, f"restore {file}")
    await swarm.until(lambda: swarm.nodes("app"))
    await swarm.assert_on(SOURCE)


async def test_an_abandoned_hold_is_reported_and_ends_without_its_record(swarm, file):
    def alarms(after, **own_configs):
        seen = swarm.cluster.snapshot
        seen = replace(seen, own_configs=own_configs, listed={**seen.listed, Kind.CONFIG: 1.0})
        return [f.message for f in findings(seen, db.updated + after) if f.key == db.key]

    # GIVEN a killed backup of a service that can run anywhere
    await swarm.docker(f"service update -d --constraint-rm node.hostname=={SOURCE} db")
    with killed_after(2):
        await run(swarm, f"backup db {file}")
    await swarm.until(lambda: held_services(swarm.cluster.snapshot))
    (db,) = held_services(swarm.cluster.snapshot)
    # THEN it is a problem once no lock is renewed
    lock = Config(id="lock", name="lock", labels={LOCK_LABEL: "service db"}, updated=db.updated + 90)
    assert alarms(1) == alarms(100, lock=lock) == []
    assert "dnet-tui recover" in alarms(200, lock=lock)[0]
    # WHEN its record is discarded THEN the fix of why ends the hold
    discard(swarm.changer, (await find_unfinished(swarm.changer))[0][0])
    assert "dnet-tui why db" in await refusal(swarm, f"backup db {file}")
    ended = {"state": "shutdown", "error": "", "exit_code": 0}
    case = case_of(name="db", labels=db.labels, constraints=db.constraints, replicas=0, desired=0, task=ended)
    assert (await swarm.do(str(diagnose(case).explanation.fix)))[0].ok
    assert (swarm.nodes("db"), [*swarm.spec("db")["Labels"]]) == ([SOURCE], ["dnet-tui.pinned"])
    assert not any(GUARD_LABEL in each["Config"]["Labels"] for each in swarm.host(SOURCE).containers.values())
    await run(swarm, f"backup db {file}")


async def test_a_restore_also_stops_a_user_that_is_between_two_crashes(swarm, file):
    # GIVEN another user of the volume that has never got going
    await run(swarm, f"backup --live db {file}")
    swarm.server.world.failing.append(("broken", 1, "corrupt"))
    flags = f"--mount src=tables,dst=/db --constraint node.hostname=={SOURCE} --restart-delay 1h"
    await swarm.docker(f"service create -d --name loop {flags} broken")
    id = swarm.server.world.find("service", "loop")["ID"]
    await swarm.until(lambda: len(swarm.server.world.tasks_of(id)) > 1 and id in swarm.cluster.snapshot.services)
    # WHEN a restore is planned THEN it stops that service too
    assert "loop" in (await swarm.prepare(f"dnet-tui restore {file}")).compiled.procedure.users.names


async def two_changed_volumes(swarm, file):
    await (await swarm.cluster.engine_at(swarm.server.world.find("node", SOURCE)["ID"])).call(
        "POST", "/volumes/create", body={"Name": "log"}
    )
    await update(swarm, "--mount-add src=log,dst=/log")
    swarm.host(SOURCE).data["log"] = dict(DATA)
    await run(swarm, f"backup --live db {file}")
    swarm.host(SOURCE).data.update(tables=dict(NEWER), log=dict(NEWER))


async def test_a_restore_warns_of_0_replicas_and_needs_room_for_all_parts(swarm, file):
    # GIVEN a backup of two volumes, from a time without replicas
    await two_changed_volumes(swarm, file)
    await update(swarm, "--replicas 0")
    await run(swarm, f"backup db {file}")
    await update(swarm, "--replicas 1")
    # WHEN a restore is planned THEN it warns, and refuses a disk that takes only one
    prepared = await swarm.prepare(f"dnet-tui restore {file}")
    assert "db had 0 replicas" in " ".join(prepared.plan.cautions)
    swarm.host(SOURCE).free_bytes = sum(p.measurement.needed for p in prepared.compiled.request.manifest.parts) - 1
    assert "are free" in await refusal(swarm, f"restore {file}")


async def test_the_progress_of_a_restore_offers_no_undo_that_its_plan_denies(swarm, file):
    await run(swarm, f"backup --live db {file}")
    prepared = await swarm.prepare(f"dnet-tui restore --no-old-copy {file}")
    assert (prepared.plan.undo.possible, TransferDialog(None, prepared).buttons()[-1].label) == (False, "Cancel")


async def test_a_kill_as_the_commit_begins_does_not_count_as_restored(swarm, file):
    # GIVEN a restore that was killed before it replaced its last volume
    await two_changed_volumes(swarm, file)
    swap, calls = NodeData.swap, []

    async def swap_once(data, id, **options):
        if calls:
            raise Killed
        calls.append(await swap(data, id, **options))

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(NodeData, "swap", swap_once)
        with pytest.raises(Killed):
            await run(swarm, f"restore {file}")
    # WHEN someone removes the staged copy, THEN recover fails, and starts nothing
    swarm.host(SOURCE).staged.clear()
    assert "may not be restored" in (await swarm.recover(undo=False)).text
    assert not swarm.nodes("db")


@pytest.mark.parametrize("step", ["swap", "commit"])
async def test_a_kill_between_two_commits_is_finished_without_the_backup(swarm, file, step):
    # GIVEN a restore that replaced one of two volumes
    await two_changed_volumes(swarm, file)

    async def kill(*_):
        raise Killed

    with after(kill, (NodeData, step)), pytest.raises(Killed):
        await run(swarm, f"restore {file}")
    file.unlink()
    assert not swarm.nodes("db")
    # WHEN the other's new copy is missing, THEN the restore does not claim success
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(swarm.host(SOURCE), "staged", {})
        assert "may not be restored" in (await swarm.recover(undo=False)).text
    # WHEN it is recovered, THEN both are restored
    assert (await swarm.recover(undo=False)).ok
    await swarm.assert_on(SOURCE)
    assert swarm.host(SOURCE).data["log"] == DATA


@pytest.mark.parametrize("is_removed", [False, True])
@pytest.mark.parametrize("number", test_move.sampled(range(1, 21), 7, 10))
async def test_a_killed_restore_ends_with_all_or_nothing(swarm, file, number, is_removed):
    # GIVEN a service that was changed or removed after its backup
    await two_changed_volumes(swarm, file)
    await (swarm.docker("service rm db") if is_removed else update(swarm, "--env-add NEW=1"))
    await swarm.until(lambda: not is_removed or "db" not in {s.name for s in swarm.cluster.snapshot.services.values()})
    # WHEN a restore is killed and recovered
    with killed_after(number):
        await run(swarm, f"restore {file}")
    if (await find_unfinished(swarm.changer))[0]:
        assert "hunter2" not in next(file.parent.glob("unfinished/*.json")).read_text()
        assert (result := await swarm.recover(undo=True)).ok, result.text
    # THEN the spec and both volumes are from the same time
    host = swarm.host(SOURCE)
    assert host.data["log"] == host.data["tables"]
    assert not host.staged
    assert swarm.nodes("app") == [SOURCE]
    if is_removed and host.data["log"] == NEWER:
        assert "db" not in {each["Spec"]["Name"] for each in swarm.server.world.services.values()}
    else:
        assert swarm.nodes("db") == [SOURCE]
        assert host.data["log"] == (NEWER if "NEW=1" in environment(swarm) else DATA)
