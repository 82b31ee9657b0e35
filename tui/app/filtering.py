"""The text input for filtering a list or searching a page, shown in the page's title line."""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual import events

from tui.actions.keys.names import display
from tui.text import hints
from tui.text.line_edit import LineEdit
from tui.text.span import Line, line

if TYPE_CHECKING:
    from tui.app.workspace import Workspace

#: Keys that move the list cursor while typing.
_MOVES = {"up": "cursor-up", "down": "cursor-down", "pageup": "page-up", "pagedown": "page-down"}
#: Maximum number of history entries.
_MAX_HISTORY = 50


class FilterInput:
    """The input line in which the user types a filter. It receives all key presses while it is open.

    It starts empty, as in ``less`` and k9s. Until the user types something, the ``up`` and ``down`` keys browse earlier
    filters, starting with the current one. Once the user has typed, these keys move the cursor in the filtered list.
    """

    def __init__(self, workspace: Workspace) -> None:
        self._workspace = workspace
        self._edit: LineEdit | None = None
        self._before = ""
        self._history: list[str] = []
        """Earlier filters without duplicates, newest last."""
        self._at = 0
        """Which earlier filter is being shown: 1 is the newest, and 0 means that the user is not browsing the history.
        """

    @property
    def active(self) -> bool:
        """Whether a filter is being typed."""
        return self._edit is not None

    @property
    def text(self) -> str:
        return self._edit.text if self._edit is not None else ""

    def start(self, text: str) -> None:
        """Opens an empty filter input. The ``up`` key brings back ``text``, the previous filter."""
        self._before, self._at = text, 0
        self._remember(text)
        self._set(LineEdit(""))
        self._workspace.redraw_footer()

    def reapply(self) -> None:
        """Applies the text in the filter input to the current page.

        This is needed if the user started typing before the page was mounted.
        """
        if self._edit is not None:
            self._set(self._edit)

    def end(self) -> None:
        """Closes the filter input. The filter that was typed stays applied."""
        if self._edit is not None:
            text, self._edit = self._edit.text, None
            self._remember(text)
            page = self._workspace.page
            page.set_filter(text)
            if page is self._workspace.pages.page:  # a page in the dock has no history
                self._workspace.nav.amend(page.current_location)
            self._workspace.redraw_footer()

    def cancel(self) -> None:
        """Closes the filter input and clears the page's filter."""
        if self._edit is not None:
            self._edit = LineEdit("")
            self.end()

    def key(self, event: events.Key) -> bool:
        """Handles a key press in the filter input. Returns ``False`` if the filter input is not open."""
        if self._edit is None:
            return False
        match event.key:
            case "enter" | "tab":
                self._enter()
            case "escape":
                self.cancel()
            case "backspace" if not self._edit.text:
                self.cancel()
            case "up" | "down" if self._browse_history(event.key):
                pass
            case key if self._asks_for_scope(key):
                self.end()
                self._workspace.press(key)
            case key if key in _MOVES:
                self._workspace.page.act(_MOVES[key], ())
            case key:
                changed = self._edit.key(key, event.character)
                if changed is not None:
                    self._at = 0
                    self._set(changed)
        return True

    def paste(self, text: str) -> bool:
        """Inserts pasted text into the filter. Returns ``False`` if the filter is not being edited.

        A trailing newline counts as pressing ``enter``. Over a slow connection, typed keys can arrive together and look
        like a paste, including the final ``enter``.
        """
        if self._edit is None:
            return False
        self._set(self._edit.insert(text))
        if text.endswith(("\r", "\n")):
            self._enter()
        return True

    def footer(self) -> Line:
        """Returns the key hints shown in the footer while a filter or search is being typed."""
        searches = self._workspace.page.searches
        pairs = [("enter", "find" if searches else "apply"), ("esc", "clear"), ("^u", "erase line")]
        if self._history and self._edit is not None and (self._at or not self._edit.text):
            pairs.append(("up", "history"))
        if searches:
            key = self._workspace.keymap.key
            pairs.append((f"{key('page.next')} {key('page.previous')}".strip(), "next/previous match"))
        return line(" ", hints.keys(*pairs))

    def _asks_for_scope(self, key: str) -> bool:
        """A list without matches suggests the scope's key, so that key must work while the filter is being typed."""
        workspace, page = self._workspace, self._workspace.page
        if not workspace.stack_scope or len(key) == 1 or display(key) != workspace.keymap.key("scope"):
            return False
        return not (page.searches or page.targets or page.candidates)

    def _enter(self) -> None:
        """Applies the typed search or filter.

        If the input is empty, a text page repeats its previous search, and a table removes its filter.
        """
        repeat = self._workspace.page.searches and self._edit is not None and not self._edit.text and self._before
        if repeat:
            self._edit = LineEdit.of(self._before)
        self.end()
        if repeat:
            self._workspace.page.act("next-match", ())

    def _browse_history(self, key: str) -> bool:
        """Recalls an older (``up``) or newer (``down``) filter from the history. Returns whether one was recalled.

        Does nothing if the user has typed a filter of their own.
        """
        if self._edit is None or not self._history or (self._edit.text and not self._at):
            return False
        at = min(max(self._at + (1 if key == "up" else -1), 0), len(self._history))
        if at == self._at == 0:
            return False
        self._at = at
        self._set(LineEdit.of(self._history[-at] if at else ""))
        return True

    def _remember(self, text: str) -> None:
        if text:
            self._history = [*(one for one in self._history if one != text), text][-_MAX_HISTORY:]

    def _set(self, edit: LineEdit) -> None:
        self._edit = edit
        self._workspace.page.set_filter(edit.text, edit)
        self._workspace.redraw_footer()
        self._workspace.subscriptions.watch_soon()
