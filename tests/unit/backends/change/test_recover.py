"""Recovery distinguishes the writes of an interrupted change from other people's, on the simulated engine."""

from __future__ import annotations

import asyncio
import json
import shutil
import time
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from backends.change.run.batch import prepare_all
from backends.change.run.executor import Observer
from backends.change.run.planned import PlannedChange
from backends.change.run.recovery import prepare_recovery
from backends.change.run.unfinished import ChangeRecord, Operation, SavedStep, StepState, abandoned, folder_of, read
from backends.change.steps import ApiCall, ParsedPath
from backends.model import Kind
from tests.contract.test_changer_contract import ChangerHarness, harness
from tests.contract.test_recover import Interruption, _execute, _planned, _request, _unfinished

__all__ = ["harness"]
Patch = pytest.MonkeyPatch
LOCAL = "docker -H ssh://manager-1"


async def plan(harness: ChangerHarness, *lines: str) -> PlannedChange:
    lines = tuple(f"{LOCAL} {line}" if line.startswith(("volume", "image")) else line for line in lines)
    batch = await prepare_all(harness.changer, [_request(line) for line in lines], expected=())
    assert isinstance(batch, PlannedChange), batch
    return batch


async def run(harness: ChangerHarness, *lines: str) -> None:
    for line in lines:
        outcome = await harness.changer.submit((await plan(harness, line)).parts[0][1])
        assert outcome.done, outcome.message
    # Rollouts are watched in the cluster's snapshot, which follows a moment later.
    listed = {service.id for service in await harness.changer.engine.list(Kind.SERVICE)}
    async with asyncio.timeout(60):
        while not listed <= harness.cluster.snapshot.services.keys():
            await asyncio.sleep(0.01)


async def kill(harness: ChangerHarness, patch: Patch, number: int, *lines: str, arrives: bool = False) -> None:
    batch = await plan(harness, *lines)
    # Planning a deploy posts too, so writes are counted from here.
    await Interruption(harness, patch, number, arrives=arrives).kill(batch.execute(Observer.of(lambda _: None)))


def deploy(harness: ChangerHarness, version: str) -> str:
    if shutil.which("docker") is None:
        pytest.skip("needs the docker CLI")
    service = {"image": "nginx", "environment": {"V": version}, "deploy": {"replicas": 0}}
    file = harness.path.with_name("stack.yml")
    file.write_text(json.dumps({"version": "3.8", "services": dict.fromkeys("abc", service)}))
    return f"stack deploy --detach --resolve-image never -c {file} s"


def env(harness: ChangerHarness, name: str) -> list[str]:
    return sorted(harness.spec(name)["TaskTemplate"]["ContainerSpec"].get("Env") or ())


async def problem(harness: ChangerHarness, *, undo: bool) -> str:
    request = (await _unfinished(harness)).request(undo=undo)
    assert not isinstance(request, str), request
    errors = await prepare_recovery(harness.changer, request)
    assert isinstance(errors, tuple)
    return errors[0].message


async def undo_lines(harness: ChangerHarness) -> list[str]:
    return [command.line for command in (await _unfinished(harness)).commands(undo=True)[0]]


async def volumes(harness: ChangerHarness) -> set[str]:
    response: Any = await harness.cluster.engine.call("GET", "/volumes")
    return {volume["Name"] for volume in response["Volumes"]}


@pytest.mark.parametrize("theirs", ["s_b", "s_c"], ids=["in flight", "never sent"])
async def test_undo_keeps_the_update_of_a_colleague(harness: ChangerHarness, monkeypatch: Patch, theirs: str) -> None:
    await run(harness, deploy(harness, "1"))
    await kill(harness, monkeypatch, 2, deploy(harness, "2"))
    (record,), _ = abandoned(folder_of(harness.changer.journal))
    assert [step.state for step in record.steps] == [StepState.DONE, StepState.SENT, StepState.PENDING]
    await run(harness, f"service update -d --env-add THEIRS=1 {theirs}")
    assert f"later changes that someone else made to {theirs}." in str(
        (await _planned(harness, undo=False)).whole.plan.cautions
    )
    assert (await _execute(await _planned(harness, undo=True))).ok
    assert (env(harness, "s_a"), env(harness, theirs)) == (["V=1"], ["THEIRS=1", "V=1"])


async def test_finish_refuses_a_deploy_whose_variables_have_changed(
    harness: ChangerHarness, monkeypatch: Patch
) -> None:
    monkeypatch.setenv("V", "3")
    await kill(harness, monkeypatch, 3, deploy(harness, "${V}"))
    await _planned(harness, undo=False)
    monkeypatch.delenv("V")
    assert "a different spec than planned: the variables" in await problem(harness, undo=False)


async def test_an_update_that_arrived_is_recognised(harness: ChangerHarness, monkeypatch: Patch) -> None:
    await run(harness, deploy(harness, "1"))
    await kill(harness, monkeypatch, 2, deploy(harness, "2"), arrives=True)
    assert "someone else" not in str((await _planned(harness, undo=False)).whole.plan.cautions)
    assert await undo_lines(harness) == ["docker service rollback s_b", "docker service rollback s_a"]


async def test_undo_keeps_an_update_made_after_our_rollback(harness: ChangerHarness, monkeypatch: Patch) -> None:
    await run(harness, deploy(harness, "1"))
    await kill(harness, monkeypatch, 2, deploy(harness, "2"))
    await run(harness, "service rollback -d s_a", "service update -d --env-add THEIRS=1 s_a")
    assert "changed again afterwards" in await problem(harness, undo=True)


@pytest.mark.parametrize("theirs", ["s_b", "s_c"], ids=["in flight", "never sent"])
async def test_a_service_of_the_same_name_is_not_adopted(
    harness: ChangerHarness, monkeypatch: Patch, theirs: str
) -> None:
    await kill(harness, monkeypatch, 3, deploy(harness, "1"))
    await run(harness, f"service create -d --replicas 0 --name {theirs} nginx")
    assert await undo_lines(harness) == ["docker service rm s_a", "docker network rm s_default"]


@pytest.mark.parametrize(("age", "ours"), [(0, True), (600, False)])
async def test_an_equal_object_is_ours_only_if_created_in_time(
    harness: ChangerHarness, monkeypatch: Patch, age: int, ours: bool
) -> None:
    harness.changer = replace(harness.changer, now=lambda: time.time() - age)
    await kill(harness, monkeypatch, 1, "volume create a", "volume create b")
    await run(harness, "volume create a")
    assert await undo_lines(harness) == ([f"{LOCAL} volume rm a"] if ours else [])


@pytest.mark.parametrize("changed", [False, True])
async def test_finish_rolls_back_only_the_planned_version(
    harness: ChangerHarness, monkeypatch: Patch, changed: bool
) -> None:
    await run(harness, deploy(harness, "1"))
    await run(harness, deploy(harness, "2"))
    await kill(harness, monkeypatch, 1, "service rollback -d s_a", "service rollback -d s_b", arrives=True)
    if changed:
        await run(harness, "service update -d --env-add THEIRS=1 s_b")
        assert "changed again afterwards" in await problem(harness, undo=False)
    else:
        assert (await _execute(await _planned(harness, undo=False))).ok
        assert env(harness, "s_a") == env(harness, "s_b") == ["V=1"]


@pytest.mark.parametrize("name", ["a", "b"], ids=["in flight", "never sent"])
async def test_finish_keeps_a_volume_that_was_created_again(
    harness: ChangerHarness, monkeypatch: Patch, name: str
) -> None:
    await run(harness, *(f"volume create {name}" for name in "abc"))
    await kill(harness, monkeypatch, 1, "volume rm a b c", arrives=True)
    await run(harness, *(["volume rm b"] if name == "b" else []), f"volume create --label new=1 {name}")
    end = await _execute(await _planned(harness, undo=False))
    assert end.ok
    assert f"except: remove volume {name}" in end.text
    assert await volumes(harness) & {*"abc"} == {name}


async def test_undo_keeps_a_volume_that_was_created_again(harness: ChangerHarness, monkeypatch: Patch) -> None:
    await kill(harness, monkeypatch, 2, "volume create a", "volume create b")
    await _planned(harness, undo=True)
    await run(harness, "volume rm a", "volume create --label new=1 a")
    assert "not part of the interrupted change" in await problem(harness, undo=True)


async def test_finish_keeps_a_name_that_moved_to_another_image(harness: ChangerHarness, monkeypatch: Patch) -> None:
    images: Any = await harness.cluster.engine.call("GET", "/images/json")
    old, new = (image["Id"] for image in images[:2])
    await run(harness, *(f"image tag {old} team/app:{tag}" for tag in "abc"))
    await kill(harness, monkeypatch, 1, "image rm team/app:a team/app:b team/app:c", arrives=True)
    await run(harness, f"image tag {new} team/app:b")
    assert (await _execute(await _planned(harness, undo=False))).ok
    listed = json.dumps(await harness.cluster.engine.call("GET", "/images/json"))
    assert [tag for tag in "abc" if f"team/app:{tag}" in listed] == ["b"]


async def test_finish_of_a_stack_removal_keeps_a_later_deploy(harness: ChangerHarness, monkeypatch: Patch) -> None:
    await run(harness, deploy(harness, "1"))
    await kill(harness, monkeypatch, 2, "stack rm s")
    await _planned(harness, undo=False)
    await run(harness, deploy(harness, "1"))
    assert "not part of the interrupted change" in await problem(harness, undo=False)


@pytest.mark.parametrize(
    ("method", "path", "expected"),
    [
        ("POST", "/services/create", ("services", "", "create", {})),
        ("POST", "/services/x/update?version=7", ("services", "x", "update", {"version": "7"})),
        ("POST", "/swarm/update", ("swarm", "", "update", {})),
        ("POST", "/images/team/app:1/tag?repo=a%2Fb", ("images", "team/app:1", "tag", {"repo": "a/b"})),
        ("DELETE", "/images/team/create?force=1", ("images", "team/create", "remove", {"force": "1"})),
        ("DELETE", "/volumes/a%20b", ("volumes", "a b", "remove", {})),
    ],
)
def test_write_path_is_parsed(method: str, path: str, expected: tuple[str, str, str, dict[str, str]]) -> None:
    assert ApiCall(method, path).parsed == ParsedPath(*expected)


def test_a_record_keeps_a_path_that_is_not_utf_8(tmp_path: Path) -> None:
    step = SavedStep(part=0, what="", line="dnet-tui backup db \udcff.tar", group=0)
    record = ChangeRecord(id="a", title="Back up db", folder="/\udcff", steps=(step,))
    with Operation(record, tmp_path) as operation:
        operation.save("saving", {"file": "\udcff.tar"})
        assert read(tmp_path / "a.json") == operation.record
