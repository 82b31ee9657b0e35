"""``--via-swarm`` behind the real ufw and firewalld, as a member of the group docker who is not root and has no key."""

from __future__ import annotations

import difflib
import json
import os
import subprocess
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

import pytest

from backends.model.access.relay_service import Route
from tests.contract.test_relay_service_commands_lab import test_exec_and_cp, test_forward
from tests.lab import firewalls, sample
from tests.lab import lab as labs
from tests.lab.firewalls import FIREWALLD, UFW, UFW_BOTH_WAYS, Firewall
from tests.lab.fixtures import require_lab
from tests.lab.images import BOX, FULL
from tests.lab.lab import Lab
from tests.lab.relay import CREATE, WORKERS, as_ops, assert_nothing_added, inventory, rows, slow, timed
from tests.lab.spec import LabSpec, NodeSpec, NodeUser

__all__ = ["test_exec_and_cp", "test_forward"]  # they run here on this module's shop
pytestmark = pytest.mark.lab

_MANAGER = "manager1"
_NODES = (
    NodeSpec(_MANAGER, role="manager", users=(NodeUser("ops"),)),
    NodeSpec("old", engine="old"),
    NodeSpec("current", engine="current"),
)
_GET = "exec 3<>/dev/tcp/{}/{}; printf 'GET / HTTP/1.0\\r\\n\\r\\n' >&3; cat <&3"


class Case(NamedTuple):
    firewall: Firewall
    nodes: tuple[str, ...]
    """The nodes that run the firewall."""
    routes: Mapping[str, Route] = dict.fromkeys(WORKERS, Route.OVERLAY)


_CASES = {
    "ufw-everywhere": Case(UFW, (_MANAGER, *WORKERS)),
    "ufw-manager": Case(UFW, (_MANAGER,)),
    "ufw-outgoing": Case(UFW_BOTH_WAYS, ("current",), {"old": Route.HOST, "current": Route.OVERLAY}),
    "firewalld-everywhere": Case(FIREWALLD, (_MANAGER, *WORKERS)),
    "firewalld-manager": Case(FIREWALLD, (_MANAGER,)),
}


@pytest.fixture(
    scope="module", params=[pytest.param(name, marks=() if name == "ufw-everywhere" else slow) for name in _CASES]
)
def case(request: pytest.FixtureRequest) -> Case:
    return _CASES[request.param]


@pytest.fixture(scope="module")
def shop(case: Case) -> Iterator[Lab]:
    """A swarm that was formed behind its firewalls. Afterwards, checks that nothing is left and no firewall changed."""
    require_lab()
    firewalls.fetch()
    with labs.borrowed(LabSpec(f"real-fw-{os.getpid()}", _NODES, swarm=False, sample=False)) as lab:
        walled = [lab.nodes[name] for name in case.nodes]
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda node: firewalls.start(node, case.firewall), walled))
        lab.manager.run("rm", "-r", "/home/ops/.ssh")
        _deploy(lab)
        objects, settings = inventory(lab), [firewalls.configuration(node, case.firewall) for node in walled]
        yield lab
        assert_nothing_added(lab, objects)
        for node, before in zip(walled, settings, strict=True):
            changes = "\n".join(difflib.unified_diff(before, firewalls.configuration(node, case.firewall)))
            assert not changes, f"{node.name}: {changes}"


def _deploy(lab: Lab) -> None:
    """Forms the swarm, and runs ``db`` on the old engine and ``web`` on the current one."""
    manager = lab.manager
    manager.docker("swarm", "init", "--advertise-addr", manager.address)
    token = manager.docker("swarm", "join-token", "-q", "worker").strip()
    for name in WORKERS:
        lab.nodes[name].docker("swarm", "join", "--token", token, manager.address)
    manager.docker("network", "create", "-d", "overlay", "shop")
    calls = f'until timeout 2 bash -c "{_GET.format("web", 80)}"; do sleep 0.5; done; sleep 9999'
    for name, node, *command in (("web", "current", BOX), ("db", "old", FULL, "bash", "-c", calls)):
        options = ("--network=shop", "--endpoint-mode=dnsrr", f"--constraint=node.hostname=={node}")
        manager.docker(*CREATE, f"--name={name}", *options, *command)
    timed("the services run", lambda: sample.running_tasks(manager) == {"web": 1, "db": 1})
    timed("db reaches web", lambda: "lab box" in manager.docker("service", "logs", "db"))
    timed("the gateway bridges", lambda: all("docker_gwbridge" in one.docker("network", "ls") for one in lab.engines))


def test_routes(shop: Lab, case: Case) -> None:
    assert {row["name"]: row["route"] for row in rows(shop, "nodes") if row["name"] in WORKERS} == case.routes


@slow
def test_ps_and_stats(shop: Lab) -> None:
    with ThreadPoolExecutor() as pool:
        containers, stats = pool.map(lambda args: rows(shop, *args), (["ps"], ["stats", "db", "web"]))
    assert {(row["node"], row["service"]) for row in containers} == {("old", "db"), ("current", "web")}
    assert {row["node"] for row in stats if row["memory"] and row["rx"] is not None} == set(WORKERS), stats


def test_doctor_raises_no_false_alarm(shop: Lab) -> None:
    argv = as_ops(shop.manager, "doctor", "--json", "--timeout=60")
    done = subprocess.run(argv, capture_output=True, text=True, timeout=180)
    findings = [json.loads(line) for line in done.stdout.splitlines()]
    # This machine's kernel may lack ip_vs.
    assert [one for one in findings if one["cause"] != "kernel-module"] == []
    assert done.returncode == (1 if findings else 0), done.stderr
    # No node was skipped, or examined only by one-shot tasks.
    assert [line for line in done.stderr.splitlines() if "starting the relay service" not in line] == []
