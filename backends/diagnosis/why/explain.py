"""Applies the rules to a case, and picks the best explanation."""

from __future__ import annotations

from dataclasses import replace

from backends.diagnosis.why.case import Case, internal_error
from backends.diagnosis.why.causes import ServiceCause
from backends.diagnosis.why.diagnosis import Explanation
from backends.diagnosis.why.queries import InspectQuery
from backends.diagnosis.why.stages import (
    allocation,
    dependencies,
    executable,
    health,
    image,
    mounts,
    networks,
    program,
    running,
    scheduling,
    start,
    update,
)
from backends.diagnosis.why.stages.running.result import CheckResult
from backends.model import Kind
from backends.model.spec import nested

_CONTAINER_STAGES = (mounts, networks, start, executable, dependencies, program, health)
_STAGES = (allocation, scheduling, image, *_CONTAINER_STAGES, update)
#: What remains if no other rule finds anything.
_GENERIC = (ServiceCause.CHECK_FAILS, ServiceCause.NOT_RESTARTED, ServiceCause.ONE_SHOT_UPDATE)


def explain(case: Case) -> Explanation | None:
    best = _best(case)
    # Without a digest, the manager's copy of the image may differ from the node's, so it confirms nothing.
    is_borrowed = (
        case.task.node_id != case.snapshot.node_id
        and InspectQuery(case.snapshot.node_id, Kind.IMAGE, case.task.image) in case.asked
    )
    if best and best.confirmed and is_borrowed and "@" not in case.task.image:
        own = _best(replace(case, borrows_image=False))
        return replace(best, confirmed=own is not None and own.confirmed and own.cause is best.cause)
    return best


def examine(case: Case) -> list[CheckResult]:
    """Applies the checks for a running task."""
    if nested(case.container, "State", "Status") == "paused":
        return [CheckResult(unknown="Its container is paused, so its program was not examined.")]
    case, results = replace(case, explain=explain), []
    for check in running.CHECKS:
        try:
            results.append(check(case))
        except Exception as error:
            case.failed_rules.append(f"Could not complete one check: {internal_error(error)}")
    return results


def _best(case: Case) -> Explanation | None:
    """Returns the first confirmed explanation, or else the first probable one."""
    case = replace(case, explain=explain)
    probable: Explanation | None = None
    first, stages = (update.FIRST_RULES, _STAGES) if case.in_swarm else ((), _CONTAINER_STAGES)
    for rules in (first, *(stage.RULES for stage in stages)):
        for rule in rules:
            try:
                explanation: Explanation | None = rule(case)
            except Exception as error:
                case.failed_rules.append(f"Could not check one possible cause: {internal_error(error)}")
                continue
            has_ended = case.task.failed or case.task.state == "complete"
            if explanation and explanation.cause in _GENERIC and has_ended and case.has_gaps:
                explanation = replace(explanation, confirmed=False)
            if explanation is not None and explanation.confirmed:
                return explanation
            probable = probable or explanation
    return probable
