"""Base class of pages that show text, which can be scrolled, searched, copied and saved."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from textual.app import ComposeResult

from backends.model import Key
from tui.screens.page import Page
from tui.screens.saving import save_text
from tui.text.ago import number, plural
from tui.text.line_edit import LineEdit
from tui.text.span import Line
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.widgets.frame import titles
from tui.widgets.lines import LinesView
from tui.widgets.log import LogView
from tui.widgets.rule import TitleRule
from tui.widgets.scrolling import MOVES

if TYPE_CHECKING:
    from tui.widgets.terminal import TerminalView


class TextPage(Page):
    """Base class for a page that shows text about one object, such as its logs or its description.

    The object is the last one in the breadcrumb path, ``location.scope``.
    """

    searches = True
    filterable = True
    TITLE = ""

    def __init__(self, location: Location, view: LinesView | LogView | TerminalView) -> None:
        super().__init__(location)
        self.rule = TitleRule(id=f"{location.view}-rule")
        self.view = view
        self._ctx: RenderContext | None = None
        self._edit: LineEdit | None = None

    def compose(self) -> ComposeResult:
        yield self.rule
        yield self.view

    def unload(self) -> None:
        self._ctx = None

    # For subclasses to override

    def text(self) -> str:
        """The page's full text, for saving to a file."""
        raise NotImplementedError

    def clipboard_text(self) -> str:
        """Returns the text that the copy action puts on the clipboard; by default, the full text."""
        return self.text()

    def file_name(self, ctx: RenderContext) -> str:
        return f"{self.page_id}.txt"

    def title(self, ctx: RenderContext) -> Line:
        """Returns the left part of the title bar; by default, a breadcrumb to the object."""
        return titles.path(ctx.snapshot, self.location, self.TITLE)

    def title_counts(self, ctx: RenderContext) -> Line:
        """Returns the right part of the title bar; by default, the number of search matches."""
        return ((self.hits, ""),) if self.hits else ()

    def as_of(self, ctx: RenderContext) -> Line:
        """Returns a warning for the title bar if the page's text is out of date; empty if it is current.

        The warning may, for example, say how old the text is.
        """
        return ()

    # Queried by the screen

    @property
    def targets(self) -> tuple[Key, ...]:
        return self.location.scope[-1:]

    def set_filter(self, text: str, edit: LineEdit | None = None) -> None:
        self.location = replace(self.location, filter=text)
        self._edit = edit
        self.view.search(text)
        self._show_rule()

    def focus_pane(self) -> None:
        self.view.focus()

    def act(self, name: str, arguments: Sequence[str]) -> bool:
        if name in MOVES:
            self.view.move(MOVES[name])
            return True
        match name:
            case "next-match" | "previous-match":
                if not self.view.step(1 if name == "next-match" else -1):
                    self.ui.hint("No matches." if self.location.filter else "Search with / first.")
                self._show_rule()
            case "copy-page":
                text = self.clipboard_text()
                if text.strip():
                    self.ui.copy(text, plural(len(text.rstrip("\n").split("\n")), "line"))
            case "save":
                self._save(arguments)
            case "next-pane" | "previous-pane":
                self.view.focus()
            case _:
                return super().act(name, arguments)
        return True

    def _save(self, arguments: Sequence[str]) -> None:
        if self._ctx is not None and (text := self.text()):
            content = text if text.endswith("\n") else f"{text}\n"
            message, bad = save_text(content, self.file_name(self._ctx), arguments, self._ctx.now)
            self.ui.show_message(message, bad=bad)

    # The title rule

    @property
    def hits(self) -> str:
        """The search status, such as ``match 3 of 12``; empty if there is no search."""
        if not self.location.filter:
            return ""
        current, total = self.view.current, self.view.matches
        return (
            f"match {number(current)} of {number(total)}"
            if current
            else plural(total, "match", "matches")
            if total
            else "no matches"
        )

    def _show_rule(self) -> None:
        ctx = self._ctx
        if ctx is not None:
            left = (*self.title(ctx), *titles.filter_part(self.location.filter, self._edit))
            old = self.as_of(ctx)
            self.rule.show(left, old or self.title_counts(ctx), active=True, warn=bool(old))
