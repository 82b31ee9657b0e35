"""Turns the predicted effects of a docker command, such as tasks that stop, into summaries and warnings."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence

from backends.change.effects import Action, PredictedEffect
from backends.change.predict.data_warnings import data_warnings
from backends.util.wording import listing, plural

_TASK_VERBS = {
    Action.STOP: "stop",
    Action.REPLACE: "restart",
    Action.MOVE: "move",
    Action.EVICT: "stop",
    Action.START: "start",
}


def task_counts(effects: Iterable[PredictedEffect], service: str = "") -> Counter[Action]:
    """Counts how many tasks a docker command will start, stop, restart or move. Effects that are only possible, not
    certain, are left out.

    If ``service`` is given, only that service's tasks are counted.
    """
    counts = Counter[Action]()
    for effect in effects:
        if effect.kind == "task" and effect.action in _TASK_VERBS and effect.certain and service in ("", effect.owner):
            counts[effect.action] += effect.count
    return counts


def may_stop(effects: Iterable[PredictedEffect], service: str = "") -> bool:
    """Returns whether a docker command with the predicted ``effects`` may stop or restart any task. If ``service`` is
    given, only that service's tasks are considered.
    """
    ending = _TASK_VERBS.keys() - {Action.START}
    return any(e.kind == "task" and e.action in ending and service in ("", e.owner) for e in effects)


def task_summary(counts: Counter[Action]) -> str:
    """Summarizes what a docker command will do to tasks, such as ``2 tasks restart, 1 task stops``.

    Returns an empty string if no task is affected.
    """
    return ", ".join(
        f"{plural(count, 'task')} {verb}{'s' if count == 1 else ''}"
        + (" with no suitable node" if action is Action.EVICT else "")
        for action, verb in _TASK_VERBS.items()
        if (count := counts[action])
    )


def lost_volumes(effects: Iterable[PredictedEffect]) -> list[PredictedEffect]:
    """Returns the predicted effects that delete an anonymous volume along with its container."""
    return [effect for effect in effects if (effect.action, effect.kind) == (Action.REMOVE, "volume") and effect.owner]


def mounted_at(volume: PredictedEffect) -> str:
    """Returns where a volume is mounted, such as ``/data of db.1 on worker-1``."""
    return f"{volume.path} of {volume.owner}{f' on {volume.node}' if volume.node else ''}"


def when_deleted(volume: PredictedEffect) -> str:
    """Describes a predicted volume deletion as ``deleted``, ``may be deleted`` or ``Swarm deletes it later``."""
    if volume.delayed:
        return "Swarm deletes it later"
    return "deleted" if volume.certain else "may be deleted"


def warnings(
    effects: Sequence[PredictedEffect],
    told: Sequence[PredictedEffect] = (),
    *,
    moves: bool = True,
    from_file: bool = False,
) -> Iterator[str]:
    """Yields warnings about a docker command's predicted effects, such as lost data or pending tasks.

    ``told`` are its other effects, which have their warnings. ``moves=False`` omits the warning that a task will
    certainly stay pending, which a plan with a table words itself.
    """
    order = "deploy.update_config.order: stop-first" if from_file else "--update-order stop-first"
    volumes = lost_volumes(effects)
    for delayed in (False, True):
        if not (group := [volume for volume in volumes if volume.delayed is delayed]):
            continue
        pronoun = "its" if len(group) == 1 else "their"
        description = (
            f"{plural(len(group), 'anonymous volume')} ({listing(sorted({volume.path for volume in group}), 3)})"
        )
        if delayed:
            yield f"The data in {description} is lost: no task uses it again, and the swarm deletes it later."
        else:
            certain = [volume.certain for volume in group]
            verb = "Deletes" if all(certain) else "Deletes up to" if any(certain) else "May delete"
            yield f"{verb} {description}: {pronoun} data is lost."
    for effect in effects:
        if (effect.action, effect.kind) == (Action.REMOVE, "container") and effect.note and not effect.missing:
            yield f"{effect.name} is removed {'when' if effect.certain else 'if'} it stops: {effect.note}."
        elif effect.kind == "previous spec" and effect.note:
            yield f"Afterwards, {effect.note}."
        elif effect.kind == "previous spec":
            yield (
                f"The last update of {effect.name} is paused. After this change, "
                "docker service rollback returns to that unfinished update, not to the version before it."
            )
        elif (effect.action, effect.kind) == (Action.RESTART, "container") and task_counts((*effects, *told)):
            yield (
                f"{effect.name} keeps running, but the swarm no longer manages it. "
                "To restart a service's tasks, use docker service update --force."
            )
        elif effect.missing:
            yield f"There is no {effect.kind} {effect.name}; --force ignores that."
        elif (effect.action, effect.kind) == (Action.STOP, "service") and not effect.scaled_to_zero:
            yield f"The service {effect.name} stops: {effect.note}."
        elif effect.action is Action.STALL:
            new = f"new task of {effect.name}"
            cause = f"No node can run a {new}" if effect.certain else f"A {new} may not be schedulable"
            yield (
                f"{cause} alongside the old ones ({effect.note}): the update {'' if effect.certain else 'then '}waits, "
                f"and the old tasks keep running. Use {order} to free their ports and reservations "
                "before new tasks start."
            )
        elif effect.action is Action.KEEP:
            yield f"The {effect.kind} {effect.name} is used by {effect.note}: removing it will fail."
        elif effect.action is Action.UNKNOWN and effect.kind != "volume":
            yield f"Unknown effect: {effect.note}."
    if waiting := sorted({effect.owner for effect in effects if effect.resumed and effect.kind == "task"}):
        yield (
            f"An update of {listing(waiting, 3)} is waiting for a node. "
            "This change may let the update resume and replace older tasks."
        )
    if unsure := sorted({effect.owner for effect in effects if effect.action is Action.REPLACE and effect.advisory}):
        yield (
            f"Tasks of {listing(unsure, 3)} may be replaced: Swarm does that if both their placement and their "
            "registry login differ from the service's, and logins cannot be read."
        )
    overcommitted = [effect for effect in effects if effect.action is Action.OVERCOMMIT]
    for causes in dict.fromkeys(effect.note for effect in overcommitted):
        crowded = [effect for effect in overcommitted if effect.note == causes]
        nodes, owners = (listing(sorted({getattr(e, part) for e in crowded}), 3) for part in ("name", "owner"))
        yield (
            f"CPU or memory reservations exceed the resources of {nodes}, because Swarm also counts the reservations "
            f"of pending and completed tasks of {causes}. Swarm may repeatedly stop and replace tasks of {owners}, "
            "now or after a later change. To prevent this, lower a reservation."
        )
    yield from data_warnings(effects, told, order)
    if unchecked := [e for e in effects if (e.action, e.kind) == (Action.CREATE, "volume") and e.note]:
        names = listing(sorted({effect.name for effect in unchecked}), 2)
        yield f"Volumes not checked: {unchecked[0].note}. If data exists there in {names}, tasks may start without it."
    if unknown := [effect for effect in effects if (effect.action, effect.kind) == (Action.UNKNOWN, "volume")]:
        nodes = listing(sorted({effect.node for effect in unknown}))
        yield (
            f"Volumes not checked: {nodes} cannot be queried. If the image declares a VOLUME that the service "
            "does not mount, the data in that anonymous volume is lost."
        )
    yield from _pending([e for e in effects if e.action is Action.EVICT and (moves or not e.certain)])


def unschedulable(effects: Sequence[PredictedEffect]) -> set[str]:
    """Returns the services for which ``warnings`` says why no node can run a new task."""
    blocked = (e for e in effects if e.action in (Action.EVICT, Action.STALL) and e.certain and e.note)
    return {effect.name if effect.action is Action.STALL else effect.owner for effect in blocked}


def _pending(evicted: Sequence[PredictedEffect]) -> Iterator[str]:
    for owner, reason, certain in dict.fromkeys((e.owner, e.note, e.certain) for e in evicted if e.note):
        cause = f"No node can run a new task of {owner}" if certain else f"A new task of {owner} may not be schedulable"
        yield f"{cause} ({reason}): it {'' if certain else 'then '}stays pending after the old one has stopped."
    if stranded := [effect.name for effect in evicted if not effect.note]:
        yield f"No other node can run {listing(stranded)}: {'it stays' if len(stranded) == 1 else 'they stay'} pending."
