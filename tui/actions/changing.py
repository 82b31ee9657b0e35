"""Actions that change the swarm, such as scaling a service, draining a node or running a docker command.

This module only builds the commands. The package ``backends.change`` plans and sends them. That package is imported
lazily, because most sessions change nothing.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from msgspec import Struct

from backends.model import RUNNING, Container, Key, Kind, Mode, Service, Snapshot
from backends.model.base import PINNED_LABEL
from backends.state.relations import relations
from backends.util import quoting
from backends.util.wording import listing, short_image
from tui.actions.handlers import ChangeHandler, Prompts, can_change_row, program_command, selected
from tui.actions.spec import ActionContext, ActionSpec, Applies, ChangeLines, LineBuilder
from tui.views.details.objects import NODE_LOCAL, MaybeElsewhere, find, format_kinds, get, name_of, unreached_nodes

if TYPE_CHECKING:
    from backends.change.cli.flag_error import FlagError
    from backends.change.diagnostic import Diagnostic
    from backends.change.pruning import Prune
    from backends.change.request import Request

#: The types of object among which ``:rm NAME`` looks up the name, in order.
_REMOVABLE = (
    *(Kind.SERVICE, Kind.NETWORK, Kind.NODE, Kind.CONTAINER, Kind.STACK),
    *(Kind.CONFIG, Kind.SECRET, Kind.VOLUME, Kind.IMAGE),
)


def request_of(line: str, api_version: str = "") -> Request | tuple[FlagError, ...]:
    """Parses a docker command that modifies the cluster. Returns a ``Request``, or the errors in the command."""
    from backends.change.cli.environment import CommandEnvironment
    from backends.change.line import parse_line

    return parse_line(line, CommandEnvironment(api_version=api_version))


def is_change(line: str) -> bool:
    """Returns whether typed text is a docker command that changes something. The command need not be valid."""
    from backends.change.line import is_change

    return is_change(line)


class LinePreview(Struct, frozen=True):
    """Text that tells the user what a typed docker command would do, computed without querying the engine."""

    text: str
    """One sentence that describes the command's effect, or its first error."""
    invalid: bool = False
    start: int = -1
    """Offset in the typed command at which the error starts; -1 if there is no position."""
    end: int = -1


#: For ``docker service`` and ``docker node`` commands, the type of object that must be loaded before a preview.
_REQUIRED_KIND: Mapping[str, Kind] = {"service": Kind.SERVICE, "node": Kind.NODE}
_NEEDS_ENGINE = "No preview yet: dnet-tui will query the engine first."


def preview_line(line: str, snapshot: Snapshot) -> LinePreview:
    """Returns a one-sentence preview of a docker command, or its first error and that error's position."""
    from backends.change.cli.environment import CommandEnvironment
    from backends.change.cli.flag_error import BadCommand, Miss
    from backends.change.line import position_of
    from backends.change.names import find_node
    from backends.change.network.users import seen_from
    from backends.change.plan import preview
    from backends.change.pruning import Prune, with_default_filters
    from backends.change.request import Request

    version = snapshot.engine.api_version if snapshot.engine else ""
    request = request_of(line, version)
    if not isinstance(request, Request):
        return LinePreview(format_error(request[0]), True, request[0].start, request[0].end)
    environment, predictable = CommandEnvironment(api_version=version), True
    if isinstance(request, Prune):
        try:
            request = with_default_filters(request, environment.environ)
        except BadCommand as refused:
            return LinePreview(format_error(refused.errors[0]), True)
        node = find_node(snapshot, request.node) if request.node else None
        if request.node and (node is None or node.id != snapshot.node_id):
            return LinePreview(_NEEDS_ENGINE)
        predictable = _can_predict(request, snapshot)
    elif request.node and (node := find_node(snapshot, request.node)) and node.id in unreached_nodes(snapshot):
        # That node's containers, images and volumes are unknown, so do not preview against those of other nodes.
        listed = {kind: at for kind, at in snapshot.listed.items() if kind not in NODE_LOCAL}
        snapshot, predictable = replace(seen_from(snapshot, node.id), listed=listed, containers={}), False
    result = preview(request, snapshot, env=environment)
    if result.errors:
        error = result.errors[0]
        text = format_error(error)
        if may_be_elsewhere(request, error, snapshot):
            text = MaybeElsewhere.of(text, mistyped=error.miss is Miss.MISTYPED)
        return LinePreview(text, True, *position_of(line, error.flag, error.message))
    required = _REQUIRED_KIND.get(result.command.split()[1])
    if not result.lines or not predictable or (required is not None and required not in snapshot.listed):
        return LinePreview(_NEEDS_ENGINE)
    return LinePreview(result.message + " Requires typing its name to confirm." * result.fatal)


def may_be_elsewhere(request: Request, error: FlagError | Diagnostic, snapshot: Snapshot) -> bool:
    """Returns whether an object that a docker command could not find may still exist on another node.

    That is possible if the object is local to a node, such as a container, and dnet-tui cannot reach every node.
    """
    from backends.change.request import RequestSequence
    from backends.change.verbs import verb_of

    parts = request.parts if isinstance(request, RequestSequence) else (request,)
    return (
        any(error.flag == kind.name for kind in NODE_LOCAL)
        and error.miss is not None
        and any(not part.node and verb_of(part).node is not None for part in parts)
        and bool(unreached_nodes(snapshot))
    )


def _can_predict(request: Prune, snapshot: Snapshot) -> bool:
    """Returns whether the snapshot has enough data to predict what a prune would remove."""
    from backends.change.image.prune import needs_engine
    from backends.change.image.requests import ImagePrune

    if request.kind is None:
        return True
    kinds = {request.kind, Kind.CONTAINER, *([Kind.SERVICE] if snapshot.is_manager else [])}
    return kinds <= snapshot.listed.keys() and not (isinstance(request, ImagePrune) and needs_engine(request, snapshot))


def format_error(error: FlagError | Diagnostic) -> str:
    """Formats an error in a docker command as one sentence, including the suggested correction."""
    from backends.change.diagnostic import format_diagnostic

    return format_diagnostic(error)


def _scale(context: ActionContext) -> ChangeLines:
    """Builds the command for ``:scale web=3``, or for ``:scale 3`` on the selected rows."""
    args = context.arguments
    if not args:
        raise ValueError(":scale takes SERVICE=REPLICAS, such as web=5.")
    rows = _services(context, "scale") if len(args) == 1 and args[0].isdecimal() else ()
    scaled = [f"{name_in_line(context.snapshot, key)}={args[0]}" for key in rows] or args
    return ChangeLines((quoting.join(["docker", "service", "scale", *scaled]),), rows)


def _image(context: ActionContext) -> ChangeLines:
    args = context.arguments
    if not args or len(args) > 2:
        raise ValueError(":image takes [SERVICE] IMAGE, such as web nginx:1.28.")
    if len(args) == 1 and any(service.name == args[0] for service in context.snapshot.services.values()):
        raise ValueError(f"{args[0]} is a service; add the image. For an image of that name, write {args[0]}:latest.")
    return _service_lines(context, "image", args[:-1], "update", "--image", args[-1])


def _restart(context: ActionContext) -> ChangeLines:
    return _service_lines(context, "restart", context.arguments, "update", "--force")


def rollback(context: ActionContext) -> ChangeLines:
    """Builds ``docker service rollback`` commands for the services that the user named or selected."""
    return _service_lines(context, "rollback", context.arguments, "rollback")


def _pin(context: ActionContext) -> ChangeLines:
    return _service_lines(context, "pin", context.arguments, "update", "--pin-data")


def _is_pinned(context: ActionContext) -> Applies:
    return can_change_row(context) if PINNED_LABEL in getattr(selected(context), "labels", ()) else "it is not pinned"


def _unpin(context: ActionContext) -> ChangeLines:
    from backends.change.service.pinning import unpin_command

    snapshot, lines = context.snapshot, []
    rows = () if context.arguments else _services(context, "unpin")
    for key in rows or [find(snapshot, name, (Kind.SERVICE,)) for name in context.arguments]:
        if not isinstance(key, Key):
            raise ValueError(key)
        if isinstance(service := get(snapshot, key), Service) and PINNED_LABEL in service.labels:
            lines.append(unpin_command(service))
    if not lines:
        raise ValueError("There is no pin to remove. To change other constraints, edit the service.")
    return ChangeLines(tuple(lines), rows)


def _service_lines(context: ActionContext, verb: str, names: Sequence[str], *command: str) -> ChangeLines:
    """Builds the command line ``docker service <command> <name>`` for the named service, or else for each selected
    service.

    ``verb`` is what the user typed at the ``:`` prompt. It is used only in error messages.
    """
    if len(names) > 1:
        raise ValueError(f":{verb} takes one name.")
    rows = () if names else _services(context, verb)
    names = names or [name_in_line(context.snapshot, key) for key in rows]
    return ChangeLines(tuple(quoting.join(["docker", "service", *command, name]) for name in names), rows)


def _services(context: ActionContext, verb: str) -> tuple[Key, ...]:
    """Returns the selected services. Raises ``ValueError`` if the selection is empty or contains other objects.

    ``verb`` is the command to name in the error message, such as ``scale``.
    """
    if not context.targets or any(key.kind is not Kind.SERVICE for key in context.targets):
        raise ValueError(f":{verb} needs the name of a service.")
    return context.targets


def removal(context: ActionContext) -> ChangeLines:
    """Builds the commands for ``:rm NAME …``, or for removing the selected rows."""
    snapshot, args = context.snapshot, context.arguments
    keys = [_resolve_name(snapshot, word) for word in args] or [*context.targets]
    if not keys or any(key.kind not in _REMOVABLE for key in keys):
        raise ValueError(f":rm needs the name of a {format_kinds(_REMOVABLE)}.")
    if len({key.kind for key in keys}) > 1:
        raise ValueError(":rm removes objects of one kind at a time.")
    return ChangeLines(removal_lines(keys, snapshot), () if args else context.targets)


def _resolve_name(snapshot: Snapshot, name: str) -> Key:
    """Resolves a name to exactly one removable object of any kind."""
    matches = [key for kind in _REMOVABLE if isinstance(key := find(snapshot, name, (kind,)), Key)]
    if len(matches) > 1:
        lines = listing([line for key in matches for line in removal_lines([key], snapshot)])
        raise ValueError(f"{name} is a {' and a '.join(key.kind.value for key in matches)}; type {lines}.")
    if not matches:
        raise ValueError(find(snapshot, name, _REMOVABLE))
    return matches[0]


def removal_lines(keys: Sequence[Key], snapshot: Snapshot) -> tuple[str, ...]:
    """Builds the docker commands that remove the given objects, which must all be of one kind.

    Objects that live on a single node, such as containers, get one command per node. ``--force`` is added if any
    container is running.
    """
    kind = keys[0].kind
    running = any(isinstance(container := get(snapshot, key), Container) and container.state in RUNNING for key in keys)
    args = ("rm",) if kind is Kind.CONTAINER else (kind.value, "rm")
    return lines_of(snapshot, keys, *args, *(("--force",) if running else ()))


def lines_of(snapshot: Snapshot, keys: Iterable[Key], *args: str) -> tuple[str, ...]:
    """Builds the docker commands that apply a subcommand to the given objects, with one command per node.

    ``args`` is the subcommand. For example, ``stop`` gives ``docker -H ssh://worker-1 stop web``.
    """
    groups: dict[str, list[str]] = {}
    for key in keys:
        if key.kind not in NODE_LOCAL:
            groups.setdefault("", []).append(name_in_line(snapshot, key))
            continue
        name, node_id = name_of(snapshot, key), getattr(get(snapshot, key), "node_id", "")
        unique = not isinstance(find(snapshot, name, (key.kind,)), str)
        unambiguous = node_id == "" or (node_id == snapshot.node_id and unique)
        names = _tags_to_remove(snapshot, key) if args[:2] == ("image", "rm") else ()
        groups.setdefault("" if unambiguous else snapshot.node_name(node_id), []).extend(names or (name,))
    return tuple(
        quoting.join(["docker", *(("-H", f"ssh://{node}") if node else ()), *args, *names])
        for node, names in groups.items()
    )


def _tags_to_remove(snapshot: Snapshot, key: Key) -> Sequence[str]:
    """Returns the tags to remove when the user deletes an image.

    If containers use it, the tags of containers and services are left out, because untagging needs no confirmation.
    If that would leave nothing to remove, all tags are returned.
    """
    from backends.change.cli.image_reference import with_tag
    from backends.change.image.removal import NO_SUCH_IMAGE, image_removal
    from backends.change.network.users import seen_from

    tags: Sequence[str] = getattr(get(snapshot, key), "tags", ())
    containers = relations(snapshot).users(key).containers
    references = [container.image for container in containers]
    references += [service.image for service in snapshot.services.values()] if containers else []
    in_use = {with_tag(short_image(reference)) for reference in references}
    # A container whose tag now points to another image references only the ID: keep one tag for it.
    tags_to_keep = in_use.intersection(tags) or set(tags[:1] if containers else ())
    removable = [tag for tag in tags if tag not in tags_to_keep] or tags
    # The containerd store removes app:1@sha256:… together with app:1.
    refused = (
        image_removal(removable, seen_from(snapshot, key.id.partition("/")[0])).refused if len(removable) > 1 else {}
    )
    return [tag for tag in removable if refused.get(tag) != NO_SUCH_IMAGE]


def name_in_line(snapshot: Snapshot, key: Key) -> str:
    """Returns how to refer to an object in a docker command: by name, or by ID if the name is ambiguous."""
    name = name_of(snapshot, key)
    return name if find(snapshot, name, (key.kind,)) == key else key.id


def _can_scale(context: ActionContext) -> Applies:
    service = selected(context)
    if isinstance(service, Service) and service.mode not in (Mode.REPLICATED, Mode.REPLICATED_JOB):
        return f"{service.name} is {service.mode.value}: it runs one task on each node that its constraints allow"
    return can_change_row(context)


def _run_typed(context: ActionContext, dry: bool = False) -> None:
    *lines, typed = context.arguments
    context.ui.change(*lines, targets=context.targets, typed=typed, dry=dry)


#: Runs the docker commands that a ``:`` line expands to. Arguments: those commands, then the line as typed.
LINE = ActionSpec(id="change.line", title="change", help="Runs a docker command.", changes=True, run=_run_typed)


def _plan(context: ActionContext) -> None:
    if context.arguments:
        _run_typed(context, dry=True)
    else:
        context.ui.edit_command("plan docker ")


def _service(name: str, title: str, help: str, key: str, lines: LineBuilder, **fields: Any) -> ActionSpec:
    """Defines an action that changes services, such as ``scale``.

    The user runs it by pressing ``key`` or by typing ``:NAME``. ``fields`` override the default ``ActionSpec`` fields.
    """
    action = ActionSpec(
        id=f"service.{name}",
        title=title,
        help=help,
        keys=(key,),
        kinds=frozenset({Kind.SERVICE}),
        multi_target=True,
        views=frozenset({"services"}),
        verb=name,
        arguments="[SERVICE]",
        changes=True,
        when=can_change_row,
        lines=lines,
        run=ChangeHandler(lines),
    )
    return replace(action, **fields)


CHANGING: tuple[ActionSpec, ...] = (
    _service(
        "scale",
        "scale",
        "Sets the number of replicas; first shows which tasks start or stop.",
        "s",
        _scale,
        run=Prompts("scale"),
        arguments="SERVICE=REPLICAS",
        footer=3,
        when=_can_scale,
        value=lambda context: str(getattr(selected(context), "replicas", 0) or 0),
    ),
    _service(
        "image",
        "image",
        "Sets the image of the service; suggests tags present on this node.",
        "i",
        _image,
        run=Prompts("image"),
        arguments="[SERVICE] IMAGE",
        footer=4,
    ),
    _service(
        "restart", "restart", "Restarts all tasks of the service, following its update policy.", "r", _restart, footer=4
    ),
    _service(
        "rollback",
        "roll back",
        "Rolls the service back to its previous spec.",
        "ctrl+l",
        rollback,
        footer=4,
    ),
    _service(
        "pin",
        "pin to its data",
        "Keeps the service on the node that has its data; restarts nothing.",
        "",
        _pin,
        keys=(),
        minor=True,
    ),
    _service(
        "unpin",
        "unpin",
        "Lets the service run on other nodes again; its data does not follow.",
        "",
        _unpin,
        when=_is_pinned,
        keys=(),
        minor=True,
    ),
    _service(
        "remove",
        "remove",
        "Removes the service and its tasks, after showing the plan.",
        "ctrl+d",
        removal,
        verb="rm",
        arguments="NAME",
        footer=8,
    ),
    ActionSpec(
        id="node.part",
        title="availability",
        help="Drains, pauses or activates the node, promotes or demotes it; each choice shows its effect.",
        keys=("a",),
        kinds=frozenset({Kind.NODE}),
        multi_target=True,
        views=frozenset({"nodes"}),
        footer=2,
        changes=True,
        when=can_change_row,
        value=lambda context: getattr(selected(context), "availability", ""),
        run=Prompts("node"),
    ),
    program_command(
        id="change.plan",
        title="dry run",
        help="Shows a docker command's effect and API requests without running the command.",
        verb="plan",
        arguments="DOCKER COMMAND",
        run=_plan,
    ),
)
