"""Swarm ignores new ports if a task differs from its service only in its placement."""

import pytest
from msgspec.structs import replace

from backends.change.predict.summary import task_counts
from backends.change.service.convergence import Watch, evaluate_convergence
from backends.diagnosis.why.report import why_entries
from backends.model import Network, PublishedPort, Service, ServiceNetwork, Snapshot, Task, UpdateStatus
from backends.state.findings import findings
from backends.state.stale_ports import stale_tasks
from tests.needs import needs_compose
from tests.unit.backends.change.deploy.test_pins import running

PORT = PublishedPort(target=80, published=8001, mode="host")


def published(shop, name):
    tasks = shop.world.tasks_of(shop.world.find("service", name)["ID"])
    statuses = (task["Status"] for task in tasks if task["Status"]["State"] == "running")
    return [port["PublishedPort"] for status in statuses for port in status["PortStatus"].get("Ports", ())]


@pytest.mark.parametrize(
    ("flags", "restarts"),
    [
        ("--publish-add target=81,published=18002,mode=host", 1),
        ("--publish-add 18002:81", 1),
        ("--publish-rm target=80,published=18001,mode=host", 1),
        ("--label-add a=b", 0),
    ],
)
async def test_an_update_of_only_the_ports_restarts_the_task(shop, flags, restarts):
    await running(shop, "a", flags="--publish target=80,published=18001,mode=host")
    plan = await shop.send(f"docker service update {flags} a")
    assert task_counts(plan.effects)["replace"] == restarts
    assert shop.harness.spec("a")["TaskTemplate"].get("ForceUpdate", 0) == restarts


@needs_compose
async def test_a_deploy_applies_the_ports_that_swarm_has_ignored(shop):
    # GIVEN a task whose service got other constraints and another port, behind our back
    def write(port, *constraints):
        ports = [{"target": 80, "published": port, "mode": "host"}]
        shop.write({"web": {"ports": ports, "deploy": {"placement": {"constraints": constraints}}}})

    write(18001)
    await shop.do()
    service = shop.world.find("service", "s_web")
    service["Spec"]["TaskTemplate"]["Placement"]["Constraints"] = ["node.platform.os==linux"]
    for endpoint in (service["Spec"]["EndpointSpec"], service["Endpoint"]):
        endpoint["Ports"] = [{**endpoint["Ports"][0], "PublishedPort": 18002}]
    shop.world.changed("service", service)
    # WHEN the file that says the same is deployed THEN the port takes effect, and only once
    write(18002, "node.platform.os==linux")
    await shop.do()
    assert published(shop, "s_web") == [18002]
    assert not (await shop.plan()).changes


def snapshot_of(has, wants, **fields):
    service = Service(id="s", name="web", replicas=1, running=1, desired=1, ports=wants, **fields)
    task = Task(id="t", service_id="s", slot=1, state="running", host_ports=has)
    networks = {"n": Network(id="n", name="inner", driver="overlay", internal=True)}
    return Snapshot(services={"s": service}, tasks={"t": task}, networks=networks)


@pytest.mark.parametrize(
    ("has", "wants", "fields", "is_stale"),
    [
        ((PORT,), (PORT,), {}, False),
        ((PORT,), (replace(PORT, published=8002),), {}, True),
        ((PORT,), (), {}, True),
        ((), (PORT,), {}, True),
        (None, (PORT,), {}, False),
        ((PORT,), (replace(PORT, published=0),), {}, False),
        ((PORT,), (PORT, replace(PORT, published=8002)), {}, False),
        ((), (replace(PORT, mode="ingress"),), {}, False),
        ((), (PORT,), {"networks": (ServiceNetwork(target="n"),)}, False),
        ((PORT,), (), {"update": UpdateStatus(state="updating")}, False),
    ],
)
def test_which_tasks_are_stale(has, wants, fields, is_stale):
    snapshot = snapshot_of(has, wants, **fields)
    assert bool(stale_tasks(snapshot.services["s"], snapshot)) is is_stale


@pytest.mark.parametrize(("has", "wants"), [((PORT,), ()), ((), (PORT,))])
def test_check_and_why_report_a_stale_task(has, wants):
    snapshot = snapshot_of(has, wants)
    assert [(each.check, each.name) for each in findings(snapshot, 0.0)] == [("ports", "web")]
    (entry,) = why_entries(snapshot, snapshot.services["s"].key, 0.0)
    assert entry.is_problem
    assert entry.status.endswith("docker service update --force web")


async def test_a_rollback_of_only_the_ports_becomes_a_forced_update(shop):
    await running(shop, "a", flags="--publish target=80,published=18001,mode=host")
    previous = shop.world.find("service", "a")["PreviousSpec"]
    previous["TaskTemplate"]["Placement"]["Constraints"] = ["node.role==worker"]
    previous["EndpointSpec"]["Ports"][0]["PublishedPort"] = 18002
    (write,) = (await shop.plan("docker service rollback a")).compiled.writes
    assert "rollback" not in write.parsed.params
    assert write.body["TaskTemplate"]["ForceUpdate"] == 1


def test_a_change_that_leaves_a_task_stale_says_so():
    status = evaluate_convergence(Watch("s", replaces=False), snapshot_of((PORT,), (), version=1), steady=60.0)
    assert "publishes 8001:80/tcp" in status.note
