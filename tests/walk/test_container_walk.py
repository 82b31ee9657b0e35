"""Changes to containers on several nodes of a real swarm, by marked rows and by name."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab.lab import Lab
from tests.lab.node import LabNode
from tests.lab.program import dnet_tui
from tests.walk.tmux import Tmux

pytestmark = pytest.mark.lab


@pytest.fixture
def node_pair(lab: Lab) -> Iterator[tuple[LabNode, LabNode]]:
    """Two nodes, each with a uniquely named container and one named ``twin``."""
    nodes = (lab.manager, [*lab.nodes.values()][-1])
    for node, name in zip(nodes, ("solo-a", "solo-b"), strict=True):
        for container in (name, "twin"):
            node.docker("run", "-d", "--stop-timeout", "1", "--name", container, "lab/box:1", "sleep", "10000")
    yield nodes
    for node, name in zip(nodes, ("solo-a", "solo-b"), strict=True):
        node.docker("rm", "-f", name, "twin")


def running(node: LabNode, name: str) -> bool:
    """Returns whether the engine reports the container as running."""
    return node.docker("inspect", "-f", "{{.State.Running}}", name).strip() == "true"


def test_marked_containers_on_two_nodes_stop_and_start_together(
    lab: Lab, node_pair: tuple[LabNode, LabNode], tmp_path: Path
) -> None:
    # GIVEN two marked containers on two nodes
    command = dnet_tui(lab.manager, "-v", "containers", XDG_STATE_HOME=tmp_path)
    with Tmux(command, env={"TERM": "xterm-256color"}) as app:
        app.wait("live")
        app.keys("/")
        app.type("solo")
        app.keys("Enter")
        app.until(lambda _: "solo-b" in app.listed(), "the container of the other node")
        app.keys("Home", "Space", "Space")
        app.wait("2 marked")
        # WHEN s is pressed THEN one confirmation covers both, and both stop
        app.keys("s")
        app.wait("Stop 2 containers")
        app.answer("Tab", "Enter")
        app.wait("solo-a stopped. solo-b stopped.")
        assert [running(node_pair[0], "solo-a"), running(node_pair[1], "solo-b")] == [False, False]
        # WHEN it is pressed again THEN both start without confirmation
        app.keys("Home", "Space", "Space", "s")
        app.wait("solo-a started. solo-b started.")
        assert [running(node_pair[0], "solo-a"), running(node_pair[1], "solo-b")] == [True, True]


def test_ambiguous_container_name_requires_a_node(lab: Lab, node_pair: tuple[LabNode, LabNode], tmp_path: Path) -> None:
    def do(*args: str) -> subprocess.CompletedProcess[str]:
        command = dnet_tui(lab.manager, "do", "--yes", *args, XDG_STATE_HOME=tmp_path)
        return subprocess.run(command, capture_output=True, text=True)

    # GIVEN a name that two containers have WHEN one is to be stopped THEN it is refused with both nodes
    # After the timeout for the other node, the name would mean the manager's container, as it does to docker.
    refused = do("--timeout", "90", "docker", "stop", "-t", "1", "twin")
    assert refused.returncode == 2
    assert f"2 nodes have a container twin: {node_pair[0].name} and {node_pair[1].name}" in refused.stderr
    # WHEN the node is specified THEN only that container stops
    assert do("--node", node_pair[1].name, "docker", "stop", "-t", "1", "twin").returncode == 0
    assert [running(node, "twin") for node in node_pair] == [True, False]
