"""Copies text to the user's clipboard, also through tmux and GNU screen.

OSC 52 reaches the terminal through SSH. tmux blocks it unless ``set-clipboard`` is ``on`` (the default is
``external``), but forwards text given to its own command. GNU screen forwards the content of a DCS.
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
    """Returns OSC 52 wrapped for the enclosing tmux or screen; empty if there is none."""
    return passthrough(f"\x1b]52;c;{base64.b64encode(text.encode()).decode()}\a", environ)


def passthrough(code: str, environ: Mapping[str, str]) -> str:
    """Wraps a sequence so that the enclosing tmux or screen forwards it to the terminal; empty if there is none."""
    term = environ.get("TERM", "")
    if environ.get("TMUX") or term.startswith("tmux"):
        # Forwarded by tmux before 3.3, and with ``allow-passthrough on``.
        return "\x1bPtmux;" + code.replace("\x1b", "\x1b\x1b") + "\x1b\\"
    if environ.get("STY") or term.startswith("screen"):
        return "".join(f"\x1bP{code[at : at + _MAX_DCS]}\x1b\\" for at in range(0, len(code), _MAX_DCS))
    return ""


async def copy_and_report(text: str, what: str, environ: Mapping[str, str]) -> str:
    """Passes text to the enclosing tmux, if any, and returns a message on how far it got."""
    name = what or "it"
    if environ.get("TMUX"):
        if await _tmux(text, "load-buffer", "-w", "-") is None:
            return f"sent {name}; tmux before 3.2 passes it on with set-clipboard on"
        client = (await _tmux("", "display-message", "-p", "#{client_termname} #{client_termfeatures}") or "").split()
        if not any("clipboard" in word.split(",") for word in client[1:]):
            return f"copied {name} to tmux alone: its prefix, then ] pastes"
        term = client[0]
    else:
        # On another machine or under sudo, only the terminal's name is available.
        term = "" if environ.get("STY") else environ.get("TERM", "")
    if term.startswith(("tmux", "screen")):
        return f"sent {name}; a tmux outside passes it on with set-clipboard on"
    return f"copied {what}".strip()


async def _tmux(text: str, *args: str) -> str | None:
    """Runs a tmux command and returns its output; ``None`` where it fails."""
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
