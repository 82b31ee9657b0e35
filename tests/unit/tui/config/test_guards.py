"""A mistyped guard in the configuration blocks changes, both in the UI and in scripts."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from backends.change.run.changer import Changer
from backends.change.run.journal import Journal
from backends.util.errors import ReadOnly
from tests.fake import ThreadedFakeServer
from tui.app.bootstrap import Composition
from tui.app.cli import parse
from tui.config.settings import load

WRONG = '[contexts.default]\nmark = "production"\nread-only = true\n'


def run(config: Path, socket: str, *args: str, **environ: str) -> subprocess.CompletedProcess[str]:
    """A sub-command with a configuration, on a simulated engine."""
    return subprocess.run(
        [sys.executable, "-m", "tui", "-H", f"unix://{socket}", *args],
        env={"PATH": "/usr/bin:/bin", "HOME": str(config.parent), "DNET_TUI_CONFIG": str(config), **environ},
        capture_output=True,
        text=True,
        timeout=120,
    )


@pytest.mark.parametrize(
    "words", [("do", "--yes", "--", "docker", "service", "scale", "shop_web=2"), ("exec", "shop_web", "--", "true")]
)
def test_scripts_change_nothing_while_a_guard_is_misspelled(tmp_path: Path, words: tuple[str, ...]) -> None:
    # GIVEN a context with a misspelled readonly setting
    config = tmp_path / "config.toml"
    config.write_text(WRONG)
    with ThreadedFakeServer("demo") as server:
        # WHEN a script would change something
        done = run(config, server.socket_path, *words)
        # THEN nothing is done, and a one-line message names the file and line
        assert (done.returncode, done.stdout, done.stderr.count("\n")) == (1, "", 1)
        assert "Changes are refused because of ~/config.toml, line 3: contexts.default.read-only: " in done.stderr
        # AND read-only commands still work, with a warning
        done = run(config, server.socket_path, "networks", "--filter", "edge")
        assert "edge_public" in done.stdout
        assert "~/config.toml, line 3: contexts.default.read-only: Unknown setting" in done.stderr


def test_readonly_variable_applies_to_scripts(tmp_path: Path) -> None:
    # GIVEN DNET_TUI_READONLY as people set it WHEN a script would change something THEN it is refused
    config = tmp_path / "config.toml"
    config.write_text("")
    with ThreadedFakeServer("demo") as server:
        done = run(config, server.socket_path, "exec", "shop_web", "--", "true", DNET_TUI_READONLY="y")
    assert (done.returncode, "This session is read-only." in done.stderr) == (1, True)


async def test_ui_refuses_changes_while_a_guard_is_misspelled(tmp_path: Path) -> None:
    # GIVEN the same configuration
    path = tmp_path / "config.toml"
    path.write_text(WRONG)
    config, _ = load(path, {})
    # WHEN sessions are created for an engine and for the demo
    composition = Composition(parse(["-H", "unix:///nowhere.sock"]), config)
    for session in (composition.initial_session()[0], composition.demo()):
        # THEN the changer refuses and gives the reason
        changer = Changer(session.cluster, Journal(None), readonly=session.readonly)
        with pytest.raises(ReadOnly, match=r"Changes are refused because of .*config.toml, line 3: "):
            changer.require_writable()
        await session.cluster.aclose()


@pytest.mark.parametrize("link", ["config", "config/dnet-tui", "config/dnet-tui/config.toml"])
def test_dangling_symlink_fails_closed(tmp_path: Path, link: str) -> None:
    # GIVEN a configuration on a disk that is not mounted
    (tmp_path / link).parent.mkdir(parents=True, exist_ok=True)
    (tmp_path / link).symlink_to(tmp_path / "gone")
    config, (problem,) = load(tmp_path / "config/dnet-tui/config.toml", {})
    assert config.effective_readonly(False)
    assert f"{link}: Symlink to a " in str(problem)


def test_a_file_in_place_of_the_directory_fails_closed(tmp_path: Path) -> None:
    (tmp_path / "dnet-tui").touch()
    config, (problem,) = load(tmp_path / "dnet-tui/config.toml", {})
    assert config.effective_readonly(False)
    assert "it must be a directory" in str(problem)
