"""What a deploy notices outside its own services: the network, other projects, other stacks and an earlier removal."""

import json
from dataclasses import replace

import pytest

from backends.change.plan import ConfirmationLevel
from backends.change.predict.exposure import exposed
from backends.change.stack.compose_file import ComposeFile
from backends.change.stack.loopback import loopback_ports, written_ports
from backends.change.stack.remains import read_remains
from backends.change.steps import ApiCall
from tests.needs import needs_compose
from tests.unit.backends.change.deploy.support import DEPLOY

DOCKER = "docker stack deploy --resolve-image never -c compose.yaml"
both_commands = pytest.mark.parametrize("command", [DEPLOY, DOCKER], ids=["own", "docker"])


def write(shop, web, **sections):
    services = {"web": {"image": "nginx", "deploy": {"replicas": 0}, **web}}
    shop.folder.mkdir(parents=True, exist_ok=True)
    (shop.folder / "compose.yaml").write_text(json.dumps({"version": "3.8", "services": services, **sections}))


def opened(plan):
    return sorted(effect.name for effect in plan.effects if effect.action == "expose")


@needs_compose
@both_commands
async def test_a_loopback_port_needs_a_yes_until_it_is_open(shop, command):
    ports = ["127.0.0.1:7001:1", "[::1]:7002:2/udp", "${BIND:-127.8.0.1}:7003-7004:3-4", "127.0.0.1::5", "7006:6"]
    ports += ["127.0.0.1:7008-7009:8"]
    write(shop, {"ports": ports})
    plan = await shop.send(f"{command} s")
    fixed = ["7001/tcp", "7002/udp", "7003/tcp", "7004/tcp", "7008/tcp", "7009/tcp"]
    assert opened(plan) == ["0:5/tcp", *fixed]
    assert plan.verdict is ConfirmationLevel.ASK
    assert "to the network: Swarm ignores the loopback address that the file sets for s_web" in plan.main[0]
    write(shop, {"ports": [*ports, "127.0.0.1:7007:7"]})
    assert opened((await shop.plan(f"{command} s")).plan) == ["7007/tcp"]
    write(shop, {"ports": [*ports, "127.0.0.1::80"]})
    assert "Opens a random port for 80/tcp" in (await shop.plan(f"{command} s")).plan.main[0]


@needs_compose
async def test_the_warning_about_a_random_port_does_not_give_it_the_number_of_its_target(shop):
    write(shop, {"ports": ["127.0.0.2::80"]})
    assert "web: a random port for 80 is OPEN" in " ".join((await shop.plan()).plan.all_warnings)


@needs_compose
async def test_a_loopback_port_in_the_long_syntax(shop):
    shop.write({"my.db": {"ports": [{"host_ip": "::1", "published": "7001", "target": 1, "mode": "host"}]}})
    assert opened((await shop.plan()).plan) == ["7001/tcp"]


@pytest.mark.parametrize(
    ("files", "old_mode", "new_mode", "asks"),
    [
        (["127.0.0.1:8:9"], "host", "ingress", True),
        (["127.0.0.1:8:9"], "ingress", "host", False),
        (["127.0.0.1:8:9"], "host", "host", False),
        (["[::ffff:127.0.0.1]:8:9"], None, "ingress", True),
        (["0.0.0.0:8:9"], None, "ingress", False),
        (["8:9", "127.0.0.1:8:9"], None, "ingress", True),
        (["127.0.0.1:8:9", "8:9"], None, "ingress", False),
    ],
)
def test_when_a_port_counts_as_newly_opened(files, old_mode, new_mode, asks):
    parsed = [ComposeFile("c.yaml", json.dumps({"services": {"web": {"ports": [port]}}})) for port in files]
    before, after = (
        {
            "Name": "s_web",
            "EndpointSpec": {"Ports": mode and [{"PublishedPort": 8, "TargetPort": 9, "PublishMode": mode}]},
        }
        for mode in (old_mode, new_mode)
    )
    assert any(exposed(loopback_ports("s", written_ports(parsed, {})), before, after)) is asks


@needs_compose
async def test_another_directory_of_the_same_name_is_named(shop):
    first, second = (replace(shop, folder=shop.folder / name / "s") for name in ("my shop", "blog"))
    write(first, {})
    write(second, {"environment": {"APP": "blog"}})
    await first.send()
    assert not (await first.plan()).plan.cautions
    assert f"last deployed from {first.folder}, not from {second.folder}" in (await second.plan()).plan.cautions[0]
    # A name that the user chose is no accident.
    assert not (await second.plan(f"{DEPLOY} s")).plan.cautions
    write(second, {}, name="s")
    assert not (await second.plan()).plan.cautions


@needs_compose
@pytest.mark.parametrize(("kind", "command"), [("secret", DEPLOY), ("config", DOCKER)], ids=["secret", "config"])
async def test_a_rotation_names_the_services_that_keep_the_old_content(shop, kind, command):
    # GIVEN data of the stack s that another stack and a standalone service use
    user, key = replace(shop, folder=shop.folder / "user"), f"{kind}s"
    write(shop, {key: ["pw"]}, **{key: {"pw": {"name": "shared", "file": "pw"}}})
    write(user, {key: ["pw"]}, **{key: {"pw": {"name": "shared", "external": True}}})
    (shop.folder / "pw").write_text("old")
    await shop.send(f"{DEPLOY} s")
    await user.send(f"{command} user")
    await shop.send(f"docker service create --no-resolve-image --name alone --{kind} shared nginx")
    # WHEN its content changes
    (shop.folder / "pw").write_text("new")
    plan = await shop.send(f"{DEPLOY} s")
    # THEN both stacks say so
    assert f"{kind} shared stays in alone and user_web, while the stack s uses shared_v2" in str(plan.warnings)
    plan = (await user.plan(f"{command} user")).plan
    assert plan.main == (f"user is unchanged: it keeps the {kind} shared, which another stack has rotated.",)
    assert "stays in user_web, while" in str(plan.warnings)
    (shop.folder / "pw").write_text("old")
    assert "old content" not in str((await shop.plan(f"{DEPLOY} s")).plan.warnings)


@needs_compose
async def test_a_removed_network_that_stays_stops_the_deploy_before_it_sends(shop):
    await shop.send("docker network create -d overlay --label com.docker.stack.namespace=s s_default")
    network = next(each for each in shop.world.networks.values() if each["Name"] == "s_default")
    network["Peers"] = [{"Name": "manager"}]
    shop.world.touch("network", network["Id"])
    shop.write({"web": {}})
    result = await shop.apply(await shop.plan(f"{DEPLOY} --wait-timeout 1s"))
    assert "The removed network s_default is still on the manager" in result.message
    assert (result.ok, shop.names("service"), await shop.history()) == (False, [], [])


class Listings(dict):
    async def call(self, method, path):
        return self.get(path[1:].partition("?")[0])


@pytest.mark.parametrize(
    ("services", "network", "state", "node", "waits"),
    [
        ([], "external", "running", "ready", True),
        ([], "s_default", "shutdown", "ready", False),
        ([], "s_default", "running", "down", False),
        (["other"], "s_default", "running", "ready", True),
        (["other"], "external", "running", "ready", False),
        (["own"], "s_default", "running", "ready", False),
    ],
)
async def test_which_old_tasks_a_deploy_waits_for(services, network, state, node, waits):
    task = {"ServiceID": "own", "NodeID": "n", "Status": {"State": state}}
    task["NetworksAttachments"] = [{"Network": {"Spec": {"Name": network}}}]
    engine = Listings(
        tasks=[task], services=[{"ID": id} for id in services], nodes=[{"ID": "n", "Status": {"State": node}}]
    )
    remains = await read_remains(engine, "s", [ApiCall("POST", "/networks/create", {"Name": "s_default"})])
    assert remains.text == ("1 old task" if waits else "")
