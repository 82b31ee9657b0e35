"""Describes what each ``docker service`` command will do, and builds the command that undoes it."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from types import MappingProxyType

from msgspec.structs import replace as changed

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand, BadValue
from backends.change.cli.flags import OptionSet
from backends.change.cli.numbers import parse_uint
from backends.change.cli.secrets import without_secret
from backends.change.effects import Action
from backends.change.names import find_service, found
from backends.change.plan_summary import Effect, PlanSummary, Undo
from backends.change.predict.summary import may_stop, task_counts, task_summary
from backends.change.request import secrets_in
from backends.change.service.changes import changed_values, changes, path_label, reordered_values, strongest_effect
from backends.change.service.check import checked_service
from backends.change.service.compile import new_spec
from backends.change.service.edit import SENDING, as_create, network_names, update_of
from backends.change.service.requests import (
    ServiceCreate,
    ServiceRemove,
    ServiceRollback,
    ServiceScale,
    ServiceUpdate,
    is_rollback,
)
from backends.change.steps import Compiled
from backends.model import Mode, RolloutConfig, Service, Snapshot
from backends.model.spec import as_object, image_of, replicas
from backends.state.deploy_tools import managed_by
from backends.state.placement import placement
from backends.state.relations import relations
from backends.util.wording import image_change, listing, plural, short_image


def create(request: ServiceCreate, snapshot: Snapshot, compiled: Compiled | None = None) -> PlanSummary:
    name = request.options.text("name")
    title = f"Create service {name}" if name else f"Create a service from {request.image}"
    try:
        build = new_spec(request, CommandEnvironment(environ={}, read_file=lambda _: b""))
    except BadCommand:
        return PlanSummary(title, (), action="Create")
    build.task["Networks"] = build.networks
    service = checked_service(build.spec).service
    facts = _eligible_nodes(service, snapshot, compiled)
    return PlanSummary(title, tuple(_describe_start(service, snapshot)), facts=facts, action="Create")


def _describe_start(service: Service, snapshot: Snapshot) -> Iterator[str]:
    """Describes which tasks start, the networks they join, and the other services on those networks."""
    image = short_image(service.image)
    named = f" as {service.name}" if service.name else ""
    if service.mode is Mode.REPLICATED:
        yield f"Starts {plural(service.replicas or 0, 'task')} of {image}{named}."
    elif service.mode is Mode.GLOBAL:
        yield f"Starts one task of {image}{named} on each eligible node."
    else:
        count = "one task on each node" if service.mode is Mode.GLOBAL_JOB else plural(service.replicas or 1, "task")
        yield f"Starts a job of {image}{named}: {count}, run to completion."
    index = relations(snapshot)
    for attachment in service.networks:
        network = index.network(attachment.target)
        if network is None:
            continue
        others = [s.name for s in index.services_on(network)]
        address = f" ({listing(network.subnets)})" if network.subnets else ""
        peers_note = f"where it reaches {listing(others)}" if others else "which has no other services yet"
        yield f"Joins network {network.name}{address}, {peers_note}."
    for port in service.ports:
        number = f"port {port.published}" if port.published else "a port chosen by the swarm"
        scope = "on every node" if port.mode == "ingress" else "on each node that runs a task"
        yield f"Publishes {number}/{port.protocol} {scope}."


def _eligible_nodes(service: Service, snapshot: Snapshot, compiled: Compiled | None) -> tuple[tuple[str, str], ...]:
    if not snapshot.nodes:
        return ()
    pins = [pin.constraint for pin in compiled.pins if pin.service == service.name] if compiled is not None else []
    pinned = changed(service, constraints=(*service.constraints, *pins))
    names = [node.name for node in placement(pinned, snapshot).fitting]
    return (("nodes", f"{len(names)} of {len(snapshot.nodes)} eligible: {listing(names, 6)}"),) if names else ()


def update(request: ServiceUpdate, snapshot: Snapshot, compiled: Compiled | None = None) -> PlanSummary:
    if request.options.flag("rollback"):
        return rollback(request, snapshot, compiled)
    service = find_service(snapshot, request.name)
    if compiled is None or not compiled.targets:
        return _preliminary_plan(request, service, snapshot)
    target = compiled.targets[0]
    field_changes = changes(as_object(target.before), as_object(target.after))
    lines = _task_lines(service, target.name or request.name, compiled, snapshot)
    if not field_changes and not lines:
        return PlanSummary(f"Update {request.name}", ("Nothing changes.", "No task restarts."), action="Update")
    only_restarts = request.options.flag("force") and len(field_changes) == 1
    action = "Restart" if only_restarts else "Update"
    rolls_out = bool(lines)
    lines = lines or [f"Changes {request.name} without restarting it."]
    if (count := replicas(target.after)) is not None and count != replicas(target.before):
        lines.append(_scaled(request.name, replicas(target.before), count, rolls_out))
    facts = _failure_facts(checked_service(as_object(target.after)).service.update_config) if rolls_out else ()
    is_from_own_file = service is not None and service.stack and managed_by(service, snapshot) is None
    if service is not None and is_from_own_file and request.options.items and not only_restarts:
        is_rotation = set(request.options) in ({"secret-rm", "secret-add"}, {"config-rm", "config-add"})
        deploy = "docker stack deploy" if is_rotation else "the next deploy"
        facts += (("stack", f"{deploy} of {service.stack} can revert this: edit its Compose file too"),)
    values = changed_values(field_changes, network_names(snapshot))
    values += reordered_values(as_object(target.before), as_object(target.after))
    return PlanSummary(f"{action} {request.name}", tuple(lines), facts=facts, values=values, action=action)


def _task_lines(service: Service | None, name: str, compiled: Compiled, snapshot: Snapshot) -> list[str]:
    """Returns sentences that tell the user how a command will restart, move or stop a service's tasks.

    Tasks that start or stop only because ``--replicas`` changes are not mentioned.
    """
    if service is None:
        return []
    counts, lines = task_counts(compiled.effects, service.name), []
    if service.is_job:
        return [f"Runs the job {name} again: {task_summary(counts) or 'no task starts'}."]
    if restarted := counts[Action.REPLACE]:
        replaced = [e for e in compiled.effects if e.action is Action.REPLACE and e.owner == service.name]
        if all(e.id in snapshot.tasks and snapshot.tasks[e.id].state in ("new", "pending") for e in replaced):
            lines.append(f"Replaces {plural(restarted, 'pending task')} of {name}.")
        else:
            lines.append(_restart_line(replaced[0].rollout, name, restarted, task_count(service, snapshot)))
        target = next(target for target in compiled.targets if service.name in (target.name, name))
        if strongest_effect(changes(as_object(target.before), as_object(target.after))) is not Effect.RESTARTS:
            unfinished = service.update is not None and not service.update.state.endswith("completed")
            lines += ["Its unfinished update continues."] if unfinished and not is_rollback(compiled.request) else []
    leaving = [e for e in compiled.effects if e.action in (Action.MOVE, Action.EVICT) and e.owner == service.name]
    if moved := [effect for effect in leaving if effect.certain and not effect.note]:
        nodes = listing(sorted({effect.node for effect in moved}))
        lines.append(f"Moves {plural(len(moved), 'task')} of {name} off {nodes}, where the constraints do not match.")
    if stopped := sum(bool(effect.note) for effect in leaving):
        verb = "Stops" if any(effect.certain and effect.note for effect in leaving) else "May stop"
        lines.append(f"{verb} {'up to ' * (stopped > 1)}{plural(stopped, 'task')} of {name} without a replacement.")
    for stall in (e for e in compiled.effects if e.action is Action.STALL and e.name == service.name):
        lines.append(f"Starts an update of {name} that {'cannot' if stall.certain else 'may not'} finish.")
    if service.mode is Mode.GLOBAL and (rest := Counter({a: counts[a] for a in (Action.STOP, Action.START)})).total():
        lines.append(f"{name} runs on a different set of nodes: {task_summary(rest)}.")
    if not lines and not counts[Action.STOP] and may_stop(compiled.effects, service.name):
        lines.append(f"Tasks of {name} may restart.")
    return lines


def after_update(request: ServiceUpdate, snapshot: Snapshot) -> Snapshot:
    """Predicts the cluster state after ``docker service update --publish-rm``. Other flags are ignored.

    The removed ports are no longer published. If the service has no ingress port left, it also loses its virtual IP on
    the ingress network.
    """
    service, removed = find_service(snapshot, request.name), set(request.options.values("publish-rm"))
    if service is None or not removed:
        return snapshot
    ports = tuple(
        port for port in service.ports if port.mode == "host" or f"{port.target}/{port.protocol}" not in removed
    )
    mesh = {network.id for network in snapshot.networks.values() if network.ingress}
    in_mesh = any(port.mode == "ingress" for port in ports)
    addresses = tuple(vip for vip in service.virtual_ips if in_mesh or vip.network_id not in mesh)
    services = {**snapshot.services, service.id: changed(service, ports=ports, virtual_ips=addresses)}
    return replace(snapshot, services=MappingProxyType(services))


def task_count(service: Service, snapshot: Snapshot) -> int:
    """Returns a service's number of tasks, for messages such as "Restarts the 3 tasks of web".

    If the service has no tasks at the moment, returns the desired number instead.
    """
    tasks = [t for t in relations(snapshot).tasks_of(service.id) if not t.is_over and t.desired_state == "running"]
    return len(tasks) or service.running or service.desired


def _restart_line(config: RolloutConfig | None, name: str, count: int, total: int) -> str:
    """Returns a sentence such as ``Restarts the 3 tasks of web, one at a time, stopping the old one first.``"""
    if count < total:
        tasks = f"{count} of the {total} tasks"
    else:
        tasks = {0: "the tasks", 1: "the only task"}.get(count, f"the {count} tasks")
    tasks = f"{tasks} of {name}"
    at_once = config.parallelism if config is not None else 1
    how = "all at once" if at_once == 0 else "one at a time" if at_once == 1 else f"{at_once} at a time"
    start_first = config is not None and config.order == "start-first"
    first = "starting the new one first" if start_first else "stopping the old one first"
    return f"Restarts {tasks}, {how}, {first}." if count > 1 else f"Restarts {tasks}, {first}."


#: Flags of ``service update`` that do not restart tasks.
_NO_RESTART = ("label-", "update-", "rollback-", "replicas", *SENDING)
#: Flags left out of the list of changed settings: they either do not change the service, or are described separately.
_NOT_LISTED = frozenset({"image", "replicas", "force", *SENDING})


def _preliminary_plan(request: ServiceUpdate, service: Service | None, snapshot: Snapshot) -> PlanSummary:
    """Describes what ``docker service update`` will do, based only on the command's flags.

    The user sees this description until the service's spec has been fetched.
    """
    options, name = request.options, request.name
    details: list[str] = []
    entrypoint = options.text("entrypoint") or " ".join(service.command if service is not None else ())
    if "image" in options:
        image = options.text("image")
        details.append(f"image {image_change(service.image, image) if service is not None else image}")
    secrets = secrets_in(request)
    details += [
        f"{n} {without_secret(text, request.flags[n], entrypoint, secrets)}".strip()
        for n, texts in options.items
        for text in texts
        if n not in _NOT_LISTED
    ]
    forced = options.flag("force")
    detail = f": {', '.join(details)}" if details else ""
    dirty = forced or any(not n.startswith(_NO_RESTART) for n, _ in options.items)
    lines = []
    if dirty:
        total = task_count(service, snapshot) if service is not None else 0
        config = service.update_config if service is not None else None
        lines.append(_restart_line(config, name, total, total).rstrip(".") + f"{detail}.")
    elif details:
        lines.append(f"Changes {name} without restarting it{detail}.")
    count, previous = _replicas(options), service.replicas if service is not None else None
    if count is not None:
        lines.append(_scaled(name, previous, count, dirty))
    action = "Restart" if forced and not details and count is None else "Update"
    return PlanSummary(f"{action} {name}", tuple(lines), action=action)


def _replicas(options: OptionSet) -> int | None:
    with suppress(BadValue):
        return parse_uint(options.text("replicas"))
    return None


def _failure_facts(config: RolloutConfig | None) -> tuple[tuple[str, str], ...]:
    """Returns the "on failure" row of a service update's preview: what Swarm does if new tasks fail."""
    action = config.failure_action if config is not None else "pause"
    descriptions = {
        "pause": "the update pauses at the first failed task; you can then roll back",
        "rollback": "the swarm rolls back automatically",
        "continue": "the update continues",
    }
    return (("on failure", descriptions.get(action, action)),)


def scale(request: ServiceScale, snapshot: Snapshot, compiled: Compiled | None = None) -> PlanSummary:
    lines: list[str] = []
    facts: list[tuple[str, str]] = []
    for name, count in request.replicas:
        service = find_service(snapshot, name)
        previous = service.replicas if service is not None else None
        others = _task_lines(service, name, compiled, snapshot) if compiled is not None else []
        lines += [_scaled(name, previous, count, bool(others)), *others]
        if service is not None and previous is not None and count > previous:
            facts += _eligible_nodes(service, snapshot, compiled)
    names = listing([name for name, _ in request.replicas])
    return PlanSummary(f"Scale {names}", tuple(lines), facts=tuple(facts), action="Scale")


def _scaled(name: str, previous: int | None, count: int, restarting: bool) -> str:
    if previous is None:
        return f"{name} is scaled to {plural(count, 'task')}."
    if count > previous:
        rest = "" if restarting else "; nothing restarts"
        return f"Starts {plural(count - previous, 'more task')} of {name}, {previous} → {count}{rest}."
    if count == previous:
        return f"{name} already has {plural(previous, 'replica')}{'' if restarting else '; nothing changes'}."
    if count == 0:
        return f"Stops {'the only task' if previous == 1 else f'all {previous} tasks'} of {name}: it stops responding."
    return f"Stops {previous - count} of {plural(previous, 'task')} of {name}, {previous} → {count}."


def rollback(
    request: ServiceUpdate | ServiceRollback, snapshot: Snapshot, compiled: Compiled | None = None
) -> PlanSummary:
    name = request.name
    service = find_service(snapshot, name)
    image = ""
    if service is not None and service.previous_image and service.previous_image != service.image:
        image = f": image {image_change(service.image, service.previous_image)}"
    lines = [f"Rolls {name} back to its previous spec{image}."]
    facts: list[tuple[str, str]] = []
    if service is not None and service.previous_image and "@" not in service.previous_image:
        unpinned = f"{service.previous_image} has no digest, so a rebuild is not rolled back"
        facts.append(("image", unpinned))
    asides = (*lines, *(text for _, text in facts if image))
    if compiled is None:
        lines.append("Tasks that do not match that spec restart.")
    else:
        lines += _task_lines(service, name, compiled, snapshot) or ["No task restarts."]
        counts = task_counts(compiled.effects)
        if service is not None and service.mode is Mode.REPLICATED and (counts[Action.STOP] or counts[Action.START]):
            scaled = Counter({action: counts[action] for action in (Action.STOP, Action.START)})
            lines.append(f"To restore the previous replica count, {task_summary(scaled)}.")
        if changed_labels := [
            path_label(tuple(path.split("."))) for effect in compiled.effects for path in effect.fields
        ]:
            facts.append(("changes", listing(changed_labels, 8)))
            asides += (facts[-1][1],)
    # The engine swaps the two specs: a second rollback undoes the first one.
    rolled = service is not None and service.is_rolled_back
    notes = (f"{name} was already rolled back; a second rollback undoes the first.",) if rolled else ()
    return PlanSummary(
        f"Roll back {name}",
        tuple(lines),
        cautions=notes,
        facts=tuple(facts),
        asides=asides,
        action="Roll back",
    )


def remove(request: ServiceRemove, snapshot: Snapshot, compiled: Compiled | None = None) -> PlanSummary:
    services = found(find_service, request.names, snapshot)
    names = listing([service.name for service in services] or list(request.names))
    tasks = sum(task_count(service, snapshot) for service in services)
    lines = [f"Permanently removes {names} and stops {plural(tasks, 'task')}.{_freed(services)}"]
    facts = []
    volumes = sorted({m.source for service in services for m in service.mounts if m.type == "volume"} - {""})
    if volumes:
        facts.append(("keeps", f"volume {listing(volumes)}, on the nodes"))
    notes = [
        f"{service.name} belongs to stack {service.stack}: the next deploy recreates it."
        for service in services
        if service.stack
    ]
    return PlanSummary(f"Remove {names}", tuple(lines), cautions=tuple(notes), facts=tuple(facts), action="Remove")


def _freed(services: Sequence[Service]) -> str:
    ports = sorted({port.published for service in services for port in service.ports if port.published})
    return f" Frees port{'s' if len(ports) > 1 else ''} {listing(list(map(str, ports)))}." if ports else ""


def undo_create(request: ServiceCreate, compiled: Compiled, snapshot: Snapshot) -> Undo:
    """Returns the ``service rm`` command that undoes a ``service create``.

    Without ``--name``, the service's name is not known in advance, so only a note for the user is returned.
    """
    name = request.options.text("name")
    return Undo(ServiceRemove(names=(name,))) if name else Undo(note="run docker service rm with the new service's ID")


def undo_scale(request: ServiceScale, compiled: Compiled, snapshot: Snapshot) -> Undo:
    """Returns the ``service scale`` that restores the previous replica counts."""
    counts = tuple((t.name, count) for t in compiled.changed if (count := replicas(t.before)) is not None)
    return Undo(ServiceScale(replicas=counts)) if counts else Undo()


def undo_rollback(request: ServiceUpdate | ServiceRollback, compiled: Compiled, snapshot: Snapshot) -> Undo:
    """Returns the command that undoes a rollback, which is a second rollback.

    Each rollback swaps the service's current and previous specs.
    """
    return Undo(ServiceRollback(name=request.name), "a second rollback reverts the first")


def undo_update(request: ServiceUpdate, compiled: Compiled, snapshot: Snapshot) -> Undo:
    """Returns the command that undoes a ``service update``.

    This is normally another ``service update`` with the previous values. If flags cannot express those values, it is a
    ``service rollback``.
    """
    if request.options.flag("rollback"):
        return undo_rollback(request, compiled, snapshot)
    target = next(iter(compiled.changed), None)
    if target is None or not isinstance(target.before, dict) or not isinstance(target.after, dict):
        return Undo()
    names = network_names(snapshot)
    fallback = Undo(ServiceRollback(name=request.name))
    try:
        reverse = update_of(request.name, target.after, as_create(target.before, names), names)
    except BadValue, ValueError, KeyError, TypeError:
        return fallback
    if not isinstance(reverse, ServiceUpdate):
        return fallback
    if not reverse.options.items:
        # Only the image's digest changed, or tasks were restarted.
        return Undo(note="not needed: the settings stay the same") if request.options.flag("force") else fallback
    if "image" in reverse.options:  # with its digest: the tag may have moved, and the nodes may lack it
        values = {**dict(reverse.options.items), "image": (image_of(target.before),)}
        reverse = replace(reverse, options=OptionSet.of(reverse.flags, values))
    return Undo(reverse)
