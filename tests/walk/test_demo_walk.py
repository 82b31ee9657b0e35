"""The dock in the demo, in a real terminal: nano, the mysql client, a log and shells on nodes."""

from __future__ import annotations

import re
import shutil
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.needs import needs_emulator
from tests.walk.tmux import Tmux

pytestmark = pytest.mark.skipif(shutil.which("tmux") is None, reason="needs tmux")
PREFIX = "C-]"


@pytest.fixture
def app(tmp_path: Path) -> Iterator[Tmux]:
    env = {"XDG_STATE_HOME": str(tmp_path), "XDG_CONFIG_HOME": str(tmp_path), "LC_ALL": "C.UTF-8"}
    with Tmux([sys.executable, "-m", "tui.app.cli", "--demo", "--view", "services"], env=env) as app:
        app.wait("✗ failing")
        yield app


def enter(app: Tmux, line: str, expected: str) -> str:
    app.type(line)
    app.keys("Enter")
    return app.wait(expected)


def command(app: Tmux, line: str, expected: str) -> None:
    app.keys(":")
    app.type(line)
    app.until(lambda screen: bool(re.search(f": ?{line}", screen)), "the whole command")
    app.keys("Enter")
    app.wait(expected)


def dock(app: Tmux, tab: str) -> None:
    app.keys(PREFIX)
    app.wait(tab)


def go_to_tab(app: Tmux, number: str) -> None:
    app.keys(PREFIX)
    app.wait(" DOCK ")
    app.keys(number)
    app.wait("IN SHELL")


@needs_emulator
def test_programs_keep_their_state_across_a_scale_and_a_resize(app: Tmux) -> None:
    command(app, "shell webapp1", "3 replicas running")
    app.answer("Enter")
    app.wait("/var/www/html#")
    enter(app, "nano notes", "^X Exit")
    app.type("not saved yet")
    dock(app, "[1 ● webapp1.1 manager-1]")
    command(app, "shell mysql", "mysql.1 on worker-1  bash")
    enter(app, "mysql courses", "mysql>")
    app.type("INSERT INTO course_details VALUES ('dock',")
    dock(app, "[2 ● mysql.1 worker-1]")
    command(app, "logs webapp1", "following")
    app.keys("_")
    app.wait("[3 logs webapp1]")
    app.select("whoami")
    app.keys("s")
    app.wait("docker service scale edge_whoami=2")
    app.keys("+")
    app.wait("edge_whoami=3")
    app.answer("Enter")
    app.until(lambda screen: bool(re.search(r"whoami +3/3", screen)), "the third replica")

    app.resize(200, 60)
    app.wait("─│─")
    app.keys(PREFIX)
    go_to_tab(app, "2")
    enter(app, "'4242'); SELECT * FROM course_details;", "| dock        | 4242      |")
    go_to_tab(app, "1")
    app.type(", resized")
    app.until(lambda screen: screen.split("\n")[58].startswith("^O Write Out"), "nano in the whole pane")
    app.keys("C-x", "y")
    app.wait("# nano notes")
    enter(app, "cat notes | grep resized", "not saved yet, resized")


@needs_emulator
def test_shells_on_nodes(app: Tmux) -> None:
    command(app, "ssh manager-1", "ops@manager-1:~$")
    enter(app, "docker ps", "webapp1.1.")
    dock(app, "[1 ● manager-1]")
    command(app, "tools worker-1", "root@worker-1:~#")
    enter(app, "ip a | grep eth0", "inet 10.20.1.21/24")
    dock(app, "[2 ● tools worker-1]")
    command(app, "ssh worker-3", "Connect through the relay (temporary)")
    app.answer("y")
    app.wait("root@worker-3:~#")
    dock(app, "[3 ● worker-3]")
    app.keys(PREFIX)
    go_to_tab(app, "1")
    enter(app, "history", "1  docker ps")
    enter(app, "exit 3", "exited with code 3")
    app.keys(PREFIX, "Escape")
    app.gone("SHELL ENDED")
    app.gone(" DOCK ")
    command(app, "all nodes -- hostname -i", "10.20.0.12")
