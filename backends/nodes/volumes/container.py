"""Runs one step of ``script`` in a helper container."""

from __future__ import annotations

import asyncio
import contextlib
import json
import re
import secrets
import time
from collections.abc import AsyncGenerator, AsyncIterable, Mapping
from typing import Any, cast

from backends.model.api import Engine, EngineSession, Json, StreamUse
from backends.model.relay import HELPER, NAME_PREFIX
from backends.nodes.probe import helper
from backends.nodes.volumes import script
from backends.nodes.volumes.bypass import BypassedSession, open_fifo
from backends.nodes.volumes.checksum import ContentChecksum
from backends.util.errors import ApiError, BackendError, Conflict, Disconnected, NotFound, TimedOut

#: Seconds without a heartbeat after which the connection counts as lost.
STALL_LIMIT = 45.0
#: Seconds after which a step with nothing to do fails. The other end of a pipe may pause for that long.
IDLE_LIMIT = 600
#: Label on the helpers that write. Its value is the name of their staging directory.
STAGING_LABEL = f"{HELPER}.staging"
WRITING_STEPS = ("stage", "verify", "commit", "retire", "abort")
_WRITE_CAPABILITIES = ("CHOWN", "FOWNER", "FSETID", "MKNOD", "SETFCAP")
_CHUNK = 128 * 1024
_MAX_MESSAGES = 20
#: tar would report these for each remaining file of the stream.
_DISK_FULL = (b": No space left on device", b": Disk quota exceeded")
#: Without ACL support, tar warns about every file. A real ACL is also reported as a lost extended attribute.
_REDUNDANT = re.compile(r"acl_\w+: .*: Operation not supported$|Exiting with failure status")
_PARTICULARS = re.compile(r"^data/.*?: | for file '.*'|\d+")

StepSession = EngineSession | BypassedSession


class StepFailed(BackendError):
    """The script reported an error."""


class IsFile(BackendError):
    """The step needs a directory, but a file is mounted."""


def isolation(*, writes: bool) -> dict[str, Json]:
    """Returns the ``HostConfig`` of a helper that handles data, without its mounts."""
    return {
        "NetworkMode": "none",
        "ReadonlyRootfs": True,
        # Without /etc/passwd, tar stores the IDs in ACLs, not names that mean other users on another node.
        "Tmpfs": {"/tmp": "", "/etc": ""},
        "CapDrop": ["ALL"],
        "CapAdd": ["DAC_OVERRIDE", *(_WRITE_CAPABILITIES if writes else ())],
        "SecurityOpt": ["label=disable", "no-new-privileges"],
    }


class HelperStep:
    """One run of the script."""

    def __init__(self, engine: Engine, name: str, values: Mapping[str, str]) -> None:
        self._engine, self._name, self._values = engine, name, values
        self._marker = secrets.token_hex(16).encode()
        self._status: int | None = None
        self._line = b""
        self._messages: dict[str, tuple[str, int]] = {}

    @property
    def messages(self) -> list[str]:
        """The first warning or error of each kind, with the number of others like it."""
        return [f"{text} (and {more:,} more)" if more else text for text, more in self._messages.values()]

    async def start(self, mounts: Mapping[str, list[Json]]) -> StepSession:
        writes = self._name == "stage"
        if self._name in ("read", "stage") and (fifo := await open_fifo(self._engine.link, writes=writes)):
            directory, pipe = fifo
            mount: Json = {"Type": "bind", "Source": directory, "Target": "/run", "ReadOnly": True}
            # The engine may have another /tmp than the SSH user, or the helper may not be allowed to open the FIFO.
            with contextlib.suppress(ApiError, TimeoutError):
                async with contextlib.AsyncExitStack() as stack:
                    stack.callback(pipe.close)
                    attached = await self._attach({"Mounts": [mount, *mounts["Mounts"]]}, fifo="/run/fifo")
                    session = BypassedSession(attached, pipe, writes=writes)
                    stack.push_async_callback(session.close)
                    async with asyncio.timeout(STALL_LIMIT):
                        _, first = await session.read_stream()
                    if first.startswith(b"\0"):
                        self._take_messages(first)
                        await session.write(b"\n")
                        stack.pop_all()
                        return session
        return await self._attach(mounts)

    async def _attach(self, mounts: Mapping[str, Json], **more: str) -> EngineSession:
        writes = self._name in WRITING_STEPS
        host = {**isolation(writes=writes), **mounts}
        values = (f"{name}={value}" for name, value in {**self._values, **more}.items())
        command = ("sh", "-c", script.SCRIPT, script.NAME, self._name, self._marker.decode(), str(IDLE_LIMIT), *values)
        name = f"{NAME_PREFIX}data-{secrets.token_hex(4)}"  # the prefix hides it from dnet-tui's event log
        labels = {STAGING_LABEL: self._values["staging"]} if writes else {}
        use = StreamUse.BULK if self._name in ("read", "reread") else StreamUse.LONG
        return (await helper.run(self._engine, command, host, name=name, labels=labels, kill=False, use=use))[1]

    async def output(self, session: StepSession) -> AsyncGenerator[bytes]:
        """Yields stdout. If the step fails, raises instead of yielding the last chunk."""
        pending: list[bytes] = []
        size, tail, kept = 0, b"", len(self._marker)
        while self._status is None or tail != self._marker:
            try:
                async with asyncio.timeout(STALL_LIMIT):
                    stream, data = await session.read_stream()
            except TimeoutError:
                raise TimedOut(f"the node sent nothing for {STALL_LIMIT:g} s") from None
            if not data:
                raise Disconnected(self._cause("the connection was lost, or the helper container was stopped"))
            if stream == "stderr":
                self._take_messages(data)
                continue
            if size >= _CHUNK and len(data) >= kept:
                yield b"".join(pending)
                pending, size = [], 0
            pending.append(data)
            size, tail = size + len(data), (tail + data[-kept:])[-kept:]
        if rest := b"".join(pending)[:-kept]:
            yield rest

    def _take_messages(self, data: bytes) -> None:
        *lines, self._line = (self._line + data.replace(b"\0", b"")).split(b"\n")
        for line in lines:
            text, is_last, status = line.partition(self._marker)
            message = text.decode(errors="replace").removeprefix("tar: ")
            if message and not _REDUNDANT.match(message):
                self._note(message)
            if text.endswith(_DISK_FULL) or b": Wrote only " in text:
                raise StepFailed(f"the disk is full ({message})", hint="Free some space there.")
            if is_last:
                self._status = int(status)
        if self._status == script.IS_FILE:
            raise IsFile("it is not a directory")
        if self._status:
            raise StepFailed(self._cause() or f"the helper container exited with status {self._status}")

    def _note(self, message: str) -> None:
        kind = _PARTICULARS.sub("", message)
        first, more = self._messages.pop(kind, (message, -1))
        if len(self._messages) >= _MAX_MESSAGES:
            self._messages.popitem()
        self._messages[kind] = first, more + 1

    def _cause(self, *more: str) -> str:
        return "; ".join([*self.messages, *more][-4:])


async def feed(started: asyncio.Future[StepSession], chunks: AsyncIterable[bytes], checksum: ContentChecksum) -> None:
    """Sends ``chunks`` to a step once it has started. If the step ends early, its output has the cause."""
    async for chunk in chunks:
        checksum.update(chunk)
        try:
            await (await started).write(chunk)
        except Disconnected:
            return
    await (await started).write_eof()


async def remove_writers(engine: Engine, staging: str, *, grace: float = 0.0) -> None:
    """Removes the helpers that write to a staging directory, including those of a killed process.

    They get ``grace`` seconds to end by themselves.
    """
    deadline = time.monotonic() + grace
    params = {"all": "1", "filters": json.dumps({"label": [f"{STAGING_LABEL}={staging}"]})}
    try:
        async with asyncio.timeout(STALL_LIMIT):
            while writers := cast("Any", await engine.call("GET", "/containers/json", params=params)):
                if time.monotonic() >= deadline:
                    with contextlib.suppress(NotFound, Conflict):  # the engine may be removing it already
                        await engine.call("DELETE", f"/containers/{writers[0]['Id']}", params={"force": "1"})
                        continue
                await asyncio.sleep(0.05)
    except TimeoutError:
        raise TimedOut(f"an earlier helper container was not removed within {STALL_LIMIT:g} s") from None
