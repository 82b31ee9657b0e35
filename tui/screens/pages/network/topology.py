"""Page that shows which services are on which networks, and what the selected service can reach."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from msgspec import structs
from textual.app import ComposeResult
from textual.geometry import Region

from backends.model import Key, Kind, LinkState
from backends.model.api import Interest
from tui.screens.page import Page
from tui.screens.panes import regions_of
from tui.text import hints
from tui.text.ago import plural
from tui.text.line_edit import LineEdit
from tui.text.span import Line
from tui.views.bridge import Frame
from tui.views.locations import Location
from tui.views.render import Detail, RenderContext
from tui.views.tables.interest import ALWAYS
from tui.views.topology import COLUMN, TopologyModel
from tui.widgets.frame import states, titles
from tui.widgets.frame.layout import Layout, list_areas
from tui.widgets.lines import LinesView
from tui.widgets.rule import TitleRule, VLine
from tui.widgets.scrolling import MOVES

#: Columns on each side of the cursor whose endpoints are read. That takes a request to each node.
_NEAR = 20


class TopologyPage(Page):
    """Page with a matrix that shows which services are attached to which networks, and a detail pane beside or below
    it.
    """

    filterable = True

    def __init__(self, location: Location) -> None:
        super().__init__(location)
        self.model = TopologyModel()
        self.rule = TitleRule(id="rule")
        self.view = LinesView(id="list", margin=0)
        self.line = VLine(id="line")
        self.detail_rule = TitleRule(id="detail-rule")
        self.detail = LinesView(id="detail")
        self._columns = 0
        self.lay_out(self._regions)
        self._ctx: RenderContext | None = None
        self._edit: LineEdit | None = None
        self._shown: Detail | None = None

    def compose(self) -> ComposeResult:
        yield self.rule
        yield self.view
        yield self.line
        yield self.detail_rule
        yield self.detail

    def _regions(self, width: int, height: int) -> dict[str, Region]:
        shape = self.pane_layout
        if shape.detail_width and self._columns * COLUMN > (width - shape.detail_width) * 3 // 4:
            # The details move below a matrix that needs their width.
            shape = structs.replace(shape, detail_width=0, detail_height=height // 5)
        regions = regions_of(list_areas(width, height, shape, 0))
        if "line" in regions:
            self.line.show({0: "┬"})
        return regions

    # Called by the screen

    def open(self, location: Location, ctx: RenderContext) -> None:
        """Shows the matrix of services and networks, with the cursor on the object given in ``location``."""
        self.location, self._ctx, self._edit = location, ctx, None
        self.model.update(ctx)
        target = location.cursor or (location.scope[-1] if location.scope else None)
        if target is not None:
            self.model.move_to(target)
        self.set_filter(location.filter)

    def frame(self, frame: Frame) -> None:
        changes = frame.changes
        self._ctx = frame.ctx
        concerned = {Kind.SERVICE, Kind.NETWORK, Kind.CONTAINER, Kind.TASK}
        if changes is None or changes.links or changes.kinds & concerned:
            self.model.update(frame.ctx)
            self._show()

    def adapt(self, shape: Layout) -> None:
        super().adapt(shape)
        self.relayout()
        if self._on_detail and not (shape.detail_width or shape.detail_height or shape.only_detail):
            self.view.focus()
        self.call_after_refresh(self._show)

    # Queried by the screen

    @property
    def _on_detail(self) -> bool:
        return self.screen.focused is self.detail

    @property
    def pane(self) -> str:
        return "detail" if self._on_detail else "list"

    @property
    def current_location(self) -> Location:
        return replace(self.location, cursor=self.model.target)

    @property
    def targets(self) -> tuple[Key, ...]:
        return (self.model.target,) if self.model.target is not None else ()

    @property
    def no_target_reason(self) -> str:
        gone = self.model.removed
        return f"{gone.name} no longer exists; move the cursor first" if gone is not None else super().no_target_reason

    @property
    def interest(self) -> Interest:
        near = self.model.networks[max(0, self.model.column - _NEAR) : self.model.column + _NEAR]
        return Interest(
            ALWAYS | {Kind.TASK} if self.model.filter.needs_tasks else ALWAYS,
            networks=frozenset(network.id for network in near),
        )

    def set_filter(self, text: str, edit: LineEdit | None = None) -> None:
        self.location = replace(self.location, filter=text)
        self._edit = edit
        self.model.filter_by(text)
        self._show()

    def focus_pane(self) -> None:
        (self.detail if self.pane_layout.only_detail else self.view).focus()

    def act(self, name: str, arguments: Sequence[str]) -> bool:
        if name in MOVES:
            if self._on_detail:
                self.detail.move(MOVES[name])
            elif self.model.move(MOVES[name]):
                self._show()
                self.ui.cursor_moved()
            return True
        if name in ("next-pane", "previous-pane"):
            (self.view if self._on_detail else self.detail).focus()
            return True
        if name == "copy-command" and self._shown is not None and self._shown.command:
            self.ui.copy(self._shown.command, "the docker command", command=True)
            return True
        return False

    # Drawing

    def _show(self) -> None:
        ctx = self._ctx
        if ctx is None:
            return
        if len(self.model.networks) > self._columns:
            self._columns = len(self.model.networks)
            self.adapt(self.pane_layout)
        width, height = self.view.size
        snapshot = ctx.snapshot
        stale = states.state_of(snapshot) is LinkState.STALE or states.leaderless(snapshot, "topology")
        notice = states.notice(ctx, "topology", max(20, width or self.size.width))
        if snapshot.engine is None:
            lines: Sequence[Line] = ((), (("  ", ""), *states.connecting(ctx, self.ui.session)))
        else:
            lines = notice or (self.model.lines(width, height) if width and height else ())
        self.view.show(lines, stale=stale and not notice)
        detail_width = self.detail.text_width
        self._shown = self.model.detail(detail_width) if detail_width > 0 and not notice else None
        small = self.pane_layout.detail_height and self.ui.detail_size == "normal"
        content = self._shown
        rows = () if content is None else content.compact if small and content.compact else content.lines
        self.detail.show(rows, keep=False, stale=stale)
        self._show_rules(ctx, stale, bool(notice))

    def _show_rules(self, ctx: RenderContext, stale: bool, empty: bool) -> None:
        old = titles.as_of(states.read_at(ctx.snapshot, "topology"), ctx.now)
        count = f"{plural(len(self.model.services), 'service')} on {plural(len(self.model.networks), 'network')}"
        key, drawn, total = self.ui.keymap.key, self.model.networks_drawn, len(self.model.networks)
        right: Line = old if stale else ((count, ""),)
        if 0 < drawn < total and not stale:
            arrows = f"{key('move.left')} {key('move.right')}".strip()
            right = ((f"{drawn} of {total} networks  ", ""), *hints.keys((arrows, "more")))
        left = (("Services × networks", ""), *titles.filter_part(self.location.filter, self._edit))
        self.rule.show(left, () if empty else right, active=not self._on_detail, warn=stale)
        title = self._shown.title if self._shown else ""
        yaml = key("yaml") if self.ui.session.replay is None else ""
        keys = hints.keys((key("describe"), "describe"), (yaml, "yaml")) if title else ()
        self.detail_rule.show(((title, ""),) if title else (), keys, active=self._on_detail, warn=stale)

    # Widget messages

    def on_descendant_focus(self) -> None:
        """Highlights the focused pane's title bar."""
        if self._ctx is not None:
            self._show()
            self.ui.redraw_footer()

    def on_lines_view_resized(self, message: LinesView.Resized) -> None:
        message.stop()
        self._show()

    def on_lines_view_clicked(self, message: LinesView.Clicked) -> None:
        """Moves the cursor to the clicked row of the service-by-network matrix."""
        message.stop()
        if message.view is not self.view or message.index not in self.model.drawn:
            return
        self.model.move_to(self.model.drawn[message.index])
        self._show()
        self.ui.cursor_moved()
