"""The walk to the busiest container: found by screen and script, as docker itself measures it; nothing stays behind."""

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

from tests.lab.images import BOX
from tests.lab.lab import Lab
from tests.walk.tmux import Tmux

pytestmark = pytest.mark.lab
ROOT = Path(__file__).parents[2]


@pytest.fixture
def busy(lab: Lab) -> Iterator[str]:
    """A container on the worker that wants a whole core and gets a fifth of one, in slices so short that each second
    is like the next, also on a busy machine."""
    worker = lab.nodes["worker1"]
    loop, limit = "while :; do :; done", ("--cpu-period", "20000", "--cpu-quota", "4000")
    ident = worker.docker("run", "-d", "--name", "burner", "-m", "20m", *limit, BOX, "sh", "-c", loop).strip()
    yield ident
    worker.docker("rm", "-f", ident)


def readers(lab: Lab) -> list[str]:
    """Nodes on which something of ours runs."""
    return [name for name, node in lab.nodes.items() if "dnet-tui reads" in node.run("ps", "-eo", "args")]


def cpu_by_docker(lab: Lab, ident: str) -> float:
    """Percent of a core by the engine's counters. ``docker stats`` prints more where a hypervisor steals time: it
    leaves that time out of the whole."""
    told = lab.nodes["worker1"].api("GET", f"/containers/{ident}/stats?stream=false")
    used = told["cpu_stats"]["cpu_usage"]["total_usage"] - told["precpu_stats"]["cpu_usage"]["total_usage"]
    took = datetime.fromisoformat(told["read"]) - datetime.fromisoformat(told["preread"])
    return used / 1e7 / took.total_seconds()


def test_the_busiest_container_is_on_top_and_its_figures_are_dockers(lab: Lab, busy: str) -> None:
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


def test_nothing_runs_on_any_node_after_a_kill(lab: Lab) -> None:
    command = [sys.executable, "-m", "tui.cli", "top", "--follow"]
    following = subprocess.Popen(lab.manager.enter(command, cwd=ROOT), stdout=subprocess.DEVNULL)
    while len(readers(lab)) < len(lab.nodes):
        assert following.poll() is None
    os.kill(int(Path(f"/proc/{following.pid}/task/{following.pid}/children").read_text()), signal.SIGKILL)
    following.wait(10)
    time.sleep(5)
    assert readers(lab) == []
