"""Actions for the files in containers and volumes: the ``f`` key, the ``:cp`` command and the file browser."""

from __future__ import annotations

from backends.model import Key, Kind
from backends.model.relay import HELPER
from backends.state.relations import relations
from tui.actions.copy_line import CopyLine, parse_copy
from tui.actions.exec_targets import EXEC_KINDS, exec_targets
from tui.actions.handlers import GoToFound, page_key, with_arguments
from tui.actions.shell import LOOKUP_ORDER, connects_on_demand
from tui.actions.spec import ActionContext, ActionSpec
from tui.actions.views import LIST_IDS
from tui.views.details.objects import find, name_of, short_name
from tui.views.locations import Location


def _container(context: ActionContext, key: Key) -> Key | str:
    """Returns the container whose files to browse for the selected object, or an error message.

    If the object is a container, it is returned even if it is stopped. For a service, the first available container is
    returned.
    """
    if key.kind is Kind.CONTAINER and key.id in context.snapshot.containers:
        return key
    targets = exec_targets(context.snapshot, key, can_connect=connects_on_demand(context.ui))
    return targets if isinstance(targets, str) else targets[0].key


def _locate(context: ActionContext, key: Key) -> Location | str:
    """Returns where to open the file browser for a container or volume, or why it cannot be browsed.

    A container opens at its root directory. A volume opens at its mount point in a container, preferably a running one.
    Without such a container, the page mounts it.
    """
    if key.kind is not Kind.VOLUME:
        container_key = _container(context, key)
        return container_key if isinstance(container_key, str) else Location("files", (container_key,), argument="/")
    name = name_of(context.snapshot, key)
    users = sorted(relations(context.snapshot).users(key).containers, key=lambda c: c.state != "running")
    for container in users:
        for mount in container.mounts:
            if mount.name == name and HELPER not in container.labels:
                return Location("files", (container.key,), argument=mount.destination)
    if context.ui.readonly:
        return "browsing it needs a temporary container, and this session is read-only"
    return Location("files", (key,), argument="/")


def _parse_arguments(context: ActionContext) -> tuple[Key, str, CopyLine]:
    """Parses the arguments of ``:cp``, and looks up the container to copy from or to.

    Returns (container, its short name such as ``web.1``, parsed arguments).

    Raises ``ValueError`` if the arguments are invalid. Copying into a container is invalid in a read-only session.
    """
    copied = parse_copy(context.arguments)
    key = find(context.snapshot, copied.name, LOOKUP_ORDER)
    container = key if isinstance(key, str) else _container(context, key)
    if isinstance(container, str):
        raise ValueError(container)
    if copied.into and context.ui.readonly:
        raise ValueError("this session is read-only")
    return container, short_name(context.snapshot, container), copied


def _preview(context: ActionContext) -> str:
    _, name, copied = _parse_arguments(context)
    if copied.into:
        return f"Copies {copied.local} on this machine to {copied.path} in {name}."
    return f"Copies {copied.path} in {name} to {copied.local} on this machine."


def _copy(context: ActionContext, parsed: tuple[Key, str, CopyLine]) -> None:
    key, name, copied = parsed
    into = "in" if copied.into else ""
    context.ui.call("copy-files", key.kind.value, key.id, name, copied.path, copied.local, into, *copied.flags)


_BROWSE = GoToFound(_locate)

FILES: tuple[ActionSpec, ...] = (
    ActionSpec(
        id="container.files",
        title="files",
        help="Shows the files of the container or volume, on any node; no shell is needed.",
        keys=("f",),
        kinds=EXEC_KINDS | {Kind.VOLUME},
        views=LIST_IDS | {"describe"},
        footer_kinds=frozenset({Kind.VOLUME}),
        verb="files",
        arguments="[NAME]",
        when=_BROWSE.applies,
        low_priority=True,
        run=_BROWSE,
    ),
    ActionSpec(
        id="container.copy",
        title="copy files",
        help="Copies a file or directory between this machine and a container on any node, as docker cp does.",
        group="Object",
        verb="cp",
        arguments="[-L] [-a] NAME:PATH LOCAL, or LOCAL NAME:PATH",
        preview=_preview,
        run=with_arguments(_parse_arguments, _copy),
    ),
    page_key(
        "files.open",
        "open",
        "Opens the directory, or shows the text of the file.",
        "enter",
        panes=frozenset({"list"}),
        footer=1,
    ),
    page_key("files.up", "parent", "Goes to the parent directory.", "backspace", "u"),
    page_key(
        "files.edit",
        "edit",
        "Opens the file in your editor and writes it back, keeping its owner and mode.",
        "e",
        footer=2,
        changes=True,
    ),
    page_key(
        "files.out",
        "copy out",
        "Copies the file or directory to this machine.",
        "o",
        footer=3,
        verb="get",
        arguments="LOCAL",
    ),
    page_key(
        "files.in",
        "copy in",
        "Copies a file or directory from this machine into the current directory.",
        "i",
        footer=4,
        verb="put",
        arguments="LOCAL",
        changes=True,
    ),
    page_key("files.end", "cancel copy", "Cancels the latest copy; no partial files remain.", "ctrl+x"),
)
