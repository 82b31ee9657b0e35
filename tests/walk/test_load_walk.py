"""Container metrics on a real swarm: they match Docker's, and no collector is left running."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import datetime
from itertools import combinations
from pathlib import Path

import pytest

from backends.nodes.metrics.program import TITLE
from tests.lab.engine_api import wait_for
from tests.lab.images import BOX
from tests.lab.lab import Lab
from tests.lab.program import dnet_tui, subcommand
from tests.walk.tmux import Tmux

pytestmark = pytest.mark.lab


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


@contextmanager
def cpu_range(lab: Lab, container_id: str) -> Iterator[Callable[[float], None]]:
    """Records a container's CPU time. Yields a check that a percentage is within 5 % of its usage at some time.

    Two programs never measure the same second, and on a busy machine the container gets less than its limit in some.
    """
    worker = lab.nodes["worker1"]
    pid = worker.api("GET", f"/containers/{container_id}/json")["State"]["Pid"]
    schedstat = Path(f"/proc/{worker.pid}/root/proc/{pid}/schedstat")
    samples, done = [], threading.Event()

    def record() -> None:
        while not done.wait(0.02):
            samples.append((time.monotonic(), int(schedstat.read_text().split()[0]) / 1e7))

    def matches(percent: float) -> None:
        rates = [(b - a) / (end - start) for (start, a), (end, b) in combinations(samples, 2) if end - start >= 0.8]
        assert 0.95 * min(rates) <= percent <= 1.05 * max(rates)

    recorder = threading.Thread(target=record)
    recorder.start()
    try:
        yield matches
    finally:
        done.set()
        recorder.join()


def test_busiest_container_is_first_and_matches_docker_stats(lab: Lab, busy: str) -> None:
    with Tmux(dnet_tui(lab.manager, "--view", "top"), columns=80, rows=24) as app:
        app.until(lambda screen: "burner" in screen.splitlines()[4], "the busiest in the first row")
        app.keys("i")
        app.wait("while :; do")
    with cpu_range(lab, busy) as matches:
        command = subcommand(lab.manager, "stats", "--json", "burner")
        ours = json.loads(subprocess.check_output(command, timeout=120))
        docker = cpu_by_docker(lab, busy)
    matches(ours["cpu"])
    matches(docker)
    assert (ours["name"], ours["node"], ours["memory_limit"]) == ("burner", "worker1", 20 << 20)


def test_no_collector_remains_after_sigkill(lab: Lab) -> None:
    following = subprocess.Popen(subcommand(lab.manager, "top", "--follow"), stdout=subprocess.DEVNULL)
    while len(collector_nodes(lab)) < len(lab.nodes):
        assert following.poll() is None
        time.sleep(0.1)
    os.kill(int(Path(f"/proc/{following.pid}/task/{following.pid}/children").read_text()), signal.SIGKILL)
    following.wait(10)
    wait_for(lambda: not collector_nodes(lab), "the end of all collectors", 15)
