"""A stack moves between two private registries and back. Each registry must see its own login, and no other."""

import asyncio
import base64
import contextlib
import json

import pytest

from backends.model.spec import image_of
from tests.contract.test_recover_lab import deploy  # noqa: F401
from tests.lab.engine_api import wait_for
from tests.lab.images import which
from tests.lab.registry import registry
from tests.lab.relay import slow
from tests.needs import needs_compose

pytestmark = [pytest.mark.lab, needs_compose]
OLD, NEW = "127.0.0.1:5001", "127.0.0.1:5002"
LOGINS = {OLD: "old:first-password", NEW: "new:second-password"}
SERVICES = ("half_a", "half_b")


class Move:
    def __init__(self, client, registries):
        self.client, self.node, self.registries = client, client.lab.manager, registries
        self.seen = {OLD: [], NEW: []}
        for address, logins in self.seen.items():
            push = registries.enter_context(registry(self.node, address=address, logins=logins))
            for name in SERVICES:
                push(name, address + name)

    def line(self, address, program="sleep 999", failure_action="pause"):
        """Writes the Compose file, and returns the command that deploys it."""
        settings = {
            "placement": {"constraints": [f"node.hostname=={self.node.name}"]},
            "update_config": {
                "monitor": "30s" if failure_action == "rollback" else "1s",
                "failure_action": failure_action,
            },
            "rollback_config": {"monitor": "1s", "failure_action": "continue"},
            "restart_policy": {"delay": "1s"},
        }
        service = {"entrypoint": f"/busybox {program}", "stop_signal": "KILL"}
        service |= {"volumes": [f"{which('busybox')}:/busybox:ro"], "deploy": settings}
        services = {name: service | {"image": f"{address}/app:half_{name}"} for name in "ab"}
        file = self.client.folder / "s.yml"
        file.write_text(json.dumps({"services": services}))
        return f"deploy --yes --with-registry-auth -c {file} half"

    async def run(self, line, code=0):
        result, output = await self.client.run(*line.split())
        assert result == code, output
        return output

    def service(self, name):
        return self.node.api("GET", f"/services/{name}")

    def containers(self, address):
        return [one["Id"] for one in self.node.api("GET", "/containers/json") if one["Image"].startswith(address)]

    def prune(self, address):
        """Removes the images of a registry that no running container uses."""
        used = {one["ImageID"] for one in self.node.api("GET", "/containers/json")}
        for one in self.node.api("GET", "/images/json"):
            if one["Id"] not in used and any(name.startswith(address) for name in one["RepoDigests"] or ()):
                for id in self.node.docker("ps", "-aqf", f"ancestor={one['Id']}").split():
                    self.node.docker("rm", id)
                self.node.docker("rmi", "-f", one["Id"])

    def assert_pulls_from(self, address):
        """Makes each service pull with the login that Swarm has stored for it."""
        wait_for(lambda: len(self.containers(address)) == 2, "both tasks", 60, 0.3)
        for name in SERVICES:
            assert image_of(self.service(name)["Spec"]).startswith(address)
            count = len(self.seen[address])
            # A node always pulls a tag, even one that it has.
            self.node.docker("service", "update", "-q", "--no-resolve-image", f"--image={address}/app:{name}", name)
            assert self.seen[address][count:], f"{name} has lost its login"
        assert {key: set(seen) for key, seen in self.seen.items()} == {key: {one} for key, one in LOGINS.items()}


@pytest.fixture
async def move(deploy, monkeypatch):  # noqa: F811
    auths = {address: {"auth": base64.b64encode(login.encode()).decode()} for address, login in LOGINS.items()}
    (deploy.folder / "config.json").write_text(json.dumps({"auths": auths}))
    monkeypatch.setenv("DOCKER_CONFIG", str(deploy.folder))
    deploy.counted = b"nothing"
    with contextlib.ExitStack() as registries:
        move = Move(deploy, registries)
        # A busy engine may reject a task with "context canceled", which would pause the return to this revision.
        await move.run(move.line(OLD, failure_action="continue"))
        yield move


def remove_placement(move):
    """Leaves the services as API clients create them. Only the manager reaches the registries."""
    for node in move.client.lab.engines[1:]:
        move.node.docker("node", "update", "--availability=pause", node.name)
        move.registries.callback(move.node.docker, "node", "update", "--availability=active", node.name)
    for name in SERVICES:
        service = move.service(name)
        del service["Spec"]["TaskTemplate"]["Placement"]
        service["Spec"]["TaskTemplate"]["ForceUpdate"] = 1  # without another difference, this would crash the manager
        move.node.api("POST", f"/services/{name}/update?version={service['Version']['Index']}", service["Spec"])
        wait_for(lambda name=name: move.service(name).get("UpdateStatus", {}).get("State") == "completed", name, 60)


async def interrupt(move):
    """Kills a deploy after it has moved one service."""
    client = move.client
    client.counted = rb"POST \S*/services/\w+/update\?\S*version=[1-9]"
    process = await client.start(*move.line(NEW).split(), output=asyncio.subprocess.DEVNULL, cwd=client.folder)
    await asyncio.wait_for(client.held.wait(), 60)
    process.kill()
    await process.wait()
    client.drop = True
    client.release.set()
    wait_for(lambda: len(move.containers(NEW)) == 1, "the moved task", 60, 0.3)


@pytest.mark.parametrize("has_placement", [True, pytest.param(False, marks=slow)])
async def test_rollback_on_failure(move, has_placement):
    if not has_placement:
        remove_placement(move)
    assert "rolled back to revision" in await move.run(f"{move.line(NEW, 'missing')} --rollback-on-failure", 1)
    move.assert_pulls_from(OLD)


@slow
async def test_swarms_own_rollback(move):
    await move.run(move.line(NEW, "missing", "rollback"), 1)
    move.assert_pulls_from(OLD)


@slow
@pytest.mark.parametrize("has_placement", [True, False])
@pytest.mark.parametrize(("action", "address"), [("undo", OLD), ("finish", NEW)])
async def test_recover(move, action, address, has_placement):
    if not has_placement:
        remove_placement(move)
    await interrupt(move)

    await move.run(f"recover {action} --yes")

    move.assert_pulls_from(address)


@slow
async def test_a_rollback_to_a_pruned_image_is_refused_during_an_outage(move):
    await move.run(move.line(NEW))
    move.prune(OLD)
    move.registries.close()
    running = move.containers(NEW)

    output = await move.run("rollback --yes half", 2)

    assert f"{OLD} cannot be reached" in output
    assert (move.containers(NEW), len(running)) == (running, 2)


async def test_an_undo_to_a_pruned_image_is_refused_during_an_outage(move):
    await interrupt(move)
    move.prune(OLD)
    move.registries.close()
    running = move.containers(NEW)

    code, output = await move.client.run("recover", "undo", "--yes")

    assert (code != 0, f"{OLD} cannot be reached" in output) == (True, True), output
    assert (move.containers(NEW), len(running)) == (running, 1)
