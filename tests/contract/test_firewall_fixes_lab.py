"""The doctor's fixes and the output of ``dnet-tui firewall``, run on nodes with real firewalls."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import msgspec
import pytest

from backends.diagnosis.firewall.decide import Decision
from backends.diagnosis.firewall.packet import FirewallPacket, Traversal
from backends.nodes.probe.responses import Rules
from tests.evidence.decisions import recorded_decision
from tests.evidence.plugin import diagnose, discard_last
from tests.lab import firewalls, sample
from tests.lab import lab as labs
from tests.lab.engine_api import wait_for
from tests.lab.firewalls import FIREWALLD, NFT, UFW
from tests.lab.fixtures import require_lab
from tests.lab.images import BOX
from tests.lab.lab import Lab
from tests.lab.relay import CREATE, REPOSITORY, as_ops, slow
from tests.lab.spec import LabSpec, NodeSpec, NodeUser
from tests.walk.test_headless_walk import objects, run

pytestmark = pytest.mark.lab

_FIREWALLS = {"plain": NFT, "ufw": UFW, "firewalld": FIREWALLD}
_RELOAD = {"plain": "", "ufw": "ufw reload", "firewalld": "firewall-cmd --reload"}
_PORTS = "2377/tcp 7946/tcp 7946/udp 4789/udp"
_RESET = {
    "plain": "for t in iptables iptables-legacy; do for c in INPUT OUTPUT; do $t -P $c ACCEPT; $t -F $c; done; done; "
    "nft add table inet host; nft delete table inet host",
    "ufw": "cp /usr/share/ufw/iptables/user*.rules /etc/ufw/; ufw default allow outgoing; "
    f"for port in 22/tcp {_PORTS}; do ufw allow $port; done; ufw reload",
    "firewalld": "rm -f /etc/firewalld/zones/public.xml /etc/firewalld/zones/drop.xml; firewall-cmd --reload; "
    f"firewall-cmd --permanent $(printf -- '--add-port=%s ' {_PORTS}); firewall-cmd --reload",
}


@pytest.fixture(scope="module")
def swarm() -> Iterator[Lab]:
    """Each node is named after its firewall."""
    require_lab()
    firewalls.fetch()
    nodes = (NodeSpec("plain", role="manager", users=(NodeUser("ops"),)), NodeSpec("ufw"), NodeSpec("firewalld"))
    with labs.borrowed(LabSpec(f"fw-fixes-{os.getpid()}", nodes, sample=False)) as lab:
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda name: firewalls.start(lab.nodes[name], _FIREWALLS[name]), _FIREWALLS))
        lab.wait_ready()
        lab.manager.run("rm", "-r", "/home/ops/.ssh")
        lab.manager.docker(*CREATE, "--name", "web", "--mode", "global", BOX)  # the relay service borrows its image
        wait_for(lambda: sample.running_tasks(lab.manager) == {"web": 3}, "the tasks", 60)
        yield lab


def findings(lab: Lab) -> list[dict[str, Any]]:
    """The lab's kernel lacks ip_vs."""
    return [one for one in objects(diagnose(lab, "doctor", "--json")) if one["cause"] != "kernel-module"]


def wait_healthy(lab: Lab) -> None:
    def is_healthy() -> bool:
        if found := findings(lab):
            discard_last()
        return not found

    wait_for(is_healthy, "a healthy swarm", 90)


def shell(lab: Lab, node: str, script: str) -> None:
    lab.nodes[node].run("sh", "-ec", script)


@slow
def test_helper_containers_detect_each_firewall_and_find_nothing(swarm: Lab) -> None:
    def as_user(command: str) -> list[dict[str, Any]]:
        done = subprocess.run(as_ops(swarm.manager, command, "--json"), capture_output=True, timeout=120)
        assert b"skipped" not in done.stdout, done.stderr
        return objects(done)

    detected = {one["node"]: (one["detected"], one["read"]) for one in as_user("firewall")}
    assert detected == {"plain": ("", True), "ufw": ("ufw", True), "firewalld": ("firewalld", True)}
    assert [one["cause"] for one in as_user("doctor")] == ["kernel-module"]


def _nft(hook: str, rules: str) -> str:
    return f"nft 'table inet host {{ chain {hook} {{ type filter hook {hook} priority 0; {rules}; }}; }}'"


def _zone(option: str) -> str:
    return f"firewall-cmd {option}; firewall-cmd --permanent {option}"


#: The one fault that runs without DNET_SLOW=1.
_ALWAYS = "ufw delete allow 4789/udp"
_FAULTS = [
    ("plain", "iptables-legacy -I INPUT -p udp --dport 4789 -j DROP", "iptables-legacy -D INPUT"),
    ("plain", "iptables -I OUTPUT -p udp --dport 4789 -j DROP", "iptables -D OUTPUT"),
    ("plain", "iptables -I INPUT -s $UFW -j DROP", "iptables -D INPUT"),
    ("plain", "iptables -I INPUT -p udp -m length --length 1400: -j DROP", "iptables -D INPUT"),
    ("plain", _nft("input", "udp dport 4789 counter drop"), "nft -as list chain inet host input | "),
    ("plain", _nft("input", "policy drop; meta l4proto tcp accept"), "nft insert rule inet host input ip saddr"),
    ("ufw", _ALWAYS, "ufw allow from"),
    ("ufw", "ufw deny 7946/tcp", "ufw delete deny"),
    ("ufw", "ufw prepend deny from $PLAIN to any port 4000:5000 proto udp", "ufw prepend allow from"),
    ("ufw", "ufw reject out on eth0 to any port 4789 comment 'a b'", "ufw delete reject out on eth0"),
    ("ufw", "ufw default deny outgoing", "ufw allow out to"),
    ("firewalld", _zone("--remove-port=4789/udp"), "firewall-cmd --zone=public"),
    ("firewalld", _zone("--add-rich-rule='rule port port=7946 protocol=udp drop'"), "firewall-cmd --zone=public"),
    ("firewalld", _zone("--zone=drop --add-source=$UFW"), "firewall-cmd --zone=drop"),
]


@pytest.mark.parametrize(
    ("node", "fault", "fix"), [pytest.param(*one, marks=() if one[1] == _ALWAYS else slow) for one in _FAULTS], ids=str
)
def test_the_doctors_fix_works_and_survives_a_reload(swarm: Lab, node: str, fault: str, fix: str) -> None:
    # GIVEN a firewall that blocks some of Swarm's traffic
    shell(swarm, node, f"PLAIN={swarm.manager.address} UFW={swarm.nodes['ufw'].address}; {fault}")
    try:
        # WHEN the doctor's fixes are run
        fixable = [one for one in findings(swarm) if one["fix"]]
        assert {one["fix_on"] for one in fixable} == {node}, fixable
        assert any(one["fix"].startswith(fix) for one in fixable), fixable
        for command in dict.fromkeys(one["fix"] for one in fixable):
            shell(swarm, node, command)
        # THEN it finds nothing, also after a reload
        wait_healthy(swarm)
        if _RELOAD[node]:
            shell(swarm, node, _RELOAD[node])
            assert findings(swarm) == []
    finally:
        shell(swarm, node, _RESET[node])


@slow
def test_a_node_that_is_down_gets_the_fix_for_the_managers_firewall(swarm: Lab) -> None:
    swarm.manager.run("iptables", "-I", "INPUT", "-s", swarm.nodes["ufw"].address, "-j", "DROP")
    try:
        wait_for(lambda: "ufw" not in swarm.ready_nodes(), "the node to be down", 60)
        (down,) = (one for one in findings(swarm) if one["cause"] == "node-down")
        shell(swarm, down["fix_on"], down["fix"])
        wait_healthy(swarm)
    finally:
        shell(swarm, "plain", _RESET["plain"])


_DENY_ALL = {
    "iptables": ("plain", "iptables-legacy -P INPUT DROP; iptables -P OUTPUT DROP"),
    "nft": ("plain", "; ".join(_nft(hook, "policy drop") for hook in ("input", "output", "forward"))),
    "ufw": ("ufw", f"for port in {_PORTS}; do ufw delete allow $port; done; ufw default deny outgoing"),
    "firewalld": ("firewalld", f"for port in {_PORTS}; do {_zone('--remove-port=$port')}; done"),
}


@slow
@pytest.mark.parametrize("format", _DENY_ALL)
def test_the_printed_rules_make_a_default_deny_node_work(swarm: Lab, format: str) -> None:
    # GIVEN a node that denies Swarm's ports
    node, deny = _DENY_ALL[format]
    shell(swarm, node, deny)
    try:
        # The doctor reports what both of its rounds find, and the other nodes may go down between them.
        wait_for(lambda: bool(findings(swarm)), "a finding", 90)
        # WHEN the output for that node is run there
        (record,) = objects(diagnose(swarm, "firewall", "--node", node, "--json"))
        assert record["format"] == format
        shell(swarm, node, run(swarm, "firewall", "--node", node).stdout.decode())
        shell(swarm, node, _RELOAD[node])
        # THEN the doctor finds nothing
        wait_healthy(swarm)
    finally:
        shell(swarm, node, _RESET[node])


#: A namespace behind the node, as a virtual machine would be, that serves port 80.
_GUEST = """
ip netns add guest; ip link add guest up type veth peer name eth0 netns guest; ip addr add 10.77.0.1/24 dev guest
ip -n guest link set eth0 up; ip -n guest addr add 10.77.0.2/24 dev eth0; ip -n guest route add default via 10.77.0.1
nsenter --net=/run/netns/guest busybox httpd -p 80
"""


@slow
@pytest.mark.parametrize("node", ["ufw", "firewalld"])
def test_forwarded_traffic_is_admitted(swarm: Lab, node: str) -> None:
    def connects() -> bool:
        attempt = "timeout 2 bash -c 'exec 3<>/dev/tcp/10.77.0.2/80' && echo open || true"
        return "open" in swarm.manager.run("sh", "-c", attempt)

    # GIVEN a node that routes to a guest
    shell(swarm, node, _GUEST)
    shell(swarm, "plain", f"ip route replace 10.77.0.0/24 via {swarm.nodes[node].address}")
    assert not connects()
    # WHEN the fix is run THEN the guest is reached
    read = "import json; from backends.on_node import firewall; print(json.dumps(firewall.rules()))"
    packet = FirewallPacket(Traversal.FORWARD, "tcp", swarm.manager.address, "10.77.0.2", 0, 80, 60, "eth0", "guest")

    def decision() -> Decision:
        text = swarm.nodes[node].run("env", f"PYTHONPATH={REPOSITORY}", sys.executable, "-c", read)
        return recorded_decision(msgspec.json.decode(text, type=Rules), packet)

    fix = str(decision().fix)
    assert fix.startswith({"ufw": "ufw route allow", "firewalld": "firewall-cmd --permanent"}[node])
    dockers = swarm.nodes[node].run("iptables", "-t", "nat", "-S")
    shell(swarm, node, f"{fix}; {fix}")
    assert connects()
    # AND Docker's rules are untouched, and the firewall's part of the fix survives a reload
    assert swarm.nodes[node].run("iptables", "-t", "nat", "-S") == dockers
    assert findings(swarm) == []
    shell(swarm, node, _RELOAD[node])
    if not connects():  # a reload of firewalld also removes the exception to Docker's policy for FORWARD
        again = decision()
        assert (again.owner, again.rule) == ("iptables", "table filter, chain FORWARD: policy DROP")
        assert "firewall-cmd" not in str(again.fix)
        shell(swarm, node, str(again.fix))
        assert connects()


@slow
def test_flushed_rules_of_docker_are_reported(swarm: Lab) -> None:
    swarm.manager.docker(*CREATE, "--name", "published", "-p", "8080:80", "--replicas", "0", BOX)
    swarm.manager.run("nft", "flush", "ruleset")
    assert [(one["cause"], one["fix_on"]) for one in findings(swarm)] == [("docker-rules-lost", "plain")]
