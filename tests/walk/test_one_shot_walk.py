"""The doctor of a user without root or an SSH key, on a real swarm whose firewalls leave the relay service no route."""

from __future__ import annotations

import contextlib
import os
import subprocess
from collections.abc import Iterator

import pytest

from backends.diagnosis.firewall.fixes import persistence_note
from tests.lab import lab as labs
from tests.lab.engine_api import wait_for
from tests.lab.fixtures import require_lab
from tests.lab.lab import Lab
from tests.lab.relay import as_ops
from tests.lab.spec import LabSpec, NodeSpec, NodeUser
from tests.walk.test_headless_walk import objects

# Each task must respond within 30 s, and a node starts six of them.
pytestmark = [pytest.mark.lab, pytest.mark.alone]
_VXLAN = "-p udp -m udp --dport 4789 -j DROP"


@pytest.fixture(scope="module")
def swarm() -> Iterator[Lab]:
    """A swarm with the sample. The user ``ops`` is in the manager's group docker, and has no SSH key."""
    require_lab()
    nodes = (NodeSpec("manager1", role="manager", users=(NodeUser("ops"),)), NodeSpec("worker1"), NodeSpec("worker2"))
    with labs.borrowed(LabSpec(f"oneshot-{os.getpid()}", nodes)) as lab:
        lab.manager.run("rm", "-r", "/home/ops/.ssh")
        yield lab


def _inventory(lab: Lab) -> list[str]:
    """Returns everything that carries one of dnet-tui's labels."""
    objects = [
        lab.manager.docker(kind, "ls", "-qf", "label=dnet-tui.relay") for kind in ("service", "config", "network")
    ]
    for node in lab.engines:
        objects += [node.docker(kind, "ls", "-aqf", "label=dnet-tui.helper") for kind in ("container", "image")]
    return "".join(objects).split()


def test_doctor_names_the_firewalls_by_one_shot_tasks(swarm: Lab) -> None:
    def in_front(*argv: str) -> None:
        subprocess.run(["nsenter", "-t", str(swarm.manager.wire), "-n", *argv], check=True)

    # GIVEN that only the swarm's ports are open, and 4789 is dropped on worker1 and in front of worker2
    strict = "INPUT -i eth0 -p tcp --syn -m multiport ! --dports 2377,7946 -j REJECT"
    rules = [(node.run, strict) for node in swarm.engines]
    rules += [
        (swarm.nodes["worker1"].run, f"INPUT {_VXLAN}"),
        (in_front, f"FORWARD -d {swarm.nodes['worker2'].address} {_VXLAN}"),
    ]
    with contextlib.ExitStack() as stack:
        for execute, rule in rules:
            execute("iptables", "-I", *rule.split())
            stack.callback(execute, "iptables", "-D", *rule.split())
        result = subprocess.run(as_ops(swarm.manager, "doctor", "--json"), capture_output=True, timeout=120)

    # THEN each worker is named with its cause; the lab's kernel lacks ip_vs
    findings = [one for one in objects(result) if one["cause"] != "kernel-module"]
    assert [(one["cause"], one["fix_on"]) for one in sorted(findings, key=lambda one: one["fix_on"])] == [
        ("vxlan-blocked", "worker1"),
        ("vxlan-blocked", "worker2"),
    ], result.stderr
    assert {one["fix_on"]: (one["evidence"], one["fix"]) for one in findings} == {
        "worker1": (
            [
                "4789 udp: arrived, but dropped by the target's firewall",
                f"iptables on worker1 drops it in table filter, chain INPUT: {_VXLAN}",
                persistence_note("iptables"),
            ],
            f"iptables -D INPUT {_VXLAN}",
        ),
        "worker2": (["4789 udp: sent, but did not arrive"], ""),
    }
    assert result.returncode == 1
    assert b"Gossip peers were not checked on worker1 and worker2, because" in result.stderr
    assert b"The other checks ran in temporary diagnostic tasks" in result.stderr
    assert b"could not be queried" not in result.stderr
    wait_for(lambda: not _inventory(swarm), "the removal of everything that dnet-tui created", 30)
