"""Configs and secrets on a real swarm: edit a config and update its service, then create and use a secret."""

from __future__ import annotations

import base64
import re
import shutil
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab.lab import Lab
from tests.walk.tmux import Tmux

pytestmark = pytest.mark.lab
ROOT = Path(__file__).parents[2]
SECRET = "correct-horse-battery"
#: An editor that greets in another language, and writes the secret into an empty file.
EDITOR = f"""#!/bin/sh
if [ -s "$1" ]; then sed -i s/hello/bonjour/ "$1"; else echo {SECRET[::-1]} | rev > "$1"; fi
ps axeww > "${{0%/*}}/processes"
"""


@pytest.fixture
def reader(lab: Lab) -> Iterator[str]:
    """A service with a config; removes both, and the objects that the test creates."""
    lab.manager.docker("config", "create", "greeting", "-", stdin="hello\n")
    reference = "source=greeting,target=/greeting,uid=7,mode=0400"
    options = ("--name", "reader", "--config", reference, "--constraint", "node.role==manager")
    lab.manager.docker("service", "create", "-q", *options, "lab/box:1", "sleep", "9999")
    yield "reader"
    lab.manager.docker("service", "rm", "reader")
    for noun, names in (("config", ("greeting", "greeting_v2")), ("secret", ("pw",))):
        existing = lab.manager.docker(noun, "ls", "--format", "{{.Name}}").split()
        for name in set(names) & set(existing):
            lab.manager.docker(noun, "rm", name)


@pytest.fixture
def app(lab: Lab, reader: str, tmp_path: Path) -> Iterator[Tmux]:
    """dnet-tui in the manager's own namespaces, with the configs shown."""
    if shutil.which("tmux") is None:
        pytest.fail("tmux is not installed; run tests/lab/packages.sh")
    editor = tmp_path / "editor"
    editor.write_text(EDITOR)
    editor.chmod(0o755)
    state = f"EDITOR={editor} VISUAL= XDG_STATE_HOME={tmp_path}"
    command = lab.manager.enter(
        ["sh", "-c", f"cd {ROOT} && {state} exec {sys.executable} -m tui.app.cli --debug -v configs"]
    )
    with Tmux(command, rows=30, env={"COLORTERM": "", "TERM": "xterm-256color"}) as tmux:
        tmux.record(tmp_path / "drawn")
        tmux.until(lambda screen: bool(re.search(r"greeting .*reader", screen)), "greeting, used by reader")
        yield tmux


def read(lab: Lab, path: str) -> str:
    """Returns a file's owner, mode and content from the service's running task."""
    container = lab.manager.containers_of("reader")[0]
    return lab.manager.docker("exec", container, "sh", "-c", f"stat -c '%u %a' {path}; cat {path}")


def test_edit_config_and_add_secret_without_leaking_it(app: Tmux, lab: Lab, tmp_path: Path) -> None:
    # WHEN a config is edited
    app.keys("E")
    # THEN its next version is shown, and is sent after confirmation
    app.wait("greeting_v2")
    app.wait("bonjour")
    app.keys("C-s")
    app.wait("Create config greeting_v2 and update reader")
    app.answer("Tab", "Enter")
    # THEN the old version can be removed once the service mounts the new one at the same path
    app.wait("1 pending confirmation A open")
    app.keys("A")
    app.wait("No service uses greeting.")
    app.answer("Tab", "Enter")
    app.wait("greeting removed")
    assert read(lab, "/greeting") == "7 400\nbonjour\n"
    assert lab.manager.docker("config", "ls", "--format", "{{.Name}}").split() == ["greeting_v2"]

    # WHEN a secret is written in the editor and added to the service
    app.keys(":")
    app.wait("enter run")
    app.type("secrets")
    app.keys("Enter")
    app.wait("[Secrets]")
    app.keys("n")
    app.wait("new secret")
    app.type("pw")
    app.keys("C-x")
    app.wait("●●●●")
    app.keys("C-s")
    app.wait("▌ pw ")
    app.keys(":")
    app.wait("enter run")
    app.type("docker service update --secret-add pw reader")
    app.wait("--secret-add pw reader")
    app.keys("Enter")
    app.wait("details and command")
    app.answer("y")
    app.wait("reader updated in ")
    # THEN it is there, without the line break that editors add
    assert read(lab, "/run/secrets/pw") == f"0 444\n{SECRET}"
    # AND nowhere else: in nothing that was drawn, written, logged or listed as a process
    app.keys("C-q")
    assert app.ended() == 0
    files = [path for path in tmp_path.rglob("*") if path.is_file()]
    assert {"drawn", "processes", "journal.jsonl"} <= {path.name for path in files}
    spellings = [SECRET, base64.b64encode(SECRET.encode()).decode().rstrip("=")]
    assert [path for path in files if any(spelling in path.read_text(errors="replace") for spelling in spellings)] == []
    assert not list(Path("/dev/shm").glob("dnet-tui-*"))
