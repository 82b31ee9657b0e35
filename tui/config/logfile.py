"""dnet-tui's own rotating log file. It is under ``XDG_STATE_HOME``, unless ``--log-file`` is given."""

from __future__ import annotations

import logging
import os
from logging.handlers import RotatingFileHandler
from typing import TYPE_CHECKING

from backends.util import folders
from backends.util.redaction import redacted_text
from tui.config.options import log_path

if TYPE_CHECKING:
    from tui.config.options import StartOptions

#: Size in bytes at which the log is rotated, and the number of old files kept; ``dnet-tui.log.1`` is the newest.
MAX_BYTES, BACKUP_COUNT = 10_000_000, 9


class LogFile(RotatingFileHandler):
    """A log file that several processes can write to."""

    def __init__(self, path: str) -> None:
        """Raises ``OSError`` if the file is not writable."""
        os.makedirs(os.path.dirname(path) or ".", mode=0o700, exist_ok=True)
        super().__init__(path, maxBytes=MAX_BYTES, backupCount=BACKUP_COUNT, encoding="utf-8")
        self.setFormatter(logging.Formatter("%(asctime)s %(levelname)s %(name)s %(message)s"))

    def emit(self, record: logging.LogRecord) -> None:
        """Writes a record, reopening the file if another process has rotated it."""
        if self.stream is not None and not _is_at(self.baseFilename, self.stream.fileno()):
            self.stream.close()
            self.stream = None  # reopened by the base class
        super().emit(record)

    def format(self, record: logging.LogRecord) -> str:
        """Formats a log record, and redacts secrets in its message and traceback."""
        return redacted_text(super().format(record))

    def handleError(self, record: logging.LogRecord) -> None:
        """Ignores logging errors, which would otherwise be printed over the UI when the disk is full."""


def _is_at(path: str, descriptor: int) -> bool:
    try:
        return os.path.samestat(os.stat(path), os.fstat(descriptor))
    except OSError:
        return False


def start_logging(options: StartOptions) -> str:
    """Starts logging. Returns an error message on failure, otherwise an empty string."""
    path = options.log_file or log_path()
    root = logging.getLogger()
    try:
        root.addHandler(LogFile(path))
    except OSError as error:
        # Without a handler, Python writes warnings to stderr.
        root.addHandler(logging.NullHandler())
        return f"Logging is disabled. {folders.write_error_message(path, error)}"
    root.setLevel(logging.DEBUG if options.debug else logging.WARNING)
    if options.debug:
        # These libraries log every event at debug level, which is noise here.
        for name in ("asyncio", "urllib3", "docker", "markdown_it"):
            logging.getLogger(name).setLevel(logging.INFO)
    return ""
