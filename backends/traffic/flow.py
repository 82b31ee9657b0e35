"""Who talks to whom, as values."""

from __future__ import annotations

from enum import StrEnum

from backends.model import Key, Value


class Via(StrEnum):
    """How a connection reached its target."""

    TASK = "task"
    """The target's own address."""
    VIP = "vip"
    """The virtual address of a service."""
    MESH = "mesh"
    """A port published by the routing mesh."""
    HOST = "host"
    """A port published on the host of the task."""
    BRIDGE = "bridge"
    """A network of one node."""


class Party(Value, frozen=True, kw_only=True):
    """One side of a connection: an object of the swarm, or an address outside it."""

    key: Key | None = None
    """Service, task, container or node; ``None`` outside."""
    name: str = ""
    """As the screen calls it; outside the name or address."""
    address: str = ""
    """Address outside the swarm; empty for objects."""


class Flow(Value, frozen=True, kw_only=True):
    """Connections of one party to a port of another."""

    caller: Party
    called: Party
    port: int
    """Port that the called one listens on."""
    protocol: str = "tcp"
    now: int = 0
    """Connections that are open."""
    recent: int = 0
    """Connections of the last minutes, open ones included."""
    via: Via = Via.TASK
    network: str = ""
    """Name of the network; empty where it is not known."""


class ListeningPort(Value, frozen=True, kw_only=True):
    """A port that a container listens on."""

    container: Key
    """Its task, where the engine there was not asked."""
    port: int
    protocol: str = "tcp"
    addresses: tuple[str, ...] = ("0.0.0.0",)

    @property
    def loopback(self) -> bool:
        """Whether it listens on its own loopback only: no other container can reach it."""
        return all(map(is_loopback, self.addresses))

    @property
    def where(self) -> str:
        """``all its addresses``, ``127.0.0.1 only``, ``10.0.1.6 only``."""
        everywhere = not {"0.0.0.0", "::"}.isdisjoint(self.addresses)
        return "all its addresses" if everywhere else f"{', '.join(self.addresses)} only"


NO_RESPONSE_YET = "it has not answered yet"


class Traffic(Value, frozen=True, kw_only=True):
    """All that is known of connections at a moment."""

    since: float = 0.0
    """Time since which all connections of nodes that can be read are known, in seconds since the epoch; 0 while none
    is read."""
    flows: tuple[Flow, ...] = ()
    """The most connections first."""
    listeners: tuple[ListeningPort, ...] = ()
    unattributed: int = 0
    """Connections that are in no flow: it cannot be told whose they were."""
    missing: tuple[tuple[str, str], ...] = ()
    """(node ID, reason as a part of a sentence) of nodes whose connections are not read; ``WAITS`` while they are
    about to be."""


def is_loopback(address: str) -> bool:
    """Tells whether an address is of the machine, or container, itself."""
    return address.startswith("127.") or address == "::1"
