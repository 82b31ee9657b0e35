"""``dnet-tui backup`` and ``dnet-tui restore`` on the simulated swarm."""

from __future__ import annotations

import copy
import itertools

import pytest

from backends.change.effects import RiskLevel
from backends.change.run.recovery import find_unfinished
from backends.nodes.volumes.data import NodeData
from tests.unit.backends.change.transfer import test_move
from tests.unit.backends.change.transfer.test_move import DATA, SOURCE, TARGET, Killed, after, killed_after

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
    assert (await swarm.prepare(f"dnet-tui backup tables {file}")).plan.facts[0][1].startswith(f"tables on {TARGET}")
    # WHEN the first backup is restored, THEN it replaces that copy
    assert (await swarm.prepare(f"dnet-tui restore {file}")).plan.risk_level is RiskLevel.LOSES
    await run(swarm, f"restore {file}")
    await swarm.assert_on(TARGET)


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


async def two_changed_volumes(swarm, file):
    await (await swarm.cluster.engine_at(swarm.server.world.find("node", SOURCE)["ID"])).call(
        "POST", "/volumes/create", body={"Name": "log"}
    )
    await update(swarm, "--mount-add src=log,dst=/log")
    swarm.host(SOURCE).data["log"] = dict(DATA)
    await run(swarm, f"backup --live db {file}")
    swarm.host(SOURCE).data.update(tables=dict(NEWER), log=dict(NEWER))


async def test_a_kill_between_two_commits_is_finished_without_the_backup(swarm, file):
    # GIVEN a restore that replaced one of two volumes
    await two_changed_volumes(swarm, file)

    async def kill(*_):
        raise Killed

    with after(kill, (NodeData, "commit")), pytest.raises(Killed):
        await run(swarm, f"restore {file}")
    file.unlink()
    assert not swarm.nodes("db")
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
