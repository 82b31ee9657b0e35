"""Renders the result of a connectivity test: whether it passed, the suggested fix, and each hop's results."""

from __future__ import annotations

from collections.abc import Sequence

from backends.diagnosis.faults.fault import NetworkFault
from backends.diagnosis.trace.report import HopResult, TracedPath, TraceHop, TraceReport, TraceVerdict
from backends.util.wording import listing, plural
from tui.text.fit import cut_line, fit, line_width, width, wrap
from tui.text.names import shorten_line, shorten_names
from tui.text.span import Line, line
from tui.text.symbols import sym
from tui.views.details.sheet import Sheet, commas, spaced
from tui.views.render import RenderContext

_SIGNS = {HopResult.PASS: ("ok", "ok"), HopResult.FAIL: ("fail", "err"), HopResult.UNKNOWN: ("unknown", "muted")}
_VERDICTS = {
    TraceVerdict.REACHED: ("ok", "ok", "reachable"),
    TraceVerdict.BLOCKED: ("fail", "err", "unreachable"),
    TraceVerdict.UNKNOWN: ("unknown", "warn", "unknown"),
}
#: Width of the label column, in cells.
_LABEL = 8
#: Maximum number of other paths listed.
_MAX_OTHER_PATHS = 12


def trace_lines(report: TraceReport, ctx: RenderContext, cells: int, fix_key: str = "") -> Sequence[Line]:
    """Renders the result of a connectivity test: the verdict, the cause of a failure, its fix, and each hop.

    ``fix_key`` is the keyboard shortcut that runs the fix; empty if running it is not allowed.
    """
    sheet, fault = Sheet(ctx, cells, label=_LABEL), report.fault
    sign, style, label = _VERDICTS[report.verdict]
    sheet.text((f"{sym(sign)} {label}", f"{style} bold"), "  ", (report.message, "strong bold"), hang=2)
    if fault is not None:
        sheet.fact("cause", fault.cause.value)
        _fix(sheet, fault, report, fix_key)
    sheet.fact("also", report.impact)
    for remark in report.remarks:
        sheet.fact("remark", (remark.message, "warn"), (f"  {remark.cause.value}", "muted"))
        for text in remark.evidence:
            sheet.fact("", (text, "muted"))
        _fix(sheet, remark, report, fix_key)
    # Skipped nodes usually explain an unknown verdict, so they are shown next to it.
    unknown = report.verdict is TraceVerdict.UNKNOWN
    if unknown:
        _skipped(sheet, report)
    sheet.gap()
    sheet.rows += _drawing(report.first, cells)
    passed, failed, unsure = (sum(hop.result is result for hop in report.first.hops) for result in HopResult)
    sheet.head(
        "Hops", commas(f"{passed} passed", f"{failed} failed" if failed else "", f"{unsure} unknown" if unsure else "")
    )
    names = max((width(hop.name) for hop in report.first.hops), default=0)
    for number, hop in enumerate(report.first.hops, 1):
        sheet.rows += _hop(number, hop, names, cells)
    _other_paths(sheet, report)
    _tested(sheet, report)
    if not unknown:
        _skipped(sheet, report)
    return sheet.lines


def fixable(report: TraceReport) -> NetworkFault | None:
    """Returns the problem in a connectivity test's report for which the user is offered a fix.

    This is the cause of the failure, if one was found. Otherwise, it is the first of the report's remarks that has a
    fix.
    """
    return report.fault or next((remark for remark in report.remarks if remark.fix), None)


def _fix(sheet: Sheet, fault: NetworkFault, report: TraceReport, key: str) -> None:
    if not fault.fix:
        if fault is report.fault:  # the hop repeats it, but may be off the screen
            sheet.fact("fix", fault.fix.warning)
        return
    fix = line((str(fault.fix), "accent"), line(("   on ", "muted"), fault.fix.node) if fault.fix.node else line())
    run = line("  ", (key, "strong bold"), (" run", "muted")) if key else line()
    hints = line(sheet.ctx.key_hint("c", "copy"), run) if fault is fixable(report) else line()
    fits = _LABEL + line_width(fix) + 3 + line_width(hints) <= sheet.cells
    sheet.facts("fix", (spaced(fix, hints),) if fits else (fix, hints))
    if fault.fix.warning not in fault.evidence:
        sheet.fact("", (fault.fix.warning, "warn"))


def _drawing(path: TracedPath, cells: int) -> list[Line]:
    """Draws a traced network path as a line with a symbol per hop; the line is dashed after the hop that fails."""
    ends = cells - 6 - 3 * len(path.hops)
    names = shorten_names(
        (path.source, path.target), max(16, ends // 2, ends - min(map(width, (path.source, path.target))))
    )
    source, target = names[path.source], names[path.target]
    room = cells - width(source) - width(target) - 4
    step = min(12, (room - len(path.hops)) // (len(path.hops) + 1))
    if step < 2 or not path.hops:
        return []
    out: list[tuple[str, str]] = [(source, "strong bold"), (" ├", "line")]
    broken = False
    for hop in path.hops:
        sign, style = _SIGNS[hop.result]
        out += [((sym("gap") if broken else sym("heavy")) * step, "line" if broken else "muted"), (sym(sign), style)]
        broken = broken or hop.result is HopResult.FAIL
    out += [((sym("gap") if broken else sym("heavy")) * step, "line" if broken else "muted"), ("┤ ", "line")]
    return [cut_line((*out, (target, "strong bold")), cells)]


def _hop(number: int, hop: TraceHop, names: int, cells: int) -> list[Line]:
    """Renders one hop of a connectivity trace: one row if its test passed, otherwise the full test results."""
    sign, style = _SIGNS[hop.result]
    status = (f"{hop.result.value:<7}", style if style == "err" else "muted")
    name = fit(((hop.name, "bold" if style == "err" else ""),), names)
    head = line(f"{number:>2} ", (sym(sign), style), " ", status, " ", name, " ")
    room = cells - line_width(head)
    if hop.result is HopResult.PASS:
        time = f"{hop.ms:.1f} ms" if hop.ms and width(hop.evidence) + 10 <= room else ""
        return [line(head, *shorten_line(spaced(hop.evidence, (time, "muted")), room))]
    pad = " " * line_width(head)
    rows = [(text, "") for text in wrap(hop.evidence, room)]
    rows += [(text, "muted") for more in hop.details if more != hop.evidence for text in wrap(more, room)]
    return [line(head if index == 0 else pad, row) for index, row in enumerate(rows)]


def _other_paths(sheet: Sheet, report: TraceReport) -> None:
    """Adds the "Other paths" section to the report of a connectivity test.

    The report focuses on one source and destination. This section has a row for each other pair that was tested. Seeing
    which pairs work helps the user locate the problem.
    """
    others = report.paths[1:]
    if not others:
        return
    sheet.head("Other paths", plural(len(others), "path"))
    for path in others[:_MAX_OTHER_PATHS]:
        sign, style, label = _VERDICTS[path.verdict]
        why = path.fault.message if path.fault is not None and path.fault.message != report.message else ""
        same = "same cause" if path.fault is not None and not why else why
        ends = line((sym(sign), style), f" {path.source} {sym('to')} {path.target}")
        sheet.text(spaced(ends, label, same), hang=2)
    sheet.more(len(others) - _MAX_OTHER_PATHS)


def _tested(sheet: Sheet, report: TraceReport) -> None:
    """Adds a row that lists the nodes on which a connectivity test ran, and how each was accessed."""
    sheet.gap()
    names = sheet.ctx.snapshot.node_name
    probed = [
        f"{names(node.node_id) or 'this machine'} ({node.method})" for node in report.nodes if node.method is not None
    ]
    sheet.fact("tested", (f"on {listing(probed, 8)}" if probed else "", "muted"))


def _skipped(sheet: Sheet, report: TraceReport) -> None:
    for node in report.nodes:
        if node.method is None:
            sheet.fact("skipped", (f"{sheet.ctx.snapshot.node_name(node.node_id)}: {node.reason}", "warn"))
