"""``dnet-tui update-network`` under a web service, PostgreSQL and two containers, also if it is killed."""

from __future__ import annotations

import os
import signal
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab.engine_api import wait_for
from tests.lab.images import BOX
from tests.lab.lab import Lab
from tests.lab.network_stack import MTU, NETWORK, NetworkStack, load_images
from tests.walk.data_lab import finish, running, start, succeed, swarm

pytestmark = [pytest.mark.lab, pytest.mark.batch(6)]

_TEMPORARY = f"0-temporary-{NETWORK}"
#: What dnet-tui prints as it reaches each step, and which occurrence is meant.
_STEPS = [
    (f"creating {_TEMPORARY}", 1),
    (f"adding {_TEMPORARY} to", 1),
    ("starting shop_db", 1),
    (f"removing {NETWORK} from", 1),
    (f"removing {NETWORK}\n", 1),
    (f"creating {NETWORK}", 1),
    (f"adding {NETWORK} to", 1),
    ("stopping shop_db", 2),
    (f"removing {_TEMPORARY} from", 1),
    (f"removing {_TEMPORARY}\n", 1),
]


@pytest.fixture(scope="module")
def own_lab() -> Iterator[Lab]:
    with swarm("manager1", "worker1", "worker2") as lab:
        load_images(lab)
        yield lab


@pytest.fixture
def stack(own_lab: Lab) -> Iterator[NetworkStack]:
    """Also attaches the running container ``tool`` and the stopped container ``spare``, on a worker."""
    worker = own_lab.nodes["worker1"]
    with tempfile.TemporaryDirectory(dir="/dev/shm") as witness:
        stack = NetworkStack(own_lab, Path(witness), {}, with_virtual_ip=("db",))
        stack.deploy()
        stack.wait_until_up()
        for name in ("tool", "spare"):
            worker.docker("run", "-d", f"--name={name}", f"--network={NETWORK}", f"--network-alias={name}-alias", BOX)
        worker.docker("stop", "spare")
        yield stack
        worker.docker("rm", "-f", "tool", "spare")
        stack.remove()
        wait_for(lambda: not any(node.docker("ps", "-aq") for node in own_lab.engines), "the last container's end", 60)
        for node in own_lab.engines:
            node.docker("volume", "rm", "-f", "shop_data")


def specs(stack: NetworkStack) -> dict[str, object]:
    """With the network's name in place of its ID."""
    id = stack.network()["Id"]
    return {name: str(service["Spec"]).replace(id, NETWORK) for name, service in stack.services().items()}


def assert_works(stack: NetworkStack, before: dict[str, object], home: str) -> None:
    stack.wait_until_up()
    worker = stack.lab.nodes["worker1"]
    assert specs(stack) == before
    assert stack.network()["Labels"] == {"com.docker.stack.namespace": "shop", "team": "shop"}
    assert _TEMPORARY not in stack.lab.manager.docker("network", "ls")
    worker.docker("start", "spare")
    for name in ("www", "tool-alias"):
        worker.docker("exec", "spare", "wget", "-qO-", f"http://{name}/")
    node, container = running(stack.lab, "shop_db")
    acknowledged = set((stack.witness / "rows").read_text().split())
    psql = "$BIN/psql -qAtX -h /tmp -U postgres -c 'SELECT id FROM orders' >/witness/dump"
    node.docker("exec", container, "sh", "-c", psql)
    servers = (stack.witness / "servers").read_text()
    assert acknowledged - set((stack.witness / "dump").read_text().split()) == set(), servers
    assert (node.name, " second" in servers) == (home, False), servers
    assert "No unfinished" in succeed(stack.lab, "recover")


def test_the_mtu_and_subnet_change_and_the_next_deploy_restarts_nothing(stack: NetworkStack) -> None:
    before, home = specs(stack), running(stack.lab, "shop_db")[0].name
    # WHEN both change
    output = succeed(stack.lab, "update-network", "--yes", "--mtu=1400", "--subnet=10.77.0.0/24", NETWORK)
    # THEN everything is on the new network under its old names, with all rows
    assert "A trace across it passes." in output
    assert_works(stack, before, home)
    interface = stack.lab.nodes["worker1"].docker("exec", "tool", "ip", "-o", "address")
    assert (stack.network()["Options"][MTU], " 10.77.0." in interface) == ("1400", True)
    tasks = {task["ID"] for task in stack.tasks()}
    stack.deploy()
    time.sleep(2)
    assert {task["ID"] for task in stack.tasks()} == tasks


@pytest.mark.slow
@pytest.mark.parametrize("ending", ["finish", "undo"])
@pytest.mark.parametrize(("step", "occurrence"), _STEPS)
def test_nothing_remains_after_a_kill_and_recover(stack: NetworkStack, step, occurrence, ending) -> None:
    before, home = specs(stack), running(stack.lab, "shop_db")[0].name
    process = start(stack.lab, "update-network", "--yes", "--mtu=1400", NETWORK)
    for _ in range(occurrence):
        while step not in (line := process.stdout.readline()):
            assert line, f"it ended before {step}"
    os.killpg(process.pid, signal.SIGKILL)
    finish(process)
    is_committed = step == f"removing {_TEMPORARY}\n"
    succeed(stack.lab, "recover", "finish" if is_committed else ending, "--yes")
    assert_works(stack, before, home)
    assert stack.network()["Options"].get(MTU) == ("1400" if is_committed or ending == "finish" else None)
