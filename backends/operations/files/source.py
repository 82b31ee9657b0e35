"""Finds the container through which files are read. A volume or bind source gets a temporary one."""

from __future__ import annotations

import asyncio
import secrets
from dataclasses import replace

from backends.model import Container, Key, Kind
from backends.model.api import EngineSession, Json
from backends.model.relay import HELPER, NAME_PREFIX
from backends.nodes.cluster_api import Cluster
from backends.nodes.probe import helper
from backends.nodes.volumes.container import isolation
from backends.nodes.volumes.data import NodeData
from backends.nodes.volumes.script import MOUNT
from backends.operations.files.folder import Folder, list_folder
from backends.operations.port_forwards import container_at
from backends.util.errors import BackendError


class FileSource:
    """The files of a container, task or volume. A volume stays mounted, read-only, until ``close``."""

    def __init__(self, cluster: Cluster, key: Key) -> None:
        self._cluster, self.key, self._lock = cluster, key, asyncio.Lock()
        self._helper: tuple[str, EngineSession] | None = None
        self.root = MOUNT if key.kind is Kind.VOLUME else ""
        """Precedes the paths that the user sees."""

    async def container(self) -> Container:
        """Raises ``BackendError``."""
        if self.key.kind is not Kind.VOLUME:
            return await container_at(self._cluster, self.key)
        node_id, _, name = self.key.id.partition("/")
        async with self._lock:
            if self._helper is None:
                engine = await self._cluster.engine_at(node_id)
                mount = await NodeData(engine, name, self._cluster.snapshot.node_name(node_id)).read_only_mount()
                host: dict[str, Json] = {**isolation(writes=False), "Mounts": [mount]}
                own_name = f"{NAME_PREFIX}files-{secrets.token_hex(4)}"
                # ``cat`` exits when the connection ends, and the engine then removes the container.
                self._helper = await helper.run(engine, ("cat",), host, name=own_name, kill=False)
            return Container(id=self._helper[0], name=name, node_id=node_id, labels={HELPER: "1"})

    async def folder(self, path: str) -> Folder:
        listed = await list_folder(self._cluster, await self.container(), self.root + path)
        if not f"{listed.path}/".startswith(f"{self.root}/"):
            raise BackendError(f"{path} is a link that leads out of the volume.")
        return replace(listed, path=listed.path.removeprefix(self.root) or "/")

    async def close(self) -> None:
        async with self._lock:
            running, self._helper = self._helper, None
            if running is not None:
                await running[1].close()
