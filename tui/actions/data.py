"""Actions that move, back up and restore data. With arguments, ``tui.actions.line.own_lines`` parses their commands."""

from __future__ import annotations

from functools import partial

from backends.model import Key, Kind, Service, Snapshot
from backends.state.data.old_copies import old_copy
from tui.actions.handlers import ChangeHandler, Prompts, needs_manager, program_command
from tui.actions.spec import ActionContext, ActionSpec, Applies, ChangeLines
from tui.views.details.data import bring_back_command, data_of, store_named


def service_to_move(snapshot: Snapshot, key: Key) -> tuple[Service | None, str]:
    """Returns the service of a row, and the ID of the node whose copy the row stands for, if any."""
    if key.kind is Kind.VOLUME:
        node_id, _, name = key.id.partition("/")
        users = store_named(snapshot, name).services
        return min(users, key=lambda user: user.is_job or user.mode.is_global, default=None), node_id
    task = snapshot.tasks.get(key.id) if key.kind is Kind.TASK else None
    return snapshot.services.get(task.service_id if task else key.id), ""


def _can_move(context: ActionContext) -> Applies:
    service, _ = service_to_move(context.snapshot, context.targets[0])
    if service is None:
        return "only a service can be moved, and this has none"
    return "a global service runs on every node" if service.mode.is_global else needs_manager(context)


def _can_back_up(context: ActionContext) -> Applies:
    key, snapshot = context.targets[0], context.snapshot
    if key.kind is Kind.SERVICE and key.id in snapshot.services and not data_of(snapshot.services[key.id], snapshot):
        return "it has no named volume or writable bind mount"
    return True


def _is_old_copy(context: ActionContext) -> Applies:
    return True if old_copy(context.snapshot.volumes.get(context.targets[0].id)) else "no restore has kept it"


def _bring_back(context: ActionContext) -> ChangeLines:
    key = context.targets[0]
    return ChangeLines((bring_back_command(context.snapshot.volumes[key.id], context.snapshot),), (key,))


_data = partial(ActionSpec, changes=True, low_priority=True)
DATA: tuple[ActionSpec, ...] = (
    _data(
        id="data.move",
        title="move",
        help="Moves the service to another node, with its volumes; the source is kept as an old copy.",
        kinds=frozenset({Kind.SERVICE, Kind.TASK, Kind.VOLUME}),
        verb="move",
        arguments="[SERVICE NODE]",
        synonyms="migrate relocate transfer data",
        when=_can_move,
        run=Prompts("move"),
    ),
    _data(
        id="data.backup",
        title="back up",
        help="Saves the data of the stack, service or volume in a tar file on this machine.",
        kinds=frozenset({Kind.STACK, Kind.SERVICE, Kind.VOLUME}),
        verb="backup",
        arguments="[STACK|SERVICE|VOLUME FILE]",
        synonyms="archive dump export save snapshot tar data",
        when=_can_back_up,
        run=Prompts("backup"),
    ),
    _data(
        id="data.restore",
        title="restore",
        help="Verifies a backup file on this machine, and restores all or part of it, or rehearses that.",
        group="Program",
        verb="restore",
        arguments="[FILE]",
        synonyms="backup archive import recover tar data verify rehearse test",
        run=Prompts("restore"),
    ),
    _data(
        id="data.bring-back",
        title="bring back",
        help="Undoes a restore: puts the data of this old copy back in its place.",
        kinds=frozenset({Kind.VOLUME}),
        verb="bring-back",
        synonyms="undo restore old copy",
        when=_is_old_copy,
        run=ChangeHandler(_bring_back),
    ),
    program_command(
        id="data.progress",
        title="transfer progress",
        help="Shows the running move, backup, restore or network update, which can be cancelled, or the last result.",
        verb="transfer",
        synonyms="cancel abort result",
        low_priority=True,
        run=Prompts("transfer"),
    ),
)
