"""Helpers for reading and editing Docker specs, such as a service spec, as dicts in the Engine API's JSON format."""

from __future__ import annotations

import posixpath
from collections.abc import Iterable
from types import MappingProxyType
from typing import Any

#: A spec in the Engine API's JSON format. This package edits specs in place, and returns them only when complete.
Spec = dict[str, Any]
#: Swarm refuses a config or secret whose content has this size in KiB, or more.
DATA_LIMITS = MappingProxyType({"config": 1000, "secret": 500})
#: Seconds for which Docker lets a container stop by default.
DEFAULT_GRACE = 10.0


def ensure_dict(spec: Spec, key: str) -> Spec:
    """Returns the dict ``spec[key]``, creating it if it is missing."""
    child = spec.get(key)
    if not isinstance(child, dict):
        child = spec[key] = {}
    return child


def nested(spec: Any, *keys: str) -> Any:
    """Returns ``spec[keys[0]][keys[1]]…``, or ``None`` if any key is missing."""
    at: Any = spec
    for key in keys:
        if not isinstance(at, dict):
            return None
        at = at.get(key)
    return at


def as_object(value: Any) -> Spec:
    """Returns ``value`` if it is a dict, otherwise an empty dict."""
    return value if isinstance(value, dict) else {}


def assign(spec: Spec, key: str, value: Any) -> None:
    """Sets a key, or removes it if the value is empty, like Go's ``omitempty``."""
    if value:
        spec[key] = value
    else:
        spec.pop(key, None)


def mapping(texts: Iterable[str]) -> dict[str, str]:
    """Parses ``KEY=VALUE`` strings; a bare key gets an empty value."""
    return {key: value for key, _, value in (text.partition("=") for text in texts)}


def replicas(spec: Any) -> int | None:
    """Returns the replica count that a service spec asks for; ``None`` for a global service or global job.

    For a replicated job, this is its ``TotalCompletions``.
    """
    for name, field in (("Replicated", "Replicas"), ("ReplicatedJob", "TotalCompletions")):
        mode = nested(as_object(spec), "Mode", name)
        if isinstance(mode, dict):
            count = mode.get(field)
            return 1 if count is None else int(count)
    return None


def image_of(spec: Any) -> str:
    """Returns the image reference in a service spec; empty if there is none."""
    return str(nested(spec, "TaskTemplate", "ContainerSpec", "Image") or "")


def target_of(entry: Spec) -> str:
    return str(entry.get("Target", ""))


def mount_path(noun: str, file: str) -> str:
    """Returns where a container sees the file of a ``Secret`` or ``Config``."""
    return posixpath.join("/run/secrets" if noun == "Secret" else "/", file)


def forced(spec: Spec) -> Spec:
    """Returns a service spec that replaces all tasks, as ``docker service update --force`` does."""
    task = spec["TaskTemplate"]
    return {**spec, "TaskTemplate": {**task, "ForceUpdate": int(task.get("ForceUpdate") or 0) + 1}}
