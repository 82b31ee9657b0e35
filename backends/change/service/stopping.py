"""Modifies service specs for ``dnet-tui stop`` and ``dnet-tui start``, since Swarm has no way to stop a service."""

from __future__ import annotations

import copy
from collections.abc import Sequence

from backends.model import STOPPED_LABEL
from backends.model.base import STOPPED_CONSTRAINT
from backends.model.spec import Spec, assign, ensure_dict, nested, replicas
from backends.state.constraints import without_stop
from backends.util.wording import listing


def is_job(spec: Spec) -> bool:
    return any(mode.endswith("Job") for mode in spec.get("Mode") or ())


def stopped(spec: Spec) -> Spec:
    """Returns a service spec modified so that the service runs no tasks.

    A replicated service is scaled to 0, and a global service gets a constraint that no node meets. The old replica
    count is saved in a label, so that the service can be started again from any machine. For a job or an already
    stopped service, ``spec`` itself is returned.
    """
    count, result = replicas(spec), copy.deepcopy(spec)
    constraints = nested(spec, "TaskTemplate", "Placement", "Constraints") or []
    if is_job(spec) or count == 0 or (count is None and STOPPED_CONSTRAINT in constraints):
        return spec
    ensure_dict(result, "Labels")[STOPPED_LABEL] = "global" if count is None else str(count)
    if count is None:
        ensure_dict(ensure_dict(result, "TaskTemplate"), "Placement")["Constraints"] = [
            *constraints,
            STOPPED_CONSTRAINT,
        ]
    else:
        result["Mode"]["Replicated"]["Replicas"] = 0
    return result


def is_stopped(spec: Spec) -> bool:
    """Whether ``stopped`` has nothing left to do."""
    return stopped(spec) is spec


def log_facts(names: Sequence[str]) -> tuple[tuple[str, str], ...]:
    """Returns a plan's row on the named services, which are scaled to 0."""
    return (("logs", f"Swarm deletes the logs and task history of {listing(names, 8)}"),) if names else ()


def started(spec: Spec) -> Spec:
    """Returns the spec that starts a stopped service again. This is the inverse of the function ``stopped``.

    If someone has scaled the service up in the meantime, the new replica count is kept.
    """
    if nested(spec, "Labels", STOPPED_LABEL) is None:
        return spec
    result = copy.deepcopy(spec)
    count = result["Labels"].pop(STOPPED_LABEL)
    if placement := nested(result, "TaskTemplate", "Placement"):
        assign(placement, "Constraints", without_stop(placement.get("Constraints") or ()))
    if replicas(spec) == 0 and not is_job(spec) and count.isdecimal():
        result["Mode"]["Replicated"]["Replicas"] = int(count)
    return result
