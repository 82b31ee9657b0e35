"""Turns terminal input into Textual events.

Input normally goes through Textual's parser. While a shell has the focus, it is passed on unparsed ("raw mode"),
because the parser loses information that a shell needs: it reports alt+b as ctrl+left, and garbles unknown sequences.
"""

from __future__ import annotations

import contextlib
import logging
import threading
from collections.abc import Callable, Iterable, Iterator

from textual._xterm_parser import XTermParser
from textual.events import Key, Paste
from textual.keys import Keys
from textual.message import Message

from tui.terminal.background import BackgroundReplies
from tui.terminal.emulation.keys import encode_key
from tui.terminal.emulation.modes import Modes
from tui.terminal.escapes import Escape, Escapes
from tui.terminal.key_sequences import simplified
from tui.terminal.raw_input import KEY_DELAY, InputKind, RawInput

_log = logging.getLogger(__name__)


class RawKeys(Key):
    """An event with one or more keys exactly as the terminal sent them. ``on_key`` handlers receive it."""

    def __init__(self, text: str) -> None:
        super().__init__("raw", None)
        self.text = text
        """The unparsed terminal input. Bytes that are not UTF-8 are represented as surrogate escapes."""


RawKeys.handler_name = Key.handler_name  # Textual derives it from the class name


class BackgroundReported(Message):
    """The terminal has said whether its background is dark."""

    def __init__(self, dark: bool) -> None:
        super().__init__()
        self.dark = dark


class _KeyParser(XTermParser):
    """Textual's parser, for which each key is first reduced to one sequence."""

    def _sequence_to_key_events(self, sequence: str, alt: bool = False) -> Iterable[Key]:
        simple = simplified(sequence)
        if sequence and not simple:
            return [Key(Keys.Ignore, sequence)]
        # Without the kitty protocol, Textual would read alt+left as escape and left.
        if keys := self._parse_extended_key(simple):
            return [key.copy() for key in keys]
        return super()._sequence_to_key_events(simple, alt)


class KeyCapture:
    """Thread-safe flag for "raw mode", in which keyboard input goes to a shell pane without being parsed.

    The app turns raw mode on and off. As in tmux, the user leaves the shell by pressing a prefix key. The input thread
    turns raw mode off as soon as it reads that key, so that the following keys are parsed.
    """

    def __init__(self) -> None:
        self.on = False
        self.prefix = ""
        self._unseen: Key | None = None
        """The latest press of the prefix key (which leaves the shell), as long as the app has not started to handle it.
        """
        self._lock = threading.Lock()

    def request(self, prefix: str | None) -> None:
        """Turns raw mode on or off. In raw mode, keyboard input goes to a shell pane without being parsed.

        ``prefix`` is the key that will end raw mode, like tmux's prefix key. Pass ``None`` to turn raw mode off now.
        Raw mode stays off while an earlier press of that key is still waiting in the app's event queue.
        """
        with self._lock:
            self.prefix = prefix or self.prefix
            self.on = prefix is not None and self._unseen is None

    def is_prefix(self, event: Key) -> bool:
        return bool(self.prefix) and encode_key(event.key, event.character, Modes()) == self.prefix.encode()

    def interrupt(self, event: Key) -> None:
        """Stops passing keyboard input to the shell pane, because the user pressed the prefix key (as in tmux).

        ``event`` is that key press. Call this before posting the event to the app.
        """
        with self._lock:
            self.on, self._unseen = False, event

    def seen(self, event: Key) -> None:
        """Records that the app has started to handle a key press.

        The prefix key (as in tmux) stops keyboard input from going to the shell pane. Input may go to the shell again
        only after the app has handled that key press. Handling any later key press has the same effect, in case the
        prefix key's event was dropped.
        """
        with self._lock:
            if self._unseen is not None and (event is self._unseen or event.time > self._unseen.time):
                self._unseen = None


class InputDecoder:
    """Converts terminal input to Textual events: parsed keys normally, or unparsed ``RawKeys`` while a shell has the
    focus.

    It never switches between the two in the middle of an escape sequence or a paste.
    """

    def __init__(self, capture: KeyCapture, post: Callable[[Message], None]) -> None:
        self._capture, self._post = capture, post
        self._parser, self._escapes, self._raw = _KeyParser(), Escapes(), RawInput()
        self._replies = BackgroundReplies()
        self._last_input = 0.0

    @property
    def deadline(self) -> float | None:
        """The time at which ``tick`` must be called to flush an incomplete escape sequence or paste.

        ``None`` if no input is waiting to be flushed.
        """
        if self._capture.on and self._replies.holds_key:
            return self._last_input + KEY_DELAY
        return self._raw.deadline

    def feed(self, text: str, now: float) -> None:
        self._last_input = now
        was_dark = self._replies.dark
        text = self._replies.feed(text)
        if self._replies.dark is not None and self._replies.dark != was_dark:
            self._post(BackgroundReported(self._replies.dark))
        self._decode(text, now)

    def _decode(self, text: str, now: float) -> None:
        raw = self._raw
        raw.add(text, now)
        while True:
            if not (self._capture.on or raw.pasting):
                self._parse(raw.take(), now)
                return
            if self._escapes.pasting or self._parser._awaiting.timeout is not None:
                # The parser is inside a sequence or paste, and must get its end. A paste's end marker ends in "~".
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
        """Delivers buffered terminal input that has waited long enough for more bytes.

        For example, a lone ``ESC`` byte becomes the Escape key. Returns whether any buffered input was parsed.
        """
        self._release_key()
        if self.deadline is not None and now >= self.deadline:
            self.flush()
        pieces = self._escapes.tick(now)
        with self._recovering():
            self._post_parsed(pieces)
        return bool(pieces)

    def flush(self) -> None:
        """Sends the app any incomplete escape sequence or paste that is still buffered, without parsing it.

        This buffer is used only while keyboard input goes to a shell pane.
        """
        self._release_key()
        for piece in self._raw.flush():
            self._post_raw(*piece)

    def _release_key(self) -> None:
        if key := self._replies.release_key():
            self._decode(key, self._last_input)

    def _post_raw(self, kind: InputKind, text: str) -> None:
        if kind is InputKind.PASTE:
            # The parser would drop NUL, and turn the text after an ESC into keys.
            self._post(Paste(_valid(text)))
        elif kind is InputKind.KEYS and text != self._capture.prefix:
            self._post(RawKeys(text))
        else:
            with self._recovering():
                for event in list(self._parser.feed(text)):
                    # In the kitty protocol, several keys mean the prefix, such as ctrl+5 for ^]. Normalise them.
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
        """Catches and logs an exception from Textual's input parser, and replaces the parser with a new one."""
        try:
            yield
        except Exception:
            _log.exception("cannot parse terminal input")
            self._parser, self._escapes = _KeyParser(), Escapes()


def _valid(text: str) -> str:
    """Replaces invalid UTF-8 bytes, which ``text`` holds as surrogate escapes, with U+FFFD."""
    return text.encode(errors="surrogateescape").decode(errors="replace")
