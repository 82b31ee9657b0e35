"""CPU, memory, network and disk metrics of containers and nodes."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from types import MappingProxyType

import msgspec

#: Length of the container ID prefix used as the key in ``NodeLoad``.
ID_LENGTH = 12
#: Fraction of a limit at which usage counts as near that limit.
NEAR_LIMIT = 0.9


#: Fraction of time throttled by the CPU limit at which a container needs attention.
HEAVY_THROTTLING = 0.25


class Load(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """Resource usage of a container, or the sum of several. Rates are bytes per second."""

    cpu: float = 0.0
    """Percent of one core."""
    memory: int = 0
    """Bytes without the file cache."""
    memory_limit: int = 0
    """0 if unlimited."""
    cpu_limit: float = 0.0
    """Percent of one core; 0 if unlimited."""
    received: float = 0.0
    """Negative if the network counters are not accessible."""
    sent: float = 0.0
    read: float = 0.0
    written: float = 0.0
    processes: int = 0
    throttled: float = 0.0
    """Fraction of time throttled by its CPU limit."""
    killed: int = 0
    """Number of OOM-killed processes since it started."""
    partial: bool = False
    """True if parts of a sum are unknown, so the real value is higher."""

    @property
    def network(self) -> float:
        """Bytes per second received and sent; negative if not accessible."""
        return self.received + self.sent

    @property
    def disk(self) -> float:
        """Bytes per second read and written."""
        return self.read + self.written

    @property
    def is_active(self) -> bool:
        """True if any rate is above 0. Such rates must be recomputed when the container goes idle."""
        return self.cpu > 0 or self.throttled > 0 or self.network > 0 or self.disk > 0

    @property
    def cpu_pressure(self) -> bool:
        """True if it is throttled or near its CPU limit."""
        return self.throttled >= 0.1 or (self.cpu_limit > 0 and self.cpu >= NEAR_LIMIT * self.cpu_limit)

    @property
    def memory_pressure(self) -> bool:
        """True if it is near its memory limit."""
        return self.memory_limit > 0 and self.memory >= NEAR_LIMIT * self.memory_limit

    @property
    def limits_too_low(self) -> bool:
        return self.memory_pressure or self.throttled >= HEAVY_THROTTLING or self.killed > 0


pack, unpack = msgspec.msgpack.Encoder().encode, msgspec.msgpack.Decoder(Load).decode


class PackedLoads(Mapping[str, Load]):
    """Loads by name, stored packed. As objects, 10,000 containers would use 2 MB more."""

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
    """Load of a node and its containers, as its watcher last read it."""

    containers: Mapping[str, Load] = MappingProxyType({})
    """By the first ``ID_LENGTH`` digits of their IDs."""
    short: tuple[str, ...] = ()
    """Containers that are near their memory limit, heavily throttled, or had a process OOM-killed."""
    cpu: float = 0.0
    """Percent of one core, for all processes on the node."""
    cores: int = 0
    memory: int = 0
    memory_used: int = 0
    disk: int = 0
    """Size of the file system with Docker's data, or with containerd's images if that is fuller; 0 if unknown."""
    disk_free: int = 0
    at: float = 0.0
    """Sample time in seconds since the epoch; 0 until there are metrics."""
    every: float = 0.0
    """Seconds between samples."""
    cost: float = 0.0
    """CPU cost of sampling on the node, in percent of one core."""
    by: str = ""
    """The collector: ``python``, ``awk`` or ``docker`` (the stats API)."""
    hidden: bool = False
    """True if the containers' network counters are not accessible."""
    problem: str = ""
    """Why there are no metrics, as a sentence fragment."""

    @property
    def disk_pressure(self) -> bool:
        """True if less than a tenth of the disk is free."""
        return self.disk > 0 and self.disk_free < (1 - NEAR_LIMIT) * self.disk
