"""Detects service settings that the managers accept but that nodes with an older engine silently ignore."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any

from backends.change.service.defaults import SINCE
from backends.change.service.parts import Path
from backends.change.spec import Spec
from backends.model import Node, Service, Snapshot
from backends.state.placement import placement
from backends.state.wording import listing

#: The Docker release that introduced an API version.
_RELEASES = {"1.37": "18.03", "1.40": "19.03", "1.41": "20.10", "1.44": "25", "1.45": "26", "1.46": "27", "1.52": "29"}
#: Flags and mount options by API field. A field that no flag sets keeps its API name.
_FLAGS = {
    "Init": "--init",
    "Sysctls": "--sysctl",
    "CapabilityAdd": "--cap-add",
    "CapabilityDrop": "--cap-drop",
    "Ulimits": "--ulimit",
    "Limits.Pids": "--limit-pids",
    "Healthcheck.StartInterval": "--health-start-interval",
    "VolumeOptions.Subpath": "--mount volume-subpath",
    "OomScoreAdj": "--oom-score-adj",
    "Resources.SwapBytes": "--memory-swap",
    "Resources.MemorySwappiness": "--memory-swappiness",
}


def ignored_settings(spec: Spec, service: Service, snapshot: Snapshot) -> Iterator[str]:
    """Yields a warning for each setting in ``spec`` that some nodes' Docker version is too old to support.

    Only nodes that could run the service are checked.
    """
    used = [path for path in SINCE if "Placement" not in path and _is_set(spec, path)]  # the managers place tasks
    nodes = placement(service, snapshot).fitting if used else ()
    for path in used:
        release = _RELEASES[SINCE[path]]
        if old := [node.name for node in nodes if _is_older(node, release)]:
            field = ".".join(path[-2:]).removeprefix("ContainerSpec.")
            setting = _FLAGS.get(field, field)
            whose = f" of {service.name}" if service.name else ""
            yield f"{setting}{whose} needs Docker {release}: tasks on {listing(old)} run without it."


def _is_set(value: Any, path: Path) -> bool:
    if isinstance(value, list) and path:
        return any(_is_set(member, path) for member in value)
    return bool(value) and (not path or _is_set(value.get(path[0]), path[1:]))


def _is_older(node: Node, release: str) -> bool:
    """Returns whether a node's Docker version is older than ``release``.

    An engine without a version number, such as a development build, is assumed to be new.
    """
    version = re.match(r"v?(\d+)\.(\d+)", node.engine_version)
    return version is not None and (int(version[1]), int(version[2])) < tuple(map(int, release.split(".")))
