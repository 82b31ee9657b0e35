"""The sign that a key is being worked on. The input thread writes it, since the event loop is busy then."""

from __future__ import annotations

import threading
from collections.abc import Callable

_WORD = " working... "


class WorkingSign:
    """Stands at the right end of the first row from when a key is overdue until its effect was painted."""

    def __init__(self, write: Callable[[str], None]) -> None:
        self._write = write
        self._lock = threading.Lock()
        self._due = self._shown = False

    def key_came(self) -> None:
        """A key is on its way to the app."""
        self._due = True

    def show_if_due(self, width: int) -> bool:
        """Writes the sign, unless the key is done; returns whether it stands."""
        with self._lock:
            if self._due and not self._shown:
                self._shown = True
                self._write(f"\x1b[1;{max(1, width - len(_WORD) + 1)}H\x1b[7m{_WORD}\x1b[m")
            return self._shown

    def key_done(self) -> bool:
        """Returns whether the sign stands, and has to be painted over."""
        with self._lock:
            shown, self._due, self._shown = self._shown, False, False
        return shown
