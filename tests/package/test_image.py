"""The image, built on the lab's manager from a base that is made here."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Sequence
from pathlib import Path

import pytest

from tests.lab.images import BOX
from tests.lab.lab import Lab
from tests.package.built import build_image
from tests.package.steps import shell_on_a_worker
from tests.walk.tmux import Tmux

pytestmark = pytest.mark.lab
SOCKET = ("-v", "/var/run/docker.sock:/var/run/docker.sock")
SCRIPT = "/home/ops/dnet-tui"


def privileged() -> list[str]:
    """``--privileged``; Docker 20.10 cannot give that on a machine that lacks a capability: there, the part we use."""
    held = int(Path("/proc/self/status").read_text().split("CapBnd:")[1].split()[0], 16)
    if held.bit_count() > int(Path("/proc/sys/kernel/cap_last_cap").read_text()):
        return ["--privileged"]
    return ["--cap-add=SYS_ADMIN", "--cap-add=SYS_PTRACE", "--cap-add=NET_ADMIN"]


@pytest.fixture(scope="module", autouse=True)
def _image(swarm: Lab) -> None:
    build_image(swarm.manager)
    script = swarm.manager.docker("run", "--rm", "dnet-tui", "script").replace("--privileged", " ".join(privileged()))
    swarm.manager.run("sh", "-c", f"cat >{SCRIPT} && chmod 755 {SCRIPT}", stdin=script)


def as_ops(lab: Lab, *words: str) -> list[str]:
    user = ["setpriv", "--reuid", "ops", "--regid", "ops", "--init-groups"]
    return lab.manager.enter([*user, *words], cwd="/home/ops", environment={"HOME": "/home/ops", "USER": "ops"})


def said(words: Sequence[str]) -> subprocess.CompletedProcess[str]:
    return subprocess.run(words, capture_output=True, text=True, timeout=120, stdin=subprocess.DEVNULL)


def test_a_shell_in_a_container_on_another_node(swarm: Lab) -> None:
    with Tmux(as_ops(swarm, SCRIPT, "-v", "containers")) as app:
        shell_on_a_worker(app, swarm)
        app.keys("C-q")
        assert app.ended() == 0
    # THEN what it wrote is the user's
    assert swarm.manager.run("find", "/home/ops/.local", "!", "-user", "ops") == ""


def test_this_machine_is_the_host(swarm: Lab) -> None:
    facts = (
        "id; readlink /proc/self/ns/mnt /proc/self/ns/net; grep CapEff /proc/self/status; echo [$DNET_TUI_CONTAINER]"
    )
    wanted = said(as_ops(swarm, "sh", "-c", facts)).stdout
    # WHEN a command runs on the manager, THEN it is as if the user had typed it there
    done = said(as_ops(swarm, SCRIPT, "exec", "--nodes", "--node", "manager1", "--json", "--", facts))
    assert json.loads(done.stdout)["stdout"] == wanted
    # AND so is the login shell
    with Tmux(as_ops(swarm, SCRIPT, "-v", "nodes")) as app:
        app.until(lambda _: "manager1" in app.listed(), "the nodes")
        app.answer("s")
        app.wait("ops@manager1")
        app.type("readlink /proc/self/ns/mnt\n")
        app.wait(wanted.splitlines()[1])


def test_a_stack_is_deployed_from_the_user_s_folder(swarm: Lab) -> None:
    swarm.manager.run("sh", "-c", "cat >/home/ops/s.yml", stdin=f'version: "3.8"\nservices:\n  a:\n    image: {BOX}\n')
    deploy = ["docker", "stack", "deploy", "--resolve-image=never", "-c", "s.yml", "boxed"]
    done = said(as_ops(swarm, SCRIPT, "do", "--yes", "--", *deploy))
    assert done.returncode == 0, done.stderr
    assert "boxed_a" in swarm.manager.docker("service", "ls")
    assert "boxed" in swarm.manager.run("cat", "/home/ops/.local/state/dnet-tui/journal.jsonl")
    swarm.manager.docker("stack", "rm", "boxed")


@pytest.mark.parametrize(
    ("options", "words", "option"),
    [
        ((), "services", "-v /var/run/docker.sock:/var/run/docker.sock"),
        (SOCKET, "exec --nodes --node manager1 -- true", "--network host --pid host --privileged"),
        ((*SOCKET, "--network=host"), "exec --nodes --node manager1 -- true", "--pid host --privileged"),
        ((*SOCKET, "--network=host", "--pid=host"), "exec --nodes --node manager1 -- true", "--privileged"),
        ((*SOCKET, "--network=host", "PRIVILEGED", "--init"), "exec --nodes --node manager1 -- true", "--pid host"),
        ((*SOCKET, "--hostname=manager1"), "forward localbox 80", "--network host"),
        (SOCKET, "ps", '-v "$HOME:$HOME" -e HOME'),
    ],
)
def test_what_is_missing_is_named(swarm: Lab, options: tuple[str, ...], words: str, option: str) -> None:
    given = [word for one in options for word in (privileged() if one == "PRIVILEGED" else [one])]
    done = said(swarm.manager.enter(["docker", "run", "--rm", *given, "dnet-tui", *words.split()]))
    assert done.returncode != 0
    assert option in done.stdout + done.stderr
