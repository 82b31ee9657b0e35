"""Logs in to an sshd over an arbitrary byte stream, such as a container's stdin and stdout, or an SSH channel."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable
from typing import Any

import asyncssh
from asyncssh import SSHClientConnection, SSHKey

from backends.nodes.ssh.channels import channel_options
from backends.util.errors import BackendError

#: Maximum packet size of channels. Each packet is decrypted twice in Python, so it is larger than on a plain SSH link.
_TUNNEL_PACKET = 128 << 10
_LOGIN_TIMEOUT = 20.0


class _Tunnel(asyncio.Transport):
    """An adapter that lets asyncssh connect over a pair of ``read`` and ``write`` functions instead of a socket.

    The adapter is passed as the ``tunnel`` argument of ``asyncssh.connect``, and also serves as the asyncio transport.
    The send buffer has no size limit, because SSH's flow control already bounds the unsent data.
    """

    def __init__(
        self, read: Callable[[], Awaitable[bytes]], write: Callable[[bytes], Awaitable[None]], close: Callable[[], None]
    ) -> None:
        super().__init__({"sockname": ("", 0), "peername": ("", 0)})
        self._read, self._write, self._close = read, write, close
        self._unsent: list[bytes] = []
        self._has_unsent = asyncio.Event()
        self._may_read = asyncio.Event()
        self._may_read.set()
        self._tasks: tuple[asyncio.Task[None], ...] = ()

    async def create_connection(self, factory: Callable[[], Any], host: str, port: int) -> tuple[_Tunnel, Any]:
        connection = factory()
        connection.connection_made(self)
        self._tasks = (asyncio.create_task(self._receive(connection)), asyncio.create_task(self._send()))
        for task in self._tasks:
            task.add_done_callback(lambda _: connection.connection_lost(None))
            task.add_done_callback(lambda _: self.abort())
        return self, connection

    def write(self, data: bytes | bytearray | memoryview) -> None:
        self._unsent.append(bytes(data))
        self._has_unsent.set()

    def pause_reading(self) -> None:
        self._may_read.clear()

    def resume_reading(self) -> None:
        self._may_read.set()

    def abort(self) -> None:
        for task in self._tasks:
            task.cancel()
        self._close()

    async def _receive(self, connection: SSHClientConnection) -> None:
        with contextlib.suppress(OSError, BackendError):
            while data := await self._read():
                connection.data_received(data)
                await self._may_read.wait()

    async def _send(self) -> None:
        with contextlib.suppress(OSError, BackendError):
            while await self._has_unsent.wait():
                data, self._unsent = b"".join(self._unsent), []
                self._has_unsent.clear()
                await self._write(data)


async def log_in(
    read: Callable[[], Awaitable[bytes]],
    write: Callable[[bytes], Awaitable[None]],
    close: Callable[[], None],
    *,
    key: SSHKey,
    host_key: SSHKey | None,
    remote: bool = False,
) -> SSHClientConnection:
    """Logs in to an sshd as root, using the private key ``key``. The user's SSH config is ignored.

    ``read`` and ``write`` carry the byte stream to the sshd. ``close`` is called at least once when the stream ends.

    ``host_key=None`` skips host key verification. Use that only if the stream is a container's stdin and stdout,
    obtained directly from the Docker API.

    Set ``remote`` if the stream passes through a swarm manager on another machine. Keepalives then get a longer
    timeout, because a large download may delay them on the connection to that manager.

    Raises ``ConnectionError``.
    """
    tunnel: Any = _Tunnel(read, write, close)
    try:
        return await asyncssh.connect(
            "relay",
            tunnel=tunnel,
            config=None,
            username="root",
            client_keys=[key],
            known_hosts=None if host_key is None else ([host_key], [], []),
            preferred_auth="publickey",
            agent_path=None,
            gss_host=None,
            x509_trusted_certs=None,
            x509_trusted_cert_paths=[],
            kex_algs=["curve25519-sha256", "ecdh-sha2-nistp256"],
            encryption_algs=["aes128-gcm@openssh.com"],
            compression_algs=None,
            login_timeout=_LOGIN_TIMEOUT,
            keepalive_interval=3,
            keepalive_count_max=14 if remote else 2,
        )
    except BaseException as error:
        tunnel.abort()
        if isinstance(error, Exception):  # data from an untrusted peer may cause any exception
            raise ConnectionError(str(error)) from error
        raise


def tunnel_options(connection: SSHClientConnection) -> dict[str, Any]:
    return channel_options(connection, _TUNNEL_PACKET)
