"""Decides whether a second task of a service could damage its data, or do its work twice. Does no I/O."""

from __future__ import annotations

from enum import Enum, auto

from backends.model import Service, Snapshot
from backends.model.base import SINGLETON_LABEL
from backends.state.data.stores import local_data
from backends.state.data.writers import written_sharing

FALSE_VALUES = ("0", "false", "no", "off")


class SingleWriter(Enum):
    """Why a service must not get an extra replica, whatever the user chooses."""

    LOCAL_DATA = auto()
    DATA_PER_TASK = auto()
    SHARED_DATA = auto()
    MAYBE_SHARED_DATA = auto()
    SINGLETON = auto()


def single_writer(service: Service, snapshot: Snapshot) -> SingleWriter | None:
    """Returns the reason of the first rule that forbids an extra replica."""
    for rule in (_has_local_data, _has_data_per_task, _writes_shared_data_alone, _is_labelled_singleton):
        if reason := rule(service, snapshot):
            return reason
    return None


def _has_local_data(service: Service, snapshot: Snapshot) -> SingleWriter | None:
    return SingleWriter.LOCAL_DATA if local_data(service, snapshot) else None


def _has_data_per_task(service: Service, snapshot: Snapshot) -> SingleWriter | None:
    if written_sharing(service, snapshot) == "local":
        return None
    if uses_slot(service) or any(".Node." in mount.source for mount in service.mounts):
        return SingleWriter.DATA_PER_TASK
    return None


def _writes_shared_data_alone(service: Service, snapshot: Snapshot) -> SingleWriter | None:
    """A second task may write to storage only if the service's own spec already runs two there."""
    if has_several_replicas(service) or service.starts_first:
        return None
    return shared_data(service, snapshot)


def _is_labelled_singleton(service: Service, snapshot: Snapshot) -> SingleWriter | None:
    return SingleWriter.SINGLETON if is_singleton(service) else None


def shared_data(service: Service, snapshot: Snapshot) -> SingleWriter | None:
    """Returns ``None`` if a task on another node could not write to the same files."""
    match written_sharing(service, snapshot):
        case "local":
            return None
        case "shared":
            return SingleWriter.SHARED_DATA
        case _:
            return SingleWriter.MAYBE_SHARED_DATA


def uses_slot(service: Service) -> bool:
    paths = (text for mount in service.mounts for text in (mount.source, mount.device))
    texts = (service.hostname, *service.env, *paths)
    return any(".Task.Slot" in text for text in texts)


def all_labels(service: Service) -> dict[str, str]:
    """In a Compose file, ``labels`` outside ``deploy`` go to the containers."""
    return service.container_labels | service.labels


def is_singleton(service: Service) -> bool | None:
    """``None`` without the label. A mistyped value counts as true, which is the safe one."""
    value = all_labels(service).get(SINGLETON_LABEL)
    return None if value is None else value.lower() not in FALSE_VALUES


def has_several_replicas(service: Service) -> bool:
    return (service.replicas or 0) > 1
