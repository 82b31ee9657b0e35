"""Makes a change of ports take effect where Swarm would ignore it (see ``SpecUpdate.differs_only_in_placement``)."""

from __future__ import annotations

from dataclasses import replace

from backends.change.predict.inspector import Inspector
from backends.change.prediction import spec_update
from backends.change.service.check import checked_service
from backends.change.stack.requests import StackDeploy
from backends.change.steps import Compiled, Recorder, SpecChange
from backends.model import Service
from backends.model.spec import Spec, as_object, forced
from backends.state.placement import matches
from backends.state.relations import relations
from backends.state.stale_ports import has_other_ports, stale_tasks


async def with_effective_ports(compiled: Compiled, inspector: Inspector) -> Compiled:
    """Adds a restart to each update after which a task would keep other ports. Raises ``BackendError``.

    A deploy also restarts the services that an earlier update has left in that state.
    """
    is_deploy = isinstance(compiled.request, StackDeploy)
    if is_deploy:
        compiled = await _with_stale_services(compiled, inspector)
    steps, targets, warnings = [], {target.id: target for target in compiled.targets}, list(compiled.warnings)
    for step in compiled.steps:
        target = compiled.target_of(step)
        if target is not None and target.kind == "service":
            result = as_object(target.result_of(step))
            if await _is_ignored(target, result, inspector, is_deploy=is_deploy):
                step = replace(step, body=forced(result))
                targets[target.id] = replace(target, after=step.body)
                if "rollback" in step.parsed.params:  # Swarm's rollback would ignore the body
                    path = target.update_path(version=str(target.version), registryAuthFrom="previous-spec")
                    step = replace(step, path=path)
                warnings.append(f"{target.name} is restarted by force, or Swarm would keep its tasks on the old ports.")
        steps.append(step)
    return replace(compiled, steps=tuple(steps), targets=tuple(targets.values()), warnings=tuple(warnings))


async def _with_stale_services(compiled: Compiled, inspector: Inspector) -> Compiled:
    """Adds an update without changes for each stale service that a deploy would skip."""
    snapshot, extra = inspector.snapshot, Recorder(inspector.engine)
    skipped = {*compiled.unchanged} - {target.id for target in compiled.targets}
    for id in sorted(skipped & snapshot.services.keys()):
        if stale_tasks(snapshot.services[id], snapshot) and (stored := await inspector.service(id)):
            extra.update("service", stored, stored["Spec"], snapshot.services[id].name)
    added = extra.compiled(compiled.request).targets
    return replace(
        compiled,
        steps=(*compiled.steps, *extra.steps),
        targets=(*compiled.targets, *added),
        unchanged=tuple(id for id in compiled.unchanged if all(id != target.id for target in added)),
    )


async def _is_ignored(target: SpecChange, result: Spec, inspector: Inspector, *, is_deploy: bool) -> bool:
    """Returns whether Swarm would keep a task whose ports are not those of ``result``."""
    snapshot, before = inspector.snapshot, as_object(target.before)
    if not is_deploy and before.get("EndpointSpec") == result.get("EndpointSpec"):
        return False
    old, new = (checked_service(spec, target.id).service for spec in (before, result))
    changes_routing = _routing(old) != _routing(new)
    outdated = [
        task
        for task in relations(snapshot).tasks_of(target.id)
        if task.is_active and matches(new, snapshot.nodes.get(task.node_id))
        if changes_routing or (has_other_ports(task, new, snapshot) if task.is_up else old.ports != new.ports)
    ]
    if new.is_job or not outdated:
        return False
    update = await spec_update(inspector, target.id, before, result)
    return any(map(update.differs_only_in_placement, outdated))


def _routing(service: Service) -> object:
    """Returns the part of the endpoint that no task reports."""
    return service.endpoint_mode, {port for port in service.ports if port.mode != "host"}
