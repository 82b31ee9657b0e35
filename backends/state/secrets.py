"""Redacts objects of a snapshot. A task, container or event also has the secrets of its service."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import cast

from msgspec.structs import replace

from backends.model import STACK_LABEL, Event, Kind, Service, Snapshot, Task, Volume
from backends.state.grouping import Memo
from backends.util.redaction import NO_SECRETS, RedactionCache, SecretValues, redacted, secrets_of
from backends.util.redaction.values import FINGERPRINTS_LABEL, fingerprints_in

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


def _fingerprinted(services: Iterable[Service]) -> SecretValues:
    labels = (service.labels.get(FINGERPRINTS_LABEL, "") for service in services)
    return SecretValues(fingerprints=frozenset(each for label in labels for each in fingerprints_in(label)))


def with_safe_error(task: Task, service: Service | None, cache: RedactionCache) -> Task:
    """Hides in a task's error the secrets that only its service's label identifies. Decoding hides the others."""
    if not task.error or service is None or FINGERPRINTS_LABEL not in service.labels:
        return task
    (error,) = cache.by_values(_fingerprinted([service]), "Error", (task.error,), ())
    return task if error == task.error else replace(task, error=error)


def volume_secrets(volume: Volume, services: Mapping[str, Service]) -> SecretValues:
    """Returns the secrets that the labels of the services in a volume's stack identify."""
    stack = volume.labels.get(STACK_LABEL)
    if not stack or (len(volume.labels) == 1 and not volume.options):
        return NO_SECRETS
    return _fingerprinted(service for service in services.values() if service.stack == stack)


def service_secrets(subject: object, snapshot: Snapshot) -> SecretValues:
    """Returns the secrets of the service that an object is or belongs to."""
    if isinstance(subject, Volume):
        return volume_secrets(subject, snapshot.services)
    service = snapshot.services.get(service_id_of(subject))
    if service is None:
        return orphan_secrets(subject) if Kind.SERVICE in snapshot.listed else NO_SECRETS
    cache = snapshot.caches[RedactionCache]
    return _SECRETS.get(snapshot, (service,), lambda: secrets_of(service, cache=cache), id=service.id)


def redacted_in[T](subject: T, snapshot: Snapshot) -> T:
    """Returns an object without its own secrets and those of its service."""
    return redacted(subject, service_secrets(subject, snapshot), snapshot.caches[RedactionCache])


def redacted_field[T](field: str, value: T, subject: object, snapshot: Snapshot) -> T:
    """Redacts a value that is taken from ``subject``. ``field`` is its name in the Engine API, such as ``Labels``."""
    if not value:
        return value
    cache, known = snapshot.caches[RedactionCache], service_secrets(subject, snapshot)
    if service_id_of(subject) not in snapshot.services:
        known |= secrets_of(subject, cache=cache)
    return cast("T", redacted({"Name": getattr(subject, "name", ""), field: value}, known, cache)[field])
