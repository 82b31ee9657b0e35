"""A trace follows a lost packet on real nodes: inject a fault, trace, run the fix, trace again."""

from __future__ import annotations

import json
import subprocess
import sys
import time
from pathlib import Path

import pytest

from backends.diagnosis.faults.view import SETTLE_TIME
from tests.evidence.plugin import diagnose, recorded
from tests.lab.engine_api import wait_for
from tests.lab.fixtures import require_lab
from tests.lab.relay import slow
from tests.lab.spec import REPOSITORY
from tests.walk.fix_lab import confirmed
from tests.walk.packet_faults import DB, FAULTS, HEALTHY, MESH, M, W
from tests.walk.packet_lab import packet_lab
from tests.walk.test_headless_walk import objects

pytestmark = pytest.mark.lab
DNET_TUI = f"env PYTHONPATH={REPOSITORY} {sys.executable} -m tui.app.cli"
#: An interface, a rule and a packet size. DNET_SLOW=1 runs all.
ALWAYS = ("server veth down", "vxlan nftables", "mesh large responses")


@pytest.fixture(scope="module")
def bench():
    require_lab()
    with packet_lab() as bench:
        yield bench


@slow
@pytest.mark.parametrize("ends", HEALTHY)
def test_healthy_path_is_reached(bench, ends):
    report = bench.trace(ends)
    assert (report["verdict"], report["remarks"]) == ("reached", []), json.dumps(report, indent=1)


@slow
def test_doctor_finds_nothing_among_the_decoys(bench):
    time.sleep(SETTLE_TIME)  # the doctor passes over newer tasks
    findings = objects(diagnose(bench.lab, "doctor", "--json"))
    assert {one["cause"] for one in findings} <= {"kernel-module"}, findings


@pytest.mark.parametrize("name", [pytest.param(name, marks=() if name in ALWAYS else slow) for name in FAULTS])
def test_fault_is_named_and_its_fix_works(bench, name):
    fault = FAULTS[name]
    parts = [part for part in (fault.also, fault) if part is not None]
    try:
        for part in parts:
            bench.run(part.node, part.inject)
        report = bench.trace(fault.ends)
        text = json.dumps(report, indent=1, ensure_ascii=False)
        print(name, report["seconds"], report["message"], report["fix"], sep=" | ")
        assert (report["verdict"], report["cause"]) == ("blocked", fault.cause), text
        assert [hop["result"] for hop in report["hops"]].count("fail") == 1, text
        assert fault.names in text, text
        is_for_managers = report["fix"].startswith(("docker network create -d overlay", "docker service ", "dnet-tui "))
        assert report["fix_on"] in (("",) if is_for_managers else (fault.node, *(() if fault.fixed else ("",)))), text
        assert bool(report["fix"]) == fault.fixed, text
        if fault.fixed and fault.runs_fix:
            bench.run(fault.node, confirmed(report["fix"]))
            after = bench.trace(fault.ends)
            assert after["verdict"] == "reached", text + json.dumps(after, indent=1, ensure_ascii=False)
    finally:
        for part in parts:
            bench.run(part.node, part.undo, check=False)


@slow
@pytest.mark.parametrize("match", ["-m length --length 500:9000", "-m statistic --mode nth --every 3 --packet 0"])
def test_a_rule_for_pings_alone_is_no_fault(bench, match):
    bench.run(W, f"inside db iptables -I INPUT -p icmp {match} -j DROP")
    try:
        report = bench.trace(DB)
    finally:
        bench.run(W, "inside db iptables -F INPUT")
    assert report["verdict"] == "reached", report


@slow
def test_fix_spares_the_rule_that_has_taken_over_a_handle(bench):
    fault = FAULTS["vxlan nftables"]
    bench.run(W, fault.inject)
    try:
        fix = bench.trace(DB)["fix"]
        bench.run(W, f"{fault.undo}; {fault.inject.replace('udp dport 4789', 'tcp dport 3306')}")
        bench.run(W, fix, check=False)
        assert "3306" in bench.run(W, "nft list table inet t"), fix
    finally:
        bench.run(W, fault.undo)


@slow
def test_a_proxy_for_hosts_outside_is_no_fault(bench):
    bench.run(M, "docker run -d --name guest -e http_proxy=http://$OUT:3128 $BOX")
    try:
        report = bench.trace("guest 192.0.2.10:80")
    finally:
        bench.run(M, "docker rm -f guest")
    assert (report["verdict"], report["hops"][-1]["result"]) == ("reached", "unknown"), report


@slow
def test_loss_between_the_nodes_has_no_fix(bench):
    switch = ["nsenter", "-t", str(bench.lab.nodes[W].wire), "-n", "ebtables"]
    rule = ["FORWARD", "-p", "IPv4", "--ip-proto", "tcp", "--ip-dport", "8080", "-j", "DROP"]
    subprocess.run([*switch, "-I", *rule], check=True)
    try:
        report = bench.trace(MESH)
    finally:
        subprocess.run([*switch, "-D", *rule], check=True)
    assert (report["cause"], report["fix"]) == ("packet-dropped", ""), report


_MESH_RULES = "nsenter --net=/run/docker/netns/ingress_sbox iptables -t nat"
#: Rules that bypass the lab's imitation of IPVS. Their fixes need the real one: see ``test_ipvs_fixes_walk``.
BALANCERS = {
    "no snat": (MESH, f"{_MESH_RULES} -I POSTROUTING -j ACCEPT", "docker-rules-lost"),
    "no virtual ip": (
        "edge web:80",
        "inside edge iptables -t nat -I OUTPUT -p tcp --dport 80 -j ACCEPT; "
        "vip=$(docker service inspect -f '{{(index .Endpoint.VirtualIPs 0).Addr}}' web); "
        "nsenter --net=/run/docker/netns/lb_$(docker network ls -qf name=back | cut -c-9) "
        "ip address add ${vip%/*} dev eth0",
        "kernel-module",
    ),
}


@slow
@pytest.mark.parametrize("name", BALANCERS)
def test_broken_load_balancer_is_named(bench, name):
    if Path("/proc/net/ip_vs").exists():
        pytest.skip("the kernel's IPVS would take over")
    ends, inject, cause = BALANCERS[name]
    bench.run(M, inject)
    try:
        report = bench.trace(ends)
    finally:
        bench.run(M, inject.replace(" -I ", " -D ").replace(" add ", " del "))
    assert report["cause"] == cause, report


@slow
def test_hung_engine_is_a_remark_if_the_connection_works(bench):
    worker = bench.lab.nodes[W]
    worker.stop_engine()
    try:
        report = bench.trace(f"{M} {W}:8080")
    finally:
        worker.cont_engine()
    assert (report["verdict"], [one["cause"] for one in report["remarks"]]) == ("reached", ["engine-hung"]), report


@slow
def test_a_separate_data_path_is_healthy_until_it_has_no_route(bench):
    # GIVEN a worker that takes VXLAN packets at a second address
    token = bench.run(M, "docker swarm join-token -q worker").strip()
    bench.run(M, "ip address add 192.168.99.1/24 dev eth0")
    bench.run(W, "ip address add 192.168.99.2/24 dev eth0; docker swarm leave")
    bench.run(M, f"docker node rm -f {W}")
    bench.run(W, f"docker swarm join --advertise-addr $W --data-path-addr 192.168.99.2 --token {token} $M:2377")
    # Only the worker has such an address, so each node's route selects a source that the other does not expect.
    wait_for(lambda: bench.trace(DB)["cause"] == "node-address", "the service", 60)
    recorded.clear()  # traces of a node that is still joining
    for node in (M, W):
        bench.run(node, bench.trace(DB)["fix"])
    time.sleep(SETTLE_TIME)
    report = bench.trace(DB)
    assert (report["verdict"], report["remarks"]) == ("reached", []), report
    findings = bench.run(M, f"{DNET_TUI} doctor", check=False).splitlines()
    assert {line.split()[0] for line in findings if line[0] != " "} <= {"healthy:", "kernel-module"}, findings
    assert "192.168.99.2" in bench.run(M, f"{DNET_TUI} firewall --format iptables")

    bench.run(M, "ip route del 192.168.99.2; ip address del 192.168.99.1/24 dev eth0")
    report = bench.trace(DB)
    assert (report["cause"], "--data-path-addr" in json.dumps(report)) == ("node-address", True), report
