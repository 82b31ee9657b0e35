"""Headless packet capture between containers on two nodes of a real swarm."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path
from typing import IO

import pytest

from tests.lab.lab import Lab

pytestmark = pytest.mark.lab
ROOT = Path(__file__).parents[2]
_CALL = "exec 3<>/dev/tcp/{}/80; printf 'GET /cart HTTP/1.0\\r\\n\\r\\n' >&3; cat <&3"
#: Each request has a timeout: one that is cut off would wait for its response and block all later ones.
_CALLS = 'while sleep 0.2; do timeout 2 bash -c "$0"; done'


def _until(lines: IO[str], **fields: str) -> dict[str, object]:
    """Returns the first packet that has all the given field values."""
    for text in lines:
        packet: dict[str, object] = json.loads(text)
        if fields.items() <= packet.items():
            return packet
    raise AssertionError(f"the capture ended without {fields}")


def test_capture_reports_delivered_and_lost_packets(lab: Lab) -> None:
    # GIVEN db calls a replica of web on another node
    node = next(engine for engine in lab.engines if engine.containers_of("db"))
    other = next(engine for engine in lab.engines if engine is not node and engine.containers_of("web"))
    client, web = node.containers_of("db")[0], other.containers_of("web")[0]
    address = other.docker("inspect", "-f", "{{.NetworkSettings.Networks.labnet.IPAddress}}", web).strip()
    # Replicas that an earlier test has just recreated may not be reachable yet.
    reached = f"until timeout 2 bash -c ': 3<>/dev/tcp/{address}/80'; do sleep 0.2; done"
    node.docker("exec", client, "bash", "-c", reached, timeout=120)
    command = ["timeout", "90", sys.executable, "-m", "tui.app.cli", "capture", "--timeout=60", "--json"]
    command += ["db", "web", "--port", "80"]
    with subprocess.Popen(lab.manager.enter(command, cwd=ROOT), stdout=subprocess.PIPE, text=True) as capture:
        assert capture.stdout is not None
        node.docker("exec", "-d", client, "timeout", "40", "bash", "-c", _CALLS, _CALL.format(address))
        packet = _until(capture.stdout, what="data", text="GET /cart", arrived="yes")
        assert (packet["from"], packet["to_address"], packet["to_port"]) == ("db.1", address, 80)
        # WHEN VXLAN traffic between the nodes is dropped THEN db's packets are reported as lost
        drop = ("PREROUTING", "-p", "udp", "--dport", "4789", "-s", node.address, "-j", "DROP")
        other.run("iptables", "-t", "raw", "-I", *drop)
        try:
            _until(capture.stdout, what="connect", arrived="lost")
        finally:
            other.run("iptables", "-t", "raw", "-D", *drop)
    assert capture.returncode == 141  # SIGPIPE: stdout was closed
