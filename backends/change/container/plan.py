"""Plans of ``docker container``, and the ways back."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence

from backends.change.cli.flags import OptionSet
from backends.change.cli.numbers import show_cpus, show_size
from backends.change.container.compile import LIMITS
from backends.change.container.requests import (
    ContainerKill,
    ContainerPrune,
    ContainerRemove,
    ContainerRename,
    ContainerStart,
    ContainerUpdate,
)
from backends.change.image.plan import on_node
from backends.change.names import find_container, find_service
from backends.change.predict.effects import Action
from backends.change.predict.summary import lost_volumes
from backends.change.predict.tasks import will_restart
from backends.change.predict.volumes import is_generated
from backends.change.pruning import matcher
from backends.change.request import ManyNamed
from backends.change.spec import as_object, nested
from backends.change.steps import Compiled
from backends.change.story import Story, Undo
from backends.model import RUNNING, Container, Snapshot
from backends.state.wording import listing, plural, short_image

#: What happens to tasks that stop.
REPLACED = "the swarm starts another one in its place"
_ENDING = frozenset({f"SIG{name}" for name in ("KILL", "TERM", "INT", "QUIT", "9", "15", "2", "3")})


def containers(names: Sequence[str], snapshot: Snapshot) -> list[Container]:
    """The containers that are known."""
    return [found for name in names if (found := find_container(snapshot, name)) is not None]


def title(verb: str, names: Sequence[str], snapshot: Snapshot) -> str:
    """``Stop web on worker-1``."""
    return f"{verb} {listing(names)}{on_node(snapshot)}"


def _replaced(found: Sequence[Container], does: str, snapshot: Snapshot) -> Iterator[str]:
    """Says of tasks that the swarm starts others in their place."""
    for service in sorted({one.service_name for one in found if one.service_name}):
        names = [one.name for one in found if one.service_name == service]
        verb = "is a task" if len(names) == 1 else "are tasks"
        known = find_service(snapshot, service)
        final = does == REPLACED and known is not None and not will_restart(known)
        yield f"{listing(names)} {verb} of {service}: {'its restart policy starts no other' if final else does}."


def acts(
    verb: str, does: str, of_tasks: str = "", runs: bool | None = None
) -> Callable[[ManyNamed, Snapshot, Compiled | None], Story]:
    """Makes the plan of a command that does the same to each container. ``runs`` is the state that it needs; the others
    are left as they are."""

    def plan(request: ManyNamed, snapshot: Snapshot, compiled: Compiled | None) -> Story:
        found = containers(request.names, snapshot)
        others = [one for one in found if not one.service_id]
        lines = [*_replaced(found, of_tasks, snapshot)] if of_tasks else []
        if compiled is not None:  # those that are removed have a warning of their own
            gone = {e.id for e in compiled.effects if e.action is Action.REMOVE and e.certain}
            others = [container for container in others if container.id not in gone]
        if not of_tasks or others or not found:
            lines.append(f"{listing([one.name for one in others] if of_tasks and others else request.names)} {does}.")
        if not lines:
            lines.append(f"Stops and removes {listing(request.names)}.")
        idle = [one.name for one in found if runs is not None and (one.state in RUNNING) != runs]
        if idle:
            lines.append(
                f"{listing(idle)} {'runs already' if runs is False else 'does not run'}: nothing changes there."
            )
        return Story(
            title(verb, request.names, snapshot),
            tuple(lines),
        )

    return plan


def _signal(request: ContainerKill) -> str:
    return f"SIG{(request.options.text('signal') or 'KILL').upper().removeprefix('SIG')}"


def _ends(request: ContainerKill) -> bool:
    return _signal(request) in _ENDING


def kill(request: ContainerKill, snapshot: Snapshot, compiled: Compiled | None) -> Story:
    """``docker kill``: signals that end a container count as a stop, others do not."""
    signal = _signal(request)
    if _ends(request):
        does = "is ended at once, without time to finish its work"
        return acts("Kill", does, REPLACED)(request, snapshot, compiled)
    does = f"gets {signal}, and does with it what its program wants"
    return acts(f"Send {signal} to", does)(request, snapshot, compiled)


def remove(request: ContainerRemove, snapshot: Snapshot, compiled: Compiled | None) -> Story:
    """``docker rm``."""
    if compiled is not None and compiled.effects and all(effect.missing for effect in compiled.effects):
        return Story(title("Remove container", request.names, snapshot), ("Removes nothing.",))
    found = containers(request.names, snapshot)
    running = [one.name for one in found if one.state in RUNNING]
    lines = [*_replaced(found, REPLACED, snapshot)]
    if running:
        lines.insert(0, f"{listing(running)} {'is' if len(running) == 1 else 'are'} killed first.")
    deleted = {volume.name for volume in lost_volumes(compiled.effects if compiled is not None else ())}
    unchecked = compiled is None and request.options.flag("volumes")
    kept = "named volumes" if deleted or unchecked else "volumes"
    lines.append(f"What was written inside is lost, but for {kept} and mounted folders.")
    names = sorted({m.name for one in found for m in one.mounts if m.type == "volume" and m.name} - deleted)
    stays = [f"volume {listing(names)}"] if names and not unchecked else []
    if not snapshot.in_swarm and (
        networks := sorted({a.network for one in found if one.project for a in one.networks})
    ):
        stays.append(f"network {listing(networks)}")
    facts = (("stays", ", ".join(stays)),) if stays else ()
    # Without its container, no task finds an anonymous volume again.
    orphaned = [
        m.destination for c in found if c.service_id for m in c.mounts if m.name in names and is_generated(m.name)
    ]
    know = (f"The next task starts with an empty {listing(orphaned)}.",) if orphaned else ()
    return Story(title("Remove container", request.names, snapshot), tuple(lines), know=know, facts=facts)


def rename(request: ContainerRename, snapshot: Snapshot, compiled: Compiled | None) -> Story:
    """``docker rename``."""
    found = find_container(snapshot, request.name)
    lines = (f"{request.name} is called {request.new_name} from now on, on its networks too; nothing restarts.",)
    service = found.service_name if found is not None else ""
    know = (f"It is a task of {service}: the next one has a name of the swarm again.",) if service else ()
    return Story(f"Rename {request.name} to {request.new_name}", lines, know=know)


def update(request: ContainerUpdate, snapshot: Snapshot, compiled: Compiled | None) -> Story:
    """``docker update``."""
    names = request.names
    lines = [
        f"{what}: {before} → {after}."
        for target in (compiled.targets if compiled is not None else ())
        for name in request.options
        for what in (name if len(names) == 1 else f"{target.name} {name}",)
        for before, after in ((_held(target.before, name) or "none", request.options.text(name)),)
        if before != after
    ]
    know = [*_replaced(containers(names, snapshot), "the next one has the limits of the service again", snapshot)]
    lines.append(f"{listing(names)} {'has' if len(names) == 1 else 'have'} them at once; nothing restarts.")
    return Story(title("Update limits of", names, snapshot), tuple(lines), know=tuple(know))


def _held(before: object, name: str) -> str:
    """The present value of a flag as it would be typed; empty where there is none."""
    if name == "restart":
        policy = as_object(nested(as_object(before), "RestartPolicy"))
        count = policy.get("MaximumRetryCount")
        return f"{policy.get('Name') or ''}{f':{count}' if count else ''}"
    value = as_object(before).get(LIMITS[name])
    if not value:
        return ""
    return show_cpus(value) if name == "cpus" else show_size(value) if name.startswith("memory") else str(value)


def undo_update(request: ContainerUpdate, compiled: Compiled, snapshot: Snapshot) -> Undo:
    """Puts the limits back."""
    if len(request.names) != 1 or not compiled.targets:
        return Undo(note="only for one container at a time")
    held = {name: _held(compiled.targets[0].before, name) for name in request.options}
    if not all(held.values()):
        return Undo(note=f"none: docker cannot take away {listing([n for n, v in held.items() if not v])} again")
    options = OptionSet.of(ContainerUpdate.flags, {name: (value,) for name, value in held.items()})
    return Undo(ContainerUpdate(names=request.names, options=options))


def undo_by(way: type[ManyNamed], note: str = "") -> Callable[[ManyNamed, Compiled, Snapshot], Undo]:
    """Makes the way back that is the opposite command."""
    return lambda request, *_: Undo(way(names=request.names), note)


def undo_kill(request: ContainerKill, compiled: Compiled, snapshot: Snapshot) -> Undo:
    """Starts what was ended."""
    if _ends(request):
        return Undo(ContainerStart(names=request.names))
    return Undo(note="none: the program has had it")


def undo_rename(request: ContainerRename, compiled: Compiled, snapshot: Snapshot) -> Undo:
    """Gives it its old name."""
    found = find_container(snapshot, request.name)
    return Undo(ContainerRename(name=request.new_name, new_name=found.name if found is not None else request.name))


def pruned(request: ContainerPrune, snapshot: Snapshot) -> list[Container]:
    """Containers of this node that do not run, and that the filters let through."""
    found = (c for c in snapshot.containers.values() if c.node_id in ("", snapshot.node_id) and c.state not in RUNNING)
    return sorted(filter(matcher(request, snapshot), found), key=lambda c: c.name)


def prune(request: ContainerPrune, snapshot: Snapshot, compiled: Compiled | None) -> Story:
    """``docker container prune``."""
    found = pruned(request, snapshot)
    lines = [f"Removes {box.name} ({short_image(box.image)}), {box.status.lower() or box.state}." for box in found]
    reason = "stopped container matches the filter" if "filter" in request.options else "container is stopped"
    of_tasks = sum(bool(one.service_id) for one in found)
    know = (
        f"{plural(of_tasks, 'container')} of past tasks {'is' if of_tasks == 1 else 'are'} among them: their logs go.",
    )
    return Story(
        f"Remove {plural(len(found), 'stopped container')}{on_node(snapshot)}",
        tuple(lines) or (f"Nothing to remove: no {reason}.",),
        know=know if of_tasks else (),
    )
