"""Client for one Docker engine, using the docker SDK's HTTP session.

Importing this module imports neither the SDK nor the ``requests`` library.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import logging
import re
import threading
import time
from collections.abc import AsyncIterator, Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any, BinaryIO, TypeVar
from urllib.parse import urlencode

import msgspec

from backends.api import (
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
)
from backends.engine import listings, paths, responses
from backends.engine.counter import Counter
from backends.engine.limits import Timeouts
from backends.engine.pool import CallPool
from backends.engine.prefetch import FIRST_PAINT_TIMEOUT, Prefetch
from backends.engine.request_defaults import RequestDefaults, api_version, defaults_for
from backends.engine.responses import EngineResponse, clock_offset
from backends.errors import BackendError, Disconnected
from backends.model import EngineInfo, Event, Key, Kind, Network, Swarm, Value
from backends.wire import decode

if TYPE_CHECKING:
    from backends.engine.exec import HijackedExec
    from backends.engine.sdk import HttpSession, ResponseStream
    from backends.engine.streams import Channel, Parser, Reader
    from backends.ssh.direct import DirectClient


_log = logging.getLogger(__name__)
_VERSION = re.compile(r"\A/v\d+\.\d+(?=/)")
#: Responses up to this many bytes are decoded inline, which is faster than handing them to a thread.
_MAX_INLINE_BYTES = 32 * 1024


def unversioned(path: str) -> str:
    """Removes the API version prefix from a path."""
    return _VERSION.sub("", path)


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
            _log.debug("%s %s: %s after %.0f ms", method, unversioned(path).partition("?")[0], outcome, elapsed_ms)


_T = TypeVar("_T")
_B = TypeVar("_B")
_Shape = Callable[[list[_T], int], _B]
_Decoder = Callable[[bytes, str, float], _T]


class SdkEngine:
    """Client for one Docker engine, built on the docker SDK. Implements ``backends.api.Engine``.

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
        self._link, self._prefetch, self._clock = link, prefetch, clock
        self._timeouts = timeouts or Timeouts()
        self._counter = Counter()
        self._pool = CallPool(excluded_time=lambda: self._counter.arriving)
        self._socket_path = ""
        self._session: HttpSession | None = None
        self._session_lock = threading.Lock()
        self._api_version = ""
        self._version_body = b""
        self._node_id: str | None = None
        self._readers: set[Reader[Any]] = set()
        self._following: set[asyncio.Task[None]] = set()
        self._execs: set[HijackedExec] = set()
        self._closed = False

    @property
    def endpoint(self) -> str:
        return self._link.endpoint

    @property
    def link(self) -> NodeLink:
        return self._link

    @property
    def api_version(self) -> str:
        return self._api_version

    @property
    def socket_path(self) -> str:
        """Path of the Unix socket on this machine that leads to the engine; empty before ``connect``."""
        return self._socket_path

    @functools.cached_property
    def defaults(self) -> RequestDefaults:
        """Path prefix and headers for all requests; loaded on first use."""
        return defaults_for(self.endpoint)

    @property
    def shared(self) -> SharedConnection | None:
        return self._link.shared

    @property
    def request_stats(self) -> RequestStats:
        return self._counter.request_stats

    def report_slow(self, since: float) -> None:
        self._counter.slow(since)

    async def accepts_connections(self) -> bool:
        from backends.engine.sdk import HttpSession

        def ping(left: float) -> None:
            session = HttpSession(self._socket_path, self.defaults, self._counter)
            try:
                session.request("GET", self._versioned("/_ping"), limit=left)
            finally:
                session.close()

        try:
            await self._pool.run(ping, self._timeouts.read, "/_ping")
        except BackendError:
            return False
        return True

    async def connect(self) -> None:
        """Opens or reopens the transport and negotiates the API version. Raises ``Unreachable`` and similar errors."""
        if self._closed:
            raise Disconnected("The connection to the engine has been closed.")
        path = await self._link.open()
        if path != self._socket_path:
            self._socket_path, session = path, self._session
            self._session = None
            if session is not None:
                session.close()
        body = await self._fetch(listings.VERSION, self._timeouts.read, bytes, prefix=False)
        self._api_version, self._version_body = api_version(body), body

    async def info(self) -> EngineInfo:
        """Fetches ``GET /info``. The engine version in the result comes from the last ``connect``."""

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
            path += ("&" if "?" in path else "?") + urlencode({"filters": text})
        node_id = await self._node()
        return await self._fetch(
            path, self._timeouts.listing, lambda body: responses.decode_listing(kind, body, node_id, self._clock())
        )

    async def inspect(self, key: Key) -> Json:
        return await self._fetch(paths.inspection(key), self._timeouts.read, responses.plain_json)

    async def network(self, network_id: str) -> Network:
        node_id = await self._node()

        def parse(body: bytes) -> Network:
            return decode.network(body, node_id)

        return await self._fetch(f"/networks/{paths.segment(network_id)}", self._timeouts.read, parse)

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
        limit = timeout or (self._timeouts.read if method in ("GET", "HEAD") else self._timeouts.write)
        encoded = body if body is None or isinstance(body, bytes) else msgspec.json.encode(body)

        def send(left: float) -> Json:
            response = self._send(method, self._versioned(path), left, params, encoded, headers)
            return responses.json_or_text(response)

        return await self._pool.run(send, limit, f"{method} {path.partition('?')[0]}")

    @contextlib.asynccontextmanager
    async def events(self, since: float | None = None) -> AsyncIterator[AsyncIterator[Sequence[Event]]]:
        from backends.engine.streams import EVENT_CAPACITY, EventParser

        params = {} if since is None else {"since": f"{since:.9f}"}
        parser = EventParser(await self._node(), self._clock)
        async with self._stream(
            "/events", params, parser, lambda events, _: events, EVENT_CAPACITY, what="events", endless=True
        ) as batches:
            yield batches

    @contextlib.asynccontextmanager
    async def logs(self, key: Key, options: LogOptions) -> AsyncIterator[AsyncIterator[LogBatch]]:
        """Streams log lines. The iterator ends with the log, and raises ``Disconnected`` if the stream is cut off."""
        from backends.engine.loglines import LogParser
        from backends.engine.streams import LOG_CAPACITY

        is_swarm_object = key.kind is not Kind.CONTAINER
        params = paths.log_query(key, options)
        parser = LogParser(
            "" if key.kind is Kind.SERVICE else key.id, details=is_swarm_object, keep_details=options.details
        )

        def batch(lines: Sequence[LogLine], skipped: int) -> LogBatch:
            return LogBatch(tuple(lines), skipped)

        async with self._stream(paths.logs(key), params, parser, batch, LOG_CAPACITY, what="log") as batches:
            yield batches

    @contextlib.asynccontextmanager
    async def stats(self, container_id: str) -> AsyncIterator[AsyncIterator[Json]]:
        """Streams a container's ``docker stats`` samples as JSON, about one per second. If several are queued, only the
        newest is delivered.
        """
        from backends.engine.streams import STATS_CAPACITY, SampleParser

        path = f"/containers/{paths.segment(container_id)}/stats"
        async with self._stream(
            path, {"stream": "1"}, SampleParser(), lambda samples, _: samples[-1], STATS_CAPACITY, what="statistics"
        ) as batches:
            yield batches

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

        async with self._stream(
            path, {}, SampleParser(), raise_on_error, LOG_CAPACITY, what="progress", method="POST", headers=headers
        ) as batches:
            yield batches

    async def exec(self, container_id: str, request: ExecRequest) -> HijackedExec:
        from backends.engine import exec as execs

        return self._track(await execs.start(self, container_id, request))

    async def attach(self, container_id: str) -> HijackedExec:
        from backends.engine import exec as execs

        return self._track(await execs.attach(self, container_id))

    def _track(self, session: HijackedExec) -> HijackedExec:
        """Registers an exec session so that ``aclose`` closes it if it is still open."""
        self._execs.add(session)
        session.on_close(lambda: self._execs.discard(session))
        return session

    async def path_stat(self, container_id: str, path: str) -> PathStat | None:
        from backends.engine import archive

        return await archive.stat(self, container_id, path)

    async def read_files(self, container_id: str, path: str, take: Callable[[BinaryIO], _T]) -> _T:
        from backends.engine import archive

        return await archive.read(self, container_id, path, take)

    async def write_files(
        self, container_id: str, folder: str, give: Callable[[BinaryIO], None], *, over_folders: bool = False
    ) -> None:
        from backends.engine import archive

        await archive.write(self, container_id, folder, give, over_folders)

    async def aclose(self) -> None:
        self._closed = True
        if self._prefetch is not None:
            self._prefetch.shown.set()
        for reader in tuple(self._readers):
            reader.stop(Disconnected("The connection to the engine has been closed."))
        for reading in self._following:
            reading.cancel()
        for session in tuple(self._execs):
            await session.close()
        self._pool.close()
        if self._session is not None:
            self._session.close()
            self._session = None
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(2.0):
                await self._link.close()

    def _versioned(self, path: str) -> str:
        """Prefixes ``path`` with the negotiated API version, such as ``/v1.51``, unless it already has one."""
        return f"/v{self._api_version}{path}" if self._api_version and not _VERSION.match(path) else path

    async def _node(self) -> str:
        """Returns the engine's swarm node ID, fetching ``/info`` on first use; empty outside a swarm."""
        if self._node_id is None:
            await self.info()
        return self._node_id or ""

    async def _fetch(self, path: str, limit: float, parse: Callable[[bytes], _T], *, prefix: bool = True) -> _T:
        return await self._fetch_timed(path, limit, lambda body, date, sent: parse(body), prefix=prefix)

    async def _fetch_timed(self, path: str, limit: float, parse: _Decoder[_T], *, prefix: bool = True) -> _T:
        """Sends a ``GET`` and returns ``parse(body, date_header, time_sent)``.

        The two times let the caller work out how far off the engine's clock is.
        """
        prefetched = self._prefetch if self._prefetch and self._prefetch.socket_path == self._socket_path else None
        small = prefetched.take_small(path) if prefetched is not None else None
        cached: _T | None = prefetched.decoded.pop(path, None) if prefetched is not None else None
        if prefetched is not None and small is not None:
            self._count_prefetched(path, small)
            return cached or parse(small, "", prefetched.started)
        if (direct := self._direct) is not None:
            sent, name = self._clock(), path.partition("?")[0]
            self._counter.request("GET", path)
            with log_request("GET", path):
                request = self._build_get(self._versioned(path) if prefix else path)
                response = await direct.get(request, f"GET {name}", limit, self._counter)
            self._counter.received(len(response.body))
            if len(response.body) <= _MAX_INLINE_BYTES:
                return parse(response.body, response.date, sent)
            return await self._pool.run(lambda _: parse(response.body, response.date, sent), limit, name)

        def fetch(left: float) -> _T:
            if prefetched is not None and prefetched.has(path):
                body = prefetched.take(path, left)
                if body is not None:
                    return parse(self._count_prefetched(path, body), "", prefetched.started)
            sent = self._clock()
            response = self._send("GET", self._versioned(path) if prefix else path, left)
            return parse(response.body, response.date, sent)

        return await self._pool.run(fetch, limit, path.partition("?")[0])

    @property
    def _direct(self) -> DirectClient | None:
        """The asyncio HTTP client that sends GET requests without needing a worker thread.

        Only SSH transports have one; otherwise this is ``None``.
        """
        return getattr(self._link, "direct", None)

    def _build_get(self, path: str) -> bytes:
        return self.defaults.request("GET", path, {"Accept-Encoding": "identity"})

    def _count_prefetched(self, path: str, body: bytes) -> bytes:
        self._counter.request("GET", path)
        self._counter.received(len(body))
        return body

    def _send(
        self,
        method: str,
        path: str,
        limit: float,
        params: Mapping[str, str] | None = None,
        body: bytes | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> EngineResponse:
        """Sends one request; runs on a pool thread."""
        self._counter.request(method, unversioned(path))
        with log_request(method, path):
            response = self._http().request(method, path, limit=limit, params=params, body=body, headers=headers)
        self._counter.received(len(response.body))
        return response

    def _http(self) -> HttpSession:
        if self._session is None and self._prefetch is not None:
            self._prefetch.shown.wait(FIRST_PAINT_TIMEOUT)
        from backends.engine.sdk import HttpSession

        with self._session_lock:
            if self._session is None:
                if not self._socket_path or self._closed:
                    raise Disconnected("There is no connection to the engine.")
                self._session = HttpSession(self._socket_path, self.defaults, self._counter)
            return self._session

    @contextlib.asynccontextmanager
    async def _stream(
        self,
        path: str,
        params: Mapping[str, str],
        parser: Parser[_T],
        shape: _Shape[_T, _B],
        capacity: int,
        *,
        what: str,
        endless: bool = False,
        method: str = "GET",
        headers: Mapping[str, str] | None = None,
    ) -> AsyncIterator[AsyncIterator[_B]]:
        """Opens a streaming API request and yields an iterator over batches of parsed items.

        An ``endless`` stream, such as ``/events``, never drops items, and its end counts as a lost connection.
        """
        from backends.engine.streams import Batches, Channel, Reader

        channel: Channel[_T] = Channel(capacity, dropping=not endless)
        self._counter.request(method, path)
        if endless and (direct := self._direct) is not None:
            reading = await self._follow(direct, path, params, parser, channel, what)
            try:
                yield Batches(channel, shape)
            finally:
                channel.end()
                reading.cancel()
            return

        def open_stream(path: str, *, limit: float, params: Mapping[str, str]) -> ResponseStream:
            return self._http().stream(path, limit=limit, params=params, method=method, headers=headers)

        reader = Reader(
            open_stream,
            self._versioned(path),
            params,
            parser,
            channel,
            what=what,
            limit=self._timeouts.header(what),
            endless=endless,
            count=self._counter.received,
        )
        self._readers.add(reader)
        try:
            with log_request(method, path):
                await reader.open()
            yield Batches(channel, shape)
        finally:
            reader.stop()
            self._readers.discard(reader)
            await reader.join()

    async def _follow(
        self,
        direct: DirectClient,
        path: str,
        params: Mapping[str, str],
        parser: Parser[_T],
        channel: Channel[_T],
        what: str,
    ) -> asyncio.Task[None]:
        """Opens an endless stream, such as ``/events``, and reads it on the event loop instead of in a thread.

        Returns the asyncio task that puts the parsed items into ``channel``.
        """
        from backends.engine.streams import Overflow

        def on_data(data: bytes) -> None:
            self._counter.received(len(data))
            try:
                channel.put(parser.feed(data))
            except Overflow:
                raise Disconnected(f"The engine sent the {what} faster than dnet-tui could handle.") from None

        def on_done(reading: asyncio.Task[None]) -> None:
            self._following.discard(reading)
            error = None if reading.cancelled() else reading.exception()
            lost = Disconnected(f"The connection closed while reading the {what}.", original=str(error or ""))
            channel.end(error if isinstance(error, BackendError) else lost)

        request = self._build_get(self._versioned(f"{path}?{urlencode(params)}" if params else path))
        with log_request("GET", path):
            reading = await direct.follow(request, f"GET {path}", self._timeouts.header(what), self._counter, on_data)
        self._following.add(reading)
        reading.add_done_callback(on_done)
        return reading
