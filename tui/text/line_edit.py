"""A line of text input, and its rendering. Each edit returns a new ``LineEdit``.

The keys follow readline, such as ``ctrl+a`` to go to the start and ``ctrl+w`` to delete a word.
"""

from __future__ import annotations

import unicodedata

from msgspec import Struct

from tui.text.clean import clean
from tui.text.fit import cut_line, line_width, without_head
from tui.text.span import Line


def is_printable(text: str) -> bool:
    """Returns whether every character is printable or a space of any kind (``alt+space`` types a no-break space)."""
    return text.isprintable() or all(char.isprintable() or unicodedata.category(char) == "Zs" for char in text)


class LineEdit(Struct, frozen=True):
    """Immutable state of a text input: the text and the cursor position (0 is before the first character)."""

    text: str = ""
    cursor: int = 0
    selected: int = 0
    """How many characters before the cursor the next typed text replaces. Any other editing key deselects them."""

    @classmethod
    def of(cls, text: str) -> LineEdit:
        """Returns an editor containing ``text``, with the cursor at the end."""
        return cls(text, len(text))

    @classmethod
    def selecting(cls, text: str) -> LineEdit:
        return cls(text, len(text), len(text))

    def spans(self, style: str = "strong bold", *, active: bool = True) -> Line:
        """Renders the whole text and, if ``active``, the cursor."""
        before, at, after = self.parts
        start = self.cursor - self.selected
        cursor = (at or " ", f"reverse {style}" if active else style)
        spans = ((before[:start], style), (before[start:], "accent bold underline on_sel"), cursor, (after, style))
        return tuple((clean(text), look) for text, look in spans if text)

    def render(self, cells: int, style: str = "strong bold", *, active: bool = True, pad: bool = False) -> Line:
        """Renders the text around the cursor in at most ``cells`` columns, or in exactly that many with ``pad``."""
        row = scrolled(self.spans(style, active=active), cells)
        return (*row, (" " * (cells - line_width(row)), style)) if pad else row

    @property
    def parts(self) -> tuple[str, str, str]:
        """The text before the cursor, the character under it (empty at the end), and the rest."""
        return self.text[: self.cursor], self.text[self.cursor : self.cursor + 1], self.text[self.cursor + 1 :]

    def insert(self, text: str) -> LineEdit:
        """Inserts text at the cursor. Pasted line breaks become spaces, and a ``\\`` before a line break is dropped."""
        *before, last = text.replace("\r\n", "\n").replace("\r", "\n").split("\n")
        # Only a line continuation is dropped; a typed backslash is an ordinary character.
        flat = " ".join((*(row.removesuffix("\\") for row in before), last))
        return self._put((flat if last else flat.rstrip(" ")).replace("\t", " "))

    def insert_lines(self, text: str) -> LineEdit:
        """Inserts multi-line text at the cursor, keeping tabs and all line breaks except trailing ones."""
        return self.insert_text(text.rstrip("\r\n"))

    def insert_text(self, text: str) -> LineEdit:
        """Inserts multi-line text at the cursor, keeping all line breaks, including trailing ones."""
        return self._put(text.replace("\r\n", "\n").replace("\r", "\n"))

    def to_line(self, by: int) -> LineEdit | None:
        """Moves the cursor to the same column of another line. Returns ``None`` if there is no such line.

        ``by`` is the number of lines to move down. A negative number moves up.
        """
        rows = self.text.split("\n")
        number = self.text.count("\n", 0, self.cursor) + by
        if not 0 <= number < len(rows):
            return None
        column = self.cursor - self._line_start
        return LineEdit(self.text, sum(len(row) + 1 for row in rows[:number]) + min(column, len(rows[number])))

    @property
    def _line_start(self) -> int:
        return self.text.rfind("\n", 0, self.cursor) + 1

    @property
    def _line_end(self) -> int:
        end = self.text.find("\n", self.cursor)
        return len(self.text) if end < 0 else end

    def _put(self, text: str) -> LineEdit:
        allowed = "".join(char for char in text if char in "\n\t" or is_printable(char))
        start = self.cursor - self.selected
        return LineEdit(self.text[:start] + allowed + self.text[self.cursor :], start + len(allowed))

    def key(self, key: str, character: str | None) -> LineEdit | None:
        """Returns the editor's state after a key press, or ``None`` if the key is not an editing key."""
        text, at = self.text, self.cursor
        match key:
            case "left" | "ctrl+b":
                return LineEdit(text, max(0, at - 1))
            case "right" | "ctrl+f":
                return LineEdit(text, min(len(text), at + 1))
            case "home" | "ctrl+a":
                return LineEdit(text, self._line_start)
            case "end" | "ctrl+e":
                return LineEdit(text, self._line_end)
            case "ctrl+left" | "alt+left" | "alt+b":
                return LineEdit(text, self._word_before())
            case "ctrl+right" | "alt+right" | "alt+f":
                return LineEdit(text, self._word_after())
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


def scroll_offset(row: Line, cells: int) -> int:
    """Returns how many columns of ``row`` to hide so that its cursor, the span in reverse video, fits ``cells``."""
    at = next((index for index, (_, style) in enumerate(row) if style.startswith("reverse")), None)
    if at is None:
        return 0
    ahead = min(line_width(row[at + 1 :]), max(1, cells // 8))
    return max(0, line_width(row[: at + 1]) + ahead - cells)


def scrolled(row: Line, cells: int) -> Line:
    """Cuts a row that may contain an input to ``cells`` columns, keeping the cursor visible."""
    hidden = scroll_offset(row, cells)
    return cut_line((("…", row[0][1]), *without_head(row, hidden + 1)) if hidden else row, cells)


def next_suggestion(at: int, step: int, count: int) -> int:
    """Moves the selection among an input's suggestions by ``step``, wrapping around. ``at`` is -1 for none."""
    return count - 1 if at < 0 and step < 0 else (at + step) % count
