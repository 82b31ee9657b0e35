"""A maintenance that is cancelled or killed at each step. After ``recover``, nothing of it remains.

The cases are independent, so ``-n 3`` shortens the run.
"""

from __future__ import annotations

import itertools
import os
import signal
import time
from collections.abc import Iterator

import pytest

from tests.lab.engine_api import wait_for
from tests.lab.images import BOX
from tests.lab.lab import Lab
from tests.walk.data_lab import DISK, finish, running, start, succeed, swarm
from tests.walk.test_data_faults_walk import access

pytestmark = [pytest.mark.lab, pytest.mark.batch(12)]

#: What dnet-tui prints as it reaches each step.
_STEPS = (
    "draining",
    "adding replicas",
    "left on",
    "scaling web back",
    "| begun",
    "rebooting",
    "activating",
    "checking\n",
)
_ENDINGS = ("cancel", "kill-finish", "kill-undo")
_COMMAND = "echo begun; echo run >>/run/runs; sleep 2"
#: Each ending once: with an extra replica, with a waiting database, and with a command that must not run twice.
_IN_CI = (("ssh", "adding replicas", "cancel"), ("ssh", "left on", "kill-undo"), ("ssh", "| begun", "kill-finish"))
_CASES = [
    pytest.param(*case, marks=[] if case in _IN_CI else [pytest.mark.slow])
    for case in itertools.product(("ssh", "relay"), _STEPS, _ENDINGS)
]


@pytest.fixture(scope="module")
def own_lab() -> Iterator[Lab]:
    with swarm("manager1", "worker1", "worker2") as lab:
        lab.allow_reboots()
        yield lab


def specs(lab: Lab) -> dict[str, object]:
    objects = (*lab.manager.api("GET", "/services"), *lab.manager.api("GET", "/nodes"))
    return {each["ID"]: each["Spec"] for each in objects if not each["Spec"].get("Name", "").startswith("dnet-tui")}


@pytest.fixture
def lab(own_lab: Lab) -> Iterator[Lab]:
    """``web`` and ``db``, which has a volume, run on worker2."""
    docker = own_lab.manager.docker
    own_lab.repair()
    for name, flags in (("web", "--publish=8080:80"), ("db", "--mount=src=tables,dst=/db")):
        pin = "node.hostname==worker2"
        docker("service", "create", "-d", "--no-resolve-image", f"--name={name}", f"--constraint={pin}", flags, BOX)
        running(own_lab, name)
        docker("service", "update", "-d", "--no-resolve-image", "--constraint-rm", pin, name)
    yield own_lab
    docker("service", "rm", "web", "db")
    own_lab.manager.run("sh", "-c", f"rm -rf {DISK}/*")
    own_lab.nodes["worker2"].run("rm", "-f", "/run/runs")
    wait_for(lambda: not any(each.containers_of("db") for each in own_lab.engines), "the end of db", 120)


@pytest.mark.parametrize(("way", "step", "ending"), _CASES)
def test_nothing_remains_after_recover(lab: Lab, way, step, ending) -> None:
    before, flags, node = specs(lab), access(lab, way), lab.nodes["worker2"]
    boot = node.run("cat", "/proc/sys/kernel/random/boot_id")
    # WHEN a maintenance is interrupted
    process = start(lab, "maintain", *flags, "--local-data=wait", "--run", _COMMAND, "--reboot", "worker2")
    while step not in (line := process.stdout.readline()):
        print(line, end="")
        assert line, f"it ended before {step}"
    time.sleep(0.1)
    os.killpg(process.pid, signal.SIGINT if ending == "cancel" else signal.SIGKILL)
    finish(process)
    wait_for(lambda: not lab.manager.run("sh", "-c", "pgrep -f 'm dnet_tu[i]' || true"), "its end", 400)
    succeed(lab, "recover", "finish" if ending == "kill-finish" else "undo", *flags)
    # THEN all is as before, and the command ran once at most
    assert specs(lab) == before
    assert (running(lab, "db")[0], bool(running(lab, "web"))) == (node, True)
    runs = node.run("sh", "-c", "cat /run/runs 2>/dev/null || true").count("run")
    assert runs == 1 if ending == "kill-finish" else runs <= 1
    assert ending != "kill-finish" or node.run("cat", "/proc/sys/kernel/random/boot_id") != boot
    assert "No unfinished" in succeed(lab, "recover")
    wait_for(lambda: "dnet-tui-" not in lab.manager.docker("ps", "--format={{.Names}}"), "the relay's end", 120)
