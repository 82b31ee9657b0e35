"""Revisions, drift, rollback and the lock of a stack."""

from __future__ import annotations

import asyncio
import base64
import gzip
import json
from dataclasses import replace

import pytest

from backends.change.line import parse_line
from backends.change.run import command, locks
from backends.change.run.executor import Observer
from backends.change.run.interrupted import find_unfinished
from backends.change.run.locks import LockUnavailable, StackLock
from backends.change.run.recovery import prepare_recovery
from backends.change.run.unfinished import abandoned, folder_of
from backends.change.stack import history
from backends.change.stack.revisions import revision_of
from backends.demo.swarm.orchestrator import Orchestrator
from backends.model.own_configs import LOCK_EXPIRY, object_name
from backends.model.task import CANCELLED
from backends.util.errors import ApiError
from tests.contract.test_recover import Interruption
from tests.needs import needs_compose
from tests.unit.backends.change.deploy.support import DEPLOY

pytestmark = needs_compose
BROKEN = {"image": "broken"}


@pytest.fixture(autouse=True)
def broken_image(shop):
    shop.world.failing.append(("broken", 1, "task: non-zero exit (1)"))


def image(shop, service):
    return shop.harness.spec(f"s_{service}")["TaskTemplate"]["ContainerSpec"]["Image"].partition(":")[0]


async def test_rollback_restores_changed_removed_and_added_services(shop):
    shop.write({"web": {}, "old": {"networks": ["back"]}}, networks={"back": {}})
    await shop.send()
    first, old = (await shop.state()).specs, shop.world.find("service", "s_old")["ID"]
    shop.write({"web": {"image": "httpd"}, "new": {}})
    await shop.send(f"{DEPLOY} --prune")
    await shop.harness.until(lambda: all(task.get("ServiceID") != old for task in shop.world.tasks.values()))
    await shop.send("docker network rm s_back")
    plan = await shop.send("dnet-tui rollback s")
    assert (plan.title, plan.command) == ("Roll back s to revision 1", "dnet-tui rollback s 1")
    assert {each.name: each.action for each in plan.services} == {
        "s_new": "removed",
        "s_web": "changed",
        "s_old": "created",
    }
    state = await shop.state()
    assert (state.data.action, state.drift, list(state.specs)) == ("rollback to 1", (), list(first))
    assert image(shop, "web") == "nginx"
    assert not (await shop.plan("dnet-tui rollback s 1")).changes


@pytest.mark.parametrize("line", [DEPLOY, "dnet-tui rollback s"])
async def test_a_stacks_only_update_is_not_merged_after_a_conflict(shop, line):
    for name in ("nginx", "httpd"):
        shop.write({"web": {"image": name}})
        await shop.send()
    shop.write({"web": {"image": "caddy"}})
    prepared = await shop.plan(line)
    await shop.send("docker service update --force s_web")
    outcome = await shop.harness.changer.submit(prepared)
    assert (outcome.state, outcome.retry) == ("conflict", None)
    assert outcome.hint.startswith("Run it again")


async def test_drift_is_reported_kept_as_a_revision_and_undone_first(shop):
    shop.write({"web": {"environment": {"API_TOKEN": "abc"}}})
    await shop.send()
    await shop.send("docker service update --force s_web")
    assert (await shop.state()).drift == ()
    await shop.send("docker service update --replicas 3 --env-add API_TOKEN=hunter2 s_web")
    (drift,) = (await shop.state()).drift
    assert {value.label: value.after for value in drift.values} == {"env API_TOKEN": "***", "replicas": "3"}
    plan = await shop.send("dnet-tui rollback s")
    assert "Overwrites 2 values" in " ".join(plan.losses)
    assert ("undo", "dnet-tui rollback s 2") in plan.facts
    assert [action for *_, action in await shop.history()] == ["deploy", "changed by hand", "rollback to 1"]
    assert shop.harness.spec("s_web")["Mode"] == {"Replicated": {"Replicas": 1}}


async def test_a_failed_dependency_stops_the_deploy_and_rolls_it_back(shop):
    web = {"depends_on": {"db": {"condition": "service_healthy"}}}
    shop.write({"db": {}, "web": web, "old": {}})
    await shop.do()
    shop.write({"db": BROKEN, "web": web | {"image": "httpd"}, "new": {}})
    result = await shop.apply(await shop.plan(f"{DEPLOY} --prune --rollback-on-failure"))
    assert result.status == "failing"
    cause = result.causes["s_db"].sentence
    assert f"The remaining services were not changed: s_web. s_db: {cause}. s rolled back to revision 1" in result.text
    assert await shop.history() == [
        (1, "deployed", "deploy"),
        (2, "failed", "deploy"),
        (3, "deployed", "rollback to 1"),
    ]
    assert (image(shop, "db"), image(shop, "web")) == ("nginx", "nginx")
    assert shop.names("service") == ["s_db", "s_old", "s_web"]
    assert "PreviousSpec" not in shop.world.find("service", "s_web")


@pytest.mark.parametrize(
    ("errors", "ending", "rollbacks"),
    [
        ([CANCELLED], "s rolled back to revision 1", ["failed", "deployed"]),
        ([CANCELLED] * 2, "The rollback failed too", ["failed", "failed"]),
        (["no space left on device"], "The rollback failed too", ["failed"]),
    ],
)
async def test_a_rollback_that_a_cancelled_task_pauses_is_resumed_once(shop, monkeypatch, errors, ending, rollbacks):
    shop.write({"web": {}})
    await shop.do()
    # GIVEN an engine that rejects the first task of each rollback
    errors, start = [*errors], Orchestrator._start

    def busy(self, task):
        if errors and task["ID"] in self.watchers and "nginx" in task["Spec"]["ContainerSpec"]["Image"]:
            return self._fail(task, "rejected", errors.pop())
        return start(self, task)

    monkeypatch.setattr(Orchestrator, "_start", busy)
    # WHEN a deploy fails
    shop.write({"web": BROKEN})
    result = await shop.apply(await shop.plan(f"{DEPLOY} --rollback-on-failure"))
    # THEN only a cancelled task gets a second try
    assert ending in result.text
    assert [status for _, status, _ in (await shop.history())[2:]] == rollbacks
    assert (await shop.state()).drift == ()


async def test_failed_deploys_do_not_push_out_the_revision_that_worked(shop, monkeypatch):
    monkeypatch.setattr(history, "KEPT", 2)
    shop.write({"web": {}})
    await shop.send()
    for number in range(2):
        shop.write({"web": {}, "new": {"image": f"broken:{number}"}})
        result = await shop.apply(await shop.plan())
        assert result.text.endswith("To roll back, run dnet-tui rollback s 1.")
    assert [number for number, *_ in await shop.history()] == [1, 3]
    assert (await shop.state()).default_target().number == 1


async def test_the_state_after_a_failure_is_restored_by_undo_but_is_no_default_target(shop):
    shop.write({"web": {}})
    await shop.send()
    shop.write({"web": {}, "db": {}})
    await shop.send()
    shop.world.find("config", "dnet-tui.s.revision-2")["Spec"]["Labels"]["dnet-tui.revision.status"] = "failed"
    # It has recovered by itself, which a deploy of the same file would confirm.
    assert (await shop.plan()).compiled.stack.number == 3
    shop.write({"web": {"image": "httpd"}, "db": {}})
    change = (await shop.plan()).compiled.stack
    assert (change.undo, change.last_good) == (2, 1)
    await shop.send("docker service update --replicas 2 s_db")
    change = (await shop.send()).compiled.stack
    assert (change.undo, change.last_good) == (3, 1)
    assert (await shop.state()).default_target().number == 1


@pytest.mark.parametrize(
    ("theirs", "name"),
    [("update --image httpd s_web", "s_web"), ("create --name s_x -l com.docker.stack.namespace=s nginx", "s_x")],
)
async def test_a_failed_deploy_is_not_rolled_back_over_a_colleagues_change(shop, monkeypatch, theirs, name):
    shop.write({"web": {}})
    await shop.send()
    shop.write({"web": BROKEN})
    prepared, follow = await shop.plan(f"{DEPLOY} --rollback-on-failure"), command.follow

    async def fixed_meanwhile(*args, **more):
        await shop.send(f"docker service {theirs}")
        return await follow(*args, **more)

    monkeypatch.setattr(command, "follow", fixed_meanwhile)
    assert f"s was not rolled back: someone else has changed {name} since" in (await shop.apply(prepared)).text
    assert image(shop, "web") != "nginx"


async def test_docker_stack_deploy_works_where_configs_cannot_be_created(shop, monkeypatch):
    await shop.send("docker service create --no-resolve-image --name s_web -l com.docker.stack.namespace=s nginx")
    (shop.folder / "s.yml").write_text(json.dumps({"version": "3.8", "services": {"web": {"image": "httpd"}}}))
    call = shop.harness.cluster.engine.call

    async def proxied(method, path, **more):
        if path == "/configs/create":
            raise ApiError("Forbidden.", status=403)
        return await call(method, path, **more)

    monkeypatch.setattr(shop.harness.cluster.engine, "call", proxied)
    await shop.send(f"docker stack deploy --resolve-image never -c {shop.folder}/s.yml s")
    assert (image(shop, "web"), await shop.history()) == ("httpd", [])


async def test_docker_stack_deploy_records_a_revision_and_stack_rm_removes_it(shop):
    (shop.folder / "s.yml").write_text(json.dumps({"version": "3.8", "services": {"web": {"image": "nginx"}}}))
    line = f"docker stack deploy --resolve-image never -c {shop.folder}/s.yml s"
    await shop.send(line)
    assert await shop.history() == [(1, "unconfirmed", "docker stack deploy")]
    assert not (await shop.plan(line)).changes
    await shop.harness.changer.submit(await shop.plan("docker stack rm s"))
    assert shop.names("config", "dnet-tui.s.") == []


async def test_two_deploys_do_not_interleave(shop):
    shop.write({"a": {}, "b": {}})
    await shop.send()
    plans = []
    for name in ("httpd", "redis"):
        shop.write({"a": {"image": name}, "b": {"image": name}})
        plans.append(await shop.plan())
    outcomes = await asyncio.gather(*map(shop.harness.changer.submit, plans))
    assert sorted(len(outcome.done) for outcome in outcomes) == [0, 2]
    assert image(shop, "a") == image(shop, "b")
    # The other plan is outdated, even after the lock is gone.
    late = await shop.harness.changer.submit(plans[[bool(outcome.done) for outcome in outcomes].index(False)])
    assert late.message.endswith("recorded revision 2 of s in the meantime; nothing was sent.")
    assert shop.names("config", "dnet-tui.s.lock") == []


async def test_an_abandoned_lock_expires_and_its_holder_notices(shop, monkeypatch):
    engine = shop.harness.cluster.engine
    theirs, ours = StackLock(engine, "s"), StackLock(engine, "s")
    await theirs.acquire()
    with pytest.raises(LockUnavailable, match="has been changing s for"):
        await ours.acquire()
    monkeypatch.setattr(locks, "_RENEW_INTERVAL", 0.0)
    shop.world.find("config", "dnet-tui.s.lock")["UpdatedAt"] = shop.world.stamp(LOCK_EXPIRY + 1)
    await theirs.confirm()
    with pytest.raises(LockUnavailable):
        await ours.acquire()
    monkeypatch.undo()
    shop.world.find("config", "dnet-tui.s.lock")["UpdatedAt"] = shop.world.stamp(LOCK_EXPIRY + 1)
    await ours.acquire()
    await ours.release()
    monkeypatch.setattr(locks, "_RENEW_INTERVAL", 0.0)
    with pytest.raises(LockUnavailable, match="taken or removed the lock"):
        await theirs.confirm()
    await theirs.release()


def config(content, name="dnet-tui.s.revision-7"):
    labels = {"com.docker.stack.namespace": "s", "dnet-tui.revision": "7", "dnet-tui.revision.status": "deployed"}
    return {"ID": "x", "Spec": {"Name": name, "Labels": labels, "Data": base64.b64encode(content).decode()}}


def test_format_1_is_read():
    stored = b"""{"format": 1, "user": "ann@m1", "action": "deploy", "command": "dnet-tui deploy s", "later": 1,
        "services": {"s_a": {"Name": "s_a"}}, "networks": {"s_n": {"Name": "s_n"}},
        "depends_on": {"s_a": {"s_b": "service_healthy"}}, "declared": {"s_a secret /pw": "s_pw"}}"""
    revision = revision_of(config(gzip.compress(stored)))
    assert (revision.number, revision.is_usable, revision.data.user) == (7, True, "ann@m1")
    assert (revision.data.services, revision.data.declared) == ({"s_a": {"Name": "s_a"}}, {"s_a secret /pw": "s_pw"})
    assert revision_of(config(gzip.compress(stored), "a-copy")) is None


@pytest.mark.parametrize(
    ("content", "problem"),
    [
        (gzip.compress(b'{"format": 2}'), "newer dnet-tui"),
        (b"plain", "damaged"),
        (gzip.compress(b"[]"), "damaged"),
        (gzip.compress(b'{"format": 1, "services": {"a": {"TaskTemplate": {"Networks": [1]}}}}'), "damaged"),
    ],
    ids=["newer", "not compressed", "not an object", "bad spec"],
)
def test_an_unreadable_revision_says_why(content, problem):
    revision = revision_of(config(content))
    assert problem in revision.problem
    assert not revision.is_usable


def test_config_names_fit_and_differ():
    names = {object_name(stack, "revision-123456") for stack in ("a" * 62 + "b", "a" * 63, "a b", "a-b")}
    assert len(names) == 4
    assert max(map(len, names)) <= 65


async def test_an_interrupted_deploy_is_a_failed_revision_and_a_rollback_supersedes_it(shop, monkeypatch):
    shop.write({"a": {}, "b": {}})
    await shop.send()
    shop.write({"a": {"image": "httpd"}, "b": {"image": "httpd"}})
    prepared, folder = await shop.plan(), folder_of(shop.harness.changer.journal)
    await Interruption(shop.harness, monkeypatch, 2, arrives=False).kill(shop.apply(prepared))
    assert ((await shop.history())[-1], len(abandoned(folder)[0])) == ((2, "failed", "deploy"), 1)
    await shop.send("dnet-tui rollback s")
    assert (image(shop, "a"), abandoned(folder)[0]) == ("nginx", [])


async def test_a_failed_deploy_of_a_stopped_stack_is_rolled_back_to_the_stopped_state(shop):
    shop.write({"web": {}})
    await shop.send()
    await shop.send("dnet-tui stop s")
    shop.write({"web": BROKEN})
    assert "s rolled back to revision 1" in (await shop.apply(await shop.plan(f"{DEPLOY} --rollback-on-failure"))).text
    assert (image(shop, "web"), shop.harness.spec("s_web")["Mode"]) == ("nginx", {"Replicated": {"Replicas": 0}})


async def test_a_deploy_that_is_stopped_before_it_converges_has_not_succeeded(shop, monkeypatch):
    shop.write({"web": {}})
    prepared, follow = await shop.plan(), command.follow

    async def stopped_meanwhile(*args, **more):
        await shop.send("dnet-tui stop s")
        return await follow(*args, **more)

    monkeypatch.setattr(command, "follow", stopped_meanwhile)
    assert (await shop.apply(prepared)).message == "Someone stopped s_web before it had converged."
    assert await shop.history() == [(1, "failed", "deploy")]


@pytest.mark.parametrize("first", ["", "stop", "restart"])
async def test_the_state_that_a_killed_deploy_left_is_no_default_target(shop, first):
    shop.write({"web": {}})
    await shop.send()
    await shop.send("docker service update --replicas 2 s_web")
    labels = {"dnet-tui.lock": "s"}
    await shop.harness.cluster.engine.call(
        "POST", "/configs/create", body={"Name": "dnet-tui.s.lock", "Labels": labels}
    )
    shop.world.find("config", "dnet-tui.s.lock")["UpdatedAt"] = shop.world.stamp(LOCK_EXPIRY + 1)
    if first:
        await shop.send(f"dnet-tui {first} s")
    shop.write({"web": {"image": "httpd"}})
    await shop.send()
    assert (await shop.history())[1] == (2, "baseline", "left by an interrupted change")
    assert (await shop.state()).default_target().number == 1


async def test_stacks_json_of_0_8_0_tells_manual_changes_of_a_stack_without_revisions(shop):
    shop.write({"web": {"environment": {"V": "1"}}})
    await shop.send()
    await shop.harness.cluster.engine.call("DELETE", "/configs/dnet-tui.s.revision-1")
    values = {"Mode/Replicated/Replicas": "eab60100", "TaskTemplate/ContainerSpec/Env/V": "78b3cab7"}
    stored = {"line": "docker stack deploy -c /s.yml s", "salt": "5a17", "values": {"s_web": values}}
    (shop.folder / "stacks.json").write_text(json.dumps({f"{shop.world.cluster['ID']}/s": stored}))
    await shop.send("docker service update --replicas 3 s_web")
    shop.write({"web": {"environment": {"V": "2"}}})
    changed = (await shop.plan()).plan.services[0].values
    assert {value.label: value.manually_changed for value in changed} == {"env V": False, "replicas": True}


async def test_finishing_an_automatic_rollback_leaves_stopped_services_stopped(shop, monkeypatch):
    for name in ("nginx", "httpd"):
        shop.write({"a": {"image": name}, "b": {"image": name}})
        await shop.send()
    changer, names = shop.harness.changer, frozenset({"s_a", "s_b"})
    request = replace(parse_line("dnet-tui rollback --detach --skip-checks s 1"), stopped=names)
    prepared = await changer.prepare(request, expected=())
    await Interruption(shop.harness, monkeypatch, 2, arrives=False).kill(shop.apply(prepared))
    [change], _ = await find_unfinished(changer)
    recovery = await prepare_recovery(changer, change.request(undo=False))
    await recovery.execute(Observer.of(lambda _: None, lambda *_: None))
    assert image(shop, "b") == "nginx"
    assert [shop.harness.spec(name)["Mode"]["Replicated"]["Replicas"] for name in names] == [0, 0]
