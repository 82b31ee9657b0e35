"""Copies text to the user's clipboard, even from inside tmux or GNU screen.

Copying uses the OSC 52 escape sequence, which also works over SSH.

tmux blocks that sequence unless ``set-clipboard`` is ``on`` (the default is ``external``). So dnet-tui also runs ``tmux
load-buffer -w``, which makes tmux itself set the clipboard.

GNU screen forwards the sequence only if it is wrapped in a device control string (DCS).
"""

from __future__ import annotations

import asyncio
import base64
from collections.abc import Mapping

#: Maximum length of a DCS that GNU screen accepts.
_MAX_DCS = 500
#: Seconds to wait for tmux.
_TMUX_TIMEOUT = 3.0


def wrapped(text: str, environ: Mapping[str, str]) -> str:
    """Returns the OSC 52 sequence that copies ``text`` to the clipboard, wrapped to pass through tmux or GNU screen.

    Returns ``""`` if dnet-tui is not running inside tmux or screen.
    """
    return passthrough(f"\x1b]52;c;{base64.b64encode(text.encode()).decode()}\a", environ)


def passthrough(code: str, environ: Mapping[str, str]) -> str:
    """Wraps an escape sequence so that tmux or GNU screen forwards it to the terminal.

    Returns an empty string if dnet-tui is not running inside tmux or screen.
    """
    term = environ.get("TERM", "")
    if environ.get("TMUX") or term.startswith("tmux"):
        # Forwarded by tmux before 3.3, and with ``allow-passthrough on``.
        return "\x1bPtmux;" + code.replace("\x1b", "\x1b\x1b") + "\x1b\\"
    if environ.get("STY") or term.startswith("screen"):
        return "".join(f"\x1bP{code[at : at + _MAX_DCS]}\x1b\\" for at in range(0, len(code), _MAX_DCS))
    return ""


async def copy_and_report(text: str, what: str, environ: Mapping[str, str]) -> str:
    """Returns the "copied ..." message for the user. Inside tmux, first copies ``text`` to the tmux buffer.

    ``what`` is how the message refers to the text, such as ``the name``. The caller must still send the text to the
    terminal's clipboard (OSC 52).
    """
    name = what or "text"
    if environ.get("TMUX"):
        if await _tmux(text, "load-buffer", "-w", "-") is None:
            return f"copied {name}, unless tmux < 3.2 blocked it (needs set-clipboard on)"
        client = (await _tmux("", "display-message", "-p", "#{client_termname} #{client_termfeatures}") or "").split()
        if not any("clipboard" in features.split(",") for features in client[1:]):
            return f"copied {name} to the tmux buffer only; paste with tmux paste-buffer"
        term = client[0]
    else:
        # On another machine or under sudo, only the terminal's name is available.
        term = "" if environ.get("STY") else environ.get("TERM", "")
    if term.startswith(("tmux", "screen")):
        return f"copied {name}, unless an outer tmux blocked it (needs set-clipboard on)"
    return f"copied {what}".strip()


async def _tmux(text: str, *args: str) -> str | None:
    """Runs ``tmux *args``, piping ``text`` to its stdin. Returns its stdout, or ``None`` on failure."""
    pipe, null = asyncio.subprocess.PIPE, asyncio.subprocess.DEVNULL
    try:
        process = await asyncio.create_subprocess_exec("tmux", *args, stdin=pipe, stdout=pipe, stderr=null)
    except OSError:
        return None
    try:
        async with asyncio.timeout(_TMUX_TIMEOUT):
            output, _ = await process.communicate(text.encode())
    except TimeoutError:
        process.kill()
        await process.wait()
        return None
    return output.decode("utf-8", "replace") if process.returncode == 0 else None
