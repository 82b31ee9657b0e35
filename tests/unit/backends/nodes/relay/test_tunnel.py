"""An SSH connection over a pair of functions."""

from __future__ import annotations

import asyncio

import asyncssh

from backends.nodes.relay.tunnel import log_in
from backends.nodes.ssh import library
from tests.unit.backends.nodes.ssh.ssh_double import Rules, key, ssh_host


async def _chatter(process: asyncssh.SSHServerProcess[bytes]) -> None:
    for _ in range(500):
        process.stdout.write(b"x")
    process.exit(0)


async def test_many_packets_in_one_read_all_arrive() -> None:
    # GIVEN a server that sends more packets at once than asyncssh handles without pausing the transport
    await library.load()
    async with asyncio.timeout(60), ssh_host(Rules(no_auth=True, commands={"chatter": _chatter})) as host:
        reader, writer = await asyncio.open_connection("127.0.0.1", host.port)

        async def write(data: bytes) -> None:
            writer.write(data)

        # WHEN its output is read through the tunnel
        keys = {"key": key("id"), "host_key": host.host_key.convert_to_public()}
        async with await log_in(lambda: reader.read(1 << 20), write, writer.close, **keys) as connection:
            done = await connection.run("chatter")
    # THEN it is complete
    assert done.stdout == "x" * 500
