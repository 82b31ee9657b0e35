"""The two-node swarm on which these tests' sockets were recorded; rows are in the kernel's format."""

from __future__ import annotations

from types import MappingProxyType
from typing import Any

from backends.model import (
    Attachment,
    Container,
    Endpoint,
    Ipam,
    IpamConfig,
    Link,
    LinkState,
    Network,
    Node,
    PortBinding,
    PublishedPort,
    Service,
    Snapshot,
    Task,
    TaskAttachment,
    VirtualIP,
)
from backends.model.node_reports import SocketChanges, TrafficReport
from backends.state.traffic.connections import ConnectionTable
from backends.state.traffic.flow import Flow, Traffic

NOW = 1_700_000_000.0
#: Name, virtual IP, published port with its mode.
_SERVICES = (
    ("db", "10.0.1.2", 0, ""),
    ("web", "10.0.1.5", 8080, "ingress"),
    ("rr", "", 0, ""),
    ("hosted", "", 8090, "host"),
)
#: (node, name, addresses by network); those without a slot are standalone containers.
_CONTAINERS = (
    ("two", "db.1", {"back": "10.0.1.3"}),
    ("one", "db.2", {"back": "10.0.1.4"}),
    ("one", "web.1", {"ingress": "10.0.0.6", "back": "10.0.1.6"}),
    ("two", "rr.1", {"back": "10.0.1.9"}),
    ("two", "hosted.1", {"bridge-two": "172.17.0.2"}),
    ("one", "plain", {"bridge-one": "172.17.0.2"}),
    ("one", "other", {"bridge-one": "172.17.0.3"}),
)


def network(id: str, subnet: str, node_id: str = "", **fields: Any) -> Network:
    """A network of the swarm, or of a node."""
    ipam, driver = Ipam(configs=(IpamConfig(subnet=subnet),)), "bridge" if node_id else "overlay"
    scope, name = ("local" if node_id else "swarm"), id.removesuffix(f"-{node_id}")
    return Network(id=id, name=name, node_id=node_id, scope=scope, ipam=ipam, **{"driver": driver, **fields})


def swarm(*more: Network | Container, without: str = "") -> Snapshot:
    """The swarm. The engine of node ``without`` is not connected, so only its tasks are known."""
    ends = [("one", "10.0.1.7"), ("two", "10.0.1.8")]
    balancers = tuple(Endpoint(container_id="", name="lb-back", ipv4=f"{a}/24", node_id=n) for n, a in ends)
    networks = [network("ingress", "10.0.0.0/24", ingress=True), network("back", "10.0.1.0/24", endpoints=balancers)]
    for node in ("one", "two"):
        networks.append(network(f"bridge-{node}", "172.17.0.0/16", node))
        networks.append(network(f"docker_gwbridge-{node}", "172.18.0.0/16", node))
    tasks, containers = [], []
    for node, name, addresses in _CONTAINERS:
        service, _, slot = name.partition(".")
        id = name.replace(".", "-").ljust(64, "0")
        held = tuple(Attachment(network=n.partition("-")[0], network_id=n, ipv4=a) for n, a in addresses.items())
        labels = {"com.docker.swarm.service.id": f"{service}-id", "com.docker.swarm.task.id": name} if slot else {}
        ports = (PortBinding(container_port=80, host_port=8070),) if name == "plain" else ()
        containers.append(
            Container(id=id, name=name, node_id=node, state="running", labels=labels, networks=held, ports=ports)
        )
        if slot:
            joined = [(n, a) for n, a in addresses.items() if not n.startswith("bridge")]
            tasks.append(
                Task(
                    id=name,
                    service_id=f"{service}-id",
                    node_id=node,
                    slot=int(slot),
                    state="running",
                    container_id=id,
                    networks=tuple(TaskAttachment(network_id=n, addresses=(f"{a}/24",)) for n, a in joined),
                )
            )
    services = [
        Service(
            id=f"{name}-id",
            name=name,
            virtual_ips=(VirtualIP(network_id="back", address=f"{virtual}/24"),) if virtual else (),
            ports=(PublishedPort(target=80, published=port, mode=mode),) if port else (),
        )
        for name, virtual, port, mode in _SERVICES
    ]
    networks += [item for item in more if isinstance(item, Network)]
    containers += [item for item in more if isinstance(item, Container)]
    nodes = [Node(id=n, hostname=n, address=f"198.18.136.{a}", state="ready") for n, a in (("one", 12), ("two", 13))]
    return Snapshot(
        nodes=_by_id(nodes),
        services=_by_id(services),
        tasks=_by_id(tasks),
        containers=_by_id([container for container in containers if container.node_id != without]),
        networks=_by_id([item for item in networks if not without or item.node_id != without]),
        links=MappingProxyType({"two": Link(endpoint="", node_id="two", state=LinkState.LIVE)}),
    )


def _by_id(items: list[Any]) -> MappingProxyType[str, Any]:
    return MappingProxyType({item.id: item for item in items})


def read(rows: str, opened: int = 0) -> ConnectionTable:
    """A connection table with these sockets. All containers listen on port 80.

    Each row has the node, the container (``-`` is the node itself), both addresses and the state.
    """
    table = ConnectionTable()
    sockets: dict[str, dict[str, list[tuple[str, str, str, int]]]] = {"one": {"": []}, "two": {"": []}}
    for node, name, _ in _CONTAINERS:
        sockets[node][name] = []
    for row in rows.split("\n"):
        if row.strip():
            node, name, local, remote, state = row.split()
            sockets[node].setdefault(name.strip("-"), []).append(("tcp", local, remote, int(state, 16)))
    for node, tables in sockets.items():
        changed = {}
        for name, new in tables.items():
            listens = [("tcp", "00000000:0050")] if name else [("tcp", "00000000:1F86"), ("tcp", "00000000:1F9A")]
            listens += [(row[0], row[1]) for row in new if row[3] == 10]
            own = tuple(row for row in new if row[3] != 10)
            changed[name.replace(".", "-").ljust(12, "0") if name else ""] = SocketChanges(
                tuple(listens), own, opened=opened
            )
        table.add_report(node, TrafficReport(0.0, 5.0, 1.0, changed), NOW)
    return table


def flow_lines(traffic: Traffic) -> set[str]:
    """Flows as short lines."""
    return {_line(flow) for flow in traffic.flows}


def _line(flow: Flow) -> str:
    parties = f"{flow.caller.name} > {flow.called.name}:{flow.port}"
    return f"{parties} {flow.via} {flow.network or '-'} {flow.now}/{flow.recent}"
