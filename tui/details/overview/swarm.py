"""Blocks of the Overview about the swarm as a whole: quorum and settings, nodes, services, stacks."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence

from backends.model import Kind, Node
from backends.state.evaluation import services_health
from backends.state.health import node_health, quorum
from backends.state.severity import rank, severity
from tui.details.blocks import Block
from tui.details.node import availability_line, node_state_line, role_line, running_on, tasks_known
from tui.details.sheet import Sheet, spaced, tally
from tui.details.stack import stack_services, stack_state_line, stack_tasks
from tui.details.task import task_state
from tui.look.symbols import gauge, health_state, state, sym
from tui.tables.spec import RenderContext
from tui.text.ago import duration, number, plural
from tui.text.fit import cut_line, fit, line_width, width
from tui.text.span import Line, Span, line


def quorum_line(ctx: RenderContext) -> Line:
    """``● healthy, 3 of 3 managers``."""
    q = quorum(ctx.snapshot)
    if q.word == "unknown":
        return state("unknown", "unknown")
    counts = f", {q.reachable} of {plural(q.managers, 'manager')}"
    return line(health_state(q.word), counts)


def fault_tolerance(ctx: RenderContext) -> str:
    """Returns ``tolerates the loss of 1 manager``, or a warning."""
    q = quorum(ctx.snapshot)
    if not q.held:
        return f"{q.needed} are needed; the swarm accepts no changes" if q.managers else ""
    if not q.survives:
        return "cannot lose a manager"
    return f"survives the loss of {plural(q.survives, 'manager')}"


def task_counts(ctx: RenderContext) -> Line:
    """``72 running, 3 failing, 1 pending``; empty before tasks were listed."""
    s = ctx.snapshot
    if not tasks_known(s):
        health = services_health(s, ctx.now).values()
        running, desired = sum(h.running for h in health), sum(h.wanted for h in health if h.word != "complete")
        return line(f"{number(running)} of {number(desired)} running") if s.services else ()
    states: Counter[str] = Counter()
    for task in s.tasks.values():
        if not task.is_over and task.desired_state not in ("shutdown", "remove"):
            states[task_state(task, ctx)] += 1
    parts = [f"{number(states.pop('running', 0))} running"]
    parts += [f"{number(count)} {word}" for word, count in sorted(states.items(), key=lambda i: (rank(i[0]), i[0]))]
    return line(", ".join(parts))


def swarm_block(ctx: RenderContext, cells: int) -> Block:
    """Quorum, leader, managers, engines and the settings of the whole swarm."""
    s = ctx.snapshot
    q = quorum(s)
    sheet = Sheet(ctx, cells)
    sheet.fact("quorum", quorum_line(ctx))
    sheet.fact("", (fault_tolerance(ctx), "muted"))
    if q.leader is not None:
        local_note = ", this node" if q.leader.id == s.node_id else ""
        sheet.fact("leader", (sym("leader"), "accent"), f" {q.leader.name}{local_note}")
        address = q.leader.manager.address if q.leader.manager else ""
        sheet.fact("", address)
    others = [n for n in s.nodes.values() if n.manager is not None and n is not q.leader]
    marks = [_manager_mark(n) for n in sorted(others, key=lambda n: n.name)]
    sheet.fact("managers", spaced(*marks))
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
            tone = "warn" if left < 30 * 86400 else ""
            sheet.fact("CA", (f"expires in {duration(left)}" if left > 0 else "has expired", tone))
    sheet.fact("tasks", task_counts(ctx))
    return Block("Swarm", sheet.lines)


def _manager_mark(node: Node) -> Line:
    reachable = node.manager is not None and node.manager.reachability == "reachable"
    return line((sym("ok") if reachable else sym("fail"), "ok" if reachable else "err"), f" {node.name}")


def nodes_block(ctx: RenderContext, cells: int, height: int) -> Block:
    """Lists each node's state, role and tasks; unhealthy nodes come first if not all fit."""
    s = ctx.snapshot
    nodes = sorted(s.nodes.values(), key=_node_order)
    room = max(height - 4, 1)
    if len(nodes) > room:
        nodes = sorted(nodes, key=lambda n: (rank(node_health(n).word), *_node_order(n)))[: room - 1]
    counts = {n.id: len(running_on(n.id, s)) for n in s.nodes.values()} if tasks_known(s) else {}
    max_count = max(counts.values(), default=0)
    name_cells = max(8, min(16, max((width(n.name) for n in s.nodes.values()), default=8)))
    bar = max(0, min(20, cells - name_cells - 33))
    # All tasks are loaded only while a list needs them; until then show the address instead.
    last = ("TASKS", 5) if counts else ("ADDRESS", 15)
    head = (("NAME", name_cells), ("STATE", 10), ("ROLE", 8), last)
    rows: list[Line] = [tuple((fit(t, size, "r" if t == "TASKS" else "l") + "  ", "muted") for t, size in head)]
    for node in nodes:
        drained = node.state == "ready" and node.availability != "active"
        status = availability_line(node) if drained else node_state_line(node, ctx)
        count = counts.get(node.id)
        parts: list[Span] = [
            *fit(line(node.name), name_cells, cut="m"),
            ("  ", ""),
            *fit(status, 10),
            ("  ", ""),
            *fit(role_line(node), 8),
            ("  ", ""),
            *(((node.address, "muted"),) if count is None else fit(line(str(count)), 5, "r")),
        ]
        if bar >= 6 and count is not None:
            parts += [("  ", ""), *gauge(count, max_count, bar)]
        rows.append(tuple(parts))
    if len(nodes) < len(s.nodes):
        rows.append(((f"{len(s.nodes) - len(nodes)} more", "faint"),))
    rows += [(), ((node_counts(s.nodes.values()), "muted"),)]
    return Block("Nodes", tuple(rows), number(len(s.nodes)))


def _node_order(node: Node) -> tuple[int, str]:
    return (0 if node.is_leader else 1 if node.role == "manager" else 2, node.name)


def node_counts(nodes: Iterable[Node]) -> str:
    """Returns a summary such as ``6 active, 1 drained, 1 down``."""
    states: Counter[str] = Counter()
    for node in nodes:
        states["take tasks" if node.takes_tasks else node_health(node).word] += 1
    order = sorted(states.items(), key=lambda item: (item[0] != "take tasks", rank(item[0]), item[0]))
    return ", ".join(f"{count} {word}" for word, count in order)


def services_block(ctx: RenderContext, cells: int, height: int) -> Block:
    """Lists services grouped by state, worst first, with as many names as fit."""
    s = ctx.snapshot
    health = services_health(s, ctx.now)
    groups: dict[str, list[Line]] = {}
    for service in sorted(s.services.values(), key=lambda x: x.name):
        h = health.get(service.id)
        if h is not None:
            shown = f"{h.wanted}/{h.wanted}" if h.word == "complete" else h.replicas
            groups.setdefault(h.word, []).append(((service.name, ""), (f" {shown}", "muted")))
    states = sorted(groups, key=lambda w: (rank(w), w))
    rows: list[Line] = []
    left = height - 1
    for index, status in enumerate(states):
        members = groups[status]
        tone = severity(status)
        head = line(
            fit(health_state(status), 11),
            (f"{len(members):>3}", f"{tone} bold" if tone in ("err", "warn", "chg") else "bold"),
            "  ",
        )
        # Every state that follows needs a row of its own.
        room = max(1, left - len(rows) - (len(states) - index - 1))
        flowed = flow(members, max(cells - 16, 12), room)
        for number_, row in enumerate(flowed):
            rows.append((*(head if number_ == 0 else ((" " * 16, ""),)), *row))
    if not rows:
        rows = [line(("No services yet.", "muted"))]
    return Block("Services", tuple(rows[: max(left, 1)]), number(len(s.services)))


def flow(items: Sequence[Line], cells: int, rows: int) -> list[Line]:
    """Flows items, three cells apart, into at most ``rows`` rows; the last row counts any overflow."""
    out: list[list[Span]] = [[]]
    used = 0
    for index, item in enumerate(items):
        size = line_width(item)
        gap = 3 if used else 0
        more = f"{len(items) - index} more"
        last = len(out) == rows
        reserve = width(more) + 3 if last and index < len(items) - 1 else 0
        if used + gap + size + reserve > cells and used:
            if last:
                out[-1] += [("   ", ""), (more, "faint")]
                return [cut_line(tuple(row), cells) for row in out]
            out.append([])
            used, gap = 0, 0
        out[-1] += [(" " * gap, ""), *item]
        used += gap + size
    return [cut_line(tuple(row), cells) for row in out]


def stacks_block(ctx: RenderContext, cells: int) -> Block:
    """Each stack with its state, services and tasks."""
    s = ctx.snapshot
    rows: list[Line] = []
    name_cells = max(8, min(20, cells // 4))
    for stack in sorted(s.stacks.values(), key=lambda k: k.name):
        services = len(stack_services(stack, s))
        counts = f"{plural(services, 'service')}, {plural(stack_tasks(stack, ctx)[1], 'task')}"
        room = max(10, cells - name_cells - 2 - width(counts) - 2)
        rows.append(
            (
                *fit(line(stack.name), name_cells, cut="m"),
                ("  ", ""),
                *fit(stack_state_line(stack, ctx), room),
                ("  ", ""),
                (counts, "muted"),
            )
        )
    return Block("Stacks", tuple(rows) or (line(("No stacks yet.", "muted")),), number(len(s.stacks)))


def compact_summary(ctx: RenderContext, cells: int) -> tuple[Line, ...]:
    """The swarm in four rows, for screens of 80 columns."""
    s = ctx.snapshot
    q = quorum(s)
    parts: list[Line] = []
    if q.word != "unknown":
        spare = f"survives the loss of {q.survives}" if q.held and q.survives else fault_tolerance(ctx)
        parts.append(line(health_state(q.word, f"{q.reachable} of {q.managers}, {spare}")))
    if q.leader is not None:
        local_note = ", this node" if q.leader.id == s.node_id else ""
        parts.append(line(("leader ", "muted"), (sym("leader"), "accent"), f" {q.leader.name}{local_note}"))
    nodes = Counter(node_health(n).word for n in s.nodes.values())
    services = Counter(h.word for h in services_health(s, ctx.now).values())
    rows = (
        ("quorum", spaced(*parts)),
        ("nodes", tally(nodes)),
        ("services", tally(services) if services else line(("none yet", "muted")) if Kind.SERVICE in s.listed else ()),
        ("tasks", task_counts(ctx)),
    )
    return tuple(cut_line((*fit(((label, "muted"),), 10), *row), cells) for label, row in rows if line_width(row))
