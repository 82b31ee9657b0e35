"""Checks and predicts the emptying of nodes, for the plans of a drain and of a maintenance."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from backends.change.cli.flag_error import did_you_mean, refuse
from backends.change.effects import Action, PredictedEffect
from backends.change.maintenance.dependents import likely_needs, shares_network
from backends.change.maintenance.extra_replicas import is_singleton, uses_slot
from backends.change.maintenance.handling import LOCAL_DATA, Handling, Method, row_of, slow_stop_warning
from backends.change.maintenance.request_signs import is_health_checked
from backends.change.maintenance.steps import read_swarm
from backends.change.names import find_service
from backends.change.overrides.applying import constraint_facts, surged
from backends.change.overrides.interference import deploy_warnings
from backends.change.overrides.override import own_spec
from backends.change.plan_summary import ServiceRow
from backends.change.predict import volumes
from backends.change.predict.inspector import Inspector
from backends.change.predict.tasks import deleted, login_may_differ
from backends.change.prediction import predicted
from backends.change.request import Request
from backends.change.steps import ApiCall, Recorder, segment
from backends.model import Node, Service, Snapshot
from backends.model.base import MAINTENANCE_LABEL, SINGLETON_LABEL
from backends.model.spec import Spec
from backends.nodes.cluster_api import Cluster
from backends.state.data.advice import can_leave_data
from backends.state.evaluation import services_health
from backends.state.relations import relations
from backends.util.quoting import command_line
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


def require_none_out(snapshot: Snapshot, own: str = "") -> None:
    """Raises ``BadCommand`` if a node is out for another change than the one with the record ``own``."""
    for node in snapshot.nodes.values():
        if (mark := node.labels.get(MAINTENANCE_LABEL)) is not None and not (own and mark.endswith(own)):
            activate = command_line("dnet-tui activate", node.name)
            hint = f"wait for that; if it was interrupted, run dnet-tui recover as that user, or {activate}"
            raise refuse(f"{mark.rpartition(' ')[0] or 'Someone'} has taken {node.name} out of service", "", hint)


def failing_services(snapshot: Snapshot) -> tuple[str, ...]:
    return tuple(id for id, health in services_health(snapshot, snapshot.taken).items() if health.state != "healthy")


def choices_of(request: Request, snapshot: Snapshot) -> dict[str, str]:
    """Returns the values of ``--service`` by service ID, and that of ``--local-data``."""
    allowed = {*Method, AUTO} - ({Method.MOVE} - {*request.flags["local-data"].choices})
    choices = {LOCAL_DATA: text} if (text := request.options.text("local-data")) else {}
    if text and text not in request.flags["local-data"].choices:
        raise refuse(f"invalid choice {text}", "local-data", f"use {' or '.join(request.flags['local-data'].choices)}")
    for text in request.options.values("service"):
        name, _, method = text.partition("=")
        if (service := find_service(snapshot, name)) is None:
            hint = did_you_mean(name, (each.name for each in snapshot.services.values()))
            raise refuse(f"service {name} not found", "service", hint)
        if ("move" if method.startswith("move:") else method) not in allowed:
            raise refuse(f"invalid choice {text}", "service", f"use NAME={'|'.join(sorted(allowed - {AUTO}))}")
        choices[service.id] = method
    return {id: method for id, method in choices.items() if method != AUTO}


def methods_of(choices: Mapping[str, str]) -> dict[str, str]:
    """Drops the destinations of moves."""
    return {id: choice.partition(":")[0] for id, choice in choices.items()}


def checked_row(plan: Handling, choices: Mapping[str, str], *, can_move: bool = True) -> ServiceRow:
    """Raises ``BadCommand`` if the user's choice is impossible."""
    name, own = plan.service.name, methods_of(choices).get(plan.service.id)
    wanted, row = own or (choices.get(LOCAL_DATA) if plan.has_data else None), row_of(plan)
    row = replace(row, choices=tuple(method for method in row.choices if can_move or method != Method.MOVE))
    if wanted and wanted != plan.method:
        others = " or ".join(f"{name}={method}" for method in row.choices)
        message = f"{name} cannot {wanted}: {plan.obstacles[Method(wanted)]}"
        raise refuse(message, "service" if own else "local-data", f"use --service {others}")
    return replace(row, needs_decision=plan.has_data and not wanted)


def node_step(node: Node, spec: Spec, availability: str, *effects: PredictedEffect) -> ApiCall:
    return ApiCall("POST", f"/nodes/{segment(node.id)}/update", {**spec, "Availability": availability}, effects=effects)


def service_step(service: Service, spec: Spec, *effects: PredictedEffect) -> ApiCall:
    return ApiCall("POST", f"/services/{segment(service.id)}/update", spec, effects=effects)


async def surge_steps(service: Service, extra: int, inspector: Inspector) -> tuple[ApiCall, ApiCall]:
    """Returns the writes that add the extra replicas, and that remove as many."""
    spec = own_spec((await inspector.service(service.id))["Spec"])
    start = PredictedEffect(Action.START, "task", owner=service.name, count=extra, certain=False, note="temporary")
    up = service_step(service, surged(spec, extra), start, *await volumes.of_new_tasks(service, inspector))
    # Swarm deletes the history of the slots that it scales away.
    history = [task for task in relations(inspector.snapshot).tasks_of(service.id) if not task.is_active]
    removals = (replace(effect, certain=False) for effect in deleted(history, service, inspector.snapshot))
    return up, service_step(service, spec, *await with_lost_volumes(removals, inspector))


async def with_lost_volumes(stops: Iterable[PredictedEffect], inspector: Inspector) -> tuple[PredictedEffect, ...]:
    effects = [*stops]
    lost = await volumes.deleted_with(effects, inspector)
    return (*effects, *(each for own in lost for each in own))


async def emptying_steps(
    request: Request, node: Node, plans: Sequence[Handling], inspector: Inspector
) -> list[ApiCall]:
    """Returns the writes that empty a node. Of the two that restore a spec, only one is listed."""
    snapshot, recorder = inspector.snapshot, Recorder(inspector.engine)
    for plan in (plan for plan in plans if plan.confines and not plan.is_held_back):
        current = await inspector.service(plan.service.id)
        spec = plan.confine(current["Spec"], snapshot.nodes)
        recorder.update("service", current, spec, plan.service.name)
    current = await inspector.read(f"/nodes/{segment(node.id)}")
    recorder.update("node", current, {**current["Spec"], "Availability": "drain"}, node.name)
    *confining, draining = (await predicted(recorder.compiled(request), inspector)).steps
    inspector.snapshot = snapshot
    draining = replace(draining, effects=tuple(_as_handled(draining.effects, plans)))
    surges = [await surge_steps(plan.service, plan.extra, inspector) for plan in plans if plan.extra]
    holds = [await _hold_steps(plan, inspector) for plan in plans if plan.is_held_back]
    pause = [node_step(node, current["Spec"], "pause")] * (node.availability == "active")
    pairs = (*holds, *surges)
    return [*pause, *confining, *(before for before, _ in pairs), draining, *(after for _, after in pairs)]


async def _hold_steps(plan: Handling, inspector: Inspector) -> tuple[ApiCall, ApiCall]:
    """Returns the writes that hold a replacement back, and that release it. In the end it moves as in a plain drain."""
    spec = (await inspector.service(plan.service.id))["Spec"]
    held = plan.confine(spec, inspector.snapshot.nodes)
    return service_step(plan.service, held), service_step(plan.service, spec)


def _as_handled(effects: Iterable[PredictedEffect], plans: Sequence[Handling]) -> Iterator[PredictedEffect]:
    """Corrects the effects of a plain drain. A service that moves with its data has left by then."""
    methods = {plan.service.name: plan.method for plan in plans}
    jobs = {plan.service.name for plan in plans if plan.service.is_job}
    for effect in (effect for effect in effects if effect.service not in jobs):
        method = methods.get(effect.service or effect.name * (effect.kind == "service"))
        if method is Method.WAIT and effect.action in (Action.MOVE, Action.EVICT):
            yield from [replace(effect, action=Action.EVICT, note="")] * effect.certain
        elif method is not Method.MOVE and not (method is Method.SURGE and effect.kind == "service"):
            yield effect


async def with_lost_rollbacks(
    steps: Sequence[ApiCall], services: Iterable[Service], inspector: Inspector
) -> list[ApiCall]:
    """Adds to the last step that the services' previous specs are overwritten."""
    lost = {}
    for service in services:
        current = await inspector.service(service.id)
        if own_spec(current.get("PreviousSpec") or current["Spec"]) != own_spec(current["Spec"]):
            lost[service.id] = service.name
    note = f"docker service rollback can no longer undo the last update of {listing(sorted(lost.values()), 8)}"
    effects = (
        PredictedEffect(Action.REMOVE, "previous spec", name, id, recoverable=True, note=note)
        for id, name in lost.items()
    )
    return [*steps[:-1], replace(steps[-1], effects=(*steps[-1].effects, *effects))] if steps else []


async def missing_health_checks(
    services: Mapping[str, Service], node_ids: Mapping[str, str], inspector: Inspector
) -> list[str]:
    """Warns of the services that get requests before they are ready. ``node_ids`` has a node with each one's image."""
    names = [
        service.name
        for id, service in services.items()
        if not await is_health_checked(service, node_ids[id], inspector)
    ]
    text = f"No health check found for {listing(sorted(names), 8)}: a new task may get requests before it is ready."
    return [text] if names else []


async def emptying_warnings(plans: Collection[Handling], inspector: Inspector) -> list[str]:
    moving = [plan for plan in plans if plan.room and not (plan.service.is_job or plan.method is Method.WAIT)]
    # Without an address, a service gets no requests.
    serving = [plan for plan in moving if (plan.service.networks or plan.service.ports) and not plan.is_down]
    services = {plan.service.id: plan.service for plan in serving}
    nodes = {plan.service.id: plan.moved.tasks[0].node_id for plan in serving}
    down = sorted({plan.service.name for plan in plans if plan.is_down})
    outage = [f"Will have an outage: {listing(down, 8)}."] * bool(down)
    unchecked = await missing_health_checks(services, nodes, inspector)
    restarts = _restart_warnings(plans, inspector.snapshot)
    outage += _dependency_warnings(plans, inspector.snapshot)
    waiting = await _waiting_warnings(plans, inspector)
    return [*outage, *waiting, *restarts, *_surge_warnings(plans), *unchecked, *_warnings(moving)]


def _dependency_warnings(plans: Collection[Handling], snapshot: Snapshot) -> Iterator[str]:
    down = {plan.service.id: plan.service for plan in plans if plan.stays_down}
    needed, users = set[str](), set[str]()
    for service in (each for id, each in snapshot.services.items() if id not in down and each.running):
        for other in down.values():
            is_near = shares_network(service, other) or likely_needs(service, other, snapshot)
            if is_near or other.ports:
                needed.add(other.name)
            if is_near:
                users.add(service.name)
    if needed:
        suspects = f", possibly {listing(sorted(users), 4)}" if users else ""
        yield f"Services that need {listing(sorted(needed), 4)} will be down too{suspects}. The drain still completes."


def _restart_warnings(plans: Collection[Handling], snapshot: Snapshot) -> Iterator[str]:
    """Names the services whose tasks on other nodes may stop too."""
    for plan in plans:
        others = (t for t in relations(snapshot).tasks_of(plan.service.id) if t.is_up and t not in plan.moved.tasks)
        if plan.confines and not plan.is_pinned and any(login_may_differ(plan.service, task) for task in others):
            yield (
                f"If a deploy has changed only the registry login of {plan.service.name}, "
                "its temporary constraint will restart its tasks on other nodes too."
            )
    if names := sorted({plan.service.name for plan in plans if plan.extra and plan.elsewhere}):
        yield f"Scaling {listing(names, 8)} back may stop a task on another node: Swarm chooses which ones go."


def waiting_facts(rows: Iterable[ServiceRow], snapshot: Snapshot) -> tuple[tuple[str, str], ...]:
    waiting = {row.name for row in rows if row.choices[0] == Method.WAIT}
    services = (service for service in snapshot.services.values() if service.name in waiting)
    return constraint_facts(sorted(service.name for service in services if can_leave_data(service, snapshot)))


async def _waiting_warnings(plans: Collection[Handling], inspector: Inspector) -> list[str]:
    """Says what a deploy could do to the services that stay with their data."""
    waiting = [plan for plan in plans if plan.waits_with_data]
    homes = [(own_spec((await inspector.service(plan.service.id))["Spec"]), plan.homes) for plan in waiting]
    return [*deploy_warnings(homes, inspector.snapshot)]


def _surge_warnings(plans: Collection[Handling]) -> Iterator[str]:
    """Says where the plan cannot know whether an extra replica is right."""
    singles = [plan.service for plan in plans if plan.extra and plan.service.replicas == 1]
    if names := sorted({service.name for service in singles if is_singleton(service) is None}):
        yield (
            f"Will run twice for a moment: {listing(names, 8)}. "
            f"If one must not, like a scheduler or Redis, label it {SINGLETON_LABEL}=true."
        )
    guessed = [plan for plan in plans if plan.default is not None and plan.default.is_guess]
    if names := sorted({plan.service.name for plan in guessed if plan.extra or plan.is_down}):
        yield (
            f"The open ports of {listing(names, 8)} could not be read, so it is a guess whether an extra replica "
            "is needed. Without SSH, the relay service (--via-swarm) can read them."
        )


def _warnings(moving: Iterable[Handling]) -> Iterator[str]:
    for plan in moving:
        if plan.moved.out_of_attempts and plan.loses_replicas:
            yield plan.moved.attempts_warning
        yield from plan.moved.doubts()
        name, mounts = plan.service.name, plan.service.mounts
        local = (m for m in mounts if m.type == "volume" and m.driver in ("", "local") and not m.filesystem)
        if volumes_read := [mount.source for mount in local if mount.read_only and mount.source]:
            yield f"{name} reads the volume {listing(volumes_read)}, which may be empty on another node."
        if plan.stops_slowly:
            yield slow_stop_warning(plan)
        if plan.extra and uses_slot(plan.service):
            yield f"{name} uses {{{{.Task.Slot}}}}, which has a new value in an extra replica."
