"""Messages to and from the metrics collector. Each is one line of JSON.

A container is identified by the first ``ID_LENGTH`` characters of its ID. Sockets that belong to the node itself have
an empty container ID.
"""

from __future__ import annotations

import msgspec

from backends.model.load import NEAR_LIMIT


class ContainerCounters(msgspec.Struct, array_like=True, frozen=True, gc=False):
    """A container's cgroup and network counters, cumulative since it started.

    They are sent as a JSON array and decoded by position, so add new fields at the end.
    """

    cpu: int
    """Nanoseconds of CPU time."""
    memory: int
    """Memory usage in bytes, excluding the page cache."""
    memory_limit: int = 0
    """Memory limit in bytes; 0 if unlimited."""
    cpu_limit: float = 0.0
    """CPU limit in percent of one core; 0 if unlimited."""
    received: int = 0
    sent: int = 0
    read: int = 0
    written: int = 0
    processes: int = 0
    periods: int = 0
    """Number of CPU quota periods that have elapsed (``nr_periods`` in the cgroup's ``cpu.stat``)."""
    throttled: int = 0
    """Number of CPU quota periods in which the container was throttled (``nr_throttled``)."""
    killed: int = 0
    """Processes killed by the OOM killer."""


class NodeCounters(msgspec.Struct, array_like=True, frozen=True, gc=False):
    """CPU, memory and disk counters of a whole node."""

    busy: float
    """CPU time in seconds, summed over all cores."""
    cores: int
    memory: int
    """Total memory in bytes."""
    memory_used: int
    """Memory in use, in bytes: the total minus what is available to new processes."""
    disk: int = 0
    """Size in bytes of the file system with Docker's data; 0 if unreadable."""
    disk_free: int = 0
    image_disk: int | None = None
    """Size in bytes of the file system with containerd's images; ``None`` if not requested."""
    image_disk_free: int = 0

    @property
    def fullest_disk(self) -> tuple[int, int]:
        """(size, free space) in bytes of the fuller of two file systems: Docker's data and containerd's images.

        If one of the two could not be measured, the result is (0, 0), which means unknown. But a nearly full file
        system is always returned.
        """
        disks = [(self.disk, self.disk_free)]
        disks += [(self.image_disk, self.image_disk_free)] if self.image_disk is not None else []
        size, free = min(disks, key=lambda disk: disk[1] / disk[0] if disk[0] else 1.0)
        return (size, free) if all(disk[0] for disk in disks) or free < (1 - NEAR_LIMIT) * size else (0, 0)


class LoadReport(msgspec.Struct, frozen=True):
    """One periodic report of the resource usage of a node and its containers.

    ``changed`` holds new counters by container ID; containers with nothing new are left out. ``gone`` holds the IDs of
    the containers that are no longer measured.
    """

    at: float
    """Time of the sample in seconds, by the node's monotonic clock."""
    every: float
    """Seconds until the next sample."""
    cost: float
    """CPU used by the metrics collector itself since the previous report, in percent of one core."""
    node: NodeCounters
    changed: dict[str, ContainerCounters] = {}
    gone: tuple[str, ...] = ()
    reboot_required: bool = False


class SocketChanges(msgspec.Struct, frozen=True):
    """Changes to a container's sockets since the node's previous report.

    Addresses are in the format of ``/proc/net/tcp`` (``0100007F:0050``), in the node's byte order.
    """

    listens: tuple[tuple[str, str], ...] | None = None
    """(``tcp`` or ``udp``, local address) of all listening sockets; ``None`` if unchanged."""
    new: tuple[tuple[str, str, str, int], ...] = ()
    """(protocol, local address, remote address, state) of connections that are new or have closed since the last
    report.

    The state is the kernel's number: 1 for established, 6 for time-wait.
    """
    gone: tuple[tuple[str, str, str], ...] = ()
    """(protocol, local address, remote address) of connections that have disappeared."""
    opened: int = 0
    """Total number of TCP connections opened, according to the kernel."""
    accepted: int = 0
    """Total number of TCP connections accepted."""
    failed: int = 0
    """Number of connection attempts that were refused or timed out."""


class TrafficReport(msgspec.Struct, frozen=True):
    """A node's report of the container sockets that have changed since its previous report."""

    at: float
    every: float
    cost: float
    changed: dict[str, SocketChanges] = {}
    gone: tuple[str, ...] = ()
    """IDs of the containers that have stopped since the previous report."""
    more: bool = False
    """True if the sockets of some containers have not been read yet. They follow in later reports."""


class ProcessInfo(msgspec.Struct, array_like=True, frozen=True, gc=False):
    pid: int
    user: str
    cpu: float
    """Seconds of CPU time so far."""
    memory: int
    """Resident memory in bytes."""
    command: str


class ProcessReport(msgspec.Struct, frozen=True):
    """The processes of one container, as measured on its node. ``of`` identifies the container."""

    of: str
    at: float
    processes: tuple[ProcessInfo, ...] = ()


class Hello(msgspec.Struct, frozen=True):
    """The first message that a dnet-tui script, such as the metrics collector, sends after it starts on a node."""

    by: str
    """The interpreter that runs the script: ``python`` or ``awk``; empty if the script could not be started."""
    cgroups: int = 2
    order: str = "little"
    """The node's byte order, which is needed to decode the IP addresses in ``/proc/net/tcp``."""
    hidden: bool = False
    """True if ``/proc`` hides other users' processes, so that the containers' network counters cannot be read."""
    sudo: bool = False
    """True if the script runs through ``sudo``."""
    denied: bool = False
    """True if the script was not started because it needs root privileges."""


class CollectorMessage(msgspec.Struct, frozen=True):
    """One JSON line from the metrics collector that runs on a node. Exactly one field is set."""

    hello: Hello | None = None
    load: LoadReport | None = None
    traffic: TrafficReport | None = None
    processes: ProcessReport | None = None


class WatchRequest(msgspec.Struct, frozen=True, omit_defaults=True, tag_field="do", tag="watch"):
    """Tells the metrics collector on a node what to collect and how often.

    The request is sent as one JSON line on the collector's stdin. The collector exits at EOF, or after ``SILENCE``
    seconds without input.
    """

    load: float = 0.0
    """Minimum seconds between metric samples; 0 disables metrics."""
    traffic: float = 0.0
    """Minimum seconds between reads of the containers' socket tables; 0 disables socket reports."""
    processes: str = ""
    """Short ID of the container whose process list is reported with each metric sample."""
    folder: str = ""
    """Docker's data directory, whose file system is measured."""
    images: str = ""
    """containerd's image directory, if images are stored outside ``folder``. Its file system is measured too."""


#: After this many seconds without input, the metrics collector assumes that its connection is dead, and exits.
SILENCE = 60.0

read_report = msgspec.json.Decoder(CollectorMessage).decode
encode_request = msgspec.json.Encoder().encode
