"""Access to the file system of one container.

Docker's archive API (``docker cp``) works without any program in the image. However, it shows tmpfs mounts, ``/dev``,
``/proc`` and ``/sys`` as empty directories. Those paths are read by running programs in the container instead.
So are the swarm's secrets and configs.
"""

from __future__ import annotations

import asyncio
import contextlib
import io
import posixpath
import stat
import tarfile
import time
from collections.abc import Callable
from typing import IO, BinaryIO, cast

from backends.engine.archive import MOUNT_LEAK, doubles_mounts
from backends.engine.exec import CHUNK, HijackedExec
from backends.engine.paths import segment
from backends.model import Container, ContainerDetail, ContainerMount
from backends.model.api import Engine, ExecRequest, ExecSession, PathStat
from backends.model.relay import HELPER
from backends.model.wire.detail import container_detail
from backends.nodes.cluster_api import Cluster
from backends.operations.files.swarm_files import (
    SECRETS_FOLDER,
    SwarmFile,
    files_in_mountinfo,
    files_of_task,
    stored_content,
)
from backends.util import quoting
from backends.util.errors import BackendError, Disconnected, NotFound, TimedOut

#: Files that the engine generates each time a container starts, and bind-mounts individually.
GENERATED = ("/etc/hosts", "/etc/hostname", "/etc/resolv.conf")
_BUILT_IN = {"/": "root", "/dev": "tmpfs", "/proc": "kernel", "/sys": "kernel", **dict.fromkeys(GENERATED, "generated")}
#: Users to try: root, then the container's own user. Root cannot read that user's files if capabilities are dropped.
_USERS = ("0", "")
#: Output limit in bytes and timeout in seconds for an untrusted program in the image. No timeout if it reads stdin.
_MAX_OUTPUT, _RUN_TIMEOUT = 16 << 20, 30.0
#: Shell script that expands octal escapes in its arguments and runs them. The exec API cannot pass non-UTF-8 arguments.
_UNESCAPE = 'for word; do shift; set -- "$@" "$(printf %b "$word")"; done; exec "$@"'


class _EmptyArchive(Exception):
    """The engine sent an archive without entries."""


def is_below(path: str, folder: str) -> bool:
    """Returns whether ``path`` is ``folder`` or is inside it."""
    return f"{path}/".startswith(f"{folder.rstrip('/')}/")


class ContainerFiles:
    """Reads one container's file system. Methods raise ``BackendError``.

    Path lookups are cached, so create a new instance for each operation.
    """

    def __init__(self, cluster: Cluster, engine: Engine, container: Container, inspected: ContainerDetail) -> None:
        self._cluster, self.engine, self.container = cluster, engine, container
        self.name = container.name or container.id[:12]
        self.running = inspected.state == "running"
        self.user = inspected.user
        self._is_helper = HELPER in container.labels
        self._leaks_mounts = False
        self.mounts = {path: ContainerMount(type=kind, destination=path) for path, kind in _BUILT_IN.items()}
        self._visited: dict[str, PathStat | None] = {}
        self.swarm_files: dict[str, SwarmFile] = {}
        """The mounted secrets and configs, by path."""
        self.warning = ""
        """Set if it is unknown which files are secrets or configs."""
        self._contents: dict[str, bytes] = {}

    @classmethod
    async def open(cls, cluster: Cluster, container: Container, *, writing: bool = False) -> ContainerFiles:
        """Returns an object for accessing a container's files.

        Inspects the container to find its mounts, because the container list omits ``--tmpfs`` mounts.
        """
        engine = await cluster.engine_at(container.node_id)
        try:
            response = await engine.call("GET", f"/containers/{segment(container.id)}/json")
        except NotFound as error:
            raise NotFound("The container no longer exists.", status=404, original=error.original) from error
        inspected = container_detail(response)
        files = cls(cluster, engine, container, inspected)
        files._leaks_mounts = doubles_mounts(response, engine.api_version)
        mounts = [*inspected.mounts, *(ContainerMount(type="tmpfs", destination=path) for path in inspected.tmpfs)]
        # A mount point's path may contain a symlink, such as /var/run. Reads need it resolved only for tmpfs mounts.
        exact = writing or any(mount.type == "tmpfs" for mount in mounts)
        for mount in sorted(mounts, key=lambda mount: len(mount.destination)):
            path = await files.resolve(mount.destination) if exact else mount.destination
            files.mounts[path] = ContainerMount(type=mount.type, destination=path, read_only=mount.read_only)
        if container.task_id:
            for path, file in (await files._find_swarm_files()).items():
                files.swarm_files[await files.resolve(path)] = file
        return files

    async def _find_swarm_files(self) -> dict[str, SwarmFile]:
        if (found := await files_of_task(self._cluster.engine, self.container.task_id)) is not None:
            return found
        with contextlib.suppress(BackendError):
            code, output, _ = await self.run("cat", "/proc/self/mountinfo")
            if code == 0:
                return files_in_mountinfo(output.decode("utf-8", "surrogateescape"))
        self.mounts.setdefault(SECRETS_FOLDER, ContainerMount(type="tmpfs", destination=SECRETS_FOLDER))
        self.warning = "No manager lists the container's secrets and configs, so a copy of one lacks its content."
        return {}

    async def swarm_content(self, path: str) -> bytes:
        if path not in self._contents:
            stored = await stored_content(self._cluster.engine, self.swarm_files[path])
            self._contents[path] = await self._read_by_cat(path) if stored is None else stored
        return self._contents[path]

    async def _read_by_cat(self, path: str) -> bytes:
        for user in _USERS:
            code, output, errors = await self.run("cat", path, user=user)
            if code == 0:
                return output
        reason = _failure("cat", code, errors) if self.running else "The container is not running."
        raise BackendError(
            f"{path} is {self.swarm_files[path].label}, which only a program in the container can read. {reason}",
            hint="Copy it from a running task whose image has cat.",
        )

    def refuse_swarm_file(self, path: str) -> None:
        """Raises ``BackendError`` if ``path`` is a secret or config. The engine would write beneath it, unseen."""
        if file := self.swarm_files.get(path):
            raise BackendError(
                f"{path} is {file.label}, which is read-only.",
                hint="Create a new version of it, and update the service.",
            )

    def mount_of(self, path: str) -> ContainerMount:
        """Returns the container's mount that contains ``path``. Resolve any symlinks in ``path`` first."""
        return self.mounts[max((point for point in self.mounts if is_below(path, point)), key=len)]

    def is_runtime_mount(self, path: str) -> bool:
        """Returns whether the engine's archive API cannot access ``path``, as on tmpfs, ``/proc`` and ``/sys``."""
        return self._is_helper or self._leaks_mounts or self.mount_of(path).type in ("tmpfs", "kernel")

    def runtime_mount_error(self, path: str, *, writing: bool = False, reason: str = "") -> BackendError:
        """Returns the error for a path on tmpfs, ``/proc`` or ``/sys``, which the engine's archive API cannot access.

        For a running container, the hint suggests a ``dnet-tui exec`` command instead.
        """
        if self._is_helper:
            return BackendError(f"Cannot read {posixpath.basename(path)}. {reason}".strip())
        mount = self.mount_of(path)
        mount_kind = "kept in memory (tmpfs)" if mount.type == "tmpfs" else "generated by the kernel"
        message = f"{mount.destination} is {mount_kind}, so the engine cannot {'write to' if writing else 'read'} it."
        message = MOUNT_LEAK if self._leaks_mounts else message
        if not self.running:
            return BackendError(message, hint="It is accessible only while the container is running.")
        args = ("-i", self.name, "--", "tee") if writing else (self.name, "--", "cat")
        command = f"{quoting.join(('dnet-tui', 'exec', *args, path))} {'<' if writing else '>'} FILE"
        return BackendError(f"{message} {reason}".strip(), hint=f"Use a command in the container: {command}")

    async def resolve(self, path: str, *, follow: bool = True) -> str:
        """Resolves the symlinks in a container path. If ``follow`` is false, the last component is not resolved.

        As in ``docker cp``, ``a/../b`` always means ``b``, even if ``a`` is a symlink. Symlinks on tmpfs mounts and in
        ``/proc`` and ``/sys`` stay unresolved.
        """
        resolved, names = "/", [name for name in posixpath.normpath(f"/{path}").split("/") if name]
        for count, name in enumerate(names, 1):
            resolved = posixpath.join(resolved, name)
            if self.is_runtime_mount(resolved) or resolved in self.swarm_files or (count == len(names) and not follow):
                continue
            if resolved not in self._visited:
                self._visited[resolved] = await self.stat(resolved)
            entry = self._visited[resolved]
            if entry is not None and entry.target:
                if "\ufffd" in entry.target:
                    raise BackendError(
                        f"{resolved} is a link to a name that is not UTF-8.", hint="Specify the link's target directly."
                    )
                resolved = entry.target
            elif entry is not None and not entry.is_folder and count < len(names):
                raise NotFound(f"{resolved} is not a directory in the container.", status=404)
        return resolved

    async def find(self, path: str, *, follow: bool = True) -> tuple[str, PathStat | None]:
        """Resolves the symlinks in ``path``, and returns (resolved path, metadata).

        The metadata is ``None`` if the path does not exist. If ``follow`` is false, the last component is not resolved.
        """
        path = await self.resolve(path, follow=follow)
        entry = await self.stat(path)
        if follow and entry is not None and entry.target:
            path, entry = entry.target, await self.stat(entry.target)
        return path, entry

    async def stat(self, path: str) -> PathStat | None:
        """Returns the metadata of a path in the container, or ``None`` if it does not exist.

        The caller must already have resolved any symlinks in the parent directories.
        """
        if file := self.swarm_files.get(path):
            return PathStat(len(await self.swarm_content(path)), mode=file.mode)
        if not self.is_runtime_mount(path):
            return await self.engine.path_stat(self.container.id, path)
        for user in _USERS:
            code, output, errors = await self.run("stat", "-c", "%f %s", path, user=user)
            if code == 1 and "no such file" in errors.lower():
                return None
            if code == 0:
                with contextlib.suppress(ValueError, IndexError):
                    mode, size = int(output.split()[0], 16), int(output.split()[1])
                    if stat.S_ISLNK(mode):
                        _, output, _ = await self.run("readlink", "-f", path, user=user)
                        return PathStat(target=output.decode("utf-8", "surrogateescape").removesuffix("\n") or path)
                    special = not (stat.S_ISDIR(mode) or stat.S_ISREG(mode))
                    return PathStat(size, stat.S_ISDIR(mode), is_special=special, mode=mode & 0o777)
        raise self.runtime_mount_error(path, reason=_failure("stat", code, errors))

    async def read[T](self, path: str, consume: Callable[[BinaryIO], T]) -> T:
        """Downloads ``path`` as a tar stream, calls ``consume(stream)`` in a thread and returns its result."""

        def unless_empty(stream: BinaryIO) -> T:
            if cast(io.BufferedReader, stream).peek(1)[:1] in (b"", b"\0"):
                raise _EmptyArchive
            return consume(stream)

        if file := self.swarm_files.get(path):
            return await asyncio.to_thread(consume, _archive_of(path, await self.swarm_content(path), file.mode))
        if self.mount_of(path).type == "kernel":  # these files report a size of 0, so tar would copy nothing
            raise self.runtime_mount_error(path)
        if not self.is_runtime_mount(path):
            with contextlib.suppress(_EmptyArchive):  # how older engines respond to a name that is not UTF-8
                return await self.engine.read_files(self.container.id, path, unless_empty)
        reason = ""
        for user in _USERS if self.running else ():
            try:
                return await self._read_by_tar(path, consume, user)
            except _TarFailed as failure:
                reason = str(failure)
        if self.is_runtime_mount(path):
            raise self.runtime_mount_error(path, reason=reason)
        cause = "" if _is_utf8(path) else ", since its name is not UTF-8"
        raise BackendError(f"The engine returned no data for {path}{cause}.", hint="Copy its parent directory.")

    async def read_member[T](self, path: str, consume: Callable[[tarfile.TarInfo, IO[bytes]], T]) -> T:
        """Downloads a regular file, passes it to the function ``consume``, and returns that function's result.

        ``consume`` runs in a thread. Its arguments are the file's tar header and a stream of the file's content.
        """

        def first_member(stream: BinaryIO) -> T:
            with tarfile.open(fileobj=stream, mode="r|") as tar:
                member = tar.next()
                data = tar.extractfile(member) if member is not None and member.isreg() else None
                if member is None or data is None:
                    raise BackendError(f"{path} is not a regular file.")
                return consume(member, data)

        return await self.read(path, first_member)

    async def _read_by_tar[T](self, path: str, consume: Callable[[BinaryIO], T], user: str) -> T:
        folder, name = posixpath.split(path)
        session = await self._start(("tar", "-cf", "-", "-C", folder, "--", name), user)
        output = _TarOutput(session)
        thread = asyncio.ensure_future(asyncio.to_thread(consume, cast(BinaryIO, io.BufferedReader(output, CHUNK))))
        try:
            return await asyncio.shield(thread)
        except tarfile.TarError as error:
            raise _TarFailed(f"tar in the container produced an invalid archive: {error}.") from error
        finally:
            output.closing = True
            await session.close()
            await asyncio.gather(thread, return_exceptions=True)

    async def run(self, *command: str, user: str = "0", stdin: BinaryIO | None = None) -> tuple[int, bytes, str]:
        """Runs a program in the container and returns (exit code, stdout, stderr).

        An exit code of 126 or above means that the program did not start.
        """
        if not self.running:
            return 126, b"", ""
        session = await self._start(command, user, stdin=stdin is not None)
        outputs, program = {"stdout": bytearray(), "stderr": bytearray()}, command[0]
        feeding = asyncio.ensure_future(_feed(session, stdin)) if stdin is not None else None
        try:
            async with asyncio.timeout(_RUN_TIMEOUT if stdin is None else None):
                while (part := await session.read_stream())[1]:
                    outputs[part[0]] += part[1]
                    if sum(map(len, outputs.values())) > _MAX_OUTPUT:
                        raise BackendError(f"{program} in the container wrote more than {_MAX_OUTPUT >> 20} MiB.")
                code = await session.wait()
            return code, bytes(outputs["stdout"]), outputs["stderr"].decode("utf-8", "replace").strip()
        except TimeoutError as error:
            raise TimedOut(f"{program} in the container did not finish within {_RUN_TIMEOUT:g} s.") from error
        finally:
            if feeding is not None:
                feeding.cancel()
                await asyncio.gather(feeding, return_exceptions=True)
            await session.close()

    async def _start(self, command: tuple[str, ...], user: str, *, stdin: bool = False) -> HijackedExec:
        if not _is_utf8("".join(command)):
            escaped = (
                "".join(f"\\0{byte:03o}" for byte in word.encode("utf-8", "surrogateescape")) for word in command
            )
            command = ("sh", "-c", _UNESCAPE, "sh", *escaped)
        request = ExecRequest(command, tty=False, stdin=stdin, user=user, workdir="/", internal=not stdin)
        if self._is_helper:  # it is not in the snapshot
            session: ExecSession = await self.engine.exec(self.container.id, request)
        else:
            session = await self._cluster.exec(self.container.key, request)
        assert isinstance(session, HijackedExec)
        return session


def _archive_of(path: str, content: bytes, mode: int) -> BinaryIO:
    stream, member = io.BytesIO(), tarfile.TarInfo(posixpath.basename(path))
    member.size, member.mode, member.mtime = len(content), mode, time.time()
    with tarfile.open(fileobj=stream, mode="w") as tar:
        tar.addfile(member, io.BytesIO(content))
    stream.seek(0)
    return stream


async def _feed(session: HijackedExec, source: BinaryIO) -> None:
    try:
        while data := await asyncio.to_thread(source.read, CHUNK):
            await session.write(data)
    finally:
        await session.write_eof()


class _TarFailed(Exception):
    """The container's ``tar`` is missing or failed."""


class _TarOutput(io.RawIOBase):
    """Blocking stream of the output of ``tar`` running in a container, for use in a worker thread.

    Raises ``_TarFailed`` at the end of the output if ``tar`` failed.
    """

    def __init__(self, session: HijackedExec) -> None:
        self._session, self._loop = session, asyncio.get_running_loop()
        self._pending, self._errors = b"", b""
        self.closing = False

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: object) -> int:
        view = memoryview(cast(bytearray, buffer))
        data = self._pending or asyncio.run_coroutine_threadsafe(self._next(), self._loop).result()
        data, self._pending = data[: len(view)], data[len(view) :]
        view[: len(data)] = data
        return len(data)

    async def _next(self) -> bytes:
        while (part := await self._session.read_stream())[0] == "stderr":
            self._errors = (self._errors + part[1])[:400]
        if self.closing:
            raise Disconnected("The copy was cancelled.")
        if not part[1] and (code := await self._session.wait()):
            raise _TarFailed(_failure("tar", code, self._errors.decode("utf-8", "replace")))
        return part[1]


def _failure(program: str, code: int, errors: str) -> str:
    if code in (126, 127):
        return f"The image does not contain {program}."
    reason = errors.strip().splitlines()[0] if errors.strip() else f"exit code {code}"
    return f"{program} failed in the container: {reason}."


def _is_utf8(text: str) -> bool:
    return not any("\udc80" <= character <= "\udcff" for character in text)
