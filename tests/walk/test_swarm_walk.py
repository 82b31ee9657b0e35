"""Swarm membership on real engines: init, join over SSH, join tokens, leave."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab import lab as labs
from tests.lab.fixtures import require_lab
from tests.lab.lab import Lab
from tests.lab.node import LabNode
from tests.lab.program import dnet_tui
from tests.lab.spec import LabSpec, NodeSpec
from tests.walk.tmux import Tmux

pytestmark = pytest.mark.lab
#: Pattern of a docker command with a join token.
TOKEN = re.compile(r"SWMTKN-1-[0-9a-z]{50}-[0-9a-z]{25}")
NODES = (NodeSpec("one", role="none"), NodeSpec("two", role="none"), NodeSpec("three", role="none"))


@pytest.fixture
def standalone() -> Iterator[Lab]:
    """Three engines that are in no swarm."""
    require_lab()
    if shutil.which("tmux") is None:
        pytest.fail("tmux is not installed; run tests/lab/packages.sh")
    started = labs.up(
        LabSpec(f"plain-{os.getpid()}", NODES, swarm=False, images=False, sample=False), owner=os.getpid()
    )
    try:
        yield started
    finally:
        started.down()


@pytest.fixture
def state(tmp_path: Path) -> Path:
    """Path of this session's journal."""
    return tmp_path / "state"


@pytest.fixture
def app(standalone: Lab, state: Path) -> Iterator[Tmux]:
    """dnet-tui on the first of them, as root logged in there."""
    command = dnet_tui(standalone.nodes["one"], "-v", "nodes", XDG_STATE_HOME=state)
    with Tmux(command, env={"COLORTERM": "", "TERM": "xterm-256color"}) as tmux:
        tmux.wait("one is not part of a swarm", 60)
        yield tmux


def run_on(node: LabNode, *command: str) -> str:
    """Output of a command on a node."""
    return subprocess.run(node.enter(list(command)), capture_output=True, text=True, check=True).stdout


def journal(node: LabNode, state: Path) -> str:
    """Returns the content of the journal."""
    return run_on(node, "cat", str(state / "dnet-tui" / "journal.jsonl"))


def run_command(app: Tmux, text: str) -> None:
    """Runs a command at the ``:`` prompt."""
    app.keys(":")
    app.wait("enter run", 30)
    app.type(text)
    app.keys("Enter")


def init_swarm(app: Tmux) -> None:
    """Initializes a single-node swarm."""
    app.keys("C-n")
    # The address of the default route is preselected: nothing has to be typed.
    app.wait("default route", 60)
    app.keys("C-s")
    app.until(lambda screen: bool(re.search(r"one\s+★ leader\s+● ready", screen)), "one as the leader", 60)


def test_init_join_over_ssh_and_rotate_token(standalone: Lab, app: Tmux, state: Path) -> None:
    one, two = standalone.nodes["one"], standalone.nodes["two"]
    # WHEN the engine here starts a swarm THEN that takes two keys
    init_swarm(app)
    assert app.keystrokes == 2
    assert run_on(one, "docker", "node", "ls", "--format", "{{.Hostname}}").split() == ["one"]
    # WHEN another machine is typed and joined
    app.keys("n")
    app.wait("Machine", 30)
    app.type(f"root@{two.address}")
    app.keys("C-s")
    # THEN it is checked, joins, and becomes ready
    app.wait("two is ready as a worker", 120)
    assert app.keystrokes <= 25
    app.keys("Escape")
    app.until(lambda screen: bool(re.search(r"two\s+worker\s+● ready", screen)), "two as a worker", 60)
    assert "two" in run_on(one, "docker", "node", "ls", "--format", "{{.Hostname}}").split()
    # THEN its token is in no journal, and was on no screen
    recorded = journal(one, state)
    assert not TOKEN.search(recorded)
    assert "docker swarm join --token '***' --advertise-addr" in recorded
    assert {json.loads(row)["outcome"] for row in recorded.splitlines()} >= {"sent", "done"}
    # WHEN the tokens are opened THEN they are masked until one is revealed
    run_command(app, "tokens")
    app.wait("To join as a worker", 30)
    assert not TOKEN.search(app.screen())
    app.keys("w")
    app.wait("shown, hides in", 30)
    token = run_on(one, "docker", "swarm", "join-token", "-q", "worker").strip()
    assert token in re.sub(r"[\s\\]", "", app.screen())
    app.keys("w")
    app.gone("shown, hides in", 30)
    # WHEN it is rotated, by its plan with Cancel first
    app.keys("r")
    app.wait("Rotate the worker token", 30)
    app.wait("details and command", 30)
    app.answer("Tab", "Enter")
    app.until(lambda _: run_on(one, "docker", "swarm", "join-token", "-q", "worker").strip() != token, "another", 60)
    assert not TOKEN.search(journal(one, state))


def test_join_with_the_copied_command(standalone: Lab, app: Tmux) -> None:
    init_swarm(app)
    # WHEN the command is copied THEN its token stays off the screen
    app.keys("n")
    app.wait("SWMTKN-1-•")
    command = app.copy("C-y")
    assert TOKEN.findall(command)[0][-10:] not in app.wait("copied the worker join command")
    # WHEN it is run on another machine THEN the page reports the new node
    run_on(standalone.nodes["two"], "sh", "-c", command)
    app.wait("two has joined as a worker: ready")


def test_firewall_is_detected_and_pending_join_can_be_aborted(standalone: Lab, app: Tmux, state: Path) -> None:
    one, three = standalone.nodes["one"], standalone.nodes["three"]
    init_swarm(app)
    # GIVEN a machine that drops gossip, and a manager that drops its connections
    run_on(three, "iptables", "-I", "INPUT", "-p", "udp", "--dport", "7946", "-j", "DROP")
    run_on(one, "iptables", "-I", "INPUT", "-p", "tcp", "--dport", "2377", "-s", three.address, "-j", "DROP")
    app.keys("n")
    app.wait("Machine", 30)
    app.type(f"root@{three.address}")
    app.keys("Enter")
    # THEN both are reported with their direction, and the join does not start
    app.wait("2 to fix", 120)
    screen = app.wait("No connection from the new node to one", 30)
    text = re.sub(r"\s+", " ", screen.replace("▕", ""))
    assert "No packets arrive from one to the new node (sent, but not received)." in text
    # WHEN it is joined anyway
    app.keys("C-s")
    app.wait("Join three anyway?", 30)
    app.answer("Tab", "Enter")
    # THEN the join is still pending after the engine's timeout, and the journal records it as unknown
    app.wait("pending", 120)
    app.wait("cancel the join", 30)
    assert '"outcome":"unknown"' in journal(one, state)
    # WHEN the join is aborted THEN the engine is standalone again
    app.keys("1")
    app.wait("the engine is standalone", 60)
    assert "Swarm: inactive" in run_on(three, "docker", "info")
    # WHEN the rules are removed and the checks are repeated THEN it joins
    run_on(three, "iptables", "-F", "INPUT")
    run_on(one, "iptables", "-F", "INPUT")
    app.keys("C-r")
    app.wait("ready", 120)
    app.gone("to fix", 120)
    app.keys("C-s")
    app.wait("three is ready as a worker", 120)


def test_last_manager_leaves_only_after_typed_confirmation(standalone: Lab, app: Tmux) -> None:
    one = standalone.nodes["one"]
    init_swarm(app)
    # WHEN the only manager is to leave
    run_command(app, "leave")
    # THEN it is refused unless overridden, and the plan lists what would be lost
    app.wait("needs typed confirmation", 60)
    app.wait("This is the last manager", 30)
    app.answer("Tab", "Enter")
    app.gone("needs typed confirmation", 30)
    assert "Swarm: active" in run_on(one, "docker", "info")
    # WHEN the word is typed
    run_command(app, "leave")
    app.wait("needs typed confirmation", 60)
    app.answer(*"leave", "Tab", "Tab", "Enter")
    # THEN it has left, and the screen shows that
    app.wait("one is not part of a swarm", 60)
    assert "Swarm: inactive" in run_on(one, "docker", "info")
