"""Follows the headers of one volume's tar stream, to find its end and to keep every member inside the volume."""

from __future__ import annotations

from typing import NamedTuple

from backends.nodes.volumes.checksum import pax_records

BLOCK = 512
#: The directory of the members that separate the volumes in a backup.
CHECKSUMS = "checksums/"
_ENDS = (bytes(BLOCK), CHECKSUMS.encode())
_FILE, _HARD_LINK, _DIRECTORY, _EXTENDED = b"015x"
_MAX_EXTENDED = 8 << 20


class BadMember(ValueError):
    """A valid tar member that dnet-tui never writes."""


class Contents(NamedTuple):
    """How much one volume's stream holds."""

    size: int
    entries: int
    """Not counting the root directory."""


def padded(size: int) -> int:
    return size + -size % BLOCK


def member_size(header: bytes) -> int:
    """Raises ``ValueError`` unless the block is an intact POSIX tar header."""
    total = sum(header.translate(None, b"\0")) - sum(header[148:156]) + 8 * ord(" ")  # most bytes are zero
    size = int(header[124:136].strip(b"\0 "), 8)
    if total != int(header[148:156].strip(b"\0 "), 8) or header[257:263] != b"ustar\0" or size < 0:
        raise ValueError("invalid header")
    return size


def _text(field: bytes) -> bytes:
    return field.partition(b"\0")[0]


class MemberScanner:
    """Accepts only a depth-first walk of ``prefix``, so that no member can be written through a symbolic link."""

    def __init__(self, prefix: str) -> None:
        self.count, self.ended = 0, False
        self._bytes = self._entries = 0
        self._root = prefix.encode().split(b"/")
        self._directory = self._root[:-1]
        self._extended: dict[bytes, bytes] = {}
        self._content_left = 0

    @property
    def contents(self) -> Contents:
        return Contents(self._bytes, self._entries)

    def skip_content(self) -> int:
        """Returns how many bytes of the current file are yet to come. They must then not be passed to ``scan``."""
        left, self._content_left = self._content_left, 0
        return left

    def scan(self, data: bytes) -> int:
        """Returns how many leading bytes were accepted. Pass the rest again, with more. Raises ``ValueError``."""
        at = self._content_left
        while at + BLOCK <= len(data):
            header = data[at : at + BLOCK]
            if header.startswith(_ENDS):
                self.ended = True
                break
            size = member_size(header)
            if header[156] != _EXTENDED:
                size = int(self._extended.get(b"size", size))
                self._check(header, size)
                self._bytes += size
                if self.count or header[156] != _DIRECTORY:
                    self._entries += 1
                self._extended, self.count = {}, self.count + 1
            elif size > _MAX_EXTENDED:
                raise ValueError("oversized header")
            elif at + BLOCK + size > len(data):
                break
            else:
                self._extended = pax_records(data[at + BLOCK : at + BLOCK + size])
            at += BLOCK + padded(size)
        self._content_left = max(0, at - len(data))
        return min(at, len(data))

    def _check(self, header: bytes, size: int) -> None:
        kind, extended = header[156], self._extended
        name = b"/".join(filter(None, (_text(header[345:500]), _text(header[:100]))))
        name = extended.get(b"GNU.sparse.name", extended.get(b"path", name))
        path = self._inside(name)
        if kind not in b"0123456" or size < 0 or (size and (kind != _FILE or name.endswith(b"/"))):
            raise BadMember(f"{name.decode(errors='replace')} has an unsupported type")
        if path[:-1] != self._directory[: len(path) - 1] or (path == self._root and kind not in (_FILE, _DIRECTORY)):
            raise BadMember(f"{name.decode(errors='replace')} could lead outside its volume through a link")
        if kind == _HARD_LINK:
            self._inside(extended.get(b"linkpath", _text(header[157:257])))
        self._directory = path if kind == _DIRECTORY else path[:-1]

    def _inside(self, name: bytes) -> list[bytes]:
        path = name.removesuffix(b"/").split(b"/")
        if path[: len(self._root)] != self._root or b".." in path or b"\0" in name:
            raise BadMember(f"{name.decode(errors='replace')} lies outside its volume")
        return path
