"""Basic navigation on the manager of a real swarm, at 80x24."""

from __future__ import annotations

import re
import shutil
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab.lab import Lab
from tests.lab.program import dnet_tui
from tests.walk.tmux import Tmux

pytestmark = pytest.mark.lab


@pytest.fixture
def app(lab: Lab, tmp_path: Path) -> Iterator[Tmux]:
    """dnet-tui in the manager's own namespaces, as after a login there."""
    if shutil.which("tmux") is None:
        pytest.fail("tmux is not installed; run tests/lab/packages.sh")
    command = dnet_tui(lab.manager, "--log-file", str(tmp_path / "log"))
    with Tmux(command, env={"COLORTERM": "", "TERM": "xterm-256color"}) as tmux:
        tmux.wait("live")
        yield tmux


def test_all_nodes_are_listed_as_ready(lab: Lab, app: Tmux) -> None:
    # WHEN the nodes are opened
    app.keys("2")
    # THEN all three of the swarm are listed, ready
    for node in lab.nodes.values():
        app.wait(node.name)
    app.until(lambda screen: len(re.findall(r"● ready", screen)) >= 3, "three ready nodes")


def test_external_scaling_updates_the_service_list(lab: Lab, app: Tmux) -> None:
    # GIVEN the services with web in three replicas
    app.keys("3")
    app.until(lambda screen: bool(re.search(r"\bweb\b.*3/3", screen)), "web 3/3")
    try:
        # WHEN it is scaled by the plain docker CLI
        started = time.monotonic()
        lab.manager.docker("service", "scale", "-d", "web=4")
        app.until(lambda screen: bool(re.search(r"\bweb\b.*\d/4", screen)), "web n/4")
        print(f"scaled from outside, seen after {time.monotonic() - started:.2f} s (docker's own run time included)")
        # THEN the running count follows
        app.until(lambda screen: bool(re.search(r"\bweb\b.*4/4", screen)), "web 4/4")
    finally:
        lab.manager.docker("service", "scale", "-d", "web=3")
    app.until(lambda screen: bool(re.search(r"\bweb\b.*3/3", screen)), "web 3/3")


def test_external_kill_appears_in_events(lab: Lab, app: Tmux) -> None:
    # GIVEN a container of this node
    lab.manager.docker("run", "-d", "--name", "victim", "lab/box:1", "sleep", "1000")
    try:
        app.keys("9")
        app.wait("victim")
        # WHEN it is killed by the plain docker CLI
        lab.manager.docker("kill", "victim")
        # THEN that is said in words, and the raw die event has the exit code
        app.until(lambda screen: bool(re.search(r"victim.*was killed", screen)), "victim was killed")
        app.keys("C-e")
        app.until(lambda screen: bool(re.search(r"victim.*die.*137", screen)), "victim die exit 137")
    finally:
        lab.manager.docker("rm", "-f", "victim")


def test_filter_narrows_the_list_and_escape_clears_it(app: Tmux) -> None:
    app.keys("3")
    app.wait("agent")
    # WHEN part of a name is typed
    app.keys("/")
    app.wait("enter apply")
    app.type("web")
    # THEN only matching rows remain, while typing
    app.until(lambda _: "agent" not in app.listed(), "a list without agent")
    assert "web" in app.listed()
    app.keys("Enter", "Escape")
    # AND esc shows all again
    app.until(lambda _: "agent" in app.listed(), "agent back in the list")


def test_drill_down_from_stack_to_container(lab: Lab, app: Tmux) -> None:
    # GIVEN the stacks
    app.keys("7")
    app.wait("▌ shop")
    # WHEN the stack and then a service are opened
    app.keys("Enter")
    app.wait("shop › services")
    app.until(lambda _: "worker" in app.listed(), "the services of shop")
    app.keys("/")
    app.wait("enter apply")
    app.type("api")
    app.until(lambda _: "worker" not in app.listed(), "a list without shop_worker")
    app.keys("Enter", "Enter")
    # THEN the tasks of the service are there
    app.wait("› tasks")
    app.wait("running")
    # WHEN a task on this node is opened
    app.keys("/")
    app.wait("enter apply")
    app.type(f"node={lab.manager.name}")
    app.keys("Enter")
    app.until(lambda _: lab.manager.name in app.listed(), "a task of the manager")
    app.answer("Enter")
    # THEN its container is described
    app.wait("belongs to shop_api slot 1")
    app.wait("stack shop")
    # AND escape leads back to the stack
    app.keys("Escape", "Escape", "Escape")
    app.gone("› tasks")
    app.wait("▌ api")


def test_local_container_shell_resizes_and_runs_nano(lab: Lab, app: Tmux) -> None:
    # GIVEN the local container under the cursor
    app.keys("6")
    app.keys("/")
    app.wait("enter apply")
    app.type("localbox")
    app.keys("Enter")
    app.until(lambda _: "localbox" in app.listed() and "agent" not in app.listed(), "localbox alone")
    # WHEN a shell is opened
    app.keys("x")
    app.wait("exit or ctrl+] to return")
    app.type("echo sum $((40+2))")
    app.keys("Enter")
    # THEN it responds
    app.wait("sum 42")
    # AND knows the size of the window, also after a change
    app.type("stty size")
    app.keys("Enter")
    app.wait("24 80")
    app.resize(100, 30)
    app.type("until stty size | grep '30 100'; do sleep 0.1; done")
    app.keys("Enter")
    app.wait("\n30 100")
    app.resize(80, 24)
    app.type("until stty size | grep -q '24 80'; do sleep 0.1; done; echo back $((40+2))")
    app.keys("Enter")
    app.wait("back 42")
    # AND nano edits and saves a file
    path = f"/tmp/hello-{time.time_ns()}.txt"
    app.type(f"nano {path}")
    app.keys("Enter")
    app.wait("GNU nano")
    app.type("edited inside dnet-tui")
    app.keys("C-o", "Enter", "C-x")
    app.gone("GNU nano")
    lab_file = lab.manager.docker("exec", "localbox", "cat", path)
    assert lab_file == "edited inside dnet-tui\n"
    # AND meanwhile something happens in the swarm
    lab.manager.docker("run", "--rm", "--name", "meanwhile", "lab/box:1", "true")
    # WHEN the shell is left
    app.type("exit")
    app.keys("Enter")
    # THEN the app is restored, with the events that occurred in between
    app.wait("Containers")
    app.wait("localbox")
    app.keys("9")
    app.wait("meanwhile")


def test_container_without_a_shell_shows_a_message(app: Tmux) -> None:
    # GIVEN a container of an image with nothing but one program
    app.keys("6")
    app.keys("/")
    app.wait("enter apply")
    app.type("agent")
    app.keys("Enter")
    app.until(lambda _: "agent" in app.listed() and "localbox" not in app.listed(), "agent alone")
    # WHEN a shell is requested
    app.keys("x")
    # THEN a message is shown, and the terminal is not handed over
    app.wait("shell")
    assert "to return" not in app.screen()


def test_quit_restores_the_terminal(lab: Lab, app: Tmux) -> None:
    # WHEN the user quits
    app.keys(":")
    app.type("q")
    app.keys("Enter")
    # THEN the program has ended, without a traceback
    assert app.ended() == 0
    screen = app.screen()
    assert "Traceback" not in screen
    assert "━━" not in screen
