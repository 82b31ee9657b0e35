"""Defines the interfaces for accessing one Docker node, such as ``Engine`` (the API client) and ``NodeLink`` (the
connection that the client uses).

This module imports none of their implementations.
"""

from __future__ import annotations

import enum
from collections.abc import AsyncGenerator, AsyncIterable, AsyncIterator, Awaitable, Callable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, BinaryIO, Protocol

import msgspec
from msgspec import Struct

from backends.model import EngineInfo, Event, Key, Kind, Node, Snapshot, Swarm, Value
from backends.util.errors import Unreachable

if TYPE_CHECKING:
    from socket import socket as Socket

    from backends.model.access.status import NodeAccessStatus

#: Decoded JSON value, as from ``json.loads``.
Json = None | bool | int | float | str | list["Json"] | dict[str, "Json"]
#: Engine API filters: ``{"service": ["id1", "id2"]}``.
Filters = Mapping[str, Sequence[str]]


class SharedConnection(Protocol):
    """A connection, such as SSH, that carries all requests to an engine but only a limited number at a time."""

    @property
    def saturation_reason(self) -> str:
        """Why this connection has no capacity for a long-lived stream, such as ``docker events``.

        Empty if there is capacity. The text starts in lower case, because it is inserted into a longer message.
        """

    @property
    def received(self) -> int:
        """Total bytes received over this connection so far; 0 if unknown.

        It grows even while a response is incomplete, which shows that a slow engine is still alive.
        """

    def starved(self, since: float) -> bool:
        """Returns whether API requests are held up because all SSH sessions are busy.

        A request that has given up waiting also counts, if it gave up later than the ``time.monotonic()`` value
        ``since``.
        """


class TcpPipe(Protocol):
    """Two-way byte stream whose sending direction can be closed while reading continues (TCP half-close)."""

    async def read(self) -> bytes:
        """Returns the next bytes; ``b""`` at EOF."""

    async def write(self, data: bytes) -> None:
        """Sends data, waiting while the send buffer is full."""

    async def write_eof(self) -> None:
        """Sends EOF to the peer (TCP half-close). Data from the peer can still be read."""

    def close(self) -> None:
        """Closes the connection in both directions."""


class StreamUse(enum.StrEnum):
    """The purpose of a stream to a node.

    SSH allows only a few streams at once. The purpose then determines which streams take priority.
    """

    SHORT = "short"
    LONG = "long"
    """Interactive or long-lived work: a shell, a command in a container, a log."""
    BULK = "bulk"
    """A large transfer, on a new stream that favours throughput over latency. Its priority is that of ``LONG``."""
    SPARE = "spare"
    """Optional stream that may be dropped: events, statistics."""


class EngineStream(TcpPipe, Protocol):
    """A keep-alive connection to a Docker engine's HTTP API. Its methods raise ``OSError`` on failure.

    ``close`` never blocks, and interrupts any ``read`` or ``write`` in progress.
    """

    socket: Socket | None = None
    """The underlying socket, or ``None`` if the stream runs over TLS or SSH. A thread may use the socket directly, to
    bypass the event loop.
    """

    def rest(self) -> None:
        """Marks the connection as idle until ``reuse`` is called.

        An idle connection may be closed to free its SSH session for other work.
        """
        return None

    def reuse(self, use: StreamUse) -> bool:
        """Claims this idle connection for the next request. Returns ``False`` if it is closed or has unread data."""


class Capability(enum.Enum):
    """An optional feature of a connection to a node (``NodeLink``), in addition to Docker API access."""

    COMMANDS = "commands"
    """Running commands and shells on the host (``NodeLink.run`` and ``NodeLink.shell``)."""
    TCP = "tcp"
    """Opening TCP connections from the host (``NodeLink.connect``)."""


class NodeLink(Protocol):
    """A connection to one node, such as a local socket, TCP or SSH. It gives access to the node's Docker engine, and
    may also be able to run commands on the host.

    Implementations subclass this protocol. The default methods provide only Docker API access.
    ``tests/contract/test_link_contract.py`` tests the behaviour that every implementation must have.
    """

    endpoint: str
    """The endpoint URL: ``unix:///…``, ``tcp://host:2376`` or ``ssh://user@host``."""
    shared: SharedConnection | None = None
    """The underlying connection, such as SSH, if it limits the number of concurrent streams to the engine."""
    access_status: NodeAccessStatus | None = None
    """The login status: which access method worked, or why none did. ``None`` if no login is needed, as with a local
    socket.
    """
    is_local: bool = False
    """True if commands run on the machine that dnet-tui runs on."""
    socket_path: str = ""
    """The path of a local unix socket that connects to the engine; empty if there is none. Set by ``open``."""
    sudo: bool = False
    """Whether the user allows ``sudo -n`` on the node."""

    async def open(self) -> None:
        """Logs in if necessary, and checks that the engine accepts connections. May be called again after a disconnect.

        Raises ``Unreachable``, ``PermissionRefused`` or ``TimedOut``.
        """

    async def dial(self, use: StreamUse = StreamUse.SHORT) -> EngineStream:
        """Opens a stream to the engine's API. Raises ``OSError`` or ``BackendError``.

        Fails immediately if the connection to the node is down. In that case, call ``open``: it either reconnects or
        raises an error that explains the failure.
        """

    def lacks(self, capability: Capability, engine: EngineInfo | None = None) -> Unreachable | None:
        """Checks whether this connection currently supports ``capability``, such as running commands on the node.

        Returns ``None`` if so, and otherwise an error that explains why not. Call this before ``run``, ``shell`` and
        ``connect``. ``engine`` is the node's ``docker info`` data, if known.
        """
        api = "Docker TCP API" if self.endpoint.startswith("tcp:") else "Docker API"
        return not_local(engine, f"reached through the {api}, not over SSH")

    async def run(self, command: str, *, limit: float = 30.0) -> Completed:
        """Runs a shell command on the host and waits for it to exit. A non-zero exit code is not an error.

        Raises ``TimedOut`` after ``limit`` seconds, or another ``BackendError``.
        """
        raise Unreachable("There is no shell access to this node, only its Docker API.")

    async def shell(self, request: ExecRequest) -> ExecSession:
        """Opens a login shell on the host, or starts ``request.command`` there. Raises ``BackendError``."""
        raise Unreachable("There is no shell access to this node, only its Docker API.")

    async def bulk_pipe(self, command: str) -> TcpPipe:
        """Starts a shell command for a large transfer, and returns its stdin and stdout. Raises ``BackendError``."""
        raise Unreachable("This node is not reached over SSH.")

    async def connect(self, host: str, port: int) -> TcpPipe:
        """Opens a TCP connection from the node to ``host:port``. Raises ``BackendError``."""
        raise Unreachable("Connections cannot be opened from this node; only its Docker API is reachable.")

    def allow_start(self) -> None:
        """Lets the next ``open`` start the engine through its socket, after ``EngineStopped`` was raised."""
        return None

    async def allow(self) -> None:
        """Forgets the node's failed logins and its cached SSH settings. Called when the user retries the connection."""
        return None

    async def close(self) -> None:
        return None


def not_local(engine: EngineInfo | None, why: str) -> Unreachable:
    """Returns the error that says that dnet-tui cannot run commands on a node, but can only use its Docker API."""
    name = engine.name if engine is not None and engine.name else "This engine's machine"
    return Unreachable(
        f"{name} is not the machine that dnet-tui runs on: {why}.",
        hint="To run commands there, start dnet-tui with -H ssh://HOST.",
    )


class LinkListener(Protocol):
    """The cluster's interface for its node connections (``NodeLink``).

    A connection uses this interface to read the cluster's state and to report changes in its own status.
    """

    @property
    def snapshot(self) -> Snapshot:
        """The latest cluster state, with each node's current name and address."""

    def on_access_change(self) -> None:
        """Called when the ``access_status`` of a connection to a node has changed."""

    def feed_retry(self, node_id: str) -> None:
        """Called when a lost connection to a node is restored, so that the cluster queries the node's engine
        immediately.
        """


class LinkProvider(Protocol):
    """A factory for one type of connection to the swarm's nodes, such as SSH. Pass providers to ``open_swarm``."""

    def link(self, node: Node, cluster: LinkListener) -> NodeLink | None:
        """Returns an unopened connection to ``node``.

        Returns ``None`` if this provider has no connection for the node. The caller then tries the next
        ``LinkProvider``.
        """

    def wake(self) -> None:
        """Retries lost connections to nodes immediately. A connection whose login was refused is not retried."""
        return None

    async def aclose(self) -> None:
        """Releases the resources that the node connections share, such as an SSH connection pool.

        Called after all connections that this object created are closed.
        """
        return None


@dataclass(frozen=True, slots=True)
class LogOptions:
    """Selects the log lines to fetch. ``since`` and ``until`` are seconds since the epoch."""

    follow: bool = True
    tail: int | None = 1000
    since: float | None = None
    until: float | None = None
    details: bool = False


#: Stream name for the engine's own messages in a log, which explain a gap or why the log ends.
ENGINE = "engine"


@dataclass(frozen=True, slots=True)
class LogLine:
    """Line of a log, without its newline. ``source`` is the ID of its task or container."""

    time: float | None
    stream: str
    """``stdout``, ``stderr``, or ``engine`` for a message that explains a gap in the log or why it ends."""
    text: str
    source: str = ""
    node_id: str = ""
    nanos: int = field(default=0, compare=False)
    """Nanosecond part of ``time``. Used to sort lines whose float timestamps are equal."""


class LogBatch(Struct, frozen=True):
    """Log lines that arrived together. ``skipped`` counts earlier lines dropped because the consumer fell behind."""

    lines: tuple[LogLine, ...]
    skipped: int = 0


@dataclass(frozen=True, slots=True)
class ExecRequest:
    """Command to run in a container. An empty ``command`` starts the first available shell: bash, ash or sh."""

    command: tuple[str, ...] = ()
    tty: bool = True
    stdin: bool = True
    user: str = ""
    workdir: str = ""
    env: tuple[str, ...] = ()
    privileged: bool = False
    size: tuple[int, int] = (80, 24)
    """Initial terminal size as (columns, rows)."""
    tools: str | None = None
    """Selects where the command's program comes from, for debugging containers that lack it.

    ``None`` runs the command in the container itself. An image name runs it in a temporary container from that image,
    and ``""`` uses the program installed on the node. Both of these join the container's network namespace.
    """
    internal: bool = False
    """Whether dnet-tui needs the command for itself, so that only the raw events show it."""


class ExecSession(Protocol):
    """A running command. Input and output are raw bytes."""

    @property
    def command(self) -> tuple[str, ...]:
        """The command that was started. If none was given, this is the shell that was found in the container."""

    async def read(self) -> bytes:
        """Returns the next chunk of output (stdout and stderr), or ``b""`` at EOF."""

    async def write(self, data: bytes) -> None:
        """Writes to stdin; waits while the command is not reading."""

    async def write_eof(self) -> None:
        """Closes the command's stdin. Its output can still be read."""

    async def resize(self, columns: int, rows: int) -> None:
        """Sets the window size; ignores errors, since the command may just have ended."""

    async def wait(self) -> int:
        """Waits for the command to exit and returns its exit code."""

    async def close(self) -> None:
        """Closes the connection. A command with a terminal receives SIGHUP."""


class EngineSession(ExecSession, Protocol):
    """An exec session that runs through the Docker Engine API."""

    async def read_stream(self) -> tuple[str, bytes]:
        """Returns the next chunk of output as (stream name, data). The stream name is ``stdout`` or ``stderr``."""

    def disconnect(self) -> None:
        """Closes this session's connection to the engine immediately. The command sees EOF on its stdin."""

    def on_close(self, listener: Callable[[], Awaitable[None] | None]) -> None:
        """Registers ``listener`` to be called once when the session closes. An async listener is awaited."""


class Completed(Struct, frozen=True):
    """The result of a finished command.

    ``status`` is the exit code, or -1 if a signal killed the command. ``skipped`` is the number of output bytes that
    were discarded because they exceeded the size limit.
    """

    status: int
    stdout: bytes
    stderr: bytes
    skipped: int = 0


class PathStat(Struct, frozen=True):
    size: int = 0
    is_folder: bool = False
    target: str = ""
    """Target of a symbolic link; otherwise empty."""
    changed: str = ""
    """Modification time in the engine's format; used to detect concurrent modifications."""
    is_special: bool = False
    """True for a device, pipe or socket."""
    mode: int = 0
    """Permission bits, without setuid, setgid and sticky."""


class Engine(Protocol):
    """Docker Engine API client. Every call has a timeout and raises only exceptions from ``backends.util.errors``."""

    @property
    def endpoint(self) -> str:
        """The engine's address in user-facing notation, such as ``ssh://user@host``."""

    @property
    def link(self) -> NodeLink:
        """The connection to the engine's node, such as a local socket or SSH."""

    @property
    def api_version(self) -> str:
        """Negotiated API version, e.g. ``1.41``; empty before ``connect``."""

    @property
    def shared(self) -> SharedConnection | None:
        """The SSH connection that carries all requests to this engine. ``None`` if a unix socket or TCP is used."""

    @property
    def request_stats(self) -> RequestStats:
        """Counts of the API requests sent to this engine so far, and of the bytes received."""

    def prefetch_age(self, kind: Kind) -> float:
        """Returns the seconds since the next unfiltered list of ``kind`` was requested at start-up; 0 if it was not."""

    def report_slow(self, since: float) -> None:
        """Extends request timeouts, so that a slow connection is not mistaken for a dead one.

        ``since`` is the ``time.monotonic()`` value at which the connection became slow. The time from then until now is
        added to the timeouts.
        """

    async def accepts_connections(self) -> bool:
        """Returns whether the engine accepts new connections.

        An engine that is shutting down refuses new connections, but still responds on existing ones.
        """

    async def connect(self) -> None:
        """Connects to the engine and negotiates the API version. Call it again after a disconnect."""

    async def info(self) -> EngineInfo:
        """Fetches ``GET /info`` and ``GET /version`` and combines the results."""

    async def swarm(self) -> Swarm:
        """Fetches ``GET /swarm``; raises ``NotManager`` or ``NoQuorum``."""

    async def list(self, kind: Kind, filters: Filters | None = None) -> Sequence[Value]:
        """Lists all Docker objects of one type.

        A container list includes stopped containers. In a service list, each service has its task counts.
        """

    async def inspect(self, key: Key) -> Json:
        """Fetches an object's full JSON, like ``docker inspect``.

        Networks are fetched with ``verbose=true``, and services with ``insertDefaults=false``.
        """

    async def network(self, network_id: str) -> Value:
        """Inspects one network. The returned ``Network`` includes the endpoints and peers that this engine knows."""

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
        """Sends an API request and returns the decoded response.

        All requests that change something use this method. The API version prefix is added to ``path``. A ``bytes``
        body is sent unmodified.
        """

    def events(self, since: float | None = None) -> AbstractAsyncContextManager[AsyncIterator[Sequence[Event]]]:
        """Streams Docker events in batches. If the time ``since`` is given, the stream starts with past events from
        that time on.

        The iterator raises ``Disconnected`` if the stream ends inside the ``async with`` block.
        """

    def logs(self, key: Key, options: LogOptions) -> AbstractAsyncContextManager[AsyncIterator[LogBatch]]:
        """Streams the log lines of a container, task or service. The iterator stops at the end of the log."""

    def output(self, container_id: str) -> AsyncGenerator[tuple[str, bytes]]:
        """Yields a container's raw output as (stream name, data) pairs, until the container exits.

        The container must not have a TTY.
        """

    def stats(self, container_id: str) -> AbstractAsyncContextManager[AsyncIterator[Json]]:
        """Streams a container's resource usage (``docker stats``) as raw JSON, about one sample per second."""

    def progress(
        self, path: str, headers: Mapping[str, str] | None = None
    ) -> AbstractAsyncContextManager[AsyncIterator[Sequence[Json]]]:
        """Sends a ``POST`` and streams its response, such as the progress of an image pull.

        Leaving the ``async with`` block cancels the request. An error message in the stream is raised as an exception.
        """

    async def exec(self, container_id: str, request: ExecRequest) -> EngineSession:
        """Starts a command in a container, like ``docker exec``.

        Raises ``NoShell`` if a shell is requested and the container has none.
        """

    async def attach(self, container_id: str, *, kill: bool = True, use: StreamUse = StreamUse.LONG) -> EngineSession:
        """Attaches to a newly created container and starts it.

        By default, closing the returned session removes the container. With ``kill=False``, closing the session only
        closes the container's stdin.
        """

    async def path_stat(self, container_id: str, path: str) -> PathStat | None:
        """Returns the size, type and mode of a path in a container, or ``None`` if it does not exist."""

    async def read_files[T](self, container_id: str, path: str, take: Callable[[BinaryIO], T]) -> T:
        """Reads a file or directory from a container as a tar stream, and returns ``take(stream)``.

        ``take`` runs in a thread. If it stops reading early, the rest is not downloaded.
        """

    async def write_files(
        self, container_id: str, folder: str, give: Callable[[BinaryIO], None], *, over_folders: bool = False
    ) -> None:
        """Extracts a tar stream into the directory ``folder`` of a container.

        ``give`` is called in a thread and must write the tar stream to the file object that it receives. A file may
        replace a directory only if ``over_folders`` is set.
        """

    def save_image(self, image_id: str) -> AsyncGenerator[bytes]:
        """Yields an image as a tar stream without tags, like ``docker save ID``."""

    async def load_image(self, chunks: AsyncIterable[bytes]) -> str:
        """Loads what ``save_image`` yields. Returns the image's ID here, which depends on the image store."""

    async def aclose(self) -> None:
        """Closes all streams and the connection to the node. Never hangs."""


@dataclass(frozen=True, slots=True)
class Interest:
    """The data that the current screen needs. This determines what is fetched in the background.

    - ``kinds``: the object types, such as services, whose lists must be kept complete and up to date.
    - ``services``: the IDs of the services whose tasks are on screen.
    - ``networks``: the IDs of the networks whose endpoints are on screen.
    """

    kinds: frozenset[Kind] = frozenset()
    services: frozenset[str] = frozenset()
    networks: frozenset[str] = frozenset()
    load: bool = False
    """Whether CPU, memory, network and disk usage are on screen."""
    visible: frozenset[str] = frozenset()
    """The 12-digit IDs of the containers on screen, and the IDs of the nodes on screen. Their resource usage history is
    kept longer, and they take priority when there are too many containers to sample them all.
    """
    nodes: frozenset[str] = frozenset()
    """The IDs of the nodes that ``visible`` is on. In a large swarm, the others report their metrics less often."""
    alarm_load: bool = False
    """Whether alarm rules need CPU, memory and other usage metrics. If only they do, the metrics are sampled less
    often.
    """
    all_load: bool = False
    """Whether to sample the resource usage of every container regardless of cost; used by scripts."""
    limits_only: bool = False
    """Whether only the use of limits matters, and no rates. A node's first sample is then enough, unless it has a
    container that can be throttled.
    """
    traffic: bool = False
    """Whether the containers' network connections are on screen."""
    processes: str = ""
    """ID of the container whose processes are on screen."""

    def merged(self, other: Interest) -> Interest:
        return Interest(
            kinds=self.kinds | other.kinds,
            services=self.services | other.services,
            networks=self.networks | other.networks,
            load=self.load or other.load,
            visible=self.visible | other.visible,
            nodes=self.nodes | other.nodes,
            alarm_load=self.alarm_load or other.alarm_load,
            all_load=self.all_load or other.all_load,
            limits_only=self.limits_only and other.limits_only,
            traffic=self.traffic or other.traffic,
            processes=self.processes or other.processes,
        )


class EventLog(Protocol):
    """Bounded history of Docker events, oldest first.

    To read only new events, remember ``total`` and later pass it to ``after``.
    """

    @property
    def total(self) -> int:
        """Number of events ever added."""

    def tail(self, count: int) -> Sequence[Event]:
        """Returns the newest ``count`` events, oldest first."""

    def after(self, total: int) -> Sequence[Event]:
        """Returns the events added after the first ``total`` events. Those no longer stored are left out.

        To get only new events, save ``log.total`` and later call ``log.after(saved_total)``.
        """


class RequestStats(Struct, frozen=True):
    """Counts of the API requests sent to an engine since startup. The ``:debug`` command shows them."""

    requests: int = 0
    bytes: int = 0
    by_path: Mapping[str, int] = msgspec.field(default_factory=dict)
    transfer_seconds: float = 0.0
    """Seconds spent receiving responses, and decoding large ones."""
    parts: int = 0
    """Number of response chunks received."""
