"""Redacts a whole Docker object: a value that is a secret in one of its fields is hidden in all of them.

An object is Engine API JSON or a struct of the model. A struct's field is treated like the API's field of the same
name: ``env`` like ``Env``.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping
from functools import lru_cache, partial
from typing import Any, cast

from msgspec import Struct, structs

from backends.util.lazy_pattern import lazy_pattern
from backends.util.redaction.patterns import HIDDEN, redacted_arguments, redacted_text, redacted_value
from backends.util.redaction.values import NO_SECRETS, Sample, SecretValues

_SECRET_FIELDS = frozenset({"Data", "JoinToken", "UnlockKey", "SigningCAKey"})
_COMMANDS = frozenset({"Args", "Command", "Cmd", "Entrypoint", "Test", "HealthTest"})
#: Maps, or lists of ``NAME=value``, whose names the user chooses.
_NAMED = frozenset(
    {"Env", "Labels", "ContainerLabels", "EngineLabels", "Annotations", "Attributes", "Sysctls"}
    | {"Options", "DriverOpts", "DriverOptions", "LogOptions", "Config"}
)
_TEXTS = frozenset({"Path", "User", "Hostname", "Hosts", "ExtraHosts", "Dir", "Workdir", "WorkingDir", "Output"})
_MESSAGES = frozenset({"Err", "Error", "Message", "Reason", "Text"})
#: The fields in which a known secret is hidden. Names, images and IDs stay readable even if a password equals them.
_FREE_TEXT = _COMMANDS | _NAMED | _TEXTS | _MESSAGES | {"Action"}
#: Fields of the model that hold further structs with free text.
_NESTED = frozenset({"Healthcheck", "HealthLog", "Update"})
#: Matches ``FIELD NAME=`` for the entries in which Docker itself puts a name, an ID or a state.
_DOCKER_ENTRY = lazy_pattern(
    r"(?:\w+ com\.docker\.(?:stack\.(?:namespace|image)|swarm\.(?:node|service|task)\.(?:id|name)"
    r"|compose\.(?:project[\w.]*|service|network|volume|image|version|config-hash|depends_on))"
    r"|Config (?:Image|StopSignal)"
    r"|Attributes (?:name|oldName|image|imageID|imageRef|container|service|node|type|driver|destination|propagation"
    r"|signal|exitCode|execID|execDuration|\w+\.(?:old|new)))="
)

_Words = tuple[str, ...]
#: Rewrites the texts of a field. Its arguments are the field's name, the texts, and the program that receives them.
_Rule = Callable[[str, _Words, _Words], _Words]


class RedactionCache:
    """Remembers how texts were redacted, since most of them recur in a cluster's objects and events."""

    def __init__(self, size: int = 20_000) -> None:
        self.by_patterns = lru_cache(size)(_by_patterns)
        self.by_values = lru_cache(size)(_by_values)


def redacted[T](value: T, known: SecretValues = NO_SECRETS, cache: RedactionCache | None = None) -> T:
    """Returns a Docker object with ``***`` in place of its own secrets, and of those that are ``known``."""
    value = masked(value, secrets_of(value, cache=cache) | known, cache)
    return cast("T", _rewritten(value, cache.by_patterns if cache else _by_patterns))


def redacted_map(values: Mapping[str, str]) -> Mapping[str, str]:
    """Redacts labels or driver options."""
    return redacted({"Labels": values})["Labels"]


def secrets_of(*objects: object, cache: RedactionCache | None = None) -> SecretValues:
    """Collects the secrets in all fields of Docker objects. A word of an object's own name is no secret."""
    public = {word for each in objects for word in _name_words(each)}
    return SecretValues.found_in(samples_of(*objects, cache=cache), public)


def samples_of(*objects: object, cache: RedactionCache | None = None) -> list[Sample]:
    """Returns the free text of Docker objects, before and after redaction by patterns."""
    samples: list[Sample] = []
    by_patterns = cache.by_patterns if cache else _by_patterns

    def collect(field: str, texts: _Words, program: _Words) -> _Words:
        if field in _FREE_TEXT:
            samples.append((program + texts, program + by_patterns(field, texts, program)))
        return texts

    _rewritten(objects, collect)
    return samples


def masked[T](value: T, secrets: SecretValues, cache: RedactionCache | None = None) -> T:
    """Hides the given secrets in a Docker object. Unlike ``redacted``, it looks for no others."""
    rule = partial(cache.by_values if cache else _by_values, secrets)
    return cast("T", _rewritten(value, rule)) if secrets else value


def _name_words(value: Any) -> Iterator[str]:
    spec = (value.get("Spec") or value) if isinstance(value, Mapping) else None
    name = str(spec.get("Name", "") if isinstance(spec, Mapping) else getattr(value, "name", ""))
    yield from (name, *re.split(r"[/_.]", name))


def _by_values(secrets: SecretValues, field: str, texts: _Words, program: _Words) -> _Words:
    if field in _NAMED:
        return tuple(text if _DOCKER_ENTRY.match(f"{field} {text}") else secrets.assignment(text) for text in texts)
    if field in _MESSAGES:
        return tuple(map(secrets.message, texts))
    if field == "Action":
        action, colon, command = texts[0].partition(": ")
        return (f"{action}{colon}{secrets.text(command)}",) if action.startswith("exec_") else texts
    return tuple(secrets.words(program + texts)[len(program) :]) if field in _FREE_TEXT else texts


def _by_patterns(field: str, texts: _Words, program: _Words) -> _Words:
    if field in _SECRET_FIELDS:
        return (HIDDEN,) * len(texts)
    if field in _COMMANDS:
        return tuple(redacted_arguments(texts, program))
    if field in _NAMED:
        pairs = (text.partition("=") for text in texts)
        return tuple(f"{redacted_text(name)}{equals}{redacted_value(name, value)}" for name, equals, value in pairs)
    return tuple(map(redacted_text, texts))


def _rewritten(value: Any, rule: _Rule, field: str = "", program: _Words = ()) -> Any:
    """Returns a copy of ``value`` with ``rule`` applied to its texts. ``field`` is the key of ``value``."""
    if isinstance(value, str):
        return value and rule("Output" if field in _COMMANDS else field, (value,), ())[0]
    if isinstance(value, list | tuple):
        is_command = field in _COMMANDS and _is_words(value)
        items = rule(field, tuple(value), program) if is_command else [_rewritten(one, rule, field) for one in value]
        return list(items) if isinstance(value, list) else tuple(items)
    if isinstance(value, Struct):
        names = _free_text_fields(value.__struct_fields__)
        members = _rewritten({key: getattr(value, name) for key, name in names.items()}, rule)
        return structs.replace(value, **{names[key]: member for key, member in members.items()})
    if isinstance(value, Mapping):
        return {key: _member(value, key, rule, field) for key in value}
    return value


def _member(parent: Mapping[str, Any], key: str, rule: _Rule, field: str) -> Any:
    value = parent[key]
    if field in _NAMED and isinstance(value, str):
        return rule(field, (f"{key.replace('=', '_')}={value}",), ())[0].partition("=")[2]
    program = None
    if key in ("Args", "Cmd"):
        program = parent.get("Command") or parent.get("Entrypoint") or [parent.get("Path")]
    elif key == "Command":
        program = parent.get("Entrypoint")
    return _rewritten(value, rule, key, tuple(program) if program and _is_words(program) else ())


def _is_words(value: Any) -> bool:
    return isinstance(value, list | tuple) and all(isinstance(word, str) for word in value)


@lru_cache
def _free_text_fields(names: tuple[str, ...]) -> dict[str, str]:
    """Returns the names of a struct's fields with free text, keyed by their spelling in the Engine API."""
    return {key: name for name in names if (key := name.title().replace("_", "")) in _FREE_TEXT | _NESTED}
