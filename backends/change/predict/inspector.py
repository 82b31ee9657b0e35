"""The reads that a prediction needs beyond the snapshot."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection
from dataclasses import replace
from typing import Any

from backends.change.spec import Spec, as_object, nested
from backends.change.steps import Lookup, image_segments
from backends.errors import ApiError, BackendError, NotFound, Unreachable
from backends.model import Snapshot, Volume

EngineOf = Callable[[str], Awaitable[Lookup]]
"""Connects to the engine of a node, by ID. Raises ``BackendError``."""
OtherTasks = Callable[[Snapshot], Awaitable[Snapshot]]
"""Lists the tasks of other services that a change may affect. Raises ``BackendError``."""
#: Seconds that a plan waits for another node. After that its volumes are derived from the spec and the image.
NODE_TIMEOUT = 5.0


class Inspector:
    """Reads from a plan's engine and from other nodes, caching each response."""

    def __init__(
        self,
        snapshot: Snapshot,
        engine: Lookup,
        engine_of: EngineOf | None = None,
        other_tasks: OtherTasks | None = None,
    ) -> None:
        self.snapshot, self.engine, self._engine_of, self._other_tasks = snapshot, engine, engine_of, other_tasks
        self._responses: dict[tuple[str, str], Any] = {}
        self._unreadable: set[str] = set()
        """Nodes whose volumes could not be listed; a plan waits for each only once."""
        self._timed_out: set[str] = set()

    async def read_other_tasks(self) -> None:
        """Adds the tasks of other services to the snapshot."""
        if self._other_tasks is not None:
            self.snapshot = await self._other_tasks(self.snapshot)

    async def read_volumes(self, node_ids: Collection[str]) -> set[str]:
        """Puts the current volumes of these nodes into the snapshot. Returns the nodes that cannot be read."""
        listings = dict(zip(node_ids, await asyncio.gather(*map(self.volumes, node_ids)), strict=True))
        volumes = [volume for volume in self.snapshot.volumes.values() if listings.get(volume.node_id) is None]
        volumes += [
            Volume(name=name, node_id=id, driver=str(v.get("Driver") or "local"), options=as_object(v.get("Options")))
            for id, listed in listings.items()
            for name, v in (listed or {}).items()
        ]
        if listings:
            self.snapshot = replace(self.snapshot, volumes={volume.id: volume for volume in volumes})
        return {id for id, listed in listings.items() if listed is None}

    async def read(self, path: str, node_id: str = "") -> Any:
        """The response to a GET, ``None`` for a missing object. Raises ``BackendError``."""
        key = ("" if node_id == self.snapshot.node_id else node_id, path)
        if key not in self._responses:
            try:
                self._responses[key] = await (self._remote(*key) if key[0] else self.engine.call("GET", path))
            except NotFound:
                self._responses[key] = None
        return self._responses[key]

    async def _remote(self, node_id: str, path: str) -> Any:
        node = self.snapshot.nodes.get(node_id)
        if self._engine_of is None or node is None or node.state == "down" or node_id in self._timed_out:
            raise Unreachable("The node is not connected.")
        try:
            async with asyncio.timeout(NODE_TIMEOUT):
                return await (await self._engine_of(node_id)).call("GET", path)
        except TimeoutError:
            self._timed_out.add(node_id)
            raise Unreachable("The node did not respond in time.") from None

    async def objects(self, path: str, node_id: str = "") -> list[Spec]:
        """Returns the items of a list response. Raises ``BackendError``."""
        response = await self.read(path, node_id)
        return [as_object(member) for member in response] if isinstance(response, list) else []

    async def image_volumes(self, reference: str) -> tuple[str, ...] | None:
        """The paths of an image's ``VOLUME`` instructions; ``None`` where this engine does not have the image."""
        try:
            image = await self.read(f"/images/{image_segments(reference)}/json")
        except ApiError:  # no valid reference
            return None
        return tuple(as_object(nested(image, "Config", "Volumes"))) if image else None

    async def volumes(self, node_id: str) -> dict[str, Spec] | None:
        """The volumes of a node by name; ``None`` where that node cannot be read."""
        if node_id not in self._unreadable:
            try:
                listed = nested(await self.read("/volumes", node_id), "Volumes") or ()
                return {str(volume.get("Name")): volume for volume in map(as_object, listed)}
            except BackendError:
                self._unreadable.add(node_id)
        return None

    async def try_objects(self, path: str, node_id: str) -> list[Spec] | None:
        """Like ``objects``, but returns ``None`` if the node cannot be read."""
        try:
            return await self.objects(path, node_id)
        except BackendError:
            return None
