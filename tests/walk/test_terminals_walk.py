"""The demo in real terminals: kitty, which has the kitty keyboard protocol, xterm, which has not, and GNU screen."""

from __future__ import annotations

import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.needs import needs_emulator
from tests.walk.desktop import PROGRAMS, TERMINALS, Desktop, desktop
from tests.walk.tmux import READING_TIME, Tmux

pytestmark = pytest.mark.slow
DEMO = (sys.executable, "-m", "tui.app.cli", "--demo", "--view", "services")


@pytest.fixture(params=TERMINALS)
def app(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Desktop]:
    if missing := [program for program in PROGRAMS if not shutil.which(program)]:
        pytest.skip(f"needs {', '.join(missing)}")
    with desktop(request.param, ("env", "DNET_TUI_DOCK=true", *DEMO), tmp_path) as app:
        app.wait("✗ failing")
        yield app


def keys_in_lists(app: Desktop) -> None:
    app.keys("shift", "ctrl", "alt", "super", "caps", "caps", "kp5", "num", "kp2")
    app.wait("[Nodes]")
    app.keys("kp3")
    app.wait("[Services]")
    app.keys("alt+Right")
    app.gone("[Services]")
    app.keys("alt+Left")
    app.wait("[Services]")
    app.keys("caps", "ctrl+p")
    app.wait("Actions")
    app.keys("Escape", "caps")
    app.gone("Actions")


def keys_in_a_field(app: Desktop) -> None:
    app.keys("kp/", "kp7", "kp-", "kp*", "space", "caps", "a", "caps", "b", "c", "shift+BackSpace", "alt+Left", "x")
    app.wait("/7-* xAb")
    app.keys("Escape")
    app.gone("xAb")


def keys_in_the_russian_layout(app: Desktop) -> None:
    app.run("setxkbmap", "ru,us")
    app.keys("ctrl+p", "j", "k")
    app.wait("> ол")
    app.keys("ctrl+c")
    app.gone("Actions")
    app.keys("shift+;", "l")
    app.until(lambda screen: bool(re.search(": ?д", screen)), "the command line")
    app.keys("ctrl+u")
    app.gone("д")
    app.run("setxkbmap", "us")


def keys_in_a_shell(app: Desktop) -> None:
    app.keys(*"shell", "space", *"mysql", "enter")
    app.wait("IN SHELL")
    time.sleep(READING_TIME)
    app.keys(*"echo", "space", "shift", "kp7", "kp/", "caps", "a", "caps")
    app.wait("echo 7/A")
    app.run("setxkbmap", "ru,us")
    app.keys("j", "kpenter")
    app.until(lambda screen: bool(re.search("^ ?7/Aо", screen, re.M)), "the output")
    app.keys("j", "ctrl+c")
    app.wait("^C")
    app.keys("ctrl+]")
    app.wait(" DOCK ")


@needs_emulator
def test_keyboard_and_background(app: Desktop) -> None:
    assert re.search(rb"48;5;231|48;2;251;251;249", app.written()), "the light theme"
    keys_in_lists(app)
    keys_in_a_field(app)
    keys_in_the_russian_layout(app)
    keys_in_a_shell(app)
    assert b"does nothing" not in app.written()


@pytest.mark.skipif(not (shutil.which("screen") and shutil.which("tmux")), reason="needs GNU screen and tmux")
def test_gnu_screen_gets_colours_that_it_can_show() -> None:
    with tempfile.TemporaryDirectory() as sockets:
        outer = ("env", "TERM=xterm-256color", "COLORTERM=truecolor", "LC_ALL=C.UTF-8", f"SCREENDIR={sockets}")
        try:
            with Tmux([*outer, "screen", "-U", "-S", "walk", "-c", "/dev/null", *DEMO]) as app:
                app.wait("✗ failing")
                styled = app.screen(styled=True)
        finally:
            subprocess.run([*outer, "screen", "-S", "walk", "-X", "quit"], capture_output=True, check=False)
    assert "48;5;236" in styled, "the selected row"
    assert not re.search(r"\x1b\[(\d;)*2(;\d)*m", styled), "faint text"
