"""Files for tcpdump and Wireshark."""

from __future__ import annotations

import struct
from pathlib import Path

import pytest

from backends.diagnosis.capture.pcap import PcapFile
from backends.util.errors import BackendError


def _records(path: Path) -> list[tuple[int, int, int, bytes]]:
    """Parses a pcap file; fails if it is truncated."""
    data, records = path.read_bytes(), []
    assert struct.unpack("<IHHiIII", data[:24])[0::6] == (0xA1B2C3D4, 101)
    at = 24
    while at < len(data):
        seconds, micro, captured, size = struct.unpack_from("<IIII", data, at)
        records.append((seconds, micro, size, data[at + 16 : at + 16 + captured]))
        at += 16 + captured
    assert at == len(data)
    return records


def test_file_is_always_valid_and_stops_at_limit(tmp_path: Path) -> None:
    path = tmp_path / "web.pcap"
    file = PcapFile(str(path), limit=24 + 2 * 116)
    assert _records(path) == []
    file.add(1700000000.25, bytes(100), 1500)
    file.flush()
    assert _records(path) == [(1700000000, 250000, 1500, bytes(100))]
    assert path.stat().st_mode & 0o077 == 0
    for _ in range(2):
        file.add(1700000001.0, bytes(100), 100)
    file.flush()
    assert file.full
    file.close()
    assert len(_records(path)) == 2


def test_existing_file_is_kept_and_empty_file_removed(tmp_path: Path) -> None:
    path = tmp_path / "web.pcap"
    file = PcapFile(str(path), 1000)
    with pytest.raises(BackendError, match="already exists"):
        PcapFile(str(path), 1000)
    file.close()
    assert not path.exists()
    with pytest.raises(BackendError, match="cannot be written: No such file"):
        PcapFile(str(tmp_path / "none" / "web.pcap"), 1000)
