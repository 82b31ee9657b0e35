"""Decodes Engine API JSON into typed structs, and tolerates malformed parts.

Valid responses take a fast path; others are repaired first. If a field is invalid, only that field is dropped. If an
item of a list is invalid, only that item is dropped.

The structs use the Engine API's field names. Every list and map field allows ``None``, because Go writes nil slices and
maps as ``null``. Their modules do not import ``annotations`` from ``__future__``: msgspec would have to compile each
field's type during start-up.
"""

from __future__ import annotations

import types
from collections.abc import Iterator
from functools import cached_property
from typing import Any, Union, get_args, get_origin

import msgspec

from backends.util.errors import BadResponse
from backends.util.keys import TYPING


class Wire(msgspec.Struct, gc=False):
    """Base of the structs that mirror the Engine's JSON; unknown keys are skipped, all fields have defaults."""


_ARRAY = msgspec.json.Decoder(list[msgspec.Raw] | None)
#: Types of Go's ``map[string]string`` and ``[]string``.
StrMap = dict[str, str] | None
StrList = list[str] | None


class _Unrepairable(Exception):
    """Raised when a malformed value in an API response cannot be converted to the expected type."""


def _malformed(error: Exception) -> BadResponse:
    return BadResponse("The engine's response is not the expected JSON.", original=str(error))


def _loads(data: bytes) -> object:
    """Decodes any JSON, replacing invalid UTF-8 instead of failing."""
    try:
        # Replace invalid UTF-8 first: it raises UnicodeDecodeError or, since msgspec 0.23, DecodeError.
        return msgspec.json.decode(data.decode("utf-8", "replace"))
    except (msgspec.DecodeError, RecursionError, UnicodeError) as error:
        raise _malformed(error) from error


def _repair(value: object, expected: Any) -> object:
    """Returns the JSON ``value`` without the parts that do not match the type ``expected``.

    Raises ``_Unrepairable`` if nothing usable is left.
    """
    try:
        msgspec.convert(value, expected, strict=False)
        return value
    except msgspec.ValidationError, RecursionError:
        pass
    origin = get_origin(expected)
    if origin in (Union, types.UnionType):
        return _repair(value, next(a for a in get_args(expected) if a is not type(None)))
    if isinstance(expected, type) and issubclass(expected, msgspec.Struct) and isinstance(value, dict):
        return _repair_fields(value, expected)
    if origin is list and isinstance(value, list):
        return [m for m in (_try_repair(v, get_args(expected)[0]) for v in value) if m is not _NOTHING]
    if origin is dict and isinstance(value, dict):
        pairs = ((k, _try_repair(v, get_args(expected)[1])) for k, v in value.items())
        return {k: v for k, v in pairs if v is not _NOTHING}
    if expected is str and not isinstance(value, list | dict):
        return "" if value is None else str(value)
    raise _Unrepairable


_NOTHING = object()


def _try_repair(value: object, expected: Any) -> object:
    try:
        return _repair(value, expected)
    except _Unrepairable:
        return _NOTHING


def _repair_fields(value: dict[str, object], expected: type[msgspec.Struct]) -> dict[str, object]:
    valid = {}
    for field in msgspec.structs.fields(expected):
        if field.encode_name in value:
            part = _try_repair(value[field.encode_name], field.type)
            if part is not _NOTHING:
                valid[field.encode_name] = part
    return valid


def convert[W: Wire](value: object, expected: type[W]) -> W:
    """Builds a struct of type ``expected`` from a decoded JSON object.

    Fields that cannot be converted to their declared type are ignored. Raises ``BadResponse`` if ``value`` is not a
    JSON object.
    """
    try:
        return msgspec.convert(_repair(value, expected), expected, strict=False)
    except (_Unrepairable, msgspec.ValidationError) as error:
        raise _malformed(error) from error


class ObjectDecoder[W: Wire]:
    """Decodes a JSON object from the Engine API into a struct, dropping fields that have the wrong type."""

    def __init__(self, expected: type[W]) -> None:
        self._type = expected

    @cached_property
    def _decoder(self) -> msgspec.json.Decoder[W]:
        return msgspec.json.Decoder(self._type)

    def decode(self, data: bytes | msgspec.Raw) -> W:
        """Decodes one JSON object, dropping invalid fields; raises ``BadResponse`` if it is not an object."""
        try:
            return self._decoder.decode(data)
        except msgspec.DecodeError, UnicodeDecodeError, RecursionError:
            return convert(_loads(bytes(data)), self._type)

    def decode_lines(self, data: bytes) -> list[W]:
        """Decodes one object per line (NDJSON); skips empty lines. Raises ``BadResponse`` for a malformed line."""
        try:
            return self._decoder.decode_lines(data)
        except msgspec.DecodeError, UnicodeDecodeError, RecursionError:
            return [self.decode(line) for line in data.splitlines() if line.strip()]


class ListDecoder[W: Wire]:
    """Decodes a JSON array (or ``null``) of objects."""

    def __init__(self, expected: type[W]) -> None:
        self._item_decoder = ObjectDecoder(expected)

    def decode(self, data: bytes) -> Iterator[W]:
        """Yields the valid objects of a JSON array one at a time, which keeps memory use low for long lists.

        Raises ``BadResponse`` for anything but a JSON array or ``null``.
        """
        try:
            parts = _ARRAY.decode(data)
        except msgspec.DecodeError, UnicodeDecodeError, RecursionError:
            loaded = _loads(data)
            if not isinstance(loaded, list):
                raise BadResponse(
                    "The engine's response is not the expected list.", original=str(loaded)[:400]
                ) from None
            parts = [msgspec.Raw(msgspec.json.encode(item)) for item in loaded]
        for part in parts or ():
            TYPING.before_step_on_thread()
            try:
                decoded = self._item_decoder.decode(part)
            except BadResponse:
                continue
            yield decoded
