"""The pages of one cluster, and navigation between them."""

from __future__ import annotations

import time
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from textual.app import ComposeResult
from textual.widget import Widget

from backends.model import Kind
from backends.state.projects import is_standalone
from tui.actions.navigate import tabs_at
from tui.screens.page import Page
from tui.screens.pages.contexts import contexts_table
from tui.screens.pages.state import StatePage
from tui.screens.panes import PlannedWidget
from tui.screens.registry import make_page, page_id
from tui.views.catalog import VIEWS
from tui.views.locations import Location
from tui.views.scope import in_scope
from tui.views.tables.registry import table_of
from tui.views.tables.spec import TableSpec
from tui.views.tabs import MAIN_TAB
from tui.widgets.frame import states
from tui.widgets.frame.history import History
from tui.widgets.frame.layout import DETAIL_SIZES
from tui.widgets.frame.page_tabs import PageTabs
from tui.widgets.rule import TitleRule

if TYPE_CHECKING:
    from tui.app.workspace import Workspace
    from tui.widgets.table import ResourceTable

#: Seconds after which a hidden page is unloaded. Until then, going back to a long list need not build its rows again.
UNLOAD_AFTER = 180.0


class PageHost(PlannedWidget):
    """Holds a cluster's pages and its navigation history. Mounts a page on first use, and shows one at a time.

    ``by_id`` holds the pages. The shell and log panes are also children of this widget, but are not listed in
    ``by_id``.
    """

    BLANK = True
    DEFAULT_CSS = "PageHost { height: 1fr; width: 1fr; layout: vertical; overflow: hidden; }"

    def __init__(self, workspace: Workspace, start: Location) -> None:
        super().__init__()
        self._workspace = workspace
        self.nav = History(start)
        self.by_id: dict[str, Page] = {}
        self._hidden_since: dict[Page, float] = {}
        self._state_page: StatePage | None = None
        self._tables: dict[str, TableSpec[Any]] = {}
        self._pending = False
        """Whether opening the current page has been put off until this cluster is on screen again."""
        self._focused: Widget | None = None

    def compose(self) -> ComposeResult:
        yield self._page_of(self.nav.location)

    @property
    def page(self) -> Page:
        if self._state_page is not None and self._state_page.display:
            return self._state_page
        return self._page_of(self.nav.location)

    @property
    def location(self) -> Location:
        """Where the user is in the UI, such as one service's task list, with the current cursor and sort order."""
        page = self.page
        opened = page.ready and not self._pending and page.current_location.view == self.nav.location.view
        return page.current_location if opened else self.nav.location

    def table_of(self, location: Location) -> TableSpec[Any]:
        """Returns the definition of the list that ``location.view`` names; repeated calls return the same object.

        Raises ``LookupError`` if that view is not a list.
        """
        workspace = self._workspace
        view, columns, plain = location.view, workspace.settings.columns, is_standalone(workspace.cluster.snapshot)
        if (view == "stacks" and plain) or not (view == "contexts" or columns.get(view)):
            return table_of(location, plain=plain)
        if view not in self._tables:
            self._tables[view] = (
                contexts_table(workspace.app.clusters.context_rows)
                if view == "contexts"
                else table_of(location, columns=columns)
            )
        return self._tables[view]

    # Navigation

    def go(self, location: Location, *, replace: bool = False) -> None:
        """Shows the list or page at ``location``. With ``replace``, overwrites the current history entry."""
        self._workspace.filter_input.end()
        current = self.location
        if not replace or location.view != current.view:
            self._reveal(location)
        if replace:
            self.nav.amend(location)
        else:
            self.nav.amend(current)
            if location == Location(location.view):
                if location.view == current.view and not current.scope and not current.by_tab:
                    return
                location = self.nav.last_in_view(location.view)
            self.nav.go(location)
        self._show_location()

    def switch_tab(self, view: str) -> None:
        """Shows a related view in place of the current one. The modes of a list pass on its filter and selection."""
        if self._workspace.page is not self.page:
            self._workspace.hint("a docked page has no related tabs")
            return
        current, main = self.location, MAIN_TAB[view]
        self.nav.amend(current)
        target = replace(self.nav.last_in_view(view), by_tab=view != main.id)
        if view in main.modes and current.view in main.modes:
            keys = (current.cursor, *self.page.targets)
            cursor = next((key for key in keys if key and key.kind in VIEWS[view].kinds), target.cursor)
            target = replace(target, filter=current.filter, faults=current.faults, cursor=cursor)
        self.go(target, replace=True)

    def on_title_rule_tab_clicked(self, message: TitleRule.TabClicked) -> None:
        if not self._workspace.overlay_takes_keys:
            self.switch_tab(message.view)

    def _reveal(self, location: Location) -> None:
        """Clears the scope if it would hide the object that the user is going to."""
        workspace, key, scope = self._workspace, location.cursor, self._workspace.stack_scope
        if key is None or key.kind in (Kind.STACK, Kind.PROJECT) or location.scope or location is self.nav.last:
            return
        is_list = location.view in (f"{key.kind}s", "topology", "traffic")
        if is_list and not in_scope(workspace.cluster.snapshot, key, scope):
            workspace.set_scope("")
            workspace.hint(f"showing all stacks: this {key.kind} is outside {scope}")

    def back(self) -> None:
        """Handles ``esc`` on the main page by undoing one level.

        Does the first of these that applies: leave the detail pane, clear the filter, turn off the problems-only
        filter, unmark the marked rows, go up to the parent page, or return from a replay to the live cluster.
        """
        workspace, page, current = self._workspace, self.page, self.location
        if page.pane in ("detail", "lanes"):
            if page.pane_layout.only_detail:
                workspace.screen.resize_detail(DETAIL_SIZES[0])
            page.focus_pane()
        elif current.filter:
            page.set_filter("")
            self.nav.amend(page.current_location)
            workspace.redraw_footer()
        elif current.faults:
            self.go(replace(current, faults=False), replace=True)
        elif page.marked:
            page.act("clear-marks", ())
        elif current.by_tab:
            self.switch_tab(MAIN_TAB[current.view].id)
        else:
            self.nav.amend(current)
            if (parent := self.nav.parent()) is not None:
                self.nav.go_up(parent)
                self._show_location()
            elif workspace.screen.toast.dismissed:
                pass
            elif workspace.parts.replay is not None and workspace.parts.replay.live is not None:
                workspace.parts.replay.leave()
            else:
                workspace.hint(f"already at the top level; {workspace.keymap.quit_hint()}")

    def walk(self, step: int) -> None:
        """Moves back (``step=-1``) or forward (``step=1``) in the navigation history."""
        self._workspace.filter_input.end()
        self.nav.amend(self.location)
        if self.nav.walk(step) is None:
            self._workspace.hint("no earlier view" if step < 0 else "no later view")
        else:
            self._show_location()

    def release(self) -> Page:
        """Detaches and returns the current page, so that it can move into a pane of its own without being closed.

        The main area goes back to the page that the user came from.
        """
        self._workspace.filter_input.end()
        location = self.location
        self.nav.amend(location)
        page = self.by_id.pop(page_id(location))
        page.show_tabs(PageTabs())
        last = self.nav.last if self.nav.last is not None and self.nav.last.view != location.view else None
        self.nav.go_up(self.nav.parent() or last or Location("overview"))
        self._show_location()
        return page

    def on_resource_table_row_selected(self, message: ResourceTable.RowSelected) -> None:
        """Handles a double click on a row as if Enter had been pressed."""
        message.stop()
        self._workspace.press("enter")

    # Showing pages

    def _page_of(self, location: Location) -> Page:
        name = page_id(location)
        page = self.by_id.get(name)
        if page is None:
            page = self.by_id[name] = make_page(location, self.table_of)
            page.ui, page.pane_layout = self._workspace, self._workspace.page_layout
            page.when_mounted = self._page_mounted
        return page

    def _show_location(self) -> None:
        """Displays the page for the current entry of the navigation history, and hides the other pages."""
        page = self._page_of(self.nav.location)
        self._hidden_since.pop(page, None)
        self._workspace.app.gather_frames(lambda: not page.ready)
        with self._workspace.app.batch_update():
            for other in self.by_id.values():
                if other is not page and other.display:
                    other.close()
                    other.display, self._hidden_since[other] = False, time.monotonic()
            if page.ready:
                self._open(page)
            elif not page.is_attached and self.is_attached:
                self.mount(page)

    def unload_hidden(self) -> None:
        for page in [page for page, since in self._hidden_since.items() if time.monotonic() - since >= UNLOAD_AFTER]:
            del self._hidden_since[page]
            page.unload()

    def _page_mounted(self, page: Page) -> None:
        """Shows a page once Textual has mounted it, unless the user has navigated elsewhere in the meantime."""
        if self.by_id.get(page_id(self.nav.location)) is page:
            self._open(page)

    def _open(self, page: Page) -> None:
        workspace = self._workspace
        self._pending = not workspace.on_screen
        if self._pending:
            return
        # Include the changes that arrived while the page was mounting, so that they need no separate redraw.
        workspace.ctx = workspace.render_context()
        if workspace.has_dock:
            workspace.parts.dock.arrange()
            workspace.parts.dock.cursor_moved()
        self.show_state()
        if self.page is page:
            page.display = True
            page.adapt(workspace.page_layout)
            location, keys = self.nav.location, filter(None, map(workspace.keymap.key, ("tab.previous", "tab.next")))
            page.show_tabs(PageTabs(tabs_at(location, workspace.is_replay), location.view, "/".join(keys)))
            page.open(location, workspace.ctx)
            workspace.filter_input.reapply()
            focused = workspace.screen.focused
            if focused is None or page not in focused.ancestors:
                page.focus_pane()
        workspace.screen.chrome.update()
        workspace.subscriptions.watch_soon()

    @property
    def shows_state(self) -> bool:
        return self.page is self._state_page

    def show_state(self) -> None:
        """Shows a full-page error if the engine is unreachable or denies access. Otherwise restores the page."""
        workspace, page = self._workspace, self._state_page
        content = states.whole_screen(workspace.ctx, workspace.session, workspace.size.width)
        if content is None or self.nav.location.view == "contexts":  # the user needs that list to switch engines
            if page is not None and page.display:
                page.display = False
                self._show_location()
            return
        if page is None:
            page = self._state_page = StatePage()
            page.ui = workspace
            self.mount(page)
        for other in self.by_id.values():
            other.display = False
        page.display = True
        page.show_state(content)
        page.focus_pane()

    def fit(self) -> None:
        shape = self._workspace.page_layout
        for page in self.by_id.values():
            page.pane_layout = shape
        if self.shows_state:
            self.show_state()
        elif self.page.ready and self.page.display and not self._pending:
            self.page.adapt(shape)
            self._workspace.screen.chrome.update()

    def hide(self) -> None:
        """Hides the pages when the user switches to another cluster.

        The current page is not closed, so that a log, packet capture or form is still there when the user returns.
        """
        self._focused = self._workspace.screen.focused
        self.display = False

    def show(self) -> None:
        self.display = True
        focused, self._focused = self._focused, None
        self._workspace.screen.set_focus(focused)
        if self._pending:
            self._show_location()
