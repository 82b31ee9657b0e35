"""The skeleton frame drawn before the app starts: layout, colours and terminal restoration."""

from __future__ import annotations

import os
import pty
import re
import signal
from pathlib import Path

import pytest
from rich.color import ColorSystem

from tui.app.cli import parse
from tui.app.start.skeleton import Skeleton, _SgrStyler, frame, read_appearance
from tui.config.options import StartOptions
from tui.text.look.detection import wants_ascii
from tui.text.look.tokens import ColorMode, Depth, detect, palette

UTF8 = {"LANG": "C.UTF-8", "TERM": "xterm-256color"}


def cells(text: str, width: int, height: int) -> list[str]:
    """The screen of a terminal of that size after escape codes: cursor moves and text only."""
    rows = [[" "] * width for _ in range(height)]
    y = x = 0
    for move, other, char in re.findall(r"\x1b\[(\d*;\d*|)H|(\x1b\[[?\d;]*[A-Za-z]|\x1b\].*?\a)|([^\x1b])", text):
        if char:
            if y < height and x < width:
                rows[y][x] = char
            x += 1
        elif not other:
            y, x = (int(part or 1) - 1 for part in (move or ";").split(";"))
    return ["".join(row).rstrip() for row in rows]


@pytest.mark.parametrize("theme", ["dark", "light"])
@pytest.mark.parametrize("depth", [Depth.TRUE, Depth.C256, Depth.C16])
def test_colours_match_the_palette(theme: str, depth: Depth) -> None:
    # GIVEN its own escape codes, since the palette needs Rich
    ink = _SgrStyler(StartOptions(), {}, {"theme": theme, "color": depth.value})
    colours = palette(ColorMode(depth, theme == "dark"))
    system = {Depth.TRUE: ColorSystem.TRUECOLOR, Depth.C256: ColorSystem.EIGHT_BIT}.get(depth, ColorSystem.STANDARD)
    for token in ("bg", "surf", "text", "strong", "muted", "faint", "line", "accent", "onaccent", "chg"):
        # THEN they are the same, as text and as background
        colour = colours.color(token).downgrade(system)
        codes = (*colour.get_ansi_codes(), *colour.get_ansi_codes(foreground=False))
        assert colour.is_default or ink(token, token) == f"\x1b[0;{';'.join(codes)}m"


@pytest.mark.parametrize(
    "environ",
    [
        {"TERM": "xterm-256color"},
        {"TERM": "xterm", "COLORTERM": "truecolor"},
        {"TERM": "xterm"},
        {"TERM": "xterm-256color", "NO_COLOR": "1"},
        {"TERM": "alacritty"},
        {"TERM": "xterm-kitty"},
        {"TERM": "xterm-256color", "COLORFGBG": "0;15"},
        {"TERM": "xterm-256color", "COLORFGBG": "15;0"},
        {"TERM": "xterm-256color", "COLORFGBG": "0;8"},
        {"TERM": "linux"},
        {"TERM": "xterm-256color", "LANG": "de_DE.ISO-8859-1"},
        {"TERM": "xterm-256color", "LANG": "de_DE"},
        {"TERM": "xterm-256color", "LC_ALL": "en_US.utf8"},
    ],
)
def test_terminal_detection_matches_the_app(environ: dict[str, str]) -> None:
    # WHEN both look at the same environment
    ink, choice = _SgrStyler(StartOptions(), environ, {}), detect(environ)
    # THEN they draw alike
    assert ink.depth == choice.depth
    assert ink.light != choice.dark
    assert frame(StartOptions(), 80, 24, environ).isascii() == wants_ascii(environ)


@pytest.mark.parametrize("size", [(80, 24), (120, 36), (160, 48), (200, 60), (40, 10), (20, 5), (3, 2)])
def test_frame_fits_any_size(size: tuple[int, int]) -> None:
    # WHEN it is drawn for a size
    text = frame(parse(["--view", "services"]), *size, UTF8)
    # THEN nothing is put outside
    assert all(int(row) <= size[1] for row in re.findall(r"\x1b\[(\d+);\d+H", text))


def test_theme_comes_from_the_configuration(tmp_path: Path) -> None:
    # GIVEN a configuration with a theme, and a key of the same name in a table
    file = tmp_path / "config.toml"
    file.write_text('# mine\ntheme = "light"  # at noon\nascii = true\n\n[contexts.prod]\ntheme = "no"\n')
    # WHEN it is read, THEN the top-level settings are used, and the environment overrides them
    appearance = read_appearance({"DNET_TUI_CONFIG": str(file)})
    assert (appearance["theme"], appearance["ascii"]) == ("light", "true")
    assert read_appearance({"DNET_TUI_CONFIG": str(file), "DNET_TUI_THEME": "dark"})["theme"] == "dark"
    assert read_appearance({"DNET_TUI_CONFIG": str(tmp_path / "none")})["theme"] == ""


def test_frame_leaves_no_style_to_the_first_paint() -> None:
    assert frame(StartOptions(), 80, 24, UTF8).endswith("\x1b[0m")


def test_frame_shows_the_start_view() -> None:
    # WHEN it is drawn
    rows = cells(frame(parse(["--view", "services", "--context", "prod-eu"]), 120, 36, UTF8), 120, 36)
    # THEN its rows are where the app will have them
    assert rows[0].startswith(" dnet  contacting prod-eu")
    assert rows[0].endswith("◐ connecting")
    assert "3 Services" in rows[1]
    assert rows[2].startswith("━━ [Services]")
    assert rows[35].endswith(": command  ? help")


def test_escape_sequences_in_arguments_are_not_written() -> None:
    # GIVEN a host with an escape sequence in it
    text = frame(parse(["-H", "unix:///\x1b]0;pwned\x07"]), 80, 24, UTF8)
    text = text.replace("\x1b]11;?\a", "")  # our own query
    # THEN it is not written
    assert "\x1b]" not in text
    assert "\x07" not in text


def test_terminal_is_restored(monkeypatch: pytest.MonkeyPatch) -> None:
    # GIVEN a terminal
    import termios

    master, slave = pty.openpty()
    saved = os.dup(0), os.dup(1)
    handlers = {
        number: signal.getsignal(number) for number in (signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT, signal.SIGTSTP)
    }
    try:
        os.dup2(slave, 0)
        os.dup2(slave, 1)
        monkeypatch.setattr("tui.app.start.skeleton.write", lambda text: os.write(1, text.encode()))
        before = termios.tcgetattr(0)
        # WHEN the skeleton was shown and the program ends
        skeleton = Skeleton(StartOptions())
        skeleton.show()
        quiet = termios.tcgetattr(0)
        skeleton.restore()
        # THEN nothing was echoed meanwhile, ctrl+q was not kept by the terminal, and all is as before
        assert not quiet[3] & termios.ECHO
        assert not quiet[0] & termios.IXON
        assert termios.tcgetattr(0) == before
        # The pty may deliver the output in several reads.
        shown = b""
        while b"\x1b[?25h" not in shown:
            shown += os.read(master, 65536)
        assert shown.count(b"\x1b[?1049h") == shown.count(b"\x1b[?1049l") == 1
    finally:
        for which, handler in handlers.items():
            signal.signal(which, handler)
        for number, descriptor in enumerate(saved):
            os.dup2(descriptor, number)
            os.close(descriptor)
        os.close(slave)
        os.close(master)
