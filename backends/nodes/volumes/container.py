"""Runs one step of ``script`` in a helper container."""

from __future__ import annotations

import asyncio
import contextlib
import json
import secrets
from collections import deque
from collections.abc import AsyncGenerator, AsyncIterable, Mapping
from typing import Any

from backends.model.api import Engine, EngineSession, Json
from backends.model.relay import HELPER, NAME_PREFIX
from backends.nodes.probe import helper
from backends.nodes.volumes import script
from backends.util.errors import BackendError, Conflict, Disconnected, NotFound, TimedOut

#: Seconds without a heartbeat after which the connection counts as lost.
STALL_LIMIT = 45.0
#: Seconds after which a helper with nothing to do exits. The other end of a pipe may pause for that long.
IDLE_LIMIT = 600
#: Label on the helpers that write. Its value is the name of their staging directory.
STAGING_LABEL = f"{HELPER}.staging"
WRITING_STEPS = ("stage", "verify", "commit", "abort")
_WRITE_CAPABILITIES = ("CHOWN", "FOWNER", "FSETID", "MKNOD", "SETFCAP")
_CHUNK = 256 * 1024
_MAX_MESSAGES = 20
#: tar would report these for each remaining file of the stream.
_DISK_FULL = (b": No space left on device", b": Disk quota exceeded")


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
    """One run of the script. ``messages`` holds its latest warnings and errors."""

    def __init__(self, engine: Engine, name: str, values: Mapping[str, str]) -> None:
        self._engine, self._name, self._values = engine, name, values
        self._marker = secrets.token_hex(16).encode()
        self._status: int | None = None
        self._line = b""
        self.messages: deque[str] = deque(maxlen=_MAX_MESSAGES)

    async def start(self, mounts: Mapping[str, Json]) -> EngineSession:
        writes = self._name in WRITING_STEPS
        host = {**isolation(writes=writes), **mounts}
        values = (f"{name}={value}" for name, value in self._values.items())
        command = ("sh", "-c", script.SCRIPT, script.NAME, self._name, self._marker.decode(), str(IDLE_LIMIT), *values)
        name = f"{NAME_PREFIX}data-{secrets.token_hex(4)}"  # the prefix hides it from dnet-tui's event log
        labels = {STAGING_LABEL: self._values["staging"]} if writes else {}
        return (await helper.run(self._engine, command, host, name=name, labels=labels, kill=False))[1]

    async def output(self, session: EngineSession) -> AsyncGenerator[bytes]:
        """Yields stdout. If the step fails, raises instead of yielding the last chunk."""
        pending = bytearray()
        while self._status is None or not pending.endswith(self._marker):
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
            if len(pending) >= _CHUNK and len(data) >= len(self._marker):
                yield bytes(pending)
                pending.clear()
            pending += data
        if rest := pending[: -len(self._marker)]:
            yield bytes(rest)

    def _take_messages(self, data: bytes) -> None:
        *lines, self._line = (self._line + data.replace(b"\0", b"")).split(b"\n")
        for line in lines:
            text, is_last, status = line.partition(self._marker)
            if text:
                self.messages.append(text.decode(errors="replace").removeprefix("tar: "))
            if text.endswith(_DISK_FULL) or b": Wrote only " in text:
                raise StepFailed(f"the disk is full ({self.messages[-1]})", hint="Free some space there.")
            if is_last:
                self._status = int(status)
        if self._status == script.IS_FILE:
            raise IsFile("it is not a directory")
        if self._status:
            raise StepFailed(self._cause() or f"the helper container exited with status {self._status}")

    def _cause(self, *more: str) -> str:
        return "; ".join([*dict.fromkeys(self.messages), *more][-4:])


async def feed(session: EngineSession, chunks: AsyncIterable[bytes]) -> None:
    """Sends ``chunks`` to a step. If the step ends early, its output has the cause."""
    async for chunk in chunks:
        try:
            await session.write(chunk)
        except Disconnected:
            return
    await session.write_eof()


async def remove_writers(engine: Engine, staging: str) -> None:
    """Removes the helpers that write to a staging directory, including those of a killed process."""
    params = {"all": "1", "filters": json.dumps({"label": [f"{STAGING_LABEL}={staging}"]})}
    found: Any
    try:
        async with asyncio.timeout(STALL_LIMIT):
            while found := await engine.call("GET", "/containers/json", params=params):
                try:
                    with contextlib.suppress(NotFound):
                        await engine.call("DELETE", f"/containers/{found[0]['Id']}", params={"force": "1"})
                except Conflict:  # the engine is already removing it
                    await asyncio.sleep(0.05)
    except TimeoutError:
        raise TimedOut(f"an earlier helper container was not removed within {STALL_LIMIT:g} s") from None
