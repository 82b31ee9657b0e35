"""Networks on a real swarm at 80x24: connect and disconnect a remote container, create an overlay, prune."""

from __future__ import annotations

import json
import re
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.lab.lab import Lab
from tests.lab.program import dnet_tui
from tests.walk.tmux import Tmux

pytestmark = pytest.mark.lab
#: Timeout in seconds for requests to other nodes over SSH, on a busy machine.
SSH_TIMEOUT = 60


@pytest.fixture
def app(lab: Lab, tmp_path: Path) -> Iterator[Tmux]:
    """dnet-tui in the manager's own namespaces, with the networks shown."""
    if shutil.which("tmux") is None:
        pytest.fail("tmux is not installed; run tests/lab/packages.sh")
    command = dnet_tui(lab.manager, "-v", "networks", XDG_STATE_HOME=tmp_path / "state")
    with Tmux(command, env={"COLORTERM": "", "TERM": "xterm-256color"}) as tmux:
        tmux.wait("labnet", 40)
        tmux.wait("12 local", SSH_TIMEOUT)  # four on each node
        yield tmux


@pytest.fixture
def adminer(lab: Lab) -> Iterator[str]:
    """A container on the first worker, attached to the default bridge only."""
    worker = lab.nodes["worker1"]
    worker.docker("run", "-d", "--name", "adminer", "lab/box:1", "sleep", "100000")
    yield "adminer"
    worker.docker("rm", "-f", "adminer")


def type_command(app: Tmux, text: str) -> None:
    """Opens the ``:`` prompt and types a command without running it."""
    app.keys(":")
    app.wait("enter run")
    app.type(text)


def select_row(app: Tmux, view: str, name: str) -> None:
    """Puts the cursor on a row."""
    type_command(app, f"{view} {name}")
    app.keys("Enter")
    app.until(lambda screen: bool(re.search(rf"^▌ {name}\b", screen, re.M)), f"the cursor on {name}", SSH_TIMEOUT)


def endpoints(lab: Lab, node: str, container: str) -> dict[str, Any]:
    """The endpoints of a container as its own engine has them."""
    text = lab.nodes[node].docker("inspect", "-f", "{{json .NetworkSettings.Networks}}", container)
    networks: dict[str, Any] = json.loads(text)
    return networks


def test_connect_and_disconnect_a_remote_container(lab: Lab, app: Tmux, adminer: str) -> None:
    select_row(app, "containers", adminer)
    # WHEN a is pressed THEN the networks that it can join are offered
    app.keys("a")
    app.wait("Connect adminer to a network")
    app.wait("labnet  overlay", SSH_TIMEOUT)
    app.keys("Down", "Tab")
    app.wait("free", SSH_TIMEOUT)
    # WHEN alias and address are typed THEN the equivalent command is updated
    app.keys("Tab")
    app.type("db-admin")
    app.wait("✓ free")
    app.keys("Tab")
    app.wait("next free", SSH_TIMEOUT)
    app.type("10.0.1.200")
    app.wait("--ip 10.0.1.200")
    app.keys("Enter")
    # THEN the container is connected on its node
    app.wait("adminer connected to labnet", SSH_TIMEOUT)
    endpoint = endpoints(lab, "worker1", adminer)["labnet"]
    assert endpoint["IPAddress"] == "10.0.1.200"
    assert "db-admin" in endpoint["Aliases"]
    # WHEN it is disconnected in the network's endpoint list
    select_row(app, "networks", "labnet")
    app.keys("Enter")
    # Its row may come after others, and the cursor stays on the row that it had.
    app.until(lambda screen: bool(re.search(r"^. adminer\b", screen, re.M)), "adminer among the endpoints", SSH_TIMEOUT)
    app.keys("Home")
    app.until(lambda screen: bool(re.search(r"^▌ adminer\b", screen, re.M)), "the cursor on adminer", SSH_TIMEOUT)
    app.keys("C-d")
    # THEN a confirmation names what it loses, and y confirms
    app.wait("Disconnect adminer from labnet?", SSH_TIMEOUT)
    app.wait("10.0.1.200 and the name db-admin")
    app.answer("y")
    app.wait("adminer disconnected from labnet", SSH_TIMEOUT)
    assert list(endpoints(lab, "worker1", adminer)) == ["bridge"]


def test_overlay_form_rejects_the_node_subnet_and_offers_another(lab: Lab, app: Tmux) -> None:
    lan = f"{lab.spec.subnet}0/24"
    # GIVEN the form of a new network
    app.keys("n")
    app.wait("Name is required")
    app.type("walknet")
    app.wait("create --driver overlay walknet")
    app.keys("Tab", "Tab")
    # WHEN the subnet of the nodes' LAN is typed
    app.type(lan)
    # THEN it conflicts with a route on all three nodes, and is refused
    app.until(lambda screen: "eth0 on 3 nodes" in re.sub(r"\W+", " ", screen), "the route of all nodes", SSH_TIMEOUT)
    app.keys("C-s")
    assert "walknet" not in lab.manager.docker("network", "ls", "--format", "{{.Name}}")
    # WHEN the suggested subnet is accepted THEN the network is created with it, attachable
    app.keys("C-o")
    app.wait("253 addresses")
    app.keys("Tab", "Tab", "Tab", "Tab", "Space")
    app.wait("--attachable")
    app.keys("C-s")
    try:
        app.until(lambda screen: bool(re.search(r"^▌ walknet\b", screen, re.M)), "the cursor on walknet", SSH_TIMEOUT)
        network = json.loads(lab.manager.docker("network", "inspect", "walknet"))[0]
        assert (network["Driver"], network["Attachable"]) == ("overlay", True)
        assert network["IPAM"]["Config"][0]["Subnet"] != lan
        # WHEN it is removed THEN its plan comes first
        app.keys("C-d")
        app.wait("details and command", SSH_TIMEOUT)
        app.answer("Tab", "Enter")
        app.until(
            lambda _: "walknet" not in lab.manager.docker("network", "ls", "--format", "{{.Name}}"),
            "its end",
            SSH_TIMEOUT,
        )
    finally:
        if "walknet" in lab.manager.docker("network", "ls", "--format", "{{.Name}}"):
            lab.manager.docker("network", "rm", "walknet")


def test_removing_a_network_in_use_lists_its_users(app: Tmux) -> None:
    select_row(app, "networks", "labnet")
    # WHEN it is removed THEN the services that use it are listed, each with how to release it
    app.keys("C-d")
    app.wait("USED BY", SSH_TIMEOUT)
    app.wait("in use by 4 services")
    app.wait("detach")
    app.keys("Escape")
    app.gone("USED BY")


def test_prune_keeps_networks_of_stopped_containers(lab: Lab, app: Tmux) -> None:
    worker = lab.nodes["worker2"]
    worker.docker("network", "create", "walk_default")
    worker.docker("network", "create", "walk_needed")
    worker.docker("create", "--name", "walk-stopped", "--network", "walk_needed", "lab/box:1", "sleep", "5")
    try:
        # WHEN networks are pruned THEN the unused one is listed, unmarked because it is new
        type_command(app, "prune")
        app.keys("Enter")
        app.wait("walk_default", SSH_TIMEOUT)
        app.wait("less than 1 h")
        app.wait("walk-stopped (stopped) needs")
        # WHEN it is marked and confirmed THEN it goes, and the other stays
        app.answer("Space")
        app.keys("d")
        app.wait("docker network rm walk_default")
        app.keys("Tab", "Enter")
        app.wait("1 network removed: walk_default", SSH_TIMEOUT)
        names = worker.docker("network", "ls", "--format", "{{.Name}}").split()
        assert "walk_default" not in names
        assert "walk_needed" in names
    finally:
        worker.docker("rm", "-f", "walk-stopped")
        for name in ("walk_needed", "walk_default"):
            if name in worker.docker("network", "ls", "--format", "{{.Name}}").split():
                worker.docker("network", "rm", name)
