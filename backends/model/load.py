"""CPU, memory, network and disk metrics of containers and nodes."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from types import MappingProxyType

import msgspec

#: Length of the container ID prefix used as the key in ``NodeLoad``.
ID_LENGTH = 12
#: Fraction of a limit at which usage counts as near that limit.
NEAR_LIMIT = 0.9


#: A container is reported as a problem if its CPU limit throttles it for at least this fraction of the time.
HEAVY_THROTTLING = 0.25


class Load(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """Resource usage of a container, or the sum of several. Rates are bytes per second."""

    cpu: float = 0.0
    """CPU usage in percent of one core."""
    memory: int = 0
    """Memory usage in bytes, excluding the page cache."""
    memory_limit: int = 0
    """Memory limit in bytes; 0 if unlimited."""
    cpu_limit: float = 0.0
    """CPU limit in percent of one core; 0 if unlimited."""
    received: float = 0.0
    """Bytes per second received; negative if the network counters are not accessible."""
    sent: float = 0.0
    read: float = 0.0
    written: float = 0.0
    processes: int = 0
    throttled: float = 0.0
    """Fraction of time spent throttled by the CPU limit."""
    killed: int = 0
    """Number of processes OOM-killed since the container started."""
    partial: bool = False
    """True if this is a sum over several containers and some of their metrics are missing, so the real total is higher.
    """

    @property
    def network(self) -> float:
        """Bytes received plus bytes sent, per second; negative if the network counters could not be read."""
        return self.received + self.sent

    @property
    def disk(self) -> float:
        """Bytes per second read and written."""
        return self.read + self.written

    @property
    def is_active(self) -> bool:
        """Whether the container's CPU, throttling, network or disk rate is above zero."""
        return self.cpu > 0 or self.throttled > 0 or self.network > 0 or self.disk > 0

    @property
    def cpu_pressure(self) -> bool:
        """True if the container is throttled or near its CPU limit."""
        return self.throttled >= 0.1 or (self.cpu_limit > 0 and self.cpu >= NEAR_LIMIT * self.cpu_limit)

    @property
    def memory_pressure(self) -> bool:
        """True if memory usage is near the limit."""
        return self.memory_limit > 0 and self.memory >= NEAR_LIMIT * self.memory_limit

    @property
    def limits_too_low(self) -> bool:
        return self.memory_pressure or self.throttled >= HEAVY_THROTTLING or self.killed > 0


pack, unpack = msgspec.msgpack.Encoder().encode, msgspec.msgpack.Decoder(Load).decode


class PackedLoads(Mapping[str, Load]):
    """Read-only mapping that stores its ``Load`` values as MessagePack, which saves 2 MB per 10,000 containers."""

    __slots__ = ("packed",)

    def __init__(self, packed: Mapping[str, bytes]) -> None:
        self.packed = packed

    def __getitem__(self, name: str) -> Load:
        return unpack(self.packed[name])

    def __contains__(self, name: object) -> bool:
        return name in self.packed

    def __iter__(self) -> Iterator[str]:
        return iter(self.packed)

    def __len__(self) -> int:
        return len(self.packed)


class NodeLoad(msgspec.Struct, frozen=True, kw_only=True):
    """The latest metrics of a node and its containers."""

    containers: Mapping[str, Load] = MappingProxyType({})
    """Metrics of each container, keyed by the first ``ID_LENGTH`` digits of the container ID."""
    under_pressure: tuple[str, ...] = ()
    """Containers that are short of resources: near their memory limit, heavily throttled, or hit by an OOM kill."""
    cpu: float = 0.0
    """CPU usage of all processes on the node, in percent of one core."""
    cores: int = 0
    memory: int = 0
    memory_used: int = 0
    disk: int = 0
    """Size of Docker's data file system, or of containerd's image file system if that is fuller; 0 if unknown."""
    disk_free: int = 0
    at: float = 0.0
    """Sample time in seconds since the epoch; 0 until there are metrics."""
    interval: float = 0.0
    """Seconds between samples."""
    cost: float = 0.0
    """CPU that collecting the metrics uses on the node, in percent of one core."""
    collector: str = ""
    """How the metrics are collected: by a ``python`` or ``awk`` script on the node, or from the ``docker`` stats API.
    """
    network_hidden: bool = False
    """True if the containers' network counters are not accessible."""
    reboot_required: bool = False
    """True if ``/var/run/reboot-required`` exists."""
    problem: str = ""
    """Why there are no metrics, as a sentence fragment."""

    @property
    def disk_pressure(self) -> bool:
        """True if less than a tenth of the disk is free."""
        return self.disk > 0 and self.disk_free < (1 - NEAR_LIMIT) * self.disk
