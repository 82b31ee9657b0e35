"""Services behind a reverse proxy in a lab, and two clients for them: dnet-tui and an independent one."""

from __future__ import annotations

import json
import shlex
import subprocess
import sys
from typing import Any

from tests.evidence.plugin import diagnose
from tests.lab.engine_api import TIMEOUT, wait_for
from tests.lab.images import BOX
from tests.lab.lab import Lab
from tests.lab.spec import NodeSpec

NODES = (NodeSpec("manager1", role="manager"), NodeSpec("worker1"))


def point(lab: Lab, host: str, address: str = "") -> None:
    lab.manager.run("sh", "-c", "cat >>/etc/hosts", stdin=f"{address or lab.manager.address} {host}\n")


def create(lab: Lab, name: str, options: str, *command: str) -> None:
    point(lab, f"{name}.lab.test")
    words = shlex.split(options.replace("NAME", name))
    where = "--constraint=node.hostname==worker1"
    lab.manager.docker("service", "create", "-d", "--no-resolve-image", where, "--name", name, *words, BOX, *command)


def remove_proxy(lab: Lab, name: str) -> None:
    """Its container outlives the service for a moment, and would respond in place of the next one."""
    lab.manager.docker("service", "rm", name)
    wait_for(lambda: not any(one.docker("ps", f"-qfname={name}") for one in lab.engines), "it to stop", TIMEOUT)


def status(lab: Lab, name: str, scheme: str = "http", port: int = 0) -> str:
    """The status that an independent client gets; empty for none."""
    script = f"""
import http.client as client, ssl
host = "{name}.lab.test:{port or (443 if scheme == "https" else 80)}"
one = client.HTTPConnection(host, timeout=1)
if "{scheme}" == "https":
    context = ssl.create_default_context(cafile="/etc/ssl/certs/ca-certificates.crt")
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT  # as in browsers, and before Python 3.13
    one = client.HTTPSConnection(host, timeout=1, context=context)
one.request("GET", "/")
print(one.getresponse().status)
"""
    return subprocess.run(
        lab.manager.enter([sys.executable, "-Sc", script]), capture_output=True, text=True
    ).stdout.strip()


def dnet_json(lab: Lab, *args: str) -> Any:
    result = diagnose(lab, *args, "--json")
    assert result.stdout, result.stderr
    return json.loads(result.stdout)


def hops_of(report: dict[str, Any]) -> dict[str, str]:
    return {hop["name"]: f"{hop['result']}: {hop['evidence']}" for hop in report["hops"]}


def details_of(report: dict[str, Any]) -> str:
    return "\n".join(detail for hop in report["hops"] for detail in hop["details"])


def log_of(lab: Lab, service: str) -> str:
    return lab.manager.run("sh", "-c", f"docker service logs {service} 2>&1")


def wait_running(lab: Lab, name: str) -> None:
    def is_complete() -> bool:
        running, desired = (
            lab.manager.docker("service", "ls", f"-fname={name}", "--format={{.Replicas}}").split()[0].split("/")
        )
        return running == desired

    wait_for(is_complete, f"{name} to run", TIMEOUT)


def run_fix(lab: Lab, report: dict[str, Any]) -> None:
    """Runs the suggested command in a shell on its node, without waiting for a service to converge."""
    if report["fix_on"]:
        assert report["fix"], report
        lab.nodes[report["fix_on"]].run("sh", "-c", report["fix"])
        return
    assert report["fix"].startswith("docker service "), report
    lab.manager.run("sh", "-c", f"{report['fix']} --detach")


def assert_fix_works(lab: Lab, report: dict[str, Any], name: str, scheme: str = "http", port: int = 0) -> None:
    """Runs the fix, and checks that the site then works and that a second trace finds nothing."""
    run_fix(lab, report)
    wait_for(lambda: all(status(lab, name, scheme, port) == "200" for _ in range(4)), report["fix"], TIMEOUT)
    again = dnet_json(lab, "trace", f"{scheme}://{name}.lab.test{f':{port}' if port else ''}/")
    assert (again["verdict"], again["remarks"]) == ("reached", []), again
