"""Daemon threads shared by all engines: a pool for blocking calls, and one thread that reads all event streams.

Without sharing, 300 engines would need about a thousand mostly idle threads. ``concurrent.futures`` is not used because
it joins its threads at interpreter exit, so one hung engine would block the exit.
"""

from __future__ import annotations

import contextlib
import queue
import selectors
import socket
import threading
from collections.abc import Callable
from typing import Protocol

Work = Callable[[], None]
#: Seconds that an idle thread waits for more work before it ends.
IDLE_TIMEOUT = 5.0


class ThreadPool:
    """Thread pool that grows on demand, so work is never queued. Callers limit their own concurrency."""

    def __init__(self, name: str = "engine", idle: float = IDLE_TIMEOUT) -> None:
        self._name, self._idle_timeout = name, idle
        self._idle: list[queue.SimpleQueue[Work]] = []
        self._lock = threading.Lock()
        self._created = 0

    def run(self, work: Work) -> None:
        """Runs ``work``, which must not raise, on an idle or a new thread."""
        with self._lock:
            inbox = self._idle.pop() if self._idle else None
            self._created += inbox is None
            number = self._created
        if inbox is not None:
            inbox.put(work)
            return
        threading.Thread(target=self._work, args=(work,), name=f"{self._name}-{number}", daemon=True).start()

    def _work(self, work: Work) -> None:
        inbox: queue.SimpleQueue[Work] = queue.SimpleQueue()
        while True:
            work()
            del work  # an idle thread must not keep its last work's objects alive
            with self._lock:
                self._idle.append(inbox)
            try:
                work = inbox.get(timeout=self._idle_timeout)
            except queue.Empty:
                with self._lock:
                    if inbox in self._idle:
                        self._idle.remove(inbox)
                        return
                work = inbox.get()  # work arrived just now


#: Shared by the process.
THREAD_POOL = ThreadPool()


class PolledStream(Protocol):
    """Interface of a stream that ``StreamPoller`` reads through a non-blocking socket."""

    def fileno(self) -> int: ...

    def on_readable(self) -> bool:
        """Reads the available bytes; returns whether to keep polling. Must not raise."""

    def on_unregistered(self) -> None:
        """Called when polling has ended and it is safe to close the descriptor. Must not raise."""


class StreamPoller:
    """Reads many streams on one thread. The thread runs only while there is at least one stream."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._new: list[PolledStream] = []
        self._wake_writer: socket.socket | None = None

    def add(self, stream: PolledStream) -> None:
        """Starts polling a stream; thread-safe."""
        with self._lock:
            self._new.append(stream)
            if self._wake_writer is not None:
                with contextlib.suppress(BlockingIOError):  # enough wake-ups are already pending
                    self._wake_writer.send(b"x")
                return
            self._wake_writer, wake_reader = socket.socketpair()
            self._wake_writer.setblocking(False)
            wake_reader.setblocking(False)
            threading.Thread(target=self._run, args=(wake_reader,), name="events", daemon=True).start()

    def _run(self, wake_reader: socket.socket) -> None:
        with wake_reader, selectors.DefaultSelector() as selector:
            selector.register(wake_reader, selectors.EVENT_READ)
            while self._register_new(selector):
                for key, _ in selector.select():
                    if key.data is None:
                        with contextlib.suppress(BlockingIOError):
                            wake_reader.recv(4096)
                    elif not key.data.on_readable():
                        selector.unregister(key.fd)
                        key.data.on_unregistered()

    def _register_new(self, selector: selectors.BaseSelector) -> bool:
        """Adds newly queued streams to ``selector``. Returns ``False`` if there are no streams left to poll."""
        while True:
            with self._lock:
                new, self._new = self._new, []
                if not new:
                    if len(selector.get_map()) > 1:
                        return True
                    assert self._wake_writer is not None
                    self._wake_writer.close()
                    self._wake_writer = None
                    return False
            for stream in new:
                # Bytes that arrived with the response headers are already buffered: the selector would not report them.
                if stream.on_readable():
                    selector.register(stream.fileno(), selectors.EVENT_READ, stream)
                else:
                    stream.on_unregistered()


#: Shared by the process.
POLLER = StreamPoller()
