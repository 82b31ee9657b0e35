"""Formats CPU, memory, network and disk usage as text and graphs, and lists an object's network peers."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING

from backends.model import Container, Key, Kind, Snapshot, Task
from backends.model.load import Load, NodeLoad
from backends.nodes.metrics.history import STEP
from backends.state.load import history_key, load_of
from backends.state.relations import relations
from backends.util.wording import listing
from tui.text.ago import plural, size, span
from tui.text.span import Line, line
from tui.text.symbols import bullet, histogram
from tui.views.details.sheet import NONE, Sheet, one_row, spaced
from tui.views.details.spec_text import format_resources
from tui.views.render import RenderContext

if TYPE_CHECKING:
    from backends.state.traffic.flow import FlowEndpoint

#: Why network metrics of containers are unavailable.
HIDDEN = "/proc is mounted with hidepid on the node, so reading network counters requires root"
_PARTIAL = "some nodes send no metrics"
#: Bytes per second below which a graph is not drawn at full height.
_QUIET_RATE = 10_000
#: Maximum width of a metric's graph, in cells.
_GRAPH = 60
#: Maximum number of inbound peers, and of outbound peers, that are listed by name.
_MAX_PEERS = 6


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
    """Styles a metric's value for display.

    ``near_limit=True`` adds a warning symbol and colour. ``quiet=True`` dims a value that is not near its limit.
    """
    return (bullet("look"), (text, "warn bold")) if near_limit else ((text, "muted" if quiet else ""),)


def load_block(sheet: Sheet, key: Key) -> None:
    """Adds the "Load" section to a detail pane: current and recent CPU, memory, network and disk I/O.

    For a node, the section also shows free disk space.
    """
    ctx = sheet.ctx
    workload: Container | Task | None = ctx.snapshot.containers.get(key.id) or ctx.snapshot.tasks.get(key.id)
    load, node = load_of(ctx.snapshot, key), ctx.snapshot.load.get(key.id if workload is None else workload.node_id)
    if load is None:
        if key.kind is Kind.NODE and node is not None:
            sheet.head("Load", f"unavailable: {node.problem}" if node.problem else "unknown")
            sheet.text("" if node.problem else ("Requires Python or awk on the node.", "muted"))
        return
    past = ctx.history(history_key(ctx.snapshot, key))
    shown = f"last {span(STEP * len(past))}, " if len(past) > 1 else ""
    sheet.head("Load", shown + sampling_summary(node) if node is not None else "")
    sheet.fact("", (_PARTIAL if load.partial else "", "muted"))
    of = f" of {percent(load.cpu_limit)}" if load.cpu_limit else ""
    throttled = f"throttled {percent(100 * load.throttled)} of the time" if load.throttled >= 0.01 else ""
    _series(sheet, "cpu", [sample.cpu for sample in past], line(*cpu_line(load), of), load.cpu_limit or 100.0)
    sheet.fact("", (throttled, "warn"))
    of = f" of {size(load.memory_limit)}" if load.memory_limit else ""
    killed = f"{plural(load.killed, 'process', 'processes')} OOM-killed" if load.killed else ""
    _series(sheet, "memory", [sample.memory for sample in past], line(*memory_line(load), of), load.memory_limit)
    sheet.fact("", (killed, "err"))
    if workload is not None and (service := ctx.snapshot.services.get(workload.service_id)):
        sheet.fact("reserved", format_resources(service.resources.reserve_cpu, service.resources.reserve_memory))
    if node is not None and node.network_hidden:
        sheet.fact("network", (f"hidden: {HIDDEN}", "muted"))
    if key.kind is Kind.NODE and node is not None and node.disk:
        sheet.fact("disk", line(*metric_line(size(node.disk_free), node.disk_pressure), f" of {size(node.disk)} free"))
    for name, metric in (("net in", "received"), ("net out", "sent"), ("disk read", "read"), ("disk write", "written")):
        # Node history has only CPU and memory.
        values = [getattr(sample, metric) for sample in past] if key.kind is not Kind.NODE else ()
        if getattr(load, metric) >= 0:
            _series(sheet, name, values, rate_line(getattr(load, metric)), _QUIET_RATE)


def _series(sheet: Sheet, name: str, values: Sequence[float], current: Line, top: float = 0.0) -> None:
    room = min(_GRAPH, sheet.cells - sheet.label - 24)
    per_bar = -(-len(values) // max(1, room)) or 1  # samples per bar; a bar shows their maximum
    values = [max(values[max(0, end - per_bar) : end]) for end in range(len(values), 0, -per_bar)][::-1]
    graph = histogram(values, room, top=max(top, max(values, default=0))) if len(values) > 1 and room > 4 else ()
    sheet.fact(name, line(*graph[0], "  ") if graph else "", current)


def sampling_summary(node: NodeLoad) -> str:
    """Describes how often a node's metrics are sampled and at what CPU cost: ``every 2s, overhead 0.4 % of a core``.

    If the metrics are collected with a fallback (awk or ``docker stats``), the text names the fallback.
    """
    by = {"awk": " via awk fallback", "docker": " via docker stats"}.get(node.collector, "")
    return f"every {span(node.interval)}{by}, overhead {percent(node.cost)} of a core"


def load_row(ctx: RenderContext, key: Key, cells: int) -> Line:
    """Formats an object's CPU, memory, network and disk usage as one row; empty if there are no samples."""
    load = load_of(ctx.snapshot, key)
    if load is None:
        return ()
    past = ctx.history(history_key(ctx.snapshot, key))
    node = ctx.snapshot.load.get(key.id)
    cpu = [sample.cpu for sample in past]
    graph = (*histogram(cpu, 8, top=max(load.cpu_limit or 100.0, *cpu))[0], (" ", "")) if past else ()
    of = f" of {size(load.memory_limit)}" if load.memory_limit else ""
    disk = f"disk {rate(load.disk)}"
    if node is not None:
        disk = f"{size(node.disk_free)} disk free" if node.disk else ""
    limited = (" throttled" if load.throttled >= 0.01 else " near its limit") if load.cpu_pressure and not node else ""
    rest = line((_PARTIAL, "muted")) if load.partial else spaced(f"net {rate(load.network)}", disk, gap=2)
    parts = spaced(line(*graph, *cpu_line(load), (limited, "warn")), line(*memory_line(load), of), rest, gap=2)
    return one_row("load", parts, cells=cells)


def sides_of(key: Key, snapshot: Snapshot) -> frozenset[Key]:
    """Returns the keys of all objects whose network traffic counts as traffic of the object ``key``.

    For a task, this includes its container, and vice versa. For a node, it includes all of its tasks and containers.
    """
    related, task, container = relations(snapshot), snapshot.tasks.get(key.id), snapshot.containers.get(key.id)
    if key.kind is Kind.NODE:
        return frozenset(
            {key, *(t.key for t in related.tasks_on(key.id)), *(c.key for c in related.containers_on(key.id))}
        )
    if task is not None:
        return frozenset({key, Key(Kind.CONTAINER, task.container_id)})
    return frozenset({key, Key(Kind.TASK, container.task_id)} if container is not None else {key})


def traffic_block(sheet: Sheet, key: Key) -> None:
    """Adds the "Traffic" section to a detail pane: the inbound and outbound connections of the object ``key``.

    Adds nothing until traffic has been sampled.
    """
    traffic = sheet.ctx.traffic(key.kind is not Kind.SERVICE)
    if traffic is None:
        return
    own = sides_of(key, sheet.ctx.snapshot)
    callers = _counts((flow.caller, flow.now) for flow in traffic.flows if flow.called.key in own)
    called = _counts((flow.called, flow.now) for flow in traffic.flows if flow.caller.key in own)
    if callers or called:
        sheet.head("Traffic (last sample)", sheet.ctx.key_hint("m", "live"))
        sheet.fact("inbound", callers or NONE)
        sheet.fact("outbound", called or NONE)


def _counts(peers: Iterable[tuple[FlowEndpoint, int]]) -> str:
    """Formats peers with their connection counts: ``shop_web 89, observe_prometheus 8``."""
    counts = Counter[str]()
    for flow_endpoint, now in peers:
        counts["external" if flow_endpoint.key is None else flow_endpoint.name] += now
    return listing([f"{name} {count}" for name, count in counts.most_common()], max_items=_MAX_PEERS)
