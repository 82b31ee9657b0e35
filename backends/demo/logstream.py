"""Simulates the Docker engine's responses to ``docker logs`` and ``docker service logs``."""

from __future__ import annotations

import asyncio
import heapq
import struct
from collections.abc import AsyncIterator, Callable, Iterable
from dataclasses import dataclass

from backends.demo.api import Api
from backends.demo.engine_json import Obj
from backends.demo.http import HttpError, HttpRequest, Stream
from backends.demo.loglines import Line, Log
from backends.demo.world import FakeHost, World
from backends.model.wire import rfc3339


@dataclass(frozen=True)
class LogSource:
    """A container whose log the fake engine streams.

    ``details`` is the text that ``docker service logs --details`` adds to each line, such as
    ``com.docker.swarm.node.id=…``.
    """

    container: Obj
    details: str = ""
    node_id: str = ""


#: Returns the containers whose logs a stream should include at this moment.
FindSources = Callable[[], list[LogSource]]


def of_tasks(world: World, tasks: Callable[[], Iterable[Obj]]) -> FindSources:
    """Returns a function that lists the tasks' containers, to read their logs.

    A container is listed only if it still exists, its node's state is ``ready``, and its log driver is not ``none``.
    """

    def source(task: Obj, host: FakeHost, container: Obj) -> LogSource:
        ids = {"node": host.node_id, "service": task["ServiceID"], "task": task["ID"]}
        return LogSource(container, ",".join(f"com.docker.swarm.{k}.id={id}" for k, id in ids.items()), host.node_id)

    def find() -> list[LogSource]:
        sources = (source(task, *located) for task in tasks() if (located := world.container_of(task)))
        return [item for item in sources if _is_ready(world, item.node_id) and readable(item.container)]

    return find


def readable(container: Obj) -> bool:
    """Returns whether the container's log can be read, that is, its log driver is not ``none``."""
    return bool(container["HostConfig"]["LogConfig"]["Type"] != "none")


def _is_ready(world: World, node_id: str) -> bool:
    return node_id in world.nodes and world.nodes[node_id]["Status"]["State"] == "ready"


def incomplete_log_warning(world: World, tasks: Iterable[Obj]) -> str:
    """Returns the warning that a manager appends to a service log if some tasks' nodes are unavailable, else ``""``."""
    nodes = dict.fromkeys(task["NodeID"] for task in tasks if task.get("NodeID"))
    gone = [f"node {node_id} is not available" for node_id in nodes if not _is_ready(world, node_id)]
    if not gone:
        return ""
    return (
        "Error grabbing logs: rpc error: code = Unknown desc = warning: incomplete log stream. some logs could not be "
        f"retrieved for the following reasons: {', '.join(gone)}\n"
    )


@dataclass(frozen=True)
class LogFormat:
    stdout: bool
    stderr: bool
    timestamps: bool
    details: bool
    tty: bool

    def render(self, line: Line, details: str) -> bytes:
        if not (self.stdout if line.stream == 1 else self.stderr):
            return b""
        text = line.text
        if self.details:
            text = f"{details} {text}"
        if self.timestamps:
            text = f"{rfc3339.render(line.time)} {text}"
        return self.framed(line.stream, text.encode("utf-8", "surrogateescape") + (b"\n" if line.terminated else b""))

    def framed(self, stream: int, data: bytes) -> bytes:
        """Prefixes ``data`` with Docker's 8-byte stream header, unless the container has a TTY."""
        return data if self.tty else struct.pack(">BxxxL", stream, len(data)) + data


def open_log(
    api: Api, request: HttpRequest, find: FindSources, *, tty: bool, swarm: bool = False, final_message: str = ""
) -> Stream:
    """Returns the simulated response to ``docker logs``, or to ``docker service logs`` if ``swarm`` is true."""
    log_format = LogFormat(
        request.flag("stdout"), request.flag("stderr"), request.flag("timestamps"), request.flag("details"), tty
    )
    if not (log_format.stdout or log_format.stderr):
        raise HttpError(400, "Bad parameters: you must choose at least one stream")
    since = float(request.query.get("since") or 0)
    until = float(request.query.get("until") or 0) or api.world.now()
    tail_text = request.query.get("tail", "all")
    tail = int(tail_text) if tail_text.isdigit() else None
    kind = "application/vnd.docker.raw-stream" if tty else "application/vnd.docker.multiplexed-stream"
    past = _past(find(), log_format, since, until, tail)
    if request.flag("follow"):
        return Stream(_parts(past, _follow(api, find, log_format, until, swarm)), kind)
    return Stream(_parts([*past, log_format.framed(3, final_message.encode())] if final_message else past, None), kind)


def _past(sources: list[LogSource], log_format: LogFormat, since: float, until: float, tail: int | None) -> list[bytes]:
    streams = ([(x.time, i, x) for x in Log(s.container).lines(since, until, tail)] for i, s in enumerate(sources))
    return [
        log_format.render(line, sources[i].details) for _, i, line in heapq.merge(*streams, key=lambda entry: entry[:2])
    ]


async def _parts(past: list[bytes], more: AsyncIterator[bytes] | None) -> AsyncIterator[bytes]:
    # TTY logs have no frames, so a message without a newline must end its chunk.
    start = 0
    for end, message in enumerate(past, 1):
        if message and not message.endswith(b"\n"):
            yield b"".join(past[start:end])
            start = end
    yield b"".join(past[start:])
    if more is not None:
        async for piece in more:
            yield piece


async def _follow(
    api: Api, find: FindSources, log_format: LogFormat, until: float, swarm: bool
) -> AsyncIterator[bytes]:
    """Yields log lines as they are written, for a request with ``follow=true``.

    A container's log ends when the container exits.

    ``swarm`` is true for a service's log, which picks up new tasks and never ends. As in real Swarm, a node that goes
    down sends nothing more to this stream, even after it recovers.
    """
    flood = api.flood(log_format, find()) if api.flood else None
    sent: dict[str, int] = {}
    streaming: dict[str, bool] = {}
    active = True
    while active:
        await asyncio.sleep(0.05)
        sources, now = find(), api.world.now()
        active = swarm or any(source.container["State"]["Running"] for source in sources)
        for node_id in streaming:
            streaming[node_id] = streaming[node_id] and (not swarm or _is_ready(api.world, node_id))
        if flood is not None and (output := flood(now)) is not None:
            yield output
            continue
        for source in sources:
            log = Log(source.container)
            start, end = sent.get(source.container["Id"], log.count(until)), log.count(now)
            sent[source.container["Id"]] = end
            if streaming.setdefault(source.node_id, True) and end > start:
                for line in map(log.line, range(start, end)):
                    if line.terminated:  # real engines also usually withhold a final line that has no newline
                        yield log_format.render(line, source.details)
