"""Desktop notifications, using each terminal's own escape sequence."""

from __future__ import annotations

from collections.abc import Mapping

from tui.terminal.clipboard import passthrough
from tui.text.clean import clean

#: Maximum length of the text.
_MAX_LENGTH = 200


def notification_sequence(text: str, environ: Mapping[str, str]) -> str:
    """Returns the escape sequence that makes the terminal show ``text`` as a desktop notification.

    Inside tmux or GNU screen, the sequence is wrapped so that it passes through to the real terminal. Terminals without
    notifications ignore it.
    """
    term = environ.get("TERM", "")
    # Semicolons separate fields.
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
