"""Formats CPU, memory, network and disk usage as text and graphs."""

from __future__ import annotations

from collections.abc import Sequence

from backends.model import Container, Key, Kind, Service, Task
from backends.model.load import Load, NodeLoad
from backends.state.load import history_key, load_of, replicas
from backends.state.relations import relations
from backends.watcher.history import STEP
from tui.details.sheet import Sheet, one_row, spaced
from tui.details.spec_text import format_resources
from tui.render import RenderContext
from tui.text.ago import plural, size, span
from tui.text.span import Line, line
from tui.text.symbols import histogram, sym

#: Why network metrics of containers are unavailable.
HIDDEN = "/proc is mounted with hidepid on the node, so only root can read them"
#: Maximum width of a metric's graph, and the width of a replica's graph, in cells.
_GRAPH, _SMALL = 60, 12
#: A replica is an outlier if its CPU exceeds the median by this factor and by this many percentage points.
_OUTLIER_FACTOR, _OUTLIER_MARGIN = 3.0, 5.0
#: Maximum number of replicas compared; the busiest are shown.
_REPLICAS = 12


def percent(value: float) -> str:
    """Formats a percentage: ``98 %``, ``0.4 %``, ``0 %``."""
    return f"{value:,.0f} %" if value >= 0.95 or value < 0.05 else f"{value:.1f} %"


def rate(value: float) -> str:
    """Formats bytes per second: ``4.6 MB/s``, ``310 kB/s``, ``0``; ``?`` if unknown."""
    if value < 0:
        return "?"
    if value < 1:
        return "0"
    for unit in ("B/s", "kB/s", "MB/s"):
        if value < 999.5:
            return f"{value:.1f} {unit}" if value < 9.95 and unit != "B/s" else f"{value:.0f} {unit}"
        value /= 1000
    return f"{value:.1f} GB/s"


def cpu_line(load: Load) -> Line:
    """Formats CPU usage, with a warning symbol near the limit or when throttled: ``▲ 98 %``."""
    return metric_line(_partial_prefix(load) + percent(load.cpu), load.cpu_pressure, load.cpu < 0.05)


def memory_line(load: Load) -> Line:
    """Formats memory usage, with a warning symbol near the limit: ``▲ 262 MiB``."""
    return metric_line(_partial_prefix(load) + size(load.memory), load.memory_pressure)


def _partial_prefix(load: Load) -> str:
    return "≥ " if load.partial else ""


def rate_line(value: float) -> Line:
    """Formats bytes per second as styled text; zero is dimmed."""
    return ((rate(value), "muted" if value < 1 else ""),)


def metric_line(text: str, near_limit: bool, quiet: bool = False) -> Line:
    """Styles a metric, with a warning symbol if it is near its limit."""
    return ((f"{sym('look')} ", "warn"), (text, "warn bold")) if near_limit else ((text, "muted" if quiet else ""),)


def load_block(sheet: Sheet, key: Key) -> None:
    """Adds the "Load" section to a detail pane: current and recent CPU, memory, network and disk I/O.

    For a node, the section also shows free disk space.
    """
    ctx = sheet.ctx
    load, node = load_of(ctx.snapshot, key), _node(ctx, key)
    if load is None:
        if key.kind is Kind.NODE and node is not None:
            sheet.head("Load", f"unavailable: {node.problem}" if node.problem else "unknown")
            sheet.text("" if node.problem else ("Requires Python or awk on the node.", "muted"))
        return
    past = ctx.history(history_key(ctx.snapshot, key))
    shown = f"last {span(STEP * len(past))}, " if len(past) > 1 else ""
    sheet.head("Load", shown + sampling_summary(node) if node is not None else "")
    of = f" of {percent(load.cpu_limit)}" if load.cpu_limit else ""
    throttled = f"throttled {percent(100 * load.throttled)} of the time" if load.throttled >= 0.01 else ""
    _series(sheet, "cpu", [one.cpu for one in past], line(*cpu_line(load), of), load.cpu_limit or 100.0)
    sheet.fact("", (throttled, "warn"))
    of = f" of {size(load.memory_limit)}" if load.memory_limit else ""
    killed = f"{plural(load.killed, 'process', 'processes')} OOM-killed" if load.killed else ""
    _series(sheet, "memory", [one.memory for one in past], line(*memory_line(load), of), load.memory_limit)
    sheet.fact("", (killed, "err"))
    service = _service(ctx, key)
    if service is not None:
        sheet.fact("reserved", format_resources(service.resources.reserve_cpu, service.resources.reserve_memory))
    if node is not None and node.network_hidden:
        sheet.fact("network", (f"hidden: {HIDDEN}", "muted"))
    if key.kind is Kind.NODE and node is not None and node.disk:
        sheet.fact("disk", line(*metric_line(size(node.disk_free), node.disk_pressure), f" of {size(node.disk)} free"))
    for name, metric in (("net in", "received"), ("net out", "sent"), ("disk read", "read"), ("disk write", "written")):
        # Node history has only CPU and memory.
        values = [getattr(one, metric) for one in past] if key.kind is not Kind.NODE else ()
        if getattr(load, metric) >= 0:
            _series(sheet, name, values, rate_line(getattr(load, metric)))


def _series(sheet: Sheet, name: str, values: Sequence[float], current: Line, top: float = 0.0) -> None:
    room = min(_GRAPH, sheet.cells - sheet.label - 24)
    per_bar = -(-len(values) // max(1, room)) or 1  # samples per bar; a bar shows their maximum
    values = [max(values[max(0, end - per_bar) : end]) for end in range(len(values), 0, -per_bar)][::-1]
    graph = histogram(values, room, top=max(top, max(values, default=0))) if len(values) > 1 and room > 4 else ()
    sheet.fact(name, line(*graph[0], "  ") if graph else "", current)


def _node(ctx: RenderContext, key: Key) -> NodeLoad | None:
    snapshot = ctx.snapshot
    workload: Container | Task | None = snapshot.containers.get(key.id) or snapshot.tasks.get(key.id)
    return snapshot.load.get(key.id if workload is None else workload.node_id)


def _service(ctx: RenderContext, key: Key) -> Service | None:
    """Returns the service that owns a container or task; resource reservations are defined on the service."""
    snapshot = ctx.snapshot
    workload: Container | Task | None = snapshot.containers.get(key.id) or snapshot.tasks.get(key.id)
    return snapshot.services.get(workload.service_id) if workload is not None else None


def sampling_summary(node: NodeLoad) -> str:
    """Describes how often a node's load is sampled and at what CPU cost: ``every 2s, overhead 0.4 % of a core``.

    If a fallback collector (awk or ``docker stats``) is in use, the text includes its name.
    """
    by = {"awk": " via awk", "docker": " via docker stats"}.get(node.collector, "")
    return f"every {span(node.interval)}{by}, overhead {percent(node.cost)} of a core"


def replicas_block(sheet: Sheet, key: Key) -> None:
    """Adds a table of a service's busiest replicas to a detail pane. Unusually high CPU usage is highlighted."""
    from tui.details.container import container_name

    ctx = sheet.ctx
    loads = sorted(replicas(ctx.snapshot, key), key=lambda one: -one[1].cpu)
    if not loads:
        return
    from statistics import median

    median_cpu, related = median(load.cpu for _, load in loads), relations(ctx.snapshot)
    named = [
        (related.task_name(one) if isinstance(one, Task) else container_name(one, ctx.snapshot), one, load)
        for one, load in (loads if sheet.full else loads[:_REPLICAS])
    ]
    named.sort(key=lambda one: (len(one[0]), one[0]))
    histories = [
        [past.cpu for past in ctx.history(history_key(ctx.snapshot, one.key))][-_SMALL:] for _, one, _ in named
    ]
    top = max((value for past in histories for value in past), default=0.0)
    rows: list[tuple[Line | str, ...]] = []
    for (name, _, load), past in zip(named, histories, strict=True):
        outlier = len(loads) > 2 and load.cpu > median_cpu * _OUTLIER_FACTOR and load.cpu > median_cpu + _OUTLIER_MARGIN
        graph = histogram(past, _SMALL, top=top)[0]
        cpu = metric_line(percent(load.cpu), True) if outlier else cpu_line(load)
        rows.append((name.rpartition(".")[2], graph, cpu, memory_line(load), rate_line(load.network)))
    sheet.grid(("Load", "last 1m", "cpu", "memory", "network"), rows, aligns="llrrr", cuts="m")
    sheet.more(len(loads) - len(rows))


def load_row(ctx: RenderContext, key: Key, cells: int) -> Line:
    """Formats an object's CPU, memory, network and disk usage as one row; empty if there are no samples."""
    load = load_of(ctx.snapshot, key)
    if load is None:
        return ()
    past = ctx.history(history_key(ctx.snapshot, key))
    node = ctx.snapshot.load.get(key.id)
    cpu = [one.cpu for one in past]
    graph = (*histogram(cpu, 8, top=max(load.cpu_limit or 100.0, *cpu))[0], (" ", "")) if past else ()
    of = f" of {size(load.memory_limit)}" if load.memory_limit else ""
    disk = f"disk {rate(load.disk)}"
    if node is not None:
        disk = f"{size(node.disk_free)} disk free" if node.disk else ""
    parts = spaced(
        (*graph, *cpu_line(load)),
        line(*memory_line(load), of),
        f"net {rate(load.network)}",
        disk,
        gap=2,
    )
    return one_row("load", parts, cells=cells)
