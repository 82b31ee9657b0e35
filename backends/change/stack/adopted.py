"""Keeps the anonymous volumes of a Compose project that a stack took over. The file cannot name them."""

from __future__ import annotations

from collections.abc import Mapping

from backends.change.service.parts import CONTAINER
from backends.model.spec import Spec, ensure_dict, nested

#: The service label that lists the volumes' names, separated by commas.
ADOPTED_LABEL = "dnet-tui.adopted"


def mounts_by_target(spec: Spec) -> dict[str, Spec]:
    return {mount["Target"].rstrip("/"): mount for mount in nested(spec, *CONTAINER, "Mounts") or ()}


def adopt(spec: Spec, volumes: Mapping[str, str]) -> list[str]:
    """Mounts ``volumes``, by target, where ``spec`` has no mount or an anonymous one. Returns those targets."""
    mounts = mounts_by_target(spec)
    taken = {target for target, mount in mounts.items() if mount.get("Source") or mount.get("Type") != "volume"}
    if free := sorted(volumes.keys() - taken):
        for target in free:
            mounts[target] = {"Type": "volume", "Target": target, **mounts.get(target, {}), "Source": volumes[target]}
        nested(spec, *CONTAINER)["Mounts"] = list(mounts.values())
        ensure_dict(spec, "Labels")[ADOPTED_LABEL] = ",".join(volumes[target] for target in free)
    return free


def adopted(spec: Spec) -> dict[str, str]:
    """Returns a service's adopted volumes by target."""
    names = set((nested(spec, "Labels", ADOPTED_LABEL) or "").split(",")) - {""}
    return {target: mount["Source"] for target, mount in mounts_by_target(spec).items() if mount.get("Source") in names}
