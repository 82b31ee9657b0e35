"""Docker's disk usage on each node and what a clean-up would reclaim: ``docker system df`` for every engine."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from types import MappingProxyType
from typing import Any

from backends.change.clean_up import CleanUp, plan_clean_up
from backends.change.network_survey import AT_ONCE
from backends.model import RUNNING, Image, Key, Kind, Node, Snapshot, Volume
from backends.model.api import Json
from backends.model.spec import nested
from backends.model.wire import rfc3339
from backends.nodes.cluster_api import Cluster
from backends.nodes.containerd_root import containerd_root
from backends.state.health import skip_reason
from backends.state.relations import relations
from backends.util import quoting
from backends.util.errors import BackendError
from backends.util.wording import listing

#: Timeout per node, in seconds. The engine has to measure every volume.
LIMIT = 120.0
#: Timeout for ``df``, in seconds.
_DF_TIMEOUT = 10.0
_Items = Sequence[Mapping[str, Any]]
#: Number of largest items kept per node.
_LARGEST = 40


@dataclass(frozen=True, slots=True)
class DiskItem:
    what: str
    """A label such as ``volume mysql-data``."""
    size: int
    used_by: str = ""
    frees: int | None = None
    """Bytes reclaimed by removing the object; ``None`` if it is still needed."""
    keep_reason: str = ""
    """The reason why a clean-up keeps the object although no container uses it."""


@dataclass(frozen=True, slots=True)
class DiskUse:
    """Disk usage of one node, in bytes."""

    node_id: str
    node: str
    """Host name."""
    problem: str = ""
    """A short reason why the node's disk usage is unknown; empty if it is known."""
    images: int = 0
    containers: int = 0
    volumes: int = 0
    cache: int = 0
    freed: Mapping[str, tuple[int, int]] = field(default_factory=dict)
    """Maps ``image``, ``container`` and ``cache`` to the (count, bytes) that a clean-up of the node would remove.

    The ``volume`` entry counts unused volumes, although a clean-up never removes them.
    """
    largest: tuple[DiskItem, ...] = ()
    disk: tuple[int, int] | None = None
    """(used, total) bytes of the file system that holds Docker's data; ``None`` if unknown."""
    clean_up: CleanUp = field(default_factory=CleanUp)

    @property
    def key(self) -> Key:
        return Key(Kind.NODE, self.node_id)

    @property
    def total(self) -> int:
        """Total bytes used by images, containers, volumes and the build cache."""
        return self.images + self.containers + self.volumes + self.cache

    @property
    def frees(self) -> int:
        """The bytes that cleaning up the node would free. Volumes are not counted, since a clean-up keeps them."""
        return sum(size for what, (_, size) in self.freed.items() if what != "volume")


def disk_use(response: Json, snapshot: Snapshot, node_id: str, clean_up: CleanUp) -> DiskUse:
    """Parses a ``GET /system/df`` response. ``snapshot`` is used to find the services that mount a volume."""
    containers = _items(response, "Containers", "ContainerUsage")
    by_kind = {
        "cache": [*_cache(_items(response, "BuildCache", "BuildCacheUsage"), clean_up)],
        "image": [*_images(_items(response, "Images", "ImageUsage"), containers, clean_up)],
        "container": [*_containers(containers, clean_up)],
        "volume": [*_volumes(_items(response, "Volumes", "VolumeUsage"), containers, snapshot, node_id)],
    }
    sums = {kind: sum(item.size for item in items) for kind, items in by_kind.items()}
    freed = {}
    for kind, items in by_kind.items():
        reclaimable = [item.frees for item in items if item.frees is not None]
        freed[kind] = len(reclaimable), sum(reclaimable)
    cache = DiskItem(
        "build cache", sums["cache"], "running builds" if any(record.used_by for record in by_kind["cache"]) else ""
    )
    shown = [cache, *by_kind["image"], *by_kind["container"], *by_kind["volume"]]
    return DiskUse(
        node_id,
        snapshot.node_name(node_id),
        # Layers that images share count once.
        images=int(nested(response, "LayersSize") or nested(response, "ImageUsage", "TotalSize") or 0),
        containers=sums["container"],
        volumes=sums["volume"],
        cache=sums["cache"],
        freed=freed,
        clean_up=clean_up,
        largest=tuple(sorted((item for item in shown if item.size), key=lambda item: -item.size)[:_LARGEST]),
    )


def _items(response: Json, name: str, newer: str) -> _Items:
    """Returns the items in one section of a ``/system/df`` response, such as its images.

    API 1.52 renamed the sections. ``name`` is the old key, such as ``Images``. ``newer`` is the new key, such as
    ``ImageUsage``.
    """
    return [item for item in nested(response, name) or nested(response, newer, "Items") or () if isinstance(item, dict)]


def _name(container: Mapping[str, Any]) -> str:
    """Returns a container's name, without the task ID suffix."""
    name = str(next(iter(container.get("Names") or ()), "")).removeprefix("/")
    return name.rpartition(".")[0] if nested(container, "Labels", "com.docker.swarm.task.id") else name


def _images(items: _Items, containers: _Items, clean_up: CleanUp) -> Iterator[DiskItem]:
    used: dict[str, list[str]] = {}
    for container in containers:
        used.setdefault(str(container.get("ImageID")), []).append(_name(container))
    images = {
        id: Image(
            image_id=id,
            tags=tuple(item.get("RepoTags") or ()),
            digests=tuple(item.get("RepoDigests") or ()),
            size=int(item.get("Size") or 0),
        )
        for item in items
        if (id := str(item.get("Id", "")))
    }
    shared = {str(item.get("Id")): max(0, int(item.get("SharedSize") or 0)) for item in items}
    for id, image in images.items():
        removed = id in clean_up.images
        filtered = "kept by docker's pruneFilters" if clean_up.filters else ""
        keep_reason = "" if removed or id in used else clean_up.kept.get(id, filtered)
        frees = image.size - shared[id] if removed else None
        yield DiskItem(f"image {image.name}", image.size, listing(used.get(id, ())), frees, keep_reason)


def _containers(items: _Items, clean_up: CleanUp) -> Iterator[DiskItem]:
    for item in items:
        size, runs = int(item.get("SizeRw") or 0), item.get("State") in RUNNING
        frees = size if item.get("Id") in clean_up.containers else None
        yield DiskItem(f"container {_name(item)}", size, "running" if runs else "", frees)


def _volumes(items: _Items, containers: _Items, snapshot: Snapshot, node_id: str) -> Iterator[DiskItem]:
    used: dict[str, list[str]] = {}
    for container in containers:
        for mount in container.get("Mounts") or ():
            used.setdefault(str(nested(mount, "Name")), []).append(_name(container))
    volumes = [Volume(name=str(item.get("Name", "")), node_id=node_id) for item in items]
    with_volumes = replace(snapshot, volumes=MappingProxyType({volume.id: volume for volume in volumes}))
    for item, volume in zip(items, volumes, strict=True):
        size = max(0, int(nested(item, "UsageData", "Size") or 0))
        services = [service.name for service in relations(with_volumes).users(volume.key).services]
        names = used.get(volume.name, services)
        yield DiskItem(f"volume {volume.name}", size, listing(names), None if names else size)


def _cache(items: _Items, clean_up: CleanUp) -> Iterator[DiskItem]:
    until, by_id = clean_up.cache_until, {item.get("ID"): item for item in items}
    recent = [item for item in items if until is not None and (rfc3339.parse(item.get("LastUsedAt")) or 0) > until]
    kept = {item.get("ID") for item in recent}
    while recent:  # the parents of a kept cache record are kept too
        item = recent.pop()
        # Some engines write the key with a space.
        for id in (item.get("Parent"), *(item.get("Parents") or item.get(" Parents") or ())):
            if id in by_id and id not in kept:
                kept.add(id)
                recent.append(by_id[id])
    for item in items:
        size = 0 if item.get("Shared") else int(item.get("Size") or 0)
        stays = item.get("InUse") or item.get("ID") in kept or clean_up.refusal
        yield DiskItem("build cache", size, "running builds" if item.get("InUse") else "", None if stays else size)


async def query_all(cluster: Cluster) -> tuple[DiskUse, ...]:
    """Returns the disk usage of every node. For a node that cannot be queried, only ``problem`` is filled in."""
    snapshot, gate = cluster.snapshot, asyncio.Semaphore(AT_ONCE)

    async def query_node(node_id: str, node: Node | None) -> DiskUse:
        # Do not skip a node merely because it has not been contacted yet: engine_at connects to it.
        tried = node is not None and (node.state == "down" or node_id in snapshot.links)
        access = cluster.nodes.access_status(node_id) if cluster.nodes else None
        why = skip_reason(node, snapshot, access) if node is not None and tried else ""
        if why:
            return DiskUse(node_id, snapshot.node_name(node_id), why)
        try:
            async with gate:
                engine = await cluster.engine_at(node_id)
                response = await engine.call("GET", "/system/df?verbose=1", timeout=LIMIT)
                clean_up = await plan_clean_up(cluster, node_id)
        except BackendError as error:
            return DiskUse(node_id, snapshot.node_name(node_id), str(error).rstrip("."))
        disk = await _disk(cluster, node_id)
        return replace(disk_use(response, cluster.snapshot, node_id, clean_up), disk=disk)

    nodes: Mapping[str, Node | None] = snapshot.nodes or {snapshot.node_id: None}
    return tuple(await asyncio.gather(*(query_node(id, node) for id, node in nodes.items())))


async def _disk(cluster: Cluster, node_id: str) -> tuple[int, int] | None:
    """Returns (used bytes, total bytes) of the file system that holds Docker's data on a node.

    If containerd stores its data on a fuller file system, returns the figures for that one. Returns ``None`` if ``df``
    cannot be run on the node.
    """
    if cluster.nodes is None:
        return None
    with contextlib.suppress(BackendError, ValueError, IndexError, ZeroDivisionError):
        engine = await (await cluster.engine_at(node_id)).info()
        disks = []
        for folder in (engine.root_dir or "/var/lib/docker", await containerd_root(cluster.nodes, node_id, engine)):
            if folder:
                done = await cluster.nodes.run(node_id, quoting.join(["df", "-Pk", folder]), limit=_DF_TIMEOUT)
                cells = done.stdout.decode("utf-8", "replace").splitlines()[1].split()
                disks.append((int(cells[2]) * 1024, (int(cells[2]) + int(cells[3])) * 1024))
        return max(disks, key=lambda disk: disk[0] / disk[1])
    return None
