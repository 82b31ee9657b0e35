"""Packets between containers on two nodes of a real swarm, as scripts read them."""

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
#: Each call ends: one that is cut in the middle would wait for its answer, and no other would connect.
_CALLS = 'while sleep 0.2; do timeout 2 bash -c "$0"; done'


def _until(lines: IO[str], **wanted: str) -> dict[str, object]:
    """Returns the first packet of which all that is true."""
    for text in lines:
        packet: dict[str, object] = json.loads(text)
        if wanted.items() <= packet.items():
            return packet
    raise AssertionError(f"the capture ended without {wanted}")


def test_both_ends_tell_what_arrived_and_what_was_lost_between_them(lab: Lab) -> None:
    # GIVEN db calls a replica of web on another node
    node = next(one for one in lab.engines if one.containers_of("db"))
    other = next(one for one in lab.engines if one is not node and one.containers_of("web"))
    box, web = node.containers_of("db")[0], other.containers_of("web")[0]
    address = other.docker("inspect", "-f", "{{.NetworkSettings.Networks.labnet.IPAddress}}", web).strip()
    # Replicas that an earlier test has just made anew may not be reached yet.
    reached = f"until timeout 2 bash -c ': 3<>/dev/tcp/{address}/80'; do sleep 0.2; done"
    node.docker("exec", box, "bash", "-c", reached, timeout=120)
    command = ["timeout", "90", sys.executable, "-m", "tui.cli", "capture", "db", "web", "--port", "80", "--json"]
    with subprocess.Popen(lab.manager.enter(command, cwd=ROOT), stdout=subprocess.PIPE, text=True) as capture:
        assert capture.stdout is not None
        node.docker("exec", "-d", box, "timeout", "40", "bash", "-c", _CALLS, _CALL.format(address))
        found = _until(capture.stdout, what="data", text="GET /cart", arrived="yes")
        assert (found["from"], found["to_address"], found["to_port"]) == ("db.1", address, 80)
        # WHEN the way between the nodes is cut for overlays only, THEN what db sends is lost
        drop = ("PREROUTING", "-p", "udp", "--dport", "4789", "-s", node.address, "-j", "DROP")
        other.run("iptables", "-t", "raw", "-I", *drop)
        try:
            _until(capture.stdout, what="connect", arrived="lost")
        finally:
            other.run("iptables", "-t", "raw", "-D", *drop)
    assert capture.returncode == 141  # nobody reads any more
