"""Checks and predicts the emptying of nodes, for the plans of a drain and of a maintenance."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from backends.change.cli.flag_error import did_you_mean, refuse
from backends.change.effects import Action, PredictedEffect
from backends.change.maintenance.handling import Handling, Method
from backends.change.maintenance.methods import LOCAL_DATA
from backends.change.maintenance.rows import row_of
from backends.change.maintenance.steps import read_swarm
from backends.change.maintenance.wording import obstacle_text
from backends.change.names import find_service
from backends.change.overrides.applying import constraint_facts, surged
from backends.change.overrides.override import own_spec
from backends.change.plan_summary import ServiceRow
from backends.change.predict import volumes
from backends.change.predict.inspector import Inspector
from backends.change.predict.tasks import deleted
from backends.change.prediction import predicted
from backends.change.request import Request
from backends.change.steps import ApiCall, Recorder, segment
from backends.model import Node, Service, Snapshot
from backends.model.spec import Spec
from backends.nodes.cluster_api import Cluster
from backends.state.data.advice import can_leave_data
from backends.state.evaluation import services_health
from backends.state.relations import relations
from backends.util.wording import listing

#: Leaves the choice to the plan.
AUTO = "auto"


async def read_for_plan(inspector: Inspector, cluster: Cluster, *, with_data: bool = True) -> Snapshot:
    """Gives ``inspector`` all nodes, services and tasks, and returns them."""
    if not inspector.snapshot.is_manager:
        raise refuse("This node is not a swarm manager", "", "connect to a manager")
    fetched = inspector.snapshot
    snapshot = await read_swarm(cluster, with_data=with_data)
    inspector.snapshot = replace(snapshot, swarm=fetched.swarm or snapshot.swarm)
    return inspector.snapshot


def failing_services(snapshot: Snapshot) -> tuple[str, ...]:
    return tuple(id for id, health in services_health(snapshot, snapshot.taken).items() if health.state != "healthy")


def ready_nodes(snapshot: Snapshot) -> tuple[str, ...]:
    return tuple(node.id for node in snapshot.nodes.values() if node.state == "ready")


def choices_of(request: Request, snapshot: Snapshot) -> dict[str, str]:
    """Returns the values of ``--service`` by service ID, and that of ``--local-data``."""
    choices = {}
    for_local_data = request.flags["local-data"].choices
    if choice := request.options.text("local-data"):
        if choice not in for_local_data:
            raise refuse(f"invalid choice {choice}", "local-data", f"use {' or '.join(for_local_data)}")
        choices[LOCAL_DATA] = choice
    for text in request.options.values("service"):
        service, choice = _service_choice(text, snapshot, can_move=Method.MOVE in for_local_data)
        choices[service.id] = choice
    return {id: choice for id, choice in choices.items() if choice != AUTO}


def _service_choice(text: str, snapshot: Snapshot, *, can_move: bool) -> tuple[Service, str]:
    """Parses one value of ``--service``. Raises ``BadCommand``."""
    name, _, choice = text.partition("=")
    service = find_service(snapshot, name)
    if service is None:
        hint = did_you_mean(name, (each.name for each in snapshot.services.values()))
        raise refuse(f"service {name} not found", "service", hint)
    allowed = sorted(method for method in Method if can_move or method is not Method.MOVE)
    method = Method.MOVE if choice.startswith("move:") else choice
    if method not in (*allowed, AUTO):
        raise refuse(f"invalid choice {text}", "service", f"use NAME={'|'.join(allowed)}")
    return service, choice


def methods_of(choices: Mapping[str, str]) -> dict[str, str]:
    """Drops the destinations of moves."""
    return {id: choice.partition(":")[0] for id, choice in choices.items()}


def checked_row(handling: Handling, choices: Mapping[str, str], *, can_move: bool = True) -> ServiceRow:
    """Raises ``BadCommand`` if the user's choice is impossible."""
    row = row_of(handling)
    if not can_move:
        row = replace(row, choices=tuple(method for method in row.choices if method != Method.MOVE))
    if chosen := methods_of(choices).get(handling.service.id):
        _require_possible(Method(chosen), "service", handling, row)
    elif handling.has_data and LOCAL_DATA in choices:
        _require_possible(Method(choices[LOCAL_DATA]), "local-data", handling, row)
    elif handling.has_data:
        row = replace(row, needs_decision=True)
    return row


def _require_possible(chosen: Method, flag: str, handling: Handling, row: ServiceRow) -> None:
    if chosen is not handling.method:
        message = f"{row.name} cannot {chosen}: {obstacle_text(handling.obstacles[chosen])}"
        alternatives = " or ".join(f"{row.name}={method}" for method in row.choices)
        raise refuse(message, flag, f"use --service {alternatives}")


def waiting_facts(rows: Iterable[ServiceRow], snapshot: Snapshot) -> tuple[tuple[str, str], ...]:
    waiting = {row.name for row in rows if row.choices[0] == Method.WAIT}
    services = (service for service in snapshot.services.values() if service.name in waiting)
    return constraint_facts(sorted(service.name for service in services if can_leave_data(service, snapshot)))


def node_step(node: Node, spec: Spec, availability: str, *effects: PredictedEffect) -> ApiCall:
    return ApiCall("POST", f"/nodes/{segment(node.id)}/update", {**spec, "Availability": availability}, effects=effects)


def service_step(service: Service, spec: Spec, *effects: PredictedEffect) -> ApiCall:
    return ApiCall("POST", f"/services/{segment(service.id)}/update", spec, effects=effects)


async def emptying_steps(
    request: Request, node: Node, handlings: Sequence[Handling], inspector: Inspector
) -> list[ApiCall]:
    """Returns the writes that empty a node. Of the two that restore a spec, only one is listed."""
    current = await inspector.read(f"/nodes/{segment(node.id)}")
    *confining, draining = await _confine_and_drain_steps(request, node, current, handlings, inspector)
    draining = replace(draining, effects=tuple(_as_handled(draining.effects, handlings)))
    surges = [await surge_steps(each.service, each.extra, inspector) for each in handlings if each.extra]
    holds = [await _hold_steps(each, inspector) for each in handlings if each.is_held_back]
    overriding = [override for override, _ in (*holds, *surges)]
    restoring = [restore for _, restore in (*holds, *surges)]
    pausing = [node_step(node, current["Spec"], "pause")] if node.availability == "active" else []
    return [*pausing, *confining, *overriding, draining, *restoring]


async def _confine_and_drain_steps(
    request: Request, node: Node, current_node: Spec, handlings: Sequence[Handling], inspector: Inspector
) -> Sequence[ApiCall]:
    """They are predicted together, because a confinement changes where the drain puts a service's tasks."""
    snapshot = inspector.snapshot
    recorder = Recorder(inspector.engine)
    for handling in handlings:
        if handling.confines and not handling.is_held_back:
            current = await inspector.service(handling.service.id)
            spec = handling.confine(current["Spec"], snapshot.nodes)
            recorder.update("service", current, spec, handling.service.name)
    recorder.update("node", current_node, {**current_node["Spec"], "Availability": "drain"}, node.name)
    prediction = await predicted(recorder.compiled(request), inspector)
    inspector.snapshot = snapshot
    return prediction.steps


async def surge_steps(service: Service, extra: int, inspector: Inspector) -> tuple[ApiCall, ApiCall]:
    """Returns the writes that add the extra replicas, and that remove as many."""
    spec = own_spec((await inspector.service(service.id))["Spec"])
    start = PredictedEffect(Action.START, "task", owner=service.name, count=extra, certain=False, note="temporary")
    scale_up = service_step(service, surged(spec, extra), start, *await volumes.of_new_tasks(service, inspector))
    # Swarm deletes the history of the slots that it scales away.
    history = [task for task in relations(inspector.snapshot).tasks_of(service.id) if not task.is_active]
    removals = (replace(effect, certain=False) for effect in deleted(history, service, inspector.snapshot))
    scale_back = service_step(service, spec, *await with_lost_volumes(removals, inspector))
    return scale_up, scale_back


async def _hold_steps(handling: Handling, inspector: Inspector) -> tuple[ApiCall, ApiCall]:
    """Returns the writes that hold a replacement back, and that release it. In the end it moves as in a plain drain."""
    spec = (await inspector.service(handling.service.id))["Spec"]
    held = handling.confine(spec, inspector.snapshot.nodes)
    return service_step(handling.service, held), service_step(handling.service, spec)


def _as_handled(effects: Iterable[PredictedEffect], handlings: Sequence[Handling]) -> Iterator[PredictedEffect]:
    """Corrects the effects of a plain drain."""
    methods = {handling.service.name: handling.method for handling in handlings}
    jobs = {handling.service.name for handling in handlings if handling.service.is_job}
    for effect in effects:
        method = methods.get(_service_name(effect))
        has_left_already = effect.service in jobs or method is Method.MOVE
        stays_up = method is Method.SURGE and effect.kind == "service"
        if has_left_already or stays_up:
            continue
        is_waiting_task = method is Method.WAIT and effect.action in (Action.MOVE, Action.EVICT)
        if not is_waiting_task:
            yield effect
        elif effect.certain:
            yield replace(effect, action=Action.EVICT, note="")


def _service_name(effect: PredictedEffect) -> str:
    own_name = effect.name if effect.kind == "service" else ""
    return effect.service or own_name


async def with_lost_volumes(stops: Iterable[PredictedEffect], inspector: Inspector) -> tuple[PredictedEffect, ...]:
    effects = [*stops]
    losses_by_stop = await volumes.deleted_with(effects, inspector)
    return (*effects, *(loss for losses in losses_by_stop for loss in losses))


async def with_lost_rollbacks(
    steps: Sequence[ApiCall], services: Iterable[Service], inspector: Inspector
) -> list[ApiCall]:
    """Adds to the last step that the services' previous specs are overwritten."""
    if not steps:
        return []
    names = {service.id: service.name for service in services if await _can_roll_back(service, inspector)}
    note = f"docker service rollback can no longer undo the last update of {listing(sorted(names.values()), 8)}"
    losses = [
        PredictedEffect(Action.REMOVE, "previous spec", name, id, recoverable=True, note=note)
        for id, name in names.items()
    ]
    *earlier, last = steps
    return [*earlier, replace(last, effects=(*last.effects, *losses))]


async def _can_roll_back(service: Service, inspector: Inspector) -> bool:
    current = await inspector.service(service.id)
    previous = current.get("PreviousSpec") or current["Spec"]
    return own_spec(previous) != own_spec(current["Spec"])
