"""Renders the pane on the Overview page that lists the incidents since the user last viewed the cluster."""

from __future__ import annotations

from collections.abc import Collection
from typing import TYPE_CHECKING

from msgspec import Struct
from msgspec.structs import replace

from backends.history.timeline.past import EVENTS
from backends.model import Key
from backends.util.wording import listing
from tui.text import hints
from tui.text.ago import day, duration, moment, plural
from tui.text.fit import cut_line, fit, line_width, wrap_line
from tui.text.span import Line
from tui.text.symbols import bullet
from tui.views.details.timeline.incidents import rank, summary_line
from tui.views.render import RenderContext
from tui.views.scope import in_scope

if TYPE_CHECKING:
    from backends.history.timeline.incident import Incident, Timeline

_HOUR = 3600


def _as_of(incident: Incident, time: str) -> Incident:
    """Rewords an ongoing incident in the past tense: ``web is down`` becomes ``web was down (ongoing at 14:32)``.

    The Overview's list of past incidents is rarely read again, so the present tense could become wrong.
    """
    is_ongoing = incident.end is None and incident.past_title
    title = f"{incident.past_title} (ongoing at {time})" if is_ongoing else incident.title
    return replace(incident, title=title, effects=incident.past_effects or incident.effects)


def _start(incident: Incident, now: float) -> str:
    """Formats the start, with its date unless it is today, and with ``≤`` if the incident may have begun earlier."""
    text = moment(incident.start, now, seconds=day(incident.start) == day(now))
    return "≤" * incident.started_earlier + text


def _order(incident: Incident) -> tuple[int, bool, int, float]:
    """Sort key that puts the most severe incidents first.

    On a tie, finished incidents come before ongoing incidents, because the Overview lists current problems elsewhere.
    Remaining ties go to the incident that affects more nodes and services, and then to the newer incident.
    """
    return rank(incident), incident.end is None, -len(incident.lanes), -incident.start


class Recap(Struct, frozen=True):
    """The past incidents, as listed on the Overview page."""

    timeline: Timeline
    since_visit: bool
    """True if the period starts when the user last viewed the cluster; false if it is a fixed length of time."""
    is_partial: bool = False

    def beside(self, problems: Collection[Key], ctx: RenderContext) -> Recap:
        """Omits the incidents outside the scope, and the ongoing ones that are listed as ``problems``."""
        scope = ctx.stack_scope
        incidents = tuple(
            each
            for each in self.timeline.incidents
            if not each.lanes
            or (
                (each.end is not None or each.lanes[0] not in problems)
                and (each.stack == scope or in_scope(ctx.snapshot, each.lanes[0], scope))
            )
        )
        return Recap(
            replace(self.timeline, incidents=incidents), self.since_visit, incidents != self.timeline.incidents
        )

    @property
    def incidents(self) -> list[Incident]:
        """The incidents to list. The mere creation of a service is omitted."""
        return [incident for incident in self.timeline.incidents if not incident.is_creation]

    def title(self, now: float) -> Line:
        timeline = self.timeline
        if self.since_visit:
            return ((f"Since you last looked, {moment(timeline.since, now, seconds=False)}", ""),)
        seconds = round(timeline.until - timeline.since)
        if seconds > _HOUR:  # the period grows with each reading, and its minutes would crowd out the counts
            seconds = round(seconds / _HOUR) * _HOUR
        length = duration(seconds)
        return ((f"Last {length}, until {moment(timeline.until, now, seconds=False)}", ""),)

    def counts(self, shown: int, key: str, cells: int) -> Line:
        """Returns the text for the right end of the pane's title bar, such as ``7 incidents, 3 shown`` and a key.

        ``shown`` is the number of incidents in the pane. ``key`` is the key that opens the timeline. The text is
        shortened if it exceeds ``cells``. With gaps, the count reads ``at least 7``, or ``7+``.
        """
        total = len(self.incidents)
        part = "" if shown >= total else f"{shown} of "
        sources = sorted({gap.source for gap in self.timeline.gaps}, key=lambda source: (source != EVENTS, source))
        hint = hints.keys((key, "timeline") if key else (":timeline", "details"))
        count = plural(total, "incident") + (f", {shown} shown" if part else "")
        if sources:
            shortest = f"{part}{total}+"
            texts = [f"at least {count}; incomplete: {listing(sources)}", f"at least {count}", f"{shortest} incidents"]
        else:
            shortest, texts = f"{part}{total}", [count, f"{part}{plural(total, 'incident')}"]
        text = next((text for text in texts if len(text) + 3 + line_width(hint) <= cells), shortest)
        return ((f"{text}   " if total else "", ""), *hint)

    def fitting(self, now: float, cells: int, height: int) -> list[tuple[Incident, int]]:
        """Returns the most severe incidents that fit with their whole causes, and the rows that each needs."""
        worst = sorted(self.incidents, key=_order)[:height]
        chosen: list[tuple[Incident, int]] = []
        until = moment(self.timeline.until, now, seconds=False)
        cells -= max((len(_start(incident, now)) for incident in worst), default=0) + 2
        for incident in worst:
            head = summary_line(replace(_as_of(incident, until), changes=(), effects=()))
            needed = len(wrap_line((*head, (";…", "")), cells, indent=2))
            if chosen and needed > height:
                break
            chosen.append((incident, min(needed, height)))
            height -= needed
        return chosen

    def lines(self, now: float, cells: int, height: int) -> list[Line]:
        """Renders the most severe incidents in chronological order. Their effects wrap while rows are left."""
        timeline, incidents = self.timeline, self.incidents
        if not incidents:
            none = "No other incidents" if self.is_partial else "No incidents"
            if timeline.gaps or timeline.pending:
                return [(bullet("unknown"), (f"{none} found, but parts of this period are unknown.", "muted"))]
            return [(bullet("check"), (f"{none}.", "muted"))]
        worst = sorted(self.fitting(now, cells, height), key=lambda each: each[0].start)
        times = [_start(incident, now) for incident, _ in worst]
        until = moment(timeline.until, now, seconds=False)
        time_width = max(map(len, times), default=0)
        rows, spare = list[Line](), height - sum(needed for _, needed in worst)
        for time, (incident, needed) in zip(times, worst, strict=True):
            spare += needed - 1
            row = ((f"{fit(time, time_width, 'r')}  ", "muted"), *summary_line(_as_of(incident, until)))
            whole = wrap_line(row, cells, indent=time_width + 4)
            if len(whole) > spare + 1:
                whole[spare:] = [cut_line((*whole[spare], (" ", ""), *whole[spare + 1][1:]), cells, "w")]
            rows, spare = rows + whole, spare + 1 - len(whole)
        return rows
