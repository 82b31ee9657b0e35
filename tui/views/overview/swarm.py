"""Renders the swarm's sections of the Overview page: quorum and settings, nodes and stacks."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence

from backends.model import Node, Task
from backends.model.load import NEAR_LIMIT, NodeLoad
from backends.state.evaluation import services_health
from backends.state.grouping import Grouping
from backends.state.health import node_health, quorum
from backends.state.relations import relations
from backends.state.severity import rank
from backends.util.wording import count_of
from tui.text.ago import duration, number, plural
from tui.text.fit import fit, line_width, width
from tui.text.names import shorten_names
from tui.text.span import Align, Line, Span, line, muted
from tui.text.symbols import bullet, health_state, state, sym
from tui.views.details.blocks import Block, flow
from tui.views.details.load import metric_line
from tui.views.details.node import availability_line, node_order, node_state_line, role_line, running_on, tasks_known
from tui.views.details.sheet import Sheet, one_row, spaced, tally
from tui.views.details.stack.stack import stack_services, stack_state_counts, stack_state_line, stack_tasks
from tui.views.details.task import task_state
from tui.views.render import RenderContext

_ACTIVE: Grouping[Task] = Grouping(
    "tasks", lambda task: ("running" if task.state == "running" else "other",) if task.is_active else (), id
)


def quorum_line(ctx: RenderContext) -> Line:
    """Formats the quorum state: ``● healthy, 3 of 3 managers``."""
    q = quorum(ctx.snapshot)
    if q.state == "unknown":
        return state("unknown", "unknown")
    counts = f", {q.reachable} of {plural(q.managers, 'manager')}"
    return line(health_state(q.state), counts)


def fault_tolerance(ctx: RenderContext) -> str:
    """Describes how many managers may fail without losing quorum, such as ``can lose 1 manager``."""
    q = quorum(ctx.snapshot)
    if not q.held:
        return f"{q.needed} needed; the swarm accepts no changes" if q.managers else ""
    if not q.survives:
        return "no fault tolerance"
    return f"can lose {plural(q.survives, 'manager')}"


def task_counts(ctx: RenderContext) -> Line:
    """Formats the swarm's task counts: ``72 running, 3 failing, 1 pending``.

    Until the tasks have been loaded, shows only the running and desired counts that the services report.
    """
    s = ctx.snapshot
    if not tasks_known(s):
        health = services_health(s, ctx.now).values()
        running = sum(min(h.running, h.desired) for h in health)  # a surplus must not hide missing replicas
        desired = sum(h.desired for h in health if h.state != "complete")
        return line(count_of(running, desired, "running")) if s.services else ()
    # A task's state depends on its node only if that is down, so most tasks need no look.
    down = (task.id for id, node in s.nodes.items() if node.state == "down" for task in relations(s).tasks_on(id))
    others = {*_ACTIVE.ids(s, "other"), *(id for id in down if s.tasks[id].is_active)}
    states = Counter(task_state(s.tasks[id], ctx) for id in others)
    states["running"] += len(_ACTIVE.ids(s, "running")) + len(_ACTIVE.ids(s, "other")) - len(others)
    parts = [f"{number(states.pop('running', 0))} running"]
    parts += [f"{number(count)} {name}" for name, count in sorted(states.items(), key=lambda i: (rank(i[0]), i[0]))]
    return line(", ".join(parts))


def swarm_block(ctx: RenderContext, cells: int) -> Block:
    """Renders the quorum, leader, managers, engines and swarm-wide settings."""
    s = ctx.snapshot
    q = quorum(s)
    sheet = Sheet(ctx, cells)
    sheet.fact("quorum", quorum_line(ctx))
    sheet.fact("", muted(fault_tolerance(ctx)))
    if q.leader is not None:
        local_note = ", this node" if q.leader.id == s.node_id else ""
        address = q.leader.manager.address if q.leader.manager else ""
        sheet.fact("leader", (sym("leader"), "accent"), f" {q.leader.name}{local_note}  ", muted(address))
    others = [n for n in s.nodes.values() if n.manager is not None and n is not q.leader]
    marks = [_manager_mark(n) for n in sorted(others, key=lambda n: n.name)]
    sheet.facts("managers", flow(marks, cells - sheet.label, len(marks)))
    versions = Counter(n.engine_version for n in s.nodes.values() if n.engine_version)
    version_texts = [
        f"{v} on {n}" if i else f"{v} on {plural(n, 'node')}" for i, (v, n) in enumerate(versions.most_common(3))
    ]
    sheet.fact("engine", ", ".join(version_texts))
    if s.swarm is not None:
        swarm = s.swarm
        sheet.fact("data path", f"VXLAN, UDP {swarm.data_path_port or 4789}")
        pools = " ".join(swarm.default_pools)
        sheet.fact("pools", f"{pools} in /{swarm.subnet_size}" if pools else "")
        sheet.fact("autolock", "on" if swarm.autolock else "off")
        if swarm.ca_expires is not None:
            left = swarm.ca_expires - ctx.now
            style = "warn" if left < 30 * 86400 else ""
            sheet.fact("CA", (f"expires in {duration(left)}" if left > 0 else "has expired", style))
    sheet.fact("tasks", task_counts(ctx))
    return Block("Swarm", sheet.lines)


def _manager_mark(node: Node) -> Line:
    reachable = node.manager is not None and node.manager.reachability == "reachable"
    return line(bullet("ok" if reachable else "fail"), node.name)


def nodes_block(ctx: RenderContext, cells: int, height: int) -> Block:
    """Lists each node's state, role, tasks, CPU and memory; unhealthy nodes come first if not all fit."""
    s = ctx.snapshot
    nodes = sorted(s.nodes.values(), key=node_order)
    room = max(height - 2, 1)
    if len(nodes) > room:
        nodes = sorted(nodes, key=lambda n: (rank(node_health(n).state), *node_order(n)))[: room - 1]
    columns = _node_columns(ctx, nodes)
    sizes = {title: max([len(title), *map(line_width, values)]) for title, values in columns.items()}
    if "CPU" in sizes:
        # Fixed, so that the columns do not move with the values.
        sizes["CPU"] = sizes["MEMORY"] = width("▲ 100 %")

    def excess() -> int:
        return sum(sizes.values()) + 2 * (len(sizes) - 1) - cells

    for title in ("ADDRESS", "ROLE", "TASKS"):
        if excess() > 0:
            sizes.pop(title, None)
    sizes["NAME"] = max(len("NAME"), sizes["NAME"] - max(0, excess()))
    names = shorten_names([node.name for node in nodes], sizes["NAME"])
    columns["NAME"] = [line(names[node.name]) for node in nodes]
    rows: list[Line] = []
    for index in range(-1, len(nodes)):
        parts: list[Span] = []
        for title, size in sizes.items():
            value = columns[title][index] if index >= 0 else ((title, "muted"),)
            align: Align = "r" if title in ("TASKS", "CPU", "MEMORY") else "l"
            parts += [("  " if parts else "", ""), *fit(value, size, align, "m")]
        rows.append(tuple(parts))
    if len(nodes) < len(s.nodes):
        rows.append(((f"{len(s.nodes) - len(nodes)} more", "faint"),))
    return Block("Nodes", tuple(rows), node_counts(s.nodes.values()))


def _node_columns(ctx: RenderContext, nodes: Sequence[Node]) -> dict[str, list[Line]]:
    """Returns the Overview's node table as cells by column title.

    The task, CPU and memory columns are omitted until their data is loaded.
    """
    s = ctx.snapshot
    columns = {
        "NAME": [line(n.name) for n in nodes],
        "STATE": [
            availability_line(n) if n.state == "ready" and n.availability != "active" else node_state_line(n, ctx)
            for n in nodes
        ],
        "ROLE": [role_line(n) for n in nodes],
        "ADDRESS": [line((n.address, "muted")) for n in nodes],
    }
    if tasks_known(s):
        columns["TASKS"] = [line(str(len(running_on(n.id, s)))) for n in nodes]
    loads = [s.load.get(n.id, NodeLoad()) for n in nodes]
    if any(load.cores for load in loads):
        columns["CPU"] = [_usage(load.cpu, 100 * load.cores) for load in loads]
        columns["MEMORY"] = [_usage(load.memory_used, load.memory) for load in loads]
    return columns


def _usage(used: float, total: float) -> Line:
    """Formats usage as a percentage, with a warning symbol near the limit; empty if the total is unknown."""
    return metric_line(f"{100 * used / total:.0f} %", used >= NEAR_LIMIT * total) if total else ()


def node_counts(nodes: Iterable[Node]) -> str:
    """Counts nodes by state, such as ``6 active, 1 drained, 1 down``."""
    states = Counter("active" if node.takes_tasks else node_health(node).state for node in nodes)
    order = sorted(states.items(), key=lambda item: (item[0] != "active", rank(item[0]), item[0]))
    return ", ".join(f"{count} {name}" for name, count in order)


def stacks_block(ctx: RenderContext, cells: int, height: int) -> Block:
    """Lists the stacks in scope, worst first: one per row if they fit, or else several."""
    s = ctx.snapshot
    stacks = [stack for stack in s.stacks.values() if ctx.stack_scope in ("", stack.name)]
    worst = {stack.name: min(stack_state_counts(stack, ctx), key=rank, default="none") for stack in stacks}
    stacks.sort(key=lambda stack: (rank(worst[stack.name]), stack.name))
    if len(stacks) > height:
        names = shorten_names(worst, cells - 2)
        rows = flow([health_state(worst[stack.name], names[stack.name]) for stack in stacks], cells, height)
    else:
        names, rows = shorten_names(worst, cells // 2), []
        size = max(map(width, names.values()), default=0)
        for stack in stacks:
            running, desired = stack_tasks(stack, ctx)
            counts = f"{plural(len(stack_services(stack, s)), 'service'):<11} {f'{running}/{desired}':>5} tasks"
            rows.append(spaced(fit(names[stack.name], size), muted(counts), stack_state_line(stack, ctx)))
    return Block("Stacks", tuple(rows), number(len(stacks)))


def compact_summary(ctx: RenderContext, cells: int) -> tuple[Line, ...]:
    """Summarises the swarm in three rows, for 80-column screens."""
    s = ctx.snapshot
    q = quorum(s)
    parts: list[Line] = []
    if q.state != "unknown":
        spare = fault_tolerance(ctx)
        parts.append(line(health_state(q.state, f"{q.reachable} of {q.managers}, {spare}")))
    if q.leader is not None:
        leader = line(("leader ", "muted"), (sym("leader"), "accent"), f" {q.leader.name}")
        local = line(leader, ", this node" if q.leader.id == s.node_id else "")
        # Leave out the note, and then the leader, rather than cut the row.
        parts += [variant for variant in (local, leader) if 10 + line_width(spaced(*parts, variant)) <= cells][:1]
    nodes = Counter(node_health(n).state for n in s.nodes.values())
    rows = (("quorum", spaced(*parts)), ("nodes", tally(nodes)), ("tasks", task_counts(ctx)))
    return tuple(one_row(label, row, cells=cells) for label, row in rows if line_width(row))
