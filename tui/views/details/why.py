"""Lays out the answer of ``why``, for its page and its subcommand."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from backends.diagnosis.fix import Fix, FixTarget
from backends.diagnosis.why.diagnosis import GAP, PROBABLE
from backends.model import Key, Kind, Snapshot
from backends.state.placement import NodeVerdict, Placement, Test, why_pending
from backends.state.projects import containers_of, group_name, is_standalone
from backends.state.relations import relations
from backends.util.wording import listing, plural
from tui.text.fit import fit, line_width, width, wrap, wrap_line
from tui.text.names import fit_names
from tui.text.span import Line, line, muted
from tui.text.symbols import bullet, health_state, sym
from tui.views.details.command import command_lines
from tui.views.details.errors import error_block, last_log_block
from tui.views.details.sheet import Sheet, spaced
from tui.views.render import RenderContext

if TYPE_CHECKING:
    from backends.diagnosis.why.report import WhyEntry

_TITLES = {"availability": "AVAIL"}
#: Minimum and maximum width of the column for one scheduling requirement.
_MIN_TEST_WIDTH, _MAX_TEST_WIDTH = 5, 14
_MIN_VERDICT_WIDTH = 24
#: Log lines for a single problem, and for one of several.
_LOG_LINES, _BRIEF_LOG_LINES = 12, 3
_TOO = "Change the stack's file too, or the next deploy undoes the fix:"
_DIFF_STYLES = {"+": "ok", "-": "err"}


def _members(snapshot: Snapshot, group: Key | None) -> str:
    if group is None and is_standalone(snapshot):
        return plural(len(snapshot.containers), "container")
    if group is not None and group.kind is Kind.PROJECT:
        return f"{plural(len(containers_of(snapshot, group)), 'container')} of {group_name(group)}"
    services = plural(sum(group is None or each.stack == group.id for each in snapshot.services.values()), "service")
    return f"{services} of {group.id}" if group else f"{services} and {plural(len(snapshot.nodes), 'node')}"


class WhySheet(Sheet):
    def __init__(self, ctx: RenderContext, cells: int, *, wraps_commands: bool = True) -> None:
        """In a shell, a command must stay on one line to be copied."""
        super().__init__(ctx, cells, label=10)
        self._wraps_commands = wraps_commands

    def all_fine(self, group: Key | None, running: Sequence[WhyEntry]) -> None:
        """``running`` has the members of a stack or project that run, whether they were examined or not."""
        self.text(bullet("ok"), f"no problems in {_members(self.ctx.snapshot, group)}")
        if group is None:
            self.note("That is Docker's view. To check whether a running program works, ask why of it by name.")
        self.examined_note(running)
        for entry in running:
            if entry.examination and (entry.examination.doubts or entry.examination.inaccessible):
                self.summary(entry)
                self.facts("noticed", entry.examination.doubts)
                self.facts("unchecked", entry.examination.unchecked)

    def examined_note(self, running: Sequence[WhyEntry]) -> None:
        if count := sum(entry.examination is not None for entry in running):
            total = sum(entry.is_running or entry.examination is not None for entry in running)
            self.note(f"Examined {count} of {total} that run: ports, log, peers, disks, memory and CPU.")

    def summary(self, entry: WhyEntry) -> None:
        self.gap()
        state = "running" if entry.is_running and not entry.is_known_to_work else entry.state
        self.text(health_state(state), (f"  {entry.key.kind.value} ", "muted"), (entry.name, "bold"), hang=2)
        self.fact("update", ("failed, and Swarm rolled it back" if entry.is_rolled_back else "", "warn"))
        if entry.sentence:
            message = entry.sentence.removeprefix(PROBABLE)
            self.fact("cause", ("(probable) " * (message != entry.sentence), "warn"), (message, "strong bold"))
        else:
            self.fact("status", entry.status)

    def fix(self, entry: WhyEntry, keys: Line = ()) -> None:
        if entry.diagnosis is None or not (fix := entry.fix):
            return
        self._command("fix", fix)
        if entry.diagnosis.retry:
            self._command("then", entry.diagnosis.retry, "on a manager:")
        self.fact("", (f"Replace {listing(fix.placeholders)} first." if fix.placeholders else "", "muted"))
        self.fact("warning", (fix.warning, "warn"))
        self.fact("", keys)

    def compose(self, lines: Sequence[str], heading: str = _TOO) -> None:
        """Joins the unchanged keys above a change into one row."""
        rows: list[tuple[str, str]] = []
        path: list[str] = []
        shown: list[str] = []
        for text in lines:
            sign, rest = text[0], text[2:]
            del path[(len(rest) - len(rest.lstrip())) // 2 :]
            if sign == " ":
                path.append(rest.strip())
                continue
            if path != shown:
                rows.append((" ".join(shown := [*path]), "muted"))
            rows.append((f"{sign} {rest[2 * len(path) :]}", _DIFF_STYLES[sign]))
        if rows:
            self.fact("compose", (heading, "muted"))
            self._quoted("", rows)

    def entry(self, entry: WhyEntry, *, is_brief: bool = False, keys: Line = (), connect: Line = ()) -> None:
        """Cause and fix come first, so that they fit on a small screen."""
        diagnosis = entry.diagnosis
        self.summary(entry)
        self.fact("", connect)
        self.fix(entry, keys)
        self.facts("advice", diagnosis.explanation.advice.splitlines() if diagnosis else ())
        if entry.key.kind is Kind.CONTAINER:
            self.compose(
                entry.compose,
                "Change its file too, or Compose undoes the fix:"
                if entry.fix
                else "Set this, in the syntax that its file uses:",
            )
        else:
            self.compose(entry.compose)
        if not is_brief and entry.sentence:
            self.gap()
        self.facts("evidence", diagnosis.explanation.evidence if diagnosis else ())
        self.fact("status", entry.status if entry.sentence not in ("", entry.status) else "")
        if entry.error not in entry.status:
            self.fact("error", (f"on {diagnosis.node}: " if diagnosis and diagnosis.node else "", "muted"), entry.error)
        self.examination(entry, is_brief=is_brief)
        if diagnosis is not None:
            log = diagnosis.log[-_LOG_LINES:]
            if is_brief:  # an error that is not among the last lines stands above a gap
                log = log[:_BRIEF_LOG_LINES] if GAP in log else log[-_BRIEF_LOG_LINES:]
            self._quoted("log", [(text, "") for text in log])
            since = "since it last worked:" if diagnosis.changes_since_working else "by the last update:"
            self.facts("changed", [(since, "muted"), *diagnosis.changes] if diagnosis.changes else ())
        if not is_brief and entry.is_problem:
            self._verdicts(entry)
        self.facts("unchecked", entry.findings.unchecked if entry.findings else ())

    def examination(self, entry: WhyEntry, *, is_brief: bool = False) -> None:
        if examination := entry.examination:
            self.facts("noticed", examination.doubts)
            self.facts("checked", () if is_brief else examination.checked)

    def past_errors(self, entry: WhyEntry) -> None:
        """Adds what the snapshot holds, for a service that has recovered or is replayed."""
        failed = [task for task in relations(self.ctx.snapshot).tasks_of(entry.key.id) if task.failed]
        error_block(self, failed, "Errors" if entry.is_problem else "Earlier errors")
        last_log_block(self, failed, whole=True)

    def _verdicts(self, entry: WhyEntry) -> None:
        subject = entry.task or self.ctx.snapshot.services.get(entry.key.id)
        is_pending = (entry.task or entry).state == "pending"
        if is_pending and subject is not None and (placement := why_pending(subject, self.ctx.snapshot)) is not None:
            self.gap()
            self.rows += verdict_table(placement, self.ctx, self.cells)
            if placement.unknown:
                self.note(f"dnet-tui cannot check which nodes have {placement.unknown}.")

    def _command(self, label: str, fix: Fix, where: str = "") -> None:
        if fix.node:
            where = f"on {fix.node}{', as root' * any(effect.target is FixTarget.SHELL for effect in fix.effects)}:"
        rows = command_lines(str(fix), self.cells - self.label, "accent") if self._wraps_commands else [line(str(fix))]
        self._labelled(label, [muted(where), *rows] if where else rows)

    def _quoted(self, label: str, texts: Sequence[tuple[str, str]]) -> None:
        self._labelled(label, [((row, style),) for text, style in texts for row in wrap(text, self.cells - self.label)])

    def _labelled(self, label: str, rows: Sequence[Line]) -> None:
        self.rows += (line((fit("" if at else label, self.label), "muted"), row) for at, row in enumerate(rows))


def verdict_table(placement: Placement, ctx: RenderContext, cells: int) -> list[Line]:
    """Renders a table of which scheduling requirements, such as constraints, each node meets.

    If the columns do not fit, only each node's reasons for being ineligible are shown.
    """
    if not placement.nodes:
        return [line(("No nodes known.", "muted"))]
    names = max(6, min(max(18, cells // 4), max(width(v.node.name) for v in placement.nodes)))
    short = fit_names((v.node.name for v in placement.nodes), names)
    columns = placement.columns
    titles = [_TITLES.get(c, c.removeprefix("node.labels.") if "=" in c else c.upper()) for c in columns]
    sizes = [max(_MIN_TEST_WIDTH, min(_MAX_TEST_WIDTH, width(t))) for t in titles]
    reasons = max((width(", ".join(v.reasons)) for v in placement.nodes), default=8)
    room = cells - names - 2
    tests = sum(size + 2 for size in sizes)
    if tests + min(max(reasons, 8), _MIN_VERDICT_WIDTH) > room:
        return _plain_table(placement, short, cells)
    rest = room - tests
    head = (fit(title, size, truncate="m") for title, size in zip(titles, sizes, strict=True))
    rows = [muted("  ".join((fit("NODE", names), *head, fit("VERDICT", min(rest, max(reasons, 8))))))]
    rows += [
        row for verdict in placement.nodes for row in _verdict_rows(verdict, short[verdict.node.name], sizes, rest)
    ]
    passed = (sum(v.tests[index].passed is not False for v in placement.nodes) for index in range(len(sizes)))
    foot = ((fit(str(n), size), "bold" if n <= 1 else "muted") for n, size in zip(passed, sizes, strict=True))
    total = (f"{len(placement.fitting)} of {len(placement.nodes)}", "bold")
    return [*rows, spaced((fit("pass", names), "muted"), *foot, total, gap=2)]


def _verdict_rows(verdict: NodeVerdict, name: str, sizes: Sequence[int], rest: int) -> list[Line]:
    marks = (fit(_mark(test, size), size) for test, size in zip(verdict.tests, sizes, strict=True))
    reasons = ", ".join(verdict.reasons)
    undecided = any(test.passed is None and test.text for test in verdict.tests)
    verdict_text = line(("unknown", "muted")) if undecided else line(("eligible", "ok"))
    return _beside(line(spaced(name, *marks, gap=2), "  "), line(reasons) if reasons else verdict_text, rest)


def _beside(start: Line, text: Line, room: int) -> list[Line]:
    return [line(" " * line_width(start) if at else start, row) for at, row in enumerate(wrap_line(text, max(room, 1)))]


def _mark(test: Test, size: int) -> Line:
    if test.passed is None:
        return ((sym("unknown"), "muted"),)
    if test.passed:
        return ((sym("check"), "ok"),)
    if test.name == "availability":
        return ((sym("drained"), "off"), (f" {test.text}" if size >= len(test.text) + 2 else "", "muted"))
    return ((sym("fail"), "err"), (f" {test.free}" if test.free else "", "muted"))


def _plain_table(placement: Placement, names: dict[str, str], cells: int) -> list[Line]:
    rows: list[Line] = []
    for verdict in placement.nodes:
        good = verdict.fits
        text = ("unknown" if placement.unknown else "eligible") if good else ", ".join(verdict.reasons)
        start = line(names[verdict.node.name], "  ", bullet("check" if good else "fail"))
        rows += _beside(start, line(text), cells - line_width(start))
    return rows
