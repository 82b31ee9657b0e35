"""Base class of pages. A page is a widget that shows one location.

``tui.screens.main`` mounts a page on first use, shows one at a time, and uses only the interface defined here. All
tables share one page (``tui.screens.pages.list``); text, logs and YAML have their own. To add a page, subclass ``Page``
and register it in ``tui.screens.registry``.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from functools import cached_property
from typing import TYPE_CHECKING, cast

from textual import events
from textual.layout import Layout as TextualLayout
from textual.widget import Widget

from backends.api import Interest
from backends.model import Key
from tui.bridge import Frame
from tui.frame.layout import Layout
from tui.frame.line_edit import LineEdit
from tui.locations import Location
from tui.screens.panes import LayoutPlan, PlannedLayout
from tui.screens.protocol import ScreenUi
from tui.tables.spec import RenderContext
from tui.text.span import Line

if TYPE_CHECKING:
    from backends.ssh.questions import Question


class Page(Widget):
    """Base of all pages. Every method runs on the event loop and must not block on the network."""

    DEFAULT_CSS = """
    Page { width: 1fr; height: 1fr; }
    """

    BLANK = True  # skips Textual's per-row styles and filters on every paint

    shape: Layout = Layout()
    """Layout of the screen; see :meth:`adapt`."""

    ready = False
    """Whether the page is mounted and can be called."""

    def __init__(self, page_id: str) -> None:
        super().__init__(id=f"page-{page_id}")
        self.page_id = page_id
        self.location = Location(page_id)
        self._planned: PlannedLayout | None = None

    @property
    def layout(self) -> TextualLayout:
        """The planned layout, if any. Overridden because styles accept layouts by name only."""
        return self._planned or super().layout

    def lay_out(self, plan: LayoutPlan) -> None:
        """Positions the page's widgets with a function of its size; see ``tui.screens.panes``."""
        self._planned = PlannedLayout(plan)

    def relayout(self) -> None:
        """Requests a new layout at the same size.

        Textual drops a widget's cached arrangement when one of its children requests a layout, but not when the widget
        itself does.
        """
        for child in self.children[:1]:
            child.refresh(layout=True)

    @cached_property
    def ui(self) -> ScreenUi:
        """The screen that shows this page, which provides the ``Ui`` of actions and the session."""
        return cast(ScreenUi, self.screen)

    def on_mount(self) -> None:
        """Tells the screen that the page can be opened. Textual also runs the handlers of subclasses."""
        self.ready = True
        self.ui.page_mounted(self)

    # Called by the screen

    def open(self, location: Location, ctx: RenderContext) -> None:
        """Shows a location. Called every time the page becomes visible, even for the same location."""
        self.location = location

    def frame(self, frame: Frame) -> None:
        """Applies a new cluster state. Called only while the page is visible."""

    def tick(self, now: float) -> bool:
        """Advances the clock. Returns whether anything was redrawn."""
        return False

    def close(self) -> None:
        """Stops streams when the page is hidden. It may be opened again."""

    def adapt(self, shape: Layout) -> None:
        """Applies a new layout after a resize or ``v``."""
        self.shape = shape

    # Queried by the screen

    @property
    def pane(self) -> str:
        """Name of the focused pane for the keymap: ``list``, ``detail``, ``text``, …"""
        return "text"

    @property
    def modes(self) -> tuple[str, ...]:
        """The active modes of ``tui.actions.keys.modes``, most specific first.

        Their keys take precedence over all others.
        """
        return ()

    @property
    def current_location(self) -> Location:
        """The location with its current cursor, sort order and filter, to restore on return."""
        return self.location

    @property
    def targets(self) -> tuple[Key, ...]:
        """Targets of actions: the marked objects, or else the one under the cursor."""
        return ()

    @property
    def marked(self) -> bool:
        """Whether any rows are marked."""
        return False

    @property
    def candidates(self) -> Sequence[Key]:
        """The marked objects, or else all that are shown."""
        return ()

    @property
    def unsent_warning(self) -> str:
        """Message about unsent input and what happens to it on quit; empty if there is none."""
        return ""

    @property
    def no_target_reason(self) -> str:
        """Why there are no targets, as a clause."""
        return "no row is under the cursor"

    @property
    def skipped_note(self) -> str:
        """Message about marked objects that are not targets; empty if there are none."""
        return ""

    def unmark(self, keys: Collection[Key]) -> None:
        """Unmarks the rows that a change is being applied to."""

    @property
    def interest(self) -> Interest:
        """The data that the cluster must keep fresh for this page."""
        return Interest()

    @property
    def filterable(self) -> bool:
        """Whether ``/`` works on this page."""
        return False

    @property
    def searches(self) -> bool:
        """Whether ``/`` jumps to matches instead of hiding other rows."""
        return False

    @property
    def typing(self) -> bool:
        """Whether characters are typed into the page, which disables global keys."""
        return False

    def set_filter(self, text: str, edit: LineEdit | None = None) -> None:
        """Applies a filter. ``edit`` is the input state, for drawing the cursor, or ``None`` when typing is done."""

    def focus_pane(self) -> None:
        """Focuses the main pane."""

    def footer(self, width: int) -> Line | None:
        """Returns a custom footer, or ``None`` for the key hints of the focused pane."""
        return None

    def consume_key(self, event: events.Key) -> bool:
        """Lets pages with text input handle a key before the keymap. Returns whether it was consumed."""
        return False

    def paste(self, text: str) -> bool:
        """Lets pages with text input handle a paste. Returns whether it was consumed."""
        return False

    def expects_question(self, question: Question) -> bool:
        """Returns whether this page just triggered an SSH question, which then opens at once."""
        return False

    def act(self, name: str, arguments: Sequence[str]) -> bool:
        """Runs a named page action. Returns ``False`` if it does not apply."""
        return False
