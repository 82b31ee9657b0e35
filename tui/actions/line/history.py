"""History of the ``:`` command prompt, browsed with the arrow keys and saved in the state directory."""

from __future__ import annotations

import re
from collections.abc import Iterable
from pathlib import Path

from backends.model import Service
from backends.util import folders
from backends.util.redaction import redacted_text, secrets_of
from tui.text.line_edit import is_printable

#: Maximum number of lines, in memory and in the file.
MAX_LINES = 500


#: Encodes a line break inside an entry in the file.
_BREAK = "\r"
#: A ``:trace`` command for a URL with a query or fragment. Any parameter may be a secret token, whatever its name.
_TRACED_QUERY = re.compile(r"^[\s:]*trace\s[^?#]*[?#]", re.IGNORECASE)


def _is_plain(line: str) -> bool:
    return all(character in "\n\t" or is_printable(character) for character in line)


def is_safe_to_store(line: str, services: Iterable[Service] = ()) -> bool:
    """Returns whether a command line is free of secrets, such as ``PASSWORD=…``, and may be saved in history.

    This includes the secrets of those ``services`` that the line names.
    """
    secrets = secrets_of(*(service for service in services if service.name in line))
    return redacted_text(secrets.text(line)) == line and not _TRACED_QUERY.search(line)


class CommandHistory:
    """History of the commands entered at the ``:`` prompt, without duplicates.

    Errors in reading or writing the history file are ignored.
    """

    def __init__(self, path: Path | None = None) -> None:
        """Loads the history from the file ``path``. Without a path, the history is kept only in memory."""
        self._path = path
        self._lines = self._read()
        self._at = len(self._lines)
        self._draft = ""

    @property
    def lines(self) -> tuple[str, ...]:
        """All recorded commands, oldest first."""
        return tuple(self._lines)

    def add(self, line: str) -> None:
        """Records a line that was run. As in shells, a line with a leading space is skipped."""
        entry = line.rstrip()
        if entry and not entry[0].isspace() and _is_plain(entry):
            self._lines = [*(known for known in self._lines if known != entry), entry][-MAX_LINES:]
            self._write()
        self.reset()

    @property
    def browsing(self) -> bool:
        """Whether the prompt currently shows a command recalled from the history."""
        return self._at < len(self._lines)

    def reset(self) -> None:
        """Stops browsing the history, ready for a new line."""
        self._at, self._draft = len(self._lines), ""

    def walk(self, step: int, typed: str) -> str | None:
        """Returns the previous (``step=-1``) or next (``step=1``) command in the history; ``None`` if there are no
        more.

        ``typed`` is the prompt's current text. When browsing starts, that text becomes a prefix filter: commands that
        do not start with it are skipped. Stepping past the newest command returns the prefix itself.
        """
        if not self.browsing:
            self._draft = typed
        at = self._at + step
        while 0 <= at < len(self._lines):
            if self._lines[at].startswith(self._draft) and self._lines[at] != typed:
                self._at = at
                return self._lines[at]
            at += step
        if step > 0 and self.browsing:
            self._at = len(self._lines)
            return self._draft
        return None

    def _read(self) -> list[str]:
        if self._path is None:
            return []
        try:
            text = self._path.read_bytes().decode("utf-8", errors="replace")
        except OSError:
            return []
        lines = (line.replace(_BREAK, "\n") for line in text.split("\n"))
        return [line for line in lines if line and _is_plain(line)][-MAX_LINES:]

    def _write(self) -> None:
        if self._path is None:
            return
        try:
            folders.write_private(self._path, "".join(f"{line.replace(chr(10), _BREAK)}\n" for line in self._lines))
        except OSError:
            self._path = None
