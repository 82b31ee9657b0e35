"""Detail view of a node: state, engine, SSH access, tasks and unreserved resources."""

from __future__ import annotations

from operator import attrgetter

from backends.model import Kind, Node, Snapshot, Task
from backends.state.health import node_health
from backends.state.placement import reserved
from backends.state.relations import relations
from backends.state.severity import rank
from backends.util.quoting import command_line
from backends.util.wording import listing
from tui.text.ago import age, ago, duration, plural, size
from tui.text.span import Line, line, muted, plain
from tui.text.symbols import gauge, health_state, sym
from tui.views.details.errors import error_block
from tui.views.details.events import format_clock_skew
from tui.views.details.load import load_block, load_row
from tui.views.details.machines.access import access_block, access_line
from tui.views.details.sheet import NONE, Sheet, labelled, one_row, pairs, spaced
from tui.views.details.task import task_state, task_state_line
from tui.views.render import Detail, RenderContext

#: Maximum number of tasks in the detail pane. The full-screen view shows all of them.
_TASKS = 12


def node_state_line(node: Node, ctx: RenderContext) -> Line:
    """Formats a node's status, such as ``● ready`` or ``✗ down 6m``.

    Availability is ignored: a drained or paused node that is up shows as ``ready``.
    """
    h = node_health(node)
    status = "ready" if h.state in ("drained", "paused") else h.state
    since = f" {age(node.updated, ctx.now)}" if status == "down" and node.updated is not None else ""
    return health_state(status, status + since)


def availability_line(node: Node) -> Line:
    """Formats a node's availability: ``active`` (muted), ``▽ drain``, ``‖ pause``."""
    if node.availability == "active":
        return (("active", "muted"),)
    symbol = sym("drained" if node.availability == "drain" else "paused")
    return ((f"{symbol} {node.availability}", "off"),)


def role_line(node: Node) -> Line:
    """Formats a node's role: ``★ leader``, ``manager``, ``worker`` (muted)."""
    if node.is_leader:
        return line((sym("leader"), "accent"), " leader")
    return ((node.role, "" if node.role == "manager" else "muted"),)


def node_order(node: Node) -> tuple[int, str]:
    """Returns a sort key: the leader, then managers, then workers, each by name."""
    return (0 if node.is_leader else 1 if node.role == "manager" else 2, node.name)


def running_on(node_id: str, snapshot: Snapshot) -> tuple[Task, ...]:
    """Returns a node's unfinished tasks that are not being shut down."""
    tasks = relations(snapshot).tasks_on(node_id)
    return tuple(t for t in tasks if t.is_active)


def tasks_known(snapshot: Snapshot) -> bool:
    """True once the swarm's full task list has been loaded."""
    return Kind.TASK in snapshot.listed


def needs_reboot(node: Node, snapshot: Snapshot) -> bool:
    """False also if the node's metrics are not read."""
    return node.id in snapshot.load and snapshot.load[node.id].reboot_required


def reserved_memory(node: Node, ctx: RenderContext) -> int:
    return reserved(node, relations(ctx.snapshot), attrgetter("reserve_memory"))


def node_detail(node: Node, ctx: RenderContext, cells: int, *, full: bool = False) -> Detail:
    """Builds a node's detail pane, or the longer full-screen view if ``full`` is set."""
    sheet = Sheet(ctx, cells, full=full)
    h = node_health(node)
    since = (
        f", joined {duration(ctx.now - node.created)} ago" if node.created is not None and h.state == "ready" else ""
    )
    sheet.fact("state", node_state_line(node, ctx), f", {_availability_text(node, ctx)}", since)
    sheet.fact("", h.reason if h.state not in ("ready", "drained", "paused") else "")
    sheet.fact("role", _role(node))
    sheet.fact("address", spaced(node.address, _raft_address(node)))
    engine = ctx.snapshot.engines.get(node.id)
    if engine is None and node.id == ctx.snapshot.node_id:
        engine = ctx.snapshot.engine
    api = f", API {engine.api_version}" if engine and engine.api_version else ""
    containerd = f", containerd {engine.containerd}" if engine and engine.containerd else ""
    sheet.fact("engine", (node.engine_version or "unknown") + api + containerd)
    kernel = f", kernel {engine.kernel}" if engine and engine.kernel else ""
    system = f"{engine.os}, " if engine and engine.os else ""
    sheet.fact("system", f"{system}{node.os or '?'}/{node.architecture or '?'}{kernel}")
    sheet.fact("size", f"{node.nano_cpus / 1e9:g} cpu, {size(node.memory)}" if node.memory else "unknown")
    sheet.fact("clock", _clock(node, ctx))
    if full:
        sheet.fact("id", node.id)
        sheet.fact("joined", ago(node.created, ctx.now))
    load_block(sheet, node.key)
    _reservations(sheet, node)
    _labels(sheet, node)
    access_block(sheet, node)
    _tasks(sheet, node)
    _plugins(sheet, node)
    return sheet.detail(node.name, _compact(node, ctx, cells), command_line("docker node inspect --pretty", node.name))


def _clock(node: Node, ctx: RenderContext) -> Line:
    """Describes the node's clock skew; empty if it is negligible or unknown."""
    clock = ctx.snapshot.clocks.get(node.id)
    skew = format_clock_skew(clock.significant) if clock is not None else ""
    return line((skew, "warn"), "; event times are adjusted for this") if skew else ()


def still_stopping(node: Node, snapshot: Snapshot) -> int:
    """Returns the number of tasks that a drained node has yet to stop."""
    draining = node.availability == "drain" and node.state == "ready"
    return sum(not task.is_over for task in relations(snapshot).tasks_on(node.id)) if draining else 0


def _availability_text(node: Node, ctx: RenderContext) -> str:
    if left := still_stopping(node, ctx.snapshot):
        return f"draining: {plural(left, 'task')} still stopping"
    texts = {"drain": "drained: runs no tasks", "pause": "paused: accepts no new tasks"}
    return texts.get(node.availability, node.availability) + ", reboot required" * needs_reboot(node, ctx.snapshot)


def _role(node: Node) -> Line:
    if node.manager is None:
        return line(node.role)
    if node.is_leader:
        return role_line(node)
    reach = node.manager.reachability
    return line("manager, ", (reach, "" if reach == "reachable" else "err"))


def _raft_address(node: Node) -> Line:
    address = node.manager.address if node.manager else ""
    return labelled("raft", address) if address and address.partition(":")[0] != node.address else ()


def _labels(sheet: Sheet, node: Node) -> None:
    if node.labels or node.engine_labels:
        sheet.head("Labels")
        if node.labels:
            sheet.text(spaced(*pairs(node.labels)))
        sheet.facts("engine", pairs(node.engine_labels))


def _tasks(sheet: Sheet, node: Node) -> None:
    ctx = sheet.ctx
    related = relations(ctx.snapshot)
    if not tasks_known(ctx.snapshot):
        sheet.head("Tasks", "not loaded yet")
        return
    tasks = running_on(node.id, ctx.snapshot)
    failed = [t for t in related.tasks_on(node.id) if t.failed]
    if not tasks:
        sheet.head("Tasks", f"{left} still stopping" if (left := still_stopping(node, ctx.snapshot)) else "none")
    else:
        ordered = sorted(tasks, key=lambda t: (rank(task_state(t, ctx)), related.task_name(t)))
        shown = sorted(sheet.first(ordered, _TASKS), key=related.task_name)
        rows = [(related.task_name(t), task_state_line(t, ctx), muted(age(t.since, ctx.now))) for t in shown]
        sheet.grid(("Tasks", "state", "age"), rows, aligns="llr", cuts="m")
        sheet.more(len(ordered) - len(shown))
    error_block(sheet, failed, on_node=True)


def _reservations(sheet: Sheet, node: Node) -> None:
    snapshot = sheet.ctx.snapshot
    if not node.memory or not tasks_known(snapshot):
        return
    cpus, memory = reserved(node, relations(snapshot), attrgetter("reserve_cpu")), reserved_memory(node, sheet.ctx)
    if not cpus and not memory:
        sheet.head("Reservations", "none")
        return
    sheet.head("Reservations", "by tasks")
    bar = max(8, min(16, sheet.cells - 36))
    for label, used, total, text in (
        ("cpu", cpus, node.nano_cpus, f"{cpus / 1e9:g} of {node.nano_cpus / 1e9:g} reserved"),
        ("memory", memory, node.memory, f"{size(memory)} of {size(node.memory)}"),
    ):
        style = "warn" if total and used / total >= 0.9 else ""
        sheet.fact(label, gauge(used, total, bar, style), f"  {text}")


def _plugins(sheet: Sheet, node: Node) -> None:
    if not sheet.full or not node.plugins:
        return
    sheet.head("Plugins")
    for kind in sorted({p.type for p in node.plugins}):
        names = sorted(p.name for p in node.plugins if p.type == kind)
        sheet.fact(kind.lower(), ", ".join(names))


def _compact(node: Node, ctx: RenderContext, cells: int) -> tuple[Line, ...]:
    h = node_health(node)
    tasks = running_on(node.id, ctx.snapshot)
    troubled = [t for t in tasks if task_state(t, ctx) not in ("running", "complete")]
    counts = str(still_stopping(node, ctx.snapshot) or len(tasks)) if tasks_known(ctx.snapshot) else "not loaded yet"
    trouble = f"{len(troubled)} not running" if troubled else ""
    labels = listing([plain(pair) for pair in pairs(node.labels)], max_items=5)
    status = ctx.access_status.get(node.id)
    obstacle = status.obstacle if status is not None else None
    why = f"SSH: {obstacle.reason}" if obstacle and obstacle.reason not in plain(access_line(node, ctx)) else ""
    access = one_row("access", spaced(access_line(node, ctx), muted(why)), cells=cells)
    taken = f", of which tasks reserve {size(memory)}" if (memory := reserved_memory(node, ctx)) else ""
    rows = [
        one_row("state", node_state_line(node, ctx), f", {_availability_text(node, ctx)}", cells=cells),
        one_row("", h.reason, cells=cells) if h.severity in ("err", "warn") and h.reason else (),
        access if obstacle else (),
        load_row(ctx, node.key, cells),
        one_row("labels", labels, cells=cells) if labels else (),
        one_row("role", _role(node), cells=cells) if node.manager and not node.is_leader else (),
        one_row("engine", spaced(node.engine_version, line(("address ", "muted"), node.address)), cells=cells),
        one_row("clock", clock, cells=cells) if (clock := _clock(node, ctx)) else (),
        one_row(
            "size", f"{node.nano_cpus / 1e9:g} cpu, {size(node.memory)}{taken}" if node.memory else "", cells=cells
        ),
        one_row("tasks", spaced(counts, (trouble, "warn")), cells=cells),
        () if labels else one_row("labels", NONE, cells=cells),
        () if obstacle else access,
    ]
    return tuple(row for row in rows if row)[:6]
