"""On a real swarm: ``dnet-tui do`` gets a real signal in the middle of a stack deploy, or ends by itself."""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import pty
import re
import signal
import sys
import tempfile
from collections.abc import AsyncIterator, Callable
from pathlib import Path

import pytest

from backends.change.stack.revisions import revision_of
from tests.lab.images import BOX
from tests.lab.lab import Lab

pytestmark = pytest.mark.lab
ROOT = Path(__file__).parents[2]


async def _whole_request(start: bytes, reader: asyncio.StreamReader) -> bytes:
    """The client sends headers and body separately. Killed between the two, it leaves the engine waiting."""
    while b"\r\n\r\n" not in start:
        start += await reader.readexactly(1)
    headers, _, body = start.partition(b"\r\n\r\n")
    length = int(re.search(rb"(?i)content-length: *(\d+)", headers)[1])
    return start + await reader.readexactly(length - len(body))


class Deploy:
    """A deploy of three services through a proxy that holds the request for the second one."""

    def __init__(self, lab: Lab, folder: Path) -> None:
        self.lab, self.folder, self.socket = lab, folder, folder / "proxy.sock"
        self.held, self.release, self._count = asyncio.Event(), asyncio.Event(), 0
        self.drop, self.counted = False, rb"POST \S*/services/create"
        self._relays = []
        """Keeps the tasks alive: nothing else refers to one whose client was killed."""
        service = {"image": BOX, "environment": {"DB": "hunter2"}, "deploy": {"replicas": 0}}
        (folder / "s.yml").write_text(json.dumps({"version": "3.8", "services": dict.fromkeys("abc", service)}))

    async def relay(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._relays.append(asyncio.current_task())
        responses, requests = await asyncio.open_unix_connection(str(self.lab.manager.socket))
        responded = asyncio.Event()
        await asyncio.gather(self._requests(reader, requests, responded), self._responses(responses, writer, responded))

    async def _requests(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, responded) -> None:
        was_held = False
        with contextlib.closing(writer):
            with contextlib.suppress(OSError):
                while data := await reader.read(65536):
                    if re.match(self.counted, data):
                        self._count += 1
                        if self._count == 2:
                            data = await _whole_request(data, reader)
                            self.held.set()
                            await self.release.wait()
                            if self.drop:
                                return
                            was_held = True
                            responded.clear()
                    writer.write(data)
            if was_held:  # the engine cancels a request whose connection is closed
                await responded.wait()

    async def _responses(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, responded) -> None:
        with contextlib.closing(writer), contextlib.suppress(OSError):
            while data := await reader.read(65536):
                responded.set()
                writer.write(data)
        responded.set()

    async def start(self, *args: str, output: int, cwd: Path) -> asyncio.subprocess.Process:
        environ = {**os.environ, "XDG_STATE_HOME": str(self.folder), "PYTHONPATH": str(ROOT)}
        command = (sys.executable, "-m", "dnet_tui", "-H", f"unix://{self.socket}", *args)
        return await asyncio.create_subprocess_exec(
            *command, stdin=asyncio.subprocess.DEVNULL, stdout=output, stderr=output, env=environ, cwd=cwd
        )

    async def start_deploy(self, output: int) -> asyncio.subprocess.Process:
        line = "do --yes -- docker stack deploy --resolve-image never -c s.yml half"
        process = await self.start(*line.split(), output=output, cwd=self.folder)
        await asyncio.wait_for(self.held.wait(), 60)
        return process

    async def run(self, *args: str) -> tuple[int | None, str]:
        process = await self.start(*args, output=asyncio.subprocess.PIPE, cwd=Path("/"))
        output = await asyncio.wait_for(process.communicate(), 90)
        return process.returncode, b"".join(output).decode()

    @property
    def services(self) -> list[str]:
        return self.lab.manager.docker("service", "ls", "-f", "name=half_", "--format", "{{.Name}}").split()

    @property
    def _configs(self) -> list[dict]:
        listed = self.lab.manager.api("GET", "/configs")
        return [config for config in listed if config["Spec"]["Name"].startswith("dnet-tui.half.")]

    @property
    def lock(self) -> str:
        """The ID of the stack's lock; empty if there is none."""
        return next((config["ID"] for config in self._configs if config["Spec"]["Name"].endswith(".lock")), "")

    @property
    def revisions(self) -> list[tuple[str, list[str]]]:
        """The status and the services of each revision, oldest first."""
        revisions = sorted(filter(None, map(revision_of, self._configs)), key=lambda revision: revision.number)
        return [(revision.status, sorted(revision.data.services)) for revision in revisions]

    @property
    def records(self) -> list[Path]:
        return list((self.folder / "dnet-tui" / "unfinished").glob("*.json"))


@pytest.fixture
async def deploy(lab: Lab) -> AsyncIterator[Deploy]:
    with tempfile.TemporaryDirectory(prefix="recover") as folder:  # short enough for a socket
        deploy = Deploy(lab, Path(folder))
        server = await asyncio.start_unix_server(deploy.relay, deploy.socket)
        try:
            yield deploy
        finally:
            deploy.release.set()
            server.close()
            with contextlib.suppress(Exception):
                lab.manager.docker("stack", "rm", "half")


async def test_deploy_finishes_after_hangup(deploy: Deploy) -> None:
    master, terminal = pty.openpty()
    process = await deploy.start_deploy(terminal)
    os.close(terminal)
    os.close(master)
    process.send_signal(signal.SIGHUP)
    process.send_signal(signal.SIGTERM)
    deploy.release.set()
    assert await asyncio.wait_for(process.wait(), 90) in (128 + signal.SIGHUP, 128 + signal.SIGTERM)
    assert deploy.services == ["half_a", "half_b", "half_c"]
    assert [services for _, services in deploy.revisions] == [deploy.services]
    assert not deploy.lock
    assert not deploy.records


@pytest.mark.parametrize(("action", "services"), [("finish", ["half_a", "half_b", "half_c"]), ("undo", [])])
async def test_killed_deploy_is_finished_or_undone(deploy: Deploy, action: str, services: list[str]) -> None:
    process = await deploy.start_deploy(asyncio.subprocess.DEVNULL)
    process.kill()
    await process.wait()
    deploy.drop = True
    deploy.release.set()
    assert deploy.services == ["half_a"]
    assert "hunter2" not in deploy.records[0].read_text()
    if action == "undo":
        assert "was interrupted and may be incomplete; run dnet-tui recover" in (await deploy.run("services"))[1]
    code, output = await deploy.run("recover", action, "--yes")
    assert code == 0, output
    assert deploy.services == services
    assert ("half_default" in deploy.lab.manager.docker("network", "ls")) is bool(services)
    assert deploy.revisions[-1:] == [("deployed", services)] * bool(services)
    assert not deploy.lock
    assert not deploy.records


async def _until(condition: Callable[[], object]) -> None:
    async with asyncio.timeout(60):
        while not condition():
            await asyncio.sleep(0.1)


async def test_deploy_killed_while_it_waits_for_a_dependency_is_finished(deploy: Deploy) -> None:
    # GIVEN a deploy that is killed while it holds the lock and waits for the database to become healthy
    manager, quick = deploy.lab.manager, {"update_config": {"monitor": "1ms"}}
    db = {
        "image": BOX,
        "healthcheck": {"test": ["CMD", "test", "-e", "/healthy"], "interval": "500ms", "retries": 1000},
        "deploy": quick | {"placement": {"constraints": [f"node.hostname=={manager.name}"]}},
    }
    web = {"image": BOX, "depends_on": {"db": {"condition": "service_healthy"}}, "secrets": ["key"], "deploy": quick}
    file = {"name": "half", "services": {"db": db, "web": web}, "secrets": {"key": {"file": "key"}}}
    file["networks"] = {"default": {"name": "bridge", "external": True}}  # an overlay network would outlast the test
    (deploy.folder / "compose.yaml").write_text(json.dumps(file))
    (deploy.folder / "key").write_text("hush")
    deploy.release.set()
    line = "deploy --yes --resolve-image never"
    process = await deploy.start(*line.split(), output=asyncio.subprocess.DEVNULL, cwd=deploy.folder)
    await _until(lambda: process.returncode is not None or manager.docker("ps", "-qf", "name=half_db").strip())
    process.kill()
    await process.wait()
    abandoned = deploy.lock
    assert (deploy.services, bool(abandoned)) == (["half_db"], True)
    # WHEN it is finished THEN that takes over the lock without waiting for its expiry, and waits for the database too
    recovery = asyncio.create_task(deploy.run("recover", "finish", "--yes"))
    await _until(lambda: recovery.done() or deploy.lock not in ("", abandoned))
    await asyncio.sleep(0.5)
    assert not recovery.done(), recovery.result()
    assert deploy.services == ["half_db"]
    manager.docker("exec", manager.docker("ps", "-qf", "name=half_db").strip(), "touch", "/healthy")
    code, output = await recovery
    assert code == 0, output
    assert deploy.services == ["half_db", "half_web"]
    assert deploy.revisions[-1] == ("deployed", deploy.services)
    assert not deploy.lock
    assert not deploy.records


async def test_create_that_arrived_after_the_kill_is_recognised(deploy: Deploy) -> None:
    service = {
        "image": BOX,
        "command": ["sleep", "1d"],
        "environment": {"B": "1", "A": ""},
        "labels": {"empty": ""},
        "cap_add": ["NET_ADMIN", "CHOWN"],
        "volumes": ["/data"],
        "ports": ["80"],
        "healthcheck": {"test": "true", "interval": "5s"},
        "deploy": {"replicas": 0, "update_config": {"delay": "1s"}, "restart_policy": {"condition": "none"}},
    }
    (deploy.folder / "s.yml").write_text(json.dumps({"version": "3.8", "services": dict.fromkeys("abc", service)}))
    process = await deploy.start_deploy(asyncio.subprocess.DEVNULL)
    process.kill()
    await process.wait()
    deploy.release.set()
    await _until(lambda: "half_b" in deploy.services)
    deploy.lab.manager.docker("service", "create", "-d", "--no-resolve-image", "--replicas=0", "--name=half_c", BOX)
    try:
        code, output = await deploy.run("recover", "undo", "--yes")
        assert code == 0, output
        assert deploy.services == ["half_c"]
    finally:
        deploy.lab.manager.docker("service", "rm", "half_c")


async def test_deploy_does_not_wait_for_a_completed_one_shot_service(deploy: Deploy) -> None:
    service = {"image": BOX, "command": ["true"], "deploy": {"restart_policy": {"condition": "on-failure"}}}
    file = deploy.folder / "once.yml"
    file.write_text(json.dumps({"version": "3.8", "services": {"init": service}}))
    line = f"do --yes -- docker stack deploy --resolve-image never -c {file} half"
    code, output = await deploy.run(*line.split())
    assert code == 0, output
    assert deploy.lab.manager.docker("service", "ps", "half_init", "--format", "{{.CurrentState}}").startswith(
        "Complete"
    )
