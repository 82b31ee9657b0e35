"""Actions on containers, such as stop and restart, and the generic actions that remove or duplicate an object."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any

import msgspec

from backends.model import RUNNING, Container, Ipam, Key, Kind, Network, Volume
from backends.state.relations import node_of
from tui.actions.changing import lines_of, removal
from tui.actions.exec_targets import exec_targets
from tui.actions.handlers import ChangeHandler, row_change, selected
from tui.actions.opening import GoTo
from tui.actions.shell import connects_on_demand, container_for
from tui.actions.spec import ActionContext, ActionSpec, ChangeLines, LineBuilder
from tui.actions.views import LIST_IDS
from tui.views.details.objects import MaybeElsewhere, find, get, unreached_nodes
from tui.views.locations import Location

_CONTAINER = frozenset({Kind.CONTAINER})
_CONTAINERS = frozenset({"containers", "top"})
#: The types of object that ``ctrl+d`` removes with a plain docker command, without a special dialog.
_REMOVABLE = (Kind.CONTAINER, Kind.VOLUME, Kind.IMAGE, Kind.CONFIG, Kind.SECRET, Kind.STACK)


def _containers(context: ActionContext, verb: str) -> tuple[Key, ...]:
    """Returns the containers to act on: those named in a command such as ``:stop web``, or else the selection.

    A task name stands for the task's container.
    """
    named = []
    for word in context.arguments:
        key: Key | str = find(context.snapshot, word, (Kind.CONTAINER, Kind.TASK))
        if isinstance(key, Key) and key.kind is Kind.TASK:
            if node_of(context.snapshot, key) in unreached_nodes(context.snapshot):
                raise ValueError(MaybeElsewhere.of(f"The container of {word} was not found."))
            container = container_for(context.snapshot, key)
            key = container if isinstance(container, str) else container.key
        if isinstance(key, str):
            raise ValueError(key)
        named.append(key)
    keys = tuple(named) or context.targets
    if not keys or any(key.kind is not Kind.CONTAINER for key in keys):
        raise ValueError(f":{verb} needs the name of a container.")
    return keys


def _top_location(context: ActionContext) -> Location:
    """Returns the page that the ``:top [NAME]`` command opens.

    Raises ``ValueError`` if the name matches no container.
    """
    if not context.arguments:
        return Location("top")
    if len(context.arguments) > 1:
        raise ValueError(":top takes one name.")
    snapshot, name = context.snapshot, context.arguments[0]
    key = find(snapshot, name, (Kind.CONTAINER, Kind.TASK))
    if isinstance(key, str):
        if snapshot.is_manager and Kind.TASK not in snapshot.listed:
            return Location("top", filter=name)  # the row appears once the tasks are listed
        raise ValueError(key)
    if key.kind is Kind.TASK:
        targets = exec_targets(snapshot, key, can_connect=connects_on_demand(context.ui))
        if isinstance(targets, str):
            raise ValueError(targets)
        key = Key(Kind.CONTAINER, snapshot.tasks[key.id].container_id)
    return Location("inside", (key,))


def _top_preview(context: ActionContext) -> str:
    location = _top_location(context)
    return f"Shows the processes of {context.arguments[0]}." if location.scope else "Shows the busiest containers."


def _line_builder(verb: str, other: str = "", states: frozenset[str] = frozenset()) -> LineBuilder:
    """Returns a function that builds a command such as ``docker stop`` for the selected containers.

    The docker subcommand is ``verb``. If ``other`` is given and no selected container is in one of ``states``, the
    subcommand is ``other`` instead. For example, ``stop`` becomes ``start`` if no container is running.
    """

    def lines(context: ActionContext) -> ChangeLines:
        keys = _containers(context, verb)
        containers = [container for key in keys if isinstance(container := get(context.snapshot, key), Container)]
        command = other if other and not any(container.state in states for container in containers) else verb
        return ChangeLines(lines_of(context.snapshot, keys, command), () if context.arguments else keys)

    return lines


def _spec(
    verb: str, title: str, help: str, key: str = "", lines: LineBuilder | None = None, **fields: Any
) -> ActionSpec:
    """Defines an action on containers, such as ``stop``.

    ``key`` is the shortcut that runs the action on the selected rows. The user can also type the action as a command
    with a container name: ``:stop web``.
    """
    return row_change(
        id=f"container.{verb}",
        title=title,
        help=help,
        keys=(key,) if key else (),
        kinds=_CONTAINER,
        multi_target=True,
        views=_CONTAINERS if key != "p" else frozenset({"containers"}),  # in Top, p opens the previous logs
        verb=verb,
        arguments="[CONTAINER]",
        lines=_line_builder(verb),
        run=ChangeHandler(lines or _line_builder(verb)),
        **fields,
    )


def prefill_command(*args: str, suffix: str = " ") -> Callable[[ActionContext], None]:
    """Returns an action handler that starts a docker command for the user to finish typing.

    For example, with ``prefill_command("rename")`` and the container ``web`` selected, the handler opens dnet-tui's
    command line with ``docker rename web``, followed by ``suffix``.
    """

    def run(context: ActionContext) -> None:
        for line in lines_of(context.snapshot, context.targets, *args):
            context.ui.edit_command(f"{line}{suffix}")

    return run


def _stop_or_start(context: ActionContext) -> str:
    containers = (context.snapshot.containers.get(key.id) for key in context.targets)
    return "stop" if any(container is not None and container.state in RUNNING for container in containers) else "start"


def _duplicate(context: ActionContext) -> None:
    """Prefills the command line with a ``docker … create`` command that copies the selected network or volume."""
    from backends.change.network.requests import recreate_request
    from backends.change.request import render
    from backends.change.volume.verbs import recreate_volume_request

    source = selected(context)
    if isinstance(source, Network):
        bare = msgspec.structs.replace(source, ipam=Ipam(driver=source.ipam.driver, options=source.ipam.options))
        context.ui.edit_command(render(recreate_request(bare)))
    elif isinstance(source, Volume):
        node = "" if source.node_id == context.snapshot.node_id else context.snapshot.node_name(source.node_id)
        context.ui.edit_command(render(replace(recreate_volume_request(source), node=node)))


CONTAINERS: tuple[ActionSpec, ...] = (
    _spec(
        "stop",
        "stop, start",
        "Stops the container, or starts it if it is stopped.",
        "s",
        _line_builder("stop", "start", RUNNING),
        footer=2,
        footer_title=_stop_or_start,
    ),
    _spec("start", "start", "Starts the container.", minor=True),
    _spec(
        "pause",
        "pause",
        "Pauses the container, or resumes it if it is paused.",
        "p",
        _line_builder("pause", "unpause", frozenset({"running"})),
    ),
    _spec("unpause", "unpause", "Resumes a paused container.", minor=True),
    _spec("restart", "restart", "Restarts the container; its data is kept.", "r", footer=3),
    _spec("kill", "kill", "Kills the container immediately; docker kill --signal sends another signal."),
    _spec("wait", "wait", "Waits for the container to stop, then notifies you.", minor=True),
    ActionSpec(
        id="container.inside",
        title="processes",
        help="Shows the processes of the container, live, and the files that it changed.",
        keys=("i",),
        low_priority=True,
        kinds=_CONTAINER,
        views=LIST_IDS | {"describe"},
        verb="processes",
        arguments="[NAME]",
        footer=6,
        run=GoTo("inside"),
    ),
    ActionSpec(
        id="top",
        title="top",
        help="Shows the busiest containers of the whole swarm; with a name, the processes of that container.",
        group="Views",
        verb="top",
        arguments="[CONTAINER]",
        preview=_top_preview,
        run=lambda context: context.ui.go(_top_location(context)),
    ),
    row_change(
        id="container.rename",
        title="rename",
        help="Opens the command line to rename the container.",
        keys=("R",),
        kinds=_CONTAINER,
        views=_CONTAINERS,
        run=prefill_command("rename"),
    ),
    row_change(
        id="container.edit",
        title="edit limits",
        help="Opens the command line to change the container's memory, CPU and PIDs limits and restart policy.",
        keys=("E",),
        kinds=_CONTAINER,
        views=_CONTAINERS,
        run=prefill_command("update", suffix=" --"),
    ),
    row_change(
        id="object.remove",
        title="remove",
        help="Removes the selected object, after showing what uses it and what would be lost.",
        keys=("ctrl+d",),
        kinds=frozenset(_REMOVABLE),
        multi_target=True,
        views=frozenset(f"{kind.value}s" for kind in _REMOVABLE),
        footer=8,
        run=ChangeHandler(removal),
    ),
    row_change(
        id="object.duplicate",
        title="duplicate",
        help="Prefills the command line with a command that creates a duplicate.",
        keys=("D",),
        kinds=frozenset({Kind.NETWORK, Kind.VOLUME}),
        views=frozenset({"networks", "volumes"}),
        run=_duplicate,
    ),
)
