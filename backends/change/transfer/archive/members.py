"""Follows the headers of one volume's tar stream, to find its end and to keep every member inside the volume."""

from __future__ import annotations

import stat
from collections.abc import Callable
from typing import NamedTuple

from backends.nodes.volumes.checksum import pax_records

BLOCK = 512
#: The directory of the members that separate the volumes in a backup.
CHECKSUMS = "checksums/"
_ENDS = (bytes(BLOCK), CHECKSUMS.encode())
_MAX_EXTENDED = 8 << 20

# The fields of a POSIX tar header.
_NAME = slice(0, 100)
_MODE = slice(100, 108)
_SIZE = slice(124, 136)
_TIME = slice(136, 148)
_CHECKSUM = slice(148, 156)
_TYPE = 156
_LINK_NAME = slice(157, 257)
_MAGIC = slice(257, 263)
_PREFIX = slice(345, 500)

# The values of its type field.
_FILE = ord("0")
_HARD_LINK = ord("1")
_DIRECTORY = ord("5")
_EXTENDED = ord("x")
_SUPPORTED_TYPES = b"0123456"
_TYPE_BITS = (stat.S_IFREG, stat.S_IFREG, stat.S_IFLNK, stat.S_IFCHR, stat.S_IFBLK, stat.S_IFDIR, stat.S_IFIFO)


class BadMember(ValueError):
    """A valid tar member that dnet-tui never writes."""


class Contents(NamedTuple):
    """How much one volume's stream holds."""

    size: int
    entries: int
    """Not counting the root directory."""


class SavedFile(NamedTuple):
    """A file, directory or link in a backup."""

    path: str
    """Relative to its volume; empty if a bind mount's source is itself a file. Decoded as ``os.fsdecode`` does."""
    mode: int
    """As ``st_mode``, with the type."""
    size: int
    modified: float
    link: str
    """The target of a symbolic link."""


def padded(size: int) -> int:
    return size + -size % BLOCK


def member_size(header: bytes) -> int:
    """Raises ``ValueError`` unless the block is an intact POSIX tar header."""
    byte_sum = sum(header.translate(None, b"\0"))  # most bytes are zero
    checksum = byte_sum - sum(header[_CHECKSUM]) + 8 * ord(" ")  # its own field counts as spaces
    size = _octal(header[_SIZE])
    if checksum != _octal(header[_CHECKSUM]) or header[_MAGIC] != b"ustar\0" or size < 0:
        raise ValueError("invalid header")
    return size


def _octal(field: bytes) -> int:
    return int(field.strip(b"\0 "), 8)


def _text(field: bytes) -> bytes:
    return field.partition(b"\0")[0]


class MemberScanner:
    """Accepts only a depth-first walk of ``prefix``, so that no member can be written through a symbolic link."""

    def __init__(self, prefix: str, on_file: Callable[[SavedFile], None] | None = None) -> None:
        self._on_file = on_file
        self.count = 0
        self.ended = False
        self._bytes = 0
        self._entries = 0
        self._root = prefix.encode().split(b"/")
        self._directory = self._root[:-1]
        self._extended: dict[bytes, bytes] = {}
        self._content_left = 0

    @property
    def contents(self) -> Contents:
        return Contents(self._bytes, self._entries)

    def skip_content(self) -> int:
        """Returns how many bytes of the current file are yet to come. They must then not be passed to ``scan``."""
        left = self._content_left
        self._content_left = 0
        return left

    def scan(self, data: bytes) -> int:
        """Returns how many leading bytes were accepted. Pass the rest again, with more. Raises ``ValueError``."""
        offset = self._content_left
        while offset + BLOCK <= len(data):
            content_start = offset + BLOCK
            header = data[offset:content_start]
            if header.startswith(_ENDS):
                self.ended = True
                break
            size = member_size(header)
            if header[_TYPE] == _EXTENDED:
                if size > _MAX_EXTENDED:
                    raise ValueError("oversized header")
                if content_start + size > len(data):
                    break
                self._extended = pax_records(data[content_start : content_start + size])
            else:
                size = int(self._extended.get(b"size", size))
                self._check(header, size)
                self._add_member(header, size)
            offset = content_start + padded(size)
        self._content_left = max(0, offset - len(data))
        return min(offset, len(data))

    def _add_member(self, header: bytes, size: int) -> None:
        is_root_directory = self.count == 0 and header[_TYPE] == _DIRECTORY
        if not is_root_directory:
            self._entries += 1
            if self._on_file is not None:
                self._on_file(self._file(header, size))
        self._bytes += size
        self.count += 1
        self._extended = {}

    def _file(self, header: bytes, size: int) -> SavedFile:
        path = b"/".join(self._inside(self._name(header))[len(self._root) :])
        mode = _TYPE_BITS[header[_TYPE] - _FILE] | stat.S_IMODE(_octal(header[_MODE]))
        link = self._extended.get(b"linkpath", _text(header[_LINK_NAME])) if stat.S_ISLNK(mode) else b""
        return SavedFile(
            path=path.decode(errors="surrogateescape"),
            mode=mode,
            size=int(self._extended.get(b"GNU.sparse.realsize", size)),
            modified=float(self._extended.get(b"mtime") or _octal(header[_TIME])),
            link=link.decode(errors="surrogateescape"),
        )

    def _name(self, header: bytes) -> bytes:
        pieces = (_text(header[_PREFIX]), _text(header[_NAME]))
        header_name = b"/".join(piece for piece in pieces if piece)
        name = self._extended.get(b"path", header_name)
        return self._extended.get(b"GNU.sparse.name", name)

    def _check(self, header: bytes, size: int) -> None:
        kind = header[_TYPE]
        name = self._name(header)
        path = self._inside(name)
        may_have_content = kind == _FILE and not name.endswith(b"/")
        if kind not in _SUPPORTED_TYPES or size < 0 or (size and not may_have_content):
            raise BadMember(f"{name.decode(errors='replace')} has an unsupported type")
        parent = path[:-1]
        is_parent_open = parent == self._directory[: len(parent)]
        is_special_root = path == self._root and kind not in (_FILE, _DIRECTORY)
        if not is_parent_open or is_special_root:
            raise BadMember(f"{name.decode(errors='replace')} could lead outside its volume through a link")
        if kind == _HARD_LINK:
            self._inside(self._extended.get(b"linkpath", _text(header[_LINK_NAME])))
        self._directory = path if kind == _DIRECTORY else parent

    def _inside(self, name: bytes) -> list[bytes]:
        path = name.removesuffix(b"/").split(b"/")
        if path[: len(self._root)] != self._root or b".." in path or b"\0" in name:
            raise BadMember(f"{name.decode(errors='replace')} lies outside its volume")
        return path
