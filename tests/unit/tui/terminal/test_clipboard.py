"""Copying to the clipboard, and the confirmation message."""

from __future__ import annotations

import base64
from pathlib import Path

import pytest

from tui.terminal.clipboard import copy_and_report, wrapped

TEXT = "docker service scale web=5 # ü"
OSC_52 = f"\x1b]52;c;{base64.b64encode(TEXT.encode()).decode()}\a"


def test_gnu_screen_gets_wrapped_chunks() -> None:
    # GIVEN a plain terminal THEN nothing is added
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
    ("client", "message"),
    [
        ("xterm-256color 256,clipboard,title", "copied the name"),
        ("linux 256,title", "copied the name to the tmux buffer only; paste with tmux paste-buffer"),
        ("tmux-256color 256,clipboard", "copied the name, unless an outer tmux blocked it (needs set-clipboard on)"),
        ("", "copied the name, unless tmux < 3.2 blocked it (needs set-clipboard on)"),
    ],
)
async def test_tmux_receives_the_text_and_its_client_sets_the_message(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, client: str, message: str
) -> None:
    # GIVEN a fake tmux that records its input; an old one does not support -w
    tmux = tmp_path / "tmux"
    old = "" if client else "exit 1\n"
    tmux.write_text(
        f'#!/bin/sh\n{old}case "$*" in "load-buffer -w -") cat > {tmp_path}/buffer;; *) echo "{client}";; esac\n'
    )
    tmux.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:/usr/bin:/bin")
    # WHEN text is copied THEN tmux has it, and the message says how far it got
    assert await copy_and_report(TEXT, "the name", {"TMUX": "x,1,0", "TERM": "tmux-256color"}) == message
    if client:
        assert (tmp_path / "buffer").read_text() == TEXT


async def test_without_tmux_term_sets_the_message() -> None:
    assert await copy_and_report(TEXT, "the name", {"TERM": "xterm"}) == "copied the name"
    assert await copy_and_report(TEXT, "", {"TERM": "screen", "STY": "1.pts-0"}) == "copied"
    # GIVEN a login by SSH from within tmux
    assert "set-clipboard on" in await copy_and_report(TEXT, "the name", {"TERM": "tmux-256color"})
