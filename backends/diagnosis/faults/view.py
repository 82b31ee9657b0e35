"""Collects the network state of nodes and containers, for diagnosing network problems."""

from __future__ import annotations

import asyncio
import time
from collections import Counter
from collections.abc import Awaitable, Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace

from backends.diagnosis.fix import Fix, FixEffect
from backends.model import LinkState, Network, Snapshot, Task, Value
from backends.nodes.cluster_api import Cluster
from backends.nodes.probe import responses
from backends.nodes.probe.one_shot import OneShotProbes
from backends.nodes.probe.probes import NodeAccess, NodeProbePool, PrivilegeMethod
from backends.nodes.swarm_ports import data_path_port
from backends.state.relations import relations
from backends.util.errors import ApiError, BackendError, TimedOut

type Probes = NodeProbePool | OneShotProbes
#: Seconds an engine on a responsive node has to inspect a network before it counts as hung.
_ENGINE_TIMEOUT = 8.0
#: The same timeout for a node whose network state cannot be inspected. Its engine is never reported as hung.
_ENGINE_TIMEOUT_WITHOUT_PROBE = 4.0
#: Seconds that a change may take to propagate to all nodes.
SETTLE_TIME = 10.0


@dataclass(frozen=True, slots=True)
class NetworkState:
    """The network state of the nodes at one point in time, from which network problems are detected.

    Nodes that could not be read have no data here. ``access`` gives the reason for each of them.
    """

    snapshot: Snapshot
    access: Mapping[str, NodeAccess] = field(default_factory=dict)
    """How each node was accessed, or why it could not be, by node ID."""
    nodes: Mapping[str, responses.NodeNetState] = field(default_factory=dict)
    hung: Mapping[str, str] = field(default_factory=dict)
    """The error for each engine that does not respond, by node ID."""
    networks: Mapping[tuple[str, str], Network] = field(default_factory=dict)
    """Each node's local view of a network, by node ID and network ID."""
    overlays: Mapping[tuple[str, str], responses.Overlay] = field(default_factory=dict)
    balancers: Mapping[tuple[str, str], responses.Balancer] = field(default_factory=dict)
    containers: Mapping[str, responses.ContainerNetState] = field(default_factory=dict)
    at: float = 0.0
    """Collection time, by the engine's clock."""
    _data_addresses: dict[str, str] = field(default_factory=dict, init=False, repr=False, compare=False)

    @property
    def one_shot(self) -> frozenset[str]:
        """IDs of the nodes that are inspected through temporary diagnostic tasks.

        The Docker API of these nodes cannot be queried.
        """
        return frozenset(id for id, one in self.access.items() if one.method is PrivilegeMethod.ONE_SHOT)

    def name(self, node_id: str) -> str:
        """Returns the name to show for a node. Nodes that share a hostname get distinct names."""
        names = relations(self.snapshot).node_names
        return names.get(node_id) or self.snapshot.node_name(node_id) or "this machine"

    def dockerd(self, node_id: str) -> responses.DockerdLayout:
        """Returns the paths and names of a node's engine, or Docker's defaults if the node was not read."""
        return self.nodes.get(node_id, responses.NodeNetState()).dockerd

    def engine_restart(self, name: str) -> Fix:
        """Returns the fix that restarts the engine of the node with this display name."""
        node_id = next((id for id in self.nodes if self.name(id) == name), "")
        return Fix.of(FixEffect.STOP_ENGINE, "systemctl restart", self.dockerd(node_id).unit).on(name)

    def reported_access(self) -> Iterator[NodeAccess]:
        """Yields ``access`` for a report. A node whose overlay namespaces were not found counts as not inspected."""
        overlays = [one for one in self.snapshot.networks.values() if one.driver == "overlay"]
        for id, access in self.access.items():
            node, dockerd = self.snapshot.nodes.get(id), self.dockerd(id)
            is_blind = not dockerd.has_namespaces and node is not None and node.state == "ready"
            if is_blind and any(self.is_established(one, id) for one in overlays):
                problem = f"Docker's network namespaces were not found in {dockerd.netns_dir}"
                hint = "Its overlay networks were not checked. If dockerd's exec-root was changed, restart Docker."
                yield replace(access, method=None, problem=problem, hint=hint)
            else:
                yield access

    def is_established(self, network: Network, node_id: str) -> bool:
        """Returns whether a node has been on an overlay network long enough to have learned of its other nodes."""
        return network.ingress or any(task.node_id == node_id for task, _ in self.settled_tasks(network))

    def address(self, node_id: str) -> str:
        """Returns the IP address that a node uses for gossip, and by default for overlay traffic.

        This is the node's address in the overlay networks' ``Peers`` lists, or else its advertised address.
        """
        peer_addresses = {peer.address for network in self.networks.values() for peer in network.peers}
        node = self.nodes.get(node_id)
        own = [text.partition("/")[0] for one in node.interfaces for text in one.addresses] if node is not None else []
        engine, swarm_node = self.snapshot.engines.get(node_id), self.snapshot.nodes.get(node_id)
        if engine is None and node_id == self.snapshot.node_id:
            engine = self.snapshot.engine
        advertised = (engine.swarm.node_addr if engine is not None else "") or (
            swarm_node.address if swarm_node is not None else ""
        )
        return next((address for address in own if address in peer_addresses), advertised)

    def data_address(self, node_id: str) -> str:
        """Returns the IP address at which a node receives overlay (VXLAN) traffic.

        Docker's API does not report ``--data-path-addr``. So this picks, among the node's addresses, the one that
        appears most often in the other nodes' VXLAN forwarding tables.
        """
        if node_id not in self._data_addresses:
            self._data_addresses[node_id] = self._most_used_address(node_id)
        return self._data_addresses[node_id]

    def _most_used_address(self, node_id: str) -> str:
        node = self.nodes.get(node_id)
        own = {text.partition("/")[0] for one in node.interfaces for text in one.addresses} if node is not None else ()
        tables = (overlay.forwarding for (id, _), overlay in self.overlays.items() if id != node_id)
        used = Counter(address for table in tables for address in table.values() if address in own)
        return used.most_common(1)[0][0] if used else self.address(node_id)

    def uplink(self, node_id: str) -> responses.NetInterface | None:
        """Returns the network interface on which a node sends and receives overlay (VXLAN) traffic."""
        links, address = self.nodes[node_id].interfaces if node_id in self.nodes else (), self.data_address(node_id)
        return next((link for link in links if link.has_address(address)), None)

    def seen_at(self, node_id: str) -> str:
        """Returns the IP address that the managers see for a node, if it differs from the advertised address.

        Returns an empty string if the two are the same, or if the address is unknown.
        """
        node = self.snapshot.nodes.get(node_id)
        address = node.address if node is not None else ""
        return address if address not in ("", "0.0.0.0", self.address(node_id)) else ""

    def settled_tasks(self, network: Network) -> Iterator[tuple[Task, str]]:
        """Yields (task, IP address) for the tasks on a network that have run for longer than ``SETTLE_TIME``.

        Newer tasks are skipped, because other nodes may not know their addresses yet.
        """
        for task in relations(self.snapshot).tasks_in(network.id):
            if task.is_up and self.age(task) > SETTLE_TIME:
                for attachment in task.networks:
                    if attachment.network_id == network.id and attachment.addresses:
                        yield task, attachment.addresses[0].partition("/")[0]

    @property
    def data_port(self) -> int:
        """The UDP port for the swarm's VXLAN traffic; 4789 by default."""
        return data_path_port(self.snapshot)

    def task_addresses(self, service_id: str, network_id: str = "") -> set[str]:
        """Returns the addresses of a service's tasks, including recently stopped ones.

        If ``network_id`` is given, returns only addresses on that network.
        """
        return self._addresses(service_id, network_id, past=False)

    def past_task_addresses(self, service_id: str) -> set[str]:
        """Returns the addresses of a service's past tasks that are still in the task history."""
        return self._addresses(service_id, "", past=True)

    def _addresses(self, service_id: str, network_id: str, *, past: bool) -> set[str]:
        return {
            address.partition("/")[0]
            for task in relations(self.snapshot).tasks_of(service_id)
            if (task.is_over if past else not task.is_over or self.age(task) < 2 * SETTLE_TIME)
            for attachment in task.networks
            if network_id in ("", attachment.network_id)
            for address in attachment.addresses
        }

    def age(self, task: Task) -> float:
        """Returns the seconds since a task entered its current state."""
        return self.at - task.since if task.since is not None else 0.0


async def read(
    cluster: Cluster,
    nodes: Collection[str],
    networks: Collection[Network],
    containers: Iterable[tuple[str, str]] = (),
    env_terms: Collection[str] = (),
    *,
    inside: Probes | None = None,
    engine_timeout: float = _ENGINE_TIMEOUT,
) -> NetworkState:
    """Inspects the network setup of the given nodes, overlays and containers, without sending test packets.

    ``containers`` holds (node ID, container ID) pairs. ``env_terms`` holds strings to search for in the containers'
    environment. A variable is collected if its value contains one of them, so ``db`` finds ``HOST=db``.

    Never raises ``BackendError``.
    """
    inside, snapshot = inside or cluster.inside, cluster.snapshot
    access = {one.node_id: one for one in await inside.check_access(nodes)}
    probed = [id for id, one in access.items() if one.method is not None]
    overlays = [network for network in networks if network.driver == "overlay"]
    pairs = [(node, network) for node in probed for network in overlays]
    hung: dict[str, str] = {}

    async def inspect_network(node: str, network: Network) -> Value | None:
        """Inspects a network on a node's engine. An engine knows only the networks that its node is attached to."""
        if access[node].method is PrivilegeMethod.ONE_SHOT:
            return None
        try:
            async with asyncio.timeout(engine_timeout if node in probed else _ENGINE_TIMEOUT_WITHOUT_PROBE):
                return await (await cluster.engine_at(node)).network(network.id)
        except TimeoutError, TimedOut:
            if node in probed:
                hung[node] = f"no response within {engine_timeout:g} s"
        except ApiError:
            pass  # the node is not on that network
        except BackendError as error:
            link = cluster.snapshot.links.get(node)
            if node in probed and link is not None and link.state is not LinkState.DENIED:
                hung[node] = str(error)
        return None

    async def query[Response](node: str, kind: type[Response], do: str, at: str = "") -> Response | None:
        return await inside.request(node, kind, do, at=at, words=list(env_terms))

    results = await asyncio.gather(
        _each((node, query(node, responses.NodeNetState, "node")) for node in probed),
        _each(((node, one.id), inspect_network(node, one)) for node in nodes for one in overlays),
        _each(((node, one.id), query(node, responses.Overlay, "overlay", one.id[:10])) for node, one in pairs),
        _each(
            ((node, one.id), query(node, responses.Balancer, "balancer", one.balancer_namespace)) for node, one in pairs
        ),
        _each(
            (id, query(node, responses.ContainerNetState, "container", id)) for node, id in containers if node in probed
        ),
    )
    hung = {node: why for node, why in hung.items() if node in results[0]}  # otherwise the node itself is unresponsive
    local_networks = {key: one for key, one in results[1].items() if isinstance(one, Network)}
    engine = snapshot.engine
    clock_offset = engine.clock.significant if engine is not None and engine.clock is not None else 0.0
    return NetworkState(snapshot, access, results[0], hung, local_networks, *results[2:], at=time.time() + clock_offset)


async def _each[K, Response](requests: Iterator[tuple[K, Awaitable[Response | None]]]) -> dict[K, Response]:
    work = dict(requests)  # only now, so that an early cancellation leaves no coroutine unawaited
    responses = await asyncio.gather(*work.values())
    return {key: one for key, one in zip(work, responses, strict=True) if one is not None}
