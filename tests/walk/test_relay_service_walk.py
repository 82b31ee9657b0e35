"""A first run as a member of the group docker who has no SSH key: one dialog leads to a shell on a worker."""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab import lab as labs
from tests.lab.engine_api import wait_for
from tests.lab.fixtures import require_lab
from tests.lab.lab import Lab
from tests.lab.spec import LabSpec, NodeSpec, NodeUser
from tests.walk.tmux import Tmux

pytestmark = pytest.mark.lab
ROOT = Path(__file__).parents[2]
AS_OPS = ("setpriv", "--reuid", "ops", "--regid", "ops", "--init-groups")


@pytest.fixture(scope="module")
def swarm() -> Iterator[Lab]:
    require_lab()
    nodes = (NodeSpec("manager1", role="manager", users=(NodeUser("ops"),)), NodeSpec("worker1"), NodeSpec("worker2"))
    started = labs.up(LabSpec(f"linkwalk-{os.getpid()}", nodes, sample=False), owner=os.getpid())
    try:
        started.manager.run("rm", "-rf", "/home/ops/.ssh")
        for name, node in (("mysql", "worker1"), ("web", "worker2")):
            create = ("service", "create", "-q", "--name", name, "--constraint", f"node.hostname=={node}")
            started.manager.docker(*create, "lab/full:1", "sleep", "100000")
        yield started
    finally:
        started.down()


def test_one_dialog_leads_to_a_shell_on_a_worker(swarm: Lab) -> None:
    manager = swarm.manager
    user = {"HOME": "/home/ops", "USER": "ops", "LOGNAME": "ops"}
    command = manager.enter(
        [*AS_OPS, sys.executable, "-m", "tui.app.cli", "--view", "services"], cwd=ROOT, environment=user
    )
    with Tmux(command, env={"COLORTERM": "", "TERM": "xterm-256color"}) as app:
        app.until(lambda screen: "mysql.1" in screen or "worker1" in screen, "the task of mysql")
        # WHEN a shell is opened THEN one dialog covers both workers, and nothing has been started
        app.keys("x")
        screen = app.wait("Connect through the relay (temporary)")
        for words in ("worker1 and worker2: no SSH key or agent", "root rights", "Use SSH", "dnet-tui -H ssh://ops@"):
            assert words in screen
        assert "relay" not in manager.docker("service", "ls")
        # WHEN it is answered with one key THEN the shell opens by itself
        app.answer("y")
        app.wait("exit or ctrl+] to return")
        app.type("hostname; exit")
        app.keys("Enter")
        app.wait("exited with code 0")
        assert "dnet-tui-relay" not in app.listed()
        # AND the Nodes view shows the link, and a node shell is root's
        app.answer("2")
        app.until(
            lambda screen: len(re.findall(r"worker\d .*● ready .* relay\b", screen)) == 2, "both workers on the link"
        )
        app.select("worker1")
        app.keys("s")
        app.wait("exit or ctrl+] to return")
        app.type("echo $(id -un)@$(hostname)")
        app.keys("Enter")
        app.wait("root@worker1")
        app.type("exit")
        app.keys("Enter")
        app.wait("━━ [Nodes]")
        # WHEN somebody removes the helper container THEN its commands end, and the metrics start again in another
        worker = swarm.nodes["worker1"]
        app.answer("s")
        app.wait("exit or ctrl+] to return")
        app.type("echo $((6*7))s")
        app.keys("Enter")
        app.wait("42s")
        worker.docker("rm", "-f", worker.docker("ps", "-q", "-f", "name=dnet-tui-relay-helper-").strip())
        app.wait("the shell has ended")
        app.answer("Enter")
        app.wait("━━ [Nodes]")
        wait_for(lambda: "dnet-tui metrics" in worker.run("ps", "-eo", "args"), "the metrics collector", 60)
        # WHEN one key ends it THEN nothing is left
        app.answer("D")
        app.wait("the relay service has ended")
        assert "relay" not in manager.docker("service", "ls")
        app.wait("SSH does not reach 2 nodes")
        # AND raw Events and the journal tell of it
        for view, words in (("events", "relay service to"), ("journal", "Relay service")):
            app.keys(":")
            app.type(view)
            app.keys("Enter")
            app.wait(f"[{view.title()}]")
            if view == "events":
                app.keys("C-e")
            app.until(lambda _, words=words: words in app.listed(), f"the relay service in {view}")
