"""Formats the incidents in the cluster's timeline, such as a node reboot. Also formats notes on missing data."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from backends.util.wording import listing
from tui.text.ago import clock, duration, moment
from tui.text.span import Line, Span
from tui.text.symbols import bullet
from tui.views.details.machines.access import blocked_nodes
from tui.views.details.sheet import Sheet
from tui.views.render import RenderContext

if TYPE_CHECKING:
    from backends.history.timeline.incident import HistoryGap, Incident

#: Maximum number of concurrent incidents, and of involved nodes and services, listed for an incident.
_MAX_LISTED = 8


def rank(incident: Incident) -> int:
    """Returns a sort key for an incident's severity: 0 for an error, 1 for a warning, 2 for a routine change."""
    return {"err": 0, "warn": 1}.get(incident.severity, 2)


def last_known(incident: Incident) -> float:
    """Returns the time when an incident ended. If it has no end time, returns the time of its latest evidence."""
    if incident.end is not None:
        return incident.end
    return max((incident.start, *(observation.at for observation in incident.evidence)))


def incident_symbol(incident: Incident) -> Span:
    return bullet(("fail", "look", "changing")[rank(incident)])


def summary_line(incident: Incident) -> Line:
    """Formats an incident as its symbol, title, cause and effects."""
    is_counted = incident.count == 1 or any(f"{incident.count:{form}}" in incident.summary for form in ("", ","))
    count = "" if is_counted else f" ({incident.count:,} times)"
    return (incident_symbol(incident), (incident.title, "bold"), (count + incident.details, ""))


def start_text(incident: Incident, now: float) -> str:
    """Formats an incident's start time for a list, with the prefix ``≤`` if the incident may have begun earlier."""
    return ("≤" if incident.started_earlier else "") + clock(incident.start, now)


def possible_oom_nodes(incident: Incident, unread: Mapping[str, str]) -> list[str]:
    """Returns the names of the nodes whose kernel log could show whether an incident was an OOM kill.

    The list is empty unless the incident's cause is exit code 137 (SIGKILL).

    ``unread`` holds the nodes whose logs have not been read, as ``{ID: name}``. An unread node is returned if the
    incident involves it.
    """
    if not incident.is_unexplained_kill:
        return []
    involved = {*(key.id for key in incident.lanes), *(observation.node for observation in incident.evidence)}
    return sorted(name for id, name in unread.items() if id in involved or name in involved)


def lasted(incident: Incident) -> str:
    """Formats an incident's duration, such as ``25 min``, with the prefix ``≥`` if it may have begun earlier.

    Returns ``open`` if the incident has no end time, and an empty string if it lasted less than a second.
    """
    if incident.end is None:
        return "open"
    seconds = incident.end - incident.start
    if seconds < 1:
        return ""
    return ("≥ " if incident.started_earlier else "") + duration(seconds)


def period(start: float, end: float, now: float) -> str:
    return f"{moment(start, now)} to {moment(end, now)}"


def incident_sheet(incident: Incident, names: Sequence[str], ctx: RenderContext, cells: int) -> Sheet:
    """Renders an incident's title, time, cause and effects. The supporting log lines and events are left out.

    ``names`` lists the nodes and services that the incident involves.
    """
    sheet = Sheet(ctx, cells)
    sheet.text(incident_symbol(incident), (incident.title, "strong bold"), hang=2)
    start = moment(incident.start, ctx.now) + (" or earlier" if incident.started_earlier else "")
    if incident.end is None:
        sheet.fact("time", f"since {start}", ("; ongoing, or its end is unknown", "muted"))
    elif length := lasted(incident):
        sheet.fact("time", f"{start} to {moment(incident.end, ctx.now)}", (f"   {length}", "muted"))
    else:
        sheet.fact("time", start)
    sheet.fact("count", f"{incident.count:,}" if incident.count > 1 else "")
    sheet.fact("cause", incident.cause or (("not determined", "muted") if rank(incident) < 2 else ""))
    if nodes := possible_oom_nodes(incident, {id: ctx.snapshot.node_name(id) for id in blocked_nodes(ctx)}):
        reach = f" to connect to {listing(nodes)} and check the kernel log for an OOM kill"
        sheet.fact("hint", "press ", (ctx.hint("L"), "strong bold"), reach)
    sheet.facts("changes", incident.changes)
    sheet.facts("effects", incident.effects)
    sheet.facts("concurrent", incident.concurrent[:_MAX_LISTED])
    if (more := len(incident.concurrent) - _MAX_LISTED) > 0:
        sheet.fact("", (f"and {more:,} more", "muted"))
    sheet.fact("involves", listing(list(names), _MAX_LISTED) if len(names) > 1 else "")
    return sheet


def add_gap(sheet: Sheet, gap: HistoryGap) -> None:
    """Adds a note to ``sheet`` that says why timeline data is missing for a period, and how to avoid such gaps."""
    sheet.text(bullet("unknown"), (f"{gap.source}: ", "bold"), gap.reason, hang=2)
    if gap.hint:
        sheet.note(gap.hint, indent=2)
