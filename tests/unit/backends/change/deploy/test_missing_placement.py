"""No update leaves a service without ``Placement`` while its tasks have one, which crashes real managers."""

import copy

import pytest

from tests.needs import needs_compose

CONSTRAIN = "docker service update --constraint-add node.role==worker api"
ROLLBACK = "docker service rollback api"


async def create(shop, **more):
    spec = {
        "Name": "api",
        "TaskTemplate": {"ContainerSpec": {"Image": "nginx"}},
        "Mode": {"Replicated": {"Replicas": 1}},
    }
    await shop.harness.cluster.engine.call("POST", "/services/create", body=spec | more)
    service = shop.world.find("service", "api")
    assert "Placement" not in service["Spec"]["TaskTemplate"]
    return service


@pytest.mark.parametrize("line", [ROLLBACK, "docker service update --rollback api"])
async def test_a_rollback_becomes_an_update_with_the_previous_login(shop, line):
    service = await create(shop)
    expected = copy.deepcopy(service["Spec"])
    expected["TaskTemplate"]["Placement"] = {}
    await shop.send(CONSTRAIN)
    prepared = await shop.plan(line)
    shop.world.changed("service", service)  # a rollout bumps the version, so the request is renewed
    [write] = (await shop.harness.changer.submit(prepared)).done
    assert write.parsed.params.keys() == {"version", "registryAuthFrom"}
    assert write.parsed.params["registryAuthFrom"] == "previous-spec"
    assert service["Spec"] == expected
    assert "could crash the managers" in prepared.plan.warnings[-1]


@pytest.mark.parametrize("old_task_has_placement", [False, True])
async def test_between_two_specs_without_placement_the_tasks_decide(shop, old_task_has_placement):
    service = await create(shop)
    await shop.send("docker service update --label-add a=b api")
    if old_task_has_placement:
        task = next(iter(shop.world.tasks_of(service["ID"])))
        task["Spec"] = {**task["Spec"], "Placement": {}}
        shop.world.touch("task", task["ID"])
    [write] = (await shop.plan(ROLLBACK)).compiled.writes
    assert ("rollback" in write.parsed.params) is not old_task_has_placement


async def test_swarms_own_rollback_gets_a_safe_spec_to_return_to(shop):
    service = await create(shop, UpdateConfig={"FailureAction": "rollback"})
    plan = await shop.send(CONSTRAIN)
    placements = [{}, {"Constraints": ["node.role==worker"]}]
    assert [step.body["TaskTemplate"]["Placement"] for step in plan.steps if not step.reads] == placements
    assert [service[key]["TaskTemplate"]["Placement"] for key in ("PreviousSpec", "Spec")] == placements


async def test_the_extra_update_does_not_overwrite_a_concurrent_change(shop):
    service = await create(shop, UpdateConfig={"FailureAction": "rollback"})
    prepared = await shop.plan(CONSTRAIN)
    await shop.send("docker service update --label-add a=b api")
    theirs = copy.deepcopy(service["Spec"])
    outcome = await shop.harness.changer.submit(prepared)
    assert (outcome.state, service["Spec"]) == ("conflict", theirs)


async def test_a_rollback_that_is_retried_after_a_conflict_is_checked_again(shop):
    await create(shop)
    await shop.send("docker service update --label-add a=b api")
    prepared = await shop.plan(ROLLBACK)
    await shop.send(CONSTRAIN)
    retry = await shop.harness.changer.prepare_merged((await shop.harness.changer.submit(prepared)).retry)
    assert "rollback" not in retry.compiled.writes[0].parsed.params
    # After one more change, "the previous login" would be that of another spec.
    await shop.send("docker service update --label-add c=d api")
    outcome = await shop.harness.changer.submit(retry)
    assert (outcome.state, outcome.retry) == ("conflict", None)


@needs_compose
async def test_a_stack_rollback_keeps_an_empty_placement(shop):
    await create(shop, Labels={"com.docker.stack.namespace": "s"})
    shop.write({"web": {}})
    await shop.send()
    await shop.send(CONSTRAIN)
    await shop.send("dnet-tui rollback s 2")
    assert shop.harness.spec("api")["TaskTemplate"]["Placement"] == {}
    assert not (await shop.plan("dnet-tui rollback s 2")).compiled.writes
