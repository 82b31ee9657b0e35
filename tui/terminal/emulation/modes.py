"""The terminal modes that a program can set. Only modes that affect input or the cursor are included."""

from __future__ import annotations

from enum import IntEnum

from msgspec import Struct


class MouseTracking(IntEnum):
    """The mouse events that a program has asked for. The values are xterm's mode numbers."""

    OFF = 0
    PRESS = 9
    CLICK = 1000
    DRAG = 1002
    MOTION = 1003


class Modes(Struct, frozen=True, kw_only=True):
    alternate_screen: bool = False
    application_cursor: bool = False
    bracketed_paste: bool = False
    mouse: MouseTracking = MouseTracking.OFF
    sgr_mouse: bool = False
