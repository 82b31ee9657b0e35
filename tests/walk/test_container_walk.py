"""The walk that changes containers on several nodes of a real swarm, by marked rows and by name."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab.lab import Lab
from tests.lab.node import LabNode
from tests.walk.tmux import Tmux

pytestmark = pytest.mark.lab
ROOT = Path(__file__).parents[2]


@pytest.fixture
def two(lab: Lab) -> Iterator[tuple[LabNode, LabNode]]:
    """Two nodes, each with a container of its own name and one that both call twin."""
    nodes = (lab.manager, [*lab.nodes.values()][-1])
    for node, name in zip(nodes, ("solo-a", "solo-b"), strict=True):
        for one in (name, "twin"):
            node.docker("run", "-d", "--stop-timeout", "1", "--name", one, "lab/box:1", "sleep", "10000")
    yield nodes
    for node, name in zip(nodes, ("solo-a", "solo-b"), strict=True):
        node.docker("rm", "-f", name, "twin")


def running(node: LabNode, name: str) -> bool:
    """Tells whether a container runs, as the engine says."""
    return node.docker("inspect", "-f", "{{.State.Running}}", name).strip() == "true"


def test_containers_on_two_nodes_are_stopped_and_started_by_one_key(
    lab: Lab, two: tuple[LabNode, LabNode], tmp_path: Path
) -> None:
    # GIVEN two marked containers on two nodes
    program = f"cd {ROOT} && XDG_STATE_HOME={tmp_path} exec {sys.executable} -m tui.cli -v containers"
    with Tmux(lab.manager.enter(["sh", "-c", program]), env={"TERM": "xterm-256color"}) as app:
        app.wait("live")
        app.keys("/")
        app.type("solo")
        app.keys("Enter")
        app.until(lambda _: "solo-b" in app.listed(), "the container of the other node")
        app.keys("Home", "Space", "Space")
        app.wait("2 marked")
        # WHEN s is pressed THEN one question is asked for both, and both stop
        app.keys("s")
        app.wait("Stop 2 containers")
        app.answer("Tab", "Enter")
        app.wait("solo-a stopped. solo-b stopped.")
        assert [running(two[0], "solo-a"), running(two[1], "solo-b")] == [False, False]
        # WHEN it is pressed again THEN both start, which needs no question
        app.keys("Home", "Space", "Space", "s")
        app.wait("solo-a started. solo-b started.")
        assert [running(two[0], "solo-a"), running(two[1], "solo-b")] == [True, True]


def test_a_name_that_two_nodes_have_needs_its_node(lab: Lab, two: tuple[LabNode, LabNode], tmp_path: Path) -> None:
    def do(*words: str) -> subprocess.CompletedProcess[str]:
        program = ["env", f"XDG_STATE_HOME={tmp_path}", sys.executable, "-m", "tui.cli", "do", "--yes", *words]
        return subprocess.run(lab.manager.enter(program), cwd=ROOT, capture_output=True, text=True)

    # GIVEN a name that two containers have WHEN one is to be stopped THEN it is refused with both nodes
    # After the timeout for the other node, the name would mean the manager's container, as it does to docker.
    refused = do("--timeout", "90", "docker", "stop", "-t", "1", "twin")
    assert refused.returncode == 2
    assert f"2 nodes have a container twin: {two[0].name} and {two[1].name}" in refused.stderr
    # WHEN its node is said THEN that one stops, and only it
    assert do("--node", two[1].name, "docker", "stop", "-t", "1", "twin").returncode == 0
    assert [running(node, "twin") for node in two] == [True, False]
