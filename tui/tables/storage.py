"""The lists of volumes, images, configs and secrets."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Any, TypeVar

from backends.model import Changes, Config, Image, Key, Kind, Secret, Snapshot, Volume
from backends.state.relations import relations
from tui.details.storage import data_detail, image_detail, user_names, volume_detail
from tui.locations import Location
from tui.render import Detail, RenderContext
from tui.tables.cells import (
    age_column,
    count_column,
    labels_column,
    labels_text,
    muted,
    names_cell,
    node_column,
    text_column,
)
from tui.tables.spec import Column, Record, TableSpec
from tui.tables.unconnected import coverage_note, stale_style, unconnected_rows
from tui.text.ago import size, stamp
from tui.text.fit import image_line

_Any = Volume | Image | Config | Secret
_S = TypeVar("_S", Config, Secret)
_N = TypeVar("_N", Volume, Image)


def _users_column(width: int) -> Column[Any]:
    """Returns the USED BY column, which lists the services and containers that use each row's object."""

    def count(item: _Any, ctx: RenderContext) -> int:
        users = relations(ctx.snapshot).users(item.key)
        return len(users.services) + len(users.containers)

    return Column(
        "users",
        "USED BY",
        width,
        lambda r, ctx: names_cell(user_names(r.key, ctx.snapshot), "none"),
        count,
        keep=True,
        sort_key="U",
    )


def _used(item: _Any, ctx: RenderContext) -> str:
    return " ".join(user_names(item.key, ctx.snapshot))


def _users(item: _Any, ctx: RenderContext) -> Record:
    """Returns the names of the services and containers that use a volume, image, config or secret.

    They become the ``services`` and ``containers`` fields of the JSON output. Containers that belong to one of those
    services are omitted.
    """
    users = relations(ctx.snapshot).users(item.key)
    names = user_names(item.key, ctx.snapshot)
    count = len(users.services)
    return {"services": list(names[:count]), "containers": list(names[count:])}


def _volume_record(v: Volume, ctx: RenderContext) -> Record:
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
    }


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


def _affected(kind: Kind, users: frozenset[Kind]) -> Callable[[Snapshot, Location, Changes], Iterable[Key] | None]:
    """Returns a callback that picks the table rows to redraw when Docker objects change.

    It returns ``None`` (all rows) if one of the ``users`` kinds changed, such as a container for the volumes table.
    """

    def affected(snapshot: Snapshot, location: Location, changes: Changes) -> Iterable[Key] | None:
        if any(key.kind in users for key in changes.keys):
            return None
        return [key for key in changes.keys if key.kind is kind]

    return affected


def _per_node_table(
    kind: Kind,
    objects: Callable[[Snapshot], Mapping[str, _N]],
    columns: tuple[Column[_N], ...],
    filters: dict[str, Callable[[_N, RenderContext], str]],
    detail: Callable[[_N, RenderContext, int], Detail],
    record: Callable[[_N, RenderContext], Record],
    column_spec: str,
    empty_hint: str,
) -> TableSpec[_N]:
    """Builds the table of volumes or images, which are local to each node."""
    users = frozenset({Kind.SERVICE, Kind.CONTAINER})

    def in_scope(item: _N | None, location: Location) -> bool:
        scope = location.scope[-1] if location.scope else None
        return item is not None and (scope is None or (scope.kind is Kind.NODE and item.node_id == scope.id))

    def row(snapshot: Snapshot, location: Location, key: Key) -> _N | None:
        item = objects(snapshot).get(key.id)
        return item if in_scope(item, location) else None

    return TableSpec(
        id=f"{kind.value}s",
        title=f"{kind.value.capitalize()}s",
        kind=kind,
        rows=lambda s, p: [item for item in objects(s).values() if in_scope(item, p)],
        row=row,
        affected=_affected(kind, users),
        depends=users,
        columns=columns,
        order=("name",),
        filters={
            **filters,
            "node": lambda r, ctx: ctx.snapshot.node_name(r.node_id),
            "used": _used,
            "label": lambda r, ctx: labels_text(r.labels),
        },
        record=record,
        cli_columns=column_spec,
        detail=detail,
        style=lambda r, ctx: stale_style(r.node_id, ctx),
        note=coverage_note,
        footer=lambda ctx, p, cells: unconnected_rows(ctx, p, kind, cells),
        empty=(f"No {kind.value}s on the connected nodes.", empty_hint),
        needs=frozenset({kind, Kind.CONTAINER}),
    )


VOLUMES: TableSpec[Volume] = _per_node_table(
    Kind.VOLUME,
    lambda snapshot: snapshot.volumes,
    (
        text_column("name", "NAME", 30, lambda r, ctx: r.name, truncate="m", keep=True, sort_key="N", narrow=24),
        node_column(10, lambda r: r.node_id),
        text_column("driver", "DRIVER", 8, lambda r, ctx: r.driver, "muted", drop_order=2, sort_key="I"),
        _users_column(26),
        Column("path", "MOUNTPOINT", 34, lambda r, ctx: muted(r.mountpoint), truncate="m", wide=True),
        labels_column(lambda r: r.labels),
        age_column("age", "AGE", 4, lambda r: r.created, drop_order=3, sort_key="B"),
    ),
    {"name": lambda r, ctx: r.name, "driver": lambda r, ctx: r.driver},
    volume_detail,
    _volume_record,
    "name node driver age used mountpoint+ labels+",
    "Create one with docker volume create; services create them automatically.",
)

IMAGES: TableSpec[Image] = _per_node_table(
    Kind.IMAGE,
    lambda snapshot: snapshot.images,
    (
        Column(
            "name",
            "NAME",
            30,
            lambda r, ctx: image_line(r.name) if r.tags else muted(r.name),
            lambda r, ctx: r.name,
            truncate="l",
            keep=True,
            sort_key="N",
            narrow=24,
        ),
        node_column(10, lambda r: r.node_id),
        count_column("size", "SIZE", 9, lambda r, ctx: r.size, lambda r, ctx: size(r.size), keep=True, sort_key="Z"),
        _users_column(24),
        Column("id", "ID", 12, lambda r, ctx: muted(r.image_id.removeprefix("sha256:")[:12]), drop_order=1),
        Column("tags", "OTHER TAGS", 24, lambda r, ctx: muted(", ".join(r.tags[1:])), wide=True),
        age_column("age", "AGE", 4, lambda r: r.created, drop_order=4, sort_key="B"),
    ),
    {
        "name": lambda r, ctx: " ".join(r.tags) or r.name,
        "image": lambda r, ctx: " ".join((*r.tags, *r.digests)),
        "id": lambda r, ctx: r.image_id,
    },
    image_detail,
    _image_record,
    "id node size age name used labels+",
    "Pull one with docker pull; services pull them automatically.",
)


def _swarm_table(kind: Kind, objects: Callable[[Snapshot], Mapping[str, _S]]) -> TableSpec[_S]:
    """Builds the table of configs or secrets, which the managers store."""
    users = frozenset({Kind.SERVICE})

    def in_scope(item: _S | None, snapshot: Snapshot, location: Location) -> bool:
        scope = location.scope[-1] if location.scope else None
        if scope is None or item is None:
            return item is not None
        if scope.kind is Kind.STACK:
            return item.stack == scope.id
        return scope.kind is Kind.SERVICE and any(
            service.key == scope for service in relations(snapshot).users(item.key).services
        )

    def row(snapshot: Snapshot, location: Location, key: Key) -> _S | None:
        item = objects(snapshot).get(key.id)
        return item if in_scope(item, snapshot, location) else None

    return TableSpec(
        id=f"{kind.value}s",
        title=f"{kind.value.capitalize()}s",
        kind=kind,
        rows=lambda s, p: [item for item in objects(s).values() if in_scope(item, s, p)],
        row=row,
        affected=_affected(kind, users),
        depends=users,
        columns=(
            text_column("name", "NAME", 30, lambda r, ctx: r.name, truncate="m", keep=True, sort_key="N"),
            _users_column(30),
            text_column("stack", "STACK", 12, lambda r, ctx: r.stack, "muted", drop_order=1, sort_key="Z"),
            Column("id", "ID", 12, lambda r, ctx: muted(r.id[:12]), lambda r, ctx: r.id, wide=True),
            labels_column(lambda r: r.labels),
            age_column("age", "AGE", 4, lambda r: r.created, drop_order=2, sort_key="B"),
        ),
        order=("name",),
        filters={
            "name": lambda r, ctx: r.name,
            "stack": lambda r, ctx: r.stack,
            "used": _used,
            "label": lambda r, ctx: labels_text(r.labels),
            "id": lambda r, ctx: r.id,
        },
        record=_swarm_record,
        cli_columns="id name stack age used labels+",
        detail=data_detail,
        empty=(f"No {kind.value}s in this swarm yet.", f"docker {kind.value} create NAME FILE creates one."),
        needs=frozenset({kind, Kind.SERVICE}),
    )


CONFIGS: TableSpec[Config] = _swarm_table(Kind.CONFIG, lambda snapshot: snapshot.configs)
SECRETS: TableSpec[Secret] = _swarm_table(Kind.SECRET, lambda snapshot: snapshot.secrets)
