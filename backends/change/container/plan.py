"""Describes what each ``docker container`` command will do, and builds the command that undoes it."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace

from backends.change.cli.flags import OptionSet
from backends.change.cli.numbers import show_cpus, show_size
from backends.change.container.compile import LIMITS
from backends.change.container.requests import (
    ContainerCreate,
    ContainerKill,
    ContainerPrune,
    ContainerRemove,
    ContainerRename,
    ContainerRun,
    ContainerStart,
    ContainerUpdate,
)
from backends.change.effects import Action
from backends.change.image.plan import on_node
from backends.change.names import find_container, find_service, found
from backends.change.plan_summary import PlanSummary, Undo
from backends.change.predict.summary import lost_volumes
from backends.change.predict.tasks import will_restart
from backends.change.pruning import matcher
from backends.change.request import MultiTargetRequest
from backends.change.steps import Compiled
from backends.model import RUNNING, Container, Snapshot
from backends.model.spec import as_object, nested
from backends.model.storage import is_generated
from backends.util.wording import listing, plural, short_image

#: Tells the user what happens when the container of a Swarm task stops.
REPLACED = "the swarm starts a replacement"
_TERMINATING_SIGNALS = frozenset({f"SIG{name}" for name in ("KILL", "TERM", "INT", "QUIT", "9", "15", "2", "3")})


def title(verb: str, names: Sequence[str], snapshot: Snapshot) -> str:
    """Returns a title for a container command, such as ``Stop web on worker-1``."""
    return f"{verb} {listing(names)}{on_node(snapshot)}"


def _task_notes(targets: Sequence[Container], effect: str, snapshot: Snapshot) -> Iterator[str]:
    """Yields notes that tell the user which containers in ``targets`` are Swarm tasks, one note per service.

    ``effect`` describes what the docker command means for a task, and ends each note. An example of a note is ``web.1
    is a task of web: the swarm starts a replacement.``
    """
    for service in sorted({container.service_name for container in targets if container.service_name}):
        names = [container.name for container in targets if container.service_name == service]
        verb = "is a task" if len(names) == 1 else "are tasks"
        owner = find_service(snapshot, service)
        final = effect == REPLACED and owner is not None and not will_restart(owner)
        yield (
            f"{listing(names)} {verb} of {service}: {'its restart policy prevents a replacement' if final else effect}."
        )


def action_planner(
    verb: str, effect: str, task_effect: str = "", needs_running: bool | None = None
) -> Callable[[MultiTargetRequest, Snapshot, Compiled | None], PlanSummary]:
    """Returns a function that describes to the user what a container command such as ``docker stop`` will do.

    The description is a container's name followed by ``effect``, such as "stays stopped until you start it". If the
    container belongs to a Swarm task, ``task_effect`` replaces ``effect``.
    """

    def plan(request: MultiTargetRequest, snapshot: Snapshot, compiled: Compiled | None) -> PlanSummary:
        targets = found(find_container, request.names, snapshot)
        others = [container for container in targets if not container.service_id]
        lines = [*_task_notes(targets, task_effect, snapshot)] if task_effect else []
        if compiled is not None:  # removed containers get their own warning
            removed_ids = {e.id for e in compiled.effects if e.action is Action.REMOVE and e.certain}
            others = [container for container in others if container.id not in removed_ids]
        if not task_effect or others or not targets:
            lines.append(f"{listing([c.name for c in others] if task_effect and others else request.names)} {effect}.")
        if not lines:
            lines.append(f"Stops and removes {listing(request.names)}.")
        idle = [
            container.name
            for container in targets
            if needs_running is not None and (container.state in RUNNING) != needs_running
        ]
        if idle:
            lines.append(
                f"{listing(idle)} {'is already running' if needs_running is False else 'is not running'}: no change."
            )
        return PlanSummary(title(verb, request.names, snapshot), tuple(lines), action=verb)

    return plan


def _signal(request: ContainerKill) -> str:
    return f"SIG{(request.options.text('signal') or 'KILL').upper().removeprefix('SIG')}"


def kill(request: ContainerKill, snapshot: Snapshot, compiled: Compiled | None) -> PlanSummary:
    """Describes what ``docker kill`` will do.

    Assumes that SIGKILL, SIGTERM, SIGINT and SIGQUIT stop the container. For any other signal, it says that the effect
    depends on the process.
    """
    signal = _signal(request)
    if signal in _TERMINATING_SIGNALS:
        effect = "is terminated immediately, without time to finish its work"
        if signal not in ("SIGKILL", "SIG9"):
            effect = f"receives {signal}, which normally terminates it"
        return action_planner("Kill", effect, REPLACED)(request, snapshot, compiled)
    effect = f"receives {signal}; the effect depends on the process"
    return action_planner(f"Send {signal} to", effect)(request, snapshot, compiled)


def remove(request: ContainerRemove, snapshot: Snapshot, compiled: Compiled | None) -> PlanSummary:
    """Describes what ``docker rm`` will do, including which data is lost."""
    if compiled is not None and compiled.effects and all(effect.missing for effect in compiled.effects):
        return PlanSummary(title("Remove container", request.names, snapshot), ("Removes nothing.",), action="Remove")
    targets = found(find_container, request.names, snapshot)
    running = [container.name for container in targets if container.state in RUNNING]
    lines = [*_task_notes(targets, REPLACED, snapshot)]
    if running:
        lines.insert(0, f"{listing(running)} {'is' if len(running) == 1 else 'are'} killed first.")
    deleted = {volume.name for volume in lost_volumes(compiled.effects if compiled is not None else ())}
    unchecked = compiled is None and request.options.flag("volumes")
    surviving = "named volumes" if deleted or unchecked else "volumes"
    lines.append(f"Data written inside is lost, except in {surviving} and bind mounts.")
    names = sorted(
        {m.name for container in targets for m in container.mounts if m.type == "volume" and m.name} - deleted
    )
    remaining = [f"volume {listing(names)}"] if names and not unchecked else []
    if not snapshot.in_swarm and (
        networks := sorted({a.network for container in targets if container.project for a in container.networks})
    ):
        remaining.append(f"network {listing(networks)}")
    facts = (("keeps", ", ".join(remaining)),) if remaining else ()
    # Once its container is removed, no task reuses an anonymous volume.
    orphaned = [
        m.destination for c in targets if c.service_id for m in c.mounts if m.name in names and is_generated(m.name)
    ]
    notes = (f"A replacement task gets a new, empty volume at {listing(orphaned)}.",) if orphaned else ()
    return PlanSummary(
        title("Remove container", request.names, snapshot), tuple(lines), cautions=notes, facts=facts, action="Remove"
    )


def rename(request: ContainerRename, snapshot: Snapshot, compiled: Compiled | None) -> PlanSummary:
    container = find_container(snapshot, request.name)
    lines = (f"{request.name} is renamed to {request.new_name}, on its networks too; nothing restarts.",)
    service = container.service_name if container is not None else ""
    notes = (f"It is a task of {service}: a replacement task gets a generated name again.",) if service else ()
    return PlanSummary(f"Rename {request.name} to {request.new_name}", lines, cautions=notes, action="Rename")


def update(request: ContainerUpdate, snapshot: Snapshot, compiled: Compiled | None) -> PlanSummary:
    """Describes what ``docker update`` will do, with the old and new value of each limit."""
    names = request.names
    lines = [
        f"{label}: {before} → {after}."
        for target in (compiled.targets if compiled is not None else ())
        for name in request.options
        for label in (name if len(names) == 1 else f"{target.name} {name}",)
        for before, after in ((_current_value(target.before, name) or "none", request.options.text(name)),)
        if before != after
    ]
    targets = found(find_container, names, snapshot)
    notes = [*_task_notes(targets, "a replacement task gets the service's limits again", snapshot)]
    lines.append(f"The limits apply to {listing(names)} immediately; nothing restarts.")
    return PlanSummary(
        title("Update limits of", names, snapshot), tuple(lines), cautions=tuple(notes), action="Update limits"
    )


def _current_value(before: object, name: str) -> str:
    """Returns a container's current value for the ``docker update`` flag ``name``; empty if unset.

    ``before`` is the container's ``HostConfig``. The value is formatted as it would be typed on the command line.
    """
    if name == "restart":
        policy = as_object(nested(as_object(before), "RestartPolicy"))
        count = policy.get("MaximumRetryCount")
        return f"{policy.get('Name') or ''}{f':{count}' if count else ''}"
    value = as_object(before).get(LIMITS[name])
    if not value:
        return ""
    return show_cpus(value) if name == "cpus" else show_size(value) if name.startswith("memory") else str(value)


def undo_update(request: ContainerUpdate, compiled: Compiled, snapshot: Snapshot) -> Undo:
    """Returns the ``docker update`` command that restores a container's previous limits.

    If no command can do that, the result has only a note that tells the user why.
    """
    if len(request.names) != 1 or not compiled.targets:
        return Undo(note="available only when one container is updated")
    previous = {name: _current_value(compiled.targets[0].before, name) for name in request.options}
    if not all(previous.values()):
        return Undo.impossible(f"docker update cannot unset {listing([n for n, v in previous.items() if not v])}")
    options = OptionSet.of(ContainerUpdate.flags, {name: (value,) for name, value in previous.items()})
    return Undo(ContainerUpdate(names=request.names, options=options))


def undo_by(opposite: type[MultiTargetRequest]) -> Callable[[MultiTargetRequest, Compiled, Snapshot], Undo]:
    """Returns a function that undoes a container command by building the ``opposite`` command for the same containers.

    For example, ``docker start web`` undoes ``docker stop web``.
    """
    return lambda request, *_: Undo(opposite(names=request.names))


def undo_kill(request: ContainerKill, compiled: Compiled, snapshot: Snapshot) -> Undo:
    """Returns the ``docker start`` command that undoes a ``docker kill``.

    If the signal does not terminate the containers, returns only a note that there is no undo.
    """
    if _signal(request) in _TERMINATING_SIGNALS:
        return Undo(ContainerStart(names=request.names))
    return Undo.impossible("a signal cannot be taken back")


def undo_rename(request: ContainerRename, compiled: Compiled, snapshot: Snapshot) -> Undo:
    container = find_container(snapshot, request.name)
    return Undo(
        ContainerRename(name=request.new_name, new_name=container.name if container is not None else request.name)
    )


def pruned(request: ContainerPrune, snapshot: Snapshot) -> list[Container]:
    """Returns the containers that ``docker container prune`` would remove.

    These are the node's stopped containers that match the filters. Unlike docker, this spares the container of a task
    that waits to start, as in a restart delay: the task would fail with "No such container".
    """
    stopped = (
        c for c in snapshot.containers.values() if c.node_id in ("", snapshot.node_id) and c.state not in RUNNING
    )
    unneeded = (c for c in stopped if not (c.task_id and c.state == "created"))
    return sorted(filter(matcher(request, snapshot), unneeded), key=lambda c: c.name)


def prune(request: ContainerPrune, snapshot: Snapshot, compiled: Compiled | None) -> PlanSummary:
    targets = pruned(request, snapshot)
    lines = [f"Removes {c.name} ({short_image(c.image)}), {c.status.lower() or c.state}." for c in targets]
    reason = "stopped container matches the filter" if "filter" in request.options else "container is stopped"
    task_count = sum(bool(container.service_id) for container in targets)
    notes = (f"Includes {plural(task_count, 'container')} of Swarm tasks: the logs are deleted too.",)
    return PlanSummary(
        f"Remove {plural(len(targets), 'stopped container')}{on_node(snapshot)}",
        tuple(lines) or (f"Nothing to remove: no {reason}.",),
        cautions=notes if task_count else (),
        asides=(*lines, *notes),
    )


def run(request: ContainerRun, snapshot: Snapshot, compiled: Compiled | None) -> PlanSummary:
    options = request.options
    lines = ["It runs in the background."]
    if options.flag("tty") or options.flag("interactive"):
        lines = ["It runs in the background; press x on its row for a shell."]
    node_name = request.node or (snapshot.node_name(snapshot.node_id) if snapshot.node_id in snapshot.nodes else "")
    if node_name:
        lines.append(f"The swarm does not manage it: if {node_name} goes down, it is not rescheduled.")
    return _summary("Run", request, snapshot, compiled, lines)


def create(request: ContainerCreate, snapshot: Snapshot, compiled: Compiled | None) -> PlanSummary:
    lines = ["It does not run until you use docker start."]
    return replace(_summary("Create container", request, snapshot, compiled, lines), action="Create")


def _summary(
    verb: str, request: ContainerCreate, snapshot: Snapshot, compiled: Compiled | None, lines: list[str]
) -> PlanSummary:
    pulls = compiled is not None and any(step.path.startswith("/images/create") for step in compiled.writes)
    first = [f"Pulls {request.image} first."] if pulls else []
    if path := request.options.text("cidfile"):
        lines = [*lines, f"Writes its ID to {path} on this machine."]
    ports = request.options.values("publish")
    facts = (("publishes", listing(ports)),) if ports else ()
    return PlanSummary(title(verb, request.subjects, snapshot), (*first, *lines), facts=facts, action=verb)


def undo_create(request: ContainerCreate, compiled: Compiled, snapshot: Snapshot) -> Undo:
    """Returns the command that undoes ``docker run`` or ``create``: ``docker rm --force --volumes NAME``.

    Without ``--name``, the container's name is not known yet. The result then has only a note for the user.
    """
    name = request.options.text("name")
    if not name:
        return Undo(note="run docker rm --force NAME, using the name that Docker assigns")
    options = OptionSet.of(ContainerRemove.flags, {"force": ("true",), "volumes": ("true",)})
    return Undo(ContainerRemove(names=(name,), options=options))
