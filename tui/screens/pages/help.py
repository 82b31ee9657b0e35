"""Help page that lists the current key bindings of the view in which the user pressed ``?``."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

from backends.model import Key
from tui.actions.keys.footer import only_kind
from tui.actions.keys.help import help_page
from tui.actions.spec import ActionContext, Ui
from tui.screens.pages.facts import FactsPage
from tui.screens.protocol import PageUi
from tui.text.line_edit import LineEdit
from tui.text.span import Line
from tui.views.locations import Location
from tui.views.render import RenderContext


class HelpUi(PageUi, Ui, Protocol):
    """The app's interface for the help page.

    The help page checks which actions are available, so it also needs ``Ui``, the interface that actions use.
    """


class HelpPage(FactsPage):
    """Shows the key bindings of the view from which help was opened (``location.argument``)."""

    ui: HelpUi
    searches = False

    @property
    def targets(self) -> tuple[Key, ...]:
        return ()

    def title(self, ctx: RenderContext) -> Line:
        return (("Keys", ""),)

    def title_counts(self, ctx: RenderContext) -> Line:
        return (("/ search   ", "muted"), (f"keymap {self.ui.keymap.preset}", ""))

    def set_filter(self, text: str, edit: LineEdit | None = None) -> None:
        """Shows only the key bindings that match ``text``, with their full descriptions."""
        super().set_filter(text, edit)
        self._show(keep=False)

    def rows(self, ctx: RenderContext, width: int) -> Sequence[Line]:
        ui, location = self.ui, self.location
        cursor = location.cursor
        origin = Location(location.argument or "overview", location.scope, cursor=cursor)
        targets = (cursor,) if cursor is not None else ()
        context = ActionContext(ui=ui, snapshot=ctx.snapshot, location=origin, targets=targets)
        kind = cursor.kind if cursor is not None else only_kind(origin.view, ctx.snapshot)
        return help_page(ui.keymap, context, width, kind=kind, search=location.filter, ascii=ctx.ascii)
