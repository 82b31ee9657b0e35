"""Notifications of the terminal, as each kind of terminal has them."""

from __future__ import annotations

from collections.abc import Mapping

from tui.terminal.clipboard import passthrough
from tui.text.clean import clean

#: Characters of a text at most.
_MAX_LENGTH = 200


def notice(text: str, environ: Mapping[str, str]) -> str:
    """What makes the terminal notify of a text, wrapped for the tmux or screen around us. Terminals that know no
    notifications ignore it."""
    term = environ.get("TERM", "")
    # Semicolons part fields.
    text = clean(text)[:_MAX_LENGTH].replace(";", ",")
    if term == "linux":
        return ""
    if term == "xterm-kitty" or "KITTY_WINDOW_ID" in environ:
        code = f"99;;dnet-tui: {text}"
    elif term.startswith(("rxvt", "foot")) or "VTE_VERSION" in environ:
        code = f"777;notify;dnet-tui;{text}"
    else:
        code = f"9;dnet-tui: {text}"
    code = f"\x1b]{code}\a"
    return passthrough(code, environ) or code
