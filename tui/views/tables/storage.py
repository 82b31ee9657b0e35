"""The lists of volumes, images, configs and secrets."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from msgspec.structs import replace

from backends.model import Config, Image, Key, Kind, Secret, Snapshot, Volume
from backends.state.relations import relations
from tui.text.ago import age, size, stamp
from tui.text.fit import image_line
from tui.text.span import Line, muted
from tui.views.details.data import COPY_STATES, copy_of, copy_state, is_outdated, store_named, unlisted_copies
from tui.views.details.machines.access import is_stale
from tui.views.details.objects import all_of
from tui.views.details.storage import data_detail, image_detail, user_names, volume_detail
from tui.views.locations import Location
from tui.views.render import Detail, RenderContext
from tui.views.tables.cells import (
    age_column,
    count_column,
    labels_column,
    labels_text,
    name_column,
    node_column,
    text_column,
)
from tui.views.tables.spec import Column, Record, TableSpec, affected_by
from tui.views.tables.unconnected import coverage_note, unconnected_rows

_Any = Volume | Image | Config | Secret


def _users_column(width: int) -> Column[Any]:
    """Returns the USED BY column, which lists the services and containers that use each row's object."""

    def count(item: _Any, ctx: RenderContext) -> int:
        users = relations(ctx.snapshot).users(item.key)
        return len(users.services) + len(users.containers)

    def cell(item: _Any, ctx: RenderContext) -> Line | str:
        if isinstance(item, Volume) and is_outdated(item, ctx.snapshot):
            return muted(f"was {use.name}" if (use := copy_of(item, ctx.snapshot)[1].last_use) else "none")
        return ", ".join(user_names(item.key, ctx.snapshot)) or (("none", "faint"),)

    return Column("users", "USED BY", width, cell, count, drop_order=9, sort_key="U", truncate="m", narrow=22)


def _used(item: _Any, ctx: RenderContext) -> str:
    return " ".join(user_names(item.key, ctx.snapshot))


_USER_FIELDS = {
    "services containers": "The names of its users, without the services' own containers",
    "services_complete": "False on a worker, which knows no services: `containers` then has their containers too",
}


def _users(item: _Any, ctx: RenderContext) -> Record:
    """Returns the names of the services and containers that use a volume, image, config or secret.

    They become the ``services`` and ``containers`` fields of the JSON output. Containers that belong to one of those
    services are omitted.
    """
    users = relations(ctx.snapshot).users(item.key)
    names = user_names(item.key, ctx.snapshot)
    count = len(users.services)
    is_complete = not ctx.snapshot.lacks_swarm_state
    return {"services": list(names[:count]), "containers": list(names[count:]), "services_complete": is_complete}


_VOLUME_FIELDS = {
    "name node node_id driver scope mountpoint created options labels": "",
    **_USER_FIELDS,
    "type": "`volume`, or with `--all` also `bind`",
    "state": "Of this node's copy: `in use`, `current`, `old`, `left behind` or `unused`",
    "exists": "`true`, or `null` if only the task history tells of the copy",
    "last_used last_used_by": "When and by which task or container, if known",
    "sharing": "`local`, `shared` or `unknown`",
    "disposable": "Whether losing the data is acceptable",
    "copies unchecked": "The nodes with a copy, and the other nodes that may have one",
}


def _volume_record(v: Volume, ctx: RenderContext) -> Record:
    data, copy = copy_of(v, ctx.snapshot)
    return {
        "name": v.name,
        "node": ctx.snapshot.node_name(v.node_id),
        "node_id": v.node_id,
        "driver": v.driver,
        "scope": v.scope,
        "mountpoint": v.mountpoint,
        **_users(v, ctx),
        "created": stamp(v.created),
        "options": dict(v.options),
        "labels": dict(v.labels),
        "type": data.kind,
        "state": data.state_of(copy),
        "exists": copy.exists,
        "last_used": stamp(_last_used(v, ctx) or None),
        "last_used_by": copy.last_use.name if copy.last_use else "",
        "sharing": data.sharing,
        "disposable": data.disposable,
        "copies": [ctx.snapshot.node_name(one.node_id) for one in data.copies],
        "unchecked": [*sorted(map(ctx.snapshot.node_name, data.unknown))],
    }


_IMAGE_FIELDS = {"id name node node_id tags digests size created labels": "", **_USER_FIELDS}


def _image_record(i: Image, ctx: RenderContext) -> Record:
    return {
        "id": i.image_id,
        "name": i.name,
        "node": ctx.snapshot.node_name(i.node_id),
        "node_id": i.node_id,
        "tags": list(i.tags),
        "digests": list(i.digests),
        "size": i.size,
        **_users(i, ctx),
        "created": stamp(i.created),
        "labels": dict(i.labels),
    }


def _swarm_record(item: Config | Secret, ctx: RenderContext) -> Record:
    return {
        "id": item.id,
        "name": item.name,
        **({"size": item.size} if isinstance(item, Config) else {"driver": item.driver}),
        "templating": item.templating,
        "services": _users(item, ctx)["services"],
        "stack": item.stack,
        "created": stamp(item.created),
        "updated": stamp(item.updated),
        "labels": dict(item.labels),
    }


def _table(
    kind: Kind, users: frozenset[Kind], in_scope: Callable[[Any, Key, Snapshot], bool], columns: tuple[Column[Any], ...]
) -> TableSpec[Any]:
    """Returns the base definition for the table of volumes, images, configs or secrets.

    ``users`` are the types of objects that can use the listed objects. For example, services use secrets.
    """

    def row(snapshot: Snapshot, location: Location, key: Key) -> Any:
        item = all_of(snapshot, kind).get(key.id)
        return item if item is None or not location.scope or in_scope(item, location.scope[-1], snapshot) else None

    return TableSpec(
        id=f"{kind.value}s",
        title=f"{kind.value.capitalize()}s",
        kind=kind,
        rows=lambda s, p: [item for item in all_of(s, kind).values() if not p.scope or in_scope(item, p.scope[-1], s)],
        row=row,
        affected=affected_by(users, kind),
        depends=users,
        columns=columns,
        order=("name",),
    )


def _is_on_node(item: Volume | Image, scope: Key, snapshot: Snapshot) -> bool:
    return scope == Key(Kind.NODE, item.node_id)


def _belongs_to(item: Config | Secret, scope: Key, snapshot: Snapshot) -> bool:
    if scope.kind is Kind.STACK:
        return item.stack == scope.id
    return any(service.key == scope for service in relations(snapshot).users(item.key).services)


def _per_node_table[N: (Volume, Image)](
    kind: Kind,
    columns: tuple[Column[N], ...],
    filters: dict[str, Callable[[N, RenderContext], str]],
    detail: Callable[[N, RenderContext, int], Detail],
    record: Callable[[N, RenderContext], Record],
    fields: dict[str, str],
    column_spec: str,
    empty_hint: str,
) -> TableSpec[N]:
    """Builds the table of volumes or images, which are local to each node."""
    return replace(
        _table(kind, frozenset({Kind.SERVICE, Kind.CONTAINER}), _is_on_node, columns),
        filters={
            **filters,
            "node": lambda r, ctx: ctx.snapshot.node_name(r.node_id),
            "used": _used,
            "label": lambda r, ctx: labels_text(r.labels),
        },
        record=record,
        fields=fields,
        cli_columns=column_spec,
        detail=detail,
        detail_rows=4,
        style=lambda r, ctx: "faint" if is_stale(r.node_id, ctx) else "",
        note=coverage_note,
        footer=lambda ctx, p, cells: unconnected_rows(ctx, p, kind, cells),
        empty=(f"No {kind.value}s on the connected nodes.", empty_hint),
        needs=frozenset({kind, Kind.CONTAINER}),
    )


def _volume_name(volume: Volume, ctx: RenderContext) -> Line:
    """Dims the name of an old copy."""
    return ((volume.name, "faint" if _state(volume, ctx) == "old" else ""),)


def _state(volume: Volume, ctx: RenderContext) -> str:
    data, copy = copy_of(volume, ctx.snapshot)
    return data.state_of(copy)


def _last_used(volume: Volume, ctx: RenderContext) -> float:
    use = copy_of(volume, ctx.snapshot)[1].last_use
    return 0.0 if use is None else ctx.now if use.end is None else use.end


def _last_used_cell(volume: Volume, ctx: RenderContext) -> Line:
    return muted("now" if (at := _last_used(volume, ctx)) == ctx.now else age(at or None, ctx.now))


def _sharing(volume: Volume, ctx: RenderContext) -> str:
    return store_named(ctx.snapshot, volume.name).sharing


def _copies(snapshot: Snapshot, location: Location) -> list[Volume]:
    rows = (*snapshot.volumes.values(), *unlisted_copies(snapshot))
    return [row for row in rows if not location.scope or _is_on_node(row, location.scope[-1], snapshot)]


_VOLUMES: TableSpec[Volume] = _per_node_table(
    Kind.VOLUME,
    (
        name_column("name", "NAME", 30, _volume_name, lambda r, ctx: r.name, narrow=24),
        node_column(10, lambda r: r.node_id),
        Column(
            "copy",
            "STATE",
            14,
            lambda r, ctx: copy_state(*copy_of(r, ctx.snapshot)),
            lambda r, ctx: [*COPY_STATES].index(_state(r, ctx)),
            keep=True,
        ),
        Column("since", "LAST USED", 9, _last_used_cell, _last_used, align="r", drop_order=5, descending=True),
        text_column("sharing", "STORAGE", 7, _sharing, "muted", drop_order=4),
        text_column("driver", "DRIVER", 8, lambda r, ctx: r.driver, "muted", drop_order=2, sort_key="I"),
        _users_column(26),
        Column("path", "MOUNTPOINT", 34, lambda r, ctx: muted(r.mountpoint), truncate="m", wide=True),
        labels_column(lambda r: r.labels),
        age_column("age", "AGE", 4, lambda r: r.created, drop_order=3, sort_key="B"),
    ),
    {"name": lambda r, ctx: r.name, "driver": lambda r, ctx: r.driver, "state": _state},
    volume_detail,
    _volume_record,
    _VOLUME_FIELDS,
    "name node driver age used mountpoint+ labels+ sharing+ last_used+ last_used_by+ state",
    "Create one with docker volume create; services create them automatically.",
)
VOLUMES = replace(
    _VOLUMES,
    rows=_copies,
    row=None,  # a copy's state depends on the other copies
    affected=None,
    depends=_VOLUMES.depends | {Kind.TASK, Kind.NODE},
    order=("name", "node"),
    fault=lambda r, ctx: _state(r, ctx) == "left behind",
    cli_current=lambda r: bool(r.scope),
)


def _image_name(image: Image, ctx: RenderContext) -> Line:
    return image_line(image.name) if image.tags else muted(image.name)


IMAGES: TableSpec[Image] = _per_node_table(
    Kind.IMAGE,
    (
        name_column("name", "NAME", 30, _image_name, lambda r, ctx: r.name, truncate="l", narrow=24),
        node_column(10, lambda r: r.node_id),
        count_column("size", "SIZE", 9, lambda r, ctx: r.size, lambda r, ctx: size(r.size), keep=True, sort_key="Z"),
        _users_column(24),
        Column("id", "ID", 12, lambda r, ctx: muted(r.image_id.removeprefix("sha256:")[:12]), drop_order=1),
        Column("tags", "OTHER TAGS", 24, lambda r, ctx: muted(", ".join(r.tags[1:])), wide=True, truncate="m"),
        age_column("age", "AGE", 4, lambda r: r.created, drop_order=4, sort_key="B"),
    ),
    {
        "name": lambda r, ctx: " ".join(r.tags) or r.name,
        "image": lambda r, ctx: " ".join((*r.tags, *r.digests)),
        "id": lambda r, ctx: r.image_id,
    },
    image_detail,
    _image_record,
    _IMAGE_FIELDS,
    "id node size age name used labels+",
    "Pull one with docker pull; services pull them automatically.",
)


_SWARM_COLUMNS: tuple[Column[Config | Secret], ...] = (
    name_column("name", "NAME", 30, lambda r, ctx: r.name),
    _users_column(30),
    text_column("stack", "STACK", 12, lambda r, ctx: r.stack, "muted", drop_order=1, sort_key="Z", truncate="m"),
    Column("id", "ID", 12, lambda r, ctx: muted(r.id[:12]), lambda r, ctx: r.id, wide=True),
    labels_column(lambda r: r.labels),
    age_column("age", "AGE", 4, lambda r: r.created, drop_order=2, sort_key="B"),
)


def _swarm_table(kind: Kind) -> TableSpec[Any]:
    """Builds the table of the swarm's configs or secrets."""
    return replace(
        _table(kind, frozenset({Kind.SERVICE}), _belongs_to, _SWARM_COLUMNS),
        filters={
            "name": lambda r, ctx: r.name,
            "stack": lambda r, ctx: r.stack,
            "used": _used,
            "label": lambda r, ctx: labels_text(r.labels),
            "id": lambda r, ctx: r.id,
        },
        record=_swarm_record,
        fields={
            "id name templating stack created updated labels": "",
            "size" if kind is Kind.CONFIG else "driver": "",
            "services": "The names of its users",
        },
        cli_columns="id name stack age used labels+",
        detail=data_detail,
        detail_rows=3,
        empty=(f"No {kind.value}s in this swarm yet.", f"docker {kind.value} create NAME FILE creates one."),
        needs=frozenset({kind, Kind.SERVICE}),
    )


CONFIGS: TableSpec[Config] = _swarm_table(Kind.CONFIG)
SECRETS: TableSpec[Secret] = _swarm_table(Kind.SECRET)
