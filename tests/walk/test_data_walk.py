"""A service's data on a real swarm at 80x24: move it, browse the old copy, back it up and restore it."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab.lab import Lab
from tests.walk.tmux import Tmux

pytestmark = pytest.mark.lab
ROOT = Path(__file__).parents[2]
NAME, VOLUME = "walked-ledger", "walked-rows"
FILE = f"/var/lib/docker/volumes/{VOLUME}/_data/rows.txt"


@pytest.fixture
def app(lab: Lab, tmp_path: Path) -> Iterator[Tmux]:
    lab.nodes["worker1"].docker("volume", "create", VOLUME)
    lab.nodes["worker1"].run("sh", "-c", f"echo first-row > {FILE}")
    flags = f"-d --name {NAME} --no-resolve-image --stop-signal KILL --constraint node.hostname==worker1"
    lab.manager.docker("service", "create", *flags.split(), f"--mount=src={VOLUME},dst=/d", "lab/box:1", "sleep", "1d")
    program = f"cd {tmp_path} && XDG_STATE_HOME={tmp_path} exec {sys.executable} {ROOT}/dnet_tui.py -v services"
    try:
        with Tmux(lab.manager.enter(["sh", "-c", program])) as tmux:
            yield tmux
    finally:
        lab.manager.docker("service", "rm", NAME)
        for node in lab.nodes.values():
            node.run("timeout", "30", "sh", "-c", f"until docker volume rm -f {VOLUME}; do sleep 0.2; done")
            for old_copy in node.docker("volume", "ls", "-qf", f"name={VOLUME}.old-").split():
                for guard in node.docker("ps", "-aqf", f"volume={old_copy}").split():
                    node.docker("rm", "-f", guard)
                node.docker("volume", "rm", old_copy)


def command(app: Tmux, text: str, shows: str) -> None:
    app.keys(":")
    app.type(text)
    app.keys("Enter")
    app.wait(shows)


def confirm(app: Tmux, button: str) -> str:
    """Submits the open prompt, confirms its plan, and returns the screen with the result."""
    app.keys("Enter")
    app.wait(f"y {button}", 120)
    app.answer("y")
    screen = app.wait("● done", 180)
    app.keys("Escape")
    app.gone("esc close")
    return screen


def test_data_is_moved_browsed_backed_up_and_restored(app: Tmux, lab: Lab) -> None:
    source, destination = lab.nodes["worker1"], lab.nodes["worker2"]
    # GIVEN a service with data on a worker
    app.wait("READY")
    app.select(NAME)
    app.wait("in use on worker1")
    # WHEN it is moved THEN the result has the line for the Compose file
    command(app, "move", "is there now")
    app.type("worker2")
    assert "deploy: {placement: {constraints: [node.hostname==worker2]}}" in confirm(app, "move")
    # WHEN it is backed up, damaged and restored THEN the data is back
    command(app, "backup", "pause writers")
    confirm(app, "back up")
    destination.run("rm", FILE)
    command(app, "restore", "paused")
    app.keys("Enter")
    app.wait("All checksums match")
    confirm(app, "restore")
    destination.run("grep", "first-row", FILE)
    # WHEN the old copy is browsed THEN its file is shown, and the node's root is not mounted again for each request
    command(app, f"volumes {VOLUME} node=worker1", "old copy on worker1")
    app.keys("f")
    assert "Read-only" in app.wait("first-row")
    source.run("sh", "-c", "! grep merged/node /proc/self/mountinfo")
    # WHEN the page is left THEN nothing holds the volume
    app.keys("Escape")
    app.until(lambda _: not source.docker("ps", "-aqf", f"volume={VOLUME}").strip(), "the helper's removal")
