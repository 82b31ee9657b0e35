"""Keys that are meant for what the screen shows, told from those that were on their way to something else.

A question that comes by itself stands under keys that somebody is typing already. A terminal tells neither when a key
is let go nor whether it is being held down, so what tells is when keys come.
"""

from __future__ import annotations

import asyncio
import math
import time
from collections.abc import Callable
from contextvars import ContextVar
from dataclasses import dataclass
from typing import TYPE_CHECKING, Protocol

from tui.locations import Location

if TYPE_CHECKING:
    from textual import events

#: Seconds without any key, after which the next one is for what has come meanwhile.
IDLE_TIME = 0.5
#: Seconds within which a key that is held down comes again.
REPEAT = 0.15
#: Seconds after a shell or editor ended, or after the last dropped ``^d``, within which a ``^d`` was meant for it.
EOF_WINDOW = 1.5
#: ``^d``, and the NUL that Linux makes of one typed while the terminal was between two programs.
_EOF_KEYS = ("ctrl+d", "ctrl+@")


@dataclass(frozen=True, slots=True)
class KeyOrigin:
    """The key of which something came."""

    number: int
    """Number of keys up to this one."""
    location: Location
    """Place where it was pressed."""


#: Work that a key begins has it with it: what is begun in a task's context is known to all that it starts.
KEY_ORIGIN: ContextVar[KeyOrigin | None] = ContextVar("cause", default=None)


class ScheduledCall(Protocol):
    """A call that is due."""

    def cancel(self) -> None:
        """Drops the call."""


class KeyClock:
    """Clock of the keyboard; tests have their own."""

    def now(self) -> float:
        """Seconds of a steady clock."""
        return time.monotonic()

    def event_time(self, event: events.Event) -> float:
        """Returns the time at which a key or a paste came from the terminal, however long it waited here."""
        return event.time

    def call_later(self, seconds: float, call: Callable[[], None]) -> ScheduledCall:
        """Calls after a while."""
        return asyncio.get_running_loop().call_later(seconds, call)


class InputGuard:
    """The keyboard of one screen."""

    def __init__(self) -> None:
        self.clock = KeyClock()
        self.count = 0
        """Keys so far."""
        self._ignoring_since: float | None = None
        self._last = ("", -math.inf)
        """The last key, and when it came."""
        self._pause = math.inf
        """Seconds since the key before the last one, where that was the same."""
        self._pending_call: ScheduledCall | None = None
        self._eof_until = -math.inf
        self._rest, self._rest_until = "", -math.inf
        """Letters that may follow an answer, and until when."""

    def interrupt(self) -> None:
        """Something has the keys now that no key has asked for at this moment."""
        self._ignoring_since = self.clock.now()

    def accepts(self, event: events.Key | events.Paste) -> bool:
        """Tells whether a key or a paste is for what has the keys: after an interruption only once the keyboard was
        still."""
        now, key = self.clock.event_time(event), getattr(event, "key", "")
        self.count += 1
        self._pause = now - self._last[1] if self._last[0] == key else math.inf
        self._last = (key, now)
        if self._pending_call is not None:
            self._pending_call.cancel()
            self._pending_call = None
        if self._ignoring_since is not None:
            if now - self._ignoring_since < IDLE_TIME:
                self._ignoring_since = max(self._ignoring_since, now)
                return False
            self._ignoring_since = None
        return True

    def terminal_returned(self) -> None:
        """A shell or an editor has given the terminal back."""
        self._eof_until = self.clock.now() + EOF_WINDOW

    def is_late_eof(self) -> bool:
        """Tells whether the key that has just come is a ``^d`` for a program that has ended; here it would remove."""
        key, now = self._last
        if key not in _EOF_KEYS or now >= self._eof_until:
            return False
        self._eof_until = max(self._eof_until, now + EOF_WINDOW)
        return True

    def expect_rest_of_answer(self, rest: str) -> None:
        """A dialog was answered by the first letter of a word; ``rest`` and ``enter`` may follow out of habit."""
        self._rest, self._rest_until = rest, self._last[1] + IDLE_TIME

    def is_rest_of_answer(self) -> bool:
        """Tells whether the key that has just come continues a ``yes`` or ``no`` that has already answered."""
        key, now = self._last
        in_time, self._rest_until = now < self._rest_until, -math.inf
        if in_time and key and key == self._rest[:1]:
            self.expect_rest_of_answer(self._rest[1:])
            return True
        return in_time and key == "enter"

    def call_if_fresh_press(self, call: Callable[[], None]) -> None:
        """Calls if the key that has just come had been let go, and is not the first repeat of one held down. Where
        another was pressed before it, it was."""
        if self._pause == math.inf:
            call()
        elif self._pause >= IDLE_TIME:
            self._pending_call = self.clock.call_later(REPEAT, call)
