"""Redacts objects of a snapshot. A task, container or event also has the secrets of its service."""

from __future__ import annotations

from typing import TypeVar, cast

from backends.model import Event, Kind, Service, Snapshot
from backends.redaction import NO_SECRETS, RedactionCache, SecretValues, redacted, secrets_of
from backends.state.grouping import Memo

T = TypeVar("T")

_SECRETS: Memo[SecretValues] = Memo(per="services")


def service_id_of(subject: object) -> str:
    """Returns the ID of the service that an object is or belongs to; empty if there is none."""
    if isinstance(subject, Event):
        return subject.attributes.get("com.docker.swarm.service.id") or subject.attributes.get("service", "")
    return subject.id if isinstance(subject, Service) else getattr(subject, "service_id", "")


def orphan_secrets(subject: object) -> SecretValues:
    """Returns what to hide in an object whose service is gone: all arguments of an exec, since any may be a secret."""
    if isinstance(subject, Event) and subject.action.startswith("exec_") and service_id_of(subject):
        return SecretValues(tuple(subject.action.strip().split(maxsplit=2)[2:]))
    return NO_SECRETS


def service_secrets(subject: object, snapshot: Snapshot) -> SecretValues:
    """Returns the secrets of the service that an object is or belongs to."""
    service = snapshot.services.get(service_id_of(subject))
    if service is None:
        return orphan_secrets(subject) if Kind.SERVICE in snapshot.listed else NO_SECRETS
    cache = snapshot.caches[RedactionCache]
    return _SECRETS.get(snapshot, (service,), lambda: secrets_of(service, cache=cache), id=service.id)


def redacted_in(subject: T, snapshot: Snapshot) -> T:
    """Returns an object without its own secrets and those of its service."""
    return redacted(subject, service_secrets(subject, snapshot), snapshot.caches[RedactionCache])


def redacted_field(field: str, value: T, subject: object, snapshot: Snapshot) -> T:
    """Redacts a value that is taken from ``subject``. ``field`` is its name in the Engine API, such as ``Labels``."""
    if not value:
        return value
    cache, known = snapshot.caches[RedactionCache], service_secrets(subject, snapshot)
    if service_id_of(subject) not in snapshot.services:
        known |= secrets_of(subject, cache=cache)
    return cast("T", redacted({"Name": getattr(subject, "name", ""), field: value}, known, cache)[field])
