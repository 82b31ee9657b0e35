"""A small imitation of the nano editor, so that the demo's shell has a full-screen program."""

from __future__ import annotations

import asyncio
import contextlib
from dataclasses import dataclass

from backends.demo.shell.commands import Result, ShellState, options
from backends.demo.shell.terminal import Console

#: Seconds between checks of the window size.
_RESIZE_INTERVAL = 0.2
_MOVES = {"\x1b[A": (-1, 0), "\x1b[B": (1, 0), "\x1b[C": (0, 1), "\x1b[D": (0, -1)}
_HOME, _END = ("\x01", "\x1b[H", "\x1b[1~"), ("\x05", "\x1b[F", "\x1b[4~")
_KEYS = "^O Write Out   ^X Exit   (simulated: only these, arrows and typing)"


@dataclass
class _EditBuffer:
    """The text being edited, and the cursor position as a character offset into that text."""

    text: str
    offset: int = 0

    @property
    def position(self) -> tuple[int, int]:
        before = self.text[: self.offset]
        return before.count("\n"), self.offset - before.rfind("\n") - 1

    def press(self, key: str) -> None:
        row, column = self.position
        if key in _MOVES:
            self._move(row + _MOVES[key][0], column + _MOVES[key][1])
        elif key in _HOME + _END:
            self._move(row, 0 if key in _HOME else len(self.text))
        elif key in ("\x7f", "\x08") and self.offset:
            self.text, self.offset = self.text[: self.offset - 1] + self.text[self.offset :], self.offset - 1
        elif key == "\x1b[3~":
            self.text = self.text[: self.offset] + self.text[self.offset + 1 :]
        elif key.isprintable() or key in ("\r", "\n", "\t"):
            self.text = self.text[: self.offset] + key.replace("\r", "\n") + self.text[self.offset :]
            self.offset += 1

    def _move(self, row: int, column: int) -> None:
        lines = self.text.split("\n")
        row = max(0, min(row, len(lines) - 1))
        self.offset = sum(len(line) + 1 for line in lines[:row]) + max(0, min(column, len(lines[row])))

    def render(self, title: str, status: str, size: tuple[int, int]) -> str:
        """Returns the text and escape sequences that redraw the editor's screen, scrolled so the cursor is visible."""
        (row, column), width, height = self.position, max(1, size[0] - 1), max(1, size[1] - 2)
        top, left = max(0, row + 1 - height), max(0, column - width)
        lines = [*self.text.split("\n")[top:], *[""] * height][:height]
        body = "".join(f"\x1b[K{_visible(line[left : left + width])}\n" for line in lines)
        header, footer = (f"\x1b[K\x1b[7m{_visible(text):{width}.{width}}\x1b[m" for text in (title, status))
        return f"\x1b[H{header}\n{body}{footer}\x1b[{row - top + 2};{column - left + 1}H"


def _visible(text: str) -> str:
    return "".join(char if char.isprintable() else " " for char in text)


async def _next_key(shell: ShellState, console: Console) -> str | None:
    """Waits for a key press and returns the key. Returns ``None`` if the terminal is resized first."""
    size = shell.size()
    while shell.size() == size:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(_RESIZE_INTERVAL):
                return await console.key()
    return None


async def nano(shell: ShellState, console: Console, args: list[str], stdin: str) -> Result:
    name = next(iter(options(args)[1]), "untitled.txt")
    path = shell.path(name)
    if not shell.tty or shell.files.is_directory(path):
        return 1, f"nano: {name} is a directory\n" if shell.tty else "Standard input is not a terminal\n"
    saved = shell.files.read(path) or ""
    buffer, status = _EditBuffer(saved), _KEYS
    writing, leaving = f"File Name to Write: {name}", "Save modified buffer?  Y Yes  N No  ^C Cancel"
    console.show("\x1b[?1049h")
    while True:
        if not console.has_keys:
            console.show(buffer.render(f"  nano  {name}{' *' * (buffer.text != saved)}", status, shell.size()))
        if (key := await _next_key(shell, console)) is None:
            continue
        if (status, key.lower()) in ((writing, "\r"), (leaving, "y")):
            saved = buffer.text
            shell.files.write(path, saved)
        if not key or (status == leaving and key.lower() in ("y", "n")) or (key == "\x18" and buffer.text == saved):
            console.show("\x1b[?1049l")
            return 0, ""
        if status != _KEYS:
            status = _KEYS if key in ("\r", "\x03") else status
        else:
            status = {"\x0f": writing, "\x18": leaving}.get(key, _KEYS)
            buffer.press(key)
