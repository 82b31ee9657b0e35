"""Container metrics on a real swarm: they match Docker's, and no collector is left running."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from datetime import datetime
from pathlib import Path

import pytest

from backends.watcher.program import TITLE
from tests.lab.images import BOX
from tests.lab.lab import Lab
from tests.walk.tmux import Tmux

pytestmark = pytest.mark.lab
ROOT = Path(__file__).parents[2]


@pytest.fixture
def busy(lab: Lab) -> Iterator[str]:
    """A busy container limited to 20 % of a core, with a short CFS period so that its load is steady."""
    worker = lab.nodes["worker1"]
    loop, limit = "while :; do :; done", ("--cpu-period", "20000", "--cpu-quota", "4000")
    container_id = worker.docker("run", "-d", "--name", "burner", "-m", "20m", *limit, BOX, "sh", "-c", loop).strip()
    yield container_id
    worker.docker("rm", "-f", container_id)


def collector_nodes(lab: Lab) -> list[str]:
    """Returns the nodes on which the metrics collector is running."""
    return [name for name, node in lab.nodes.items() if TITLE in node.run("ps", "-eo", "args")]


def cpu_by_docker(lab: Lab, container_id: str) -> float:
    """Percent of a core by the engine's counters. ``docker stats`` prints more where a hypervisor steals time: it
    leaves that time out of the whole."""
    stats = lab.nodes["worker1"].api("GET", f"/containers/{container_id}/stats?stream=false")
    used = stats["cpu_stats"]["cpu_usage"]["total_usage"] - stats["precpu_stats"]["cpu_usage"]["total_usage"]
    elapsed = datetime.fromisoformat(stats["read"]) - datetime.fromisoformat(stats["preread"])
    return used / 1e7 / elapsed.total_seconds()


def test_busiest_container_is_first_and_matches_docker_stats(lab: Lab, busy: str) -> None:
    line = f"cd {ROOT} && exec {sys.executable} -m tui.cli --view top"
    with Tmux(lab.manager.enter(["sh", "-c", line]), columns=80, rows=24) as app:
        app.until(lambda screen: "burner" in screen.splitlines()[4], "the busiest in the first row")
        app.keys("i")
        app.wait("while :; do")
    for _ in range(5):
        command = [sys.executable, "-m", "tui.cli", "stats", "--json", "burner"]
        measuring = subprocess.Popen(lab.manager.enter(command, cwd=ROOT), stdout=subprocess.PIPE)
        docker = cpu_by_docker(lab, busy)
        ours = json.loads(measuring.communicate(timeout=60)[0])
        if abs(ours["cpu"] - docker) <= 0.05 * docker:
            break
    else:
        pytest.fail(f"{ours['cpu']} % where docker says {docker} %")
    assert (ours["name"], ours["node"], ours["memory_limit"]) == ("burner", "worker1", 20 << 20)


def test_no_collector_remains_after_sigkill(lab: Lab) -> None:
    command = [sys.executable, "-m", "tui.cli", "top", "--follow"]
    following = subprocess.Popen(lab.manager.enter(command, cwd=ROOT), stdout=subprocess.DEVNULL)
    while len(collector_nodes(lab)) < len(lab.nodes):
        assert following.poll() is None
    os.kill(int(Path(f"/proc/{following.pid}/task/{following.pid}/children").read_text()), signal.SIGKILL)
    following.wait(10)
    time.sleep(5)
    assert collector_nodes(lab) == []
