"""Prints the progress of a change: a transfer is a bar on a terminal, and an occasional line elsewhere."""

from __future__ import annotations

import contextlib
import os
import sys
import time

from backends.change.run.progress import TransferProgress
from tui.headless import plain
from tui.text.clean import clean

_BAR_CELLS = 16
#: Seconds between the lines of one transfer, without a terminal.
_LINE_INTERVAL = 30.0
_ERASE = "\r\x1b[K"


class ProgressPrinter:
    """Ignores write errors: the terminal may be gone, but the change must continue."""

    def __init__(self, *, quiet: bool) -> None:
        self._quiet, self._has_bar, self._label, self._printed = quiet, False, "", 0.0

    def __call__(self, text: str) -> None:
        if self._quiet:
            return
        with contextlib.suppress(OSError):
            if not isinstance(text, TransferProgress):
                self.erase()
                plain.note(text)
            elif sys.stderr.isatty() and os.environ.get("TERM") != "dumb":
                if text.label != self._label:
                    self(text.label)
                width = os.get_terminal_size(sys.stderr.fileno()).columns or 80
                self._label, self._has_bar = text.label, True
                print(_ERASE + clean(_bar(text))[: width - 1], end="", file=sys.stderr, flush=True)
            elif text.label != self._label or time.monotonic() - self._printed >= _LINE_INTERVAL:
                self._label, self._printed = text.label, time.monotonic()
                plain.note(text)

    def erase(self) -> None:
        if self._has_bar:
            self._has_bar = False
            with contextlib.suppress(OSError):
                print(_ERASE, end="", file=sys.stderr, flush=True)


def _bar(progress: TransferProgress) -> str:
    if not progress.total:
        return progress.figures
    return f"[{'#' * (_BAR_CELLS * progress.done // progress.total):-<{_BAR_CELLS}}] {progress.figures}"
