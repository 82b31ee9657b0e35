"""Large transfers through the patched asyncssh."""

from __future__ import annotations

import asyncio
import contextlib
import random

import asyncssh
import pytest

from backends.nodes.ssh import library

_DATA = random.Random(1).randbytes(3_000_000)


class _OpenServer(asyncssh.SSHServer):
    def begin_auth(self, username: str) -> bool:
        return False


async def _echo(process: asyncssh.SSHServerProcess[bytes]) -> None:
    with contextlib.suppress(asyncssh.Error, OSError):
        process.stdout.write(await process.stdin.read())
        process.stderr.write(b"end")
        process.exit(0)


@contextlib.asynccontextmanager
async def _connected(cipher: str, **options):
    """Yields a connection to a server that echoes. Both ends get the options."""
    await library.load()
    both = {"encryption_algs": [cipher], "compression_algs": None, "encoding": None, **options}
    keys = [asyncssh.generate_private_key("ssh-ed25519")]
    serving = {"server_factory": _OpenServer, "server_host_keys": keys, "process_factory": _echo}
    async with (
        asyncio.timeout(60),
        asyncssh.listen("127.0.0.1", 0, **serving, **both) as server,
        asyncssh.connect(
            "127.0.0.1", server.get_port(), config=None, known_hosts=None, client_keys=None, **both
        ) as connection,
    ):
        yield connection


@pytest.mark.parametrize("cipher", ["aes128-gcm@openssh.com", "chacha20-poly1305@openssh.com"])
@pytest.mark.parametrize("is_damaged", [False, True])
async def test_data_arrives_intact_or_not_at_all(cipher: str, is_damaged: bool) -> None:
    # GIVEN a connection that changes its keys often, and may damage a byte
    async with _connected(cipher, rekey_bytes=700_000) as connection:
        receive = connection.data_received

        def damage(data: bytes) -> None:
            receive(data[:9999] + bytes([data[9999] ^ 1]) + data[10000:] if len(data) > 10000 else data)

        if is_damaged:
            connection.data_received = damage
        # WHEN data is sent there and back
        process = await connection.create_process(input=_DATA)
        # THEN it is complete, or the damage is detected
        with pytest.raises(asyncssh.MACError) if is_damaged else contextlib.nullcontext():
            assert (await process.stdout.read(), await process.stderr.read()) == (_DATA, b"end")


async def test_data_does_not_overtake_packets_that_wait_for_the_socket() -> None:
    async with _connected("aes128-gcm@openssh.com") as connection:
        process = await connection.create_process()
        # GIVEN a packet that was queued while the socket was full
        connection.pause_writing()
        process.stdin.write(_DATA[:100])
        # WHEN a large write follows, before and after the socket has room again
        process.stdin.write(_DATA[100:200_000])
        connection.resume_writing()
        process.stdin.write(_DATA[200_000:])
        process.stdin.write_eof()
        # THEN all arrives in order
        assert await process.stdout.read() == _DATA
