"""Removes secrets from Docker objects before they are recorded.

It walks all fields generically, so fields that are added to the model later are covered too.
"""

from __future__ import annotations

import dataclasses
import math
import re
from collections.abc import Callable, Mapping, Sequence
from functools import cache, lru_cache
from typing import Any, cast

import msgspec

from backends.history.recording.values import MAX_FLOAT, MAX_INT
from backends.model import Service, Volume
from backends.state.alarms import Alarm
from backends.state.secrets import orphan_secrets, service_id_of, volume_secrets
from backends.util.redaction import (
    HIDDEN,
    NO_SECRETS,
    RedactionCache,
    SecretValues,
    is_secret_name,
    masked,
    redacted_arguments,
    redacted_text,
    redacted_value,
    secrets_of,
)

#: Cache size per function. Most strings recur, and redacting one takes far longer than looking it up.
_CACHED = 50_000
#: Number of removed services whose secrets are remembered, since their containers and events outlast them.
_MAX_REMOVED = 1000
#: Strings are truncated to this many characters.
_MAX_TEXT = 65_536
_END_OF_KEY = re.compile(r"-----END [A-Z ]{0,20}PRIVATE KEY")
_BASE64_LINE = re.compile(r"(?<![A-Za-z0-9+/=])[A-Za-z0-9+/=]++$", re.MULTILINE)


class Redactor:
    """A callable that returns a deep copy of its argument, with secrets redacted.

    It also clamps numbers and truncates long strings. Otherwise they would fail validation when the recording is read.
    """

    def __init__(self) -> None:
        self._text: Callable[[str], str] = lru_cache(_CACHED)(_text)
        self._pair: Callable[[str, str], tuple[str, str]] = lru_cache(_CACHED)(self._redacted_pair)
        self._is_secret_name = lru_cache(_CACHED)(is_secret_name)
        self._arguments = lru_cache(_CACHED)(_arguments)
        self._secret_fields: Callable[[type], tuple[str, ...]] = cache(_secret_fields)
        self._cache = RedactionCache()
        self._services: Mapping[str, Service] = {}
        self._known: dict[str, tuple[Service, SecretValues, SecretValues]] = {}
        """By service ID: the service, its secrets, and those together with the previous ones."""

    def __call__[T](self, value: T) -> T:
        result = self._walk(masked(value, self.secrets(value), self._cache))
        # The cached patterns tell quickly that most objects have no secret of their own.
        if isinstance(value, msgspec.Struct) and service_id_of(value) not in self._known and result != value:
            result = masked(result, secrets_of(value, cache=self._cache), self._cache)
        return cast("T", result)

    def note(self, services: Mapping[str, Service]) -> None:
        """Learns the secrets of the current services, to hide them in their tasks, containers and events too."""
        if services is self._services:
            return
        self._services = services
        for id, service in services.items():
            seen, old, both = self._known.get(id, (None, NO_SECRETS, NO_SECRETS))
            if seen is not service and seen != service:
                new = secrets_of(service, cache=self._cache)
                self._known[id] = service, new, both if new == old else new | old
        if len(self._known) > len(services) + _MAX_REMOVED:
            for id in [id for id in self._known if id not in services][: -_MAX_REMOVED // 2]:
                del self._known[id]

    def secrets(self, value: object) -> SecretValues:
        """Returns the secrets of an object's service."""
        if isinstance(value, Volume):
            return volume_secrets(value, self._services)
        known = self._known.get(value.key.id if isinstance(value, Alarm) else service_id_of(value))
        return known[2] if known else orphan_secrets(value)

    def _walk(self, value: Any) -> Any:
        kind = type(value)
        if kind is str:
            return value if _is_plain(value) else self._text(value)
        if kind is float:
            return value if abs(value) <= MAX_FLOAT else 0.0 if math.isnan(value) else math.copysign(MAX_FLOAT, value)
        if kind is int:
            return max(-(2**63), min(value, MAX_INT))
        if value is None or kind is bool:
            return value
        if isinstance(value, msgspec.Struct):
            fields = dict(zip(value.__struct_fields__, map(self._walk, msgspec.structs.astuple(value)), strict=True))
            if isinstance(value, Service):  # the command determines which of the arguments are passwords
                fields["args"] = self._arguments(value.args, value.command)
            for name in self._secret_fields(kind):
                fields[name] = fields[name] and HIDDEN if isinstance(fields[name], str) else fields[name]
            return kind(**fields)
        if kind is tuple or kind is list:
            is_text = value and all(type(member) is str for member in value)
            return self._arguments(tuple(value), ()) if is_text else tuple(map(self._walk, value))
        if isinstance(value, Mapping):
            return dict(map(self._item, value.keys(), value.values(), strict=True))
        if isinstance(value, tuple):
            return kind(*map(self._walk, value))
        if isinstance(value, frozenset):
            return frozenset(map(self._walk, value))
        if dataclasses.is_dataclass(kind):
            return kind(**{field.name: self._walk(getattr(value, field.name)) for field in dataclasses.fields(kind)})
        return value

    def _item(self, key: Any, value: Any) -> tuple[Any, Any]:
        if type(key) is str and type(value) is str:
            return self._pair(key, value)
        if type(key) is str and type(value) in (tuple, list) and all(type(member) is str for member in value):
            value = [self._pair(key, member)[1] for member in value]
        return self._walk(key), self._walk(value)

    def _redacted_pair(self, name: str, value: str) -> tuple[str, str]:
        is_public = _is_plain(value) and not self._is_secret_name(name)
        return self._text(name), value if is_public else _storable(redacted_value(name, value))


def redacted_lines(
    lines: Sequence[str], environment: Sequence[str] = (), known: SecretValues = NO_SECRETS
) -> list[str]:
    """Redacts secrets in a container's log lines.

    The lines are processed together, because a private key spans several lines.

    ``environment`` holds the container's environment variables and command line. Each secret value in it is hidden
    wherever it appears in the log, even without the variable's name. So are the ``known`` secrets.
    """
    text = "\n".join(lines)
    if (end := _END_OF_KEY.search(text)) and "-----BEGIN" not in text[: end.start()]:  # the lines start within a key
        text = _BASE64_LINE.sub(HIDDEN, text[: end.start()]) + text[end.start() :]
    text = (secrets_of({"Args": environment}) | known).text(text)
    return [_storable(line) for line in redacted_text(text).split("\n")] if lines else []


def _secret_fields(kind: type[msgspec.Struct]) -> tuple[str, ...]:
    return tuple(filter(is_secret_name, kind.__struct_fields__))


def _is_plain(text: str) -> bool:
    """Returns whether ``text`` is empty or a short alphanumeric word, such as an ID, that needs no redaction."""
    return not text or (len(text) <= 64 and text.isalnum())


def _text(text: str) -> str:
    return _storable(redacted_text(text))


def _arguments(arguments: tuple[str, ...], program: tuple[str, ...]) -> tuple[str, ...]:
    return tuple(map(_storable, redacted_arguments(arguments, program)))


def _storable(text: str) -> str:
    return text[:_MAX_TEXT].encode(errors="replace").decode()
