"""The doctor on a real swarm: it reports real faults and no others."""

from __future__ import annotations

import pytest

from tests.lab.lab import Lab
from tests.walk.test_headless_walk import objects, run

pytestmark = pytest.mark.lab


def test_blocked_vxlan_port_is_reported_with_its_iptables_rule(lab: Lab) -> None:
    rule = ["PREROUTING", "-p", "udp", "--dport", "4789", "-j", "DROP"]
    worker = lab.nodes["worker1"]
    worker.run("iptables", "-t", "raw", "-I", *rule)
    try:
        findings = {finding["cause"]: finding for finding in objects(run(lab, "doctor", "--json"))}
    finally:
        worker.run("iptables", "-t", "raw", "-D", *rule)

    # THEN one finding covers all paths to that node; the lab's kernel lacks ip_vs
    assert findings.keys() == {"vxlan-blocked", "kernel-module"}
    assert findings["vxlan-blocked"]["where"] == {"node": "worker1", "from": "", "to": ""}
    assert findings["vxlan-blocked"]["mend"] == "iptables -t raw -D PREROUTING -p udp -m udp --dport 4789 -j DROP"


def test_vxlan_port_clash_requires_the_interface_to_be_up(lab: Lab) -> None:
    def clashes() -> int:
        return [finding["cause"] for finding in objects(run(lab, "doctor", "--json"))].count("port-clash")

    # GIVEN a VXLAN interface that is down, as Docker briefly has whenever an overlay is extended to a node
    worker = lab.nodes["worker1"]
    worker.run("ip", "link", "add", "vx-trial", "type", "vxlan", "id", "77", "dstport", "4789")
    try:
        assert clashes() == 0
        worker.run("ip", "link", "set", "vx-trial", "up")
        assert clashes() == 1
    finally:
        worker.run("ip", "link", "del", "vx-trial")
