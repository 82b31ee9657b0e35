"""Emulates a terminal for one program: interprets its output, tracks the modes that it sets, and replies to its
queries.
"""

from __future__ import annotations

import re

from tui.terminal.emulation.modes import Modes, MouseTracking
from tui.terminal.emulation.rows import cell_width, non_ascii
from tui.terminal.emulation.scanner import Kind, Scanner

#: The caller feeds at most this many bytes before it yields to the event loop.
FEED_SLICE = 2048
#: Columns and rows. avt panics when it rewraps a wide character to one column.
MIN_SIZE, MAX_SIZE = (8, 2), (1000, 500)
#: Maximum number of terminal queries that get a reply, per ``FEED_SLICE`` bytes of output.
_MAX_REPLIES = 32
#: Bytes of plain lines that are collected before they are written together.
_MAX_BACKLOG = 64 * 1024
#: Full reset (RIS) and the alignment pattern (DECALN). Both redraw the whole screen, so repeats of them are skipped.
_WHOLE_SCREEN: tuple[tuple[Kind, str], ...] = (("escape", "c"), ("escape", "#8"))
#: Lines of text with only SGR (style) sequences, where each line resets its style. The last line may be incomplete.
_PLAIN_LINES = re.compile(
    rb"(?:[ -~\x80-\xff]++|\r\n|\x1b\[0?0?m"
    rb"|\x1b\[(?:(?!58)[0-9]{0,3};){0,15}(?!58)[0-9]{0,3}m[ -~\x80-\xff]*+(?!\r\n))*(?:\r|\x1b\[?[0-9;]*)?"
)
_CSI = re.compile(r"([<-?]?)([0-9;:]*)([ -/]*[@-~])")
#: Underline styles and colours. The emulation library, avt, ignores the styles and misreads the colours.
_UNDERLINE = re.compile(r"(?<![^;])(?:([34]8;(?:5;\d*|2;\d*;\d*;\d*))|58(?:;5;\d*|;2;\d*;\d*;\d*|:[\d:]*);?|4:(\d))")
_COLOR_QUERY = re.compile(r"\](1[01]);\?(\x07|\x1b\\)")

_APPLICATION_CURSOR, _ORIGIN, _AUTOWRAP, _CURSOR, _KEYPAD, _SGR_MOUSE, _PASTE = 1, 6, 7, 25, 66, 1006, 2004
_SCREENS = {47, 1047, 1049}
_TRACKING = {int(tracking) for tracking in MouseTracking if tracking}
_OF_AVT = {_APPLICATION_CURSOR, _ORIGIN, _AUTOWRAP, _CURSOR, 1048}
_KNOWN = _OF_AVT | _SCREENS | _TRACKING | {_KEYPAD, _SGR_MOUSE, _PASTE}
_INSERT, _NEWLINE = 4, 20


class EmulatorMissing(Exception):
    """Raised if pyavt, the terminal emulation library, is not installed. The message tells the user how to get it."""


def _clamped(columns: int, rows: int) -> tuple[int, int]:
    return min(max(columns, MIN_SIZE[0]), MAX_SIZE[0]), min(max(rows, MIN_SIZE[1]), MAX_SIZE[1])


class Emulator:
    """Emulates an xterm. No program output can make it raise an exception, hang, or use unbounded memory.

    Rows are numbered from the start of the session. ``first`` is the number of the oldest row in the scrollback, and
    ``top`` is the number of the first row on the screen.
    """

    def __init__(self, columns: int, rows: int) -> None:
        try:
            from tui.terminal.emulation.screen import Screen
        except ImportError as error:
            raise EmulatorMissing(
                "Shells in the dock need the Python package pyavt, which is not available here. "
                "Install dnet-tui with Python 3.14, or use the tarball or the .deb."
            ) from error
        self.colors = (229, 229, 229), (0, 0, 0)
        """The default foreground and background colours as RGB, which are reported to a program that queries them."""
        self.fed = 0
        """Number of bytes passed to ``feed`` so far."""
        self._screen = Screen(*_clamped(columns, rows))
        self._scanner = Scanner()
        self._private = {_AUTOWRAP, _CURSOR}
        self._ansi: set[int] = set()
        self._margin = 0
        self._bell = False
        self._backlog = bytearray()
        self._replies: list[str] = []
        self._scrolled = 0

    @property
    def size(self) -> tuple[int, int]:
        return self._screen.size

    @property
    def modes(self) -> Modes:
        private = self._private
        return Modes(
            alternate_screen=self._screen.alternate,
            application_cursor=_APPLICATION_CURSOR in private,
            bracketed_paste=_PASTE in private,
            mouse=MouseTracking(max(private & _TRACKING, default=0)),
            sgr_mouse=_SGR_MOUSE in private,
        )

    @property
    def cursor(self) -> tuple[int, int, bool]:
        """The cursor's column and row on the screen, and whether it is visible."""
        self._settle()
        return self._screen.cursor

    @property
    def first(self) -> int:
        self._settle()
        return self._screen.scrollback.first

    @property
    def top(self) -> int:
        self._settle()
        return self._screen.scrollback.stop

    def rows(self, start: int, stop: int) -> list[str]:
        """Returns the rows numbered ``start`` to ``stop - 1`` from the scrollback and the screen, skipping any that do
        not exist.

        Each row is a string with ANSI style codes, as described in :mod:`tui.terminal.emulation.rows`.
        """
        top = self.top
        on_screen = range(max(start - top, 0), min(stop - top, self.size[1]))
        return self._screen.scrollback.read(start, stop) + [self._screen.row(y) for y in on_screen]

    def take_bell(self) -> bool:
        """Returns whether the program has rung the terminal bell since the last call."""
        bell, self._bell = self._bell, False
        return bell

    def resize(self, columns: int, rows: int) -> None:
        """Changes the size, within ``MIN_SIZE`` and ``MAX_SIZE``. Rewraps the screen, but not the scrollback."""
        self._settle()
        size = _clamped(columns, rows)
        if size != self.size:
            if size[1] != self.size[1]:
                self._margin = 0
            with self._screen.guarded():
                self._screen.resize(*size)

    def restore(self) -> str:
        """Returns the escape sequences that reproduce this emulator's state on a real terminal of the same size.

        The state covers the screen content, cursor, text style, scroll margins and modes.
        """
        self._settle()
        dump = ""
        for _ in range(2):  # if avt, a Rust library, panics the first time, dump the rebuilt screen
            with self._screen.guarded():
                dump = dump or self._screen.dump()
        modes = self._private & (_TRACKING | {_APPLICATION_CURSOR, _SGR_MOUSE, _PASTE})
        return dump + "".join(f"\x1b[?{mode}h" for mode in sorted(modes)) + "\x1b=" * (_KEYPAD in self._private)

    def feed(self, data: bytes) -> bytes:
        """Interprets a program's output. Returns the replies to any terminal queries in it, such as for the cursor
        position.

        A reply never repeats text from the output, so the output cannot inject input into the program.
        """
        self.fed += len(data)
        replies: list[str] = []
        for start in range(0, len(data), FEED_SLICE):
            piece = data[start : start + FEED_SLICE]
            if not self._defer(piece):
                self._settle()
                self._replies, self._scrolled = [], 0
                self._interpret(piece)
                replies += self._replies[:_MAX_REPLIES]
        return "".join(replies).encode()

    # Floods of plain lines

    def _defer(self, data: bytes) -> bool:
        """Buffers ``data`` instead of interpreting it, if it is part of a large burst of plain text lines.

        Such lines are faster to write in bulk. Returns whether ``data`` was buffered.
        """
        backlog = self._backlog
        if not backlog and (len(data) < FEED_SLICE // 4 or not self._scanner.idle):
            return False
        # A chunk may start in the middle of a line break, escape sequence or character, so check from the line's start.
        lines = bytes(backlog[backlog.rfind(b"\n") + 1 :]) + data if backlog else data.removeprefix(b"\n")
        plain = _PLAIN_LINES.match(lines) if b"\n" in data else None  # ``fullmatch`` would backtrack on failure
        if plain is None or plain.end() < len(lines):
            return False
        if not all(char.isprintable() and cell_width(char) for char in non_ascii(lines)):
            return False
        if not backlog:
            possible = False
            with self._screen.guarded():
                possible = self._screen.scrolls_plainly()
            if not possible:
                return False
        backlog += data
        if len(backlog) >= _MAX_BACKLOG:
            self._write_whole_lines()
        return True

    def _write_whole_lines(self) -> None:
        lines, newline, self._backlog = self._backlog.rpartition(b"\n")
        with self._screen.guarded():
            self._screen.write_lines((lines + newline).decode(errors="replace"))

    def _settle(self) -> None:
        if self._backlog:
            self._write_whole_lines()
            rest, self._backlog = bytes(self._backlog), bytearray()
            self._interpret(rest)

    # Sequences

    def _interpret(self, data: bytes) -> None:
        sequences = list(self._scanner.scan(data))
        for costly in _WHOLE_SCREEN:
            if sequences.count(costly) > 8:  # the last one overwrites what the others did
                last = len(sequences) - 1 - sequences[::-1].index(costly)
                sequences = [token for token in sequences[:last] if token != costly] + sequences[last:]
        tokens = iter(sequences)
        panics = -1
        # If avt panics, continue with the next token. After three panics, the rest of ``data`` is dropped.
        for _ in range(3):
            if panics == self._screen.panics:
                break
            panics = self._screen.panics
            with self._screen.guarded():
                for kind, body in tokens:
                    if kind == "text":
                        self._text(body)
                    elif kind == "csi":
                        self._csi(body)
                    elif kind == "escape":
                        self._escape(body)
                    elif kind == "bell":
                        self._bell = True
                    elif query := _COLOR_QUERY.fullmatch(body):
                        color = "/".join(f"{part * 257:04x}" for part in self.colors[query[1] == "11"])
                        self._replies.append(f"\x1b]{query[1]};rgb:{color}{query[2]}")

    def _text(self, text: str) -> None:
        screen, start = self._screen, 0
        marks = () if text.isascii() else {char for char in set(text) if char >= "\u0300" and not cell_width(char)}
        if marks:
            for index, char in enumerate(text):
                if char in marks:
                    screen.write(text[start:index])
                    start = index + 1
                    if _INSERT not in self._ansi:
                        screen.combine(char)
        screen.write(text[start:])

    def _escape(self, body: str) -> None:
        if body == "=":
            self._private.add(_KEYPAD)
        elif body == ">":
            self._private.discard(_KEYPAD)
        elif body == "c":
            self._private, self._ansi, self._margin = {_AUTOWRAP, _CURSOR}, set(), 0
            self._screen.alternate = False
            self._screen.write("\x1bc\x1b[?1l\x1b[2J")
        elif body == "#8" or body[0] in "()78DEHM":
            self._screen.write("\x1b" + body)

    def _csi(self, body: str) -> None:
        parsed = _CSI.fullmatch(body)
        if parsed is None:
            return
        marker, parameters, final = parsed.groups()
        screen, (columns, rows) = self._screen, self.size
        numbers = [min(int(part.partition(":")[0] or 0), 9999) for part in parameters.split(";")[:16]]
        number = numbers[0]
        match marker + final:
            case "m":
                known = _UNDERLINE.sub(lambda m: m[1] or {None: "", "0": "24"}.get(m[2], "4"), parameters)
                if known or not parameters:
                    screen.write(f"\x1b[{known if parameters.endswith(';') else known.removesuffix(';')}m")
            case "?h" | "?l":
                for mode in dict.fromkeys(numbers):
                    self._set_mode(mode, final == "h")
            case "h" | "l":
                for mode in {_INSERT, _NEWLINE}.intersection(numbers):
                    (self._ansi.add if final == "h" else self._ansi.discard)(mode)
                    screen.write(f"\x1b[{mode}{final}")
            case "J" | "?J" if number == 3:
                screen.scrollback.clear()
            case "?J" | "?K":
                screen.write(f"\x1b[{number}{final}")
            case "b":
                screen.write(f"\x1b[{min(number, columns)}b")
            case "S":  # a few bytes can scroll a whole screen, so limit the rows saved to the scrollback
                self._scrolled += screen.write(f"\x1b[{number}S", keep=self._scrolled < FEED_SLICE // 4)
            case "M":  # avt treats lines deleted at the top as scrolled off
                screen.write(f"\x1b[{number}M", keep=False)
            case "r":
                first, last = number or 1, min([*numbers, 0][1] or rows, rows)
                if first < last:
                    self._margin = first - 1
                    screen.write(f"\x1b[{first};{last}r")
            case "!p":
                self._private -= {_APPLICATION_CURSOR, _ORIGIN, _KEYPAD}
                self._private |= {_AUTOWRAP, _CURSOR}
                self._ansi.discard(_INSERT)
                self._margin = 0
                screen.write("\x1b[!p\x1b[?1l\x1b[?7h")
            case name if len(name) == 1 and name in "@ABCDEFGHIJKLPTWXZ`adefgsu":
                screen.write(f"\x1b[{';'.join(map(str, numbers[:2]))}{final}")
            case name:
                if reply := self._reply(name, number):
                    self._replies.append("\x1b[" + reply)

    def _set_mode(self, mode: int, on: bool) -> None:
        if mode in _SCREENS:
            if on != self._screen.alternate:
                self._screen.alternate = on
                # Always save the cursor: ``Screen.resize`` briefly switches back to the primary screen.
                self._screen.write("\x1b[?1049h\x1b[2J" if on else f"\x1b[?{mode}l")
        elif mode in _KNOWN:
            self._private -= _TRACKING if mode in _TRACKING else {mode}
            if on:
                self._private.add(mode)
            if mode in _OF_AVT:
                self._screen.write(f"\x1b[?{mode}{'lh'[on]}")

    def _reply(self, query: str, number: int) -> str:
        """Returns the reply to a terminal query, such as "report cursor position", without the leading ``ESC [``.

        Returns an empty string if the CSI sequence is not a supported query.
        """
        match query, number:
            case "c", 0:
                return "?62;22c"  # a VT220 with colours
            case ">c", 0:
                return ">1;10;0c"
            case "n", 5:
                return "0n"
            case "n" | "?n", 6:
                x, y = self._screen.position()
                return f"{query[:-1]}{max(y - self._margin * (_ORIGIN in self._private), 0) + 1};{x + 1}R"
            case "t", 18:
                return f"8;{self.size[1]};{self.size[0]}t"
            case "?$p", _:
                on = self._screen.alternate if number in _SCREENS else number in self._private
                return f"?{number};{2 - on if number in _KNOWN else 0}$y"
            case "$p", _:
                return f"{number};{2 - (number in self._ansi) if number in (_INSERT, _NEWLINE) else 0}$y"
        return ""
