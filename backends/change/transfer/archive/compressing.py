"""Compresses a backup with gzip or zstd, and decompresses one, in a single pass and in bounded memory."""

from __future__ import annotations

import zlib
from types import ModuleType
from typing import BinaryIO, Protocol

from backends.change.transfer.archive.suffixes import codec_of
from backends.util.errors import BackendError

#: The second form of zstd is a skippable frame, with which ``pzstd`` starts.
_MAGICS = {b"\x1f\x8b": "gzip", b"\x28\xb5\x2f\xfd": "zstd", b"\x50\x2a\x4d\x18": "zstd"}
_MAGIC_SIZE = 4
_GZIP_FRAMING = 16 + zlib.MAX_WBITS
#: Services may be stopped while a backup is written.
_FAST = 1
_INPUT = 1 << 18


class BadStream(Exception):
    """Compressed data that cannot be decompressed."""


class CutStream(BadStream):
    """Compressed data that lacks its end."""


class Compressor(Protocol):
    def compress(self, data: bytes, /) -> bytes: ...

    def flush(self) -> bytes: ...


def _zstd() -> ModuleType:
    try:
        from compression import zstd
    except ImportError:
        hint = "Use gzip, or pipe the backup through the zstd program."
        raise BackendError("This Python was built without zstd.", hint=hint) from None
    return zstd


def compressor_for(path: str) -> Compressor | None:
    """Chooses by the file's name. Raises ``BackendError``."""
    codec = codec_of(path)
    if codec == "zstd":
        zstd = _zstd()
        options = {zstd.CompressionParameter.compression_level: _FAST, zstd.CompressionParameter.checksum_flag: 1}
        compressor: Compressor = zstd.ZstdCompressor(options=options)
        return compressor
    return zlib.compressobj(_FAST, wbits=_GZIP_FRAMING) if codec else None


class _GzipMember:
    """Gives zlib the interface of ``ZstdDecompressor``."""

    def __init__(self) -> None:
        self._zlib = zlib.decompressobj(_GZIP_FRAMING)
        self.needs_input = True
        self.eof = False
        self.unused_data = b""

    def decompress(self, data: bytes, limit: int) -> bytes:
        output = self._zlib.decompress(self._zlib.unconsumed_tail + data, limit)
        self.needs_input = len(output) < limit
        self.eof = self._zlib.eof
        self.unused_data = self._zlib.unused_data
        return output


class PlainStream:
    """The uncompressed bytes of a file or pipe. The content tells whether it is compressed, never the name."""

    def __init__(self, file: BinaryIO) -> None:
        self.codec = ""
        """``gzip``, ``zstd`` or empty. Known after the first read."""
        self.stored = 0
        """Bytes taken from the file."""
        self.position = 0
        """Bytes returned."""
        self._file = file
        self._input = b""
        self._member: _GzipMember | None = None

    def read(self, limit: int) -> bytes:
        """Blocks until it has any bytes, or has reached the end. Raises ``BadStream`` and ``BackendError``."""
        if not self.stored:
            self._detect()
        data = self._decompress(limit) if self.codec else self._take(limit)
        self.position += len(data)
        return data

    def _detect(self) -> None:
        start = b""
        while len(start) < _MAGIC_SIZE and (data := self._take(_MAGIC_SIZE)):
            start += data
        self._input = start
        self.codec = next((codec for magic, codec in _MAGICS.items() if start.startswith(magic)), "")

    def _take(self, limit: int) -> bytes:
        if data := self._input:
            self._input = b""
        else:
            data = self._file.read(limit)
            self.stored += len(data)
        return data

    def _decompress(self, limit: int) -> bytes:
        error_type = _zstd().ZstdError if self.codec == "zstd" else zlib.error
        while member := self._member or self._next_member():
            data = b""
            if member.needs_input and not (data := self._take(_INPUT)):
                raise CutStream
            try:
                output = member.decompress(data, limit)
            except error_type as error:
                raise BadStream(error) from error
            if member.eof:
                self._input = member.unused_data
                self._member = None
            if output:
                return output
        return b""

    def _next_member(self) -> _GzipMember | None:
        """Zeros may follow a member, as on a tape."""
        while data := self._take(_INPUT):
            self._input = data.lstrip(b"\0")
            if self._input:
                self._member = _zstd().ZstdDecompressor() if self.codec == "zstd" else _GzipMember()
                break
        return self._member
