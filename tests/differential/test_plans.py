"""On a real swarm: nothing happens that a plan did not predict, and all that it predicted happens."""

from __future__ import annotations

import asyncio
import json
import os

import pytest

from backends.change.line import parse_line
from backends.change.plan import ConfirmationLevel
from backends.change.predict.summary import lost_volumes, warnings
from backends.change.request import OWN_PROGRAM
from backends.change.run.batch import prepare_all
from backends.change.run.changer import Changer
from backends.change.run.journal import Journal
from backends.change.verbs import NOUNS, verbs_of
from tests.differential import inventory
from tests.differential.commands import (
    DATA_WEIGHTS,
    DATABASE,
    MAINTENANCE_WEIGHTS,
    QUICK,
    QUICK_ROLLOUT,
    TOO_MUCH,
    Commands,
)
from tests.differential.markers import uses
from tests.differential.projects import LabProject
from tests.differential.trial import own_lab
from tests.lab.engine_api import wait_for
from tests.lab.fixtures import require_lab
from tests.lab.images import BOX
from tests.lab.registry import ADDRESS, registry

pytestmark = [pytest.mark.lab, pytest.mark.batch(1)]

_WAITING = {
    "Name": "waiting",
    "TaskTemplate": {
        "ContainerSpec": {"Image": DATABASE, "Command": ["false"]},
        "RestartPolicy": {"Delay": 600 * 10**9},
    },
}


@pytest.fixture
async def trial():
    require_lab()
    async with own_lab(f"plans-{os.getpid()}", os.getpid()) as trial:
        yield trial
    assert not trial.findings, "\n".join(trial.findings)


@pytest.mark.parametrize(("count", "verbs"), [(15, 5), pytest.param(60, 15, marks=pytest.mark.slow)])
async def test_random_commands(trial, tmp_path, count, verbs):
    # WHEN seeded commands are planned and sent, THEN the fixture finds no difference
    commands = Commands(trial.lab, 1, tmp_path)
    while trial.sent.total() < count:
        await trial.run(*commands.next(trial.state))
    assert len(trial.sent) >= verbs


@pytest.mark.slow
async def test_random_commands_on_data(trial, tmp_path):
    # WHEN services with volumes are changed, pinned and moved THEN each has its data, unless the plan said otherwise
    commands = Commands(trial.lab, 1, tmp_path, DATA_WEIGHTS)
    while trial.sent.total() < 60:
        await trial.run(*commands.next(trial.state))
    assert trial.markers.checked > trial.markers.missed > 0


@pytest.mark.slow
async def test_stack_commands_on_data(trial, tmp_path):
    async def warns(line, text):
        assert text in " ".join((await trial.run("", line)).all_warnings), line

    # GIVEN a stack with an unpinned volume
    project = LabProject(tmp_path, "st", store={"image": BOX, "volumes": ["kept:/data"]})
    await warns(project.deploy(), "Nothing keeps st_store")
    # WHEN any command starts its task again THEN the plan says that it may miss its data
    project.services["store"]["environment"] = {"A": "1"}
    for line in (project.deploy(), "dnet-tui rollback -d st", "dnet-tui restart -d st"):
        await warns(line, "without the data in st_kept")
    await trial.run("", "dnet-tui stop st")
    await warns("dnet-tui start -d st", "without the data in st_kept")


@pytest.mark.slow
async def test_random_maintenance(trial, tmp_path):
    # WHEN nodes with random services are drained, activated and maintained THEN the fixture finds no difference
    commands = Commands(trial.lab, int(os.environ.get("DNET_SEED", "1")), tmp_path, MAINTENANCE_WEIGHTS)
    while trial.sent.total() < 30:
        await trial.run(*commands.next(trial.state))
    assert {f"dnet-tui {verb}" for verb in ("drain", "activate", "maintain")} <= {*trial.sent}, trial.refused


async def test_every_verb(trial, tmp_path):
    await _anonymous_volumes(trial)
    await _inherited_volumes(trial)
    await _moves(trial, tmp_path)
    await _data_stays_behind(trial)
    await _data_is_carried(trial, tmp_path)
    await _marked_nodes(trial)
    await _maintenance(trial)
    await _updated_network(trial)
    await _no_capacity(trial)
    await _overcommitted(trial, tmp_path)
    await _in_use(trial, tmp_path)
    await _whole_stack(trial, tmp_path)
    await _revisions(trial, tmp_path)
    await _objects(trial, tmp_path)
    await _pulls(trial)
    await _copied_image(trial)
    await _membership(trial)
    declared = {verb.name for noun in (*NOUNS, OWN_PROGRAM) for verb in verbs_of(noun).values()}
    assert declared - set(trial.sent) == set(), trial.refused


def _awaits_restart(task):
    # Every task passes through "ready" as it starts. Only one that waits for its restart delay is meant to stay there.
    return task["Status"]["State"] == task["DesiredState"] == "ready"


async def _anonymous_volumes(trial):
    # GIVEN containers and tasks with anonymous volumes, from a mount or from the image
    await trial.run("worker1", f"create --name a1 -v /scratch -v named:/named {BOX}")
    await trial.run("worker2", f"run -d --rm --name a2 {DATABASE}")
    await trial.run("", f"service create {QUICK} {QUICK_ROLLOUT} --name db --replicas 3 {DATABASE}")
    # WHEN they are removed THEN the plan names each volume, requires confirmation, and its undo promises no data
    for node, line, count in (
        ("worker1", "rm -v a1", 1),
        ("worker2", "stop -t 0 a2", 1),
        ("", "service update -d --force db", 3),
        ("", "service rollback -d db", 3),
        ("", "service scale -d db=2", 1),
    ):
        plan = await trial.run(node, line)
        volumes = [volume for volume in lost_volumes(plan.effects) if volume.certain]
        assert [len(volume.name) for volume in volumes] == [64] * count, line
        assert plan.verdict is ConfirmationLevel.CONFIRM, line
        assert plan.undo.request is None or "is not restored" in plan.undo.note, line
    assert (await trial.run("", "service rm db")).verdict is ConfirmationLevel.CONFIRM
    # GIVEN a task that waits for its restart delay, with a container that it does not report
    trial.lab.manager.api("POST", "/services/create", _WAITING)
    wait_for(lambda: any(map(_awaits_restart, trial.lab.manager.api("GET", "/tasks"))), "ready", 60)
    trial.state = inventory.take(trial.lab)
    # WHEN its service is removed THEN the plan names its volume, and that of the task before it
    assert len(lost_volumes((await trial.run("", "service rm waiting")).effects)) == 2


async def _inherited_volumes(trial):
    async def lost(node, line):
        return [volume.certain for volume in lost_volumes((await trial.run(node, line)).effects)]

    def volume_of(name):
        return next(next(iter(c["Mounts"])) for c in trial.state.containers.values() if c["Name"] == name)

    for node in ("worker1", "worker2"):
        # GIVEN an anonymous volume that one container mounts by its name, and two others inherit
        await trial.run(node, f"create --name origin -v /scratch {BOX}")
        named = f"-v {volume_of('origin')}:/old"
        await trial.run(node, f"create --name named {named} {BOX}")
        await trial.run(node, f"create --name heir --volumes-from named {BOX}")
        await trial.run(node, f"run -d --stop-timeout 0 --name both {named} --volumes-from origin {BOX}")
        # WHEN they are removed THEN only the mount that no one named deletes it
        assert await lost(node, "rm origin") == await lost(node, "rm -v heir") == await lost(node, "rm -v named") == []
        assert await lost(node, "rm -fv both") == [False]
        # WHEN an heir has never started THEN it does not protect the volume
        await trial.run(node, f"create --name origin --mount type=volume,dst=/more {BOX}")
        await trial.run(node, f"create --name heir --volumes-from origin {BOX}")
        volume = volume_of("origin")
        assert await lost(node, "rm -v origin") == [False]
        assert (node, volume) not in trial.state.volumes
        await trial.run(node, "rm heir")


async def _moves(trial, folder):
    # GIVEN a stack with a service on one node
    def deploy(node, replicas):
        placed = {"replicas": replicas, "placement": {"constraints": [f"node.hostname=={node}"]}}
        service = {"image": BOX, "deploy": placed | {"update_config": {"monitor": "1ms"}}}
        (folder / "stack.yaml").write_text(json.dumps({"services": {"web": service}}))
        return trial.run("", f"stack deploy -d --resolve-image never -c {folder / 'stack.yaml'} mv")

    await deploy("manager1", 1)
    # WHEN its constraint changes THEN the move counts as stopping, and no replica as a loss
    moved = await deploy("worker1", 1)
    assert (moved.verdict, moved.services[0].tasks) == (ConfirmationLevel.ASK, "1 task moves")
    assert (await trial.run("", "node update --availability drain worker1")).verdict is ConfirmationLevel.CONFIRM
    await trial.run("", "node update --availability active worker1")
    stopped = await deploy("worker1", 0)
    assert stopped.verdict is ConfirmationLevel.CONFIRM
    assert "No tasks of mv_web remain" in stopped.message
    await trial.run("", "stack rm mv")


async def _data_stays_behind(trial):
    async def loses(line, text):
        plan = await trial.run("", line)
        assert text in " ".join(plan.all_warnings), line
        assert plan.verdict is ConfirmationLevel.CONFIRM, line

    # GIVEN a service with a volume that is pending since its only node was drained
    create = f"service create {QUICK} {QUICK_ROLLOUT} --name db --constraint node.labels.db==1"
    await trial.run("", "node update --label-add db=1 worker1")
    await trial.run("", f"{create} --mount src=tables,dst=/db {BOX}")
    await trial.run("", "node update --availability drain worker1")
    # WHEN a label starts it elsewhere, or it restarts on a paused node, THEN its data stays behind
    await loses("node update --label-add db=1 worker2", "The data in tables stays on worker1")
    await trial.run("", "node update --availability active worker1")
    await trial.run("", "node update --availability pause worker2")
    await loses("service update -d --force db", "The data in tables stays on worker2")
    await trial.run("", "service rm db")
    # WHEN a global service changes its only node, or loses it, THEN that counts as a loss too
    await trial.run("", "node update --availability active --label-add db=2 worker2")
    await trial.run("", f"{create} --mode global --mount src=certs,dst=/db {BOX}")
    constraints = "--constraint-rm node.labels.db==1 --constraint-add node.labels.db==2"
    await loses(f"service update -d {constraints} db", "The data in certs stays on worker1")
    await loses("node update --label-rm db worker2", "The service db stops")
    await trial.run("", "service rm db")


async def _data_is_carried(trial, folder):
    async def keeps_data(line, node, **options):
        await trial.run("", line, **options)
        (use,) = (use for use in uses(trial.state) if use.service == "ledger")
        assert (use.node, trial.markers.has_data(use)) == (node, True), (line, trial.refused)

    # GIVEN a service with a volume, free to run on either worker
    options = "--name ledger --constraint node.role==worker --mount src=entries,dst=/db"
    await trial.run("", f"service create {QUICK} {QUICK_ROLLOUT} {options} {BOX}")
    (source,) = (use.node for use in uses(trial.state) if use.service == "ledger")
    (destination,) = {"worker1", "worker2"} - {source}
    # WHEN it is pinned, moved, rolled back or backed up THEN it has what it last wrote
    await keeps_data("service update -d --force --pin-data ledger", source)
    await keeps_data(f"dnet-tui move ledger {destination}", destination)
    await keeps_data("service rollback -d ledger", destination)
    await keeps_data(f"dnet-tui backup ledger {folder / 'ledger.tar'}", destination)
    # WHEN it is restored after another write THEN it has what the backup held
    await keeps_data(f"dnet-tui restore {folder / 'ledger.tar'}", destination, restores=dict(trial.markers.expected))
    # WHEN it is sent back to the source THEN the plan names the older copy, as a loss
    back = f"--constraint-rm node.hostname=={destination} --constraint-add node.hostname=={source}"
    plan = await trial.run("", f"service update -d {back} ledger")
    assert f"ledger starts on an older copy on {source}" in " ".join(plan.all_warnings)
    assert plan.verdict is ConfirmationLevel.CONFIRM
    await trial.run("", "service rm ledger")


async def _marked_nodes(trial):
    # GIVEN a task on each worker, and room for one more on the manager
    await trial.run("", "node update --availability pause manager1")
    await trial.run("", f"service create {QUICK} --name pair --replicas 2 --replicas-max-per-node 1 {BOX}")
    await trial.run("", "node update --availability active manager1")
    # WHEN both workers are to be drained together THEN the plan warns, although neither part does
    drains = [parse_line(f"docker node update --availability drain worker{number}") for number in (1, 2)]
    batch = await prepare_all(Changer(trial.cluster, Journal(None), "lab"), drains, expected=())
    assert [part.plan.verdict for _, part in batch.parts] == [ConfirmationLevel.ASK] * 2
    assert batch.whole.plan.verdict is ConfirmationLevel.CONFIRM
    assert "there is capacity for 1 of 2 tasks" in batch.whole.plan.losses[0]
    await trial.run("", "service rm pair")


async def _maintenance(trial):
    async def run(line):
        plan = await trial.run("", f"dnet-tui {line}")
        assert not trial.refused or line not in trial.refused[-1], trial.refused
        return {row.name: row.after for row in plan.rows}

    # GIVEN a service with a volume and two without, all on one node
    for node in ("manager1", "worker2"):
        await trial.run("", f"node update --availability pause {node}")
    for options in ("--name solo", "--name quad --replicas 4", "--name books --mount src=books,dst=/db"):
        await trial.run("", f"service create {QUICK} {QUICK_ROLLOUT} {options} {BOX}")
    await trial.run("", "node update --availability active worker2")
    specs = {id: service["Spec"] for id, service in trial.state.services.items()}
    # WHEN it is drained, activated and maintained, and the replicas are evened out
    rows = {"books": "waits for node", "quad": "2 extra replicas", "solo": "extra replica"}
    assert await run("drain --local-data wait worker1") == rows
    await run("activate worker1")
    assert await run("rebalance") == {"quad": "2/2"}
    await run("maintain --local-data wait --run true worker1")
    # THEN the plans were right, and the specs are as before
    assert {id: service["Spec"] for id, service in trial.state.services.items()} == specs
    await trial.run("", "service rm solo quad books")
    await trial.run("", "node update --availability active manager1")


async def _updated_network(trial):
    # GIVEN an overlay under a service with a volume, and one with two replicas
    await trial.run("", "network create -d overlay wide")
    for options in ("--name pair --replicas 2", "--name ledger --mount src=ledger,dst=/db"):
        await trial.run("", f"service create {QUICK} {QUICK_ROLLOUT} --network wide {options} {BOX}")
    # WHEN its MTU changes THEN the plan was right
    plan = await trial.run("", "dnet-tui update-network --mtu 1400 wide")
    assert {row.name: row.after for row in plan.rows} == {"ledger": "2 restarts", "pair": "4 rolling updates"}
    await trial.run("", "service rm pair ledger")
    await trial.run("", "network rm wide")


async def _no_capacity(trial):
    # GIVEN a service on one node with a host port and a volume
    options = "--constraint node.hostname==worker1 -p mode=host,published=8099,target=80 --mount src=rows,dst=/db"
    await trial.run("", f"service create {QUICK} {QUICK_ROLLOUT} --name pinned {options} {BOX}")
    # WHEN it leaves its volume, or no node fits its next task, THEN the plan says so
    for options, verdict, text in (
        ("--mount-add src=rosw,dst=/db", ConfirmationLevel.CONFIRM, "pinned no longer mounts rows"),
        ("--force --update-order start-first", ConfirmationLevel.ASK, "port 8099 taken by pinned"),
        (f"{TOO_MUCH} --update-order stop-first", ConfirmationLevel.CONFIRM, "No node can run"),
    ):
        plan = await trial.run("", f"service update -d {options} pinned")
        assert plan.verdict is verdict, options
        assert text in " ".join(warnings(plan.effects)), options
    # WHEN only a pending task is left THEN the plan promises no restart
    plan = await trial.run("", "service update -d --reserve-memory 0 --update-order start-first pinned")
    assert plan.main[0] == "Replaces 1 pending task of pinned."
    commands = Commands(trial.lab, 0, None)
    commands.state = trial.state
    options = "--publish-rm mode=host,target=80 --update-order stop-first --replicas 2"
    await trial.run("", f"service update -d {options} pinned")
    # WHEN an update brings its own order THEN the plan names that one
    plan = await trial.run("", "service update -d --force --update-order start-first pinned")
    assert "starting the new one first" in plan.main[0]
    # WHEN the old tasks make no room for those with a reservation THEN the update may wait
    plan = await trial.run("", f"service update -d {commands.half()} --update-order start-first pinned")
    assert "there is capacity for 1 of 2 tasks" in " ".join(warnings(plan.effects))
    await trial.run("", "service rm pinned")
    # WHEN a node that missed an update of a global service is activated THEN the plan names the lost volume
    await trial.run("", f"service create {QUICK} {QUICK_ROLLOUT} --name agent --mode global {DATABASE}")
    await trial.run("", "node update --availability pause worker1")
    await trial.run("", "service update -d --env-add A=1 agent")
    plan = await trial.run("", "node update --availability active worker1")
    assert [volume.node for volume in lost_volumes(plan.effects)] == ["worker1"]
    await trial.run("", "service rm agent")


async def _overcommitted(trial, folder):
    # GIVEN a running task and an overlay network
    commands = Commands(trial.lab, 0, folder)
    commands.state, pinned = trial.state, f"{QUICK} --constraint node.hostname==worker1"
    await trial.run("", "network create -d overlay --attachable mesh")
    await trial.run("", f"service create {pinned} --name db {commands.half()} {DATABASE}")
    # WHEN a global task does not fit beside it THEN each change that writes the node warns, and asks
    for node, line in (
        ("", f"service create {pinned} --name big --mode global {commands.half()} {BOX}"),
        ("worker1", f"run -d --stop-timeout 0 --name attached --network mesh {BOX}"),
    ):
        plan = await trial.run(node, line)
        assert "may repeatedly stop and replace tasks of db" in " ".join(warnings(plan.effects)), line
        assert plan.verdict in (ConfirmationLevel.ASK, ConfirmationLevel.CONFIRM), line
    await trial.run("", "node update --label-add crowded=1 worker1")
    await trial.run("", "service rm big db")
    await trial.run("worker1", "rm -f attached")
    await trial.run("", "network rm mesh")


async def _in_use(trial, folder):
    # GIVEN a stack whose network has a container on a worker and another service
    file = {"services": {"web": {"image": BOX}}, "networks": {"default": {"attachable": True}}}
    (folder / "stack.yaml").write_text(json.dumps(file))
    await trial.run("", f"stack deploy -d --resolve-image never -c {folder / 'stack.yaml'} edge")
    await trial.run("", f"service create {QUICK} --name guest --replicas 0 --network edge_default {BOX}")
    await trial.run("worker2", f"run -d --name debug --network edge_default {BOX}")
    async with asyncio.timeout(90):  # until the worker's containers are listed again, a plan has only the ID
        while not any(one.name == "debug" for one in trial.cluster.snapshot.containers.values()):
            await asyncio.sleep(0.05)
    # WHEN the stack is removed THEN the plan names both, and the next try removes the rest
    plan = await trial.run("", "stack rm edge")
    assert "used by container debug on worker2 and service guest" in " ".join(warnings(plan.effects))
    await trial.run("", "service rm guest")
    await trial.run("worker2", "rm -f debug")
    await trial.run("", "stack rm edge")
    assert "edge_default" not in trial.state.networks.values()


def _names(plan, action, kind):
    return sorted(each.name or each.owner for each in plan.effects if (each.action, each.kind) == (action, kind))


async def _whole_stack(trial, folder):
    # GIVEN a project in which a job waits for a healthy database, and the other services wait for the job
    project = LabProject(
        folder,
        "shop",
        db={"image": DATABASE, "secrets": ["key"], "healthcheck": {"test": ["CMD", "true"], "interval": "500ms"}},
        migrate={"image": BOX, "command": ["true"], "deploy": {"mode": "replicated-job"}},
        web={"image": BOX, "configs": ["page"]},
        agent={"image": BOX, "deploy": {"mode": "global", "placement": {"constraints": ["node.role==worker"]}}},
    )
    await trial.run("", project.deploy())
    # WHEN it is stopped and started THEN that includes the global service, but not the job
    stopped = await trial.run("", "dnet-tui stop -d shop")
    assert _names(stopped, "stop", "service") == ["shop_agent", "shop_db", "shop_web"]
    started = await trial.run("", "dnet-tui start -d shop")
    assert _names(started, "start", "task") == ["shop_agent", "shop_agent", "shop_db", "shop_web"]
    assert len(_names(await trial.run("", "dnet-tui restart -d shop"), "replace", "task")) == 4
    # WHEN the job fails THEN the pruning before it has happened, and the update after it has not
    project.contents["page"], project.services["migrate"]["command"] = "second", ["false"]
    del project.services["agent"]
    await trial.run("", project.deploy("--prune"))
    assert trial.halted == 1
    # WHEN the pruned service comes back in another mode THEN a rollback must remove it and create it again
    project.services["migrate"]["command"], project.services["agent"] = ["true"], {"image": BOX}
    assert _names(await trial.run("", project.deploy()), "replace", "task") == ["shop_web.1"]
    back = await trial.run("", "dnet-tui rollback -d shop 1")
    assert _names(back, "remove", "service") == _names(back, "create", "service") == ["shop_agent"]
    assert back.verdict is ConfirmationLevel.CONFIRM
    assert (await trial.run("", "dnet-tui rollback -d shop 1")).effects == ()
    await trial.run("", "stack rm shop")


async def _revisions(trial, folder):
    # GIVEN a stack whose config and secret have had a second version since revision 2
    app = {"image": f"{ADDRESS}/app:1", "configs": ["page"], "secrets": ["key"], "deploy": {"replicas": 0}}
    project = LabProject(folder, "old", app=app)
    await trial.run("", project.deploy())
    project.contents = dict.fromkeys(project.contents, "second")
    await trial.run("", project.deploy())
    # WHEN its tag moves THEN an update of its images records a revision, and otherwise it does nothing
    with registry(trial.lab.manager) as push:
        for text, revisions in (("first", 1), ("second", 1), ("second", 0)):
            push("1", text)
            assert len(_names(await trial.run("", "dnet-tui update-images -d old"), "create", "config")) == revisions
    # WHEN it is changed by hand THEN a rollback records that state too
    for _ in range(3):
        trial.lab.manager.docker("service", "update", "-d", "--no-resolve-image", "--label-add", "by=hand", "old_app")
        trial.state = inventory.take(trial.lab, trial.state)
        assert len(_names(await trial.run("", "dnet-tui rollback -d old 2"), "create", "config")) == 2
    # WHEN revision 11 is recorded THEN the first one goes, with the versions that only it needed
    app["environment"] = {"A": "1"}
    plan = await trial.run("", project.deploy())
    assert _names(plan, "remove", "config") == ["dnet-tui.old.revision-1", "old_page"]
    assert (_names(plan, "remove", "secret"), plan.verdict) == (["old_key"], ConfirmationLevel.DO)
    await trial.run("", "stack rm old")


async def _objects(trial, folder):
    (folder / "content").write_text("content")
    for noun in ("secret", "config"):
        await trial.run("", f"{noun} create x {folder / 'content'}")
        await trial.run("", f"{noun} rm x")
    for noun in ("network", "volume", "container", "image"):
        plan = await trial.run("worker2", f"{noun} rm -f nope")
        assert list(warnings(plan.effects)) == [f"There is no {noun} nope; --force ignores that."]
        assert noun != "container" or plan.lines == ("Removes nothing.",)
    for line in (
        *(
            f"create --name c1 --stop-timeout 0 {BOX}",
            "start c1",
            "pause c1",
            "unpause c1",
            "restart c1",
            "rename c1 c2",
        ),
        *("update --cpu-shares 256 c2", "network create br", "network connect br c2", "network disconnect br c2"),
        *(
            "kill c2",
            "wait c2",
            "network rm br",
            "network create br",
            "volume create v1",
            "volume rm v1",
            "volume create",
        ),
        *("!commit scratch:1", "tag scratch:1 scratch:2", "rmi scratch:1", "image prune -af --filter label=scratch"),
        *(f"{noun} prune -f" for noun in ("container", "network", "volume", "builder")),
    ):
        await trial.run("worker2", line)


async def _pulls(trial):
    for name in ("worker1", "worker2"):  # both image stores
        with registry(trial.lab.nodes[name]) as push:
            for text in ("first", "second"):
                push("1", text)
                await trial.run(name, f"pull {ADDRESS}/app:1")
            await trial.run(name, f"rmi {ADDRESS}/app:1")


async def _copied_image(trial):
    for _ in ("a new tag", "a tag that moves"):
        await trial.run("manager1", "!commit built:1")
        await trial.run("", "dnet-tui copy-image built:1")


async def _membership(trial):
    manager = trial.lab.manager
    await trial.run("", f"service create {QUICK} --name everywhere --mode global {DATABASE}")
    for line in ("node promote worker2", "node demote worker2", "swarm join-token --rotate worker"):
        await trial.run("", line)
    wait_for(lambda: not trial.lab.nodes["worker2"].api("GET", "/info")["Swarm"]["ControlAvailable"], "demotion", 60)
    await trial.run("worker2", "swarm leave")
    await trial.run("", "node rm --force worker2")
    await trial.run_there("worker2", f"swarm init --advertise-addr {trial.lab.nodes['worker2'].address}")
    await trial.run_there("worker2", "swarm leave --force")
    await trial.run("", "service rm everywhere")
    await trial.run_there(
        "worker2", f"swarm join --token {trial.state.swarm['worker join token']} {manager.address}:2377"
    )
    for line in ("swarm ca", "swarm update --autolock", "swarm unlock-key --rotate"):
        await trial.run("", line)
    await trial.run("", "node update --availability pause worker2")
    key = trial.state.swarm["unlock key"]
    await asyncio.to_thread(manager.restart_engine)
    await trial.settle()
    await trial.run("", "swarm unlock", stdin=key.encode())
