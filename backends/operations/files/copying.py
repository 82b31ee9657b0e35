"""Copies files between this machine and containers.

Paths mean the same as in ``docker cp``. Unlike ``docker cp``, this module writes to a temporary location first, and
moves the data into place when it is complete. It also never replaces an existing directory or symlink.
"""

from __future__ import annotations

import asyncio
import os
import posixpath
import stat
import sys
from pathlib import Path

from backends.model import Container
from backends.nodes.cluster_api import Cluster
from backends.operations.files.access import ContainerFiles, is_below
from backends.operations.files.editing import read_file
from backends.operations.files.permissions import describe_changes
from backends.operations.files.tree import (
    FOLDER,
    SPECIAL,
    CopyProgress,
    Item,
    StagedCopy,
    destination_for,
    permissions_of,
    scan,
)
from backends.operations.files.writing import (
    Confirm,
    Overwrite,
    check_writable,
    kind_at,
    local_failure,
    put,
    refuse_risk,
    run_to_completion,
)
from backends.util.errors import BackendError, NotFound


def _means_contents(path: str) -> bool:
    """Returns whether a path refers to a directory's contents, as ``dir/.`` does."""
    return posixpath.basename(path.rstrip("/")) == "."


def _means_folder(path: str) -> bool:
    """Returns whether a path ends in ``/`` or ``/.`` and must therefore be a directory, or a symlink to one."""
    return path.endswith("/") or _means_contents(path)


def absolute(path: str) -> str:
    """Makes a local path absolute. Keeps a trailing ``/`` or ``/.``, which changes what ``docker cp`` copies."""
    ending = "/." if _means_contents(path) else "/" if _means_folder(path) else ""
    return os.path.abspath(path).rstrip("/") + ending or "/"


async def copy_out(
    cluster: Cluster,
    container: Container,
    source: str,
    target: str,
    progress: CopyProgress,
    confirm: Confirm = refuse_risk,
    *,
    follow_link: bool = False,
) -> Path:
    """Copies a file or directory from a container to this machine, into ``target`` if that is a directory.

    Returns the destination path. Raises ``BackendError``.
    """
    files = await ContainerFiles.open(cluster, container)
    path, entry = await files.find(source, follow=follow_link or _means_folder(source))
    if entry is None:
        raise NotFound(f"{source} does not exist in the container.", status=404)
    if _means_folder(source) and not entry.is_folder:
        raise NotFound(f"{source} is not a directory in the container.", status=404)
    if entry.is_special:
        raise BackendError(f"{source} is {SPECIAL}, which cannot be copied.")
    if files.warning and not (entry.size or entry.is_folder or entry.target):
        raise BackendError(f"{source} looks empty. {files.warning}", hint="Connect to a manager of the swarm.")
    progress.total = 0 if entry.is_folder else entry.size
    name = posixpath.basename(posixpath.normpath(source))
    contents = _means_contents(source) or not name  # "/" has no base name, so its contents are copied
    try:
        destination = destination_for(name, target, is_folder=entry.is_folder, contents=contents)
        if await asyncio.to_thread(destination.is_file):
            await confirm(await asyncio.to_thread(_overwrite_of, destination, entry.mode))
        await _download(files, path, destination, progress, confirm, merge=contents and destination.is_dir())
    except OSError as error:
        raise BackendError(f"Nothing was copied: {local_failure(error)}", original=str(error)) from error
    if not files.is_runtime_mount(path):
        hidden = (point for point in files.mounts if files.is_runtime_mount(point) and is_below(point, path))
        progress.skipped += [f"{point} is a tmpfs or kernel mount; copy it separately" for point in hidden]
    progress.warning = f"{progress.warning} {files.warning}".strip()
    return destination


def _overwrite_of(file: Path, mode: int) -> Overwrite:
    old, folder = permissions_of(file), file.parent.stat()
    inherits_group = folder.st_mode & stat.S_ISGID or sys.platform != "linux"
    gid = folder.st_gid if inherits_group else os.getegid()
    change = (str(file), old, old._replace(uid=os.geteuid(), gid=gid, mode=mode))
    return Overwrite((str(file),), permissions=describe_changes([change], done=False), local=True)


async def _download(
    files: ContainerFiles, path: str, destination: Path, progress: CopyProgress, confirm: Confirm, *, merge: bool
) -> None:
    """Downloads a container's file or directory to a temporary directory, then moves it to ``destination``.

    With ``merge``, the files are added to the existing directory ``destination``. If that would overwrite any files,
    ``confirm`` is called first.
    """
    copy = StagedCopy(destination, progress, merge=merge)
    for point, file in files.swarm_files.items():
        if point != path and is_below(point, path):
            name = Path(point).relative_to(path)
            try:
                copy.substitutes[name] = await files.swarm_content(point), file.mode
            except BackendError as error:
                copy.substitutes[name] = None
                progress.skipped.append(str(error))
    try:
        replaced = await files.read(path, copy.unpack)
        if merge and replaced:
            await confirm(Overwrite(replaced, permissions=await asyncio.to_thread(copy.permission_changes), local=True))
        await run_to_completion(asyncio.to_thread(copy.commit))
    finally:
        await run_to_completion(asyncio.to_thread(copy.discard))


async def copy_in(
    cluster: Cluster,
    container: Container,
    source: str,
    target: str,
    progress: CopyProgress,
    confirm: Confirm = refuse_risk,
    *,
    follow_link: bool = False,
    archive: bool = False,
) -> str:
    """Copies the local file or directory ``source`` to the path ``target`` in a container.

    If ``target`` is an existing directory, the copy is placed inside it. Returns the path of the copy. Raises
    ``BackendError``.
    """
    try:
        name, items = await asyncio.to_thread(_scan_source, source, follow_link, progress)
    except OSError as error:
        raise BackendError(f"Nothing was copied: {local_failure(error)}", original=str(error)) from error
    if not items or items[0].kind == SPECIAL:
        raise BackendError(f"{source} is {SPECIAL}, which cannot be copied.")
    is_folder = items[0].kind == FOLDER
    if _means_folder(source) and not is_folder:
        raise NotFound(f"{source} is not a directory on this machine.", status=404)
    progress.total = sum(item.header.size for item in items)

    files = await ContainerFiles.open(cluster, container, writing=True)
    path = await files.resolve(target)
    files.refuse_swarm_file(path)
    if files.is_runtime_mount(path):
        check_writable(files, posixpath.join(path, name) if path in files.mounts or _means_folder(target) else path)
    into = kind_at(await files.stat(path)) == FOLDER
    merge = into and (_means_contents(source) or not name)
    if into and not merge:
        path = posixpath.join(path, name)
    elif not into and not is_folder and _means_folder(target):
        raise NotFound(f"There is no directory {target} in the container.", status=404)
    # docker cp keeps the numeric owner of the source, although its manual says that root will own the files.
    if archive and files.user:
        uid, gid = await _ids_of(files, files.user)
        for item in items:
            item.header.uid, item.header.gid = uid, gid
    await put(files, path, items, progress, confirm, merge=merge)
    return path


def _scan_source(source: str, follow_link: bool, progress: CopyProgress) -> tuple[str, list[Item]]:
    """Returns the base name of the local path ``source``, and the files and directories to copy from it."""
    path = os.path.abspath(source)
    real = os.path.realpath(path, strict=True) if follow_link or _means_folder(source) else path
    return os.path.basename(path), scan(real, progress)


async def _ids_of(files: ContainerFiles, spec: str) -> tuple[int, int]:
    """Resolves ``USER[:GROUP]`` to a UID and GID in the container."""

    async def ids(database: str, name: str) -> list[int]:
        try:
            text = (await read_file(files, database)).data.decode("utf-8", "replace")
        except NotFound:
            text = ""
        for row in (line.split(":") for line in text.splitlines()):
            if len(row) > 3 and name in (row[0], row[2]) and row[2].isdecimal():
                return [int(row[2]), int(row[3]) if row[3].isdecimal() else 0]
        if name.isdecimal():
            return [int(name), 0]
        raise BackendError(
            f"The container runs as {spec}, but its {database} has no entry for {name}.",
            hint="Copy without -a (--archive).",
        )

    user, _, group = spec.partition(":")
    uid, gid = await ids("/etc/passwd", user or "0")
    return uid, (await ids("/etc/group", group))[0] if group else gid
