"""Indexed lookups between Docker objects, such as the tasks of a service or the containers on a node.

The indexes are cheap to update when the cluster state changes.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Mapping

from msgspec import Struct

from backends.model import RUNNING, Attachment, Container, Key, Kind, Network, Node, Service, Snapshot, Task
from backends.state.addresses import AddressUse, address_use, rough_size
from backends.state.grouping import Grouping, Memo
from backends.state.ports import PublishedAt, published

#: With up to this many networks, the used addresses of each are counted exactly. With more, the exact count is limited
#: to the networks that the cheap estimate ``Relations.fullness`` shows to be filling up.
FEW_NETWORKS = 50


class ReachableService(Struct, frozen=True):
    """A service that another service can reach, and the networks that they share."""

    service: Service
    networks: tuple[Network, ...]


class Users(Struct, frozen=True):
    """Services and containers that use a network, volume, image, config or secret."""

    services: tuple[Service, ...] = ()
    containers: tuple[Container, ...] = ()

    def __bool__(self) -> bool:
        return bool(self.services or self.containers)


class Relations(Struct, frozen=True):
    """Looks up related objects in a snapshot, such as the tasks of a service.

    Use ``relations(snapshot)`` to get an instance. Results are cached: a service's tasks, for example, come back as the
    same tuple object until a task is added, changed or removed.
    """

    snapshot: Snapshot

    @property
    def node_names(self) -> Mapping[str, str]:
        """Maps each node ID to a unique display name.

        Nodes can share a hostname, for example after a machine was cloned or has rejoined the swarm. Such nodes get
        their short ID appended. If exactly one of them is ready, that one keeps the plain name.
        """
        s = self.snapshot
        return _NODE_NAMES.get(s, (s.nodes,), lambda: _unique_names(s.nodes.values()))

    # -- tasks ------------------------------------------------------------------------------------------

    def tasks_of(self, service_id: str) -> tuple[Task, ...]:
        """Returns a service's tasks, sorted by slot (by node for global services) and then newest first."""
        return TASKS_BY_SERVICE.of(self.snapshot, service_id)

    def tasks_on(self, node_id: str) -> tuple[Task, ...]:
        """Returns a node's tasks, including ended ones, sorted by service and slot."""
        return _TASKS_BY_NODE.of(self.snapshot, node_id)

    def tasks_in(self, network_id: str) -> tuple[Task, ...]:
        """Returns the tasks attached to a network, including ended ones."""
        return _TASKS_BY_NETWORK.of(self.snapshot, network_id)

    def task_of(self, container: Container) -> Task | None:
        """Returns the task that owns a container, if that task is in the snapshot."""
        return self.snapshot.tasks.get(container.task_id)

    def task_with_container(self, container_id: str) -> Task | None:
        """Like ``task_of``, but the container need not be in the snapshot."""
        return next(iter(_TASKS_BY_CONTAINER.of(self.snapshot, container_id)), None)

    def task_name(self, task: Task) -> str:
        """Returns a task's name as the docker CLI shows it: ``service.slot``, or ``service.node`` for global services.

        The task that attaches a standalone container to an overlay network gets the name of that container.
        """
        if not task.service_id:
            container = self.snapshot.containers.get(task.container_id)
            return container.name if container is not None else f"container {task.container_id[:12] or task.id[:12]}"
        service = self.snapshot.services.get(task.service_id)
        name = service.name if service else task.service_id[:12]
        if task.slot:
            return f"{name}.{task.slot}"
        node = self.snapshot.nodes.get(task.node_id)
        return f"{name}.{node.name if node else task.node_id[:12] or task.id[:12]}"

    def short_name(self, name: str, task_id: str) -> str:
        """Shortens the name of a task's container, which ends with the task ID, to ``service.slot``."""
        short, dot, last = name.rpartition(".")
        if not (task_id and dot and last == task_id):
            return name
        head, _, tail = short.rpartition(".")
        node = self.snapshot.nodes.get(tail)
        return f"{head}.{node.name}" if node is not None else short

    # -- containers -------------------------------------------------------------------------------------

    def containers_of(self, service_id: str) -> tuple[Container, ...]:
        """Returns a service's containers, sorted by name. Only nodes that dnet-tui is connected to are covered."""
        return _OF_SERVICE.of(self.snapshot, service_id) if service_id else ()

    def containers_on(self, node_id: str) -> tuple[Container, ...]:
        """Returns a node's containers, sorted by name."""
        return _ON_NODE.of(self.snapshot, node_id)

    def containers_in(self, network: Network) -> tuple[Container, ...]:
        """Returns the containers attached to a network, sorted by name."""
        members = _IN_NETWORK.of(self.snapshot, network.id)
        # For a container that has never started, Docker reports only the names of its networks, not their IDs.
        named = _IN_NETWORK.of(self.snapshot, f"name:{network.name}")
        if named:
            at = network.node_id
            members += tuple(c for c in named if (not at or c.node_id == at) and c not in members)
        return members

    def containers_of_stack(self, stack: str) -> tuple[Container, ...]:
        """Returns the containers with a stack's label, sorted by name."""
        return _OF_STACK.of(self.snapshot, stack) if stack else ()

    def container_of(self, task: Task) -> Container | None:
        """Returns a task's container; ``None`` if it is unknown, for example because its node is not connected."""
        if task.container_id in self.snapshot.containers:
            return self.snapshot.containers[task.container_id]
        containers = _OF_TASK.of(self.snapshot, task.id)
        return containers[0] if containers else None

    # -- networks ---------------------------------------------------------------------------------------

    def network(self, target: str) -> Network | None:
        """Finds a network by ID or by name. A service's spec may use either.

        If several networks have the name, a swarm network is preferred.
        """
        networks = self.snapshot.networks
        if target in networks:
            return networks[target]
        named = _NETWORKS_BY_NAME.of(self.snapshot, target)
        return next((n for n in named if n.is_swarm), named[0] if named else None)

    def networks_of(self, service: Service) -> tuple[Network, ...]:
        """Returns a service's networks, sorted by name.

        ``ingress`` is included if the service uses the routing mesh.
        """
        networks: dict[str, Network] = {}
        for target in (*(n.target for n in service.networks), *(v.network_id for v in service.virtual_ips)):
            network = self.network(target)
            if network is not None:
                networks[network.id] = network
        return tuple(sorted(networks.values(), key=lambda n: n.name))

    def services_on(self, network: Network) -> tuple[Service, ...]:
        """Returns the services attached to a network, sorted by name."""
        members = _SERVICES.of(self.snapshot, f"network:{network.id}")
        named = _SERVICES.of(self.snapshot, f"network:{network.name}")
        if named and self.network(network.name) is network:
            return tuple(sorted({s.id: s for s in members + named}.values(), key=_by_name))
        return members

    def aliases(self, service: Service, network: Network) -> tuple[str, ...]:
        """Returns the DNS names that a service has on a network, besides its own name."""
        attachments = (a for a in service.networks if a.target in (network.id, network.name))
        return tuple(dict.fromkeys(alias for a in attachments for alias in a.aliases if alias != service.name))

    def attachment(self, container: Container, network: Network) -> Attachment | None:
        return next((a for a in container.networks if a.is_on(network.id, network.name)), None)

    def reaches(self, service: Service) -> tuple[ReachableService, ...]:
        """Returns the services that share a network with ``service``, sorted by name.

        ``ingress`` does not count, because it carries only external traffic.
        """
        shared: dict[str, list[Network]] = {}
        others: dict[str, Service] = {}
        for network in self.networks_of(service):
            if network.ingress:
                continue
            for other in self.services_on(network):
                if other.id != service.id:
                    others[other.id] = other
                    shared.setdefault(other.id, []).append(network)
        return tuple(ReachableService(s, tuple(shared[s.id])) for s in sorted(others.values(), key=_by_name))

    def is_partly_known(self, network: Network) -> bool:
        """Returns whether only this node's part of a swarm network is known, as on a worker."""
        return network.is_swarm and self.snapshot.lacks_swarm_state

    def service_names_on(self, network: Network) -> tuple[str, ...]:
        """Returns the sorted names of a network's services; if it is partly known, of those that run on this node."""
        if not self.is_partly_known(network):
            return tuple(service.name for service in self.services_on(network))
        running = (c for c in self.containers_in(network) if c.state in RUNNING)
        return tuple(sorted({c.service_name for c in running if c.service_name}))

    def knows_tasks_in(self, network: Network) -> bool:
        """Returns whether the tasks of a network's services have been fetched."""
        fetched = self.snapshot.tasks_of
        return Kind.TASK in self.snapshot.listed or all(service.id in fetched for service in self.services_on(network))

    def addresses(self, network: Network) -> AddressUse:
        services = self.services_on(network)
        tasks: tuple[Task, ...] | None = self.tasks_in(network.id)
        if not self.knows_tasks_in(network):
            tasks = None
        nodes = self.snapshot.nodes
        containers = self.containers_in(network)
        partial = self.is_partly_known(network)
        return _ADDRESSES.get(
            self.snapshot,
            (network, services, tasks, containers, nodes if tasks is None or network.ingress else None, partial),
            lambda: address_use(network, services, tasks, containers, nodes, partial=partial),
            id=network.id,
        )

    @property
    def fullness(self) -> Mapping[str, float]:
        """Estimated fraction of each network's IPv4 addresses that are in use, by network ID.

        Much cheaper than the exact count from ``addresses()``, and not lower, except that on a worker it misses the
        addresses of swarm tasks.
        """
        s = self.snapshot

        def build() -> dict[str, float]:
            sizes = _SIZES.get(
                s, (s.networks,), lambda: {n.id: size for n in s.networks.values() if (size := rough_size(n))}
            )
            counts, virtual = dict.fromkeys(sizes, 0), dict.fromkeys(sizes, 0)
            for service in s.services.values():
                for id in [v.network_id for v in service.virtual_ips] or [n.id for n in self.networks_of(service)]:
                    if id in sizes:
                        counts[id] += service.running
                        virtual[id] += 1
            for id, count in _LIVE_TASKS.sizes(s).items():
                if count > counts.get(id, count):
                    counts[id] = count
            for id, count in standalone.items():
                counts[id] = counts.get(id, 0) + count
            nodes, networks = len(s.nodes), s.networks
            return {
                id: (virtual[id] + (used := counts[id]) + (nodes if networks[id].ingress else min(nodes, used))) / size
                for id, size in sizes.items()
            }

        standalone = _STANDALONE.sizes(s)
        return _FULLNESS.get(s, (s.networks, s.services, s.tasks, s.nodes), build, hash(frozenset(standalone.items())))

    # -- ports, users, stacks ---------------------------------------------------------------------------

    @property
    def ports(self) -> tuple[PublishedAt, ...]:
        """All published ports of services and standalone containers, sorted by number.

        If two services or containers compete for the same port, the entry's ``conflict`` field says so.
        """
        s = self.snapshot
        standalone = _PUBLISHING.of(s, "")

        def build() -> tuple[PublishedAt, ...]:
            services = [i for i in s.services.values() if i.ports]
            hosting = {i.id: self.tasks_of(i.id) for i in services if any(p.mode == "host" for p in i.ports)}
            return published(services, hosting, standalone, s.nodes)

        return _PORTS.get(s, (s.services, s.tasks, standalone, s.nodes), build)

    def ports_of(self, key: Key) -> tuple[PublishedAt, ...]:
        """Returns the published ports of one service or container."""
        return tuple(p for p in self.ports if key.id in (p.service_id, p.container_id))

    def users(self, key: Key) -> Users:
        """Returns the objects that use a network, volume, image, config or secret; empty for other kinds.

        Stopped containers count, because they still reference their volumes and image.
        """
        s = self.snapshot
        if key.kind is Kind.NETWORK and key.id in s.networks:
            network = s.networks[key.id]
            return Users(self.services_on(network), self.containers_in(network))
        if key.kind in (Kind.CONFIG, Kind.SECRET):
            return Users(_SERVICES.of(s, f"{key.kind.value}:{key.id}"))
        if key.kind is Kind.VOLUME:
            return Users(_SERVICES.of(s, f"volume:{key.id.partition('/')[2]}"), _HOLDING.of(s, f"volume:{key.id}"))
        if key.kind is Kind.IMAGE and key.id in s.images:
            image = s.images[key.id]
            services: dict[str, Service] = {}
            for reference in (*image.tags, *image.digests):
                services |= {i.id: i for i in _SERVICES.of(s, f"image:{reference}")}
            containers = _HOLDING.of(s, f"image:{image.id}")
            return Users(tuple(sorted(services.values(), key=_by_name)), containers)
        return Users()

    def services_of_stack(self, stack: str) -> tuple[Service, ...]:
        """Returns a stack's services, sorted by name."""
        return _SERVICES.of(self.snapshot, f"stack:{stack}") if stack else ()


def relations(snapshot: Snapshot) -> Relations:
    """Returns the indexed lookups for a snapshot, such as tasks by service.

    The indexes are cached, so calling this function repeatedly is cheap.
    """
    return Relations(snapshot)


def _unique_names(nodes: Collection[Node]) -> dict[str, str]:
    count, ready = Counter(node.name for node in nodes), Counter(node.name for node in nodes if node.state == "ready")
    plain = {node.id for node in nodes if count[node.name] == 1 or (node.state == "ready" and ready[node.name] == 1)}
    return {node.id: node.name if node.id in plain else f"{node.name} ({node.id[:12]})" for node in nodes}


def _by_name(thing: Service | Container | Network) -> tuple[str, str]:
    return (thing.name, thing.id)


def _by_slot(task: Task) -> tuple[int, str, float, str]:
    return (task.slot, "" if task.slot else task.node_id, -(task.created or 0.0), task.id)


def _groups_of_service(service: Service) -> Iterable[str]:
    # A set, because the same network can appear in both the spec and the virtual IPs.
    names = {f"network:{n.target}" for n in service.networks}
    names |= {f"network:{v.network_id}" for v in service.virtual_ips}
    names |= {f"config:{i}" for i in service.config_ids}
    names |= {f"secret:{i}" for i in service.secret_ids}
    names |= {f"volume:{m.source.rstrip('/')}" for m in service.mounts if m.type in ("volume", "bind") and m.source}
    tag, _, digest = service.image.partition("@")
    names.add(f"image:{tag}")
    if digest:
        repository = tag.rpartition(":")[0] if ":" in tag.rpartition("/")[2] else tag
        names.add(f"image:{repository}@{digest}")
    if service.stack:
        names.add(f"stack:{service.stack}")
    return names


def _networks_of(container: Container) -> Iterable[str]:
    return [a.network_id or f"name:{a.network}" for a in container.networks]


def _publishes(container: Container) -> Iterable[str]:
    return ("",) if container.ports and not container.service_id and any(b.host_port for b in container.ports) else ()


def _held_by(container: Container) -> Iterable[str]:
    volumes = [f"volume:{container.node_id}/{m.name}" for m in container.mounts if m.type == "volume" and m.name]
    return (*volumes, f"image:{container.node_id}/{container.image_id}")


TASKS_BY_SERVICE: Grouping[Task] = Grouping("tasks", lambda t: (t.service_id,), _by_slot)
_TASKS_BY_NODE: Grouping[Task] = Grouping(
    "tasks", lambda t: (t.node_id,) if t.node_id else (), lambda t: (t.service_id, *_by_slot(t))
)
_TASKS_BY_NETWORK: Grouping[Task] = Grouping("tasks", lambda t: {a.network_id for a in t.networks}, _by_slot)
_TASKS_BY_CONTAINER: Grouping[Task] = Grouping("tasks", lambda t: (t.container_id,) if t.container_id else (), _by_slot)
_LIVE_TASKS: Grouping[Task] = Grouping(
    "tasks", lambda t: () if t.is_over else [a.network_id for a in t.networks], _by_slot
)
# Each lookup has its own index, so that only the indexes that the current screen uses are built.
_ON_NODE: Grouping[Container] = Grouping("containers", lambda c: (c.node_id,), _by_name)
_OF_SERVICE: Grouping[Container] = Grouping("containers", lambda c: (c.service_id,), _by_name)
_OF_TASK: Grouping[Container] = Grouping("containers", lambda c: (c.task_id,), _by_name)
_OF_STACK: Grouping[Container] = Grouping("containers", lambda c: (c.stack,), _by_name)
_IN_NETWORK: Grouping[Container] = Grouping("containers", _networks_of, _by_name)
_STANDALONE: Grouping[Container] = Grouping("containers", lambda c: () if c.task_id else _networks_of(c), _by_name)
_PUBLISHING: Grouping[Container] = Grouping("containers", _publishes, _by_name)
_HOLDING: Grouping[Container] = Grouping("containers", _held_by, _by_name)
_SERVICES: Grouping[Service] = Grouping("services", _groups_of_service, _by_name)
_NETWORKS_BY_NAME: Grouping[Network] = Grouping("networks", lambda n: (n.name,), _by_name)
_PORTS: Memo[tuple[PublishedAt, ...]] = Memo()
_SIZES: Memo[dict[str, int]] = Memo()
_FULLNESS: Memo[dict[str, float]] = Memo()
_ADDRESSES: Memo[AddressUse] = Memo(per="networks")
_NODE_NAMES: Memo[dict[str, str]] = Memo()


def node_of(snapshot: Snapshot, key: Key) -> str:
    """Returns the ID of the node that has a task, container or volume; empty if unknown.

    A container that is not in the snapshot yet is found through its task.
    """
    if key.kind is Kind.VOLUME:
        return key.id.partition("/")[0]
    item = snapshot.containers.get(key.id) or snapshot.tasks.get(key.id)
    item = item or relations(snapshot).task_with_container(key.id)
    return item.node_id if item is not None else ""
