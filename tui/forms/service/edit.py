"""Forms that edit a service (``docker service update``, prefilled from its spec) or duplicate it."""

from __future__ import annotations

import copy
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand, BadValue, FlagError
from backends.change.cli.flags import OptionSet
from backends.change.names import find_service
from backends.change.plan_summary import Effect
from backends.change.request import Request
from backends.change.service.changes import ServiceFieldChange, changes, path_label, strongest_effect
from backends.change.service.compile import updated_spec
from backends.change.service.edit import FIXED, SENDING, as_create, network_names, unreproduced_fields, update_of
from backends.change.service.flags import UPDATE
from backends.change.service.plan import task_count
from backends.change.service.requests import ServiceCreate, ServiceUpdate
from backends.change.steps import query, segment
from backends.model import Key, Service, Snapshot
from backends.model.spec import Spec, as_object, nested
from backends.nodes.cluster_api import Cluster
from backends.state.data.mounts import named_mounts
from backends.util.errors import BackendError, BadResponse
from backends.util.wording import listing, plural
from tui.forms.lines import alert, and_more, heading, pair, quiet, restarts, wrapped
from tui.forms.service import create, facts
from tui.forms.spec import EditCallbacks, ExtraFields, FieldSpec, FormData, FormView, Original, cached
from tui.forms.values import values_of
from tui.text.ago import cpu, duration, size
from tui.text.fit import image_text
from tui.text.names import shorten_name
from tui.text.span import Line, line
from tui.views.details.sheet import hanging_rows
from tui.views.details.spec_text import format_update_config

#: Maximum width of an image reference in the side panel's list of changes.
_IMAGE = 28
#: Maximum number of changes listed.
_MAX_CHANGES = 9
_TIMES = {"Delay", "Monitor", "Interval", "Timeout", "StartPeriod", "StopGracePeriod", "Window", "StartInterval"}
_EFFECTS = {
    Effect.RESTARTS: "restarts its tasks",
    Effect.MOVES: "moves tasks to other nodes",
    Effect.NONE: "no restart",
}


@dataclass(frozen=True, slots=True)
class StoredService:
    """A service as the swarm stores it, without the engine's defaults filled in."""

    id: str
    name: str
    version: int
    spec: Spec
    names: Mapping[str, str]


async def _read(cluster: Cluster, scope: tuple[Key, ...]) -> StoredService:
    """Fetches a service's spec without the engine's defaults. Raises ``BackendError``."""
    if not scope:
        raise BackendError("No service is selected.")
    key = scope[-1]
    inspected = as_object(
        await cluster.engine.call("GET", f"/services/{segment(key.id)}{query(insertDefaults='false')}")
    )
    spec = inspected.get("Spec")
    if not isinstance(spec, dict):
        raise BadResponse("The engine's response contains no service.")
    names = network_names(cluster.snapshot)
    version = int(nested(inspected, "Version", "Index") or 0)
    return StoredService(str(inspected.get("ID", key.id)), str(spec.get("Name", "")), version, spec, names)


def _stored(view: FormView) -> StoredService | None:
    base = view.original.base if view.original is not None else None
    return base if isinstance(base, StoredService) else None


def _update(view: FormView, desired: Request) -> Request | tuple[FlagError, ...]:
    """Builds the ``service update`` request that makes the service match the form.

    Returns errors instead if the service has not loaded yet, or if the change cannot be made with an update.
    """
    stored = _stored(view)
    if stored is None or not isinstance(desired, ServiceCreate):
        return (FlagError("The service is still loading."),)
    update = update_of(stored.name, stored.spec, desired, stored.names)
    if isinstance(update, ServiceUpdate) and "force" in view.values:
        return ServiceUpdate(name=update.name, options=update.options.with_values(UPDATE, "force", ("true",)))
    return update


def specs(view: FormView, desired: Request) -> tuple[Spec, Spec] | None:
    """Returns the service's spec before and after the edit; ``None`` while the form's values are invalid."""
    stored = _stored(view)
    update = _update(view, desired)
    if stored is None or not isinstance(update, ServiceUpdate):
        return None
    try:
        return stored.spec, _applied(stored, update.options, view.environment, view.snapshot)
    except BadCommand, BadValue:
        return None


def _applied(stored: StoredService, options: OptionSet, environment: CommandEnvironment, snapshot: Snapshot) -> Spec:
    """Returns the spec that a service would have after ``docker service update`` with the given options.

    Raises ``BadCommand`` or ``BadValue`` if the options are invalid.
    """
    build = updated_spec(stored.spec, options, environment)
    spec = build.spec
    ids = {network.name: network.id for network in snapshot.networks.values()}
    if build.networks or build.networks_removed:
        task = spec.setdefault("TaskTemplate", {})
        before = task.get("Networks") or spec.pop("Networks", None) or []
        gone = {ids.get(name, name) for name in build.networks_removed} | set(build.networks_removed)
        added = [{**n, "Target": ids.get(n.get("Target", ""), n.get("Target", ""))} for n in build.networks]
        task["Networks"] = [n for n in before if n.get("Target") not in gone] + copy.deepcopy(added)
        if not task["Networks"]:
            del task["Networks"]
    for key, more in (("Secrets", build.references["secret"]), ("Configs", build.references["config"])):
        if more:
            build.container[key] = [*(build.container.get(key) or ()), *more]
    return spec


@cached
def changed(view: FormView) -> tuple[ServiceFieldChange, ...]:
    """Returns the service settings that the user has changed in the form, each with its effect on running tasks."""
    pair_of_specs = specs(view, view.request) if view.request is not None else None
    return changes(*pair_of_specs) if pair_of_specs is not None else ()


def values_after(view: FormView, request: Request) -> dict[str, Any] | str:
    """Returns the edit form's field values as they would be after a pasted ``docker service update``.

    Nothing is sent to the engine. Returns an error message instead if the command cannot be applied to the service.
    """
    stored = _stored(view)
    if stored is None:
        return "The service is still loading."
    if not isinstance(request, ServiceUpdate):
        return "Only a docker service update command can be pasted here."
    try:
        spec = _applied(stored, request.options, view.environment, view.snapshot)
    except BadCommand as refused:
        return refused.errors[0].message
    except BadValue as error:
        return str(error)
    desired = as_create(spec, stored.names)
    if "image" in request.options:
        desired = ServiceCreate(image=request.options.text("image"), command=desired.command, options=desired.options)
    values: dict[str, Any] = values_of(create.SPEC, desired)
    for name in ("force", *SENDING):
        if name in request.options:
            values[name] = request.options.values(name)
    return values


def side(view: FormView, cells: int) -> list[Line]:
    """Renders the edit form's side panel: the changed settings and which of them restart tasks.

    While nothing has changed, it shows the side panel of the service create form.
    """
    diffs = changed(view)
    if not diffs:
        return [heading("Changes", quiet("nothing yet"), cells), (), *facts.side(view, cells)]
    names = {id: network.name for id, network in view.snapshot.networks.items()}
    rows: list[Line] = [heading("Changes", quiet(plural(len(diffs), "value")), cells)]
    for change in diffs[:_MAX_CHANGES]:
        rows += _difference(change, change.label(names), cells)
    rows += and_more(len(diffs), _MAX_CHANGES)
    rows += [(), *_restarts(view, diffs, names, cells), (), *_rollout(view, diffs, cells)]
    rows += [(), heading("Undo", (), cells)]
    rows.append(line((view.ctx.hint("^l"), "strong bold"), (" in Services rolls the update back", "muted")))
    return rows


def _difference(change: ServiceFieldChange, what: str, cells: int) -> list[Line]:
    before, after = _shown(change)
    sides = [("− ", before, "muted")] if before else []
    sides += [("+ ", after or "empty", "bold")] if after or not before else []
    below = (hanging_rows((f"  {sign}", style), text, cells, style, limit=3) for sign, text, style in sides)
    return [line(what.removesuffix(f" {after or before}")), *(row for part in below for row in part)]


def _shown(change: ServiceFieldChange) -> tuple[str, str]:
    """Formats the old and new values of a changed service setting. Uses readable units, and redacts secrets."""
    path = change.path
    values = (change.before, change.after)
    last = path[-1] if path else ""
    if last == "Image":
        images = _pair(values, image_text)
        return shorten_name(images[0], _IMAGE, images), shorten_name(images[1], _IMAGE, images)
    if "Networks" in path:
        return ("attached" if change.before is not None else ""), (
            "attached" if change.after is not None else "detached"
        )
    if "Mounts" in path:
        return _pair(values, _mount)
    if "Secrets" in path or "Configs" in path:
        return _pair(values, lambda reference: f"as {reference.get('File', {}).get('Name', '')}")
    if last == "MemoryBytes":
        return _pair(values, size)
    if last == "NanoCPUs":
        return _pair(values, cpu)
    if last in _TIMES:
        return _pair(values, lambda nanoseconds: duration(nanoseconds / 1e9))
    return change.values


def _mount(mount: Any) -> str:
    """Formats a mount as its type and source, such as ``volume data``."""
    return " ".join(filter(None, (str(mount.get("Type", "")), str(mount.get("Source", "")))))


def _pair(values: tuple[Any, Any], show: Callable[[Any], str]) -> tuple[str, str]:
    first, second = (show(value) if value is not None else "" for value in values)
    return first, second


def _restarts(view: FormView, diffs: Sequence[ServiceFieldChange], names: dict[str, str], cells: int) -> list[Line]:
    strongest = strongest_effect(diffs)
    right = {Effect.RESTARTS: plural(_tasks(view), "task"), Effect.MOVES: "some tasks"}.get(strongest, "no task")
    rows: list[Line] = [heading("Restarts", quiet(right), cells)]
    for change in diffs[:_MAX_CHANGES]:
        effect = change.effect
        if effect is Effect.MOVES and strongest is Effect.RESTARTS:
            effect = Effect.RESTARTS
        text = _EFFECTS[effect]
        if change.path == ("Mode", "Replicated", "Replicas") and isinstance(change.after, int):
            more = change.after - (change.before if isinstance(change.before, int) else 0)
            text = f"{'starts' if more > 0 else 'stops'} {plural(abs(more), 'task')}"
        rows.append(pair(change.label(names), ((text, "bold" if effect is Effect.RESTARTS else "muted"),), cells, 14))
    return rows


def _tasks(view: FormView) -> int:
    stored = _stored(view)
    service = view.snapshot.services.get(stored.id) if stored is not None else None
    return task_count(service, view.snapshot) if service is not None else 0


def _rollout(view: FormView, diffs: Sequence[ServiceFieldChange], cells: int) -> list[Line]:
    """Renders the "Rollout" section of the service edit form: how swarm would replace the service's tasks.

    An example is ``1 at a time, pause on failure``. Returns no lines if the edit would not restart any task.
    """
    if strongest_effect(diffs) is not Effect.RESTARTS:
        return []
    after = facts.service(view)
    rows: list[Line] = [heading("Rollout", (), cells)]
    text = (format_update_config(after.update_config) if after is not None else "") or "1 at a time, pause on failure"
    rows += wrapped(text, cells, "")
    if after is not None:
        rows += wrapped(_availability_note(after, _tasks(view)), cells)
    return rows


def _availability_note(after: Service, tasks: int) -> str:
    config = after.update_config
    at_once = (config.parallelism if config is not None else 1) or tasks
    if after.starts_first:
        writes = any(not mount.read_only for _, mount in named_mounts(after))
        return "start first: two tasks write to its data" if writes else "start first: all tasks keep serving"
    left = max(0, tasks - at_once)
    if not left:
        return "stop first: downtime during the replacement" if tasks <= 1 else "stop first: brief downtime"
    return f"stop first: {left} of {tasks} up while {'one is' if at_once == 1 else f'{at_once} are'} replaced"


def impact(view: FormView) -> Line | None:
    """Returns the text beside the submit button: the number of tasks that will restart."""
    diffs = changed(view)
    if not diffs:
        return None
    strongest = strongest_effect(diffs)
    if strongest is Effect.RESTARTS:
        count = _tasks(view)
        after = facts.service(view)
        config = after.update_config if after is not None else None
        order = "one at a time" if config is None or config.parallelism == 1 else "by its update policy"
        return restarts(count, order if count > 1 else "")
    if strongest is Effect.MOVES:
        return alert("tasks may move to other nodes")
    send = view.ctx.keys.get("form.send", "^s")
    return line(("no task restarts", "muted"), (f"   {send}", "strong bold"), (" update", "muted"))


async def _fetch_data(cluster: Cluster, scope: tuple[Key, ...]) -> FormData:
    return FormData(original=original_of(await _read(cluster, scope)))


def original_of(stored: StoredService) -> Original:
    """Returns a service's settings as the initial values of its edit form.

    The form later compares its fields with these values to find out what the user changed.
    """
    values = values_of(create.SPEC, as_create(stored.spec, stored.names))
    note = (
        "Only your changes are applied; all other settings are kept, including those without a field.\n"
        "Name and mode cannot be changed; press D in Services to duplicate it."
    )
    return Original(stored.name, values, stored, stored.version, note, stored.spec)


def _rebase(view: FormView, spec: Any, version: int) -> Original:
    stored = _stored(view)
    id, name = (stored.id, stored.name) if stored is not None else ("", "")
    now = StoredService(id, str(spec.get("Name", name)), version, spec, network_names(view.snapshot))
    return original_of(now)


async def _fetch_original(cluster: Cluster, scope: tuple[Key, ...]) -> FormData:
    stored = await _read(cluster, scope)
    values = values_of(create.SPEC, as_create(stored.spec, stored.names))
    values.pop("name", None)
    lost = sorted({path_label(path) for path in unreproduced_fields(stored.spec, stored.names)})
    note = f"Not copied (no docker flag exists): {listing(lost, 8)}." if lost else ""
    return FormData(values=values, note=note)


def key_of(request: Request, snapshot: Snapshot) -> Key | None:
    """Returns the key (kind and ID) of the service named in a ``service update`` command; ``None`` if not found."""
    service = find_service(snapshot, request.name) if isinstance(request, ServiceUpdate) else None
    return service.key if service is not None else None


def _fields() -> dict[str, FieldSpec]:
    fields = {**create.FIELDS, "force": FieldSpec("Force restart"), "name": FieldSpec()}
    fields["replicas"] = replace(fields["replicas"], syntax="", implies=FieldSpec().implies)  # the mode is fixed
    return fields | {name: replace(fields.get(name, FieldSpec()), read_only_reason=why) for name, why in FIXED.items()}


_HIDDEN = frozenset({"env-file"})
SPEC = replace(
    create.SPEC,
    id="service-edit",
    title="edit",
    button="Update",
    fields={name: field for name, field in _fields().items() if name not in _HIDDEN},
    extra=ExtraFields((UPDATE["force"],)),
    hidden=_HIDDEN,
    side=side,
    fetch_data=_fetch_data,
    build=_update,
    edit=EditCallbacks(specs=specs, impact=impact, fill=values_after, key_of=key_of, rebase=_rebase),
)
DUPLICATE = replace(create.SPEC, id="service-duplicate", title="duplicate", fetch_data=_fetch_original, first="name")
