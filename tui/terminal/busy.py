"""Busy indicator for key presses that are slow to handle. The input thread draws it while the event loop is blocked."""

from __future__ import annotations

import math
import threading
import time
from collections.abc import Callable

_LABEL = " working... "
#: Seconds of ``working...`` without a redraw, after which the user may take the old screen for the current one.
_FROZEN = 0.5


class BusyIndicator:
    """Shows ``working...`` in the top right corner while the app is slow to handle a key press."""

    def __init__(self, write: Callable[[str], None]) -> None:
        self._write = write
        self._lock = threading.Lock()
        self._pending = self._shown = False
        self._drawn = 0.0
        self._typed_busy = self._typed_frozen = -math.inf
        """When the last key arrived at a screen with the label, and at a frozen one."""

    def on_key(self, arrival: float) -> None:
        """Records that the app is about to handle a key press. Call ``key_done`` once it is handled."""
        self._pending = True
        if self._shown:
            self._typed_busy = arrival
            if time.monotonic() - self._drawn > _FROZEN:
                self._typed_frozen = arrival

    def was_stale(self, arrival: float, page_drawn: float) -> bool:
        """Whether a key was typed at a frozen screen, or at a busy one that still showed the previous page."""
        return arrival <= max(self._typed_frozen, min(self._typed_busy, page_drawn))

    def on_frame(self) -> None:
        self._drawn = time.monotonic()

    def show_if_due(self, width: int) -> bool:
        """Shows ``working...`` if the app is still handling a key press. Returns whether that label is shown."""
        with self._lock:
            if self._pending and not self._shown:
                self.on_frame()
                self._shown = True
                self._write(f"\x1b[1;{max(1, width - len(_LABEL) + 1)}H\x1b[7m{_LABEL}\x1b[m")
            return self._shown

    def key_done(self) -> bool:
        """Records that the app has finished handling a key press.

        Returns whether ``working...`` is on screen, in which case the caller must paint over it.
        """
        with self._lock:
            shown, self._pending, self._shown = self._shown, False, False
        return shown
