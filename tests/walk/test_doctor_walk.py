"""The doctor on a real swarm: it names what is wrong and nothing else."""

from __future__ import annotations

import pytest

from tests.lab.lab import Lab
from tests.walk.test_headless_walk import objects, run

pytestmark = pytest.mark.lab


def test_a_dropped_port_is_named_with_the_rule_that_drops_it(lab: Lab) -> None:
    rule = ["PREROUTING", "-p", "udp", "--dport", "4789", "-j", "DROP"]
    worker = lab.nodes["worker1"]
    worker.run("iptables", "-t", "raw", "-I", *rule)
    try:
        found = {one["cause"]: one for one in objects(run(lab, "doctor", "--json"))}
    finally:
        worker.run("iptables", "-t", "raw", "-D", *rule)

    # THEN one finding tells of all ways to that node; the lab's kernel lacks ip_vs
    assert found.keys() == {"vxlan-blocked", "kernel-module"}
    assert found["vxlan-blocked"]["where"] == {"node": "worker1", "from": "", "to": ""}
    assert found["vxlan-blocked"]["mend"] == "iptables -t raw -D PREROUTING -p udp -m udp --dport 4789 -j DROP"


def test_only_a_vxlan_interface_that_is_up_takes_the_port(lab: Lab) -> None:
    def clashes() -> int:
        return [one["cause"] for one in objects(run(lab, "doctor", "--json"))].count("port-clash")

    # GIVEN one as Docker has it for a moment whenever an overlay comes to a node
    worker = lab.nodes["worker1"]
    worker.run("ip", "link", "add", "vx-trial", "type", "vxlan", "id", "77", "dstport", "4789")
    try:
        assert clashes() == 0
        worker.run("ip", "link", "set", "vx-trial", "up")
        assert clashes() == 1
    finally:
        worker.run("ip", "link", "del", "vx-trial")
