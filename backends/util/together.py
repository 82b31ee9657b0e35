"""Runs coroutines side by side, as one step that fails as a whole."""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine, Iterable

from backends.util.errors import BackendError


async def together(coroutines: Iterable[Coroutine[object, object, object]]) -> None:
    """Raises the first ``BackendError``. Unlike ``asyncio.gather``, it first cancels the others and waits for them."""
    try:
        async with asyncio.TaskGroup() as group:
            for coroutine in coroutines:
                group.create_task(coroutine)
    except* BackendError as errors:
        raise errors.exceptions[0] from None
