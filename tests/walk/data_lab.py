"""A swarm of its own for tests that move, back up and restore data."""

from __future__ import annotations

import contextlib
import os
import subprocess
import sys
from collections.abc import Iterator

from tests.lab import lab as labs
from tests.lab.engine_api import wait_for
from tests.lab.fixtures import require_lab
from tests.lab.lab import Lab
from tests.lab.node import LabNode
from tests.lab.spec import REPOSITORY, LabSpec, NodeSpec

#: A file system on the manager for backups and for dnet-tui's state, so that both run out of space together.
DISK = "/run/disk"


@contextlib.contextmanager
def swarm(manager: str, *workers: str, seed: bool = False) -> Iterator[Lab]:
    require_lab()
    nodes = (NodeSpec(manager, role="manager"), *map(NodeSpec, workers))
    with labs.borrowed(LabSpec(f"data-{os.getpid()}", nodes, sample=False, seed=seed)) as lab:
        lab.manager.run("sh", "-c", f"mkdir {DISK} && mount -t tmpfs tmpfs {DISK}")
        yield lab


def start(lab: Lab, *args: str, stderr: int = subprocess.STDOUT) -> subprocess.Popen[str]:
    """Starts dnet-tui on the manager, without a terminal, in a process group of its own."""
    command = lab.manager.enter(
        [sys.executable, "-m", "dnet_tui", *args], cwd=REPOSITORY, environment={"XDG_STATE_HOME": f"{DISK}/state"}
    )
    return subprocess.Popen(
        command,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=stderr,
        text=True,
        start_new_session=True,
    )


def finish(process: subprocess.Popen[str]) -> tuple[int, str]:
    output = process.communicate(timeout=600)[0]
    words = process.args[process.args.index("dnet_tui") + 1 :]
    print(f"$ dnet-tui {' '.join(words)}\n{output}[exit {process.returncode}]")
    return process.returncode, output


def succeed(lab: Lab, *args: str) -> str:
    code, output = finish(start(lab, *args))
    assert code == 0, output
    return output


def running(lab: Lab, service: str) -> tuple[LabNode, str]:
    """Waits until the service has one container, which is that of its running task. Returns its node and ID."""
    found: list[tuple[LabNode, str]] = []

    def containers_on(node: LabNode) -> list[str]:
        """``docker ps`` omits a container that started while the engine's disk was full."""
        label = "com.docker.swarm.service.name"
        ids = [one["Id"] for one in node.api("GET", "/containers/json?all=1") if one["Labels"].get(label) == service]
        return [id[:12] for id in ids if node.api("GET", f"/containers/{id}/json")["State"]["Running"]]

    def is_running() -> bool:
        tasks = lab.manager.api("GET", "/tasks")
        up = [task["Status"] for task in tasks if task["DesiredState"] == task["Status"]["State"] == "running"]
        found[:] = [(node, id) for node in lab.engines for id in containers_on(node)]
        return len(found) == 1 and any(each["ContainerStatus"]["ContainerID"].startswith(found[0][1]) for each in up)

    wait_for(is_running, f"one running task of {service}", 180)
    return found[0]
