"""What the program on a node writes, a JSON object per line, and what it is told. Containers are named by the first
``ID_LENGTH`` digits of their IDs; the node's own sockets have the empty name."""

from __future__ import annotations

import msgspec

from backends.model.load import ID_LENGTH as ID_LENGTH
from backends.model.load import NEAR_LIMIT


class ContainerCounters(msgspec.Struct, array_like=True, frozen=True, gc=False):
    """Counters of a container; all that grow do so since its start. They are read by place: a new one goes to the
    end."""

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
    """Periods in which the CPU limit counted."""
    throttled: int = 0
    """Of these, the ones in which it had to wait."""
    killed: int = 0
    """Processes that were killed for memory."""


class NodeCounters(msgspec.Struct, array_like=True, frozen=True, gc=False):
    """Counters of the node itself."""

    busy: float
    """Seconds of CPU time of all cores."""
    cores: int
    memory: int
    """Bytes that it has."""
    memory_used: int
    """Bytes that are not available to new processes."""
    disk: int = 0
    """Size in bytes of the file system with docker's files; 0 where it cannot be read."""
    disk_free: int = 0
    image_disk: int | None = None
    """The same for containerd's images; ``None`` where that is not wanted."""
    image_disk_free: int = 0

    @property
    def fullest_disk(self) -> tuple[int, int]:
        """(size, free) of the fuller one. With one unread, only a shortage on the other is worth reporting."""
        disks = [(self.disk, self.disk_free)]
        disks += [(self.image_disk, self.image_disk_free)] if self.image_disk is not None else []
        size, free = min(disks, key=lambda disk: disk[1] / disk[0] if disk[0] else 1.0)
        return (size, free) if all(disk[0] for disk in disks) or free < (1 - NEAR_LIMIT) * size else (0, 0)


class LoadReport(msgspec.Struct, frozen=True):
    """Figures of one round: those that differ from the round before."""

    at: float
    """Monotonic seconds of the node."""
    every: float
    """Seconds until the next round."""
    cost: float
    """What the program took since the last round, in percent of one core."""
    node: NodeCounters
    changed: dict[str, ContainerCounters] = {}
    gone: tuple[str, ...] = ()


class SocketChanges(msgspec.Struct, frozen=True):
    """What changed in a container's sockets. Addresses are as in ``/proc/net/tcp``: ``0100007F:0050``, in the byte
    order of the node."""

    listens: tuple[tuple[str, str], ...] | None = None
    """(``tcp`` or ``udp``, local address) of all listening sockets; ``None`` where they are as before."""
    new: tuple[tuple[str, str, str, int], ...] = ()
    """(protocol, local address, remote address, state as a number: 1 established, 6 time-wait) of connections that were
    not there in the last report, or have closed since."""
    gone: tuple[tuple[str, str, str], ...] = ()
    """(protocol, local address, remote address) of connections that have gone."""
    opened: int = 0
    """TCP connections ever opened from here, by the kernel's own count."""
    accepted: int = 0
    """TCP connections ever accepted."""
    failed: int = 0
    """Attempts that failed: refused, or without an answer."""


class TrafficReport(msgspec.Struct, frozen=True):
    """Sockets that changed since the last report."""

    at: float
    every: float
    cost: float
    changed: dict[str, SocketChanges] = {}
    gone: tuple[str, ...] = ()
    """Containers that have ended."""
    more: bool = False
    """Whether the rest of this round follows."""


class ProcessInfo(msgspec.Struct, array_like=True, frozen=True, gc=False):
    """A process of a container."""

    pid: int
    user: str
    cpu: float
    """Seconds of CPU time so far."""
    memory: int
    """Bytes of it in memory."""
    command: str


class ProcessReport(msgspec.Struct, frozen=True):
    """Processes of the container that was asked for."""

    of: str
    at: float
    processes: tuple[ProcessInfo, ...] = ()


class Hello(msgspec.Struct, frozen=True):
    """First line: what reads there."""

    by: str
    """``python`` or ``awk``."""
    cgroups: int = 2
    """Version of the control groups."""
    order: str = "little"
    """Byte order of addresses."""
    hidden: bool = False
    """Whether ``/proc`` hides the processes of others, and network figures with them."""


class WatcherMessage(msgspec.Struct, frozen=True):
    """One line: one of these is set."""

    hello: Hello | None = None
    load: LoadReport | None = None
    traffic: TrafficReport | None = None
    processes: ProcessReport | None = None


class WatchRequest(msgspec.Struct, frozen=True, omit_defaults=True):
    """What the program is told, a JSON object per line. It ends when it has been told nothing for ``SILENCE`` seconds,
    or its input ends."""

    load: float = 0.0
    """Seconds between two rounds at least; 0 reads no figures."""
    traffic: float = 0.0
    """Seconds between two looks at the sockets at least; 0 reads none."""
    processes: str = ""
    """Container whose processes are wanted with each round of figures."""
    folder: str = ""
    """Folder with docker's files, whose file system is measured."""
    images: str = ""
    """Folder with containerd's images, where that is another one; its file system is measured too."""


#: Seconds without a line after which the program ends by itself: its connection is dead.
SILENCE = 60.0

read_report = msgspec.json.Decoder(WatcherMessage).decode
encode_request = msgspec.json.Encoder().encode
