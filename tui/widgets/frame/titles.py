"""Pure functions that build the title line of a table view: breadcrumb, filter, row count and sort order."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from backends.model import Snapshot
from tui.text.ago import clock
from tui.text.span import Line, Span, line
from tui.text.symbols import sym
from tui.views import tabs
from tui.views.details.objects import short_name
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.views.tables.spec import TableSpec

if TYPE_CHECKING:
    from tui.text.line_edit import LineEdit


def path(snapshot: Snapshot, location: Location, title: str) -> Line:
    """Returns the breadcrumb, such as ``Services › shop_worker › tasks``."""
    step: Span = (f" {sym('step')} ", "line")
    if not location.scope:
        # A list narrowed by an argument, such as the networks of a driver.
        return ((title, ""), step, (location.argument, "")) if location.argument else ((title, ""),)
    parts: list[Span] = [(tabs.title(f"{location.scope[0].kind.value}s"), "muted")]
    for key in location.scope:
        parts += [step, (short_name(snapshot, key), "muted")]
    if location.others:
        parts.append((f" and {len(location.others)} more", "muted"))
    return (*parts, step, (location.argument or (title if title[:2].isupper() else title.lower()), ""))


def filter_part(text: str, edit: LineEdit | None) -> Line:
    """Returns the filter shown after the breadcrumb, with a cursor while it is being edited."""
    if edit is not None:
        return (("  ", "line"), ("/", "accent bold"), *edit.spans("accent bold"))
    return (("  ", "line"), (f"/{text}", "accent bold")) if text else ()


def counts(
    spec: TableSpec[Any],
    location: Location,
    ctx: RenderContext,
    *,
    shown: int,
    total: int,
    marked: int,
    sort: tuple[str, bool],
) -> Line:
    """Returns the row count and sort order for a table's title, such as ``13 of 14   by name``.

    Also includes the number of marked rows, and any text from ``spec.note``, such as a note about unreachable nodes.
    """
    parts: list[Line] = []
    if location.faults:
        parts.append((("faults only", "accent"),))
    if marked:
        parts.append(((f"{sym('marked')} {marked:,} marked", "accent"),))
    number = f"{shown:,} of {total:,}" if shown != total else f"{total:,}"
    note = spec.note(ctx, location) if spec.note is not None else ""
    if note[:1].isdigit():
        # The note has its own counts: "7 of the swarm, 4 local".
        parts += [((note, ""),)] if shown == total else [((number, ""),), ((note, "muted"),)]
    else:
        parts.append(((number, ""), (f" {note}" if note else "", "")))
    order = _order(spec, sort)
    if order:
        parts.append(((order, ""),))
    return _spaced(parts)


def events(rows: int) -> Line:
    """Returns the title of the events pane: ``Last event`` if it is one row high, otherwise ``Events``."""
    return (("Last event" if rows == 1 else "Events", ""),)


def _order(spec: TableSpec[Any], sort: tuple[str, bool]) -> str:
    column_id, reverse = sort
    if not column_id:
        column_id = spec.order[0] if spec.order else ""
    column = next((one for one in spec.columns if one.id == column_id), None)
    if column is None:
        return ""
    arrow = sym("sorted-up" if column.descending == reverse else "sorted")
    return f"by {column.title.lower()}" + (f" {arrow}" if sort[0] else "")


def _spaced(parts: list[Line]) -> Line:
    out: list[Span] = []
    for part in parts:
        if out:
            out.append(("   ", "line"))
        out += part
    return tuple(out)


def as_of(when: float, now: float) -> Line:
    """Returns a label such as ``as of 14:32:07``, which says when stale data was last updated.

    It replaces the row count in a pane's title.
    """
    return line((f"{sym('look')} as of {clock(when, now)}", "warn bold"))


def stream_ended(ctx: RenderContext) -> Line:
    """Returns the ``events stopped`` status shown in the events pane's title while the engine is disconnected."""
    when = clock(ctx.snapshot.link.since, ctx.now)
    return line((f"{sym('look')} events stopped {when}; waiting to reconnect", "warn"))
