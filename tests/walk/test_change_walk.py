"""Changes on the manager of a real swarm at 80x24, by keys and by pasted commands."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab.lab import Lab
from tests.lab.program import dnet_tui
from tests.lab.spec import NEVER_PAUSE_ROLLBACK
from tests.walk.tmux import Tmux

pytestmark = pytest.mark.lab


@pytest.fixture
def state(tmp_path: Path) -> Path:
    """Path of this session's journal."""
    return tmp_path / "state"


@pytest.fixture
def app(lab: Lab, state: Path) -> Iterator[Tmux]:
    """dnet-tui in the manager's own namespaces, with the services shown."""
    if shutil.which("tmux") is None:
        pytest.fail("tmux is not installed; run tests/lab/packages.sh")
    command = dnet_tui(lab.manager, "-v", "services", XDG_STATE_HOME=state)
    with Tmux(command, env={"COLORTERM": "", "TERM": "xterm-256color"}) as tmux:
        tmux.until(lambda screen: bool(re.search(r"\bweb\b.*3/3", screen)), "web 3/3")
        yield tmux


@pytest.fixture
def hello(lab: Lab) -> Iterator[str]:
    """A temporary service with two replicas."""
    lab.manager.docker(
        "service", "create", "--name", "hello", "--replicas=2", NEVER_PAUSE_ROLLBACK, "lab/box:1", "sleep", "10000"
    )
    yield "hello"
    lab.manager.docker("service", "rm", "hello")


def run_on_manager(lab: Lab, *command: str) -> str:
    """Output of a command in the manager's own namespaces, where the program runs."""
    return subprocess.run(lab.manager.enter(list(command)), capture_output=True, text=True, check=True).stdout


def type_command(app: Tmux, text: str) -> None:
    """Opens the ``:`` prompt and types a command without running it."""
    app.keys(":")
    app.wait("enter run")
    app.type(text)


def select_row(app: Tmux, name: str) -> None:
    """Puts the cursor on a service."""
    type_command(app, f"svc {name}")
    app.keys("Enter")
    app.until(lambda screen: bool(re.search(rf"^▌ {name}\b", screen, re.M)), f"the cursor on {name}")


def test_scale_up_needs_no_confirmation_and_scale_down_does(app: Tmux, hello: str) -> None:
    # GIVEN the cursor on a service with two replicas
    select_row(app, hello)
    # WHEN it is scaled up
    app.keys("s")
    app.wait("Scale hello")
    app.type("3")
    # THEN the effect is previewed, and applied without confirmation
    app.wait("+1 task; nothing restarts")
    app.wait("capacity  3 nodes")
    app.keys("Enter")
    app.wait("hello scaled from 2 to 3 in")
    # WHEN it is scaled down THEN a one-line confirmation comes first
    app.keys("s")
    app.wait("Scale hello")
    app.type("1")
    app.keys("Enter")
    app.wait("Scale hello?")
    app.answer("y")
    app.wait("hello scaled from 3 to 1 in")


def test_pasted_command_creates_service_and_rm_shows_a_plan(lab: Lab, app: Tmux, state: Path) -> None:
    # GIVEN a command with a port that is in use THEN the service that publishes it is named
    type_command(app, "sudo docker service create --name pasted -p 8080:80 lab/box:1")
    app.wait("8080 is published by web")
    app.keys("C-u")
    # WHEN the command is valid
    app.type("docker service create --name pasted -d -e DB_PASSWORD=hunter2 -p 8001:80 lab/box:1 sleep 10000")
    app.wait("Publishes port 8001/tcp")
    app.keys("Enter")
    # THEN the service runs
    app.wait("✓ pasted created")
    assert "pasted" in lab.manager.docker("service", "ls", "--format", "{{.Name}}")
    app.until(lambda _: "pasted" in app.listed(), "it in the list")
    # WHEN it is removed THEN its plan comes first, with Cancel under the cursor
    type_command(app, "rm pasted")
    app.keys("Enter")
    app.wait("details and command")
    app.answer("Enter")
    app.wait("cancelled, nothing was sent")
    type_command(app, "rm pasted")
    app.keys("Enter")
    app.wait("details and command")
    app.answer("Tab", "Enter")
    app.wait("pasted removed")
    # THEN everything is in the journal, which is private and omits the password
    journal = state / "dnet-tui" / "journal.jsonl"
    mode, text = run_on_manager(lab, "stat", "-c", "%a", str(journal)), run_on_manager(lab, "cat", str(journal))
    assert mode.strip() == "600"
    assert "hunter2" not in text
    outcomes = {json.loads(row)["outcome"] for row in text.splitlines()}
    assert {"sent", "done", "cancelled"} <= outcomes
    type_command(app, "journal")
    app.keys("Enter")
    app.wait("docker service rm pasted")


def test_update_to_missing_image_pauses_and_rolls_back(app: Tmux, hello: str) -> None:
    select_row(app, hello)
    # WHEN the image is set to one that does not exist
    app.keys("i")
    app.wait("Image of hello")
    app.keys("C-u")
    app.type("lab/nowhere:1")
    app.wait("2 tasks restart, 1 at a time")
    app.keys("Enter")
    # THEN the plan predicts the failure
    app.wait("lose replicas unless a pull succeeds")
    app.answer("Tab", "Enter")
    # AND the failure is shown with the engine's error
    app.wait("The update of hello paused. No such image")
    # WHEN it is rolled back THEN it runs again
    app.keys("C-l")
    app.wait("Roll back hello?")
    app.answer("y")
    app.wait("hello rolled back in")


def test_drain_shows_a_plan_and_empties_the_node(lab: Lab, app: Tmux) -> None:
    # GIVEN the second node under the cursor
    app.keys("2")
    app.wait("worker2")
    app.keys("G")
    app.until(lambda screen: bool(re.search(r"^▌ worker2\b", screen, re.M)), "the cursor on worker2")
    try:
        # WHEN its availability is set to drain
        app.keys("a")
        app.wait("Availability and role of worker2")
        app.keys("Down", "Enter")
        # THEN the plan lists the rescheduled tasks, and enter alone cancels
        app.wait("Drain worker2")
        app.wait("likely ")
        app.answer("Enter")
        app.wait("cancelled, nothing was sent")
        app.keys("a")
        app.wait("Availability and role of worker2")
        app.keys("Down", "Enter")
        app.wait("likely ")
        app.answer("Tab", "Enter")
        # THEN no task remains on it
        app.wait("worker2 drained in")
        left = lab.manager.docker("node", "ps", "worker2", "-f", "desired-state=running", "-q")
        assert not left.strip()
    finally:
        lab.manager.docker("node", "update", "--availability", "active", "worker2")


def test_dry_run_shows_requests_and_sends_nothing(lab: Lab, app: Tmux) -> None:
    type_command(app, "plan docker service scale web=9")
    app.keys("Enter")
    app.wait("Dry run: Scale web")
    app.wait("nothing was changed")
    app.wait("/update?version=")
    app.keys("Escape")
    app.gone("Dry run")
    assert "3/3" in lab.manager.docker("service", "ls", "--filter", "name=web", "--format", "{{.Replicas}}")
