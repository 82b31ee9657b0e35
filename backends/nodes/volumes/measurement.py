"""The size of data, whether it fits elsewhere, and the progress of copying it."""

from __future__ import annotations

import time
from collections.abc import AsyncGenerator, AsyncIterable, Callable
from dataclasses import dataclass

#: Average bytes that tar adds to an entry: two headers, the extended attributes and padding.
_ENTRY_OVERHEAD = 1792
_BLOCK = 4096
#: Cautious rates per second, for estimates.
_SSH_BYTES, _RELAY_BYTES, _VERIFY_BYTES, _ENTRIES = 60e6, 20e6, 200e6, 3000
_HELPER_SECONDS = 3.0
_REPORT_INTERVAL = 0.2


@dataclass(frozen=True, kw_only=True)
class Measurement:
    """A volume or bind source on one node. Staging directories do not count."""

    exists: bool
    bytes: int = 0
    entries: int = 0
    """0 if it is empty. A missing volume has entries if its options bind a directory that has some."""
    sockets: int = 0
    """Number of sockets, which are not copied."""
    is_file: bool = False
    has_mounts: bool = False
    free: int | None = None
    """Free bytes where it is or would be created; ``None`` if unknown."""
    free_entries: int | None = None
    file_system: str = ""
    """As ``stat -f`` names it, such as ``ext2/ext3`` or ``nfs``."""
    remap: str = ""
    """``UID.GID`` of a container's root under userns-remap. The stream holds the node's IDs."""

    @property
    def stream_bytes(self) -> int:
        """Approximate length of the tar stream."""
        return self.bytes + self.entries * _ENTRY_OVERHEAD

    @property
    def needed(self) -> int:
        """Disk space that a copy needs, with each entry rounded up by a block."""
        return self.bytes + self.entries * _BLOCK


def obstacle(source: Measurement, destination: Measurement) -> str:
    """Returns why ``destination`` cannot take a copy of ``source``, or ``""``."""
    if destination.free is not None and destination.free < source.needed:
        return f"it needs {source.needed / 1e6:,.1f} MB, but only {destination.free / 1e6:,.1f} MB are free"
    if destination.free_entries is not None and destination.free_entries < source.entries:
        return f"it needs {source.entries:,} inodes, but only {destination.free_entries:,} are free"
    if source.remap != destination.remap:
        return "the engines differ in userns-remap, so the files would have the wrong owners"
    if destination.exists and source.is_file != destination.is_file:
        return "a file and a directory cannot replace each other"
    return "another file system is mounted inside the destination" if destination.has_mounts else ""


def estimate_seconds(source: Measurement, *, relayed: bool = False, verified: bool = True) -> float:
    """Estimates how long a copy takes on a gigabit network. The network is not measured."""
    copying = source.bytes / (_RELAY_BYTES if relayed else _SSH_BYTES) + source.entries / _ENTRIES
    return _HELPER_SECONDS + copying + (source.bytes / _VERIFY_BYTES if verified else 0)


@dataclass(frozen=True)
class CopyProgress:
    bytes: int
    total: int
    rate: float
    """Bytes per second."""

    @property
    def seconds_left(self) -> float | None:
        return (self.total - self.bytes) / self.rate if self.rate else None


async def metered(
    chunks: AsyncIterable[bytes], total: int, report: Callable[[CopyProgress], object]
) -> AsyncGenerator[bytes]:
    """Passes ``chunks`` on, and reports the progress a few times per second and at the end."""
    started = reported = time.monotonic()
    done = 0
    report(CopyProgress(0, total, 0))
    async for chunk in chunks:
        yield chunk
        done += len(chunk)
        if (now := time.monotonic()) - reported >= _REPORT_INTERVAL:
            reported = now
            report(CopyProgress(done, max(total, done), done / (now - started)))
    report(CopyProgress(done, done, done / max(time.monotonic() - started, 1e-6)))
