"""CPU, memory, network and disk of containers and nodes at a moment."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from types import MappingProxyType

import msgspec

#: Digits of a container's ID that name it in ``NodeLoad``.
ID_LENGTH = 12
#: Share of a limit from which something nears it.
NEAR_LIMIT = 0.9


#: Share of the time that a container waits for its CPU limit from which that needs attention.
HEAVY_THROTTLING = 0.25


class Load(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """Load of a container, or the sum of several. Rates are bytes a second."""

    cpu: float = 0.0
    """Percent of one core."""
    memory: int = 0
    """Bytes without the file cache."""
    memory_limit: int = 0
    """0 where there is none."""
    cpu_limit: float = 0.0
    """Percent of one core; 0 where there is none."""
    received: float = 0.0
    """Below 0 where it is hidden from us."""
    sent: float = 0.0
    read: float = 0.0
    written: float = 0.0
    processes: int = 0
    throttled: float = 0.0
    """Share of the time in which it had to wait for its CPU limit."""
    killed: int = 0
    """Processes that were killed for memory since it started."""
    partial: bool = False
    """Whether parts of a sum are not known: it is more."""

    @property
    def network(self) -> float:
        """Bytes a second both ways; below 0 where they are hidden from us."""
        return self.received + self.sent

    @property
    def disk(self) -> float:
        """Bytes a second both ways."""
        return self.read + self.written

    @property
    def is_active(self) -> bool:
        """True if it did something: any rate here that is not 0 is worked out anew when the container rests."""
        return self.cpu > 0 or self.throttled > 0 or self.network > 0 or self.disk > 0

    @property
    def cpu_pressure(self) -> bool:
        """True if it is throttled, or nears its CPU limit."""
        return self.throttled >= 0.1 or (self.cpu_limit > 0 and self.cpu >= NEAR_LIMIT * self.cpu_limit)

    @property
    def memory_pressure(self) -> bool:
        """True if it nears its memory limit."""
        return self.memory_limit > 0 and self.memory >= NEAR_LIMIT * self.memory_limit

    @property
    def limits_too_low(self) -> bool:
        """True if its limits are too low for what it does."""
        return self.memory_pressure or self.throttled >= HEAVY_THROTTLING or self.killed > 0


pack, unpack = msgspec.msgpack.Encoder().encode, msgspec.msgpack.Decoder(Load).decode


class PackedLoads(Mapping[str, Load]):
    """Loads by name. As objects, those of 10,000 containers take 2 MB more."""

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
    """Containers that near their memory limit, wait much for their CPU limit, or had a process killed for memory."""
    cpu: float = 0.0
    """Percent of one core, of all that runs there."""
    cores: int = 0
    memory: int = 0
    memory_used: int = 0
    disk: int = 0
    """Size of the file system with docker's files, or with containerd's images if that is fuller; 0 where
    it is not known."""
    disk_free: int = 0
    at: float = 0.0
    """Time in seconds since the epoch; 0 while there are no figures."""
    every: float = 0.0
    """Seconds between two readings."""
    cost: float = 0.0
    """What reading them takes there, in percent of one core."""
    by: str = ""
    """What reads them: ``python``, ``awk`` or ``docker``, which is its stats API."""
    hidden: bool = False
    """Whether the network of containers is hidden from us there."""
    problem: str = ""
    """Why there are none, as a part of a sentence."""

    @property
    def disk_pressure(self) -> bool:
        """True if less than a tenth of the disk is free."""
        return self.disk > 0 and self.disk_free < (1 - NEAR_LIMIT) * self.disk
