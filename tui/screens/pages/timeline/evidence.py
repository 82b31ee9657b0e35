"""Page for one incident, such as a crash: its cause, its effects, and the supporting events and log lines."""

from __future__ import annotations

from collections.abc import Sequence

from textual.geometry import Region

from tui.screens.pages.list import ListPage
from tui.screens.pages.timeline.reader import TimelineUi
from tui.screens.saving import save_text
from tui.text import hints
from tui.text.ago import plural, stamp
from tui.text.clean import clean
from tui.text.span import Line, joined
from tui.text.symbols import sym
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.views.tables.timeline.incidents import (
    EvidenceRow,
    IncidentRow,
    describe_incident,
    evidence_table,
    incident_rows,
)
from tui.widgets.frame import titles
from tui.widgets.frame.layout import Layout


class IncidentPage(ListPage):
    """Page that describes one incident, such as a crash, and lists the evidence for it below the description.

    ``location.argument`` is the incident's ID.
    """

    ui: TimelineUi

    def __init__(self, location: Location) -> None:
        super().__init__(location, evidence_table(lambda: self._row))
        self._row: IncidentRow | None = None
        self._page_actions |= {"copy-command": self._copy}

    @property
    def has_events(self) -> bool:
        return False

    @property
    def has_detail(self) -> bool:
        return True

    @property
    def idle_actions(self) -> frozenset[str]:
        return frozenset({"list.faults"} if self.ui.parts.timeline.is_recorded else {"list.faults", "incident.replay"})

    def regions(self, width: int, height: int) -> dict[str, Region]:
        top = max(1, min(len(self.detail.lines), (height - 2) // 2))
        return {
            "detail-rule": Region(0, 0, width, 1),
            "detail": Region(1, 1, width - 1, top),
            "rule": Region(0, top + 1, width, 1),
            "list": Region(0, top + 2, width, max(0, height - top - 2)),
        }

    def adapt(self, shape: Layout) -> None:
        super().adapt(Layout())

    def open(self, location: Location, ctx: RenderContext) -> None:
        if location.argument != self.location.argument:
            self._row = None
            self.forget_table()
        self.location = location
        self._find_incident()
        super().open(location, ctx)
        self.ui.parts.timeline.follow(self._on_reading)

    def close(self) -> None:
        self.ui.parts.timeline.unfollow(self._on_reading)

    def _find_incident(self) -> None:
        """Looks up this page's incident in the latest timeline.

        If the timeline no longer has the incident, for example because Docker has discarded old tasks, the page keeps
        showing the version that it loaded earlier.
        """
        rows = incident_rows(self.ui.parts.timeline.timeline)
        self._row = next((row for row in rows if row.incident.id == self.location.argument), self._row)

    def _on_reading(self) -> None:
        self._find_incident()
        self.reload_rows()
        self.ui.redraw_footer()

    def show_detail(self) -> None:
        if self.ctx is not None:
            before = len(self.detail.lines)
            self.detail.show(describe_incident(self._row, self.ctx, self.size.width - 4).lines)
            if len(self.detail.lines) != before:
                self.relayout()

    def show_rules(self) -> None:
        super().show_rules()
        self.rule.show((("Evidence", ""), *titles.filter_part(self.location.filter, self.edit)))
        is_cut = len(self.detail.lines) > self.regions(*self.size)["detail"].height
        self.detail_rule.show(
            (("Timeline", "muted"), (f" {sym('step')} ", "line"), ("incident", "")),
            hints.keys((self.ui.keymap.key("pane.next"), "scroll")) if is_cut and not self.on_detail else (),
        )

    def title_counts(self, ctx: RenderContext) -> Line:
        shown, total = self.row_counts
        return ((("" if shown == total else f"{shown:,} of ") + plural(total, "observation"), ""),)

    def _activate(self) -> None:
        row: EvidenceRow | None = self.one_row()
        if row is not None and self._row is not None:
            self.ui.replay_at(row.observation.at, next(iter(self._row.incident.lanes), None))

    def _report(self, ctx: RenderContext) -> str:
        """Returns this page as plain text, for copying or saving.

        The text has the incident's description, followed by the evidence rows that match the current filter.
        """
        observations = (row.observation for row in self.table.rows_shown)
        evidence = [
            (("  ".join(filter(None, (stamp(seen.at), seen.source, seen.node, clean(seen.text)))), ""),)
            for seen in observations
        ]
        return joined((*describe_incident(self._row, ctx, 100).lines, (), *evidence)) + "\n"

    def _copy(self) -> None:
        if self.ctx is not None:
            self.ui.copy(self._report(self.ctx), "the incident")

    def _save(self, arguments: Sequence[str]) -> None:
        if self.ctx is not None:
            message, bad = save_text(self._report(self.ctx), "incident.txt", arguments, self.ctx.now)
            self.ui.show_message(message, bad=bad)
