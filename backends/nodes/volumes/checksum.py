"""Computes what ``tar -xO | cksum`` prints for a POSIX archive, without expanding the holes of sparse files."""

from __future__ import annotations

import functools
import zlib
from array import array
from collections.abc import Callable, Generator

from backends.util.errors import BackendError

_BLOCK, _MAX_HEADER, _ONES = 512, 16 << 20, 0xFFFFFFFF
_ZEROS = memoryview(bytes(64 << 10))
#: cksum and zlib use the same polynomial, in opposite bit orders.
_MIRRORED = bytes(int(f"{byte:08b}"[::-1], 2) for byte in range(256))


class ContentChecksum:
    """The checksum of an archive's file contents. It does not depend on where a file system has holes."""

    def __init__(self) -> None:
        self._crc, self._stored, self._holes = _ONES, 0, 0
        self._chunk, self._offset = b"", 0
        self._parser = self._members()

    def update(self, chunk: bytes) -> None:
        self._chunk, self._offset = chunk, 0
        try:
            next(self._parser, None)
        except (ValueError, OverflowError) as error:
            raise BackendError("The stream is not a valid POSIX tar archive.", original=str(error)) from error

    @property
    def text(self) -> str:
        size = self._stored + self._holes
        crc = zlib.crc32(size.to_bytes(16, "little").rstrip(b"\0").translate(_MIRRORED), self._crc)
        return f"{int.from_bytes(crc.to_bytes(4, 'little').translate(_MIRRORED))} {size}"

    @property
    def is_mostly_holes(self) -> bool:
        """Whether expanding the holes would take longer than transferring the archive again."""
        return self._holes > self._stored + (64 << 20)

    def _members(self) -> Generator[None]:
        extended: dict[bytes, bytes] = {}
        while any(header := (yield from self._read(_BLOCK))):
            size = int(extended.get(b"size", 0)) or int(header[124:136].strip(b"\0 ") or b"0", 8)
            if header[156] in b"\x0007":  # regular files
                length = extended.get(b"GNU.sparse.realsize")
                yield from self._sparse(int(length)) if length else self._take(size, self._add)
                extended = {}
            else:
                body = yield from self._read(size)
                extended = pax_records(body) if header[156] in b"x" else {}
            yield from self._read(-size % _BLOCK)

    def _sparse(self, length: int) -> Generator[None]:
        """Reads GNU's format 1.0: lines with the number of regions and each one's offset and size, then their data."""
        numbers, rest, end = array("Q"), b"", 0
        while not numbers or len(numbers) <= 2 * numbers[0]:
            *lines, rest = (rest[-_BLOCK:] + (yield from self._read(_BLOCK))).split(b"\n")
            numbers.extend(map(int, lines))
        for index in range(1, 2 * numbers[0], 2):
            offset, size = numbers[index : index + 2]
            self._add_hole(offset - end)
            yield from self._take(size, self._add)
            end = offset + size
        self._add_hole(length - end)

    def _take(self, size: int, use: Callable[[bytes], None]) -> Generator[None]:
        """Passes the next ``size`` bytes to ``use``, and yields whenever it needs another chunk."""
        while size > 0:
            if piece := self._chunk[self._offset : self._offset + size]:
                self._offset, size = self._offset + len(piece), size - len(piece)
                use(piece)
            else:
                yield

    def _read(self, size: int) -> Generator[None, None, bytes]:
        if size > _MAX_HEADER:
            raise ValueError("a header is too long")
        pieces: list[bytes] = []
        yield from self._take(size, pieces.append)
        return b"".join(pieces)

    def _add(self, data: bytes) -> None:
        self._crc, self._stored = zlib.crc32(data.translate(_MIRRORED), self._crc), self._stored + len(data)

    def _add_hole(self, size: int) -> None:
        if not 0 <= size < 1 << 63:
            raise ValueError("a sparse file has an invalid map")
        state = zlib.crc32(_ZEROS[: size % len(_ZEROS)], self._crc) ^ _ONES
        for bit in range(len(_ZEROS).bit_length() - 1, size.bit_length()):
            if size >> bit & 1:
                state = _product(state, _zeros_factor(bit))
        self._crc, self._holes = state ^ _ONES, self._holes + size


def pax_records(data: bytes) -> dict[bytes, bytes]:
    """Parses an extended header, whose records are ``LENGTH KEY=VALUE``."""
    records, start = {}, 0
    while start < len(data):
        space = data.index(b" ", start)
        if (end := start + int(data[start:space])) <= space:
            raise ValueError("invalid record")
        key, value = data[space + 1 : end - 1].split(b"=", 1)
        records[key], start = value, end
    return records


@functools.cache
def _zeros_factor(bit: int) -> int:
    """Returns the polynomial by which ``2 ** bit`` zero bytes multiply a CRC's state. For one byte, that is x^8."""
    return _product(_zeros_factor(bit - 1), _zeros_factor(bit - 1)) if bit else 1 << (31 - 8)


def _product(left: int, right: int) -> int:
    """Multiplies two polynomials modulo that of CRC-32. Bit 31 is the constant term."""
    product = 0
    for bit in range(32):
        product = (product >> 1) ^ (0xEDB88320 * (product & 1)) ^ (right * (left >> bit & 1))
    return product
