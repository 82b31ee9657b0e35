"""Lists and describes a network's endpoints: the tasks, containers and load balancers attached to it.

Tasks are known for the whole swarm. Containers are known only on the nodes that dnet-tui is connected to.
"""

from __future__ import annotations

from msgspec.structs import replace

from backends.model import Attachment, Container, Endpoint, Key, Kind, Network, Snapshot, Task, Value
from backends.state.health import container_health
from backends.state.relations import relations
from backends.util.quoting import command_line
from backends.util.wording import listing
from tui.text.span import Line, muted
from tui.text.symbols import health_state
from tui.views.details.container import container_name
from tui.views.details.sheet import Sheet, host, one_row, spaced
from tui.views.details.task import task_state
from tui.views.render import Detail, RenderContext


class EndpointRow(Value, frozen=True, kw_only=True):
    """A row in a network's endpoint list: the interface of a task, container or load balancer on that network."""

    key: Key
    """The key of the task or container. A load balancer is not a Docker object, so it gets a made-up key."""
    name: str
    network_id: str
    node_id: str = ""
    ipv4: str = ""
    """The address without its prefix length."""
    ipv6: str = ""
    mac: str = ""
    gateway: str = ""
    endpoint_id: str = ""
    aliases: tuple[str, ...] = ()
    balancer: bool = False
    task: Task | None = None
    container: Container | None = None

    @property
    def service_id(self) -> str:
        """The ID of the task's service, or an empty string."""
        return self.task.service_id if self.task else self.container.service_id if self.container else ""


def endpoints_of(network: Network, snapshot: Snapshot) -> tuple[EndpointRow, ...]:
    """Returns all known endpoints of a network, sorted by name with load balancers last."""
    related = relations(snapshot)
    rows = [task_endpoint(t, network, snapshot) for t in related.tasks_in(network.id) if not t.is_over]
    listed = {r.container.id for r in rows if r.container} | {r.task.container_id for r in rows if r.task}
    for container in related.containers_in(network):
        if container.id not in listed and has_addresses(container) and _has_own_row(container, snapshot):
            rows.append(container_endpoint(container, network, snapshot))
            listed.add(container.id)
    for end in (e for e in network.endpoints if not e.container_id or e.container_id not in listed):
        row, owner = _inspected_endpoint(end, network), snapshot.containers.get(end.container_id)
        if owner is None or not has_addresses(owner):
            rows.append(row)
        elif network.is_gateway:  # a running container will soon list any other network itself, and get a row
            rows.append(replace(row, name=container_name(owner, snapshot), container=owner))
    return tuple(sorted(rows, key=lambda r: (r.balancer, r.name, r.key)))


def endpoint_of(key: Key, network: Network, snapshot: Snapshot) -> EndpointRow | None:
    """Returns the row for the task or container ``key`` in a network's endpoint list.

    Returns ``None`` if ``key`` is not attached to the network. Also returns ``None`` for the container of an active
    task, because that endpoint is listed under the task.
    """
    if key.kind is Kind.TASK:
        task = snapshot.tasks.get(key.id)
        if task is None or task.is_over or all(a.network_id != network.id for a in task.networks):
            return None
        return task_endpoint(task, network, snapshot)
    if key.kind is Kind.CONTAINER:
        container = snapshot.containers.get(key.id)
        if container is None or not has_addresses(container) or not _has_own_row(container, snapshot):
            return None
        attached = relations(snapshot).attachment(container, network)
        return None if attached is None else container_endpoint(container, network, snapshot)
    return next((r for r in endpoints_of(network, snapshot) if r.key == key), None)


def has_addresses(container: Container) -> bool:
    """Returns whether a container has IP addresses. A stopped container still lists its networks, but has no IPs."""
    return container.state in ("running", "paused")


def _has_own_row(container: Container, snapshot: Snapshot) -> bool:
    """Returns whether a container gets its own row in a network's endpoint list.

    The container of an active swarm task does not, because the task already has a row.
    """
    task = snapshot.tasks.get(container.task_id)
    return task is None or task.is_over


def task_endpoint(task: Task, network: Network, snapshot: Snapshot) -> EndpointRow:
    """Returns a task's endpoint on ``network``.

    The MAC address is known only if dnet-tui is connected to the task's node.
    """
    related = relations(snapshot)
    container = related.container_of(task)
    attached = related.attachment(container, network) if container else None
    inspected = next((e for e in network.endpoints if e.container_id and e.container_id == task.container_id), None)
    addresses = [a for n in task.networks if n.network_id == network.id for a in n.addresses]
    v4 = next((host(a) for a in addresses if ":" not in a), "") or (attached.ipv4 if attached else "")
    v6 = next((host(a) for a in addresses if ":" in a), "") or (attached.ipv6 if attached else "")
    aliases = container.aliases_of(attached) if container and attached else ()
    if service := snapshot.services.get(task.service_id):
        aliases = related.aliases(service, network)
    return EndpointRow(
        key=task.key,
        name=relations(snapshot).task_name(task),
        network_id=network.id,
        node_id=task.node_id,
        ipv4=host(v4),
        ipv6=host(v6),
        mac=attached.mac if attached and attached.mac else inspected.mac if inspected else "",
        gateway=attached.gateway if attached else "",
        endpoint_id=attached.endpoint_id if attached else inspected.endpoint_id if inspected else "",
        aliases=aliases,
        task=task,
        container=container,
    )


def container_endpoint(container: Container, network: Network, snapshot: Snapshot) -> EndpointRow:
    attached = relations(snapshot).attachment(container, network) or Attachment(network=network.name)
    return EndpointRow(
        key=container.key,
        name=container_name(container, snapshot),
        network_id=network.id,
        node_id=container.node_id,
        ipv4=host(attached.ipv4),
        ipv6=host(attached.ipv6),
        mac=attached.mac,
        gateway=attached.gateway,
        endpoint_id=attached.endpoint_id,
        aliases=container.aliases_of(attached),
        container=container,
    )


def _inspected_endpoint(endpoint: Endpoint, network: Network) -> EndpointRow:
    # Every node lists its load balancer of the routing mesh as "ingress-sbox".
    container_id = "" if endpoint.container_id.endswith("-sbox") else endpoint.container_id
    ident = container_id or endpoint.endpoint_id or endpoint.name
    return EndpointRow(
        key=Key(Kind.ENGINE, f"endpoint/{network.id}/{ident}"),
        name=endpoint.name or ident[:12],
        network_id=network.id,
        node_id=endpoint.node_id,
        ipv4=host(endpoint.ipv4),
        ipv6=host(endpoint.ipv6),
        mac=endpoint.mac,
        endpoint_id=endpoint.endpoint_id,
        balancer=not container_id,
    )


def endpoint_state(row: EndpointRow, ctx: RenderContext) -> tuple[str, str]:
    """Returns ``(state, label)`` for a task, container or load balancer in a network's endpoint list.

    For example, a running task gives ``("running", "in use")``. The label is the text that the user sees. The state
    selects its symbol and colour.
    """
    if row.balancer:
        return "none", "balancer"
    if row.task is not None:
        status = task_state(row.task, ctx)
    elif row.container is not None:
        status = container_health(row.container).state
    else:
        return "unknown", "unknown"
    return status, "in use" if status in ("running", "healthy") else status


def endpoint_state_line(row: EndpointRow, ctx: RenderContext) -> Line:
    """Formats the state of a task, container or load balancer on a network, such as ``● in use``."""
    return health_state(*endpoint_state(row, ctx))


def endpoint_detail(row: EndpointRow, ctx: RenderContext, cells: int) -> Detail:
    """Builds an endpoint's detail view: its addresses, and all networks of its container."""
    snapshot = ctx.snapshot
    network = snapshot.networks.get(row.network_id)
    node_name = snapshot.node_name(row.node_id) if row.node_id else ""
    sheet = Sheet(ctx, cells)
    sheet.fact("state", endpoint_state_line(row, ctx), ", the engine's load balancer" if row.balancer else "")
    driver = f"{network.driver} {', '.join(network.subnets)}" if network else ""
    sheet.fact("network", spaced(network.name if network else row.network_id[:12], (driver, "muted")))
    sheet.fact("node", node_name)
    service = snapshot.services.get(row.service_id)
    service_name = row.container.service_name if row.container else ""
    if service is not None:
        service_name = service.name
    sheet.fact("belongs to", f"service {service_name}" if service_name else "")
    sheet.head("Endpoint", "an interface on the network")
    sheet.fact("IPv4", row.ipv4)
    sheet.fact("IPv6", row.ipv6)
    sheet.fact("MAC", row.mac)
    sheet.fact("gateway", row.gateway)
    sheet.fact("id", row.endpoint_id)
    sheet.fact("aliases", listing(row.aliases, max_items=8))
    if row.container is not None:
        selected = {network.id: muted("selected")} if network else {}
        rows = [(a.network, host(a.ipv4) or "-", selected.get(a.network_id, ())) for a in row.container.networks]
        sheet.grid(("Sandbox", "address", ""), rows)
        sheet.note("The sandbox holds the container's interfaces, routes and DNS. It has one endpoint per network.")
    elif row.balancer:
        sheet.head("Purpose")
        sheet.text("A node has one load balancer per overlay network, to spread virtual IP traffic across the tasks.")
    else:
        sheet.head("Sandbox", "unknown")
        sheet.note("dnet-tui is not connected to the container's node.")
    command = command_line("docker network inspect --verbose", network.name) if network else ""
    compact = (
        one_row("state", endpoint_state_line(row, ctx), cells=cells),
        one_row("node", node_name, cells=cells),
        one_row("address", spaced(row.ipv4, row.ipv6, (row.mac, "muted")), cells=cells),
        one_row("aliases", listing(row.aliases, max_items=5) or ("none known", "muted"), cells=cells),
    )
    return sheet.detail(row.name, compact, command)
