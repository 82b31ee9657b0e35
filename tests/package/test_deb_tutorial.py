"""The tutorial from the .deb, for a user who has neither root nor an SSH key."""

from __future__ import annotations

import pytest

from tests.lab.lab import Lab
from tests.lab.relay import as_ops
from tests.package.built import install_deb
from tests.package.steps import shells_and_commands
from tests.walk.test_tutorial_walk import Walk, machines
from tests.walk.tmux import Tmux

__all__ = ["machines"]
pytestmark = [pytest.mark.lab, pytest.mark.slow, pytest.mark.usefixtures("built")]


class KeylessWalk(Walk):
    def join(self) -> None:
        app = self.app
        app.keys("n")
        app.wait("SWMTKN-1-")
        self.lab.nodes["two"].run("sh", "-c", app.copy("C-y"))
        app.wait("two has joined as a worker: ready")
        app.keys("Escape")
        self.row(r"two +worker +● ready")

    def list_containers(self) -> None:
        self.app.keys("6")
        self.row("two +not connected")
        self.app.keys("A")
        self.app.wait("Connect through the relay (temporary)")
        self.app.answer("y")


def test_the_tutorial_then_50_shells_and_50_commands(machines: Lab) -> None:
    one = machines.nodes["one"]
    install_deb(one)
    one.run("rm", "-r", "/home/ops/.ssh")
    with Tmux(as_ops(one, via_swarm=False, installed="dnet-tui")) as app:
        KeylessWalk(app, machines).follow_the_tutorial()
        app.keys("3", "g", "g")
        shells_and_commands(app, "mysql", rounds=50)
