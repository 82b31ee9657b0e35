"""Parses Docker log streams into lines.

Timestamps and ``--details`` attributes are separated from the text. Docker sends a long line in several messages, which
are joined again here. Lines longer than ``LINE_LIMIT`` bytes are truncated.
"""

from __future__ import annotations

import re
from calendar import timegm
from codecs import getincrementaldecoder
from collections.abc import Iterator, Sequence
from urllib.parse import unquote_plus

from backends.engine.chunks import FRAME_LIMIT, STDOUT, Frames, is_multiplexed
from backends.engine.responses import format_message
from backends.model.api import ENGINE, LogLine

#: RFC 3339 timestamp that precedes each line: in UTC or, with some log drivers, in the host's time zone.
_STAMP = re.compile(rb"(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(?:\.(\d{1,9}))?(Z|[+-]\d\d:\d\d) ")
_STAMP_SIZE = len("2026-11-24T10:00:00.500000000+02:00 ")
#: Prefix of the engine's own messages within a log, which have no time stamp (moby's logstream.Write).
_ENGINE_ERROR_PREFIX = b"Error grabbing logs: "
_TASK = "com.docker.swarm.task.id"
_NODE = "com.docker.swarm.node.id"
_SWARM = "com.docker.swarm."
#: Minimum size of the parts into which the engine cuts output without a newline. A shorter part without a newline is
#: the last output of a program (moby daemon/logger/copier.go).
_PART = 16 * 1024
#: Maximum bytes per line. The rest of a longer line is replaced by ``CUT``.
LINE_LIMIT = 64 * 1024
CUT = f" [line cut at {LINE_LIMIT // 1024} KiB]"


class LogParser:
    """Parses the byte stream of a container, task or service log into ``LogLine`` values.

    Set ``details`` for service and task logs, whose lines start with ``key=value`` attributes.
    """

    def __init__(self, source: str = "", *, details: bool = False, keep_details: bool = False) -> None:
        self._source = source
        self._details, self._keep_details = details, keep_details
        self._frames: Frames | None = None
        self._started = False
        self._raw: list[bytes] = []
        self._raw_size = 0
        self._continued: _PartialLine | None = None
        """The unfinished log line to which the next bytes belong, after an oversized message had to be parsed before
        its end arrived.
        """
        self._open: dict[tuple[str, str], _PartialLine] = {}
        self._second, self._epoch = (b"", b""), 0
        self._attributes: tuple[bytes, tuple[str, str, str]] = (b"", ("", "", ""))

    def feed(self, data: bytes, ends: Sequence[int] = ()) -> list[LogLine]:
        """Parses the next bytes of a log stream, and returns the log lines that are now complete.

        ``ends`` lists the offsets in ``data`` where an HTTP chunk ends. They help to separate the messages of a
        container with a TTY, whose log has no frame headers.
        """
        if not self._started:
            if not data:
                return []
            self._started = True
            if is_multiplexed(data):
                self._frames = Frames(b" [message cut]\n")
        lines: list[LogLine] = []
        if self._frames is None:
            self._parse_tty(data, ends, lines)
        else:
            for stream, payload in self._frames.feed(data):
                whole = payload.endswith(b"\n")
                self._parse_message(stream, payload[:-1] if whole else payload, whole, lines)
        return lines

    def finish(self) -> list[LogLine]:
        """Returns the lines that are still buffered when the log ends, such as a last line without a newline."""
        lines: list[LogLine] = []
        self._flush(True, lines)
        lines += [line for unfinished in self._open.values() for line in unfinished.add(b"", True)]
        self._open.clear()
        return lines

    def _parse_tty(self, data: bytes, ends: Sequence[int], lines: list[LogLine]) -> None:
        """Parses the log of a container with a TTY. Such a log has no frame headers between messages.

        Instead, messages are separated by newlines or by HTTP chunk boundaries. ``ends`` holds the offsets of the chunk
        boundaries in ``data``.
        """
        start = 0
        for end in ends:
            if data.endswith(b"\n", 0, end) or not _may_start_message(data[end : end + _STAMP_SIZE]):
                continue  # a proxy may have re-chunked the stream
            self._split_lines(data[start:end], lines)
            self._flush(False, lines)
            start = end
        self._split_lines(data[start:], lines)

    def _split_lines(self, data: bytes, lines: list[LogLine]) -> None:
        head, newline, rest = data.rpartition(b"\n")
        if newline:
            for message in b"".join((*self._raw, head)).split(b"\n"):
                self._parse_message(STDOUT, message, True, lines)
            self._raw, self._raw_size = [], 0
        if rest:
            self._raw.append(rest)
            self._raw_size += len(rest)
        if self._raw_size > FRAME_LIMIT:
            self._continued = self._flush(False, lines)

    def _flush(self, whole: bool, lines: list[LogLine]) -> _PartialLine | None:
        """Parses a TTY container's buffered output, appending complete lines to ``lines``.

        Returns the unfinished line, if any. ``whole=True`` treats the end of the buffer as the end of a line.
        """
        if not self._raw:
            self._continued = None
            return None
        message = b"".join(self._raw)
        self._raw, self._raw_size = [], 0
        return self._parse_message(STDOUT, message, whole, lines)

    def _parse_message(self, stream: str, message: bytes, whole: bool, lines: list[LogLine]) -> _PartialLine | None:
        """Parses one log message from the engine and appends its complete lines to ``lines``.

        Docker splits a line of more than 16 KiB across several messages. If this message leaves a line unfinished, that
        line is returned.
        """
        pending, self._continued = self._continued, None
        if pending is not None:
            text = message
        else:
            time, nanos, rest = self._stamp(message)
            if time is None and message.startswith(_ENGINE_ERROR_PREFIX):
                lines.append(
                    LogLine(None, ENGINE, format_message(_decode(message[len(_ENGINE_ERROR_PREFIX) : LINE_LIMIT])))
                )
                return None
            source, node, text = self._origin(rest)
            whole = whole or len(text) < _PART
            pending = self._open.get((stream, source)) if self._open else None
            if pending is None:
                if whole and len(text) <= LINE_LIMIT and b"\n" not in text:
                    lines.append(LogLine(time, stream, _decode(text), source, node, nanos))
                    return None
                pending = self._open[stream, source] = _PartialLine(time, nanos, stream, source, node)
        lines += pending.add(text, whole)
        if whole:
            del self._open[stream, pending.source]
        return None if whole else pending

    def _stamp(self, message: bytes) -> tuple[float | None, int, bytes]:
        """Splits the leading timestamp off a log message.

        Returns (Unix time, its fractional part in nanoseconds, rest of the message). Without a valid timestamp, returns
        ``(None, 0, message)``.
        """
        match = _STAMP.match(message)
        if match is None:
            return None, 0, message
        second, fraction, zone = match.groups()
        if (second, zone) != self._second:
            try:
                self._epoch = _epoch(second, zone)
            except ValueError:
                return None, 0, message
            self._second = (second, zone)
        nanos = int(fraction.ljust(9, b"0")) if fraction else 0
        return self._epoch + nanos / 1e9, nanos, message[match.end() :]

    def _origin(self, message: bytes) -> tuple[str, str, bytes]:
        """Splits a log message into (task or container ID, node ID, text).

        The timestamp must already have been removed from ``message``.
        """
        if not self._details:
            return self._source, "", message
        attributes, space, text = message.partition(b" ")
        if not space or b"=" not in attributes:
            return self._source, "", message
        if attributes != self._attributes[0]:
            self._attributes = (attributes, _parse_details(attributes))
        task, node, extra = self._attributes[1]
        if extra and self._keep_details:
            text = extra.encode() + b" " + text
        return task or self._source, node, text


class _PartialLine:
    """A log line whose end has not arrived yet. Buffers at most ``LINE_LIMIT`` bytes."""

    __slots__ = ("_cut", "_text", "nanos", "node", "source", "stream", "time")

    def __init__(self, time: float | None, nanos: int, stream: str, source: str, node: str) -> None:
        self.time, self.nanos, self.stream, self.source, self.node = time, nanos, stream, source, node
        self._text = b""
        self._cut = False
        """True if the line was too long and has already been returned truncated. Its remaining bytes are dropped."""

    def add(self, data: bytes, whole: bool) -> list[LogLine]:
        """Appends ``data`` to this unfinished log line, and returns any lines that are now ready to show.

        Pass ``whole=True`` if ``data`` is the last piece of the line.
        """
        texts: list[str] = []
        parts = data.split(b"\n") if b"\n" in data else [data]  # much faster than splitting
        for number, part in enumerate(parts, 1):
            if not self._cut:
                self._text += part
                texts += self._overflow()
            if whole or number < len(parts):
                if not self._cut:
                    texts.append(_decode(self._text))
                self._text, self._cut = b"", False
        numbered = enumerate(texts, self.nanos)
        self.nanos += len(texts)
        return [LogLine(self.time, self.stream, text, self.source, self.node, nanos) for nanos, text in numbered]

    def _overflow(self) -> Iterator[str]:
        """Removes and yields text from the front of the buffer until at most ``LINE_LIMIT`` bytes remain.

        Splits at a carriage return if possible. Progress bars separate their updates with carriage returns, so each
        update stays in one piece.
        """
        while len(self._text) - self._text.endswith(b"\r") > LINE_LIMIT:
            end = self._text.rfind(b"\r", 1, LINE_LIMIT + 1)
            if end > 0:
                yield _decode(self._text[:end])
                self._text = self._text[end + 1 :]
            else:
                # A character split by the limit is dropped.
                yield getincrementaldecoder("utf-8")("replace").decode(self._text[:LINE_LIMIT]) + CUT
                self._text, self._cut = b"", True


def _epoch(second: bytes, zone: bytes) -> int:
    """Converts ``YYYY-MM-DDTHH:MM:SS`` and a UTC offset to seconds since the epoch. Raises ``ValueError``."""
    year, month, day = int(second[:4]), int(second[5:7]), int(second[8:10])
    seconds = timegm((year, month, day, int(second[11:13]), int(second[14:16]), int(second[17:])))
    if zone == b"Z":
        return seconds
    ahead = int(zone[1:3]) * 3600 + int(zone[4:]) * 60
    return seconds + ahead if zone[:1] == b"-" else seconds - ahead


def _may_start_message(data: bytes) -> bool:
    """Whether ``data`` starts with a log timestamp, or could do so once more bytes arrive."""
    return _STAMP.match(data) is not None or (len(data) < _STAMP_SIZE and (not data or data[:1].isdigit()))


def _decode(text: bytes) -> str:
    return text.removesuffix(b"\r").decode("utf-8", "replace")


def _parse_details(attributes: bytes) -> tuple[str, str, str]:
    """Returns (task ID, node ID, extra attributes) from the prefix that ``--details`` adds to a log line.

    ``attributes`` is URL-encoded ``key=value,…`` text. The extra attributes are the pairs whose key does not start with
    ``com.docker.swarm.``, decoded and joined with commas.
    """
    task = node = ""
    extra = []
    for pair in attributes.decode("utf-8", "replace").split(","):
        key, _, value = pair.partition("=")
        key = unquote_plus(key)
        if key == _TASK:
            task = unquote_plus(value)
        elif key == _NODE:
            node = unquote_plus(value)
        elif not key.startswith(_SWARM):
            extra.append(f"{key}={unquote_plus(value)}")
    return task, node, ",".join(extra)
