"""A helper container that cleans up on its node once dnet-tui falls silent: after a kill, or on a broken link.

It runs a shell program that defines ``on_end``, and a function ``on_X`` for each request. A request is one letter, so
that plain ``sh`` can wait for it with a time limit. The function's output is the reply, and its exit status says
whether it has succeeded. Capital letters run in the background, so that they cannot delay ``on_end``.
"""

from __future__ import annotations

import asyncio
import contextlib
import secrets
from collections.abc import Mapping, Sequence

from backends.model.api import Engine, EngineSession, Json
from backends.model.relay import NAME_PREFIX
from backends.nodes.probe import helper
from backends.util.errors import BackendError, Disconnected, TimedOut

NAME = "dnet-tui-watchdog"
#: Seconds without a heartbeat after which the container ends. Its program may change ``$max_silence``.
MAX_SILENCE = 15
#: Seconds between heartbeats.
_HEARTBEAT = 1.0
#: Seconds for ``on_end`` when dnet-tui is there to wait for it.
_END_TIMEOUT = 10.0
#: The mount that lets the program run ``docker``.
DOCKER_SOCKET: dict[str, Json] = {"Type": "bind", "Source": "/var/run/docker.sock", "Target": "/tmp/docker.sock"}
#: Starts the lines of the protocol, which no program's output can then imitate.
_MARK = b"\0"

_LOOP = r"""
export LC_ALL=C DOCKER_HOST=unix:///tmp/docker.sock HOME=/tmp
ln -s /node/etc/alternatives /node/etc/ld.so.cache /etc 2>/dev/null
reply() {
    "on_$1" >/tmp/reply.$1 2>&1 </dev/null; status=$?
    printf '\000%s %s\n' $status "$(tail -c 2000 /tmp/reply.$1 | tr '\n\000' '\r ')"
}
trap 'on_end; exit' TERM
reply start
while request=$(timeout $max_silence dd bs=1 count=1 status=none) && [ -n "$request" ]; do
    printf '\n'
    case $request in
    [a-z]) reply $request ;;
    [A-Z]) reply $request & ;;
    esac
done
on_end
"""


class WatchdogError(BackendError):
    """A function of the program has failed. The message is its output."""


class Watchdog:
    """Ask one thing at a time. Methods raise ``BackendError``."""

    def __init__(self, container_id: str, session: EngineSession) -> None:
        self.container_id = container_id
        self.greeting = ""
        """The output of ``on_start``."""
        self._session = session
        self._replies: asyncio.Queue[bytes | None] = asyncio.Queue()
        self._last_heard = asyncio.get_running_loop().time()
        self._reader = asyncio.create_task(self._read())
        self._heartbeat = asyncio.create_task(self._beat())

    @classmethod
    async def start(
        cls, engine: Engine, job: str, program: str, arguments: Sequence[str], host: Mapping[str, Json]
    ) -> Watchdog:
        """Starts the container, and waits for the program's ``on_start``. Call ``close`` afterwards.

        ``job`` is a word for its name. ``arguments`` are ``$1`` and so on, outside the functions. ``host`` is a
        ``HostConfig`` that has a tmpfs at ``/tmp``.
        """
        command = ("sh", "-c", f"shift; max_silence={MAX_SILENCE}\n{program}{_LOOP}", NAME, job, *arguments)
        name = f"{NAME_PREFIX}{job}-{secrets.token_hex(4)}"  # the prefix hides it from dnet-tui's event log
        watchdog = cls(*await helper.run(engine, command, host, name=name, kill=False))
        try:
            watchdog.greeting = await watchdog._reply()
        except BaseException:
            await watchdog.close()
            raise
        return watchdog

    async def ask(self, request: str) -> str:
        """Returns the output of ``on_REQUEST``. Raises ``WatchdogError`` if that fails."""
        with contextlib.suppress(BackendError, OSError):  # the lack of a reply says it better
            await self._session.write(request.encode())
        return await self._reply()

    async def close(self) -> None:
        """Lets the container run ``on_end`` and exit. Never raises ``BackendError``."""
        self._heartbeat.cancel()
        try:
            with contextlib.suppress(BackendError, OSError, TimeoutError):
                async with asyncio.timeout(0 if self._is_silent else _END_TIMEOUT):
                    await self._session.write_eof()
                    await asyncio.wait([self._reader])
        finally:
            self._reader.cancel()
            await self._session.close()

    @property
    def _is_silent(self) -> bool:
        return asyncio.get_running_loop().time() - self._last_heard > MAX_SILENCE

    async def _reply(self) -> str:
        while True:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(_HEARTBEAT):
                    line = await self._replies.get()
                break
            if self._is_silent:
                raise TimedOut(f"the node sent nothing for {MAX_SILENCE} s")
        if line is None:
            self._replies.put_nowait(None)
            raise Disconnected("the connection was lost, or the helper container has ended")
        status, _, output = line.decode(errors="replace").partition(" ")
        lines = output.strip("\r").split("\r")
        if status != "0":
            raise WatchdogError("; ".join(lines[-3:]) or f"the helper container failed with status {status}")
        return "\n".join(lines)

    async def _beat(self) -> None:
        with contextlib.suppress(BackendError, OSError):
            while True:
                await asyncio.sleep(_HEARTBEAT)
                await self._session.write(b".")

    async def _read(self) -> None:
        rest = b""
        with contextlib.suppress(BackendError, OSError):
            while (frame := await self._session.read_stream())[1]:
                self._last_heard = asyncio.get_running_loop().time()
                if frame[0] == "stdout":
                    *lines, rest = (rest + frame[1]).split(b"\n")
                    for line in lines:
                        if line.startswith(_MARK):
                            self._replies.put_nowait(line.removeprefix(_MARK))
        self._replies.put_nowait(None)
