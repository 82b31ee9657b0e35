"""Line of text being typed: a value and the keys that change it, without any widget.

The keys are those of readline and of Docker's users' shells: ``ctrl+a/e`` ends, ``ctrl+u/k`` cuts to either end,
``ctrl+w`` cuts a word, arrows by character, with ``ctrl`` by word.
"""

from __future__ import annotations

import unicodedata

from msgspec import Struct
from msgspec.structs import replace


def is_printable(text: str) -> bool:
    """Tells whether all characters are those of a text: what can be seen, and every kind of space (``alt+space`` types
    one that does not break)."""
    return text.isprintable() or all(one.isprintable() or unicodedata.category(one) == "Zs" for one in text)


class LineEdit(Struct, frozen=True):
    """Text and the place of the cursor in it (0 is before the first character)."""

    text: str = ""
    cursor: int = 0

    @classmethod
    def of(cls, text: str) -> LineEdit:
        """Text with the cursor behind it."""
        return cls(text, len(text))

    @property
    def parts(self) -> tuple[str, str, str]:
        """The text before the cursor, the character under it (empty at the end), and the rest."""
        return self.text[: self.cursor], self.text[self.cursor : self.cursor + 1], self.text[self.cursor + 1 :]

    def insert(self, text: str) -> LineEdit:
        """Puts text in at the cursor; line breaks (of a paste) become spaces, a trailing ``\\`` before one goes."""
        *before, last = text.replace("\r\n", "\n").replace("\r", "\n").split("\n")
        # Only one that hides a line break: a typed one is a character like any other.
        flat = " ".join((*(row.removesuffix("\\") for row in before), last))
        return self._put((flat if last else flat.rstrip(" ")).replace("\t", " "))

    def insert_lines(self, text: str) -> LineEdit:
        """The same for what is read as a shell reads it: line breaks and tabs stay, but for those at the end."""
        return self.insert_text(text.rstrip("\r\n"))

    def insert_text(self, text: str) -> LineEdit:
        """The same for a text of several lines: those at the end stay as well."""
        return self._put(text.replace("\r\n", "\n").replace("\r", "\n"))

    def to_line(self, by: int) -> LineEdit | None:
        """The cursor some lines down, or up, at the same place in the line; ``None`` where there is no such line."""
        rows = self.text.split("\n")
        number = self.text.count("\n", 0, self.cursor) + by
        if not 0 <= number < len(rows):
            return None
        column = self.cursor - self._line_start
        return replace(self, cursor=sum(len(row) + 1 for row in rows[:number]) + min(column, len(rows[number])))

    @property
    def _line_start(self) -> int:
        return self.text.rfind("\n", 0, self.cursor) + 1

    @property
    def _line_end(self) -> int:
        end = self.text.find("\n", self.cursor)
        return len(self.text) if end < 0 else end

    def _put(self, text: str) -> LineEdit:
        allowed = "".join(char for char in text if char in "\n\t" or is_printable(char))
        return LineEdit(self.text[: self.cursor] + allowed + self.text[self.cursor :], self.cursor + len(allowed))

    def key(self, key: str, character: str | None) -> LineEdit | None:
        """Applies a key; ``None`` where it is no editing key."""
        text, at = self.text, self.cursor
        match key:
            case "left" | "ctrl+b":
                return replace(self, cursor=max(0, at - 1))
            case "right" | "ctrl+f":
                return replace(self, cursor=min(len(text), at + 1))
            case "home" | "ctrl+a":
                return replace(self, cursor=self._line_start)
            case "end" | "ctrl+e":
                return replace(self, cursor=self._line_end)
            case "ctrl+left" | "alt+left" | "alt+b":
                return replace(self, cursor=self._word_before())
            case "ctrl+right" | "alt+right" | "alt+f":
                return replace(self, cursor=self._word_after())
            case "backspace" | "ctrl+h":
                return LineEdit(text[: at - 1] + text[at:], at - 1) if at else self
            case "delete" | "ctrl+d":
                return LineEdit(text[:at] + text[at + 1 :], at)
            case "ctrl+u":
                return LineEdit(text[: self._line_start] + text[at:], self._line_start)
            case "ctrl+k":
                return LineEdit(text[:at] + text[self._line_end :], at)
            case "ctrl+w" | "alt+backspace" | "ctrl+backspace":
                start = self._word_before()
                return LineEdit(text[:start] + text[at:], start)
        if character and is_printable(character):
            return self.insert(character)
        return None

    def _word_before(self) -> int:
        at = self.cursor
        while at and self.text[at - 1] == " ":
            at -= 1
        while at and self.text[at - 1] != " ":
            at -= 1
        return at

    def _word_after(self) -> int:
        at, end = self.cursor, len(self.text)
        while at < end and self.text[at] == " ":
            at += 1
        while at < end and self.text[at] != " ":
            at += 1
        return at
