"""The Traffic page, which shows network connections.

For one object, it lists that object's connections. For the whole swarm, it shows a network diagram and a list of all
client-server pairs.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable
from dataclasses import replace
from typing import Protocol

from textual.app import ComposeResult
from textual.geometry import Region

from backends.model import Changes, Kind, Snapshot
from backends.model.api import Interest
from backends.state.traffic.flow import Traffic
from tui.screens.pages.list import ListPage
from tui.screens.protocol import PageUi
from tui.text import hints
from tui.text.span import Line
from tui.views.bridge import Frame
from tui.views.details.network.buses import buses, path
from tui.views.details.traffic import TrafficRow, traffic_rows
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.views.tables.network.traffic import traffic_table
from tui.views.tables.spec import TableSpec
from tui.widgets.lines import LinesView
from tui.widgets.rule import TitleRule

#: Kinds needed to map an address to its owner.
_ADDRESS_KINDS = frozenset({Kind.SERVICE, Kind.TASK, Kind.CONTAINER, Kind.NETWORK})
#: Minimum seconds between rebuilds of the list.
_REBUILD_INTERVAL = 1.0
#: Height of the path diagram for one service, used if the networks do not fit. Its last row is blank.
_PATH_ROWS = 3
#: Seconds on this tab until sampling starts, so that passing through starts nothing on the nodes.
TAB_DELAY = 1.0


class TrafficUi(PageUi, Protocol):
    traffic: Callable[[bool], Traffic | None]
    """Returns the sampled network connections between services or, if its argument is true, between tasks.

    ``TrafficPage`` sets this attribute, and the app passes it on to the rendering code.
    """


class TrafficPage(ListPage):
    """Page that lists which clients connect to which servers.

    The nodes sample their connections only while this page is shown.
    """

    ui: TrafficUi

    def __init__(self, location: Location) -> None:
        super().__init__(location, traffic_table(self._rows, pairs=True))
        self._pairs, self._others = self.spec, traffic_table(self._rows, pairs=False)
        self.map = LinesView(id="map", margin=0)
        self.map.can_focus = False
        self.pairs_rule = TitleRule(id="pairs-rule")
        self._samples: dict[bool, Traffic] = {}
        self._outdated = False
        """Whether connections have changed since the list was built."""
        self._samples_from = 0.0
        self._next = 0.0
        """Earliest time of the next rebuild."""

    def compose(self) -> ComposeResult:
        yield from super().compose()
        yield self.map
        yield self.pairs_rule

    # Layout

    @property
    def has_events(self) -> bool:
        return super().has_events and bool(self.location.scope)

    def regions(self, width: int, height: int) -> dict[str, Region]:
        """Returns the pane positions, with the network diagram above the list if there is room."""
        wide = bool(self.pane_layout.detail_width) and height >= 30
        drawn = (
            0
            if self.location.scope or self.pane_layout.only_detail or height < 20
            else height * 4 // 9
            if wide
            else _PATH_ROWS
        )
        above = drawn + wide if drawn else 0
        regions = {name: area.translate((0, above)) for name, area in super().regions(width, height - above).items()}
        if drawn:
            if wide:
                regions["pairs-rule"] = regions["rule"]
            regions["rule"], regions["map"] = Region(0, 0, width, 1), Region(0, 1, width, drawn)
        return regions

    # Rows

    def table_for(self, location: Location) -> TableSpec[TrafficRow]:
        return self._others if location.scope and location.scope[-1].kind is not Kind.NODE else self._pairs

    def _rows(self, snapshot: Snapshot, location: Location) -> Iterable[TrafficRow]:
        of = location.scope[-1] if location.scope else None
        traffic = self.sample(of is not None and of.kind is not Kind.SERVICE)
        return traffic_rows(traffic, snapshot, of) if traffic is not None else ()

    def sample(self, tasks: bool) -> Traffic | None:
        """Returns the traffic between services. With ``tasks=True``, returns the traffic between individual tasks.

        The result is cached. Returns ``None`` if nothing is cached and the page is not visible.
        """
        if tasks not in self._samples and self.display and self.ctx is not None:
            cluster, ctx = self.ui.cluster, self.ctx
            self._samples[tasks] = cluster.traffic.traffic(ctx.snapshot, ctx.now, tasks=tasks)
        return self._samples.get(tasks)

    @property
    def interest(self) -> Interest:
        base = super().interest
        if time.monotonic() < self._samples_from:
            return base
        networks = self.ctx.snapshot.networks.values() if self.ctx is not None else ()
        swarm = frozenset(network.id for network in networks if network.is_swarm)
        return replace(base, kinds=base.kinds | _ADDRESS_KINDS, networks=base.networks | swarm, traffic=True)

    def open(self, location: Location, ctx: RenderContext) -> None:
        self.ui.traffic = self.sample
        if location.by_tab and not self._samples_from:
            self._samples_from = time.monotonic() + TAB_DELAY
            self.set_timer(TAB_DELAY, self.ui.subscriptions.watch_soon)
        self._samples.clear()
        # The topology matrix passes a service: select the first pair that includes it.
        service = location.cursor if location.cursor is not None and location.cursor.kind is Kind.SERVICE else None
        super().open(replace(location, cursor=None) if service else location, replace(ctx, traffic=self.sample))
        pairs = ((row.key, row.flow) for row in self.table.rows_shown)
        first = next((key for key, flow in pairs if service in (flow.caller.key, flow.called.key)), None)
        if service is not None and first is not None:
            self.table.move_to(first)

    def close(self) -> None:
        self._samples_from = 0.0

    def frame(self, frame: Frame) -> None:
        changes = frame.changes
        if changes is None and frame.ctx.replay:  # the replay has moved to another time
            self._samples.clear()
        elif changes is not None:
            self._outdated |= changes.traffic or bool(changes.kinds & _ADDRESS_KINDS)
            changes = Changes(links=changes.links, events=changes.events)
        super().frame(Frame(frame.ctx, changes))
        self._rebuild()

    def tick(self, now: float) -> bool:
        moved = super().tick(now)
        if self.ctx is not None:
            self.ctx = replace(self.ctx, now=now)
        return self._rebuild() or moved

    def _rebuild(self) -> bool:
        """Rebuilds the traffic table if it is outdated, at most once a second. Returns whether it was rebuilt."""
        started = time.perf_counter()
        if not self._outdated or self.ctx is None or started < self._next:
            return False
        self._outdated = False
        self._samples.clear()
        self.table.update(self.ctx)
        self.show_detail()
        self.show_rules()
        # Rebuilding a list of thousands of rows may use at most 5% of the time.
        took = time.perf_counter() - started
        self._next = started + max(_REBUILD_INTERVAL, 20 * took)
        return True

    # Drawing

    @property
    def row_counts(self) -> tuple[int, int]:
        """Returns (rows that match the filter, all rows) for the title bar. Only rows with traffic are counted."""
        return sum(row.has_traffic for row in self.table.rows_shown), sum(
            row.has_traffic for row in self.table.rows_in_scope
        )

    def title_counts(self, ctx: RenderContext) -> Line:
        """Returns the title bar's row counts, plus a keyboard hint for listing unused networks and ports."""
        hidden = not self.has_detail and not self.location.scope
        key = hints.keys((self.ui.keymap.key("pane.detail"), "show unused")) if hidden else ()
        return (*key, *((("   ", ""),) if key else ()), *super().title_counts(ctx))

    def show_detail(self) -> None:
        super().show_detail()
        self._draw()

    def _draw(self) -> None:
        """Draws the traffic diagram.

        On a large screen, the diagram shows all networks. On a small screen, it shows only the busiest chain of
        connections through the selected service, such as proxy → web → db.
        """
        width, height = self.map.size
        if self.ctx is None or not height or self.location.scope:
            return
        row: TrafficRow | None = self.table.cursor_row
        traffic, focus = self.sample(False), row.peer.key if row is not None else None
        draw = buses if self.pairs_rule.size.height else path
        lines = draw(traffic, self.ctx, focus, width, height) if traffic is not None and traffic.flows else ()
        self.map.show(lines, stale=self.stale)

    def show_rules(self) -> None:
        super().show_rules()
        self.pairs_rule.show(
            (("Client and server pairs", ""),), (("connections now and in the last 5 minutes", ""),), active=False
        )
