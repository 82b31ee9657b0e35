"""Reads the engine's event, log and stats streams. One asyncio task reads each stream, and another consumes it in
batches.

Large chunks are parsed on a worker thread, so that heavy output does not delay keyboard input.
"""

from __future__ import annotations

import asyncio
import sys
import time
from collections import deque
from collections.abc import AsyncIterator, Callable, Iterable, Sequence
from functools import partial
from typing import Protocol

import msgspec

from backends.engine.chunks import LineSplitter
from backends.engine.http import OpenResponse
from backends.engine.pool import CallPool
from backends.model import Event, EventSource
from backends.model.api import Json, LogLine
from backends.model.wire import decode
from backends.util.errors import BackendError, BadResponse, Disconnected

#: Maximum items per batch: processing a batch blocks the event loop, and with it keyboard input.
MAX_BATCH_SIZE = 4_000
#: Maximum bytes of log lines queued for the consumer.
CHANNEL_BYTES = 16 * 1024 * 1024


class Overflow(Exception):
    """Raised by ``Channel.put`` if the queue is full and may not discard items (``dropping=False``)."""


def _log_bytes(items: Iterable[object]) -> int:
    return sum(sys.getsizeof(item.text) for item in items if isinstance(item, LogLine))


class Channel[T]:
    """Bounded queue between the task that reads a stream and the task that consumes it.

    The queue holds at most ``capacity`` items, and at most ``CHANNEL_BYTES`` of log lines. ``dropping`` decides what
    happens beyond that. If true, the oldest items are discarded and counted. If false, ``put`` raises ``Overflow``.
    """

    def __init__(self, capacity: int, *, dropping: bool) -> None:
        self._capacity, self._dropping = capacity, dropping
        self._items: deque[T] = deque()
        self._skipped = self._bytes = 0
        self._ready = asyncio.Event()
        self._ended = False
        self._error: BaseException | None = None

    def put(self, items: Sequence[T]) -> None:
        self._items.extend(items)
        self._bytes += _log_bytes(items)
        while len(self._items) > self._capacity or self._bytes > CHANNEL_BYTES:
            if not self._dropping:
                raise Overflow
            self._bytes -= _log_bytes((self._items.popleft(),))
            self._skipped += 1
        if items:
            self._ready.set()

    def end(self, error: BaseException | None = None) -> None:
        """Ends the channel; ``error`` is raised to the consumer after the remaining items.

        Only the first call has an effect.
        """
        if not self._ended:
            self._ended, self._error = True, error
            self._ready.set()

    async def get(self) -> tuple[list[T], int] | None:
        """Waits for items and returns ``(items, dropped)``.

        ``items`` has at most ``MAX_BATCH_SIZE`` entries. ``dropped`` is the number of earlier items that were lost
        because the queue was full.

        After the last item, returns ``None``. If an error was passed to ``end``, raises that error instead.
        """
        while not self._items:
            if self._error is not None:
                raise self._error
            if self._ended:
                return None
            self._ready.clear()
            await self._ready.wait()
        items = [self._items.popleft() for _ in range(min(len(self._items), MAX_BATCH_SIZE))]
        self._bytes -= _log_bytes(items)
        skipped, self._skipped = self._skipped, 0
        return items, skipped


class Parser[P](Protocol):
    """Incrementally parses a response body into items."""

    def feed(self, data: bytes, ends: Sequence[int] = ()) -> Sequence[P]:
        """Parses more of the response body, and returns any items that are now complete, such as log lines.

        ``ends`` are the offsets in ``data`` where HTTP chunks end.
        """

    def finish(self) -> Sequence[P]:
        """Returns the items still buffered once the response body has ended normally; by default, none."""
        return ()


class EventParser(Parser[Event]):
    """Parses an engine's ``/events`` stream.

    A malformed line becomes a ``GAP`` event, which signals that events may have been missed. Raising an error would not
    help, since reconnecting would replay the same line.
    """

    def __init__(self, node_id: str, clock: Callable[[], float]) -> None:
        self._node_id, self._clock = node_id, clock
        self._lines = LineSplitter()
        self._redacted: dict[int, str] = {}

    def feed(self, data: bytes, ends: Sequence[int] = ()) -> list[Event]:
        whole = self._lines.feed(data)
        if not whole:
            return []
        try:
            return decode.events(whole, self._node_id, self._redacted)
        except BadResponse:
            return [event for line in whole.split(b"\n") if line.strip() for event in self._parse_line(line)]

    def _parse_line(self, line: bytes) -> list[Event]:
        try:
            return decode.events(line, self._node_id, self._redacted)
        except BadResponse:
            text = "the engine sent an unreadable event"
            return [Event.marker(EventSource.GAP, self._clock(), self._node_id, text)]


class SampleParser(Parser[Json]):
    """Parses a stream of JSON lines, such as container stats or the progress of an image pull."""

    def __init__(self) -> None:
        self._lines = LineSplitter()

    def feed(self, data: bytes, ends: Sequence[int] = ()) -> list[Json]:
        """Parses the next bytes of the stream; returns one JSON value per complete line.

        Raises ``BadResponse`` for invalid JSON.
        """
        whole = self._lines.feed(data)
        try:
            return [msgspec.json.decode(line) for line in whole.split(b"\n") if line.strip()]
        except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
            raise BadResponse("The engine sent a line that is not JSON.", original=str(error)) from error


#: Minimum seconds between batches, so that a busy stream does not wake its consumer for every few items.
BATCH_INTERVAL = 0.03
#: Seconds between reads of a continuous event stream: waking up for each event costs more than decoding it.
READ_INTERVAL = 0.05
#: A longer read interval in seconds, and the number of bytes per read from which it applies.
FLOOD_READ_INTERVAL, _FLOOD_BYTES = 0.2, 20_000
#: After a quiet period, pauses are skipped until they add up to this many seconds, so a short burst is read at once.
_BURST_ALLOWANCE = 1.5
#: A read of this many bytes suggests that the socket buffer was full (on Linux it holds at least 33 kB). The next read
#: then follows after a short delay in seconds, just long enough for the engine to refill the buffer.
_FULL_BUFFER_BYTES, _REFILL_DELAY = 24_000 if sys.platform == "linux" else 8_000, 0.004
#: Pieces up to this many bytes are parsed on the event loop, which takes less than a millisecond.
_MAX_INLINE_BYTES = 8 * 1024
#: After a read smaller than ``_TRICKLE_BYTES``, pause for ``_TRICKLE_PAUSE`` seconds so that log lines accumulate.
_TRICKLE_BYTES, _TRICKLE_PAUSE = 1024, 0.005
#: Maximum queued events: 20 s without a consumer at a thousand events per second.
EVENT_CAPACITY = 20_000
LOG_CAPACITY = 50_000
STATS_CAPACITY = 60


class ReadThrottle:
    """Delays reads of Docker's event stream, so that events are handled in batches.

    Docker drops events if a client reads too slowly. To avoid that, the delay is shortened when events pile up.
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


class Reader[T]:
    """Reads the body of a streaming response in the background, and queues the parsed items in ``channel``.

    Set ``endless`` for a stream that should never end, such as ``/events``. Any EOF then counts as a lost connection.
    """

    def __init__(
        self,
        response: OpenResponse,
        parser: Parser[T],
        channel: Channel[T],
        *,
        what: str,
        endless: bool,
        count: Callable[[int], None],
        threads: CallPool,
    ) -> None:
        self._response, self._parser, self._channel = response, parser, channel
        self._what, self._endless, self._count, self._threads = what, endless, count, threads
        self._task = asyncio.create_task(self._run(), name=f"read {what}")

    def stop(self, error: BackendError | None = None) -> None:
        """Closes the stream. Its consumers get ``error`` if given, or else a normal end of stream."""
        self._channel.end(error)
        self._task.cancel()
        self._response.stream.close()

    async def _run(self) -> None:
        try:
            await self._read()
        except Overflow:
            self.stop(Disconnected(f"The engine sent the {self._what} faster than dnet-tui could handle."))
        except BackendError as known:
            self.stop(known)
        except Exception as unknown:
            self.stop(Disconnected(f"The connection was lost while reading the {self._what}.", original=str(unknown)))
        else:
            self.stop(Disconnected(f"The engine stopped sending the {self._what}.") if self._endless else None)

    async def _read(self) -> None:
        http, throttle = self._response.parser, ReadThrottle()
        while not http.complete and (data := await self._response.receive()):
            self._count(len(data))
            if len(data) <= _MAX_INLINE_BYTES:
                self._channel.put(self.parse(data))
            else:
                self._channel.put(await self._threads.compute(partial(self.parse, data)))
            if self._endless:
                throttle.record_read(len(data), now := time.monotonic())
                pause = throttle.until - now
            else:
                pause = _TRICKLE_PAUSE if len(data) < _TRICKLE_BYTES else 0
            if pause > 0 and not http.complete:
                await asyncio.sleep(pause)
        try:
            http.finish()
        except ValueError:
            raise Disconnected(f"The engine closed the connection while sending the {self._what}.") from None
        self._channel.put(self._parser.finish())

    def parse(self, data: bytes) -> Sequence[T]:
        """Parses newly received bytes, and returns the items, such as log lines or events, that are now complete."""
        http = self._response.parser
        body = http.feed(data)
        return self._parser.feed(body, http.ends)


class Batches[T, B]:
    """Async iterator that yields a queue's items in batches, at least ``BATCH_INTERVAL`` seconds apart.

    Each batch is the result of ``shape(items, dropped)``. ``dropped`` is the number of items that were lost because the
    queue was full.
    """

    def __init__(self, channel: Channel[T], shape: Callable[[list[T], int], B]) -> None:
        self._channel, self._shape = channel, shape
        self._loop = asyncio.get_running_loop()
        self._not_before = 0.0

    def __aiter__(self) -> AsyncIterator[B]:
        return self

    async def __anext__(self) -> B:
        wait = self._not_before - self._loop.time()
        if wait > 0:
            await asyncio.sleep(wait)
        batch = await self._channel.get()
        if batch is None:
            raise StopAsyncIteration
        self._not_before = self._loop.time() + BATCH_INTERVAL
        return self._shape(*batch)
