"""The API client for one Docker engine.

Read requests, streams and exec use ``backends.engine.http`` directly. Requests that change something, image pulls and
file copies go through the Docker SDK (``backends.engine.sdk``), which is imported on first use.
"""

from __future__ import annotations

import asyncio
import contextlib
import importlib
import logging
import time
from collections.abc import (
    AsyncGenerator,
    AsyncIterable,
    AsyncIterator,
    Callable,
    Coroutine,
    Iterator,
    Mapping,
    Sequence,
)
from contextlib import contextmanager
from functools import partial
from typing import TYPE_CHECKING, Any, BinaryIO

import msgspec

from backends.engine import listings, paths, responses
from backends.engine.counter import Counter
from backends.engine.http import HttpClient, OpenResponse
from backends.engine.limits import Timeouts
from backends.engine.pool import CallPool
from backends.engine.prefetch import FIRST_PAINT_TIMEOUT, Prefetch
from backends.engine.request_defaults import api_version, defaults_for
from backends.engine.responses import EngineResponse, clock_offset
from backends.engine.threads import LoopCalls
from backends.model import EngineInfo, Event, Key, Kind, Network, Swarm, Value
from backends.model.api import (
    ExecRequest,
    Filters,
    Json,
    LogBatch,
    LogLine,
    LogOptions,
    NodeLink,
    PathStat,
    RequestStats,
    SharedConnection,
    StreamUse,
)
from backends.model.wire import decode
from backends.util.errors import BackendError, Disconnected, TimedOut

if TYPE_CHECKING:
    from backends.engine.exec import HijackedExec
    from backends.engine.sdk import SdkRequest
    from backends.engine.streams import Parser, Reader


_log = logging.getLogger(__name__)
#: Responses up to this many bytes are decoded inline, which is faster than handing them to a thread.
_MAX_INLINE_BYTES = 96 * 1024
#: Maximum threads per engine for decoding responses, and for waiting until a pull starts or the first screen is drawn.
_MAX_HELPERS = 64


@contextmanager
def log_request(method: str, path: str) -> Iterator[None]:
    """Logs the outcome and duration of the request made in the ``with`` block."""
    started = time.monotonic()
    outcome = "answered"
    try:
        yield
    except Exception as error:
        outcome = type(error).__name__
        raise
    finally:
        if _log.isEnabledFor(logging.DEBUG):
            elapsed_ms = (time.monotonic() - started) * 1000
            _log.debug("%s: %s after %.0f ms", paths.request_name(method, path), outcome, elapsed_ms)


type _Shape[T, B] = Callable[[list[T], int], B]
type _Decoder[T] = Callable[[bytes, str, float], T]


class SdkEngine:
    """The API client for one Docker engine, reached through the connection ``link``. Implements
    ``backends.model.api.Engine``.

    It must be used in the event loop in which it was created.
    """

    def __init__(
        self,
        link: NodeLink,
        *,
        prefetch: Prefetch | None = None,
        clock: Callable[[], float] = time.time,
        timeouts: Timeouts | None = None,
    ) -> None:
        self.link, self._prefetch, self._clock = link, prefetch, clock
        self._timeouts = timeouts or Timeouts()
        self._counter = Counter()
        self._writes = CallPool(excluded_time=lambda: self._counter.arriving)
        self._helpers = CallPool(_MAX_HELPERS, excluded_time=lambda: self._counter.arriving)
        self._http: HttpClient | None = None
        self._sdk_loaded = False
        self.api_version = ""
        self._version_body = b""
        self._node_id: str | None = None
        self._readers: set[Reader[Any]] = set()
        self._execs: set[HijackedExec] = set()
        self._closed = False

    @property
    def endpoint(self) -> str:
        return self.link.endpoint

    @property
    def http(self) -> HttpClient:
        """The current HTTP client. Raises ``Disconnected`` before ``connect`` and after ``aclose``."""
        if self._http is None:
            raise Disconnected("There is no connection to the engine.")
        return self._http

    @property
    def shared(self) -> SharedConnection | None:
        return self.link.shared

    @property
    def request_stats(self) -> RequestStats:
        return self._counter.request_stats

    def report_slow(self, since: float) -> None:
        self._counter.slow(since)

    def prefetch_age(self, kind: Kind) -> float:
        prefetch = self._prefetch
        if prefetch is None or prefetch.socket_path != self.link.socket_path or kind.value not in listings.LISTINGS:
            return 0.0
        return prefetch.age(paths.listing(kind))

    async def accepts_connections(self) -> bool:
        try:
            with contextlib.closing(HttpClient(self.link, self.http.defaults, self._counter)) as fresh:
                await fresh.request("GET", self._target("/_ping"), self._timeouts.read)
        except BackendError:
            return False
        return True

    async def connect(self) -> None:
        """Connects or reconnects to the engine and negotiates the API version. Raises ``Unreachable`` and similar
        errors.
        """
        self._raise_if_closed()
        await self.link.open()
        self._raise_if_closed()
        previous = self._http
        defaults = defaults_for(self.endpoint) if previous is None else previous.defaults
        self._http = HttpClient(self.link, defaults, self._counter)
        if previous is not None:
            previous.close()
        body = await self._fetch(listings.VERSION, self._timeouts.read, bytes, prefix=False)
        self.api_version, self._version_body = api_version(body), body

    async def info(self) -> EngineInfo:
        """Fetches ``GET /info``. The engine's version is not fetched again: it was stored by the ``connect`` method."""

        def parse(body: bytes, date: str, sent: float) -> EngineInfo:
            info = decode.engine_info(body, self._version_body)
            clock = clock_offset(info.system_time, date, sent, self._clock())
            return msgspec.structs.replace(info, clock=clock)

        info = await self._fetch_timed(listings.INFO, self._timeouts.read, parse)
        self._node_id = info.swarm.node_id
        return info

    async def swarm(self) -> Swarm:
        return await self._fetch(listings.SWARM, self._timeouts.read, decode.swarm)

    async def list(self, kind: Kind, filters: Filters | None = None) -> Sequence[Value]:
        if kind is Kind.SWARM:
            return (await self.swarm(),)
        if kind is Kind.ENGINE:
            return (await self.info(),)
        path = paths.listing(kind)
        if filters:
            text = msgspec.json.encode({name: list(values) for name, values in filters.items()}).decode()
            path = paths.target(path, "", {"filters": text})
        node_id = await self._node()
        return await self._fetch(
            path, self._timeouts.listing, lambda body: responses.decode_listing(kind, body, node_id, self._clock())
        )

    async def inspect(self, key: Key) -> Json:
        return await self._fetch(paths.inspection(key), self._timeouts.read, responses.plain_json)

    async def network(self, network_id: str) -> Network:
        node_id = await self._node()
        path = f"/networks/{paths.segment(network_id)}"
        return await self._fetch(path, self._timeouts.read, partial(decode.network, node_id=node_id))

    async def call(
        self,
        method: str,
        path: str,
        *,
        params: Mapping[str, str] | None = None,
        body: Json | bytes = None,
        headers: Mapping[str, str] | None = None,
        timeout: float | None = None,
    ) -> Json:
        """Sends an Engine API request and returns the decoded JSON response. ``path`` has no version prefix.

        If the body has several JSON documents, returns them as a list. Returns ``None`` for an empty body, and a string
        for a body that is not JSON.
        """
        if method in ("GET", "HEAD"):
            return await self.request(method, path, params=params, body=body, headers=headers, timeout=timeout)

        async def send(request: SdkRequest, left: float) -> EngineResponse:
            assert not callable(request.body)
            return await self._send(request.method, request.target, left, request.headers, request.body)

        # A request in flight is not interrupted, because the engine might then leave the change half done.
        target, limit = self._target(path, params), timeout or self._timeouts.write
        response = await self._through_sdk(method, target, limit, headers, _encode(body), send, interrupt=False)
        return await self._decode(response, responses.json_or_text)

    async def request(
        self,
        method: str,
        path: str,
        *,
        params: Mapping[str, str] | None = None,
        body: Json | bytes = None,
        headers: Mapping[str, str] | None = None,
        timeout: float | None = None,
    ) -> Json:
        """Sends an Engine API request without the Docker SDK, and returns the decoded response.

        ``docker exec`` requests use this, so that opening a shell does not have to wait for the slow import of the SDK.
        """
        limit = timeout or (self._timeouts.read if method in ("GET", "HEAD") else self._timeouts.write)
        response = await self._send(method, self._target(path, params), limit, headers, _encode(body))
        return await self._decode(response, responses.json_or_text)

    @contextlib.asynccontextmanager
    async def events(self, since: float | None = None) -> AsyncIterator[AsyncIterator[Sequence[Event]]]:
        from backends.engine.streams import EVENT_CAPACITY, EventParser

        params = {} if since is None else {"since": f"{since:.9f}"}
        parser = EventParser(await self._node(), self._clock)
        response = await self._open("/events", params, min(self._timeouts.events, self._timeouts.stream))
        async with self._stream("events", response, parser, lambda events, _: events, EVENT_CAPACITY) as batches:
            yield batches

    @contextlib.asynccontextmanager
    async def logs(self, key: Key, options: LogOptions) -> AsyncIterator[AsyncIterator[LogBatch]]:
        """Streams log lines. The iterator stops at the end of the log, and raises ``Disconnected`` if the stream is cut
        off.
        """
        from backends.engine.loglines import LogParser
        from backends.engine.streams import LOG_CAPACITY

        is_swarm_object = key.kind is not Kind.CONTAINER
        params = paths.log_query(key, options)
        parser = LogParser(
            "" if key.kind is Kind.SERVICE else key.id, details=is_swarm_object, keep_details=options.details
        )

        def batch(lines: Sequence[LogLine], skipped: int) -> LogBatch:
            return LogBatch(tuple(lines), skipped)

        response = await self._open(paths.logs(key), params, self._timeouts.stream)
        async with self._stream("log", response, parser, batch, LOG_CAPACITY) as batches:
            yield batches

    async def output(self, container_id: str) -> AsyncGenerator[tuple[str, bytes]]:
        from backends.engine.chunks import Frames

        params = dict.fromkeys(("follow", "stdout", "stderr"), "1")
        response = await self._open(f"/containers/{paths.segment(container_id)}/logs", params, self._timeouts.stream)
        frames = Frames()
        with contextlib.closing(response.stream), contextlib.suppress(OSError):
            while not response.parser.complete and (data := await response.receive()):
                for frame in frames.feed(response.parser.feed(data)):
                    if frame[1]:
                        yield frame
        if not response.parser.complete:
            raise Disconnected("The connection to the engine was lost; the output is incomplete.")

    @contextlib.asynccontextmanager
    async def stats(self, container_id: str) -> AsyncIterator[AsyncIterator[Json]]:
        """Streams a container's ``docker stats`` samples as JSON, about one per second. If several are queued, only the
        newest is delivered.
        """
        from backends.engine.streams import STATS_CAPACITY, SampleParser

        path = f"/containers/{paths.segment(container_id)}/stats"
        response = await self._open(path, {"stream": "1"}, self._timeouts.stream)
        async with self._stream(
            "statistics", response, SampleParser(), lambda samples, _: samples[-1], STATS_CAPACITY
        ) as newest:
            yield newest

    @contextlib.asynccontextmanager
    async def progress(
        self, path: str, headers: Mapping[str, str] | None = None
    ) -> AsyncIterator[AsyncIterator[Sequence[Json]]]:
        from backends.engine.streams import LOG_CAPACITY, SampleParser

        def raise_on_error(lines: Sequence[Json], skipped: int) -> Sequence[Json]:
            for line in lines:
                # ``error`` is deprecated for ``errorDetail``; engines send either, or both.
                if isinstance(line, dict) and (error := line.get("errorDetail") or line.get("error")):
                    message = error.get("message") if isinstance(error, dict) else None
                    raise responses.status_error(500, str(message or line.get("error") or error))
            return lines

        response = await self._open_with_sdk(path, headers)
        async with self._stream("progress", response, SampleParser(), raise_on_error, LOG_CAPACITY) as batches:
            yield batches

    async def exec(self, container_id: str, request: ExecRequest) -> HijackedExec:
        from backends.engine import exec as execs

        with self._naming_saturation():
            return self._track(await execs.start(self, container_id, request))

    @contextlib.contextmanager
    def _naming_saturation(self) -> Iterator[None]:
        """Keeps a stream that timed out waiting for an SSH session from blaming the engine."""
        try:
            yield
        except TimedOut as error:
            if self.shared is None or not (reason := self.shared.saturation_reason):
                raise
            hint = "Close one of the node's shells or logs, or raise MaxSessions in its sshd_config."
            raise TimedOut(f"The node has no free SSH session: {reason}.", hint=hint) from error

    async def attach(self, container_id: str, *, kill: bool = True, use: StreamUse = StreamUse.LONG) -> HijackedExec:
        from backends.engine import exec as execs

        with self._naming_saturation():
            return self._track(await execs.attach(self, container_id, kill=kill, use=use))

    def _track(self, session: HijackedExec) -> HijackedExec:
        """Registers an exec session so that ``aclose`` closes it if it is still open."""
        self._execs.add(session)
        session.on_close(lambda: self._execs.discard(session))
        return session

    async def path_stat(self, container_id: str, path: str) -> PathStat | None:
        from backends.engine import archive

        return await archive.stat(self, container_id, path)

    async def read_files[T](self, container_id: str, path: str, take: Callable[[BinaryIO], T]) -> T:
        from backends.engine import archive

        return await archive.read(self, container_id, path, take)

    async def write_files(
        self, container_id: str, folder: str, give: Callable[[BinaryIO], None], *, over_folders: bool = False
    ) -> None:
        from backends.engine import archive

        await archive.write(self, container_id, folder, give, over_folders)

    def save_image(self, image_id: str) -> AsyncGenerator[bytes]:
        from backends.engine import image_streams

        return image_streams.save(self, image_id)

    async def load_image(self, chunks: AsyncIterable[bytes]) -> str:
        from backends.engine import image_streams

        return await image_streams.load(self, chunks)

    async def aclose(self) -> None:
        self._closed = True
        if self._prefetch is not None:
            self._prefetch.shown.set()
        for reader in tuple(self._readers):
            reader.stop(Disconnected("The connection to the engine has been closed."))
        for session in tuple(self._execs):
            await session.close()
        self._writes.close()
        self._helpers.close()
        if self._http is not None:
            self._http.close()
            self._http = None
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(2.0):
                await self.link.close()

    def _raise_if_closed(self) -> None:
        if self._closed:
            raise Disconnected("The connection to the engine has been closed.")

    def _target(self, path: str, params: Mapping[str, str] | None = None) -> str:
        return paths.target(path, self.api_version, params)

    async def _node(self) -> str:
        """Returns the engine's swarm node ID, fetching ``/info`` on first use; empty outside a swarm."""
        if self._node_id is None:
            await self.info()
        return self._node_id or ""

    async def _fetch[T](self, path: str, limit: float, parse: Callable[[bytes], T], *, prefix: bool = True) -> T:
        return await self._fetch_timed(path, limit, lambda body, date, sent: parse(body), prefix=prefix)

    async def _fetch_timed[T](self, path: str, limit: float, parse: _Decoder[T], *, prefix: bool = True) -> T:
        """Sends a ``GET`` request and returns ``parse(body, date_header, time_sent)``.

        ``date_header`` is the response's ``Date`` header. ``time_sent`` is this machine's time when the request was
        sent. By comparing them, the caller can measure the offset of the engine's clock.
        """
        prefetched = self._prefetch
        if prefetched is not None and prefetched.socket_path == self.link.socket_path and prefetched.has(path):
            small, cached = prefetched.take_small(path), prefetched.decoded.pop(path, None)
            body = small if small is not None else await self._helpers.run(partial(prefetched.take, path), limit, path)
            if body is not None:
                self._counter.request("GET", path)
                self._counter.received(len(body))
                finish = partial(parse, body, "", prefetched.started)
                return (cached or finish()) if small is not None else await self._decode_on_thread(finish)
        await self._wait_for_first_paint()
        sent = self._clock()
        response = await self._send("GET", self._target(path) if prefix else path, limit)
        return await self._decode(response, lambda _: parse(response.body, response.headers.get("date", ""), sent))

    async def _wait_for_first_paint(self) -> None:
        if (prefetch := self._prefetch) is not None and not prefetch.shown.is_set():
            await self._helpers.compute(partial(prefetch.shown.wait, FIRST_PAINT_TIMEOUT))
            prefetch.shown.set()

    async def _decode[T](self, response: EngineResponse, decode: Callable[[EngineResponse], T]) -> T:
        if len(response.body) <= _MAX_INLINE_BYTES:
            return decode(response)
        return await self._decode_on_thread(partial(decode, response))

    async def _decode_on_thread[T](self, decode: Callable[[], T]) -> T:
        with self._counter.decoding():
            return await self._helpers.compute(decode)

    async def _send(
        self,
        method: str,
        target: str,
        limit: float,
        headers: Mapping[str, str] | None = None,
        body: bytes | None = None,
    ) -> EngineResponse:
        await self._wait_for_first_paint()
        self._counter.request(method, paths.unversioned(target))
        with log_request(method, target):
            response = await self.http.request(method, target, limit, headers, body)
        self._counter.received(len(response.body))
        return response

    async def _open(
        self,
        path: str,
        params: Mapping[str, str] | None,
        limit: float,
        method: str = "GET",
        headers: Mapping[str, str] | None = None,
    ) -> OpenResponse:
        await self._wait_for_first_paint()
        self._counter.request(method, paths.unversioned(path))
        with log_request(method, path), self._naming_saturation():
            return await self.http.open(method, self._target(path, params), limit, headers)

    async def _open_with_sdk(self, path: str, headers: Mapping[str, str] | None) -> OpenResponse:
        opened: list[OpenResponse] = []

        async def send(request: SdkRequest, left: float) -> EngineResponse:
            opened.append(await self._open(request.target, None, left, request.method, request.headers))
            return EngineResponse(opened[0].parser.status, b"", opened[0].parser.headers)

        try:
            target, limit = self._target(path), self._timeouts.progress
            await self._through_sdk("POST", target, limit, headers, None, send, interrupt=True)
        except BaseException:
            for response in opened:
                response.stream.close()
            raise
        return opened[0]

    async def _through_sdk(
        self,
        method: str,
        target: str,
        limit: float,
        headers: Mapping[str, str] | None,
        body: bytes | None,
        send: Callable[[SdkRequest, float], Coroutine[Any, Any, EngineResponse]],
        *,
        interrupt: bool,
    ) -> EngineResponse:
        """Builds an Engine API request with the Docker SDK, sends it, and returns the response.

        The SDK runs on a worker thread. The request is sent on the event loop, by calling ``send(request,
        seconds_left)``.

        If this method is cancelled or times out, a request that has not been sent yet is dropped. If ``interrupt`` is
        true, a request that is already in flight is aborted too.
        """
        if not self._sdk_loaded:
            await self._helpers.compute(partial(importlib.import_module, "backends.engine.sdk"))
            self._sdk_loaded = True
        from backends.engine import sdk

        calls, request = LoopCalls(), sdk.SdkRequest(method, target, headers or {}, body)

        def perform(left: float) -> EngineResponse:
            return sdk.perform(request, self.api_version, lambda built: calls.run(lambda: send(built, left)))

        try:
            threads = self._helpers if interrupt else self._writes
            return await threads.run(perform, limit, paths.request_name(method, target))
        finally:
            calls.stop(interrupt=interrupt)

    @contextlib.asynccontextmanager
    async def _stream[T, B](
        self, what: str, response: OpenResponse, parser: Parser[T], shape: _Shape[T, B], capacity: int
    ) -> AsyncIterator[AsyncIterator[B]]:
        """Yields an iterator over batches of the items in a streaming response. Closes the response afterwards.

        The argument ``what`` is the stream's name for error messages. The stream named ``"events"`` is special: its
        items are never dropped, and its end counts as a lost connection.
        """
        from backends.engine.streams import Batches, Channel, Reader

        endless = what == "events"
        channel: Channel[T] = Channel(capacity, dropping=not endless)
        reader = Reader(
            response, parser, channel, what=what, endless=endless, count=self._counter.received, threads=self._helpers
        )
        self._readers.add(reader)
        try:
            self._raise_if_closed()  # the client may have been closed while the stream was opening
            yield Batches(channel, shape)
        finally:
            reader.stop()
            self._readers.discard(reader)


def _encode(body: Json | bytes) -> bytes | None:
    return body if body is None or isinstance(body, bytes) else msgspec.json.encode(body)
