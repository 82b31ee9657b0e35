"""Redacts a whole Docker object: a value that is a secret in one of its fields is hidden in all of them.

An object is Engine API JSON or a struct of the model. A struct's field is treated like the API's field of the same
name: ``env`` like ``Env``.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import cache
from typing import Any, TypeVar, cast

from msgspec import Struct, structs

from backends.redaction.patterns import HIDDEN, redacted_arguments, redacted_text, redacted_value
from backends.redaction.values import NO_SECRETS, Sample, SecretValues

T = TypeVar("T")

_SECRET_FIELDS = frozenset({"Data", "JoinToken", "UnlockKey", "SigningCAKey"})
_COMMANDS = frozenset({"Args", "Command", "Cmd", "Entrypoint", "Test", "HealthTest"})
#: Maps, or lists of ``NAME=value``, whose names the user chooses.
_NAMED = frozenset(
    {"Env", "Labels", "ContainerLabels", "EngineLabels", "Annotations", "Attributes", "Sysctls"}
    | {"Options", "DriverOpts", "DriverOptions", "LogOptions", "Config"}
)
_TEXTS = frozenset(
    {"Path", "User", "Hostname", "Dir", "Workdir", "WorkingDir"}
    | {"Err", "Error", "Message", "Reason", "Output", "Action", "Text"}
)
#: The fields in which a known secret is hidden. Names, images and IDs stay readable even if a password equals them.
_FREE_TEXT = _COMMANDS | _NAMED | _TEXTS
#: Fields of the model that hold further structs with free text.
_NESTED = frozenset({"Healthcheck", "HealthLog", "Update"})
_DOCKER_LABELS = ("com.docker.stack.", "com.docker.swarm.", "com.docker.compose.")

#: Rewrites the texts of a field. Its arguments are the field's name, the texts, and the program that receives them.
_Rule = Callable[[str, Sequence[str], Sequence[str]], Sequence[str]]


def redacted(value: T, known: SecretValues = NO_SECRETS) -> T:
    """Returns a Docker object with ``***`` in place of its own secrets, and of those that are ``known``."""
    return cast("T", _rewritten(masked(value, secrets_of(value) | known), _by_patterns))


def redacted_map(values: Mapping[str, str]) -> Mapping[str, str]:
    """Redacts labels or driver options."""
    return redacted({"Labels": values})["Labels"]


def secrets_of(*objects: object) -> SecretValues:
    """Collects the secrets in all fields of Docker objects. A word of an object's own name is no secret."""
    return SecretValues.found_in(samples_of(*objects), {word for each in objects for word in _name_words(each)})


def samples_of(*objects: object) -> list[Sample]:
    """Returns the free text of Docker objects, before and after redaction by patterns."""
    samples: list[Sample] = []

    def collect(field: str, texts: Sequence[str], program: Sequence[str]) -> Sequence[str]:
        if field in _FREE_TEXT:
            samples.append(((*program, *texts), (*program, *_by_patterns(field, texts, program))))
        return texts

    _rewritten(objects, collect)
    return samples


def masked(value: T, secrets: SecretValues) -> T:
    """Hides the given secrets in a Docker object. Unlike ``redacted``, it looks for no others."""

    def mask(field: str, texts: Sequence[str], program: Sequence[str]) -> Sequence[str]:
        if field in _NAMED:
            return [*map(secrets.assignment, texts)]
        return secrets.words((*program, *texts))[len(program) :] if field in _FREE_TEXT else texts

    return cast("T", _rewritten(value, mask)) if secrets else value


def _name_words(value: Any) -> Iterator[str]:
    spec = (value.get("Spec") or value) if isinstance(value, Mapping) else None
    name = str(spec.get("Name", "") if isinstance(spec, Mapping) else getattr(value, "name", ""))
    yield from (name, *re.split(r"[/_.]", name))


def _by_patterns(field: str, texts: Sequence[str], program: Sequence[str]) -> Sequence[str]:
    if field in _SECRET_FIELDS:
        return [HIDDEN for _ in texts]
    if field in _COMMANDS:
        return redacted_arguments(texts, program)
    if field in _NAMED:
        pairs = (text.partition("=") for text in texts)
        return [f"{redacted_text(name)}{equals}{redacted_value(name, value)}" for name, equals, value in pairs]
    return [*map(redacted_text, texts)]


def _rewritten(value: Any, rule: _Rule, field: str = "", program: Sequence[str] = ()) -> Any:
    """Returns a copy of ``value`` with ``rule`` applied to its texts. ``field`` is the key of ``value``."""
    if isinstance(value, str):
        return value and rule("Text" if field in _COMMANDS else field, (value,), ())[0]
    if isinstance(value, list | tuple):
        is_command = field in _COMMANDS and _is_words(value)
        items = rule(field, value, program) if is_command else [_rewritten(item, rule, field) for item in value]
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
        if key.startswith(_DOCKER_LABELS) or key in ("Image", "image"):
            return value
        return rule(field, (f"{key.replace('=', '_')}={value}",), ())[0].partition("=")[2]
    program = None
    if key in ("Args", "Cmd"):
        program = parent.get("Command") or parent.get("Entrypoint") or [parent.get("Path")]
    elif key == "Command":
        program = parent.get("Entrypoint")
    return _rewritten(value, rule, key, program if program and _is_words(program) else ())


def _is_words(value: Any) -> bool:
    return isinstance(value, list | tuple) and all(isinstance(word, str) for word in value)


@cache
def _free_text_fields(names: tuple[str, ...]) -> dict[str, str]:
    """Returns the names of a struct's fields with free text, keyed by their spelling in the Engine API."""
    return {key: name for name in names if (key := name.title().replace("_", "")) in _FREE_TEXT | _NESTED}
