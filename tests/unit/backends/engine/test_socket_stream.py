"""Streams on sockets, which the event loop reads only on request."""

from __future__ import annotations

import asyncio
import socket
import threading

import pytest

from backends.engine.pipes import SocketStream
from backends.model.api import StreamUse


def pair() -> tuple[SocketStream, socket.socket]:
    ours, theirs = socket.socketpair()
    ours.setblocking(False)
    return SocketStream(ours), theirs


async def read_all(stream: SocketStream) -> bytes:
    data = b""
    while more := await stream.read():
        data += more
    stream.close()
    return data


async def test_many_streams_are_read_without_threads_and_end_independently() -> None:
    threads, pairs = set(threading.enumerate()), [pair() for _ in range(50)]
    for _, theirs in pairs:
        theirs.send(b"at once ")
    readers = [asyncio.create_task(read_all(stream)) for stream, _ in pairs]
    await asyncio.sleep(0.01)
    for _, theirs in pairs:
        theirs.send(b"later")
    # WHEN some end, THEN the others go on
    for _, theirs in pairs[1:]:
        theirs.close()
    assert set(await asyncio.gather(*readers[1:])) == {b"at once later"}
    assert set(threading.enumerate()) <= threads
    pairs[0][1].send(b", still")
    pairs[0][1].close()
    assert await readers[0] == b"at once later, still"


async def test_closing_ends_a_waiting_read_and_write() -> None:
    stream, theirs = pair()
    reading, writing = asyncio.create_task(stream.read()), asyncio.create_task(stream.write(bytes(10_000_000)))
    await asyncio.sleep(0.01)
    assert not writing.done()
    stream.close()
    # A new socket that gets the same descriptor is unaffected.
    successor, sender = pair()
    next_read = asyncio.create_task(read_all(successor))
    assert await reading == b""
    with pytest.raises(BrokenPipeError):
        await writing
    sender.send(b"new")
    sender.close()
    assert await next_read == b"new"
    theirs.close()


@pytest.mark.parametrize("happened", ["nothing", "data", "end"])
async def test_only_a_quiet_stream_is_reused(happened: str) -> None:
    stream, theirs = pair()
    if happened == "data":
        theirs.send(b"x")
    elif happened == "end":
        theirs.shutdown(socket.SHUT_WR)
    assert stream.reuse(StreamUse.SHORT) is (happened == "nothing")
    stream.close()
    theirs.close()
