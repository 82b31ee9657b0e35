"""Defines the table that lists the containers on all connected nodes."""

from __future__ import annotations

from collections.abc import Iterable

from backends.model import RUNNING, Changes, Container, Key, Kind, Snapshot, Value
from backends.state.projects import projects
from backends.state.relations import relations
from backends.state.secrets import redacted_field
from backends.state.severity import severity
from tui.text.ago import age, stamp
from tui.text.span import Line, muted
from tui.text.symbols import sym
from tui.views.details.container import container_name, container_pane, container_state_line, container_status, is_past
from tui.views.details.machines.access import is_stale
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.views.tables.cells import (
    age_column,
    image_column,
    labels_text,
    name_column,
    node_column,
    state_column,
    text_column,
)
from tui.views.tables.groups import stack_key
from tui.views.tables.load import load_measures, metric_columns
from tui.views.tables.spec import ByStack, Column, Record, TableSpec, changed_nodes
from tui.views.tables.unconnected import coverage_note, unconnected_rows


class ContainerRow(Value, frozen=True, kw_only=True):
    """A row of the containers table: a container and its short name, such as ``web.2``."""

    container: Container
    name: str

    @property
    def key(self) -> Key:
        return self.container.key

    @property
    def suffix(self) -> str:
        """The suffix that distinguishes stopped containers of the same replica, such as ``.k3f9`` in ``web.2.k3f9``.

        It is a dot and the first four characters of the task ID. Empty unless the container is stopped and belongs to a
        task.
        """
        container = self.container
        stopped = container.state in ("exited", "dead", "created")
        return f".{container.task_id[:4]}" if stopped and container.task_id else ""


def _containers(snapshot: Snapshot, location: Location) -> Iterable[Container]:
    scope = location.scope[-1] if location.scope else None
    if scope is None:
        return snapshot.containers.values()
    related = relations(snapshot)
    if scope.kind is Kind.NODE:
        return related.containers_on(scope.id)
    if scope.kind is Kind.SERVICE:
        return related.containers_of(scope.id)
    if scope.kind is Kind.STACK:
        return related.containers_of_stack(scope.id)
    if scope.kind is Kind.PROJECT:
        return projects(snapshot)[scope.id].containers if scope.id in projects(snapshot) else ()
    return related.users(scope).containers


def _make(container: Container, snapshot: Snapshot) -> ContainerRow:
    return ContainerRow(container=container, name=container_name(container, snapshot))


def _rows(snapshot: Snapshot, location: Location) -> Iterable[ContainerRow]:
    return [_make(c, snapshot) for c in _containers(snapshot, location)]


def _in_scope(container: Container, snapshot: Snapshot, location: Location) -> bool:
    scope = location.scope[-1] if location.scope else None
    if scope is None:
        return True
    if scope.kind is Kind.NODE:
        return container.node_id == scope.id
    if scope.kind is Kind.SERVICE:
        return container.service_id == scope.id
    if scope.kind is Kind.STACK:
        return container.stack == scope.id
    return any(c.id == container.id for c in _containers(snapshot, location))


def _row(snapshot: Snapshot, location: Location, key: Key) -> ContainerRow | None:
    container = snapshot.containers.get(key.id)
    if container is None or not _in_scope(container, snapshot, location):
        return None
    return _make(container, snapshot)


def _affected(snapshot: Snapshot, location: Location, changes: Changes) -> set[Key] | None:
    """Returns the keys of the container rows to rebuild after ``changes``, or ``None`` to rebuild all rows."""
    engine = snapshot.engine if snapshot.node_id not in snapshot.nodes else None
    if (nodes := changed_nodes(snapshot, changes)) is None or (engine is not None and engine.key in changes.keys):
        return None
    related = relations(snapshot)
    keys = {container.key for id in nodes for container in related.containers_on(id)}
    for key in changes.keys:
        if key.kind is Kind.CONTAINER:
            keys.add(key)
        elif key.kind is Kind.TASK:
            task = snapshot.tasks.get(key.id)
            container = related.container_of(task) if task else None
            if container is not None:
                keys.add(container.key)
        elif key.kind is Kind.SERVICE:
            for task in related.tasks_of(key.id):
                container = related.container_of(task)
                if container is not None and not container.name.endswith(task.id):
                    keys.add(container.key)
    return keys


def _name(row: ContainerRow, ctx: RenderContext) -> Line | str:
    return ((row.name, ""), (row.suffix, "muted")) if row.suffix else row.name


def _searched_names(row: ContainerRow) -> str:
    """Returns the container names that the table's text filter searches, one name per line.

    The name that Swarm generates, such as ``web.1.<task ID>``, is left out. Its random ID would cause accidental
    matches.
    """
    container = row.container
    generated = (task_id := container.task_id) and container.name.endswith(task_id)
    return row.name + row.suffix if generated else f"{row.name}{row.suffix}\n{container.name}"


def _owner(row: ContainerRow, ctx: RenderContext) -> Key | None:
    if stack := row.container.stack:
        return stack_key(stack)
    return Key(Kind.PROJECT, project) if (project := row.container.project) else None


def _status(row: ContainerRow, ctx: RenderContext) -> str:
    return container_status(row.container, ctx.snapshot)[0]


def _state(row: ContainerRow, ctx: RenderContext) -> Line:
    if is_stale(row.container.node_id, ctx):
        link = ctx.snapshot.links[row.container.node_id]
        return ((f"{sym('unknown')} {age(link.fresh or link.since, ctx.now)} ago", "muted"),)
    return container_state_line(row.container, ctx)


def _style(row: ContainerRow, ctx: RenderContext) -> str:
    return "faint" if is_stale(row.container.node_id, ctx) or is_past(row.container, ctx.snapshot) else ""


def _addresses(row: ContainerRow, ctx: RenderContext) -> str:
    return " ".join([a.ipv4 or a.ipv6 for a in row.container.networks if a.ipv4 or a.ipv6])


def _ports(row: ContainerRow, ctx: RenderContext) -> str:
    if not row.container.ports:
        return ""
    shown = {f"{p.host_port}:{p.container_port}" for p in row.container.ports if p.host_port}
    return " ".join(sorted(shown))


def _fault(row: ContainerRow, ctx: RenderContext) -> bool:
    if row.container.state == "running" and row.container.health != "unhealthy":
        return False  # a shortcut, because a list tests every row when it opens
    return severity(_status(row, ctx)) in ("err", "warn")


_FIELDS = {
    "id node node_id health exit_code status image command created since service task_id stack project labels": "",
    "ports[host_ip host_port container_port protocol] addresses[network ipv4 ipv6]": "",
    "name": "As in the UI: `web.2`, or `agent.worker-1` for a global service",
    "full_name state": "As Docker reports them",
}


def _record(row: ContainerRow, ctx: RenderContext) -> Record:
    """Returns a container as a JSON object.

    The key ``name`` has the short name, such as ``web.2``. The key ``full_name`` has the name that ``docker ps`` shows.
    """
    c = row.container
    return {
        "id": c.id,
        "name": row.name,
        "full_name": c.name,
        "node": ctx.snapshot.node_name(c.node_id),
        "node_id": c.node_id,
        "state": c.state,
        "health": c.health,
        "exit_code": c.exit_code,
        "status": c.status,
        "image": c.image,
        "command": c.command,
        "created": stamp(c.created),
        "since": stamp(c.since),
        "ports": [
            {"host_ip": p.host_ip, "host_port": p.host_port, "container_port": p.container_port, "protocol": p.protocol}
            for p in c.ports
        ],
        "addresses": [{"network": a.network, "ipv4": a.ipv4, "ipv6": a.ipv6} for a in c.networks],
        "service": c.service_name,
        "task_id": c.task_id,
        "stack": c.stack,
        "project": c.project,
        "labels": dict(c.labels),
    }


def _command(row: ContainerRow, ctx: RenderContext) -> str:
    return redacted_field("Command", row.container.command, row.container, ctx.snapshot)


_COLUMNS: tuple[Column[ContainerRow], ...] = (
    name_column("name", "NAME", 24, _name, lambda r, ctx: r.name, narrow=18),
    node_column(10, lambda r: r.container.node_id),
    state_column(16, _state, _status, narrow=14),
    *metric_columns(lambda r: r.key, shown=4),
    image_column(24, lambda r: r.container.image, drop_order=2, sort_key="I", narrow=18),
    text_column("addresses", "ADDRESSES", 20, _addresses, "muted", drop_order=1, sort_key="Y"),
    Column(
        "command",
        "COMMAND",
        24,
        lambda r, ctx: muted(_command(r, ctx)),
        _command,
        wide=True,
        unredacted=lambda r: r.container.command,
    ),
    text_column("ports", "PORTS", 12, _ports, wide=True, sort_key="P"),
    Column("id", "ID", 12, lambda r, ctx: muted(r.container.id[:12]), lambda r, ctx: r.container.id, wide=True),
    text_column(
        "stack", "STACK", 12, lambda r, ctx: r.container.stack or r.container.project, "muted", wide=True, sort_key="Z"
    ),
    age_column("age", "AGE", 4, lambda r: r.container.created, wide=True, sort_key="B"),
)

CONTAINERS: TableSpec[ContainerRow] = TableSpec(
    id="containers",
    title="Containers",
    kind=Kind.CONTAINER,
    rows=_rows,
    row=_row,
    affected=_affected,
    depends=frozenset({Kind.TASK, Kind.SERVICE, Kind.NODE}),
    columns=_COLUMNS,
    order=("name", "age"),
    by_stack=ByStack(
        _owner,
        lambda r, ctx: "unknown" if is_stale(r.container.node_id, ctx) else _status(r, ctx),
        lambda r, ctx: is_past(r.container, ctx.snapshot),
    ),
    style=_style,
    measures=load_measures(lambda r: r.key),
    filters={
        "name": lambda r, ctx: f"{r.name} {r.container.name}",
        "node": lambda r, ctx: ctx.snapshot.node_name(r.container.node_id),
        "state": lambda r, ctx: f"{_status(r, ctx)} {r.container.state}",
        "health": lambda r, ctx: r.container.health,
        "image": lambda r, ctx: r.container.image,
        "service": lambda r, ctx: r.container.service_name,
        "stack": lambda r, ctx: r.container.stack,
        "project": lambda r, ctx: r.container.project,
        "network": lambda r, ctx: " ".join(a.network for a in r.container.networks),
        "address": _addresses,
        "port": _ports,
        "label": lambda r, ctx: labels_text(r.container.labels),
        "id": lambda r, ctx: r.container.id,
    },
    haystack=lambda r, ctx: (
        f"{_searched_names(r)}\n{ctx.snapshot.node_name(r.container.node_id)}\n{_status(r, ctx)}\n"
        f"{r.container.status}\n{r.container.image}\n{_addresses(r, ctx)}\n{r.container.id[:12]}"
    ),
    in_haystack=("name", "state", "node", "image", "addresses", "id"),
    fault=_fault,
    record=_record,
    fields=_FIELDS,
    cli_current=lambda row: row.container.state in RUNNING,
    cli_columns="id name node state health since image addresses ports exit+ service+ stack+ command+",
    detail=lambda r, ctx, cells: container_pane(r.container, ctx, cells),
    note=coverage_note,
    footer=lambda ctx, p, cells: unconnected_rows(ctx, p, Kind.CONTAINER, cells),
    empty=("No containers on the connected nodes.", "Press n to run one from an image, like docker run."),
    needs=frozenset({Kind.CONTAINER}),
)
