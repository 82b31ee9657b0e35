"""Writes packets to a pcap file for tcpdump and Wireshark. The file can be read while the capture runs."""

from __future__ import annotations

import contextlib
import os
import struct

from backends.util.errors import BackendError

_HEADER = struct.pack("<IHHiIII", 0xA1B2C3D4, 2, 4, 0, 0, 262144, 101)
"""The pcap file header: microsecond timestamps, raw IP packets of up to 256 KiB."""
_RECORD = struct.Struct("<IIII")


class PcapFile:
    """Writes captured packets to a new pcap file, or to standard output if ``path`` is ``-``.

    Only the file's owner can read it. ``limit`` is its maximum size in bytes. Raises ``BackendError`` if the file
    already exists or cannot be written.
    """

    def __init__(self, path: str, limit: int) -> None:
        self.path, self.size, self.limit = path, len(_HEADER), limit
        self.full = False
        """Whether a packet was omitted because the file would have exceeded ``limit``."""
        self._written, self._waiting = 0, [_HEADER]
        try:
            self._file = 1 if path == "-" else os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
        except FileExistsError:
            raise BackendError(f"{path} already exists.", hint="Choose another file name.") from None
        except OSError as error:
            raise BackendError(f"{path} cannot be written: {error.strerror}.") from error
        self.flush()

    def add(self, time: float, data: bytes, size: int) -> None:
        """Buffers a packet for the next ``flush``.

        ``data`` may be only the start of the packet. ``size`` is the packet's full length.
        """
        room = _RECORD.size + len(data)
        self.full = self.full or self.size + room > self.limit
        if not self.full:
            seconds = int(time)
            head = _RECORD.pack(seconds, int((time - seconds) * 1e6), len(data), max(size, len(data)))
            self._waiting += (head, data)
            self.size += room

    def flush(self) -> None:
        """Writes buffered packets. Raises ``BackendError`` on failure; earlier data stays valid."""
        left = memoryview(b"".join(self._waiting))
        self._waiting = []
        try:
            while left:
                left = left[os.write(self._file, left) :]
        except BrokenPipeError:
            raise  # the reader has exited
        except OSError as error:
            self.size = self._written
            if self.path != "-":
                os.ftruncate(self._file, self.size)
            raise BackendError(f"{self.path} can no longer be written: {error.strerror}.") from error
        self._written = self.size

    def close(self) -> None:
        """Closes the file, and removes it if it has no packets."""
        if self.path != "-":
            os.close(self._file)
            if self._written <= len(_HEADER):
                with contextlib.suppress(OSError):
                    os.unlink(self.path)
