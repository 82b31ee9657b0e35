"""Renders the page for adding machines to the swarm: each machine's checks, problems to fix and progress."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from types import MappingProxyType

from backends.model import Node
from backends.operations.joining.checks import Check, CheckState, new_node_warning
from backends.operations.joining.join_queue import JoinCandidate
from backends.operations.joining.ports import GOSSIP_PORT, Probe, Reachability
from tui.text.ago import duration, plural
from tui.text.fit import cut_line, fit, wrap, wrap_line
from tui.text.hints import keys
from tui.text.line_edit import LineEdit
from tui.text.names import fit_names, shorten_name
from tui.text.span import BLANK, Line, Span, line
from tui.text.symbols import bullet, sym
from tui.views.details.machines.join_progress import command_rows, joining_rows, paragraph, rule
from tui.views.details.machines.tokens import MANAGER, WORKER, RevealedToken, problem_rows, secret_rows
from tui.views.details.sheet import field_row
from tui.views.render import RenderContext

#: Minimum page width at which each check shows a short text next to its symbol.
WIDE = 130

_MARKS = {
    CheckState.OK: ("check", "ok"),
    CheckState.WARN: ("look", "warn"),
    CheckState.FAIL: ("fail", "err"),
    CheckState.STOP: ("fail", "err"),
    CheckState.UNKNOWN: ("unknown", "muted"),
    CheckState.WAIT: ("changing", "chg"),
}
#: (check ID, heading, width) of the columns on a wide screen.
_WIDE_COLUMNS: tuple[tuple[str, str, int], ...] = (
    ("ssh", "SSH", 9),
    ("engine", "ENGINE", 12),
    ("swarm", "SWARM", 9),
    ("name", "NAME", 8),
    ("clock", "CLOCK", 10),
    ("managers' port", "", 8),
    ("7946/tcp", "7946 TCP", 10),
    ("7946/udp", "7946 UDP", 10),
    ("data", "UDP", 10),
    ("modules", "MODULES", 9),
)
#: A narrow screen has one column for all ports, which shows their worst result.
_NARROW_COLUMNS = tuple(
    (id, id.upper(), len(id) + 1) for id in ("ssh", "engine", "swarm", "name", "clock", "ports", "modules")
)
#: Columns whose port depends on the swarm's settings: (protocol, index of the check, default ID).
_CONFIGURABLE_PORTS = MappingProxyType({"managers' port": ("/tcp", 0, "2377/tcp"), "data": ("/udp", -1, "4789/udp")})


@dataclass(frozen=True, slots=True)
class Candidates:
    """State of the page that joins new machines to the swarm: the machines, the cursor and the input line."""

    rows: Sequence[JoinCandidate]
    at: int = 0
    """Index of the row under the cursor."""
    edit: LineEdit | None = None
    """The input line for adding a machine; ``None`` while the list has focus."""
    problem: str = ""
    """Validation error for the input line."""
    suggestions: Sequence[str] = ()
    """Hosts from ssh_config that match the typed text."""
    hidden: bool = False
    """True while another page has focus. The cursor is then hidden."""


def status_line(row: JoinCandidate, short: bool = False) -> Line:
    """Formats the status of a machine that is being added to the swarm, such as ``● ready to join``.

    ``short`` abbreviates the text.
    """
    stops = sum(check.state in (CheckState.STOP, CheckState.FAIL) for check in row.checks)
    symbol, text, abbreviation = {
        "ready": ("ok", "ready to join", ""),
        "failed checks": ("fail", plural(stops, "problem"), f"{stops} to fix"),
        "refused": ("fail", "cannot join", "refused"),
        "checking": ("changing", "checking", ""),
        "joining": ("changing", "joining", ""),
        "joined": ("ok", "joined", ""),
        "pending": ("look", "no result yet", "pending"),
        "gave up": ("fail", "join failed", "failed"),
        "failed": ("fail", "not joined", "failed"),
        "ended": ("ended", "join cancelled", "ended"),
    }[row.status]
    if row.join_when_ready:
        text = "joins when ready"
    if short:
        text = abbreviation or text.split()[0]
    mark, style = bullet(symbol)
    return ((mark, style), (text, style if style in ("err", "warn") else ""))


def invitation_rows(
    role: str, secrets: RevealedToken, arrived: Sequence[Node], ctx: RenderContext, cells: int, *, brief: bool
) -> list[Line]:
    """Renders the command that joins a machine without SSH, and the nodes that have ``arrived`` meanwhile."""
    labels = {
        "copy": f"copy the {role} command",
        "show": "hide it" if secrets.which else "show it",
        "role": f"for a {MANAGER if role == WORKER else WORKER}",
    }
    hints = keys(*((ctx.keys.get(f"invite.{name}", ""), label) for name, label in labels.items()))
    news = problem_rows(secrets, cells - 2)
    warning = "" if brief else new_node_warning(Node(id="joining", role=role, os="linux"), ctx.snapshot)
    caution = [*paragraph(warning, "warn", cells), BLANK] if warning else []
    for node in arrived:
        mark = bullet("ok" if node.state == "ready" else "changing")
        news.append(line("  ", mark, (node.name, "strong bold"), f" has joined as a {node.role}: {node.state}"))
    if brief:
        return [line(("  Without SSH: ", "muted"), hints), *news]
    command = secret_rows(role, f"Run this on the new {role}", secrets, ctx, cells)
    news = news or [line("  ", bullet("changing"), ("waiting for a new node", "muted"))]
    return [
        BLANK,
        *caution,
        *command,
        line("  ", hints),
        BLANK,
        *news,
        BLANK,
        rule("Or join it over SSH", "", cells - 2),
    ]


def join_rows(candidates: Candidates, ctx: RenderContext, cells: int) -> tuple[list[Line], int]:
    """Renders the page for adding machines to the swarm, ``cells`` columns wide.

    Returns the rows and the index of the row with the cursor.
    """
    out: list[Line] = [BLANK]
    if candidates.edit is not None:
        out += _input_rows(candidates, cells)
    if not candidates.rows:
        return [*out, *_empty_rows(cells)], 1
    wide = cells >= WIDE
    out.append(cut_line(_header(candidates.rows, wide), cells))
    cursor = len(out) + (candidates.at if candidates.at < len(candidates.rows) else 0)
    names = fit_names((row.text for row in candidates.rows), 23 if wide else 15)
    for number, row in enumerate(candidates.rows):
        out.append(_row(row, names[row.text], number == candidates.at and candidates.edit is None, ctx, wide, cells))
    out.append(BLANK)
    row = candidates.rows[min(candidates.at, len(candidates.rows) - 1)]
    out += _detail_rows(row, ctx, cells)
    return out, cursor


def _input_rows(candidates: Candidates, cells: int) -> list[Line]:
    field = field_row(candidates.edit or LineEdit(), max(20, min(50, cells - 14)), hidden=False, active=True)
    out = [line(("  Machine   ", "strong bold"), field)]
    if candidates.problem:
        error_lines = wrap(f"{sym('fail')} {candidates.problem}", max(20, cells - 12))
        return [*out, *(line(" " * 12, (text, "err")) for text in error_lines), BLANK]
    hint = "user@host, or a Host from ~/.ssh/config"
    if candidates.suggestions:
        hint = "tab completes " + "  ".join(candidates.suggestions[:6])
    return [*out, cut_line(line(" " * 12, (hint, "muted")), cells), BLANK]


def _empty_rows(cells: int) -> list[Line]:
    intro = (
        "The machine's engine, clock and name are checked over SSH, as are the swarm ports in both directions. "
        "Nothing is changed until you join it. The token never appears in a command line or a file."
    )
    return paragraph(intro, "muted", min(100, cells))


def _header(rows: Sequence[JoinCandidate], wide: bool) -> Line:
    first, role = (24, 10) if wide else (16, 8)
    out: list[Span] = [("  " + "MACHINE".ljust(first) + "ROLE".ljust(role), "muted")]
    for id, heading, width in _WIDE_COLUMNS if wide else _NARROW_COLUMNS:
        port = _check_id(rows[0], id).partition("/")[0] if id in _CONFIGURABLE_PORTS else ""
        out.append((f"{port} {heading}".strip().ljust(width), "muted"))
    return tuple(out)


def _check_id(row: JoinCandidate, column: str) -> str:
    """Returns the ID of the check that a table column shows, such as ``4789/udp`` for the ``data`` column.

    The ID of a port check contains the port number, which can differ between swarms. Such a check is therefore found by
    its protocol and its position in ``row.checks``.
    """
    if column not in _CONFIGURABLE_PORTS:
        return column
    protocol, at, usual = _CONFIGURABLE_PORTS[column]
    ports = [check.id for check in row.checks if check.id.endswith(protocol)]
    return ports[at] if ports else usual


def _row(row: JoinCandidate, name: str, selected: bool, ctx: RenderContext, wide: bool, cells: int) -> Line:
    role = 10 if wide else 8
    checks = {check.id: check for check in row.checks}
    if ports := [check for check in row.checks if "/" in check.id]:
        checks["ports"] = min(ports, key=lambda check: _ORDER.get(check.state, _ORDER[CheckState.UNKNOWN]))
    name_style = "strong bold" if selected else ""
    out: list[Span] = [(f"{sym('cursor')} " if selected else "  ", "accent")]
    out += [(name, name_style), (" ", ""), (row.role.ljust(role), "" if row.role == "worker" else "strong")]
    for id, _, width in _WIDE_COLUMNS if wide else _NARROW_COLUMNS:
        out += fit(_cell(checks.get(_check_id(row, id)), wide, row, ctx), width - 1)
        out.append((" ", ""))
    out += status_line(row, short=not wide)
    return cut_line(tuple(out), cells)


def _cell(check: Check | None, wide: bool, row: JoinCandidate, ctx: RenderContext) -> Line:
    if check is None or check.state is CheckState.NONE:
        return (("·", "faint"),)
    symbol, style = _MARKS[check.state]
    if check.state is CheckState.WAIT:
        shown = f" {duration(max(0, int(ctx.now - row.since)))}" if check.id == "ssh" and wide else ""
        return ((sym(symbol), style), (shown, "muted")) if check.id == "ssh" else (("·", "faint"),)
    short = check.short if wide or check.short in ("→", "←", "⇄") else ""
    loud = style if style in ("err", "warn") else "muted"
    return ((sym(symbol), style), (f" {short}" if short else "", loud))


def _detail_rows(row: JoinCandidate, ctx: RenderContext, cells: int) -> list[Line]:
    """Renders the pre-join check results of the selected machine, worst first, and its progress if it is joining."""
    if row.progress is not None:
        findings = _findings(row, cells)
        return [*joining_rows(row, ctx, cells), *([BLANK, *findings] if findings else [])]
    name = row.name if row.name == row.text else f"{row.name}, {row.preflight.login or row.text}"
    go = ctx.keys.get("join.go", "^s")
    notes = {"failed checks": "to fix, in this order", "refused": "why it cannot join", "ready": f"{go} to join"}
    out = [rule(name, notes.get(row.status, ""), cells), BLANK]
    findings = _findings(row, cells)
    if findings:
        out += findings
    elif row.status == "ready":
        out.append(cut_line((("  All checks passed.", ""),), cells))
    else:
        out.append(cut_line((("  Checks are running; this takes a few seconds.", "muted"),), cells))
    return [*out, *_matrix(row, cells), *command_rows(row, cells)]


def _matrix(row: JoinCandidate, cells: int) -> list[Line]:
    """Renders the port test results for a machine that is about to join the swarm.

    The table has a row per swarm node and a column per port. Each cell shows whether the port is reachable inbound and
    outbound.
    """
    results = row.preflight.ports
    if results is None or not results.probes:
        return []
    ports = list(dict.fromkeys((p.port, p.protocol) for p in sorted(results.probes, key=_by_port)))
    heads = [
        f"{port} {protocol.upper()}" if port == GOSSIP_PORT or protocol == "udp" else f"{port}"
        for port, protocol in ports
    ]
    out = [BLANK, rule("Ports by node", "inbound, outbound", cells), BLANK]
    out.append(cut_line((("  " + "NODE".ljust(16) + "".join(head.ljust(11) for head in heads), "muted"),), cells))
    for node in dict.fromkeys(p.node for p in results.probes):
        own = {(p.port, p.protocol, p.inbound): p for p in results.probes if p.node == node}
        spans: list[Span] = [("  ", ""), (fit(shorten_name(node, 15, (p.node for p in results.probes)), 16), "")]
        for port, protocol in ports:
            for inbound in (True, False):
                spans += _probe_mark(own.get((port, protocol, inbound)))
            spans.append(("       ", ""))
        notes = list(dict.fromkeys(p.note for p in own.values() if p.result is not Reachability.YES and p.note))
        reason = notes[0] if len(notes) == 1 and all(p.result is Reachability.UNKNOWN for p in own.values()) else ""
        out.append(cut_line(line(*spans, (reason, "muted")), cells))
    return out


def _by_port(probe: Probe) -> tuple[bool, int, str]:
    return probe.port == GOSSIP_PORT or probe.protocol == "udp", -probe.port, probe.protocol


def _probe_mark(probe: Probe | None) -> list[Span]:
    if probe is None:
        return [("· ", "faint")]
    return [bullet({Reachability.YES: "check", Reachability.NO: "fail", Reachability.UNKNOWN: "unknown"}[probe.result])]


_ORDER = {CheckState.STOP: 0, CheckState.FAIL: 1, CheckState.WARN: 2, CheckState.UNKNOWN: 3, CheckState.OK: 4}


def _worst_first(row: JoinCandidate) -> list[Check]:
    return sorted((check for check in row.checks if check.message), key=lambda check: _ORDER.get(check.state, 5))


def _findings(row: JoinCandidate, cells: int) -> list[Line]:
    out: list[Line] = []
    number = 0
    seen: set[str] = set()
    for check in _worst_first(row):
        symbol, style = _MARKS[check.state] if check.state is not CheckState.OK else _MARKS[CheckState.UNKNOWN]
        if check.message in seen and not check.fix:
            continue  # same message for another port
        seen.add(check.message)
        label = "ports" if check.state in (CheckState.OK, CheckState.UNKNOWN) and "/" in check.id else check.id
        head = line((f"  {sym(symbol)} ", style), (label.ljust(10), style if style in ("err", "warn") else "muted"))
        for index, text in enumerate(wrap(check.message, max(20, cells - 15))):
            out.append(line(head if index == 0 else " " * 14, text))
        if check.fix:
            number += 1
            shown = line(" " * 14, (f"{number}: ", "strong bold"), ("copy   ", "muted"), (check.fix, "accent"))
            out += wrap_line(shown, cells, indent=24)
    return out


def fixes(row: JoinCandidate) -> tuple[str, ...]:
    """Returns the shell commands suggested for a machine's failed pre-join checks, in on-screen order."""
    return tuple(check.fix for check in _worst_first(row) if check.fix)
