"""Waits until a condition on the cluster state becomes true."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Protocol

from backends.model import Changes


class ChangeSource(Protocol):
    def subscribe(self, listener: Callable[[Changes], None]) -> Callable[[], None]: ...


async def wait_until(cluster: ChangeSource, condition: Callable[[], bool], timeout: float | None) -> bool:
    """Waits until a change of the cluster makes ``condition`` true. Returns ``False`` after ``timeout`` seconds."""
    updated = asyncio.Event()
    unsubscribe = cluster.subscribe(lambda _: updated.set())
    try:
        async with asyncio.timeout(timeout) as limit:
            while not condition():
                updated.clear()
                await updated.wait()
    except TimeoutError:
        if not limit.expired():
            raise
        return False
    finally:
        unsubscribe()
    return True
