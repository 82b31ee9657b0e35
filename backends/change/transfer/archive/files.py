"""Opens the pipe or file of a backup. A file is replaced only by a complete backup."""

from __future__ import annotations

import contextlib
import io
import os
import shutil
from collections.abc import AsyncIterator, Iterator
from functools import partial
from typing import BinaryIO

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import refuse
from backends.change.transfer.archive.tar import MAGIC, ArchiveReader, ArchiveWriter, blocking
from backends.util.wording import size

PIPE = "-"


def resolved(path: str, env: CommandEnvironment) -> str:
    if path == PIPE and not env.has_pipe:
        raise refuse("- works only with dnet-tui backup and dnet-tui restore in a shell", "FILE", "name a file")
    return path if path == PIPE else os.path.realpath(env.input_path(path))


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


def check_output(path: str, needed: int = 0) -> None:
    """Raises ``BadCommand`` unless a backup of ``needed`` bytes may be written to ``path``."""
    if path == PIPE:
        return
    folder = os.path.dirname(path)
    if not os.path.isdir(folder) or not os.access(folder, os.W_OK | os.X_OK):
        raise refuse(f"{folder} is not a directory that you can write to", "FILE", "create it, or choose another")
    if os.path.exists(path) and not _is_replaceable(path):
        raise refuse(f"{path} exists, and is not a backup that you can read", "FILE", "name another file")
    disk = shutil.disk_usage(folder)
    if disk.total and disk.free < needed:
        message = f"{folder} has {size(disk.free)} free, and the backup needs {size(needed)}"
        raise refuse(message, "FILE", "free some space, or choose another directory")


def has_content(path: str) -> bool:
    return path != PIPE and os.path.exists(path) and os.path.getsize(path) > 0


def _is_replaceable(path: str) -> bool:
    if not os.path.isfile(path) or not os.access(path, os.R_OK):
        return False
    with open(path, "rb") as file:
        return file.read(len(MAGIC)) in (MAGIC, b"")  # mktemp leaves an empty file


def _partial_path(path: str, id: str) -> str:
    return os.path.join(os.path.dirname(path), f".dnet-tui-{id}.partial")


def remove_partial(path: str, id: str) -> None:
    with contextlib.suppress(OSError):
        os.unlink(_partial_path(path, id))


def _create(path: str, id: str) -> BinaryIO:
    if path == PIPE:
        return open(1, "wb", buffering=0, closefd=False)
    return open(_partial_path(path, id), "xb", buffering=0, opener=partial(os.open, mode=0o600))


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
    """Completes the backup if the block ends without an error. Raises ``BackendError``."""
    name = "standard output" if path == PIPE else path
    try:
        with await blocking(partial(_create, path, id), f"Cannot write to {name}") as file:
            writer = ArchiveWriter(file, name)
            yield writer
            await writer.end()
            if path != PIPE:
                await blocking(partial(_publish, file, path), f"Cannot write to {name}")
    finally:
        remove_partial(path, id)
