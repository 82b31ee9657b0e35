"""A ``Cluster`` that connects to one Docker engine, and on demand to the swarm's other nodes over SSH.

All SSH code is reached through ``backends.machines``, which is imported on first use.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Mapping
from socket import gethostname
from typing import TYPE_CHECKING

from backends import own_container
from backends.api import Engine, ExecRequest, ExecSession, Interest, Transport
from backends.cluster import FIRST_INTEREST, EngineCluster
from backends.contexts import EndpointSpec
from backends.errors import BackendError, Unreachable
from backends.local_machine import LocalMachine, connect_local, open_local_shell, run_local, why_not_local
from backends.model import Changes, Key, Kind, LinkState, Node
from backends.own_container import HostResource
from backends.transport.base import transport_for

if TYPE_CHECKING:
    from backends.api import Completed
    from backends.joining.connector import HostConnector
    from backends.joining.over_ssh import SshHostConnector
    from backends.machines import Machines
    from backends.ssh.questions import Question, Questions
    from backends.ssh.report import NodeAccessStatus
    from backends.ssh.target import NodeMapping, SshTarget
    from backends.transport.pipe import TcpPipe

_log = logging.getLogger(__name__)

#: Kinds that are local to each node; a screen that shows them needs all engines.
PER_NODE = frozenset({Kind.CONTAINER, Kind.VOLUME, Kind.IMAGE, Kind.ENGINE})
#: Seconds that a request waits for a node's connection, unless a prompt is pending.
CONNECT_TIMEOUT = 20.0
#: Seconds over which reachability changes are batched.
REACH_DEBOUNCE = 0.05


class SwarmCluster(EngineCluster):
    """A ``Cluster`` that connects to one Docker engine, and to the swarm's other nodes over SSH.

    It also implements ``Nodes``, the interface for running shells and commands on the nodes.
    """

    def __init__(
        self,
        engine: Engine,
        *,
        machines: Callable[[], Machines],
        engine_for: Callable[[Transport], Engine],
        interest: Interest = FIRST_INTEREST,
        connect_nodes: bool = True,
    ) -> None:
        """Creates a cluster around ``engine``. With ``connect_nodes=False``, no other node is contacted.

        ``machines`` is a factory so that the SSH code is imported only when needed.
        """
        super().__init__(engine, interest=interest)
        self._machines_of, self._engine_for, self._connect_nodes = machines, engine_for, connect_nodes
        self._machines_instance: Machines | None = None
        self._connector: SshHostConnector | None = None
        self._connected: set[str] = set()
        self._connect_all = self._syncing = False
        self._leaving: set[asyncio.Task[None]] = set()
        self._notify_timer: asyncio.TimerHandle | None = None
        self.subscribe(self._changed)

    @property
    def _machines(self) -> Machines:
        if self._machines_instance is None:
            self._machines_instance = self._machines_of()
            self._machines_instance.on_change = self._on_access_change
        return self._machines_instance

    def init_ssh(self) -> None:
        """Sets up SSH support now rather than on first use.

        This is needed if dnet-tui is started with an ``ssh://`` endpoint, because connecting to it may show login
        prompts.
        """
        _ = self._machines

    # -- interface for the screen -----------------------------------------------------------------------

    @property
    def nodes(self) -> SwarmCluster | None:
        """The interface for reaching the swarm's nodes over SSH; ``None`` if SSH is turned off."""
        return self if self._connect_nodes else None

    @property
    def over_ssh(self) -> bool:
        return self._machines_instance is not None and self._machines_instance.primary_target() is not None

    @property
    def local(self) -> bool:
        return not self.over_ssh and not self._why_not_local()

    def _why_not_local(self, needs: HostResource = HostResource.PROCESSES) -> str:
        return why_not_local(self.engine.endpoint, self.snapshot.engine, gethostname(), needs)

    @property
    def waiting(self) -> tuple[tuple[Question, int], ...]:
        return self._machines_instance.pool.answers.waiting if self._machines_instance is not None else ()

    def map(self, mappings: Mapping[str, NodeMapping]) -> None:
        self._machines.resolver.mappings = mappings

    async def test(self, node_id: str, mapping: NodeMapping) -> NodeAccessStatus:
        node = self.snapshot.nodes.get(node_id)
        if node is None:
            raise Unreachable("This node is no longer in the swarm.")
        return await self._machines.test(node, mapping)

    def access_status(self, node_id: str) -> NodeAccessStatus | None:
        return self._machines_instance.access_status(node_id) if self._machines_instance is not None else None

    def watch(self, interest: Interest) -> None:
        """Sets which data to keep up to date for the UI.

        The first time that the UI needs per-node data, such as volumes, this connects to all nodes.
        """
        super().watch(interest)
        if (
            self._connect_nodes
            and not self._connect_all
            and (interest.load or interest.traffic or interest.kinds & PER_NODE)
        ):
            self._connect_all = True
            self._sync_nodes()

    def retry(self) -> None:
        """Retries lost connections immediately, except those whose login was refused."""
        if self._machines_instance is not None:
            self._machines_instance.pool.wake()
        super().retry()

    async def try_again(self, node_id: str) -> None:
        """Reconnects to a node at the user's request.

        Before a retry, it reloads the SSH configuration and forgets that the node rejected an earlier login.
        """
        node = self.snapshot.nodes.get(node_id)
        if node is None or node_id == self.snapshot.node_id:
            return
        if node_id not in self._connected:
            self._connect(node)
            return
        await self._machines.allow(node_id)
        self.feed_retry(node_id)

    async def exec(self, key: Key, request: ExecRequest) -> ExecSession:
        await self._ensure_connected(self._node_of(key))
        return await super().exec(key, request)

    async def shell(self, node_id: str, request: ExecRequest) -> ExecSession:
        if node_id == self.snapshot.node_id and self.local:
            command = " ".join(request.command)
            return await (
                open_local_shell(command, size=request.size) if request.tty else LocalMachine().start(command)
            )
        return await self._machines.shell(await self._target(node_id), request)

    async def _start_program(self, node_id: str, command: str) -> ExecSession:
        if not self._connect_nodes and node_id != self.snapshot.node_id:
            raise Unreachable("SSH is off.")
        return await self.shell(node_id, ExecRequest(command=(command,), tty=False))

    def _may_use_sudo(self, node_id: str) -> bool:
        return self._machines.may_use_sudo(node_id)

    def _name_of(self, address: str) -> str:
        from backends.traffic.names import resolve

        return resolve(address)

    async def run(self, node_id: str, command: str, *, limit: float = 30.0) -> Completed:
        if node_id == self.snapshot.node_id and self.local:
            return await run_local(command, limit)
        return await self._machines.run(await self._target(node_id), command, limit)

    async def connect(self, node_id: str, host: str, port: int) -> TcpPipe:
        if node_id == self.snapshot.node_id and not self.over_ssh and not self._why_not_local(HostResource.NETWORK):
            return await connect_local(host, port)
        return await self._machines.connect(await self._target(node_id), host, port)

    async def aclose(self) -> None:
        await super().aclose()
        if self._notify_timer is not None:
            self._notify_timer.cancel()
        for task in tuple(self._leaving):
            task.cancel()
        if self._machines_instance is None:
            return
        try:
            async with asyncio.timeout(3):
                if self._connector is not None:
                    await self._connector.aclose()
                await self._machines_instance.pool.close()
        except TimeoutError:
            _log.warning("SSH connections did not close in time")

    def _on_access_change(self) -> None:
        """Schedules a notification that the state of an SSH connection has changed.

        Hundreds of connections may change at once, so changes within ``REACH_DEBOUNCE`` seconds share one notification.
        """
        if self._notify_timer is None:
            self._notify_timer = asyncio.get_running_loop().call_later(REACH_DEBOUNCE, self._notify_reach)

    def _notify_reach(self) -> None:
        self._notify_timer = None
        self._store.notify(Changes(links=True))

    def host_connector(self) -> HostConnector:
        from backends.joining.over_ssh import SshHostConnector

        if not self._connect_nodes:
            raise Unreachable("Other hosts cannot be reached: SSH is off.")
        if self._connector is None:
            self._connector = SshHostConnector(self, self._machines, self._engine_for, self._machines.sudo)
        return self._connector

    # -- nodes joining and leaving ----------------------------------------------------------------------

    def _changed(self, changes: Changes) -> None:
        if Kind.NODE in changes.kinds or changes.links:
            self._sync_nodes()

    def _sync_nodes(self) -> None:
        """Connects to new nodes, and closes the connections to those that have left the swarm."""
        snapshot = self.snapshot
        if snapshot.engine is None or (snapshot.in_swarm and Kind.NODE not in snapshot.listed):
            return
        if self._syncing:
            return  # adding a node emits a change, which re-enters this method
        # Never connect to the primary engine a second time, even if a different engine responds there now.
        others = snapshot.nodes.keys() - {snapshot.node_id}
        if others == self._connected:
            return
        if self._connect_all:
            self._syncing = True
            try:
                for node in snapshot.nodes.values():
                    if node.id in others and node.id not in self._connected:
                        self._connect(node)
            finally:
                self._syncing = False
        for node_id in self._connected - others:
            self._connected.discard(node_id)
            self._machines.forget(node_id)
            task = asyncio.get_running_loop().create_task(self.remove(node_id), name=f"leave {node_id[:12]}")
            self._leaving.add(task)
            task.add_done_callback(self._leaving.discard)

    def _connect(self, node: Node) -> None:
        node_id = node.id
        self._connected.add(node_id)
        transport = self._machines.transport(
            node,
            lambda: self.snapshot.nodes.get(node_id, node),
            lambda: self.feed_retry(node_id),
            lambda: self._has_duplicate_name(node_id),
        )
        self.add(node_id, self._engine_for(transport))

    def _has_duplicate_name(self, node_id: str) -> bool:
        """Returns whether another node has the same host name, as with machines cloned from one image."""
        nodes = self.snapshot.nodes
        mine = nodes.get(node_id)
        return mine is not None and any(n.hostname == mine.hostname and n.id != node_id for n in nodes.values())

    # -- connecting a single node on demand -------------------------------------------------------------

    def _node_of(self, key: Key) -> str:
        snapshot = self.snapshot
        if key.kind is Kind.CONTAINER and key.id in snapshot.containers:
            return snapshot.containers[key.id].node_id
        if key.kind is Kind.TASK and key.id in snapshot.tasks:
            return snapshot.tasks[key.id].node_id
        return ""

    async def _ensure_connected(self, node_id: str) -> None:
        """Opens a connection to a node's engine if there is none, and waits until it responds or fails."""
        snapshot = self.snapshot
        if not self._connect_nodes or not node_id or node_id == snapshot.node_id or node_id not in snapshot.nodes:
            return
        if node_id not in self._connected:
            self._connect(snapshot.nodes[node_id])
        while True:
            try:
                async with asyncio.timeout(CONNECT_TIMEOUT):
                    await self._wait_for_link(node_id)
                    break
            except TimeoutError:
                if self._awaits_prompt(node_id):
                    continue  # the user may take hours; callers cancel if they do not want to wait
                name = snapshot.nodes[node_id].name
                raise Unreachable(f"{name} has not responded yet.", hint="Press t to retry.") from None
        link = self.snapshot.links.get(node_id)
        if link is not None and link.state is not LinkState.LIVE:
            raise Unreachable(f"{snapshot.nodes[node_id].name}: {link.problem}", hint=link.hint)

    def _awaits_prompt(self, node_id: str) -> bool:
        """Returns whether a node's login is waiting for the user to answer a prompt."""
        status = self.access_status(node_id)
        return status is not None and status.link is not None and status.link.phase == "asking"

    async def _target(self, node_id: str) -> SshTarget:
        """Returns the SSH destination at which a node is reached, connecting to the node first if necessary."""
        node = self.snapshot.nodes.get(node_id)
        if node_id == self.snapshot.node_id:  # empty on a plain engine
            login = self._machines.primary_target() if self.over_ssh else None
            if login is None:
                name = node.name if node is not None else "This engine's machine"
                if self.engine.endpoint.startswith("unix:") and (lacking := own_container.hint(HostResource.PROCESSES)):
                    raise Unreachable(lacking)
                why = self._why_not_local()
                raise Unreachable(
                    f"{name} is not the machine that dnet-tui runs on: {why}.",
                    hint="To run commands there, start dnet-tui with -H ssh://HOST.",
                )
            return login
        if node is None:
            raise Unreachable("This node is no longer in the swarm.")
        if node_id not in self._connected:
            self._connect(node)
        target = self._machines.target(node_id)
        if target is None:
            try:
                await self._ensure_connected(node_id)
            except BackendError:
                # The SSH login may work even though the engine refuses us.
                target = self._machines.target(node_id)
                if target is None:
                    raise
            target = target or self._machines.target(node_id)
        self.raise_if_wrong_engine(node_id)
        if target is None:
            raise Unreachable(f"{node.name} is not connected.")
        return target


def open_swarm(
    spec: EndpointSpec,
    *,
    engine_for: Callable[[Transport], Engine],
    first: Callable[[Transport], Engine] | None = None,
    questions: Questions | None = None,
    mappings: Callable[[], Mapping[str, NodeMapping]] = dict,
    sudo: bool = False,
    interest: Interest = FIRST_INTEREST,
    connect_nodes: bool = True,
) -> SwarmCluster:
    """Creates the ``SwarmCluster`` for the Docker endpoint ``spec``, without connecting yet.

    ``first``, if given, creates the API client for that endpoint. ``engine_for`` creates all remaining clients.
    """
    instances: list[Machines] = []

    def machines() -> Machines:
        if not instances:
            from backends.machines import Machines

            instances.append(Machines(questions=questions, mappings=mappings(), sudo=sudo))
        return instances[0]

    transport: Transport = machines().primary_transport(spec) if spec.scheme == "ssh" else transport_for(spec)
    engine = (first or engine_for)(transport)
    cluster = SwarmCluster(
        engine, machines=machines, engine_for=engine_for, interest=interest, connect_nodes=connect_nodes
    )
    if instances:
        cluster.init_ssh()
    return cluster
