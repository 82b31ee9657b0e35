"""Event, log and stats streams, each read on a thread and consumed by an asyncio task.

Each open log or stats stream has its own thread. Event streams, which are always open and mostly idle, share one.
"""

from __future__ import annotations

import asyncio
import sys
import threading
import time
from collections import deque
from collections.abc import AsyncIterator, Callable, Iterable, Mapping, Sequence
from typing import Generic, Protocol, TypeVar

import msgspec

from backends.api import Json, LogLine
from backends.engine.chunks import Chunked, LineSplitter
from backends.engine.sdk import ResponseStream
from backends.engine.threads import POLLER, THREAD_POOL
from backends.errors import BackendError, BadResponse, Disconnected
from backends.model import Event, EventSource
from backends.wire import decode

_T = TypeVar("_T")
#: Maximum items per batch: processing a batch blocks the event loop, and with it keyboard input.
MAX_BATCH_SIZE = 4_000
#: Maximum bytes of log lines queued for the consumer.
CHANNEL_BYTES = 16 * 1024 * 1024


class Overflow(Exception):
    """Raised when a ``Channel`` queue is full and was created with ``dropping=False``."""


def _log_bytes(items: Iterable[object]) -> int:
    return sum(sys.getsizeof(item.text) for item in items if isinstance(item, LogLine))


class Channel(Generic[_T]):
    """Bounded queue that passes items from a thread to the event loop that created the queue.

    It holds ``capacity`` items, and at most ``CHANNEL_BYTES`` of log lines. If it is full and ``dropping`` is set, the
    oldest items are discarded and counted. Without ``dropping``, ``put`` raises ``Overflow``.
    """

    def __init__(self, capacity: int, *, dropping: bool) -> None:
        self._loop = asyncio.get_running_loop()
        self._capacity, self._dropping = capacity, dropping
        self._items: deque[_T] = deque()
        self._skipped = self._bytes = 0
        self._lock = threading.Lock()
        self._ready = asyncio.Event()
        self._woken = False
        self._ended = False
        self._error: BaseException | None = None

    def put(self, items: Sequence[_T]) -> None:
        """Adds items to the queue. Called from the producer thread.

        If the queue is full, drops the oldest items if that is allowed, and otherwise raises ``Overflow``.
        """
        if not items:
            return
        with self._lock:
            self._items.extend(items)
            self._bytes += _log_bytes(items)
            while len(self._items) > self._capacity or self._bytes > CHANNEL_BYTES:
                if not self._dropping:
                    raise Overflow
                self._bytes -= _log_bytes((self._items.popleft(),))
                self._skipped += 1
            wake = not self._woken
            self._woken = True
        if wake:
            self._wake()

    def end(self, error: BaseException | None = None) -> None:
        """Ends the channel; ``error`` is raised to the consumer after the remaining items.

        Only the first call has an effect.
        """
        with self._lock:
            if self._ended:
                return
            self._ended, self._error = True, error
        self._wake()

    async def get(self) -> tuple[list[_T], int] | None:
        """Waits for items and returns ``(items, dropped)``.

        ``items`` has at most ``MAX_BATCH_SIZE`` entries. ``dropped`` is the number of earlier items that were lost
        because the queue was full.

        After the last item, returns ``None``. If an error was passed to ``end``, raises that error instead.
        """
        while True:
            with self._lock:
                if self._items:
                    if len(self._items) <= MAX_BATCH_SIZE:
                        items = list(self._items)
                        self._items.clear()
                    else:
                        items = [self._items.popleft() for _ in range(MAX_BATCH_SIZE)]
                    self._bytes -= _log_bytes(items)
                    skipped, self._skipped = self._skipped, 0
                    return items, skipped
                if self._error is not None:
                    raise self._error
                if self._ended:
                    return None
                # The producer wakes the consumer only while it is waiting.
                self._woken = False
                self._ready.clear()
            await self._ready.wait()

    def _wake(self) -> None:
        try:
            self._loop.call_soon_threadsafe(self._ready.set)
        except RuntimeError:
            pass  # the event loop is closed, so nothing is waiting


class EventParser:
    """Parses an engine's ``/events`` stream.

    A malformed line becomes a ``GAP`` event, which signals that events may have been missed. Raising an error would not
    help, since reconnecting would replay the same line.
    """

    def __init__(self, node_id: str, clock: Callable[[], float]) -> None:
        self._node_id, self._clock = node_id, clock
        self._lines = LineSplitter()

    def feed(self, data: bytes, ends: Sequence[int] = ()) -> list[Event]:
        """Parses ``data`` and returns one event for each complete line."""
        whole = self._lines.feed(data)
        if not whole:
            return []
        try:
            return decode.events(whole, self._node_id)
        except BadResponse:
            return [event for line in whole.split(b"\n") if line.strip() for event in self._parse_line(line)]

    def finish(self) -> list[Event]:
        """Returns an empty list: an incomplete line at the end of the stream is discarded."""
        return []

    def _parse_line(self, line: bytes) -> list[Event]:
        try:
            return decode.events(line, self._node_id)
        except BadResponse:
            now = self._clock()
            return [
                Event(
                    time=now,
                    time_nano=int(now * 1e9),
                    source=EventSource.GAP,
                    node_id=self._node_id,
                    text="the engine sent an unreadable event",
                    severity="warn",
                )
            ]


class SampleParser:
    """Parses a stream of JSON lines, such as container stats or the progress of an image pull."""

    def __init__(self) -> None:
        self._lines = LineSplitter()

    def feed(self, data: bytes, ends: Sequence[int] = ()) -> list[Json]:
        """Parses the next bytes of a stats stream; returns one JSON object per complete line.

        Raises ``BadResponse`` for invalid JSON.
        """
        whole = self._lines.feed(data)
        try:
            return [msgspec.json.decode(line) for line in whole.split(b"\n") if line.strip()]
        except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
            raise BadResponse("The engine sent a line that is not JSON.", original=str(error)) from error

    def finish(self) -> list[Json]:
        """Handles the end of the stream. Always returns an empty list, because an incomplete last line is dropped."""
        return []


_B = TypeVar("_B")
_P = TypeVar("_P", covariant=True)
#: Maximum seconds to wait for a stream's thread, which ends within milliseconds once its socket is shut down.
_JOIN_TIMEOUT = 1.0
#: Minimum seconds between batches, so that a busy stream does not wake its consumer for every few items.
BATCH_INTERVAL = 0.03
#: Seconds between reads of a continuous event stream: waking up for each event costs more than decoding it.
READ_INTERVAL = 0.05
#: The read interval after at least this many bytes were read at once.
FLOOD_READ_INTERVAL, _FLOOD_BYTES = 0.2, 20_000
#: Seconds of pauses that are skipped first, so that a short burst is read without delay.
_BURST_ALLOWANCE = 1.5
#: Bytes at which the socket buffer may have been full (on Linux it holds at least 33 kB), and the seconds that the
#: engine then needs to send what it held back.
_FULL_BUFFER_BYTES, _REFILL_DELAY = 24_000 if sys.platform == "linux" else 8_000, 0.004
#: Bytes after which other streams get their turn.
_MAX_BYTES_PER_TURN = 256_000
#: Maximum queued events: 20 s without a consumer at a thousand events per second.
EVENT_CAPACITY = 20_000
LOG_CAPACITY = 50_000
STATS_CAPACITY = 60


class ReadThrottle:
    """Delays reads of Docker's event stream, so that events are handled in batches.

    The delay shrinks when events pile up, because Docker drops events for slow clients.
    """

    def __init__(self) -> None:
        self.until = 0.0
        """Earliest time of the next read."""
        self._next_read, self._size = 0.0, 0

    def record_read(self, size: int, now: float) -> None:
        """Records a read of ``size`` bytes, and sets the earliest time of the next read (``until``)."""
        self._size += size
        if size >= _FULL_BUFFER_BYTES:
            self.until = now + _REFILL_DELAY
        else:
            self.until = self._next_read = max(self._next_read, now - _BURST_ALLOWANCE) + (
                FLOOD_READ_INTERVAL if self._size >= _FLOOD_BYTES else READ_INTERVAL
            )
            self._size = 0


class Parser(Protocol[_P]):
    """Incrementally parses a response body into items."""

    def feed(self, data: bytes, ends: Sequence[int] = ()) -> Sequence[_P]:
        """Parses more of the response body, and returns any items that are now complete, such as log lines.

        ``ends`` are the offsets in ``data`` where HTTP chunks end.
        """

    def finish(self) -> Sequence[_P]:
        """Returns the items still buffered once the HTTP response body has ended normally."""


class StreamOpener(Protocol):
    """Opens a streaming response, like ``HttpSession.stream``."""

    def __call__(self, path: str, *, limit: float, params: Mapping[str, str]) -> ResponseStream: ...


class Reader(Generic[_T]):
    """Reads a streaming API response on a thread, and queues the parsed items in ``channel`` for asyncio code.

    Set ``endless`` for a stream that should never end, such as ``/events``. Any EOF then counts as a lost connection.
    """

    def __init__(
        self,
        opener: StreamOpener,
        path: str,
        params: Mapping[str, str],
        parser: Parser[_T],
        channel: Channel[_T],
        *,
        what: str,
        limit: float,
        endless: bool,
        count: Callable[[int], None],
    ) -> None:
        self._open, self._path, self._params = opener, path, params
        self._parser, self._channel = parser, channel
        self._what, self._limit, self._endless, self._count = what, limit, endless, count
        self._loop = asyncio.get_running_loop()
        self._opened: asyncio.Future[None] = self._loop.create_future()
        self._done = asyncio.Event()
        self._lock = threading.Lock()
        self._response: ResponseStream | None = None
        self._chunks: Chunked | None = None
        self._left: int | None = None
        self._error: BaseException | None = None
        self._stopping = False
        self._throttle = ReadThrottle()

    async def open(self) -> None:
        """Starts the thread that reads the stream, and waits until the engine has accepted the request.

        Raises the engine's error if the request fails.
        """
        THREAD_POOL.run(self._run)
        await self._opened

    def stop(self, error: BackendError | None = None) -> None:
        """Stops reading the stream. Its consumers get ``error`` if given, or else a normal end of stream."""
        with self._lock:
            self._stopping = True
            response = self._response
            if response is not None:
                response.shutdown()
        self._channel.end(error)

    async def join(self) -> None:
        """Waits briefly for the thread that reads the stream to end."""
        try:
            async with asyncio.timeout(_JOIN_TIMEOUT):
                await self._done.wait()
        except TimeoutError:
            pass

    def _run(self) -> None:
        try:
            response = self._open(self._path, limit=self._limit, params=self._params)
        except BaseException as refused:
            self._call_in_loop(self._refuse, refused)
            return
        self._chunks = Chunked() if response.chunked else None
        self._left = response.length
        with self._lock:
            self._response = response
            stopping = self._stopping
        if stopping:
            self._close(None)
            return
        if self._endless and response.pollable:
            response.unblock()
            POLLER.add(self)
            self._call_in_loop(self._accept)
            return
        self._call_in_loop(self._accept)
        self._close(self._catch_error(lambda: self._read(response)))

    def fileno(self) -> int:
        """Returns the socket's file descriptor, or -1 once the stream is closed."""
        response = self._response
        return response.fileno() if response is not None else -1

    def on_readable(self) -> bool:
        response = self._response
        if response is None:
            return False

        def drain() -> bool:
            size = 0
            while size < _MAX_BYTES_PER_TURN:
                data = response.receive()
                if data is None:
                    break
                if not self._handle_data(data):
                    return False
                size += len(data)
            self._throttle.record_read(size, time.monotonic())
            return True

        # The pauses of all streams overlap, so together they delay another stream no longer than a single one does.
        if not self._stopping and (pause := self._throttle.until - time.monotonic()) > 0:
            time.sleep(pause)
        keep_reading: list[bool] = []
        self._error = self._catch_error(lambda: keep_reading.append(drain()))
        return self._error is None and keep_reading == [True]

    def on_unregistered(self) -> None:
        self._close(self._error)

    def _catch_error(self, work: Callable[[], object]) -> BaseException | None:
        """Runs ``work`` and returns any exception it raises, converted to a ``BackendError``; ``None`` on success."""
        try:
            work()
        except Overflow:
            return Disconnected(f"The engine sent the {self._what} faster than dnet-tui could handle.")
        except BackendError as known:
            return known
        except Exception as unknown:
            return Disconnected(f"The connection was lost while reading the {self._what}.", original=str(unknown))
        return None

    def _close(self, error: BaseException | None) -> None:
        with self._lock:
            response, self._response = self._response, None
            # After this, stop() must not touch the descriptor, which may have been reused.
            if response is not None:
                response.close()
        self._channel.end(error)
        self._call_in_loop(self._done.set)

    def _read(self, response: ResponseStream) -> None:
        """Reads the response to its end. Raises ``Disconnected`` if it is cut short.

        Also raises ``Disconnected`` if the engine ends a stream that should never end.
        """
        keep_reading = self._finish() if self._left == 0 else True
        while keep_reading:
            keep_reading = self._handle_data(response.read())

    def _handle_data(self, data: bytes) -> bool:
        """Handles received bytes (``b""`` at EOF) and returns whether more will follow.

        Raises ``Disconnected`` for an unexpected end.
        """
        if self._stopping:
            return False
        if not data:
            if self._chunks is not None or self._left:
                raise Disconnected(f"The engine closed the connection while sending the {self._what}.")
            return self._finish()
        self._count(len(data))
        if self._left is not None:
            self._left -= len(data)
        if self._chunks is None:
            self._channel.put(self._parser.feed(data))
        else:
            body = self._chunks.feed(data)
            self._channel.put(self._parser.feed(body, self._chunks.ends))
        if (self._chunks is not None and self._chunks.ended) or self._left == 0:
            return self._finish()
        return True

    def _finish(self) -> bool:
        self._channel.put(self._parser.finish())
        if self._endless:
            raise Disconnected(f"The engine stopped sending the {self._what}.")
        return False

    def _call_in_loop(self, callback: Callable[..., object], *arguments: object) -> None:
        try:
            self._loop.call_soon_threadsafe(callback, *arguments)
        except RuntimeError:
            pass  # the event loop is closed, so nothing is waiting

    def _accept(self) -> None:
        if not self._opened.done():
            self._opened.set_result(None)

    def _refuse(self, error: BaseException) -> None:
        if not self._opened.done():
            self._opened.set_exception(error)
        self._done.set()


class Batches(Generic[_T, _B]):
    """Async iterator that yields a queue's items in batches, at least ``BATCH_INTERVAL`` seconds apart.

    ``shape`` builds each batch from its items and the number lost to queue overflow.
    """

    def __init__(self, channel: Channel[_T], shape: Callable[[list[_T], int], _B]) -> None:
        self._channel, self._shape = channel, shape
        self._loop = asyncio.get_running_loop()
        self._not_before = 0.0

    def __aiter__(self) -> AsyncIterator[_B]:
        return self

    async def __anext__(self) -> _B:
        wait = self._not_before - self._loop.time()
        if wait > 0:
            await asyncio.sleep(wait)
        batch = await self._channel.get()
        if batch is None:
            raise StopAsyncIteration
        self._not_before = self._loop.time() + BATCH_INTERVAL
        return self._shape(*batch)
