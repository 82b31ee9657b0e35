"""Which versions of secrets, revisions, locks and services a stack command removes."""

from __future__ import annotations

import os
from unittest.mock import Mock

import pytest

from backends.change.deploy.rotation import Rotation
from backends.change.run import locks
from backends.change.stack import history
from backends.change.stack.revisions import KEPT, Revision, RevisionData, StackState
from backends.change.steps import Recorder
from tests.needs import needs_compose
from tests.unit.backends.change.deploy.support import DEPLOY
from tests.unit.backends.change.scripted import Scripted

STACK = "com.docker.stack.namespace"


def revision(number=1, status="deployed", problem="", **data):
    return Revision(str(number), f"revision-{number}", number, status, 0.0, RevisionData(**data), problem)


@pytest.mark.parametrize("noun", ["Secret", "Config"])
async def test_an_old_version_is_removed_only_if_nothing_can_need_it(noun):
    # GIVEN two versions, an object of the stack that was never rotated, and a version of another stack
    labels = {
        "s_pw": {STACK: "s"},
        "s_pw_v2": {STACK: "s", "dnet-tui.version-of": "s_pw"},
        "s_plain": {STACK: "s"},
        "t_pw_v2": {STACK: "t", "dnet-tui.version-of": "t_pw"},
    }
    engine, listed = Scripted(), [{"ID": name, "Spec": {"Name": name, "Labels": own}} for name, own in labels.items()]
    engine.reads = {f"/{noun.lower()}s": listed, "/": []}
    rotation = Rotation(Recorder(engine), StackState("s", (), {}, ()), keeps_manual=True)
    await rotation.rewrite([])
    spec = {"TaskTemplate": {"ContainerSpec": {f"{noun}s": [{f"{noun}Name": "s_pw_v2"}]}}}

    def removed(*kept, **service):
        return [call.parsed.name for call in rotation.unneeded(kept, [service])]

    # THEN only the stack's own versions are removed
    assert removed(revision()) == ["s_pw", "s_pw_v2"]
    # AND not those that a service, its rollback or a revision needs
    assert removed(Spec=spec) == removed(PreviousSpec=spec) == ["s_pw"]
    assert removed(revision(services={"s_web": spec})) == removed(revision(declared={"key": "s_pw_v2"})) == ["s_pw"]
    # AND none if a revision cannot be read
    assert removed(revision(), revision(2, problem="its data is damaged")) == []


@pytest.mark.parametrize(
    ("oldest", "others", "dropped"),
    [
        ([], "deployed", 1),
        (["deployed"], "unconfirmed", 2),
        (["unconfirmed"], "failed", 2),
        (["deployed", "unconfirmed"], "failed", 3),
    ],
)
def test_expiry_spares_the_last_deployed_and_the_last_usable_revision(oldest, others, dropped):
    revisions = tuple(revision(*pair) for pair in enumerate([*oldest, *[others] * KEPT][:KEPT], 1))
    recorder = Recorder(Scripted())
    recorder.write("POST", "/services/create", {"Name": "s_web"})
    history.plan_revision(recorder, StackState("s", revisions, {}, ()), "deploy", {}, {})
    assert [call.path for call in recorder.housekeeping if call.method == "DELETE"] == [f"/configs/{dropped}"]


@pytest.mark.parametrize(
    ("machine", "error", "removed"),
    [
        pytest.param("here", ProcessLookupError, True, id="ended"),
        pytest.param("here", None, False, id="running"),
        pytest.param("here", PermissionError, False, id="another user's"),
        pytest.param("there", ProcessLookupError, False, id="on another machine"),
    ],
)
async def test_a_lock_is_dead_only_if_its_process_is_known_to_have_ended(machine, error, removed, monkeypatch):
    monkeypatch.setattr("backends.util.processes._process_table", lambda: "here")
    monkeypatch.setattr("backends.util.processes.os", Mock(wraps=os, kill=Mock(side_effect=error)))
    engine, labels = Scripted(), {"dnet-tui.lock": "s", "dnet-tui.lock.process": f"{machine} {os.getpid() + 1} token"}
    engine.reads["/configs"] = [{"ID": "lock", "Spec": {"Labels": labels}}]
    await locks.remove_dead_locks(engine)
    assert engine.sent == ([("DELETE", "/configs/lock", None)] if removed else [])


@pytest.mark.parametrize(("labels", "idle"), [({"dnet-tui.lock": "s"}, 0), ({}, 3600)], ids=["renewed", "not a lock"])
async def test_an_old_config_with_the_locks_name_is_not_always_abandoned(shop, labels, idle):
    engine, name = shop.harness.cluster.engine, "dnet-tui.s.lock"
    created = await engine.call("POST", "/configs/create", body={"Name": name, "Labels": labels})
    shop.world.find("config", name).update(CreatedAt=shop.world.stamp(3600), UpdatedAt=shop.world.stamp(idle))
    ours = locks.StackLock(engine, "s")
    with pytest.raises(locks.LockUnavailable):
        await ours.acquire()
    await ours.release()
    assert shop.world.find("config", name)["ID"] == created["ID"]


async def test_stack_rm_removes_each_named_stack_and_no_other(shop):
    for stack in ("s_a", "s_ab", "s_b"):
        await shop.send(f"docker service create --no-resolve-image --replicas 0 --name {stack}_x -l {STACK}={stack} x")
    await shop.send("docker stack rm s_a s_b")
    assert shop.names("service") == ["s_ab_x"]


@needs_compose
async def test_prune_keeps_the_service_of_an_inactive_profile(shop):
    shop.write({"web": {}, "debug": {}, "old": {}})
    await shop.send()
    shop.write({"web": {}, "debug": {"profiles": ["debug"]}})
    await shop.send(f"{DEPLOY} --prune")
    assert shop.names("service") == ["s_debug", "s_web"]
