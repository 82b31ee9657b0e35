"""A container run on another node of a real swarm, from the form, and a second one with its settings."""

from __future__ import annotations

import json
import re
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab.lab import Lab
from tests.lab.program import dnet_tui
from tests.walk.tmux import Tmux

pytestmark = pytest.mark.lab
#: Timeout in seconds for requests to other nodes over SSH.
SSH_TIMEOUT = 60


@pytest.fixture
def app(lab: Lab, tmp_path: Path) -> Iterator[Tmux]:
    """dnet-tui in the manager's own namespaces, with the containers of all nodes shown."""
    if shutil.which("tmux") is None:
        pytest.fail("tmux is not installed; run tests/lab/packages.sh")
    command = dnet_tui(lab.manager, "-v", "containers", XDG_STATE_HOME=tmp_path)
    with Tmux(command, env={"COLORTERM": "", "TERM": "xterm-256color"}) as tmux:
        tmux.wait("on 3 of 3 nodes", SSH_TIMEOUT)
        yield tmux


@pytest.fixture
def names(lab: Lab) -> Iterator[tuple[str, str]]:
    """Names of two containers on the first worker, gone afterwards."""
    yield "ran", "ran2"
    lab.nodes["worker1"].docker("rm", "-f", "ran", "ran2")


def test_run_and_duplicate_a_container_on_another_node(app: Tmux, lab: Lab, names: tuple[str, str]) -> None:
    # WHEN a command for a worker is pasted into the form and submitted
    app.keys("n")
    app.wait("run › Essentials")
    app.paste(f"docker -H ssh://worker1 run -it --name {names[0]} --network labnet -e A=1 lab/box:1 sleep 100000")
    app.wait("✓ free on worker1", SSH_TIMEOUT)
    app.keys("C-s")
    # THEN it is in the list, under the cursor, and runs there on that network
    app.until(lambda screen: bool(re.search(rf"^▌ {names[0]} .*up", screen, re.M)), f"{names[0]} up", SSH_TIMEOUT)
    original = json.loads(lab.nodes["worker1"].docker("inspect", names[0]))[0]
    assert original["State"]["Running"]
    assert list(original["NetworkSettings"]["Networks"]) == ["labnet"]

    # WHEN another one is run with its settings
    app.keys("D")
    app.wait("--env A=1", SSH_TIMEOUT)
    app.type(names[1])
    app.wait(f"--name {names[1]}")
    app.wait("✓ free on worker1", SSH_TIMEOUT)
    app.keys("C-s")
    # THEN it is on the same node, and does the same
    app.until(lambda screen: bool(re.search(rf"^▌ {names[1]} .*up", screen, re.M)), f"{names[1]} up", SSH_TIMEOUT)
    duplicate = json.loads(lab.nodes["worker1"].docker("inspect", names[1]))[0]
    assert duplicate["Config"]["Cmd"] == ["sleep", "100000"]
    assert "A=1" in duplicate["Config"]["Env"]
