"""Opens the pipe or file of a backup. A file is replaced only by a complete backup."""

from __future__ import annotations

import contextlib
import errno
import io
import os
import re
import shutil
from collections.abc import AsyncIterator, Buffer, Iterator
from functools import partial
from typing import BinaryIO

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand, refuse
from backends.change.transfer.archive.compressing import BadStream, PlainStream, compressor_for
from backends.change.transfer.archive.manifest import Manifest
from backends.change.transfer.archive.suffixes import SUFFIXES
from backends.change.transfer.archive.tar import MAGIC, ArchiveReader, ArchiveWriter, blocking
from backends.model.wire import rfc3339
from backends.util.errors import BackendError
from backends.util.wording import listing, size

PIPE = "-"
_TIME_IN_NAME = re.compile(r"-(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z")
#: Bytes that a compressed backup leaves free, or a tenth of the free space if that is less.
_RESERVE = 256 << 20


def resolved(path: str, env: CommandEnvironment) -> str:
    if path == PIPE and not env.has_pipe:
        raise refuse("- works only with dnet-tui backup and dnet-tui restore in a shell", "FILE", "name a file")
    return path if path == PIPE else os.path.realpath(env.input_path(path))


async def resolved_backup(path: str, env: CommandEnvironment) -> str:
    """Like ``resolved``, but a directory stands for its newest backup. Raises ``BadCommand`` and ``BackendError``."""
    path = resolved(path, env)
    names = None if path == PIPE else await blocking(partial(_backup_names, path), f"Cannot read {path}")
    return path if names is None else resolved(await _newest(path, names), env)


def _backup_names(folder: str) -> list[str] | None:
    """Returns ``None`` if it is no directory."""
    if not os.path.isdir(folder):
        return None
    names = (name for name in os.listdir(folder) if name.endswith(SUFFIXES) and not name.startswith("."))
    return [name for name in names if not os.path.isdir(os.path.join(folder, name))]


async def _newest(folder: str, names: list[str]) -> str:
    newest: dict[str, tuple[float, str]] = {}
    unreadable: list[tuple[float, str]] = []
    swarms: list[Manifest] = []
    for name in sorted(names):
        path = os.path.join(folder, name)
        try:
            with reading(path) as archive:
                manifest = await archive.begin()
        except (BackendError, BadCommand) as error:
            with contextlib.suppress(FileNotFoundError):  # --keep may have removed it meanwhile
                unreadable.append((_apparent_time(path), str(error).rstrip(".")))
            continue
        subject = f"{manifest.kind} {manifest.name}"
        first = next((other for other in swarms if other.is_from_same_swarm(manifest)), None)
        if first is None:
            swarms.append(first := manifest)
        if first is not swarms[0]:
            subject += f" of another swarm, saved by {first.user}"
        found = (rfc3339.parse(manifest.created) or _apparent_time(path), name)
        newest[subject] = max(found, newest.get(subject, found))
    if len(newest) > 1:
        choices = listing([f"{name} ({subject})" for subject, (_, name) in sorted(newest.items())], 12)
        raise refuse(f"{folder} has backups of several things", "FILE", f"name one; the newest are {choices}")
    created, name = next(iter(newest.values()), (0.0, ""))
    if problems := [problem for problem in unreadable if problem[0] >= created]:
        hint = f"to use the older {name}, name that file" if name else "name a backup"
        raise refuse(f"The newest file in {folder} cannot be used: {max(problems)[1]}", "FILE", hint)
    if not name:
        raise refuse(f"{folder} has no backup", "FILE", "name a backup, or the directory that holds it")
    return os.path.join(folder, name)


def _apparent_time(path: str) -> float:
    """The name comes first, because copying a file changes its modification time."""
    modified = os.lstat(path).st_mtime
    match = _TIME_IN_NAME.search(os.path.basename(path))
    return (match and rfc3339.parse(match.expand(r"\1-\2-\3T\4:\5:\6Z"))) or modified


@contextlib.contextmanager
def reading(path: str) -> Iterator[ArchiveReader]:
    """Standard input stays open. Raises ``BadCommand``."""
    if path == PIPE:
        yield ArchiveReader(io.FileIO(0, closefd=False), "The piped backup")
    elif not os.path.isfile(path) or not os.access(path, os.R_OK):
        raise refuse(f"{path} is not a file that you can read", "FILE", "name a backup, or use - for a pipe")
    else:
        with io.FileIO(path) as file:
            yield ArchiveReader(file, path)


@contextlib.asynccontextmanager
async def reopened(path: str, pipe: ArchiveReader | None, manifest: Manifest) -> AsyncIterator[ArchiveReader]:
    """Yields the backup after its manifest, as its plan has left a ``pipe``. Raises if it has been replaced since."""
    with contextlib.nullcontext(pipe) if pipe else reading(path) as archive:
        if not pipe and await archive.begin() != manifest:
            raise BackendError(f"{path} has changed since this was planned.")
        yield archive


def check_output(path: str, needed: int = 0) -> None:
    """Raises ``BadCommand`` unless a backup of ``needed`` bytes may be written to ``path``.

    How small a compressed backup becomes is unknown, so its space is checked while it is written.
    """
    if path == PIPE:
        return
    folder = os.path.dirname(path)
    if not os.path.isdir(folder) or not os.access(folder, os.W_OK | os.X_OK):
        raise refuse(f"{folder} is not a directory that you can write to", "FILE", "create it, or choose another")
    try:
        is_compressed = compressor_for(path) is not None
        if os.path.exists(path) and not _is_replaceable(path):
            raise refuse(f"{path} exists, and is not a backup that you can read", "FILE", "name another file")
    except BackendError as error:
        raise refuse(str(error).rstrip("."), "FILE", "name a new .tar or .tar.gz file") from error
    disk = shutil.disk_usage(folder)
    if disk.total and disk.free < needed and not is_compressed:
        message = f"{folder} has {size(disk.free)} free, and the backup needs {size(needed)}"
        raise refuse(message, "FILE", "free some space, or choose another directory")


def has_content(path: str) -> bool:
    return path != PIPE and os.path.exists(path) and os.path.getsize(path) > 0


def _is_replaceable(path: str) -> bool:
    if not os.path.isfile(path) or not os.access(path, os.R_OK):
        return False
    with open(path, "rb") as file, contextlib.suppress(BadStream):
        stream = PlainStream(file)
        start = b""
        while len(start) < len(MAGIC) and (data := stream.read(len(MAGIC))):
            start += data
        return start.startswith(MAGIC) or not stream.stored  # mktemp leaves an empty file
    return False


def _partial_path(path: str, id: str) -> str:
    return os.path.join(os.path.dirname(path), f".dnet-tui-{id}.partial")


def remove_partial(path: str, id: str) -> None:
    with contextlib.suppress(OSError):
        os.unlink(_partial_path(path, id))


class _SparingFile(io.FileIO):
    """Fails before its disk is full, which would harm the services that share it."""

    _reserve: int | None = None

    def write(self, data: Buffer, /) -> int:
        disk = shutil.disk_usage(self.name)
        if self._reserve is None:
            self._reserve = min(_RESERVE, disk.free // 10)
        if disk.total and disk.free - memoryview(data).nbytes < self._reserve:
            raise OSError(errno.ENOSPC, f"the backup would fill the disk, which has only {size(disk.free)} left")
        return super().write(data)


def _create(path: str, id: str, is_compressed: bool) -> BinaryIO:
    if path == PIPE:
        return open(1, "wb", buffering=0, closefd=False)
    file_type = _SparingFile if is_compressed else io.FileIO
    return file_type(_partial_path(path, id), "x", opener=partial(os.open, mode=0o600))


def _publish(file: BinaryIO, path: str) -> None:
    os.fsync(file.fileno())
    if os.path.exists(path) and not _is_replaceable(path):
        raise FileExistsError("another file has taken that name")
    os.replace(file.name, path)
    with contextlib.suppress(OSError):  # not every directory can be synced
        folder = os.open(os.path.dirname(path), os.O_RDONLY)
        try:
            os.fsync(folder)
        finally:
            os.close(folder)


@contextlib.asynccontextmanager
async def writing(path: str, id: str) -> AsyncIterator[ArchiveWriter]:
    """Completes the backup if the block ends without an error. Compresses it by its name. Raises ``BackendError``."""
    name = "standard output" if path == PIPE else path
    compressor = compressor_for(path)
    try:
        with await blocking(partial(_create, path, id, compressor is not None), f"Cannot write to {name}") as file:
            writer = ArchiveWriter(file, name, compressor)
            yield writer
            await writer.end()
            if path != PIPE:
                await blocking(partial(_publish, file, path), f"Cannot write to {name}")
    finally:
        remove_partial(path, id)
