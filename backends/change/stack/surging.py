"""The temporary changes that a drain or rebalancing makes to a service's spec. Labels record how to revert them."""

from __future__ import annotations

import copy
from collections.abc import Collection, Iterable

from backends.change.stack.holding import restricted, unrestricted
from backends.model.base import CONFINED_LABEL, SURGE_LABEL
from backends.model.spec import Spec, assign, ensure_dict, nested, replicas


def surged(spec: Spec, extra: int) -> Spec:
    """Returns a copy of ``spec`` with ``extra`` replicas beyond its own count. They do not add up."""
    result = copy.deepcopy(unsurged(spec))
    own = replicas(result) or 0
    ensure_dict(result, "Labels")[SURGE_LABEL] = f"{own}:{own + extra}"
    result["Mode"]["Replicated"]["Replicas"] = own + extra
    return result


def unsurged(spec: Spec) -> Spec:
    """The inverse of ``surged``. If someone has scaled the service meanwhile, that count is kept."""
    if nested(spec, "Labels", SURGE_LABEL) is None:
        return spec
    result = copy.deepcopy(spec)
    own, _, temporary = result["Labels"].pop(SURGE_LABEL).partition(":")
    if own.isdecimal() and temporary == str(replicas(spec) if "Replicated" in spec["Mode"] else ""):
        result["Mode"]["Replicated"]["Replicas"] = int(own)
    return result


def extra_of(spec: Spec) -> int:
    return (replicas(spec) or 0) - (replicas(unsurged(spec)) or 0)


def confined(
    spec: Spec, homes: Collection[str], node_ids: Iterable[str], per_node: int = 0, *, stops_first: bool = False
) -> Spec:
    """Returns a copy of ``spec`` whose new tasks start only on ``homes``, up to ``per_node`` on each if that is set.

    Swarm replaces a task that already runs on one of them only if its registry login is outdated. ``stops_first``
    keeps that from giving one replica two tasks.
    """
    result, added = restricted(unconfined(spec), homes, node_ids)
    if stops_first and nested(result, "UpdateConfig", "Order") == "start-first":
        result["UpdateConfig"]["Order"] = "stop-first"
        added += ",start-first"
    placement = result["TaskTemplate"]["Placement"]
    own = placement.get("MaxReplicas") or 0
    assign(placement, "MaxReplicas", per_node or own)
    ensure_dict(result, "Labels")[CONFINED_LABEL] = f"{own}:{per_node or own}:{added}"
    return result


def unconfined(spec: Spec) -> Spec:
    """The inverse of ``confined``."""
    if (label := nested(spec, "Labels", CONFINED_LABEL)) is None:
        return spec
    own, temporary, added = [*str(label).split(":", 2), "", ""][:3]
    result = unrestricted(spec, added, CONFINED_LABEL)
    if "start-first" in added.split(","):
        ensure_dict(result, "UpdateConfig")["Order"] = "start-first"
    placement = result["TaskTemplate"]["Placement"]
    if own.isdecimal() and temporary == str(placement.get("MaxReplicas") or 0):
        assign(placement, "MaxReplicas", int(own))
    return result


def temporary_limit(spec: Spec) -> int:
    """Returns the maximum of replicas per node that ``confined`` has set; 0 if the service has its own, or none."""
    own, now = (nested(each, "TaskTemplate", "Placement", "MaxReplicas") or 0 for each in (unconfined(spec), spec))
    return int(now) if now != own else 0


def own_spec(spec: Spec) -> Spec:
    return unconfined(unsurged(spec))
