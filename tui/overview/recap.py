"""Renders the Overview's pane of what happened since the user last looked."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from msgspec import Struct
from msgspec.structs import replace

from tui.details.timeline.incidents import rank, start_text, summary_line
from tui.text import hints
from tui.text.ago import duration, moment, plural
from tui.text.fit import cut_line, fit
from tui.text.span import Line
from tui.text.symbols import bullet

if TYPE_CHECKING:
    from backends.timeline.incident import Incident, Timeline


_PRESENT_TENSE = re.compile(r" (is|has)(?= (being|in a|down|still|no leader|failing to|\d+ pending)\b)")


def _as_of(incident: Incident, time: str) -> Incident:
    """Puts what was not over at ``time`` into the past tense, because the pane is not updated."""

    def past(text: str) -> str:
        return _PRESENT_TENSE.sub(lambda match: " was" if match[1] == "is" else " had", text)

    title = past(incident.title) if incident.end is None else incident.title
    note = f" (ongoing at {time})" if title != incident.title else ""
    return replace(incident, title=title + note, effects=tuple(map(past, incident.effects)))


def _order(incident: Incident) -> tuple[int, bool, int, float]:
    """Among equals, what is over comes first, since the Overview lists current problems anyway. Then the widest."""
    return rank(incident), incident.end is None, -len(incident.lanes), -incident.start


class Recap(Struct, frozen=True):
    """What the manager and the recording know about the time before dnet-tui started."""

    timeline: Timeline
    since_visit: bool
    """Whether the period begins when the user last looked."""

    @property
    def incidents(self) -> list[Incident]:
        """The incidents other than the creation of a service."""
        return [incident for incident in self.timeline.incidents if not incident.is_creation]

    @property
    def rows(self) -> int:
        """The number of rows that show everything."""
        return max(1, len(self.incidents))

    def title(self, now: float) -> Line:
        timeline = self.timeline
        if self.since_visit:
            return ((f"Since you last looked, {moment(timeline.since, now, seconds=False)}", ""),)
        length = duration(round(timeline.until - timeline.since))
        return ((f"Last {length}, until {moment(timeline.until, now, seconds=False)}", ""),)

    def counts(self, shown: int, key: str) -> Line:
        """Returns the right end of the title, for a pane of ``shown`` rows. ``key`` opens the timeline."""
        total = len(self.incidents)
        count = ("" if shown >= total else f"{shown} of ") + plural(total, "incident")
        text = f"{count}{', gaps' if self.timeline.gaps else ''}   " if total else ""
        return ((text, ""), *hints.keys((key, "timeline") if key else (":timeline", "opens")))

    def lines(self, now: float, cells: int, height: int) -> list[Line]:
        """Renders the worst incidents, oldest first."""
        timeline, incidents = self.timeline, self.incidents
        if not incidents:
            if timeline.gaps or timeline.pending:
                return [(bullet("unknown"), ("No incidents found, but parts of this period are unknown.", "muted"))]
            return [(bullet("check"), ("No incidents.", "muted"))]
        worst = sorted(sorted(incidents, key=_order)[:height], key=lambda incident: incident.start)
        times = [start_text(incident, now) for incident in worst]
        until = moment(timeline.until, now, seconds=False)
        time_width = max(map(len, times), default=0)
        return [
            cut_line(((f"{fit(time, time_width, 'r')}  ", "muted"), *summary_line(_as_of(incident, until))), cells, "w")
            for time, incident in zip(times, worst, strict=True)
        ]
