"""Encodes mouse events as xterm does, for a program that has enabled mouse reporting."""

from __future__ import annotations

from typing import Literal

from tui.terminal.emulation.modes import Modes, MouseTracking

#: xterm's button numbers. The left, middle and right buttons are 0 to 2.
NO_BUTTON, WHEEL_UP, WHEEL_DOWN = 3, 64, 65
Action = Literal["press", "release", "move"]


def encode_mouse(action: Action, button: int, x: int, y: int, modes: Modes, *, alt: bool, ctrl: bool) -> bytes:
    """Returns the bytes that xterm sends for a mouse event at column ``x`` and row ``y``, both counted from 0.

    The result is empty if the program has not enabled reporting for this type of event.
    """
    if action == "move":
        needed = MouseTracking.MOTION if button == NO_BUTTON else MouseTracking.DRAG
    else:
        needed = MouseTracking.PRESS if action == "press" and button < NO_BUTTON else MouseTracking.CLICK
    if modes.mouse < needed:
        return b""
    flags = 0 if modes.mouse is MouseTracking.PRESS else 8 * alt + 16 * ctrl + 32 * (action == "move")
    if modes.sgr_mouse:
        return f"\x1b[<{button + flags};{x + 1};{y + 1}{'m' if action == 'release' else 'M'}".encode()
    if max(x, y) + 33 > 0xFF:  # the legacy encoding has one byte for each
        return b""
    return b"\x1b[M" + bytes((32 + (NO_BUTTON if action == "release" else button) + flags, x + 33, y + 33))
