"""An SSH connection over a pair of functions."""

from __future__ import annotations

import asyncio

import asyncssh

from backends.nodes.relay.tunnel import log_in
from backends.nodes.ssh import library


class _OpenServer(asyncssh.SSHServer):
    def begin_auth(self, username: str) -> bool:
        return False


def _chatter(process: asyncssh.SSHServerProcess[str]) -> None:
    for _ in range(500):
        process.stdout.write("x")
    process.exit(0)


async def test_many_packets_in_one_read_all_arrive() -> None:
    # GIVEN a server that sends more packets at once than asyncssh handles without pausing the transport
    await library.load()
    key = asyncssh.generate_private_key("ssh-ed25519")
    serving = {"server_factory": _OpenServer, "server_host_keys": [key], "process_factory": _chatter}
    async with asyncio.timeout(60), asyncssh.listen("127.0.0.1", 0, **serving) as server:
        reader, writer = await asyncio.open_connection("127.0.0.1", server.get_port())

        async def write(data: bytes) -> None:
            writer.write(data)

        # WHEN its output is read through the tunnel
        keys = {"key": key, "host_key": key.convert_to_public()}
        async with await log_in(lambda: reader.read(1 << 20), write, writer.close, **keys) as connection:
            done = await connection.run("chatter")
    # THEN it is complete
    assert done.stdout == "x" * 500
