"""Headless commands on a swarm whose nodes use every SSH access method, or are unreachable."""

from __future__ import annotations

import json
import select
import subprocess
import time
from typing import Any

import pytest

from tests.lab.lab import Lab
from tests.lab.program import dnet_tui, subcommand
from tests.lab.swarm import far_lab

__all__ = ["far_lab"]
pytestmark = pytest.mark.lab
#: Nodes that are reachable without configuration, and those that are not.
REACHED = {"manager1", "worker1", "nostream", "inner"}
MISSING = {"sudoer", "changed", "dark"}


@pytest.fixture(autouse=True)
def _configured(far_lab: Lab) -> None:
    configure(far_lab, "")


def configure(lab: Lab, text: str) -> None:
    """Writes root's dnet-tui configuration file on the manager."""
    lab.manager.run("mkdir", "-p", "/root/.config/dnet-tui")
    lab.manager.run("cp", "/dev/stdin", "/root/.config/dnet-tui/config.toml", stdin=text)


def run(lab: Lab, *args: str, node: str = "", stdin: bytes = b"") -> subprocess.CompletedProcess[bytes]:
    """Runs dnet-tui as root on a machine, the manager by default."""
    machine = lab.nodes[node] if node else lab.manager
    if command_name := next((word for word in args if word in ("ps", "nodes", "exec")), ""):
        # On a busy machine, a login through the docker CLI can take over 10 s.
        after = args.index(command_name) + 1
        args = (*args[:after], "--timeout", "40", *args[after:])
    command = dnet_tui(machine, *args)
    return subprocess.run(command, capture_output=True, input=stdin, timeout=120)


def parse_output(result: subprocess.CompletedProcess[bytes]) -> tuple[list[dict[str, Any]], dict[str, str]]:
    """Returns (rows, error by unreachable node)."""
    rows = [json.loads(line) for line in result.stdout.splitlines()]
    unasked = [missing for row in rows for missing in row.get("unasked", [])]
    return [row for row in rows if "unasked" not in row], {missing["node"]: missing["reason"] for missing in unasked}


def test_ps_lists_reachable_nodes_and_reports_the_others(far_lab: Lab) -> None:
    # WHEN containers are listed
    result = run(far_lab, "ps", "--json")
    rows, reasons = parse_output(result)
    # THEN those of every reachable node are listed
    assert {row["node"] for row in rows} == REACHED
    # THEN the others are named, each with its reason, and the exit code says that something is missing
    assert result.returncode == 3
    assert reasons.keys() == MISSING
    assert "another key" in reasons["changed"] or "changed" in reasons["changed"]
    assert "no access to Docker's socket" in reasons["sudoer"]
    assert reasons["dark"]
    # THEN without JSON the same is printed on stderr
    text = run(far_lab, "ps")
    assert (text.returncode, b"could not be queried" in text.stderr) == (3, True)


def test_sudo_is_used_when_configured(far_lab: Lab) -> None:
    configure(far_lab, "ssh_sudo = true\n")
    rows, reasons = parse_output(run(far_lab, "ps", "--json"))
    assert "sudoer" in {row["node"] for row in rows}
    assert "sudoer" not in reasons


def test_nodes_reports_how_each_is_reached(far_lab: Lab) -> None:
    result = run(far_lab, "nodes", "--json")
    rows, _ = parse_output(result)
    reached = {row["name"]: row["reached"] for row in rows}
    assert reached["manager1"] == "self"
    assert {name for name, how in reached.items() if how == "live"} == REACHED - {"manager1"}
    assert result.returncode == 3


def test_exec_works_on_every_reachable_node(far_lab: Lab) -> None:
    all_bytes = bytes(range(256)) * 4096
    for node in ("worker1", "nostream", "inner"):
        # WHEN a replica on that node echoes every byte value
        script = "cat; echo to-stderr >&2; exit 9"
        result = run(far_lab, "exec", "-i", "--node", node, "everywhere", "--", "sh", "-c", script, stdin=all_bytes)
        # THEN the output is intact, with separate streams and the exit code
        assert (result.returncode, result.stdout == all_bytes, result.stderr) == (9, True, b"to-stderr\n")
    # WHEN the node is unreachable THEN the reason is printed
    result = run(far_lab, "exec", "--node", "changed", "everywhere", "--", "true")
    assert result.returncode == 1
    assert b"changed" in result.stderr


def test_exec_all_reports_unreachable_replicas(far_lab: Lab) -> None:
    result = run(far_lab, "exec", "--all", "everywhere", "--json", "--", "cat", "/etc/hostname")
    rows, reasons = parse_output(result)
    assert {row["node"] for row in rows} == REACHED
    assert reasons.keys() == MISSING
    assert result.returncode == 3


def test_exec_nodes_runs_on_the_hosts(far_lab: Lab) -> None:
    # WHEN a command is run on all machines
    result = run(far_lab, "exec", "--nodes", "--json", "--", "hostname")
    rows, reasons = parse_output(result)
    # THEN each prints its host name, including the one whose engine denies access
    assert {row["name"]: row["stdout"] for row in rows} == {name: f"{name}\n" for name in REACHED | {"sudoer"}}
    assert reasons.keys() == {"changed", "dark"}
    assert result.returncode == 3
    # THEN identical output is printed once
    folded = run(far_lab, "exec", "--nodes", "--", "uname -s").stdout.decode()
    assert folded.count("Linux") == 1
    # THEN on one node the exit code is the command's
    single = run(far_lab, "exec", "--nodes", "--node", "worker1", "--", "sh", "-c", "exit 7")
    assert single.returncode == 7


def test_worker_events_carry_their_node(far_lab: Lab) -> None:
    # GIVEN a process that follows events
    args = ["events", "--follow", "--json", "-f", "name=by-hand"]
    command = subcommand(far_lab.manager, *args)
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as program:
        assert program.stdout is not None
        # WHEN containers are created on a worker until the stream is connected
        end, rows = time.monotonic() + 60, list[dict[str, Any]]()
        while not rows and time.monotonic() < end:
            far_lab.nodes["worker1"].docker("create", "--name", "by-hand", "lab/box:1")
            far_lab.nodes["worker1"].docker("rm", "-f", "by-hand")
            while select.select([program.stdout], [], [], 1)[0]:
                row = json.loads(program.stdout.readline())
                rows += [row] if "unasked" not in row else []
        program.stdout.close()
        far_lab.nodes["worker1"].docker("create", "--name", "by-hand", "lab/box:1")
        far_lab.nodes["worker1"].docker("rm", "-f", "by-hand")
        program.wait(60)
    # THEN each event is printed once, with that node
    assert {row["node"] for row in rows} == {"worker1"}
    ids = [(row["time_nano"], row["action"], row["id"]) for row in rows]
    assert len(ids) == len(set(ids))


def test_commands_work_from_outside_the_swarm(far_lab: Lab) -> None:
    # WHEN the swarm is queried from a laptop, through the manager's sshd
    result = run(far_lab, "-H", "ssh://root@manager1", "ps", "--json", node="laptop")
    rows, reasons = parse_output(result)
    # THEN all is as on the manager
    assert {row["node"] for row in rows} == REACHED
    assert reasons.keys() == MISSING
    # THEN the manager's machine is one of those that commands are run on
    on_machines, _ = parse_output(
        run(far_lab, "-H", "ssh://root@manager1", "exec", "--nodes", "--json", "--", "hostname", node="laptop")
    )
    assert "manager1\n" in {row["stdout"] for row in on_machines}
    # WHEN a docker context has the same endpoint
    laptop = far_lab.nodes["laptop"]
    laptop.run("docker", "context", "create", "far", "--docker", "host=ssh://root@manager1")
    try:
        rows, _ = parse_output(run(far_lab, "--context", "far", "ps", "--json", node="laptop"))
        assert {row["node"] for row in rows} == REACHED
    finally:
        laptop.run("docker", "context", "rm", "far")


def test_refused_login_exits_with_an_error(far_lab: Lab) -> None:
    # GIVEN a laptop without its private key
    laptop = far_lab.nodes["laptop"]
    laptop.run("mv", "/root/.ssh/id_ed25519", "/root/.ssh/away")
    try:
        result = run(far_lab, "-H", "ssh://root@manager1", "ps", node="laptop")
        assert result.returncode == 1
        assert b"SSH login as root on" in result.stderr
    finally:
        laptop.run("mv", "/root/.ssh/away", "/root/.ssh/id_ed25519")
