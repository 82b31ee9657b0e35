"""The log: a file in the state folder, or where ``--log-file`` says. A full one is put aside."""

from __future__ import annotations

import logging
import os
from logging.handlers import RotatingFileHandler
from typing import TYPE_CHECKING

from backends import folders
from backends.redaction import redacted_text
from tui.cli import log_path

if TYPE_CHECKING:
    from tui.cli import StartOptions

#: Bytes after which a new file is begun, and how many old ones stay beside it: ``dnet-tui.log.1`` is the youngest.
MAX_BYTES, BACKUP_COUNT = 10_000_000, 9


class LogFile(RotatingFileHandler):
    """A log that several processes may write."""

    def __init__(self, path: str) -> None:
        """Raises ``OSError`` where it cannot be written."""
        os.makedirs(os.path.dirname(path) or ".", mode=0o700, exist_ok=True)
        super().__init__(path, maxBytes=MAX_BYTES, backupCount=BACKUP_COUNT, encoding="utf-8")
        self.setFormatter(logging.Formatter("%(asctime)s %(levelname)s %(name)s %(message)s"))

    def emit(self, record: logging.LogRecord) -> None:
        """Writes a line, into the new file where another process has put this one aside."""
        if self.stream is not None and not _is_at(self.baseFilename, self.stream.fileno()):
            self.stream.close()
            self.stream = None  # opened anew by the base class
        super().emit(record)

    def format(self, record: logging.LogRecord) -> str:
        """Formats a record, its traceback included, without secrets."""
        return redacted_text(super().format(record))

    def handleError(self, record: logging.LogRecord) -> None:
        """Nothing: a full disk must not write over the screen."""


def _is_at(path: str, descriptor: int) -> bool:
    try:
        return os.path.samestat(os.stat(path), os.fstat(descriptor))
    except OSError:
        return False


def start_logging(options: StartOptions) -> str:
    """Begins to log. Why that cannot be done, as a sentence, or nothing."""
    path = options.log_file or log_path()
    root = logging.getLogger()
    try:
        root.addHandler(LogFile(path))
    except OSError as error:
        # Without any, Python writes warnings to stderr.
        root.addHandler(logging.NullHandler())
        return f"Nothing is logged. {folders.write_error_message(path, error)}"
    root.setLevel(logging.DEBUG if options.debug else logging.WARNING)
    if options.debug:
        # Textual and the SDK's HTTP library tell of every event: that is not what we look for.
        for name in ("asyncio", "urllib3", "docker", "markdown_it"):
            logging.getLogger(name).setLevel(logging.INFO)
    return ""
