"""Reads reverse proxies' static configuration files, and the ports on which their backends listen.

Neither is part of the cluster state that dnet-tui keeps loaded.
"""

from __future__ import annotations

import asyncio
import base64
import posixpath
import tarfile
from collections.abc import Collection, Iterable
from typing import BinaryIO

from backends.diagnosis.proxy.model import Listeners, ReverseProxy
from backends.diagnosis.proxy.settings import StaticFiles, proxies
from backends.model import Key, Kind, Snapshot
from backends.nodes.cluster_api import Cluster
from backends.nodes.probe.responses import ContainerNetState
from backends.state.relations import relations
from backends.util.errors import BackendError

_MAX_FILE = 256 << 10
#: Seconds for each read.
_TIMEOUT = 2.0


async def read_static_files(cluster: Cluster) -> StaticFiles:
    """Reads the static configuration file, such as ``traefik.yml``, of each proxy. Never raises ``BackendError``."""
    snapshot, files = cluster.snapshot, dict[str, tuple[str, str] | None]()

    async def read(proxy: ReverseProxy) -> None:
        try:
            async with asyncio.timeout(_TIMEOUT):
                files[proxy.workload.key.id] = await _static_file(cluster, proxy)
        except BackendError, TimeoutError, LookupError, ValueError, tarfile.TarError:
            pass  # its settings stay unknown

    await asyncio.gather(*(read(one) for one in proxies(snapshot, {}) if one.files))
    return files


async def read_listeners(
    cluster: Cluster, keys: Iterable[Key], nodes: Collection[str], min_age: float = 0
) -> Listeners:
    """Returns the TCP ports on which the given services and containers listen.

    The result maps each object's ID to its ports. A port maps to ``False`` if it is bound only to loopback.

    For a service, its oldest container on one of ``nodes`` is inspected. A container younger than ``min_age`` seconds
    is skipped, as it may not have opened all its ports yet.
    """
    listeners: dict[str, dict[int, bool]] = {}

    async def read(key: Key) -> None:
        for node_id, id in [one for one in _containers(cluster.snapshot, key) if one[0] in nodes][:1]:
            state = await cluster.inside.request(node_id, ContainerNetState, "container", timeout=_TIMEOUT, at=id)
            if state is not None and state.seconds >= min_age:
                sockets = [one for one in state.sockets if (one.state, one.protocol) == ("listening", "tcp")]
                public = {one.port for one in sockets if not one.local.startswith("127.") and one.local != "::1"}
                listeners[key.id] = {one.port: one.port in public for one in sockets}

    await asyncio.gather(*map(read, set(keys)))
    return listeners


def _containers(snapshot: Snapshot, key: Key) -> list[tuple[str, str]]:
    """Returns a (node ID, container ID) pair for each running task of a service, oldest first.

    If ``key`` identifies a container instead of a service, returns the pair for that container.
    """
    if key.kind is Kind.CONTAINER:
        return [(one.node_id, one.id) for one in [snapshot.containers.get(key.id)] if one is not None]
    tasks = [one for one in relations(snapshot).tasks_of(key.id) if one.is_up]
    return [(one.node_id, one.container_id) for one in sorted(tasks, key=lambda one: one.created or 0.0)]


async def _static_file(cluster: Cluster, proxy: ReverseProxy) -> tuple[str, str] | None:
    """Returns the path and text of Traefik's static configuration file; ``None`` if there is no such file.

    Raises ``LookupError`` if the file cannot be read.
    """
    snapshot, key = cluster.snapshot, proxy.workload.key
    service, configs, secrets = snapshot.services.get(key.id), {}, set()
    if service is not None:
        pairs = zip(service.configs, service.config_ids, strict=False)
        configs = {posixpath.join("/", path): id for (_, path), id in pairs}
        secrets = {posixpath.join("/run/secrets", path) for _, path in service.secrets}
    for path in sorted(proxy.files, key=lambda one: one not in configs and one not in secrets):
        if path in configs:
            match await cluster.inspect(Key(Kind.CONFIG, configs[path])):
                case {"Spec": {"Data": str(data), **spec}} if not spec.get("Templating"):
                    return path, base64.b64decode(data).decode()
        if path in configs or path in secrets:
            raise LookupError(path)
        node_id, id = min(_containers(snapshot, key), key=lambda one: one[0] != snapshot.node_id)
        engine = await cluster.engine_at(node_id)
        if await engine.path_stat(id, path) is not None:
            return path, await engine.read_files(id, path, _first_file)
    return None


def _first_file(stream: BinaryIO) -> str:
    with tarfile.open(fileobj=stream, mode="r|") as archive:
        member = archive.next()
        file = archive.extractfile(member) if member and member.isfile() and member.size <= _MAX_FILE else None
        if file is None:
            raise LookupError("not a small regular file")
        return file.read().decode()
