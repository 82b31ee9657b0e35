"""Changes of several steps that are interrupted after each of their writes, on the simulated engine."""

from __future__ import annotations

import asyncio
import contextlib
import json
import stat
from collections.abc import Awaitable, Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from backends.change.data.verbs import SecretCreate
from backends.change.data.versions import references, rotation_update
from backends.change.line import parse_line
from backends.change.request import Request
from backends.change.run import shutdown
from backends.change.run.batch import prepare_all
from backends.change.run.executor import Observer
from backends.change.run.interrupted import Unfinished, find_unfinished
from backends.change.run.journal import ChangeStatus
from backends.change.run.planned import PlannedChange
from backends.change.run.recovery import prepare_recovery
from backends.change.run.report import ChangeResult
from backends.change.run.unfinished import ChangeRecord, abandoned
from backends.model import EngineInfo, Kind, Snapshot
from backends.model.api import Interest
from backends.model.spec import nested
from backends.util.errors import BackendError, ReadOnly
from tests.contract.test_changer_contract import ChangerHarness, harness
from tests.unit.tui.headless.given import given
from tests.unit.tui.headless.test_json_fields import assert_declared
from tui.config.options import UsageError
from tui.headless import do, plain, recover
from tui.headless.settle import ConnectedCluster

__all__ = ["harness"]
NAMES = ("one", "two")
CONTENT, PASSWORD = "new-content-4711", "hunter2-in-env"


class Interruption:
    """Holds the sender in one of its writes, before or after the engine got it.

    A stack's lock and revisions do not count as writes.
    """

    def __init__(self, harness: ChangerHarness, monkeypatch: pytest.MonkeyPatch, number: int, *, arrives: bool) -> None:
        self.reached, self.resume = asyncio.Event(), asyncio.Event()
        call, count = harness.cluster.engine.call, 0

        async def held(method: str, path: str, **more: Any) -> Any:
            nonlocal count
            is_step = method != "GET" and not str(nested(more.get("body"), "Name")).startswith("dnet-tui.")
            count += is_step
            if not is_step or count != number:
                try:
                    return await call(method, path, **more)
                except BackendError as error:
                    count -= is_step and "out of sequence" in error.original  # the same write is sent again
                    raise
            response = await call(method, path, **more) if arrives else None
            self.reached.set()
            await self.resume.wait()
            return response if arrives else await call(method, path, **more)

        monkeypatch.setattr(harness.cluster.engine, "call", held)

    async def kill(self, work: Awaitable[object]) -> None:
        task = asyncio.ensure_future(work)
        await asyncio.wait_for(self.reached.wait(), 30)
        task.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await task


def _request(line: str) -> Request:
    request = parse_line(line)
    assert isinstance(request, Request), request
    return request


async def _specs(harness: ChangerHarness) -> dict[str, Any]:
    services: Any = await harness.cluster.engine.call("GET", "/services")
    return {service["Spec"]["Name"]: service["Spec"] for service in services if service["Spec"]["Name"] in NAMES}


async def _secrets(harness: ChangerHarness) -> list[str]:
    specs = await _specs(harness)
    return [specs[name]["TaskTemplate"]["ContainerSpec"]["Secrets"][0]["SecretName"] for name in NAMES]


@pytest.fixture
async def services(harness: ChangerHarness) -> ChangerHarness:
    """``one`` and ``two`` use the secret ``db_password``; they have no tasks, so there is no rollout to wait for."""
    harness.cluster.watch(Interest(kinds=frozenset({Kind.NODE, Kind.SERVICE, Kind.TASK})))
    await harness.cluster.engine.call("POST", "/secrets/create", body={"Name": "db_password", "Data": "eA=="})
    for name in NAMES:
        line = f"service create -d --name {name} --replicas 0 --secret db_password -e PASSWORD={PASSWORD} nginx"
        await harness.changer.submit(await harness.prepare(line))
    await harness.until(lambda: {service.name for service in harness.cluster.snapshot.services.values()} >= {*NAMES})
    return harness


async def _rotation(harness: ChangerHarness) -> Callable[[], Awaitable[object]]:
    specs = await _specs(harness)
    updates = [
        rotation_update(
            name, references(specs[name], "secret", "db_password"), "secret", "db_password", "db_password_v2"
        )
        for name in NAMES
    ]
    create = SecretCreate(name="db_password_v2", file="-", content=CONTENT.encode())
    batch = await prepare_all(harness.changer, [create, *updates], expected=())
    assert isinstance(batch, PlannedChange), batch
    return lambda: batch.execute(Observer.of(lambda _: None))


async def _unfinished(harness: ChangerHarness) -> Unfinished:
    (change,), unreadable = await find_unfinished(harness.changer)
    assert not unreadable
    return change


async def _planned(harness: ChangerHarness, *, undo: bool) -> PlannedChange:
    request = (await _unfinished(harness)).request(undo=undo)
    assert not isinstance(request, str), request
    planned = await prepare_recovery(harness.changer, request)
    assert isinstance(planned, PlannedChange), planned
    return planned


async def _execute(planned: PlannedChange) -> ChangeResult:
    return await planned.execute(Observer.of(lambda _: None, lambda *_: None))


def _files(harness: ChangerHarness) -> list[Path]:
    return sorted((harness.path.parent / shutdown.FOLDER).iterdir())


@pytest.mark.parametrize(("number", "arrives", "undo"), [(1, True, False), (2, True, True), (3, False, False)])
async def test_killed_rotation_is_finished_or_undone(
    services: ChangerHarness, monkeypatch: pytest.MonkeyPatch, number: int, arrives: bool, undo: bool
) -> None:
    await Interruption(services, monkeypatch, number, arrives=arrives).kill((await _rotation(services))())
    record = _files(services)[0]
    assert json.loads(record.read_text())["format"] == 1
    assert (stat.S_IMODE(record.stat().st_mode), stat.S_IMODE(record.parent.stat().st_mode)) == (0o600, 0o700)
    assert not any(secret in record.read_text() for secret in (CONTENT, PASSWORD, "bmV3LWNvbnRlbnQ"))
    end = await _execute(await _planned(services, undo=undo))
    assert end.status is ChangeStatus.DONE, end.text
    assert await _secrets(services) == ["db_password" if undo else "db_password_v2"] * 2
    assert ("db_password_v2" in json.dumps(await services.cluster.engine.call("GET", "/secrets"))) is not undo
    assert not _files(services)


async def test_change_with_no_applied_step_is_discarded(
    services: ChangerHarness, monkeypatch: pytest.MonkeyPatch
) -> None:
    await Interruption(services, monkeypatch, 1, arrives=False).kill((await _rotation(services))())
    assert await find_unfinished(services.changer) == ([], [])
    assert not _files(services)


async def test_running_change_finishes_on_signal_and_is_not_offered(
    services: ChangerHarness, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(shutdown, "HURRY_AFTER", 0.0)
    interruption = Interruption(services, monkeypatch, 2, arrives=True)
    task = asyncio.ensure_future((await _rotation(services))())
    await interruption.reached.wait()
    assert _files(services)
    assert await find_unfinished(services.changer) == ([], [])
    interruption.resume.set()
    await shutdown.finish_changes()
    assert await _secrets(services) == ["db_password_v2"] * 2
    assert not _files(services)
    await task


async def test_hung_engine_does_not_block_shutdown(services: ChangerHarness, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(shutdown, "HURRY_AFTER", 0.01)
    monkeypatch.setattr(shutdown, "LIMIT", 0.02)
    interruption = Interruption(services, monkeypatch, 2, arrives=False)
    task = asyncio.ensure_future((await _rotation(services))())
    await interruption.reached.wait()
    await shutdown.finish_changes()
    await interruption.kill(task)
    assert (await _unfinished(services)).summary.startswith("1 of 3 steps done")


async def _half_scaled(harness: ChangerHarness, monkeypatch: pytest.MonkeyPatch) -> None:
    prepared = await harness.prepare("service scale -d one=1 two=2")
    await Interruption(harness, monkeypatch, 2, arrives=False).kill(harness.changer.submit(prepared))


async def test_multi_name_command_is_recovered_per_name(
    services: ChangerHarness, monkeypatch: pytest.MonkeyPatch
) -> None:
    await _half_scaled(services, monkeypatch)
    change = await _unfinished(services)
    assert [c.line for c in change.commands(undo=False)[0]] == ["docker service scale --detach two=2"]
    assert [c.line for c in change.commands(undo=True)[0]] == ["docker service scale one=0"]


async def test_only_one_of_two_processes_recovers(services: ChangerHarness, monkeypatch: pytest.MonkeyPatch) -> None:
    await _half_scaled(services, monkeypatch)
    finish, undo = await _planned(services, undo=False), await _planned(services, undo=True)
    assert (await _execute(finish)).ok
    assert "Another dnet-tui" in (await _execute(undo)).text
    assert (await _specs(services))["one"]["Mode"]["Replicated"]["Replicas"] == 1


async def test_recreated_object_is_untouched(services: ChangerHarness, monkeypatch: pytest.MonkeyPatch) -> None:
    prepared = await services.prepare("service rm one two")
    await Interruption(services, monkeypatch, 2, arrives=False).kill(services.changer.submit(prepared))
    change = await _unfinished(services)
    assert "cannot be undone" in str(change.request(undo=True))
    for line in ("service rm two", "service create -d --name two --replicas 0 nginx"):
        await services.changer.submit(await services.prepare(line))
    request = change.request(undo=False)
    assert not isinstance(request, str)
    assert "removed and recreated" in str(await prepare_recovery(services.changer, request))


async def test_step_with_a_secret_cannot_be_finished(services: ChangerHarness, monkeypatch: pytest.MonkeyPatch) -> None:
    requests = [_request(f"service update -d --env-add PASSWORD={CONTENT} {name}") for name in NAMES]
    batch = await prepare_all(services.changer, requests, expected=())
    assert isinstance(batch, PlannedChange)
    await Interruption(services, monkeypatch, 2, arrives=False).kill(batch.execute(Observer.of(lambda _: None)))
    assert not any(secret in _files(services)[0].read_text() for secret in (CONTENT, PASSWORD))
    change = await _unfinished(services)
    assert "update service two needs a sensitive value" in str(change.request(undo=False))
    assert [c.line for c in change.commands(undo=True)[0]] == ["docker service rollback one"]


async def test_records_of_other_clusters_and_formats_are_ignored(
    services: ChangerHarness, monkeypatch: pytest.MonkeyPatch
) -> None:
    await _half_scaled(services, monkeypatch)
    path = _files(services)[0]
    stored = json.loads(path.read_text())
    for text, unreadable in (
        (json.dumps({**stored, "swarm": "another"}), []),
        (json.dumps({**stored, "format": 2}), [path]),
        ("{", [path]),
    ):
        path.write_text(text)
        assert await find_unfinished(services.changer) == ([], unreadable)
        assert path.read_text() == text


@pytest.mark.parametrize(("recorded", "connected", "same"), [("a", "a", True), ("a", "b", False), ("", "", False)])
def test_record_of_a_standalone_engine_belongs_to_that_engine(recorded: str, connected: str, same: bool) -> None:
    record = ChangeRecord(id="x", title="", engine=recorded, folder="", steps=())
    assert record.belongs_to(Snapshot(engine=EngineInfo(id=connected))) is same


async def test_recover_prints_its_declared_json_fields(
    services: ChangerHarness, monkeypatch: pytest.MonkeyPatch
) -> None:
    prepared = await services.prepare("service rm one two")
    await Interruption(services, monkeypatch, 2, arrives=False).kill(services.changer.submit(prepared))
    records: list[object] = []
    monkeypatch.setattr(do, "journal_of", lambda *_: services.changer.journal)
    monkeypatch.setattr(plain, "record", records.append)
    assert await recover.run(ConnectedCluster(services.cluster), given("recover", json=True)) == 1
    assert_declared(records, *recover.JSON.values())


async def test_recovery_obeys_the_safeguards(services: ChangerHarness, monkeypatch: pytest.MonkeyPatch) -> None:
    # GIVEN a removal that was interrupted
    prepared = await services.prepare("service rm one two")
    await Interruption(services, monkeypatch, 2, arrives=False).kill(services.changer.submit(prepared))
    monkeypatch.setattr(do, "journal_of", lambda *_: services.changer.journal)
    monkeypatch.setattr(plain, "can_ask", lambda: False)
    production = ConnectedCluster(services.cluster, "prod", production=True)
    finish = given("recover", positionals=("finish",), yes=True)
    # THEN a read-only session neither finishes nor discards it
    planned = await _planned(services, undo=False)
    parts = tuple((replace(planner, readonly=True), prepared) for planner, prepared in planned.parts)
    with pytest.raises(ReadOnly):
        await _execute(replace(planned, parts=parts))
    with pytest.raises(ReadOnly):
        await recover.run(replace(production, readonly=True), given("recover", positionals=("discard",)))
    # AND --yes is not enough in production
    with pytest.raises(UsageError, match="--confirm finish"):
        await recover.run(production, finish)
    assert list(await _specs(services)) == ["two"]
    assert await recover.run(production, given("recover", positionals=("finish",), confirm=("finish",))) == 0
    assert not await _specs(services)


def test_a_record_of_0_17_2_is_read(tmp_path: Path) -> None:
    stored = """{"format":1, "id":"0123456789ab", "title":"Roll back s", "time":0.0, "swarm":"", "engine":"",
        "folder":"/", "steps":[{"part":0, "what":"update service s_a", "line":"dnet-tui rollback s 1",
        "group":0, "undo":"", "node":"", "action":"", "collection":"", "name":"", "id":"",
        "identity":"", "before":"", "planned":"", "after":"", "reverted":"", "time":0.0,
        "foreign":false, "parallel":false, "state":"sent"}]}"""
    (tmp_path / "0123456789ab.json").write_text(stored)
    [record], unreadable = abandoned(tmp_path)
    assert (record.steps[0].line, record.stopped, unreadable) == ("dnet-tui rollback s 1", (), [])
