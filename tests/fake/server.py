"""The simulated engine, with request counters, injected faults and the scenes of the tests."""

from __future__ import annotations

import asyncio
import contextlib
import re
from collections.abc import AsyncIterator, Awaitable, Callable
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Self

from backends.demo import server, threaded
from backends.demo.api import Api, resolve
from backends.demo.http import Hijack, HttpError, HttpRequest, HttpResponse, Reply, Stream, head, json_response
from backends.demo.scenario import Scene
from backends.demo.world import FakeHost
from tests.fake import control  # noqa: F401  it registers its handlers
from tests.fake.faults import Faults, InjectedFault
from tests.fake.flood import Flood
from tests.fake.scenario import open_scene

LOST_LEADER = "raft: failed to process the request: node lost leader status"


@dataclass(eq=False)
class RequestCounters:
    """Request counts and response bytes by path template, such as ``/containers/{id}/json``."""

    requests: dict[str, int] = field(default_factory=dict)
    bytes: dict[str, int] = field(default_factory=dict)

    @property
    def total(self) -> int:
        return sum(self.requests.values())

    def record(self, path: str, size: int = 0, *, request: bool = False) -> None:
        """Adds ``size`` response bytes to the total for ``path``. If ``request`` is set, also counts one request."""
        if request:
            self.requests[path] = self.requests.get(path, 0) + 1
        self.bytes[path] = self.bytes.get(path, 0) + size

    def reset(self) -> None:
        self.requests.clear()
        self.bytes.clear()


class FakeServer(server.FakeServer):
    """Use it as ``async with FakeServer("demo") as server: connect(server.socket_path)``.

    For another node of the same swarm, create ``FakeServer(server.scene, node=HOSTNAME)``. ``api`` is the engine's
    highest API version. ``open_scene`` describes the other additional arguments.
    """

    def __init__(
        self,
        scenario: str | Scene = "demo",
        path: str | Path | None = None,
        *,
        node: str = "",
        clock: Callable[[], float] | None = None,
        seed: int = 1,
        api: str = "",
        count: int = 100,
        rate: float = 0.0,
        host: FakeHost | None = None,
    ) -> None:
        if isinstance(scenario, str):
            scenario = open_scene(scenario, clock=clock, seed=seed, count=count, rate=rate)
        super().__init__(scenario, host=scenario.world.hosts[node] if node else host)
        self.socket_path = str(path or "")
        if api:
            self.api.host.api = api
        self.api.flood = Flood()
        # The control routes reach the counters through ``api``.
        self.counters = self.api.counters = RequestCounters()
        self.faults = Faults()
        self._pending_changes: list[asyncio.Task[None]] = []

    async def __aenter__(self) -> Self:
        await self.start()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.stop()

    async def restart(self, downtime: float = 0.0) -> None:
        """Drops all connections and listens again after ``downtime`` seconds.

        Past events are kept, so clients can still request them after reconnecting.
        """
        await self.hang_up()
        await asyncio.sleep(downtime)
        await self.listen()

    async def stop(self) -> None:
        for task in self._pending_changes:
            task.cancel()
        await asyncio.gather(*self._pending_changes, return_exceptions=True)
        await super().stop()

    def _strip_version(self, request: HttpRequest) -> None:
        """Removes the path's version prefix. Raises ``HttpError`` if the engine does not support that version."""
        match = re.fullmatch(r"/v(\d+\.\d+)(/.*)", request.path, re.DOTALL)
        if not match:
            return
        version, request.path = match.groups()
        requested, highest = (tuple(map(int, text.split("."))) for text in (version, self.api.host.api))
        if requested > highest:
            raise HttpError(
                400, f"client version {version} is too new. Maximum supported API version is {self.api.host.api}"
            )
        if requested < (1, 24):
            raise HttpError(
                400,
                f"client version {version} is too old. Minimum supported API version is 1.24, "
                "please upgrade your client to a newer version",
            )

    async def _reply(self, request: HttpRequest) -> Reply:
        self._strip_version(request)
        path, call = resolve(request)
        if not path.startswith("/_fake"):
            self.counters.record(path, request=True)
        fault = self.faults.take(request.path)
        try:
            reply = await (call(self.api) if fault is None else self._faulty(fault, call))
        except HttpError as problem:
            reply = json_response({"message": str(problem)}, problem.status)
        if isinstance(reply, Stream):
            return replace(reply, parts=self._counted(path, reply.parts))
        if isinstance(reply, HttpResponse) and request.method != "HEAD":
            self.counters.record(path, len(reply.body))
        return reply

    async def _counted(self, path: str, parts: AsyncIterator[bytes]) -> AsyncIterator[bytes]:
        async with contextlib.aclosing(parts):
            async for part in parts:
                self.counters.record(path, len(part))
                yield part

    async def _faulty(self, fault: InjectedFault, call: Callable[[Api], Awaitable[Reply]]) -> Reply:
        """Returns the reply to a request with an injected fault. The connection is closed after a ``Hijack``."""
        if fault.kind == "hang":
            return Hijack(lambda reader, _: self._until_disconnect(reader, self.faults.hang()))
        if fault.kind == "refuse":
            return Hijack(lambda *_: asyncio.sleep(0))
        if fault.kind == "error":
            raise HttpError(500, fault.message)
        if fault.kind == "undecided":
            self.world.quorum = False
            self._apply_on_quorum(call)
            raise HttpError(500, f"rpc error: code = Unknown desc = {LOST_LEADER}")
        reply = await call(self.api)
        return Hijack(lambda _, writer: self._send_broken(writer, reply, fault.kind))

    def _apply_on_quorum(self, call: Callable[[Api], Awaitable[Reply]]) -> None:
        """Runs the request handler ``call`` once the swarm regains quorum.

        This simulates a change that is reported as failed during a quorum loss but is applied later.
        """

        async def apply() -> None:
            await call(self.api)

        def poll() -> None:
            if self.world.quorum:
                self._pending_changes.append(asyncio.create_task(apply()))
            else:
                self.world.schedule.after(0.05, poll)

        self.world.schedule.after(0.0, poll)

    async def _send_broken(self, writer: asyncio.StreamWriter, reply: Reply, kind: str) -> None:
        if isinstance(reply, Hijack):
            return
        body = reply.body if isinstance(reply, HttpResponse) else b'{"status":"start","id":"0123'
        if kind == "malformed":
            body = b'{"this is": not JSON]\n'
        size = len(body) * (2 if kind == "cut" else 1)
        body = body[: len(body) // 2] if kind == "cut" and isinstance(reply, HttpResponse) else body
        writer.write(head(200, self._headers(reply.type) | {"Content-Length": str(max(size, len(body)))}))
        writer.write(body)
        await writer.drain()


class ThreadedFakeServer(threaded.ThreadedFakeServer):
    """Use it as ``with ThreadedFakeServer("quiet") as server``. Its counters may be read from any thread."""

    server_class = FakeServer

    def __enter__(self) -> ThreadedFakeServer:
        return self.start()

    def __exit__(self, *_: object) -> None:
        self.stop()
