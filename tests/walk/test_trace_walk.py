"""Why A cannot reach B, on a real swarm: one fault of each kind is made, found by its name, and mended."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path
from typing import Any

import pytest

from tests.lab import lab as labs
from tests.lab.engine_api import PATIENCE, wait_for
from tests.lab.fixtures import require_lab
from tests.lab.images import BOX
from tests.lab.lab import Lab
from tests.lab.spec import LabSpec, NodeSpec
from tests.walk.tmux import Tmux

pytestmark = pytest.mark.lab
ROOT = Path(__file__).parents[2]
NODES = (NodeSpec("manager1", role="manager"), NodeSpec("worker1"))


@pytest.fixture(scope="module")
def shop() -> Iterator[Lab]:
    """``web`` on the manager, ``db`` on the worker, virtual IPs that work."""
    require_lab()
    lab = labs.up(LabSpec(f"trace-{os.getpid()}", NODES, sample=False, nat=True), owner=os.getpid())
    try:
        lab.manager.docker("network", "create", "-d", "overlay", "back")
        _create(lab, "db", "worker1")
        _create(lab, "web", "manager1", "--env=DB_HOST=db")
        yield lab
    finally:
        lab.down()


def _create(lab: Lab, name: str, node: str, *more: str) -> None:
    where = f"--constraint=node.hostname=={node}"
    lab.manager.docker(
        "service", "create", "-q", "--no-resolve-image", "--network=back", where, "--name", name, *more, BOX
    )


def _trace(lab: Lab, *words: str) -> tuple[int, dict[str, Any]]:
    command = lab.manager.enter([sys.executable, "-m", "tui.cli", "trace", "--json", *words], cwd=ROOT)
    done = subprocess.run(command, capture_output=True, timeout=120)
    return done.returncode, json.loads(done.stdout)


# -- one fault of each kind ---------------------------------------------------------------------------------


@contextmanager
def _foreign_name(lab: Lab) -> Iterator[None]:
    web = lab.manager.containers_of("web")[0]
    lab.manager.docker("exec", web, "sh", "-c", "cp /etc/hosts /tmp/hosts; echo 192.0.2.9 db >>/etc/hosts")
    yield
    lab.manager.docker("exec", web, "sh", "-c", "cat /tmp/hosts >/etc/hosts")


@contextmanager
def _proxy(lab: Lab) -> Iterator[None]:
    lab.manager.docker("service", "update", "-q", "--env-add", "http_proxy=http://192.0.2.1:3128", "web")
    yield
    lab.manager.docker("service", "update", "-q", "--env-rm", "http_proxy", "web")


@contextmanager
def _frozen(lab: Lab) -> Iterator[None]:
    worker = lab.nodes["worker1"]
    worker.docker("pause", worker.containers_of("db")[0])
    yield
    worker.docker("unpause", worker.containers_of("db")[0])


@contextmanager
def _no_common_network(lab: Lab) -> Iterator[None]:
    lab.manager.docker("network", "create", "-d", "overlay", "elsewhere")
    lab.manager.docker("service", "update", "-q", "--network-add", "elsewhere", "--network-rm", "back", "db")
    yield
    lab.manager.docker("service", "update", "-q", "--network-add", "back", "--network-rm", "elsewhere", "db")


@contextmanager
def _vxlan_blocked(lab: Lab) -> Iterator[None]:
    rule = ("PREROUTING", "-t", "raw", "-p", "udp", "--dport", "4789", "-j", "DROP")
    lab.nodes["worker1"].run("iptables", "-I", *rule)
    yield
    lab.nodes["worker1"].run("iptables", "-D", *rule)


@contextmanager
def _small_link(lab: Lab) -> Iterator[None]:
    lab.nodes["worker1"].run("ip", "link", "set", "eth0", "mtu", "1400")
    yield
    lab.nodes["worker1"].run("ip", "link", "set", "eth0", "mtu", "1500")


@contextmanager
def _no_virtual_address(lab: Lab) -> Iterator[None]:
    """Takes away what stands in for IPVS, which the lab's kernel lacks."""
    found = json.loads(lab.manager.docker("service", "inspect", "db", "--format={{json .Endpoint.VirtualIPs}}"))
    rule = ("OUTPUT", "-t", "raw", "-d", found[0]["Addr"].partition("/")[0], "-j", "DROP")
    pid = lab.manager.docker("inspect", "--format={{.State.Pid}}", lab.manager.containers_of("web")[0]).strip()
    lab.manager.run("nsenter", "-t", pid, "-n", "iptables", "-I", *rule)
    yield
    lab.manager.run("nsenter", "-t", pid, "-n", "iptables", "-D", *rule)


@contextmanager
def _cable_pulled(lab: Lab) -> Iterator[None]:
    lab.nodes["worker1"].cut_link()
    yield
    lab.nodes["worker1"].restore_link()


@pytest.mark.parametrize(
    ("fault", "cause"),
    [
        (_foreign_name, "foreign-name"),
        (_proxy, "http-proxy"),
        (_frozen, "process-frozen"),
        (_no_common_network, "no-common-network"),
        (_vxlan_blocked, "vxlan-blocked"),
        (_small_link, "mtu"),
        (_no_virtual_address, "kernel-module"),
        (_cable_pulled, "node-down"),
    ],
)
def test_a_fault_is_named_and_gone_once_it_is_mended(
    shop: Lab, fault: Callable[[Lab], AbstractContextManager[None]], cause: str
) -> None:
    # WHEN something stands between web and db
    with fault(shop):
        code, found = _trace(shop, "web", "db:80")
    # THEN it is named, in a sentence, at the hop where it is
    assert (code, found["verdict"], found["cause"]) == (1, "blocked", cause)
    assert found["sentence"].endswith(".")
    assert [hop["result"] for hop in found["hops"]].count("fail") == 1
    # AND without it nothing is found
    wait_for(lambda: _trace(shop, "web", "db:80")[0] == 0, "web reaches db again", PATIENCE)


def test_from_the_overview_to_the_mend(shop: Lab) -> None:
    # GIVEN a database that a packet filter hides from its web service
    command = shop.manager.enter([sys.executable, "-m", "tui.cli"], cwd=ROOT)
    with _vxlan_blocked(shop), Tmux(command) as screen:
        screen.wait("services")
        # WHEN one goes to the services, to web, asks why it cannot reach, and takes what is offered first
        screen.keys("3")
        screen.wait("lab/box")
        screen.keys("j", "T")
        screen.wait("its DB_HOST names it")
        screen.keys("Enter")
        # THEN cause and mend are on the screen
        screen.wait("vxlan-blocked")
        screen.wait("iptables -t raw -D PREROUTING")
        screen.keys("c")
        screen.wait("copied")
        assert screen.keystrokes < 10
