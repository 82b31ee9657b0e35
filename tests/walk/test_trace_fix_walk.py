"""On a real swarm: names as the client types them, and fixes that are run from the trace page."""

from __future__ import annotations

import json
import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest

from tests.lab import engines, firewalls
from tests.lab import lab as labs
from tests.lab.engine_api import TIMEOUT, wait_for
from tests.lab.fixtures import require_lab
from tests.lab.images import BOX
from tests.lab.lab import Lab
from tests.lab.program import dnet_tui, subcommand
from tests.lab.relay import as_ops, slow
from tests.lab.spec import LabSpec, NodeSpec, NodeUser
from tests.walk.tmux import Tmux

pytestmark = pytest.mark.lab

NODES = (NodeSpec("manager1", role="manager", users=(NodeUser("ops"),)), NodeSpec("worker1"))
RULE = ("INPUT", "-p", "udp", "--dport", "4789", "-j", "DROP")


@pytest.fixture(scope="module")
def shop() -> Iterator[Lab]:
    """The container ``web`` on the manager, and ``shop_db`` on the worker. The user ``ops`` has no SSH key."""
    require_lab()
    lab = labs.up(LabSpec(f"fix-{os.getpid()}", NODES, sample=False), owner=os.getpid())
    try:
        docker = lab.manager.docker
        lab.manager.run("rm", "-r", "/home/ops/.ssh")
        docker("network", "create", "-d", "overlay", "--attachable", "--subnet=10.77.0.0/24", "back")
        docker("network", "create", "hidden")
        options = ("--network=name=back,alias=db,alias=store", "--constraint=node.hostname==worker1")
        docker(
            "service", "create", "-d", "--no-resolve-image", "--endpoint-mode=dnsrr", "--name=shop_db", *options, BOX
        )
        hosts = ("--add-host=host.docker.internal:host-gateway", "--add-host=shop_db:10.77.0.200")
        docker("run", "-d", "--name=web", "--network=back", *hosts, BOX)
        docker("run", "-d", "--name=cache", "--network=back", "--network-alias=store", "--publish=8081:80", BOX)
        docker("run", "-d", "--name=vault", "--network=hidden", "--network-alias=secrets", BOX)
        wait_for(lambda: "Running" in docker("service", "ps", "--format={{.CurrentState}}", "shop_db"), "db", TIMEOUT)
        yield lab
    finally:
        lab.down()


def _trace(lab: Lab, target: str) -> tuple[int, dict[str, Any]]:
    result = subprocess.run(subcommand(lab.manager, "trace", "--json", "web", target), capture_output=True, timeout=120)
    return result.returncode, json.loads(result.stdout)


def _open_trace(screen: Tmux, target: str) -> None:
    screen.wait("manager1")
    screen.keys(":")
    screen.type(f"trace web {target}")
    screen.wait("Diagnoses why web")
    screen.keys("Enter")


def _has_rule(lab: Lab, node: str) -> bool:
    return "--dport 4789 -j DROP" in lab.nodes[node].run("iptables", "-S", "INPUT")


@contextmanager
def _vxlan_blocked(lab: Lab, *nodes: str) -> Iterator[None]:
    for node in nodes:
        lab.nodes[node].run("iptables", "-I", *RULE)
    try:
        yield
    finally:
        for node in filter(lambda one: _has_rule(lab, one), nodes):
            lab.nodes[node].run("iptables", "-D", *RULE)


@pytest.mark.parametrize(
    ("target", "cause", "text"),
    [
        pytest.param("tasks.db:80", "", "reaches shop_db:80", marks=slow),
        ("secrets:80", "name-not-found", "exists only on hidden"),
        pytest.param("DB.back.:80", "", "reaches shop_db:80", marks=slow),
        pytest.param("host.docker.internal:22", "", "reaches manager1:22", marks=slow),
        pytest.param("localhost:80", "", "the container itself", marks=slow),
        pytest.param("shop_db:80", "foreign-name", "10.77.0.200, which is not an address", marks=slow),
        pytest.param("manager1:8081/udp", "port-not-published", "cache", marks=slow),
        pytest.param("bd:80", "name-not-found", "Did you mean db?", marks=slow),
        pytest.param("store:80", "ambiguous-name", "cache and shop_db", marks=slow),
        pytest.param("localhost:5432", "not-listening", "web itself", marks=slow),
    ],
)
def test_name_is_resolved_in_the_client(shop: Lab, target: str, cause: str, text: str) -> None:
    code, report = _trace(shop, target)
    assert (code, report["cause"]) == (int(bool(cause)), cause)
    assert text in report["message"]


def test_fix_runs_on_its_node_only_after_the_confirmation(shop: Lab) -> None:
    # GIVEN a rule on the worker that drops overlay traffic
    with _vxlan_blocked(shop, "worker1"), Tmux(dnet_tui(shop.manager)) as screen:
        _open_trace(screen, "db:80")
        screen.wait("vxlan-blocked")
        # WHEN the plan is shown THEN nothing has changed yet
        screen.keys("f")
        screen.wait("Run the fix on worker1?")
        assert _has_rule(shop, "worker1")
        # WHEN it is confirmed THEN the rule is gone, the trace repeats, and the journal has the command
        screen.answer("y")
        screen.wait("The fix ran on worker1: exit code 0.")
        screen.wait(" reachable")
        assert not _has_rule(shop, "worker1")
        screen.type(":journal")
        screen.keys("Enter")
        screen.wait("Shell on worker1: iptables")


@slow
def test_plan_of_an_nftables_fix_shows_the_rule(shop: Lab) -> None:
    worker, chain = shop.nodes["worker1"], "chain c { type filter hook input priority 0; udp dport 4789 counter drop; }"
    firewalls.fetch()
    worker.run("mount", "-t", "overlay", "-o", f"lowerdir={engines.cache_folder()}/firewalls/usr:/usr", "none", "/usr")
    worker.run("nft", f"table inet t {{ {chain}; }}")
    try:
        with Tmux(dnet_tui(shop.manager)) as screen:
            _open_trace(screen, "db:80")
            screen.wait("vxlan-blocked")
            screen.keys("f")
            print(screen.wait("Checks that the nftables handle"))
            screen.answer("y")
            screen.wait("The fix ran on worker1: exit code 0.")
            screen.wait(" reachable")
    finally:
        worker.run("nft", "delete table inet t")


@slow
def test_read_only_session_refuses_the_fix(shop: Lab) -> None:
    with _vxlan_blocked(shop, "worker1"), Tmux(dnet_tui(shop.manager, "--readonly")) as screen:
        _open_trace(screen, "db:80")
        screen.wait("vxlan-blocked")
        screen.keys("f")
        assert "Run the fix" not in screen.wait("run fix: ")
        assert _has_rule(shop, "worker1")


@slow
def test_user_without_root_or_ssh_key_fixes_both_nodes(shop: Lab) -> None:
    with _vxlan_blocked(shop, "worker1", "manager1"), Tmux(as_ops(shop.manager)) as screen:
        _open_trace(screen, "db:80")
        screen.wait("Start a helper container")
        screen.answer("y")
        for node, how in (("worker1", "through dnet-tui's relay service"), ("manager1", "in a helper container")):
            screen.wait(f"The firewall on {node}", 60)
            screen.keys("f")
            screen.wait(how)
            screen.answer("y")
            screen.wait(f"The fix ran on {node}: exit code 0.")
        screen.wait(" reachable")


@slow
def test_docker_command_gets_its_ordinary_plan(shop: Lab) -> None:
    with Tmux(dnet_tui(shop.manager)) as screen:
        _open_trace(screen, "secrets:80")
        screen.wait("docker network connect hidden web")
        screen.keys("f")
        screen.wait("details and command")
        assert "hidden" not in shop.manager.docker("inspect", "web")
        screen.answer("y")
        screen.wait("web reaches vault:80")
    shop.manager.docker("network", "disconnect", "hidden", "web")
