"""A transfer keeps the queue of its SSH connection short, so that other channels and keepalives get through."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from backends.engine.pipes import PlainPipe
from backends.nodes.ssh import pacing
from backends.nodes.ssh.channels import open_tcp
from backends.nodes.ssh.pacing import Pacer, next_window
from backends.nodes.ssh.pool import SshLink, SshPool
from tests.unit.backends.nodes.ssh.ssh_double import ssh_host, until

UPLOAD = bytes(range(256)) * 12_000


class Uplink:
    """A TCP proxy that can hold back what the client sends."""

    def __init__(self, port: int) -> None:
        self.port, self.queue, self.is_open = port, bytearray(), True

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.client, self.server = (
            PlainPipe(reader, writer),
            PlainPipe(*await asyncio.open_connection("127.0.0.1", self.port)),
        )

        async def down() -> None:
            with contextlib.suppress(OSError):
                while data := await self.server.read():
                    await self.client.write(data)

        task = asyncio.create_task(down())
        with contextlib.suppress(OSError), contextlib.closing(self.server), contextlib.closing(self.client):
            while data := await self.client.read():
                self.queue += data
                if self.is_open:
                    await self.release()
        task.cancel()

    async def release(self) -> None:
        data, self.queue, self.is_open = bytes(self.queue), bytearray(), True
        await self.server.write(data)


@contextlib.asynccontextmanager
async def connected(folder: Path) -> AsyncIterator[tuple[SshLink, Uplink, int, list[bytes]]]:
    """Yields a link through an ``Uplink``, the port of a server behind it, and what its finished clients have sent."""
    received: list[bytes] = []

    async def collect(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.suppress(OSError), contextlib.closing(writer):
            received.append(await reader.read())

    async with ssh_host() as host:
        uplink, pool = Uplink(host.port), SshPool()
        proxy, sink = [await asyncio.start_server(serve, "127.0.0.1", 0) for serve in (uplink.serve, collect)]
        host.port = proxy.sockets[0].getsockname()[1]
        host.known(folder)
        with contextlib.closing(proxy), contextlib.closing(sink):
            async with asyncio.timeout(60), pool.lease(host.target(folder)) as link:
                yield link, uplink, sink.sockets[0].getsockname()[1], received
            await pool.close()


async def test_a_key_does_not_wait_behind_a_whole_upload(tmp_path: Path) -> None:
    async with connected(tmp_path) as (link, uplink, port, received):
        file, shell = await open_tcp(link, "127.0.0.1", port), await open_tcp(link, "127.0.0.1", port)
        # WHEN nothing reaches the server THEN the upload stops early, and another channel can still send
        uplink.is_open = False
        upload = asyncio.gather(file.write(UPLOAD), file.write(b"end"), file.write_eof())
        await until(lambda: len(uplink.queue) > 64 << 10)
        await asyncio.sleep(0.1)
        for key in (b"k", b"e", b"y"):
            await shell.write(key)
        await shell.write_eof()
        assert len(uplink.queue) < 100 << 10
        assert not upload.done()
        # WHEN the data flows again THEN the key arrives first, and the writes arrive whole and in order
        await uplink.release()
        await upload
        await until(lambda: len(received) == 2)
        assert received == [b"key", UPLOAD + b"end"]


async def test_a_cancelled_write_is_sent_whole_or_not_at_all(tmp_path: Path) -> None:
    async with connected(tmp_path) as (link, uplink, port, received):
        file = await open_tcp(link, "127.0.0.1", port)
        uplink.is_open = False
        writes = asyncio.gather(file.write(UPLOAD), file.write(b"never"))
        await until(lambda: len(uplink.queue) > 64 << 10)
        writes.cancel()
        await asyncio.gather(writes, return_exceptions=True)
        await uplink.release()
        await file.write(b"next")
        await file.write_eof()
        await until(lambda: bool(received))
        assert received == [UPLOAD + b"next"]


async def test_a_jump_host_does_not_confirm_for_the_host_behind_it(tmp_path: Path) -> None:
    async with connected(tmp_path) as (link, _, _, _), ssh_host() as behind:
        jump = await link.connect()
        pacer = Pacer.of(jump)
        async with jump.connect_ssh("127.0.0.1", behind.port, known_hosts=None, config=None, client_keys=None) as far:
            assert Pacer.of(far) is Pacer.of(far) is not pacer
        assert Pacer.of(jump) is pacer


@pytest.mark.parametrize("end", ["channel", "connection"])
async def test_a_waiting_upload_ends_with_its_channel(tmp_path: Path, end: str) -> None:
    async with connected(tmp_path) as (link, uplink, port, _):
        file = await open_tcp(link, "127.0.0.1", port)
        uplink.is_open = False
        upload = asyncio.create_task(file.write(UPLOAD))
        await until(lambda: len(uplink.queue) > 64 << 10)
        (file if end == "channel" else uplink.client).close()
        with pytest.raises(BrokenPipeError):
            await upload
        if end == "connection":
            with pytest.raises(ConnectionAbortedError):
                await file.read()


async def test_a_download_waits_for_the_client(tmp_path: Path) -> None:
    start = asyncio.Event()

    async def send(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await start.wait()
        writer.write(UPLOAD)
        writer.close()

    async with connected(tmp_path) as (link, uplink, _, _):
        with contextlib.closing(await asyncio.start_server(send, "127.0.0.1", 0)) as source:
            file = await open_tcp(link, "127.0.0.1", source.sockets[0].getsockname()[1])
            # WHEN the server does not hear from the client THEN it queues no more than the first window
            uplink.is_open = False
            start.set()
            await until(lambda: bool(uplink.queue))
            await asyncio.sleep(0.1)
            data = await file.read()
            assert len(data) <= 64 << 10
            await uplink.release()
            while more := await file.read():
                data += more
            assert data == UPLOAD


async def test_a_slow_reader_gets_all_data_and_limits_the_buffer(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(pacing, "_FIRST_WINDOW", 4 << 20)
    size = 24 << 20

    async def send(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(bytes(size))
        writer.close()

    async with connected(tmp_path) as (link, _, _, _):
        with contextlib.closing(await asyncio.start_server(send, "127.0.0.1", 0)) as source:
            file = await open_tcp(link, "127.0.0.1", source.sockets[0].getsockname()[1])
            pacer, read = Pacer.of(await link.connect()), 0
            await file.write_eof()  # so the server closes the channel while data is waiting
            while data := await file.read():
                read += len(data)
                assert pacer._received - read + sum(len(one) for one, _ in file._channel._recv_buf) < 10 << 20
                await asyncio.sleep(0.1)
            assert read == size


@pytest.mark.parametrize("round_trip", [0.001, 0.2, 1.5])
@pytest.mark.parametrize("rate", [64_000, 125_000, 2_000_000])
def test_the_window_fills_the_link_and_half_a_second_of_queue(rate: int, round_trip: float) -> None:
    window = 64 << 10
    for _ in range(20):
        window = next_window(window, window, (round_trip + 0.5) / max(round_trip, window / rate))
    assert window / rate - round_trip == pytest.approx(0.5, abs=0.01)


@pytest.mark.parametrize(
    ("used", "headroom", "opposite", "window"),
    [
        (100_000, 500.0, 0, 200_000),
        (25_000, 500.0, 0, 100_000),
        (0, 0.1, 0, 100_000),
        (600_000, 0.5, 0, 50_000),
        (100_000, 0.01, 0, 16_384),
        (100_000, 0.01, 200_000, 50_000),
    ],
    ids=["doubles", "little use", "idle", "several channels", "minimum", "opposite direction"],
)
def test_the_next_window(used: int, headroom: float, opposite: int, window: int) -> None:
    assert next_window(100_000, used, headroom, opposite) == window
