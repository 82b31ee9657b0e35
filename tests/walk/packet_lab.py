"""The lab into which the faults of ``packet_faults`` are injected."""

from __future__ import annotations

import json
import os
import subprocess
from contextlib import contextmanager
from string import Template

from tests.evidence.plugin import diagnose
from tests.lab import engines, firewalls
from tests.lab import lab as labs
from tests.lab.engine_api import TIMEOUT, wait_for
from tests.lab.images import BOX
from tests.lab.spec import LabSpec, NodeSpec
from tests.walk.packet_faults import DB, FUNCTIONS, MESH, OUT, SET_UP, M, W

NODES = (NodeSpec(M, role="manager"), NodeSpec(W), NodeSpec(OUT, role="none", engine=False, ssh=False))


class Bench:
    def __init__(self, lab):
        self.lab = lab
        self.values = {"M": lab.nodes[M].address, "W": lab.nodes[W].address, "OUT": lab.nodes[OUT].address}
        self.values |= {"BOX": BOX, "LAN": self.values["W"].rpartition(".")[0]}

    def run(self, node, script, check=True):
        command = ["bash", "-ec" if check else "-c", FUNCTIONS + script]
        done = subprocess.run(  # an update waits a minute for a task that is stuck in the New state
            self.lab.nodes[node].enter(command, environment=self.values), capture_output=True, timeout=100
        )
        assert not check or done.returncode == 0, (script, done.stdout, done.stderr)
        return done.stdout.decode()

    def trace(self, ends):
        arguments = Template(ends).substitute(self.values).split()
        done = diagnose(self.lab, "trace", "--json", *arguments)
        assert done.stdout, done.stderr
        return json.loads(done.stdout)


@contextmanager
def packet_lab():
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
