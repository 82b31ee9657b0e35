"""Defines the interfaces through which the UI and the non-interactive CLI commands access a whole cluster.

The interfaces for a single node are in ``backends.model.api``.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Collection, Iterable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from typing import TYPE_CHECKING, Protocol

from backends.model import Changes, Key, KnownCause, NetworkCheckFault, Node, Snapshot
from backends.model.api import (
    Completed,
    Engine,
    EventLog,
    ExecRequest,
    ExecSession,
    Interest,
    Json,
    LinkListener,
    LinkProvider,
    LogBatch,
    LogOptions,
    NodeLink,
    RequestStats,
    TcpPipe,
)
from backends.model.surroundings import Routing

if TYPE_CHECKING:
    from backends.model.access.questions import Question
    from backends.model.access.relay_service import RelayControl
    from backends.model.access.status import NodeAccessStatus
    from backends.model.access.target import NodeMapping
    from backends.model.ip_routes import KnownRoutes
    from backends.model.load import Load
    from backends.model.node_reports import ProcessInfo
    from backends.model.reachability import TraceOutcome
    from backends.nodes.probe.probes import NodeProbePool
    from backends.state.traffic.connections import ConnectionTable


class Nodes(Protocol):
    """Access to the swarm's hosts: connection status, shells, commands and TCP connections."""

    @property
    def remote(self) -> bool:
        """True if the engine that dnet-tui connected to is on another machine, and commands can be run there."""

    @property
    def local(self) -> bool:
        """True if the Docker engine that dnet-tui connected to runs on this machine."""

    @property
    def shares_machine(self) -> bool:
        """Like ``local``, but false in the demo: a reboot of the connected node would end this process."""

    @property
    def waiting(self) -> tuple[tuple[Question, int], ...]:
        """The login prompts that the user has not answered yet, such as a request for a key's passphrase.

        Each item is (prompt, number of connections that are waiting for the answer).
        """

    @property
    def relay_service(self) -> RelayControl:
        """The object that starts and stops dnet-tui's relay service."""

    def connect_all(self) -> None:
        """Starts connecting to every node, including those that join later."""

    def map(self, mappings: Mapping[str, NodeMapping]) -> None:
        """Replaces the user's per-node SSH settings, effective from the next connection attempt."""

    async def test(self, node_id: str, mapping: NodeMapping) -> NodeAccessStatus:
        """Tries to connect to a node with the SSH settings in ``mapping``, without affecting open connections.

        Raises ``BackendError``.
        """

    def access_status(self, node_id: str) -> NodeAccessStatus | None:
        """Returns the status of the connection to a node, including the reason if it failed.

        Returns ``None`` if the node has not been contacted yet. Also returns ``None`` for the node that dnet-tui
        connected to at startup.
        """

    def link(self, node_id: str) -> NodeLink | None:
        """Returns the connection object for a node, without opening it; ``None`` if the node has not been contacted
        yet.
        """

    async def try_again(self, node_id: str) -> None:
        """Allows new connection attempts to a node, even if its login was rejected before.

        Called when the user asks for a retry.
        """

    def host_connector(self) -> HostConnector:
        """Returns a ``HostConnector``, which logs in to swarm nodes and to machines that are about to join.

        Raises ``Unreachable`` if SSH is turned off.
        """

    async def shell(self, node_id: str, request: ExecRequest) -> ExecSession:
        """Opens a login shell on a node's host, or runs ``request.command`` there. Raises ``BackendError``."""

    async def run(self, node_id: str, command: str, *, limit: float = 30.0) -> Completed:
        """Runs a command on a node's host, and waits up to ``limit`` seconds for the command to exit."""

    async def connect(self, node_id: str, host: str, port: int) -> TcpPipe:
        """Opens a TCP connection that originates on the node's host. Raises ``BackendError``."""


class Logins(LinkProvider, Protocol):
    """Creates connections to hosts by logging in, as with SSH.

    It uses the user's SSH settings, and prompts the user for input such as a passphrase. dnet-tui tries all other
    connection types (``LinkProvider``) first.
    """

    sudo: bool
    """Whether ``sudo -n`` may be used by default. Per-host settings override this."""
    on_change: Callable[[], None]
    """Called when the pending login prompts change, or when the status of a connection made by ``host_link`` changes.
    """

    @property
    def waiting(self) -> tuple[tuple[Question, int], ...]:
        """The unanswered login prompts, each with the number of connections that are waiting for the answer."""

    def link(self, node: Node, cluster: LinkListener) -> NodeLink:
        """Returns an unopened connection to ``node``."""

    def map(self, mappings: Mapping[str, NodeMapping]) -> None:
        """Replaces the user's per-node SSH settings, effective from the next connection attempt."""

    async def test(self, node: Node, mapping: NodeMapping) -> NodeAccessStatus:
        """Tries to log in to ``node`` with the SSH settings in ``mapping``, even if an earlier login was rejected."""

    def quiet_link(self, node: Node, cluster: LinkListener) -> NodeLink:
        """Returns an unopened connection to ``node`` that never prompts the user.

        If the login needs input, it fails, as with SSH's ``BatchMode``.
        """

    def set_primary(self, link: NodeLink) -> None:
        """Routes new SSH connections to the other nodes through the manager that ``link`` connects to.

        Called after a failover, when dnet-tui starts to query that manager.
        """

    def host_link(self, text: str) -> NodeLink:
        """Returns an unopened connection to a host outside the swarm. ``text`` is ``[user@]host[:port]`` or an
        ssh_config ``Host``.
        """

    def remember(self, hostname: str, text: str) -> None:
        """Saves a node's SSH destination. ``text`` is the destination, such as ``user@host``.

        The user's own settings for that node take precedence.
        """

    def known_hosts(self) -> tuple[str, ...]:
        """Returns the hosts in ssh_config, for use as suggestions."""


class Cluster(Protocol):
    """The swarm's state and operations, as exposed to the user interface."""

    @property
    def nodes(self) -> Nodes | None:
        """Gives access to the nodes' hosts, for example to open a shell.

        ``None`` if dnet-tui can reach only the engine that it is directly connected to.
        """

    @property
    def engine(self) -> Engine:
        """The Docker engine that dnet-tui connected to at startup, such as the one given with ``-H``.

        Commands that change the swarm are sent to this engine. After a failover, this is the new manager's engine.
        """

    @property
    def snapshot(self) -> Snapshot:
        """The latest cluster state."""

    @property
    def routes(self) -> RouteSource:
        """Provides the nodes' IP routes and network interfaces, fetched on demand. Forms use them for hints."""

    @property
    def events(self) -> EventLog:
        """The history of Docker events."""

    @property
    def traffic(self) -> ConnectionTable:
        """The containers' network connections.

        They are collected only on request. To request them, call ``watch(Interest(traffic=True))``.
        """

    @property
    def inside(self) -> NodeProbePool:
        """The object through which dnet-tui runs network tests, such as DNS lookups, on any node."""

    def clock(self) -> float:
        """Returns the Unix time at which to evaluate the snapshot."""

    async def explain(self, service_ids: Iterable[str], *, connects: bool = True) -> Mapping[str, KnownCause]:
        """Diagnoses the services as ``why`` does, and stores the results in the snapshot. Raises nothing.

        Without ``connects``, it neither logs in to a node nor starts the relay service.
        """

    async def read_routing(self, snapshot: Snapshot) -> Routing:
        """Reads the routes of the reverse proxies in ``snapshot``. Raises nothing."""

    async def reaches(self, snapshot: Snapshot, source: Key, address: str) -> TraceOutcome:
        """Runs a trace from a task of ``snapshot`` to an address. Raises nothing."""

    async def read_storage(
        self,
        nodes: Collection[str],
        services: Collection[str] = (),
        *,
        paths: Collection[str] = (),
        connects: bool = True,
        limit: float = 4.0,
    ) -> None:
        """Adds the volumes and network mounts of ``nodes``, and the tasks of ``services``, to the snapshot.

        What cannot be read within ``limit`` seconds stays unknown. Without ``connects``, it logs in to no node.
        ``paths`` are host paths that no service mounts yet.
        """

    def set_diagnoses(self, diagnoses: Mapping[str, KnownCause]) -> None:
        """Adds to ``Snapshot.diagnoses``."""

    def set_findings(self, findings: tuple[NetworkCheckFault, ...]) -> None:
        """Replaces the network problems in the snapshot with those found by the latest swarm network check."""

    def processes(self, container_id: str) -> Sequence[tuple[ProcessInfo, float]]:
        """Returns a container's processes, busiest first, each with its CPU usage in percent of one core.

        The result is empty unless the processes are being monitored. To request that, set ``Interest.processes`` to the
        container's ID.
        """

    def history(self, name: str) -> Sequence[Load]:
        """Returns the recent resource usage of a container or node, oldest first.

        ``name`` is a short container ID (12 characters) or a node ID.
        """

    @property
    def request_stats(self) -> RequestStats:
        """Request statistics, summed over all engines."""

    def subscribe(self, listener: Callable[[Changes], None]) -> Callable[[], None]:
        """Calls ``listener`` whenever the known cluster state changes. Returns a function that unsubscribes.

        ``listener`` runs in the event loop's thread.
        """

    def watch(self, interest: Interest) -> None:
        """Declares which data the current screen needs, so that it is fetched and kept up to date."""

    async def start(self) -> None:
        """Starts the background tasks that connect, list objects and listen for events. Returns immediately."""

    def retry(self, *, start: bool = False) -> None:
        """Retries lost connections now. With ``start``, that may start the primary engine if it is stopped."""

    def refresh(self) -> None:
        """Reloads all data that is on screen."""

    async def inspect(self, key: Key) -> Json:
        """Fetches the full JSON of an object from its node."""

    def logs(self, key: Key, options: LogOptions) -> AbstractAsyncContextManager[AsyncIterator[LogBatch]]:
        """Streams log lines of a container, task or service."""

    def stats(self, key: Key) -> AbstractAsyncContextManager[AsyncIterator[Json]]:
        """Streams raw stats samples of a container."""

    async def exec(self, key: Key, request: ExecRequest) -> ExecSession:
        """Starts a command in a container, like ``docker exec``. The container may be on any reachable node."""

    async def engine_at(self, node_id: str) -> Engine:
        """Returns a node's engine, connecting if necessary. Raises ``BackendError`` if the node cannot be reached.

        If ``node_id`` is empty, returns ``self.engine``.
        """

    async def aclose(self) -> None:
        """Closes all connections. Never hangs."""


class RouteSource(Protocol):
    @property
    def cached(self) -> KnownRoutes:
        """The nodes' IP routes as of the last ``fetch``."""

    async def fetch(self, *, force: bool = False) -> KnownRoutes:
        """Returns the nodes' IP routes, fetching them again if the cache is older than a minute or ``force`` is set.

        Never raises ``BackendError``.
        """


class Machine(Protocol):
    """Machine on which commands can be run."""

    @property
    def name(self) -> str:
        """Name of the machine, as shown to the user."""

    @property
    def sudo(self) -> bool:
        """True if dnet-tui may use ``sudo -n`` on the machine for commands that need root."""

    async def run(self, command: str, *, limit: float = 30.0) -> Completed:
        """Runs a shell command and waits for it to exit. Raises ``BackendError``."""

    async def start(self, command: str) -> ExecSession:
        """Starts a long-running command without a terminal. Raises ``BackendError``."""


class JoinTarget(Protocol):
    """Connection to a machine that is about to join the swarm. It connects on first use."""

    @property
    def login(self) -> str:
        """The machine's SSH destination as ``user@host``. If that is unknown, the address that the user entered."""

    @property
    def engine(self) -> Engine: ...

    async def open(self, *, again: bool = False) -> Machine:
        """Logs in to the machine and connects to its Docker engine. Raises ``BackendError`` on failure.

        Waits for the user to answer any login prompts. Pass ``again=True`` to retry a login that was refused earlier.
        """

    async def machine(self) -> Machine | None:
        """Returns a ``Machine`` for running shell commands on the host that is to join the swarm.

        This works even if the host's Docker engine does not respond.
        """

    async def close(self) -> None:
        """Closes the connections to the machine that is joining the swarm."""


class HostConnector(Protocol):
    """Opens connections to swarm nodes, and to machines that are about to join the swarm."""

    def target(self, text: str) -> JoinTarget:
        """Returns an unopened connection to ``text``, which is ``[user@]host[:port]`` or an ssh_config ``Host``.

        Raises ``Unreachable`` if ``text`` is invalid.
        """

    def machine(self, node_id: str) -> Machine | str:
        """Returns a ``Machine`` for running shell commands on a swarm node.

        If commands cannot be run on that node, returns a message that says why.
        """

    def remember(self, hostname: str, text: str) -> None:
        """Saves a node's SSH destination. ``text`` is the destination, such as ``user@host``."""

    def known_hosts(self) -> tuple[str, ...]:
        """Returns the hosts in ssh_config, for use as suggestions."""
