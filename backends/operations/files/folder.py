"""Lists directories in a container by running ``find`` and ``stat`` in it.

If that is not possible, reads the entries from the engine's tar archive of the directory instead.
"""

from __future__ import annotations

import asyncio
import contextlib
import posixpath
import stat
import tarfile
import time
from dataclasses import dataclass, replace
from typing import BinaryIO

from backends.model import Container
from backends.nodes.cluster_api import Cluster
from backends.operations.files.access import ContainerFiles
from backends.util.errors import BackendError, NotFound

#: Format for ``stat -c``: mode, size, UID, owner, GID, mtime. The path is last, since it may contain any character.
_FORMAT = "%f %s %u %U %g %Y %n"
#: Limits in bytes and seconds for reading a tar stream, which contains all files recursively.
_MAX_BYTES, _TIMEOUT = 512 * 1024 * 1024, 8.0


@dataclass(frozen=True, slots=True)
class Entry:
    name: str
    mode: int
    """File type and permission bits, as in ``st_mode``."""
    size: int = 0
    uid: int = 0
    owner: str = ""
    gid: int = 0
    changed: float = 0.0
    """Modification time in seconds since the epoch."""

    @property
    def is_folder(self) -> bool:
        return stat.S_ISDIR(self.mode)

    @property
    def is_file(self) -> bool:
        return stat.S_ISREG(self.mode)

    @property
    def is_link(self) -> bool:
        return stat.S_ISLNK(self.mode)


@dataclass(frozen=True, slots=True)
class Folder:
    """The entries of a directory in a container. ``partial`` is true if a size or time limit cut the listing short."""

    path: str
    entries: tuple[Entry, ...]
    partial: bool = False


async def list_folder(cluster: Cluster, container: Container, path: str) -> Folder:
    """Lists a directory in a container. Raises ``NotFound`` if there is no such directory, or ``BackendError``."""
    files = await ContainerFiles.open(cluster, container)
    path, info = await files.find(path)
    if info is None or not info.is_folder:
        what = "There is no directory" if info is None else "There is a file, not a directory, at"
        raise NotFound(f"{what} {path} in the container.", status=404)
    return await entries_in(files, path)


async def entries_in(files: ContainerFiles, path: str) -> Folder:
    """Lists a directory in a container. Raises ``BackendError``.

    Symlinks in ``path`` must already be resolved.
    """
    with contextlib.suppress(BackendError):
        base = f"{path.rstrip('/')}/./"
        command = ("find", base, "-mindepth", "1", "-maxdepth", "1", "-exec", "stat", "-c", _FORMAT, "{}", "+")
        code, output, _ = await files.run(*command)
        if code < 126 and (code == 0 or output):
            return Folder(path, await asyncio.to_thread(read_rows, output.decode("utf-8", "surrogateescape"), base))
    folder = await files.read(path, lambda stream: read_headers(stream, path))
    return replace(folder, entries=tuple([await _with_true_size(files, path, entry) for entry in folder.entries]))


async def _with_true_size(files: ContainerFiles, folder: str, entry: Entry) -> Entry:
    """Corrects the size of a secret or config, if it can be read."""
    if (path := posixpath.join(folder, entry.name)) in files.swarm_files:
        with contextlib.suppress(BackendError):
            return replace(entry, size=len(await files.swarm_content(path)))
    return entry


def read_rows(text: str, base: str) -> tuple[Entry, ...]:
    """Parses the output of ``stat`` for the entries of the directory ``base``."""
    entries: list[Entry] = []
    for row in text.removesuffix("\n").split("\n"):
        parts = row.split(" ", 6)
        if len(parts) == 7 and parts[6].startswith(base):
            mode, size, uid, owner, gid, changed, path = parts
            with contextlib.suppress(ValueError):
                owner_name = uid if owner == "UNKNOWN" else owner
                name = path.removeprefix(base)
                entries.append(Entry(name, int(mode, 16), int(size), int(uid), owner_name, int(gid), float(changed)))
        elif entries:  # the previous name contains a line break
            entries[-1] = replace(entries[-1], name=f"{entries[-1].name}\n{row}")
    return tuple(entries)


def read_headers(stream: BinaryIO, path: str) -> Folder:
    """Lists a directory from the headers in its tar stream.

    The list is partial if the stream exceeds ``_MAX_BYTES`` or takes longer than ``_TIMEOUT`` seconds.
    """
    entries: dict[str, Entry] = {}
    end = time.monotonic() + _TIMEOUT
    with tarfile.open(fileobj=stream, mode="r|", bufsize=1024 * 1024) as tar:
        for member in tar:
            name = posixpath.normpath(member.name).partition("/")[2] if path != "/" else member.name.strip("/")
            if name and "/" not in name:
                entries[name] = entry_of(member, name)
            tar.members.clear()  # type: ignore[attr-defined]
            if tar.offset > _MAX_BYTES or time.monotonic() > end:
                return Folder(path, tuple(entries.values()), partial=True)
    return Folder(path, tuple(entries.values()))


_TYPES = {tarfile.DIRTYPE: stat.S_IFDIR, tarfile.SYMTYPE: stat.S_IFLNK, tarfile.FIFOTYPE: stat.S_IFIFO}


def entry_of(member: tarfile.TarInfo, name: str) -> Entry:
    kind = _TYPES.get(member.type, stat.S_IFREG if member.isfile() or member.islnk() else stat.S_IFCHR)
    owner = member.uname or str(member.uid)
    return Entry(name, kind | member.mode, member.size, member.uid, owner, member.gid, float(member.mtime))
