"""The table of changes made with dnet-tui, newest first, with their Docker context, command and result."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import TYPE_CHECKING

from backends.model import Key, Kind
from tui.text.ago import clock
from tui.text.fit import cut_line, wrapped
from tui.text.span import Line, line, muted
from tui.text.symbols import sym
from tui.views.details.command import command_lines
from tui.views.details.sheet import Sheet, one_row
from tui.views.render import Detail, RenderContext
from tui.views.tables.cells import name_column, text_column, time_column
from tui.views.tables.spec import Column, TableSpec

if TYPE_CHECKING:
    # Imported on first use, to keep startup fast.
    from backends.change.run.journal import JournalEntry

#: (symbol, style, label) for each journal outcome.
_OUTCOMES = {
    "sent": ("unknown", "warn", "unknown"),
    "taken": ("changing", "chg", "in progress"),
    "done": ("check", "ok", "done"),
    "failing": ("fail", "err", "failing"),
    "refused": ("fail", "err", "refused"),
    "conflict": ("look", "warn", "conflict"),
    "cancelled": ("ended", "muted", "cancelled"),
    "unknown": ("unknown", "warn", "unknown"),
    "dry run": ("ended", "muted", "dry run"),
    "requested": ("changing", "muted", "requested"),
}


def outcome_line(entry: JournalEntry) -> Line:
    """Formats the result of a command in dnet-tui's journal, such as ``✓ done``."""
    symbol, color, label = _OUTCOMES.get(entry.outcome, ("unknown", "warn", entry.outcome))
    return line((f"{sym(symbol)} ", color), ("partial" if entry.partial else label, color))


def _change(entry: JournalEntry, _: RenderContext) -> str:
    command = entry.line.removeprefix("docker ")
    return command.replace(entry.name, "…") if len(entry.name) > 20 else command  # the name has its own column


def _took(entry: JournalEntry) -> str:
    if entry.seconds <= 0:
        return ""
    return f"{entry.seconds:.1f} s" if entry.seconds < 10 else f"{round(entry.seconds)} s"


def _detail(entry: JournalEntry, ctx: RenderContext, cells: int) -> Detail:
    """Renders the detail pane for an entry in the journal.

    It shows the command's result, the preview that the user saw, the API requests and the undo command.
    """
    sent = entry.outcome not in ("cancelled", "dry run")
    sheet = Sheet(ctx, cells)
    sheet.fact("outcome", outcome_line(entry), f"   {_took(entry)}" if _took(entry) else "")
    sheet.fact("sent" if entry.is_command else "time", clock(entry.time, ctx.now))
    sheet.fact("context", entry.context, f"   Swarm {entry.swarm[:12]}" if entry.swarm else "")
    if not entry.is_command:
        sheet.fact("user", entry.user)
        sheet.quote("Outcome", entry.detail, "")
        sheet.section("Nodes", *entry.nodes)
        head = f"   {clock(entry.time, ctx.now)}   {entry.context}   {entry.user}"
        rows = (
            cut_line(line(outcome_line(entry), (head, "muted")), cells),
            *([one_row("nodes", ", ".join(entry.nodes), cells=cells)] if entry.nodes else []),
            *wrapped(entry.detail, cells),
        )
        return sheet.detail(entry.line, rows, "")
    sheet.fact("object", entry.what)
    sheet.quote("Outcome", entry.detail if sent else "", "err" if entry.outcome in ("failing", "refused") else "")
    sheet.section("Warnings", *(line((text, "warn")) for text in entry.warnings))
    sheet.section("Plan", *entry.told)
    sheet.section("Requests", *entry.sent, hang=2)
    if entry.undo and sent:
        sheet.head("Undo", ctx.key_hint("u", "undo"))
        sheet.text(entry.undo)
    elif entry.lost:
        sheet.head("Undo")
    if entry.lost:
        sheet.note(entry.lost)
    compact = (
        cut_line(line(outcome_line(entry), (f"   {clock(entry.time, ctx.now)}   {entry.context}", "muted")), cells),
        # Show the whole command, because the table truncates it. The pane can be scrolled.
        *command_lines(entry.line, cells, "strong"),
        one_row("result", entry.detail),
        one_row("undo", (entry.undo if sent else "") or entry.lost or "none"),
    )
    return sheet.detail(entry.what or "change", compact, entry.line)


def _footer(where: str, cells: int) -> Sequence[Line]:
    texts = (
        f"Stored in {where}, readable only by you. Changes by others are in Events.",
        "Never stored: tokens, passwords, secrets, values named *PASSWORD*, *TOKEN* or *KEY*.",
    )
    return [((text, "faint"),) for text in texts if len(text) <= cells]


def journal_table(entries: Callable[[], Iterable[JournalEntry]], where: str) -> TableSpec[JournalEntry]:
    """Builds the table that shows the history of docker commands run through dnet-tui on this machine.

    ``entries`` returns the history's entries in any order. ``where`` tells the user where the history is stored.
    """
    return TableSpec(
        id="journal",
        title="Journal",
        rows=lambda _, __: entries(),
        key=lambda e: Key(Kind.ENGINE, f"journal/{e.id}"),
        subject=lambda _: None,
        affected=lambda _, __, ___: (),
        columns=(
            time_column("time", "TIME", lambda e, ctx: muted(clock(e.time, ctx.now)), lambda e, ctx: e.time),
            text_column("context", "CONTEXT", 10, lambda e, ctx: e.context, "muted", truncate="m", drop_order=2),
            name_column("name", "NAME", 20, lambda e, ctx: e.name, narrow=14),
            Column("change", "CHANGE", 0, _change, lambda e, ctx: e.line, keep=True, narrow=21),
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
            "service": lambda e, ctx: e.what,
            "stack": lambda e, ctx: f"{e.what} {e.what.partition('_')[0]}",
            "node": lambda e, ctx: " ".join(e.nodes),
        },
        haystack=lambda e, ctx: f"{e.line}\n{e.context}\n{e.outcome}\n{e.detail}\n{e.what}\n{' '.join(e.nodes)}",
        fault=lambda e, ctx: e.outcome in ("failing", "refused", "conflict", "unknown", "sent"),
        style=lambda e, ctx: "faint" if e.outcome in ("cancelled", "dry run") else "",
        detail=_detail,
        footer=lambda ctx, _, cells: _footer(where, cells),
        empty=("No changes yet.", "Changes made with dnet-tui, in the UI or by dnet-tui do, are listed here."),
        shows_ages=False,
    )


#: An empty instance of the table, from which key bindings and help are generated.
JOURNAL: TableSpec[JournalEntry] = journal_table(lambda: (), "the state directory")
