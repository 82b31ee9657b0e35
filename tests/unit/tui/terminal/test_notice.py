"""Desktop notification sequences for each terminal."""

from __future__ import annotations

import pytest

from tui.terminal.notice import notification_sequence


@pytest.mark.parametrize(
    ("environ", "code"),
    [
        ({"TERM": "xterm-256color"}, "\x1b]9;dnet-tui: web, db\a"),
        ({"TERM": "xterm-kitty"}, "\x1b]99;;dnet-tui: web, db\a"),
        ({"TERM": "xterm-256color", "VTE_VERSION": "7200"}, "\x1b]777;notify;dnet-tui;web, db\a"),
        ({"TERM": "tmux-256color", "TMUX": "x"}, "\x1bPtmux;\x1b\x1b]9;dnet-tui: web, db\a\x1b\\"),
        ({"TERM": "linux"}, ""),
    ],
)
def test_each_terminal_gets_its_own_sequence(environ: dict[str, str], code: str) -> None:
    assert notification_sequence("web; db", environ) == code


def test_control_characters_cannot_end_the_sequence() -> None:
    # WHEN a name holds control characters THEN they are shown, not obeyed
    code = notification_sequence("a\a\x1b]52;c;b3duZWQ=\a\nb", {"TERM": "xterm"})
    assert (code.count("\x1b"), code.count("\a"), code.count("\n")) == (1, 1, 0)
