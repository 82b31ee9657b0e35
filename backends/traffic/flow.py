"""Value types for traffic between services, containers and external hosts."""

from __future__ import annotations

from enum import StrEnum

from backends.model import Key, Value


class Via(StrEnum):
    """How a connection reached its target."""

    TASK = "task"
    """The client connected directly to the target's own IP address."""
    VIP = "vip"
    """The virtual IP of a service."""
    MESH = "mesh"
    """A port published by the routing mesh."""
    HOST = "host"
    """A port published on the host of the task."""
    BRIDGE = "bridge"
    """A node-local network."""


class FlowEndpoint(Value, frozen=True, kw_only=True):
    """Client or server of a connection: a swarm object or an external address."""

    key: Key | None = None
    """Service, task, container or node; ``None`` if external."""
    name: str = ""
    """Display name; the host name or address if external."""
    address: str = ""
    """Address outside the swarm; empty for objects."""


class Flow(Value, frozen=True, kw_only=True):
    """All connections from one client (``caller``) to one port of a server (``called``), with their counts."""

    caller: FlowEndpoint
    called: FlowEndpoint
    port: int
    """Port that the server listens on."""
    protocol: str = "tcp"
    now: int = 0
    """Number of open connections."""
    recent: int = 0
    """Number of connections in the last few minutes, including open ones."""
    via: Via = Via.TASK
    network: str = ""
    """Name of the network; empty if unknown."""


class ListeningPort(Value, frozen=True, kw_only=True):
    """A port that a container listens on."""

    container: Key
    """The container, or its task if that node's engine was not queried."""
    port: int
    protocol: str = "tcp"
    addresses: tuple[str, ...] = ("0.0.0.0",)

    @property
    def loopback(self) -> bool:
        """Whether the port is bound only to loopback addresses, so that no other container can reach it."""
        return all(map(is_loopback, self.addresses))

    @property
    def where(self) -> str:
        """The addresses that the port listens on, as display text: ``127.0.0.1 only`` or ``all addresses``."""
        everywhere = not {"0.0.0.0", "::"}.isdisjoint(self.addresses)
        return "all addresses" if everywhere else f"{', '.join(self.addresses)} only"


NO_RESPONSE_YET = "no response yet"


class Traffic(Value, frozen=True, kw_only=True):
    """Snapshot of all known connections."""

    since: float = 0.0
    """Start of uninterrupted monitoring of all accessible nodes, in seconds since the epoch; 0 if none is monitored."""
    flows: tuple[Flow, ...] = ()
    """Connections grouped by client, server and port; the groups with the most connections come first."""
    listeners: tuple[ListeningPort, ...] = ()
    unattributed: int = 0
    """Number of connections that could not be attributed to a flow."""
    missing: tuple[tuple[str, str], ...] = ()
    """(node ID, reason as a sentence fragment) for each node whose connections are not monitored.

    The reason is ``NO_RESPONSE_YET`` while the first report is pending.
    """


def is_loopback(address: str) -> bool:
    return address.startswith("127.") or address == "::1"
