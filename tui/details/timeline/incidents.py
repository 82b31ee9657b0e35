"""Describes incidents and gaps in words."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from backends.state.wording import listing
from tui.details.sheet import Sheet
from tui.render import RenderContext
from tui.text.ago import duration, moment
from tui.text.span import Line, Span
from tui.text.symbols import bullet

if TYPE_CHECKING:
    from backends.timeline.incident import HistoryGap, Incident

#: Maximum number of other incidents and of lanes that a description names.
_MAX_LISTED = 8


def rank(incident: Incident) -> int:
    """Returns 0 for an error, 1 for a warning and 2 for a change."""
    return {"err": 0, "warn": 1}.get(incident.severity, 2)


def last_known(incident: Incident) -> float:
    """Returns the end of an incident or, if it has none, the last time that it was observed."""
    if incident.end is not None:
        return incident.end
    return max((incident.start, *(observation.at for observation in incident.evidence)))


def incident_symbol(incident: Incident) -> Span:
    return bullet(("fail", "look", "changing")[rank(incident)])


def summary_line(incident: Incident) -> Line:
    """Formats an incident as its symbol, title, cause and effects."""
    rest = incident.summary.removeprefix(incident.title)
    is_counted = incident.count == 1 or any(f"{incident.count:{form}}" in incident.summary for form in ("", ","))
    count = "" if is_counted else f" ({incident.count:,} times)"
    return (incident_symbol(incident), (incident.title, "bold"), (count + rest, ""))


def lasted(incident: Incident) -> str:
    """Formats an incident's duration: empty for an instant, and a lower bound if its start is unknown."""
    if incident.end is None:
        return "open"
    seconds = incident.end - incident.start
    if seconds < 1:
        return ""
    return ("≥ " if incident.started_earlier else "") + duration(seconds)


def period(start: float, end: float, now: float) -> str:
    return f"{moment(start, now)} to {moment(end, now)}"


def incident_sheet(incident: Incident, names: Sequence[str], ctx: RenderContext, cells: int) -> Sheet:
    """Describes an incident without its evidence. ``names`` are those of its lanes."""
    sheet = Sheet(ctx, cells)
    sheet.text(incident_symbol(incident), (incident.title, "strong bold"), hang=2)
    start = moment(incident.start, ctx.now) + (" or earlier" if incident.started_earlier else "")
    if incident.end is None:
        sheet.fact("time", f"since {start}", ("; not over, or its end is unknown", "muted"))
    elif length := lasted(incident):
        sheet.fact("time", f"{start} to {moment(incident.end, ctx.now)}", (f"   {length}", "muted"))
    else:
        sheet.fact("time", start)
    sheet.fact("count", f"{incident.count:,}" if incident.count > 1 else "")
    sheet.fact("cause", incident.cause or (("not established", "muted") if rank(incident) < 2 else ""))
    sheet.facts("effects", incident.effects)
    sheet.facts("same time", incident.concurrent[:_MAX_LISTED])
    if (more := len(incident.concurrent) - _MAX_LISTED) > 0:
        sheet.fact("", (f"and {more:,} more", "muted"))
    sheet.fact("involves", listing(list(names), _MAX_LISTED) if len(names) > 1 else "")
    return sheet


def add_gap(sheet: Sheet, gap: HistoryGap) -> None:
    """Adds the reason for a gap, and how to avoid it."""
    sheet.text(bullet("unknown"), (f"{gap.source}: ", "bold"), gap.reason, hang=2)
    if gap.hint:
        sheet.note(gap.hint, indent=2)
