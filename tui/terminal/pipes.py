"""Byte I/O on the standard streams that never blocks the event loop or changes the descriptors' flags.

Each descriptor is served by its own daemon thread. A stuck read or write therefore cannot keep the program from
exiting. The same approach works for files, pipes and terminals.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import select
import threading
from collections.abc import Callable

_CHUNK = 64 * 1024
#: Chunks that may be read ahead, and bytes that may wait to be written.
_READ_AHEAD, _MAX_BUFFERED = 8, 1024 * 1024


def write_all(descriptor: int, data: bytes) -> None:
    """Writes all of ``data``, even if another process has made the descriptor non-blocking. Raises ``OSError``."""
    view = memoryview(data)
    while view:
        try:
            view = view[os.write(descriptor, view) :]
        except BlockingIOError:
            select.select([], [descriptor], [])


class ThreadedWriter:
    """Writes to a file descriptor from a background thread.

    ``limit`` is the queue size in bytes. While the queue is full, ``put()`` waits.
    """

    def __init__(self, descriptor: int, limit: int = _MAX_BUFFERED) -> None:
        self._descriptor, self._limit = descriptor, limit
        self._chunks: list[bytes] = []
        self._waiting = 0
        """Bytes queued but not yet written; only updated in the loop's thread."""
        self._finishing = False
        self._queued = threading.Condition()
        self._has_space = asyncio.Event()
        self._has_space.set()
        self._loop = asyncio.get_running_loop()
        self._done = asyncio.Event()
        self._failed: OSError | None = None
        threading.Thread(target=self._run, name=f"outlet {descriptor}", daemon=True).start()

    async def put(self, chunk: bytes) -> None:
        """Queues a chunk. Raises ``OSError`` (``BrokenPipeError``) if an earlier chunk could not be written."""
        await self._has_space.wait()
        if self._failed is not None:
            raise self._failed
        self._waiting += len(chunk)
        if self._waiting >= self._limit:
            self._has_space.clear()
        with self._queued:
            self._chunks.append(chunk)
            self._queued.notify()

    async def finish(self) -> None:
        """Waits until all queued data is written. Raises ``OSError`` if a write failed."""
        with self._queued:
            self._finishing = True
            self._queued.notify()
        await self._done.wait()
        if self._failed is not None:
            raise self._failed

    def _run(self) -> None:
        while chunks := self._next():
            if self._failed is None:
                try:
                    write_all(self._descriptor, b"".join(chunks))
                except OSError as error:
                    self._failed = error
            size = sum(map(len, chunks))
            self._call_in_loop(lambda size=size: self._wrote(size))  # type: ignore[misc]
        self._call_in_loop(self._done.set)

    def _next(self) -> list[bytes]:
        """Waits for queued chunks and returns them all at once, to avoid a thread switch per chunk.

        Returns an empty list once ``finish()`` has been called and the queue is empty.
        """
        with self._queued:
            while not self._chunks and not self._finishing:
                self._queued.wait()
            chunks, self._chunks = self._chunks, []
            return chunks

    def _wrote(self, size: int) -> None:
        self._waiting -= size
        if self._waiting < self._limit:
            self._has_space.set()

    def _call_in_loop(self, call: Callable[[], object]) -> None:
        with contextlib.suppress(RuntimeError):  # the loop may have been closed meanwhile
            self._loop.call_soon_threadsafe(call)


class ThreadedReader:
    """Reads from a file descriptor in a background thread, buffering a few chunks ahead."""

    def __init__(self, descriptor: int) -> None:
        self._descriptor = descriptor
        self._loop = asyncio.get_running_loop()
        self._chunks: asyncio.Queue[bytes] = asyncio.Queue()
        self._free_slots = threading.Semaphore(_READ_AHEAD)
        threading.Thread(target=self._run, name=f"inlet {descriptor}", daemon=True).start()

    async def read(self) -> bytes:
        """Returns the next chunk. At EOF, returns ``b""`` once and must not be called again."""
        data = await self._chunks.get()
        self._free_slots.release()
        return data

    def _run(self) -> None:
        data = b"-"
        while data:
            self._free_slots.acquire()
            data = self._read()
            try:
                self._loop.call_soon_threadsafe(self._chunks.put_nowait, data)
            except RuntimeError:
                return  # the loop has ended

    def _read(self) -> bytes:
        while True:
            try:
                return os.read(self._descriptor, _CHUNK)
            except BlockingIOError:
                select.select([self._descriptor], [], [])
            except OSError:
                return b""
