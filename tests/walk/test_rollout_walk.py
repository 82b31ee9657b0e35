"""Rollouts on a real swarm: started externally, watched per replica, rolled back by a key and by the engine."""

from __future__ import annotations

import re
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab.lab import Lab
from tests.lab.program import dnet_tui
from tests.lab.spec import NEVER_PAUSE_ROLLBACK
from tests.walk.tmux import Tmux

pytestmark = pytest.mark.lab
BROKEN = "lab/nowhere:1"


@pytest.fixture
def app(lab: Lab, tmp_path: Path) -> Iterator[Tmux]:
    """dnet-tui in the manager's own namespaces."""
    if shutil.which("tmux") is None:
        pytest.fail("tmux is not installed; run tests/lab/packages.sh")
    command = dnet_tui(lab.manager, "-v", "services", XDG_STATE_HOME=tmp_path / "state")
    with Tmux(command, env={"COLORTERM": "", "TERM": "xterm-256color"}) as tmux:
        tmux.until(lambda screen: bool(re.search(r"\bweb\b.*3/3", screen)), "web 3/3")
        yield tmux


@pytest.fixture
def roll(lab: Lab) -> Iterator[str]:
    """A temporary service that updates slowly enough to be watched."""
    lab.manager.docker(
        *("service", "create", "--name", "roll", "--replicas", "3", "--update-delay", "1s"),
        *("--update-monitor", "3s", NEVER_PAUSE_ROLLBACK, "lab/box:1", "sleep", "10000"),
    )
    yield "roll"
    lab.manager.docker("service", "rm", "roll")


def open_rollout(app: Tmux, name: str) -> None:
    """Opens the rollout of a service by its name."""
    app.keys(":")
    app.wait("enter run")
    app.type(f"rollout {name}")
    app.keys("Enter")
    app.wait(f"{name} › update")


def test_external_rollout_is_listed_and_continues_in_background(lab: Lab, app: Tmux, roll: str) -> None:
    # WHEN another client changes the image
    lab.manager.docker("service", "update", "-d", "--image", "lab/box:2", roll)
    app.keys(":")
    app.wait("enter run")
    app.type("rollouts")
    app.keys("Enter")
    # THEN the rollout is listed
    app.until(lambda screen: bool(re.search(r"roll +◐ updating", screen)), "the rollout in the list")
    open_rollout(app, roll)
    app.wait("lab/box:1 → lab/box:2")
    # WHEN the page is closed THEN the rollout continues, and is listed as done
    app.keys("b")
    app.wait("Rollouts")
    app.until(lambda screen: bool(re.search(r"roll +● done +━+ 3 of 3 new", screen)), "the rollout done")


def test_missing_image_pauses_rollout_and_key_rolls_back(lab: Lab, app: Tmux, roll: str) -> None:
    open_rollout(app, roll)
    # WHEN another client sets an image that does not exist
    lab.manager.docker("service", "update", "-d", "--image", BROKEN, roll)
    # THEN the full error is shown, the update is paused, and the other replicas keep running
    app.wait("‖ paused")
    app.wait(f"No such image: {BROKEN}")
    app.wait("○ kept")
    app.wait("1 failure, none allowed")
    # WHEN it is rolled back by the key of the page
    app.keys("C-l")
    app.wait("Roll back roll?")
    app.answer("y")
    # THEN it says what happened, and not that anything converged
    app.wait("▲ rolled back")
    app.wait("3 of 3 back")
    assert "converged" not in app.screen()


def test_automatic_rollback_shows_the_last_log_lines(lab: Lab, app: Tmux, roll: str) -> None:
    open_rollout(app, roll)
    # WHEN a program that ends at once is set, with a policy that rolls back
    command = "sh -c 'echo connecting to the db; echo no route to the db >&2; exit 3'"
    lab.manager.docker("service", "update", "-d", "--update-failure-action", "rollback", "--args", command, roll)
    # THEN the engine rolls it back, and the full reason is shown
    app.wait("▲ rolled back")
    # The diagnosis replaces Swarm's own error, sometimes before the screen is read.
    reasons = ("the change failed. task: non-zero exit (3)", "the program exits with code 3 after logging: no route")
    app.until(lambda screen: any(reason in screen for reason in reasons), "the reason")
    app.wait("task: non-zero exit (3)")
    # AND once the rows have settled, the failed task shows its last log lines, whichever slot was updated first
    app.wait("3 of 3 back")
    app.keys("g")
    app.wait("Slot 1,")
    slot = 1
    while not re.search(r"^▌ \d +✗ failed", app.screen(), re.M):
        slot += 1
        assert slot <= 3, app.screen()
        app.keys("j")
        app.wait(f"Slot {slot},")
    app.wait("no route to the db")
    # AND there is no previous version any more
    app.keys("C-l")
    app.wait("roll has no previous spec")
