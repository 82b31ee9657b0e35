"""Ports published by services and containers, and conflicts between them."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from msgspec import Struct
from msgspec.structs import replace

from backends.model import Container, Node, Service, Task


class PublishedAt(Struct, frozen=True):
    port: int
    protocol: str
    target: int
    """Port inside the container."""
    mode: str
    """``ingress`` (every node listens), ``host`` (the nodes that run a task) or ``container`` (published by a
    standalone container).
    """
    service_id: str = ""
    container_id: str = ""
    name: str = ""
    """Name of the service or container."""
    node_ids: tuple[str, ...] = ()
    """Nodes that listen on the port. Empty means every node in ``ingress`` mode, and no known node otherwise."""
    host_ip: str = ""
    conflict: str = ""
    """Description of the conflicting use of this port; empty if there is none."""


def published(
    services: Iterable[Service],
    tasks_of: Mapping[str, Sequence[Task]],
    containers: Iterable[Container],
    nodes: Mapping[str, Node],
) -> tuple[PublishedAt, ...]:
    """Returns all published ports, sorted by number and protocol.

    ``containers`` are the standalone containers that publish a port. ``tasks_of`` maps service IDs to tasks; only
    services that publish in host mode need an entry.
    """
    ports: list[PublishedAt] = []
    for service in services:
        for p in service.ports:
            if not p.published:
                continue
            node_ids: tuple[str, ...] = ()
            if p.mode == "host":
                task_nodes = {t.node_id for t in tasks_of.get(service.id, ()) if not t.is_over and t.node_id}
                node_ids = tuple(sorted(task_nodes))
            ports.append(PublishedAt(p.published, p.protocol, p.target, p.mode, service.id, "", service.name, node_ids))
    for container in containers:
        seen: set[tuple[int, str]] = set()
        for b in container.ports:
            # IPv4 and IPv6 have separate bindings, which are shown as one port.
            if not b.host_port or (b.host_port, b.protocol) in seen:
                continue
            seen.add((b.host_port, b.protocol))
            ports.append(
                PublishedAt(
                    b.host_port,
                    b.protocol,
                    b.container_port,
                    "container",
                    "",
                    container.id,
                    container.name,
                    (container.node_id,),
                    b.host_ip,
                )
            )
    ports.sort(key=lambda p: (p.port, p.protocol, p.mode, p.name))
    return _with_conflicts(ports, nodes)


def _with_conflicts(ports: list[PublishedAt], nodes: Mapping[str, Node]) -> tuple[PublishedAt, ...]:
    by_port: dict[tuple[int, str], list[PublishedAt]] = {}
    for p in ports:
        by_port.setdefault((p.port, p.protocol), []).append(p)
    result: list[PublishedAt] = []
    for p in ports:
        rivals = [o for o in by_port[p.port, p.protocol] if o is not p and _clash(p, o)]
        text = "; ".join(_describe_use(o, nodes) for o in rivals)
        result.append(replace(p, conflict=text) if text else p)
    return tuple(result)


def _clash(port: PublishedAt, other: PublishedAt) -> bool:
    """Returns whether two publications of the same port number compete for that port on some node.

    Two host-mode services also conflict if one of them has no task on a node yet. Swarm keeps that service's tasks
    pending for as long as the other service holds the port.
    """
    if port.service_id and port.service_id == other.service_id:
        return False
    if port.mode == "ingress" or other.mode == "ingress":
        return True
    if port.mode == "host" and other.mode == "host":
        return not port.node_ids or not other.node_ids or bool(set(port.node_ids) & set(other.node_ids))
    if port.mode == "container" and other.mode == "container":
        return port.node_ids == other.node_ids and _same_address(port.host_ip, other.host_ip)
    return bool(set(port.node_ids) & set(other.node_ids))


def _same_address(first: str, other: str) -> bool:
    every = ("", "0.0.0.0", "::")
    return first in every or other in every or first == other


def _describe_use(p: PublishedAt, nodes: Mapping[str, Node]) -> str:
    if p.mode == "ingress":
        return f"{p.name} publishes it on every node"
    names = [nodes[i].name if i in nodes else i[:12] for i in p.node_ids if i]
    where = f" on {names[0]}" if len(names) == 1 else f" on {len(names)} nodes" if names else ""
    return f"{p.name} uses it{where}"
