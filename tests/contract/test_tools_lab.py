"""Commands in the network of a container that has no programs of its own, as root and as a user of the group docker."""

from __future__ import annotations

import json
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab import lab as labs
from tests.lab.engine_api import TIMEOUT, wait_for
from tests.lab.fixtures import require_lab
from tests.lab.images import BOX, DISTROLESS
from tests.lab.lab import Lab
from tests.lab.program import dnet_tui, subcommand
from tests.lab.spec import LabSpec, NodeSpec, NodeUser
from tests.walk.tmux import Tmux

pytestmark = pytest.mark.lab


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    """``bare`` on two nodes; on the worker the login may use docker, but is not root."""
    require_lab()
    nodes = (NodeSpec("manager1", role="manager"), NodeSpec("worker1", ssh_user="ops", users=(NodeUser("ops"),)))
    started = labs.up(LabSpec(f"tools-{os.getpid()}", nodes, sample=False), owner=os.getpid())
    try:
        started.manager.docker("network", "create", "-d", "overlay", "back")
        create = ("service", "create", "-q", "-d", "--no-resolve-image", "--name=bare", "--mode=global")
        started.manager.docker(*create, "--network=back", DISTROLESS)
        for node in started.nodes.values():
            wait_for(lambda node=node: node.docker("ps", "-q").strip(), "a container on each node", TIMEOUT)
        yield started
    finally:
        started.down()


def _command(lab: Lab, node: str, *args: str) -> list[str]:
    return subcommand(lab.manager, "exec", "--tools", "--node", node, *args)


def _leftovers(lab: Lab) -> str:
    """What helpers have left on the worker: containers and images."""
    worker = lab.nodes["worker1"]
    label = "label=dnet-tui.helper"
    return worker.docker("ps", "-aq", "--filter", label) + worker.docker("images", "-q", "--filter", label)


def test_host_tools_run_in_a_distroless_container_network(lab: Lab) -> None:
    # WHEN programs of two nodes are run in the networks of their containers
    script = "ip -br a; getent hosts tasks.bare; exit 7"
    running = {
        node: subprocess.Popen(
            _command(lab, node, *allowed, "bare", "--", "sh", "-c", script), stdout=subprocess.PIPE, text=True
        )
        for node, allowed in (("manager1", ()), ("worker1", ("--allow-helper",)))
    }
    for node, process in running.items():
        out, _ = process.communicate(timeout=60)
        # THEN they see the container's addresses and names, and their exit code comes back
        id = lab.nodes[node].containers_of("bare")[0]
        format = '{{(index .NetworkSettings.Networks "back").IPAddress}}'
        assert process.returncode == 7
        assert f"{lab.nodes[node].docker('inspect', '-f', format, id).strip()}/" in out
        assert out.count("tasks.bare") == 2
    # THEN nothing of it is left
    assert _leftovers(lab) == ""


def test_root_needs_no_helper_on_its_own_node_if_ssh_is_off(lab: Lab, tmp_path: Path) -> None:
    (tmp_path / "dnet-tui").mkdir()
    (tmp_path / "dnet-tui" / "config.toml").write_text("ssh = false\n")
    command = subcommand(lab.manager, "exec", "--tools", "bare", "--", "hostname", XDG_CONFIG_HOME=tmp_path)
    assert subprocess.run(command, capture_output=True, text=True, timeout=60).stdout == "manager1\n"


def test_huge_container_files_are_truncated(lab: Lab) -> None:
    grow = "dd if=/dev/null of=/etc/hosts bs=1M seek=400; exec httpd -f"
    lab.manager.docker("run", "-d", "--name=huge", "-m=16m", BOX, "sh", "-c", grow)
    try:
        size = ("exec", "huge", "stat", "-c%s", "/etc/hosts")
        wait_for(lambda: int(lab.manager.docker(*size)) > 1 << 20, "the sparse file", TIMEOUT)
        command = _command(lab, "manager1", "huge", "--", "stat", "-c%s", "/etc/hosts")
        result = subprocess.run(command, capture_output=True, text=True, timeout=60)
        assert result.stdout == "dnet-tui: only the first 1024 KiB of /etc/hosts are used\n1048576\n"
    finally:
        lab.manager.docker("rm", "-f", "huge")


def test_helper_exits_when_dnet_tui_is_killed(lab: Lab) -> None:
    worker = lab.nodes["worker1"]
    line = _command(lab, "worker1", "--allow-helper", "-i", "bare", "--", "sh", "-c", "echo ready; exec sleep 600")
    running = subprocess.Popen(line, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    try:
        # GIVEN a command that would run on for long
        assert running.stdout is not None
        assert running.stdout.readline() == b"ready\n"
        assert worker.docker("ps", "-q", "--filter", "label=dnet-tui.helper")
    finally:
        # WHEN dnet-tui is killed
        subprocess.run(["pkill", "-KILL", "-P", str(running.pid)], check=False)
        running.kill()
        running.communicate()
    # THEN the containers have gone
    wait_for(lambda: not worker.docker("ps", "-aq", "--filter", "label=dnet-tui.helper"), "no helper", TIMEOUT)


def test_debug_shell_on_a_node_is_not_the_login_shell(lab: Lab, tmp_path: Path) -> None:
    command = dnet_tui(lab.manager, "--view", "nodes", XDG_STATE_HOME=tmp_path, XDG_CONFIG_HOME=tmp_path)
    with Tmux(command) as app:
        app.until(lambda _: " ssh" in app.listed(), "the worker over SSH")
        # WHEN it is opened on the manager, and on the worker, whose login is not root
        for name, note in (("manager1", "as root on"), ("worker1", "binaries from")):
            app.keys("X")
            if name == "worker1":
                app.wait("helper container")
                app.answer("y")
            app.wait(f"network of {name}  {note} {name}")
            app.type(f"id -u; ip -br a; echo $((6*7)) on {name}")
            app.keys("Enter")
            # THEN it runs as root in the node's network
            shown = app.wait(f"42 on {name}").rpartition(f"network of {name}")[2]
            assert "\n0\n" in shown
            assert f" {lab.nodes[name].address}/" in shown
            app.keys("C-d")
            app.wait(f"{name} exited with code 0")
            app.answer("j")
            app.wait("▌ worker1")
    wait_for(lambda: not lab.nodes["worker1"].docker("ps", "-aq", "-f", "label=dnet-tui.helper"), "no helper", TIMEOUT)


def test_interfaces_of_a_distroless_container_agree_with_ip(lab: Lab, tmp_path: Path) -> None:
    node = lab.manager
    pid = node.docker("inspect", "-f", "{{.State.Pid}}", node.containers_of("bare")[0]).strip()
    inside = ("nsenter", "-t", pid, "-n", "ip")
    node.run(*inside, "route", "replace", "blackhole", "192.0.2.0/24", "table", "7")
    on_node = {link["ifindex"]: link["ifname"] for link in json.loads(node.run("ip", "-j", "link"))}
    command = dnet_tui(node, "--view", "services", XDG_STATE_HOME=tmp_path, XDG_CONFIG_HOME=tmp_path)
    with Tmux(command) as app:
        app.wait("2/2")
        app.keys(":")
        app.type("interfaces bare")
        app.keys("Enter")
        shown = " ".join(app.wait("127.0.0.1/8").split())
    links = {link["ifname"]: link for link in json.loads(node.run(*inside, "-j", "address"))}
    for name, network in (("eth0", "back"), ("eth1", "docker_gwbridge")):
        assert f"{name} {network} {links[name]['addr_info'][0]['local']}/" in shown
        assert f"MAC {links[name]['address']} MTU {links[name]['mtu']}" in shown
    assert f"peer {on_node[links['eth1']['link_index']]} on the node, bridge docker_gwbridge" in shown
    assert ", bridge br0" in shown
    assert node.run(*inside, "route", "show", "default").strip() in shown
    assert "blackhole 192.0.2.0/24 table 7" in shown
