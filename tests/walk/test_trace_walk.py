"""Tracing on a real swarm: one fault of each kind is injected, diagnosed and fixed."""

from __future__ import annotations

import json
import os
import subprocess
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from typing import Any

import pytest

from tests.lab import lab as labs
from tests.lab.engine_api import TIMEOUT, wait_for
from tests.lab.fixtures import require_lab
from tests.lab.images import BOX
from tests.lab.lab import Lab
from tests.lab.program import dnet_tui, subcommand
from tests.lab.spec import LabSpec, NodeSpec
from tests.walk.tmux import Tmux

pytestmark = pytest.mark.lab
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


def _create(lab: Lab, name: str, node: str, *options: str) -> None:
    where = f"--constraint=node.hostname=={node}"
    lab.manager.docker(
        "service",
        "create",
        "-q",
        "--no-resolve-image",
        "--network=back",
        "--stop-grace-period=0s",
        "--update-monitor=1s",
        where,
        "--name",
        name,
        *options,
        BOX,
    )


def _trace(lab: Lab, *args: str) -> tuple[int, dict[str, Any]]:
    result = subprocess.run(subcommand(lab.manager, "trace", "--json", *args), capture_output=True, timeout=120)
    return result.returncode, json.loads(result.stdout)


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
def _no_virtual_ip(lab: Lab) -> Iterator[None]:
    """Drops packets to the virtual IP. That the lab's kernel also lacks IPVS must not get the blame."""
    virtual_ips = json.loads(lab.manager.docker("service", "inspect", "db", "--format={{json .Endpoint.VirtualIPs}}"))
    rule = ("OUTPUT", "-t", "raw", "-d", virtual_ips[0]["Addr"].partition("/")[0], "-j", "DROP")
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
        pytest.param(_proxy, "http-proxy", marks=pytest.mark.slow),
        pytest.param(_frozen, "process-frozen", marks=pytest.mark.slow),
        pytest.param(_no_common_network, "no-common-network", marks=pytest.mark.slow),
        pytest.param(_vxlan_blocked, "vxlan-blocked", marks=pytest.mark.slow),
        (_small_link, "mtu"),
        pytest.param(_no_virtual_ip, "firewall", marks=pytest.mark.slow),
        (_cable_pulled, "node-down"),
    ],
)
def test_fault_is_diagnosed_and_clears_once_fixed(
    shop: Lab, fault: Callable[[Lab], AbstractContextManager[None]], cause: str
) -> None:
    # WHEN a fault blocks web from reaching db
    with fault(shop):
        code, report = _trace(shop, "web", "db:80")
    # THEN it is reported with a message, at exactly one hop
    assert (code, report["verdict"], report["cause"]) == (1, "blocked", cause)
    assert report["sentence"].endswith(".")
    assert [hop["result"] for hop in report["hops"]].count("fail") == 1
    # AND without it nothing is found
    wait_for(lambda: _trace(shop, "web", "db:80")[0] == 0, "web reaches db again", TIMEOUT)


def test_overview_to_copied_fix_in_few_keystrokes(shop: Lab) -> None:
    # GIVEN a firewall rule between web and its database
    command = dnet_tui(shop.manager)
    with _vxlan_blocked(shop), Tmux(command) as screen:
        screen.wait("quorum")
        # WHEN a trace is started from web, with the first suggested target
        screen.keys("3")
        screen.wait("1/1")
        screen.select("web")
        screen.keys("T")
        screen.wait("from env var DB_HOST")
        screen.keys("Enter")
        # THEN the cause and the fix are shown
        screen.wait("vxlan-blocked")
        screen.wait("iptables -t raw -D PREROUTING")
        screen.keys("c")
        screen.wait("copied")
        assert screen.keystrokes < 10
