"""The screen content of an emulated terminal.

Wraps avt, a terminal emulation library written in Rust. Adds scrollback, combining characters, and recovery from Rust
panics.
"""

from __future__ import annotations

import os
import re
import sys
import unicodedata
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from itertools import takewhile

from avt import Line, Vt

from tui.terminal.emulation.rows import WRAPS, cell_width, cells, count_rows, printable, row_of
from tui.terminal.emulation.scrollback import Scrollback
from tui.text.clean import MAX_MARKS

#: avt gives a combining mark a cell of its own. So a character with marks is replaced by a code point of the same
#: width that no real text uses. This maps each width to the first such placeholder.
_PLACEHOLDERS = {1: 0x10E000, 2: 0x3E000}
_MAX_CLUSTERS = 4096
_ALTERNATE = "\x9b?1047h"
#: The state that avt's dump assumes, apart from an empty screen.
_DEFAULTS = "\x1b[m\x1b[?6l\x1b[?7h"
_BLANK = _DEFAULTS + "\x1b[r\x1b[4l\x1b(B\x0f\x1b[?25h\x1b[H\x1b[2J\x1b7"
#: How avt's dump ends if the style, margins, the character set and the modes that affect printing are the defaults.
_ORDINARY = re.compile(r"\x1b\[m\x9b\d+;\d+H\x1b\[0m(\x9b\?25l)?(\x9b\?1h)?\Z")
_DUMPED = re.compile(r"(\x1b\[[0-9;:?]*[@-~]|\x1b[()]?.|\r\n|[\x0e\x0f])")
_PEN = re.compile(r"\x1b\[[0-9;:]*m")
_BACKGROUND = re.compile(r";(?:4[0-7]|10[0-7]|48:[0-9:]+)(?=[;m])")
#: A line feed or a run of text, either of which can scroll; or else any other sequence or control character.
_PIECES = re.compile(rf"((?:\r|{_PEN.pattern})?(?:\n|[^\x00-\x1f]+))|(\x1b\[[0-?]*[ -/]*.|\x1b[ -/]*.|.)", re.DOTALL)
_REPEAT = re.compile(r"(.)\x1b\[(\d+)b")


@contextmanager
def _without_stderr() -> Iterator[None]:
    """Redirects stderr to ``/dev/null`` during the ``with`` block.

    When the Rust emulation library panics, it prints to stderr before Python can catch the exception.
    """
    with ExitStack() as undo:
        with suppress(OSError):
            saved = os.dup(2)
            undo.callback(os.close, saved)
            null = os.open(os.devnull, os.O_WRONLY)
            undo.callback(os.close, null)
            os.dup2(null, 2)
            undo.callback(os.dup2, saved, 2)
        yield


def _rows_of_lines(text: str, columns: int) -> list[str]:
    """Returns the terminal rows that ``text`` fills when it is printed on a screen ``columns`` wide.

    ``text`` must consist of lines of printable text, each of which resets any style that it sets.
    """
    screen = Screen(columns, 2)
    with screen.guarded():
        screen.write(f"\n{text}\r\n\n")
    return screen.scrollback.read(1, screen.scrollback.stop)


class Screen:
    """The screen and scrollback of an emulated terminal, built on the Rust library avt.

    Methods that change the screen must be called inside ``with screen.guarded()``, which recovers from a panic in avt.
    """

    def __init__(self, columns: int, rows: int) -> None:
        self.size = columns, rows
        self.alternate = False
        self.scrollback = Scrollback()
        self.cursor = (0, 0, True)
        """The cursor's column, row and visibility, as saved at the end of the last ``with guarded()`` block."""
        self.panics = 0
        self._styled = False
        self._vt = Vt(columns, rows, 0)
        self._lines = self._vt.view()
        self._rows: dict[int, str] = {}
        self._changed: set[int] = set()
        self._clusters: dict[int, str] = {}
        self._placeholders: dict[str, str] = {}

    @contextmanager
    def guarded(self) -> Iterator[None]:
        """Protects a ``with`` block that changes the screen against panics in avt, the Rust emulation library.

        After a successful block, the screen content is saved. After a panic, the exception is suppressed and the last
        saved content is restored, without the text style, the scroll margins or a hidden primary screen.
        """
        with _without_stderr():
            try:
                yield
                self._record()
            except BaseException as error:
                if type(error).__name__ != "PanicException":  # the class cannot be imported
                    raise
                self._rebuild()

    def _record(self) -> None:
        cursor = self._vt.cursor
        if self._changed:
            self._lines = self._vt.view()
            for y in self._changed:
                self._rows.pop(y, None)
            self._changed.clear()
        self.cursor = min(cursor.col, self.size[0] - 1), cursor.row, cursor.visible

    def _rebuild(self) -> None:
        self.panics += 1
        columns, rows = self.size
        x, y, visible = self.cursor
        skipped = max(0, y + 1 - rows)
        self._keep([] if self.alternate else self._lines[:skipped])
        painted = "\x1b[m\r\n".join(row_of(line).removesuffix(WRAPS) for line in self._lines[skipped:][:rows])
        self._vt = Vt(columns, rows, 0)
        self._vt.feed_str("\x1b[?1049h" * self.alternate)
        try:
            self._vt.feed_str(f"\x1b[?7l{painted}{_DEFAULTS}\x1b[{y - skipped + 1};{x + 1}H\x1b[?25{'lh'[visible]}")
        except BaseException as error:
            if type(error).__name__ != "PanicException":
                raise
            self._vt = Vt(columns, rows, 0)
            self._vt.feed_str("\x1b[?1049h" * self.alternate)
        self._changed.update(self._rows, range(rows))
        self._record()

    def row(self, y: int) -> str:
        """Returns screen row ``y`` with its ANSI style codes, as saved by the last ``with guarded()`` block."""
        if y not in self._rows:
            self._rows[y] = self._row_of(self._lines[y])
        return self._rows[y]

    def _row_of(self, line: Line) -> str:
        row = row_of(line)
        return row.translate(self._clusters) if self._clusters and not row.isascii() else row

    def _keep(self, lines: list[Line]) -> None:
        rows: list[str] = []
        previous, row = None, ""
        for line in lines:
            if previous is None or line != previous:
                previous, row = line, self._row_of(line)
            rows.append(row)
        self.scrollback.extend(rows)

    def position(self) -> tuple[int, int]:
        """Returns the cursor's current column and row. Unlike ``cursor``, this is up to date during a write."""
        cursor = self._vt.cursor
        return min(cursor.col, self.size[0] - 1), cursor.row

    def write(self, text: str, *, keep: bool = True) -> int:
        """Writes text and complete escape sequences to the emulated screen. Returns how many rows scrolled off the top.

        With ``keep``, those rows are added to the scrollback.
        """
        scrolled = self._feed(text)
        if scrolled and keep:
            self._keep(scrolled)
        return len(scrolled)

    def _feed(self, text: str) -> list[Line]:
        pens = _PEN.findall(text) if "\x1b" in text else []
        split = (pens or self._styled) and not self.alternate
        self._styled = pens[-1] not in ("\x1b[m", "\x1b[0m") if pens else self._styled
        scrolled: list[Line] = []
        for scrolls, other in _PIECES.findall(text) if split else [("", text)]:
            changed, lines = self._vt.feed_str(scrolls or other)
            self._changed.update(changed)
            scrolled += lines
            if lines and scrolls:
                self._clean_new_row(wrapped=scrolls[-1] != "\n")
        return scrolled

    def _clean_new_row(self, *, wrapped: bool) -> None:
        """Resets the style of the blank cells in a row that has just scrolled in at the bottom.

        The emulation library (avt) gives them the current text style, so an underline would extend to the right edge.
        As in tmux, they keep only the background colour after a line feed, and no style after a line wrap.
        """
        cursor, columns = self._vt.cursor, self.size[0]
        line = self._vt[cursor.row]
        if cursor.col < columns and not line[columns - 1].pen.is_default():
            pen = _PEN.findall(row_of(line))[-1]
            erase = "m\x1b[K" if wrapped else "".join(_BACKGROUND.findall(pen)) + "m\x1b[2K"
            self._vt.feed_str(f"\x1b[0{erase}{pen}")

    def combine(self, mark: str) -> None:
        """Attaches a combining mark, such as an accent, to the character before the cursor.

        Zero-width characters that are not visible marks are dropped.
        """
        cursor = self._vt.cursor
        if not cursor.col or printable(mark) != mark:
            return
        line, x = self._vt[cursor.row], min(cursor.col, self.size[0]) - 1
        if x and not line[x].width:
            x -= 1
        base = line[x].char
        cluster = unicodedata.normalize("NFC", base.translate(self._clusters) + mark)
        if len(cluster) > 1 + MAX_MARKS or sum(map(cell_width, cluster)) != cell_width(base):
            return
        if len(cluster) > 1:
            if cluster not in self._placeholders:
                if len(self._clusters) >= _MAX_CLUSTERS:
                    return
                code = _PLACEHOLDERS[cell_width(base)] + len(self._clusters)
                self._clusters[code], self._placeholders[cluster] = cluster, chr(code)
            cluster = self._placeholders[cluster]
        self.write(f"\x1b[{x + 1}G{cluster}")

    def scrolls_plainly(self) -> bool:
        """Returns whether the fast path ``write_lines`` can be used.

        That needs the cursor on the last row of the primary screen, and the default text style, margins and modes.
        """
        if self.alternate or self._vt.cursor.row != self.size[1] - 1:
            return False
        return _ORDINARY.search(self._vt.dump()[-48:]) is not None

    def write_lines(self, text: str) -> None:
        """Writes many lines of printable text quickly. Each line must reset any style that it sets.

        Lines that would immediately scroll off the screen go straight into the scrollback, without being emulated.
        """
        columns, rows = self.size
        first, _, rest = text.partition("\r\n")
        middle, *last = rest.rsplit("\r\n", rows)
        if len(last) < rows:
            self.write(text)
            return
        self.write(first + "\r" + "\n" * rows)
        if middle.isascii() and "\x1b" not in middle:
            passing = middle.split("\r\n")
            if max(map(len, passing)) > columns:
                passing = [
                    line[start : start + columns] + WRAPS * (start + columns < len(line))
                    for line in passing
                    for start in range(0, len(line) or 1, columns)
                ]
            self.scrollback.extend(passing)
        else:
            make = partial(_rows_of_lines, middle, columns)
            self.scrollback.extend_lazily(count_rows(middle, columns), sys.getsizeof(middle), make)
        # The blank rows that now fill the screen are not part of the output.
        self._keep(self._feed("\r\n".join(last))[rows - 1 :])
        self._changed.update(range(rows))

    def resize(self, columns: int, rows: int) -> None:
        was_full, self.size = self.position()[1] == self.size[1] - 1, (columns, rows)
        self._changed.update(self._rows, range(rows))
        self._keep(self._vt.resize(columns, rows)[1])
        if self.alternate:
            # avt resizes the primary screen only on return to it, and until then dumps it at the old size.
            alternate = self._vt.dump().partition(_ALTERNATE)[2]
            self.write("\x1b[?1049l")
            self.write("\x1b[?1049h" + _BLANK + alternate)
        elif was_full and _ORDINARY.search(self._vt.dump()[-48:]):
            self._bring_back()

    def _bring_back(self) -> None:
        """Fills a screen that has just become taller with the newest rows from the scrollback."""
        x, y = self.position()
        free = takewhile(lambda line: not line.text.strip(), reversed(self._vt.view()[y + 1 :]))
        painted: list[str] = []
        for row in reversed(self.scrollback.read(self.scrollback.stop - len(list(free)), self.scrollback.stop)):
            texts, wraps = cells(row)[0], row.endswith(WRAPS)
            has_marks = any(len(text) > 1 for text in texts)
            if has_marks or len(texts) > self.size[0] or (wraps and (not painted or len(texts) < self.size[0])):
                break  # this row cannot be redrawn exactly
            painted.append(row.removesuffix(WRAPS) + ("\x1b[m \r" if wraps else "\x1b[m\r\n"))
        if painted:
            self.scrollback.drop_newest(len(painted))
            self.write(f"\x1b[{len(painted)}T\x1b[H{''.join(reversed(painted))}\x1b[{y + len(painted) + 1};{x + 1}H")

    def dump(self) -> str:
        """Returns escape sequences that reproduce this screen on a real terminal.

        The result is the emulation library's own dump, made portable. It has no unprintable characters, and uses only
        widely supported sequences.
        """
        dump = _REPEAT.sub(lambda match: match[1] * (int(match[2]) + 1), self._vt.dump()).replace("\x9b", "\x1b[")
        parts = _DUMPED.split(dump)
        out, default_pen = [_BLANK], True
        for text, code in zip(parts[::2], [*parts[1::2], ""], strict=True):
            if code == "\r\n" and default_pen:  # trim the row, except for one cell that wraps from the row above
                text = text.rstrip(" ").ljust(len(text) - self.size[0] + 1)
            if code.endswith("m"):
                code, default_pen = code.replace(":", ";"), code in ("\x1b[m", "\x1b[0m")
            elif code == "\x1b[?1047h":  # programs leave with 1049, which restores only a cursor that it has saved
                code = "\x1b8\x1b[?1049h" + _DEFAULTS + "\x1b[2J"
            elif code == "\x1b[?1047l":
                code = "\x1b[?1049l" + _DEFAULTS
            out += printable(text.translate(self._clusters)), code
        return "".join(out)
