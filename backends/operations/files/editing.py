"""Edits a container's file, preserving its owner and mode and detecting concurrent changes."""

from __future__ import annotations

import tarfile
import time
from dataclasses import dataclass
from typing import IO

from backends.model import Container
from backends.nodes.cluster_api import Cluster
from backends.operations.files.access import ContainerFiles
from backends.operations.files.folder import Entry, entry_of
from backends.operations.files.swarm_files import SECRETS_FOLDER
from backends.operations.files.tree import CopyProgress, Item
from backends.operations.files.writing import Confirm, Overwrite, check_writable, put, refuse_risk
from backends.util.errors import Conflict, NotFound

#: Maximum size in bytes of an editable file.
MAX_EDIT_SIZE = 8 * 1024 * 1024


@dataclass(frozen=True, slots=True)
class FileContent:
    """The content and metadata of a container's file at the time it was read."""

    path: str
    """The real path, with symlinks resolved."""
    entry: Entry
    data: bytes

    @property
    def is_complete(self) -> bool:
        """False if ``data`` holds only the start of the file, because of the size limit."""
        return len(self.data) == self.entry.size

    @property
    def is_text(self) -> bool:
        return b"\0" not in self.data


class FileChanged(Conflict):
    """The file was modified since it was read. ``current`` is its new content."""

    def __init__(self, current: FileContent) -> None:
        super().__init__(f"{current.path} was modified since it was read.", status=409)
        self.current = current


async def read_content(
    cluster: Cluster, container: Container, path: str, max_bytes: int = MAX_EDIT_SIZE
) -> FileContent:
    """Reads up to ``max_bytes`` of a file. Raises ``BackendError``."""
    return await read_file(await ContainerFiles.open(cluster, container), path, max_bytes)


async def read_unless_secret(cluster: Cluster, container: Container, path: str, max_bytes: int) -> FileContent | None:
    """Like ``read_content``, but returns ``None`` for a file that is, or may be, a mounted secret."""
    files = await ContainerFiles.open(cluster, container)
    path = await files.resolve(path)
    mounted = files.swarm_files.get(path)
    is_secret = not mounted.config_id if mounted else path.startswith(f"{SECRETS_FOLDER}/")
    return None if is_secret else await read_file(files, path, max_bytes)


async def read_for_editing(cluster: Cluster, container: Container, path: str) -> FileContent:
    """Reads a container's file. Raises ``BackendError`` if it is on a mount that cannot be written to."""
    files = await ContainerFiles.open(cluster, container, writing=True)
    content = await read_file(files, path)
    check_writable(files, content.path)
    return content


async def read_file(files: ContainerFiles, path: str, max_bytes: int = MAX_EDIT_SIZE) -> FileContent:
    """Reads up to ``max_bytes`` of a file in a container. Raises ``BackendError``."""
    path, info = await files.find(path)
    if info is None or info.is_folder:
        raise NotFound(f"There is no file {path} in the container.", status=404)

    def take(member: tarfile.TarInfo, data: IO[bytes]) -> FileContent:
        return FileContent(path, entry_of(member, member.name), data.read(max_bytes))

    return await files.read_member(path, take)


async def write_content(
    cluster: Cluster, container: Container, old: FileContent, data: bytes, confirm: Confirm = refuse_risk
) -> str:
    """Replaces the contents of the container's file ``old.path`` with ``data``, keeping its owner and mode.

    Returns a warning for the user, or an empty string. Raises ``FileChanged`` if the file was modified since ``old``
    was read, and ``BackendError`` for other failures.
    """
    files = await ContainerFiles.open(cluster, container, writing=True)

    async def check_unchanged() -> None:
        now = await read_file(files, old.path)
        if now.data != old.data:
            raise FileChanged(now)

    async def confirm_unchanged(overwrite: Overwrite) -> None:
        await confirm(overwrite)
        await check_unchanged()  # the prompt may have been open for a while

    await check_unchanged()
    header, progress = tarfile.TarInfo(), CopyProgress()
    header.mode, header.uid, header.gid = old.entry.mode & 0o7777, old.entry.uid, old.entry.gid
    header.mtime = time.time()
    await put(files, old.path, [Item("", header, data)], progress, confirm_unchanged)
    return progress.warning
