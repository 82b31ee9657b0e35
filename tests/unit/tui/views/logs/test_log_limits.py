"""Logs of any size are read in bounded memory and time, from the socket to the buffer."""

from __future__ import annotations

import asyncio
import contextlib
import mmap
from collections.abc import AsyncIterator, Callable, Iterator
from pathlib import Path
from sys import getsizeof
from tempfile import TemporaryDirectory
from types import SimpleNamespace
from typing import Any

import pytest

from backends.engine.client import SdkEngine
from backends.engine.contexts import EndpointSpec
from backends.engine.loglines import CUT, LINE_LIMIT
from backends.engine.streams import CHANNEL_BYTES, Channel
from backends.model import Key, Kind, Snapshot, Task
from backends.model.api import LogLine, LogOptions
from backends.nodes.transport.base import transport_for
from tests.unit.backends.engine.test_framing import STAMP, chunked, frame
from tui.views.logs.buffer import MAX_BYTES, LogBuffer
from tui.views.logs.feed import LogFeed
from tui.views.logs.last_lines import MAX_LENGTH, fetch_last_lines

MIB = 1024 * 1024
LAST = STAMP + b"the end\n"
Body = Callable[[], Iterator[bytes]]


def huge_line_in_parts() -> Iterator[bytes]:
    """1 GiB. A reader that joined each part to the earlier ones would copy 32 TiB, and ``read`` would time out."""
    yield from [chunked(frame(1, STAMP + b"x" * 16384)) * 64] * 1024
    yield chunked(frame(1, STAMP + b"\n"), frame(1, LAST))


def huge_frame() -> Iterator[bytes]:
    yield chunked(b"\1\0\0\0" + (len(STAMP) + 64 * MIB + 1).to_bytes(4, "big") + STAMP)
    yield from [chunked(b"x" * MIB)] * 64
    yield chunked(b"\n", frame(1, LAST))


def huge_terminal_message() -> Iterator[bytes]:
    yield chunked(STAMP + b"x" * MIB)  # a short chunk that arrives alone would be a complete message
    yield from [chunked(b"x" * MIB)] * 63
    yield chunked(b"\n", LAST)


def megabyte_lines() -> Iterator[bytes]:
    """One wide character makes Python take four bytes for each of the line."""
    for number in range(300):
        yield chunked(frame(1, STAMP + f"{number} 🐳".encode() + b"x" * 1_000_000 + b"\n"))
    yield chunked(frame(1, LAST))


def resident() -> int:
    """Bytes of memory that this process has."""
    return int(Path("/proc/self/statm").read_text("ascii").split()[1]) * mmap.PAGESIZE


@contextlib.asynccontextmanager
async def serving(body: Body, memory: int) -> AsyncIterator[Any]:
    """A cluster whose every log is ``body``; fails where reading takes over ``memory`` bytes."""
    samples = [resident()]

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            request = await reader.readuntil(b"\r\n\r\n")
        except asyncio.IncompleteReadError:  # a connection that the client did not use
            writer.close()
            return
        writer.write(b"HTTP/1.1 200 OK\r\nApi-Version: 1.41\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n")
        for data in body() if b"/logs" in request else [chunked(b'{"ApiVersion":"1.41"}')]:
            writer.write(data)
            await writer.drain()
            samples.append(resident())
        writer.write(b"0\r\n\r\n")
        writer.close()

    with TemporaryDirectory() as folder:
        path = Path(folder, "engine.sock")
        async with await asyncio.start_unix_server(serve, path):
            engine = SdkEngine(transport_for(EndpointSpec(f"unix://{path}")))
            await engine.connect()
            try:
                yield SimpleNamespace(logs=engine.logs, snapshot=Snapshot())
                assert max(resident(), *samples) - samples[0] < memory
            finally:
                await engine.aclose()


async def read(cluster: Any) -> LogBuffer:
    buffer, ended = LogBuffer(), asyncio.Event()
    key, options = Key(Kind.CONTAINER, "c"), LogOptions(follow=False)
    feed: LogFeed = LogFeed(cluster, key, options, buffer, lambda: ended.set() if feed.ended else None)
    feed.start()
    await asyncio.wait_for(ended.wait(), 240)
    return buffer


@pytest.mark.parametrize("body", [huge_line_in_parts, huge_frame, huge_terminal_message])
async def test_huge_line_is_truncated_to_one_line(body: Body) -> None:
    async with serving(body, 32 * MIB) as cluster:
        buffer = await read(cluster)
    assert [line.text for line in buffer.lines()] == ["x" * LINE_LIMIT + CUT, "the end"]


async def test_many_lines_of_a_megabyte_push_the_oldest_out() -> None:
    async with serving(megabyte_lines, MAX_BYTES + 2 * CHANNEL_BYTES + 32 * MIB) as cluster:
        buffer = await read(cluster)
    *long, last = buffer.lines()
    assert last.text == "the end"
    assert all(line.text.endswith(CUT) for line in long)
    assert sum(getsizeof(line.text) for line in long) <= MAX_BYTES
    assert len(long) + buffer.dropped + buffer.skipped == 300


async def test_last_lines_are_limited_in_count_and_length() -> None:
    def body() -> Iterator[bytes]:
        yield from [chunked(frame(1, STAMP + b"x" * 100_000 + b"\n"))] * 50
        yield chunked(frame(1, STAMP + b"load 1%\rload 100%\n"))

    async with serving(body, 32 * MIB) as cluster:
        result = await fetch_last_lines(cluster, Task(id="t", service_id="s", state="failed"))
    assert result.lines == (*["x" * MAX_LENGTH + " [truncated; see the full log]"] * 19, "load 100%")


async def test_slow_reader_drops_and_counts_lines() -> None:
    channel = Channel[LogLine](50_000, dropping=True)
    line = LogLine(None, "stdout", "x" * LINE_LIMIT)
    for _ in range(2):
        channel.put([line] * 1000)
        lines, skipped = await channel.get() or ([], 0)
        assert (len(lines), skipped) == (CHANNEL_BYTES // getsizeof(line.text), 1000 - len(lines))
