"""Base of pages: a page is a widget that shows one place, whatever it looks like inside.

``tui.screens.main`` mounts a page when it is first needed, shows one at a time and talks to it only by what is
here. Lists are one page for all tables (``tui.screens.pages.list``); texts, logs, YAML are others. A new page is a
subclass and a line in ``tui.screens.registry``.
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
    """Base of all pages. Every method is called in the loop's thread; none may wait for the network."""

    DEFAULT_CSS = """
    Page { width: 1fr; height: 1fr; }
    """

    BLANK = True  # spares Textual's styles and filters for each of its rows, at every painting

    shape: Layout = Layout()
    """Layout of the screen; see :meth:`adapt`."""

    ready = False
    """Whether it is mounted and may be told something."""

    def __init__(self, page_id: str) -> None:
        super().__init__(id=f"page-{page_id}")
        self.page_id = page_id
        self.location = Location(page_id)
        self._planned: PlannedLayout | None = None

    @property
    def layout(self) -> TextualLayout:
        """The planned layout where there is one: styles take layouts by name only."""
        return self._planned or super().layout

    def lay_out(self, plan: LayoutPlan) -> None:
        """Places the widgets of the page by a function of its size; see ``tui.screens.panes``."""
        self._planned = PlannedLayout(plan)

    def relayout(self) -> None:
        """The plan gives other places for the same size: asks for them. Textual forgets the arrangement it keeps of
        a widget when one of its children wants a layout, not when the widget itself does."""
        for child in self.children[:1]:
            child.refresh(layout=True)

    @cached_property
    def ui(self) -> ScreenUi:
        """The screen it stands on: the ``Ui`` of actions, and the session."""
        return cast(ScreenUi, self.screen)

    def on_mount(self) -> None:
        """Tells the screen that it can be opened now; handlers of subclasses run beside this one."""
        self.ready = True
        self.ui.page_mounted(self)

    # Told by the screen

    def open(self, location: Location, ctx: RenderContext) -> None:
        """Shows a place; called each time it becomes visible, also with the place it had before."""
        self.location = location

    def frame(self, frame: Frame) -> None:
        """A new state; only while it is visible."""

    def tick(self, now: float) -> bool:
        """Time has passed; answers whether anything was drawn again."""
        return False

    def close(self) -> None:
        """Ends streams when it is no longer visible. It may be opened again."""

    def adapt(self, shape: Layout) -> None:
        """The screen has another size, or ``v`` was pressed."""
        self.shape = shape

    # Asked by the screen

    @property
    def pane(self) -> str:
        """Name of the focused pane for the keymap: ``list``, ``detail``, ``text``, …"""
        return "text"

    @property
    def modes(self) -> tuple[str, ...]:
        """Modes that it is in, of ``tui.actions.keys.modes``: their keys come before all others, those of the most exact
        first."""
        return ()

    @property
    def current_location(self) -> Location:
        """The place as it is now, with cursor, order and filter: what coming back shows."""
        return self.location

    @property
    def targets(self) -> tuple[Key, ...]:
        """Objects that actions act on: the marked ones, else the one under the cursor."""
        return ()

    @property
    def marked(self) -> bool:
        """True where rows are marked."""
        return False

    @property
    def candidates(self) -> Sequence[Key]:
        """The marked objects, else all that are shown."""
        return ()

    @property
    def unsent_warning(self) -> str:
        """Sentence about what is being typed and was not sent, with what becomes of it; empty where nothing is."""
        return ""

    @property
    def no_target_reason(self) -> str:
        """Why there are no targets, as a sentence part."""
        return "no row is under the cursor"

    @property
    def skipped_note(self) -> str:
        """Sentence about marked objects that are not among the targets; empty where there are none."""
        return ""

    def unmark(self, keys: Collection[Key]) -> None:
        """Marked rows that a change is being made to."""

    @property
    def interest(self) -> Interest:
        """Interest in the cluster now."""
        return Interest()

    @property
    def filterable(self) -> bool:
        """Tells whether ``/`` does something here."""
        return False

    @property
    def searches(self) -> bool:
        """Tells whether ``/`` goes to what it finds instead of hiding the rest."""
        return False

    @property
    def typing(self) -> bool:
        """Tells whether characters are typed into the page: then no key is an action of elsewhere."""
        return False

    def set_filter(self, text: str, edit: LineEdit | None = None) -> None:
        """Narrows to ``text`` at once; ``edit`` is what is being typed (the cursor is drawn), ``None`` when done."""

    def focus_pane(self) -> None:
        """Takes the focus, at its main pane."""

    def footer(self, width: int) -> Line | None:
        """Its own last row; ``None`` shows the keys of the focused pane."""
        return None

    def consume_key(self, event: events.Key) -> bool:
        """Takes a key before it is an action's: pages on which one types."""
        return False

    def paste(self, text: str) -> bool:
        """Takes pasted text: pages on which one types."""
        return False

    def expects_question(self, question: Question) -> bool:
        """Tells whether the page has just caused a question of SSH: it opens at once then."""
        return False

    def act(self, name: str, arguments: Sequence[str]) -> bool:
        """Runs an act that actions call by name; ``False`` where it means nothing here."""
        return False
