"""Imports asyncssh only when SSH is first used. The import takes 140 to 200 ms and is often not needed."""

from __future__ import annotations

import asyncio
import functools
import importlib
import logging
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any


async def load() -> None:
    """Imports asyncssh on a thread, so that the UI stays responsive.

    After that, ``import asyncssh`` inside a function is instant. The modules ``attempt``, ``login`` and ``offers``
    import asyncssh at module level, so do not import them before this has finished.
    """
    if not _import_future().done():
        await asyncio.shield(asyncio.wrap_future(_import_future()))
    _import_future().result()  # re-raises an import error, also for callers that did not wait
    silence_loggers()


@functools.cache
def _import_future() -> Future[None]:
    """Starts importing asyncssh on a thread, once, and returns a future that completes with the import.

    ``sys.modules`` cannot show completion: a module is listed as soon as it starts executing.
    """
    return ThreadPoolExecutor(1).submit(_import_and_patch)


def _import_and_patch() -> None:
    """Imports and patches asyncssh. The patches only save CPU time, so they are skipped if they fail to apply."""
    importlib.import_module("asyncssh")
    try:
        _patch()
    except (ImportError, AttributeError) as error:
        logging.getLogger(__name__).info("asyncssh is used without patches: %s", error)


def _patch() -> None:
    """Patches asyncssh, for the whole process, to do less work per packet.

    One patch turns off the packet log. asyncssh formats a line for each packet even when that log is disabled.

    The other stops asyncssh from sending an empty packet before each real one. The empty packets are a defence that
    only CBC ciphers need (RFC 4251, 9.3.1), so they are kept for those. OpenSSH never sends them.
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
