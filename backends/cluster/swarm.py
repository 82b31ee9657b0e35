"""A ``Cluster`` that connects to one Docker engine, and on demand to the swarm's other nodes.

To connect to a node, the cluster tries each ``LinkProvider`` in turn until one returns a connection (``NodeLink``). The
last resort is a ``Logins`` provider, which accepts every node. ``open_swarm`` uses SSH for that.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Coroutine, Mapping, Sequence
from typing import TYPE_CHECKING

from backends.cluster.combined import FIRST_INTEREST, EngineCluster
from backends.cluster.failover import Failover
from backends.engine.contexts import EndpointSpec
from backends.model import Changes, EngineInfo, Key, Kind, LinkState, Node
from backends.model.access.relay_service import RelayPolicy
from backends.model.api import Capability, Engine, ExecRequest, ExecSession, Interest, LinkProvider, NodeLink
from backends.nodes.relay.provider import RelayProvider
from backends.nodes.ssh_provider import Machines
from backends.state.feed.queries import MANY_NODES
from backends.state.relations import node_of
from backends.util.errors import BackendError, NoResponse, Unreachable

if TYPE_CHECKING:
    from backends.model.access.questions import Question, Questions
    from backends.model.access.status import NodeAccessStatus
    from backends.model.access.target import NodeMapping
    from backends.model.api import Completed, TcpPipe
    from backends.nodes.cluster_api import HostConnector, Logins
    from backends.operations.joining.connector import LinkConnector

_log = logging.getLogger(__name__)

#: Object types that are local to each node; a screen that shows them needs all engines.
PER_NODE = frozenset({Kind.CONTAINER, Kind.VOLUME, Kind.IMAGE, Kind.ENGINE})
#: Seconds that a request waits for a node's connection, unless a prompt is pending.
CONNECT_TIMEOUT = 20.0
#: Seconds over which reachability changes are batched.
REACH_DEBOUNCE = 0.05


class SwarmCluster(EngineCluster):
    """A ``Cluster`` that connects to one Docker engine, and to the swarm's other nodes as needed, usually over SSH.

    It also implements ``Nodes``, the interface for running shells and commands on the nodes.
    """

    def __init__(
        self,
        engine: Engine,
        *,
        logins: Logins,
        engine_for: Callable[[NodeLink], Engine],
        interest: Interest = FIRST_INTEREST,
        connect_nodes: bool = True,
        providers: Sequence[LinkProvider] = (),
        relay: RelayPolicy | None = None,
        failover: bool = True,
    ) -> None:
        """Creates a cluster whose main connection is ``engine``.

        To connect to another node, the cluster tries the ``providers`` in order, and then ``logins`` (SSH). The other
        options are:

        - ``connect_nodes``: if false, no other node is ever contacted.
        - ``relay``: decides whether the relay service may be used instead of SSH.
        - ``failover``: if true, the cluster switches to another manager when ``engine`` fails.
        """
        super().__init__(engine, interest=interest)
        self._logins, self._engine_for, self._connect_nodes = logins, engine_for, connect_nodes
        self.relay_service = RelayProvider(self, logins, engine_for, relay or RelayPolicy())
        self._providers: tuple[LinkProvider, ...] = (*providers, self.relay_service)
        self._one_shots = self.relay_service
        logins.on_change = self.on_access_change
        self._connector: LinkConnector | None = None
        self._links: dict[str, NodeLink] = {}
        """The connections to the other nodes that have been contacted, by node ID."""
        self._connect_all = self._syncing = False
        self.on_demand = False
        """If true, ``watch`` opens no connections: only ``connect_all`` or a request to a node does."""
        self._leaving: set[asyncio.Task[None]] = set()
        self._notify_timer: asyncio.TimerHandle | None = None
        self._first_link, self._may_switch = engine.link, failover and connect_nodes
        self._failover = Failover(
            self._clock,
            connected=self._connected_manager,
            create=self._new_manager,
            recheck=lambda: self._primary.refresh(),
            switch=self._switch,
        )
        self.subscribe(self._changed)

    # -- interface for the UI ---------------------------------------------------------------------------

    @property
    def nodes(self) -> SwarmCluster | None:
        """The interface for reaching the swarm's nodes; ``None`` if SSH is turned off."""
        return self if self._connect_nodes else None

    @property
    def remote(self) -> bool:
        return not self.engine.link.is_local and self._runs_commands

    @property
    def local(self) -> bool:
        return self.engine.link.is_local and self._runs_commands

    @property
    def shares_machine(self) -> bool:
        return self.engine.link.is_local

    @property
    def _runs_commands(self) -> bool:
        return self.engine.link.lacks(Capability.COMMANDS, self.snapshot.engine) is None

    @property
    def waiting(self) -> tuple[tuple[Question, int], ...]:
        return self._logins.waiting

    def map(self, mappings: Mapping[str, NodeMapping]) -> None:
        self._logins.map(mappings)

    async def test(self, node_id: str, mapping: NodeMapping) -> NodeAccessStatus:
        return await self._logins.test(self._node(node_id), mapping)

    def access_status(self, node_id: str) -> NodeAccessStatus | None:
        link = self._links.get(node_id)
        return link.access_status if link is not None else None

    def link(self, node_id: str) -> NodeLink | None:
        return self.engine.link if node_id == self.snapshot.node_id else self._links.get(node_id)

    def watch(self, interest: Interest) -> None:
        """Sets which data to keep up to date for the UI.

        The first time that the UI needs per-node data, such as volumes, this connects to all nodes.
        """
        super().watch(interest)
        if not self.on_demand and (interest.load or interest.traffic or interest.kinds & PER_NODE):
            self.connect_all()

    def connect_all(self) -> None:
        if self._connect_nodes and not self._connect_all:
            self._connect_all = True
            self._sync_nodes()

    def retry(self, *, start: bool = False) -> None:
        """Retries lost connections immediately, except those whose login was refused."""
        for provider in self._providers:
            provider.wake()
        super().retry(start=start)

    async def try_again(self, node_id: str) -> None:
        """Reconnects to a node at the user's request.

        The node's connection settings are reloaded first, and any earlier login failure is forgotten.
        """
        node = self.snapshot.nodes.get(node_id)
        if node is None or node_id == self.snapshot.node_id:
            return
        if node_id not in self._links:
            self._connect(node)
            return
        await self._links[node_id].allow()
        self.feed_retry(node_id)

    def reconnect(self, node_id: str) -> None:
        if node_id in self._links:
            super().reconnect(node_id)
        elif self._connect_nodes:
            self._connect(self._node(node_id))

    async def reset(self, node_id: str) -> None:
        """Discards a node's cached data and its connection, and connects to the node again."""
        await self.remove(node_id)
        self._links.pop(node_id, None)
        if node_id in self.snapshot.nodes:
            self.reconnect(node_id)

    async def exec(self, key: Key, request: ExecRequest) -> ExecSession:
        await self._ensure_connected(node_of(self.snapshot, key))
        return await super().exec(key, request)

    async def shell(self, node_id: str, request: ExecRequest) -> ExecSession:
        return await (await self._link_for(node_id, Capability.COMMANDS)).shell(request)

    async def _start_program(self, node_id: str, command: str) -> ExecSession:
        if not self._connect_nodes and node_id != self.snapshot.node_id:
            raise Unreachable("SSH is off.")
        return await super()._start_program(node_id, command)

    def _may_use_sudo(self, node_id: str) -> bool:
        link = self.link(node_id)
        return self._logins.sudo if link is None or link is self._first_link else link.sudo

    def _name_of(self, address: str) -> str:
        from backends.state.traffic.names import resolve

        return resolve(address)

    async def run(self, node_id: str, command: str, *, limit: float = 30.0) -> Completed:
        return await (await self._link_for(node_id, Capability.COMMANDS)).run(command, limit=limit)

    async def connect(self, node_id: str, host: str, port: int) -> TcpPipe:
        return await (await self._link_for(node_id, Capability.TCP)).connect(host, port)

    async def aclose(self) -> None:
        await self._failover.aclose()
        await self.relay_service.leave()  # removing the relay service needs the engines, so do it before they close
        await super().aclose()
        if self._notify_timer is not None:
            self._notify_timer.cancel()
        for task in tuple(self._leaving):
            task.cancel()
        try:
            async with asyncio.timeout(3):
                if self._connector is not None:
                    await self._connector.aclose()
                await asyncio.gather(*(provider.aclose() for provider in self._providers))
        except TimeoutError:
            _log.warning("connections to nodes did not close in time")

    def on_access_change(self) -> None:
        """Schedules a notification to subscribers that the status of a connection to a node has changed.

        Hundreds of connections may change at once, so changes within ``REACH_DEBOUNCE`` seconds share one notification.
        """
        if self._notify_timer is None:
            self._notify_timer = asyncio.get_running_loop().call_later(REACH_DEBOUNCE, self._notify_reach)

    def _notify_reach(self) -> None:
        self._notify_timer = None
        self._store.notify(Changes(links=True))

    def host_connector(self) -> HostConnector:
        from backends.operations.joining.connector import LinkConnector

        if not self._connect_nodes:
            raise Unreachable("Other hosts cannot be reached: SSH is off.")
        if self._connector is None:
            self._connector = LinkConnector(self, self._logins, self._engine_for)
        return self._connector

    # -- failover ---------------------------------------------------------------------------------------

    def _connected_manager(self, node_id: str) -> Engine | None:
        """Returns the existing API client for a manager that could take over from the failed main manager.

        Returns ``None`` if the candidate is not responding. Also returns ``None`` if the candidate is reached through
        dnet-tui's relay service. Relayed connections pass through the main manager, so they fail with it.
        """
        link, status = self.snapshot.links.get(node_id), self.access_status(node_id)
        if link is None or link.state is not LinkState.LIVE or (status is not None and status.relay is not None):
            return None
        return self._others[node_id].engine if node_id in self._others else None

    def _new_manager(self, node: Node) -> Engine | None:
        """Creates a new API client for a manager that could take over from the failed main manager.

        The client never prompts the user. It also never uses dnet-tui's relay service.

        Returns ``None`` if ``node`` is the manager that dnet-tui connected to at startup.
        """
        if self._links.get(node.id) is self._first_link:
            return None  # this manager is reached only through the endpoint that the user specified
        offers = (provider.link(node, self) for provider in self._providers if provider is not self.relay_service)
        return self._engine_for(next(filter(None, offers), None) or self._logins.quiet_link(node, self))

    def _switch(self, engine: Engine, info: EngineInfo) -> None:
        self._links.pop(info.swarm.node_id, None)
        self._links[self.snapshot.node_id] = self.engine.link
        self._logins.set_primary(engine.link)
        if (replaced := self._make_primary(engine, info)) is not None:
            self._leave(replaced.aclose(), info.swarm.node_id)
        self.retry()  # nodes behind the previous jump host can be reached again

    # -- nodes joining and leaving ----------------------------------------------------------------------

    def _changed(self, changes: Changes) -> None:
        self.relay_service.on_changes(changes)
        if not changes.kinds.isdisjoint((Kind.NODE, Kind.ENGINE)):
            self._sync_nodes()
        if Kind.NODE in changes.kinds and len(self._links) >= MANY_NODES:  # they are retried rarely otherwise
            for node in filter(None, (self.snapshot.nodes.get(key.id) for key in changes.keys)):
                if node.state == "ready":
                    self.feed_retry(node.id)
        if self._may_switch and (Kind.NODE in changes.kinds or changes.links):
            self._failover.update(self.snapshot)

    def _sync_nodes(self) -> None:
        """Connects to new nodes, and closes the connections to those that have left the swarm."""
        snapshot = self.snapshot
        if snapshot.engine is None or (snapshot.in_swarm and Kind.NODE not in snapshot.listed):
            return
        if self._syncing:
            return  # adding a node emits a change, which re-enters this method
        # Never connect to the primary engine a second time, even if a different engine responds there now.
        others = snapshot.nodes.keys() - {snapshot.node_id}
        if others == self._links.keys():
            return
        if self._connect_all:
            self._syncing = True
            try:
                for node in snapshot.nodes.values():
                    if node.id in others and node.id not in self._links:
                        self._connect(node)
            finally:
                self._syncing = False
        for node_id in self._links.keys() - others:
            del self._links[node_id]
            self._leave(self.remove(node_id), node_id)

    def _leave(self, closing: Coroutine[object, object, None], node_id: str) -> None:
        task = asyncio.get_running_loop().create_task(closing, name=f"leave {node_id[:12]}")
        self._leaving.add(task)
        task.add_done_callback(self._leaving.discard)

    def _connect(self, node: Node) -> None:
        offers = (provider.link(node, self) for provider in self._providers)
        link = self._links[node.id] = next(filter(None, offers))
        self.add(node.id, self._engine_for(link))

    # -- connecting a single node on demand -------------------------------------------------------------

    def _node(self, node_id: str) -> Node:
        if node_id not in self.snapshot.nodes:
            raise Unreachable("This node is no longer in the swarm.")
        return self.snapshot.nodes[node_id]

    async def _ensure_connected(self, node_id: str) -> None:
        """Connects to a node's engine if necessary, and waits for the engine to respond.

        Raises ``Unreachable`` if the connection fails or times out.
        """
        snapshot = self.snapshot
        if not self._connect_nodes or not node_id or node_id == snapshot.node_id or node_id not in snapshot.nodes:
            return
        if node_id not in self._links:
            self._connect(snapshot.nodes[node_id])
        name = snapshot.nodes[node_id].name
        while True:
            try:
                async with asyncio.timeout(CONNECT_TIMEOUT):
                    await self._wait_for_link(node_id)
                    break
            except TimeoutError:
                if self._is_pending(node_id):
                    continue  # the user may take hours; callers cancel if they do not want to wait
                hint = "Check that it is up and reachable, then try again."
                raise NoResponse(f"{name} has not responded yet.", hint=hint, nodes=(name,)) from None
        link = self.snapshot.links.get(node_id)
        if link is not None and link.state is not LinkState.LIVE:
            raise Unreachable(f"{name}: {link.problem}", hint=link.hint, nodes=(name,))

    def _is_pending(self, node_id: str) -> bool:
        """Returns whether the connection to a node is held up for a known reason, and so should not time out.

        Either the user has yet to answer a login prompt, or the relay task is still starting.
        """
        status = self.access_status(node_id)
        if status is not None and status.relay is not None:
            return status.relay.phase == "starting"
        return status is not None and status.link is not None and status.link.phase == "asking"

    async def _link_for(self, node_id: str, capability: Capability) -> NodeLink:
        """Returns the connection to a node, connecting first if necessary.

        Raises ``BackendError`` if the connection fails or does not support ``capability``, such as running commands.
        """
        if node_id == self.snapshot.node_id:  # empty on a plain engine
            link, engine = self.engine.link, self.snapshot.engine
        else:
            node = self._node(node_id)
            if node_id not in self._links:
                self._connect(node)
            link = self._links[node_id]
            if link.lacks(capability):
                try:
                    await self._ensure_connected(node_id)
                except BackendError:
                    if link.lacks(capability):  # otherwise the login works, and only the engine refuses us
                        raise
            self.raise_if_wrong_engine(node_id)
            engine = self.snapshot.engines.get(node_id)
        if error := link.lacks(capability, engine):
            raise error
        return link


def open_swarm(
    spec: EndpointSpec,
    *,
    engine_for: Callable[[NodeLink], Engine],
    first: Callable[[NodeLink], Engine] | None = None,
    questions: Questions | None = None,
    mappings: Callable[[], Mapping[str, NodeMapping]] = dict,
    sudo: bool = False,
    interest: Interest = FIRST_INTEREST,
    connect_nodes: bool = True,
    providers: Sequence[LinkProvider] = (),
    relay: RelayPolicy | None = None,
    failover: bool = True,
) -> SwarmCluster:
    """Creates the ``SwarmCluster`` for the Docker endpoint ``spec``, without connecting yet.

    ``first``, if given, creates the API client for that endpoint. ``engine_for`` creates all remaining clients. To
    connect to another node, the ``providers`` are tried in order before SSH.
    """
    logins = Machines(questions=questions, mappings=mappings, sudo=sudo)
    engine = (first or engine_for)(logins.primary_link(spec))
    return SwarmCluster(
        engine,
        logins=logins,
        engine_for=engine_for,
        interest=interest,
        connect_nodes=connect_nodes,
        providers=providers,
        relay=relay,
        failover=failover,
    )
