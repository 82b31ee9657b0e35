"""The ``:top`` table: the busiest containers of the whole swarm, followed by each node's resource usage."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from backends.model import Container, Key, Kind, LinkState, Snapshot, Task
from backends.model.load import ID_LENGTH, NEAR_LIMIT, NodeLoad
from backends.state.load import load_of, monitored_nodes
from backends.state.relations import relations
from tui.text.ago import size
from tui.text.fit import fit, width
from tui.text.names import fit_names
from tui.text.span import Line, line
from tui.text.symbols import gauge, histogram, sym
from tui.views.details.container import container_pane
from tui.views.details.load import metric_line, percent, sampling_summary
from tui.views.details.task import task_detail
from tui.views.locations import Location
from tui.views.render import Detail, RenderContext
from tui.views.tables.cells import name_column, node_column
from tui.views.tables.containers import CONTAINERS, ContainerRow
from tui.views.tables.load import LOAD
from tui.views.tables.spec import Column, Record
from tui.views.tables.unconnected import unconnected_rows

#: Width of the CPU graph and of the memory gauge, in characters.
_GRAPH = 10


class TaskLoadRow(ContainerRow, frozen=True, kw_only=True):
    """A row of the ``:top`` table that shows a swarm task instead of its container.

    Such rows are used if dnet-tui cannot list the containers on the task's node.
    """

    task: Task

    @property
    def key(self) -> Key:
        return self.task.key


def _rows(snapshot: Snapshot, location: Location) -> Iterable[ContainerRow]:
    rows = [row for row in CONTAINERS.rows(snapshot, location) if load_of(snapshot, row.key) is not None]
    related = relations(snapshot)
    for node_id in snapshot.load:
        if (Kind.CONTAINER, node_id) in snapshot.listed_on:
            continue
        for task in related.tasks_on(node_id):
            if not task.is_over and load_of(snapshot, task.key) is not None:
                service = snapshot.services.get(task.service_id)
                labels = {"com.docker.swarm.service.name": service.name} if service else {}
                container = Container(
                    id=task.container_id, node_id=node_id, image=task.image, state=task.state, labels=labels
                )
                rows.append(TaskLoadRow(container=container, name=relations(snapshot).task_name(task), task=task))
    return rows


def _detail(row: ContainerRow, ctx: RenderContext, cells: int) -> Detail:
    if isinstance(row, TaskLoadRow):
        return task_detail(row.task, ctx, cells)
    return container_pane(row.container, ctx, cells)


def _cpu_history(row: ContainerRow, ctx: RenderContext) -> Line:
    """Draws a graph of a container's recent CPU usage. Full height is one core, or the peak if that is higher."""
    past = [sample.cpu for sample in ctx.history(row.container.id[:ID_LENGTH])]
    return histogram(past, _GRAPH, top=max(100.0, *past[-_GRAPH:], 0.0))[0]


def _memory_gauge(row: ContainerRow, ctx: RenderContext) -> Line:
    load = load_of(ctx.snapshot, row.key)
    if load is None:
        return ()
    if not load.memory_limit:
        return (("no limit", "muted"),)
    return gauge(load.memory, load.memory_limit, _GRAPH, "warn" if load.memory_pressure else "")


_FIELDS = {
    "name node service memory memory_limit pids": "",
    "cpu": "Percent of one core",
    "rx tx": "Network bytes received and sent per second; `null` if unavailable",
    "read write": "Disk bytes per second",
}


def _record(row: ContainerRow, ctx: RenderContext) -> Record:
    """Returns a container's resource usage for JSON output.

    CPU is in percent of one core. The other metrics are in bytes or bytes per second.
    """
    load = load_of(ctx.snapshot, row.key)
    assert load is not None
    return {
        "name": row.name,
        "node": ctx.snapshot.node_name(row.container.node_id),
        "service": row.container.service_name,
        "cpu": round(load.cpu, 2),
        "memory": load.memory,
        "memory_limit": load.memory_limit,
        "rx": round(load.received) if load.received >= 0 else None,
        "tx": round(load.sent) if load.sent >= 0 else None,
        "read": round(load.read),
        "write": round(load.written),
        "pids": load.processes,
    }


def _nodes(ctx: RenderContext, location: Location, cells: int) -> Sequence[Line]:
    """Renders each node's CPU, memory and free disk space below the ``:top`` table, problem nodes first."""
    snapshot = ctx.snapshot
    unread = [*unconnected_rows(ctx, location, Kind.CONTAINER, cells)]
    for id in sorted(monitored_nodes(snapshot), key=snapshot.node_name):
        node_load, name, link = snapshot.load.get(id, NodeLoad()), snapshot.node_name(id), snapshot.links.get(id)
        if not node_load.at and (link is None or link.state is LinkState.LIVE):
            reason = f"  no metrics: {node_load.problem.removeprefix(f'{name}: ')}" if node_load.problem else ""
            unread.append(line((f"{sym('unknown')} {name}", "muted"), reason or "  no metrics yet"))
    read = [(snapshot.node_name(id), entry) for id, entry in snapshot.load.items() if entry.at]
    read.sort(
        key=lambda entry: (not _is_short_of_resources(entry[1]), entry[1].disk_free / (entry[1].disk or 1), entry[0])
    )
    room = min(max((width(name) for name, _ in read), default=0), max(12, cells - 68))
    names = fit_names((name for name, _ in read), room)
    return [*unread, *(_node(names[name], entry) for name, entry in read)]


def _sampling(ctx: RenderContext) -> str:
    read = sorted((load for load in ctx.snapshot.load.values() if load.at), key=lambda load: -load.cost)
    return f"sampled {sampling_summary(read[0])}{' at most' if read[1:] else ''}" if read else ""


def _note(ctx: RenderContext, location: Location) -> str:
    """Returns the number of nodes that have reported metrics, as in ``on 2 of 3 nodes``."""
    nodes = ctx.snapshot.nodes
    return f"on {sum(load.at > 0 for load in ctx.snapshot.load.values())} of {len(nodes)} nodes" if nodes else ""


def _is_short_of_resources(node: NodeLoad) -> bool:
    return node.disk_pressure or node.memory_used > NEAR_LIMIT * node.memory > 0


def _node(name: str, node: NodeLoad) -> Line:
    busy, used = node.cpu / (node.cores or 1), 100 * node.memory_used / node.memory if node.memory else 0.0
    parts: list[Line] = [((name, "strong bold"),)]
    if node.cores:
        parts += [fit(metric_line(percent(busy), busy >= 90), 7, "r"), line((f" of {node.cores} cpu", "muted"))]
        parts += [fit(metric_line(percent(used), used >= 90), 9, "r"), line((f" of {size(node.memory)}", "muted"))]
    else:
        parts.append((("  node metrics require Python or awk on the node", "muted"),))
    if node.disk:
        parts += [
            fit(metric_line(size(node.disk_free), node.disk_pressure), 11, "r"),
            line((" disk free", "muted")),
        ]
    return line(*parts)


_LOAD = [column for column in CONTAINERS.columns if column.group == LOAD]

TOP = replace(
    CONTAINERS,
    id="top",
    title="Top",
    rows=_rows,
    row=None,
    columns=(
        name_column("name", "NAME", 22, lambda r, ctx: r.name, narrow=18),
        node_column(10, lambda r: r.container.node_id),
        Column("past", "CPU TREND", _GRAPH, _cpu_history, drop_order=2, group=LOAD),
        *_LOAD[:2],
        Column("share", "MEM/LIMIT", _GRAPH, _memory_gauge, drop_order=1, group=LOAD),
        *_LOAD[2:],
    ),
    order=("cpu", "name"),
    style=None,
    record=_record,
    fields=_FIELDS,
    detail=_detail,
    note=_note,
    footer=_nodes,
    footer_remark=_sampling,
    cli_columns="name service+ node cpu memory memory_limit+ rx tx read write pids",
    cursor_stays_on_top=True,
    by_stack=None,
    empty=("No metrics yet.", "They appear a second after the nodes are connected."),
)
