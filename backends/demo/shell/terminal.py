"""Terminal I/O for the simulated shell: writes output, and reads input key by key or with line editing."""

from __future__ import annotations

import re
from typing import Protocol

INTERRUPT = "\x03"
#: An escape sequence, or one UTF-8 character.
_KEY = re.compile(rb"\x1b[\[O][0-9;]*[@-~]|[\xc0-\xff][\x80-\xbf]*|.", re.DOTALL)


class Terminal(Protocol):
    """Input and output channel of the simulated shell."""

    def write(self, data: bytes) -> None:
        """Buffers the shell's output. It is sent when ``flush`` or ``read`` is next called."""

    async def flush(self) -> None:
        """Sends the queued output."""

    async def read(self) -> bytes:
        """Returns the next chunk of input, or ``b""`` at EOF."""


class Console:
    """Reads keys and lines from a terminal, and writes text to it.

    A shell shares its console with the programs that it starts, so that input typed ahead is not lost when a program
    starts or exits.
    """

    def __init__(self, terminal: Terminal, *, tty: bool) -> None:
        self._terminal, self._tty = terminal, tty
        self._pending, self._position = b"", 0

    def show(self, text: str) -> None:
        """Writes text, translating LF to CRLF on a terminal."""
        data = text.encode("utf-8", "surrogateescape")
        self._terminal.write(data.replace(b"\n", b"\r\n") if self._tty else data)

    @property
    def has_keys(self) -> bool:
        return self._position < len(self._pending)

    async def key(self) -> str:
        """Returns the next character or escape sequence, or ``""`` at EOF."""
        if not self.has_keys:
            self._pending, self._position = await self._terminal.read(), 0
        if (match := _KEY.match(self._pending, self._position)) is None:
            return ""
        self._position = match.end()
        return match[0].decode("utf-8", "surrogateescape")

    async def line(self, prompt: str, history: list[str]) -> str | None:
        """Returns the next line without its terminator, or ``None`` at EOF. Adds the line to ``history``.

        On a terminal, backspace, ^U, ^W, ^L, ^D and the up and down arrows work, and ^C returns ``INTERRUPT``.
        """
        self._echo(prompt)
        text, position = "", len(history)
        while (key := await self.key()) not in ("\r", "\n"):
            if not key or (self._tty and key == "\x04" and not text):
                return text or None
            if not self._tty or key == "\t" or (key >= " " and key != "\x7f"):
                text += key
                self._echo(key)
            elif key == INTERRUPT:
                self._echo("^C\n")
                return INTERRUPT
            elif key == "\x0c":
                self._echo(f"\x1b[H\x1b[2J{prompt}{text}")
            elif key in ("\x7f", "\x08"):
                text = self._replace(text, text[:-1])
            elif key == "\x15":
                text = self._replace(text, "")
            elif key == "\x17":
                text = self._replace(text, text[: text.rstrip(" ").rfind(" ") + 1])
            elif key in ("\x1b[A", "\x1b[B"):
                position = max(0, min(len(history), position + (-1 if key == "\x1b[A" else 1)))
                text = self._replace(text, [*history, ""][position])
        self._echo("\n")
        if text.strip():
            history.append(text)
        return text

    def _echo(self, text: str) -> None:
        if self._tty:
            self.show(text)

    def _replace(self, old: str, new: str) -> str:
        kept = len(new) if old.startswith(new) else 0
        self.show("\b \b" * (len(old) - kept) + new[kept:])
        return new
