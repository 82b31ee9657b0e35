"""Finds out which service settings a rolling update changed."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from typing import TYPE_CHECKING, Any

from backends.errors import BackendError
from backends.model import Key
from backends.rollouts.rollout import Rollout

if TYPE_CHECKING:
    from backends.cluster_api import Cluster


class RolloutDiffLoader:
    """Finds the settings that a service update changed by comparing ``Spec`` with ``PreviousSpec``, and caches them."""

    def __init__(self, cluster: Callable[[], Cluster]) -> None:
        self._cluster = cluster
        self._differs: dict[tuple[str, float], tuple[str, ...]] = {}
        self._running: set[asyncio.Task[None]] = set()

    def stop(self) -> None:
        """Cancels pending requests."""
        for task in self._running:
            task.cancel()

    def _spawn(self, work: Coroutine[Any, Any, None]) -> None:
        task = asyncio.create_task(work, name="rollout")
        self._running.add(task)
        task.add_done_callback(self._running.discard)

    def changed_settings(self, run: Rollout, on_loaded: Callable[[], None]) -> tuple[str, ...]:
        """Returns the names of the service settings that an update changed, excluding the image.

        The first call starts loading them and returns an empty tuple; ``on_loaded`` is called when they are ready. Also
        empty if the swarm no longer has the previous spec.
        """
        if run.service.update is None or not run.service.previous_image:
            return ()
        cache_key = (run.service.id, run.started or 0.0)
        if cache_key not in self._differs:
            self._differs[cache_key] = ()
            self._spawn(self._compare(run.service.key, cache_key, on_loaded))
        return self._differs[cache_key]

    async def _compare(self, key: Key, cache_key: tuple[str, float], on_loaded: Callable[[], None]) -> None:
        from backends.change.service.changes import IMAGE, PLATFORMS, changes

        try:
            document = await self._cluster().inspect(key)
        except BackendError:
            return  # the image change is still shown
        before, after = (
            (document.get(name) for name in ("PreviousSpec", "Spec")) if isinstance(document, dict) else (None,) * 2
        )
        if isinstance(before, dict) and isinstance(after, dict):
            # The page shows the image separately.
            named = (one.label() for one in changes(before, after) if one.path[:3] not in (IMAGE, PLATFORMS))
            self._differs[cache_key] = tuple(dict.fromkeys(named))
            on_loaded()
