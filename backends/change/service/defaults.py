"""Normalizes a service spec to the form in which the engine stores it.

The engine converts each spec to swarmkit's types and back (see ``daemon/cluster/convert`` in moby). That fills in the
defaults of enum fields and drops the fields that swarmkit does not support. The engine also drops fields that are too
new for the request's API version (``adjustForAPIVersion``).
"""

from __future__ import annotations

import contextlib
import ipaddress
from collections.abc import Callable, Mapping
from typing import Any

from backends.change.cli.environment import requires_newer_api
from backends.change.cli.numbers import parse_float32
from backends.change.service.parts import CONTAINER, Path
from backends.model.spec import Spec

# Paths contain no list indexes: each item of a list has the same path as the list.
_MOUNTS, _PRIVILEGES = (*CONTAINER, "Mounts"), (*CONTAINER, "Privileges")
_RESOURCES, _RESTART = ("TaskTemplate", "Resources"), ("TaskTemplate", "RestartPolicy")
_JOB = ("Mode", "ReplicatedJob")

#: String maps, in which an empty value is significant. ``Options`` is a map wherever it is an object.
_STRING_MAPS = frozenset({"Labels", "Sysctls", "Options", "DriverOpts"})
#: Go pointers, for which zero or false differs from unset.
POINTERS = frozenset(
    {
        (*CONTAINER, "Init"),
        (*CONTAINER, "StopGracePeriod"),
        (*_RESTART, "Delay"),
        (*_RESTART, "Window"),
        (*_RESOURCES, "SwapBytes"),
        (*_RESOURCES, "MemorySwappiness"),
        ("Mode", "Replicated", "Replicas"),
        (*_JOB, "MaxConcurrent"),
        (*_JOB, "TotalCompletions"),
    }
)
#: Fields that the engine accepts and does not store.
_DROPPED = frozenset(
    {
        *((*_MOUNTS, name) for name in ("Consistency", "ImageOptions", "ClusterOptions")),
        *(
            (*_MOUNTS, "BindOptions", name)
            for name in ("CreateMountpoint", "ReadOnlyNonRecursive", "ReadOnlyForceRecursive")
        ),
    }
)
#: The first API version that stores a field.
SINCE: Mapping[Path, str] = {
    (*CONTAINER, "Init"): "1.37",
    (*CONTAINER, "Sysctls"): "1.40",
    ("TaskTemplate", "Placement", "MaxReplicas"): "1.40",
    **{(*CONTAINER, name): "1.41" for name in ("CapabilityAdd", "CapabilityDrop", "Ulimits")},
    (*_RESOURCES, "Limits", "Pids"): "1.41",
    **{(*_PRIVILEGES, name): "1.44" for name in ("Seccomp", "AppArmor", "NoNewPrivileges")},
    (*CONTAINER, "Healthcheck", "StartInterval"): "1.44",
    (*_MOUNTS, "VolumeOptions", "Subpath"): "1.45",
    (*_MOUNTS, "TmpfsOptions", "Options"): "1.46",
    (*CONTAINER, "OomScoreAdj"): "1.46",
    (*_RESOURCES, "SwapBytes"): "1.52",
    (*_RESOURCES, "MemorySwappiness"): "1.52",
}
#: Defaults of an object's fields; they apply only where the object itself is present.
_DEFAULTS: Mapping[Path, Spec] = {
    ("Mode", "Replicated"): {"Replicas": 1},
    ("TaskTemplate",): {"Runtime": "container"},
    _RESTART: {"Condition": "any"},
    (*_PRIVILEGES, "Seccomp"): {"Mode": "default"},
    (*_PRIVILEGES, "AppArmor"): {"Mode": "default"},
    ("EndpointSpec",): {"Mode": "vip"},
    ("UpdateConfig",): {"Parallelism": 0, "FailureAction": "pause", "Order": "stop-first"},
    ("RollbackConfig",): {"Parallelism": 0, "FailureAction": "pause", "Order": "stop-first"},
    (*CONTAINER, "Ulimits"): {"Soft": 0, "Hard": 0},
}


def normalized(spec: Spec, api_version: str = "") -> Spec:
    """Returns a service spec as the engine would store it, so that two specs can be compared.

    Empty JSON objects are not removed, and lists are not sorted. Swarm treats such differences as real changes, and
    replaces the tasks. Network names are not converted to IDs.
    """
    result: Spec = _normalized((), {**spec, "Mode": spec.get("Mode") or {"Replicated": {}}}, api_version)
    return result


def _normalized(path: Path, value: Any, api_version: str) -> Any:
    if isinstance(value, list):
        return [_normalized(path, member, api_version) for member in value]
    if not isinstance(value, dict):
        return _address(value, api_version) if path[-1:] == ("Nameservers",) else value
    if path and path[-1] in _STRING_MAPS:
        return dict(value) or None
    result = dict(_DEFAULTS.get(path, {}))
    for key, member in value.items():
        field = (*path, key)
        if field in _DROPPED or (field in SINCE and requires_newer_api(SINCE[field], api_version)):
            continue
        stored = _normalized(field, member, api_version)
        if stored or isinstance(stored, dict) or (stored is not None and field in POINTERS):
            result[key] = stored
    return _CONVERSIONS[path](result) if path in _CONVERSIONS else result


def _address(text: Any, api_version: str) -> Any:
    """Returns a DNS server's IP address in the form in which the Docker engine would store it.

    Since API 1.52, the engine normalizes IPv6 addresses: ``2001:DB8:0::1`` becomes ``2001:db8::1``.
    """
    if not requires_newer_api("1.52", api_version) and "." not in str(text):
        with contextlib.suppress(ValueError):
            return str(ipaddress.IPv6Address(text))
    return text


def _enum(value: Any, *choices: str) -> str:
    """Returns the choice that matches ``value`` case-insensitively, or else the first choice."""
    text = str(value).lower()
    return text if text in choices else choices[0]


def _port(port: Spec) -> Spec:
    protocol = _enum(port.get("Protocol"), "tcp", "udp", "sctp")
    return port | {"Protocol": protocol, "PublishMode": _enum(port.get("PublishMode"), "ingress", "host")}


def _mount(mount: Spec) -> Spec:
    bind = mount.pop("BindOptions", None)
    if bind:
        mount["BindOptions"] = bind | {"Propagation": str(bind.get("Propagation", "rprivate")).lower()}
    return mount | {"Type": str(mount.get("Type", "bind")).lower()}


def _job(job: Spec) -> Spec:
    concurrent = job.get("MaxConcurrent", 1)
    return {"MaxConcurrent": concurrent, "TotalCompletions": concurrent} | job


def _update_config(config: Spec) -> Spec:
    ratio = config.get("MaxFailureRatio")
    return config if ratio is None else config | {"MaxFailureRatio": parse_float32(str(ratio))}


_CONVERSIONS: Mapping[Path, Callable[[Spec], Spec]] = {
    _JOB: _job,
    CONTAINER: lambda container: (
        container | {"Isolation": _enum(container.get("Isolation"), "default", "process", "hyperv")}
    ),
    _MOUNTS: _mount,
    ("EndpointSpec", "Ports"): _port,
    ("UpdateConfig",): _update_config,
    ("RollbackConfig",): _update_config,
}
