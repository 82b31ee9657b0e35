"""Protocols that the user interface and the state layer rely on. No implementation is imported here."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, BinaryIO, Protocol, TypeVar

import msgspec
from msgspec import Struct

from backends.model import Changes, EngineInfo, Event, Key, Kind, Snapshot, Swarm, Trouble, Value

if TYPE_CHECKING:
    from backends.inside.probes import NodeProbePool
    from backends.joining.connector import HostConnector
    from backends.model.load import Load
    from backends.routes import RouteSource
    from backends.ssh.questions import Question
    from backends.ssh.report import Reach
    from backends.ssh.target import NodeMapping
    from backends.traffic.connections import ConnectionTable
    from backends.transport.pipe import TcpPipe
    from backends.watcher.reports import ProcessInfo

_T = TypeVar("_T")
#: Decoded JSON value, as from ``json.loads``.
Json = None | bool | int | float | str | list["Json"] | dict[str, "Json"]
#: Engine API filters: ``{"service": ["id1", "id2"]}``.
Filters = Mapping[str, Sequence[str]]


class SharedConnection(Protocol):
    """Connection with limited capacity that multiplexes all requests and streams to an engine, such as SSH."""

    @property
    def saturation_reason(self) -> str:
        """Why no more streams can be opened although the connection is up (a sentence fragment); empty if they can."""

    @property
    def received(self) -> int:
        """Bytes received, including partial responses; 0 if unknown."""

    def starved(self, since: float) -> bool:
        """Returns whether a request was denied capacity on the open connection after ``since`` (monotonic seconds)."""


class Transport(Protocol):
    """Relays an endpoint to a private unix socket, so that streams, exec and cancellation share one code path."""

    @property
    def endpoint(self) -> str:
        """Address as users write it: ``unix:///…``, ``tcp://host:2376``, ``ssh://user@host``."""

    @property
    def shared(self) -> SharedConnection | None:
        """The underlying connection, if its capacity is limited."""

    async def open(self) -> str:
        """Returns the path of a unix socket that reaches the engine. May be called again after a disconnect.

        Raises ``Unreachable`` or ``PermissionRefused``.
        """

    async def close(self) -> None:
        """Stops the relay and removes the files that ``open`` created."""


@dataclass(frozen=True, slots=True)
class LogOptions:
    """Part of a log to read. ``since`` and ``until`` are seconds since the epoch."""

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
    """``stdout``, ``stderr``, or ``ENGINE``."""
    text: str
    source: str = ""
    node_id: str = ""
    nanos: int = field(default=0, compare=False)
    """Nanosecond part of ``time``; orders lines that a float cannot distinguish."""


class LogBatch(Struct, frozen=True):
    """Lines that arrived together; ``skipped`` counts those dropped before them because the reader lagged."""

    lines: tuple[LogLine, ...]
    skipped: int = 0


@dataclass(frozen=True, slots=True)
class ExecRequest:
    """Command to run in a container. An empty ``command`` starts a shell: bash, ash, then sh."""

    command: tuple[str, ...] = ()
    tty: bool = True
    stdin: bool = True
    user: str = ""
    workdir: str = ""
    env: tuple[str, ...] = ()
    privileged: bool = False
    size: tuple[int, int] = (80, 24)
    """Initial (columns, rows)."""
    tools: str | None = None
    """Image that supplies the tools, run in the container's network namespace only.

    Empty uses the node's tools; ``None`` runs the command in the container itself.
    """


class ExecSession(Protocol):
    """A running command. Input and output are raw bytes."""

    @property
    def command(self) -> tuple[str, ...]:
        """The command that was started, or the shell that was detected."""

    async def read(self) -> bytes:
        """Returns the next bytes of its output (stdout and stderr); ``b""`` at the end."""

    async def write(self, data: bytes) -> None:
        """Sends input; waits while the other side is not reading."""

    async def write_eof(self) -> None:
        """Closes stdin only."""

    async def resize(self, columns: int, rows: int) -> None:
        """Sets the window size; ignores errors, since the command may just have ended."""

    async def wait(self) -> int:
        """Waits for its exit code."""

    async def close(self) -> None:
        """Closes the connection. A command with a terminal receives SIGHUP."""


class EngineSession(ExecSession, Protocol):
    """Command that an engine runs."""

    def on_close(self, listener: Callable[[], Awaitable[None] | None]) -> None:
        """Calls ``listener`` once, when the session is closed, and waits for it."""


class Completed(Struct, frozen=True):
    """Result of a command. ``status`` is -1 if a signal ended it; ``skipped`` counts bytes beyond the limit."""

    status: int
    stdout: bytes
    stderr: bytes
    skipped: int = 0


class PathStat(Struct, frozen=True):
    """File status of a path in a container."""

    size: int = 0
    is_folder: bool = False
    target: str = ""
    """Target of a symbolic link; otherwise empty."""
    changed: str = ""
    """Modification time in the engine's format; used to detect changes by others."""
    is_special: bool = False
    """True for a device, pipe or socket."""
    mode: int = 0
    """Permission bits, without setuid, setgid and sticky."""


class Engine(Protocol):
    """Docker engine. Every call has a timeout and raises only ``backends.errors``."""

    @property
    def endpoint(self) -> str:
        """Address as users write it."""

    @property
    def api_version(self) -> str:
        """Negotiated API version, e.g. ``1.41``; empty before ``connect``."""

    @property
    def shared(self) -> SharedConnection | None:
        """The transport's connection, if its capacity is limited."""

    @property
    def budget(self) -> Budget:
        """Requests and bytes so far."""

    def report_slow(self, since: float) -> None:
        """Reports that the connection has been slow from ``since`` (monotonic seconds).

        Timeouts exclude that period.
        """

    async def accepts_connections(self) -> bool:
        """Returns whether new connections are accepted. An engine that is stopping still responds on open ones."""

    async def connect(self) -> None:
        """Opens the transport and negotiates the API version. Call it again after a disconnect."""

    async def info(self) -> EngineInfo:
        """Fetches ``GET /info`` and ``GET /version`` as one value."""

    async def swarm(self) -> Swarm:
        """Fetches ``GET /swarm``; raises ``NotManager`` or ``NoQuorum``."""

    async def list(self, kind: Kind, filters: Filters | None = None) -> Sequence[Value]:
        """Lists all objects of a kind; services with their counts, containers including stopped ones."""

    async def inspect(self, key: Key) -> Json:
        """Fetches the full JSON of an object (networks verbose, services without inserted defaults)."""

    async def network(self, network_id: str) -> Value:
        """Fetches one ``Network`` with its endpoints and peers, as far as this engine knows them."""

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
        """Sends a raw request under the API version prefix; all changes use this. A bytes body is sent unmodified."""

    def events(self, since: float | None = None) -> AbstractAsyncContextManager[AsyncIterator[Sequence[Event]]]:
        """Streams events in batches, replaying those after ``since`` first.

        The iterator raises ``Disconnected`` if the stream ends before the context is exited.
        """

    def logs(self, key: Key, options: LogOptions) -> AbstractAsyncContextManager[AsyncIterator[LogBatch]]:
        """Streams log lines of a container, task or service. Ends normally when the log does."""

    def stats(self, container_id: str) -> AbstractAsyncContextManager[AsyncIterator[Json]]:
        """Streams raw stats samples, about one a second."""

    def progress(
        self, path: str, headers: Mapping[str, str] | None = None
    ) -> AbstractAsyncContextManager[AsyncIterator[Sequence[Json]]]:
        """Sends a ``POST`` with a streamed response, such as a pull.

        The request ends with the context. An error reported in the stream is raised.
        """

    async def exec(self, container_id: str, request: ExecRequest) -> EngineSession:
        """Starts a command. Raises ``NoShell`` (see ``backends.engine.exec``) if no shell was found."""

    async def attach(self, container_id: str) -> EngineSession:
        """Starts and attaches to a temporary container, which is removed when the session closes."""

    async def path_stat(self, container_id: str, path: str) -> PathStat | None:
        """Returns the status of a path in a container, or ``None`` if it does not exist."""

    async def read_files(self, container_id: str, path: str, take: Callable[[BinaryIO], _T]) -> _T:
        """Calls ``take`` in a thread with the tar stream of a file or directory. Unread data is not transferred."""

    async def write_files(
        self, container_id: str, folder: str, give: Callable[[BinaryIO], None], *, over_folders: bool = False
    ) -> None:
        """Extracts the tar stream that ``give`` writes, in a thread, into a container directory.

        A file may replace a directory only with ``over_folders``.
        """

    async def aclose(self) -> None:
        """Closes all streams and the transport. Never hangs."""


@dataclass(frozen=True, slots=True)
class Interest:
    """Data that the screen currently needs; the feeds spend their request budget on it.

    ``kinds`` must be complete and up to date. ``services`` and ``networks`` are the IDs whose tasks and endpoints are
    on screen.
    """

    kinds: frozenset[Kind] = frozenset()
    services: frozenset[str] = frozenset()
    networks: frozenset[str] = frozenset()
    load: bool = False
    """Whether CPU, memory, network and disk are on screen."""
    visible: frozenset[str] = frozenset()
    """Containers and nodes on screen, by their names in ``NodeLoad``.

    Their load history is kept longer, and they have priority when not all can be sampled.
    """
    all_load: bool = False
    """Whether a script needs the load of every container, whatever the cost."""
    traffic: bool = False
    """Whether connections are on screen."""
    processes: str = ""
    """ID of the container whose processes are on screen."""


class EventLog(Protocol):
    """Bounded event history, oldest first. A reader can save ``total`` to request only newer events later."""

    @property
    def total(self) -> int:
        """Number of events ever added."""

    def tail(self, count: int) -> Sequence[Event]:
        """Returns the newest ``count`` events, oldest first."""

    def after(self, total: int) -> Sequence[Event]:
        """Returns the events added since ``total`` was read, if they are still in the buffer."""


class Budget(Struct, frozen=True):
    """Request statistics of an engine since startup; printed by the benchmark and shown by ``:debug``."""

    requests: int = 0
    bytes: int = 0
    by_path: Mapping[str, int] = msgspec.field(default_factory=dict)
    transfer_seconds: float = 0.0
    """Seconds spent receiving responses; close to zero except on a slow connection."""
    parts: int = 0
    """Number of response chunks received."""


class Nodes(Protocol):
    """Access to the swarm's hosts: how each is reached, and running commands on it."""

    @property
    def over_ssh(self) -> bool:
        """True if the primary engine is itself reached over SSH, which makes its host remote too."""

    @property
    def local(self) -> bool:
        """True if the primary engine runs on this machine."""

    @property
    def waiting(self) -> tuple[tuple[Question, int], ...]:
        """Pending prompts, each with the number of logins waiting for it."""

    def map(self, mappings: Mapping[str, NodeMapping]) -> None:
        """Replaces the user's node mappings, effective from the next connection attempt."""

    async def test(self, node_id: str, mapping: NodeMapping) -> Reach:
        """Tests a mapping for a node without affecting open connections. Raises ``BackendError``."""

    def reach(self, node_id: str) -> Reach | None:
        """Returns how a node is reached or why not; ``None`` for this node and unused ones."""

    async def try_again(self, node_id: str) -> None:
        """Allows new connection attempts to a node at the user's request, even after a refused login."""

    def host_connector(self) -> HostConnector:
        """Returns the connector for swarm hosts and for hosts that may join. Raises ``Unreachable``."""

    async def shell(self, node_id: str, request: ExecRequest) -> ExecSession:
        """Opens a login shell on the machine, or runs ``request.command`` there. Raises ``BackendError``."""

    async def run(self, node_id: str, command: str, *, limit: float = 30.0) -> Completed:
        """Runs a command on the host and waits for it to exit."""

    async def connect(self, node_id: str, host: str, port: int) -> TcpPipe:
        """Opens a TCP connection that originates on the node's host. Raises ``BackendError``."""


class Cluster(Protocol):
    """The swarm as the user interface sees it."""

    @property
    def nodes(self) -> Nodes | None:
        """The swarm's hosts, or ``None`` if only this engine is reachable."""

    @property
    def engine(self) -> Engine:
        """The primary engine, which receives all changes."""

    @property
    def snapshot(self) -> Snapshot:
        """Latest state."""

    @property
    def routes(self) -> RouteSource:
        """Routes and interfaces of the nodes, read when a form needs them."""

    @property
    def events(self) -> EventLog:
        """History of events."""

    @property
    def traffic(self) -> ConnectionTable:
        """Container connections, collected while ``Interest.traffic`` is set."""

    @property
    def inside(self) -> NodeProbePool:
        """Access to the network namespaces of nodes and containers."""

    def set_findings(self, findings: tuple[Trouble, ...]) -> None:
        """Stores the findings of a check of all networks in the snapshot, replacing the previous ones."""

    def processes(self, container_id: str) -> Sequence[tuple[ProcessInfo, float]]:
        """Returns a container's processes, busiest first, each with its CPU usage in percent of one core.

        The result is empty if its node is not being sampled (see ``Interest.processes``).
        """

    def history(self, name: str) -> Sequence[Load]:
        """Returns the last minutes of load, oldest first, for a container (by ``NodeLoad`` name) or a node (by ID)."""

    @property
    def budget(self) -> Budget:
        """Requests to all engines."""

    def subscribe(self, listener: Callable[[Changes], None]) -> Callable[[], None]:
        """Calls ``listener`` in the event loop's thread after each change. Returns a function that unsubscribes."""

    def watch(self, interest: Interest) -> None:
        """Sets the data that the screen needs."""

    def on_key(self) -> None:
        """Briefly defers background work so that the redraw after a key press gets the CPU."""

    async def start(self) -> None:
        """Starts connecting, listing and listening in the background; returns at once."""

    def retry(self) -> None:
        """Retries a lost connection immediately."""

    def refresh(self) -> None:
        """Reloads everything on screen."""

    async def inspect(self, key: Key) -> Json:
        """Fetches the full JSON of an object from its node."""

    def logs(self, key: Key, options: LogOptions) -> AbstractAsyncContextManager[AsyncIterator[LogBatch]]:
        """Streams log lines of a container, task or service."""

    def stats(self, key: Key) -> AbstractAsyncContextManager[AsyncIterator[Json]]:
        """Streams raw stats samples of a container."""

    async def exec(self, key: Key, request: ExecRequest) -> ExecSession:
        """Starts a command in a container, on any reachable node."""

    async def engine_at(self, node_id: str) -> Engine:
        """Returns a node's engine, connecting if necessary.

        An empty ID is the primary engine. Raises ``BackendError``.
        """

    async def aclose(self) -> None:
        """Closes everything. Never hangs."""
