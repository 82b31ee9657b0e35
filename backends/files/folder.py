"""Lists a container's directories with its own ``find`` and ``stat``, or else from tar headers."""

from __future__ import annotations

import asyncio
import contextlib
import posixpath
import stat
import tarfile
import time
from dataclasses import dataclass, replace
from typing import BinaryIO

from backends.api import Cluster
from backends.errors import BackendError, NotFound
from backends.files.access import ContainerFiles
from backends.model import Container

#: Six numbers and names, then the path, which may contain any character.
_FORMAT = "%f %s %u %U %g %Y %n"
#: Limits in bytes and seconds for reading a tar stream, which contains all files recursively.
_MAX_BYTES, _TIMEOUT = 512 * 1024 * 1024, 8.0


@dataclass(frozen=True, slots=True)
class Entry:
    """File or folder in a container."""

    name: str
    mode: int
    """Type and permissions, as in ``os.stat``."""
    size: int = 0
    uid: int = 0
    owner: str = ""
    gid: int = 0
    changed: float = 0.0
    """Seconds since the epoch."""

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
    """The contents of a directory. ``partial`` is true if it could not be read completely within the limits."""

    path: str
    entries: tuple[Entry, ...]
    partial: bool = False


async def list_folder(cluster: Cluster, container: Container, path: str) -> Folder:
    """Lists a directory. Raises ``NotFound`` if it does not exist, and other engine errors."""
    files = await ContainerFiles.open(cluster, container)
    path, info = await files.find(path)
    if info is None or not info.is_folder:
        what = "There is no folder" if info is None else "There is a file, and no folder,"
        raise NotFound(f"{what} {path} in the container.", status=404)
    return await entries_in(files, path)


async def entries_in(files: ContainerFiles, path: str) -> Folder:
    """Lists the folder at a resolved path. Raises ``BackendError``."""
    with contextlib.suppress(BackendError):
        base = f"{path.rstrip('/')}/./"
        command = ("find", base, "-mindepth", "1", "-maxdepth", "1", "-exec", "stat", "-c", _FORMAT, "{}", "+")
        code, output, _ = await files.run(*command)
        if code < 126 and (code == 0 or output):
            return Folder(path, await asyncio.to_thread(read_rows, output.decode("utf-8", "surrogateescape"), base))
    return await files.read(path, lambda stream: read_headers(stream, path))


def read_rows(text: str, base: str) -> tuple[Entry, ...]:
    """Parses the output of ``stat`` for the entries of the directory ``base``. Pure."""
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
    """Reads a directory's entries from its tar stream, up to the size and time limits."""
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
    """Returns the entry of a tar header."""
    kind = _TYPES.get(member.type, stat.S_IFREG if member.isfile() or member.islnk() else stat.S_IFCHR)
    owner = member.uname or str(member.uid)
    return Entry(name, kind | member.mode, member.size, member.uid, owner, member.gid, float(member.mtime))
