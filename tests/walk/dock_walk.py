"""The steps of a walk through the dock, on the swarm of the tutorial: nano on ``one``, the mysql client on ``two``."""

from __future__ import annotations

import base64
import random
import re
from pathlib import Path

from tests.lab import seed_images
from tests.lab.engine_api import TIMEOUT, wait_for
from tests.lab.lab import Lab
from tests.lab.node import LabNode
from tests.walk.tmux import Tmux

PREFIX = "C-]"
UNSAVED = "not saved yet"
HALF_TYPED = "SELECT @kept +"
#: Sets the clipboard and the title, and passes a title through tmux.
_REQUESTS = b"\x1b]52;c;aG9zdGlsZQ==\x07\x1b]0;hostile\x07\x1b]2;hostile\x1b\\\x1bPtmux;\x1b\x1b]0;hostile\x07\x1b\\"
#: What dnet-tui draws with: cursor movement, erasing, styles, synchronized updates and line breaks.
_DRAWING = re.compile(r"\x1b\[(?:[\d;]*[CHKXm]|\?2026[hl])|\r*\n")


def container(node: LabNode, task: str) -> str:
    """The ID of a task's running container."""
    wait_for(lambda: node.docker("ps", "-q", "-f", f"name={task}."), f"the container of {task}", TIMEOUT)
    return node.docker("ps", "-q", "-f", f"name={task}.").strip()


class DockWalk:
    """The tabs are 1 for nano, 2 for the mysql client and 3 for the log."""

    def __init__(self, app: Tmux, lab: Lab) -> None:
        self.app, self.one, self.two = app, lab.nodes["one"], lab.nodes["two"]

    def see(self, pattern: str) -> str:
        return self.app.until(lambda screen: bool(re.search(pattern, screen, re.M)), pattern)

    def select(self, service: str, key: str) -> None:
        self.app.keys(key)
        self.see(rf"^▌ {service}")

    def dock_key(self, key: str) -> None:
        """Presses one of the dock's keys, coming from a pane."""
        self.app.keys(PREFIX)
        self.app.wait(" DOCK ")
        self.app.keys(key)

    def in_shell(self, title: str) -> str:
        """Waits until the footer and the heavy title say that a shell has the keyboard."""
        self.see(rf"━━ {title} .*\^\] to leave ━━")
        return self.app.wait("IN SHELL")

    def enter_line(self, text: str) -> None:
        self.app.type(text)
        self.app.keys("Enter")

    def send_to_dock(self, *shown: str) -> None:
        """Leaves a shell that has the real terminal."""
        self.app.keys(PREFIX)
        for text in ("the shell is in the dock", "━━ [Services]", *shown):
            self.app.wait(text)

    def leave_nano_with_unsaved_text(self) -> None:
        app = self.app
        self.see(r"webapp1 +2/2")
        self.select("webapp1", "G")
        app.keys("x")
        app.wait("2 replicas running")
        app.answer("1", "Enter")
        self.see(r"webapp1\.1 on one .*exit or ctrl\+\] to return")
        self.enter_line("nano /tmp/notes")
        app.wait("GNU nano")
        app.type(UNSAVED)
        self.send_to_dock("GNU nano", UNSAVED)

    def leave_mysql_with_a_half_typed_line(self) -> None:
        app = self.app
        self.select("mysql", "k")
        app.keys("x")
        app.wait("Connect through the relay (temporary)")
        app.answer("y")
        self.see(r"mysql\.1 on two .*exit or ctrl\+\] to return")
        self.enter_line(f"mysql -p{seed_images.PASSWORD}")
        app.wait("MariaDB [(none)]>")
        self.enter_line("SET @kept = 4200;")
        app.wait("Query OK")
        app.type(HALF_TYPED)
        self.send_to_dock(HALF_TYPED)

    def watch_a_log_and_scale(self) -> None:
        app = self.app
        self.select("webapp1", "j")
        app.keys("l")
        app.wait("following")
        app.keys("_")
        app.wait("[3 logs webapp1]")
        app.keys("s")
        app.wait("docker service scale webapp1=2")
        app.keys("+")
        app.wait("docker service scale webapp1=3")
        app.answer("Enter")
        self.see(r"webapp1 +3/3")
        self.one.docker("exec", container(self.one, "webapp1.1"), "sh", "-c", "echo still logging >/proc/1/fd/1")
        app.wait("still logging")
        assert UNSAVED not in app.screen()  # one pane at this size

    def return_to_both_shells(self) -> None:
        app = self.app
        app.resize(200, 60)
        self.see(r"mysql\.1 on two .*│.* webapp1")
        app.keys(PREFIX)
        self.dock_key("2")
        assert "still logging" in self.in_shell(r"mysql\.1 on two")
        self.enter_line("42;")
        self.see(r"\| +4242 \|")
        self.dock_key("1")
        self.in_shell(r"webapp1\.1 on one")
        app.type(", resized")
        self.see(rf"^{UNSAVED}, resized +│")
        self.see(r"│\| +4242 \|")

    def move_nano_to_the_terminal_and_back(self) -> None:
        app = self.app
        self.dock_key("t")
        app.until(lambda screen: "GNU nano" in screen.split("\n")[0] and "^X Exit" in screen.split("\n")[59], "nano")
        app.type(", moved")
        self.send_to_dock(f"{UNSAVED}, resized, moved", "4242")
        app.keys(PREFIX)
        self.in_shell(r"webapp1\.1 on one")
        app.keys("C-o", "Enter")
        app.wait("Wrote 1 line")
        saved = self.one.docker("exec", container(self.one, "webapp1.1"), "cat", "/tmp/notes")
        assert saved == f"{UNSAVED}, resized, moved\n"
        app.keys("C-x")
        app.gone("GNU nano")

    def follow_a_replaced_task(self) -> None:
        app, old = self.app, container(self.one, "webapp1.1")
        self.enter_line("hostname")
        self.see(f"^{old}")
        self.one.docker("rm", "-f", old)
        self.see(r"^ its (task failed|container was removed); bash ")
        app.wait("^] x opens a shell in the new task")
        app.wait("SHELL ENDED")
        app.keys("C-d", "y", "C-q")
        app.wait("keys are ignored")
        self.dock_key("x")  # before Swarm has started the new task
        self.in_shell(r"webapp1\.1 on one")
        new = container(self.one, "webapp1.1")
        self.enter_line("hostname")
        assert re.search(f"^{old}", self.see(f"^{new}"), re.M)

    def print_hostile_bytes(self, recording: Path) -> None:
        app = self.app
        noise = base64.b64encode(_REQUESTS + random.Random(1).randbytes(200_000) + b"\x18\x1bc" + _REQUESTS).decode()
        self.one.docker(
            "exec", "-i", container(self.one, "webapp1.1"), "sh", "-c", "base64 -d >/tmp/noise", stdin=noise
        )
        app.record(recording)
        self.enter_line("cat /tmp/noise; echo $((6*7))nd; sleep 999")  # the shell must not read replies to queries
        wait_for(lambda: b"42nd" in recording.read_bytes(), "the end of the output", TIMEOUT)
        self.in_shell(r"webapp1\.1 on one")
        drawn = recording.read_bytes().partition(b"42nd")[0].decode()
        leaked = re.findall(r"hostile|[\x00-\x1f\x7f-\x9f].{0,12}", _DRAWING.sub("", drawn))
        assert not leaked, leaked

    def quit(self) -> None:
        app = self.app
        self.dock_key("2")
        self.in_shell(r"mysql\.1 on two")
        self.enter_line("\\! nano")
        app.wait("GNU nano")
        self.dock_key("C-q")
        for place in ("webapp1.1 on one", "mysql.1 on two"):
            app.wait(f"The shell in {place} will be closed.")
        app.answer("y")
        assert app.ended() == 0
        database = container(self.two, "mysql.1")
        wait_for(lambda: "nano" not in self.two.docker("top", database), "the end of nano, which ignores ^c", TIMEOUT)
