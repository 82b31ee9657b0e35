"""The log viewer widget. It lays out only the visible rows, so it stays fast however quickly lines arrive."""

from __future__ import annotations

from bisect import bisect_left

from textual.message import Message
from textual.strip import Strip

from tui.text.span import Line
from tui.views.logs.buffer import LogBuffer
from tui.views.logs.render import LogDisplayOptions, rows
from tui.widgets.paint import painter_of
from tui.widgets.scrolling import Scrolled, lines_for_step


class LogView(Scrolled, can_focus=True):
    """Shows a :class:`LogBuffer`, following its end until the user scrolls up. Call :meth:`update` after changes."""

    DEFAULT_CSS = "LogView { width: 1fr; height: 1fr; }"

    class Followed(Message):
        """Posted when the view starts or stops following the end of the log."""

    def __init__(self, *, id: str | None = None) -> None:
        super().__init__(id=id)
        self.buffer = LogBuffer()
        self.look = LogDisplayOptions()
        self.follow = True
        self.typing = False
        """Whether the search text is still being typed."""
        self._hit: int | None = None
        """Index in the whole log of the line with the current search match, which the ``n`` and ``N`` keys move."""
        self._top = 0
        """Index in the whole log of the first visible entry."""
        self._sub = 0
        """If the top log line is wrapped over several rows, how many of those rows are scrolled out of view."""
        self._rows: list[Line] = []

    def show(self, buffer: LogBuffer) -> None:
        """Switches to another log and scrolls to its end."""
        self.buffer, self.follow, self._hit = buffer, True, None

    # Rows

    def _entry_rows(self, position: int) -> list[Line]:
        entry, columns = self.buffer[position], max(self.size.width - 3, 10)
        pattern = self.buffer.search.pattern if self.buffer.is_hit(entry) else None
        return rows(entry, self.look, columns, pattern, current=self.buffer.index(position) == self._hit)

    def _last(self, height: int) -> list[Line]:
        """Scrolls to the end of the log and returns its last ``height`` rows."""
        out: list[list[Line]] = []
        filled = 0
        position = len(self.buffer)
        while position and filled < height:
            position -= 1
            out.append(self._entry_rows(position))
            filled += len(out[-1])
        flat = [row for part in reversed(out) for row in part]
        if flat:
            self._top, self._sub = self.buffer.index(position), max(len(flat) - height, 0)
        return flat[-height:] if height else []

    def _from_top(self, height: int) -> list[Line]:
        if not len(self.buffer):
            return []
        position = self.buffer.position(self._top)
        if self.buffer.index(position) != self._top:
            self._top, self._sub = self.buffer.index(position), 0  # the top line was dropped from the buffer
        out: list[Line] = []
        skip = self._sub
        while position < len(self.buffer) and len(out) < height:
            out += self._entry_rows(position)[skip:]
            skip = 0
            position += 1
        return out[:height] if len(out) >= height else self._last(height)

    def update(self) -> None:
        """Recomputes the visible rows of the log, and redraws the rows that have changed."""
        self._top, hit = self.buffer.sort_by_time(self._top, -1 if self._hit is None else self._hit)
        self._hit = None if hit < 0 else hit
        height = self.size.height
        old, self._rows = self._rows, self._last(height) if self.follow else self._from_top(height)
        self.refresh_rows(old, self._rows)

    def render_line(self, y: int) -> Strip:
        line: Line = (("  ", ""), *self._rows[y]) if y < len(self._rows) else ()
        return painter_of(self).strip(line, self.size.width)

    def on_resize(self) -> None:
        self.update()
        self.refresh()

    # Scrolling

    def _set_follow(self, follow: bool) -> None:
        if follow != self.follow:
            self.follow = follow
            self.post_message(self.Followed())

    def _wheel(self, by: int) -> None:
        """Scrolls by ``by`` rows. Scrolling up stops following the log; reaching the end resumes it."""
        if not len(self.buffer):
            return
        position, sub = self.buffer.position(self._top), self._sub + by
        while sub < 0 and position:
            position -= 1
            sub += len(self._entry_rows(position))
        count = len(self._entry_rows(position))
        while sub >= count and position + 1 < len(self.buffer):
            sub -= count
            position += 1
            count = len(self._entry_rows(position))
        self._top, self._sub = self.buffer.index(position), max(sub, 0)
        self._set_follow(by > 0 and self._is_at_end(position))
        self.update()

    def _is_at_end(self, position: int) -> bool:
        row_count = -self._sub
        for later in range(position, len(self.buffer)):
            row_count += len(self._entry_rows(later))
            if row_count > self.size.height:
                return False
        return True

    def move(self, step: str) -> None:
        """Scrolls by one step, ignoring unknown steps.

        ``step`` is ``up``, ``down``, ``page-up``, ``page-down``, ``home`` or ``end``.
        """
        by = lines_for_step(step, self.size.height)
        if by is not None:
            self._wheel(by)
        elif step in ("home", "end"):
            self._top, self._sub = self.buffer.first, 0
            self._set_follow(step == "end")
            self.update()

    def toggle_follow(self) -> None:
        """Toggles follow mode. Turning it on jumps to the end of the log."""
        self._set_follow(not self.follow)
        self.update()

    # Searching

    @property
    def matches(self) -> int:
        """The number of log lines that match the current search."""
        return len(self.buffer.hits)

    @property
    def current(self) -> int:
        """The 1-based number of the current search match, or 0 if there is none."""
        hits = self.buffer.hits
        at = bisect_left(hits, self._hit) if self._hit is not None else len(hits)
        return at + 1 if at < len(hits) and hits[at] == self._hit else 0

    def search(self, text: str) -> None:
        """Highlights all matches of a regular expression without scrolling."""
        now = self.buffer.search
        if text != now.text or (now.typing and not self.typing):
            self.buffer.set_search(text, typing=self.typing)
            self._hit = None
            if not text and self.buffer.only_hits:
                self.buffer.show(only_hits=False)
            self.update()

    def step(self, by: int) -> int:
        """Moves to the next (``by=1``) or previous (``by=-1``) search match, wrapping around.

        Returns the match's 1-based number, or 0 if there are no matches.
        """
        hits = self.buffer.hits
        if not hits:
            return 0
        if self.current:
            number = (self.current - 1 + by) % len(hits)
        else:
            # Start with the first match from the top of the view, or the newest when following.
            number = len(hits) - 1 if by < 0 or self.follow else bisect_left(hits, self._top) % len(hits)
        self._hit = hits[number]
        self._set_follow(False)
        above, room = self.buffer.position(self._hit), self.size.height // 2
        while above and room > 0:
            above -= 1
            room -= len(self._entry_rows(above))
        self._top, self._sub = self.buffer.index(above), 0
        self.update()
        return number + 1
