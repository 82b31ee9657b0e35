"""asyncssh, imported when the first SSH endpoint is used: it costs 140 to 200 ms, and most sessions need none."""

from __future__ import annotations

import asyncio
import functools
import logging
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any


async def load() -> None:
    """Imports asyncssh on a thread, so that the screen goes on meanwhile. Afterwards functions import it themselves at
    no cost; at the head of a module it may only be imported under ``TYPE_CHECKING``."""
    if not _import_future().done():
        await asyncio.shield(asyncio.wrap_future(_import_future()))
    _import_future().result()  # raises its error, also for those who did not wait
    silence_loggers()


@functools.cache
def _import_future() -> Future[None]:
    """One import for all who wait. ``sys.modules`` does not tell its end: a module is there from its first line on."""
    return ThreadPoolExecutor(1).submit(_import_and_patch)


def _import_and_patch() -> None:
    """Imports asyncssh, and turns off for the whole process two things that it does for each packet.

    It words a line for its packet log, which we never switch on. And it sends an empty packet first, which guards
    ciphers in CBC mode (RFC 4251, 9.3.1) and is kept for those; OpenSSH sends none.
    """
    from asyncssh.connection import SSHConnection
    from asyncssh.constants import MSG_IGNORE
    from asyncssh.packet import SSHPacketLogger

    send = SSHConnection.send_packet

    def send_packet(self: SSHConnection, pkttype: int, *args: bytes, **kwargs: Any) -> None:
        if pkttype != MSG_IGNORE or "cbc" in self.get_extra_info("send_cipher", "cbc"):
            send(self, pkttype, *args, **kwargs)

    SSHConnection.send_packet = send_packet  # type: ignore[method-assign]
    SSHPacketLogger.log_sent_packet = SSHPacketLogger.log_received_packet = lambda *_, **__: None  # type: ignore[method-assign]


def silence_loggers() -> None:
    """Keeps asyncssh and asyncio from writing to the terminal if logging is not configured.

    At the end of a cut connection asyncio logs ``socket.send() raised exception.``; without any handler Python writes
    that to stderr, over the screen.
    """
    for name in ("asyncssh", "asyncio"):
        logger = logging.getLogger(name)
        if not any(isinstance(handler, logging.NullHandler) for handler in logger.handlers):
            logger.addHandler(logging.NullHandler())
    asyncssh_logger = logging.getLogger("asyncssh")
    if asyncssh_logger.level == logging.NOTSET:
        asyncssh_logger.setLevel(logging.WARNING)  # it logs each channel at INFO
