"""Lines typed at ``:``, walked with up and down, kept in the state folder for the next run."""

from __future__ import annotations

from pathlib import Path

from backends import folders
from backends.redaction import redacted_text
from tui.frame.line_edit import is_printable

#: Lines kept, in memory and in the file.
MAX_LINES = 500


#: Stands in the file for a line break inside a line.
_BREAK = "\r"


def _is_plain(line: str) -> bool:
    return all(character in "\n\t" or is_printable(character) for character in line)


def is_safe_to_store(line: str) -> bool:
    """Tells whether a line may be kept: one with a value of a name like PASSWORD, TOKEN or KEY may not."""
    return redacted_text(line) == line


class CommandHistory:
    """Lines, oldest first, each once. Reading and writing never raise: a history that cannot be kept is none."""

    def __init__(self, path: Path | None = None) -> None:
        """``path`` ``None`` keeps it in memory only (demo, tests)."""
        self._path = path
        self._lines = self._read()
        self._at = len(self._lines)
        self._draft = ""

    @property
    def lines(self) -> tuple[str, ...]:
        """All lines, oldest first."""
        return tuple(self._lines)

    def add(self, line: str) -> None:
        """Remembers a line that was run. One with a blank in front is not, as in shells."""
        entry = line.rstrip()
        if entry and not entry[0].isspace() and _is_plain(entry):
            self._lines = [*(known for known in self._lines if known != entry), entry][-MAX_LINES:]
            self._write()
        self.reset()

    @property
    def browsing(self) -> bool:
        """Tells whether the line shows an earlier one now."""
        return self._at < len(self._lines)

    def reset(self) -> None:
        """A new line is begun."""
        self._at, self._draft = len(self._lines), ""

    def walk(self, step: int, typed: str) -> str | None:
        """The line before (-1) or after (1) that begins with what was typed when the walk began; behind the newest
        stands that itself. ``None`` at the ends."""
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
