"""Access to the file system of one container.

Docker's archive API (``docker cp``) works without any program in the image. However, it shows tmpfs mounts, ``/dev``,
``/proc`` and ``/sys`` as empty directories. Those paths are read by running programs in the container instead.
"""

from __future__ import annotations

import asyncio
import contextlib
import io
import posixpath
import stat
import tarfile
from collections.abc import Callable
from typing import BinaryIO, TypeVar, cast

import msgspec

from backends import quoting
from backends.api import Engine, ExecRequest, PathStat
from backends.cluster_api import Cluster
from backends.engine.exec import CHUNK, HijackedExec
from backends.engine.paths import segment
from backends.errors import BackendError, Disconnected, NotFound, TimedOut
from backends.model import Container, ContainerMount

_T = TypeVar("_T")
#: Files that the engine generates at each start of a container, and mounts one by one.
GENERATED = ("/etc/hosts", "/etc/hostname", "/etc/resolv.conf")
_BUILT_IN = {"/": "root", "/dev": "tmpfs", "/proc": "kernel", "/sys": "kernel", **dict.fromkeys(GENERATED, "generated")}
#: Root, then the container's own user: without capabilities root cannot read that user's files.
_USERS = ("0", "")
#: Output limit in bytes and timeout in seconds for an untrusted program in the image. No timeout if it reads stdin.
_MAX_OUTPUT, _RUN_TIMEOUT = 16 << 20, 30.0
#: Runs its arguments after expanding their octal escapes: JSON carries only UTF-8.
_UNESCAPE = 'for word; do shift; set -- "$@" "$(printf %b "$word")"; done; exec "$@"'


class _InspectedMount(msgspec.Struct, rename="pascal"):
    type: str = "bind"
    destination: str = ""
    writable: bool = msgspec.field(default=True, name="RW")


class _InspectSection(msgspec.Struct, rename="pascal"):
    status: str = ""
    user: str = ""
    tmpfs: dict[str, str] | None = None


class _Inspected(msgspec.Struct, rename="pascal"):
    state: _InspectSection
    config: _InspectSection
    host_config: _InspectSection
    mounts: list[_InspectedMount] | None = None


class _EmptyArchive(Exception):
    """The engine sent an archive without entries."""


def is_below(path: str, folder: str) -> bool:
    """Returns whether ``path`` is ``folder`` or is inside it."""
    return f"{path}/".startswith(f"{folder.rstrip('/')}/")


class ContainerFiles:
    """Reads one container's file system. Methods raise ``BackendError``.

    Path lookups are cached, so create a new instance for each operation.
    """

    def __init__(self, cluster: Cluster, engine: Engine, container: Container, inspected: _Inspected) -> None:
        self._cluster, self.engine, self.container = cluster, engine, container
        self.name = container.name or container.id[:12]
        self.running = inspected.state.status == "running"
        self.user = inspected.config.user
        self.mounts = {path: ContainerMount(type=kind, destination=path) for path, kind in _BUILT_IN.items()}
        self._visited: dict[str, PathStat | None] = {}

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
        inspected = msgspec.convert(response, _Inspected)
        files = cls(cluster, engine, container, inspected)
        mounts = [
            *(inspected.mounts or ()),
            *(_InspectedMount("tmpfs", path) for path in inspected.host_config.tmpfs or ()),
        ]
        # A mount point's path may contain a symlink, such as /var/run. For reading, that matters only with tmpfs
        # mounts.
        exact = writing or any(mount.type == "tmpfs" for mount in mounts)
        for mount in sorted(mounts, key=lambda mount: len(mount.destination)):
            path = await files.resolve(mount.destination) if exact else mount.destination
            files.mounts[path] = ContainerMount(type=mount.type, destination=path, read_only=not mount.writable)
        return files

    def mount_of(self, path: str) -> ContainerMount:
        """Returns the container's mount that contains ``path``. Resolve any symlinks in ``path`` first."""
        return self.mounts[max((point for point in self.mounts if is_below(path, point)), key=len)]

    def is_runtime_mount(self, path: str) -> bool:
        """Returns whether ``path`` is on tmpfs, ``/proc`` or ``/sys``, which the engine's archive API cannot access."""
        return self.mount_of(path).type in ("tmpfs", "kernel")

    def runtime_mount_error(self, path: str, *, writing: bool = False, reason: str = "") -> BackendError:
        """Returns the error for a path on tmpfs, ``/proc`` or ``/sys``, which the engine's archive API cannot access.

        For a running container, the hint suggests a ``dnet-tui exec`` command instead.
        """
        mount = self.mount_of(path)
        mount_kind = "kept in memory (tmpfs)" if mount.type == "tmpfs" else "generated by the kernel"
        message = f"{mount.destination} is {mount_kind}, so the engine cannot {'write to' if writing else 'read'} it."
        if not self.running:
            return BackendError(message, hint="It is accessible only while the container is running.")
        args = ("-i", self.name, "--", "tee") if writing else (self.name, "--", "cat")
        command = f"{quoting.join(('dnet-tui', 'exec', *args, path))} {'<' if writing else '>'} FILE"
        return BackendError(f"{message} {reason}".strip(), hint=f"Use a command in the container: {command}")

    async def resolve(self, path: str, *, follow: bool = True) -> str:
        """Resolves the symlinks in a container path. Without ``follow``, the last component is left as it is.

        As in ``docker cp``, ``a/../b`` always means ``b``, even if ``a`` is a symlink. Symlinks on tmpfs mounts and in
        ``/proc`` and ``/sys`` stay unresolved.
        """
        resolved, names = "/", [name for name in posixpath.normpath(f"/{path}").split("/") if name]
        for count, name in enumerate(names, 1):
            resolved = posixpath.join(resolved, name)
            if self.is_runtime_mount(resolved) or (count == len(names) and not follow):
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
        """Returns ``path`` with its symlinks resolved, and its metadata, which is ``None`` if it does not exist."""
        path = await self.resolve(path, follow=follow)
        entry = await self.stat(path)
        if follow and entry is not None and entry.target:
            path, entry = entry.target, await self.stat(entry.target)
        return path, entry

    async def stat(self, path: str) -> PathStat | None:
        """Returns the metadata of a path in the container, or ``None`` if it does not exist.

        The caller must already have resolved any symlinks in the parent directories.
        """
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

    async def read(self, path: str, consume: Callable[[BinaryIO], _T]) -> _T:
        """Downloads ``path`` as a tar stream, calls ``consume(stream)`` in a thread and returns its result."""

        def unless_empty(stream: BinaryIO) -> _T:
            if cast(io.BufferedReader, stream).peek(1)[:1] in (b"", b"\0"):
                raise _EmptyArchive
            return consume(stream)

        if (
            self.mount_of(path).type == "kernel"
        ):  # files in /proc and /sys report a size of 0, so tar would copy nothing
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

    async def _read_by_tar(self, path: str, consume: Callable[[BinaryIO], _T], user: str) -> _T:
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
        request = ExecRequest(command, tty=False, stdin=stdin, user=user, workdir="/")
        session = await self._cluster.exec(self.container.key, request)
        assert isinstance(session, HijackedExec)
        return session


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
    return (
        f"{program} failed in the container: "
        f"{errors.strip().splitlines()[0] if errors.strip() else f'exit code {code}'}."
    )


def _is_utf8(text: str) -> bool:
    return not any("\udc80" <= character <= "\udcff" for character in text)
