"""docs/tutorial.md: from two standalone engines to a web application that writes to a database on the other machine.

All of it from the keyboard, in one dnet-tui that was started on the first machine, at 80x24. With the docker CLI it
takes 18 commands, some 600 keystrokes, a pasted token and two logins.

The walk through the dock then reuses that swarm, because its images and its database take long to start.

With DNET_SCREENSHOTS=1, it also saves the screenshots of the tutorial.
"""

from __future__ import annotations

import os
import re
import sys
import time
import urllib.parse
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from screenshots.cells import parse_ansi, save_png
from tests.lab import lab as labs
from tests.lab import seed_images
from tests.lab.engine_api import TIMEOUT, wait_for
from tests.lab.fixtures import require_lab
from tests.lab.lab import Lab
from tests.lab.node import CommandError, LabNode
from tests.lab.program import dnet_tui
from tests.lab.relay import CREATE, as_ops
from tests.lab.spec import LabSpec, NodeUser, plain_engines
from tests.walk.dock_walk import DockWalk
from tests.walk.tmux import Tmux

pytestmark = pytest.mark.lab
ROOT = Path(__file__).parents[2]
TUTORIAL = (ROOT / "docs" / "tutorial.md").read_text()
SCREENSHOTS = bool(os.environ.get("DNET_SCREENSHOTS"))
#: Keystroke budget for the whole tutorial.
MAX_KEYSTROKES = 200
#: Text of the tutorial, to be copied.
TABLE = (
    "CREATE DATABASE courses; USE courses; "
    "CREATE TABLE course_details (course_name VARCHAR(10), course_id VARCHAR(11));"
)
ROWS = "SELECT * FROM course_details;"
_FETCH = """
import sys, urllib.request
data = sys.argv[2].encode() if len(sys.argv) > 2 else None
print(urllib.request.urlopen(sys.argv[1], data, timeout=10).read().decode())
"""


@pytest.fixture(scope="module")
def machines() -> Iterator[Lab]:
    """Two machines with standalone engines and the images of the tutorial."""
    require_lab()
    if missing := seed_images.missing():
        reason = f"the walk needs {', '.join(missing)} (tests/lab/packages.sh installs them)"
        if os.environ.get("DNET_LAB") == "require":
            pytest.fail(reason)
        pytest.skip(reason)
    one, two = plain_engines(2)
    nodes = (replace(one, users=(NodeUser("ops"),)), two)
    spec = LabSpec(f"seed-{os.getpid()}", nodes, swarm=False, sample=False, seed=True, nat=True)
    started = labs.up(spec, owner=os.getpid())
    try:
        yield started
    finally:
        started.down()


@pytest.fixture
def swarm(machines: Lab) -> Lab:
    """The swarm as the tutorial leaves it, created here if that test has not run. ``ops`` has no SSH key."""
    one, two = machines.nodes["one"], machines.nodes["two"]
    one.run("rm", "-rf", "/home/ops/.ssh")
    if one.docker("info", "-f", "{{.Swarm.LocalNodeState}}").strip() != "active":
        one.docker("swarm", "init", "--advertise-addr", one.address)
        two.docker("swarm", "join", "--token", one.docker("swarm", "join-token", "-q", "worker").strip(), one.address)
        one.docker(*CREATE, "--name=webapp1", "--constraint=node.role==manager", "--replicas=2", seed_images.WEBAPP)
        one.docker(*CREATE, "--name=mysql", "--constraint=node.role==worker", seed_images.MYSQL)
    wait_for(lambda: two.docker("ps", "-q", "-f", "health=healthy"), "the database", TIMEOUT)
    return machines


def browser(machine: LabNode, host: str, **form: str) -> str:
    """Fetches the application's page from a machine, posting ``form`` if given."""
    args = [f"http://{host}:8001/index.php", *([urllib.parse.urlencode(form)] if form else [])]
    return machine.run(sys.executable, "-c", _FETCH, *args)


def page_contains(machine: LabNode, host: str, text: str) -> Callable[[], bool]:
    """Returns a check for whether the page contains ``text``."""

    def check() -> bool:
        try:
            return text in browser(machine, host)
        except CommandError:
            return False

    return check


class Walk:
    """Keystrokes, in the order of the tutorial."""

    def __init__(self, app: Tmux, lab: Lab) -> None:
        self.app, self.lab = app, lab

    def row(self, pattern: str) -> None:
        """Waits for a row of the list."""
        self.app.until(lambda _: bool(re.search(pattern, self.app.listed())), f"a row {pattern}")

    def checkpoint(self, name: str, *quoted: str) -> None:
        """Checks that the tutorial shows this screen, and that both contain the quoted texts."""
        assert f"screenshots/tutorial-{name}.png" in TUTORIAL
        for text in quoted:
            assert text in TUTORIAL
            self.app.wait(text)
        if SCREENSHOTS:
            time.sleep(1.5)  # lets the rest of the screen catch up
            save_png(parse_ansi(self.app.screen(styled=True)), (80, 24), ROOT / "screenshots" / f"tutorial-{name}.png")

    def look_around(self) -> None:
        """Visits the networks, the drivers and the engine's info."""
        app = self.app
        app.keys("5")
        for network in ("bridge", "host", "none"):
            self.row(rf"\b{network} ")
        app.keys(":")
        app.type("drivers")
        app.keys("Enter")
        for driver in ("bridge", "overlay", "macvlan"):
            self.row(rf"\b{driver} ")
        app.keys(":")
        app.type("info")
        app.keys("Enter")
        app.wait("━━ Info  one")

    def make_a_swarm(self) -> None:
        """Makes this machine the manager, and the other one a worker."""
        app = self.app
        app.keys("1", "C-n")
        app.wait("docker swarm init --advertise-addr 198.18.")
        self.checkpoint("init", "docker swarm init --advertise-addr")
        app.keys("C-s")
        self.row(r"one +★ leader +● ready")
        self.join()

    def join(self) -> None:
        app = self.app
        app.keys("n")
        app.wait("user@host, or a Host from ~/.ssh/config")
        app.type("two")
        app.keys("Enter")
        app.until(lambda screen: bool(re.search(r"two +worker .*● ready", screen)), "the checks of two")
        self.checkpoint("join")
        app.keys("C-s")
        app.wait("two is ready as a worker")

    def make_a_network(self) -> None:
        """An overlay network over both."""
        app = self.app
        app.keys("5")
        self.row("ingress")
        app.keys("n")
        app.wait("docker network create --driver overlay NETWORK")
        app.type("myoverlaynetwork")
        app.wait("docker network create --driver overlay myoverlaynetwork")
        app.keys("C-s")
        self.row("myoverlaynetwork +overlay")

    def make_a_service(self, image: tuple[str, ...], name: str, port: str, role_keys: tuple[str, ...]) -> None:
        """Creates a service in the form, with completed image and network, a published port and a role constraint."""
        app = self.app
        app.keys("n")
        app.wait("docker service create IMAGE")
        app.type("hs")
        app.wait("hshar/webapp:latest  on")
        app.keys(*image, "Tab", "Tab")
        app.type(name)
        app.keys("Tab", "Tab")
        app.type("my")
        app.wait("myoverlaynetwork")
        app.keys("Tab", "Tab")
        app.type(port)
        app.keys("Tab", "Tab", "Tab")
        app.type("ro")
        app.wait("node.role==worker")
        app.keys(*role_keys, "Tab")
        app.wait(f"--publish {port}")
        self.checkpoint("service", name, port)
        app.keys("C-s")
        self.row(rf"{name} +1/1 +● healthy")

    def edit_the_application(self) -> None:
        """In a shell in the container on this machine, with nano: the database's name and password."""
        app = self.app
        app.keys("x")
        app.wait("exit or ctrl+] to return")
        app.type("nano i")
        app.keys("Tab")
        app.wait("nano index.php")
        app.keys("Enter")
        app.wait("GNU nano")
        app.keys("Down", "End", "Left", "Left", "M-BSpace")
        app.type("mysql")
        app.wait('$servername = "mysql";')
        app.keys("Down", "Left", "Left")
        app.type(seed_images.PASSWORD)
        app.wait(f'$password = "{seed_images.PASSWORD}";')
        self.checkpoint("shell", "index.php", "$servername", "$password")
        app.keys("C-o", "Enter")
        app.wait("Wrote")
        app.keys("C-x")
        app.gone("GNU nano")
        app.type("exit")
        app.keys("Enter")
        self.row("webapp1")

    def list_containers(self) -> None:
        self.app.keys("6")

    def make_a_table(self) -> None:
        """In a shell in the container on the other machine, with the database's own client."""
        app = self.app
        app.keys("x")
        app.wait("exit or ctrl+] to return")
        app.type(f"mysql -p{seed_images.PASSWORD}")
        app.keys("Enter")
        app.wait("MariaDB [(none)]>")
        app.paste(TABLE)
        app.keys("Enter")
        app.wait("MariaDB [courses]>")

    def look_at_the_rows(self) -> None:
        """Still in that client."""
        self.app.paste(ROWS)
        self.app.keys("Enter")
        self.app.wait("1 row in set")
        assert TABLE in TUTORIAL
        self.checkpoint("database", ROWS)

    def watch_events(self) -> None:
        """Scales the application, and finds the new replica in Events."""
        app = self.app
        app.keys("C-]")
        self.row("mysql")
        app.wait("[1 ● mysql.1 two]")
        app.wait("1 row in set")
        app.keys("j")
        app.until(lambda screen: bool(re.search(r"^▌ webapp1", screen, re.M)), "the cursor on webapp1")
        app.keys("s")
        app.wait("docker service scale webapp1=1")
        app.keys("+")
        app.wait("docker service scale webapp1=2")
        app.answer("Enter")
        self.row(r"webapp1 +\d/2")
        app.keys("9", "/")
        app.type("webapp1.2")
        app.keys("Enter")
        self.row(r"webapp1 .*was scaled from 1 to 2")
        app.keys("z")
        self.row(r"webapp1\.2.* start")
        self.checkpoint("events", "webapp1.2")

    def follow_the_tutorial(self) -> None:
        app, one = self.app, self.lab.nodes["one"]
        app.wait("live")
        # GIVEN two standalone engines
        self.look_around()
        # WHEN they form a swarm, with an overlay network and a service on each
        self.make_a_swarm()
        self.make_a_network()
        app.keys("3")
        app.wait("No services in this swarm yet.")
        self.make_a_service(("Down", "Down"), "webapp1", "8001:80", ())
        self.make_a_service(("Down",), "mysql", "3306:3306", ("Down",))
        # THEN the list shows which container runs on which node
        self.list_containers()
        self.row(r"webapp1\.1 +one ")
        self.row(r"mysql\.1 +two ")
        self.checkpoint("containers", "webapp1.1", "mysql.1")
        # WHEN the application is configured with its database, and the table is created
        app.keys("3", "G")
        app.until(lambda screen: bool(re.search(r"^▌ webapp1", screen, re.M)), "the cursor on webapp1")
        self.edit_the_application()
        app.keys("k")
        app.until(lambda screen: bool(re.search(r"^▌ mysql", screen, re.M)), "the cursor on mysql")
        self.make_a_table()
        # WHEN the application's form is submitted through the other machine's port
        wait_for(page_contains(one, "two", "Course name"), "the page", TIMEOUT)
        browser(one, "two", name="docker", id="42")
        # THEN the row is in the database, and on the page of either machine
        self.look_at_the_rows()
        assert re.search(r"docker +\| 42", app.screen())
        wait_for(page_contains(one, "one", "docker 42"), "the row on the page", TIMEOUT)
        # THEN the keystroke budget was met
        print(f"the whole tutorial took {app.keystrokes} keystrokes")
        assert app.keystrokes <= MAX_KEYSTROKES
        # WHEN a replica is added THEN its events are listed
        self.watch_events()


def test_the_whole_tutorial_in_one_terminal(machines: Lab) -> None:
    one = machines.nodes["one"]
    command = dnet_tui(one)
    with Tmux(command, env={"COLORTERM": "truecolor" if SCREENSHOTS else "", "TERM": "xterm-256color"}) as app:
        Walk(app, machines).follow_the_tutorial()


def test_shells_and_a_log_in_the_dock(swarm: Lab, tmp_path: Path) -> None:
    command = as_ops(swarm.nodes["one"], "--view", "services", via_swarm=False)
    with Tmux(command, env={"COLORTERM": "", "TERM": "xterm-256color", "COLUMNS": "80", "LINES": "24"}) as app:
        walk = DockWalk(app, swarm)
        # GIVEN unfinished work in a shell on each node, at 80x24
        walk.leave_nano_with_unsaved_text()
        walk.leave_mysql_with_a_half_typed_line()
        # WHEN a log is docked, a service is scaled and the terminal grows THEN both shells have kept their state
        walk.watch_a_log_and_scale()
        walk.return_to_both_shells()
        walk.move_nano_to_the_terminal_and_back()
        # WHEN a shell's container is removed THEN its pane says so, and continues in the new task
        walk.follow_a_replaced_task()
        # WHEN a container prints control sequences THEN none reaches the real terminal
        walk.print_hostile_bytes(tmp_path / "drawn")
        # WHEN the user quits THEN a question names both shells
        walk.quit()
