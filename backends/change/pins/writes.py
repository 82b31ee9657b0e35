"""Adds pins to the API requests of a command, and describes them."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from msgspec.structs import replace as changed

from backends.change.plan_summary import Undo
from backends.change.predict.inspector import Inspector
from backends.change.request import Request, RequestSequence
from backends.change.service.pinning import constraints_of, with_pin
from backends.change.service.requests import is_rollback
from backends.change.steps import ApiCall, Compiled, Pin, Recorder, SpecChange
from backends.model import Snapshot
from backends.model.spec import as_object, nested
from backends.state.constraints import compose_line
from backends.util.wording import listing


async def with_pins(compiled: Compiled, pins: Sequence[Pin], inspector: Inspector) -> Compiled:
    """A service that the command leaves alone gets an update of its own, before all others. Raises ``BackendError``."""
    constraints, extra = {pin.service: pin.constraint for pin in pins}, Recorder(inspector.engine)
    steps, targets = [], {target.id: target for target in compiled.targets}
    for step in compiled.steps:
        is_service = step.parsed.collection == "services" and step.body
        if is_service and (constraint := constraints.get(nested(step.body, "Name") or "")):
            if (target := compiled.target_of(step)) is None:
                step = replace(step, body=with_pin(as_object(step.body), constraint))
            else:
                step = _pinned_update(step, target, constraint)
                targets[target.id] = replace(target, after=step.body)
        steps.append(step)
    for pin in pins:
        if pin.extra_id and (stored := await inspector.service(pin.extra_id)):
            extra.update("service", stored, with_pin(stored["Spec"], pin.constraint), pin.service)
    return replace(
        compiled,
        steps=(*extra.steps, *steps),
        targets=(*targets.values(), *extra.compiled(compiled.request).targets),
        pins=tuple(pins),
    )


def _pinned_update(step: ApiCall, target: SpecChange, constraint: str) -> ApiCall:
    before, after, version = as_object(target.before), as_object(target.result_of(step)), str(target.version)
    step = replace(step, body=with_pin(after, constraint))
    if "rollback" in step.parsed.params:  # Swarm's rollback would ignore the body
        return replace(step, path=target.update_path(version=version, registryAuthFrom="previous-spec"))
    may_roll_back = nested(after, "UpdateConfig", "FailureAction") == "rollback" and before != after
    if may_roll_back and set(constraints_of(before)) <= set(constraints_of(after)):
        # The spec to which Swarm returns after a failure needs the pin too.
        first = ApiCall("POST", target.update_path(version=version), with_pin(before, constraint))
        return replace(step, preparation=first)
    return step


def after_extra_pins(snapshot: Snapshot, pins: Sequence[Pin]) -> Snapshot:
    """Returns the state in which the command's own requests find the swarm."""
    services = dict(snapshot.services)
    for pin in pins:
        if service := services.get(pin.extra_id):
            services[service.id] = changed(service, constraints=(*service.constraints, pin.constraint))
    return replace(snapshot, services=services)


def keeping_pins(undo: Undo) -> Undo:
    """Adapts the undo of the command without pins. Removing them while tasks restart would leave the data behind."""

    def keeping(request: Request) -> Request:
        if isinstance(request, RequestSequence):
            return replace(request, parts=tuple(map(keeping, request.parts)))
        return replace(request, pin_data=is_rollback(request))

    return replace(undo, request=undo.request and keeping(undo.request))


def pin_text(pins: Sequence[Pin], limit: int = 3) -> str:
    """Returns text such as ``db and cron on w1; cache on w2``, with about ``limit`` names for each node."""
    names = {node: sorted({pin.service for pin in pins if pin.node == node}) for node in {pin.node for pin in pins}}
    return "; ".join(
        f"{listing([name or 'the service' for name in names[node]], limit)} on {node}" for node in sorted(names)
    )


def pin_hint(pins: Sequence[Pin]) -> str:
    return f"Add --pin-data to keep {pin_text(pins)}, with the data."


def pin_notes(pins: Sequence[Pin]) -> Iterator[str]:
    for constraint in sorted({pin.constraint for pin in pins}):
        own = [pin for pin in pins if pin.constraint == constraint]
        line = f" For the Compose file: {compose_line(constraint)}" if any(pin.in_stack for pin in own) else ""
        yield f"Keeps {pin_text(own, len(own))}, even while that node is down or drained, until :unpin.{line}"
