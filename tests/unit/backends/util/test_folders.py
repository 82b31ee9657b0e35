"""Folders of home, configuration and state, also with an incomplete environment."""

from __future__ import annotations

import os
import pwd
import subprocess
import sys
from pathlib import Path

import pytest

from backends.util import folders

ACCOUNT = pwd.getpwuid(os.getuid()).pw_dir


@pytest.mark.parametrize("environ", [{}, {"HOME": ""}, {"HOME": "h"}])
def test_home_falls_back_to_the_passwd_entry(environ: dict[str, str]) -> None:
    # WHEN a systemd unit starts us, THEN its files are those of a login
    assert folders.home(environ) == ACCOUNT
    assert folders.config_file(environ) == f"{ACCOUNT}/.config/dnet-tui/config.toml"
    assert folders.state(environ) == f"{ACCOUNT}/.local/state/dnet-tui"


def test_home_is_the_root_directory_without_a_passwd_entry(monkeypatch: pytest.MonkeyPatch) -> None:
    # GIVEN a user without a passwd entry
    def nobody(_: int) -> None:
        raise KeyError

    monkeypatch.setattr(pwd, "getpwuid", nobody)
    # THEN the paths are absolute, with no literal ~
    assert folders.home({}) == "/"
    assert folders.expand("~/key", {}) == "/key"
    assert folders.state({}) == "/.local/state/dnet-tui"


@pytest.mark.parametrize(
    ("state", "folder"), [("/s", "/s/dnet-tui"), ("s", "/h/.local/state/dnet-tui"), ("", "/h/.local/state/dnet-tui")]
)
def test_a_relative_folder_is_ignored(state: str, folder: str) -> None:
    assert folders.state({"HOME": "/h", "XDG_STATE_HOME": state}) == folder


def test_config_path_follows_xdg_and_the_override() -> None:
    assert folders.config_file({"XDG_CONFIG_HOME": "/c", "HOME": "/h"}) == "/c/dnet-tui/config.toml"
    assert folders.config_file({"XDG_CONFIG_HOME": "c", "HOME": "/h"}) == "/h/.config/dnet-tui/config.toml"
    assert folders.config_file({"DNET_TUI_CONFIG": "/x.toml", "HOME": "/h"}) == "/x.toml"
    assert folders.config_file({"DNET_TUI_CONFIG": "~/x.toml", "HOME": "/h"}) == "/h/x.toml"


def test_home_is_abbreviated(monkeypatch: pytest.MonkeyPatch) -> None:
    # GIVEN a home WHEN paths are written THEN only those below it are shortened
    monkeypatch.setenv("HOME", "/home/ops")
    assert [folders.abbreviate(path) for path in ("/home/ops/a", "/home/opsy/a", "/a")] == ["~/a", "/home/opsy/a", "/a"]


def test_only_the_folders_module_looks_up_home() -> None:
    root = Path(__file__).parents[4]
    patterns = ("expanduser", "Path.home(", 'get("HOME"', '"XDG_STATE_HOME"', '"XDG_CONFIG_HOME"')
    modules = {
        str(path.relative_to(root))
        for package in ("backends", "tui")
        for path in (root / package).rglob("*.py")
        if "demo" not in path.parts
        if any(pattern in path.read_text(encoding="utf-8") for pattern in patterns)
    }
    assert modules == {"backends/util/folders.py"}


def test_a_program_without_home_and_account_starts(tmp_path: Path) -> None:
    # GIVEN a user without an entry, and no HOME, in a folder of its own
    script = (
        "import pwd, sys\n"
        "def nobody(*_): raise KeyError\n"
        "pwd.getpwuid = pwd.getpwnam = nobody\n"
        "from tui.app.cli import main\n"
        "sys.exit(main(['plan', '--demo', '--', 'docker', 'network', 'create', 'x']))"
    )
    environ = {"PATH": os.environ["PATH"], "PYTHONPATH": str(Path(__file__).parents[4])}
    environ |= {"XDG_STATE_HOME": str(tmp_path / "state"), "XDG_CONFIG_HOME": str(tmp_path / "config")}
    # WHEN it runs
    done = subprocess.run(
        [sys.executable, "-c", script], cwd=tmp_path, env=environ, capture_output=True, text=True, timeout=120
    )
    # THEN it works, and no folder called ~ is made
    assert (done.returncode, done.stderr) == (0, "")
    assert not (tmp_path / "~").exists()
