"""Queries Docker engines for the extra data needed to predict what a docker command will do.

An example is the volumes that an image declares, which are not in dnet-tui's cached state of the cluster.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable, Collection, Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from typing import Any

from msgspec import json

from backends.change.steps import Lookup, filters, image_segments, inspect_path, query
from backends.model import Kind, Service, Snapshot
from backends.model.api import Engine
from backends.model.spec import Spec, as_object, nested
from backends.model.surroundings import Routing
from backends.model.wire import container as wire_container
from backends.model.wire import storage as wire_storage
from backends.model.wire import task as wire_task
from backends.nodes.cluster_api import Cluster
from backends.nodes.unprompted import unprompted_engine
from backends.state.data.mounts import named_mounts
from backends.state.data.uses import SERVICES
from backends.util.errors import ApiError, BackendError, NoResponse, NotFound, Unreachable

EngineOf = Callable[[str], Awaitable[Lookup]]
"""A function that connects to a node's engine, given the node ID. Raises ``BackendError`` or ``TimeoutError``."""
OtherTasks = Callable[[Snapshot], Awaitable[Snapshot]]
"""A function that fetches the tasks of all services that a docker command may affect indirectly, and returns the
cluster state with those tasks added. Raises ``BackendError``.
"""
RoutingReader = Callable[[Snapshot], Awaitable[Routing]]
#: Seconds that another node has to connect, and then to answer. If either expires, that node's volumes are inferred
#: from the service spec and the image.
NODE_TIMEOUT = 5.0


async def engine_in_time(cluster: Cluster, node_id: str) -> Engine:
    """The ``EngineOf`` for a cluster. Waits longer if the relay service may have to start."""
    relay = cluster.nodes.relay_service if cluster.nodes else None
    async with asyncio.timeout(max(NODE_TIMEOUT, relay.start_limit if relay and relay.automatic else 0.0)):
        return await unprompted_engine(cluster, node_id)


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
        read_routing: RoutingReader | None = None,
    ) -> None:
        self._read_routing = read_routing
        self.snapshot, self.engine, self._engine_of, self._other_tasks = snapshot, engine, engine_of, other_tasks
        self._responses: dict[tuple[str, str], Any] = {}
        self._unreadable: set[str] = set()
        """IDs of the nodes whose volumes could not be listed. These nodes are not queried again, to avoid repeated
        timeouts.
        """
        self._timed_out: set[str] = set()
        self._refreshed: set[str] = set()
        """IDs of the nodes and services that ``read_stores`` has read."""

    def is_silent(self, node_id: str) -> bool:
        """Returns whether a node did not answer in time, and so may answer the next attempt."""
        return node_id in self._timed_out

    async def read_other_tasks(self) -> None:
        """Adds to ``self.snapshot`` the tasks that the user's docker command could affect indirectly.

        For example, removing one service frees memory, so a pending task of another service may start.
        """
        if self._other_tasks is not None:
            self.snapshot = await self._other_tasks(self.snapshot)

    async def routing(self) -> Routing:
        """Returns the routes of the proxies in ``self.snapshot``."""
        return await self._read_routing(self.snapshot) if self._read_routing is not None else Routing()

    async def read_data(self, services: Collection[Service]) -> None:
        """Like ``read_stores``, for the stores of ``services`` on all nodes."""
        if names := {name for service in services for name, _ in named_mounts(service)}:
            await self.read_stores(names, self.snapshot.nodes)

    async def read_stores(self, names: Collection[str], node_ids: Collection[str]) -> None:
        """Refreshes what ``self.snapshot`` says about volumes and host paths. Raises ``BackendError``."""
        await asyncio.gather(*map(self._read_node, set(node_ids) - self._refreshed))
        ids = {id for name in names for id in SERVICES.ids(self.snapshot, name)} - self._refreshed
        self._refreshed.update(ids, node_ids)
        if ids and self.snapshot.is_manager:
            listed = await self.objects(f"/tasks{query(filters=filters(service=sorted(ids)))}")
            known, fresh = self.snapshot.tasks, wire_task.tasks(json.encode(listed))
            ids = {task.service_id for task in fresh} | {id for id in ids if self.snapshot.services[id].replicas == 0}
            tasks = {id: task for id, task in known.items() if task.service_id not in ids}
            tasks |= {t.id: known[t.id] if t.id in known and known[t.id].version == t.version else t for t in fresh}
            self.snapshot = replace(self.snapshot, tasks=tasks)

    async def _read_node(self, id: str) -> None:
        """Refreshes a node's volumes and containers, if it can be queried."""
        with suppress(BackendError):
            if (listed := await self.volumes(id)) is None:
                return
            rows, now = await self.objects("/containers/json?all=1", id), time.time()
            volumes = wire_storage.volumes(json.encode({"Volumes": [*listed.values()]}), id)
            containers = [each for each in wire_container.containers(json.encode(rows), id, now) if each.mounts]
            old = self.snapshot
            volumes += [each for each in old.volumes.values() if each.node_id != id]
            containers += [each for each in old.containers.values() if each.node_id != id or not each.mounts]
            self.snapshot = replace(
                old,
                volumes={each.id: each for each in volumes},
                containers={each.id: each for each in containers},
                listed_on={**old.listed_on, (Kind.VOLUME, id): now},
            )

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
        engine = await self.connect(node_id)
        with self._noting_silence(node_id):
            async with asyncio.timeout(NODE_TIMEOUT):
                return await engine.call(method, path, body=body)

    async def connect(self, node_id: str) -> Lookup:
        """Returns a node's engine. Raises ``BackendError``."""
        if node_id in ("", self.snapshot.node_id):
            return self.engine
        node = self.snapshot.nodes.get(node_id)
        if self._engine_of is None or node is None or node.state == "down" or node_id in self._timed_out:
            raise Unreachable("The node is not connected.")
        with self._noting_silence(node_id):
            return await self._engine_of(node_id)

    @contextmanager
    def _noting_silence(self, node_id: str) -> Iterator[None]:
        try:
            yield
        except TimeoutError, NoResponse:
            self._timed_out.add(node_id)
            raise Unreachable("The node did not respond in time.") from None

    async def objects(self, path: str, node_id: str = "") -> list[Spec]:
        """Returns the objects that a ``GET`` request such as ``/tasks`` lists; empty if the engine responds with 404.
        Raises ``BackendError``.
        """
        response = await self.read(path, node_id)
        return [as_object(member) for member in response] if isinstance(response, list) else []

    async def attached_containers(self, network_id: str = "") -> dict[str, str]:
        """Returns the node's ID by the ID of each standalone container that runs on an overlay, or on any.

        Swarm keeps a task for each, so no other node is asked.
        """
        nodes = {}
        for task in await self.objects(f"/tasks{query(filters=filters(runtime=['attachment']))}"):
            networks = [nested(attachment, "Network", "ID") for attachment in task.get("NetworksAttachments") or ()]
            if network_id in networks or not network_id:
                container_id = str(nested(task, "Spec", "NetworkAttachmentSpec", "ContainerID") or "")
                nodes[container_id] = str(task.get("NodeID"))
        return nodes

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
