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
    """Connection that carries all requests and streams to an engine, as SSH does: its capacity is limited."""

    @property
    def saturation_reason(self) -> str:
        """Reason why no further stream can be opened although it is up, as a part of a sentence; empty where one
        can."""

    @property
    def received(self) -> int:
        """Bytes received, incomplete answers included; 0 where that is not known."""

    def starved(self, since: float) -> bool:
        """Tells whether a request found no capacity since then (monotonic seconds) although the connection was up."""


class Transport(Protocol):
    """Relay of an endpoint to a private unix socket, so that streams, exec and cancel have one code path."""

    @property
    def endpoint(self) -> str:
        """Address as users write it: ``unix:///…``, ``tcp://host:2376``, ``ssh://user@host``."""

    @property
    def shared(self) -> SharedConnection | None:
        """Connection below it, if its capacity is limited."""

    async def open(self) -> str:
        """Returns the path of a unix socket that reaches the engine; may be called again after a loss.

        Raises ``Unreachable`` or ``PermissionRefused``.
        """

    async def close(self) -> None:
        """Ends the relay and removes the files of ``open``."""


@dataclass(frozen=True, slots=True)
class LogOptions:
    """Part of a log to read. ``since`` and ``until`` are seconds since the epoch."""

    follow: bool = True
    tail: int | None = 1000
    since: float | None = None
    until: float | None = None
    details: bool = False


#: Stream of the engine's own messages in a log: why a part of it is missing, or why it ends.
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
    """Nanoseconds of ``time``'s second, for the order of lines that a float cannot distinguish."""


class LogBatch(Struct, frozen=True):
    """Lines that arrived together; ``skipped`` counts those dropped before them because the reader lagged."""

    lines: tuple[LogLine, ...]
    skipped: int = 0


@dataclass(frozen=True, slots=True)
class ExecRequest:
    """Command to run in a container. An empty ``command`` asks for a shell: bash, ash, then sh."""

    command: tuple[str, ...] = ()
    tty: bool = True
    stdin: bool = True
    user: str = ""
    workdir: str = ""
    env: tuple[str, ...] = ()
    privileged: bool = False
    size: tuple[int, int] = (80, 24)
    """(columns, rows) at the start."""
    tools: str | None = None
    """Image whose programs are used, in the container's network only; empty for those of its node. ``None`` runs it in
    the container itself."""


class ExecSession(Protocol):
    """Running command. Bytes both ways; nothing is decoded."""

    @property
    def command(self) -> tuple[str, ...]:
        """Command that was started: the shell that was found, if one was searched for."""

    async def read(self) -> bytes:
        """Returns the next bytes of its output (stdout and stderr); ``b""`` at the end."""

    async def write(self, data: bytes) -> None:
        """Sends input; waits while the other side does not take it."""

    async def write_eof(self) -> None:
        """Closes its input only."""

    async def resize(self, columns: int, rows: int) -> None:
        """Sets the window size; ignores errors, since the command may just have ended."""

    async def wait(self) -> int:
        """Waits for its exit code."""

    async def close(self) -> None:
        """Drops the connection. The command gets a hang-up where it has a terminal."""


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
    """What is at a path in a container."""

    size: int = 0
    is_folder: bool = False
    target: str = ""
    """Path that a link leads to; empty for all else."""
    changed: str = ""
    """Time of its last change, as the engine writes it: another one tells that somebody changed it."""
    is_special: bool = False
    """True for a device, pipe or socket."""
    mode: int = 0
    """Permission bits, without setuid, setgid and sticky."""


class Engine(Protocol):
    """Docker engine. Every call has a time limit and raises only ``backends.errors``."""

    @property
    def endpoint(self) -> str:
        """Address as users write it."""

    @property
    def api_version(self) -> str:
        """Negotiated API version, e.g. ``1.41``; empty before ``connect``."""

    @property
    def shared(self) -> SharedConnection | None:
        """Connection of its transport, if its capacity is limited."""

    @property
    def budget(self) -> Budget:
        """Requests and bytes so far."""

    def report_slow(self, since: float) -> None:
        """Reports that its connection has been slow since then (monotonic seconds): no time limit counts that time."""

    async def accepts_connections(self) -> bool:
        """Tells whether it takes new connections. An engine that is being stopped still answers on open ones."""

    async def connect(self) -> None:
        """Opens the transport and negotiates the API version; again after a loss."""

    async def info(self) -> EngineInfo:
        """Fetches ``GET /info`` and ``GET /version`` as one value."""

    async def swarm(self) -> Swarm:
        """Fetches ``GET /swarm``; raises ``NotManager`` or ``NoQuorum``."""

    async def list(self, kind: Kind, filters: Filters | None = None) -> Sequence[Value]:
        """Lists all objects of a kind; services with their counts, containers including stopped ones."""

    async def inspect(self, key: Key) -> Json:
        """Fetches the engine's whole JSON of one object (networks verbose, services without inserted defaults)."""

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
        """Sends a raw request below the version prefix; all changes are made this way. Bytes are sent as they are."""

    def events(self, since: float | None = None) -> AbstractAsyncContextManager[AsyncIterator[Sequence[Event]]]:
        """Streams events in batches, first those after ``since``. The iterator raises ``Disconnected`` when the stream
        ends for any reason but leaving the context."""

    def logs(self, key: Key, options: LogOptions) -> AbstractAsyncContextManager[AsyncIterator[LogBatch]]:
        """Streams log lines of a container, task or service. Ends normally when the log does."""

    def stats(self, container_id: str) -> AbstractAsyncContextManager[AsyncIterator[Json]]:
        """Streams raw stats samples, about one a second."""

    def progress(
        self, path: str, headers: Mapping[str, str] | None = None
    ) -> AbstractAsyncContextManager[AsyncIterator[Sequence[Json]]]:
        """Sends a ``POST`` that the engine answers line by line until it is done: a pull. It ends with the context,
        and raises the error that a line tells."""

    async def exec(self, container_id: str, request: ExecRequest) -> EngineSession:
        """Starts a command; raises ``NoShell`` (see ``backends.engine.exec``) where none was found."""

    async def attach(self, container_id: str) -> EngineSession:
        """Starts a container that was created for this; it is removed with the session."""

    async def path_stat(self, container_id: str, path: str) -> PathStat | None:
        """Looks up a path in a container; ``None`` where there is nothing."""

    async def read_files(self, container_id: str, path: str, take: Callable[[BinaryIO], _T]) -> _T:
        """Runs ``take`` on the tar stream of a file or folder, in a thread; what it leaves is not sent."""

    async def write_files(
        self, container_id: str, folder: str, give: Callable[[BinaryIO], None], *, over_folders: bool = False
    ) -> None:
        """Unpacks in a folder of a container what ``give`` writes as a tar stream, in a thread. Only with
        ``over_folders`` may a file take the place of a folder."""

    async def aclose(self) -> None:
        """Ends all streams and the transport. Never hangs."""


@dataclass(frozen=True, slots=True)
class Interest:
    """Data that the screen needs now; the feeds spend their request budget on it.

    ``kinds`` are wanted whole and fresh; ``services`` are the ids whose tasks are on screen; ``networks`` the ids whose
    endpoints are on screen.
    """

    kinds: frozenset[Kind] = frozenset()
    services: frozenset[str] = frozenset()
    networks: frozenset[str] = frozenset()
    load: bool = False
    """Whether CPU, memory, network and disk are on screen."""
    visible: frozenset[str] = frozenset()
    """Containers and nodes on screen, by their names in ``NodeLoad``. Their load is remembered for longer, and they are
    asked for first where not all can be."""
    all_load: bool = False
    """Whether a script waits for the load of every container, however dear that is."""
    traffic: bool = False
    """Whether connections are on screen."""
    processes: str = ""
    """ID of the container whose processes are on screen."""


class EventLog(Protocol):
    """Bounded history of events, oldest first. ``total`` counts all events ever added, so that a reader who remembers
    it can ask for new ones."""

    @property
    def total(self) -> int:
        """Number of events ever added."""

    def tail(self, count: int) -> Sequence[Event]:
        """Returns the newest ``count`` events, oldest first."""

    def after(self, total: int) -> Sequence[Event]:
        """Returns the events added since ``total`` was read, as far as they are still kept."""


class Budget(Struct, frozen=True):
    """Requests to an engine since the start; printed by the bench and shown by ``:debug``."""

    requests: int = 0
    bytes: int = 0
    by_path: Mapping[str, int] = msgspec.field(default_factory=dict)
    transfer_seconds: float = 0.0
    """Seconds in which answers were arriving: next to none, except over a slow connection."""
    parts: int = 0
    """Number of arrived parts of answers."""


class Nodes(Protocol):
    """Machines of the swarm: how each is reached, and commands on it."""

    @property
    def over_ssh(self) -> bool:
        """True if the engine we are started on is itself reached over SSH: then its machine is another one too."""

    @property
    def local(self) -> bool:
        """True if the engine we are started on is on this very machine."""

    @property
    def waiting(self) -> tuple[tuple[Question, int], ...]:
        """Questions for the user, each with the number of logins that wait for it."""

    def map(self, mappings: Mapping[str, NodeMapping]) -> None:
        """Replaces the user's mappings of nodes, from the next attempt on."""

    async def test(self, node_id: str, mapping: NodeMapping) -> Reach:
        """Tests how a node would be reached with a mapping; connections in use stay. Raises ``BackendError``."""

    def reach(self, node_id: str) -> Reach | None:
        """Returns how a node is reached or why not; ``None`` for this node and unused ones."""

    async def try_again(self, node_id: str) -> None:
        """Permits new attempts to reach a node at the user's request, also after refusals."""

    def host_connector(self) -> HostConnector:
        """Returns the access to machines: those of the swarm, and those that may join it. Raises ``Unreachable``."""

    async def shell(self, node_id: str, request: ExecRequest) -> ExecSession:
        """Opens a login shell on the machine, or runs ``request.command`` there. Raises ``BackendError``."""

    async def run(self, node_id: str, command: str, *, limit: float = 30.0) -> Completed:
        """Runs one command on the machine to its end."""

    async def connect(self, node_id: str, host: str, port: int) -> TcpPipe:
        """Opens a TCP connection from the machine to an address that it reaches. Raises ``BackendError``."""


class Cluster(Protocol):
    """The swarm as the user interface sees it."""

    @property
    def nodes(self) -> Nodes | None:
        """Machines of the swarm; ``None`` where only this engine is reached."""

    @property
    def engine(self) -> Engine:
        """Engine we were started on, which gets all changes."""

    @property
    def snapshot(self) -> Snapshot:
        """Newest state."""

    @property
    def routes(self) -> RouteSource:
        """Routes and interfaces of the nodes, read when a form needs them."""

    @property
    def events(self) -> EventLog:
        """History of events."""

    @property
    def traffic(self) -> ConnectionTable:
        """Connections of containers, as far as ``Interest.traffic`` had them read."""

    @property
    def inside(self) -> NodeProbePool:
        """The way into the networks of nodes and containers."""

    def set_findings(self, findings: tuple[Trouble, ...]) -> None:
        """Keeps what an examination of all networks found in the snapshot, in place of the one before."""

    def processes(self, container_id: str) -> Sequence[tuple[ProcessInfo, float]]:
        """Returns the processes of a container, the busiest first, each with its CPU in percent of one core; empty
        where its node is not read (see ``Interest.processes``)."""

    def history(self, name: str) -> Sequence[Load]:
        """Returns the load of the last minutes, oldest first, of a container by its name in ``NodeLoad``, or of a
        node by its ID."""

    @property
    def budget(self) -> Budget:
        """Requests to all engines."""

    def subscribe(self, listener: Callable[[Changes], None]) -> Callable[[], None]:
        """Calls ``listener`` in the loop's thread after each change; returns a function that ends this."""

    def watch(self, interest: Interest) -> None:
        """Sets the data that the screen needs."""

    def on_key(self) -> None:
        """Leaves the processor to what a key draws, for a moment."""

    async def start(self) -> None:
        """Starts connecting, listing and listening in the background; returns at once."""

    def retry(self) -> None:
        """Tries a lost connection now, without waiting."""

    def refresh(self) -> None:
        """Lists everything on screen anew."""

    async def inspect(self, key: Key) -> Json:
        """Fetches the engine's whole JSON of one object, from its node."""

    def logs(self, key: Key, options: LogOptions) -> AbstractAsyncContextManager[AsyncIterator[LogBatch]]:
        """Streams log lines of a container, task or service."""

    def stats(self, key: Key) -> AbstractAsyncContextManager[AsyncIterator[Json]]:
        """Streams raw stats samples of a container."""

    async def exec(self, key: Key, request: ExecRequest) -> ExecSession:
        """Starts a command in a container, on any reachable node."""

    async def engine_at(self, node_id: str) -> Engine:
        """Returns the engine of a node, connected first if necessary; empty is ours. Raises ``BackendError``."""

    async def aclose(self) -> None:
        """Ends everything. Never hangs."""
