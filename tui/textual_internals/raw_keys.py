"""Turns terminal input into events, either with Textual's parser or, while a shell has the focus, unchanged.

The parser loses information that a shell needs: it reports alt+b as ctrl+left, and garbles unknown sequences.
"""

from __future__ import annotations

import contextlib
import logging
import threading
from collections.abc import Callable, Iterable, Iterator

from textual._xterm_parser import XTermParser
from textual.events import Key, Paste
from textual.message import Message

from tui.emulation.keys import encode_key
from tui.emulation.modes import Modes
from tui.terminal.escapes import Escape, Escapes
from tui.terminal.raw_input import InputKind, RawInput

_log = logging.getLogger(__name__)


class RawKeys(Key):
    """One or more keys exactly as the terminal sent them. ``on_key`` handlers receive it."""

    def __init__(self, text: str) -> None:
        super().__init__("raw", None)
        self.text = text
        """The input. Bytes that are not UTF-8 are surrogate escapes."""


RawKeys.handler_name = Key.handler_name  # Textual derives it from the class name


class KeyCapture:
    """Whether raw mode is on. The app switches it on and off, and the input thread switches it off at the prefix."""

    def __init__(self) -> None:
        self.on = False
        self.prefix = ""
        self._unseen: Key | None = None
        """The latest press of the prefix, until the app starts to handle it."""
        self._lock = threading.Lock()

    def request(self, prefix: str | None) -> None:
        """Switches raw mode on or off. It stays off while a press of the prefix is on its way to the app."""
        with self._lock:
            self.prefix = prefix or self.prefix
            self.on = prefix is not None and self._unseen is None

    def is_prefix(self, event: Key) -> bool:
        return bool(self.prefix) and encode_key(event.key, event.character, Modes()) == self.prefix.encode()

    def interrupt(self, event: Key) -> None:
        """Records a press of the prefix, before it is posted."""
        with self._lock:
            self.on, self._unseen = False, event

    def seen(self, event: Key) -> None:
        """Records that the app starts to handle a key. A later key counts too, in case the prefix was dropped."""
        with self._lock:
            if self._unseen is not None and (event is self._unseen or event.time > self._unseen.time):
                self._unseen = None


class InputDecoder:
    """Posts terminal input as events. Changes of mode take effect between sequences and pastes, never inside one."""

    def __init__(self, capture: KeyCapture, post: Callable[[Message], None]) -> None:
        self._capture, self._post = capture, post
        self._parser, self._escapes, self._raw = XTermParser(), Escapes(), RawInput()

    @property
    def deadline(self) -> float | None:
        """The time at which to call ``tick`` for input that raw mode holds back, if there is any."""
        return self._raw.deadline

    def feed(self, text: str, now: float) -> None:
        raw = self._raw
        raw.add(text, now)
        while True:
            if not (self._capture.on or raw.pasting):
                self._parse(raw.take(), now)
                return
            if self._escapes.pasting or self._parser._awaiting.timeout is not None:
                # The parser must finish what it has begun. A paste can end only at a tilde.
                text = raw.take()
                length = (text.find("~") + 1 or len(text)) if self._escapes.pasting else 1
                self._parse(text[:length], now)
                raw.add(text[length:], now)
                if len(text) <= length:
                    return
                continue
            if held := self._escapes.release():
                raw.add(held + raw.take(), now)
            if (piece := raw.next(self._capture.prefix)) is None:
                return
            self._post_raw(*piece)

    def tick(self, now: float) -> bool:
        """Handles a pause in the input. Returns whether that completed a key."""
        if self.deadline is not None and now >= self.deadline:
            self.flush()
        pieces = self._escapes.tick(now)
        with self._recovering():
            self._post_parsed(pieces)
        return bool(pieces)

    def flush(self) -> None:
        """Posts the input that raw mode holds back."""
        for piece in self._raw.flush():
            self._post_raw(*piece)

    def _post_raw(self, kind: InputKind, text: str) -> None:
        if kind is InputKind.PASTE:
            # The parser would drop NUL, and turn the text after an ESC into keys.
            self._post(Paste(_valid(text)))
        elif kind is InputKind.KEYS and text != self._capture.prefix:
            self._post(RawKeys(text))
        else:
            with self._recovering():
                for event in list(self._parser.feed(text)):
                    # Several kitty keys send the prefix, such as ctrl+5 for ^]. The app knows it by one name.
                    is_prefix = isinstance(event, Key) and self._capture.is_prefix(event)
                    self._post_events(self._parser.feed(self._capture.prefix) if is_prefix else [event])

    def _parse(self, text: str, now: float) -> None:
        if text:
            with self._recovering():
                self._post_parsed(self._escapes.feed(_valid(text), now))

    def _post_parsed(self, pieces: Iterable[str | Escape]) -> None:
        for piece in pieces:
            self._post_events([Key("escape", "\x1b")] if isinstance(piece, Escape) else self._parser.feed(piece))
        self._post_events(self._parser.tick())

    def _post_events(self, events: Iterable[Message]) -> None:
        for event in events:
            if isinstance(event, Key) and self._capture.is_prefix(event):
                self._capture.interrupt(event)
            self._post(event)

    @contextlib.contextmanager
    def _recovering(self) -> Iterator[None]:
        """Continues with a fresh parser if this one fails on a sequence."""
        try:
            yield
        except Exception:
            _log.exception("cannot parse terminal input")
            self._parser, self._escapes = XTermParser(), Escapes()


def _valid(text: str) -> str:
    """Replaces the bytes that are not UTF-8."""
    return text.encode(errors="surrogateescape").decode(errors="replace")
