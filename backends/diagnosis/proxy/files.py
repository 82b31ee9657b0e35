"""Reads a proxy's configuration files from its container, or from the swarm configs that it mounts."""

from __future__ import annotations

import asyncio
import base64
import posixpath
import tarfile
from dataclasses import dataclass, field
from functools import partial
from typing import BinaryIO

from backends.model import Key, Kind, Snapshot
from backends.model.api import Engine
from backends.nodes.cluster_api import Cluster
from backends.state.relations import relations

_MAX_FILE = 4 << 20
#: Bytes of a directory, including the files that are passed over, such as a log.
_MAX_FOLDER = 64 << 20
_MAX_LINKS = 50
#: Seconds to wait for a node that is not connected yet.
_CONNECT_TIMEOUT = 2.0


class FileNotRead(LookupError):
    """Its text completes a sentence about a file or directory."""


def containers_of(snapshot: Snapshot, key: Key) -> list[tuple[str, str]]:
    """Returns (node ID, container ID) of a container, or of each running task of a service, oldest first."""
    if key.kind is Kind.CONTAINER:
        return [(one.node_id, one.id) for one in [snapshot.containers.get(key.id)] if one is not None]
    tasks = [one for one in relations(snapshot).tasks_of(key.id) if one.is_up]
    return [(one.node_id, one.container_id) for one in sorted(tasks, key=lambda one: one.created or 0.0)]


class ProxyFileReader:
    """Its methods raise ``FileNotRead``, ``BackendError``, ``TimeoutError``, ``ValueError`` and ``TarError``."""

    def __init__(self, cluster: Cluster, snapshot: Snapshot, key: Key) -> None:
        self._cluster, self._snapshot, self._key = cluster, snapshot, key
        self._configs: dict[str, str] = {}
        self._secrets: set[str] = set()
        if (service := snapshot.services.get(key.id)) is not None:
            pairs = zip(service.configs, service.config_ids, strict=False)
            self._configs = {posixpath.join("/", path): id for (_, path), id in pairs}
            self._secrets = {posixpath.join("/run/secrets", path) for _, path in service.secrets}

    def is_from_swarm(self, path: str) -> bool:
        """Whether it is a config or secret. An archive of the container shows those as empty."""
        return path in self._configs or path in self._secrets

    def from_swarm_in(self, folder: str) -> list[str]:
        return [path for path in (*self._configs, *self._secrets) if path.startswith(f"{folder}/")]

    async def text(self, path: str) -> str | None:
        """Returns ``None`` if the file does not exist."""
        if path in self._configs:
            match await self._cluster.inspect(Key(Kind.CONFIG, self._configs[path])):
                case {"Spec": {"Data": str(data), **spec}} if not spec.get("Templating"):
                    return base64.b64decode(data).decode(errors="replace")
            raise FileNotRead("it is a template")
        if path in self._secrets:
            raise FileNotRead("it is a secret")
        engine, id = await self._container()
        stat = await engine.path_stat(id, path)
        return None if stat is None else await engine.read_files(id, stat.target or path, _first_file)

    async def folder(self, path: str, suffixes: tuple[str, ...]) -> dict[str, str]:
        """Returns the texts of the files with one of ``suffixes``, by path, without the configs and secrets."""
        engine, id = await self._container()
        stat = await engine.path_stat(id, path)
        if stat is None:
            raise FileNotRead("it does not exist")
        contents = await engine.read_files(id, stat.target or path, partial(_matching_files, path, suffixes))
        if len(contents.links) > _MAX_LINKS:
            raise FileNotRead(f"it has over {_MAX_LINKS} symbolic links")
        for link in contents.links:
            contents.texts[link] = await self.text(link) or ""
        return {name: text for name, text in contents.texts.items() if not self.is_from_swarm(name)}

    async def _container(self) -> tuple[Engine, str]:
        containers = containers_of(self._snapshot, self._key)
        if not containers:
            raise FileNotRead("the proxy has no running task")
        node_id, id = min(containers, key=lambda pair: pair[0] != self._snapshot.node_id)
        async with asyncio.timeout(_CONNECT_TIMEOUT):
            return await self._cluster.engine_at(node_id), id


@dataclass(slots=True)
class _FolderContents:
    texts: dict[str, str] = field(default_factory=dict)
    links: list[str] = field(default_factory=list)


def _matching_files(folder: str, suffixes: tuple[str, ...], stream: BinaryIO) -> _FolderContents:
    """The other files may be private keys. They are skipped in the stream, and not kept."""
    contents = _FolderContents()
    with tarfile.open(fileobj=stream, mode="r|") as archive:
        for member in archive:
            if member.offset_data + member.size > _MAX_FOLDER:
                raise FileNotRead(f"it holds over {_MAX_FOLDER >> 20} MiB")
            path = posixpath.join(folder, member.name.partition("/")[2])
            if member.isdir() or not path.lower().endswith(suffixes):
                continue
            if member.isfile():
                contents.texts[path] = _text_of(archive, member)
            else:
                contents.links.append(path)
    return contents


def _first_file(stream: BinaryIO) -> str:
    with tarfile.open(fileobj=stream, mode="r|") as archive:
        return _text_of(archive, archive.next())


def _text_of(archive: tarfile.TarFile, member: tarfile.TarInfo | None) -> str:
    file = archive.extractfile(member) if member and member.isfile() and member.size <= _MAX_FILE else None
    if file is None:
        raise FileNotRead(f"{member.name if member else 'it'} is not a regular file of up to {_MAX_FILE >> 20} MiB")
    return file.read().decode(errors="replace")
