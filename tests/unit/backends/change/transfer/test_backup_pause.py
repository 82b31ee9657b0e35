"""A backup copies on the node first, and with ``--pause`` restarts nothing."""

from __future__ import annotations

import copy
import os
import shutil
import subprocess
import tarfile
from types import SimpleNamespace

import pytest

from backends.change.effects import RiskLevel
from backends.change.line import parse_line
from backends.change.outline import outline
from backends.change.plan_summary import PlanSummary
from backends.change.transfer.archive.manifest import Manifest
from backends.change.transfer.backup import (
    backup_plan,
    copying,
    health_gaps,
    keeping,
    label_commands,
    saving,
    selection,
)
from backends.change.transfer.backup.label_commands import LABEL
from backends.change.transfer.container_commands import arguments
from backends.demo import container_ops
from backends.demo.handlers.copier import DISK_SIZE, CopierProgram
from backends.model import EMPTY
from backends.model.relay import HELPER
from backends.nodes.volumes import copier
from backends.nodes.volumes.copier import CopySpace
from backends.nodes.volumes.measurement import Measurement
from backends.util.errors import BackendError, Unreachable
from tests.unit.backends.change import small_swarm
from tests.unit.backends.change.small_swarm import HOME, NEW, NFS, OLD, OTHER, SHARED, cancel

swarm = small_swarm.swarm


@pytest.fixture
def file(tmp_path):
    return tmp_path / "db.tar"


def paused(swarm):
    containers = (each for host in swarm.world.hosts.values() for each in host.containers.values())
    return sorted(each["Name"][1:].partition(".")[0] for each in containers if each["State"]["Paused"])


def set_paused(swarm, name, *, on):
    for task in swarm.tasks(name):
        container_ops.pause(swarm.world, *swarm.world.container_of(task), on=on)


def saved(file, volume="tables"):
    with tarfile.open(file) as tar:
        return {"table": tar.extractfile(f"volumes/{volume}/table").read()}


def on_request(monkeypatch, request, action):
    """Calls ``action`` with the copier's program, before that answers a request."""

    def answer(program, asked, answer=CopierProgram.answer):
        if asked == request:
            action(program)
        return answer(program, asked)

    monkeypatch.setattr(CopierProgram, "answer", answer)


def fail(_):
    raise ValueError("cp: No space left on device")


def cut_off(swarm, monkeypatch, name):
    async def engine_at(node_id, engine_at=swarm.cluster.engine_at):
        if node_id == swarm.world.find("node", name)["ID"]:
            raise Unreachable(f"{name} refuses SSH")
        return await engine_at(node_id)

    monkeypatch.setattr(swarm.cluster, "engine_at", engine_at)


async def two_nodes(swarm, flags=""):
    stack = "--label com.docker.stack.namespace=shop"
    await swarm.create_db(stack)
    swarm.write(OLD, OTHER, "log")
    await swarm.create("app", f"{stack} --mount src=log,dst=/log {flags}", on=OTHER)


async def test_the_writers_are_paused_only_for_the_copy_on_the_node(swarm, file, monkeypatch):
    # GIVEN a writer and a reader
    await swarm.create_db()
    swarm.container("reader", writes=False)
    before = copy.deepcopy((swarm.world.find("service", "db"), swarm.tasks()))
    seen = []
    on_request(monkeypatch, "C", lambda _: seen.append(paused(swarm)))
    swarm.when("reading", lambda: (seen.append(paused(swarm)), swarm.write(NEW)))
    # WHEN it is backed up, and writes again during the transfer
    prepared = await swarm.plan(f"backup --pause db {file}")
    assert prepared.plan.risk_level is RiskLevel.STOPS
    assert "Pauses db for about 1 s" in " ".join(prepared.plan.lines)
    assert not outline(prepared.plan, prepared.snapshot).rows
    result = await swarm.do(prepared)
    # THEN the backup has the data of the pause, and the service was not touched
    assert (seen, saved(file)) == ([["db"], []], OLD)
    assert "db paused for" in result.text
    assert (swarm.world.find("service", "db"), swarm.tasks()) == before
    assert not swarm.world.hosts[HOME].helpers


async def test_no_node_copies_before_all_have_paused(swarm, file, monkeypatch):
    await two_nodes(swarm)
    steps = []
    on_request(monkeypatch, "p", lambda _: steps.append("pause"))
    on_request(monkeypatch, "F", lambda _: steps.append("copy"))
    await swarm.do(f"backup --pause shop {file}")
    assert steps == ["pause", "pause", "copy", "copy"]


@pytest.mark.parametrize(
    ("errors", "succeeds"),
    [(["unable to freeze"] * 4, True), (["unable to freeze"] * 5, False), (["is already paused"], False)],
)
async def test_a_pause_is_tried_again_only_while_the_node_is_too_busy(swarm, file, monkeypatch, errors, succeeds):
    await swarm.create_db()
    left = list(errors)

    def refuse(_):
        if left:
            raise ValueError(left.pop())

    on_request(monkeypatch, "p", refuse)
    result = await swarm.run(f"backup --pause db {file}")
    assert (result.ok, file.exists(), paused(swarm)) == (succeeds, succeeds, [])


def test_a_second_attempt_pauses_only_the_containers_that_still_run(tmp_path):
    docker = tmp_path / "docker"
    docker.write_text(
        f'#!/bin/sh\necho "$*" >>{tmp_path}/calls\n[ $# = 2 ] && echo $2 || {{ echo $2; echo $4; exit 1; }}\n'
    )
    docker.chmod(0o755)
    program = copier._PROGRAM.replace("/tmp/", f"{tmp_path}/") + "on_p || on_p"
    environment = {"PATH": f"{tmp_path}:{os.defpath}"}
    subprocess.run(["sh", "-c", program, "sh", "aa", "bb", "cc"], env=environment, check=True, capture_output=True)
    assert (tmp_path / "calls").read_text().splitlines() == ["pause aa bb cc", "pause bb"]


async def test_without_room_only_that_node_waits_for_the_transfer(swarm, file):
    await two_nodes(swarm)
    swarm.world.hosts[HOME].free_bytes = 100 << 20
    seen = {}
    for volume in ("tables", "log"):
        swarm.when(f"reading {volume}", lambda volume=volume: seen.update({volume: paused(swarm)}))
    prepared = await swarm.plan(f"backup --pause shop {file}")
    assert f"{HOME} has no room for a copy" in " ".join(prepared.plan.cautions)
    await swarm.do(prepared)
    assert [*seen.items()] == [("tables", ["db"]), ("log", [])]


async def test_the_writers_of_shared_storage_wait_for_the_node_that_reads_it(swarm, file):
    for node in (HOME, OTHER):
        swarm.write(OLD, node, "files", options=NFS)
        swarm.world.hosts[node].free_bytes = 0
        await swarm.create(f"on-{node}", f"{SHARED} --label com.docker.stack.namespace=shop", on=node)
    await two_nodes(swarm)
    swarm.world.hosts[OTHER].free_bytes = swarm.world.hosts[HOME].free_bytes = 0
    seen = []
    swarm.when("reading files", lambda: seen.extend(paused(swarm)))
    await swarm.do(f"backup --pause on-{HOME} {file}")
    assert (seen, paused(swarm)) == ([f"on-{HOME}", f"on-{OTHER}"], [])


@pytest.mark.parametrize(("total", "has_room"), [(DISK_SIZE, False), (DISK_SIZE + 4096, True)])
async def test_the_file_takes_room_from_a_copy_on_the_same_disk(swarm, file, monkeypatch, total, has_room):
    await swarm.create_db()
    swarm.write({"table": bytes(1 << 20)})
    free = swarm.world.hosts[HOME].free_bytes = (256 << 20) + (3 << 19)
    usage = shutil.disk_usage(file.parent)._replace(total=total, free=free)
    monkeypatch.setattr(shutil, "disk_usage", lambda _: usage)
    assert ("no room" not in str((await swarm.plan(f"backup db {file}")).plan.cautions)) is has_room


async def test_a_pause_is_never_longer_than_planned_for_lack_of_room(swarm, file):
    await swarm.create_db()
    prepared = await swarm.plan(f"backup --pause db {file}")
    swarm.world.hosts[HOME].free_bytes = 0
    assert "although it had when this was planned" in (await swarm.run(prepared)).text
    assert not any(step.startswith("pausing") for step in swarm.steps)


@pytest.mark.parametrize(
    ("disturb", "message"),
    [
        (lambda swarm: set_paused(swarm, "db", on=False), "stayed paused"),
        (lambda swarm: [set_paused(swarm, "db", on=on) for on in (False, True)], "may have written"),
        (lambda swarm: swarm.write(NEW), "something else wrote"),
        (lambda swarm: container_ops.start(swarm.world, swarm.world.hosts[HOME], swarm.late), "late may have written"),
        (lambda swarm: swarm.world.hosts[HOME].helpers.clear(), "helper container has ended"),
        (fail, "No space left"),
    ],
    ids=["unpaused", "unpaused briefly", "host process", "new writer", "helper killed", "copy failed"],
)
async def test_a_copy_that_was_not_wholly_made_while_paused_is_a_failure(swarm, file, monkeypatch, disturb, message):
    await swarm.create_db()
    swarm.late = swarm.container("late", state="created")
    on_request(monkeypatch, "C", lambda _: disturb(swarm))
    result = await swarm.run(f"backup --pause db {file}")
    assert (result.ok, message in result.text) == (False, True), result.text
    assert (file.exists(), paused(swarm), swarm.records()) == (False, [], [])


async def test_a_copy_that_vanishes_during_the_transfer_is_a_failure(swarm, file):
    await swarm.create_db()
    swarm.when("reading", lambda: monkey.setattr(CopierProgram, "answer", lambda *_: fail(None)))
    with pytest.MonkeyPatch.context() as monkey:
        assert "Cannot keep the copy" in (await swarm.run(f"backup --pause db {file}")).text
    assert not file.exists()


async def test_only_what_the_plan_names_is_paused(swarm, file):
    await swarm.create_db()
    prepared = await swarm.plan(f"backup --pause db {file}")
    swarm.container("late")
    assert "late has begun to use the data" in (await swarm.run(prepared)).text


async def test_a_container_that_the_user_has_paused_stays_so(swarm, file):
    await swarm.create_db()
    swarm.container("tool")
    set_paused(swarm, "db", on=True)
    await swarm.do(f"backup --pause db {file}")
    assert paused(swarm) == ["db"]


async def test_the_plan_names_the_anonymous_volumes_that_it_leaves_out(swarm, file):
    await swarm.create_db()
    _, container = swarm.world.container_of(swarm.tasks()[0])
    container["Mounts"].append({"Type": "volume", "Name": "f" * 64, "Source": "", "Destination": "/wal", "RW": True})
    assert "/wal of db (anonymous volume)" in " ".join((await swarm.plan(f"backup --pause db {file}")).plan.cautions)


async def test_the_pause_waits_for_a_health_check_to_end(swarm, file, monkeypatch):
    await swarm.create_db()
    _, container = swarm.world.container_of(swarm.tasks()[0])
    container["State"]["Health"] = {"Status": "healthy", "FailingStreak": 0, "Log": []}
    swarm.world.hosts[HOME].engine = "20.10.24"
    answers = [True, True, False]
    monkeypatch.setattr(health_gaps, "is_check_due", lambda *_: answers.pop(0))
    on_request(monkeypatch, "p", lambda _: swarm.stepped(f"{len(answers)} left"))
    await swarm.do(f"backup --pause db {file}")
    assert "0 left" in swarm.steps


async def test_a_repeated_pause_waits_for_a_health_check_again(swarm, file, monkeypatch):
    await swarm.create_db()
    _, container = swarm.world.container_of(swarm.tasks()[0])
    container["State"]["Health"] = {"Status": "healthy", "FailingStreak": 0, "Log": []}
    swarm.world.hosts[HOME].engine = "20.10.24"
    answers, left_at_pause = [False, True, True, False], []
    monkeypatch.setattr(health_gaps, "is_check_due", lambda *_: answers.pop(0))

    def refuse_once(_):
        left_at_pause.append(len(answers))
        if len(left_at_pause) == 1:
            raise ValueError("unable to freeze")

    on_request(monkeypatch, "p", refuse_once)
    await swarm.do(f"backup --pause db {file}")
    assert left_at_pause == [3, 0]


@pytest.mark.parametrize("is_paused", [False, True])
def test_no_check_is_due_in_a_paused_container(is_paused):
    details = {"State": {"StartedAt": "1970-01-01T00:00:01Z", "Paused": is_paused, "Health": {"Log": []}}}
    assert health_gaps.is_check_due(details, 1000) is not is_paused


@pytest.mark.parametrize(
    ("interval", "since", "is_due"), [(10, 6.9, False), (10, 7.1, True), (1, 0.4, False), (0, 31, True)]
)
def test_a_check_is_due_shortly_before_its_interval_ends(interval, since, is_due):
    state = {"StartedAt": "1970-01-01T00:00:01Z", "Health": {"Log": [{"End": "1970-01-01T00:01:40Z"}]}}
    details = {"State": state, "Config": {"Healthcheck": {"Interval": interval * 10**9}}}
    assert health_gaps.is_check_due(details, 100 + since) is is_due


async def test_a_cancellation_unpauses(swarm, file, monkeypatch):
    await swarm.create_db()
    on_request(monkeypatch, "F", lambda _: cancel())
    assert "Nothing stays paused" in (await swarm.run(f"backup --pause db {file}")).text
    assert (file.exists(), paused(swarm)) == (False, [])


async def test_recover_unpauses_if_the_helper_was_killed_too(swarm, file, monkeypatch):
    await swarm.create_db()
    monkeypatch.setattr(CopierProgram, "end", lambda _: None)
    await swarm.kill(f"backup --pause db {file}", "copying the data")
    assert paused(swarm) == ["db"]
    assert (await swarm.recover(undo=True)).ok
    assert paused(swarm) == []


async def test_a_backup_removes_the_copy_that_a_restart_has_left(swarm, file):
    await swarm.create_db()
    swarm.write(OLD, name="left", labels={HELPER: "copier"})
    swarm.write(OLD, name="other", labels={HELPER: "1"})
    await swarm.do(f"backup --pause db {file}")
    assert sorted(swarm.world.hosts[HOME].volumes) == ["other", "tables"]


async def test_a_node_that_cannot_pause_is_refused_in_the_plan(swarm, file, monkeypatch):
    await swarm.create_db()
    on_request(monkeypatch, "start", fail)
    assert "Cannot start the helper container" in await swarm.refusal(f"backup --pause db {file}")
    assert "exclude each other" in await swarm.refusal(f"backup --pause --live db {file}")
    await swarm.do(f"backup db {file}")


async def test_stopped_services_run_again_before_the_transfer(swarm, file):
    await swarm.create_db()
    seen = []
    swarm.when("reading", lambda: (seen.append(swarm.nodes()), swarm.write(NEW)))
    await swarm.do(f"backup db {file}")
    assert (seen, saved(file)) == ([[HOME]], OLD)


async def test_stopped_services_wait_for_the_transfer_if_the_copy_fails(swarm, file, monkeypatch):
    await swarm.create_db()
    on_request(monkeypatch, "C", fail)
    seen = []
    swarm.when("reading", lambda: seen.append(swarm.replicas()))
    result = await swarm.do(f"backup db {file}")
    assert (seen, saved(file)) == ([0], OLD)
    assert "stayed stopped for the whole transfer" in " ".join(result.outcome.warnings)


async def test_a_failed_transfer_does_not_start_what_the_user_has_stopped_since(swarm, file):
    swarm.write(OLD)
    tool = swarm.container("tool")
    swarm.when("reading", lambda: (container_ops.die(swarm.world, swarm.world.hosts[HOME], tool, 0), cancel()))
    assert not (await swarm.run(f"backup tables {file}")).ok
    assert not tool["State"]["Running"]


@pytest.mark.parametrize("mode", ["NetworkMode", "PidMode"])
async def test_a_container_that_shares_a_stopped_ones_namespace_restarts_after_it(swarm, file, mode):
    swarm.write(OLD)
    vpn = swarm.container("vpn")
    swarm.container("app", "other")["HostConfig"][mode] = f"container:{vpn['Id']}"
    swarm.container("bystander", "other")
    prepared = await swarm.plan(f"backup tables {file}")
    facts = dict(prepared.plan.facts)
    assert "the volumes other and tables against a prune" in facts["guards"]
    assert "would remove vpn and app" in facts["unguarded"]
    await swarm.do(prepared)
    assert {"stopping vpn and app", "starting vpn and app"} <= set(swarm.steps)


def test_a_copy_leaves_room_for_the_services():
    data = [Measurement(exists=True, bytes=10 << 30, entries=100)]
    assert not CopySpace(0, 11 << 30, None, (False,)).fits(data)
    assert CopySpace(0, 12 << 30, None, (False,)).fits(data)
    assert not CopySpace(0, 12 << 30, 100, (False,)).fits(data)
    assert CopySpace(0, 2 << 30, None, (True,)).fits(data)
    assert CopySpace(0, 2 << 30, None, (True,)).seconds(data) < 2


@pytest.mark.parametrize("method", ["--pause", "--live", ""])
@pytest.mark.parametrize("flag", ["--label", "--container-label"])
async def test_a_failing_command_fails_the_backup_before_anything_stops(swarm, file, method, flag):
    await swarm.create_db(f"--env DB_PASSWORD=hunter2-x9 {flag} '{LABEL}=cat /hunter2-x9'")
    prepared = await swarm.plan(f"backup {method} db {file}")
    assert ("first runs", "in db: cat /***") in prepared.plan.facts
    result = await swarm.run(prepared)
    assert "exited with 1: cat:" in result.text
    assert "hunter2" not in result.text
    assert (file.exists(), [step for step in swarm.steps if step.startswith(("pausing", "stopping"))]) == (False, [])


async def test_what_a_command_writes_is_in_the_backup(swarm, file, monkeypatch):
    async def execute(*_):
        swarm.write(NEW)
        return 0, ""

    await swarm.create_db(f"--label {LABEL}=save")
    monkeypatch.setattr(label_commands, "run_in", execute)
    await swarm.do(f"backup --pause db {file}")
    assert saved(file) == NEW
    assert (await swarm.plan(f"restore {file}")).compiled.request.manifest.parts[0].size == len(NEW["table"])


async def test_a_command_that_the_plan_did_not_show_is_not_run(swarm, file):
    await swarm.create_db(f"--label {LABEL}=true")
    prepared = await swarm.plan(f"backup --pause db {file}")
    await swarm.do(f"docker service update --label-add {LABEL}=false db")
    await swarm.plan(f"backup --pause db {file}")  # which waits for the snapshot
    assert "has changed, since this was planned" in (await swarm.run(prepared)).text


async def test_the_plan_warns_of_a_command_that_cannot_run(swarm, file):
    await swarm.create_db(f"--label {LABEL}=true")
    swarm.scale("db", 0)
    assert "is not run for db" in " ".join((await swarm.plan(f"backup --pause db {file}")).plan.all_warnings)


def test_a_json_array_needs_no_shell():
    assert arguments('["redis-cli", "save"]') == ("redis-cli", "save")
    assert arguments("[ -e x ] && save") == ("sh", "-c", "[ -e x ] && save")


async def test_a_volume_is_backed_up_without_an_unrelated_node(swarm, file, monkeypatch):
    swarm.write(OLD)
    swarm.container("tool")
    cut_off(swarm, monkeypatch, OTHER)
    prepared = await swarm.plan(f"backup --pause tables {file}")
    assert f"{OTHER} could not be asked" in " ".join(prepared.plan.all_warnings)
    await swarm.do(prepared)


async def test_a_stopped_service_needs_every_node_on_which_it_may_have_run(swarm, file, monkeypatch):
    await swarm.create_db()
    swarm.scale("db", 0)
    cut_off(swarm, monkeypatch, OTHER)
    with pytest.raises(Unreachable, match=f"{OTHER} refuses SSH"):
        await swarm.plan(f"backup db {file}")
    await swarm.do(f"backup --from {HOME} db {file}")


def test_a_backup_without_its_draft_has_only_a_title():
    assert backup_plan.plan(parse_line("dnet-tui backup db a.tar"), EMPTY, None) == PlanSummary("Back up db", ())


async def test_a_paused_backup_plans_no_stop(swarm, file):
    await swarm.create_db()
    prepared = await swarm.plan(f"backup --pause db {file}")
    assert "Stops" not in " ".join(prepared.plan.lines)


def test_a_lack_of_inodes_is_named():
    data = [Measurement(exists=True, bytes=1, entries=100)]
    assert "too few free inodes" in copying._lack_of_room(HOME, CopySpace(0, 12 << 30, 50, (False,)), data)


async def test_a_node_that_only_pauses_gets_no_copy(swarm, file):
    for node in (HOME, OTHER):
        swarm.write(OLD, node, "files", options=NFS)
    await swarm.create("web", f"--mode global {SHARED}")
    state = (await swarm.plan(f"backup --pause web {file}")).compiled.procedure
    assert (len(state.writers), len(state.copies)) == (2, 1)


async def test_a_container_without_a_health_check_is_paused_at_once(swarm):
    container = swarm.container("plain")
    container["State"]["StartedAt"] = "2020-01-01T00:00:00Z"
    engine = await swarm.cluster.engine_at(swarm.world.find("node", HOME)["ID"])
    assert [await health_gaps._is_due(engine, id) for id in (container["Id"], "gone")] == [False, False]


async def test_a_backup_is_completed_although_its_service_cannot_be_started(swarm, file, monkeypatch):
    async def start_in_order(*_):
        raise BackendError("db was not started.")

    await swarm.create_db()
    monkeypatch.setattr(saving, "start_in_order", start_in_order)
    result = await swarm.run(f"backup db {file}")
    assert (result.ok, saved(file)) == (False, OLD)
    assert "db was not started." in result.text


async def test_a_node_that_cannot_confirm_the_end_of_a_pause_is_named(swarm, file, monkeypatch):
    await swarm.create_db()
    on_request(monkeypatch, "C", lambda program: (cut_off(swarm, monkeypatch, HOME), fail(program)))
    assert "home was not reached, and unpauses by itself" in (await swarm.run(f"backup --pause db {file}")).text


async def test_a_label_that_the_plan_did_not_show_is_ignored(swarm, file):
    await swarm.create_db()
    prepared = await swarm.plan(f"backup --pause db {file}")
    swarm.container("late", writes=False, labels={LABEL: "false"})
    await swarm.do(prepared)
    assert not [step for step in swarm.steps if step.startswith("running the command")]


def test_an_unread_node_with_the_current_copy_cannot_be_left_out():
    copies = (SimpleNamespace(node_id="unread"),)
    data = SimpleNamespace(copies=copies, state_of=lambda _: "current")
    assert not selection._can_do_without({"unread"}, data, (), EMPTY)


async def test_a_surplus_file_that_has_gone_raises_no_objection(file):
    new = keeping.NewBackup(str(file), Manifest(kind="volume", name="tables"), {}, 0)
    assert await keeping._objections(f"{file}.gone", new, EMPTY) == []
