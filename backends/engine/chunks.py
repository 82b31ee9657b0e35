"""Incremental parsers for Engine API responses: HTTP, chunked encoding, lines, and Docker's stdout/stderr frames.

These are state machines without I/O. They accept data split at any point, and stay fast with many small pieces, since
the engine flushes after every log line.
"""

from __future__ import annotations

from backends.util.errors import BadResponse

#: Largest plausible HTTP chunk: the largest possible stdout/stderr frame plus its header. Chunks are not buffered.
_MAX_CHUNK_SIZE = 2**32 + 8
#: Maximum buffered bytes per frame. Engines send at most 32 KiB; some log drivers send a whole line.
FRAME_LIMIT = 1024 * 1024
#: Maximum size in bytes of one event, stats sample or progress message.
_JSON_LINE_LIMIT = 16 * 1024 * 1024
_MAX_HEAD_BYTES = 64 * 1024
_HEADER = 8
STDOUT = "stdout"
STDERR = "stderr"


class Chunked:
    """Decoder of ``Transfer-Encoding: chunked`` (RFC 9112, 7.1)."""

    def __init__(self) -> None:
        self._rest = b""
        self.left = 0
        """Bytes remaining in the current chunk, including its trailing CRLF; 0 between chunks."""
        self.ended = False
        """True after the final chunk: the sender ended the stream cleanly."""
        self.ends: list[int] = []
        """Offsets at which HTTP chunks end in the bytes last returned by ``feed``. The engine sends each log message as
        one chunk.
        """

    def feed(self, data: bytes) -> bytes:
        """Decodes the next piece of a chunked HTTP body, and returns its content without the chunk framing.

        Raises ``BadResponse`` for a missing or invalid chunk size.
        """
        parts: list[bytes] = []
        ends: list[int] = []
        position = body_size = 0
        if self._rest:
            data = self._rest + data
            self._rest = b""
        size = len(data)
        while position < size and not self.ended:
            if self.left:
                stop = min(position + self.left, size)
                body_end = min(stop, position + max(self.left - 2, 0))
                if body_end > position:
                    parts.append(data[position:body_end])
                    body_size += body_end - position
                self.left -= stop - position
                position = stop
                if not self.left:
                    ends.append(body_size)
                continue
            end = data.find(b"\r\n", position)
            if end < 0:
                if size - position > 4096:
                    raise BadResponse("The engine's stream is garbled: a chunk has no size.")
                self._rest = data[position:]
                break
            try:
                length = int(data[position:end].partition(b";")[0], 16)
            except ValueError as error:
                raise BadResponse("The engine's stream is garbled: a chunk has no size.") from error
            if not 0 <= length <= _MAX_CHUNK_SIZE:
                raise BadResponse("The engine's stream is garbled: a chunk has an invalid size.")
            position = end + 2
            if length == 0:
                self.ended = True
            else:
                self.left = length + 2
        self.ends = ends
        return b"".join(parts)


class ResponseParser:
    """Incremental parser of one HTTP/1.1 response. Raises ``ValueError`` if the received data is not HTTP.

    ``method`` is the HTTP method of the request.
    """

    def __init__(self, method: str = "GET") -> None:
        self.status = 0
        """The HTTP status code; 0 until all headers have been received."""
        self.headers: dict[str, str] = {}
        """Headers by lower-case name."""
        self._method, self._head, self._tail = method, b"", b""
        self._chunks: Chunked | None = None
        self._left: int | None = None
        self._keep_alive = False

    @property
    def complete(self) -> bool:
        """True once the whole body has been received. Never true for a body that has neither a length nor chunked
        encoding, since such a body ends only at EOF.
        """
        return self._chunks.ended if self._chunks is not None else self._left is not None and self._left <= 0

    @property
    def reusable(self) -> bool:
        """True if the connection can be used for another request: it is keep-alive, the response is complete, and no
        extra bytes followed.
        """
        exact = self._tail == b"0\r\n\r\n" if self._chunks is not None else self._left == 0
        return self._keep_alive and self.complete and exact

    @property
    def left(self) -> int:
        """The number of bytes still to come in the body, or in the current HTTP chunk; 0 if unknown."""
        return self._chunks.left if self._chunks is not None else max(0, self._left or 0)

    @property
    def ends(self) -> list[int]:
        """The positions of the HTTP chunk boundaries within the last result of ``feed``, as byte offsets."""
        return self._chunks.ends if self._chunks is not None else []

    def feed_head(self, data: bytes) -> bytes:
        """Parses the status line and headers in ``data``, and returns any bytes that follow the headers, unparsed."""
        while not self.status:
            head, separator, data = (self._head + data).partition(b"\r\n\r\n")
            self._head = b"" if separator else head
            if len(head) > _MAX_HEAD_BYTES:
                raise ValueError("the response headers are too long")
            if not separator:
                break
            self._parse_head(head)
        return data

    def feed(self, data: bytes) -> bytes:
        """Parses received bytes and returns their body content. Raises ``BadResponse`` for an invalid HTTP chunk."""
        data = self.feed_head(data)
        if self._chunks is not None:
            self._tail = (self._tail + data[-5:])[-5:]
            return self._chunks.feed(data)
        if self._left is None:
            return data
        body = data[: self.left]
        self._left -= len(data)
        return body

    def finish(self) -> None:
        """Call this at EOF. Raises ``ValueError`` if the response is incomplete."""
        framed = self._chunks is not None or self._left is not None
        if not self.status or (framed and not self.complete):
            raise ValueError("the response is truncated")

    def _parse_head(self, head: bytes) -> None:
        first, *lines = head.decode("latin-1").split("\r\n")
        version, _, rest = first.partition(" ")
        code = rest.partition(" ")[0]
        if not version.startswith("HTTP/1.") or len(code) != 3 or not code.isdecimal() or int(code) < 100:
            raise ValueError("the response is not HTTP")
        status = int(code)
        if status < 200 and status != 101:
            return  # an interim response; the real one follows
        headers = {name.strip().lower(): value.strip() for name, _, value in (line.partition(":") for line in lines)}
        self.status, self.headers = status, headers
        self._keep_alive = version == "HTTP/1.1" and "close" not in headers.get("connection", "").lower()
        if status == 101:
            return  # the connection is a raw stream from now on
        if self._method == "HEAD" or status in (204, 304):
            self._left = 0
        elif headers.get("transfer-encoding", "").lower() == "chunked":
            self._chunks = Chunked()
        elif "content-length" in headers:
            if not headers["content-length"].isdecimal():
                raise ValueError("the response has an invalid length")
            self._left = int(headers["content-length"])


class LineSplitter:
    """Buffers chunks of bytes and splits them into complete lines."""

    def __init__(self) -> None:
        self._rest = bytearray()

    def feed(self, data: bytes) -> bytes:
        """Adds ``data`` to the buffer, then removes and returns the complete lines, including their newlines.

        Returns ``b""`` if no line is complete yet. Raises ``BadResponse`` if a line is too long.
        """
        head, newline, rest = data.rpartition(b"\n")
        if not newline:
            self._rest += data
            if len(self._rest) > _JSON_LINE_LIMIT:
                raise BadResponse(f"The engine's stream is garbled: a line is over {_JSON_LINE_LIMIT >> 20} MiB long.")
            return b""
        whole = b"".join((self._rest, head, newline))
        self._rest = bytearray(rest)
        return whole


class Frames:
    """Splits the output of a container without a TTY into stdout and stderr. See "Stream format" in the Engine API.

    By default, a frame larger than ``FRAME_LIMIT`` is returned in several pieces. If ``cut_mark`` is given, such a
    frame is truncated instead, and ``cut_mark`` is appended to it.
    """

    def __init__(self, cut_mark: bytes | None = None) -> None:
        self._cut_mark = cut_mark
        self._rest = b""
        self._stream, self._left = STDOUT, 0
        """Stream name and remaining bytes of the current frame, if it exceeds ``FRAME_LIMIT``."""

    def feed(self, data: bytes) -> list[tuple[str, bytes]]:
        """Parses the next bytes of a container's output. Returns a (stream name, payload) pair per complete frame.

        Raises ``BadResponse`` for a malformed frame header.
        """
        if self._rest:
            data = self._rest + data
        frames: list[tuple[str, bytes]] = []
        position, size = 0, len(data)
        while position < size:
            if self._left:
                end = min(position + self._left, size)
                if self._cut_mark is None:
                    frames.append((self._stream, data[position:end]))
                self._left -= end - position
                position = end
                continue
            if size - position < _HEADER:
                break
            stream = data[position]
            length = int.from_bytes(data[position + 4 : position + _HEADER], "big")
            if stream > 3 or data[position + 1 : position + 4] != b"\0\0\0":
                raise BadResponse("The engine's stream is garbled: a frame has an invalid header.")
            end = position + _HEADER + min(length, FRAME_LIMIT)
            if end > size:
                break
            self._stream, payload = STDOUT if stream <= 1 else STDERR, data[position + _HEADER : end]
            if length > FRAME_LIMIT:
                self._left = length - FRAME_LIMIT
                payload += self._cut_mark or b""
            frames.append((self._stream, payload))
            position = end
        self._rest = data[position:]
        return frames


def is_multiplexed(first: bytes) -> bool:
    """Returns whether a log stream has Docker's stdout/stderr frame headers. The log of a TTY container has none.

    ``first`` is the start of the stream, at least one byte. A frame header starts with a byte from 0 to 3. A log
    without frames starts with a digit, because dnet-tui always requests timestamps.
    """
    return first[0] <= 3
