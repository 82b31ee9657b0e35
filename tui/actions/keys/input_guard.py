"""Discards key presses that were meant for a previous screen or prompt.

A prompt can open while the user is still typing. Terminals report neither key release nor key repeat, so these key
presses can only be detected by their timing.
"""

from __future__ import annotations

import asyncio
import math
import time
from collections import deque
from collections.abc import Callable
from contextvars import ContextVar
from dataclasses import dataclass
from typing import TYPE_CHECKING, Protocol

from tui.views.locations import Location

if TYPE_CHECKING:
    from textual import events

#: Seconds without input after which the next key counts as meant for what has appeared in the meantime.
IDLE_TIME = 0.5
#: Maximum seconds between two repeats of a held key.
REPEAT = 0.15
#: Seconds after a shell or editor exits, or after the last dropped ``^d``, during which a ``^d`` is ignored.
EOF_WINDOW = 1.5
#: Seconds that an earlier key may have been waiting when a key is typed, before the screen counts as outdated.
MAX_LAG = 1.0
#: ``^d``, and the NUL that Linux turns it into when it is typed while the terminal is between two programs.
_EOF_KEYS = ("ctrl+d", "ctrl+@")


@dataclass(frozen=True, slots=True)
class KeyOrigin:
    """Identifies the key press that started a background operation.

    The operation may later need to open a dialog. This record shows whether the user has pressed another key or left
    the page in the meantime.
    """

    number: int
    """Sequence number of the key press."""
    location: Location
    """The page that was shown when the key was pressed."""


#: The key press behind the current task. As a context variable, it is inherited by every task that this one starts.
KEY_ORIGIN: ContextVar[KeyOrigin | None] = ContextVar("cause", default=None)


class ScheduledCall(Protocol):
    def cancel(self) -> None:
        """Cancels the call if it has not run yet."""


class KeyClock:
    """Clock for key timing; tests substitute their own."""

    def now(self) -> float:
        """Returns monotonic time in seconds."""
        return time.monotonic()

    def event_time(self, event: events.Event) -> float:
        """Returns when a key or paste arrived from the terminal, regardless of how long it was queued."""
        return event.time

    def call_later(self, seconds: float, call: Callable[[], None]) -> ScheduledCall:
        return asyncio.get_running_loop().call_later(seconds, call)


class InputGuard:
    """Detects key presses that would reach the wrong widget.

    For example, if a dialog opens while the user is typing, the next keys were not meant for the dialog.
    """

    def __init__(self) -> None:
        self.clock = KeyClock()
        self.count = 0
        """Number of keys received so far."""
        self._ignoring_since: float | None = None
        self._last = ("", -math.inf)
        """The last key and its arrival time."""
        self._pause = math.inf
        """Seconds between the last two keys if they were the same key, otherwise infinity."""
        self._pending_call: ScheduledCall | None = None
        self._queued: deque[tuple[float, float]] = deque()
        """When the last key, and those that were still waiting when it was typed, arrived and were handled."""
        self._eof_until = -math.inf
        self._rest, self._rest_until = "", -math.inf
        """The remaining letters of ``yes`` or ``no`` after a one-letter answer, and the time until which they are
        ignored.
        """

    @property
    def arrival(self) -> float:
        """When the key that is being handled came from the terminal; infinity before the first key."""
        return self._last[1] if self.count else math.inf

    @property
    def lags(self) -> bool:
        """Whether the key that is being handled was typed far ahead of the screen."""
        return bool(self._queued) and self._last[1] - self._queued[0][0] > MAX_LAG

    def interrupt(self) -> None:
        """Starts ignoring input, so that keys the user meant for something else do not trigger actions.

        Called, for example, when a dialog opens by itself while the user is typing.
        """
        self._ignoring_since = self.clock.now()

    def accepts(self, event: events.Key | events.Paste) -> bool:
        """Returns whether to handle a key press or paste.

        A dialog can open unexpectedly while the user is typing. The keys that follow were not meant for that dialog, so
        they are rejected until the user pauses.
        """
        now, key = self.clock.event_time(event), getattr(event, "key", "")
        self.count += 1
        self._pause = now - self._last[1] if self._last[0] == key else math.inf
        self._last = (key, now)
        while self._queued and self._queued[0][1] <= now:
            self._queued.popleft()
        self._queued.append((now, self.clock.now()))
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
        """Records that a shell or editor has just exited, so that ``ctrl+d`` is ignored for a moment.

        The user may have pressed ``ctrl+d`` once too often to leave that program.
        """
        self._eof_until = self.clock.now() + EOF_WINDOW

    def is_late_eof(self) -> bool:
        """Returns whether the last key is a ``ctrl+d`` meant for a shell or editor that has just exited.

        It must be ignored, because in the app ``ctrl+d`` removes the selected object.
        """
        key, now = self._last
        if key not in _EOF_KEYS or now >= self._eof_until:
            return False
        self._eof_until = max(self._eof_until, now + EOF_WINDOW)
        return True

    def expect_rest_of_answer(self, rest: str) -> None:
        """Starts ignoring the remaining letters of ``yes`` or ``no``, which are given in ``rest``.

        A dialog closes as soon as the user presses ``y`` or ``n``. Out of habit, the user may still finish the word and
        press ``enter``.
        """
        self._rest, self._rest_until = rest, self._last[1] + IDLE_TIME

    def is_rest_of_answer(self) -> bool:
        """Returns whether to ignore the latest key press because the user is still typing ``yes`` or ``no``.

        A dialog closes as soon as ``y`` is pressed. The ``e``, ``s`` and ``enter`` that follow must not act as
        shortcuts.
        """
        key, now = self._last
        in_time, self._rest_until = now < self._rest_until, -math.inf
        if in_time and key and key == self._rest[:1]:
            self.expect_rest_of_answer(self._rest[1:])
            return True
        return in_time and key == "enter"

    def call_if_fresh_press(self, call: Callable[[], None]) -> None:
        """Runs ``call``, unless the current key event is an auto-repeat from a key that is held down.

        Terminals do not mark auto-repeats. The call may therefore be delayed briefly, to see whether the key repeats.
        """
        if self._pause == math.inf:
            call()
        elif self._pause >= IDLE_TIME:
            self._pending_call = self.clock.call_later(REPEAT, call)
