"""Examination of all networks: findings with evidence and mend, what could not be seen, what is good, all ways."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import TYPE_CHECKING

from backends.model import Key, Kind, Snapshot, Value
from backends.state.wording import listing, plural
from tui.details.command import command_lines
from tui.details.sheet import Sheet, grid, one_row
from tui.look.symbols import sym
from tui.places import Place
from tui.tables.spec import Column, Detail, Moment, TableSpec
from tui.text.ago import clock
from tui.text.fit import width, words_within, wrap, wrap_line
from tui.text.span import Line, line

if TYPE_CHECKING:
    from backends.doctor.examine import Report
    from backends.doctor.kept import Run
    from backends.faults.fault import Fault

#: Cells of the first column, and beside the sentence.
_CAUSE, _BESIDE = 22, 28
#: Cells by which the rest of a sentence stands further in than other rows below a row, to be below its beginning.
_INDENT = 18
_WORDS = {"lost": "sent, not arrived", "filtered": "stopped by the packet filter there"}


class DoctorRow(Value, frozen=True, kw_only=True):
    """Finding, or a part of the rest of the report."""

    key: Key
    place: int
    word: str
    text: str
    tone: str = ""
    symbol: str = "check"
    fault: Fault | None = None


class Examined(Value, frozen=True, kw_only=True):
    """Report with the examinations before it."""

    report: Report
    runs: tuple[Run, ...] = ()

    def rows(self) -> Iterable[DoctorRow]:
        """Yields findings first, the worst in front."""
        from backends.doctor.examine import is_minor

        parts: list[tuple[str, str, str, str, Fault | None]] = []
        for fault in self.report.faults:
            tone, symbol = ("warn", "look") if is_minor(fault) else ("err", "fail")
            parts.append((fault.cause.value, fault.sentence, tone, symbol, fault))
        if unseen := self.unseen:
            parts.append(("in part", f"{listing(list(unseen), 4)} could not be looked into", "muted", "unknown", None))
        if self.report.blind:
            parts.append(("in part", f"Only this node was examined. {self.report.blind}", "muted", "unknown", None))
        ways = self.report.ways
        good = sum(result == "ok" for result in ways.values())
        if ways:
            whole = good == len(ways)
            text = f"{good} of {plural(len(ways), 'way')} between nodes {'are' if good != 1 else 'is'} open"
            parts.append(("ports", text, "ok" if whole else "err", "check" if whole else "fail", None))
        if self.report.good:
            parts.append(("good", f"{plural(len(self.report.good), 'check')} found nothing", "ok", "check", None))
        parts.append(("before", self._before(), "muted", "ended", None))
        for place, (word, text, tone, symbol, one) in enumerate(parts):
            key = Key(Kind.ENGINE, f"doctor/{place if one is None else one.sentence}")
            yield DoctorRow(key=key, place=place, word=word, text=text, tone=tone, symbol=symbol, fault=one)

    @property
    def unseen(self) -> dict[str, str]:
        """Why a node could not be looked into, and what would allow it, by its name."""
        return {name: one.why for name, one in self.report.nodes.items() if one.way is None}

    def _before(self) -> str:
        if not self.runs:
            return "this is the first examination kept here"
        new = [one for one in self.report.faults if one.sentence not in self.runs[0].findings]
        gone = set(self.runs[0].findings) - {one.sentence for one in self.report.faults}
        told = f"{len(new)} new, {len(gone)} gone" if new or gone else "nothing new"
        return f"{told} since the last of {plural(len(self.runs), 'examination')}"


def _since(row: DoctorRow, found: Examined, moment: Moment) -> Line:
    from backends.doctor.kept import first_seen

    at = first_seen(row.text, found.runs)
    if at is None:
        return (("new since the last examination" if found.runs else "first seen now", "strong"),)
    return ((f"first seen {clock(at, moment.now)}", ""),)


def _detail(row: DoctorRow, found: Examined, moment: Moment, cells: int) -> Detail:
    """Describes a finding, or a part of the report."""
    sheet, fault = Sheet(moment, cells), row.fault
    if fault is not None:
        sheet.text((row.text, "strong bold"))
        sheet.gap()
        sheet.fact("cause", fault.cause.value)
        sheet.fact("where", fault.place)
        sheet.fact("since", _since(row, found, moment))
        if fault.evidence:
            sheet.head("Evidence")
        for text in fault.evidence:
            sheet.text(text, hang=2)
        if fault.mend:
            sheet.head("Mend", line((moment.hint("c"), "strong bold"), (" copies", "muted")))
            sheet.text((f"on {fault.mend_on}" if fault.mend_on else "on a manager", "muted"))
            sheet.rows += command_lines(fault.mend, cells, "strong")
        mend = f"{fault.mend}{f'   (on {fault.mend_on})' if fault.mend_on else ''}"
        compact = (
            *(part for part in wrap_line(line(row.text), cells)[:2]),
            *(one_row("evidence" if at == 0 else "", text, cells=cells) for at, text in enumerate(fault.evidence[:2])),
            *([one_row("mend", mend, cells=cells)] if fault.mend else ()),
        )
        return Detail(fault.place, sheet.lines, compact, fault.mend)
    if row.word == "ports":
        sheet.rows += matrix(found.report, cells)
    elif row.word == "good":
        for text in found.report.good:
            sheet.text((f"{sym('check')} ", "ok"), text, hang=2)
    elif row.word == "in part":
        sheet.text(found.report.blind)
        for name, why in found.unseen.items():
            sheet.fact(name, why)
    else:
        for run in found.runs:
            sheet.fact(clock(run.at, moment.now), plural(len(run.findings), "finding"))
            for text in run.findings:
                sheet.text((text, "muted"), indent=2, hang=2)
    return Detail(row.word, sheet.lines)


def matrix(report: Report, cells: int) -> list[Line]:
    """Draws which node reaches which: one sign for all ports, and below what is closed."""
    names = list(report.nodes)
    found: dict[tuple[str, str], dict[str, str]] = {}
    for (source, target, port), result in report.ways.items():
        found.setdefault((source, target), {})[port] = result
    rows: list[list[Line | str]] = []
    for number, source in enumerate(names, 1):
        row: list[Line | str] = [f"{number:>2} {source}"]
        for target in names:
            results = set(found.get((source, target), {}).values())
            sign = ("thin", "line") if source == target else ("unknown", "muted")
            if results:
                sign = ("check", "ok") if results == {"ok"} else ("fail", "err")
            row.append(((sym(sign[0]), sign[1]),))
        rows.append(row)
    lines = list(grid(["from     to", *(str(number) for number in range(1, len(names) + 1))], rows, cells, "l"))
    ports = dict.fromkeys(port for _, _, port in report.ways)
    lines += [(), *(((part, "muted"),) for part in wrap(f"Tried each way: {listing(list(ports), 9)}.", cells))]
    for (source, target), results_ in found.items():
        for port, result in results_.items():
            if result != "ok":
                text = f"{source} → {target}, {port}: {_WORDS.get(result, result)}"
                lines += [((part, "err"),) for part in wrap(text, cells)]
    return lines


def summary(found: Examined, cells: int) -> list[Line]:
    """What stands below the list where there is room: all that is good, and all ways."""
    room = max(24, cells // 3)
    good = [line((f"{sym('check')} ", "ok"), f"{text:<{room - 2}}"[: room - 2]) for text in found.report.good]
    rows = [line(*good[at : at + 3]) for at in range(0, len(good), 3)]
    return [*rows, (), *matrix(found.report, cells)] if found.report.ways else rows


def doctor_table(found: Callable[[], Examined | None]) -> TableSpec[DoctorRow]:
    """The list of one report."""

    def rows(_: Snapshot, __: Place) -> Iterable[DoctorRow]:
        now = found()
        return now.rows() if now is not None else ()

    def detail(row: DoctorRow, moment: Moment, cells: int) -> Detail:
        now = found()
        return _detail(row, now, moment, cells) if now is not None else Detail("", ())

    def under(row: DoctorRow, _: Moment, cells: int) -> Sequence[Line]:
        """The rest of a sentence that did not fit."""
        beside = cells + 10 - _BESIDE
        rest = "" if width(row.text) <= beside else row.text[len(words_within(row.text, beside - 1)) :].lstrip()
        pad = " " * _INDENT
        return [line(pad, part) for part in wrap(rest, max(20, cells - _INDENT))] if rest else []

    return TableSpec(
        id="doctor",
        title="Doctor",
        kind=None,
        rows=rows,
        subject=lambda _: None,
        affected=lambda _, __, ___: (),
        columns=(
            Column(
                "cause",
                "",
                _CAUSE,
                lambda r, m: ((f"{sym(r.symbol)} ", r.tone), (r.word, r.tone)),
                lambda r, m: r.place,
                keep=True,
            ),
            Column("what", "", 0, lambda r, m: ((r.text, "" if r.fault is not None else "muted"),), cut="w", keep=True),
        ),
        order=("cause",),
        under=under,
        haystack=lambda r, m: f"{r.word}\n{r.text}",
        fault=lambda r, m: r.fault is not None,
        detail=detail,
        empty=("Nothing was examined.", "r examines the networks of all nodes."),
        follows=True,
        live=False,
    )


#: For the registry: without a report.
DOCTOR = doctor_table(lambda: None)
