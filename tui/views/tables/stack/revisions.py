"""The table of a stack's revisions. dnet-tui saves a revision each time it deploys the stack.

The detail pane compares two revisions with each other, or one revision with the running services.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from msgspec import Struct

from backends.model import Key, Kind
from backends.util.quoting import command_line
from backends.util.redaction import redacted_text
from tui.text.ago import clock
from tui.text.span import Line, line
from tui.views.details.describe import MAX_TEXT_WIDTH
from tui.views.details.sheet import Sheet
from tui.views.details.stack.revisions import add_changes, status_line, summary
from tui.views.render import Detail, RenderContext
from tui.views.tables.cells import age_column, text_column
from tui.views.tables.spec import Column, TableSpec

if TYPE_CHECKING:
    from backends.change.plan_summary import ServiceChange
    from backends.change.stack.revisions import Revision

    _Changes = Sequence[ServiceChange]


class RevisionRow(Struct, frozen=True):
    stack: str
    revision: Revision
    changes: _Changes | None
    """How the services in this revision of the stack differ from the previous revision.

    ``None`` if either revision is unreadable or has been deleted.
    """
    is_current: bool = False

    @property
    def key(self) -> Key:
        return Key(Kind.ENGINE, f"revision/{self.revision.id}")


#: Compares two revisions. If the first is ``None``, compares the running services with the second.
Compare = Callable[["Revision | None", "Revision"], "_Changes"]


def _what(row: RevisionRow, _: RenderContext) -> Line:
    if row.revision.problem:
        return ((f"cannot be read: {row.revision.problem}", "err"),)
    changed = f": {summary(row.changes, row.stack)}" if row.changes else ""
    return line(redacted_text(row.revision.data.action), (changed, "muted"))


def _number(row: RevisionRow, _: RenderContext) -> Line:
    return line((f"{row.revision.number:>2}", "strong"), (" current" * row.is_current, "accent"))


def _section(sheet: Sheet, title: str, direction: str, changes: _Changes, stack: str) -> None:
    sheet.head(title, direction)
    add_changes(sheet, changes, stack)
    if not changes:
        sheet.note("No difference in any service.")


def _detail(row: RevisionRow, marked: Sequence[RevisionRow], compare: Compare, sheet: Sheet) -> Detail:
    is_pair = len(marked) == 2
    shown = sorted((each.revision for each in (marked if is_pair else (row,))), key=lambda each: each.number)
    revision, numbers = shown[-1], [str(each.number) for each in shown]
    if unreadable := [each for each in shown if each.problem]:
        sheet.text((f"Revision {unreadable[0].number} cannot be read: {unreadable[0].problem}.", "err"))
    elif is_pair:
        _section(sheet, "Difference", f"revision {' → '.join(numbers)}", compare(shown[0], revision), row.stack)
    else:
        number = revision.number
        if marked:
            sheet.note("Mark exactly two revisions to compare them.")
        if undone := compare(None, revision):
            _section(sheet, "A rollback would change", f"running → revision {number}", undone, row.stack)
        else:
            sheet.text(("The running services match this revision.", "ok"))
        if row.changes is not None:
            direction = f"revision {number - 1} → {number}" if number > 1 else ""
            _section(sheet, f"Revision {number} changed", direction, row.changes, row.stack)
        sheet.gap()
        sheet.fact("recorded", clock(revision.created, sheet.ctx.now), f" by {revision.data.user}")
        sheet.fact("command", redacted_text(revision.data.command))
    title = f"revisions {' and '.join(numbers)}" if is_pair else f"revision {revision.number}"
    return Detail(title, sheet.lines, (), command_line("dnet-tui revisions", row.stack, *numbers))


def revisions_table(
    rows: Callable[[], Sequence[RevisionRow]], marked: Callable[[], Sequence[RevisionRow]], compare: Compare
) -> TableSpec[RevisionRow]:
    return TableSpec(
        id="revisions",
        title="Revisions",
        rows=lambda _, __: rows(),
        subject=lambda _: None,
        affected=lambda _, __, ___: (),
        columns=(
            Column("revision", "REVISION", 10, _number, lambda r, ctx: r.revision.number, keep=True, descending=True),
            Column("status", "STATUS", 13, lambda r, ctx: status_line(r.revision.status), keep=True),
            age_column("age", "AGE", 4, lambda r: r.revision.created, keep=True),
            text_column("user", "BY", 24, lambda r, ctx: r.revision.data.user, "muted", narrow=14, drop_order=1),
            Column("change", "CHANGE", 0, _what, keep=True, narrow=24),
        ),
        order=("revision",),
        filters={"status": lambda r, ctx: r.revision.status, "user": lambda r, ctx: r.revision.data.user},
        fault=lambda r, ctx: not r.revision.is_usable,
        detail=lambda row, ctx, cells: _detail(row, marked(), compare, Sheet(ctx, min(cells, MAX_TEXT_WIDTH))),
        empty=("This stack has no revisions.", "dnet-tui records one with each deploy; the docker CLI does not."),
        needs=frozenset({Kind.SERVICE, Kind.CONFIG}),
    )


#: An empty instance of the table, from which key bindings and help are generated.
REVISIONS = revisions_table(tuple, tuple, lambda _, __: ())
