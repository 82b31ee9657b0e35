"""Defines the types of data in a recording ("streams", such as ``tasks`` or ``events``), and decodes their values.

Values are MessagePack maps with the model's field names. Decoding ignores unknown fields and fills in missing ones, so
releases with different fields can read each other's files.
"""

from __future__ import annotations

import dataclasses
import math
import zlib
from collections.abc import Iterable, Mapping, Sequence
from functools import cache
from itertools import chain
from operator import attrgetter
from typing import Any, get_args, get_origin, get_type_hints

import msgspec
from msgspec.structs import replace

from backends.history.recording.errors import InvalidContent
from backends.model import Event, Snapshot
from backends.state.alarms import Alarm

#: Streams that are not part of the cluster's state. A task's log is in the stream ``LOG`` followed by the task's ID.
EVENTS, METRICS, TRAFFIC, TASK_TRAFFIC, LOG = "events", "metrics", "traffic", "task_traffic", "log/"
ALARMS = "alarms"
_FIELDS = {name: hint for name, hint in get_type_hints(Snapshot).items() if name not in ("caches", "load")}
#: The types of the keys and values of the streams that hold a mapping, and the types of those that hold one value.
MAPPINGS: dict[str, tuple[Any, ...]] = {
    name: get_args(hint) for name, hint in _FIELDS.items() if get_origin(hint) is Mapping
} | {ALARMS: (tuple[str, str, float], Alarm)}
SCALARS: dict[str, Any] = {name: hint for name, hint in _FIELDS.items() if name not in MAPPINGS}
#: The streams that are included in a key frame, the periodic full copy of the cluster's state.
STATE = (*MAPPINGS, *SCALARS)

#: Largest magnitudes. Most floats are times, and even the difference of two must be a valid date.
MAX_FLOAT, MAX_INT = 3e10, 2**64 - 1
#: Maximum objects decoded per call, including nested ones and labels. A size limit is not enough, because an empty
#: object takes only one byte in the file.
_MAX_OBJECTS = 8_000_000
_BATCH = 500_000
_TEXTS = (dict[str, str], tuple[str, ...])

encode = msgspec.msgpack.Encoder().encode


def decode_all[T](kind: type[T], values: Iterable[bytes]) -> list[T]:
    """Decodes untrusted MessagePack values as ``kind``. Raises ``InvalidContent`` for a wrong type or out-of-range
    number.
    """
    decode = _decoder(kind).decode  # type: ignore[arg-type]
    objects: list[T] = []
    checked = size = count = 0
    try:
        for value in values:
            objects.append(decode(value))
            size += len(value)
            if size > _BATCH:
                count += _check(objects[checked:])
                checked, size = len(objects), 0
                if count > _MAX_OBJECTS:
                    raise InvalidContent("it has too many objects")
    except (msgspec.DecodeError, UnicodeError, RecursionError) as error:
        raise InvalidContent(str(error)) from error
    _check(objects[checked:])
    return objects


def decode[T](kind: type[T], value: bytes) -> T:
    return decode_all(kind, (value,))[0]


def encode_event(event: Event) -> tuple[bytes, bytes]:
    """Encodes a Docker event for storage, and returns (sort key, encoded event).

    The key sorts the events of the same service and object next to each other, so that they compress well. To save
    space, ``time`` is stored as 0 if it can be computed from ``time_nano``.
    """
    parts = (event.name.partition(".")[0], event.id)
    key = b"".join(zlib.crc32(part.encode()).to_bytes(4)[:2] for part in parts)
    return key, encode(replace(event, time=0.0) if event.time == event.time_nano / 1e9 else event)


def decode_events(values: Iterable[bytes]) -> list[Event]:
    return [event if event.time else replace(event, time=event.time_nano / 1e9) for event in decode_all(Event, values)]


@cache
def _decoder(kind: Any) -> msgspec.msgpack.Decoder[Any]:
    return msgspec.msgpack.Decoder(kind, strict=False)


def _check(values: Sequence[Any]) -> int:
    """Raises ``InvalidContent`` if any number nested in ``values`` is NaN or exceeds ``MAX_INT`` or ``MAX_FLOAT``.

    Returns the number of objects nested in ``values``, so that the caller can reject a recording with too many.

    For speed, each field is checked across all values at once.
    """
    count, kinds = 0, set(map(type, values))
    for kind in kinds:
        group: Sequence[Any] = values if len(kinds) == 1 else [value for value in values if type(value) is kind]
        if kind is float or kind is int:
            if max(map(abs, group)) > (MAX_FLOAT if kind is float else MAX_INT) or math.isnan(sum(group)):
                raise InvalidContent("a number is out of range")
        elif issubclass(kind, tuple | frozenset | list):
            count += sum(map(len, group)) + _check(list(chain.from_iterable(group)))
        elif issubclass(kind, dict):
            count += _check(list(chain.from_iterable(map(dict.values, group))))
        elif issubclass(kind, msgspec.Struct) or dataclasses.is_dataclass(kind):
            nested, texts = _fields_to_check(kind)
            count += len(group) + sum(_check(list(map(getter, group))) for getter in nested)
            count += sum(sum(map(len, map(getter, group))) for getter in texts)
    return count


@cache
def _fields_to_check(kind: type) -> tuple[list[attrgetter[Any]], list[attrgetter[Any]]]:
    """Returns getters for the fields of the class ``kind`` that ``_check`` must validate after decoding.

    The first list covers the fields that may contain numbers, which are range-checked. The second list covers the
    collections of strings, whose items are only counted.
    """
    hints = get_type_hints(kind).items()
    nested = [attrgetter(name) for name, hint in hints if hint not in (str, bool, *_TEXTS)]
    return nested, [attrgetter(name) for name, hint in hints if hint in _TEXTS]
