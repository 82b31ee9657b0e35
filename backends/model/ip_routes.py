"""The network interfaces and IP routes of the nodes' hosts."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class SubnetRoute:
    """A subnet in a node's routing table."""

    subnet: str
    node: str
    """The node's hostname."""
    interface: str = ""
    node_id: str = ""
    direct: bool = True
    """True if the interface itself is in the subnet, false if the route goes through a gateway."""


@dataclass(frozen=True, slots=True)
class HostInterface:
    """Network interface other than loopback."""

    name: str
    addresses: tuple[str, ...] = ()
    """Addresses in CIDR form, e.g. ``10.20.0.11/16``, excluding link-local addresses."""
    mtu: int = 0
    """MTU in bytes; 0 if unknown."""
    up: bool = True


@dataclass(frozen=True, slots=True)
class NodeRoutes:
    node_id: str
    """Node ID; empty on a standalone engine."""
    node: str
    """Host name."""
    routes: tuple[SubnetRoute, ...] = ()
    interfaces: tuple[HostInterface, ...] = ()
    default_interface: str = ""
    addresses: tuple[str, ...] = ()
    """All IP addresses of the node, including those on ``lo`` or outside its subnets, such as a floating IP."""


@dataclass(frozen=True, slots=True)
class KnownRoutes:
    """IP routes collected from the swarm's nodes, and the nodes that could not be queried."""

    machines: tuple[NodeRoutes, ...] = ()
    missing: tuple[tuple[str, str], ...] = ()
    """(host name, short reason) for each node whose routes could not be read, sorted by name."""
    at: float | None = None
    """Time of the last query in seconds since the epoch; ``None`` if there was none."""

    @property
    def routes(self) -> tuple[SubnetRoute, ...]:
        return tuple(route for machine in self.machines for route in machine.routes)

    def machine(self, node_id: str) -> NodeRoutes | None:
        return next((m for m in self.machines if m.node_id == node_id), None)
