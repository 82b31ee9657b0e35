"""Tasks that no node accepts."""

from __future__ import annotations

import re
from dataclasses import replace

from backends.diagnosis.faults.keeping_data import keeping_data
from backends.diagnosis.trace.repairs import remedy_fix
from backends.diagnosis.why.case import Case, CauseRule
from backends.diagnosis.why.causes import ServiceCause as Cause
from backends.diagnosis.why.diagnosis import Explanation
from backends.diagnosis.why.nodes import NodeContact, explain_outage
from backends.diagnosis.why.queries import GossipPortQuery, InspectQuery
from backends.diagnosis.why.rules import other_nodes
from backends.model import Kind, Node
from backends.model.base import PINNED_LABEL
from backends.state.constraints import matching_nodes
from backends.state.data.stores import local_data
from backends.state.placement import matches, placement
from backends.state.relations import relations
from backends.state.remedies import Obstacle, data_pins, remedies
from backends.state.service_health import Problem

_CAUSES: dict[Obstacle, Cause] = {
    "inactive": Cause.NODE_INACTIVE,
    "label": Cause.MISSING_LABEL,
    "misspelt": Cause.WRONG_CONSTRAINT,
    "constraint": Cause.UNMET_CONSTRAINT,
    "resources": Cause.RESERVATION,
    "port": Cause.HOST_PORT_HELD,
    "per node": Cause.MAX_PER_NODE,
    "platform": Cause.UNSUPPORTED_PLATFORM,
    "plugin": Cause.MISSING_PLUGIN,
}


def _unschedulable(case: Case) -> Explanation | None:
    task = case.task
    # While an old task makes room, the service has no problem, or in the end no progress.
    is_pending = task.is_unschedulable and case.health.problem not in (None, Problem.NO_PROGRESS)
    if not is_pending and case.health.problem is not Problem.UNSCHEDULABLE:
        return None
    where = placement(case.service, case.snapshot, task.error)
    if where.fitting and case.is_dropped and not re.search("platform|CSI|plugin", task.error):
        message = f"{where.fitting[0].name} can take its task now, but Swarm does not retry a task of an older spec"
        return Explanation(Cause.NOT_RESCHEDULED, message, fix=case.update("--force"), confirmed=True)
    if not (options := remedies(where, case.snapshot, task.node_id if is_pending else "")):
        return _platform_name(case)
    best, *others = options
    problem = best.problem
    if best.obstacle in ("down", "inactive"):  # say why the nodes that do work will not do
        busy = (one for one in others if one.node.takes_tasks and matches(case.service, one.node))
        problem += next((f", and {one.problem}" for one in busy), "")
    alternatives = (keeping_data(remedy_fix(one), case.snapshot) for one in others[:2] if one.node is best.node)
    verdicts = () if best.obstacle == "misspelt" else where.nodes[:6]
    evidence = (
        *(f"{one.node.name}: {', '.join(one.reasons)}" for one in verdicts if one.reasons),
        *(fix.as_alternative for fix in alternatives if fix),
    )
    if best.obstacle == "down":
        return _outage(case, best.node, problem, evidence)
    if best.needs_pin:
        return _repinned(case, Explanation(_CAUSES[best.obstacle], problem, evidence, confirmed=True))
    fix = remedy_fix(best)
    advice = best.advice if fix else f"{best.text[0].upper()}{best.text[1:]}."
    if best.obstacle == "platform":
        fix = case.update("--image", "IMAGE", placeholders=("IMAGE",))
    return Explanation(_CAUSES[best.obstacle], problem, evidence, fix, advice, confirmed=True)


def _repinned(case: Case, result: Explanation) -> Explanation:
    """Names a node only if it alone has the volumes or, where none is seen to have them, has run the service."""
    mounts, nodes = local_data(case.service, case.snapshot), other_nodes(case)
    volumes = [one.source for one in mounts if one.type == "volume"]
    holders = [one for one in nodes if [name for name in volumes if case.ask(InspectQuery(one.id, Kind.VOLUME, name))]]
    used = {one.node_id for one in relations(case.snapshot).tasks_of(case.service.id) if one.container_id}
    holders = holders or [one for one in nodes if used == {one.id}]
    pins, data = data_pins(case.service, case.snapshot), mounts[0].source
    own = case.service.labels.get(PINNED_LABEL, "")
    if own in pins and len(pins) > 1 and matching_nodes(case.snapshot.nodes.values(), [own]):
        # As after a move, when a deploy tool has written its stored node again.
        fix = case.update(*(word for pin in pins if pin != own for word in ("--constraint-rm", pin)))
        return replace(result, fix=fix.warned(f"It was pinned to its data with {own}."))
    flags = (*(word for pin in pins for word in ("--constraint-rm", pin)), "--constraint-add")
    key = "node.hostname=="
    while any(key + one.hostname in pins for one in case.snapshot.nodes.values()):
        key += " "  # Docker would also remove a new constraint that is spelled like an old one
    if len(holders) == 1:
        fix = case.update(*flags, f"{key}{holders[0].hostname}")
        return replace(result, fix=fix.warned(f"Check that {data} on {holders[0].name} holds its current data."))
    fix = case.update(*flags, f"{key}NODE", placeholders=("NODE",))
    return replace(result, fix=fix, advice=f"NODE is the node that has its data in {data}.")


def _platform_name(case: Case) -> Explanation | None:
    """The scheduler does not know that a node's ``armv7l`` is an image's ``arm``."""
    nodes = (one for one in case.snapshot.nodes.values() if one.architecture.startswith("armv"))
    if "unsupported platform" not in case.task.error or (node := next(nodes, None)) is None:
        return None
    message = f"Swarm does not match the architecture {node.architecture} of {node.name} with the image's arm"
    advice = "Create the service with --no-resolve-image, or deploy its stack with --resolve-image never."
    return Explanation(Cause.UNSUPPORTED_PLATFORM, message, advice=advice, confirmed=True)


def _on_down_node(case: Case) -> Explanation | None:
    node = case.snapshot.nodes.get(case.task.node_id)
    if case.health.problem is not Problem.NODE_DOWN or node is None:
        return None
    return _outage(case, node, f"its task is on {node.name}, which is down", ())


def _outage(case: Case, node: Node, message: str, evidence: tuple[str, ...]) -> Explanation:
    outage = explain_outage(case.snapshot, node, NodeContact(case.ask(GossipPortQuery("", node.id)) or ""))
    evidence = (outage.sentence, *outage.evidence, *evidence)
    return replace(outage, cause=Cause.NODE_DOWN, message=message, evidence=evidence, confirmed=True)


RULES: tuple[CauseRule, ...] = (_unschedulable, _on_down_node)
