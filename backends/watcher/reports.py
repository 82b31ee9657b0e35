"""Input and output of the watcher on a node, one JSON object per line.

Containers are identified by the first ``ID_LENGTH`` digits of their IDs; the node's own sockets have an empty ID.
"""

from __future__ import annotations

import msgspec

from backends.model.load import ID_LENGTH as ID_LENGTH
from backends.model.load import NEAR_LIMIT


class ContainerCounters(msgspec.Struct, array_like=True, frozen=True, gc=False):
    """Counters of a container, cumulative since it started. They are decoded by position: add new ones at the end."""

    cpu: int
    """Nanoseconds of CPU time."""
    memory: int
    """Bytes in use without the file cache."""
    memory_limit: int = 0
    """Bytes; 0 where it has none."""
    cpu_limit: float = 0.0
    """Percent of one core; 0 where it has none."""
    received: int = 0
    sent: int = 0
    read: int = 0
    written: int = 0
    processes: int = 0
    periods: int = 0
    """Periods in which the CPU limit was enforced."""
    throttled: int = 0
    """Periods in which it was throttled."""
    killed: int = 0
    """Processes killed by the OOM killer."""


class NodeCounters(msgspec.Struct, array_like=True, frozen=True, gc=False):
    """Counters of the node itself."""

    busy: float
    """Seconds of CPU time of all cores."""
    cores: int
    memory: int
    """Total memory in bytes."""
    memory_used: int
    """Bytes that are not available to new processes."""
    disk: int = 0
    """Size in bytes of the file system with Docker's data; 0 if unreadable."""
    disk_free: int = 0
    image_disk: int | None = None
    """The same for containerd's images; ``None`` if not requested."""
    image_disk_free: int = 0

    @property
    def fullest_disk(self) -> tuple[int, int]:
        """(size, free) of the fuller disk. If one is unreadable, the other is reported only when nearly full."""
        disks = [(self.disk, self.disk_free)]
        disks += [(self.image_disk, self.image_disk_free)] if self.image_disk is not None else []
        size, free = min(disks, key=lambda disk: disk[1] / disk[0] if disk[0] else 1.0)
        return (size, free) if all(disk[0] for disk in disks) or free < (1 - NEAR_LIMIT) * size else (0, 0)


class LoadReport(msgspec.Struct, frozen=True):
    """Metrics of one round that differ from the previous round."""

    at: float
    """Monotonic seconds of the node."""
    every: float
    """Seconds until the next round."""
    cost: float
    """CPU used by the watcher since the last round, in percent of one core."""
    node: NodeCounters
    changed: dict[str, ContainerCounters] = {}
    gone: tuple[str, ...] = ()


class SocketChanges(msgspec.Struct, frozen=True):
    """What changed in a container's sockets. Addresses are as in ``/proc/net/tcp``: ``0100007F:0050``, in the byte
    order of the node."""

    listens: tuple[tuple[str, str], ...] | None = None
    """(``tcp`` or ``udp``, local address) of all listening sockets; ``None`` if unchanged."""
    new: tuple[tuple[str, str, str, int], ...] = ()
    """(protocol, local address, remote address, state as a number: 1 established, 6 time-wait) of connections that were
    not there in the last report, or have closed since."""
    gone: tuple[tuple[str, str, str], ...] = ()
    """(protocol, local address, remote address) of connections that have disappeared."""
    opened: int = 0
    """TCP connections ever opened from here, by the kernel's own count."""
    accepted: int = 0
    """TCP connections ever accepted."""
    failed: int = 0
    """Attempts that were refused or timed out."""


class TrafficReport(msgspec.Struct, frozen=True):
    """Sockets that changed since the last report."""

    at: float
    every: float
    cost: float
    changed: dict[str, SocketChanges] = {}
    gone: tuple[str, ...] = ()
    """Containers that have stopped."""
    more: bool = False
    """Whether the rest of this round follows."""


class ProcessInfo(msgspec.Struct, array_like=True, frozen=True, gc=False):
    """A process of a container."""

    pid: int
    user: str
    cpu: float
    """Seconds of CPU time so far."""
    memory: int
    """Resident memory in bytes."""
    command: str


class ProcessReport(msgspec.Struct, frozen=True):
    """Processes of the requested container."""

    of: str
    at: float
    processes: tuple[ProcessInfo, ...] = ()


class Hello(msgspec.Struct, frozen=True):
    """First line, which describes the watcher."""

    by: str
    """``python`` or ``awk``."""
    cgroups: int = 2
    """Version of the control groups."""
    order: str = "little"
    """Byte order of addresses."""
    hidden: bool = False
    """Whether ``/proc`` hides other users' processes, and with them their network metrics."""


class WatcherMessage(msgspec.Struct, frozen=True):
    """One output line; exactly one field is set."""

    hello: Hello | None = None
    load: LoadReport | None = None
    traffic: TrafficReport | None = None
    processes: ProcessReport | None = None


class WatchRequest(msgspec.Struct, frozen=True, omit_defaults=True):
    """One input line. The watcher exits after ``SILENCE`` seconds without one, or at end of input."""

    load: float = 0.0
    """Minimum seconds between rounds; 0 disables metrics."""
    traffic: float = 0.0
    """Minimum seconds between socket reads; 0 disables them."""
    processes: str = ""
    """Container whose processes are reported with each round of metrics."""
    folder: str = ""
    """Docker's data directory, whose file system is measured."""
    images: str = ""
    """containerd's image directory, if different; its file system is measured too."""


#: Seconds without input before the watcher exits: its connection is dead.
SILENCE = 60.0

read_report = msgspec.json.Decoder(WatcherMessage).decode
encode_request = msgspec.json.Encoder().encode
