"""A plain ``docker stack deploy`` while dnet-tui has a service stopped, on the simulated swarm."""

from __future__ import annotations

import asyncio
import copy

import pytest

from backends.change.run.procedure import ProcedureRun
from backends.change.transfer.archive.verifying import verify_file
from backends.change.transfer.backup import saving
from backends.demo.swarm.orchestrator import Orchestrator
from backends.model.spec import replicas
from backends.nodes.volumes.copier import Copier
from backends.nodes.volumes.data import NodeData
from tests.unit.backends.change.transfer import test_move
from tests.unit.backends.change.transfer.test_backup import run
from tests.unit.backends.change.transfer.test_move import DATA, SOURCE, TARGET, after, killed_after

swarm = test_move.swarm


def spec_of(swarm, name="db"):
    return copy.deepcopy(swarm.server.world.find("service", name)["Spec"])


def on(node, spec):
    spec["TaskTemplate"]["Placement"]["Constraints"] = [f"node.hostname=={node}"]
    return spec


async def deploy(swarm, spec):
    service = swarm.server.world.find("service", spec["Name"])
    path = f"/services/{service['ID']}/update?version={service['Version']['Index']}"
    await swarm.changer.engine.call("POST", path, body=spec)


def once(action):
    actions = [action]
    return lambda: actions.pop()() if actions else asyncio.sleep(0)


@pytest.mark.parametrize("command", ["backup db {}/db.tar", f"move db {TARGET}"])
async def test_a_service_that_starts_elsewhere_is_returned_at_once(swarm, tmp_path, command):
    # GIVEN a copy that would never end, and a deploy with a new variable that lets the service leave
    file = on(TARGET, spec_of(swarm))
    file["TaskTemplate"]["ContainerSpec"]["Env"] = ["RELEASE=2"]

    async def interfere(*_, **__):
        await deploy(swarm, file)
        await asyncio.Event().wait()

    async def read(*_, **__):
        yield await interfere()

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(NodeData, "read", read)
        patch.setattr(Copier, "copy", interfere)
        result = await swarm.move(f"dnet-tui {command.format(tmp_path)}")

    # THEN the command fails and says what is where, and the service has its data and the new variable
    assert not result.ok
    assert "another change interfered" in result.message
    assert f"sent it to {TARGET} instead of {SOURCE}" in result.message
    assert f"only in tables on {TARGET}" in result.message
    await swarm.assert_on(SOURCE)
    assert spec_of(swarm)["TaskTemplate"]["ContainerSpec"]["Env"] == ["RELEASE=2"]


async def test_a_deploy_after_the_copy_does_not_cost_the_backup(swarm, tmp_path):
    # GIVEN a deploy that sends the service away just as the backup is about to start it
    file = on(TARGET, spec_of(swarm))
    start = saving.start_in_order

    async def start_after_deploy(run, *arguments):
        await deploy(swarm, file)
        await run.service(run.state.users.services[0].id)
        await start(run, *arguments)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(saving, "start_in_order", start_after_deploy)
        result = await swarm.move(f"dnet-tui backup db {tmp_path}/db.tar")

    # THEN the command reports that, but the file is complete
    assert not result.ok
    assert "db backed up to" in result.message
    assert "Someone updated db meanwhile" in result.message
    await verify_file(f"{tmp_path}/db.tar")
    await swarm.assert_on(SOURCE)


async def test_a_service_that_is_scaled_up_while_its_data_is_replaced_fails_the_restore(swarm, tmp_path):
    await run(swarm, f"backup db {tmp_path}/db.tar")

    with after(once(lambda: swarm.scale("db", 1)), (NodeData, "swap")):
        result = await swarm.move(f"dnet-tui restore {tmp_path}/db.tar")

    assert not result.ok
    assert "started it too early" in result.message
    assert "Restore it again" in result.message
    await swarm.assert_on(SOURCE)


@pytest.mark.parametrize(("is_freed", "words"), [(True, "placement was set back"), (False, "may have restarted it")])
async def test_a_deploy_that_does_no_harm_is_a_warning(swarm, tmp_path, is_freed, words):
    file = spec_of(swarm)
    if is_freed:
        file["TaskTemplate"]["Placement"]["Constraints"] = []

    with after(once(lambda: deploy(swarm, file)), (ProcedureRun, "wait")):
        result = await swarm.move(f"dnet-tui backup db {tmp_path}/db.tar")

    assert result.ok, result.text
    assert words in result.outcome.warnings[0]
    await swarm.assert_on(SOURCE)


async def test_a_deploy_between_a_read_and_a_write_does_not_leave_the_service_held(swarm, tmp_path):
    file, send = spec_of(swarm), ProcedureRun.send_recorded
    interfere = once(lambda: deploy(swarm, file))

    async def overtaken(self, recorder):
        if self.state.committed:
            await interfere()
        return await send(self, recorder)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(ProcedureRun, "send_recorded", overtaken)
        await swarm.move(f"dnet-tui backup db {tmp_path}/db.tar")

    await swarm.assert_on(SOURCE)


async def test_a_recovery_reports_a_service_that_has_left_since_the_kill(swarm, tmp_path):
    file = on(TARGET, spec_of(swarm))
    with killed_after(2):
        await run(swarm, f"backup db {tmp_path}/db.tar")
    await deploy(swarm, file)
    await swarm.until(lambda: swarm.nodes("db") == [TARGET])

    result = await swarm.recover(undo=True)

    assert not result.ok
    assert f"started db on {TARGET} since, but its data is on {SOURCE}" in result.message


async def test_the_plan_gives_the_compose_line_unless_the_file_has_one(swarm, tmp_path):
    async def warnings():
        return " ".join((await swarm.prepare(f"dnet-tui backup db {tmp_path}/db.tar")).plan.all_warnings)

    spec = spec_of(swarm) | {"Labels": {"com.docker.stack.namespace": "shop"}}
    await deploy(swarm, spec)
    assert "stack deploy" not in await warnings()
    # The file may lack a pin that dnet-tui has added.
    await deploy(swarm, spec | {"Labels": spec["Labels"] | {"dnet-tui.pinned": f"node.hostname=={SOURCE}"}})
    assert f"prevents that: deploy: {{placement: {{constraints: [node.hostname=={SOURCE}]}}}}" in await warnings()


async def test_the_new_task_of_a_pinned_service_has_its_constraints(swarm, tmp_path):
    """Otherwise Swarm ignores a later change of its ports, and replaces the task for a new registry login."""
    await run(swarm, f"backup db {tmp_path}/db.tar")

    id = swarm.server.world.find("service", "db")["ID"]
    (task,) = (
        t for t in swarm.server.world.tasks.values() if t.get("ServiceID") == id and t["DesiredState"] == "running"
    )
    assert task["Spec"]["Placement"] == spec_of(swarm)["TaskTemplate"]["Placement"]
    assert swarm.host(SOURCE).data["tables"] == DATA


async def test_a_recovery_holds_what_the_killed_run_had_stopped(swarm):
    file = on(TARGET, spec_of(swarm))
    with killed_after(5):
        await swarm.move()

    with after(once(lambda: deploy(swarm, file)), (NodeData, "stage")):
        result = await swarm.recover(undo=False)

    assert f"sent it to {TARGET}" in result.message
    await swarm.assert_on(SOURCE)


async def test_a_constraint_that_the_deploy_adds_is_kept(swarm, tmp_path):
    file = spec_of(swarm)
    file["TaskTemplate"]["Placement"]["Constraints"].append("node.role==worker")

    with after(once(lambda: deploy(swarm, file)), (ProcedureRun, "_send")):
        await swarm.move(f"dnet-tui backup db {tmp_path}/db.tar")

    assert spec_of(swarm)["TaskTemplate"]["Placement"] == file["TaskTemplate"]["Placement"]


async def test_an_undone_restore_does_not_return_to_the_spec_of_a_deploy(swarm, tmp_path):
    await run(swarm, f"backup db {tmp_path}/db.tar")
    file, update = on(TARGET, spec_of(swarm)), ProcedureRun.update_service
    interfere = once(lambda: deploy(swarm, file))

    async def after_parking(self, id, change, **more):
        await update(self, id, change, **more)
        if self.id in spec_of(swarm)["Labels"].get("dnet-tui.held", "") and not self.interfered.is_set():
            await interfere()
            await asyncio.Event().wait()

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(ProcedureRun, "update_service", after_parking)
        result = await swarm.move(f"dnet-tui restore {tmp_path}/db.tar")

    assert "No data was replaced" in result.message
    await swarm.assert_on(SOURCE)


@pytest.mark.parametrize("count", [0, 2])
async def test_a_deploy_can_lower_the_replica_count_but_adds_no_writer(swarm, tmp_path, count):
    """With 0, the deploy may have started a successor on the same data."""
    file = spec_of(swarm) | {"Mode": {"Replicated": {"Replicas": count}}}

    with after(once(lambda: deploy(swarm, file)), (ProcedureRun, "_send")):
        result = await swarm.move(f"dnet-tui backup db {tmp_path}/db.tar")

    assert ("too early" in result.message) == bool(count)
    assert swarm.nodes("db") == [SOURCE] * min(count, 1)
    assert any("Scale it again" in text for text in result.outcome.warnings) == (count > 1)
    assert spec_of(swarm)["Labels"] == file["Labels"]


async def test_a_failing_deploy_is_rolled_back_as_swarm_would_have(swarm, tmp_path, monkeypatch):
    def start(self, task, container, run=Orchestrator._run):
        if task["Spec"]["ContainerSpec"].get("Env") == ["RELEASE=2"]:
            self._fail_at_start(task, container, 1, "it failed")
        else:
            run(self, task, container)

    def store_spec(self, service, spec, store=Orchestrator.store_spec):
        if replicas(service["Spec"]) and not replicas(spec):
            stops_keep_ports.append(service["Spec"].get("EndpointSpec") == spec.get("EndpointSpec"))
        return store(self, service, spec)

    stops_keep_ports = []
    monkeypatch.setattr(Orchestrator, "_run", start)
    monkeypatch.setattr(Orchestrator, "store_spec", store_spec)
    before, file = spec_of(swarm), spec_of(swarm)
    file["TaskTemplate"]["ContainerSpec"]["Env"] = ["RELEASE=2"]
    file["EndpointSpec"] = {"Mode": "vip", "Ports": [{"TargetPort": 5432, "PublishedPort": 15432}]}
    file["UpdateConfig"]["FailureAction"] = "rollback"

    with after(once(lambda: deploy(swarm, file)), (ProcedureRun, "_send")):
        result = await swarm.move(f"dnet-tui backup db {tmp_path}/db.tar")

    assert "was rolled back" in result.message
    assert set(stops_keep_ports) == {True}  # otherwise Swarm would delete the stopping task
    assert spec_of(swarm)["TaskTemplate"] == before["TaskTemplate"]
    await swarm.assert_on(SOURCE)


@pytest.mark.parametrize(("mount", "is_torn"), [("tables:/db", True), ("tables:/db:ro", False), ("other:/db", False)])
async def test_a_container_that_came_and_went_during_the_copy_fails_it(swarm, tmp_path, mount, is_torn):
    source = await swarm.cluster.engine_at(swarm.server.world.find("node", SOURCE)["ID"])
    image = next(tag for each in swarm.host(SOURCE).images.values() for tag in each["RepoTags"])

    async def migrate():
        body = {"Image": image, "HostConfig": {"Binds": [mount]}}
        await source.call("POST", "/containers/create?name=migrate", body=body)
        for action in ("start", "stop"):
            await source.call("POST", f"/containers/migrate/{action}")

    with after(migrate, (saving, "stop")):
        result = await swarm.move(f"dnet-tui backup db {tmp_path}/db.tar")

    assert ("migrate may have written" in result.message) == is_torn
    assert (tmp_path / "db.tar").exists() != is_torn


async def test_an_update_that_only_removes_the_mark_keeps_the_replica_count(swarm, tmp_path):
    async def unmark():
        spec = spec_of(swarm)
        del spec["Labels"]["dnet-tui.held"]
        await deploy(swarm, spec)

    with after(once(unmark), (saving, "stop")):
        await swarm.move(f"dnet-tui backup db {tmp_path}/db.tar")

    await swarm.assert_on(SOURCE)
