"""Shell completion and the manual page, both made from the option tables."""

from __future__ import annotations

import os
import re
import shutil
import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.fake import ThreadedFakeServer
from tests.walk.tmux import Tmux
from tui.config.options import SHARED
from tui.headless import completion, man
from tui.headless.commands import COMMANDS


@pytest.fixture(scope="module")
def engine() -> Iterator[str]:
    with ThreadedFakeServer("demo") as server:
        yield f"unix://{server.socket_path}"


@pytest.fixture(autouse=True)
def _on_the_engine(engine: str, monkeypatch: pytest.MonkeyPatch, _private_folders: None) -> None:
    monkeypatch.setenv("DOCKER_HOST", engine)
    monkeypatch.setattr(completion, "_TIMEOUT", 60.0)


def candidates(line: str) -> list[str]:
    return [word for word, _ in completion.completions(f"dnet-tui {line}")]


@pytest.mark.parametrize("command", COMMANDS)
def test_every_option_of_a_command_is_offered(command: str) -> None:
    assert command in candidates("")
    assert set(candidates(f"{command} -")) == {row.name for row in (*COMMANDS[command].options(), *SHARED)} - {
        "--scene"
    }


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("--rea", ["--readonly"]),
        ("--sc", ["--scope"]),
        ("--theme d", ["dark"]),
        ("--theme=d", ["--theme=dark"]),
        ("-v serv", ["services"]),
        ("-v services ser", ["services"]),
        ("--context ", ["default"]),
        ("--log-file ", [":paths"]),
        ("--log-file=/t", [":paths"]),
        ("completion ", ["bash", "zsh", "fish"]),
        ("check quorum q", []),
        ("check disk q", ["quorum"]),
        ("exec shop_wo", ["shop_worker"]),
        ("exec webapp1.", ["webapp1.1"]),
        ("exec -itu root shop_wo", ["shop_worker"]),
        ("exec -u shop_wo", []),
        ("exec web shop_wo", []),
        ("exec web -- --a", []),
        ("exec --nodes shop_wo", []),
        ("exec --nodes --node worker-1 --js", ["--json"]),
        ("exec --nodes df --js", []),
        ("stats a b shop_wo", ["shop_worker"]),
        ("trace a shop_wo", ["shop_worker"]),
        ("trace a b shop_wo", []),
        ("compose sho", ["shop"]),
        ("compose shop ", [":paths"]),
        ("deploy -c ", [":paths"]),
        ("deploy --env-file=", [":paths"]),
        ("deploy -c a.yaml sho", ["shop"]),
        ("deploy --resolve-image n", ["never"]),
        ("rollback -c ", ["default"]),
        ("revisions sho", ["shop"]),
        ("update-images shop shop_wo", ["shop_worker"]),
        ("update-images observe shop_wo", []),
        ("cp shop_wo", ["shop_worker:"]),
        ("cp ./", [":paths"]),
        ("do -- ", ["docker"]),
        ("do --yes -- docker service scale shop_wo", ["shop_worker="]),
        ("plan docker service update --with-reg", ["--with-registry-auth"]),
        ("plan -- docker stack deploy -c ", [":paths"]),
        ("--demo exec shop_wo", []),
        ("-H unix:///nowhere exec shop_wo", []),
        ("exec -Hunix:///nowhere shop_wo", []),
        ("exec 'shop_wo", ["shop_worker"]),
        ('exec "shop_wo', ["shop_worker"]),
        ("exec 2>/dev/null shop_wo", ["shop_worker"]),
        ("exec > out 2>&1 shop_wo", ["shop_worker"]),
        ("ps > o", [":paths"]),
        ("nothing ", []),
    ],
)
def test_completions_for_command_lines(line: str, expected: list[str]) -> None:
    assert candidates(line) == expected


def test_remote_engine_is_not_contacted() -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.setblocking(False)
        for scheme in ("tcp", "ssh"):
            assert candidates(f"-H {scheme}://127.0.0.1:{server.getsockname()[1]} exec ") == []
        with pytest.raises(BlockingIOError):
            server.accept()


def test_names_with_shell_metacharacters_are_not_offered(monkeypatch: pytest.MonkeyPatch) -> None:
    names = ["a$(id)", "a b", "a\n", "a\x1b[2J", "a;b", "a*", "a.b-c"]
    monkeypatch.setattr(completion._TypedCommand, "_names", lambda *_: [(name, "") for name in names])
    assert candidates("exec a") == ["a.b-c"]


@given(
    st.lists(st.sampled_from(["exec", "do", "cp", "man", "--", "-", "-u", "-v", "--node=", "'", "\\", "é", " ", ""]))
)
def test_completion_never_raises(parts: list[str]) -> None:
    assert all(word == word.strip() for word in candidates(" ".join(["--demo", *parts])))


_SHELLS = {
    "bash": (["bash", "--norc"], "source <(dnet-tui completion bash)"),
    "zsh": (["zsh", "-f"], "autoload -U compinit; compinit -uD; source <(dnet-tui completion zsh)"),
    "fish": (["fish", "--no-config"], "set fish_autosuggestion_enabled 0; dnet-tui completion fish | source"),
}


@pytest.mark.parametrize("shell", completion.SHELLS)
def test_tab_in_a_real_shell(shell: str, tmp_path: Path) -> None:
    if not (shutil.which(shell) and shutil.which("tmux")):
        pytest.skip(f"{shell} or tmux is not installed")
    command, load = _SHELLS[shell]
    (tmp_path / "one.log").touch()
    # A busy machine must not run into the engine's time limit.
    start = (
        "import sys; from tui.app import cli; from tui.headless import completion as c; c._TIMEOUT = 60; "
        "sys.exit(cli.main())"
    )
    (tmp_path / "dnet-tui").write_text(f"#!/bin/sh\nexec {sys.executable} -c '{start}' \"$@\"\n")
    (tmp_path / "dnet-tui").chmod(0o755)
    path = f"PATH={tmp_path}:{os.environ['PATH']}"
    with Tmux(["env", "-C", str(tmp_path), path, *command], columns=160) as terminal:
        terminal.type(f"{load}; echo loaded | tr a-z A-Z\n")
        terminal.wait("LOADED")
        for typed, completed in (
            ("serv", "services X"),
            ("--theme=da", "--theme=dark X"),
            ("--log-file on", "--log-file one.log X"),
            ("--log-file=on", "--log-file=one.log X"),
            ("ps > on", "ps > one.log X"),
            ("cp shop_wo", "cp shop_worker:X"),
            ("do -- docker service scale shop_wo", "do -- docker service scale shop_worker=X"),
        ):
            terminal.type(f"dnet-tui {typed}")
            terminal.keys("Tab", "X")
            terminal.wait(f"dnet-tui {completed}")
            terminal.keys("C-u")
            terminal.gone(completed)


def test_the_manual_page_has_every_command_and_option() -> None:
    page = man.page()
    sections = dict(re.findall(r"^\.SS ([\w-]+)\n(.*?)(?=^\.S)", page.replace("\\-", "-"), re.MULTILINE | re.DOTALL))
    assert list(sections) == list(COMMANDS)
    assert all(row.name in sections[command] for command in sections for row in COMMANDS[command].options())
    assert "scene" not in page
    if shutil.which("groff"):
        done = subprocess.run(["groff", "-man", "-ww", "-z", "-Tutf8"], input=page, capture_output=True, text=True)
        assert (done.returncode, done.stderr) == (0, "")
