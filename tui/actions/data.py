"""Actions that move, back up and restore data. With arguments, ``tui.actions.line.own_lines`` parses their commands."""

from __future__ import annotations

from functools import partial

from backends.model import Image, Key, Kind, Node, Service, Snapshot
from backends.state.data.old_copies import old_copy
from backends.util.quoting import command_line
from tui.actions.changing import name_in_line
from tui.actions.handlers import ChangeHandler, Prompts, needs_manager, program_command, selected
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


def _image_copy_arguments(context: ActionContext) -> tuple[str, ...] | str:
    """Returns a reason if there are none. For an image, the other nodes are named, so that this build is the source."""
    row, snapshot = selected(context), context.snapshot
    if not isinstance(row, Image):
        return (name_in_line(snapshot, context.targets[0]),) if row else "it no longer exists"
    tags, home = [tag for tag in row.tags if "@" not in tag], snapshot.nodes.get(row.node_id)
    if not tags:
        return "only an image with a tag can be copied"
    others = [
        name_in_line(snapshot, node.key)
        for node in snapshot.nodes.values()
        if home and node.id != home.id and _can_take_from(node, home)
    ]
    return (tags[0], *sorted(others)) if others else "no other active node has its platform"


def _can_take_from(node: Node, home: Node) -> bool:
    is_active = node.state == "ready" and node.availability == "active"
    return is_active and (node.os, node.architecture) == (home.os, home.architecture)


def _can_copy_image(context: ActionContext) -> Applies:
    arguments = _image_copy_arguments(context)
    return arguments if isinstance(arguments, str) else needs_manager(context)


def _copy_image(context: ActionContext) -> ChangeLines:
    return ChangeLines((command_line("dnet-tui copy-image", *_image_copy_arguments(context)),), context.targets)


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
        id="data.copy-image",
        title="copy image to nodes",
        help="Copies the image to the nodes that lack it, without a registry. Nothing restarts.",
        kinds=frozenset({Kind.SERVICE, Kind.IMAGE}),
        minor=True,
        verb="copy-image",
        arguments="[SERVICE|IMAGE [NODE...]]",
        synonyms="distribute send save load transfer missing",
        when=_can_copy_image,
        run=ChangeHandler(_copy_image),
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
