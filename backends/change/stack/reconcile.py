"""Computes the service spec that ``docker stack deploy`` sends.

Parts of the current spec that already agree with the compose file are kept exactly as they are. This avoids needless
task restarts.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

from backends.change.service.changes import keyed
from backends.change.service.defaults import normalized
from backends.change.service.parts import CONTAINER, Path
from backends.change.stack.fingerprints import keep_fingerprints
from backends.model.service import IMAGE_LABEL
from backends.model.spec import Spec, as_object, ensure_dict, nested

#: Lists whose order is irrelevant. The CLI sorts most of them, differently in each version.
_UNORDERED = frozenset(
    {
        *("Env", "Mounts", "Secrets", "Configs", "Ulimits", "CapabilityAdd", "CapabilityDrop"),
        *("Networks", "Aliases", "Ports", "Constraints", "Platforms"),
    }
)


def reconciled_spec(before: Spec, posted: Spec, networks: Mapping[str, str], api_version: str = "") -> Spec:
    """Returns the service spec that a stack deploy should send, adjusted to avoid needless task restarts.

    ``before`` is the current spec, and ``posted`` is the spec that the docker CLI built. Where they differ only
    cosmetically, such as in the order of ``Env``, the form in ``before`` is kept.
    """
    after = normalized(posted, api_version)
    keep_fingerprints(before, after)
    task = ensure_dict(after, "TaskTemplate")
    for attachment in task.get("Networks", ()):
        attachment["Target"] = networks.get(attachment["Target"], attachment["Target"])
    # The CLI sends platforms only if it queried the registry.
    platforms = nested(before, "TaskTemplate", "Placement", "Platforms")
    if platforms and nested(before, *CONTAINER, "Image") == nested(after, *CONTAINER, "Image"):
        ensure_dict(task, "Placement")["Platforms"] = platforms
    stored = normalized(before)
    if _comparable((), _without_image_label(stored)) == _comparable((), _without_image_label(after)):
        return before
    result: Spec = _merged((), before, stored, after)
    return result


def _without_image_label(spec: Spec) -> Spec:
    return spec | {"Labels": {key: text for key, text in spec.get("Labels", {}).items() if key != IMAGE_LABEL}}


def _comparable(path: Path, value: Any) -> Any:
    """Returns part of a service spec in a form that can be compared with ``==``.

    Empty objects are dropped, and lists whose order does not matter are sorted. ``path`` is the location of ``value``
    in the spec.
    """
    if isinstance(value, dict) and path[:1] != ("Mode",):
        members = {key: _comparable((*path, key), member) for key, member in value.items()}
        return {key: member for key, member in members.items() if member is not None} or None
    if isinstance(value, list):
        items = [_comparable(path, member) for member in value]
        return sorted({json.dumps(item, sort_keys=True) for item in items}) if path[-1] in _UNORDERED else items
    return value


def _merged(path: Path, before: Any, stored: Any, after: Any) -> Any:
    """Returns the new service spec, but keeps the old value wherever a change is only cosmetic.

    Otherwise a change such as a reordered ``Env`` would make Swarm restart the tasks.

    ``after`` is the new spec. ``before`` is the old spec. ``stored`` is a normalized copy of the old spec, used for
    comparison.
    """
    if stored == after or _comparable(path, stored) == _comparable(path, after):
        return before
    if isinstance(after, dict) and isinstance(before, dict):
        merged = {
            key: _merged((*path, key), before.get(key), as_object(stored).get(key), after.get(key))
            for key in before | after
        }
        return {key: value for key, value in merged.items() if value is not None or before.get(key, 0) is None}
    old, new = keyed(path, before), keyed(path, after)
    if old and new:
        same = dict(zip(old, stored, strict=True))
        return [_merged((*path, key), old.get(key), same.get(key), member) for key, member in new.items()]
    return after
