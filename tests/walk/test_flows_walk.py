"""Connections in a real swarm, by every route to a service, seen as root and as a user without engine access."""

from __future__ import annotations

import json
import os
import re
import subprocess
from collections.abc import Callable, Iterator

import pytest

from tests.lab import lab as labs
from tests.lab.engine_api import TIMEOUT, wait_for
from tests.lab.fixtures import require_lab
from tests.lab.images import BOX, FULL
from tests.lab.lab import Lab
from tests.lab.node import CommandError
from tests.lab.program import dnet_tui, subcommand
from tests.lab.spec import LabSpec, NodeSpec, NodeUser
from tests.walk.tmux import Tmux

pytestmark = pytest.mark.lab
#: A user of the machine who may not use docker.
_GUEST = (NodeUser("guest", docker=False),)
#: Opens and closes connections without starting a program for each.
_CALL = "for i in $(seq {}); do until exec 3<>/dev/tcp/{}/{}; do sleep 0.1; done; exec 3>&-; done"
_LOOPBACK_SERVER = "httpd -p 127.0.0.1:5555; exec httpd -f -p 80"


@pytest.fixture(scope="module")
def flows_lab() -> Iterator[Lab]:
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
        lab.manager.docker(
            *create, "node.hostname==worker2", "--name=db", "-p", "8080:80", BOX, "sh", "-c", _LOOPBACK_SERVER
        )
        for address in ("db/80", f"{lab.nodes['worker1'].address}/8080"):
            wait_for(_is_reachable(lab, address), f"a response from {address}", TIMEOUT)
        yield lab
    finally:
        lab.down()


def _web(lab: Lab, script: str) -> None:
    """Runs a script in the container of ``web``."""
    worker = lab.nodes["worker1"]
    worker.docker("exec", worker.containers_of("web")[0], "bash", "-c", script)


def _is_reachable(lab: Lab, address: str) -> Callable[[], bool]:
    def check() -> bool:
        try:
            _web(lab, f"exec 3<>/dev/tcp/{address}")
        except CommandError:
            return False
        return True

    return check


def _flows(lab: Lab, *args: str) -> dict[tuple[object, ...], int]:
    """Returns connection counts, keyed by the other fields of each flow."""
    result = subprocess.run(subcommand(lab.manager, "flows", "--json", *args), capture_output=True, timeout=120)
    assert (result.returncode, result.stderr) == (0, b"")
    rows = [json.loads(line) for line in result.stdout.splitlines()]
    return {tuple(value for key, value in row.items() if key != "connections"): row["connections"] for row in rows}


def _log_in_as(lab: Lab, user: str) -> None:
    """Configures the login on the other nodes."""
    text = "".join(f'[nodes."{name}"]\nuser = "{user}"\n' for name in lab.nodes if name != "manager1")
    lab.manager.run("mkdir", "-p", "/root/.config/dnet-tui")
    lab.manager.run("cp", "/dev/stdin", "/root/.config/dnet-tui/config.toml", stdin=text)


def test_short_connections_are_counted_exactly(flows_lab: Lab) -> None:
    # WHEN web connects to db by virtual IP, task address and published port
    node_address = flows_lab.nodes["worker1"].address
    _web(
        flows_lab,
        "; ".join(_CALL.format(*call) for call in ((100, "db", 80), (20, "tasks.db", 80), (10, node_address, 8080))),
    )
    # THEN every connection is counted, and no other pair appears; the fixture may have left one more each
    _log_in_as(flows_lab, "root")
    flows = _flows(flows_lab)
    assert flows == {
        ("web", "db", 80, "tcp", "vip", "back"): pytest.approx(100.5, abs=0.5),
        ("web", "db", 80, "tcp", "task", "back"): 20,
        ("web", "db", 80, "tcp", "mesh", "ingress"): pytest.approx(10.5, abs=0.5),
    }
    # THEN a user without docker access on the other nodes sees the same
    _log_in_as(flows_lab, "guest")
    assert _flows(flows_lab, "db", "--tasks").keys() == {("web.1", "db.1", *flow[2:]) for flow in flows}
    # WHEN a node hides other users' processes THEN that is reported, and the rest is listed
    flows_lab.nodes["worker2"].run("mount", "-o", "remount,hidepid=2", "/proc")
    result = subprocess.run(subcommand(flows_lab.manager, "flows"), capture_output=True, timeout=120, text=True)
    flows_lab.nodes["worker2"].run("mount", "-o", "remount,hidepid=0", "/proc")
    assert result.returncode == 3
    assert "worker2 could not be queried: its /proc hides other users' processes" in result.stderr
    assert "vip" in result.stdout


def test_loopback_only_port_is_marked(flows_lab: Lab) -> None:
    command = dnet_tui(flows_lab.manager, "--view", "services")
    with Tmux(command, columns=160, rows=48) as screen:
        screen.wait("db")
        screen.type("/db")
        screen.keys("Enter", "m")
        screen.wait("Listening")
        screen.until(lambda text: bool(re.search("127.0.0.1 only +5555", text)), "a port that is marked")
