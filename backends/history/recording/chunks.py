"""Encodes and decodes the data in a recording's SQLite rows.

Each row holds a "chunk": a compressed list of (key, time, value) entries. Times are Unix times in milliseconds.
"""

from __future__ import annotations

import math
import zlib
from collections.abc import Iterable, Iterator, Sequence
from itertools import compress

import msgspec

from backends.history.recording.errors import InvalidContent

#: Maximum size of one value, in bytes. The largest real ones are networks with thousands of endpoints.
MAX_VALUE = 4 << 20
#: Size in bytes at which the writer splits a chunk, and the maximum decompressed size that the reader accepts.
SPLIT_AT, MAX_CHUNK = 16 << 20, 32 << 20
#: Latest valid time, in the year 2920.
MAX_TIME = 30_000_000_000_000
#: The value of an entry that removes its key.
REMOVED = b""
#: Upper bound of the bytes that an entry takes besides its key and value.
_ENTRY_OVERHEAD = 64


def milliseconds(seconds: float) -> int:
    """Converts a Unix time in seconds to whole milliseconds, rounded down and clamped to 0..``MAX_TIME``.

    Adding 0.01 compensates for floating-point error, so that ``milliseconds(ms / 1000) == ms``.
    """
    return math.floor(min(seconds * 1000 + 0.01, MAX_TIME)) if seconds > 0 else 0


class Chunk(msgspec.Struct):
    """A batch of recorded (key, time, value) entries, stored as parallel lists.

    Entries with the same key are in time order.
    """

    keys: list[bytes] = []
    times: list[int] = []
    """When each entry was recorded."""
    values: list[bytes] = []
    occurred: list[int] = []
    """For Docker events, when each one happened, which may be before it was recorded. Empty for other data."""

    def add(self, key: bytes, time: int, value: bytes) -> None:
        self.keys.append(key)
        self.times.append(time)
        self.values.append(value)

    @property
    def size(self) -> int:
        return sum(map(len, self.values)) + sum(map(len, self.keys)) + _ENTRY_OVERHEAD * len(self.keys)

    def select(self, indexes: Sequence[int]) -> Chunk:
        def of[T](column: list[T]) -> list[T]:
            return [column[index] for index in indexes] if column else []

        return Chunk(of(self.keys), of(self.times), of(self.values), of(self.occurred))

    def between(self, since: int, until: int) -> Chunk:
        """Returns the entries with times from ``since`` to ``until``, inclusive."""
        return self.select([index for index, time in enumerate(self.occurred or self.times) if since <= time <= until])

    def known_at(self, time: int) -> Iterator[tuple[bytes, bytes]]:
        """Yields the (key, value) pairs that were recorded at or before ``time``."""
        return compress(zip(self.keys, self.values, strict=True), map(time.__ge__, self.times))


def joined(chunks: Iterable[Chunk]) -> Chunk:
    whole = Chunk()
    for chunk in chunks:
        whole.keys += chunk.keys
        whole.times += chunk.times
        whole.values += chunk.values
        whole.occurred += chunk.occurred
    return whole


def packed(chunk: Chunk) -> Iterator[tuple[int, int, bytes]]:
    """Compresses a batch of recorded (key, time, value) entries into database rows.

    Yields (first time, last time, data) for each row. A large batch is split into several rows.

    Entries with the same key have similar values. They are stored next to each other, because zlib finds repetitions
    only within 32 KiB.
    """
    by_key: dict[bytes, list[int]] = {}
    for index, key in enumerate(chunk.keys):
        by_key.setdefault(key, []).append(index)
    if chunk.occurred:  # sort only events; other keys must keep the order of the dict that they came from
        by_key = dict(sorted(by_key.items()))
    parts, size = [list[int]()], 0
    for key, indexes in by_key.items():
        for index in indexes:
            if size > SPLIT_AT:
                parts.append([])
                size = 0
            parts[-1].append(index)
            size += len(key) + len(chunk.values[index]) + _ENTRY_OVERHEAD
    if not by_key:
        return
    first, last = min(chunk.occurred or chunk.times), max(chunk.times)
    for part in map(chunk.select, parts):
        part.times = [time - first for time in part.times]
        part.occurred = [time - first for time in part.occurred]
        yield first, last, zlib.compress(msgspec.msgpack.encode(part))


class _RawChunk(msgspec.Struct):
    keys: msgspec.Raw
    times: msgspec.Raw
    values: msgspec.Raw
    occurred: msgspec.Raw


_decode_columns = msgspec.msgpack.Decoder(_RawChunk).decode
_decode_bytes, _decode_times = msgspec.msgpack.Decoder(list[bytes]).decode, msgspec.msgpack.Decoder(list[int]).decode


def unpacked(first: object, last: object, data: object) -> Chunk:
    """Decompresses and validates one row of a recording. This is the reverse of ``packed()``.

    Raises ``InvalidContent`` if the row is malformed or too large, since a recording may come from an untrusted source.
    """
    if not (isinstance(first, int) and isinstance(last, int) and isinstance(data, bytes)):
        raise InvalidContent("a row has the wrong types")
    inflater = zlib.decompressobj()
    try:
        plain = inflater.decompress(data, MAX_CHUNK)
        if not inflater.eof:
            raise InvalidContent(f"a row is cut off, or expands to more than {MAX_CHUNK >> 20} MiB")
        raw = _decode_columns(plain)
        if max(len(raw.times), len(raw.occurred)) > 9 * (SPLIT_AT // _ENTRY_OVERHEAD + 2):
            raise InvalidContent("a row has too many entries")
        keys, values = _decode_bytes(raw.keys), _decode_bytes(raw.values)
        times, occurred = _decode_times(raw.times), _decode_times(raw.occurred)
    except (zlib.error, msgspec.DecodeError, RecursionError) as error:
        raise InvalidContent(str(error)) from error
    if not 0 < len(keys) == len(times) == len(values) or len(occurred) not in (0, len(keys)):
        raise InvalidContent("a row's lists differ in length")
    if not 0 <= first <= last <= MAX_TIME or min(times + occurred) < 0 or max(times + occurred) > last - first:
        raise InvalidContent("a time is out of range")
    if max(map(len, values)) > MAX_VALUE:
        raise InvalidContent(f"an object is larger than {MAX_VALUE >> 20} MiB")
    return Chunk(keys, list(map(first.__add__, times)), values, list(map(first.__add__, occurred)))
