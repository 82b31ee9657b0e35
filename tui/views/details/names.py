"""Renders the detail pane for a DNS name that was looked up from inside a container.

The pane shows the DNS answers, a suggested fix, and the swarm tasks that the name should resolve to.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence

from backends.diagnosis.dns.compare import NameComparison, NameState
from backends.diagnosis.dns.lookup import DnsReport
from backends.diagnosis.dns.targets import CHANGING, OK, UNKNOWN, BackendSet
from backends.diagnosis.fix import FixEffect
from backends.state.relations import relations
from backends.util.wording import listing, plural
from tui.text.span import Line, Span, line, muted
from tui.text.symbols import bullet, sym
from tui.views.details.command import command_lines
from tui.views.details.sheet import Sheet
from tui.views.render import Detail, RenderContext

SIGNS = {
    NameState.WRONG: ("fail", "err"),
    NameState.WARNING: ("look", "warn"),
    NameState.CHANGING: ("changing", "chg"),
    NameState.UNKNOWN: ("unknown", "muted"),
    NameState.IDLE: ("ended", "muted"),
    NameState.OK: ("ok", "ok"),
}
#: Width of the fixed columns, and of each per-node column, in cells.
_FIXED_WIDTH, _NODE_WIDTH = 44, 12


def state_symbol(state: NameState) -> Span:
    name, style = SIGNS[state]
    return (sym(name), style)


def resolved_text(row: NameComparison) -> str:
    """Summarises the result of a DNS lookup, such as ``10.0.11.3``, ``7 addresses`` or ``no such name``."""
    if not row.answers:
        return "no lookup yet"
    first = row.answers[0]
    if len(first.addresses) > 1:
        return plural(len(first.addresses), "address", "addresses")
    return first.addresses[0] if first.addresses else first.result


def expected_text(row: NameComparison, ctx: RenderContext) -> str:
    """Returns the text for the "expected" column of a DNS check, such as ``matches`` or the correct IP address."""
    key, expected = row.entry.key, row.addresses
    if key is None:
        if ctx.snapshot.in_swarm and not ctx.snapshot.is_manager:
            return "needs a manager"
        return "no such service" if row.state is NameState.WRONG else "external name"
    if expected is None:
        service = ctx.snapshot.services.get(key.id)
        on = [net.name for net in relations(ctx.snapshot).networks_of(service) if not net.ingress] if service else []
        return f"on {listing(on)}" if on else "on no network"
    if row.state is NameState.CHANGING:
        changing = f"{plural(len(expected.changing), 'task')} changing"
        return (
            f"{plural(len(expected.tasks), 'task')}, {len(expected.changing)} changing" if expected.tasks else changing
        )
    if not expected.tasks:
        return "no running tasks"
    if row.state is NameState.OK:
        return "matches"
    return expected.virtual_ip or listing([*expected.tasks], 2)


def detail(row: NameComparison, names: DnsReport, ctx: RenderContext, cells: int) -> Detail:
    """Builds the detail pane of a DNS name, including any problem found and the command that fixes it."""
    sheet, fault, host = Sheet(ctx, cells), row.fault, row.entry.host
    if names.problem:
        sheet.text(bullet("look"), f"Not queried: {names.problem}", hang=2)
    if fault is not None:
        sheet.text((f"{sym(SIGNS[row.state][0])} ", SIGNS[row.state][1]), (fault.message, "strong bold"), hang=2)
    if fault is not None and fault.fix:
        on = f" on {fault.fix.node}" if fault.fix.node else ""
        sheet.rows += command_lines(str(fault.fix), cells, "strong")
        restarts = FixEffect.REPLACE_TASKS in fault.fix.effects
        side_effect = " (replaces its tasks one by one)" if restarts else ""
        sheet.text((f"run this{on} to fix it{side_effect}; ", "muted"), ctx.key_hint("c", "copy"))
    compact = sheet.lines
    if fault is not None:
        for text in fault.evidence:
            sheet.note(text, hang=2)
    if host is not None:
        sheet.fact("used by", host.variable, (f", port {host.port}" if host.port else "", "muted"))
    rows: list[tuple[str | Line, ...]] = []
    for lookup in row.answers:
        source = muted("/etc/hosts" if lookup.by == "hosts" else lookup.by)
        rows.append((lookup.name, listing(lookup.addresses, 3) or lookup.result, source, f"{lookup.ms:.0f} ms"))
    sheet.grid(("Query", "answer", "source", "time"), rows, "lllr", "m")
    inside = names.inside
    if inside is not None:
        sheet.head("Resolver")
        if inside.servers or not inside.resolver_unread:
            sheet.fact("servers", listing(inside.servers) or "none", _resolver_note(inside.servers))
            sheet.fact("search", listing(inside.domains) or "none")
        sheet.verbatim(inside.warning, "warn")
    return Detail(row.entry.name, sheet.lines, compact, str(fault.fix) if fault is not None else "")


def _resolver_note(servers: Sequence[str]) -> Span:
    return (", Docker's embedded DNS" if "127.0.0.11" in servers else ": not Docker's embedded DNS", "muted")


def targets(balanced: Sequence[BackendSet], names: DnsReport, ctx: RenderContext, cells: int) -> Sequence[Line]:
    """Renders a table of the tasks behind a service's DNS name, with one row per task.

    Each row shows which nodes can reach the task, and whether each node has the task in its IPVS load balancer.
    """
    sheet, view = Sheet(ctx, cells), names.view
    for entry in balanced:
        all_tasks = {**entry.addresses.tasks, **entry.addresses.changing}
        states = {(node, address): entry.state(view, node, address) for node in entry.nodes for address in all_tasks}
        wide = len(entry.nodes) * _NODE_WIDTH <= cells - _FIXED_WIDTH
        nodes = [view.name(node) for node in entry.nodes]
        heads = nodes if wide else ["reachability"]
        where = {address: view.name(node) for address, node in _nodes_by_address(entry, names).items()}
        rows: list[Sequence[Line | str]] = []
        for address, task in sorted(all_tasks.items(), key=lambda item: (len(item[1]), item[1])):
            node_states = [states[node, address] for node in entry.nodes]
            state_cells = [_cell(state) for state in node_states] if wide else [_summary_cell(node_states, nodes)]
            rows.append((address, task, where.get(address, ""), *state_cells))
        sheet.grid((f"Targets of {entry.what}", "task", "runs on", *heads), rows)
    if any(entry.nodes for entry in balanced):
        lacking = {view.name(node) for (node, _), balancer in view.balancers.items() if not balancer.has_ipvs}
        why = f"the node can reach the task; load balancing not checked (no IPVS on {listing(sorted(lacking))})"
        meaning = why if lacking else "the node has the task in its IPVS table and can reach it"
        sheet.note(f"{sym('check')} {meaning}", hang=2)
    return sheet.lines


def _nodes_by_address(entry: BackendSet, names: DnsReport) -> dict[str, str]:
    tasks = relations(names.view.snapshot).tasks_in(entry.addresses.network.id)
    return {
        attachment.addresses[0].partition("/")[0]: task.node_id
        for task in tasks
        for attachment in task.networks
        if attachment.network_id == entry.addresses.network.id and attachment.addresses
    }


def _cell(state: str) -> Line:
    if state == OK:
        return ((sym("check"), "ok"),)
    if state in (CHANGING, UNKNOWN):
        return ((f"{sym('changing')} changing", "chg"),) if state == CHANGING else ((state, "muted"),)
    return ((f"{sym('fail')} {state}", "err"),)


def _summary_cell(states: Sequence[str], nodes: Sequence[str]) -> Line:
    """Summarises which nodes can reach a task, such as ``✓ all 12 nodes``.

    ``states`` holds one test result per node, in the order of ``nodes``. If any result is not OK, the summary shows the
    worst result and names the nodes with that result.
    """
    nodes_by_state = defaultdict[str, list[str]](list)
    for state, node in zip(states, nodes, strict=True):
        nodes_by_state[state].append(node)
    if not nodes_by_state or set(nodes_by_state) == {OK}:
        return line(bullet("check"), f"all {plural(len(nodes), 'node')}") if nodes else ()
    worst = min((state for state in nodes_by_state if state != OK), key=lambda state: state in (CHANGING, UNKNOWN))
    return (*_cell(worst), (f" from {listing(nodes_by_state[worst], 3)}", ""))


def sibling_rows(names: DnsReport, ctx: RenderContext, cells: int) -> Sequence[Line]:
    """Renders whether the service's other replicas get the same DNS answers as the inspected container."""
    sheet, groups = Sheet(ctx, cells), defaultdict[tuple[str, str], list[str]](list)
    for sibling in names.siblings:
        difference = sibling.problem or (f"different answers for {listing(sibling.differs)}" if sibling.differs else "")
        groups[names.view.name(sibling.endpoint.node_id), difference].append(sibling.endpoint.name)
    rows = [
        (listing(replicas, 4), node, line(bullet("look" if difference else "ok"), difference or "same"))
        for (node, difference), replicas in groups.items()
    ]
    if rows:
        sheet.grid(("Other replicas", "node", "answers"), rows)
    return sheet.lines
