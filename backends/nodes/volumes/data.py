"""Measures, reads and replaces a volume or a bind source on one node."""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import hashlib
import posixpath
import re
from collections.abc import AsyncGenerator, AsyncIterable, Iterator, Mapping, Sequence
from typing import Any

from backends.engine.paths import segment
from backends.model.api import Engine, Json
from backends.nodes.volumes.checksum import ContentChecksum
from backends.nodes.volumes.container import WRITING_STEPS, HelperStep, IsFile, StepSession, feed, remove_writers
from backends.nodes.volumes.measurement import Measurement
from backends.nodes.volumes.script import MOUNT, OLD_MOUNT, SHARED_MOUNT, STAGING_PREFIX
from backends.util.errors import ApiError, BackendError, Conflict, NotFound

_PREFIX = re.compile(r"\w[\w.@-]*(/(?!\.\.?(/|$))[\w.@-]+)*", re.ASCII)
#: Seconds for a failed ``stage`` to delete its partial copy, which may have filled the disk.
_CLEANUP_GRACE = 5.0


class MissingData(BackendError):
    """The volume or bind source does not exist."""


class NodeData:
    """The volume named ``source``, or the bind source if that is an absolute path.

    ``node`` is the node's name, for messages. ``like`` is the ``definition`` with which ``stage`` creates a missing
    volume. An ``id`` is any text that identifies one transfer. With ``path``, only that file or directory is
    measured and replaced; an archive of a single file is stored under that name. Methods raise ``BackendError``.
    """

    def __init__(
        self, engine: Engine, source: str, node: str, like: Mapping[str, Any] | None = None, path: str = ""
    ) -> None:
        self._engine, self.node, self._like = engine, node, like or {}
        self._path = path
        self._is_bind = source.startswith("/")
        self.source = posixpath.normpath(source) if self._is_bind else source
        self._checksums: dict[str, ContentChecksum] = {}
        self.warnings: list[str] = []
        """What tar skipped or could not preserve in ``read`` and ``stage``."""

    async def definition(self) -> dict[str, Any]:
        """Returns a volume's ``Driver``, ``DriverOpts`` and ``Labels``; nothing for a bind source."""
        with self._explained("inspect"):
            return {} if self._is_bind else await self._inspect()

    async def read_only_mount(self) -> dict[str, Json]:
        """Returns a mount at ``MOUNT`` that neither creates nor fills the data."""
        with self._explained("read"):
            return {**await self._mount(self.source), "ReadOnly": True}

    async def measure(self) -> Measurement:
        """Creates nothing. Raises if the node lacks the programs that the other methods need."""
        with self._explained("measure"):
            info: Any = await self._engine.call("GET", "/info")
            root = info["DockerRootDir"]
            remap = posixpath.basename(root) if "name=userns" in (info.get("SecurityOptions") or ()) else ""
            try:
                measured = _measurement(await self._run("measure", self.source))
            except MissingData:
                measured = await self._measure_missing(f"{root}/volumes")
            return dataclasses.replace(measured, remap=remap)

    async def read(self, *, prefix: str = "data", live: bool = False) -> AsyncGenerator[bytes]:
        """Yields a tar archive whose first entry, the root directory or the single file, is named ``prefix``.

        A file that changes meanwhile is an error, or with ``live`` a warning. Use ``contextlib.aclosing``.
        """
        with self._explained("read"):
            step, session = await self._start("read", self.source, prefix=_checked(prefix), live="1" * live)
            try:
                async for chunk in step.output(session):
                    yield chunk
            finally:
                await session.close()
            self.warnings += step.messages

    async def stage(
        self, id: str, chunks: AsyncIterable[bytes], *, prefix: str = "data", replace: bool = False
    ) -> None:
        """Extracts an archive from ``read`` into a hidden directory. After a failure, call ``abort``.

        Refuses a destination that holds data, unless ``replace`` is set. Errors of ``chunks`` pass through.
        """
        values = {"prefix": _checked(prefix), "replace": "1" * replace, "staging": self._staging(id)}
        started: asyncio.Future[StepSession] = asyncio.Future()

        async def finish() -> None:
            with self._explained("write"):
                await anext(step.output(session), None)

        checksum = self._checksums[id] = ContentChecksum()
        tasks = [asyncio.create_task(feed(started, chunks, checksum))]  # the source starts at the same time
        async with contextlib.AsyncExitStack() as stack:
            stack.push_async_callback(_cancel, tasks)
            with self._explained("write"):
                await remove_writers(self._engine, values["staging"])
                source, child = await self._prepare()
                step, session = await self._start("stage", source, child=child, **values)
            stack.push_async_callback(session.close)
            started.set_result(session)
            tasks.append(asyncio.create_task(finish()))
            await asyncio.gather(*tasks)
        self.warnings += step.messages

    async def verify(self, id: str) -> None:
        """Syncs the staged copy, reads it back, and compares it with the stream that this object has staged."""
        with self._explained("verify"):
            if (checksum := self._checksums.get(id)) is None:
                raise BackendError("no complete copy is staged")
            reread = await self._run_staged("reread", id) if checksum.is_mostly_holes else ""
            await self._run_staged("verify", id, sum=checksum.text, reread=reread)

    async def swap(self, id: str, *, hold: bool = False, adds: bool = False) -> None:
        """Does the work of ``commit``, but leaves the staging directory as proof until that is called.

        With ``hold``, the replaced data stays in there, for ``retire``. With ``adds``, a file that has appeared at the
        path meanwhile is renamed to ``NAME.~1~`` instead.
        """
        with self._explained("replace"):
            await self._run_staged("commit", id, required="1", keep="1", hold="1" * hold, adds="1" * adds)

    async def retire(self, id: str, volume: str) -> None:
        """Moves the data that ``swap`` has held to an existing local volume, and resumes if interrupted.

        It is renamed if both are on one mount of the node, and else copied.
        """
        with self._explained("keep the replaced data of"):
            staging = self._staging(id)
            await remove_writers(self._engine, staging)
            source, child = self.source, ""
            if self._is_bind and await self._is_staged_in_parent(staging):
                source, child = posixpath.split(self.source)
            old = NodeData(self._engine, volume, self.node)
            mounts: list[Json] = [{**await old._mount(volume), "Target": OLD_MOUNT}]
            near = source if self._is_bind else await self.host_path()
            far = await old.host_path()
            values = {"staging": staging, "child": child}
            if near:
                shared = posixpath.commonpath([near, far])
                # The mounts of other containers lie below, and could not be removed while this one holds them.
                options = {"NonRecursive": not (await self._engine.info()).rootless}
                mount: Json = {"Type": "bind", "Source": shared, "Target": SHARED_MOUNT, "BindOptions": dict(options)}
                paths = {"near": posixpath.relpath(near, shared), "far": posixpath.relpath(far, shared)}
                with contextlib.suppress(ApiError, MissingData, IsFile):  # the engine may refuse that mount
                    await self._run("retire", source, [mount, *mounts], **values, **paths)
                    return
            with contextlib.suppress(IsFile):  # its staging directory has been removed already
                await self._run("retire", source, mounts, **values)

    async def host_path(self) -> str:
        """Returns the directory on the node that has a volume's files; empty if a driver mounts them."""
        volume: Any = await self._engine.call("GET", f"/volumes/{segment(self.source)}")
        if volume["Driver"] == "local" and not volume.get("Options"):
            return str(volume["Mountpoint"])
        return _bound_directory({"DriverOpts": volume.get("Options")})

    def held_path(self, id: str) -> str:
        """Returns where ``swap`` holds the replaced data, relative to the data or to its parent."""
        return f"{self._staging(id)}/old"

    async def commit(self, id: str) -> None:
        """Replaces the data with the verified copy, and resumes if interrupted.

        A missing copy is an error only if this object has staged it.
        """
        with self._explained("replace"):
            await self._run_staged("commit", id, required="1" * (id in self._checksums))
        self._checksums.pop(id, None)

    async def abort(self, id: str, *, remove: bool = False) -> None:
        """Discards the staged copy, and undoes a commit that has not reached the phase ``swapped``.

        ``remove`` also removes the volume if it is empty and unused. Set it if the volume did not exist before.
        """
        with self._explained("clean up"), contextlib.suppress(MissingData):
            is_empty = await self._run_staged("abort", id)
            await remove_writers(self._engine, self._staging(id))
            if remove and is_empty and not self._is_bind:
                with contextlib.suppress(NotFound, Conflict):
                    await self._engine.call("DELETE", f"/volumes/{segment(self.source)}")

    async def phase(self, id: str) -> str:
        """Returns a phase of ``script``, ``partial``, or ``""`` if nothing is staged."""
        with self._explained("inspect"), contextlib.suppress(MissingData):
            return await self._run_staged("phase", id)
        return ""

    async def _inspect(self) -> dict[str, Any]:
        try:
            volume: Any = await self._engine.call("GET", f"/volumes/{segment(self.source)}")
        except NotFound:
            raise MissingData("it does not exist") from None
        return {"Driver": volume["Driver"], "DriverOpts": volume.get("Options") or {}, "Labels": volume["Labels"] or {}}

    async def _measure_missing(self, volumes: str) -> Measurement:
        if device := _bound_directory(self._like):
            return dataclasses.replace(await NodeData(self._engine, device, self.node).measure(), exists=False)
        path = posixpath.dirname(self.source) if self._is_bind else volumes
        while True:
            try:
                measured = _measurement(await self._run("measure", path, child="."))
                break
            except MissingData:
                if path == (path := posixpath.dirname(path)):
                    raise
        is_elsewhere = self._like.get("DriverOpts") or self._like.get("Driver", "local") != "local"
        return Measurement(exists=False) if is_elsewhere else measured

    async def _prepare(self) -> tuple[str, str]:
        """Creates what will hold the staging directory. Returns it, and the data's name if it is the parent."""
        if self._is_bind:
            try:
                await self._run("phase", self.source)
            except MissingData, IsFile:
                await self._make_directory(posixpath.dirname(self.source))
                return posixpath.split(self.source)
            return self.source, ""
        try:
            await self._inspect()
        except MissingData:
            if device := _bound_directory(self._like):
                await self._make_directory(device)
            await self._engine.call("POST", "/volumes/create", body={**self._like, "Name": self.source})
        return self.source, ""

    async def _make_directory(self, path: str) -> None:
        """Unlike ``Mounts``, ``Binds`` makes the engine create a missing source. It cannot express a colon."""
        if ":" not in path:
            session = await HelperStep(self._engine, "phase", {"child": ""}).start({"Binds": [f"{path}:{MOUNT}:ro"]})
            await session.close()

    async def _run_staged(self, name: str, id: str, **values: str) -> str:
        staging = self._staging(id)
        if name in WRITING_STEPS:
            await remove_writers(self._engine, staging, grace=_CLEANUP_GRACE if name == "abort" else 0.0)
        if not self._is_bind:
            return await self._run(name, self.source, staging=staging, **values)
        parent, child = posixpath.split(self.source)
        # A directory that was missing is staged in its parent, and may have been created since.
        if not await self._is_staged_in_parent(staging):
            with contextlib.suppress(MissingData, IsFile):
                return await self._run(name, self.source, staging=staging, **values)
        return await self._run(name, parent, staging=staging, child=child, **values)

    async def _is_staged_in_parent(self, staging: str) -> bool:
        parent, child = posixpath.split(self.source)
        return bool(await self._run("phase", parent, staging=staging, child=child))

    async def _run(self, name: str, source: str, mounts: Sequence[Json] = (), /, **values: str) -> str:
        step, session = await self._start(name, source, mounts, **values)
        try:
            if name == "reread":
                checksum = ContentChecksum()
                async for chunk in step.output(session):
                    checksum.update(chunk)
                return checksum.text
            return b"".join([chunk async for chunk in step.output(session)]).decode().strip()
        finally:
            await session.close()

    async def _mount(self, source: str) -> dict[str, Json]:
        mount: dict[str, Json] = {"Type": "bind", "Source": source, "Target": MOUNT}
        if not source.startswith("/"):
            options: dict[str, Json] = {"NoCopy": True}
            if (await self._inspect())["Driver"] == "local":
                # If the volume is removed just now, the invalid option keeps the engine from creating an empty one.
                options["DriverConfig"] = {"Name": "local", "Options": {"volume-was-removed": ""}}
            mount |= {"Type": "volume", "VolumeOptions": options}
        return mount

    async def _start(
        self, name: str, source: str, mounts: Sequence[Json] = (), /, **values: str
    ) -> tuple[HelperStep, StepSession]:
        mount = await self._mount(source)
        step = HelperStep(self._engine, name, {"child": "", "path": self._path, **values})
        try:
            return step, await step.start({"Mounts": [*mounts, {**mount, "ReadOnly": name not in WRITING_STEPS}]})
        except ApiError as error:
            if "bind source path does not exist" in error.original:
                raise MissingData("it does not exist") from error
            raise

    def _staging(self, id: str) -> str:
        return STAGING_PREFIX + hashlib.sha256(f"{id}\0{self.source}".encode()).hexdigest()[:16]

    @contextlib.contextmanager
    def _explained(self, verb: str) -> Iterator[None]:
        """Adds the data and the node to an error's message."""
        try:
            yield
        except BackendError as error:
            what = self.source if self._is_bind else f"volume {self.source}"
            error.args = (f"Cannot {verb} {what} on {self.node}: {str(error).rstrip('.')}.",)
            raise


async def _cancel(tasks: list[asyncio.Task[None]]) -> None:
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)


def _checked(prefix: str) -> str:
    if not _PREFIX.fullmatch(prefix):
        raise BackendError(f"{prefix!r} is not a valid directory name for an archive.")
    return prefix


def _bound_directory(definition: Mapping[str, Any]) -> str:
    """Returns the directory that a local volume with ``o=bind`` mounts, or ``""``."""
    options = definition.get("DriverOpts") or {}
    device: str = options.get("device", "")
    return device if {"bind", "rbind"} & set(options.get("o", "").split(",")) and device.startswith("/") else ""


def _measurement(output: str) -> Measurement:
    disk, _, data = output.partition("\n")
    device, blocks, block_size, inodes, free_inodes, file_system = disk.split(maxsplit=5)
    size, entries, sockets, is_file, has_mounts = map(int, data.split() or "00000")
    return Measurement(
        exists=bool(data),
        bytes=size,
        entries=entries,
        sockets=sockets,
        is_file=bool(is_file),
        has_mounts=bool(has_mounts),
        free=int(blocks) * int(block_size),
        free_entries=int(free_inodes) if int(inodes) else None,
        file_system=file_system,
        device=device,
    )
