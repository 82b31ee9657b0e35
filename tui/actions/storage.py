"""Image and volume actions: create, pull, tag and clean up, on any node."""

from __future__ import annotations

from functools import partial

from backends.model import Image, Key, Kind, LinkState, Snapshot, Volume
from backends.state.data.old_copies import old_copy
from backends.util import quoting
from tui.actions.changing import format_error, removal_lines
from tui.actions.containers import prefill_command
from tui.actions.handlers import ChangeHandler, OpenHandler, Prompts, page_key, program_command, selected
from tui.actions.opening import GoTo
from tui.actions.spec import ActionContext, ActionSpec, Applies, ChangeLines
from tui.views.details.objects import get
from tui.views.locations import Location


def _command_on(snapshot: Snapshot, node_id: str, *args: str) -> str:
    """Builds a docker command for a node's engine: ``docker -H ssh://worker-1 pull nginx``."""
    local = node_id in ("", snapshot.node_id)
    return quoting.join(["docker", *(() if local else ("-H", f"ssh://{snapshot.node_name(node_id)}")), *args])


def _open_form(form: str, context: ActionContext) -> None:
    """Opens a form, with the selected row's node as its target. ``form`` is the name of the form."""
    node_id = getattr(selected(context), "node_id", "")
    scope = (Key(Kind.NODE, node_id),) if node_id in context.snapshot.nodes else ()
    context.ui.go(Location("form", scope, argument=form))


def _pull(context: ActionContext) -> ChangeLines:
    if not context.arguments:
        raise ValueError(":pull takes an image, such as nginx:1.28.")
    return ChangeLines((quoting.join(["docker", "pull", *context.arguments]),))


def _fetch(context: ActionContext) -> ChangeLines:
    """Builds the ``docker pull`` commands for dnet-tui's ``:fetch IMAGE`` command.

    The image is pulled on each connected node where a container uses it. The tag is ignored in that comparison. If no
    container uses the image, it is pulled on all connected nodes.
    """
    from backends.change.cli.image_reference import name_and_tag

    if len(context.arguments) != 1:
        raise ValueError(":fetch takes one image, such as nginx:1.28.")
    image, snapshot = context.arguments[0], context.snapshot
    live = [id for id, link in snapshot.links.items() if link.state is LinkState.LIVE and id in snapshot.nodes]
    reached = [snapshot.node_id, *sorted(live, key=lambda id: snapshot.nodes[id].name)]
    need = {
        container.node_id
        for container in snapshot.containers.values()
        if name_and_tag(container.image)[0] == name_and_tag(image)[0]
    }
    return ChangeLines(tuple(_command_on(snapshot, id, "pull", image) for id in reached if id in need or not need))


def _renew(context: ActionContext) -> ChangeLines:
    """Builds commands that re-pull each selected image by tag, on the node that has the image."""
    rows = [get(context.snapshot, key) for key in context.targets]
    images = [image for image in rows if isinstance(image, Image) and image.moving_tag]
    lines = tuple(_command_on(context.snapshot, image.node_id, "pull", image.moving_tag) for image in images)
    return ChangeLines(lines, context.targets)


def _has_tag(context: ActionContext) -> Applies:
    image = selected(context)
    return True if isinstance(image, Image) and image.moving_tag else "the image has no tag to pull"


#: Commands that ``X`` runs for a node in the Disk view.
_PRUNE_COMMANDS = (("container", "prune"), ("image", "prune", "--all"), ("builder", "prune", "--all"))


def _clean(context: ActionContext) -> None:
    """Removes unused images or volumes. In the Disk view, prunes containers, images and build cache."""
    from backends.change.cli.flag_error import BadCommand

    snapshot = context.snapshot
    if context.location.view == "disk":
        lines = [_command_on(snapshot, key.id, *words) for key in context.targets for words in _PRUNE_COMMANDS]
        context.ui.change(*lines, targets=())
        return
    nodes = {key.id.partition("/")[0] for key in context.targets}
    try:
        keys = _unused(snapshot, [key for key in context.candidates if key.id.partition("/")[0] in nodes])
    except BadCommand as refused:
        context.ui.show_message(format_error(refused.errors[0]), bad=True)
        return
    if keys:
        context.ui.change(*removal_lines(keys, snapshot), targets=keys)
    elif any(old_copy(snapshot.volumes.get(key.id)) for key in context.candidates):
        context.ui.show_message("Nothing to clean up. The old copies of restores stay until you remove them.", bad=True)
    elif context.ui.stack_scope and context.location.view == "volumes":
        context.ui.show_message(f"Nothing to clean up in {context.ui.stack_scope}; :scope all shows more.", bad=True)
    else:
        context.ui.show_message(
            "Nothing to clean up: every item is in use, needed for a rollback, or excluded from docker prune.", bad=True
        )


def _prune_containers(context: ActionContext) -> ChangeLines:
    snapshot = context.snapshot
    nodes = {snapshot.containers[key.id].node_id for key in context.candidates if key.id in snapshot.containers}
    return ChangeLines(tuple(sorted({_command_on(snapshot, id, "container", "prune") for id in nodes or {""}})))


def _unused(snapshot: Snapshot, keys: list[Key]) -> list[Key]:
    """Returns the images and volumes that ``prune --all`` would remove.

    Raises ``BadCommand`` if a prune filter in docker's ``config.json`` is invalid or cannot be applied.
    """
    from backends.change.clean_up import prunable

    objects = [obj for key in keys if isinstance(obj := get(snapshot, key), Image | Volume)]
    return [obj.key for obj in prunable(objects, snapshot)]


_on_image = partial(ActionSpec, low_priority=True, kinds=frozenset({Kind.IMAGE}), views=frozenset({"images"}))
_new = partial(ActionSpec, keys=("n",), low_priority=True, group="Object", footer=5, changes=True)
_newer = partial(
    _on_image,
    title="newer image?",
    help="Checks the registry for a newer image with the same tag.",
    multi_target=True,
    run=Prompts("newer-image"),
)
STORAGE: tuple[ActionSpec, ...] = (
    _on_image(
        id="image.layers",
        title="layers",
        help="Shows the image's layers, each with its size and the instruction that created it.",
        keys=("i",),
        verb="layers",
        arguments="[NAME]",
        footer=5,
        run=GoTo("layers"),
    ),
    _new(
        id="volume.new",
        title="new volume",
        help="Creates a volume, on any node.",
        views=frozenset({"volumes"}),
        run=partial(_open_form, "volume-create"),
    ),
    _new(
        id="image.pull",
        title="pull image",
        help="Pulls an image on any node, using your registry login.",
        views=frozenset({"images"}),
        verb="pull",
        arguments="IMAGE",
        lines=_pull,
        run=partial(_open_form, "image-pull"),
    ),
    _on_image(
        id="image.renew",
        title="pull again",
        help="Pulls the image's tag again, in case the registry has a newer image.",
        keys=("r",),
        multi_target=True,
        footer=6,
        changes=True,
        when=_has_tag,
        run=ChangeHandler(_renew),
    ),
    _on_image(
        id="image.tag",
        title="tag",
        help="Adds a tag to the image, on its node.",
        keys=("a",),
        footer=7,
        changes=True,
        run=prefill_command("tag"),
    ),
    program_command(
        id="image.fetch",
        title="pull everywhere",
        help="Pulls an image on every connected node that uses any tag of it; if none does, on all connected nodes.",
        verb="fetch",
        arguments="IMAGE",
        changes=True,
        lines=_fetch,
        run=lambda context: context.ui.edit_command("fetch "),
    ),
    ActionSpec(
        id="storage.clean",
        title="clean up",
        help=(
            "In Disk, prunes stopped containers, unused images and build cache. "
            "In Images or Volumes, removes the unused marked rows, or else all listed unused ones on the row's node."
        ),
        needs_page=True,
        keys=("X",),
        low_priority=True,
        kinds=frozenset({Kind.IMAGE, Kind.VOLUME, Kind.NODE}),
        multi_target=True,
        views=frozenset({"volumes", "images", "disk"}),
        footer=1,
        changes=True,
        run=_clean,
    ),
    ActionSpec(
        id="prune.containers",
        title="prune stopped",
        help="Removes every stopped container on the listed nodes, after a preview.",
        views=frozenset({"containers"}),
        section="Change",
        synonyms="containers clean up exited",
        low_priority=True,
        changes=True,
        run=ChangeHandler(_prune_containers),
    ),
    page_key("disk.again", "measure", "Measures disk usage on all nodes.", "r", footer=3),
    program_command(
        id="disk",
        title="disk",
        help="Shows disk usage on every node, and what a clean-up would free.",
        verb="df",
        aliases=("disk",),
        run=OpenHandler("disk"),
    ),
    _newer(id="image.newer.tag", keys=("V",)),
    _newer(
        id="image.newer.used",
        keys=("Q",),
        kinds=frozenset({Kind.SERVICE, Kind.CONTAINER}),
        views=frozenset({"services", "containers"}),
    ),
    program_command(
        id="registry.login",
        title="log in to a registry",
        help="Logs in to a registry with docker login; pulls and deploys then pass the credentials to each node.",
        verb="login",
        arguments="[REGISTRY]",
        run=lambda context: context.ui.prompt("login", label="".join(context.arguments[:1])),
    ),
)
