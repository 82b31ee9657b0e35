"""asyncssh, imported when the first SSH endpoint is used: it costs 140 to 200 ms, and most sessions need none."""

from __future__ import annotations

import asyncio
import functools
import importlib
import logging
from concurrent.futures import Future, ThreadPoolExecutor


async def load() -> None:
    """Imports asyncssh on a thread, so that the screen goes on meanwhile. Afterwards functions import it themselves at
    no cost; at the head of a module it may only be imported under ``TYPE_CHECKING``."""
    if not _importing().done():
        await asyncio.shield(asyncio.wrap_future(_importing()))
    quiet()


@functools.cache
def _importing() -> Future[object]:
    """One import for all who wait. ``sys.modules`` does not tell its end: a module is there from its first line on."""
    return ThreadPoolExecutor(1).submit(importlib.import_module, "asyncssh")


def quiet() -> None:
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
