"""The size of data, whether it fits elsewhere, and how long a copy takes."""

from __future__ import annotations

from dataclasses import dataclass

#: Average bytes that tar adds to an entry: two headers, the extended attributes and padding.
_ENTRY_OVERHEAD = 1792
_BLOCK = 4096
#: Cautious rates per second, for estimates.
_SSH_BYTES, _RELAY_BYTES, _VERIFY_BYTES, _ENTRIES = 60e6, 20e6, 200e6, 3000
_HELPER_SECONDS = 3.0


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
    device: str = ""
    """The number of its file system on the node; empty if unknown."""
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
