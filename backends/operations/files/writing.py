"""Writes files into a container so that a failed upload does not damage existing files.

Files are uploaded to a temporary directory first, then moved into place.
"""

from __future__ import annotations

import asyncio
import contextlib
import copy
import hashlib
import os
import posixpath
import secrets
import shutil
import tarfile
import tempfile
from collections import Counter
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import IO, BinaryIO, cast

from backends.model.api import PathStat
from backends.operations.files.access import ContainerFiles
from backends.operations.files.folder import Entry, entries_in, entry_of
from backends.operations.files.permissions import Permissions, describe_changes
from backends.operations.files.tree import (
    FILE,
    FOLDER,
    LINK,
    PART,
    SPECIAL,
    CopyProgress,
    CountingReader,
    Item,
    kind_of,
    not_replaced,
    pack,
)
from backends.util.errors import ApiError, BackendError, NotFound
from backends.util.wording import listing

#: Timeout in seconds for removing a staging directory after a failure.
_CLEANUP_TIMEOUT = 30.0
#: Number of entries above which listing a directory is faster than looking up each entry.
_MANY = 10


@dataclass(frozen=True, slots=True)
class Overwrite:
    """Files that a copy is about to replace."""

    paths: tuple[str, ...]
    risk: str = ""
    """A warning about files that must be overwritten in place, such as bind-mounted ones; empty if there are none."""
    permissions: str = ""
    """A message that lists the files whose owner or mode will change; empty if there are none."""
    local: bool = False
    """True if the files are on this machine rather than in the container."""

    def messages(self, container: str) -> tuple[str, ...]:
        """Returns the warnings for the prompt that confirms the overwrite. ``container`` is the container's name."""
        where = "on this machine" if self.local else f"in {container}"
        loss = f"This overwrites {listing(self.paths)} {where}; the old contents are not kept."
        return tuple(filter(None, (loss, self.permissions, self.risk)))


class Declined(BackendError):
    """Raised if the user did not confirm overwriting a file. Nothing was written."""


#: Called before every overwrite; raises ``Declined`` to prevent it.
Confirm = Callable[[Overwrite], Awaitable[None]]


async def refuse_risk(overwrite: Overwrite) -> None:
    """Raises ``Declined`` if a copy would overwrite files in place, as it must for bind-mounted files.

    Overwriting in place is risky, because a failure midway damages the file. This function is the default ``confirm``
    callback for file copies.
    """
    if overwrite.risk:
        raise Declined(overwrite.risk)


def kind_at(entry: PathStat | None) -> str:
    """Returns the file type of ``entry`` as a phrase such as ``a directory``; empty if ``entry`` is ``None``."""
    if entry is None:
        return ""
    return LINK if entry.target else FOLDER if entry.is_folder else SPECIAL if entry.is_special else FILE


def check_writable(files: ContainerFiles, path: str) -> None:
    """Raises ``BackendError`` if ``path`` is on a mount that cannot be written to.

    Symlinks in ``path`` must already be resolved.
    """
    files.refuse_swarm_file(path)
    if files.is_runtime_mount(path):
        raise files.runtime_mount_error(path, writing=True)
    if files.mount_of(path).read_only:
        raise _read_only(files, files.mount_of(path).destination)


async def put(
    files: ContainerFiles,
    path: str,
    items: Sequence[Item],
    progress: CopyProgress,
    confirm: Confirm,
    *,
    merge: bool = False,
) -> None:
    """Uploads a file or a directory tree to ``path`` in a container.

    Symlinks in ``path`` must already be resolved. Set ``merge`` to add the items to a directory that already exists at
    ``path``.

    Raises ``BackendError``. On failure or cancellation, the exception's message describes any files that were changed
    or left behind.
    """
    upload = _Upload(files, path, items, progress, confirm, merge)
    try:
        await upload.run()
    finally:
        if upload.spool is not None:
            upload.spool.cleanup()


class _Upload:
    def __init__(
        self,
        files: ContainerFiles,
        path: str,
        items: Sequence[Item],
        progress: CopyProgress,
        confirm: Confirm,
        merge: bool,
    ) -> None:
        self._files, self._path, self._progress, self._confirm, self._merge = files, path, progress, confirm, merge
        self._items = {self._destination(item.name): item for item in items}
        self._base = path if merge else posixpath.dirname(path)
        self._stage_name = f".{posixpath.basename(path)[:50]}.{secrets.token_hex(6)}{PART}"
        self._paths: list[str] = []
        """Destination paths of the items that are uploaded to a temporary directory first, in upload order."""
        self._replaced: dict[str, Entry | None] = {}
        """Files to be replaced, by path; ``None`` if the owner and mode could not be read."""
        self._mounted: list[str] = []
        self._stages: set[str] = set()
        self._state = ""
        """Description of the permanent changes made so far; added to the error message if the upload is interrupted."""
        self.spool: tempfile.TemporaryDirectory[str] | None = None

    async def run(self) -> None:
        await self._compare()
        in_place = [await _InPlace.open(self._files, path) for path in self._mounted]
        if self._replaced or in_place:
            # The engine regenerates its own files, such as /etc/hosts, at each start, so nothing in them can be lost.
            risky = [path for path in self._mounted if self._files.mount_of(path).type != "generated"]
            risk = (
                f"{listing(risky)} {'is' if len(risky) == 1 else 'are'} mounted from the node and can only be "
                "written in place. Programs may see a partly written file. If the write fails, dnet-tui tries to "
                "restore the old contents."
            )
            paths = (*self._mounted, *self._replaced)
            await self._confirm(Overwrite(paths, risk if risky else "", self._permissions(done=False)))
        try:
            if in_place:
                await self._spool_sources()
            await self._stage()
            for file in in_place:
                await file.write(self._items[file.path], self._progress)
                self._state = f"{self._state} {file.path} was written.".strip()
            if not await run_to_completion(self._commit()):
                await self._write_directly()
        except (BackendError, OSError, asyncio.CancelledError) as error:
            leftovers = await self._clean_up()
            if isinstance(error, asyncio.CancelledError):
                raise asyncio.CancelledError(" ".join(filter(None, (str(error), self._state, leftovers)))) from error
            cause = error if isinstance(error, BackendError) else BackendError(local_failure(error))
            state = self._state or ("" if isinstance(error, _Damaged) else "Nothing was copied.")
            cause.args = (" ".join(filter(None, (str(cause), state, leftovers))),)
            raise cause from cause.__cause__
        self._progress.warning = f"{self._permissions(done=True)} {await self._clean_up()}".strip()

    def _permissions(self, *, done: bool) -> str:
        def permissions_of_file(file: Entry | tarfile.TarInfo) -> Permissions:
            return Permissions(file.uid, file.gid, file.mode)

        files = [
            (path, permissions_of_file(old) if old else None, permissions_of_file(self._items[path].header))
            for path, old in self._replaced.items()
        ]
        return describe_changes(files, done)

    async def _read_entry(self, path: str) -> Entry | None:
        """Returns the owner and mode of a container's file, or ``None`` if it cannot be read.

        Uses the file's tar header, because the engine's stat response omits the owner.
        """
        try:
            return await self._files.read_member(path, lambda member, _: entry_of(member, member.name))
        except BackendError, tarfile.TarError:
            return None

    def _destination(self, name: str) -> str:
        return posixpath.join(self._path, name) if name else self._path

    async def _compare(self) -> None:
        """Checks what already exists at each destination path in the container, before uploading.

        Records whether each path is new, is an ordinary file, or is a mounted file. Raises ``Conflict`` if a path holds
        something that must not be replaced, such as a directory where a file should go.
        """
        files = self._files
        sizes = Counter(posixpath.dirname(path) for path in self._items)
        # The directories that exist in the container, each with its entries if it has been listed.
        folders: dict[str, dict[str, Entry] | None] = {posixpath.dirname(self._path): None}
        for path, item in self._items.items():
            folder, name = posixpath.split(path)
            files.refuse_swarm_file(path)
            if files.is_runtime_mount(path):
                raise files.runtime_mount_error(path, writing=True)
            entry = None
            if folder not in folders:
                old = ""
            elif (listed := folders[folder]) is not None:
                entry = listed.get(name)
                old = kind_of(entry.mode) if entry is not None else ""
            else:
                old = kind_at(await files.stat(path))
            if self._merge and old == item.kind == FOLDER:
                content = await entries_in(files, path) if sizes[path] > _MANY else None
                complete = content is not None and not content.partial
                folders[path] = {e.name: e for e in content.entries} if content and complete else None
                continue
            if old == item.kind == LINK:
                link_target = await files.resolve(posixpath.join(folder, item.header.linkname))
                if link_target == await files.resolve(path):
                    continue
            if old and not old == item.kind == FILE:
                raise not_replaced(path, old, item.kind)
            check_writable(files, path)
            if old and path in files.mounts:
                self._mounted.append(path)
                continue
            self._paths.append(path)
            if old:
                self._replaced[path] = entry or await self._read_entry(path)

    # Staging

    async def _spool_sources(self) -> None:
        """Copies the local source files to a temporary directory, so that the upload reads from the copies.

        This is needed before overwriting a container's file in place. If that file is a bind mount of the source file,
        overwriting it would destroy the source.
        """
        if self.spool is not None:
            return
        self.spool = tempfile.TemporaryDirectory(suffix=PART, ignore_cleanup_errors=True)
        for number, path in enumerate((*self._mounted, *self._paths)):
            item = self._items[path]
            if item.kind == FILE and isinstance(item.content, str):
                spooled = os.path.join(self.spool.name, str(number))
                await asyncio.to_thread(shutil.copyfile, item.content, spooled)
                self._items[path] = replace(item, content=spooled)

    def _stage_of(self, path: str) -> str:
        """Returns the temporary directory in the container where a file is uploaded before it is moved to ``path``.

        Each mount has its own such directory, because renames and hard links cannot cross mounts.
        """
        return posixpath.join(max(self._base, self._files.mount_of(path).destination, key=len), self._stage_name)

    def _staged(self, path: str) -> str:
        return posixpath.join(self._stage_of(path), "new", posixpath.relpath(path, self._base))

    def _header(self, path: str, name: str, link_to: str = "") -> tarfile.TarInfo:
        """Returns the tar header for one file of an upload to a container.

        ``path`` is the file's final path. ``name`` is the path to extract the file to, which may be temporary. If
        ``link_to`` is given, the header describes a hard link to that path.
        """
        header = copy.copy(self._items[path].header)
        header.name = posixpath.relpath(name, self._base)
        if link_to:
            header.type, header.size, header.linkname = tarfile.LNKTYPE, 0, posixpath.relpath(link_to, self._base)
        return header

    def _with_data(self, rename: Callable[[str], str]) -> Iterator[tuple[tarfile.TarInfo, Item | None]]:
        sent: set[str] = set()
        for path in self._paths:
            item = self._items[path]
            original = self._destination(item.header.linkname) if item.header.islnk() else ""
            linked = original in sent and self._stage_of(original) == self._stage_of(path)
            header = self._header(path, rename(path), rename(original) if linked else "")
            if original and not linked:
                header.type, header.linkname = tarfile.REGTYPE, ""
            sent.add(path)
            yield header, item

    async def _send(self, entries: Iterable[tuple[tarfile.TarInfo, Item | None]]) -> None:
        files = self._files
        try:
            await files.engine.write_files(
                files.container.id, self._base, lambda out: pack(out, entries, self._progress)
            )
        except ApiError as error:
            # Each file system has its own staging folder, and the engine names the file that it could not write.
            named = [stage for stage in self._stages if posixpath.relpath(stage, self._base) in error.original]
            folder = posixpath.dirname(max(named, key=len)) if named else self._base
            raise _explain_error(files, folder, error) from error

    async def _stage(self) -> None:
        self._stages = {self._stage_of(path) for path in self._paths}
        folders = [tarfile.TarInfo(posixpath.relpath(stage, self._base)) for stage in self._stages]
        for header in folders:
            header.type, header.mode = tarfile.DIRTYPE, 0o700
        if folders:
            await self._send((*((header, None) for header in folders), *self._with_data(self._staged)))

    # Moving the staged files into place

    async def _commit(self) -> bool:
        """Moves the uploaded files from their temporary directory in the container to their final paths.

        Tries ``mv`` where possible, and otherwise uses hard links. Returns ``False`` if hard links are needed but the
        file system does not support them. Nothing is moved in that case.
        """
        if not self._stages or (not self._merge and await self._rename()):
            return True
        paths = self._paths
        regular = [path for path in paths if self._items[path].kind == FILE]
        # The engine removes the old file before it links the new one, so linking is tried beforehand.
        samples = {self._stage_of(path): path for path in regular}
        try:
            await self._send((self._header(p, f"{stage}/link", self._staged(p)), None) for stage, p in samples.items())
        except ApiError as error:
            if any(cause in error.original.lower() for cause in ("not permitted", "not supported", "not implemented")):
                return False
            raise
        before, stages = self._state, self._stages
        if self._replaced:
            self._stages = set()  # keep the staging directories on failure: they may hold the only complete files
            staged_dirs = listing([f"{stage}/new" for stage in sorted(stages)])
            self._state = (
                f"{before} Old files may be replaced or missing; all the new files are in {staged_dirs}.".strip()
            )
        else:
            self._state = f"{before} A partial copy may be in {self._path}.".strip()
        links = {path: self._staged(path) for path in regular}
        for retries in (2, 1, 0):
            try:
                await self._send((self._header(path, path, links.get(path, "")), None) for path in paths)
                break
            except ApiError as error:
                text = error.original.lower()
                if retries and ("file exists" in text or "no such file" in text):
                    continue  # a concurrent copy to the same volume ran between removing and linking
                if len(paths) == 1 and ("unlinkat " in text or "remove " in text):
                    self._state, self._stages = before, stages  # the old file could not even be removed
                raise
        self._stages = stages
        return True

    async def _rename(self) -> bool:
        """Moves the uploaded temporary copy to its final path by running ``mv`` in the container.

        Returns whether that worked. ``mv`` is atomic: a running program sees either the old file or the new one.
        """
        files, path, staged = self._files, self._path, self._staged(self._path)
        kind = self._items[path].kind
        self._state = f"It is unknown whether {path} is still the old version or already the new one."
        try:
            code, _, errors = await files.run("mv", "-fT" if kind == FOLDER else "-f", staged, path)
        except ApiError:
            code, errors = 126, ""  # the container has stopped since
        if code == 0:
            return True
        self._state = ""
        if code == 1 and "no such file" in errors.lower() and await files.stat(staged) is not None:
            raise BackendError(f"The engine cannot access {self._base}: the container mounted a file system over it.")
        if (old := kind_at(await files.stat(path))) and not old == kind == FILE:
            raise not_replaced(path, old, kind)
        return False

    async def _write_directly(self) -> None:
        """Writes the files straight to their final paths, as ``docker cp`` does.

        This is a last resort, because a failure can destroy the files being overwritten.
        """
        await self._clean_up()
        if (task := asyncio.current_task()) is not None and task.cancelling():
            raise asyncio.CancelledError  # the cancellation was deferred during _commit, which changed nothing
        self._progress.done = 0
        if self._replaced:
            risk = (
                "This file system has no hard links, so the files are overwritten in place: "
                "if the copy fails or is cancelled, their old contents are lost."
            )
            await self._confirm(Overwrite(tuple(self._replaced), risk, self._permissions(done=False)))
            await self._spool_sources()
        lost = f"The old contents of {listing([*self._replaced])} may be lost. " if self._replaced else ""
        self._state = f"{self._state} {lost}{self._path} may be incomplete.".strip()
        await self._send(self._with_data(lambda path: path))

    # Cleaning up

    async def _clean_up(self) -> str:
        """Removes the upload's temporary directories from the container.

        Returns a message about any that may remain, or an empty string.
        """

        async def remove_all() -> None:
            async with asyncio.timeout(_CLEANUP_TIMEOUT):
                for stage in sorted(self._stages):
                    if await self._remove(stage):
                        self._stages.remove(stage)

        with contextlib.suppress(BackendError, TimeoutError, asyncio.CancelledError):
            await run_to_completion(remove_all())
        return (
            f"A staging directory may remain in the container: {listing(sorted(self._stages))}." if self._stages else ""
        )

    async def _remove(self, stage: str) -> bool:
        files = self._files
        with contextlib.suppress(ApiError):
            await files.run("rm", "-rf", stage)
        if await files.stat(stage) is None:
            return True
        # The archive API cannot delete, so upload a hard link to a missing file instead. The engine first removes the
        # existing directory, and then fails to create the link.
        folder, name = posixpath.split(stage)
        header = tarfile.TarInfo(name)
        header.type, header.linkname = tarfile.LNKTYPE, f"{name}.none"
        with contextlib.suppress(ApiError):
            await files.engine.write_files(
                files.container.id, folder, lambda out: pack(out, [(header, None)], CopyProgress()), over_folders=True
            )
        return await files.stat(stage) is None


class _Damaged(BackendError):
    """Raised if overwriting a file in place fails. The message says what happened to the file's old contents."""


@dataclass(frozen=True, slots=True)
class _InPlace:
    """Overwrites a container's file that is itself a mount point, such as a bind-mounted config file.

    Such a file cannot be replaced by a rename, so it is written with ``dd`` in the container.
    """

    files: ContainerFiles
    path: str
    user: str

    @classmethod
    async def open(cls, files: ContainerFiles, path: str) -> _InPlace:
        """Returns a writer that overwrites the container's file ``path`` as a user who has permission to do so.

        Tries root, the file's owner, then the container's user. Root can fail if the container has dropped
        capabilities. Raises ``BackendError``.
        """
        owner = await files.read_member(path, lambda member, _: member.uid)
        for user in dict.fromkeys(("0", str(owner), files.user or "0")):
            code, _, errors = await files.run("dd", "if=/dev/null", f"of={path}", "conv=notrunc", user=user)
            if code == 0:
                return cls(files, path, user)
        reason = (
            errors
            if code < 126
            else "the image has no `dd` command"
            if files.running
            else "the container is not running"
        )
        raise BackendError(
            f"{path} is a single-file mount and cannot be written: {reason}. Nothing was copied.",
            hint="Change the mount's source instead: the Docker config, or the file on the node.",
        )

    async def write(self, item: Item, progress: CopyProgress) -> None:
        """Overwrites a file in the container, after backing up its old contents on this machine.

        If writing fails, the backup is restored.
        """
        with tempfile.NamedTemporaryFile(prefix=f"{posixpath.basename(self.path)[:50]}.", delete=False) as old:
            keep = False
            try:
                await self._read(lambda data: shutil.copyfileobj(data, old))
                old.flush()
                with item.open() as source:
                    keep = True
                    outcome = f"{self.path} may be damaged; its old contents are saved in {old.name} on this machine."
                    writing = asyncio.ensure_future(self._overwrite(source, progress))
                    try:
                        intact = await asyncio.shield(writing)
                    except (BackendError, OSError, asyncio.CancelledError) as error:
                        source.seek(0, os.SEEK_END)  # end the input, so that the restore does not race with this write
                        with contextlib.suppress(BackendError, OSError, asyncio.CancelledError):
                            await asyncio.gather(writing, return_exceptions=True)
                            old.seek(0)
                            if await self._overwrite(cast(BinaryIO, old), CopyProgress()):
                                keep, outcome = False, f"The old contents of {self.path} were written back."
                        if isinstance(error, asyncio.CancelledError):
                            raise asyncio.CancelledError(outcome) from error
                        raise _Damaged(f"{error} {outcome}") from error
                if not intact:  # restoring would destroy the other writer's data
                    raise _Damaged(f"Another process wrote to the file at the same time. {outcome}")
                keep = False
            finally:
                if not keep:
                    os.unlink(old.name)

    async def _read[T](self, consume: Callable[[IO[bytes]], T]) -> T:
        return await self.files.read_member(self.path, lambda _, data: consume(data))

    async def _overwrite(self, source: BinaryIO, progress: CopyProgress) -> bool:
        """Overwrites the container's file with ``source``, and returns whether the data reads back unchanged."""
        counted = cast(BinaryIO, CountingReader(source, progress))
        code, _, errors = await self.files.run("dd", f"of={self.path}", "bs=65536", user=self.user, stdin=counted)
        if code:
            reason = errors.splitlines()[0] if errors else f"dd exited with code {code}"
            raise BackendError(f"Writing in place failed: {reason}.")
        source.seek(0)
        return await self._read(_digest) == await asyncio.to_thread(_digest, source)


def _digest(source: IO[bytes]) -> bytes:
    digest = hashlib.sha256()
    while data := source.read(65536):
        digest.update(data)
    return digest.digest()


async def run_to_completion[T](work: Coroutine[None, None, T]) -> T:
    """Awaits the coroutine ``work`` and returns its result, ignoring the first cancellation of the caller.

    A second cancellation stops the coroutine.
    """
    task = asyncio.ensure_future(work)
    try:
        return await asyncio.shield(task)
    except asyncio.CancelledError:
        return await task


def local_failure(error: OSError) -> str:
    """Formats an ``OSError`` from this machine's file system as a sentence."""
    return f"{f'{error.filename}: ' if error.filename else ''}{error.strerror or error}."


def _read_only(files: ContainerFiles, folder: str) -> ApiError:
    volumes = [path for path, mount in files.mounts.items() if mount.type == "volume" and not mount.read_only]
    hint = f"Writable volumes: {listing(volumes)}." if volumes else "It has no writable volume."
    return ApiError(f"{folder} is read-only in this container.", status=403, hint=hint)


def _explain_error(files: ContainerFiles, folder: str, error: ApiError) -> ApiError:
    """Converts the engine's error for an upload to ``folder`` into a clearer one, such as "file system is full"."""
    text, status = error.original.lower(), error.status
    if "read-only" in text or "read only" in text:
        explained = _read_only(files, folder)
    elif "no space left" in text or "quota exceeded" in text:
        explained = ApiError(f"The file system of {folder} is full.", status=status)
    elif "resource busy" in text:
        hint = "To change a config or secret, create a new version of it."
        explained = ApiError("The target is a single-file mount and cannot be replaced.", status=status, hint=hint)
    elif isinstance(error, NotFound) and "could not find the file" in text:
        explained = NotFound(f"There is no directory {folder} in the container.", status=404)
    else:
        explained = ApiError(f"{str(error).rstrip('.')}.", status=status, hint=error.hint)
    explained.original = error.original
    return explained
