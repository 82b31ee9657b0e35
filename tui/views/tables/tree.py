"""The object tree: stacks, their services, and each service's tasks, networks, configs, secrets and volumes."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from backends.model import Changes, Key, Kind, Service, Snapshot, Value
from backends.state.relations import relations
from tui.text.span import Line, plain
from tui.views.details.describe import describe
from tui.views.details.objects import get, name_of
from tui.views.locations import Location
from tui.views.render import Detail, RenderContext
from tui.views.scope import SHARED
from tui.views.tables.cells import text_column
from tui.views.tables.spec import Column, TableSpec

_KINDS = frozenset(Kind) - {Kind.IMAGE, Kind.PROJECT, Kind.SWARM, Kind.ENGINE}


class TreeRow(Value, frozen=True, kw_only=True):
    """A row of the tree of stacks, services and their resources. The same object may appear in several rows."""

    key: Key
    """The key of a stack or service. Other objects can appear twice, so their path in the tree identifies them."""
    object_key: Key
    owner: Key
    """The object itself, or the service under which a shared object is listed."""
    position: tuple[int, ...]
    """The row's place in the tree, as one index per level. ``(0, 2)`` is the third child of the first root."""


def _children(key: Key, snapshot: Snapshot) -> Iterable[Key]:
    related = relations(snapshot)
    match key.kind:
        case Kind.STACK:
            return [service.key for service in related.services_of_stack(key.id)]
        case Kind.NODE:
            return [task.key for task in related.tasks_on(key.id) if not task.is_over]
        case Kind.SERVICE if key.id in snapshot.services:
            return [*_of_service(snapshot.services[key.id], snapshot)]
    return ()


def _of_service(service: Service, snapshot: Snapshot) -> Iterator[Key]:
    related = relations(snapshot)
    yield from (task.key for task in related.tasks_of(service.id) if not task.is_over)
    yield from (network.key for network in related.networks_of(service))
    for names, objects in ((service.configs, snapshot.configs), (service.secrets, snapshot.secrets)):
        used_names = {name for name, _ in names}
        yield from (item.key for item in objects.values() if item.name in used_names)
    volumes = {mount.source for mount in service.mounts if mount.type == "volume"}
    yield from (volume.key for volume in snapshot.volumes.values() if volume.name in volumes)


def _roots(snapshot: Snapshot, location: Location) -> list[Key]:
    if location.scope:
        return [location.scope[-1]]
    standalone = (service.key for service in snapshot.services.values() if not service.stack)
    return [*(stack.key for stack in snapshot.stacks.values()), *standalone]


def _rows(snapshot: Snapshot, location: Location) -> Iterator[TreeRow]:
    return _branch(snapshot, _roots(snapshot, location), (), "tree")


def _branch(
    snapshot: Snapshot, keys: Iterable[Key], above: tuple[int, ...], path: str, parent: Key | None = None
) -> Iterator[TreeRow]:
    existing = [key for key in keys if get(snapshot, key) is not None]
    for number, key in enumerate(existing if above else sorted(existing, key=lambda key: name_of(snapshot, key))):
        row_path = f"{path}/{key.kind}:{key.id}"
        row_key = key if key.kind in (Kind.STACK, Kind.SERVICE) else Key(Kind.ENGINE, row_path)
        owner = parent if parent and key.kind in SHARED else key
        yield TreeRow(key=row_key, object_key=key, owner=owner, position=(*above, number))
        yield from _branch(snapshot, _children(key, snapshot), (*above, number), row_path, key)


def _state(row: TreeRow, ctx: RenderContext) -> Line | str:
    """Renders an object's STATE cell as it appears in the table for its kind, such as the services table."""
    from tui.views.tables.registry import TABLES

    table = TABLES[f"{row.object_key.kind.value}s"]
    column = next((candidate for candidate in table.columns if candidate.id == "state"), None)
    table_row = (
        table.row(ctx.snapshot, Location(table.id), row.object_key) if table.row is not None and column else None
    )
    return column.cell(table_row, ctx) if column is not None and table_row is not None else ""


def _state_text(row: TreeRow, ctx: RenderContext) -> str:
    shown = _state(row, ctx)
    return shown if isinstance(shown, str) else plain(shown)


def _name(row: TreeRow, ctx: RenderContext) -> str:
    return name_of(ctx.snapshot, row.object_key)


def _indented_name(row: TreeRow, ctx: RenderContext) -> Line:
    depth = len(row.position) - 1
    return (("   " * depth + _name(row, ctx), "" if depth else "bold"),)


def _affected(snapshot: Snapshot, location: Location, changes: Changes) -> Iterable[Key] | None:
    return None if changes.kinds & _KINDS or {key.kind for key in changes.keys} & _KINDS else ()


TREE: TableSpec[TreeRow] = TableSpec(
    id="tree",
    title="Tree",
    rows=_rows,
    subject=lambda r: r.object_key,
    objects=lambda r: (r.owner,),
    affected=_affected,
    depends=_KINDS,
    columns=(
        Column("name", "NAME", 0, _indented_name, lambda r, ctx: r.position, truncate="m", keep=True),
        text_column("kind", "KIND", 10, lambda r, ctx: r.object_key.kind.value, "muted", keep=True),
        Column("state", "STATE", 28, _state, _state_text, keep=True),
    ),
    order=("name",),
    detail=lambda r, ctx, cells: describe(r.object_key, ctx, cells) or Detail("", ()),
    filters={"name": _name},
    empty=("No stacks or services yet.", "Run docker stack deploy, or press n in Services."),
    needs=frozenset({Kind.SERVICE, Kind.TASK, Kind.CONFIG, Kind.SECRET, Kind.VOLUME}),
)
