"""Who talks to whom in a real swarm: by every way to a service, as root and as users who may not ask the engines."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests.lab import lab as labs
from tests.lab.engine_api import PATIENCE, wait_for
from tests.lab.fixtures import require_lab
from tests.lab.images import BOX, FULL
from tests.lab.lab import Lab
from tests.lab.node import CommandError
from tests.lab.spec import LabSpec, NodeSpec, NodeUser
from tests.walk.tmux import Tmux

pytestmark = pytest.mark.lab
ROOT = Path(__file__).parents[2]
#: A user of the machine who may not use docker.
_GUEST = (NodeUser("guest", docker=False),)
#: Opens and closes connections without starting a program for each.
_CALL = "for i in $(seq {}); do until exec 3<>/dev/tcp/{}/{}; do sleep 0.1; done; exec 3>&-; done"
_SHY = "httpd -p 127.0.0.1:5555; exec httpd -f -p 80"


@pytest.fixture(scope="module")
def calling() -> Iterator[Lab]:
    """``web`` on one worker, ``db`` with a published port on the other."""
    require_lab()
    nodes = (NodeSpec("manager1", role="manager"), NodeSpec("worker1", users=_GUEST), NodeSpec("worker2", users=_GUEST))
    lab = labs.up(LabSpec(f"flows-{os.getpid()}", nodes, sample=False, nat=True), owner=os.getpid())
    try:
        lab.manager.docker("network", "create", "-d", "overlay", "back")
        create = ("service", "create", "-q", "--no-resolve-image", "--network=back", "--constraint")
        # Without this, a packet that comes late makes the kernel forget a closed connection: about one in 1,500 here.
        keep = "--sysctl=net.ipv4.tcp_rfc1337=1"
        lab.manager.docker(*create, "node.hostname==worker1", "--name=web", keep, FULL)
        lab.manager.docker(*create, "node.hostname==worker2", "--name=db", "-p", "8080:80", BOX, "sh", "-c", _SHY)
        for address in ("db/80", f"{lab.nodes['worker1'].address}/8080"):
            wait_for(_answers(lab, address), f"an answer at {address}", PATIENCE)
        yield lab
    finally:
        lab.down()


def _web(lab: Lab, script: str) -> None:
    """Runs a script in the container of ``web``."""
    worker = lab.nodes["worker1"]
    worker.docker("exec", worker.containers_of("web")[0], "bash", "-c", script)


def _answers(lab: Lab, address: str) -> Callable[[], bool]:
    def look() -> bool:
        try:
            _web(lab, f"exec 3<>/dev/tcp/{address}")
        except CommandError:
            return False
        return True

    return look


def _command(lab: Lab, *words: str) -> list[str]:
    return lab.manager.enter([sys.executable, "-m", "tui.cli", *words], cwd=ROOT)


def _flows(lab: Lab, *words: str) -> dict[tuple[object, ...], int]:
    """Connections by the rest of each object."""
    done = subprocess.run(_command(lab, "flows", "--json", *words), capture_output=True, timeout=120)
    assert (done.returncode, done.stderr) == (0, b"")
    rows = [json.loads(line) for line in done.stdout.splitlines()]
    return {tuple(value for key, value in row.items() if key != "connections"): row["connections"] for row in rows}


def _log_in_as(lab: Lab, user: str) -> None:
    """Configures the login on the other nodes."""
    text = "".join(f'[nodes."{name}"]\nuser = "{user}"\n' for name in lab.nodes if name != "manager1")
    lab.manager.run("mkdir", "-p", "/root/.config/dnet-tui")
    lab.manager.run("cp", "/dev/stdin", "/root/.config/dnet-tui/config.toml", stdin=text)


def test_short_connections_are_all_counted_and_nothing_else_is_shown(calling: Lab) -> None:
    # WHEN web calls db by its virtual address, its task's own and a published port
    way = calling.nodes["worker1"].address
    _web(calling, "; ".join(_CALL.format(*call) for call in ((100, "db", 80), (20, "tasks.db", 80), (10, way, 8080))))
    # THEN each connection is there, and no other pair; one more each may be left of the beginning
    _log_in_as(calling, "root")
    found = _flows(calling)
    assert found == {
        ("web", "db", 80, "tcp", "vip", "back"): pytest.approx(100.5, abs=0.5),
        ("web", "db", 80, "tcp", "task", "back"): 20,
        ("web", "db", 80, "tcp", "mesh", "ingress"): pytest.approx(10.5, abs=0.5),
    }
    # THEN so it is for somebody who may not use docker on the other nodes
    _log_in_as(calling, "guest")
    assert _flows(calling, "db", "--tasks").keys() == {("web.1", "db.1", *flow[2:]) for flow in found}
    # WHEN a node hides the processes of others, THEN it is said what would show them, and the rest is listed
    calling.nodes["worker2"].run("mount", "-o", "remount,hidepid=2", "/proc")
    done = subprocess.run(_command(calling, "flows"), capture_output=True, timeout=120, text=True)
    calling.nodes["worker2"].run("mount", "-o", "remount,hidepid=0", "/proc")
    assert done.returncode == 3
    assert "worker2 could not be asked: its /proc hides the processes of others" in done.stderr
    assert "vip" in done.stdout


def test_a_port_for_the_container_itself_is_marked(calling: Lab) -> None:
    with Tmux(_command(calling, "--view", "services"), columns=160, rows=48) as screen:
        screen.wait("db")
        screen.type("/db")
        screen.keys("Enter", "m")
        screen.wait("Listens on")
        screen.until(lambda text: bool(re.search("127.0.0.1 only +5555", text)), "a port that is marked")
