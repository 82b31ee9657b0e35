"""The table of changes made with dnet-tui, newest first, with their Docker context, command and result."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from types import MappingProxyType
from typing import TYPE_CHECKING

from backends.model import Key, Kind, Snapshot
from tui.details.command import command_lines
from tui.details.sheet import Sheet, one_row
from tui.locations import Location
from tui.render import Detail, RenderContext
from tui.tables.cells import muted, text_column
from tui.tables.spec import Column, TableSpec
from tui.text.ago import clock
from tui.text.fit import cut_line
from tui.text.span import Line, line
from tui.text.symbols import sym

if TYPE_CHECKING:
    # Imported on first use, to keep startup fast.
    from backends.change.run.journal import JournalEntry

#: (symbol, style, label) for each journal outcome.
_OUTCOMES = MappingProxyType(
    {
        "sent": ("unknown", "warn", "unknown"),
        "taken": ("changing", "chg", "in progress"),
        "done": ("check", "ok", "done"),
        "failing": ("fail", "err", "failing"),
        "refused": ("fail", "err", "refused"),
        "conflict": ("look", "warn", "conflict"),
        "cancelled": ("ended", "muted", "cancelled"),
        "unknown": ("unknown", "warn", "unknown"),
        "dry run": ("ended", "muted", "dry run"),
    }
)
#: Cells of the time: ``Nov 23 14:32`` is the longest.
_TIME = 12


def journal_key(entry: JournalEntry) -> Key:
    """Returns the row key for ``entry`` in the table of past changes.

    Every key needs a ``Kind``. None fits here, so ``ENGINE`` is an arbitrary choice.
    """
    return Key(Kind.ENGINE, f"journal/{entry.id}")


def outcome_line(entry: JournalEntry) -> Line:
    """Formats the result of a command in the log of changes, such as ``✓ done``."""
    symbol, tone, label = _OUTCOMES.get(entry.outcome, ("unknown", "warn", entry.outcome))
    return line((f"{sym(symbol)} ", tone), ("partial" if entry.partial else label, tone))


def _took(entry: JournalEntry) -> str:
    if entry.seconds <= 0:
        return ""
    return f"{entry.seconds:.1f} s" if entry.seconds < 10 else f"{round(entry.seconds)} s"


def _detail(entry: JournalEntry, ctx: RenderContext, cells: int) -> Detail:
    """Renders the detail pane for an entry in the log of changes.

    It shows the command's result, the preview that the user saw, the API requests and the undo command.
    """
    sent = entry.outcome not in ("cancelled", "dry run")
    sheet = Sheet(ctx, cells)
    sheet.fact("outcome", outcome_line(entry), f"   {_took(entry)}" if _took(entry) else "")
    sheet.fact("sent", clock(entry.time, ctx.now))
    sheet.fact("context", entry.context, f"   Swarm {entry.swarm[:12]}" if entry.swarm else "")
    sheet.fact("object", entry.what)
    if entry.detail and sent:
        sheet.head("Outcome")
        bad = entry.outcome in ("failing", "refused")
        sheet.verbatim(entry.detail, "err" if bad else "")
    if entry.warnings:
        sheet.head("Warnings")
        for text in entry.warnings:
            sheet.text((text, "warn"))
    if entry.told:
        sheet.head("Plan")
        for text in entry.told[:12]:
            sheet.text(text)
    if entry.sent:
        sheet.head("Requests")
        for text in entry.sent:
            sheet.text(text, hang=2)
    if entry.undo and sent:
        sheet.head("Undo", line((ctx.hint("u"), "strong bold"), (" undo", "muted")))
        sheet.text(entry.undo)
    elif entry.lost:
        sheet.head("Undo")
    if entry.lost:
        sheet.text((entry.lost, "muted"))
    sheet.command(entry.line)
    compact = (
        cut_line(line(outcome_line(entry), (f"   {clock(entry.time, ctx.now)}   {entry.context}", "muted")), cells),
        # In full: the table truncates it, and the pane can be scrolled.
        *command_lines(entry.line, cells, "strong"),
        one_row("result", entry.detail, cells=cells),
        one_row("undo", (entry.undo if sent else "") or entry.lost or "none", cells=cells),
    )
    return Detail(entry.what or "change", sheet.lines, compact, entry.line)


def _footer(where: str) -> Callable[[RenderContext, Location, int], Sequence[Line]]:
    def rows(_: RenderContext, __: Location, cells: int) -> Sequence[Line]:
        texts = (
            f"Stored in {where}, readable only by you. Changes by others are in Events.",
            "Never stored: tokens, passwords, secrets, values named *PASSWORD*, *TOKEN* or *KEY*.",
        )
        return [((text, "faint"),) for text in texts if len(text) <= cells]

    return rows


def journal_table(entries: Callable[[], Iterable[JournalEntry]], where: str) -> TableSpec[JournalEntry]:
    """Builds the table that shows the history of docker commands run through dnet-tui on this machine.

    ``entries`` returns the history's entries in any order. ``where`` tells the user where the history is stored.
    """

    def rows(_: Snapshot, __: Location) -> Iterable[JournalEntry]:
        return entries()

    return TableSpec(
        id="journal",
        title="Journal",
        kind=None,
        rows=rows,
        key=journal_key,
        subject=lambda _: None,
        affected=lambda _, __, ___: (),
        columns=(
            Column(
                "time",
                "TIME",
                _TIME,
                lambda e, ctx: muted(clock(e.time, ctx.now)),
                lambda e, ctx: e.time,
                keep=True,
                sort_key="B",
                descending=True,
            ),
            text_column("context", "CONTEXT", 10, lambda e, ctx: e.context, "muted", truncate="m", drop_order=2),
            text_column("name", "NAME", 20, lambda e, ctx: _name(e), truncate="m", keep=True, sort_key="N", narrow=14),
            Column("change", "CHANGE", 0, lambda e, ctx: _line(e), lambda e, ctx: e.line, keep=True, narrow=21),
            Column(
                "outcome",
                "OUTCOME",
                11,
                lambda e, ctx: outcome_line(e),
                lambda e, ctx: e.outcome,
                keep=True,
                sort_key="S",
            ),
            Column(
                "took", "TOOK", 6, lambda e, ctx: muted(_took(e)), lambda e, ctx: e.seconds, align="r", drop_order=1
            ),
        ),
        order=("time",),
        filters={
            "outcome": lambda e, ctx: e.outcome,
            "context": lambda e, ctx: e.context,
            "name": lambda e, ctx: e.what,
        },
        haystack=lambda e, ctx: f"{e.line}\n{e.context}\n{e.outcome}\n{e.detail}\n{e.what}",
        fault=lambda e, ctx: e.outcome in ("failing", "refused", "conflict", "unknown", "sent"),
        style=lambda e, ctx: "faint" if e.outcome in ("cancelled", "dry run") else "",
        detail=_detail,
        footer=_footer(where),
        empty=("No changes yet.", "Changes made with dnet-tui, in the UI or by dnet-tui do, are listed here."),
        shows_ages=False,
    )


def _name(entry: JournalEntry) -> str:
    """Returns the name of the object that a journal entry is about: ``web`` for ``service web``."""
    return entry.what.partition(" ")[2]


def _line(entry: JournalEntry) -> str:
    return entry.line.removeprefix("docker ")


#: The table without a journal, for key bindings and help.
JOURNAL: TableSpec[JournalEntry] = journal_table(lambda: (), "the state directory")
