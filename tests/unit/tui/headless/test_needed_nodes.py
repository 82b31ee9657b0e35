"""On which nodes a script with ``--via-swarm`` starts the link. SSH reaches none of the simulated nodes."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from typing import Any

import pytest

from backends.cluster.swarm import SwarmCluster
from backends.engine.client import SdkEngine
from backends.model import Container, Service, Snapshot, Task
from backends.model.access.relay_service import RelayStatus
from backends.model.access.status import NodeAccessStatus, SshObstacle, SshStep
from backends.nodes.relay.planning import RelayFailed
from backends.nodes.relay.provider import RelayProvider
from backends.nodes.transport.base import transport_for
from backends.util.errors import BackendError, PermissionRefused
from tests.fake import FakeServer
from tests.unit.backends.nodes.relay.test_consent import Link
from tui.app.cli import parse
from tui.config.options import StartOptions
from tui.config.settings import Settings
from tui.headless import arguments, capture, load, program
from tui.headless.commands.spec import Subcommand
from tui.headless.find_container import Finder
from tui.views.details.needed_nodes import node_of_container

#: The nodes that can run a task, except the manager in use.
ALL = {"manager-2", "manager-3", "worker-1", "worker-2", "worker-3"}


class Script:
    """Connects as a command does. Stands in for the SSH logins and the relay tasks."""

    sudo, waiting = False, ()

    def __init__(self, server: FakeServer, monkeypatch: pytest.MonkeyPatch) -> None:
        self.server, self.with_key, self.prompts = server, set[str](), set[str]()
        self.started: set[str] = set()
        self.broken, self.delay = "", 0.0

        def open_swarm(spec: Any, *, mappings: Any, sudo: bool, **more: Any) -> SwarmCluster:
            self.cluster = SwarmCluster(SdkEngine(transport_for(spec)), logins=self, **more)
            return self.cluster

        async def connect(_: RelayProvider, node_id: str, image: str, route: Any, on_stall: Any) -> Any:
            node = self.cluster.snapshot.nodes[node_id]
            self.started.add(node.name)
            await asyncio.sleep(self.delay)
            if node.name == self.broken:
                raise RelayFailed("has no sshd")
            await (link := Link(self, node)).open()
            return link, RelayStatus("up", route)

        monkeypatch.setattr(program, "open_swarm", open_swarm)
        monkeypatch.setattr(RelayProvider, "connect", connect)

    def link(self, node: Any, cluster: Any) -> Link:
        return Link(self, node, cluster)

    async def aclose(self) -> None: ...

    def _parse(self, line: str) -> tuple[StartOptions, Settings, Subcommand]:
        self.started.clear()
        options = parse(["-H", f"unix://{self.server.socket_path}", "--via-swarm", *line.split()])
        return options, Settings(relay_image="busybox"), arguments.parse(options)

    async def run(self, line: str) -> int:
        return await program._run(*self._parse(line))

    async def find(self, name: str, node: str = "") -> Container:
        async with program._connected(*self._parse(f"exec {name} -- true")) as connection:
            return await Finder(connection.cluster, 30).find_one(name, node)


@pytest.fixture
async def script(monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Script]:
    async with FakeServer("demo") as server:
        yield Script(server, monkeypatch)


@pytest.mark.parametrize(
    ("name", "node", "expected"),
    [
        ("mysql", "", {"worker-1"}),
        ("shop_web", "", {"worker-1"}),
        ("shop_web", "worker-3", {"worker-3"}),
        ("shop_web.2", "", {"worker-2"}),
        ("webapp1", "", set()),
        ("ci_runner", "worker-3", {"worker-3"}),
        ("ci_runner", "", ALL),
        ("toolbox", "", ALL),
    ],
)
async def test_lookup(script: Script, name: str, node: str, expected: set[str]) -> None:
    assert (await script.find(name, node)).name.startswith(name)
    assert script.started == expected


async def test_another_replica_stands_in_if_the_first_node_fails(script: Script) -> None:
    script.broken = "worker-1"
    assert (await script.find("shop_web")).name.startswith("shop_web.2.")
    assert script.started == {"worker-1", "worker-2", "worker-3"}
    with pytest.raises(BackendError, match="runs on worker-1"):
        await script.find("mysql.1")


async def test_all_replicas(script: Script) -> None:
    assert await script.run("exec --all shop_web -- true") == 0
    assert script.started == {"worker-1", "worker-2", "worker-3"}


async def test_change_searches_all_nodes_unless_the_name_is_unique(script: Script) -> None:
    mysql = await script.find("mysql")
    for name, expected in ((mysql.name, {"worker-1"}), (mysql.id[:12], {"worker-1"}), ("toolbox", ALL)):
        assert await script.run(f"do --yes -- docker restart {name}") == 0
        assert script.started == expected


async def test_plan_waits_for_the_relay_service(script: Script, monkeypatch, capfd) -> None:
    # WHEN the relay service takes longer to start than a connected node may take to answer
    for module in ("inspector", "node_queries"):
        monkeypatch.setattr(f"backends.change.predict.{module}.NODE_TIMEOUT", 2.0)
    script.delay = 2.5
    await script.run("plan -- docker service update --mount-add type=bind,src=/srv/none,dst=/x mysql")
    # THEN the nodes are checked all the same
    output = "".join(capfd.readouterr())
    assert "Restarts the only task of mysql" in output
    assert "not checked" not in output


async def test_timeout_limits_the_wait_for_the_relay_service(script: Script) -> None:
    async with program._connected(*script._parse("plan --timeout 90 -- docker service rm mysql")):
        assert script.cluster.relay_service.start_limit == 90


async def test_change_of_an_ambiguous_name_is_refused(script: Script, capfd: pytest.CaptureFixture[str]) -> None:
    assert await script.run("do --yes --node worker-3 -- docker rename ci_runner toolbox") == 0
    assert script.started == {"worker-3"}
    assert await script.run("do --yes -- docker stop toolbox") == 2
    assert "2 nodes have a container toolbox" in capfd.readouterr().err


async def test_command_on_one_node(script: Script) -> None:
    await script.run("exec --nodes --node worker-2 -- true")
    assert script.started == {"worker-2"}


@pytest.mark.parametrize("line", ["stats mysql", "capture mysql"])
async def test_measurements(script: Script, line: str, monkeypatch: pytest.MonkeyPatch) -> None:
    async def stop(*_: object) -> None:
        raise BackendError("The simulated nodes have no hosts.")

    monkeypatch.setattr(load, "wait_for_metrics", stop)
    monkeypatch.setattr(capture, "start_probes", stop)
    with pytest.raises(BackendError, match="no hosts"):
        await script.run(line)
    assert script.started == {"worker-1"}


@pytest.mark.parametrize(
    ("name", "node"), [("web.1.t1", "n2"), ("c" * 12, "n2"), ("cccc", ""), ("copy.web.1.t1", ""), ("web.1", "")]
)
def test_only_unique_names_settle_the_node_of_a_change(name: str, node: str) -> None:
    task = Task(id="t1", service_id="s1", slot=1, node_id="n2", container_id="c" * 64)
    assert node_of_container(Snapshot(services={"s1": Service(id="s1", name="web")}, tasks={"t1": task}), name) == node


@pytest.mark.parametrize("line", ["exec mysql -- true", "do --yes --node worker-1 -- docker volume create data"])
@pytest.mark.parametrize(
    ("step", "cause"),
    [
        (SshStep.KEY, ": no SSH key. Log in with ssh -A. Or add --via-swarm"),
        (SshStep.HOST_KEY, ": Its host key is unknown. Add it to known_hosts. Or add --via-swarm"),
    ],
)
async def test_without_the_link_an_error_names_one_ssh_step(
    script: Script, line: str, step: SshStep, cause: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    # GIVEN logins that stop at the host key, with or without a key to log in with
    async def refuse(link: Link) -> None:
        error = PermissionRefused("Its host key is unknown.", hint="Add it to known_hosts.")
        link.access_status = NodeAccessStatus(
            problem=error, obstacle=SshObstacle(step, f"no SSH {step}", "Log in with ssh -A.")
        )
        link._listener.on_access_change()
        raise error

    monkeypatch.setattr(Link, "open", refuse)
    options = parse(["-H", f"unix://{script.server.socket_path}", *line.split()])
    # WHEN a command needs such a node THEN its error has one cause, and the fix for that
    with pytest.raises(BackendError) as raised:
        await program._run(options, Settings(), arguments.parse(options))
    text = f"{raised.value} {raised.value.hint}"
    assert cause in text
    assert text.count("host key") + text.count("SSH key.") == 1
