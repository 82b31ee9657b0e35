"""Imports and patches asyncssh when SSH is first used. The import takes 140 to 200 ms and is often not needed."""

from __future__ import annotations

import asyncio
import functools
import importlib
import logging
from collections.abc import Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any


async def load() -> None:
    """Imports asyncssh on a thread, so that the UI stays responsive.

    Afterwards, ``import asyncssh`` inside a function is instant. Await this function before importing ``attempt``,
    ``login`` or ``offers`` from ``backends.nodes.ssh``, because those modules import asyncssh at module level.
    """
    if not _import_future().done():
        await asyncio.shield(asyncio.wrap_future(_import_future()))
    _import_future().result()  # re-raises an import error, also for callers that did not wait
    silence_loggers()


@functools.cache
def _import_future() -> Future[None]:
    """Returns a future that completes when asyncssh has been imported. The first call starts the import on a thread.

    Checking ``sys.modules`` instead would not work, because a module is listed there before its import has finished.
    """
    return ThreadPoolExecutor(1).submit(_import_and_patch)


def _import_and_patch() -> None:
    """Imports asyncssh and patches it to use less CPU time. If patching fails, asyncssh is used unpatched."""
    importlib.import_module("asyncssh")
    try:
        _patch()
        _patch_scheduling()
        from backends.nodes.ssh import batching

        batching.install()
    except (ImportError, AttributeError) as error:
        logging.getLogger(__name__).info("asyncssh is used without patches: %s", error)


def _patch() -> None:
    """Applies two process-wide patches that make asyncssh do less work per packet.

    The first patch removes packet logging and disabled log levels. Unpatched, asyncssh formats those lines anyway.

    The second patch stops asyncssh from sending an empty packet before each real packet. Only CBC ciphers need this
    defence (RFC 4251, 9.3.1), so the patch leaves CBC connections unchanged. OpenSSH never sends these empty packets.
    """
    from asyncssh.connection import SSHConnection
    from asyncssh.constants import MSG_IGNORE
    from asyncssh.logging import SSHLogger
    from asyncssh.packet import SSHPacketLogger

    send, log = SSHConnection._send_packet, SSHLogger.log

    def log_if_enabled(self: SSHLogger, level: int, *args: Any, **kwargs: Any) -> None:
        if self.logger.isEnabledFor(level):
            log(self, level, *args, **kwargs)

    def send_packet(self: SSHConnection, pkttype: int, *args: Any, **kwargs: Any) -> None:
        if pkttype != MSG_IGNORE or "cbc" in self.get_extra_info("send_cipher", "cbc"):
            send(self, pkttype, *args, **kwargs)

    SSHConnection._send_packet = send_packet  # type: ignore[method-assign]
    SSHLogger.log = log_if_enabled  # type: ignore[method-assign]
    SSHPacketLogger.log_sent_packet = SSHPacketLogger.log_received_packet = lambda *_, **__: None  # type: ignore[method-assign]


def _patch_scheduling() -> None:
    """Saves a thread switch per connection, and a new keepalive timer per packet.

    asyncssh builds a connection's options on a thread, because they may name files. With ``config=None``, ours do not.

    Any received byte counts as a response to a keepalive, since a whole packet may take long on a slow link.
    """
    from asyncssh.connection import SSHClientConnectionOptions, SSHConnection

    construct_on_thread, reset = SSHClientConnectionOptions.construct, SSHConnection._reset_keepalive_timer
    receive = SSHConnection.data_received

    async def construct(options: Any = None, **kwargs: Any) -> Any:
        if kwargs.get("config", ()) is None:
            return SSHClientConnectionOptions(options, loop=asyncio.get_running_loop(), **kwargs)
        return await construct_on_thread(options, **kwargs)

    def reset_unless_recent(self: SSHConnection) -> None:
        timer = self._keepalive_timer
        if timer is None or timer.when() - self._loop.time() < 0.9 * self._keepalive_interval:
            reset(self)

    def data_received(self: SSHConnection, data: bytes, datatype: int | None = None) -> None:
        self._keepalive_count = 0
        receive(self, data, datatype)

    SSHConnection.data_received = data_received  # type: ignore[method-assign]
    SSHClientConnectionOptions.construct = construct  # type: ignore[method-assign]
    SSHConnection._reset_keepalive_timer = reset_unless_recent  # type: ignore[method-assign]


def offer_host_key_algorithms(connection: Any, names: Sequence[str]) -> None:
    """asyncssh alone would offer only the types of the known keys, and so miss that a key has changed."""
    connection._server_host_key_algs = [name.encode() for name in names]


def fall_back_to_known_key(connection: Any) -> None:
    """Like OpenSSH, accepts a host with an invalid certificate if known_hosts lists the certified key itself."""
    validate = connection._validate_openssh_host_certificate

    def validate_or_look_up(host: str, address: str, port: int, certificate: Any) -> Any:
        try:
            return validate(host, address, port, certificate)
        except ValueError:
            revoked = connection._revoked_host_keys
            if certificate.key in revoked or certificate.signing_key in revoked:
                raise
            if certificate.key not in connection._trusted_host_keys:
                raise
            return certificate.key

    connection._validate_openssh_host_certificate = validate_or_look_up


def silence_loggers() -> None:
    """Keeps asyncssh and asyncio from writing to the terminal if logging is not configured.

    When a connection breaks, asyncio logs ``socket.send() raised exception.``; without a handler, Python writes that to
    stderr, over the UI.
    """
    for name in ("asyncssh", "asyncio"):
        logger = logging.getLogger(name)
        if not any(isinstance(handler, logging.NullHandler) for handler in logger.handlers):
            logger.addHandler(logging.NullHandler())
    asyncssh_logger = logging.getLogger("asyncssh")
    if asyncssh_logger.level == logging.NOTSET:
        asyncssh_logger.setLevel(logging.WARNING)  # it logs each channel at INFO
