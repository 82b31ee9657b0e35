"""The table of ``:doctor``.

It shows the problems found and their fixes, skipped nodes, passed checks and node-to-node connectivity.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING

from msgspec import Struct
from msgspec.structs import replace

from backends.model import Key, Kind, Value
from backends.util.wording import listing, plural
from tui.text.ago import clock
from tui.text.fit import wrap_line, wrapped
from tui.text.span import Line, line, muted
from tui.text.symbols import bullet, sym
from tui.views.details.command import command_lines
from tui.views.details.sheet import Sheet, filled, grid, one_row
from tui.views.render import Detail, RenderContext
from tui.views.tables.spec import Column, TableSpec

if TYPE_CHECKING:
    from backends.diagnosis.doctor.examine import DoctorReport
    from backends.diagnosis.doctor.history import Run
    from backends.diagnosis.faults.fault import NetworkFault

#: Width of the first column.
_CAUSE_WIDTH = 22
_RESULT_TEXTS = {"lost": "sent but not received", "filtered": "blocked by the target's firewall"}


class DoctorRow(Struct, frozen=True):
    """A row in the results of ``:doctor``.

    The row shows either one problem or a summary, such as "12 checks passed".
    """

    topic: str
    """The ID of a fault's cause, or of a summary row."""
    text: str
    symbol: str
    fault: NetworkFault | None = None
    position: int = 0

    @property
    def key(self) -> Key:
        return Key(Kind.ENGINE, f"doctor/{self.position if self.fault is None else '/'.join(self.fault.identity)}")


class DoctorResult(Value, frozen=True, kw_only=True):
    """The report of ``:doctor``, with the history of earlier runs."""

    report: DoctorReport
    runs: tuple[Run, ...] = ()

    def rows(self) -> Iterable[DoctorRow]:
        """Returns the table rows for a swarm network check: the problems found, worst first, then a summary."""
        report = self.report
        rows = [DoctorRow(f.cause.value, f.message, "look" if f.is_minor else "fail", f) for f in report.faults]
        if unseen := self.unprobed:
            rows.append(DoctorRow("partial", f"{listing(list(unseen), 4)} could not be probed", "unknown"))
        if note := report.one_shot_note:
            rows.append(DoctorRow("fallback", note, "unknown"))
        if report.manager_problem:
            rows.append(DoctorRow("partial", f"Only this node was checked. {report.manager_problem}", "unknown"))
        if checks := report.port_checks:
            passed = sum(result == "ok" for result in checks.values())
            text = f"{passed} of {plural(len(checks), 'port check')} passed"
            symbol = "check" if passed == len(checks) else "fail" if report.faults else "look"
            text += "; the failures were not confirmed" * (symbol == "look")
            rows.append(DoctorRow("ports", text, symbol))
        if report.passed:
            rows.append(DoctorRow("passed", f"{plural(len(report.passed), 'check')} passed", "check"))
        rows.append(DoctorRow("history", self._history_summary(), "ended"))
        return [replace(row, position=position) for position, row in enumerate(rows)]

    @property
    def unprobed(self) -> dict[str, str]:
        """The nodes on which dnet-tui could not run its network checks, as ``{node name: reason}``."""
        return {name: one.reason for name, one in self.report.nodes.items() if one.method is None}

    def _history_summary(self) -> str:
        from backends.diagnosis.doctor.history import changes_since

        if not self.runs:
            return "no earlier runs recorded"
        new, resolved = changes_since(self.runs[0], self.report.faults)
        changes = f"{new} new, {resolved} resolved" if new or resolved else "nothing new"
        return f"{changes} since the last run ({len(self.runs)} saved)"


def _cause(row: DoctorRow, _: RenderContext) -> Line:
    symbol, style = bullet(row.symbol)
    return ((symbol + row.topic, style),)


def _since(fault: NetworkFault, result: DoctorResult, ctx: RenderContext) -> Line:
    from backends.diagnosis.doctor.history import first_seen

    at = first_seen(fault, result.runs)
    if at is None:
        return (("new since the last run" if result.runs else "found in this run", "strong"),)
    return ((f"first seen {clock(at, ctx.now)}", ""),)


def _detail(row: DoctorRow, result: DoctorResult, ctx: RenderContext, cells: int) -> Detail:
    """Renders the detail pane for a row in the report of ``:doctor``.

    For a problem, it shows what was observed and how to fix it. Other rows show more of the report, such as the list of
    checks that passed.
    """
    sheet, fault = Sheet(ctx, cells), row.fault
    if fault is not None:
        sheet.text((row.text, "strong bold"))
        sheet.gap()
        sheet.fact("cause", fault.cause.value)
        sheet.fact("where", fault.location_text)
        sheet.fact("since", _since(fault, result, ctx))
        sheet.section("Evidence", *fault.evidence, hang=2)
        if fault.fix:
            sheet.head("Fix", ctx.key_hint("c", "copy"))
            sheet.note(f"on {fault.fix.node}" if fault.fix.node else "on a manager")
            sheet.rows += command_lines(str(fault.fix), cells, "strong")
        fix = f"{fault.fix}{f'   (on {fault.fix.node})' if fault.fix.node else ''}"
        compact = (
            *wrap_line(line(row.text), cells)[:2],
            *(one_row("evidence" if at == 0 else "", text) for at, text in enumerate(fault.evidence[:2])),
            *([one_row("fix", fix)] if fault.fix else ()),
        )
        return Detail(fault.location_text, sheet.lines, filled(compact, cells), str(fault.fix))
    if row.topic == "ports":
        sheet.rows += matrix(result.report, cells)
    elif row.topic == "passed":
        for text in result.report.passed:
            sheet.text(bullet("check"), text, hang=2)
    elif row.topic == "fallback":
        sheet.text(row.text)
    elif row.topic == "partial":
        sheet.text(result.report.manager_problem)
        for name, reason in result.unprobed.items():
            sheet.fact(name, reason)
    else:
        for run in result.runs:
            sheet.fact(clock(run.at, ctx.now), plural(len(run.findings), "finding"))
            for text in run.findings:
                sheet.note(text, indent=2, hang=2)
    return Detail(row.topic, sheet.lines)


def matrix(report: DoctorReport, cells: int) -> list[Line]:
    """Renders a grid that shows which nodes can reach each other, followed by a list of the failed port tests.

    A cell shows a failure if any tested port between its two nodes failed.
    """
    names = list(report.nodes)
    by_pair: dict[tuple[str, str], dict[str, str]] = {}
    for (source, target, port), result in report.port_checks.items():
        by_pair.setdefault((source, target), {})[port] = result
    rows: list[list[Line | str]] = []
    for number, source in enumerate(names, 1):
        row: list[Line | str] = [f"{number:>2} {source}"]
        for target in names:
            results = set(by_pair.get((source, target), {}).values())
            sign = ("thin", "line") if source == target else ("unknown", "muted")
            if results:
                sign = ("check", "ok") if results == {"ok"} else ("fail", "err")
            row.append(((sym(sign[0]), sign[1]),))
        rows.append(row)
    lines = list(grid(["from     to", *(str(number) for number in range(1, len(names) + 1))], rows, cells, "l"))
    ports = dict.fromkeys(port for _, _, port in report.port_checks)
    lines += [(), *wrapped(f"Tested in both directions: {listing(list(ports), 9)}.", cells, "muted")]
    for (source, target), by_port in by_pair.items():
        for port, result in by_port.items():
            if result != "ok":
                lines += wrapped(f"{source} → {target}, {port}: {_RESULT_TEXTS.get(result, result)}", cells, "err")
    return lines


def summary(result: DoctorResult, cells: int) -> list[Line]:
    """Renders the swarm network checks that passed, and a matrix of which nodes can reach each other."""
    room = max(24, cells // 3)
    passed = [line(bullet("check"), f"{text:<{room - 2}}"[: room - 2]) for text in result.report.passed]
    rows = [line(*passed[at : at + 3]) for at in range(0, len(passed), 3)]
    return [*rows, (), *matrix(result.report, cells)] if result.report.port_checks else rows


def doctor_table(get_result: Callable[[], DoctorResult | None]) -> TableSpec[DoctorRow]:

    def detail(row: DoctorRow, ctx: RenderContext, cells: int) -> Detail:
        result = get_result()
        return _detail(row, result, ctx, cells) if result is not None else Detail("", ())

    return TableSpec(
        id="doctor",
        title="Doctor",
        rows=lambda _, __: result.rows() if (result := get_result()) else (),
        subject=lambda _: None,
        affected=lambda _, __, ___: (),
        columns=(
            Column("cause", "", _CAUSE_WIDTH, _cause, lambda r, ctx: r.position, keep=True),
            Column(
                "what", "", 0, lambda r, ctx: r.text if r.fault else muted(r.text), truncate="w", keep=True, wraps=True
            ),
        ),
        order=("cause",),
        extra_lines=lambda *_: (),
        haystack=lambda r, ctx: f"{r.topic}\n{r.text}",
        fault=lambda r, ctx: r.fault is not None,
        detail=detail,
        empty=("No checks run yet.", "Press r to check the networks of all nodes."),
        cursor_stays_on_top=True,
        shows_ages=False,
    )


#: An empty instance of the table, from which key bindings and help are generated.
DOCTOR = doctor_table(lambda: None)
