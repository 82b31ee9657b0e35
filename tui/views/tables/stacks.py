"""Defines the table that lists a swarm's stacks and, below them, the Compose projects of each node."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from backends.model import STACK_LABEL, Changes, Container, Key, Kind, Service, Snapshot, Stack
from backends.model.container import PROJECT_LABEL
from backends.state.projects import Project, projects
from backends.state.severity import rank, severity
from tui.text.ago import stamp
from tui.text.span import Line, plain
from tui.views.details.project import managers_text, project_detail, project_state_line
from tui.views.details.stack.revisions import current_revision, revision_cell
from tui.views.details.stack.stack import (
    is_stopped,
    stack_detail,
    stack_healths,
    stack_services,
    stack_state_counts,
    stack_state_line,
    stack_tasks,
)
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.views.tables.cells import age_column, count_column, name_column, text_column
from tui.views.tables.load import load_measures, metric_columns
from tui.views.tables.projects import PROJECTS, running_line, worst_state
from tui.views.tables.spec import Column, Record, TableSpec
from tui.views.tables.unconnected import unconnected_summary

type Row = Stack | Project
type Reader[R, T] = Callable[[R, RenderContext], T]

#: (service label, docker command that sets it).
_DOCKER_COMMANDS = (("com.docker.stack.image", "docker stack deploy"), (PROJECT_LABEL, "docker compose"))


def _either[T](of_stack: Reader[Stack, T], of_project: Reader[Project, T]) -> Reader[Row, T]:
    return lambda row, ctx: of_project(row, ctx) if isinstance(row, Project) else of_stack(row, ctx)


def _rows(snapshot: Snapshot, location: Location) -> list[Row]:
    knows_stacks = snapshot.is_manager and (Kind.SERVICE in snapshot.listed or not snapshot.manager_problem)
    if snapshot.in_swarm and not knows_stacks:
        return []  # a notice covers the list, and no key may act on a row behind it
    return [*snapshot.stacks.values(), *projects(snapshot).values()]


def _affected(snapshot: Snapshot, location: Location, changes: Changes) -> set[Key] | None:
    """Returns the keys of the rows in the stack list to rebuild after ``changes``; ``None`` means all.

    A stack's row is rebuilt if the stack, one of its services or one of its tasks has changed.
    """
    if changes.links:
        return None
    keys: set[Key] = set()
    for key in changes.keys:
        if key.kind is Kind.STACK:
            keys.add(key)
        elif key.kind in (Kind.NODE, Kind.VOLUME):
            return None
        elif key.kind is Kind.CONTAINER:
            container = snapshot.containers.get(key.id)
            if container is None or container.project:
                return None
        elif key.kind in (Kind.SERVICE, Kind.TASK):
            task = snapshot.tasks.get(key.id) if key.kind is Kind.TASK else None
            service = snapshot.services.get(task.service_id if task else key.id)
            if service is not None and service.labels.get(STACK_LABEL):
                keys.add(Key(Kind.STACK, service.stack))
    return keys


def _tasks(stack: Stack, ctx: RenderContext) -> Line:
    running, desired = stack_tasks(stack, ctx)
    return ((f"{running}/{desired}", "warn bold" if running < desired else ""),)


def _worst(stack: Stack, ctx: RenderContext) -> tuple[int, str]:
    counts = stack_state_counts(stack, ctx)
    return min(((rank(state), state) for state in (("stopped",) if is_stopped(counts) else counts)), default=(9, ""))


def _revision_order(stack: Stack, ctx: RenderContext) -> tuple[int, int]:
    current = current_revision(stack, ctx)
    return -len(current.remarks), -current.number


def _members(row: Row, ctx: RenderContext) -> Sequence[Service | Container]:
    return row.containers if isinstance(row, Project) else stack_services(row, ctx.snapshot)


def _deployed_by(row: Row, ctx: RenderContext) -> str:
    labels = [key for member in _members(row, ctx) for key in member.labels]
    return next((tool for label, tool in _DOCKER_COMMANDS if label in labels), "")


def _managed_by(row: Row, ctx: RenderContext) -> str:
    return managers_text(_members(row, ctx), ctx.snapshot)


def _kind(row: Row, ctx: RenderContext) -> str:
    return "compose" if isinstance(row, Project) else "stack"


def _node(row: Row, ctx: RenderContext) -> str:
    return ctx.snapshot.node_name(row.node_id) if isinstance(row, Project) else ""


_FIELDS = {
    "name running wanted replicas services networks configs secrets created": "",
    "kind": "`stack`, or `compose` for a Compose project, whose replicas are its containers",
    "node node_id": "Those of a Compose project; empty for a stack",
    "state": "That of its worst service",
    "deployed_by": "`docker stack deploy`, `docker compose` or empty",
    "managed_by": "The [tool that deploys it](../platforms.md), such as `CapRover` or `probably Dokploy`; or empty",
    "revision revision_status": "The number and status of the newest revision, or `null`",
    "drifted": (
        "The services changed by hand since then. `null` if no revision is readable, or during a stack command"
    ),
}


def _stack_record(stack: Stack, ctx: RenderContext) -> Record:
    snapshot = ctx.snapshot
    healths = stack_healths(stack, ctx)
    current = current_revision(stack, ctx)
    drift = current.drift
    return {
        "name": stack.name,
        "state": _worst(stack, ctx)[1],
        "running": sum(h.running for h in healths),
        "wanted": sum(h.desired for h in healths if h.state != "complete"),
        "replicas": "{}/{}".format(*stack_tasks(stack, ctx, as_docker=True)),
        "services": [service.name for service in stack_services(stack, snapshot)],
        "networks": [snapshot.networks[id].name for id in stack.networks if id in snapshot.networks],
        "configs": [snapshot.configs[id].name for id in stack.configs if id in snapshot.configs],
        "secrets": [snapshot.secrets[id].name for id in stack.secrets if id in snapshot.secrets],
        "deployed_by": _deployed_by(stack, ctx),
        "created": stamp(stack.created),
        "revision": current.number or None,
        "revision_status": current.status,
        "drifted": None if drift is None or drift.problem else [change.name for change in drift.by_hand],
    }


def _project_record(project: Project, ctx: RenderContext) -> Record:
    return {
        "name": project.name,
        "state": worst_state(project, ctx)[1],
        "running": project.running,
        "wanted": len(project.containers),
        "replicas": f"{project.running}/{len(project.containers)}",
        "services": list(project.services),
        "networks": list(project.networks),
        "configs": [],
        "secrets": [],
        "deployed_by": _deployed_by(project, ctx),
        "created": stamp(project.created),
        "revision": None,
        "revision_status": "",
        "drifted": None,
    }


def _record(row: Row, ctx: RenderContext) -> Record:
    return {
        **_either(_stack_record, _project_record)(row, ctx),
        "managed_by": _managed_by(row, ctx),
        "kind": _kind(row, ctx),
        "node": _node(row, ctx),
        "node_id": row.node_id if isinstance(row, Project) else "",
    }


_SEARCHED: tuple[Column[Row], ...] = (
    name_column("name", "NAME", 20, lambda r, ctx: r.name, narrow=16),
    Column(
        "state",
        "STATE",
        28,
        _either(stack_state_line, project_state_line),
        _either(_worst, worst_state),
        keep=True,
        sort_key="S",
        narrow=14,
    ),
    Column(
        "revision",
        "REVISION",
        20,
        _either(lambda r, ctx: revision_cell(current_revision(r, ctx)), lambda r, ctx: ()),
        _either(_revision_order, lambda r, ctx: (0, 0)),
        keep=True,
        narrow=19,
    ),
    count_column(
        "services",
        "SERVICES",
        8,
        _either(lambda r, ctx: len(stack_services(r, ctx.snapshot)), lambda r, ctx: len(r.services)),
        drop_order=3,
        sort_key="C",
    ),
    count_column(
        "tasks",
        "TASKS",
        9,
        _either(lambda r, ctx: stack_tasks(r, ctx)[1], lambda r, ctx: len(r.containers)),
        _either(_tasks, running_line),
        drop_order=4,
        sort_key="O",
    ),
    count_column("networks", "NETWORKS", 8, lambda r, ctx: len(r.networks), drop_order=2, sort_key="W"),
)


def _haystack(row: Row, ctx: RenderContext) -> str:
    """Leaves out the managing tool, so that a script's word selects the same stacks as it always has."""
    cells = (column.cell(row, ctx) for column in _SEARCHED)
    texts = [cell if isinstance(cell, str) else plain(cell) for cell in cells]
    return "\n".join([*texts, _deployed_by(row, ctx), *filter(None, [_node(row, ctx)])])


STACKS: TableSpec[Row] = TableSpec(
    id="stacks",
    scoped=False,
    title="Stacks",
    kind=Kind.STACK,
    rows=_rows,
    row=lambda s, p, k: (projects(s) if k.kind is Kind.PROJECT else s.stacks).get(k.id),
    affected=_affected,
    depends=frozenset({Kind.SERVICE, Kind.TASK, Kind.NODE, Kind.VOLUME}),
    columns=(
        *_SEARCHED,
        age_column("age", "AGE", 4, lambda r: r.created, drop_order=1, sort_key="B"),
        *metric_columns(lambda r: r.key, shown=2, drop_order=0),
        text_column(
            "maker", "DEPLOYED WITH", 20, lambda r, ctx: _managed_by(r, ctx) or _deployed_by(r, ctx), "muted", wide=True
        ),
    ),
    order=("name",),
    group=_either(lambda r, ctx: "", lambda r, ctx: f"Compose projects on {_node(r, ctx)}"),
    measures=load_measures(lambda r: r.key),
    filters={
        "name": lambda r, ctx: r.name,
        "state": _either(lambda r, ctx: " ".join(stack_state_counts(r, ctx)), PROJECTS.filters["state"]),
        "revision": _either(lambda r, ctx: " ".join(current_revision(r, ctx).remarks), lambda r, ctx: ""),
        "service": _either(
            lambda r, ctx: " ".join(s.name for s in stack_services(r, ctx.snapshot)), PROJECTS.filters["service"]
        ),
        "network": _either(
            lambda r, ctx: " ".join(ctx.snapshot.networks[i].name for i in r.networks if i in ctx.snapshot.networks),
            PROJECTS.filters["network"],
        ),
        "kind": _kind,
        "maker": _deployed_by,
        "managed": _managed_by,
    },
    haystack=_haystack,
    in_haystack=tuple(column.id for column in _SEARCHED),
    fault=_either(
        lambda r, ctx: any(severity(state) in ("err", "warn") for state in stack_state_counts(r, ctx)), PROJECTS.fault
    ),
    record=_record,
    fields=_FIELDS,
    cli_columns="name state replicas services age networks configs+ secrets+",
    detail=lambda r, ctx, cells: (
        project_detail(r, ctx, cells) if isinstance(r, Project) else stack_detail(r, ctx, cells)
    ),
    footer=lambda ctx, p, cells: unconnected_summary(ctx, p, "Compose projects", cells),
    empty=("No stacks in this swarm yet.", "Press n to deploy one from a Compose file."),
    needs=frozenset({Kind.SERVICE, Kind.NETWORK, Kind.CONFIG, Kind.CONTAINER}),
)
