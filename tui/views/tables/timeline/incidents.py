"""The table of past incidents, such as node outages, and the table of the evidence for one incident.

Both belong to the timeline page. Evidence consists of log lines, Docker events and other observations.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from typing import TYPE_CHECKING

from msgspec import Struct

from backends.model import Key, Kind
from tui.text.ago import day, moment
from tui.text.span import Line, muted
from tui.views.details.timeline.incidents import incident_sheet, lasted, rank, start_text, summary_line
from tui.views.render import Detail, RenderContext
from tui.views.tables.spec import Column, TableSpec

if TYPE_CHECKING:
    from backends.history.timeline.incident import Incident, Observation, Timeline

#: Maximum number of observations in the detail pane. The evidence page lists all of them.
_MAX_PREVIEW = 10


class IncidentRow(Struct, frozen=True):
    incident: Incident
    names: tuple[str, ...] = ()
    """The names of the nodes, services and containers involved in the incident."""

    @property
    def key(self) -> Key:
        return Key(Kind.ENGINE, f"incident/{self.incident.id}")


class EvidenceRow(Struct, frozen=True):
    observation: Observation
    position: int
    key: Key


def incident_rows(timeline: Timeline | None) -> list[IncidentRow]:
    if timeline is None:
        return []
    names = {lane.key: lane.name for lane in timeline.lanes}
    return [
        IncidentRow(incident, tuple(names[key] for key in incident.lanes if key in names))
        for incident in timeline.incidents
    ]


def evidence_rows(incident: Incident) -> Iterable[EvidenceRow]:
    """Returns a table row for each distinct piece of evidence for an incident, such as a log line or a Docker event.

    Row keys are built from the time and source, not from the position or text. The cursor therefore stays on its row if
    a refresh adds earlier evidence or changes the wording.
    """
    counts = Counter[tuple[float, str]]()
    for position, observation in enumerate(dict.fromkeys(incident.evidence)):
        counts[origin := (observation.at, observation.source)] += 1
        yield EvidenceRow(observation, position, Key(Kind.ENGINE, f"evidence/{origin}/{counts[origin]}"))


def _detail(row: IncidentRow, ctx: RenderContext, cells: int) -> Detail:
    evidence = row.incident.evidence
    sheet = incident_sheet(row.incident, row.names, ctx, cells)
    if evidence:
        sheet.head("Evidence")
    for observation in evidence[:_MAX_PREVIEW]:
        sheet.note("  ".join(filter(None, (moment(observation.at, ctx.now), observation.source, observation.node))))
        sheet.verbatim(observation.text, indent=2)
    sheet.more(len(evidence) - _MAX_PREVIEW)
    return Detail(row.incident.title, sheet.lines)


def incidents_table(
    rows: Callable[[], Iterable[IncidentRow]],
    footer: Callable[[RenderContext, int], Sequence[Line]] = lambda *_: (),
    empty: Callable[[RenderContext], tuple[str, str] | None] | None = None,
) -> TableSpec[IncidentRow]:
    return TableSpec(
        id="timeline",
        title="Incidents",
        objects=lambda r: (*r.incident.lanes, Key(Kind.STACK, r.incident.stack) if r.incident.stack else None),
        rows=lambda _, __: rows(),
        subject=lambda _: None,
        affected=lambda _, __, ___: (),
        columns=(
            Column(
                "time",
                "TIME",
                13,
                lambda r, ctx: muted(start_text(r.incident, ctx.now)),
                lambda r, ctx: r.incident.start,
                keep=True,
                sort_key="B",
                descending=True,
            ),
            Column(
                "incident",
                "INCIDENT",
                0,
                lambda r, ctx: summary_line(r.incident),
                lambda r, ctx: (rank(r.incident), -r.incident.start),
                truncate="w",
                keep=True,
                wraps=True,
                narrow=61,
            ),
            Column("lasted", "LASTED", 13, lambda r, ctx: muted(lasted(r.incident)), align="r", drop_order=1),
            Column("kind", "KIND", 16, lambda r, ctx: muted(r.incident.kind.value), wide=True),
        ),
        order=("time",),
        extra_lines=lambda *_: (),
        expands_on_cursor=True,
        filters={"name": lambda r, ctx: " ".join(r.names), "state": lambda r, ctx: r.incident.severity},
        haystack=lambda r, ctx: "\n".join((r.incident.summary, r.incident.kind.value, *r.names)),
        fault=lambda r, ctx: r.incident.severity in ("err", "warn"),
        detail=_detail,
        footer=lambda ctx, _, cells: footer(ctx, cells),
        empty=("No incidents found.", ""),
        empty_override=empty,
        cursor_stays_on_top=True,
        reports_lost_row=False,
        shows_ages=False,
    )


def describe_incident(row: IncidentRow | None, ctx: RenderContext, cells: int) -> Detail:
    if row is None:
        return Detail("", (muted("The timeline no longer has this incident."),))
    return Detail(row.incident.title, incident_sheet(row.incident, row.names, ctx, cells).lines)


def evidence_table(get_row: Callable[[], IncidentRow | None]) -> TableSpec[EvidenceRow]:
    """Returns the definition of the table that lists the evidence for one incident, such as log lines and events.

    The detail pane describes the incident itself, whichever row is selected.
    """

    def get_incident() -> Incident | None:
        return row.incident if (row := get_row()) else None

    def time(row: EvidenceRow, _: RenderContext) -> Line:
        """Formats the time of day only, because the incident's date is already shown above the table."""
        return muted(moment(row.observation.at, row.observation.at))

    def other_day(row: EvidenceRow, _: RenderContext) -> str:
        incident = get_incident()
        return day(row.observation.at) if incident and day(incident.start) != day(row.observation.at) else ""

    def text(row: EvidenceRow, ctx: RenderContext) -> Line:
        observation = row.observation
        origin = ", ".join(filter(None, (other_day(row, ctx), observation.source, observation.node)))
        return ((f"{origin}: ", "muted"), (observation.text, ""))

    return TableSpec(
        id="incident",
        title="Evidence",
        rows=lambda _, __: evidence_rows(incident) if (incident := get_incident()) else (),
        subject=lambda _: None,
        affected=lambda _, __, ___: (),
        columns=(
            Column("time", "TIME", 8, time, lambda r, ctx: (r.observation.at, r.position), keep=True),
            Column("observation", "OBSERVATION", 0, text, truncate="w", keep=True, wraps=True),
        ),
        order=("time",),
        extra_lines=lambda *_: (),
        filters={"source": lambda r, ctx: r.observation.source, "node": lambda r, ctx: r.observation.node},
        fault=lambda r, ctx: True,
        detail=lambda _, ctx, cells: describe_incident(get_row(), ctx, cells),
        empty=("No evidence.", ""),
        reports_lost_row=False,
        shows_ages=False,
    )


#: Empty instances of the tables, from which key bindings and help are generated.
TIMELINE = incidents_table(tuple)
INCIDENT = evidence_table(lambda: None)
