"""Value types for traffic between services, containers and external hosts."""

from __future__ import annotations

from enum import StrEnum

from backends.model import Key, Value


class Via(StrEnum):
    """How a client's connection reached the server, such as directly or through a virtual IP."""

    TASK = "task"
    """The client connected directly to the server container's own IP address."""
    VIP = "vip"
    """The client connected to the virtual IP of a service."""
    MESH = "mesh"
    """The client connected to a port published through the routing mesh."""
    HOST = "host"
    """The client connected to a port on a node, such as a port published in host mode."""
    BRIDGE = "bridge"
    """The connection went through a node-local network, such as ``bridge``."""


class FlowEndpoint(Value, frozen=True, kw_only=True):
    """The client or server of a connection: a service, task, container, node or external host."""

    key: Key | None = None
    """Identifies the service, task, container or node; ``None`` for an external host."""
    name: str = ""
    """Display name. For an external host, this is its host name or IP address."""
    address: str = ""
    """IP address of an external host; empty for a service, task, container or node."""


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
    container: Key
    """Identifies the container. If dnet-tui could not list the containers on that node, identifies the container's task
    instead.
    """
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
    """The network connections and listening ports observed in the cluster during the last few minutes."""

    since: float = 0.0
    """Start of uninterrupted monitoring of all accessible nodes, in seconds since the epoch; 0 if none is monitored."""
    flows: tuple[Flow, ...] = ()
    """Connections grouped by client, server and port; the groups with the most connections come first."""
    listeners: tuple[ListeningPort, ...] = ()
    unattributed: int = 0
    """Number of connections whose client or server could not be identified. They are not included in ``flows``."""
    missing: tuple[tuple[str, str], ...] = ()
    """The nodes whose connections are not being monitored, as (node ID, reason) pairs.

    The reason is a phrase such as ``it is down``, or ``NO_RESPONSE_YET`` until the node's first report arrives.
    """


def is_loopback(address: str) -> bool:
    return address.startswith("127.") or address == "::1"
