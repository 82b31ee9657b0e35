"""A trace follows a lost packet on real nodes: inject a fault, trace, run the fix, trace again."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from string import Template

import pytest

from tests.lab import engines, firewalls
from tests.lab import lab as labs
from tests.lab.engine_api import TIMEOUT, wait_for
from tests.lab.fixtures import require_lab
from tests.lab.images import BOX
from tests.lab.relay import slow
from tests.lab.spec import REPOSITORY, LabSpec, NodeSpec
from tests.walk.packet_faults import DB, FAULTS, FUNCTIONS, HEALTHY, MESH, OUT, SET_UP, M, W

pytestmark = pytest.mark.lab
NODES = (NodeSpec(M, role="manager"), NodeSpec(W), NodeSpec(OUT, role="none", engine=False, ssh=False))
#: One fault for each kind of place. DNET_SLOW=1 runs all.
ALWAYS = ("server veth down", "vxlan nftables", "mesh large responses", "dead tunnel", "ipv6 rule", "udp rule")


class Bench:
    def __init__(self, lab):
        self.lab = lab
        self.values = {"M": lab.nodes[M].address, "W": lab.nodes[W].address, "OUT": lab.nodes[OUT].address}
        self.values |= {"BOX": BOX, "LAN": self.values["W"].rpartition(".")[0]}

    def run(self, node, script, check=True):
        command = ["bash", "-ec" if check else "-c", FUNCTIONS + script]
        done = subprocess.run(
            self.lab.nodes[node].enter(command, environment=self.values), capture_output=True, timeout=60
        )
        assert not check or done.returncode == 0, (script, done.stderr)

    def trace(self, ends):
        arguments = Template(ends).substitute(self.values).split()
        command = self.lab.manager.enter(
            [sys.executable, "-m", "tui.cli", "trace", "--json", *arguments], cwd=REPOSITORY
        )
        done = subprocess.run(command, capture_output=True, timeout=120)
        assert done.stdout, done.stderr
        return json.loads(done.stdout)


@pytest.fixture(scope="module")
def bench():
    require_lab()
    firewalls.fetch()
    lab = labs.up(LabSpec(f"packets-{os.getpid()}", NODES, sample=False, nat=True), owner=os.getpid())
    try:
        bench = Bench(lab)
        for node in (M, W):  # for nft
            bench.run(node, f"mount -t overlay -o lowerdir={engines.cache_folder()}/firewalls/usr:/usr overlay /usr")
        for node, script in SET_UP:
            bench.run(node, script)
        wait_for(lambda: all(bench.trace(ends)["verdict"] == "reached" for ends in (DB, MESH)), "the services", TIMEOUT)
        yield bench
    finally:
        lab.down()


@slow
@pytest.mark.parametrize("ends", HEALTHY)
def test_healthy_path_is_reached(bench, ends):
    report = bench.trace(ends)
    assert (report["verdict"], report["remarks"]) == ("reached", []), json.dumps(report, indent=1)


@pytest.mark.parametrize("name", [pytest.param(name, marks=() if name in ALWAYS else slow) for name in FAULTS])
def test_fault_is_named_and_its_fix_works(bench, name):
    fault = FAULTS[name]
    try:
        bench.run(fault.node, fault.inject)
        report = bench.trace(fault.ends)
        text = json.dumps(report, indent=1, ensure_ascii=False)
        print(name, report["seconds"], report["message"], report["fix"], sep=" | ")
        assert (report["verdict"], report["cause"]) == ("blocked", fault.cause), text
        assert [hop["result"] for hop in report["hops"]].count("fail") == 1, text
        assert fault.names in text, text
        assert report["fix_on"] in (fault.node, *(() if fault.fixed else ("",))), text
        if fault.fixed:
            bench.run(fault.node, report["fix"])
            after = bench.trace(fault.ends)
            assert after["verdict"] == "reached", text + json.dumps(after, indent=1, ensure_ascii=False)
    finally:
        bench.run(fault.node, fault.undo, check=False)


@slow
def test_hung_engine_is_a_remark_if_the_connection_works(bench):
    worker = bench.lab.nodes[W]
    worker.stop_engine()
    try:
        report = bench.trace(f"{M} {W}:8080")
    finally:
        worker.cont_engine()
    assert (report["verdict"], [one["cause"] for one in report["remarks"]]) == ("reached", ["engine-hung"]), report
