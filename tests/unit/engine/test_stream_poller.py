"""Many streams read by one thread."""

from __future__ import annotations

import socket
import threading

from backends.engine.threads import StreamPoller
from tests.unit.ssh.ssh_double import until


class Stream:
    """The reading end of a socket pair."""

    def __init__(self) -> None:
        self.reader, self.writer = socket.socketpair()
        self.reader.setblocking(False)
        self.data = b""
        self.closed = False
        self.threads: set[str] = set()

    def fileno(self) -> int:
        return self.reader.fileno()

    def on_readable(self) -> bool:
        self.threads.add(threading.current_thread().name)
        try:
            data = self.reader.recv(1000)
        except BlockingIOError:
            return True
        self.data += data
        return bool(data)

    def on_unregistered(self) -> None:
        self.reader.close()
        self.closed = True


async def test_one_thread_reads_all_streams_and_exits_with_the_last() -> None:
    poller = StreamPoller()
    streams = [Stream() for _ in range(50)]
    for stream in streams:
        stream.writer.send(b"at once ")
        poller.add(stream)
    for stream in streams:
        stream.writer.send(b"later")
    await until(lambda: all(stream.data == b"at once later" for stream in streams))
    assert len(set.union(*(stream.threads for stream in streams))) == 1
    # WHEN some end, THEN the others go on
    for stream in streams[1:]:
        stream.writer.close()
    await until(lambda: all(stream.closed for stream in streams[1:]))
    streams[0].writer.send(b", still")
    await until(lambda: streams[0].data.endswith(b"still"))
    # WHEN the last one ends, THEN the thread exits; a new stream starts another
    streams[0].writer.close()
    await until(lambda: streams[0].closed and poller._wake_writer is None)
    again = Stream()
    poller.add(again)
    again.writer.send(b"new")
    await until(lambda: again.data == b"new")
    again.writer.close()
    await until(lambda: again.closed)


async def test_already_closed_stream_is_unregistered() -> None:
    poller = StreamPoller()
    stream = Stream()
    stream.writer.close()
    poller.add(stream)
    await until(lambda: stream.closed and poller._wake_writer is None)
