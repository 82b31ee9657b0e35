"""In its image, dnet-tui never mistakes its container for the host. ``tests/package`` tests the real image."""

from __future__ import annotations

import asyncio
import subprocess
import sys
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from backends.cluster.swarm import SwarmCluster, open_swarm
from backends.engine.client import SdkEngine
from backends.engine.contexts import resolve
from backends.model import Key, Kind
from backends.model.api import ExecRequest
from backends.nodes.ip_routes import RouteCache
from backends.nodes.transport import local
from backends.nodes.transport.local import explain
from backends.operations.port_forwards import Forwards
from backends.util import own_container
from backends.util.errors import Unreachable
from backends.util.own_container import HostResource
from tests.fake import FakeServer, ThreadedFakeServer
from tui.actions.line.paths import is_local_engine


@pytest.fixture
async def cluster(monkeypatch: pytest.MonkeyPatch, tmp_path) -> AsyncIterator[SwarmCluster]:
    """A swarm whose manager has our host name, as under ``docker run --hostname``."""
    async with FakeServer("quiet") as server:
        opened = open_swarm(
            resolve(f"unix://{server.socket_path}", None, {}, tmp_path), engine_for=SdkEngine, connect_nodes=False
        )
        await opened.start()
        async with asyncio.timeout(60):
            while opened.snapshot.engine is None or not opened.snapshot.nodes:
                await asyncio.sleep(0.01)
        monkeypatch.setattr(local, "gethostname", lambda: opened.snapshot.engine.name)
        yield opened
        await opened.aclose()


def test_nothing_is_missing_outside_the_image() -> None:
    assert {own_container.hint(part) for part in HostResource} == {""}


@pytest.mark.parametrize("parts", ["nothing", "image socket network home ssh"])
async def test_no_command_runs_in_the_container(cluster: SwarmCluster, monkeypatch, parts: str) -> None:
    assert cluster.local
    monkeypatch.setenv("DNET_TUI_CONTAINER", parts)
    own = cluster.snapshot.node_id
    for work in (cluster.run(own, "true"), cluster.shell(own, ExecRequest())):
        with pytest.raises(Unreachable, match="add --network host --pid host --privileged to docker run"):
            await work


async def test_commands_run_on_the_host(cluster: SwarmCluster, monkeypatch) -> None:
    monkeypatch.setenv("DNET_TUI_CONTAINER", "image network processes")
    monkeypatch.setattr(own_container, "_ENTER", ("env", "ENTERED=yes"))
    own, line = cluster.snapshot.node_id, 'echo "$ENTERED [$DNET_TUI_CONTAINER]"'
    assert (await cluster.run(own, line)).stdout == b"yes []\n"
    shell = await cluster.shell(own, ExecRequest(command=(line,)))
    shown = b""
    while data := await shell.read():
        shown += data
    await shell.close()
    assert b"yes []" in shown
    # The host has neither our Python nor our files.
    assert (await cluster.run(own, 'echo "[$DNET_TUI_PYTHON]"')).stdout == b"[]\n"
    assert not is_local_engine(cluster.engine.endpoint, cluster.snapshot)


@pytest.mark.parametrize(("parts", "read"), [("image socket", False), ("image socket network", True)])
async def test_routes_need_the_host_s_network(cluster: SwarmCluster, monkeypatch, parts: str, read: bool) -> None:
    monkeypatch.setenv("DNET_TUI_CONTAINER", parts)
    routes = await RouteCache(cluster, host=local.gethostname).fetch()
    assert bool(routes.machines) == read
    assert any("add --network host to docker run" in why for _, why in routes.missing) != read


async def test_no_port_is_forwarded_to_the_container_s_loopback(cluster: SwarmCluster, monkeypatch) -> None:
    monkeypatch.setenv("DNET_TUI_CONTAINER", "image socket")
    with pytest.raises(Unreachable, match="add --network host to docker run"):
        await Forwards(cluster).add(Key(Kind.CONTAINER, "any"), "any", 80)


def test_a_missing_socket_names_its_option(monkeypatch) -> None:
    monkeypatch.setenv("DNET_TUI_CONTAINER", "image")
    assert "-v /var/run/docker.sock:" in explain("/var/run/docker.sock", FileNotFoundError()).hint


@pytest.mark.parametrize(
    ("parts", "variables", "file", "missing"),
    [
        ("", {}, False, False),
        ("image socket", {}, False, True),
        ("image socket", {}, True, False),
        ("image socket", {"DNET_TUI_NO_CONFIG": "1"}, False, False),
        ("image socket home ssh", {}, False, False),
        ("image socket home ssh", {"XDG_CONFIG_HOME": "/not/mounted"}, False, True),
    ],
)
def test_when_the_configuration_counts_as_missing(
    monkeypatch, tmp_path, parts: str, variables: dict[str, str], file: bool, missing: bool
) -> None:
    for name in ("XDG_CONFIG_HOME", "DNET_TUI_CONFIG"):
        monkeypatch.delenv(name, raising=False)
    for name, value in {"HOME": str(tmp_path), "DNET_TUI_CONTAINER": parts, **variables}.items():
        monkeypatch.setenv(name, value)
    if file:
        (tmp_path / ".config/dnet-tui").mkdir(parents=True)
        (tmp_path / ".config/dnet-tui/config.toml").touch()
    assert own_container.config_missing() == missing


def test_scripts_need_a_yes_without_the_configuration(tmp_path) -> None:
    def run(line: str, **variables: str) -> tuple[int, bool]:
        done = subprocess.run(
            [sys.executable, "-m", "tui", "-H", f"unix://{server.socket_path}", *line.split()],
            env={"HOME": str(tmp_path), "DNET_TUI_CONTAINER": "image socket", **variables},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=120,
        )
        return done.returncode, "cannot see your configuration" in done.stderr

    with ThreadedFakeServer("quiet") as server:
        for line in ("do -- docker volume create a", "exec toolbox -- true", "forward toolbox 80", "cp a toolbox:/a"):
            assert run(line) == (2, True)
        assert run("exec --yes toolbox -- true") == (0, True)
        assert run("exec toolbox -- true", DNET_TUI_NO_CONFIG="1") == (0, False)
        assert run(f"cp toolbox:/etc/hostname {tmp_path}") == (0, False)


def run_script(name: str, tmp_path: Path, programs: dict[str, str], **variables: str) -> str:
    """Runs a script of the image with stand-ins for some programs; returns its output."""
    for program, body in programs.items():
        (tmp_path / program).write_text(f"#!/bin/sh\n{body}\n")
        (tmp_path / program).chmod(0o755)
    environment = {"PATH": f"{tmp_path}:/usr/bin:/bin", "HOME": str(tmp_path), **variables}
    script = Path(__file__).parents[4] / "scripts/package/image" / name
    return subprocess.run(["sh", script], env=environment, capture_output=True, text=True, timeout=60).stdout


@pytest.mark.skipif(sys.platform != "linux", reason="the image is for Linux")
@pytest.mark.parametrize(("mount_point", "missing"), [("/", True), ("$HOME", False)])
def test_entrypoint_detects_whether_the_configuration_is_mounted(
    tmp_path: Path, mount_point: str, missing: bool
) -> None:
    rule = f"{sys.executable} -c 'from backends.util import own_container; print(own_container.config_missing())'"
    assert run_script("entrypoint.sh", tmp_path, {"findmnt": f"echo {mount_point}", "dnet-tui": rule}) == f"{missing}\n"


@pytest.mark.skipif(sys.platform != "linux", reason="the image is for Linux")
@pytest.mark.parametrize("exists", [True, False])
def test_script_sets_no_config_without_a_configuration(tmp_path: Path, exists: bool) -> None:
    if exists:
        (tmp_path / ".config/dnet-tui").mkdir(parents=True)
    assert ("-e DNET_TUI_NO_CONFIG=1" in run_script("in-docker.sh", tmp_path, {"docker": 'echo "$@"'})) != exists
