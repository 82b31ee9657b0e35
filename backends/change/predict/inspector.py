"""Queries Docker engines for the extra data needed to predict what a docker command will do.

An example is the volumes that an image declares, which are not in dnet-tui's cached state of the cluster.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection
from dataclasses import replace
from typing import Any

from backends.change.steps import Lookup, filters, image_segments, inspect_path, query
from backends.model import Snapshot, Volume
from backends.model.spec import Spec, as_object, nested
from backends.util.errors import ApiError, BackendError, NotFound, Unreachable

EngineOf = Callable[[str], Awaitable[Lookup]]
"""A function that connects to a node's engine, given the node ID. Raises ``BackendError``."""
OtherTasks = Callable[[Snapshot], Awaitable[Snapshot]]
"""A function that fetches the tasks of all services that a docker command may affect indirectly, and returns the
cluster state with those tasks added. Raises ``BackendError``.
"""
#: Timeout in seconds for querying another node. If it expires, that node's volumes are inferred from the service spec
#: and the image.
NODE_TIMEOUT = 5.0


def _tasks_path(service: str) -> str:
    return f"/tasks{query(filters=filters(service=[service]))}"


class Inspector:
    """Runs the read-only API queries needed to predict what a docker command will do, and caches them.

    It can query both the engine that will receive the command and the engines of other nodes.
    """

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
        """IDs of the nodes whose volumes could not be listed. These nodes are not queried again, to avoid repeated
        timeouts.
        """
        self._timed_out: set[str] = set()

    async def read_other_tasks(self) -> None:
        """Adds to ``self.snapshot`` the tasks that the user's docker command could affect indirectly.

        For example, removing one service frees memory, so a pending task of another service may start.
        """
        if self._other_tasks is not None:
            self.snapshot = await self._other_tasks(self.snapshot)

    async def read_volumes(self, node_ids: Collection[str]) -> set[str]:
        """Fetches the volumes of the given nodes and stores them in ``self.snapshot``. Returns the IDs of the nodes
        that could not be queried.
        """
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
        """Sends a ``GET`` to a node's engine and caches the response. Returns ``None`` if the object does not exist.
        Raises ``BackendError``.
        """
        key = ("" if node_id == self.snapshot.node_id else node_id, path)
        if key not in self._responses:
            try:
                self._responses[key] = await self.call("GET", path, node_id)
            except NotFound:
                self._responses[key] = None
        return self._responses[key]

    async def read_services(self, ids: Collection[str]) -> None:
        """Fetches the services with the given IDs, and their tasks, into the cache.

        This takes two API requests in total, however many services there are. ``self.service`` and ``self.tasks`` then
        use the cached data.
        """
        services = {str(each.get("ID")): each for each in await self.objects("/services")}
        tasks: dict[Any, list[Spec]] = {}
        for task in await self.objects("/tasks"):
            tasks.setdefault(task.get("ServiceID"), []).append(task)
        for id in services.keys() & ids:
            self._responses["", inspect_path("services", id)] = services[id]
            self._responses["", _tasks_path(id)] = tasks.get(id, [])

    async def service(self, name: str) -> Any:
        """Returns a service's inspect data, or ``None`` if it does not exist. Raises ``BackendError``."""
        return await self.read(inspect_path("services", name))

    async def tasks(self, service: str) -> list[Spec]:
        """Returns the tasks of a service. Raises ``BackendError``."""
        return await self.objects(_tasks_path(service))

    async def call(self, method: str, path: str, node_id: str = "", body: Spec | None = None) -> Any:
        """Sends a read-only API request to a node's engine, without caching the response. Raises ``BackendError``."""
        if node_id in ("", self.snapshot.node_id):
            return await self.engine.call(method, path, body=body)
        node = self.snapshot.nodes.get(node_id)
        if self._engine_of is None or node is None or node.state == "down" or node_id in self._timed_out:
            raise Unreachable("The node is not connected.")
        try:
            async with asyncio.timeout(NODE_TIMEOUT):
                return await (await self._engine_of(node_id)).call(method, path, body=body)
        except TimeoutError:
            self._timed_out.add(node_id)
            raise Unreachable("The node did not respond in time.") from None

    async def objects(self, path: str, node_id: str = "") -> list[Spec]:
        """Returns the objects that a ``GET`` request such as ``/tasks`` lists; empty if the engine responds with 404.
        Raises ``BackendError``.
        """
        response = await self.read(path, node_id)
        return [as_object(member) for member in response] if isinstance(response, list) else []

    async def image_volumes(self, reference: str) -> tuple[str, ...] | None:
        """Returns the paths of an image's ``VOLUME`` instructions.

        Returns ``None`` if the image is not present on ``self.engine``.
        """
        try:
            image = await self.read(f"/images/{image_segments(reference)}/json")
        except ApiError:  # the image reference is invalid
            return None
        return tuple(as_object(nested(image, "Config", "Volumes"))) if image else None

    async def volumes(self, node_id: str) -> dict[str, Spec] | None:
        """Returns a node's volumes by name, or ``None`` if the node cannot be queried."""
        if node_id not in self._unreadable:
            try:
                listed = nested(await self.read("/volumes", node_id), "Volumes") or ()
                return {str(volume.get("Name")): volume for volume in map(as_object, listed)}
            except BackendError:
                self._unreadable.add(node_id)
        return None
