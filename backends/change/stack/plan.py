"""Describes what each ``docker stack`` command will do, and builds the commands that undo it."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from backends.change.effects import Action
from backends.change.plan_summary import ChangedValue, DeployAction, Effect, PlanSummary, ServiceChange, Undo
from backends.change.predict.summary import may_stop, task_counts, task_summary
from backends.change.request import Request, RequestSequence, SingleTargetRequest
from backends.change.service.changes import FINGERPRINTS, changed_values, changes, reordered_values
from backends.change.service.check import checked_service, ignored_settings
from backends.change.service.edit import network_names
from backends.change.service.plan import task_count
from backends.change.service.requests import ServiceRemove, ServiceRollback
from backends.change.service.stopping import is_stopped
from backends.change.stack.requests import StackDeploy, StackRemove
from backends.change.stack_change import StackChange
from backends.change.steps import ApiCall, Compiled, SpecChange
from backends.model import Service, Snapshot
from backends.model.spec import as_object
from backends.util.redaction import HIDDEN
from backends.util.wording import listing, plural


def deploy(request: StackDeploy, snapshot: Snapshot, compiled: Compiled | None = None) -> PlanSummary:
    title = f"Deploy {request.name}".strip()
    if compiled is None:
        file = listing(request.options.values("compose-file"))
        text = f"Compares {request.name or 'the stack'} with {file or 'its files'}, and shows what would change."
        return PlanSummary(title, (text,))
    result = summary(title, request, snapshot, compiled, deployed(request, compiled))
    if compiled.stack is not None and compiled.stack.takes_over:
        return replace(result, title=f"Take over {request.name} from Compose", action="Take over")
    return result


def summary(
    title: str, request: SingleTargetRequest, snapshot: Snapshot, compiled: Compiled, no_change: str
) -> PlanSummary:
    """Builds the preview of a stack command, which shows what will happen to each service.

    ``no_change`` is the text to show after the stack's name if there is nothing to do, such as ``is already stopped``.
    """
    stack = compiled.stack or StackChange(request.name)
    outcomes = tuple(_outcomes(request, snapshot, compiled))
    undone = {service.name for service in snapshot.services.values() if service.is_rolled_back}
    lost = [
        f"{label} of {outcome.name}{' (rolled back)' * (outcome.name in undone)}"
        for outcome in outcomes
        for label in sorted(value.label for value in outcome.values if value.manually_changed)
    ]
    drift = f"Overwrites {plural(len(lost), 'value')} that changed in the swarm since the last deploy: {listing(lost)}."
    cautions = [*stack.cautions]
    specs = [as_object(step.body) for step in compiled.writes if step.path == "/services/create"]
    specs += [as_object(t.after) for t in compiled.targets if t.kind == "service"]
    cautions += [text for spec in specs for text in ignored_settings(spec, checked_service(spec).service, snapshot)]
    created = [
        _object_name(step) for step in compiled.writes if step.id_placeholder and step.path != "/services/create"
    ]
    updated = [f"{t.kind} {t.name}" for t in compiled.targets if t.kind != "service"]
    facts = [("creates", listing(created, 8))] if created else []
    facts += [("labels", listing(updated, 8))] if updated else []
    waits = [f"{_name(step)} for {listing(step.waits_for)}" for step in compiled.writes if step.waits_for]
    facts += [("waits", f"{'; '.join(waits)}; stops if a dependency fails")] if waits else []
    facts += stack.facts
    starting = {t.id for t in compiled.targets if t.kind == "service" and not is_stopped(as_object(t.after))}
    if guarded := sorted({guard.volume for guard in snapshot.guard_services.values() if guard.owner in starting}):
        facts.append(("guards", f"removed from {listing(guarded, 8)}, once in use again"))
    if request.options.flag("rollback-on-failure") and not stack.takes_over:
        then = f"rolls back to revision {stack.undo}" if stack.undo else "stops; there is no revision to roll back to"
        facts.append(("on failure", then))
    counts = {action: [outcome for outcome in outcomes if outcome.action is action] for action in DeployAction}
    if not compiled.writes:
        return PlanSummary(
            title,
            (f"{request.name} {no_change}.",),
            cautions=stack.cautions,
            facts=stack.facts,
            services=outcomes,
            file_notes=stack.notes,
            variables=stack.variables,
        )
    totals = ", ".join(f"{len(group)} {action}" for action, group in counts.items() if group)
    stops = sum(outcome.stops for outcome in outcomes)
    verbs = "stops or restarts" if stops == 1 else "stop or restart"
    otherwise = "Tasks may stop or restart." if may_stop(compiled.effects) else "No running task is affected."
    if stack.takes_over:
        otherwise = "The stack replaces the Compose project and uses its volumes. It is down in between."
    scaled_to_0 = [e.name for e in compiled.effects if e.scaled_to_zero]
    outage = f" No tasks of {listing(scaled_to_0)} remain." if scaled_to_0 else ""
    tally = f"Services: {totals}." if totals else "No service changes."
    return PlanSummary(
        title,
        (*_exposure(compiled), f"{plural(stops, 'task')} {verbs}.{outage}" if stops else otherwise, tally),
        asides=() if counts[DeployAction.UNCHANGED] else (tally,),
        losses=(drift,) if lost else (),
        cautions=tuple(cautions),
        facts=tuple(facts),
        services=outcomes,
        footnotes=compiled.digest_warnings,
        file_notes=stack.notes,
        variables=stack.variables,
    )


def _exposure(compiled: Compiled) -> Iterator[str]:
    if ports := [effect for effect in compiled.effects if effect.action is Action.EXPOSE]:
        names = listing([port.name.replace("0:", "a random port for ") for port in ports])
        services = listing(sorted({port.owner for port in ports}))
        yield f"Opens {names} to the network: Swarm ignores the loopback address that the file sets for {services}."


def deployed(request: StackDeploy, compiled: Compiled) -> str:
    """Describes the result of ``docker stack deploy``, such as ``already matches the file; nothing changes``."""
    if compiled.superseded and not compiled.writes:
        return f"is unchanged: it keeps the {listing(compiled.superseded)}, which another stack has rotated"
    if not compiled.ignored:
        if compiled.writes and compiled.outdated:
            return f"deployed (except for the image of {listing(compiled.outdated)})"
        if compiled.writes:
            return f"deployed ({image_doubt(compiled)})" if compiled.unverified else "deployed"
        if doubt := image_doubt(compiled):
            return f"has the file's settings, but {doubt}; nothing changes"
        return "already matches the file; nothing changes"
    names = listing(compiled.ignored)
    if compiled.writes:
        return f"deployed (except for the settings of {names})"
    return f"is unchanged: a deploy does not update the settings of the existing {names}"


def image_doubt(compiled: Compiled) -> str:
    """Returns a clause that says why a stack may not run the right images; empty if there is no such reason."""
    if compiled.outdated:
        return f"an old image still runs in {listing(compiled.outdated)}"
    if len(compiled.unverified) > 1:
        return f"the images of {listing(sorted(compiled.unverified))} were not checked"
    if compiled.unverified:
        return f"the image of {compiled.unverified[0]} was not checked"
    if tags := sorted(image for image in compiled.unresolved if "@" not in image):
        return f"{listing(tags)} could not be compared with a registry"
    return ""


def _outcomes(request: SingleTargetRequest, snapshot: Snapshot, compiled: Compiled) -> Iterator[ServiceChange]:
    """Yields what a deploy does to each service of the stack: remove, change, create or leave unchanged."""
    remaining = {s.id: s for s in snapshot.services.values() if s.stack == request.name}
    for step in compiled.writes:
        service = remaining.pop(step.parsed.name, None) if step.method == "DELETE" else None
        if service is not None:
            counts = task_counts(step.effects)
            yield ServiceChange(
                service.name, DeployAction.REMOVED, task_summary(counts) or "no running tasks", counts.total()
            )
    for target in compiled.targets:
        if target.kind == "service":
            yield _changed(target, remaining.pop(target.id, None), compiled, snapshot)
    for step in compiled.writes:
        if step.path == "/services/create":
            starts = task_summary(task_counts(step.effects)) or "no task starts"
            yield ServiceChange(str(as_object(step.body).get("Name")), DeployAction.CREATED, starts)
    for service in sorted(remaining.values(), key=lambda unchanged: unchanged.name):
        yield ServiceChange(service.name, DeployAction.UNCHANGED, "not updated")


def _changed(target: SpecChange, service: Service | None, compiled: Compiled, snapshot: Snapshot) -> ServiceChange:
    before, after = as_object(target.before), as_object(target.after)
    changed = changes(before, after)
    values = changed_values(changed, network_names(snapshot), target.manual_changes)
    if not values and any(change.path == FINGERPRINTS for change in changed):
        label = f"label {FINGERPRINTS[1]}"
        values = (ChangedValue(label, "", HIDDEN, Effect.NONE, f"{label} records which values to hide."),)
    values += reordered_values(before, after)
    counts = task_counts(compiled.effects, target.name)
    summary = task_summary(counts) or (
        "tasks may restart" if may_stop(compiled.effects, target.name) else "tasks are kept"
    )
    if service is not None and service.is_job:
        summary = f"runs again: {summary}"
    return ServiceChange(target.name, DeployAction.CHANGED, summary, counts.total() - counts[Action.START], values)


def _name(step: ApiCall) -> str:
    return str(as_object(step.body).get("Name", ""))


def _object_name(step: ApiCall) -> str:
    return f"{step.parsed.collection.removesuffix('s')} {_name(step)}"


def undo_deploy(request: StackDeploy, compiled: Compiled, snapshot: Snapshot) -> Undo:
    """Returns the commands that undo a stack deploy.

    If the deploy created the stack, the whole stack is removed. Otherwise, changed services are rolled back and new
    services are removed.
    """
    if request.name not in snapshot.stacks:
        return Undo(StackRemove(names=(request.name,)))
    undo_requests: list[Request] = [ServiceRollback(name=t.name) for t in compiled.changed if t.kind == "service"]
    created = [str(as_object(step.body)["Name"]) for step in compiled.writes if step.path == "/services/create"]
    undo_requests += [ServiceRemove(names=tuple(created))] if created else []
    removes = any(step.method == "DELETE" for step in compiled.writes)
    note = "to restore removed services, deploy the previous file" if removes else ""
    if not undo_requests:
        return Undo.impossible("the previous compose file has to be deployed again")
    return Undo(undo_requests[0] if len(undo_requests) == 1 else RequestSequence(parts=tuple(undo_requests)), note)


def remove(request: StackRemove, snapshot: Snapshot, compiled: Compiled | None = None) -> PlanSummary:
    names, services = listing(request.names), [s for s in snapshot.services.values() if s.stack in request.names]
    tasks = sum(task_count(service, snapshot) for service in services)
    line = f"Permanently removes {names} with {plural(len(services), 'service')}, and stops {plural(tasks, 'task')}."
    kept_ids = {effect.id for effect in compiled.effects if effect.action is Action.KEEP} if compiled else set()
    removed = {
        label: [i.name for i in getattr(snapshot, label).values() if i.stack in request.names and i.id not in kept_ids]
        for label in ("services", "networks", "secrets", "configs")
    }
    facts = [(label, listing(sorted(of), 8)) for label, of in removed.items() if of]
    asides = tuple(text for _, text in facts)
    if revisions := sum(config.stack in request.names for config in snapshot.own_configs.values()):
        facts.append(("revisions", f"{revisions} removed with the stack, so it cannot be rolled back"))
    if guarded := sorted({guard.volume for guard in snapshot.guard_services.values() if guard.stack in request.names}):
        facts.append(("guards", f"removed with the stack, so a prune can delete {listing(guarded, 8)}"))
    volumes = sorted({m.source for service in services for m in service.mounts if m.type == "volume"} - {""})
    facts.append(
        ("keeps", f"volume {listing(volumes)}, on the nodes" if volumes else "objects created outside this stack")
    )
    notes = ("To recreate the stack's secrets, you need their original values.",) if removed["secrets"] else ()
    return PlanSummary(f"Remove {names}", (line,), cautions=notes, facts=tuple(facts), asides=asides, action="Remove")
