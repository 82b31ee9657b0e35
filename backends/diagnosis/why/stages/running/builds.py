"""Finds the nodes that run an older build, because a deploy tool has reused the tag without a registry."""

from __future__ import annotations

from backends.change.service.images import nodes_with_older_build
from backends.diagnosis.fix import Fix, FixEffect
from backends.diagnosis.why.case import Case
from backends.diagnosis.why.causes import ServiceCause as Cause
from backends.diagnosis.why.diagnosis import Explanation
from backends.diagnosis.why.queries import InspectQuery
from backends.diagnosis.why.stages.running.result import CheckResult
from backends.model import Kind
from backends.state.deploy_tools import Aspect, is_local_build, managed_by
from backends.state.overwriting import tool_advice
from backends.state.relations import relations
from backends.util.wording import listing


def check(case: Case) -> CheckResult:
    service, snapshot = case.service, case.snapshot
    managed = managed_by(service, snapshot) if case.in_swarm else None
    if managed is None or not is_local_build(service.image, service, managed):
        return CheckResult()
    running_on = {task.node_id for task in relations(snapshot).tasks_of(service.id) if task.is_up}
    answers = {id: case.ask(InspectQuery(id, Kind.IMAGE, service.image)) for id in {snapshot.node_id, *running_on}}
    images = {id: image for id, image in answers.items() if image}
    if len(images) < 2:
        return CheckResult()
    older = nodes_with_older_build(images)
    outdated, newest = older & running_on, min(images.keys() - older)
    if not outdated:
        return CheckResult("its nodes have the same build")
    names = listing(sorted(map(snapshot.node_name, outdated)))
    message = f"it runs an older build of {service.image} on {names}; the newest is on {snapshot.node_name(newest)}"
    fix = Fix.chain(Fix.of(FixEffect.COPY_IMAGE, "dnet-tui copy-image", service.name), case.update("--force"))
    advice = tool_advice(service, Aspect.REGISTRY, snapshot, "set up a registry, or this recurs after each build")
    return CheckResult(problem=Explanation(Cause.IMAGE_ONLY_LOCAL, message, (), fix, advice, confirmed=True))
