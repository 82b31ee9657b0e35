"""Nodes: the machines of a swarm."""

from __future__ import annotations

from backends.model.base import Key, Kind, Value


class ManagerStatus(Value, frozen=True, kw_only=True):
    """Raft status of a manager."""

    leader: bool = False
    reachability: str = "unknown"
    """``reachable``, ``unreachable`` or ``unknown``."""
    address: str = ""
    """``host:2377``; may be ``0.0.0.0:2377`` for a manager without a configured address."""

    @property
    def port(self) -> int:
        """The manager's Raft port; 2377 if unknown."""
        port = self.address.rpartition(":")[2]
        return int(port) if port.isdecimal() and len(port) <= 5 and port != "0" else 2377


class Plugin(Value, frozen=True, kw_only=True):
    """Plugin that a node's engine reports, e.g. type ``Network``, name ``overlay``."""

    type: str
    name: str


class Node(Value, frozen=True, kw_only=True):
    """A swarm node, as reported by a manager (``GET /nodes``)."""

    id: str
    version: int = 0
    hostname: str = ""
    role: str = "worker"
    """``manager`` or ``worker``."""
    availability: str = "active"
    """``active``, ``pause`` or ``drain``."""
    state: str = "unknown"
    """``ready``, ``down``, ``disconnected`` or ``unknown``."""
    message: str = ""
    address: str = ""
    manager: ManagerStatus | None = None
    engine_version: str = ""
    os: str = ""
    architecture: str = ""
    nano_cpus: int = 0
    memory: int = 0
    generic: tuple[tuple[str, int], ...] = ()
    """(resource name, count) of each generic resource that the node advertises, such as ``("GPU", 2)``."""
    labels: dict[str, str] = {}
    engine_labels: dict[str, str] = {}
    plugins: tuple[Plugin, ...] = ()
    created: float | None = None
    updated: float | None = None

    @property
    def key(self) -> Key:
        return Key(Kind.NODE, self.id)

    @property
    def name(self) -> str:
        """The node's host name. If the host name is empty, the first 12 characters of the node's ID."""
        return self.hostname or self.id[:12]

    @property
    def is_leader(self) -> bool:
        return self.manager is not None and self.manager.leader

    @property
    def takes_tasks(self) -> bool:
        """True if the scheduler may place new tasks on this node."""
        return self.state == "ready" and self.availability == "active"
