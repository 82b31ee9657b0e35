"""Base class of pages. A page is a widget that fills the main area of the screen, such as a list or a log.

``tui.app.pages`` mounts a page on first use, shows one at a time, and uses only the interface defined here. Most
tables share one page (``tui.screens.pages.list``); text, logs and YAML have their own. To add a page, subclass ``Page``
and register it in ``tui.screens.registry``.
"""

from __future__ import annotations

import itertools
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import TYPE_CHECKING

from textual import events

from backends.model import Key
from backends.model.api import Interest
from tui.screens.panes import PlannedWidget
from tui.screens.protocol import PageUi
from tui.text.line_edit import LineEdit
from tui.text.span import Line
from tui.views.bridge import Frame
from tui.views.details.objects import short_name
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.widgets.frame.dock import News
from tui.widgets.frame.layout import Layout
from tui.widgets.frame.page_tabs import PageTabs
from tui.widgets.rule import TitleRule

if TYPE_CHECKING:
    from backends.model.access.questions import Question
    from backends.operations.disk_usage import DiskUse

_numbers = itertools.count()


class Page(PlannedWidget):
    """Base class of the UI's pages, such as the service list or the log viewer.

    Every method runs on the event loop and must not block on the network.
    """

    DEFAULT_CSS = """
    Page { width: 1fr; height: 1fr; }
    """

    BLANK = True  # skips Textual's per-row styles and filters on every paint

    pane_layout: Layout = Layout()
    """The current sizes of the screen's panes, set by :meth:`adapt`."""

    ui: PageUi
    """The page's interface to the rest of the app, such as the cluster connection, navigation and dialogs. Set before
    the page is mounted.
    """

    tabs = PageTabs()
    disk_uses: tuple[DiskUse, ...] | None = None
    """What the page has measured. The confirmation of a clean-up shows these sizes."""
    ready = False
    """Whether the page is mounted, so that its methods may be called."""
    on_screen = False
    """Whether the page is currently visible. Used only for pages that are tabs in the dock.
    """
    filterable = False
    """Whether the page can be filtered or searched with the ``/`` key."""
    searches = False
    """Whether the ``/`` key searches (jumps to matches) instead of filtering (hides other rows)."""
    keeps_input = False
    """Whether typed input is preserved after leaving the page."""

    def __init__(self, location: Location, page_id: str = "") -> None:
        self.page_id = page_id or location.view
        super().__init__(id=f"page-{next(_numbers)}")
        self.location = location
        self.when_mounted: Callable[[Page], None] = lambda _: None
        self._tab_name = ""
        self._page_actions: dict[str, Callable[[], object]] = {}

    def on_mount(self) -> None:
        """Marks the page as ready to be shown, and calls the ``when_mounted`` callback.

        A subclass that defines ``on_mount`` need not call ``super()``: Textual calls both methods.
        """
        self.ready = True
        self.when_mounted(self)

    def _hint_unless(self, done: bool, reason: str) -> None:
        if not done:
            self.ui.hint(reason)

    # Called by the screen

    def open(self, location: Location, ctx: RenderContext) -> None:
        """Shows the view and objects that ``location`` specifies. Called every time the page becomes visible."""
        self.location = location

    def frame(self, frame: Frame) -> None:
        """Updates the page after the cluster's state has changed. Called only while the page is visible."""

    def tick(self, now: float) -> bool:
        """Updates time-dependent content, such as ages. Returns whether anything was redrawn."""
        return False

    def close(self) -> None:
        """Called when the page is hidden, to stop its streams. The page may be opened again later."""

    def unload(self) -> None:
        """Called when the page has been hidden for a while, to release its old snapshot and what ``open`` rebuilds."""

    def adapt(self, shape: Layout) -> None:
        """Applies new pane sizes after the user has resized the terminal or the detail pane."""
        self.pane_layout = shape

    def show_tabs(self, tabs: PageTabs) -> None:
        self.tabs = tabs
        if rule := next((child for child in self.children if isinstance(child, TitleRule)), None):
            rule.show(tabs=tabs)

    # Called by the dock

    def show_focus(self, focused: bool) -> None:
        """Dims the page's title bars if the page does not have the keyboard focus, and restores them if it does."""
        for child in self.children:
            if isinstance(child, TitleRule):
                child.show(dimmed=not focused)

    @property
    def tab_name(self) -> str:
        return self._tab_name or self.location.view

    def name_tab(self, ctx: RenderContext) -> None:
        """Computes and stores the label of the page's tab, such as ``logs web``.

        It is stored so that the tab keeps its label after the Docker object, here ``web``, has been removed.
        """
        names = [short_name(ctx.snapshot, key) for key in self.location.scope[-1:]]
        self._tab_name = " ".join((self.location.view, *names))

    def news(self) -> News:
        """Reports activity on this page since the last call, such as new output or an error.

        If the page is in a background tab, the result is shown as an indicator on that tab.
        """
        return News.NONE

    # Queried by the screen

    @property
    def pane(self) -> str:
        """The name of the focused pane, such as ``list`` or ``text``. It selects the active key bindings."""
        return "text"

    @property
    def modes(self) -> tuple[str, ...]:
        """The names of the page's active input modes, most specific first. Each mode has its own key bindings.

        For example, a form with an open dropdown has ``("form.list", "form")``.
        """
        return ()

    @property
    def current_location(self) -> Location:
        """The page's current view state, including cursor, sort order and filter. Navigating back restores it."""
        return self.location

    @property
    def targets(self) -> tuple[Key, ...]:
        """The objects that actions apply to: the marked ones, or else the one under the cursor."""
        return ()

    @property
    def marked(self) -> bool:
        """Whether the user has marked any rows, to act on several at once."""
        return False

    @property
    def candidates(self) -> Sequence[Key]:
        """The objects that a prune action on this page may remove.

        A list page returns the rows that the user has marked, or all rows if no row is marked.
        """
        return ()

    @property
    def unsent_warning(self) -> str:
        """Warning shown on quit if the page has typed input that was not submitted; otherwise empty."""
        return ""

    @property
    def no_target_reason(self) -> str:
        """Explains why there is no object to act on, such as ``no row is selected``."""
        return "no row is selected"

    @property
    def skipped_note(self) -> str:
        """A warning that actions will skip the marked rows that the filter hides.

        Empty if no marked row is hidden.
        """
        return ""

    def after_prune(self) -> None:
        """Called when a prune that was confirmed on this page has ended."""

    def unmark(self, keys: Collection[Key]) -> None:
        """Deselects the given rows, which the user had marked for a bulk action. Called when the action is applied."""

    @property
    def interest(self) -> Interest:
        """The data that dnet-tui must keep up to date while this page is shown, such as services and tasks."""
        return Interest()

    @property
    def typing(self) -> bool:
        """Whether the page is taking text input. Global keyboard shortcuts are disabled while it is."""
        return False

    def set_filter(self, text: str, edit: LineEdit | None = None) -> None:
        """Filters the page's content by ``text``.

        While the user is typing, ``edit`` is the input box that contains ``text``; the page draws it with its cursor.
        After the box closes, ``edit`` is ``None``.
        """

    def focus_pane(self) -> None:
        """Gives the keyboard focus to the page's main pane, such as its list."""

    @property
    def idle_actions(self) -> frozenset[str]:
        """The IDs of the actions that currently have nothing to act on, such as "fix" when no problem was found. The
        footer hides their key hints.
        """
        return frozenset()

    def footer(self, width: int) -> Line | None:
        """Returns this page's own footer, or ``None`` to use the default footer, which lists the available keys."""
        return None

    def note_key(self) -> None:
        """Called before each key's action. From then on, the cursor must not move by itself."""

    @property
    def is_on_heading(self) -> bool:
        return False

    def consume_key(self, event: events.Key) -> bool:
        """Offers a key press to the page before the key bindings are checked. Returns whether the page used the key.

        Pages with text input override this.
        """
        return False

    def paste(self, text: str) -> bool:
        """Offers pasted text to the page. Returns whether the page used the text.

        Pages with text input override this.
        """
        return False

    def expects_question(self, question: Question) -> bool:
        """Returns whether this page caused the SSH prompt ``question``, such as a password request.

        If so, the prompt opens immediately instead of being deferred.
        """
        return False

    @property
    def action_handlers(self) -> Mapping[str, Callable[[], object]]:
        """The page's handlers by action name. For example, ``clear-marks`` unmarks all rows of a list."""
        return self._page_actions

    def act(self, name: str, arguments: Sequence[str]) -> bool:
        """Runs the action called ``name``. Returns ``False`` if the page has no such action.

        This implementation ignores ``arguments``. A page whose actions take arguments must override it.
        """
        handler = self.action_handlers.get(name)
        if handler is not None:
            handler()
        return handler is not None
