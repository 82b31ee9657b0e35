"""Encodes the metrics of nodes and containers for a recording, and downsamples old metrics.

The layout is columnar: one entry holds one metric, such as CPU, for all containers on a node.
"""

from __future__ import annotations

import math
import sys
from array import array
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cached_property
from itertools import repeat
from types import MappingProxyType
from typing import Any

import msgspec
from msgspec.structs import replace

from backends.history.recording.chunks import REMOVED, Chunk
from backends.history.recording.errors import InvalidContent
from backends.history.recording.values import MAX_INT, decode, encode
from backends.model.load import Load, NodeLoad

#: Milliseconds between samples after downsampling.
THINNED_INTERVAL = 300_000
#: Maximum number of containers whose metrics a reader accepts for one point in time.
MAX_CONTAINERS = 300_000
#: Columns besides the fields of ``Load``: the node's own metrics, and the containers' IDs.
_NODE, _NAMES = "node", "names"
#: Fields that vary between samples. Each is stored as the upper half of a 32-bit float; downsampling keeps its peak.
_ROUNDED = ("cpu", "memory", "received", "sent", "read", "written", "throttled")
_LOAD_FIELDS = msgspec.structs.fields(Load)


def add_sample(chunk: Chunk, node_id: str, time: int, load: NodeLoad | None) -> None:
    """Appends one sample of a node's metrics to ``chunk``, a batch of entries to be stored.

    ``load`` holds the metrics. Pass ``None`` to record that the node has stopped reporting metrics.
    """
    chunk.add(encode((node_id, _NODE)), time, encode(replace(load, containers={})) if load else REMOVED)
    if load is None or not load.containers:
        return
    chunk.add(encode((node_id, _NAMES)), time, encode(list(load.containers)))
    columns = zip(*map(msgspec.structs.astuple, load.containers.values()), strict=True)
    for name, column in zip(Load.__struct_fields__, columns, strict=True):
        numbers = [number if abs(number) <= 2**63 else 0 for number in column]
        chunk.add(encode((node_id, name)), time, _rounded(numbers) if name in _ROUNDED else encode(numbers))


def _rounded(numbers: Sequence[float]) -> bytes:
    """Encodes each number in two bytes, by dropping the two least significant bytes of its 32-bit float.

    The result holds the first byte of every number, followed by the second byte of every number. The first bytes are
    similar, so this order compresses well.
    """
    floats = array("f", numbers)
    if sys.byteorder == "little":
        floats.byteswap()
    data = floats.tobytes()
    return data[0::4] + data[1::4]


def _expanded(data: bytes) -> Sequence[float]:
    count = len(data) // 2
    whole = bytearray(4 * count)
    whole[0::4], whole[1::4] = data[:count], data[count : 2 * count]
    floats = array("f", whole)
    if sys.byteorder == "little":
        floats.byteswap()
    if floats and (not math.isfinite(sum(floats)) or max(map(abs, floats)) > MAX_INT):
        raise InvalidContent("a metric is out of range")
    return floats


class StoredSample:
    """A node's recorded metrics at one point in time.

    They are decoded on first access, which raises ``InvalidContent`` if the data is damaged.
    """

    def __init__(self, time: int) -> None:
        self.time = time
        self.stored: dict[str, bytes] = {}

    @cached_property
    def node(self) -> NodeLoad | None:
        """The metrics of the node itself, without those of its containers.

        ``None`` if this sample only records that the node stopped reporting metrics.
        """
        return decode(NodeLoad, self.stored[_NODE]) if self.stored.get(_NODE) else None

    @cached_property
    def _names(self) -> list[str]:
        names = decode(list[str], self.stored[_NAMES]) if _NAMES in self.stored else []
        if len(names) > MAX_CONTAINERS:
            raise InvalidContent("it has metrics of too many containers")
        return names

    @cached_property
    def _columns(self) -> list[Sequence[Any]]:
        columns: list[Sequence[Any]] = []
        for field in _LOAD_FIELDS:
            data = self.stored.get(field.name)
            if data is None:
                columns.append(list(repeat(field.default, len(self._names))))
            elif field.name in _ROUNDED:
                columns.append(list(map(int, _expanded(data))) if field.type is int else _expanded(data))
            else:
                columns.append(decode(list[field.type], data))  # type: ignore[name-defined]
        if any(len(column) != len(self._names) for column in columns):
            raise InvalidContent("the columns of a sample differ in length")
        return columns

    def whole(self) -> NodeLoad | None:
        if self.node is None:
            return None
        containers = dict(zip(self._names, map(Load, *self._columns, strict=False), strict=True))
        return replace(self.node, containers=MappingProxyType(containers))

    def container(self, name: str) -> Load | None:
        if encode(name) not in self.stored.get(_NAMES, b"") or name not in self._names:
            return None
        index = self._names.index(name)
        return Load(*(column[index] for column in self._columns))


def samples_of(chunks: Iterable[Chunk]) -> Mapping[str, Sequence[StoredSample]]:
    """Returns the metrics samples stored in ``chunks``, by node ID and oldest first."""
    by_node: dict[str, dict[int, StoredSample]] = {}
    keys: dict[bytes, tuple[str, str]] = {}
    for chunk in chunks:
        for key, time, value in zip(chunk.keys, chunk.times, chunk.values, strict=True):
            node_id, column = keys.get(key) or keys.setdefault(key, decode(tuple[str, str], key))
            samples = by_node.setdefault(node_id, {})
            (samples.get(time) or samples.setdefault(time, StoredSample(time))).stored[column] = value
    return {node_id: [samples[time] for time in sorted(samples)] for node_id, samples in by_node.items()}


def thinned(chunk: Chunk) -> Chunk:
    """Downsamples each node's metrics to one sample every five minutes (``THINNED_INTERVAL``).

    Each new sample holds the peak values of its interval.
    """
    result = Chunk()
    for node_id, samples in samples_of([chunk]).items():
        for group in _intervals(samples):
            loads = [load for sample in group if (load := sample.whole()) is not None]
            add_sample(result, node_id, group[-1].time, _peak(loads) if group[-1].node else None)
    return result


def _intervals(samples: Sequence[StoredSample]) -> Iterator[list[StoredSample]]:
    groups: dict[int, list[StoredSample]] = {}
    for sample in samples:
        groups.setdefault(sample.time // THINNED_INTERVAL, []).append(sample)
    return iter(groups.values())


def _peak(loads: Sequence[NodeLoad]) -> NodeLoad:
    containers = {}
    for name, last in loads[-1].containers.items():
        own = [load.containers[name] for load in loads if name in load.containers]
        columns = dict(zip(Load.__struct_fields__, zip(*map(msgspec.structs.astuple, own), strict=True), strict=True))
        containers[name] = replace(last, **{field: max(columns[field]) for field in _ROUNDED})
    cpu, memory_used = max(load.cpu for load in loads), max(load.memory_used for load in loads)
    return replace(loads[-1], containers=containers, cpu=cpu, memory_used=memory_used)
