"""Pure functions that build the header (context, quorum, problem counts, connection status) and the tab bar."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from msgspec import Struct

from backends.model import Kind, Link, LinkState, Snapshot
from backends.state.findings import findings
from backends.state.health import quorum
from backends.state.severity import severity
from tui.text.ago import date_time, duration, ordinal, plural
from tui.text.bar import BarItem
from tui.text.fit import line_width
from tui.text.names import shorten_name, width_without_domains
from tui.text.span import Line, line
from tui.text.symbols import sym
from tui.views import tabs
from tui.views.details.machines.access import blocked_nodes, link_summary, linked_nodes, logins_waiting
from tui.views.render import RenderContext
from tui.views.scope import ALL
from tui.widgets.frame import states
from tui.widgets.frame.states import state_of
from tui.widgets.frame.tally import Counts, by_class

if TYPE_CHECKING:
    from tui.widgets.frame.session import Mark, Session

#: Minimum width at which the header also reports what is healthy, and names every state.
WIDE_HEADER = 140
#: Lowest ``BarItem.drop_order`` of the counts that report a problem. Items with a lower order are hidden before them.
_PROBLEM = 5
#: ``BarItem.drop_order`` of the count of nodes without SSH. Where it fits, a label or a change does not replace it.
_WITHOUT_SSH = 3
#: Maximum cells for a cluster's name while several are open.
_MAX_NAME = 24
_SYMBOLS = {"err": "fail", "warn": "look", "chg": "changing", "ok": "ok", "off": "ended"}


class Banner(Struct, frozen=True):
    """The values that the header shows at startup, before there is a connection to the cluster."""

    context: str
    endpoint: str
    mark: Mark
    readonly: bool | str
    demo: bool = False
    replay: None = None
    replay_of: str = ""
    marked_by: str = ""


class ClusterTab(Struct, frozen=True):
    """The header's entry for one open cluster. These entries are shown only while several clusters are open."""

    name: str
    state: str
    """The cluster's overall health as a colour name: ``err``, ``warn``, ``chg`` (connecting) or ``ok``."""
    current: bool = False
    pending: bool = False
    """Whether a confirmation or login prompt is waiting for the user."""


class Header(Struct, frozen=True):
    left: tuple[BarItem, ...]
    right: tuple[BarItem, ...]
    base: str
    """Name of the header's background style: ``on_prodbar`` in a production context, otherwise ``on_surf``."""


def header(
    ctx: RenderContext,
    session: Session | Banner,
    counts: Counts,
    width: int,
    *,
    events: str = "",
    clusters: Sequence[ClusterTab] = (),
) -> Header:
    """Builds the screen's header line, ``width`` columns wide.

    ``events`` is a summary of recent events for the header to show. Pass it only while the events pane is collapsed.
    """
    wide = width >= WIDE_HEADER
    gap = "   " if wide else "  "
    if session.replay is not None:
        return _replay_header(ctx, session, counts, wide, width)
    left = [BarItem(line(" ", ("dnet", "accent bold"), " "), drop_order=4 if ctx.stack_scope else 0)]
    badges = [BarItem(chip) for chip in chips(session, short=not wide)]
    if session.marked_by:
        source = shorten_name(session.marked_by, _MAX_NAME if wide else 12)
        badges.insert(1, BarItem(line((f"(from {source})", "text"), " "), drop_order=0 if wide else _PROBLEM - 1))
    if clusters:
        items, current = _cluster_tabs(clusters, width), [tab.current for tab in clusters].index(True)
        switch = BarItem(
            line((ctx.hint("F6"), "strong bold"), (" next", "muted"), gap), f"key:{ctx.hint('F6')}", drop_order=4
        )
        left += [*items[:current], *badges, *items[current:], switch]
    else:
        left += badges
        if wide or not session.demo:
            left.append(BarItem(line(" " if len(left) == 1 else "", (session.context, "strong bold"), gap)))
    state = state_of(ctx.snapshot)
    left += _scope(ctx, width, gap)
    if state is LinkState.LIVE:
        left += _cluster_summary(ctx, session, counts, wide)
        left += _partial_failure(ctx, gap)
        if events:
            left.append(BarItem(line(("events ", "muted"), events, gap), "events", 2))
    else:
        left.append(BarItem(_connection_problem(ctx, session, state)))
    base = "on_prodbar" if session.mark == "production" else "on_surf"
    is_fine = state is LinkState.LIVE and not ctx.snapshot.link.problem
    yields = is_fine and (ctx.stack_scope or session.demo or counts.nodes)
    status = BarItem(line(" ", connection_status(ctx, session, state), " "), drop_order=3 if yields else 0)
    right = [*_pending_items(ctx, wide), status]
    essential = [item for item in (*left, *right) if not 0 < item.drop_order < _PROBLEM]
    if len(right) > 1 and sum(line_width(item.row) for item in essential) > width:
        right = [*_pending_items(ctx, wide, short=True), status]
    lasting = sum(line_width(item.row) for item in (*left, *right) if not 0 < item.drop_order < _WITHOUT_SSH)
    if counts.services and not wide and not (lasting <= width and blocked_nodes(ctx)):
        left = _favouring_services(left, width - sum(line_width(item.row) for item in essential))
    return _keeping_outages(left, right, base, width)


def _favouring_services(items: list[BarItem], room: int) -> list[BarItem]:
    """Lets the services' label and changes outlast the other optional items, as far as they fit in ``room`` cells."""
    out: list[BarItem] = []
    for item in items:
        is_optional = item.act == "services" and item.drop_order < _PROBLEM
        room -= line_width(item.row) * is_optional
        out.append(BarItem(item.row, item.act, _PROBLEM - 1) if is_optional and room >= 0 else item)
    return out


def _keeping_outages(left: list[BarItem], right: list[BarItem], base: str, width: int) -> Header:
    """If the left side will be cut off, moves lost quorum and down nodes to the right side."""
    is_cut = sum(line_width(item.row) for item in (*left, *right) if not item.drop_order) > width
    moved = [item for item in left if is_cut and not item.drop_order and item.act in ("overview", "nodes")]
    return Header(tuple(item for item in left if item not in moved), (*moved, *right), base)


def _replay_header(ctx: RenderContext, session: Session | Banner, counts: Counts, wide: bool, width: int) -> Header:
    """Builds the header line shown while a recording is being replayed.

    It starts with a highlighted ``REPLAY`` badge and the recorded time, so that the screen is not mistaken for a live
    cluster.
    """
    badge = line((f" << REPLAY  {date_time(ctx.now)} ", "onaccent on_chg bold"), " ")
    name = shorten_name(session.replay_of or session.context, _MAX_NAME if wide else 12)
    left = [BarItem(badge), *map(BarItem, chips(session, short=not wide))]
    if wide or not session.demo:
        left.append(BarItem(line((name, "strong bold"), "   " if wide else "  ")))
    left += _scope(ctx, WIDE_HEADER if wide else 50, "  ")
    left += _cluster_summary(ctx, session, counts, wide)
    source = shorten_name(session.endpoint, _MAX_NAME) if session.replay and session.replay.is_file else "recording"
    status = line((f" {source}, " if wide else " ", "muted"), ("not live", "chg bold"), " ")
    return _keeping_outages(left, [BarItem(status, drop_order=1)], "on_replaybar", width)


def worst_state(snapshot: Snapshot, now: float) -> str:
    """Returns a cluster's overall health as a colour name: ``err``, ``warn``, ``chg`` (connecting) or ``ok``."""
    state = state_of(snapshot)
    if state is not LinkState.LIVE:
        return "chg" if state is LinkState.CONNECTING else "err"
    worst = {str(finding.severity) for finding in findings(snapshot, now)[:1]}
    if "err" in worst:
        return "err"
    return "warn" if "warn" in worst or snapshot.link.problem or snapshot.manager_problem else "ok"


def _cluster_tabs(clusters: Sequence[ClusterTab], width: int) -> list[BarItem]:
    """Returns a header item for each open cluster. Together they take about half of ``width``.

    The names of the clusters that are not on screen are shortened to fit, down to just their health symbols.
    """

    names = [tab.name for tab in clusters]

    def item(tab: ClusterTab, cells: int) -> BarItem:
        name = shorten_name(tab.name, _MAX_NAME if tab.current else cells, names) if tab.current or cells else ""
        symbol = sym(_SYMBOLS[tab.state])
        if tab.current:
            return BarItem(line((f" {symbol} {name} ", "text bold reverse"), "  "))
        row = line((symbol, tab.state), (f" {name}" if name else "", "muted"), ("?" * tab.pending, "warn bold"), "  ")
        return BarItem(row, f"cluster:{tab.name}")

    for cells in (_MAX_NAME, 16, 12, 8, 5, 0):
        items = [item(tab, cells) for tab in clusters]
        if sum(line_width(one.row) for one in items) <= width // 2:
            break
    return items


def _pending_items(ctx: RenderContext, wide: bool, *, short: bool = False) -> list[BarItem]:
    """Returns the header bar's notices, such as ``join pending``, ``1 pending login`` and ``ssh 5 of 7``.

    They show hosts that are still joining the swarm, prompts that the user has not answered, and how many nodes are
    connected over SSH or through dnet-tui's relay service.
    """
    out: list[BarItem] = []
    if ctx.joining:
        label = f"join of {ctx.joining[0]} pending" if wide and len(ctx.joining) == 1 else "join pending"
        out.append(BarItem(line((f" {sym('look')} {label}", "warn bold"), ("  :join", "strong bold"), "  ")))
    if ctx.is_maintenance_paused():
        out.append(BarItem(line((f" {sym('look')} paused", "warn bold"), ("  :maintenance", "strong bold"), "  ")))
    counts = {"confirmation": len(ctx.pending_confirmations), "login": logins_waiting(ctx)}
    linked = linked_nodes(ctx)
    if any(counts.values()):
        key = ctx.hint("A")
        text = ", ".join(plural(count, f"pending {noun}") for noun, count in counts.items() if count)
        text = plural(sum(counts.values()), "prompt") if short else text
        out.append(
            BarItem(line((f" {sym('look')} {text}", "warn bold"), " ", ctx.key_hint("A", "open"), "  "), f"key:{key}")
        )
    if linked:
        out.append(BarItem(line((f" {link_summary(ctx, short=not wide)}", "warn"), " "), "nodes"))
    links = ctx.snapshot.links
    links = {id: links[id] for id in links.keys() - linked} if linked else links
    if links and ctx.ssh_enabled:
        live = sum(1 for link in links.values() if link.state is LinkState.LIVE)
        ratio = f"{live} of {len(links)}" if wide else f"{live}/{len(links)}"
        color = "" if live == len(links) else "warn"
        out.append(BarItem(line((" ssh ", "muted"), (ratio, color), " "), "nodes", drop_order=1))
    return out


def _scope(ctx: RenderContext, width: int, gap: str) -> list[BarItem]:
    scope, key = ctx.stack_scope, ctx.hint("#")
    if not scope and not ctx.snapshot.stacks:
        return []
    name = (shorten_name(scope, max(12, width // 3 - 4), ctx.snapshot.stacks), "accent bold") if scope else (ALL, "")
    noun = "stack: " if ctx.snapshot.in_swarm else "project: "
    return [BarItem(line(ctx.key_hint("#", noun), name, gap), f"key:{key}", 0 if scope else 4)]


def chips(session: Session | Banner, *, short: bool) -> list[Line]:
    """Returns the header's badges, such as ``DEMO``, ``PRODUCTION`` or ``READ-ONLY``, each followed by a space."""
    out: list[Line] = []
    if session.demo:
        out.append(line((" DEMO ", "onaccent on_accent bold"), " "))
    if session.mark == "production":
        out.append(line((" PROD " if short else " PRODUCTION ", "strong on_prodbg bold"), " "))
    elif session.mark == "staging":
        out.append(line((" STAGE " if short else " STAGING ", "strong on_stagebg bold"), " "))
    if isinstance(session.readonly, str):
        out.append(line((" BAD CONFIG " if short else " INVALID CONFIG ", "onaccent on_err bold"), " "))
    if session.readonly and session.replay is None:
        out.append(line((" READ-ONLY ", "text bold reverse"), " "))
    return out


def connection_status(ctx: RenderContext, session: Session | Banner, state: LinkState) -> Line:
    """Returns the connection status for the right end of the header, such as ``live`` or ``stale 12s``."""
    link = ctx.snapshot.link
    match state:
        case LinkState.LIVE if link.problem:
            return line((f"{sym('look')} partly stale", "warn bold"))
        case LinkState.LIVE if session.demo:
            return line((sym("ok"), "accent"), " simulated")
        case LinkState.LIVE:
            return line((sym("ok"), "ok"), " live")
        case LinkState.STALE:
            return line((f"{sym('look')} stale {_since(ctx, link)}", "warn bold"))
        case LinkState.CONNECTING:
            return line((f"{sym('changing')} connecting", "chg"), f" {_since(ctx, link)}" if link.since else "")
        case _:
            return line(("? not connected", "muted"))


def _since(ctx: RenderContext, link: Link) -> str:
    return duration(int(max(0.0, ctx.now - link.since)))


def _connection_problem(ctx: RenderContext, session: Session | Banner, state: LinkState) -> Line:
    link = ctx.snapshot.link
    where = link.endpoint or session.endpoint
    fail = sym("fail")
    match state:
        case LinkState.CONNECTING:
            return line((" contacting ", "muted"), where)
        case LinkState.DENIED:
            return line((f" {fail} ", "err"), ("permission denied", "err bold"))
        case LinkState.UNREACHABLE:
            return line((f" {fail} ", "err"), ("no engine", "err bold"), (f" at {where}", "muted"))
    text = f" for {_since(ctx, link)}; {states.as_clause(link.problem) or where}"
    if link.next_try is not None:
        left = link.next_try - ctx.now
        text += f"; retry in {duration(int(left))}" if left >= 1 else "; retrying now"
        if link.attempt > 1:
            text += f", {ordinal(link.attempt)} attempt"
    return line((f" {fail} ", "err"), ("disconnected", "err bold"), (text, "muted"))


def _cluster_summary(ctx: RenderContext, session: Session | Banner, counts: Counts, wide: bool) -> list[BarItem]:
    snapshot = ctx.snapshot
    gap = "   " if wide else "  "
    out = [BarItem(row, drop_order=0 if snapshot.failover else 2) for row in [_local_node(ctx, wide)] if row]
    if session.replay is not None and not wide:
        out = []  # make room for the replayed time
    elif session.demo:
        note = "simulated swarm; nothing here is real" if wide else "simulated swarm"
        out.append(BarItem(line((note, "muted"), gap), drop_order=1))
    if snapshot.engine is not None and not snapshot.in_swarm:
        out.append(BarItem(line((f"{sym('look')} no swarm", "warn"), gap)))
        if snapshot.containers:
            running = sum(1 for one in snapshot.containers.values() if one.state == "running")
            text = f"{running} of {len(snapshot.containers)} running"
            out.append(BarItem(line(("containers ", "muted"), text, gap), "containers", 3))
        return out
    if snapshot.in_swarm and not snapshot.is_manager:
        state = snapshot.engine.swarm.state if snapshot.engine is not None else ""
        label = {"locked": "locked", "pending": "joining"}.get(state, "not a manager")
        out.append(BarItem(line((f"{sym('look')} {label}", "warn bold"), gap)))
        return out
    out += _quorum(ctx, wide, gap)
    if snapshot.nodes and (wide or not counts.nodes):
        out.append(BarItem(line(("nodes ", "muted"), f"{len(snapshot.nodes):,}", gap), "nodes", 2))
    for state, color, count in counts.nodes if wide else by_class(counts.nodes):
        out.append(_problem(f"{plural(count, 'node')} {state}", color, "nodes", gap))
    if blocked := len(blocked_nodes(ctx)):
        # The key opens waiting prompts first.
        act = "nodes" if ctx.pending_confirmations or logins_waiting(ctx) else f"key:{ctx.hint('A')}"
        out.append(BarItem(line((f"{blocked:,} without SSH", "warn bold"), " "), act, _WITHOUT_SSH))
        hint = () if act == "nodes" else line("(", ctx.key_hint("A", "connect"), ") ")
        out += [BarItem(hint, act, 2), BarItem(line(gap[1:]), act, _WITHOUT_SSH)]
    if (snapshot.services or Kind.SERVICE in snapshot.listed) and (wide or not counts.services):
        out.append(BarItem(line(("services ", "muted"), f"{len(snapshot.services):,}", gap), "services", 2))
    elsewhere = [state for state, stack in counts.stacks if ctx.stack_scope not in ("", stack)]
    inside = tuple((s, color, n) for s, color, count in counts.services if (n := count - elsewhere.count(s)))
    if inside and not wide:
        out.append(BarItem(line(("services: ", "muted")), "services", 2))
    for state, color, count in inside if wide else by_class(inside):
        out.append(_problem(f"{count:,} {state}", color, "services", gap))
    if colors := [color for color in map(severity, elsewhere) if color in ("err", "warn")]:
        text = plural(len(colors), "problem") if wide or not inside else f"{len(colors):,}"
        out.append(_problem(f"{text} elsewhere", "err" if "err" in colors else "warn", "services", gap))
    return out


def _problem(text: str, color: str, view: str, gap: str) -> BarItem:
    """Returns a count of problems. When space runs out, the least severe one is hidden first."""
    order = {"chg": 2, "warn": _PROBLEM}.get(color, 0 if view == "nodes" else _PROBLEM + 1)
    return BarItem(line((f"{sym(_SYMBOLS[color])} {text}", color), gap), view, order)


def _partial_failure(ctx: RenderContext, gap: str) -> list[BarItem]:
    """Returns a warning for the header bar if the engine is connected but some API requests fail.

    The warning names those requests. The list is empty if none fail.
    """
    problem = states.as_clause(ctx.snapshot.link.problem)
    return [BarItem(line((f"{sym('look')} ", "warn"), (problem, "warn"), gap))] if problem else []


def _local_node(ctx: RenderContext, wide: bool) -> Line:
    engine = ctx.snapshot.engine
    if engine is None:
        return ()
    node = ctx.snapshot.nodes.get(ctx.snapshot.node_id)
    name = node.hostname if node and node.hostname else engine.name
    if not name:
        return ()
    managers = (one.hostname for one in ctx.snapshot.nodes.values() if one.role == "manager")
    name = shorten_name(name, max(_MAX_NAME, width_without_domains([name]) if wide else 0), managers)
    role = (" (leader)" if wide and node and node.is_leader else "", "muted")
    how, style = ("via ", "warn") if ctx.snapshot.failover else ("on ", "")
    return line((how, "muted"), (name, style), role, "   " if wide else "  ")


def _quorum(ctx: RenderContext, wide: bool, gap: str) -> list[BarItem]:
    status = quorum(ctx.snapshot)
    problem = ctx.snapshot.manager_problem
    if not status.managers and not problem:
        return []
    if not status.held or problem:
        locked = ctx.snapshot.engine is not None and ctx.snapshot.engine.swarm.state == "locked"
        label = "locked" if locked else "no quorum"
        show_count = wide and not locked and status.managers
        up = f" {status.reachable} of {status.managers} managers up" if show_count else ""
        return [BarItem(line((f"{sym('fail')} {label}", "err bold"), (up, "muted"), gap), "overview")]
    text = f"{status.reachable} of {plural(status.managers, 'manager')} up"
    if status.reachable < status.managers:
        return [BarItem(line((f"{sym('look')} {text}", "warn bold"), gap), "overview", _PROBLEM)]
    return [BarItem(line((sym("ok"), "ok"), f" {text}", gap), "overview", 2)] if wide else []


def folded_events(new: int) -> str:
    """Formats the number of unseen events for the header, such as ``3 new``; empty for 0.

    The header shows this when there is no room for the events pane.
    """
    return plural(new, "new", "new") if new else ""


def tab_items(active: str, width: int) -> list[BarItem]:
    """Returns the items of the tab bar, with the entry of the view ``active`` highlighted."""
    return [
        BarItem(
            ((key + label, "onaccent on_accent bold"),) if on else ((key, "faint"), (label, "muted")), f"tab:{view}"
        )
        for view, key, label, on in tabs.tab_labels(active, width)
    ]
