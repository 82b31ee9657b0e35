"""Text on its way to the clipboard, and what is said of it."""

from __future__ import annotations

import base64
from pathlib import Path

import pytest

from tui.terminal.clipboard import copy_and_report, wrapped

TEXT = "docker service scale web=5 # ü"
OSC_52 = f"\x1b]52;c;{base64.b64encode(TEXT.encode()).decode()}\a"


def test_gnu_screen_passes_on_what_is_wrapped_for_it() -> None:
    # GIVEN a terminal of its own THEN nothing is added
    assert wrapped(TEXT, {"TERM": "xterm-256color"}) == ""
    # GIVEN GNU screen, which takes short strings only
    pieces = wrapped(TEXT * 60, {"TERM": "screen.xterm-256color", "STY": "1.pts-0"}).split("\x1b\\")
    # THEN each piece is wrapped, and together they are the whole
    assert all(piece.startswith("\x1bP") and len(piece) < 600 for piece in pieces[:-1])
    code = "".join(piece.removeprefix("\x1bP") for piece in pieces)
    assert base64.b64decode(code.removeprefix("\x1b]52;c;").removesuffix("\a")).decode() == TEXT * 60


def test_tmux_gets_its_own_wrapping() -> None:
    inner = OSC_52.replace("\x1b", "\x1b\x1b")
    assert wrapped(TEXT, {"TERM": "tmux-256color"}) == f"\x1bPtmux;{inner}\x1b\\"
    assert wrapped(TEXT, {"TERM": "screen", "TMUX": "/tmp/tmux-0/default,1,0"}) == f"\x1bPtmux;{inner}\x1b\\"


@pytest.mark.parametrize(
    ("client", "said"),
    [
        ("xterm-256color 256,clipboard,title", "copied the name"),
        ("linux 256,title", "copied the name to tmux alone: its prefix, then ] pastes"),
        ("tmux-256color 256,clipboard", "sent the name; a tmux outside passes it on with set-clipboard on"),
        ("", "sent the name; tmux before 3.2 passes it on with set-clipboard on"),
    ],
)
async def test_tmux_is_handed_the_text_and_asked_how_far_it_goes(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, client: str, said: str
) -> None:
    # GIVEN a tmux that notes what it is given; an old one knows no -w
    tmux = tmp_path / "tmux"
    old = "" if client else "exit 1\n"
    tmux.write_text(
        f'#!/bin/sh\n{old}case "$*" in "load-buffer -w -") cat > {tmp_path}/buffer;; *) echo "{client}";; esac\n'
    )
    tmux.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:/usr/bin:/bin")
    # WHEN something is copied in it THEN it has the text, and what is said is so
    assert await copy_and_report(TEXT, "the name", {"TMUX": "x,1,0", "TERM": "tmux-256color"}) == said
    if client:
        assert (tmp_path / "buffer").read_text() == TEXT


async def test_without_tmux_the_name_of_the_terminal_tells() -> None:
    assert await copy_and_report(TEXT, "the name", {"TERM": "xterm"}) == "copied the name"
    assert await copy_and_report(TEXT, "", {"TERM": "screen", "STY": "1.pts-0"}) == "copied"
    # GIVEN a login by SSH from within tmux
    assert "set-clipboard on" in await copy_and_report(TEXT, "the name", {"TERM": "tmux-256color"})
