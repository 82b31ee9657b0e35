"""Widgets that separate panes: the horizontal title bar and the vertical line."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from msgspec import Struct
from textual import events
from textual.message import Message
from textual.strip import Strip

from tui.text.rule import rule_line
from tui.text.span import Line
from tui.widgets.cached import CachedWidget
from tui.widgets.frame.page_tabs import PageTabs
from tui.widgets.paint import painter_of


class _Title(Struct, frozen=True):
    left: Line = ()
    right: Line = ()
    active: bool = False
    warn: bool = False
    junctions: tuple[tuple[int, str], ...] = ()
    dimmed: bool = False
    tabs: PageTabs = PageTabs()


class TitleRule(CachedWidget):
    """A pane's title bar, drawn as a horizontal rule: ``━━ Services /web ━━━━━ 13 of 14  by name ━━``.

    It is drawn heavy and in the accent colour while its pane has the focus.
    """

    DEFAULT_CSS = "TitleRule { width: 1fr; height: 1; }"

    @dataclass
    class Clicked(Message):
        """Posted when the title bar is clicked."""

        rule: TitleRule

    @dataclass
    class TabClicked(Message):
        view: str

    def __init__(self, *, id: str | None = None) -> None:
        super().__init__(id=id)
        self._title = _Title()

    def show(
        self,
        left: Line | None = None,
        right: Line | None = None,
        *,
        active: bool | None = None,
        warn: bool | None = None,
        junctions: Mapping[int, str] | None = None,
        dimmed: bool | None = None,
        tabs: PageTabs | None = None,
    ) -> None:
        """Updates the title bar, leaving any part passed as ``None`` unchanged.

        ``active`` means that its pane has the focus. ``warn`` draws the line in the warning colour, for stale data.
        ``junctions`` gives the characters to draw where vertical lines meet the bar, by column, as in ``{104: "┬"}``.
        ``dimmed`` draws the bar as inactive regardless of ``active``; it is set while another page has the keyboard
        focus.
        """
        old = self._title
        title = _Title(
            old.left if left is None else left,
            old.right if right is None else right,
            old.active if active is None else active,
            old.warn if warn is None else warn,
            old.junctions if junctions is None else tuple(sorted(junctions.items())),
            old.dimmed if dimmed is None else dimmed,
            tabs or old.tabs,
        )
        if title != self._title:
            self._title = title
            self.refresh()

    @property
    def active(self) -> bool:
        """Whether the pane below this title bar has the focus."""
        return self._title.active and not self._title.dimmed

    def render_line(self, y: int) -> Strip:
        title, width = self._title, self.size.width
        left, right = title.tabs.title(title.left, title.right, width)
        row = rule_line(left, right, width, self.active, title.warn, dict(title.junctions))
        return painter_of(self).strip(row, width)

    def on_click(self, event: events.Click) -> None:
        title = self._title
        left, _ = title.tabs.title(title.left, title.right, self.size.width)
        view = title.tabs.view_at(left, event.x - len("━━ "))
        self.post_message(self.TabClicked(view) if view else self.Clicked(self))


class VLine(CachedWidget):
    """A vertical line that separates two panes."""

    DEFAULT_CSS = "VLine { width: 1; height: 1fr; }"

    def __init__(self, *, id: str | None = None) -> None:
        super().__init__(id=id)
        self._joints: dict[int, str] = {}

    def show(self, junctions: Mapping[int, str]) -> None:
        """Sets the junction characters where horizontal title bars meet this vertical line.

        ``junctions`` maps row numbers to characters, as in ``{0: "┬", 12: "┤"}``.
        """
        if junctions != self._joints:
            self._joints = dict(junctions)
            self.refresh()

    def render_line(self, y: int) -> Strip:
        char = self._joints.get(y, "│")
        return painter_of(self).strip(((char * self.size.width, "line"),), self.size.width)
