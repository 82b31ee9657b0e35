"""``why`` on an engine without a swarm: what it reads from real containers, and whether its fixes work."""

import json
import subprocess

import pytest

from tests.lab.engine_api import wait_for
from tests.lab.images import BOX
from tests.lab.program import subcommand
from tests.walk.test_headless_walk import objects

pytestmark = pytest.mark.lab


def test_containers_are_explained_and_repaired(plain_lab):
    node = plain_lab.nodes["one"]

    def why(name):
        done = subprocess.run(subcommand(node, "why", "--json", name), capture_output=True, timeout=120)
        (report,) = objects(done)
        assert done.returncode == report["problem"], json.dumps(report)
        return report

    # GIVEN a restart loop, a server on loopback, a full volume and a program that exceeds its memory limit
    crash = 'printf "FATAL %d\\n" 0x2a; sleep 1; exit 3'
    node.docker("run", "-d", "--name", "loop", "--restart", "always", BOX, "sh", "-c", crash)
    node.docker("run", "-d", "--name", "web", "-p", "8099:80", BOX, "httpd", "-f", "-p", "127.0.0.1:80")
    node.docker("volume", "create", "-o", "type=tmpfs", "-o", "device=tmpfs", "-o", "o=size=1m", "small")
    fill = "cat /dev/zero >'/my data/a'; echo filled; sleep 999"
    node.docker("run", "-d", "--name", "full", "-v", "small:/my data", BOX, "sh", "-c", fill)
    hungry = "dd if=/dev/zero of=/dev/null bs=64M count=1 && exec sleep 999"
    node.docker("run", "-d", "--name", "hungry", "-m", "16m", BOX, "sh", "-c", hungry)
    wait_for(lambda: int(node.docker("inspect", "-f", "{{.RestartCount}}", "loop")) > 3, "restarts", 120, 0.5)
    # WHEN each is diagnosed THEN its cause is named
    assert why("loop")["message"] == "the program exits with code 3 after logging: 42"
    assert why("web")["cause"] == "on-loopback"
    assert why("full")["evidence"] == ["/my data has 0 B of 1 MiB free."]
    report = why("hungry")
    assert (report["cause"], report["confirmed"]) == ("out-of-memory", True)
    # WHEN the fix is run THEN the container works
    node.run("sh", "-ec", f"{report['fix']}; {report['retry']}")
    wait_for(lambda: "sleep 999" in node.docker("top", "hungry").replace(hungry, ""), "the allocation", 60, 0.5)
    assert "it listens on no TCP port" in why("hungry")["checked"]
